//! What `status` asks the API server for, and how long it waits.

use std::convert::Infallible;

use clap::Parser;
use http::{Request, Response};
use kube::Client;
use kube::client::Body;
use kubectl_kvnode::cli::{Cli, Command, Reach};
use kubectl_kvnode::dispatch;
use kubectl_kvnode::kubernetes::Kubernetes;
use serde_json::{Value, json};

/// What is seen of a budget for which the API server gives this answer.
async fn budget(code: u16, answer: Value) -> Option<String> {
    let service = tower::service_fn(move |request: Request<Body>| {
        let (code, body) = match request.uri().path() {
            "/apis/policy/v1/namespaces/db/poddisruptionbudgets/core" => (code, answer.clone()),
            _ => (200, json!({"metadata": {}, "items": []})),
        };
        std::future::ready(Response::builder().status(code).body(Body::from(body.to_string().into_bytes())))
    });
    let kubernetes = Kubernetes::new(Client::new(service, "db"), "db", Reach::default());
    let cluster = json!({"metadata": {"name": "core", "namespace": "db"}, "spec": {}});
    let seen = kubernetes.see(serde_json::from_value(cluster).unwrap()).await.unwrap();
    seen.budget.map(|budget| budget.text())
}

#[tokio::test]
async fn a_budget_that_cannot_be_read_is_not_taken_for_none() {
    let status =
        json!({"disruptionsAllowed": 1, "currentHealthy": 3, "desiredHealthy": 2, "expectedPods": 3});
    let found = budget(200, json!({"metadata": {}, "status": status})).await;
    assert_eq!(found.as_deref(), Some("1 allowed: 3 ready, and 2 must stay"));
    let refusal = |code: u16, reason: &str| json!({"status": "Failure", "reason": reason, "message": "no", "code": code});
    assert_eq!(budget(403, refusal(403, "Forbidden")).await.as_deref(), Some("not known: no"));
    assert_eq!(budget(404, refusal(404, "NotFound")).await, None);
}

#[tokio::test]
async fn status_gives_up_a_server_that_says_nothing() {
    let silent =
        tower::service_fn(|_: Request<Body>| std::future::pending::<Result<Response<Body>, Infallible>>());
    let kubernetes = Kubernetes::new(Client::new(silent, "db"), "db", Reach::default());
    let cli = Cli::try_parse_from(["kubectl-kvnode", "status", "core", "--timeout", "1"]).unwrap();
    let Command::Cluster(command) = cli.command else { panic!("another command") };
    let told = dispatch(&kubernetes, command).await.unwrap_err().to_string();
    assert!(told.contains("within 1 s"), "{told}");
}
