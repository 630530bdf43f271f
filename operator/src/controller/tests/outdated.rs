//! What a look showed may be over by the time of acting.

use operator_plan::plan_cluster;

use super::hibernation::form;
use super::*;
use crate::controller::cluster::act::{Acted, act};
use crate::controller::cluster::children::From;
use crate::controller::cluster::observe::look;
use crate::controller::timed;

const POD: &str = "/api/v1/namespaces/db/pods/core-0";
const HASH: &str = "/spec/template/metadata/annotations/kvnode.io~1template-hash";

/// A pod that was made from a former template, and does not start.
fn put_outdated_pod(world: &World) {
    let set = world.api.get(SET).unwrap();
    let owner = json!([{
        "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "core", "uid": set["metadata"]["uid"], "controller": true,
    }]);
    world.api.put(
        POD,
        json!({
            "metadata": {
                "labels": {"kvnode.io/cluster": "core"},
                "annotations": {"kvnode.io/template-hash": "former"},
                "ownerReferences": owner,
            },
            "status": {"phase": "Pending"},
        }),
    );
}

#[tokio::test]
async fn what_was_decided_on_an_old_look_is_not_done() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    let set = world.api.get(SET).unwrap();
    put_outdated_pod(&world);
    let cluster = Caches::get(&world.ctx.caches.clusters, "db", "core").unwrap();
    let seen = look(&world.ctx, cluster, From::Api).await.unwrap().unwrap();
    let delete =
        plan_cluster(&seen.observed).action.expect("a pod that does not start gets the new template");
    // The same pod, but meanwhile the StatefulSet would make it from the former template again.
    world.api.edit(SET, |set| *set.pointer_mut(HASH).unwrap() = json!("former"));
    assert!(matches!(act(&world.ctx, &seen, &delete).await.unwrap(), Acted::Outdated { .. }));
    assert!(world.api.get(POD).is_some());
    world.api.edit(SET, |now| *now.pointer_mut(HASH).unwrap() = set.pointer(HASH).unwrap().clone());
    world.api.overtake("pods");
    assert!(!act(&world.ctx, &seen, &delete).await.unwrap_err().is_failure());
    assert_eq!(world.ctx.failures(seen.children.cluster.as_ref()).last(), None, "it is no failure");
    assert_eq!(act(&world.ctx, &seen, &delete).await.unwrap(), Acted::Done);
    assert!(world.api.get(POD).is_none());
}

#[tokio::test]
async fn a_backup_that_is_refused_keeps_no_pod_from_being_mended() {
    let (world, _schedule) = world_with_schedule(true).await;
    world.settle().await;
    form(&world);
    world.api.edit(CLUSTER, |cluster| cluster["spec"]["hibernated"] = json!(true));
    put_outdated_pod(&world);
    world.seen(&world.ctx.caches.pods, POD).await;
    world.api.forbid(&["etcdbackups"]);
    world.pass().await.unwrap();
    assert!(world.api.get(POD).is_none(), "{:?}", world.api.take_writes());
    // With nothing else to do, the refusal is told.
    world.seen(&world.ctx.caches.pods, POD).await;
    assert!(world.pass().await.unwrap_err().to_string().contains("EtcdBackup"));
}

#[tokio::test]
async fn an_object_that_changes_before_it_is_written_is_looked_at_again_and_nothing_has_failed() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    let ctx = Arc::new(Context::new(world.ctx.caches.clone(), world.shared.clone()));
    let cluster = Caches::get(&ctx.caches.clusters, "db", "core").unwrap();
    world.api.edit(SERVICE, |service| service["spec"]["ports"][0]["port"] = json!(1));
    world.seen(&ctx.caches.services, SERVICE).await;
    let port = || world.api.get(SERVICE).unwrap()["spec"]["ports"][0]["port"].clone();
    world.api.overtake("services");
    for is_overtaken in [true, false] {
        timed::<Clusters>(Arc::clone(&ctx), Arc::default(), Arc::clone(&cluster)).await;
        assert_eq!(port() == 1, is_overtaken);
        assert_eq!(ctx.failures(cluster.as_ref()).last(), None);
    }
    let metrics = ctx.metrics.text().unwrap();
    assert!(!metrics.contains("reconcile_errors_total{"), "{metrics}");
}
