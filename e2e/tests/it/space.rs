use anyhow::{Context, Result, bail};
use e2e::{
    cluster::{Cluster, HEAL_LIMIT},
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
    writer::Connections,
};
use kvnode_proto::etcdserverpb::PutRequest;
use tonic::Code;

/// The smallest quota that a spec may ask for.
const QUOTA: &str = "options: {quotaBackendBytes: 67108864}";

/// SpaceLow tells one thing at a time. With this request it has nothing to tell of memory.
const MEMORY: &str = "resources: {requests: {cpu: 100m, memory: 512Mi}}";

/// Writes of a megabyte each, of which there is no room for all.
const WRITES_MAX: usize = 100;

#[test]
fn a_full_quota_gets_room_under_a_writer() {
    Scenario::run("quota_full", async |scenario| {
        let cluster = Cluster::applied_with(scenario, "core", 3, &[QUOTA, MEMORY]).await?;
        let mut trial = Trial::on(scenario, cluster, Connections::Kept).await?;
        fill(&trial.cluster).await?;
        until("the operator to tell that it made room", HEAL_LIMIT, async || {
            let status = trial.cluster.get().await?.status.context("it has a status")?;
            let space = status.conditions.into_iter().find(|one| one.type_ == "SpaceLow");
            let space = space.context("it tells how much room there is")?;
            Ok(match space.reason == "SpaceReclaimed" {
                true => Seen::Done(()),
                false => Seen::NotYet(format!("{}: {}", space.reason, space.message)),
            })
        })
        .await?;
        trial.heals().await?;
        trial.end().await?;
        Ok(())
    });
}

/// Writes one key over and over until members refuse it. What fills the quota then is nearly all history.
async fn fill(cluster: &Cluster) -> Result<()> {
    let mut kv = cluster.member("core-0").await?.kv();
    let put =
        PutRequest { key: b"blob".to_vec().into(), value: vec![b'x'; 1 << 20].into(), ..Default::default() };
    for _ in 0..WRITES_MAX {
        match kv.put(put.clone()).await {
            Ok(_) => {}
            Err(refusal) if refusal.code() == Code::ResourceExhausted => return Ok(()),
            Err(error) => return Err(error).context("write a megabyte"),
        }
    }
    bail!("members took {WRITES_MAX} MiB, which is more than their quota")
}
