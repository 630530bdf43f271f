//! What the chart makes, kept in `operator/testdata/chart`: a change of a template shows in review as a change of objects.

use std::fs;

use serde_json::{Value, json};

use super::chart::template;
use super::watching::text;
use super::{is_current, repository};

/// The objects as YAML. Alerts and dashboards are long, and have sources and tests of their own.
fn written<'a>(objects: impl Iterator<Item = &'a Value>) -> String {
    let document = |object: &Value| {
        let mut object = object.clone();
        match text(&object["kind"]) {
            "PrometheusRule" => object["spec"] = json!("left out"),
            "ConfigMap" => object["data"]
                .as_object_mut()
                .unwrap()
                .values_mut()
                .for_each(|data| *data = json!("left out")),
            _ => {}
        }
        format!("---\n{}", serde_saphyr::to_string(&object).unwrap())
    };
    objects.map(document).collect()
}

fn name(object: &Value) -> String {
    format!("{} {}", text(&object["kind"]), text(&object["metadata"]["name"]))
}

/// The objects in an order that does not depend on the version of helm.
fn rendered(arguments: Option<String>) -> Option<Vec<Value>> {
    let mut objects = template(arguments.into_iter())?;
    objects.sort_by_key(|object| (name(object), object["metadata"]["namespace"].to_string()));
    Some(objects)
}

#[test]
fn the_chart_makes_what_is_on_record_with_each_file_of_values() {
    let Some(usual) = rendered(None) else { return };
    let head = "# What the chart makes with its default values, without definitions and its test.\n";
    is_current("operator/testdata/chart/default.yaml", &(head.to_owned() + &written(usual.iter())));
    for file in fs::read_dir(repository().join("charts/kvnode-operator/values")).unwrap() {
        let file = file.unwrap();
        let objects = rendered(Some(format!("--values={}", file.path().display()))).unwrap();
        let gone =
            usual.iter().map(name).filter(|usual| !objects.iter().any(|object| name(object) == *usual));
        let gone: Vec<String> = gone.collect();
        let others = written(objects.iter().filter(|object| !usual.contains(object)));
        let file = file.file_name().into_string().unwrap();
        let wanted = format!(
            "# What values/{file} makes otherwise than default.yaml. Objects that it leaves out: {gone:?}\n{others}"
        );
        is_current(&format!("operator/testdata/chart/{file}"), &wanted);
    }
}
