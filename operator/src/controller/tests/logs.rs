//! What the log says of a pass.

use tracing::Dispatch;
use tracing::instrument::WithSubscriber;

use super::*;
use crate::controller::timed;

#[tokio::test]
async fn each_pass_has_an_id_that_its_lines_share() {
    let world = World::with_cluster(true).await;
    world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    world.api.forbid(&["services"]);
    let cluster = Caches::get(&world.ctx.caches.clusters, "db", "core").unwrap();
    let ctx = Arc::new(Context::new(world.ctx.caches.clone(), world.shared.clone()));
    // While there is a single subscriber, a thread of another test can switch a line off for all threads.
    let _second = Dispatch::new(tracing_subscriber::Registry::default());
    let mut ids = Vec::new();
    for _ in 0..2 {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = tracing_subscriber::fmt().json().flatten_event(true).with_env_filter("operator=debug");
        let log = log.with_writer(Arc::new(file.reopen().unwrap())).finish();
        timed::<Clusters>(Arc::clone(&ctx), Arc::default(), Arc::clone(&cluster)).with_subscriber(log).await;
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(text.contains("planned") && text.contains("the pass failed"), "{text}");
        let id = |line: &str| serde_json::from_str::<Value>(line).unwrap()["spans"][0]["id"].take();
        let mut found: Vec<Value> = text.lines().map(id).collect();
        found.dedup();
        assert!(matches!(&found[..], [Value::String(id)] if id.len() == 32), "{text}");
        ids.extend(found);
    }
    assert_ne!(ids[0], ids[1]);
}
