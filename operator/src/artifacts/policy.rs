//! The chart's admission policies. The operator's own is evaluated with the objects that the operator makes and with what a thief
//! of its token would make of them; the one for all others with what a person does by mistake.

use cel::{Context, Program, Value as Answer};
use crds::names::UNPROTECTED_ANNOTATION;
use serde_json::{Value, json};

use super::chart::{objects, of_kind};
use super::read;

/// A write, as admission sees it.
#[derive(Default)]
pub(super) struct Write {
    resource: &'static str,
    operation: &'static str,
    namespace: &'static str,
    user: String,
    object: Value,
    before: Value,
    /// The cluster with which a policy for all clusters is evaluated.
    cluster: Value,
}

impl Write {
    pub(super) fn create(resource: &'static str, object: &Value) -> Self {
        let (object, before) = (object.clone(), Value::Null);
        Self { resource, operation: "CREATE", namespace: "db", object, before, ..Self::default() }
    }

    pub(super) fn update(resource: &'static str, before: &Value, object: &Value) -> Self {
        let (object, before) = (object.clone(), before.clone());
        Self { resource, operation: "UPDATE", namespace: "db", object, before, ..Self::default() }
    }

    fn delete(resource: &'static str, before: &Value) -> Self {
        let (object, before) = (Value::Null, before.clone());
        Self { resource, operation: "DELETE", namespace: "db", object, before, ..Self::default() }
    }

    /// The same write in another namespace; in none if it is empty.
    pub(super) fn inside(self, namespace: &'static str) -> Self {
        Self { namespace, ..self }
    }

    /// The same write by this user, where there is this cluster.
    fn by(self, user: &str, cluster: &Value) -> Self {
        Self { user: user.to_owned(), cluster: cluster.clone(), ..self }
    }

    /// True if a policy is about such a write.
    fn concerns(&self, policy: &Value) -> bool {
        let conditions = policy["matchConditions"].as_array().unwrap();
        conditions.iter().all(|condition| matches!(self.evaluate(condition, &json!({})), Answer::Bool(true)))
    }

    /// The message of the first rule of every installation that refuses it.
    fn refusal(&self) -> Option<String> {
        self.refused_by(
            &serde_saphyr::from_str(&read("charts/kvnode-operator/files/policy/rules.yaml")).unwrap(),
        )
    }

    /// The message of the first of these rules that refuses it.
    pub(super) fn refused_by(&self, rules: &Value) -> Option<String> {
        let mut variables = json!({});
        for variable in rules["variables"].as_array().into_iter().flatten() {
            let value = self.evaluate(variable, &variables);
            variables[variable["name"].as_str().unwrap()] = value.json().unwrap();
        }
        let refuses = |rule: &&Value| match self.evaluate(rule, &variables) {
            Answer::Bool(allowed) => !allowed,
            other => panic!("{rule} gives {other:?}"),
        };
        let rule = rules["validations"].as_array().unwrap().iter().find(refuses)?;
        Some(rule["message"].as_str().unwrap().to_owned())
    }

    fn evaluate(&self, rule: &Value, variables: &Value) -> Answer {
        let mut context = Context::default();
        let mut request = json!({
            "resource": {"resource": self.resource}, "operation": self.operation, "userInfo": {"username": self.user},
        });
        if !self.namespace.is_empty() {
            request["namespace"] = json!(self.namespace);
        }
        for (name, value) in [
            ("request", &request),
            ("object", &self.object),
            ("oldObject", &self.before),
            ("params", &self.cluster),
            ("variables", variables),
        ] {
            context.add_variable(name, value).unwrap();
        }
        let text = rule["expression"].as_str().unwrap();
        let program = Program::compile(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        program.execute(&context).unwrap_or_else(|error| panic!("{text}: {error}"))
    }
}

/// An object that the operator makes.
pub(super) fn rendered(name: &str) -> Value {
    serde_saphyr::from_str(&read(&format!("operator/plan/testdata/{name}.yaml"))).unwrap()
}

/// A copy with something else at a path.
pub(super) fn with(object: &Value, path: &str, value: Value) -> Value {
    let mut object = object.clone();
    let (parent, key) = path.rsplit_once('/').unwrap();
    object.pointer_mut(parent).unwrap()[key] = value;
    object
}

#[test]
fn every_object_of_a_cluster_may_be_made_changed_and_deleted() {
    for (resource, name) in [
        ("statefulsets", "statefulset"),
        ("services", "client-service"),
        ("services", "client-service-outside"),
        ("services", "metrics-service"),
        ("services", "peer-service"),
        ("poddisruptionbudgets", "pod-disruption-budget"),
        ("networkpolicies", "network-policy"),
        ("certificates", "certificate"),
        ("jobs", "backup-job"),
        ("jobs", "restore-job"),
        ("jobs", "delete-job"),
    ] {
        let object = rendered(name);
        let unlabelled = with(&object, "/metadata/labels", json!({}));
        for write in [
            Write::create(resource, &object),
            Write::update(resource, &object, &object),
            Write::update(resource, &unlabelled, &object),
            Write::delete(resource, &object),
        ] {
            assert_eq!(write.refusal(), None, "{} {name}", write.operation);
        }
        let mut foreign = unlabelled.clone();
        foreign["metadata"]["ownerReferences"] = json!([]);
        for write in [
            Write::create(resource, &foreign),
            Write::update(resource, &foreign, &object),
            Write::delete(resource, &foreign),
        ] {
            assert!(write.refusal().unwrap().contains("of its clusters alone"), "{} {name}", write.operation);
        }
    }
}

#[test]
fn no_pod_that_is_made_gets_hold_of_its_node_or_of_the_api() {
    for (resource, name) in [("statefulsets", "statefulset"), ("jobs", "restore-job")] {
        let object = rendered(name);
        let with_context = |context: Value| json!([{"name": "x", "securityContext": context}]);
        let privileged = with_context(json!({"privileged": true}));
        for (field, value, refused) in [
            ("hostNetwork", json!(true), "namespaces of their node"),
            ("hostPID", json!(true), "namespaces of their node"),
            ("hostIPC", json!(true), "namespaces of their node"),
            ("volumes", json!([{"name": "x", "hostPath": {"path": "/"}}]), "paths of their node"),
            ("containers", privileged.clone(), "privileged"),
            ("initContainers", privileged, "privileged"),
            ("containers", with_context(json!({"capabilities": {"add": ["SYS_ADMIN"]}})), "capabilities"),
            ("initContainers", with_context(json!({"procMount": "Unmasked"})), "unmasked /proc"),
            ("automountServiceAccountToken", json!(true), "token of the Kubernetes API"),
        ] {
            let evil = with(&object, &format!("/spec/template/spec/{field}"), value);
            for write in [Write::create(resource, &evil), Write::update(resource, &object, &evil)] {
                let refusal = write.refusal().unwrap_or_else(|| panic!("{name} with {field}"));
                assert!(refusal.contains(refused), "{refusal}");
            }
        }
    }
}

#[test]
fn nothing_that_is_made_leads_clients_of_others_astray() {
    let (service, policy) = (rendered("client-service"), rendered("network-policy"));
    let thief = with(&service, "/spec/externalIPs", json!(["192.0.2.7"]));
    let opener = with(&policy, "/spec/podSelector", json!({}));
    for (write, refused) in [
        (Write::create("services", &thief), "addresses of others"),
        (Write::update("services", &service, &thief), "addresses of others"),
        (Write::create("networkpolicies", &opener), "to members alone"),
        (Write::update("networkpolicies", &policy, &opener), "to members alone"),
    ] {
        let refusal = write.refusal().unwrap_or_else(|| panic!("{} {}", write.operation, write.object));
        assert!(refusal.contains(refused), "{refusal}");
    }
    let mended = with(&thief, "/spec/type", json!("ClusterIP"));
    assert_eq!(Write::update("services", &thief, &mended).refusal(), None, "a person gave it that address");
}

#[test]
fn of_other_kinds_only_what_the_operator_changes_may_be_changed() {
    let labels = json!({"kvnode.io/cluster": "core"});
    let secret = |kind: &str| json!({"metadata": {"name": "s", "labels": labels}, "type": kind});
    let pod = |image: &str, ticket: &str| {
        json!({
            "metadata": {"name": "core-0", "labels": labels, "annotations": {"kvnode.io/ticket": ticket}},
            "spec": {"containers": [{"image": image}], "initContainers": [{"image": "proxy"}]},
        })
    };
    let volume = |policy: &str, claim: &str| {
        let spec = json!({"persistentVolumeReclaimPolicy": policy, "claimRef": {"name": claim}});
        json!({"metadata": {"name": "pv"}, "spec": spec})
    };
    let record = json!({"metadata": {"name": "core-identity"}, "data": {"clusterUID": "u"}});
    let map = json!({"metadata": {"name": "coredns"}, "data": {"Corefile": ""}});
    let cluster = |members: u32| json!({"metadata": {"name": "core"}, "spec": {"replicas": members}});
    let user = |admin: bool| json!({"metadata": {"name": "orders"}, "spec": {"admin": admin}});
    let claim = json!({"metadata": {"name": "data-core-0", "labels": labels}});
    let other_claim = json!({"metadata": {"name": "data-other-0"}});
    for (write, allowed) in [
        (Write::create("secrets", &secret("kubernetes.io/tls")), true),
        (Write::create("secrets", &secret("servicebinding.io/etcd")), true),
        (Write::create("secrets", &secret("kubernetes.io/service-account-token")), false),
        (Write::update("pods", &pod("a", ""), &pod("a", "t")), true),
        (Write::update("pods", &pod("a", ""), &pod("b", "")), false),
        (Write::delete("pods", &pod("a", "")), true),
        (
            Write::update(
                "persistentvolumes",
                &volume("Delete", "data-core-0"),
                &volume("Retain", "data-core-0"),
            ),
            true,
        ),
        (
            Write::update(
                "persistentvolumes",
                &volume("Retain", "data-core-0"),
                &volume("Delete", "data-core-0"),
            ),
            false,
        ),
        (
            Write::update(
                "persistentvolumes",
                &volume("Retain", "data-core-0"),
                &volume("Retain", "data-x-0"),
            ),
            false,
        ),
        (
            Write::update("persistentvolumes", &volume("Retain", "uploads"), &volume("Retain", "uploads")),
            false,
        ),
        (Write::update("configmaps", &record, &record), true),
        (Write::update("configmaps", &map, &record), false),
        (Write::update("etcdclusters", &cluster(3), &cluster(3)), true),
        (Write::update("etcdclusters", &cluster(3), &cluster(5)), false),
        (Write::create("etcdusers", &user(false)), true),
        (Write::update("etcdusers", &user(false), &user(false)), true),
        (Write::update("etcdusers", &user(false), &user(true)), false),
        (Write::delete("etcdoperations", &json!({"metadata": {"name": "op"}})), true),
        (Write::delete("persistentvolumeclaims", &claim), true),
        (Write::delete("persistentvolumeclaims", &other_claim), false),
    ] {
        let refusal = write.refusal();
        assert_eq!(refusal.is_none(), allowed, "{} {}: {refusal:?}", write.operation, write.object);
    }
}

/// The policy for all but the operator.
fn protection(objects: &[Value]) -> &Value {
    let mut policies = of_kind(objects, "ValidatingAdmissionPolicy").into_iter().map(|one| &one["spec"]);
    policies.find(|policy| policy.get("paramKind").is_some()).unwrap()
}

fn named(name: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {}})
}

fn set(replicas: u32) -> Value {
    with(&named("core"), "/spec/replicas", json!(replicas))
}

#[test]
fn what_members_run_on_is_neither_deleted_nor_scaled_while_their_cluster_exists() {
    let Some(objects) = objects(&["admissionPolicy.protectMembers=true"]) else { return };
    let policy = protection(&objects);
    for (write, is_refused) in [
        (Write::delete("persistentvolumeclaims", &named("data-core-0")), true),
        (Write::delete("persistentvolumeclaims", &named("data-core-x-0")), false),
        (Write::delete("persistentvolumeclaims", &named("uploads")), false),
        (Write::delete("configmaps", &named("core-identity")), true),
        (Write::delete("configmaps", &named("core")), false),
        (Write::delete("statefulsets", &set(3)), true),
        (Write::delete("statefulsets", &named("web")), false),
        (Write::update("statefulsets", &set(3), &set(1)), true),
        // An object for scaling says nothing if it is to be none.
        (Write::update("statefulsets", &set(3), &named("core")), true),
        (Write::update("statefulsets", &set(3), &set(3)), false),
    ] {
        let write = write.by("jane", &named("core"));
        let refusal = write.refused_by(policy);
        assert_eq!(refusal.is_some(), is_refused, "{} {}: {refusal:?}", write.operation, write.before);
    }
    let account = of_kind(&objects, "ServiceAccount")[0]["metadata"]["name"].as_str().unwrap();
    let operator = format!("system:serviceaccount:operators:{account}");
    for (user, is_held) in [
        ("jane", true),
        ("system:serviceaccount:db:scaler", true),
        (operator.as_str(), false),
        ("system:serviceaccount:kube-system:generic-garbage-collector", false),
    ] {
        let write = Write::delete("persistentvolumeclaims", &named("data-core-0")).by(user, &named("core"));
        assert_eq!(write.concerns(policy), is_held, "{user}");
    }
}

#[test]
fn a_person_who_means_it_can_do_what_a_condition_advises() {
    let Some(objects) = objects(&["admissionPolicy.protectMembers=true"]) else { return };
    let policy = protection(&objects);
    let refusal = |write: Write| {
        let write = write.by("jane", &named("core"));
        write.concerns(policy).then(|| write.refused_by(policy)).flatten()
    };
    let annotated =
        |object: &Value, name: &str, value: &str| with(object, "/metadata/annotations", json!({name: value}));
    let marked = |object: &Value| annotated(object, UNPROTECTED_ANNOTATION, "true");
    for (resource, object) in [
        ("persistentvolumeclaims", named("data-core-0")),
        ("configmaps", named("core-identity")),
        ("statefulsets", set(3)),
    ] {
        assert_eq!(refusal(Write::delete(resource, &marked(&object))), None, "{resource}");
        let others =
            [annotated(&object, UNPROTECTED_ANNOTATION, "false"), annotated(&object, "other", "true")];
        for object in others.iter().chain([&object]) {
            let told = refusal(Write::delete(resource, object)).unwrap();
            assert!(told.contains(&format!("{UNPROTECTED_ANNOTATION}=true")), "{told}");
        }
    }
    for (before, after, is_refused) in [
        (set(3), marked(&set(3)), false),
        (marked(&set(3)), marked(&set(1)), false),
        (set(3), marked(&set(1)), true),
        // Scaling back takes nothing away.
        (set(1), set(3), false),
        (named("core"), set(3), false),
    ] {
        let refusal = refusal(Write::update("statefulsets", &before, &after));
        assert_eq!(refusal.is_some(), is_refused, "{before} to {after}: {refusal:?}");
    }
}
