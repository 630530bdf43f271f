//! What served namespaces share, and what they do not.

use futures::StreamExt;

use super::*;
use crate::limits;

#[tokio::test(start_paused = true)]
async fn a_namespace_that_is_gone_holds_up_no_other() {
    let world = World::new(true).await;
    // Its Role went with it.
    world.api.forbid(&["gone"]);
    let scopes = ["gone", "db"].map(|namespace| Some(namespace.to_owned())).to_vec();
    let mut watches = JoinSet::new();
    let mut filled = super::super::watch(scopes, &world.shared, &mut watches, &CancellationToken::new());
    let mut next = async || {
        let next = tokio::time::timeout(Duration::from_secs(120), filled.next()).await;
        next.expect("a scope is filled").unwrap().0.caches.namespace.clone()
    };
    assert_eq!(next().await.as_deref(), Some("db"));
    world.api.forbid(&[]);
    assert_eq!(next().await.as_deref(), Some("gone"), "it is served when it is back");
}

#[tokio::test]
async fn clusters_without_quorum_share_a_few_turns_in_all_namespaces() {
    let world = World::with_cluster(true).await;
    let other = Context::new(world.ctx.caches.clone(), world.shared.clone());
    let names = (0..limits::SLOW_PASSES).map(|number| (format!("n{}", number % 2), "core".to_owned()));
    let turns = names.map(|name| {
        other.turns.mark_slow(&name);
        other.turns.take(&name)
    });
    let _held: Vec<_> = turns.collect();
    world.ctx.turns.mark_slow(&("db".to_owned(), "core".to_owned()));
    assert_eq!(world.pass().await.unwrap(), limits::PASS_RETRY);
}
