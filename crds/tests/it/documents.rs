//! Manifests in documents and samples: the API server accepts each of them, and drops nothing.

use std::fs;
use std::path::Path;

use crds::{EtcdBackupScheduleSpec, EtcdBackupSpec, EtcdClusterSpec, EtcdOperationSpec, EtcdUserSpec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::admission::refusals;

const KINDS: [&str; 5] = ["EtcdBackup", "EtcdBackupSchedule", "EtcdCluster", "EtcdOperation", "EtcdUser"];

/// The YAML in Markdown and in files of its own, each with the name of its file.
fn manifests() -> Vec<(String, Value)> {
    let mut found = Vec::new();
    for folder in ["operator/docs", "kind/samples"] {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(folder);
        let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        for path in paths.filter(|path| path.is_file()) {
            let text = fs::read_to_string(&path).unwrap();
            let blocks: Vec<&str> = match path.extension().is_some_and(|extension| extension == "yaml") {
                true => vec![text.as_str()],
                false => text.split("\n```yaml\n").skip(1).filter_map(|b| b.split("\n```").next()).collect(),
            };
            let name = path.display().to_string();
            found.extend(blocks.into_iter().map(|b| (name.clone(), serde_saphyr::from_str(b).unwrap())));
        }
    }
    found
}

/// What is kept of a spec, with the defaults.
fn kept(kind: &str, spec: &Value) -> Result<Value, serde_json::Error> {
    fn read<T: DeserializeOwned + Serialize>(spec: &Value) -> Result<Value, serde_json::Error> {
        serde_json::to_value(serde_json::from_value::<T>(spec.clone())?)
    }
    match kind {
        "EtcdBackup" => read::<EtcdBackupSpec>(spec),
        "EtcdBackupSchedule" => read::<EtcdBackupScheduleSpec>(spec),
        "EtcdCluster" => read::<EtcdClusterSpec>(spec),
        "EtcdOperation" => read::<EtcdOperationSpec>(spec),
        "EtcdUser" => read::<EtcdUserSpec>(spec),
        other => panic!("there is no kind {other}"),
    }
}

/// True if everything in `part` is in `whole`.
fn has(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => {
            part.iter().all(|(name, part)| whole.get(name).is_some_and(|whole| has(whole, part)))
        }
        (Value::Array(whole), Value::Array(part)) => {
            whole.len() == part.len() && whole.iter().zip(part).all(|(whole, part)| has(whole, part))
        }
        _ => whole == part,
    }
}

/// What is wrong with a spec.
fn trouble(kind: &str, spec: &Value) -> Option<String> {
    match kept(kind, spec) {
        Err(error) => Some(format!("{kind}: {error}")),
        Ok(kept) if !has(&kept, spec) => Some(format!("{kind}: of this only {kept} is kept")),
        Ok(kept) => refusals(kind, "core", &kept, None).into_iter().next(),
    }
}

#[test]
fn manifests_in_documents_and_samples_are_accepted() {
    let mut checked = 0;
    for (place, manifest) in manifests() {
        let spec = &manifest["spec"];
        let kinds = match (manifest["apiVersion"].as_str(), manifest["kind"].as_str()) {
            (Some("kvnode.io/v1alpha1"), Some(kind)) => vec![kind],
            // A part of a manifest does not say of which kind it is.
            (None, None) if spec.is_object() => KINDS.to_vec(),
            _ => continue,
        };
        let troubles: Vec<String> = kinds.iter().filter_map(|kind| trouble(kind, spec)).collect();
        assert!(troubles.len() < kinds.len(), "{place}: {spec}\n{}", troubles.join("\n"));
        checked += 1;
    }
    assert!(checked > 20, "only {checked} manifests were found");
}
