//! How a cluster goes on from one member after its quorum was lost for good.
//!
//! ```text
//! a person confirms it -> it is on record -> volumes of members that do not answer are set aside -> a ticket lets one
//! member go on alone -> the others join it, as any missing members do
//! ```
//! The `EtcdOperation` shows what there is and writes the record ([`crate::operation`]); everything after it is decided here.
//! With `spec.recoverAfterSeconds` the record is written without a person, where no member can come back (`unattended`).
//! Before the record nothing is touched, and after it every interrupted step is done again. The order matters: members whose
//! volumes are set aside cannot come back and elect a leader of their own beside the one that went on alone. If they come back
//! earlier, the quorum is there again and the recovery ends.
//!
//! A member that was left behind hears from the others that it was removed, and its volume is set aside as any former
//! member's.

use std::cmp::Reverse;

use crds::Reason;
use jiff::SignedDuration;
use kvnode_contract::{MemberExit, MemberState, Nonce, Ticket, TicketKind};

use crate::action::{Action, Expect, PodEnd};
use crate::facts::{Facts, Step};
use crate::formation;
use crate::identity::{IdentityRecord, Recovery, RecoveryOutcome};
use crate::ids::Ordinal;
use crate::membership;
use crate::observed::{ClusterView, IdentityView, Observed, ServingMember, VolumeView, quorum};
use crate::waiting::Waiting;

/// A member that answers without a quorum, and has data of this cluster.
pub type Readable<'a> = (Ordinal, &'a ServingMember);

/// All such members.
pub fn readable<'a>(facts: &Facts<'a>) -> Vec<Readable<'a>> {
    let Some(record) = facts.observed.identity.record() else { return Vec::new() };
    let cluster = record.grant.as_ref().filter(|_| record.formed_at.is_some()).map(|grant| grant.cluster_id);
    facts.all_serving().filter(|(_, member)| Some(member.cluster_id) == cluster).collect()
}

/// The one with the newest log. A member may have what was acknowledged and not know that it was committed, so the highest
/// committed index says less.
pub fn furthest<'a>(readable: &[Readable<'a>]) -> Option<Readable<'a>> {
    readable.iter().copied().max_by_key(|(ordinal, m)| (m.log, m.raft_index, m.raft_term, Reverse(*ordinal)))
}

/// The action that puts on record which member goes on.
pub fn begin(
    facts: &Facts<'_>,
    (survivor, member): Readable<'_>,
    operation_uid: Option<String>,
) -> Option<Action> {
    let others = facts.observed.volumes.iter().filter(|volume| volume.ordinal != survivor);
    let claim_uids = others.map(|volume| volume.reference.uid.clone()).collect();
    let member_id = member.member_id;
    record(facts, Recovery { operation_uid, survivor, member_id, claim_uids, nonce: None, outcome: None })
}

/// Begins a recovery that the spec allows, or waits for its time; `None` if a person has to decide.
///
/// Every member has to answer, with the end of its log or with the word that its data is gone. A silent one may serve clients beyond a
/// partition, or hold writes that the others lack.
fn unattended(facts: &Facts<'_>) -> Option<Step> {
    let spec = &facts.cluster.spec;
    let may_decide = facts.company().is_none() && spec.fenced_members.is_empty();
    let patience = spec.recover_after_seconds.filter(|_| may_decide)?;
    let readable = readable(facts);
    let (ordinal, survivor) = furthest(&readable)?;
    let places = membership::may_hold_data(facts).max(membership::wanted_pods(facts));
    let is_known = |o: Ordinal| match readable.iter().find(|(other, _)| *other == o) {
        Some((_, member)) => member.log.is_some() && member.leader.is_none(),
        // A volume that is another member's may be whole, and only mounted in the wrong pod.
        None => facts.awaiting(o).is_some() || facts.exit(o) == Some(MemberExit::DataLost),
    };
    // A voter that is none of our pods cannot be asked.
    let voters = survivor.voters.as_ref().filter(|voters| voters.len() <= (0..places).len())?;
    let intact = readable.iter().filter(|(_, member)| voters.contains(&member.member_id)).count();
    if !(0..places).map(Ordinal).all(is_known) || intact >= quorum(voters.len()) {
        return None;
    }
    // The readiness probe is a linearizable read. A process that starts after that may be the one that finds its data gone.
    let since = facts.pods().flat_map(|pod| [pod.unready_since, pod.runs_since]).max().flatten()?;
    let at = since.checked_add(SignedDuration::from_secs(patience)).ok()?;
    if facts.observed.now < at {
        return Some(Step::Wait(Waiting::Recovery { member: facts.names().pod(ordinal.0), at }));
    }
    begin(facts, (ordinal, survivor), None).map(Step::Act)
}

/// The newest recovery on record.
pub fn newest(observed: &Observed) -> Option<&Recovery> {
    observed.identity.record()?.recovery.as_ref()
}

/// The recovery on record that has not ended.
pub fn open<'a>(facts: &Facts<'a>) -> Option<&'a Recovery> {
    newest(facts.observed).filter(|recovery| recovery.outcome.is_none())
}

/// The survivor may never go on: its data is lost, or its node is gone. Then another member can be chosen.
pub fn is_stuck(facts: &Facts<'_>, recovery: &Recovery) -> bool {
    let survivor = recovery.survivor;
    let is_down = || facts.answer(survivor).is_none() && facts.pod_end(survivor) == PodEnd::NodeGone;
    facts.lost_its_data(survivor) || is_down()
}

/// The next step while no quorum answers; `None` if no recovery is under way or due.
pub fn without_quorum(facts: &Facts<'_>) -> Option<Step> {
    let Some(recovery) = open(facts) else { return unattended(facts) };
    if is_stuck(facts, recovery) {
        return Some(Step::Wait(survivor_lost(facts, recovery)));
    }
    let next = match permission(facts, recovery) {
        Some((nonce, kind)) => {
            let is_given_up = |volume: &VolumeView| !may_come_back(facts, recovery, volume.ordinal);
            set_aside(facts, recovery, is_given_up).or_else(|| let_go(facts, recovery, nonce, kind))
        }
        // Members that were left behind and do not know it yet are more than the survivor, so they are taken for the cluster.
        None if is_alone(facts, recovery) => set_aside(facts, recovery, |_| true),
        None => None,
    };
    Some(next.unwrap_or_else(|| Step::Wait(facts.wait_for_pod(recovery.survivor))))
}

/// The survivor has left the others behind, by its own state.
fn is_alone(facts: &Facts<'_>, recovery: &Recovery) -> bool {
    let voters = facts.serving(recovery.survivor).and_then(|serving| serving.voters.as_ref());
    voters.is_some_and(|voters| *voters == [recovery.member_id])
}

/// True if a member answers and may yet complete the quorum: it keeps its data until the survivor has gone on. The survivor does
/// not know a member that joined while the survivor lagged. Such a member is set aside before: the survivor, once alone, would
/// take it for a cluster that has removed the survivor, and end.
fn may_come_back(facts: &Facts<'_>, recovery: &Recovery, ordinal: Ordinal) -> bool {
    let Some(answer) = facts.answer(ordinal) else { return false };
    let known = facts.serving(recovery.survivor).and_then(|survivor| survivor.voters.as_ref());
    let member = answer.serving().map(|member| member.member_id);
    member.zip(known).is_none_or(|(member, known)| known.contains(&member))
}

/// The ticket that the survivor's process needs now, if it needs one.
fn permission<'a>(facts: &Facts<'a>, recovery: &Recovery) -> Option<(&'a Nonce, TicketKind)> {
    if let Some((nonce, MemberState::Asking { .. })) = facts.reported(recovery.survivor) {
        // The survivor went on alone, and has started again since. If it was never let go, its disk is an old copy.
        return recovery.nonce.as_ref().map(|_| (nonce, TicketKind::Confirm));
    }
    let serving = facts.serving(recovery.survivor)?;
    let waits = serving.member_id == recovery.member_id && serving.leader.is_none();
    let alone = TicketKind::Alone { term: serving.raft_term, index: serving.raft_index };
    (waits && !is_alone(facts, recovery)).then_some((serving.process.as_ref()?, alone))
}

/// Takes a volume that another member had out of the cluster, if it is given up; one at a time.
fn set_aside(
    facts: &Facts<'_>,
    recovery: &Recovery,
    is_given_up: impl Fn(&VolumeView) -> bool,
) -> Option<Step> {
    let mut others =
        facts.observed.volumes.iter().filter(|volume| recovery.claim_uids.contains(&volume.reference.uid));
    let volume = others.find(|volume| is_given_up(volume))?;
    let (pod, end) = (facts.pod(volume.ordinal), facts.pod_end(volume.ordinal));
    // A claim goes once its pod does.
    if volume.terminating && pod.is_none_or(|pod| pod.terminating && end == PodEnd::Ordinary) {
        let object = format!("volume claim {}", volume.reference.name);
        return Some(Step::Wait(Waiting::Terminating { object }));
    }
    Some(Step::Act(membership::set_aside(facts, volume, end)))
}

/// Lets the survivor's process go on alone. The record names the process, so that an operator with an older view gives no
/// ticket.
fn let_go(facts: &Facts<'_>, recovery: &Recovery, nonce: &Nonce, kind: TicketKind) -> Option<Step> {
    let pod = facts.pod(recovery.survivor)?;
    if recovery.nonce.as_ref() == Some(nonce) && formation::holds(pod, nonce, &kind) {
        return Some(formation::until_seen(facts, pod));
    }
    let ticket = Ticket::new(&facts.cluster.token, nonce.clone(), recovery.member_id, kind);
    let (record, expect) = recorded(facts, Recovery { nonce: Some(nonce.clone()), ..recovery.clone() })?;
    let (record, ticket) = (Box::new(record), Box::new(ticket));
    Some(Step::Act(Action::Admit { record, expect, pod: pod.reference.clone(), ticket }))
}

/// Ends the recovery when the former quorum answers again, or else before another member votes beside the survivor. Until then
/// the survivor gets a ticket whenever it starts again, since siblings that it would have to ask may stay away for long.
pub fn close(facts: &Facts<'_>, view: &ClusterView<'_>, next: Step) -> Step {
    let Some(recovery) = open(facts) else { return next };
    let outcome = match &next {
        _ if view.list.voter_ids() != [recovery.member_id] => RecoveryOutcome::QuorumReturned,
        Step::Act(Action::Promote { .. }) | Step::Rest => RecoveryOutcome::Alone,
        Step::Act(_) | Step::Wait(_) => return next,
    };
    record(facts, Recovery { outcome: Some(outcome), ..recovery.clone() }).map_or(next, Step::Act)
}

/// The action that puts a recovery on record, if there is a record to put it on.
fn record(facts: &Facts<'_>, recovery: Recovery) -> Option<Action> {
    let (record, expect) = recorded(facts, recovery)?;
    Some(Action::RecordIdentity { record: Box::new(record), expect })
}

fn recorded(facts: &Facts<'_>, recovery: Recovery) -> Option<(IdentityRecord, Expect)> {
    let IdentityView::Present { record, resource_version } = &facts.observed.identity else { return None };
    let record = IdentityRecord { recovery: Some(recovery), ..record.clone() };
    Some((record, Expect::Version(resource_version.clone())))
}

fn survivor_lost(facts: &Facts<'_>, recovery: &Recovery) -> Waiting {
    let name = facts.names().pod(recovery.survivor.0);
    Waiting::Human {
        reason: Reason::SeedVolumeLost,
        message: format!(
            "{name} was to go on alone, and has lost its data or its node since; volumes that were set aside are kept. Bring the \
             node back, create another EtcdOperation of type RecoverQuorum if another member still has data, or restore a \
             backup into another EtcdCluster (spec.bootstrap.fromBackup)"
        ),
    }
}
