//! Backups are restored for practice, and one that fails its drill is not relied on.

use crds::backup::{BackupPhase, Drill};
use crds::conditions::{ConditionType, find};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use operator_plan::backup::{BackupPlan, ObservedBackup, ObservedSchedule, plan_backup, plan_schedule};
use operator_plan::observed::{JobOutcome, JobView};

use crate::backups::{finished, job, observed, succeeded};
use crate::schedules::schedule;
use crate::world::{World, spec};

const DAY_SECONDS: i64 = 86_400;

fn drilled_daily() -> ObservedBackup {
    let mut backup = succeeded("nightly", "core");
    backup.spec.drill_every_seconds = Some(DAY_SECONDS);
    ObservedBackup { backup, ..observed() }
}

fn pass(seen: &mut ObservedBackup) -> BackupPlan {
    let plan = plan_backup(seen);
    seen.backup.status = Some(plan.status.clone());
    plan
}

/// A drill is due, and its Job ends like this. Returns the reasons of the events.
fn drill(seen: &mut ObservedBackup, outcome: JobOutcome, said: &str) -> Vec<&'static str> {
    let name = pass(seen).job.expect("a drill is due").metadata.name.unwrap();
    seen.drill_job = Some(JobView { name, started_at: Some(seen.now), ..job(outcome, said) });
    let told = pass(seen);
    assert_eq!(told.unwanted_job, None, "the Job stays until the status tells of it");
    let after = pass(seen);
    assert_eq!((after.unwanted_job.unwrap().name.as_str(), after.events), ("nightly-drill", Vec::new()));
    seen.drill_job = None;
    told.events.iter().map(|event| event.reason.as_str()).collect()
}

fn is_due_after(seen: &mut ObservedBackup, seconds: i64) {
    seen.now += SignedDuration::from_secs(seconds - 1);
    let early = pass(seen);
    assert_eq!((early.job, early.recheck.as_secs()), (None, 1));
    seen.now += SignedDuration::from_secs(1);
}

fn told(conditions: &[Condition], type_: ConditionType) -> (&str, &str) {
    let condition = find(conditions, type_).unwrap();
    (&condition.status, &condition.reason)
}

#[test]
fn a_backup_is_restored_at_once_and_again_while_it_is_kept() {
    let mut seen = drilled_daily();
    let pod = plan_backup(&seen).job.unwrap().spec.unwrap().template.spec.unwrap();
    let arguments = pod.containers[0].args.clone().unwrap();
    assert!(arguments.contains(&format!("--sha256={}", "cd".repeat(32))), "{arguments:?}");
    assert!(pod.volumes.unwrap().iter().all(|volume| volume.empty_dir.is_some()), "it touches no member");
    assert_eq!(drill(&mut seen, JobOutcome::Succeeded, "{}"), ["DrillPassed"]);
    is_due_after(&mut seen, DAY_SECONDS);
    assert_eq!(drill(&mut seen, JobOutcome::Failed, "it is damaged"), ["DrillFailed"]);
    let conditions = &seen.backup.status.as_ref().unwrap().conditions;
    assert_eq!(told(conditions, ConditionType::Degraded), ("True", "DrillFailed"));
    assert_eq!(seen.backup.phase(), BackupPhase::Succeeded, "a cluster may still begin from it");
    assert!(seen.backup.last_drill().unwrap().last_passed_at.is_some());
    is_due_after(&mut seen, 3600);
    assert_eq!(drill(&mut seen, JobOutcome::Succeeded, "{}"), ["DrillPassed"]);
    assert_eq!(seen.backup.last_drill().unwrap().error, None);
}

#[test]
fn a_drill_fails_when_the_credentials_of_the_store_are_gone() {
    let mut seen = drilled_daily();
    seen.backup.spec.store = observed().backup.spec.store;
    seen.secrets.clear();
    assert_eq!(pass(&mut seen).job, None);
    assert!(seen.backup.last_drill().unwrap().error.as_ref().unwrap().contains("Secret s3-keys"));
    assert_eq!(pass(&mut seen).events, [], "it is told once");
    seen.backup.spec.drill_every_seconds = None;
    assert_eq!(told(&pass(&mut seen).status.conditions, ConditionType::Degraded).0, "False");
}

#[test]
fn the_newest_backup_that_has_passed_stays_and_a_newer_one_that_fails_is_told() {
    let mut schedule = schedule("nightly", "0 3 * * *");
    (schedule.spec.retention.keep_last, schedule.spec.drill_every_seconds) = (1, Some(DAY_SECONDS));
    let (now, cluster) = ("2026-11-21T03:00:00Z".parse().unwrap(), Some(World::new(spec(3)).cluster));
    let mut seen = ObservedSchedule { now, schedule, cluster, backups: Vec::new(), clusters: Vec::new() };
    let mut night = |error: Option<&str>| {
        seen.now += SignedDuration::from_secs(DAY_SECONDS);
        let mut made = plan_schedule(&seen).create.expect("a backup is due");
        assert_eq!(made.spec.drill_every_seconds, Some(DAY_SECONDS));
        made.metadata.uid.clone_from(&made.metadata.name);
        let last_passed_at = error.is_none().then_some(Time(seen.now));
        let drill = Drill { started_at: Time(seen.now), error: error.map(str::to_owned), last_passed_at };
        // The store was away for the latest drills of all older backups.
        let older = seen.backups.iter_mut().filter_map(|backup| backup.status.as_mut()?.last_drill.as_mut());
        older.for_each(|drill| drill.error = Some("the store is away".to_owned()));
        made.status.insert(finished(seen.now, None)).last_drill = Some(drill);
        seen.backups.push(made);
        let plan = plan_schedule(&seen);
        (plan.delete.len(), told(&plan.status.conditions, ConditionType::BackupHealthy).1.to_owned())
    };
    assert_eq!(night(None), (0, "BackupFresh".to_owned()));
    assert_eq!(night(Some("it is damaged")), (0, "DrillFailed".to_owned()));
    assert_eq!(night(None), (2, "BackupFresh".to_owned()));
}
