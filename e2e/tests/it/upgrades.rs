use anyhow::{Context, Result, ensure};
use crds::EtcdBackup;
use e2e::{
    cluster::{Cluster, HEAL_LIMIT},
    operator,
    scenario::Scenario,
    store,
    trial::Trial,
    wait::{Seen, until},
    writer::Connections,
};
use kube::Api;
use kvnode_proto::etcdserverpb::StatusRequest;

use crate::{backup::schedule, rolls::rolls};

/// A window that opens for ten minutes in four years, and one that is always open.
const CLOSED: &str = r#"[{"schedule":"0 0 29 2 *","durationSeconds":600}]"#;
const OPEN: &str = r#"[{"schedule":"* * * * *","durationSeconds":600}]"#;

#[test]
fn a_new_image_waits_for_its_maintenance_window_and_for_a_backup() {
    Scenario::run("windows", async |scenario| {
        let cluster = Cluster::applied(scenario, "core", 3).await?;
        store::start(scenario).await?;
        let mut trial = Trial::on(scenario, cluster, Connections::Kept).await?;
        // None is due for long: what is made is made for the upgrade.
        scenario.apply(&schedule("yearly", "0 0 1 1 *", "UTC")).await?;
        let followed = ["wait", "--for=condition=Ready", "etcdbackupschedule/yearly", "--timeout=60s"];
        scenario.kubectl(&followed).await?;
        let before = images(&trial.cluster).await?;
        let next = operator::image_named(operator::NEXT_MEMBER_IMAGE)?;

        let spec = format!(r#"{{"image":"{next}","maintenanceWindows":{CLOSED}}}"#);
        trial.cluster.patch_spec(&spec).await?;
        let waits = trial.cluster.wait_condition("UpdateAvailable", "True", HEAL_LIMIT).await?;
        ensure!(waits.reason == "WindowClosed", "{}: {}", waits.reason, waits.message);
        // As when a node is drained.
        scenario.kubectl(&["delete", "pod", "core-1"]).await?;
        trial.heals().await?;
        ensure!(images(&trial.cluster).await? == before, "a member got another image before the window");

        rolls(&mut trial, &format!(r#"{{"maintenanceWindows":{OPEN}}}"#)).await?;
        ensure!(images(&trial.cluster).await?.iter().all(|image| *image == next), "not all were upgraded");
        let backups: Api<EtcdBackup> = scenario.api();
        let made = backups.list(&Default::default()).await?.items.into_iter();
        let made = made.filter_map(|backup| backup.status?.completed_at).map(|time| time.0).min();
        let made = made.context("no backup was made")?;
        for pod in trial.cluster.pod_names() {
            let created = trial.cluster.pods.get(&pod).await?.metadata.creation_timestamp;
            ensure!(created.is_some_and(|created| created.0 >= made), "{pod} is older than the backup");
        }
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn an_image_that_does_not_start_stops_at_the_learner_that_tries_it() {
    Scenario::run("canary", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let before = pods(&trial.cluster).await?;
        let wrong = r#"{"canary":{"soakSeconds":10},"image":"registry.invalid/kvnode:none"}"#;
        trial.cluster.patch_spec(wrong).await?;
        let stopped = trial.cluster.wait_condition("Degraded", "True", HEAL_LIMIT).await?;
        ensure!(stopped.message.contains("core-3"), "{}: {}", stopped.reason, stopped.message);
        trial.serves().await?;
        trial.cluster.patch_spec(r#"{"image":null}"#).await?;
        trial.heals().await?;
        ensure!(pods(&trial.cluster).await? == before, "a member was restarted");

        let next = operator::image_named(operator::NEXT_MEMBER_IMAGE)?;
        rolls(&mut trial, &format!(r#"{{"image":"{next}"}}"#)).await?;
        ensure!(images(&trial.cluster).await?.iter().all(|image| *image == next), "not all were upgraded");
        trial.end().await?;
        Ok(())
    });
}

#[test]
fn the_version_before_can_read_the_data_when_the_spec_asks_for_it() {
    Scenario::run("downgrade", async |scenario| {
        let mut trial = Trial::begin(scenario, 3).await?;
        let before = pods(&trial.cluster).await?;
        for skips in ["3.5", "3.9"] {
            let refusal = trial.cluster.patch_spec(&format!(r#"{{"version":"{skips}"}}"#)).await.err();
            let refusal = format!("{:#}", refusal.with_context(|| format!("version {skips} was accepted"))?);
            ensure!(refusal.contains("one minor version at a time"), "{skips} was refused with: {refusal}");
        }
        for version in ["3.6", "3.7"] {
            trial.cluster.patch_spec(&format!(r#"{{"version":"{version}"}}"#)).await?;
            until(&format!("all data to be readable for etcd {version}"), HEAL_LIMIT, async || {
                for pod in trial.cluster.pod_names() {
                    let member = trial.cluster.member(&pod).await?;
                    let found = member.maintenance().status(StatusRequest {}).await?.into_inner();
                    if !found.storage_version.starts_with(version) {
                        return Ok(Seen::NotYet(format!("{pod} has {}", found.storage_version)));
                    }
                }
                Ok(Seen::Done(()))
            })
            .await?;
            trial.heals().await?;
        }
        ensure!(pods(&trial.cluster).await? == before, "a member was restarted");
        trial.end().await?;
        Ok(())
    });
}

/// UIDs of the members' pods.
async fn pods(cluster: &Cluster) -> Result<Vec<String>> {
    let mut uids = Vec::new();
    for pod in cluster.pod_names() {
        uids.push(cluster.pod_uid(&pod).await?);
    }
    Ok(uids)
}

async fn images(cluster: &Cluster) -> Result<Vec<String>> {
    let mut images = Vec::new();
    for pod in cluster.pod_names() {
        let spec = cluster.pods.get(&pod).await?.spec.context("a pod has a spec")?;
        images.push(spec.containers[0].image.clone().unwrap_or_default());
    }
    Ok(images)
}
