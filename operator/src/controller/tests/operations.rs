//! What an operation does to its cluster, and what its status records of a step.

use crds::names::{CERTIFICATES_SINCE_ANNOTATION, RESTARTED_AT_ANNOTATION};
use operator_plan::operation::OperationAction;

use super::*;
use crate::controller::cluster::children::From;
use crate::controller::cluster::observe::look;
use crate::controller::operation::perform;

#[tokio::test]
async fn a_restart_has_begun_once_it_was_asked_for() {
    let world = World::with_cluster(true).await;
    world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    let cluster = Caches::get(&world.ctx.caches.clusters, "db", "core").unwrap();
    let seen = look(&world.ctx, cluster, From::Caches).await.unwrap().unwrap();
    let restart = OperationAction::Annotate { key: RESTARTED_AT_ANNOTATION, value: "op-uid".to_owned() };
    let ask = async || perform(&world.ctx, &seen, &restart, EtcdOperationStatus::default()).await;
    world.api.forbid(&["etcdclusters"]);
    ask().await.unwrap_err();
    world.api.forbid(&[]);
    assert!(ask().await.unwrap().unwrap().started_at.is_some());
    assert_eq!(world.api.get(CLUSTER).unwrap()["metadata"]["annotations"]["kvnode.io/restartedAt"], "op-uid");
}

#[tokio::test]
async fn a_cluster_is_not_changed_by_an_operation_and_by_itself_at_once() {
    let world = World::with_cluster(true).await;
    // Certificates that the first pass issues have to be older, or the operation has nothing left to ask for.
    let asked = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(1);
    world.api.put(
        OPERATION,
        json!({
            "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdOperation",
            "metadata": {"uid": "op-uid", "creationTimestamp": asked.to_string()},
            "spec": {"clusterRef": {"name": "core"}, "type": "RotateCertificates"},
        }),
    );
    world.seen(&world.ctx.caches.operations, OPERATION).await;
    let operation = Caches::get(&world.ctx.caches.operations, "db", "once").unwrap();
    let is_asked = || {
        world.api.get(CLUSTER).unwrap()["metadata"]["annotations"][CERTIFICATES_SINCE_ANNOTATION].is_string()
    };
    for is_free in [false, true] {
        let other = world.ctx.changes.begin(("db".to_owned(), "core".to_owned())).filter(|_| !is_free);
        world.pass().await.unwrap();
        assert_eq!(world.api.get(IDENTITY).is_some(), is_free, "the cluster's own next step");
        pass::<Operations>(&world.ctx, &Newest::default(), Arc::clone(&operation)).await.unwrap();
        assert_eq!(is_asked(), is_free, "the operation's");
        drop(other);
    }
}

#[tokio::test]
async fn an_operation_writes_nothing_while_it_waits_for_its_schedule() {
    let world = World::with_cluster(true).await;
    let spec = json!({"clusterRef": {"name": "core"}, "type": "Restart", "schedule": "0 3 29 2 *"});
    let operation = put(&world, &world.ctx.caches.operations, OPERATION, spec).await;
    let newest = Newest::default();
    for _ in 0..3 {
        pass::<Operations>(&world.ctx, &newest, Arc::clone(&operation)).await.unwrap();
    }
    assert_eq!(world.api.take_writes(), ["PATCH etcdoperations/once/status"]);
    assert_eq!(world.api.get(OPERATION).unwrap()["status"]["phase"], "Scheduled");
}

#[tokio::test]
async fn the_last_operation_of_a_cluster_is_measured_by_its_status() {
    let world = World::new(true).await;
    let version = "kvnode.io/v1alpha1";
    let made = json!({"uid": "core-uid", "creationTimestamp": "1970-01-01T00:10:00Z"});
    world
        .api
        .put(CLUSTER, json!({"apiVersion": version, "kind": "EtcdCluster", "metadata": made, "spec": {}}));
    world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    for (phase, began, ended) in [
        ("Succeeded", "00:19:18", "00:20:00"),
        ("Succeeded", "00:11:00", "00:12:00"),
        // This one was of a former cluster of the name.
        ("Failed", "00:01:00", "00:02:00"),
    ] {
        let at = |time: &str| format!("1970-01-01T{time}Z");
        let condition = |type_: &str, holds_in: &str| {
            let status = if phase == holds_in { "True" } else { "False" };
            json!({"type": type_, "status": status, "reason": phase, "message": "", "lastTransitionTime": at(ended)})
        };
        let conditions = [condition("Ready", "Succeeded"), condition("Stalled", "Failed")];
        let status = json!({"phase": phase, "conditions": conditions, "startedAt": at(began), "completedAt": at(ended)});
        let spec = json!({"clusterRef": {"name": "core"}, "type": "Restart"});
        let kind = "EtcdOperation";
        world.api.put(
            OPERATION,
            json!({"apiVersion": version, "kind": kind, "metadata": {}, "spec": spec, "status": status}),
        );
        let operation = serde_json::from_value(world.api.get(OPERATION).unwrap()).unwrap();
        pass::<Operations>(&world.ctx, &Newest::default(), Arc::new(operation)).await.unwrap();
    }
    let text = world.ctx.metrics.text().unwrap();
    let shown: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("kvnode_operator_last_operation_")).collect();
    let labels = r#"{namespace="db",cluster="core",type="Restart",result="success"}"#;
    assert_eq!(
        shown,
        [format!("timestamp_seconds{labels} 1200.0"), format!("duration_seconds{labels} 42.0")]
    );
}
