//! Scheduling gates of fences: the caches keep them, and a pod loses those that are not meant for it.

use super::*;

#[tokio::test]
async fn a_pod_loses_the_gates_of_other_members_and_no_others() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    world.api.edit(CLUSTER, |cluster| cluster["spec"]["fencedMembers"] = json!(["core-1"]));
    let set = world.api.get(SET).unwrap();
    let (annotations, set) = (&set["spec"]["template"]["metadata"]["annotations"], &set["metadata"]["uid"]);
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "core", "uid": set, "controller": true});
    let gates = json!([{"name": "example.com/quota"}, {"name": "kvnode.io/fence-1"}]);
    let pods = ["core-0", "core-1"].map(|name| format!("/api/v1/namespaces/db/pods/{name}"));
    for pod in &pods {
        let metadata = json!({"labels": {"kvnode.io/cluster": "core"}, "annotations": annotations, "ownerReferences": [owner]});
        world
            .api
            .put(pod, json!({"metadata": metadata, "spec": {"containers": [], "schedulingGates": gates}}));
        world.seen(&world.ctx.caches.pods, pod).await;
    }
    // Another object that is refused keeps no pod from starting.
    world.api.edit(CLUSTER, |cluster| cluster["spec"]["clientService"] = json!({"type": "LoadBalancer"}));
    world.api.forbid(&["services"]);
    for _ in 0..3 {
        let _refused = world.pass().await;
        for pod in &pods {
            world.seen(&world.ctx.caches.pods, pod).await;
        }
    }
    let left = pods.map(|pod| world.api.get(&pod).unwrap()["spec"]["schedulingGates"].clone());
    assert_eq!(left, [json!([{"name": "example.com/quota"}]), gates]);
}
