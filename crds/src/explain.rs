//! What `kubectl explain` shows of a field: all that its type says.
//!
//! A definition as it is generated lacks what the values of an enum mean, and tells of a field that may be left out what its type
//! is instead of what the field is for. `kubectl explain` does not show defaults either, so they are told in words.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps, JSONSchemaPropsOrArray,
};
use kube::CustomResourceExt;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::Value;

/// The schema of a type with everything that is said of its fields.
pub fn told<T: JsonSchema>() -> Value {
    SchemaGenerator::default().into_root_schema_for::<T>().to_value()
}

/// A schema without the choice of null, and the name of its definition if it has one.
pub fn defined<'a>(root: &'a Value, schema: &'a Value) -> (&'a str, &'a Value) {
    let mut choices = schema["anyOf"].as_array().into_iter().flatten();
    let schema = choices.find(|choice| choice["type"] != "null").unwrap_or(schema);
    match schema["$ref"].as_str().and_then(|path| path.strip_prefix("#/$defs/")) {
        Some(name) => (name, &root["$defs"][name]),
        None => ("", schema),
    }
}

/// The values of an enum, each with its meaning.
pub fn values(schema: &Value) -> Vec<(&str, &str)> {
    let choices = schema["oneOf"].as_array().into_iter().flatten();
    choices.filter_map(|choice| Some((choice["const"].as_str()?, choice["description"].as_str()?))).collect()
}

/// The definition of a kind, whose fields say what the types say of them.
pub(crate) fn explained<K: CustomResourceExt, Spec: JsonSchema, Status: JsonSchema>()
-> CustomResourceDefinition {
    let mut crd = K::crd();
    for version in &mut crd.spec.versions {
        let schema = version.schema.as_mut().and_then(|schema| schema.open_api_v3_schema.as_mut());
        let Some(fields) = schema.and_then(|schema| schema.properties.as_mut()) else { continue };
        if let Some(spec) = fields.get_mut("spec") {
            let root = told::<Spec>();
            explain(spec, &root, &root);
            tell_defaults(spec);
        }
        if let Some(status) = fields.get_mut("status") {
            let root = told::<Status>();
            explain(status, &root, &root);
        }
    }
    crd
}

fn explain(shown: &mut JSONSchemaProps, root: &Value, told: &Value) {
    let (type_, told) = defined(root, told);
    // Kubernetes explains its own types.
    if type_.starts_with("io.k8s.") {
        return;
    }
    for (name, field) in shown.properties.iter_mut().flatten() {
        let told = &told["properties"][name];
        if let Some(about) = told["description"].as_str() {
            let values = values(defined(root, told).1).into_iter();
            let values = values.map(|(value, meaning)| format!("\n{value}: {meaning}"));
            field.description = Some(about.to_owned() + &values.collect::<String>());
        }
        explain(field, root, told);
    }
    if let Some(JSONSchemaPropsOrArray::Schema(element)) = &mut shown.items {
        explain(element, root, &told["items"]);
    }
}

fn tell_defaults(shown: &mut JSONSchemaProps) {
    for field in shown.properties.iter_mut().flat_map(|fields| fields.values_mut()) {
        tell_defaults(field);
        let default = match &field.default {
            Some(JSON(Value::String(text))) => text.clone(),
            Some(JSON(value @ (Value::Bool(_) | Value::Number(_)))) => value.to_string(),
            _ => continue,
        };
        if let Some(about) = field.description.as_mut().filter(|about| !about.contains("Default")) {
            *about += &format!("\nDefault: {default}.");
        }
    }
}
