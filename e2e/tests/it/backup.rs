use std::time::Duration;

use anyhow::{Context, Result, ensure};
use crds::{EtcdBackup, backup::EtcdBackupStatus};
use e2e::{
    cluster::{Cluster, HEAL_LIMIT},
    manifests,
    scenario::Scenario,
    store,
    trial::Trial,
    wait::{Seen, until},
    writer::{self, Connections, Writer},
};
use kube::Api;
use kvnode_proto::etcdserverpb::RangeRequest;
use tonic::Code;
use witness::report::Report;

/// A backup of a small cluster is a matter of seconds; most of this is starting pods.
pub(crate) const BACKUP_LIMIT: Duration = Duration::from_secs(120);

#[test]
fn a_backup_restores_into_a_new_cluster_with_the_same_keys() {
    Scenario::run("backup", async |scenario| {
        let cluster = Cluster::applied(scenario, "core", 1).await?;
        store::start(scenario).await?;
        let written = some_writes(&cluster).await?;

        scenario.apply(&backup("core-now", "core", store::CREDENTIALS)).await?;
        let done = wait_backup(scenario, "core-now", "True").await?;
        let status = done.status.context("a finished backup has a status")?;
        ensure!(status.revision.is_some_and(|revision| revision > 1), "revision is {:?}", status.revision);
        ensure!(status.total_keys.is_some_and(|keys| keys > 0), "total keys are {:?}", status.total_keys);
        ensure!(status.hash.is_some() && status.sha256.is_some(), "hashes are recorded");

        let source = ["bootstrap:", "  fromBackup:", "    backupRef:", "      name: core-now"];
        scenario.apply(&manifests::with_spec(&manifests::cluster("again", 3), &source)).await?;
        let again = Cluster::named(scenario, "again", 3);
        again.wait_ready(HEAL_LIMIT).await?;
        has_left_out_revisions(&again, status.revision.unwrap_or_default()).await?;
        writer::all_there(&written, &again).await
    });
}

/// The revision is a billion above that of the backup, which cannot be read any more.
async fn has_left_out_revisions(cluster: &Cluster, saved: i64) -> Result<()> {
    let mut kv = cluster.some_member(0).await?.kv();
    let at = |revision| RangeRequest { key: "any".into(), revision, ..RangeRequest::default() };
    let now = kv.range(at(0)).await?.into_inner().header.context("an answer has a header")?.revision;
    ensure!(now >= saved + 1_000_000_000, "the revision went from {saved} to {now}");
    let refusal = kv.range(at(saved)).await.err().map(|refusal| refusal.code());
    ensure!(refusal == Some(Code::OutOfRange), "revision {saved} is answered with {refusal:?}");
    Ok(())
}

#[test]
fn a_schedule_takes_backups_by_itself() {
    Scenario::run("schedule", async |scenario| {
        let cluster = Cluster::applied(scenario, "core", 1).await?;
        store::start(scenario).await?;
        some_writes(&cluster).await?;
        scenario.apply(&schedule("every-minute", "* * * * *", "Europe/Berlin")).await?;
        let backups: Api<EtcdBackup> = scenario.api();
        until("a scheduled backup to succeed", Duration::from_secs(180), async || {
            let list = backups.list(&Default::default()).await?;
            let ready = list
                .items
                .iter()
                .any(|backup| condition(backup, "Ready").is_some_and(|found| found.0 == "True"));
            Ok(if ready {
                Seen::Done(())
            } else {
                Seen::NotYet(format!("{} backups, none ready", list.items.len()))
            })
        })
        .await?;
        cluster.wait_condition("BackupHealthy", "True", BACKUP_LIMIT).await?;
        Ok(())
    });
}

#[test]
fn a_backup_with_wrong_credentials_says_so_and_one_with_the_right_ones_works() {
    Scenario::run("credentials", async |scenario| {
        Cluster::applied(scenario, "core", 1).await?;
        store::start(scenario).await?;
        scenario.apply(&store::credentials("wrong", "nobody", "nothing")).await?;
        scenario.apply(&backup("refused", "core", "wrong")).await?;
        let failed = wait_backup(scenario, "refused", "False").await?;
        let (_, message) = condition(&failed, "Ready").context("the backup has a Ready condition")?;
        ensure!(message.contains("credential") || message.contains("wrong"), "the condition says: {message}");
        // The cause is fixed in place, and the same object heals by itself.
        let right = store::credentials("wrong", "test-access", "test-secret");
        scenario.apply(&right).await?;
        wait_backup(scenario, "refused", "True").await?;
        Ok(())
    });
}

#[test]
fn a_drill_finds_a_stored_object_that_was_damaged() {
    Scenario::run("drill", async |scenario| {
        let cluster = Cluster::applied(scenario, "core", 1).await?;
        store::start(scenario).await?;
        some_writes(&cluster).await?;
        scenario
            .apply(&format!("{}  drillEverySeconds: 60\n", backup("drilled", "core", store::CREDENTIALS)))
            .await?;
        let key = drill_ends(scenario, "DrillPassed").await?.key.context("it has stored an object")?;
        store::damage(scenario, &key).await?;
        let error = drill_ends(scenario, "DrillFailed").await?.last_drill.and_then(|drill| drill.error);
        ensure!(error.as_ref().is_some_and(|error| error.contains("damaged")), "the drill says {error:?}");
        Ok(())
    });
}

async fn drill_ends(scenario: &Scenario, reason: &str) -> Result<EtcdBackupStatus> {
    let backups: Api<EtcdBackup> = scenario.api();
    until(&format!("a drill to end with {reason}"), 2 * BACKUP_LIMIT, async || {
        let status = backups.get("drilled").await?.status.unwrap_or_default();
        Ok(match status.conditions.iter().any(|condition| condition.reason == reason) {
            true => Seen::Done(status),
            false => Seen::NotYet(format!("{:?}", status.conditions)),
        })
    })
    .await
}

async fn some_writes(cluster: &Cluster) -> Result<Report> {
    let mut writer = Writer::start(cluster).await?;
    writer.acknowledged_more(50, Duration::from_secs(60)).await?;
    writer.stop().await
}

pub(crate) fn backup(name: &str, cluster: &str, credentials: &str) -> String {
    format!(
        "apiVersion: kvnode.io/v1alpha1
kind: EtcdBackup
metadata:
  name: {name}
spec:
  clusterRef:
    name: {cluster}
  store:
{}",
        store::reference(4, credentials)
    )
}

pub(crate) fn schedule(name: &str, cron: &str, zone: &str) -> String {
    format!(
        "apiVersion: kvnode.io/v1alpha1
kind: EtcdBackupSchedule
metadata:
  name: {name}
spec:
  clusterRef:
    name: core
  schedule: '{cron}'
  timeZone: {zone}
  store:
{}",
        store::reference(4, store::CREDENTIALS)
    )
}

fn condition<'a>(backup: &'a EtcdBackup, kind: &str) -> Option<(&'a str, &'a str)> {
    let conditions = &backup.status.as_ref()?.conditions;
    let found = conditions.iter().find(|condition| condition.type_ == kind)?;
    Some((&found.status, &found.message))
}

pub(crate) async fn wait_backup(scenario: &Scenario, name: &str, status: &str) -> Result<EtcdBackup> {
    let backups: Api<EtcdBackup> = scenario.api();
    until(&format!("EtcdBackup {name} to have Ready={status}"), BACKUP_LIMIT, async || {
        let backup = backups.get(name).await?;
        let degraded = condition(&backup, "Degraded").is_some_and(|found| found.0 == "True");
        let seen =
            condition(&backup, "Ready").map(|(status, message)| (status.to_owned(), message.to_owned()));
        Ok(match seen {
            Some((found, _)) if found == status && (status == "True" || degraded) => Seen::Done(backup),
            Some((found, message)) => Seen::NotYet(format!("{found}: {message}")),
            None => Seen::NotYet("no such condition".to_owned()),
        })
    })
    .await
}

#[test]
fn a_cluster_that_is_made_again_does_not_cost_the_backups_of_the_former_one() {
    Scenario::run("retention", async |scenario| {
        let cluster = Cluster::applied_with(scenario, "core", 1, &["deletionPolicy: Delete"]).await?;
        store::start(scenario).await?;
        let every_minute = schedule("every-minute", "* * * * *", "UTC");
        scenario.apply(&format!("{every_minute}  retention:\n    keepLast: 1\n")).await?;
        let trial = Trial::on(scenario, cluster, Connections::Kept).await?;
        newest_ready(scenario, &[]).await?;
        let written = trial.end().await?.report;
        // One that began after the last write has all of them.
        let mut known = names(scenario).await?;
        let good = newest_ready(scenario, &known).await?;
        known.push(good.clone());

        scenario.kubectl(&["delete", "etcdcluster", "core", "--timeout=60s"]).await?;
        scenario.kubectl(&["wait", "--for=delete", "pod/core-0", "pvc/data-core-0", "--timeout=90s"]).await?;
        let again = Cluster::applied_with(scenario, "core", 1, &["deletionPolicy: Delete"]).await?;
        let object = again.get().await?;
        let conditions =
            object.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
        let healthy = conditions.iter().any(|one| one.type_ == "BackupHealthy" && one.status == "True");
        // Read afterwards: a backup that a minute's end brought in between counts.
        let backups: Api<EtcdBackup> = scenario.api();
        let own = backups.list(&Default::default()).await?.items.into_iter().any(|backup| {
            backup.cluster_uid() == object.metadata.uid.as_deref()
                && condition(&backup, "Ready").is_some_and(|found| found.0 == "True")
        });
        ensure!(own || !healthy, "a cluster that was never backed up says that its backups are healthy");
        let trial = Trial::on(scenario, again, Connections::Kept).await?;
        let replaced = newest_ready(scenario, &known).await?;
        known.push(replaced.clone());
        newest_ready(scenario, &known).await?;
        trial.end().await?;

        let source = format!("bootstrap: {{fromBackup: {{backupRef: {{name: {good}}}}}}}");
        let restored = Cluster::applied_with(scenario, "restored", 1, &[&source])
            .await
            .with_context(|| format!("restore {good}, the only backup of the former cluster"))?;
        writer::all_there(&written, &restored).await?;
        only_one_goes(scenario, &replaced, &good).await
    });
}

/// Waits until one backup is gone with its stored object, while the object of another stays. Keys have the names of backups.
async fn only_one_goes(scenario: &Scenario, gone: &str, kept: &str) -> Result<()> {
    until(&format!("retention to delete {gone} and to keep {kept}"), BACKUP_LIMIT, async || {
        let (backups, stored) = (names(scenario).await?, store::objects(scenario).await?);
        let is_gone = !backups.iter().any(|name| name == gone) && !stored.contains(gone);
        Ok(match is_gone && stored.contains(kept) {
            true => Seen::Done(()),
            false => Seen::NotYet(format!("there are {backups:?}, and the store has\n{stored}")),
        })
    })
    .await
}

async fn names(scenario: &Scenario) -> Result<Vec<String>> {
    let backups: Api<EtcdBackup> = scenario.api();
    let list = backups.list(&Default::default()).await?;
    Ok(list.items.into_iter().filter_map(|one| one.metadata.name).collect())
}

/// The name of a backup that succeeded and is none of these.
async fn newest_ready(scenario: &Scenario, known: &[String]) -> Result<String> {
    let backups: Api<EtcdBackup> = scenario.api();
    until("another backup to succeed", Duration::from_secs(180), async || {
        let list = backups.list(&Default::default()).await?;
        let mut ready =
            list.items.iter().filter(|one| condition(one, "Ready").is_some_and(|it| it.0 == "True"));
        let new = ready.find_map(|one| one.metadata.name.clone().filter(|name| !known.contains(name)));
        Ok(new.map_or(Seen::NotYet(format!("{} backups", list.items.len())), Seen::Done))
    })
    .await
}
