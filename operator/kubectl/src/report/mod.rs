//! The command that packs what a bug report needs into one file: objects, events, logs, and what members say of themselves.
//!
//! Values of Secrets are never asked for. A kind of object or a log that this user may not read is left out, and the report says
//! so.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crds::names::{CLUSTER_LABEL, ClusterNames};
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdOperation, EtcdUser};
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Event, PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{ApiResource, DynamicObject, ListParams, LogParams, ObjectList};
use kube::{Api, ResourceExt};
use operator_plan::resources::{JOB_CONTAINER, MEMBER_CONTAINER};
use serde::Serialize;
use serde_json::Value;

use crate::cli::ReportArgs;
use crate::failure::{Failure, words};
use crate::kubernetes::{Kubernetes, list};
use crate::limits;
use crate::terminal::say;
use crate::view::status::Status;
use crate::view::{Seen, Width, explain};
use redact::redact;

pub mod redact;

/// Selects the operator's pods, as its chart labels them.
const OPERATOR: &str = "app.kubernetes.io/name=kvnode-operator";

/// Writes a report about a cluster.
///
/// # Errors
/// If the cluster cannot be read, or the file not written.
pub async fn run(kubernetes: &Kubernetes, args: &ReportArgs) -> Result<ExitCode, Failure> {
    let seen = kubernetes.see(kubernetes.cluster(&args.target.cluster).await?).await?;
    let mut report = Report::default();
    report.add("status.txt", Ok(summary(&seen)));
    report.add("versions.txt", versions(kubernetes).await);
    add_objects(&mut report, kubernetes, &seen.cluster.names()).await;
    for (file, path) in [("metrics.txt", "/metrics"), ("report.json", kvnode_contract::REPORT_PATH)] {
        for (member, answer) in kubernetes.ask_members(&seen, path).await {
            report.add(&format!("members/{member}/{file}"), answer);
        }
    }
    add_logs(&mut report, kubernetes, &seen.pods).await;
    let operator = kubernetes.within(&args.operator_namespace);
    match list::<Pod>(&operator.api(), &ListParams::default().labels(OPERATOR)).await {
        Ok(pods) => add_logs(&mut report, &operator, &pods).await,
        Err(failure) => report.add("logs of the operator", Err(failure.to_string())),
    }
    let file = args.file.clone().unwrap_or_else(|| default_file(&seen));
    let written = report.write(&file, seen.now);
    written.map_err(|source| Failure::local(format!("write {}", file.display()), source))?;
    say(&format!(
        "wrote {}\nIt has no values of Secrets. Read it before you hand it on: logs and names may tell more than you want.\n",
        file.display()
    ));
    Ok(ExitCode::SUCCESS)
}

fn default_file(seen: &Seen) -> PathBuf {
    let (names, now) = (seen.cluster.names(), seen.now.strftime("%Y%m%dT%H%M%SZ"));
    format!("kvnode-{}-{}-{now}.tar.gz", names.namespace(), names.cluster()).into()
}

/// What a person would look at first.
fn summary(seen: &Seen) -> String {
    let status = Status::of(seen).text(seen.now, Width::Wide);
    let text = format!("seen at {}\n\n{status}\n{}", seen.now, explain::text(seen, &explain::explain(seen)));
    anstream::adapter::strip_str(&text).to_string()
}

async fn versions(kubernetes: &Kubernetes) -> Result<String, String> {
    let server = kubernetes.client().apiserver_version().await.map_err(|error| words(&error))?;
    Ok(format!("kubectl-kvnode {}\nKubernetes {}\n", env!("CARGO_PKG_VERSION"), server.git_version))
}

async fn add_objects(report: &mut Report, kubernetes: &Kubernetes, names: &ClusterNames) {
    let labelled = ListParams::default().labels(&format!("{CLUSTER_LABEL}={}", names.cluster()));
    for kind in [
        ApiResource::erase::<StatefulSet>(&()),
        ApiResource::erase::<Pod>(&()),
        ApiResource::erase::<PersistentVolumeClaim>(&()),
        ApiResource::erase::<Service>(&()),
        ApiResource::erase::<PodDisruptionBudget>(&()),
        ApiResource::erase::<NetworkPolicy>(&()),
        ApiResource::erase::<Job>(&()),
        ApiResource::erase::<ConfigMap>(&()),
        ApiResource::erase::<Secret>(&()),
    ] {
        let objects = objects(kubernetes, &kind, &labelled).await;
        report.add(&format!("objects/{}.yaml", kind.plural), objects.and_then(|objects| documents(&objects)));
    }
    for kind in [
        ApiResource::erase::<EtcdCluster>(&()),
        ApiResource::erase::<EtcdBackup>(&()),
        ApiResource::erase::<EtcdBackupSchedule>(&()),
        ApiResource::erase::<EtcdOperation>(&()),
        ApiResource::erase::<EtcdUser>(&()),
        ApiResource::erase::<Event>(&()),
    ] {
        let objects = objects(kubernetes, &kind, &ListParams::default()).await.map(|mut objects| {
            objects.retain(|object| is_about(object, names.cluster()));
            objects
        });
        report.add(&format!("objects/{}.yaml", kind.plural), objects.and_then(|objects| documents(&objects)));
    }
}

/// Objects of one kind, without what may be secret.
async fn objects(
    kubernetes: &Kubernetes,
    kind: &ApiResource,
    which: &ListParams,
) -> Result<Vec<Value>, String> {
    fn values<T: Serialize + Clone>(list: &ObjectList<T>) -> Vec<Value> {
        list.items.iter().filter_map(|object| serde_json::to_value(object).ok()).collect()
    }
    let api: Api<DynamicObject> = Api::namespaced_with(kubernetes.client(), kubernetes.namespace(), kind);
    let found = if kind.kind == "Secret" {
        api.list_metadata(which).await.map(|list| values(&list))
    } else {
        api.list(which).await.map(|list| values(&list))
    };
    let mut objects = found.map_err(|error| words(&error))?;
    for object in &mut objects {
        // Members of a list do not say it themselves.
        object["apiVersion"] = kind.api_version.as_str().into();
        object["kind"] = kind.kind.as_str().into();
        redact(object);
    }
    Ok(objects)
}

/// True for the cluster of this name, for what refers to it, and for events about objects that are called after it.
fn is_about(object: &Value, cluster: &str) -> bool {
    let text = |path| object.pointer(path).and_then(Value::as_str);
    if let Some(referred) = text("/spec/clusterRef/name") {
        return referred == cluster;
    }
    let Some(name) = text("/involvedObject/name") else { return text("/metadata/name") == Some(cluster) };
    let is_called_after =
        |name: &str| name.strip_prefix(cluster).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'));
    is_called_after(name) || name.strip_prefix("data-").is_some_and(is_called_after)
}

fn documents(objects: &[Value]) -> Result<String, String> {
    let documents =
        objects.iter().map(|object| serde_saphyr::to_string(object).map(|text| format!("---\n{text}")));
    documents.collect::<Result<String, _>>().map_err(|error| error.to_string())
}

/// The logs of our containers: what others write is not ours to hand on.
async fn add_logs(report: &mut Report, kubernetes: &Kubernetes, pods: &[Pod]) {
    let api = kubernetes.api::<Pod>();
    for pod in pods {
        let name = pod.name_any();
        let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
        for container in containers.filter(|c| c.name == MEMBER_CONTAINER || c.name == JOB_CONTAINER) {
            let which = LogParams {
                container: Some(container.name.clone()),
                tail_lines: Some(limits::LOG_LINES),
                limit_bytes: Some(limits::LOG_BYTES),
                ..LogParams::default()
            };
            let log = api.logs(&name, &which).await.map_err(|error| words(&error));
            report.add(&format!("logs/{name}.log"), log);
            if container.restart_count > 0 {
                let which = LogParams { previous: true, ..which };
                let log = api.logs(&name, &which).await.map_err(|error| words(&error));
                report.add(&format!("logs/{name}.previous.log"), log);
            }
        }
    }
}

/// Files, and why others are missing.
#[derive(Default)]
struct Report {
    files: Vec<(String, String)>,
    missing: String,
}

impl Report {
    fn add(&mut self, path: &str, content: Result<String, String>) {
        match content {
            Ok(content) => self.files.push((path.to_owned(), content)),
            Err(why) => self.missing.push_str(&format!("{path}: {why}\n")),
        }
    }

    /// Writes a file that is not there yet, for this user alone.
    fn write(&self, path: &Path, now: Timestamp) -> io::Result<()> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
        let missing = [("missing.txt".to_owned(), self.missing.clone())];
        for (name, content) in self.files.iter().chain(&missing) {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            header.set_mode(0o600);
            header.set_mtime(now.as_second().unsigned_abs());
            archive.append_data(&mut header, format!("report/{name}"), content.as_bytes())?;
        }
        archive.into_inner()?.finish()?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use flate2::read::GzDecoder;
    use serde_json::json;

    use super::*;

    #[test]
    fn objects_of_other_clusters_are_left_out() {
        let named = |kind: &str, name: &str| json!({"kind": kind, "metadata": {"name": name}});
        let event = |about: &str| json!({"kind": "Event", "metadata": {"name": "x"}, "involvedObject": {"name": about}});
        let of = |cluster: &str| json!({"kind": "EtcdBackup", "spec": {"clusterRef": {"name": cluster}}});
        for (object, about) in [
            (named("EtcdCluster", "core"), true),
            (named("EtcdCluster", "core-2"), false),
            (named("EtcdCluster", "scores"), false),
            (of("core"), true),
            (of("core-2"), false),
            (event("core"), true),
            (event("core-0"), true),
            (event("data-core-0"), true),
            (event("scores-0"), false),
        ] {
            assert_eq!(is_about(&object, "core"), about, "{object}");
        }
    }

    #[test]
    fn a_report_says_what_it_lacks_and_replaces_no_file() {
        let mut report = Report::default();
        report.add("status.txt", Ok("fine\n".to_owned()));
        report.add("objects/secrets.yaml", Err("secrets is forbidden".to_owned()));
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("report.tar.gz");
        report.write(&file, Timestamp::UNIX_EPOCH).unwrap();
        assert!(report.write(&file, Timestamp::UNIX_EPOCH).is_err());
        let mut archive = tar::Archive::new(GzDecoder::new(std::fs::File::open(&file).unwrap()));
        let read = |entry: io::Result<tar::Entry<'_, GzDecoder<std::fs::File>>>| {
            let (mut entry, mut text) = (entry.unwrap(), String::new());
            entry.read_to_string(&mut text).unwrap();
            (entry.path().unwrap().display().to_string(), text)
        };
        let files: Vec<(String, String)> = archive.entries().unwrap().map(read).collect();
        let expected = [
            ("report/status.txt", "fine\n"),
            ("report/missing.txt", "objects/secrets.yaml: secrets is forbidden\n"),
        ];
        assert_eq!(files, expected.map(|(name, text)| (name.to_owned(), text.to_owned())));
    }
}
