//! `operator/docs/api.md`: every field of every kind, with what the types say of it.

use std::fmt::Write;
use std::fs;

use crds::explain::{defined, told, values};
use crds::store::BackupStore;
use crds::{
    EtcdBackup, EtcdBackupSchedule, EtcdBackupScheduleSpec, EtcdBackupScheduleStatus, EtcdBackupSpec,
    EtcdBackupStatus, EtcdCluster, EtcdClusterSpec, EtcdClusterStatus, EtcdOperation, EtcdOperationSpec,
    EtcdOperationStatus, EtcdUser, EtcdUserSpec, EtcdUserStatus, PodTemplatePatch,
};
use kube::CustomResourceExt;
use schemars::JsonSchema;
use serde_json::Value;

const HEAD: &str = "\
# API

Generated: `UPDATE_DOCS=1 cargo test -p crds the_api_reference_is_current`. These are the kinds of `kvnode.io/v1alpha1` with all of their
fields. `kubectl explain etcdcluster.spec` shows most of it. A field with neither a default nor \"required\" may be left out.
";

/// Fields whose type has a table of its own, since several kinds have them.
const SHARED: [(&str, &str); 4] = [
    ("store", "Stores"),
    ("jobTemplate", "Pod templates"),
    ("jobTemplates", "Pod templates"),
    ("podTemplate", "Pod templates"),
];

/// True for `{name: ...}`, which refers to an object of the same namespace.
fn is_reference(schema: &Value) -> bool {
    schema["properties"].as_object().is_some_and(|fields| fields.keys().eq(["name"]))
}

/// What a field holds, in words.
fn content(root: &Value, schema: &Value) -> String {
    let (name, schema) = defined(root, schema);
    if let Some(path) = name.strip_prefix("io.k8s.") {
        return format!("`{}` of Kubernetes", path.rsplit('.').next().unwrap_or_default());
    }
    if !values(schema).is_empty() {
        let names = values(schema).into_iter().map(|(value, _)| format!("`{value}`"));
        return names.collect::<Vec<_>>().join(", ");
    }
    let types = schema["type"].as_array().into_iter().flatten().chain([&schema["type"]]);
    match types.filter_map(Value::as_str).find(|type_| *type_ != "null").unwrap_or_default() {
        "array" => format!("list of {}", content(root, &schema["items"])),
        "object" if schema["additionalProperties"].is_object() => "map".to_owned(),
        "object" if is_reference(schema) => "object with a `name`".to_owned(),
        type_ => match (schema["minimum"].as_f64(), schema["maximum"].as_f64()) {
            (Some(least), Some(most)) => format!("{type_}, {least} to {most}"),
            (Some(least), None) => format!("{type_}, from {least}"),
            _ => type_.to_owned(),
        },
    }
}

/// A row for each field, those within it below it.
fn rows(page: &mut String, root: &Value, object: &Value, above: &str) {
    for (name, field) in object["properties"].as_object().into_iter().flatten() {
        let is_required = object["required"].as_array().into_iter().flatten().any(|one| one == name);
        let default = match &field["default"] {
            _ if is_required => "required".to_owned(),
            Value::Null | Value::Object(_) => String::new(),
            default => format!("`{}`", default.as_str().map_or_else(|| default.to_string(), str::to_owned)),
        };
        let (_, inner) = defined(root, field);
        let mut meaning = field["description"].as_str().unwrap_or_default().replace('\n', " ");
        for (value, about) in values(inner) {
            write!(meaning, " `{value}`: {}", about.replace('\n', " ")).unwrap();
        }
        let shared = SHARED.iter().find(|(shared, _)| shared == name);
        if let Some((_, heading)) = shared {
            write!(meaning, " See [{heading}](#{}).", heading.to_lowercase().replace(' ', "-")).unwrap();
        }
        let (type_, meaning) = (content(root, field), meaning.replace('|', "\\|"));
        writeln!(page, "| `{above}{name}` | {type_} | {default} | {meaning} |").unwrap();
        let (is_list, (of, element)) = match &inner["items"] {
            Value::Object(_) => ("[]", defined(root, &inner["items"])),
            _ => ("", defined(root, field)),
        };
        // Kubernetes explains its types, and what a pod's spec may have.
        let is_foreign = of.starts_with("io.k8s.") || element["x-kubernetes-preserve-unknown-fields"] == true;
        if shared.is_none() && !is_foreign && !is_reference(element) {
            rows(page, root, element, &format!("{above}{name}{is_list}."));
        }
    }
}

/// The fields of a type.
fn table<T: JsonSchema>(page: &mut String) {
    let root = told::<T>();
    page.push_str("\n| field | type | default | meaning |\n|---|---|---|---|\n");
    rows(page, &root, &root, "");
}

/// A kind with its spec and its status.
fn kind<K: CustomResourceExt, Spec: JsonSchema, Status: JsonSchema>(page: &mut String) {
    let names = K::crd().spec.names;
    let short = names.short_names.unwrap_or_default().join(", ");
    write!(page, "\n## {}\n\nShort name: `{short}`. The fields of its `spec`:\n", names.kind).unwrap();
    table::<Spec>(page);
    page.push_str("\nThe fields of its `status`, which the operator writes:\n");
    table::<Status>(page);
}

fn reference() -> String {
    let mut page = HEAD.to_owned();
    kind::<EtcdCluster, EtcdClusterSpec, EtcdClusterStatus>(&mut page);
    kind::<EtcdBackup, EtcdBackupSpec, EtcdBackupStatus>(&mut page);
    kind::<EtcdBackupSchedule, EtcdBackupScheduleSpec, EtcdBackupScheduleStatus>(&mut page);
    kind::<EtcdOperation, EtcdOperationSpec, EtcdOperationStatus>(&mut page);
    kind::<EtcdUser, EtcdUserSpec, EtcdUserStatus>(&mut page);
    page.push_str(
        "\n## Stores\n\nWhere backups are kept: exactly one of `s3`, `gcs`, `azure` and `local`.\n",
    );
    table::<BackupStore>(&mut page);
    page.push_str(
        "\n## Pod templates\n\nA strategic merge patch over the template that the operator makes.\n",
    );
    table::<PodTemplatePatch>(&mut page);
    page
}

#[test]
fn the_api_reference_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../operator/docs/api.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(path, reference()).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap_or_default() == reference(),
        "operator/docs/api.md is stale; regenerate: UPDATE_DOCS=1 cargo test -p crds the_api_reference_is_current"
    );
}

#[test]
fn the_api_reference_has_every_kind() {
    for definition in crds::all() {
        let heading = format!("\n## {}\n", definition.spec.names.kind);
        assert!(reference().contains(&heading), "{heading}");
    }
}
