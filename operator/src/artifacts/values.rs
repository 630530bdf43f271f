//! What is made from the chart's `values.yaml`: its schema, and the table in the chart's README.
//!
//! Names, types and descriptions come from the values. What bounds a value (`enum`, `pattern`, `minimum`, `items`) is written into
//! the schema by hand, and is kept.

use std::fmt::Write;

use serde_json::{Map, Value, json};

use super::watching::yaml;
use super::{is_current, read};

const VALUES: &str = "charts/kvnode-operator/values.yaml";
const SCHEMA: &str = "charts/kvnode-operator/values.schema.json";
const README: &str = "charts/kvnode-operator/README.md";

/// What follows this in the README is generated.
const TABLE_HEAD: &str = "| value | meaning | default |\n|---|---|---|\n";
/// A longer default would leave the table no room for meanings.
const DEFAULT_LENGTH_MAX: usize = 40;

/// Each value that has a comment, with that comment, in the order of the file.
fn comments() -> Vec<(String, String)> {
    let values = read(VALUES);
    let (mut found, mut comment) = (Vec::new(), Vec::new());
    let mut path: Vec<(usize, &str)> = Vec::new();
    for line in values.lines().filter(|line| !line.trim().is_empty()) {
        let text = line.trim_start();
        if let Some(said) = text.strip_prefix("# ") {
            comment.push(said);
            continue;
        }
        let indent = line.len() - text.len();
        path.retain(|(outer, _)| *outer < indent);
        path.push((indent, text.split(':').next().unwrap()));
        if !comment.is_empty() {
            let name = path.iter().map(|(_, key)| *key).collect::<Vec<_>>().join(".");
            let said = std::mem::take(&mut comment).join(" ");
            assert!(said.starts_with(&name), "the comment of {name} does not begin with that name: {said}");
            found.push((name, said));
        }
    }
    found
}

/// True for what holds other values of the chart. What is inside of any other object is Kubernetes's to explain, or the user's.
fn is_group(name: &str, comments: &[(String, String)]) -> bool {
    name.is_empty() || comments.iter().any(|(other, _)| other.starts_with(&format!("{name}.")))
}

/// The schema of a value, with the bounds that its former schema has.
fn schema(name: &str, value: &Value, former: &Value, comments: &[(String, String)]) -> Value {
    let mut made = former.clone();
    made["type"] = json!(match value {
        Value::Array(_) => "array",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::Object(_) => "object",
        Value::String(_) => "string",
        Value::Null => panic!("{name} has no default that tells its type"),
    });
    match comments.iter().find(|(other, _)| other == name) {
        Some((_, said)) => made["description"] = json!(said),
        None => assert!(is_group(name, comments), "{name} has no comment"),
    }
    if is_group(name, comments) {
        let inner = |(key, value): (&String, &Value)| {
            let name = format!("{name}.{key}");
            (key.clone(), schema(name.trim_start_matches('.'), value, &former["properties"][key], comments))
        };
        made["properties"] = value.as_object().unwrap().iter().map(inner).collect::<Map<_, _>>().into();
        made["additionalProperties"] = json!(false);
    }
    made
}

#[test]
fn the_schema_is_what_the_values_say() {
    let former = serde_json::from_str(&read(SCHEMA)).unwrap();
    let mut made = schema("", &yaml(VALUES), &former, &comments());
    // Helm gives this one to a chart inside of another.
    made["properties"]["global"] = json!({"type": "object"});
    made.sort_all_objects();
    is_current(SCHEMA, &format!("{made:#}\n"));
}

#[test]
fn the_charts_readme_lists_every_value() {
    let (values, comments, readme) = (yaml(VALUES), comments(), read(README));
    let (written, _) = readme.split_once(TABLE_HEAD).unwrap();
    let mut page = format!("{written}{TABLE_HEAD}");
    for (name, said) in &comments {
        let default = name.split('.').fold(&values, |value, key| &value[key]).to_string();
        let default = if is_group(name, &comments) {
            String::new()
        } else if default.len() > DEFAULT_LENGTH_MAX {
            "in [values.yaml](values.yaml)".to_owned()
        } else {
            format!("`{default}`")
        };
        let meaning = said[name.len()..].trim_start();
        writeln!(page, "| `{name}` | {meaning} | {default} |").unwrap();
    }
    is_current(README, &page);
}
