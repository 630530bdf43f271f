//! What `recover` confirms, told by a server that plays the operator.

use std::io::{IsTerminal, stdin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::writes::{answer, run_with};

fn status(phase: &str, token: &str) -> Value {
    json!({"phase": phase, "evidence": {"members": [], "survivor": "core-1", "token": token}})
}

/// Runs `recover` while the operation has one status until it is confirmed, and another from then on. Gives the failure, and the
/// writes after the one that made the operation.
async fn recover(flags: &str, before: Value, after: Value) -> (Option<String>, Vec<String>) {
    let confirmed = Arc::new(AtomicBool::new(false));
    let operator = move |method: &Method, path: &str, body: &Value| {
        if !path.ends_with("etcdoperations/made") {
            return answer(method, path, body);
        }
        let was_confirmed = confirmed.fetch_or(method == Method::PATCH, Ordering::Relaxed);
        let spec = json!({"clusterRef": {"name": "core"}, "type": "RecoverQuorum"});
        let status = if was_confirmed { &after } else { &before };
        (StatusCode::OK, json!({"metadata": {"name": "made"}, "spec": spec, "status": status}))
    };
    let (outcome, writes) = run_with(&format!("recover core --survivor core-1 {flags}"), operator).await;
    let spec = &writes[0].1["spec"];
    assert!(
        spec["type"] == "RecoverQuorum" && spec["survivor"] == "core-1" && spec["confirm"].is_null(),
        "{spec}"
    );
    let told = writes[1..].iter().map(|(request, body)| match request.split(' ').next().unwrap() {
        "PATCH" => format!("confirm {}", body["spec"]["confirm"].as_str().unwrap()),
        method => method.to_lowercase(),
    });
    (outcome.err().map(|failure| failure.to_string()), told.collect())
}

#[tokio::test]
async fn a_recovery_confirms_the_evidence_that_it_showed_and_no_other() {
    let shown = || status("Pending", "a");
    let confirmed = vec!["confirm a".to_owned()];
    assert_eq!(recover("--yes", shown(), status("Succeeded", "a")).await, (None, confirmed.clone()));
    assert_eq!(recover("--yes --no-wait", shown(), status("Running", "a")).await, (None, confirmed));
    let (failure, writes) = recover("--yes --no-wait", shown(), status("Pending", "b")).await;
    assert!(failure.unwrap().contains("the evidence is another one"));
    assert_eq!(writes, ["confirm a", "delete"]);
    let (failure, _) = recover("--yes", shown(), status("Failed", "a")).await;
    assert!(failure.unwrap().contains("EtcdOperation made failed"));
}

#[tokio::test]
async fn a_recovery_that_is_needless_or_not_agreed_to_is_not_confirmed() {
    assert_eq!(recover("--yes", status("Succeeded", "a"), Value::Null).await, (None, Vec::new()));
    // At a terminal the question would wait for the person who runs the tests.
    if !stdin().is_terminal() {
        let (failure, writes) = recover("", status("Pending", "a"), Value::Null).await;
        assert!(failure.unwrap().starts_with("nothing was changed"));
        assert_eq!(writes, ["delete"]);
    }
}
