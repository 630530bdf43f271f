use anyhow::{Context, Result, ensure};
use e2e::{
    cluster::Cluster,
    disk::{Contents, Disk, Process},
    fault::{self, MemberFault},
    scenario::Scenario,
    trial::Trial,
    wait::{Seen, until},
    writer::Connections,
};
use std::time::Duration;

/// A member whose data is gone comes back as another one, and nothing of the others is touched.
async fn replaced_alone(trial: &mut Trial<'_>, pod: &str, fault: MemberFault) -> Result<()> {
    let before = trial.cluster.identities().await?;
    let id = trial.cluster.id().await?;
    fault.strike(trial.scenario, &trial.cluster, pod).await.with_context(|| format!("{fault:?} {pod}"))?;
    if fault.loses_data() {
        // The status still shows the cluster as it was.
        until(&format!("{pod} to be replaced"), e2e::cluster::HEAL_LIMIT, async || {
            let now = trial.cluster.identities().await?;
            let (then, now) = (&before[pod].member, now.get(pod).and_then(|one| one.member.clone()));
            Ok(match now {
                Some(now) if Some(&now) != then.as_ref() => Seen::Done(()),
                now => Seen::NotYet(format!("its ID is {now:?}")),
            })
        })
        .await?;
    }
    let took = trial.heals().await?;
    eprintln!("{fault:?} {pod}: whole {:.1}s after it was seen", took.as_secs_f64());
    let after = trial.cluster.identities().await?;
    ensure!(trial.cluster.id().await? == id, "another cluster was created: {id:?}");
    for (name, identity) in &before {
        if name != pod {
            ensure!(
                after.get(name) == Some(identity),
                "{name} was touched: {identity:?} is {:?}",
                after.get(name)
            );
        }
    }
    let (then, now) = (before[pod].member.as_ref(), after[pod].member.as_ref());
    if fault.loses_data() {
        ensure!(then != now, "{pod} lost its data and goes on as {now:?}");
    } else {
        ensure!(then == now, "{pod} lost nothing and is another member now: {then:?} is {now:?}");
    }
    trial.check().await.with_context(|| format!("after {fault:?} {pod}"))
}

/// Moves the leadership by asking for it until the wished-for member has it, or away from it.
async fn with_leader(trial: &Trial<'_>, wish: impl Fn(&str) -> bool) -> Result<()> {
    for attempt in 0..10 {
        if wish(&trial.cluster.leader_pod().await?) {
            return Ok(());
        }
        fault::operate(&trial.cluster, &format!("move-{attempt}"), "MoveLeader").await?;
    }
    anyhow::bail!("the leadership does not go where it shall")
}

#[test]
fn the_first_members_disk_is_emptied_under_its_pod_while_it_leads() {
    Scenario::run("blank_first_leads", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        for _ in 0..2 {
            with_leader(&trial, |leader| leader == "core-0").await?;
            scenario.kubectl(&["delete", "etcdoperations", "--all"]).await?;
            replaced_alone(&mut trial, "core-0", MemberFault::WipedUnderThePod).await?;
        }
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn the_first_members_disk_is_emptied_under_its_pod_while_another_leads() {
    Scenario::run("blank_first_follows", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        for _ in 0..2 {
            with_leader(&trial, |leader| leader != "core-0").await?;
            scenario.kubectl(&["delete", "etcdoperations", "--all"]).await?;
            replaced_alone(&mut trial, "core-0", MemberFault::WipedUnderThePod).await?;
        }
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn each_members_disk_is_emptied_under_its_pod() {
    each_member("blank_same_pod", MemberFault::WipedUnderThePod);
}

#[test]
fn each_members_disk_is_emptied_under_a_new_pod() {
    each_member("blank_new_pod", MemberFault::WipedUnderANewPod);
}

#[test]
fn each_members_disk_is_set_back_to_an_older_copy() {
    each_member("set_back", MemberFault::SetBack);
}

#[test]
fn each_members_disk_becomes_a_copy_of_anothers() {
    each_member("copied", MemberFault::CopyOfAnother);
}

#[test]
fn the_leaders_disk_is_set_back_to_an_older_copy() {
    Scenario::run("set_back_leader", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        for _ in 0..2 {
            let leader = trial.cluster.leader_pod().await?;
            replaced_alone(&mut trial, &leader, MemberFault::SetBack).await?;
        }
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn each_members_volume_is_deleted() {
    each_member("volume_deleted", MemberFault::VolumeDeleted);
}

#[test]
fn each_members_persistent_volume_is_deleted_by_force() {
    each_member("volume_lost", MemberFault::VolumeLost);
}

#[test]
fn each_member_is_killed() {
    each_member("killed", MemberFault::Killed);
}

fn each_member(name: &str, fault: MemberFault) {
    Scenario::run(name, async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        for pod in trial.cluster.pod_names() {
            replaced_alone(&mut trial, &pod, fault).await?;
        }
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn a_disk_of_another_cluster_is_refused_and_the_member_replaced() {
    Scenario::run("swapped", async |scenario| {
        let other = Cluster::applied(scenario, "other", 3).await?;
        let mut other = Trial::on(scenario, other, Connections::Kept).await?;
        let mut trial = Trial::begin(scenario, 3).await?;
        let (id, other_id) = (trial.cluster.id().await?, other.cluster.id().await?);
        fault::swap_disks(scenario, "core-1", "other-2").await?;
        // Both notice at their next start; until then the status shows them as they were.
        tokio::time::sleep(Duration::from_secs(5)).await;
        trial.heals().await?;
        other.heals().await?;
        ensure!(trial.cluster.id().await? == id, "core is another cluster now");
        ensure!(other.cluster.id().await? == other_id, "other is another cluster now");
        trial.end().await?;
        other.end().await?;
        Ok(())
    });
}

#[test]
fn with_a_policy_a_cluster_goes_on_by_itself_after_two_disks_were_emptied() {
    Scenario::run("unattended", async |scenario| {
        let cluster = Cluster::applied_with(scenario, "core", 3, &["recoverAfterSeconds: 10"]).await?;
        let mut trial = Trial::on(scenario, cluster.clone(), Connections::Kept).await?;
        // The survivor leads until the quorum is lost, so its log has every write that was acknowledged.
        fault::operate_with(&cluster, "lead", "MoveLeader", &["member: core-0"]).await?;
        let (one, other) = (Disk::of(scenario, "core-1").await?, Disk::of(scenario, "core-2").await?);
        let empty = async |disk: Disk| disk.change(Contents::Nothing, Process::Killed).await;
        tokio::try_join!(empty(one), empty(other))?;
        cluster.wait_condition("Available", "False", e2e::cluster::HEAL_LIMIT).await?;
        trial.heals().await?;
        let outcome = ["get", "configmap", "core-identity", "-o", "jsonpath={.data.recoveryOutcome}"];
        ensure!(cluster.kubectl(&outcome).await? == "alone", "it healed in another way");
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn all_disks_emptied_at_once_create_no_second_cluster() {
    Scenario::run("all_blank", async |scenario| {
        let cluster = Cluster::applied(scenario, "core", 3).await?;
        let id = cluster.id().await?;
        for pod in cluster.pod_names() {
            MemberFault::WipedUnderThePod.strike(scenario, &cluster, &pod).await?;
        }
        // Nothing can be made good any more. What must not happen is an empty cluster that looks like the old one.
        let condition = cluster.wait_condition("Available", "False", e2e::cluster::HEAL_LIMIT).await?;
        for _ in 0..30 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let now = cluster.get().await?.status.context("it has a status")?;
            let available = now.conditions.iter().find(|one| one.type_ == "Available");
            ensure!(
                available.is_some_and(|one| one.status != "True"),
                "an emptied cluster says it is available; before: {}",
                condition.message
            );
        }
        ensure!(cluster.id().await?.is_none_or(|now| Some(now) == id), "another cluster was created");
        Ok(())
    });
}
