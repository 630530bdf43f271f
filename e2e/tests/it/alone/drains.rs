use std::time::Duration;

use anyhow::ensure;
use e2e::{
    cluster::Cluster,
    fault,
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
};

/// A watch tells the operator of a cordon, so it does not wait for its next look at the cluster.
const MOVED_LIMIT: Duration = Duration::from_secs(10);

#[test]
fn leadership_leaves_a_cordoned_node_while_its_pod_stays() {
    Scenario::run_alone("leader_cordoned", async |scenario| {
        let cluster = Cluster::applied(scenario, "core", 3).await?;
        let leader = cluster.leader_pod().await?;
        let (uid, node) = (cluster.pod_uid(&leader).await?, fault::node_of(&cluster, &leader).await?);
        let there = fault::pods_on(&cluster, &node).await?;
        ensure!(there.len() < 3, "all members run on {node}");
        cluster.kubectl(&["cordon", &node]).await?;
        let moved = until("a member on another node to lead", MOVED_LIMIT, async || {
            let now = cluster.leader_pod().await?;
            Ok(if there.contains(&now) { Seen::NotYet(format!("{now} leads")) } else { Seen::Done(()) })
        })
        .await;
        cluster.kubectl(&["uncordon", &node]).await?;
        moved?;
        ensure!(cluster.pod_uid(&leader).await? == uid, "{leader} was restarted");
        Ok(())
    });
}

#[test]
fn a_cluster_whose_nodes_were_drained_can_be_scaled() {
    Scenario::run_alone("drained_then_scaled", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let ids = trial.cluster.identities().await?;
        for pod in trial.cluster.pod_names() {
            let node = fault::node_of(&trial.cluster, &pod).await?;
            fault::drain(&trial.cluster, &node).await?;
            trial.heals().await?;
        }
        ensure!(trial.cluster.identities().await? == ids, "drains replaced a member");
        // A peer that is taken for dead after a drain stands in the way of this.
        for replicas in [5, 3] {
            trial.cluster.scale(replicas).await?;
            trial.heals().await?;
        }
        trial.end().await?;
        Ok(())
    });
}
