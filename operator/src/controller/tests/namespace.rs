//! A namespace that is being deleted, before Kubernetes has come to our objects in it.

use super::*;
use crate::controller::timed;

/// Two passes over an object of such a namespace. Returns what the first one tries to write.
async fn pass_twice<C: Controller>(
    world: &World,
    ctx: &Arc<Context>,
    path: &str,
    object: &Arc<C::Object>,
) -> Vec<String> {
    let before = world.api.get(path);
    let pass = async || {
        timed::<C>(Arc::clone(ctx), Arc::default(), Arc::clone(object)).await;
        world.api.take_writes()
    };
    let first = pass().await;
    assert_eq!(pass().await, Vec::<String>::new(), "{path}: the first pass has shown that it is in vain");
    assert_eq!(world.api.get(path), before, "what becomes of {path} is no news, and no finalizer holds it");
    assert_eq!(ctx.failures(object.as_ref()).last(), None, "{path}");
    first
}

#[tokio::test]
async fn what_goes_with_its_namespace_is_left_alone_and_nothing_has_failed() {
    let (world, schedule) = world_with_schedule(true).await;
    world.settle().await;
    let caches = &world.ctx.caches;
    let ctx = Arc::new(Context::new(caches.clone(), world.shared.clone()));
    let cluster = Caches::get(&caches.clusters, "db", "core").unwrap();
    world.api.terminate_namespace("db");
    world.api.remove(SERVICE);
    world.seen(&caches.services, SERVICE).await;
    let refused = pass_twice::<Clusters>(&world, &ctx, CLUSTER, &cluster).await;
    assert_eq!(refused, ["PATCH services/core-client"]);
    let refused = pass_twice::<Schedules>(&world, &ctx, SCHEDULE, &schedule).await;
    assert!(refused.len() == 1 && refused[0].starts_with("POST etcdbackups/"), "{refused:?}");
    let (backup, operation, user) = put_work(&world).await;
    for written in [
        pass_twice::<Backups>(&world, &ctx, BACKUP, &backup).await,
        pass_twice::<Operations>(&world, &ctx, OPERATION, &operation).await,
        pass_twice::<Users>(&world, &ctx, users::USER, &user).await,
    ] {
        assert_eq!(written, Vec::<String>::new());
    }
    let metrics = ctx.metrics.text().unwrap();
    assert!(!metrics.contains("reconcile_errors_total{"), "{metrics}");
}

#[tokio::test]
async fn the_status_of_a_cluster_that_goes_with_its_namespace_speaks_of_no_lost_quorum() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    world.api.edit(CLUSTER, |cluster| {
        let conditions = cluster["status"]["conditions"].as_array_mut().unwrap();
        conditions.iter_mut().find(|c| c["type"] == "Available").unwrap()["status"] = json!("True");
    });
    world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    let cluster = Caches::get(&world.ctx.caches.clusters, "db", "core").unwrap();
    world.api.terminate_namespace("db");
    let ctx = Arc::new(Context::new(world.ctx.caches.clone(), world.shared.clone()));
    assert_eq!(pass_twice::<Clusters>(&world, &ctx, CLUSTER, &cluster).await, Vec::<String>::new());
}
