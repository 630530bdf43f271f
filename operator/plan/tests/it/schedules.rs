//! Backups by the clock, and which may go.

use crds::backup::{BackupPhase, EtcdBackupStatus};
use crds::conditions::{ConditionStatus, ConditionType, NewCondition, find, set_condition};
use crds::schedule::EtcdBackupScheduleStatus;
use crds::{EtcdBackup, EtcdBackupSchedule, Reason};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator_plan::backup::{ObservedSchedule, SchedulePlan, plan_schedule};
use operator_plan::validate::TOO_LARGE_ANNOTATION;
use proptest::prelude::*;

use crate::kstatus::judged;
use crate::world::{self, World, spec};

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

pub fn schedule(name: &str, cron: &str) -> EtcdBackupSchedule {
    let mut schedule: EtcdBackupSchedule = serde_json::from_value(serde_json::json!({
        "apiVersion": "kvnode.io/v1alpha1",
        "kind": "EtcdBackupSchedule",
        "metadata": {"name": name, "namespace": "db", "uid": "s"},
        "spec": {
            "clusterRef": {"name": "core"},
            "schedule": cron,
            "store": {"local": {"claimName": "backups"}},
            "retention": {"keepLast": 2},
            "failedHistoryLimit": 1,
        },
    }))
    .unwrap();
    schedule.metadata.creation_timestamp = Some(Time(at("2026-11-20T12:00:00Z")));
    schedule
}

fn observed(cron: &str, now: &str) -> ObservedSchedule {
    ObservedSchedule {
        now: at(now),
        schedule: schedule("nightly", cron),
        cluster: Some(World::new(spec(3)).cluster),
        backups: Vec::new(),
        clusters: Vec::new(),
    }
}

fn condition(plan: &SchedulePlan, type_: ConditionType) -> (String, String) {
    let found = find(&plan.status.conditions, type_).unwrap();
    (found.reason.clone(), found.message.clone())
}

/// The created backup as it would come back from the API server.
fn stored(plan: &SchedulePlan, phase: Option<BackupPhase>) -> EtcdBackup {
    let mut backup = plan.create.clone().expect("a backup is created");
    backup.metadata.uid = backup.metadata.name.clone();
    backup.status = Some(phase.map(status_in).unwrap_or_default());
    backup
}

fn status_in(phase: BackupPhase) -> EtcdBackupStatus {
    crate::backups::in_phase(phase, at("2026-11-23T03:01:00Z"))
}

#[test]
fn a_due_backup_is_made_once() {
    let mut seen = observed("0 3 * * *", "2026-11-21T02:59:59Z");
    let plan = plan_schedule(&seen);
    assert!(plan.create.is_none());
    assert_eq!(plan.status.next_schedule_time, Some(Time(at("2026-11-21T03:00:00Z"))));
    assert!(plan.recheck.as_secs() <= 1, "it wakes up when the backup is due");
    seen.now = at("2026-11-21T03:00:00Z");
    let plan = plan_schedule(&seen);
    let backup = plan.create.clone().unwrap();
    let labels = backup.metadata.labels.as_ref().unwrap();
    assert_eq!((&*labels["app.kubernetes.io/name"], &*labels["kvnode.io/cluster"]), ("kvnode", "core"));
    assert_eq!(backup.metadata.name.as_deref(), Some("nightly-2611210300"));
    assert!(backup.metadata.owner_references.is_none(), "backups outlive their schedule");
    // It exists: neither a second look nor a lost status makes another.
    seen.backups = vec![stored(&plan, None)];
    for status in [Some(plan.status), None] {
        seen.schedule.status = status;
        let again = plan_schedule(&seen);
        assert!(again.create.is_none());
        assert_eq!(again.status.active.as_deref(), Some("nightly-2611210300"));
    }
}

#[test]
fn a_deleted_backup_is_not_made_again() {
    let mut seen = observed("0 3 * * *", "2026-11-21T03:00:00Z");
    seen.schedule.spec.failed_history_limit = 0;
    let made = plan_schedule(&seen);
    seen.schedule.status = Some(made.status.clone());
    // It fails, and tells so for as long as it is the newest, whatever an older definition says.
    seen.now = at("2026-11-21T03:02:00Z");
    seen.backups = vec![stored(&made, Some(BackupPhase::Failed))];
    let failed = plan_schedule(&seen);
    assert!(failed.delete.is_empty());
    // A user deletes it.
    seen.schedule.status = Some(failed.status);
    seen.backups.clear();
    assert_eq!(plan_schedule(&seen).create, None);
    seen.now = at("2026-11-22T03:00:00Z");
    assert!(plan_schedule(&seen).create.is_some(), "the next one is");
}

#[test]
fn a_missed_backup_is_made_late_but_not_too_late() {
    // Down from before 3:00 until 3:50: made, for the time it was due.
    let plan = plan_schedule(&observed("0 3 * * *", "2026-11-21T03:50:00Z"));
    assert_eq!(plan.create.unwrap().metadata.name.as_deref(), Some("nightly-2611210300"));
    // Until 5:00: more than startingDeadlineSeconds; told once.
    let mut seen = observed("0 3 * * *", "2026-11-21T05:00:00Z");
    let plan = plan_schedule(&seen);
    assert!(plan.create.is_none());
    assert_eq!(plan.events.iter().filter(|e| e.reason.as_str() == "BackupSkipped").count(), 1);
    seen.schedule.status = Some(plan.status);
    assert!(plan_schedule(&seen).events.is_empty());
    // Days away: only the newest one that is due counts.
    let plan = plan_schedule(&observed("*/10 * * * *", "2026-11-23T03:05:00Z"));
    assert_eq!(plan.create.unwrap().metadata.name.as_deref(), Some("nightly-2611230300"));
}

#[test]
fn two_backups_never_run_at_once() {
    let mut seen = observed("*/10 * * * *", "2026-11-21T03:00:00Z");
    seen.backups = vec![stored(&plan_schedule(&seen), Some(BackupPhase::Running))];
    seen.now = at("2026-11-21T03:10:00Z");
    let plan = plan_schedule(&seen);
    assert!(plan.create.is_none());
    assert!(condition(&plan, ConditionType::Ready).1.contains("waits for nightly-2611210300 to end"));
    seen.backups[0].status = Some(status_in(BackupPhase::Succeeded));
    assert!(plan_schedule(&seen).create.is_some());
}

#[test]
fn a_backup_that_cannot_begin_does_not_end_its_schedule() {
    let mut seen = observed("0 3 * * *", "2026-11-21T03:00:00Z");
    let mut stuck = stored(&plan_schedule(&seen), None);
    stuck.metadata.creation_timestamp = Some(Time(seen.now));
    // The schedule is corrected; the backup keeps what it was given.
    stuck.spec.store = crate::backups::backup("any", "core").spec.store;
    seen.now = at("2026-11-22T03:00:00Z");
    stuck.status = Some(crate::backups::without_secrets(stuck.clone(), seen.now));
    seen.backups = vec![stuck];
    let plan = plan_schedule(&seen);
    assert_eq!(plan.create.as_ref().unwrap().metadata.name.as_deref(), Some("nightly-2611220300"));
    assert_eq!(condition(&plan, ConditionType::BackupHealthy).0, "BackupFailing");
}

#[test]
fn what_cannot_be_followed_is_a_condition_and_heals() {
    let mut seen = observed("0 3 * * *", "2026-11-21T03:00:00Z");
    seen.schedule.spec.time_zone = "Mars/Olympus".into();
    let plan = plan_schedule(&seen);
    assert!(plan.create.is_none());
    let (reason, message) = condition(&plan, ConditionType::Ready);
    assert_eq!(reason, "UnknownTimeZone");
    assert!(message.contains("Mars/Olympus") && message.contains("Europe/Berlin"));
    assert_eq!(plan.events.len(), 1);
    seen.schedule.status = Some(plan.status);
    assert!(plan_schedule(&seen).events.is_empty(), "told once");
    assert_eq!(judged(&seen.schedule), "Failed");
    seen.schedule.spec.time_zone = "UTC".into();
    let plan = plan_schedule(&seen);
    assert!(plan.create.is_some());
    seen.schedule.status = Some(plan.status);
    assert_eq!(judged(&seen.schedule), "Current");
    // Its backups would lack what was too large to be kept.
    let large = (TOO_LARGE_ANNOTATION.to_owned(), String::new());
    seen.schedule.metadata.annotations = Some([large].into());
    let plan = plan_schedule(&seen);
    assert!(plan.create.is_none());
    assert_eq!(condition(&plan, ConditionType::Ready).0, "InvalidSpec");
    seen.schedule.status = Some(plan.status);
    assert_eq!(judged(&seen.schedule), "Failed");
    seen.cluster = None;
    assert_eq!(condition(&plan_schedule(&seen), ConditionType::Ready).0, "ClusterMissing");
    seen.schedule.spec.suspend = true;
    seen.cluster = Some(World::new(spec(3)).cluster);
    let plan = plan_schedule(&seen);
    assert_eq!((&plan.create, &plan.status.next_schedule_time), (&None, &None));
    seen.schedule.status = Some(plan.status);
    assert_eq!(judged(&seen.schedule), "Current", "it is what its spec says");
}

#[test]
fn health_is_the_newest_backup_and_its_age() {
    let mut seen = observed("0 3 * * *", "2026-11-21T03:00:00Z");
    assert_eq!(condition(&plan_schedule(&seen), ConditionType::BackupHealthy).0, "NoBackupYet");
    let mut done = stored(&plan_schedule(&seen), Some(BackupPhase::Succeeded));
    done.status.as_mut().unwrap().completed_at = Some(Time(at("2026-11-21T03:01:00Z")));
    seen.backups = vec![done];
    assert_eq!(condition(&plan_schedule(&seen), ConditionType::BackupHealthy).0, "BackupFresh");
    seen.now = at("2026-11-24T02:00:00Z");
    assert_eq!(condition(&plan_schedule(&seen), ConditionType::BackupHealthy).0, "BackupStale");
    seen.now = at("2026-11-22T03:00:00Z");
    let failed = stored(&plan_schedule(&seen), Some(BackupPhase::Failed));
    seen.backups.push(failed);
    let plan = plan_schedule(&seen);
    let (reason, message) = condition(&plan, ConditionType::BackupHealthy);
    assert_eq!(reason, "BackupFailing");
    assert!(message.contains("nightly-2611220300"));
}

#[test]
fn a_backup_is_stale_when_two_were_due_since_and_not_before() {
    let reason = |cron: &str, now: &str| {
        let mut seen = observed(cron, "2026-11-20T03:00:00Z");
        seen.schedule.metadata.creation_timestamp = Some(Time(at("2026-11-19T12:00:00Z")));
        let mut done = stored(&plan_schedule(&seen), Some(BackupPhase::Succeeded));
        done.status.as_mut().unwrap().completed_at = Some(Time(at("2026-11-20T03:01:00Z")));
        seen.backups = vec![done];
        seen.now = at(now);
        condition(&plan_schedule(&seen), ConditionType::BackupHealthy).0
    };
    // Made on a Friday; the time one may take is an hour.
    for (cron, now, is) in [
        ("0 3 * * 1-5", "2026-11-22T05:00:00Z", "BackupFresh"),
        ("0 3 * * 1-5", "2026-11-24T04:00:00Z", "BackupFresh"),
        ("0 3 * * 1-5", "2026-11-24T04:00:01Z", "BackupStale"),
        ("0 3 * * *", "2026-11-22T04:00:00Z", "BackupFresh"),
        ("0 3 * * *", "2026-11-22T04:00:01Z", "BackupStale"),
    ] {
        assert_eq!(reason(cron, now), is, "{cron} at {now}");
    }
}

/// One of this schedule's for each day, the newest last, all successful.
fn days(first: u32, last: u32) -> Vec<EtcdBackup> {
    let of_day = |day: u32| {
        let mut seen = observed("0 3 * * *", &format!("2026-11-{day:02}T03:00:00Z"));
        seen.schedule.metadata.creation_timestamp = Some(Time(at("2026-11-01T00:00:00Z")));
        stored(&plan_schedule(&seen), Some(BackupPhase::Succeeded))
    };
    (first..=last).map(of_day).collect()
}

#[test]
fn backups_of_another_cluster_are_neither_deleted_nor_counted() {
    // Left behind by a schedule of the same name that covered another cluster.
    let mut theirs = days(21, 25);
    theirs.iter_mut().for_each(|b| b.spec.cluster_ref.name = "other".into());
    let mut seen = observed("0 3 * * *", "2026-11-26T02:00:00Z");
    seen.schedule.metadata.creation_timestamp = Some(Time(at("2026-11-26T01:00:00Z")));
    seen.backups.clone_from(&theirs);
    let plan = plan_schedule(&seen);
    assert!(plan.delete.is_empty(), "{:?}", plan.delete);
    assert_eq!(
        (plan.status.last_successful_time.clone(), plan.status.last_schedule_time.clone()),
        (None, None)
    );
    assert_eq!(condition(&plan, ConditionType::BackupHealthy).0, "NoBackupYet");
    // Its own ones take no place from them either.
    seen.backups.extend(days(26, 29));
    let gone: Vec<_> = plan_schedule(&seen).delete.into_iter().map(|expired| expired.name).collect();
    assert_eq!(gone, ["nightly-2611260300", "nightly-2611270300"]);
}

#[test]
fn a_cluster_that_was_made_again_does_not_push_out_what_the_former_one_left() {
    let mut seen = observed("0 3 * * *", "2026-11-15T02:00:00Z");
    seen.schedule.spec.retention.keep_last = 7;
    seen.schedule.metadata.creation_timestamp = Some(Time(at("2026-11-01T00:00:00Z")));
    let former = days(1, 7);
    assert!(former.iter().all(|b| b.cluster_uid().is_some()));
    // The same name, another cluster.
    let made_again = |seen: &mut ObservedSchedule, uid: &str, created: &str| {
        let meta = &mut seen.cluster.as_mut().unwrap().metadata;
        meta.uid = Some(uid.to_owned());
        meta.creation_timestamp = Some(Time(at(created)));
    };
    seen.backups.clone_from(&former);
    seen.now = at("2026-11-08T02:00:00Z");
    seen.schedule.status = Some(plan_schedule(&seen).status);
    assert!(seen.schedule.status.as_ref().unwrap().last_successful_backup.is_some());
    made_again(&mut seen, "another", "2026-11-08T01:00:00Z");
    let plan = plan_schedule(&seen);
    assert_eq!(condition(&plan, ConditionType::BackupHealthy).0, "NoBackupYet");
    assert_eq!(plan.status.last_successful_backup, None, "what it had was another cluster's");
    // Seven of its own, and one more.
    for (last, gone) in [(14, &[][..]), (15, &["nightly-2611080300"])] {
        seen.backups.clone_from(&former);
        for day in 8..=last {
            let mut due = observed("0 3 * * *", &format!("2026-11-{day:02}T03:00:00Z"));
            due.schedule.metadata.creation_timestamp = Some(Time(at("2026-11-01T00:00:00Z")));
            made_again(&mut due, "another", "2026-11-08T01:00:00Z");
            seen.backups.push(stored(&plan_schedule(&due), Some(BackupPhase::Succeeded)));
        }
        let expired: Vec<_> = plan_schedule(&seen).delete.into_iter().map(|expired| expired.name).collect();
        assert_eq!(expired, gone);
    }
    // While there is no cluster nothing goes and nothing is healthy.
    seen.cluster = None;
    let plan = plan_schedule(&seen);
    assert!(plan.delete.is_empty());
    assert_eq!(condition(&plan, ConditionType::BackupHealthy).0, "ClusterMissing");
}

#[test]
fn a_cluster_is_not_called_backed_up_by_what_a_schedule_says_of_the_former_one() {
    let mut seen = observed("0 3 * * *", "2026-11-23T03:00:00Z");
    seen.backups = vec![stored(&plan_schedule(&seen), Some(BackupPhase::Succeeded))];
    seen.schedule.status = Some(plan_schedule(&seen).status);
    let told = |uid: Option<&str>| {
        let mut cluster = World::new(spec(3)).observe();
        if let Some(uid) = uid {
            cluster.cluster.metadata.uid = Some(uid.to_owned());
        }
        cluster.schedules = vec![seen.schedule.clone()];
        let conditions = world::plan(&cluster).report.status.conditions;
        let found = find(&conditions, ConditionType::BackupHealthy).unwrap();
        (found.status.clone(), found.reason.clone())
    };
    assert_eq!(told(None), ("True".into(), "BackupFresh".into()));
    // Made again under its name; the schedule has not been looked at since.
    assert_eq!(told(Some("another")), ("Unknown".into(), "NoBackupYet".into()));
}

#[test]
fn a_second_store_has_backups_of_its_own_and_hides_no_failure_of_the_first() {
    let mut near = observed("0 3 * * *", "2026-11-23T03:00:00Z");
    let mut far = near.clone();
    far.schedule.metadata.name = Some("far".to_owned());
    far.schedule.spec.store = crate::backups::backup("any", "core").spec.store;
    let (one, other) = (plan_schedule(&near), plan_schedule(&far));
    assert_eq!(other.create.as_ref().unwrap().spec.store, far.schedule.spec.store);
    assert_ne!(one.create.as_ref().unwrap().metadata.name, other.create.as_ref().unwrap().metadata.name);
    for (nears, fars, told) in [
        (BackupPhase::Succeeded, BackupPhase::Succeeded, ("True", "BackupFresh")),
        (BackupPhase::Failed, BackupPhase::Succeeded, ("False", "BackupFailing")),
        (BackupPhase::Succeeded, BackupPhase::Failed, ("False", "BackupFailing")),
    ] {
        near.backups = vec![stored(&one, Some(nears))];
        far.backups = vec![stored(&other, Some(fars))];
        let mut cluster = World::new(spec(3)).observe();
        for seen in [&near, &far] {
            let status = Some(plan_schedule(seen).status);
            cluster.schedules.push(EtcdBackupSchedule { status, ..seen.schedule.clone() });
        }
        let conditions = world::plan(&cluster).report.status.conditions;
        let found = find(&conditions, ConditionType::BackupHealthy).unwrap();
        assert_eq!((found.status.as_str(), found.reason.as_str()), told, "{}", found.message);
    }
}

#[test]
fn a_backup_of_the_former_cluster_under_way_does_not_hold_up_the_present_one() {
    let mut seen = observed("*/10 * * * *", "2026-11-21T03:00:00Z");
    seen.backups = vec![stored(&plan_schedule(&seen), None)];
    seen.cluster.as_mut().unwrap().metadata.uid = Some("another".into());
    seen.now = at("2026-11-21T03:10:00Z");
    let plan = plan_schedule(&seen);
    assert_eq!((plan.status.active.clone(), plan.create.is_some()), (None, true));
    assert_eq!(plan.create.unwrap().cluster_uid(), Some("another"));
}

#[test]
fn retention_marks_a_backup_before_it_deletes_it() {
    let mut seen = observed("0 3 * * *", "2026-11-25T12:00:00Z");
    seen.backups = days(21, 23);
    seen.backups[0].metadata.resource_version = Some("7".into());
    seen.backups[0].metadata.finalizers = Some(vec!["example.com/other".into()]);
    let expired = plan_schedule(&seen).delete.remove(0);
    let patch = expired.patch().unwrap();
    assert_eq!(
        patch["metadata"],
        serde_json::json!({
            "uid": "nightly-2611210300",
            "resourceVersion": "7",
            "finalizers": ["example.com/other", "kvnode.io/stored-object"],
            "annotations": {"kvnode.io/expired": "nightly-2611210300"},
        })
    );
    let meta = &mut seen.backups[0].metadata;
    meta.finalizers = serde_json::from_value(patch["metadata"]["finalizers"].clone()).unwrap();
    meta.annotations.as_mut().unwrap().insert("kvnode.io/expired".into(), "nightly-2611210300".into());
    assert!(seen.backups[0].is_expired());
    assert_eq!(plan_schedule(&seen).delete.remove(0).patch(), None, "marked once");
    // A copy of a marked object is not given up.
    seen.backups[0].metadata.uid = Some("copy".into());
    assert!(!seen.backups[0].is_expired());
}

#[test]
fn backups_get_the_schedules_wish_for_what_they_store() {
    use crds::cluster::DeletionPolicy::{Delete, Retain};
    let mut seen = observed("0 3 * * *", "2026-11-21T03:00:00Z");
    assert_eq!(plan_schedule(&seen).create.unwrap().spec.deletion_policy, Retain);
    seen.schedule.spec.deletion_policy = Delete;
    assert_eq!(plan_schedule(&seen).create.unwrap().spec.deletion_policy, Delete);
}

#[test]
fn what_a_cluster_is_yet_to_begin_from_stays() {
    let mut seen = observed("0 3 * * *", "2026-11-25T12:00:00Z");
    seen.backups = days(21, 25);
    let failed = status_in(BackupPhase::Failed).conditions;
    seen.backups.iter_mut().take(2).for_each(|b| b.status.as_mut().unwrap().conditions.clone_from(&failed));
    let gone = |seen: &ObservedSchedule| -> Vec<String> {
        plan_schedule(seen).delete.into_iter().map(|expired| expired.name).collect()
    };
    assert_eq!(gone(&seen), ["nightly-2611230300", "nightly-2611210300"]);
    let from = |name: &str| {
        let mut world = World::new(spec(3));
        let bootstrap = serde_json::json!({"fromBackup": {"backupRef": {"name": name}}});
        world.cluster.spec.bootstrap = Some(serde_json::from_value(bootstrap).unwrap());
        world.backups.push(crate::backups::succeeded(name, "core"));
        world
    };
    let (mut good, bad) = (from("nightly-2611230300"), from("nightly-2611210300"));
    seen.clusters = vec![good.cluster.clone(), bad.cluster.clone()];
    assert!(gone(&seen).is_empty());
    // Also if it is named by what it stored.
    let mut by_key = good.cluster.clone();
    let source = serde_json::json!({"fromBackup": {"store": {"local": {"claimName": "backups"}}, "key": "db/core/b.db"}});
    by_key.spec.bootstrap = Some(serde_json::from_value(source).unwrap());
    seen.clusters = vec![by_key];
    seen.backups[2].status.as_mut().unwrap().key = Some("db/core/b.db".into());
    assert_eq!(gone(&seen), ["nightly-2611210300"]);
    // Until it was seen serving what was restored.
    let formed =
        |world: &World| world.identity.as_ref().is_some_and(|(record, _)| record.formed_at.is_some());
    while !formed(&good) {
        seen.clusters = vec![good.cluster.clone()];
        assert_eq!(gone(&seen), ["nightly-2611210300"]);
        good.pass();
        good.tick();
    }
    good.pass();
    seen.clusters = vec![good.cluster];
    assert_eq!(gone(&seen), ["nightly-2611230300", "nightly-2611210300"]);
}

#[test]
fn a_suspended_schedule_deletes_nothing() {
    let mut seen = observed("0 3 * * *", "2026-11-25T12:00:00Z");
    seen.backups = days(21, 25);
    seen.schedule.spec.suspend = true;
    let plan = plan_schedule(&seen);
    assert!(plan.delete.is_empty() && plan.events.is_empty());
    seen.schedule.spec.suspend = false;
    assert_eq!(plan_schedule(&seen).delete.len(), 3);
}

#[test]
fn while_its_cluster_hibernates_no_backup_is_due_and_none_is_missed() {
    let mut seen = observed("0 3 * * *", "2026-11-21T03:00:00Z");
    seen.backups = vec![stored(&plan_schedule(&seen), Some(BackupPhase::Succeeded))];
    seen.cluster.as_mut().unwrap().spec.hibernated = true;
    // Months later.
    seen.now = at("2027-02-21T04:00:00Z");
    let plan = plan_schedule(&seen);
    assert!(plan.create.is_none() && plan.events.is_empty());
    assert_eq!(plan.status.next_schedule_time, None);
    assert_eq!(condition(&plan, ConditionType::Ready).0, "Hibernated");
    assert_eq!(condition(&plan, ConditionType::BackupHealthy).0, "BackupFresh");
    // It woke after the last time that a backup would have been due.
    let cluster = seen.cluster.as_mut().unwrap();
    cluster.spec.hibernated = false;
    let (type_, status) = (ConditionType::Hibernated, ConditionStatus::False);
    let awake = NewCondition { type_, status, reason: Reason::Awake, message: String::new() };
    let conditions = &mut cluster.status.get_or_insert_default().conditions;
    set_condition(conditions, awake, None, at("2027-02-21T03:30:00Z"));
    let plan = plan_schedule(&seen);
    assert!(plan.create.is_none() && plan.events.is_empty(), "nothing is made up for");
    assert_eq!(condition(&plan, ConditionType::BackupHealthy).0, "BackupFresh");
    seen.now = at("2027-02-22T03:00:00Z");
    assert!(plan_schedule(&seen).create.is_some(), "the next one is made");
}

#[test]
fn a_steady_schedule_writes_nothing() {
    let mut seen = observed("0 3 * * *", "2026-11-21T03:00:30Z");
    seen.backups = vec![stored(&plan_schedule(&seen), Some(BackupPhase::Succeeded))];
    let first = plan_schedule(&seen);
    seen.schedule.status = Some(first.status.clone());
    seen.now = at("2026-11-21T03:20:30Z");
    let second = plan_schedule(&seen);
    assert_eq!(second.status, first.status);
    assert!(second.events.is_empty() && second.delete.is_empty());
    assert_ne!(second.status, EtcdBackupScheduleStatus::default());
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(200) })]

    /// Whatever exists, the newest successful backup is never among those that go, and exactly the wished-for
    /// number of successful ones stays.
    #[test]
    fn retention_keeps_the_newest_and_no_more_than_asked(
        phases in proptest::collection::vec(0u8..4, 0..25),
        keep in 1i32..6,
    ) {
        let mut seen = observed("0 * * * *", "2026-11-21T00:00:00Z");
        seen.schedule.spec.retention.keep_last = keep;
        for (hour, phase) in phases.iter().enumerate() {
            seen.now = at("2026-11-21T00:00:00Z") + jiff::SignedDuration::from_hours(i64::try_from(hour).unwrap());
            let mut one = seen.clone();
            one.backups.clear();
            let phase = [None, Some(BackupPhase::Running), Some(BackupPhase::Succeeded), Some(BackupPhase::Failed)]
                [usize::from(*phase)];
            seen.backups.push(stored(&plan_schedule(&one), phase));
        }
        let gone: Vec<String> = plan_schedule(&seen).delete.into_iter().map(|e| e.name).collect();
        let of = |phase| seen.backups.iter().filter(move |b| b.phase() == phase);
        let name = |b: &EtcdBackup| b.metadata.name.clone().unwrap();
        let kept = of(BackupPhase::Succeeded).filter(|b| !gone.contains(&name(b))).count();
        let keep = usize::try_from(keep).unwrap();
        prop_assert_eq!(kept, of(BackupPhase::Succeeded).count().min(keep));
        if let Some(newest) = of(BackupPhase::Succeeded).next_back() {
            prop_assert!(!gone.contains(&name(newest)));
        }
        prop_assert!(of(BackupPhase::Running).all(|b| !gone.contains(&name(b))));
    }
}
