//! An operation with a schedule: when a run is due, its status begins anew, and the run goes as any other operation does.
//!
//! Never: makes up for more than the latest time that was missed, or begins a run while one is under way. A run that is later than
//! `timeoutSeconds` fails before its first step.

use crds::Reason;
use crds::conditions::{ConditionStatus, ConditionType, NewCondition, set_condition, whole_seconds};
use crds::operation::{EtcdOperationStatus, OperationPhase};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{ObservedOperation, OperationPlan, tell, verdict};
use crate::clock::{Clock, ClockError, recheck};
use crate::limits;

/// The schedule of an operation, if it has one.
pub(super) fn clock(observed: &ObservedOperation<'_>) -> Option<Result<Clock, ClockError>> {
    let spec = &observed.operation.spec;
    Some(Clock::new(spec.schedule.as_ref()?, spec.time_zone.as_deref().unwrap_or("UTC"), observed.now))
}

/// The first time after now. The status has it during a run, too, so a time that passes meanwhile is left out.
pub(super) fn next(clock: &Result<Clock, ClockError>, now: Timestamp) -> Option<Time> {
    clock.as_ref().ok()?.next(whole_seconds(now)).map(Time)
}

/// Plans an operation that has no run under way.
pub(super) fn between_runs(
    observed: &ObservedOperation<'_>,
    clock: Result<Clock, ClockError>,
    plan: &mut OperationPlan,
) {
    let before = observed.operation.status.as_ref();
    let announced = before.and_then(|status| status.next_schedule_time.as_ref()).map(|time| time.0);
    let clock = match clock {
        Ok(clock) => clock,
        Err(error) => {
            // The times of the latest run stay as they are.
            let times = (plan.status.started_at.clone(), plan.status.completed_at.clone());
            tell(observed, plan, verdict(OperationPhase::Failed, error.reason(), error.to_string()));
            (plan.status.started_at, plan.status.completed_at) = times;
            plan.recheck = limits::RECHECK_DONE;
            return;
        }
    };
    // Another schedule brings no run for a time that had passed when it was set.
    let due = clock.last(whole_seconds(observed.now)).filter(|due| announced.is_some_and(|at| at <= *due));
    if let Some(due) = due {
        return begin(observed, due, plan);
    }
    let Some(next) = plan.status.next_schedule_time.as_ref().map(|time| time.0) else { return };
    plan.recheck = recheck(next, observed.now);
    if announced.is_none() || plan.status.standing() == Some(OperationPhase::Scheduled) {
        announce(&mut plan.status, next, observed.now);
    }
}

/// Forgets the former run. The first step follows once this is written, so that each step belongs to a run that is on record.
fn begin(observed: &ObservedOperation<'_>, due: Timestamp, plan: &mut OperationPlan) {
    plan.status = EtcdOperationStatus {
        observed_generation: plan.status.observed_generation,
        last_schedule_time: Some(Time(due)),
        next_schedule_time: plan.status.next_schedule_time.take(),
        ..EtcdOperationStatus::default()
    };
    tell(
        observed,
        plan,
        verdict(OperationPhase::Pending, Reason::Scheduled, format!("a run is due since {due}")),
    );
    plan.recheck = limits::RECHECK_AFTER_ACTION;
}

/// It is Ready, so that tools which wait for all that they applied do not wait for the first run.
fn announce(status: &mut EtcdOperationStatus, next: Timestamp, now: Timestamp) {
    status.phase = Some(OperationPhase::Scheduled);
    status.conditions.retain(|condition| condition.type_ == ConditionType::Ready.as_str());
    let ready = NewCondition {
        type_: ConditionType::Ready,
        status: ConditionStatus::True,
        reason: Reason::Scheduled,
        message: format!("the next run is due at {next}"),
    };
    set_condition(&mut status.conditions, ready, status.observed_generation, now);
}
