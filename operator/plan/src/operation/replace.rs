//! ReplaceMember: one member is removed as the cluster's own plan removes members, and its volume set aside. That plan then lets
//! another one join in its place.

use crds::Reason;
use crds::operation::{EtcdOperationStatus, OperationPhase};
use crds::progress::OperationType;

use super::{ObservedOperation, OperationAction, Verdict, verdict};
use crate::action::{Action, RemovalReason};
use crate::drain;
use crate::facts::{Facts, Step};
use crate::fencing;
use crate::hibernation::{self, Hibernation};
use crate::ids::Ordinal;
use crate::membership::{self, Keep};
use crate::observed::{ClusterView, Member};
use crate::plan::Plan;
use crate::validate::Mode;
use crate::waiting::Waiting;

/// The member is removed, another one joins, and that one votes.
const STEPS: u32 = 3;

pub(super) fn replace(
    observed: &ObservedOperation<'_>,
    facts: &Facts<'_>,
    plan: &Plan,
    status: &mut EtcdOperationStatus,
) -> Verdict {
    let name = observed.operation.spec.member.clone().unwrap_or_default();
    let ordinal = facts.names().ordinal_of_pod(&name).map(Ordinal).filter(|o| o.0 < facts.target());
    let (Some(ordinal), Some(view)) = (ordinal, facts.view()) else {
        return match ordinal {
            None => failed(format!("{name} is no member that the spec wants; name another in spec.member")),
            Some(_) => waits("waits until the members can be listed"),
        };
    };
    if fencing::protects(facts, &view, ordinal) {
        return waits(format!("waits until spec.fencedMembers of the cluster does not name {name} any more"));
    }
    let Some(former) = status.replaced_id.clone() else {
        return match view.at(ordinal) {
            Some(member) => begin(facts, plan, &view, (ordinal, member), status),
            None => waits("waits until the member has joined"),
        };
    };
    match view.at(ordinal) {
        // The removal failed, or the operator ended before it.
        Some(member) if member.id.to_string() == former => {
            begin(facts, plan, &view, (ordinal, member), status)
        }
        // It is a member still, and its volume is in use.
        None if view.has_ordinal(ordinal) => {
            waits("waits until the member has its former peer URL again; see the cluster's conditions")
        }
        None => match leftover(observed, facts, ordinal) {
            Some(action) => acts(1, format!("setting the volume of {name} aside"), action),
            None => running(1, format!("waiting for another {name} to join")),
        },
        Some(member) if member.is_learner => running(2, format!("{name} joined anew and is catching up")),
        Some(member) => match facts.wait_for_voter(ordinal, member) {
            Some(waiting) => running(2, waiting.to_string()),
            None => {
                let message = format!("member {} took the place of {former} as {name}", member.id);
                verdict(OperationPhase::Succeeded, Reason::Succeeded, message)
            }
        },
    }
}

/// Removes the member, if the others can do without it. What the cluster is about to do itself comes first.
fn begin(
    facts: &Facts<'_>,
    plan: &Plan,
    view: &ClusterView<'_>,
    (ordinal, member): (Ordinal, &Member),
    status: &mut EtcdOperationStatus,
) -> Verdict {
    // A learner that only tries an image makes room.
    let joins = |(ordinal, _): (Ordinal, &Member)| ordinal.0 < facts.target();
    // The member that has handed over may be on the only node that is not drained.
    let can_wait =
        |action: &Action| action.is_growth() || drain::step(facts, view) == Step::Act(action.clone());
    let is_idle = facts.cluster.mode == Mode::Active
        && hibernation::state(facts) == Hibernation::Awake
        && plan.action.as_ref().is_none_or(can_wait)
        && !view.learners().any(joins);
    if !is_idle {
        return waits("waits until the cluster changes no member itself");
    }
    if facts.participates(ordinal, member) && restarts_another(facts, plan, view, ordinal) {
        return waits("waits until the member that is being restarted is back");
    }
    match membership::remove(facts, view, (Some(ordinal), member), RemovalReason::Asked, Keep::Any) {
        Step::Act(action) => {
            if matches!(action, Action::RemoveMember { .. }) {
                status.replaced_id = Some(member.id.to_string());
            }
            acts(0, action.to_string(), action)
        }
        Step::Wait(waiting @ Waiting::Quorum { .. }) => {
            verdict(OperationPhase::Failed, Reason::QuorumAtRisk, waiting.to_string())
        }
        Step::Wait(waiting) => waits(waiting.to_string()),
        Step::Rest => waits("waits until the member can be removed"),
    }
}

/// True while members are restarted one after the other, and another voter than this one is not back.
fn restarts_another(facts: &Facts<'_>, plan: &Plan, view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    let rolls = plan.report.status.operation.as_ref().is_some_and(|work| work.type_ == OperationType::Roll);
    rolls && view.voters().any(|(o, member)| o != ordinal && facts.wait_for_voter(o, member).is_some())
}

/// Sets the volume of the removed member aside where the cluster's own plan cannot: the plan waits for the member's process to
/// say that it was removed, and that may fail, or its node may be gone. A volume that is younger than the operation belongs to
/// the successor; the API server dates both.
fn leftover(observed: &ObservedOperation<'_>, facts: &Facts<'_>, ordinal: Ordinal) -> Option<Action> {
    let asked = observed.operation.metadata.creation_timestamp.as_ref()?.0;
    let volume = facts.volume(ordinal).filter(|volume| volume.created_at.is_some_and(|at| at < asked))?;
    let is_blank = facts.awaiting(ordinal).is_some();
    (!is_blank && !volume.terminating).then(|| membership::set_aside(facts, volume, facts.pod_end(ordinal)))
}

fn acts(done: u32, message: String, action: Action) -> Verdict {
    Verdict { action: Some(OperationAction::Change(Box::new(action))), ..running(done, message) }
}

fn running(done: u32, message: String) -> Verdict {
    Verdict {
        steps: Some((done, STEPS)),
        ..verdict(OperationPhase::Running, Reason::ReplacingMember, message)
    }
}

fn waits(message: impl Into<String>) -> Verdict {
    verdict(OperationPhase::Pending, Reason::ClusterNotReady, message)
}

fn failed(message: String) -> Verdict {
    verdict(OperationPhase::Failed, Reason::Failed, message)
}
