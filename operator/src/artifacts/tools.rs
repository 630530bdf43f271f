//! The settings for other programs in `operator/docs/tools`: what they name of ours exists. None of these programs runs here.

use crds::ConditionType;
use crds::names::{CLIENT_PORT, ClusterNames};
use serde_json::{Value, json};

use super::read;
use super::watching::{items, text, yaml};

/// The schema of one of our kinds, with the fields of `metadata` that settings use.
fn schema(api_version: &str, kind: &str) -> Value {
    let definition = crds::all().into_iter().find(|one| one.spec.names.kind == kind).unwrap();
    let version = &definition.spec.versions[0];
    assert_eq!(api_version, format!("{}/{}", definition.spec.group, version.name));
    with_metadata(json!(version.schema)["openAPIV3Schema"].clone())
}

fn with_metadata(mut schema: Value) -> Value {
    let string = json!({"type": "string"});
    schema["properties"]["metadata"] = json!({"properties": {"name": string, "namespace": string}});
    schema
}

/// The schema of a field, which has to exist; of a list, that of its items.
fn field<'a>(schema: &'a Value, path: &str) -> &'a Value {
    let found = path.split('.').fold(schema, |schema, name| &schema["properties"][name]);
    assert!(found.is_object(), "there is no field {path}");
    found.get("items").unwrap_or(found)
}

/// A path that is given as a list of names.
fn dotted(path: &Value) -> String {
    items(path).iter().map(text).collect::<Vec<_>>().join(".")
}

fn labels_exist(schema: &Value, settings: &Value) {
    for (label, path) in settings["labelsFromPath"].as_object().into_iter().flatten() {
        assert_eq!(field(schema, &dotted(path))["type"], "string", "{label}");
    }
}

#[test]
fn kube_state_metrics_reads_fields_that_exist() {
    let resources = items(&yaml("operator/docs/tools/kube-state-metrics.yaml")["spec"]["resources"]);
    assert_eq!(resources.len(), crds::all().len());
    for resource in resources {
        let [group, version, kind] =
            ["group", "version", "kind"].map(|part| text(&resource["groupVersionKind"][part]));
        let schema = schema(&format!("{group}/{version}"), kind);
        labels_exist(&schema, &resource);
        for metric in items(&resource["metrics"]) {
            let settings = metric["each"].get("gauge").unwrap_or(&metric["each"]["stateSet"]);
            let found = field(&schema, &dotted(&settings["path"]));
            labels_exist(found, settings);
            if let Some(states) = settings.get("list") {
                let possible: Vec<Value> =
                    items(&found["enum"]).into_iter().filter(Value::is_string).collect();
                assert_eq!(items(states), possible, "{kind}");
            } else if let Some(path) = settings.get("valueFrom") {
                field(found, &dotted(path));
            } else {
                assert!(found["type"] == "integer" || found["format"] == "date-time", "{kind}: {metric}");
            }
        }
    }
}

/// A test of the plugin checks that it understands the examples of its page.
#[test]
fn k9s_runs_commands_that_the_plugin_has() {
    let (settings, page) = (yaml("operator/docs/tools/k9s.yaml"), read("operator/docs/kubectl.md"));
    for (name, plugin) in settings["plugins"].as_object().unwrap() {
        assert!(crds::all().iter().any(|one| plugin["scopes"] == json!([one.spec.names.plural])), "{name}");
        let words = items(&plugin["args"]);
        assert!(page.contains(&format!("kubectl kvnode {} core\n", text(&words[3]))), "{name}");
        for flag in words.iter().map(text).filter(|word| word.starts_with("--")) {
            assert!(page.contains(&format!("`{flag}`")), "{name}: {flag}");
        }
    }
}

#[test]
fn crossplane_copies_between_fields_of_one_type() {
    let file = read("operator/docs/tools/crossplane.yaml");
    let objects: Vec<Value> = file.split("\n---\n").map(|one| serde_saphyr::from_str(one).unwrap()).collect();
    let composite = with_metadata(objects[0]["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone());
    let resource = &objects[1]["spec"]["pipeline"][0]["input"]["resources"][0];
    let cluster = schema(text(&resource["base"]["apiVersion"]), text(&resource["base"]["kind"]));
    for patch in items(&resource["patches"]) {
        let (from, to) = match text(&patch["type"]) {
            "FromCompositeFieldPath" => (&composite, &cluster),
            _ => (&cluster, &composite),
        };
        let (from, to) = (field(from, text(&patch["fromFieldPath"])), field(to, text(&patch["toFieldPath"])));
        assert_eq!(from["type"], to["type"], "{patch}");
    }
    assert_eq!(resource["readinessChecks"][0]["matchCondition"]["type"], ConditionType::Ready.as_str());
}

#[test]
fn vcluster_is_given_the_service_and_the_secret_for_clients() {
    let (values, names) = (yaml("operator/docs/tools/vcluster.yaml"), ClusterNames::new("db", "core"));
    let plane = &values["controlPlane"];
    let endpoint = format!("{}.db.svc:{CLIENT_PORT}", names.client_service());
    assert_eq!(plane["backingStore"]["etcd"]["external"]["endpoint"], endpoint);
    let volume = &plane["statefulSet"]["persistence"]["addVolumes"][0];
    assert_eq!(volume["secret"]["secretName"], names.client_secret());
}
