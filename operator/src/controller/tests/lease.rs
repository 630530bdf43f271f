//! An API server that is too slow to renew the lease for a while.

use futures::StreamExt;

use super::*;
use crate::controller::{start, timed, watch};

/// How long the lease is good for from each renewal on.
const LASTS: Duration = Duration::from_secs(10);

/// What scopes share, with a lease that was renewed just now.
fn with_lease(world: &World) -> (Shared, Leadership) {
    let leadership = Leadership::lasting(LASTS);
    let writer = Writer::new(world.api.client(), leadership.clone(), "test".to_owned());
    (Shared { writer: Arc::new(writer), ..world.shared.clone() }, leadership)
}

#[tokio::test(start_paused = true)]
async fn a_pass_ends_with_the_lease_under_which_it_began() {
    let world = World::with_cluster(true).await;
    world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    let (shared, leadership) = with_lease(&world);
    let ctx = Arc::new(Context::new(world.ctx.caches.clone(), shared));
    let pass = async || {
        let began = tokio::time::Instant::now();
        let cluster = Caches::get(&ctx.caches.clusters, "db", "core").unwrap();
        timed::<Clusters>(Arc::clone(&ctx), Arc::default(), cluster).await;
        began.elapsed().as_secs()
    };
    world.api.slow_down(Duration::from_secs(4));
    assert_eq!(pass().await, LASTS.as_secs());
    world.api.take_writes();
    assert_eq!(pass().await, 0, "none begins without the lease");
    leadership.renewed(tokio::time::Instant::now());
    tokio::time::sleep(LASTS).await;
    assert_eq!(world.api.take_writes(), Vec::<String>::new(), "the first one does not go on");
    let metrics = ctx.metrics.text().unwrap();
    assert!(!metrics.contains("reconcile_errors_total{"), "{metrics}");
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_is_renewed_late_costs_a_pause_and_no_list() {
    let world = World::with_cluster(true).await;
    let (shared, leadership) = with_lease(&world);
    let (mut watches, mut controllers, stop) = (JoinSet::new(), JoinSet::new(), CancellationToken::new());
    let (ctx, queues) = watch(vec![None], &shared, &mut watches, &stop).next().await.unwrap();
    start(&ctx, queues, &mut controllers, &stop);
    tokio::time::sleep(LASTS).await;
    assert!(world.api.get(SERVICE).is_some());
    world.api.take_writes();
    world.api.take_listed();
    world.api.edit(SERVICE, |service| service["spec"]["ports"][0]["port"] = json!(1));
    tokio::time::sleep(LASTS).await;
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
    leadership.renewed(tokio::time::Instant::now());
    tokio::time::sleep(LASTS / 2).await;
    assert_ne!(world.api.get(SERVICE).unwrap()["spec"]["ports"][0]["port"], 1);
    let listed = world.api.take_listed();
    assert!(!listed.contains(&"core".to_owned()), "{listed:?}");
}
