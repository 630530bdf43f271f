use anyhow::ensure;
use e2e::{
    cluster::HEAL_LIMIT,
    fault,
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
};
use kube::api::DeleteParams;

#[test]
fn data_survives_deletion_of_each_pod_in_turn_under_writes() {
    Scenario::run("pods_deleted", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let ids = trial.cluster.identities().await?;
        for pod in trial.cluster.pod_names() {
            trial.cluster.replace_pod(&pod, &DeleteParams::default()).await?;
            trial.heals().await?;
        }
        ensure!(trial.cluster.identities().await? == ids, "the members kept their identities");
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn a_single_member_keeps_every_acknowledged_write_when_killed() {
    Scenario::run("single_killed", async |scenario| {
        let mut trial = Trial::begin(scenario, 1).await?;
        trial.cluster.replace_pod("core-0", &DeleteParams::default().grace_period(0)).await?;
        trial.heals().await?;
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn all_pods_at_once_come_back_with_everything() {
    Scenario::run("all_pods", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let ids = trial.cluster.identities().await?;
        for _ in 0..2 {
            fault::delete_all_pods(&trial.cluster).await?;
            trial.heals().await?;
        }
        ensure!(trial.cluster.identities().await? == ids, "a member is another one now");
        trial.end().await?;
        Ok(())
    });
}

/// What a kubelet writes when its machine shuts down. Such a pod never runs again.
const ENDED: &str = r#"{"status":{"phase":"Failed","reason":"Terminated"}}"#;

#[test]
fn a_pod_that_ended_with_its_machine_is_made_anew() {
    Scenario::run("pod_ended", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let ids = trial.cluster.identities().await?;
        let before = trial.cluster.pod_uid("core-1").await?;
        let end = ["patch", "pod", "core-1", "--subresource=status", "--type=merge", "-p", ENDED];
        scenario.kubectl(&end).await?;
        until("core-1 to have another pod", HEAL_LIMIT, async || {
            Ok(match trial.cluster.pod_uid("core-1").await? != before {
                true => Seen::Done(()),
                false => Seen::NotYet("it is the one that ended".to_owned()),
            })
        })
        .await?;
        trial.heals().await?;
        ensure!(trial.cluster.identities().await? == ids, "a member is another one now");
        trial.end().await?.kept_serving()
    });
}
