//! What commands ask the API server to write, told by a server that takes everything.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use clap::Parser;
use http::{Method, Request, Response, StatusCode};
use kube::Client;
use kube::client::Body;
use kubectl_kvnode::cli::{Cli, Command, Reach};
use kubectl_kvnode::dispatch;
use kubectl_kvnode::failure::Failure;
use kubectl_kvnode::kubernetes::Kubernetes;
use serde_json::{Value, json};

/// A write: `METHOD path?query` and the body.
pub type Write = (String, Value);

pub fn answer(method: &Method, path: &str, body: &Value) -> (StatusCode, Value) {
    let named = |name: &str| json!({"name": name, "namespace": "db", "uid": "c-1"});
    let schedule = json!({"metadata": named("hourly"), "spec": {
        "clusterRef": {"name": "core"}, "schedule": "0 * * * *", "store": {"s3": {"bucket": "backups"}},
    }});
    let list = |items: Value| json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": items});
    let spec = json!({"replicas": 1, "options": {"quotaBackendBytes": 1 << 30}, "deletionPolicy": "Delete", "auth": {}});
    let cluster = json!({"metadata": named("core"), "spec": spec});
    let backup = |holds: &str| {
        json!({"metadata": named("nightly"), "spec": {"clusterRef": {"name": "core"}, "store": {}}, "status": {
            "conditions": [{"type": holds, "status": "True", "reason": "", "message": "", "lastTransitionTime": "2026-12-21T11:00:00Z"}],
        }})
    };
    let stalled = json!({"metadata": named("made"), "spec": {}, "status": {"conditions": [{
        "type": "Stalled", "status": "True", "reason": "DeadlineExceeded", "message": "no such bucket",
        "lastTransitionTime": "2026-12-21T11:00:00Z",
    }]}});
    let missing = json!({"status": "Failure", "reason": "NotFound", "message": "not found", "code": 404});
    match path.rsplit('/').next() {
        _ if *method == Method::POST => {
            let mut made = body.clone();
            made["metadata"]["name"] = json!("made");
            (StatusCode::CREATED, made)
        }
        Some("core") => (StatusCode::OK, cluster),
        Some("nightly") => (StatusCode::OK, backup("Ready")),
        Some("failed") => (StatusCode::OK, backup("Stalled")),
        Some("made") => (StatusCode::OK, stalled),
        Some("etcdclusters") => (StatusCode::OK, list(json!([cluster]))),
        Some("etcdbackupschedules") => (StatusCode::OK, list(json!([schedule]))),
        _ => (StatusCode::NOT_FOUND, missing),
    }
}

/// Runs a command, and gives what it wrote.
async fn run(line: &str) -> (Result<(), Failure>, Vec<Write>) {
    run_with(line, answer).await
}

/// The same with a server that gives these answers.
pub async fn run_with(
    line: &str,
    answer: impl Fn(&Method, &str, &Value) -> (StatusCode, Value) + Clone + Send + 'static,
) -> (Result<(), Failure>, Vec<Write>) {
    let writes: Arc<Mutex<Vec<Write>>> = Arc::default();
    let log = writes.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (log, answer) = (log.clone(), answer.clone());
        async move {
            let (parts, body) = request.into_parts();
            let body = serde_json::from_slice(&body.collect_bytes().await.unwrap()).unwrap_or(Value::Null);
            let (status, answer) = answer(&parts.method, parts.uri.path(), &body);
            if parts.method != Method::GET {
                log.lock().unwrap().push((format!("{} {}", parts.method, parts.uri), body));
            }
            let answer = Response::builder().status(status).body(Body::from(answer.to_string().into_bytes()));
            Ok::<_, Infallible>(answer.unwrap())
        }
    });
    let kubernetes = Kubernetes::new(Client::new(service, "db"), "db", Reach::default());
    let words = ["kubectl-kvnode"].into_iter().chain(line.split_whitespace());
    let Command::Cluster(command) = Cli::try_parse_from(words).unwrap().command else { panic!("{line}") };
    let outcome = dispatch(&kubernetes, command).await.map(|_| ());
    let writes = std::mem::take(&mut *writes.lock().unwrap());
    (outcome, writes)
}

const COMMANDS: [&str; 11] = [
    "backup core",
    "backup core --to s3://archive/core --credentials keys",
    "restart core",
    "defrag core",
    "move-leader core --to core-1",
    "rotate core",
    "rotate core --authorities",
    "pause core",
    "resume core",
    "hibernate core",
    "wake core",
];

#[tokio::test]
async fn a_dry_run_is_one_for_the_api_server_too() {
    for command in
        COMMANDS.into_iter().chain(["recover core", "fence core core-1", "restore copy --backup nightly"])
    {
        let (outcome, writes) = run(&format!("{command} --dry-run")).await;
        outcome.unwrap();
        assert_eq!(writes.len(), 1, "{command}: {writes:?}");
        assert!(writes[0].0.contains("dryRun=All"), "{command}: {writes:?}");
    }
}

#[tokio::test]
async fn a_fence_changes_one_name_in_the_list_that_was_read() {
    let fenced = |_: &Method, _: &str, _: &Value| {
        let spec = json!({"replicas": 5, "fencedMembers": ["core-1"]});
        (StatusCode::OK, json!({"metadata": {"name": "core", "resourceVersion": "7"}, "spec": spec}))
    };
    for (command, names) in [
        ("fence core core-3", json!(["core-1", "core-3"])),
        ("fence core core-1", json!(["core-1"])),
        ("unfence core core-1", json!([])),
    ] {
        let (outcome, writes) = run_with(&format!("{command} --no-wait"), fenced).await;
        outcome.unwrap();
        let patch = json!({"metadata": {"resourceVersion": "7"}, "spec": {"fencedMembers": names}});
        assert_eq!(writes.into_iter().map(|(_, body)| body).collect::<Vec<_>>(), [patch], "{command}");
    }
    let (outcome, writes) = run_with("unfence core core-3", fenced).await;
    assert!(outcome.is_err() && writes.is_empty(), "{writes:?}");
}

#[tokio::test]
async fn each_command_asks_for_what_it_is_called_after() {
    let operation = |kind: &str| {
        json!({
            "clusterRef": {"name": "core"}, "type": kind, "timeoutSeconds": 1800, "ttlSecondsAfterFinished": 172_800,
        })
    };
    let mut to_core_1 = operation("MoveLeader");
    to_core_1["member"] = json!("core-1");
    let mut authorities = operation("RotateCertificates");
    authorities["certificates"] = json!("Authorities");
    let backup = |store: Value| {
        json!({
            "clusterRef": {"name": "core"}, "store": {"s3": store}, "compression": "None", "timeoutSeconds": 3600,
            "deletionPolicy": "Retain",
        })
    };
    let scheduled = backup(json!({"bucket": "backups", "region": "us-east-1", "forcePathStyle": true}));
    let archived = backup(json!({
        "bucket": "archive", "prefix": "core", "region": "us-east-1", "forcePathStyle": true,
        "credentialsSecretRef": {"name": "keys"},
    }));
    let expected = [
        ("POST", "etcdbackups", scheduled),
        ("POST", "etcdbackups", archived),
        ("POST", "etcdoperations", operation("Restart")),
        ("POST", "etcdoperations", operation("Defragment")),
        ("POST", "etcdoperations", to_core_1),
        ("POST", "etcdoperations", operation("RotateCertificates")),
        ("POST", "etcdoperations", authorities),
        ("PATCH", "etcdclusters/core", json!({"paused": true})),
        ("PATCH", "etcdclusters/core", json!({"paused": false})),
        ("PATCH", "etcdclusters/core", json!({"hibernated": true})),
        ("PATCH", "etcdclusters/core", json!({"hibernated": false})),
    ];
    for (command, (method, path, spec)) in COMMANDS.into_iter().zip(expected) {
        let flags =
            if command.contains("pause") || command.contains("resume") { "" } else { "--yes --no-wait" };
        let (outcome, writes) = run(&format!("{command} {flags}")).await;
        outcome.unwrap();
        let [(request, body)] = writes.as_slice() else { panic!("{command}: {writes:?}") };
        assert!(
            request.starts_with(&format!("{method} /apis/kvnode.io/v1alpha1/namespaces/db/{path}?")),
            "{request}"
        );
        assert!(!request.contains("dryRun"), "{request}");
        assert_eq!(body["spec"], spec, "{command}");
    }
}

#[tokio::test]
async fn a_cluster_that_is_not_there_is_told_with_those_that_are() {
    for command in [
        "status x",
        "explain x",
        "pause x",
        "restart x",
        "backup x",
        "etcdctl x -- version",
        "plan x",
        "recover x",
        "snapshot x x.db",
    ] {
        let (outcome, writes) = run(command).await;
        let told = outcome.unwrap_err().to_string();
        assert_eq!(told, r#"no EtcdCluster "x" in namespace "db"; there are: core"#, "{command}");
        assert!(writes.is_empty());
    }
}

#[tokio::test]
async fn a_restored_cluster_has_members_like_the_former_one_and_nothing_else_of_it() {
    let spec = async |line: &str| {
        let (outcome, mut writes) = run(&format!("restore copy {line} --no-wait")).await;
        outcome.unwrap();
        let (_, mut body) = writes.remove(0);
        assert_eq!(body["metadata"]["name"], "copy");
        body["spec"].take()
    };
    let copy = spec("--backup nightly --size 2Gi").await;
    assert_eq!(copy["bootstrap"], json!({"fromBackup": {"backupRef": {"name": "nightly"}}}));
    assert_eq!([&copy["replicas"], &copy["options"]["quotaBackendBytes"]], [1, 1 << 30]);
    assert_eq!([&copy["storage"]["size"], &copy["deletionPolicy"]], ["2Gi", "Retain"]);
    assert!(copy["auth"].is_null());
    let stored = spec("--from pvc://backups/db/core/a.db --replicas 5").await;
    let source = json!({"store": {"local": {"claimName": "backups"}}, "key": "db/core/a.db"});
    assert_eq!((&stored["bootstrap"]["fromBackup"], &stored["replicas"]), (&source, &json!(5)));
}

#[tokio::test]
async fn a_restore_that_cannot_succeed_says_why() {
    for (source, told, made) in [
        ("--backup missing", "could not read EtcdBackup missing", 0),
        ("--backup failed", "EtcdBackup failed has failed", 0),
        ("--from s3://backups/", "names no stored object", 0),
        ("--from s3://backups/a.db", "no such bucket", 1),
    ] {
        let (outcome, writes) = run(&format!("restore copy {source}")).await;
        let failure = outcome.unwrap_err().to_string();
        assert!(failure.contains(told) && writes.len() == made, "{source}: {failure}, {writes:?}");
    }
}
