//! When the next backup is made, and which ones may go.

use std::collections::BTreeMap;

use crds::backup::{BackupPhase, EtcdBackupSpec};
use crds::conditions::{ConditionStatus, ConditionType, NewCondition, find, set_condition, whole_seconds};
use crds::names::{CLUSTER_UID_LABEL, SCHEDULE_LABEL};
use crds::progress::Wait;
use crds::schedule::EtcdBackupScheduleStatus;
use crds::{EtcdBackup, EtcdBackupSchedule, Reason};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};

use super::retention;
use super::{ObservedSchedule, SchedulePlan};
use crate::clock::{Clock, recheck};
use crate::limits;
use crate::report::{Note, NoteKind, Related};
use crate::resources::{Component, labels_without_owner};
use crate::validate::check_size;

/// Annotation on a backup with the moment it was due.
pub const SCHEDULED_FOR_ANNOTATION: &str = "kvnode.io/scheduled-for";

/// Everything to do about a schedule now.
///
/// What was made already is told by the backups themselves, so a schedule whose status is lost makes no backup
/// twice; only of one that was deleted since does status alone tell. A backup that is still under way is never
/// joined by another.
pub fn plan_schedule(observed: &ObservedSchedule) -> SchedulePlan {
    let spec = &observed.schedule.spec;
    let mut status = observed.schedule.status.clone().unwrap_or_default();
    status.observed_generation = observed.schedule.metadata.generation;
    status.waiting = None;
    describe_backups(observed, &mut status);
    let mut plan = SchedulePlan {
        create: None,
        delete: if spec.suspend {
            Vec::new()
        } else {
            retention::expired(spec, made(observed), &observed.clusters)
        },
        status,
        events: Vec::new(),
        recheck: limits::RECHECK_IDLE,
    };
    let clock = Clock::new(&spec.schedule, &spec.time_zone, observed.now);
    let ready = match (&clock, observed.cluster.is_some(), spec.suspend) {
        (Err(error), ..) => {
            plan.status.next_schedule_time = None;
            no(error.reason(), error.to_string())
        }
        (Ok(_), false, _) => {
            plan.status.next_schedule_time = None;
            let name = &spec.cluster_ref.name;
            no(
                Reason::ClusterMissing,
                format!("EtcdCluster {name} does not exist; create it or delete this schedule"),
            )
        }
        (Ok(_), true, true) => {
            plan.status.next_schedule_time = None;
            yes(Reason::Suspended, "suspended by spec.suspend".to_owned())
        }
        (Ok(_), true, false) if hibernates(observed) => {
            plan.status.next_schedule_time = None;
            let name = &spec.cluster_ref.name;
            yes(Reason::Hibernated, format!("EtcdCluster {name} hibernates; backups go on when it is awake"))
        }
        (Ok(clock), true, false) => follow(observed, clock, &mut plan),
    };
    if ready.status == ConditionStatus::False {
        plan.status.waiting = Some(wait(observed, ready.reason, &ready.message));
    }
    let healthy = healthy(observed, clock.ok().as_ref());
    let degraded = degraded(&ready);
    let stalled = stalled(&ready, &plan.status.conditions);
    for condition in [ready, healthy, degraded].into_iter().chain(stalled) {
        report(observed, &mut plan, condition);
    }
    for expired in &plan.delete {
        plan.events.push(Note {
            kind: NoteKind::Normal,
            reason: Reason::BackupExpired,
            action: "DeleteBackup",
            message: format!("deleting EtcdBackup {}: newer ones replace it", expired.name),
            related: Related::backup(&expired.name),
        });
    }
    plan
}

/// The backups of the cluster as it is now, by its UID. Backups outlive their schedule and their cluster: an earlier
/// schedule of the same name may have left some of another cluster behind, and a cluster that was deleted and made again
/// under its name has lost what its former backups hold. None of those is this schedule's to delete, and none says
/// anything of the cluster. Without a cluster there are none.
fn made(observed: &ObservedSchedule) -> impl Iterator<Item = &EtcdBackup> {
    let uid = cluster_uid(observed);
    of_name(observed).filter(move |backup| uid.is_some() && backup.cluster_uid() == uid)
}

/// The backups of all clusters that had the name: only times are read from them.
fn of_name(observed: &ObservedSchedule) -> impl Iterator<Item = &EtcdBackup> {
    let cluster = &observed.schedule.spec.cluster_ref;
    observed.backups.iter().filter(move |backup| backup.spec.cluster_ref == *cluster)
}

fn cluster_uid(observed: &ObservedSchedule) -> Option<&str> {
    observed.cluster.as_ref().and_then(|cluster| cluster.metadata.uid.as_deref())
}

/// No backup is due then. The last one is made by the cluster itself, before its members sleep.
fn hibernates(observed: &ObservedSchedule) -> bool {
    observed.cluster.as_ref().is_some_and(|cluster| cluster.spec.hibernated)
}

/// When the cluster was awake again, if it ever slept. What was due before that was not missed.
fn awake_since(observed: &ObservedSchedule) -> Option<Timestamp> {
    let status = observed.cluster.as_ref()?.status.as_ref()?;
    let hibernated = find(&status.conditions, ConditionType::Hibernated)?;
    (hibernated.status == "False").then_some(hibernated.last_transition_time.0)
}

fn wait(observed: &ObservedSchedule, reason: Reason, message: &str) -> Wait {
    let before = observed.schedule.status.as_ref().and_then(|status| status.waiting.as_ref());
    Wait::on(before, reason, message, observed.now)
}

fn yes(reason: Reason, message: String) -> NewCondition {
    NewCondition { type_: ConditionType::Ready, status: ConditionStatus::True, reason, message }
}

fn no(reason: Reason, message: String) -> NewCondition {
    NewCondition { type_: ConditionType::Ready, status: ConditionStatus::False, reason, message }
}

/// Makes the backup that is due, if one is, and says when the next one is.
fn follow(observed: &ObservedSchedule, clock: &Clock, plan: &mut SchedulePlan) -> NewCondition {
    if let Err(why) = check_size(&observed.schedule.metadata) {
        plan.status.next_schedule_time = None;
        return no(Reason::InvalidSpec, why.to_string());
    }
    let now = observed.now;
    if let Some(next) = clock.next(now) {
        plan.status.next_schedule_time = Some(Time(next));
        plan.recheck = recheck(next, now);
    }
    if let Some(due) = clock.last(now).filter(|due| *due > covered_until(observed)) {
        let late = now.as_second() - due.as_second();
        if late > observed.schedule.spec.starting_deadline_seconds {
            skip(plan, due, late);
        } else if let Some(active) = &plan.status.active {
            let message = format!("the backup due at {due} waits for {active} to end");
            plan.status.waiting = Some(wait(observed, Reason::Running, &message));
            return yes(Reason::Scheduled, message);
        } else {
            plan.create = Some(backup(observed, due));
            plan.status.last_schedule_time = Some(Time(due));
            plan.recheck = limits::RECHECK_AFTER_ACTION;
        }
    }
    let next = plan.status.next_schedule_time.as_ref().map(|t| t.0.to_string()).unwrap_or_default();
    yes(Reason::Scheduled, format!("the next backup is due at {next}"))
}

/// A backup that comes too late is told of once, not made.
fn skip(plan: &mut SchedulePlan, due: Timestamp, late_seconds: i64) {
    plan.events.push(Note {
        kind: NoteKind::Warning,
        reason: Reason::BackupSkipped,
        action: "SkipBackup",
        message: format!(
            "the backup due at {due} was missed by {late_seconds} s, more than startingDeadlineSeconds allows"
        ),
        related: None,
    });
    plan.status.last_schedule_time = Some(Time(due));
}

/// The newest moment for which a backup was made or skipped, also if it was deleted since: a user's wish, or
/// retention's, is not undone. Before the first one, when the schedule was created.
fn covered_until(observed: &ObservedSchedule) -> Timestamp {
    let schedule = &observed.schedule;
    let created = schedule.metadata.creation_timestamp.as_ref().map(|t| t.0);
    let told = schedule.status.as_ref().and_then(|s| s.last_schedule_time.as_ref()).map(|t| t.0);
    let made = of_name(observed).filter_map(scheduled_for).max();
    made.max(told).max(created).max(awake_since(observed)).unwrap_or(observed.now)
}

pub(super) fn scheduled_for(backup: &EtcdBackup) -> Option<Timestamp> {
    let annotations = backup.metadata.annotations.as_ref()?;
    annotations.get(SCHEDULED_FOR_ANNOTATION)?.parse().ok()
}

fn backup(observed: &ObservedSchedule, due: Timestamp) -> EtcdBackup {
    let schedule = observed.schedule.metadata.name.as_deref().unwrap_or_default();
    // Minutes are the grain of cron, and UTC never repeats one: the name is the same however often it is made.
    let name = format!("{schedule}-{}", due.strftime("%y%m%d%H%M"));
    of_schedule(&observed.schedule, cluster_uid(observed), name, due)
}

/// A backup as a schedule makes it, of the cluster of this UID.
pub fn of_schedule(
    schedule: &EtcdBackupSchedule,
    cluster_uid: Option<&str>,
    name: String,
    due: Timestamp,
) -> EtcdBackup {
    let spec = &schedule.spec;
    let mut labels = labels_without_owner(&spec.cluster_ref.name, Component::Backup);
    labels.insert(SCHEDULE_LABEL.to_owned(), schedule.metadata.name.clone().unwrap_or_default());
    labels.extend(cluster_uid.map(|uid| (CLUSTER_UID_LABEL.to_owned(), uid.to_owned())));
    EtcdBackup {
        metadata: ObjectMeta {
            name: Some(name),
            namespace: schedule.metadata.namespace.clone(),
            labels: Some(labels),
            annotations: Some(BTreeMap::from([(SCHEDULED_FOR_ANNOTATION.to_owned(), due.to_string())])),
            // No owner: backups outlive their schedule.
            ..ObjectMeta::default()
        },
        spec: EtcdBackupSpec {
            cluster_ref: spec.cluster_ref.clone(),
            store: spec.store.clone(),
            compression: spec.compression,
            service_account_name: spec.service_account_name.clone(),
            job_template: spec.job_template.clone(),
            timeout_seconds: spec.timeout_seconds,
            drill_every_seconds: spec.drill_every_seconds,
            deletion_policy: spec.deletion_policy,
        },
        status: None,
    }
}

fn completed(backup: &EtcdBackup) -> Option<Timestamp> {
    backup.status.as_ref().and_then(|s| s.completed_at.as_ref()).map(|t| t.0)
}

fn describe_backups(observed: &ObservedSchedule, status: &mut EtcdBackupScheduleStatus) {
    if let Some(uid) = cluster_uid(observed).filter(|uid| status.cluster_uid.as_deref() != Some(*uid)) {
        status.cluster_uid = Some(uid.to_owned());
        status.last_successful_time = None;
        status.last_successful_backup = None;
    }
    let succeeded = made(observed).filter(|b| b.phase() == BackupPhase::Succeeded);
    let newest = succeeded.max_by_key(|b| (completed(b), b.metadata.name.clone()));
    if let Some(newest) = newest {
        status.last_successful_time = completed(newest).map(Time);
        status.last_successful_backup = newest.metadata.name.clone();
    }
    if let Some(newest) = of_name(observed).filter_map(scheduled_for).max()
        && status.last_schedule_time.as_ref().is_none_or(|t| t.0 < newest)
    {
        status.last_schedule_time = Some(Time(newest));
    }
    let running = |b: &&EtcdBackup| !b.has_ended() && b.metadata.deletion_timestamp.is_none();
    status.active = made(observed).find(running).and_then(|b| b.metadata.name.clone());
}

/// The moment by which a backup should have succeeded again after `since`: one may be missed, and the next one
/// may take its time. Counted in times that are due, because they are not equally far apart.
fn stale_after(clock: &Clock, since: Timestamp, timeout_seconds: i64) -> Option<Timestamp> {
    let due = clock.next(clock.next(since)?)?;
    due.checked_add(SignedDuration::from_secs(timeout_seconds)).ok()
}

/// Whether the newest backup is as new as the schedule promises.
fn healthy(observed: &ObservedSchedule, clock: Option<&Clock>) -> NewCondition {
    let condition = |status, reason, message: String| NewCondition {
        type_: ConditionType::BackupHealthy,
        status,
        reason,
        message,
    };
    let spec = &observed.schedule.spec;
    let Some(cluster) = &observed.cluster else {
        let message = format!("EtcdCluster {} does not exist", spec.cluster_ref.name);
        return condition(ConditionStatus::Unknown, Reason::ClusterMissing, message);
    };
    let finished = made(observed).filter(|b| b.has_ended()).max_by_key(|b| (scheduled_for(b), completed(b)));
    if let Some(failed) = finished.filter(|b| b.phase() == BackupPhase::Failed) {
        let name = failed.metadata.name.clone().unwrap_or_default();
        let message = format!("the newest backup, {name}, failed; see its conditions");
        return condition(ConditionStatus::False, Reason::BackupFailing, message);
    }
    if let Some(failed) = failed_drill(observed) {
        let message = format!("a drill could not restore backup {failed}; see its conditions");
        return condition(ConditionStatus::False, Reason::DrillFailed, message);
    }
    let succeeded =
        made(observed).filter(|b| b.phase() == BackupPhase::Succeeded).filter_map(completed).max();
    // From the younger of the two on there is something to wait for.
    let metas = [&observed.schedule.metadata, &cluster.metadata];
    let created = metas.iter().filter_map(|meta| Some(meta.creation_timestamp.as_ref()?.0)).max();
    let since = succeeded.or(created).max(awake_since(observed)).unwrap_or(observed.now);
    let stale_after = clock.and_then(|c| stale_after(c, since, spec.timeout_seconds));
    if !spec.suspend && !hibernates(observed) && stale_after.is_some_and(|at| at < observed.now) {
        let message = format!("no backup has succeeded since {}", whole_seconds(since));
        return condition(ConditionStatus::False, Reason::BackupStale, message);
    }
    match succeeded {
        Some(at) => {
            let message = format!("the newest backup succeeded at {}", whole_seconds(at));
            condition(ConditionStatus::True, Reason::BackupFresh, message)
        }
        None => {
            condition(ConditionStatus::Unknown, Reason::NoBackupYet, "no backup has succeeded yet".to_owned())
        }
    }
}

/// The newest backup that has had a drill, if that failed and the schedule still asks for drills.
fn failed_drill(observed: &ObservedSchedule) -> Option<&str> {
    observed.schedule.spec.drill_every_seconds?;
    let newest = made(observed).filter(|b| b.last_drill().is_some()).max_by_key(|b| scheduled_for(b))?;
    newest.last_drill()?.error.as_ref().and(newest.metadata.name.as_deref())
}

fn degraded(ready: &NewCondition) -> NewCondition {
    let status = match ready.status {
        ConditionStatus::False => ConditionStatus::True,
        ConditionStatus::True | ConditionStatus::Unknown => ConditionStatus::False,
    };
    NewCondition { type_: ConditionType::Degraded, status, ..ready.clone() }
}

/// Whether only another spec helps. Nothing is said of that before it was so once.
fn stalled(ready: &NewCondition, before: &[Condition]) -> Option<NewCondition> {
    let status = match ready.reason {
        Reason::UnknownTimeZone | Reason::MalformedSchedule | Reason::InvalidSpec => ConditionStatus::True,
        _ => ConditionStatus::False,
    };
    let is_news = status == ConditionStatus::True || find(before, ConditionType::Stalled).is_some();
    is_news.then(|| NewCondition { type_: ConditionType::Stalled, status, ..ready.clone() })
}

fn report(observed: &ObservedSchedule, plan: &mut SchedulePlan, condition: NewCondition) {
    let before = observed.schedule.status.as_ref().map(|s| s.conditions.as_slice()).unwrap_or_default();
    let was = find(before, condition.type_).map(|c| c.status.clone());
    let bad = match condition.type_ {
        ConditionType::Degraded | ConditionType::Stalled => ConditionStatus::True,
        _ => ConditionStatus::False,
    };
    // These say the same as Ready: one event is enough.
    let repeats = matches!(condition.type_, ConditionType::Degraded | ConditionType::Stalled);
    if !repeats && condition.status == bad && was.as_deref() != Some(bad.as_str()) {
        plan.events.push(Note {
            kind: NoteKind::Warning,
            reason: condition.reason,
            action: "Schedule",
            message: condition.message.clone(),
            related: None,
        });
    }
    let generation = plan.status.observed_generation;
    set_condition(&mut plan.status.conditions, condition, generation, observed.now);
}
