//! What the operator learns of nodes, and that it works without them.

use futures::StreamExt;
use operator_plan::ids::Ordinal;
use operator_plan::observed::NodeState;

use super::*;
use crate::controller::caches::Queues;
use crate::controller::cluster::children::From;
use crate::controller::cluster::observe::look;

const NODE: &str = "/api/v1/nodes/worker";

/// A cluster with a pod on a cordoned node, and all watches of the operator.
async fn watched(forbidden: &[&'static str]) -> (World, Arc<Context>, Queues, JoinSet<()>) {
    let world = World::with_cluster(true).await;
    world.api.forbid(forbidden);
    world.api.put(NODE, json!({"metadata": {}, "spec": {"unschedulable": true}}));
    let metadata = json!({"labels": {"kvnode.io/cluster": "core"}});
    let pod = json!({"metadata": metadata, "spec": {"containers": [], "nodeName": "worker"}});
    world.api.put("/api/v1/namespaces/db/pods/core-0", pod);
    let mut watches = JoinSet::new();
    let scopes = vec![Some("db".to_owned())];
    let mut filled = super::super::watch(scopes, &world.shared, &mut watches, &CancellationToken::new());
    let (ctx, queues) = filled.next().await.unwrap();
    tokio::time::sleep(Duration::from_secs(120)).await;
    (world, ctx, queues, watches)
}

/// The state of the pod's node, as a look from the caches and a fresh one see it.
async fn seen(ctx: &Context) -> [NodeState; 2] {
    let cluster = Caches::get(&ctx.caches.clusters, "db", "core").unwrap();
    let state = async |from| {
        look(ctx, Arc::clone(&cluster), from).await.unwrap().unwrap().observed.nodes[&Ordinal(0)]
    };
    [state(From::Caches).await, state(From::Api).await]
}

#[tokio::test(start_paused = true)]
async fn a_cluster_is_looked_at_when_the_state_of_one_of_its_nodes_changes() {
    let (world, ctx, queues, _watches) = watched(&[]).await;
    assert_eq!(seen(&ctx).await, [NodeState::Draining; 2]);
    let (name, _) = queues.clusters.next().await;
    queues.clusters.done(name, None);
    world.api.edit(NODE, |node| node["status"] = json!({"phase": "Running"}));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(queues.clusters.asked().is_empty(), "nothing that is read has changed");
    world.api.edit(NODE, |node| node["spec"] = json!({}));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!((queues.clusters.asked().len(), seen(&ctx).await), (1, [NodeState::Ordinary; 2]));
}

#[tokio::test(start_paused = true)]
async fn without_the_right_to_list_nodes_all_are_ordinary_and_nothing_has_failed() {
    let (world, ctx, _queues, _watches) = watched(&["nodes"]).await;
    assert_eq!(seen(&ctx).await, [NodeState::Ordinary; 2]);
    assert!(!world.shared.metrics.text().unwrap().contains("kind=\"Node\""));
}
