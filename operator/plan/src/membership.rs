//! Which member joins, votes or leaves next. One change at a time, derived from what members say each pass.
//!
//! ```text
//! add:     pod waits with a blank volume -> learner + ticket -> caught up -> voter
//! remove:  (not the leader) -> member removed -> StatefulSet shrinks -> volume kept, quarantined before reuse
//! replace: member that lost its data, or whose node is gone, removed -> volume set aside -> same ordinal is added anew
//! ```
//! Order of attention: the unfinished learner, lost members, members that lack, members that serve from a volume that
//! Kubernetes has lost, members that are too many. What stays is complete before anything that goes is taken away. No rule looks
//! at which member it is, only at what it holds.

use std::cmp::Reverse;

use crds::Reason;
use kvnode_contract::{MemberState, Nonce, Ticket};

use crate::action::{Action, MemberRef, PodEnd, RemovalReason};
use crate::adoption;
use crate::facts::{Facts, Step};
use crate::fencing;
use crate::formation;
use crate::hibernation;
use crate::ids::Ordinal;
use crate::limits;
use crate::migration;
use crate::observed::{
    ClusterView, Member, PodPhase, PodTrouble, PodView, ServingMember, VolumePhase, VolumeView,
};
use crate::plan::PodMembers;
use crate::safety;
use crate::waiting::{ScaleBack, Waiting};

/// The next change of the membership.
pub fn change(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let learner = match unfinished_learner(facts, view) {
        Learner::Step(step) => return step,
        learner => learner,
    };
    learner
        .lets(disarm(facts, view))
        .or_else(|| learner.lets(stale_volume(facts, view)))
        .or_else(|| learner.lets(lost_member(facts, view)))
        .or_else(|| learner.lets(too_few(facts, view)))
        .or_else(|| learner.lets(unbound_member(facts, view)))
        .or_else(|| learner.lets(too_many(facts, view)))
        .or_else(|| match &learner {
            Learner::Stuck { waiting, .. } => Step::Wait(waiting.clone()),
            Learner::Finished | Learner::Follows { .. } | Learner::Held | Learner::Step(_) => Step::Rest,
        })
}

/// How far the learner is, of which there is at most one.
#[derive(Clone, Debug)]
enum Learner {
    /// There is none.
    Finished,
    /// It goes on before anything else begins: to voter, or away.
    Step(Step),
    /// It only tries an image, and follows the others; it holds up nothing.
    Follows { member: MemberRef },
    /// Its pod cannot run; it holds up nothing.
    Stuck {
        member: MemberRef,
        /// What keeps it.
        waiting: Waiting,
    },
    /// It could vote, and is not to: the former members of the cluster that it joined are to be a quorum by themselves.
    Held,
}

impl Learner {
    /// What becomes of another step beside this learner.
    fn lets(&self, step: Step) -> Step {
        // There is room for one learner: the one that cannot run or only tries an image goes, if another can join.
        let make_room =
            |member: &MemberRef, why| Step::Act(Action::RemoveMember { member: member.clone(), why });
        match (self, step) {
            (Self::Stuck { .. } | Self::Held, Step::Wait(_))
            | (Self::Held, Step::Act(Action::AddLearner { .. })) => Step::Rest,
            (Self::Stuck { member, .. }, Step::Act(Action::AddLearner { pod, .. }))
                if member.name != pod.name =>
            {
                make_room(member, RemovalReason::NeverJoined)
            }
            (Self::Follows { member }, Step::Act(Action::AddLearner { pod, .. }))
                if member.name != pod.name =>
            {
                make_room(member, RemovalReason::Tried)
            }
            (_, step) => step,
        }
    }
}

fn unfinished_learner(facts: &Facts<'_>, view: &ClusterView<'_>) -> Learner {
    let Some((ordinal, learner)) = view.learners().next() else { return Learner::Finished };
    let member = facts.member_ref(ordinal, learner.id);
    let remove = |why| Learner::Step(Step::Act(Action::RemoveMember { member: member.clone(), why }));
    if ordinal.0 >= facts.places() {
        return needless_learner(facts, ordinal, member);
    }
    // A claim that is being deleted, or has lost its volume, lasts no longer than its pod, so its member may not vote.
    if facts.volume(ordinal).is_some_and(|volume| volume.terminating) || is_unbound(facts, ordinal) {
        return remove(RemovalReason::VolumeLost);
    }
    if facts.is_gone(ordinal) {
        return remove(RemovalReason::Gone);
    }
    if facts.observed.corrupt.contains(&learner.id) {
        return remove(RemovalReason::Corrupt);
    }
    if let Some(nonce) = facts.awaiting(ordinal) {
        return match (learner.has_started(), with_ticket(facts, ordinal, learner, nonce)) {
            (true, _) => remove(RemovalReason::VolumeLost),
            // The ticket is another process', which is gone.
            (false, None) => remove(RemovalReason::NeverJoined),
            (false, Some(pod)) => Learner::Step(formation::until_seen(facts, pod)),
        };
    }
    match facts.serving(ordinal) {
        Some(serving) if serving.member_id == learner.id && facts.is_canary(ordinal) => {
            Learner::Follows { member }
        }
        Some(serving) if serving.member_id == learner.id => {
            match promote_when_ready(facts, ordinal, learner, serving.raft_applied_index) {
                Step::Act(_) if !adoption::may_vote(facts, view) => Learner::Held,
                step => Learner::Step(step),
            }
        }
        // A ticket is for one member: a pod that is another one has the data of a former member.
        Some(_) => remove(RemovalReason::VolumeLost),
        None if facts.lost_its_data(ordinal) => remove(RemovalReason::VolumeLost),
        None if cannot_run(facts, ordinal) => Learner::Stuck { member, waiting: facts.wait_for_pod(ordinal) },
        None => Learner::Step(Step::Wait(facts.wait_for_pod(ordinal))),
    }
}

/// A learner that is not wished for goes. One that only tried an image takes its volume along: what is on it, the members have. As
/// long as it is on the member list without a vote, that is certain.
fn needless_learner(facts: &Facts<'_>, ordinal: Ordinal, member: MemberRef) -> Learner {
    let has_tried = facts.cluster.spec.canary.is_some() && ordinal.0 == facts.target();
    let volume = facts.volume(ordinal).filter(|volume| has_tried && !volume.terminating);
    let why = if has_tried { RemovalReason::Tried } else { RemovalReason::ScaleDown };
    Learner::Step(Step::Act(match volume {
        Some(volume) => Action::DiscardVolume { claim: volume.reference.clone() },
        None => Action::RemoveMember { member, why },
    }))
}

/// A pod that is refused, fails, is down, or has run for longer than a start takes without an answer.
fn cannot_run(facts: &Facts<'_>, ordinal: Ordinal) -> bool {
    let Some(pod) = facts.pod(ordinal) else { return facts.refusal().is_some() };
    let silent = facts.down_seconds(pod).max(facts.seconds_since(pod.runs_since));
    pod.trouble.is_some() || silent >= limits::LEARNER_PATIENCE_SECONDS
}

/// The pod, if its process was given the ticket for exactly this member.
fn with_ticket<'a>(
    facts: &Facts<'a>,
    ordinal: Ordinal,
    learner: &Member,
    nonce: &Nonce,
) -> Option<&'a PodView> {
    let is_its = |ticket: &Ticket| ticket.nonce == *nonce && ticket.member == learner.id;
    facts.pod(ordinal).filter(|pod| pod.ticket.as_ref().is_some_and(is_its))
}

fn promote_when_ready(facts: &Facts<'_>, ordinal: Ordinal, learner: &Member, applied: u64) -> Step {
    let is_near =
        |leader: &ServingMember| leader.raft_index.saturating_sub(applied) <= limits::LEARNER_LAG_ENTRIES;
    // A short log is soon within reach of a learner that hears nothing; its vote would only cost quorum.
    if facts.leading().is_some_and(|(_, leader)| is_near(leader))
        && learner.has_started()
        && facts.participates(ordinal, learner)
    {
        return Step::Act(Action::Promote { member: facts.member_ref(ordinal, learner.id) });
    }
    Step::Wait(Waiting::LearnerBehind { member: facts.names().pod(ordinal.0) })
}

/// A member that was removed cannot be made equal to the others any more, but its alarm has them refuse writes. An alarm
/// for all members together stays: only a human can tell whose data is right.
fn disarm(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let former = facts.observed.corrupt.iter().find(|member| member.is_some() && !view.has(**member));
    former.map_or(Step::Rest, |member| Step::Act(Action::DisarmCorrupt { member: *member }))
}

/// The useless volume of an ordinal without a member is taken out, so that a blank one can take its place.
fn stale_volume(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    for ordinal in lacking(facts, view).filter(|o| !fencing::protects(facts, view, *o)) {
        let Some(volume) = facts.volume(ordinal) else { continue };
        let gone = facts.is_gone(ordinal);
        // A claim that is on its way out goes once its pod does; that pod may still have to be told.
        let goes = volume.terminating && facts.pod(ordinal).is_none_or(|p| p.terminating && !gone);
        if !goes && is_of_no_member(facts, view, volume) {
            let end = if gone { PodEnd::NodeGone } else { PodEnd::Ordinary };
            return Step::Act(set_aside(facts, volume, end));
        }
    }
    Step::Rest
}

/// True if the PersistentVolume of an ordinal's claim is gone. A pod that runs keeps what it has mounted, and no other pod starts.
fn is_unbound(facts: &Facts<'_>, ordinal: Ordinal) -> bool {
    facts.volume(ordinal).is_some_and(|volume| volume.phase == VolumePhase::Lost)
}

/// Takes a volume out of the cluster, and the pod that mounts it.
pub(crate) fn set_aside(facts: &Facts<'_>, volume: &VolumeView, end: PodEnd) -> Action {
    Action::QuarantineVolume {
        claim: volume.reference.clone(),
        pod: facts.pod(volume.ordinal).map(|pod| pod.reference.clone()),
        ordinal: volume.ordinal,
        end,
    }
}

/// What is on the volume of an ordinal without a member is of no use to the cluster: its process says so, or it serves a
/// member that a quorum of the voters does not know, or nothing runs there since the volume or the node is gone. A volume of a
/// former storage class gets no member any more.
fn is_of_no_member(facts: &Facts<'_>, view: &ClusterView<'_>, volume: &VolumeView) -> bool {
    let ordinal = volume.ordinal;
    let serves_none = facts.serving(ordinal).is_some_and(|serving| !view.has(serving.member_id));
    let founded = matches!(facts.reported(ordinal), Some((_, MemberState::Founded { .. })));
    let is_left_behind = facts.serving(ordinal).is_none() && migration::is_of_former_class(facts, volume);
    facts.exit(ordinal).is_some()
        || founded
        || is_unbound(facts, ordinal)
        || (facts.is_gone(ordinal) && !never_had_a_node(facts, volume))
        || ((serves_none || is_left_behind) && facts.quorum_agrees_on(view))
}

/// True if no node has taken the pod since its claim was made. The next claim would fare no better, and each one leaves a volume.
fn never_had_a_node(facts: &Facts<'_>, volume: &VolumeView) -> bool {
    let waits =
        facts.pod(volume.ordinal).filter(|pod| matches!(pod.trouble, Some(PodTrouble::Unschedulable { .. })));
    let times = waits.and_then(|pod| pod.down_since).zip(volume.created_at);
    times.is_some_and(|(down, made)| down.as_second() - made.as_second() <= limits::FIRST_SCHEDULING_SECONDS)
}

/// A voter that has lost its data may never speak again under its ID: it is removed, and its ordinal joins anew. Of several, one
/// goes first that the others can do without.
fn lost_member(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let lost =
        view.voters().filter_map(|(ordinal, member)| Some((ordinal, member, loss(facts, ordinal, member)?)));
    let lost = lost.filter(|(ordinal, _, why)| match why {
        // Its alarm keeps all members from serving, so its fence would be refused for ever.
        RemovalReason::Corrupt => !fencing::holds(facts, *ordinal),
        _ => !fencing::protects(facts, view, *ordinal),
    });
    let first = lost.min_by_key(|(o, member, _)| safety::may_remove(facts, view, Some(*o), member).is_err());
    first.map_or(Step::Rest, |(ordinal, member, why)| {
        remove(facts, view, (Some(ordinal), member), why, Keep::Any)
    })
}

/// A voter that serves from a volume that is gone lasts as long as its pod. It is replaced once the cluster is complete: until
/// then it may have the only copy.
fn unbound_member(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    if !(0..facts.target()).all(|ordinal| view.votes(Ordinal(ordinal))) {
        return Step::Rest;
    }
    let is_due =
        |o: Ordinal| o.0 < facts.target() && is_unbound(facts, o) && !fencing::protects(facts, view, o);
    let unbound = view.voters().filter(|(ordinal, _)| is_due(*ordinal));
    remove_one_of(facts, view, unbound.collect(), RemovalReason::VolumeLost, Keep::Any)
}

/// Removes a member that the others can do without; the leader hands over to one of `keep` first.
pub(crate) fn remove(
    facts: &Facts<'_>,
    view: &ClusterView<'_>,
    (ordinal, member): (Option<Ordinal>, &Member),
    why: RemovalReason,
    keep: Keep,
) -> Step {
    if let Err(waiting) = safety::may_remove(facts, view, ordinal, member) {
        return Step::Wait(waiting);
    }
    if let Some((leader, serving)) = facts.leading()
        && serving.member_id == member.id
    {
        return hand_over(facts, view, (leader, member), keep);
    }
    // It led until a moment ago; the others are about to notice.
    if facts.is_followed(member.id) {
        let elsewhere = || Waiting::MemberStarting { member: facts.name_of(None, member.id), error: None };
        return Step::Wait(ordinal.map_or_else(elsewhere, |ordinal| facts.wait_for_pod(ordinal)));
    }
    Step::Act(Action::RemoveMember { member: facts.member_ref(ordinal, member.id), why })
}

/// Why a voter cannot stay a member, if so.
fn loss(facts: &Facts<'_>, ordinal: Ordinal, member: &Member) -> Option<RemovalReason> {
    let serves_another = facts.serving(ordinal).is_some_and(|serving| serving.member_id != member.id);
    let has_mounted =
        facts.pod(ordinal).is_some_and(|pod| !pod.terminating && pod.phase == PodPhase::Running);
    let cannot_start = is_unbound(facts, ordinal) && !has_mounted && facts.serving(ordinal).is_none();
    if facts.lost_its_data(ordinal) || serves_another || cannot_start {
        Some(RemovalReason::VolumeLost)
    } else if facts.observed.corrupt.contains(&member.id) {
        Some(RemovalReason::Corrupt)
    } else if facts.is_gone(ordinal) {
        Some(RemovalReason::Gone)
    } else {
        None
    }
}

fn too_many(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let surplus = view.placed.iter().copied().filter(|(o, _)| o.0 >= facts.places()).collect();
    remove_one_of(facts, view, surplus, RemovalReason::ScaleDown, Keep::BelowTarget)
}

/// One that does not take part goes first, then the highest ordinal; the leader hands over before.
pub(crate) fn remove_one_of(
    facts: &Facts<'_>,
    view: &ClusterView<'_>,
    mut surplus: Vec<(Ordinal, &Member)>,
    why: RemovalReason,
    keep: Keep,
) -> Step {
    surplus.sort_by_key(|(o, member)| (facts.participates(*o, member), Reverse(*o)));
    let safe = |(o, member): &(Ordinal, &Member)| safety::may_remove(facts, view, Some(*o), member).is_ok();
    let next = surplus.iter().copied().find(safe).or(surplus.first().copied());
    next.map_or(Step::Rest, |(ordinal, member)| remove(facts, view, (Some(ordinal), member), why, keep))
}

/// Which members may receive leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keep {
    /// A member that stays.
    BelowTarget,
    /// Any other member.
    Any,
    /// A former member of the cluster that was joined.
    Former,
}

/// Moves leadership away from the member that has it, to the voter that is furthest of those on the best nodes; the lowest
/// ordinal of those.
pub(crate) fn hand_over(
    facts: &Facts<'_>,
    view: &ClusterView<'_>,
    (leader, member): (Option<Ordinal>, &Member),
    keep: Keep,
) -> Step {
    let heir = view
        .electors()
        .filter(|(o, m)| m.id != member.id && facts.participates(*o, m))
        .filter(|(o, _)| match keep {
            Keep::BelowTarget => o.is_some_and(|o| o.0 < facts.target()),
            Keep::Any => true,
            Keep::Former => o.is_none(),
        })
        .max_by_key(|(o, m)| {
            let applied = facts.said_by(*o, m).map(|s| s.raft_applied_index);
            (o.map(|o| Reverse(facts.node(o))), applied, Reverse(*o))
        });
    match heir {
        Some((ordinal, to)) => Step::Act(Action::MoveLeader {
            from: facts.member_ref(leader, member.id),
            to: facts.member_ref(ordinal, to.id),
        }),
        None => Step::Wait(Waiting::Quorum {
            change: format!("move leadership away from {}", facts.name_of(leader, member.id)),
            missing: vec!["another voter".to_owned()],
        }),
    }
}

/// Wished-for ordinals without a member. Another member beside one whose URL was changed would be a voter too many.
fn lacking<'a>(facts: &Facts<'a>, view: &ClusterView<'a>) -> impl Iterator<Item = Ordinal> {
    (0..facts.places()).map(Ordinal).filter(|ordinal| !view.has_ordinal(*ordinal))
}

/// The lowest ordinal that waits for a ticket joins; if none waits yet, the lowest that lacks is waited for.
fn too_few(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let waiting = lacking(facts, view).find_map(|o| Some((o, facts.pod(o)?, facts.awaiting(o)?)));
    match (waiting, lacking(facts, view).next()) {
        // Before the cluster has one member more, every member knows where it may be.
        (Some(_), _) if !are_members_told(facts) => {
            Step::Wait(Waiting::Template { set: facts.names().stateful_set() })
        }
        (Some((ordinal, pod, nonce)), _) => Step::Act(Action::AddLearner {
            ordinal,
            pod: pod.reference.clone(),
            nonce: nonce.clone(),
            peer_url: facts.names().peer_url(ordinal.0),
            cluster_uid: facts.cluster.token.clone(),
            cluster_id: view.list.cluster_id,
            may_hold_data: may_hold_data(facts),
        }),
        (None, Some(ordinal)) => Step::Wait(facts.wait_for_pod(ordinal)),
        (None, None) => await_placing(facts, view),
    }
}

/// A member at an ordinal that is wished for and whose peer URL was changed: only a human knows what that was for.
fn await_placing(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let is_wished_for = |o: Ordinal| o.0 < facts.target() && view.at(o).is_none();
    let Some((ordinal, member)) = view.misplaced.iter().find(|(o, _)| is_wished_for(*o)) else {
        return Step::Rest;
    };
    let message = misplaced(facts, *ordinal, member);
    Step::Wait(Waiting::Human { reason: Reason::ForeignMember, message })
}

/// What to do about such a member. Nothing is done here: that its pod serves it is likely, and its volume must stay.
pub fn misplaced(facts: &Facts<'_>, ordinal: Ordinal, member: &Member) -> String {
    let (id, names) = (member.id, facts.names());
    let serves_another = facts.serving(ordinal).is_some_and(|serving| serving.member_id != id);
    let remedy = if serves_another || facts.lost_its_data(ordinal) {
        format!("its data is gone; remove it: etcdctl member remove {id}")
    } else {
        format!("put it back: etcdctl member update {id} --peer-urls={}", names.peer_url(ordinal.0))
    };
    let (pod, urls) = (names.pod(ordinal.0), member.peer_urls.join(", "));
    format!("member {id} has the name of {pod} and another peer URL ({urls}); {remedy}")
}

/// How many ordinals, from the first on, may hold data of the cluster: those of its members, and the one that is about to
/// join. A member that would lead alone by its own log asks them all (see [`kvnode_contract::MEMBERS_FILE`]).
pub fn may_hold_data(facts: &Facts<'_>) -> u32 {
    // Until all members that hibernate are back no member joins them, and a sibling without a pod would be waited for in vain.
    if let Some(pods) = hibernation::noted(facts) {
        return pods;
    }
    let told = facts.observed.stateful_set.as_ref().and_then(|set| set.members);
    let Some(view) = facts.view() else {
        // Only a list can tell that there are fewer.
        return told.or_else(|| unlisted_pods(facts)).unwrap_or(1).max(1);
    };
    let members = view.placed.iter().chain(&view.misplaced).map(|(ordinal, _)| *ordinal);
    let joins = lacking(facts, &view).find(|ordinal| facts.awaiting(*ordinal).is_some());
    let needed = members.chain(joins).map(|ordinal| ordinal.0 + 1).max().unwrap_or(1);
    // While a member lacks, an operator with an older view may be about to add it.
    let lacks = lacking(facts, &view).next().is_some();
    needed.max(told.filter(|_| lacks).unwrap_or(1))
}

/// Pods of members that were told another number. A pod that is to join is told with its ticket.
pub fn outdated_members(facts: &Facts<'_>) -> Vec<PodMembers> {
    let (members, view) = (may_hold_data(facts), facts.view());
    let is_member = |pod: &&PodView| view.as_ref().is_none_or(|view| view.has_ordinal(pod.ordinal));
    let outdated =
        facts.pods().filter(is_member).filter(|pod| !pod.terminating && pod.members != Some(members));
    outdated.map(|pod| PodMembers { pod: pod.reference.clone(), members }).collect()
}

fn are_members_told(facts: &Facts<'_>) -> bool {
    let set = facts.observed.stateful_set.as_ref();
    set.and_then(|set| set.members) == Some(may_hold_data(facts)) && outdated_members(facts).is_empty()
}

/// Pods the StatefulSet should run: all that are wished for and all that are still members. It grows over an
/// ordinal only once no volume of a former member is left there. While members sleep, the number stays.
pub fn wanted_pods(facts: &Facts<'_>) -> u32 {
    if let Some(pods) = hibernation::noted(facts) {
        return pods;
    }
    let set = facts.observed.stateful_set.as_ref().map(|s| s.replicas);
    let members = match facts.view() {
        Some(view) => {
            // A name alone makes no pod of ours: a member of any origin may be called core-99.
            let misplaced = view.misplaced.iter().filter(|(o, _)| facts.volume(*o).is_some());
            view.placed.iter().chain(misplaced).map(|(ordinal, _)| ordinal.0 + 1).max()
        }
        None => unlisted_pods(facts),
    };
    let wanted = facts.places().max(members.unwrap_or(0));
    let blocked = leftover_volumes(facts).map(|(ordinal, _)| ordinal.0).min();
    blocked.map_or(wanted, |ordinal| wanted.min(ordinal.max(set.unwrap_or(0))))
}

/// Pods that may be members' while the members cannot be listed. Nothing shrinks then: each may be needed to get quorum back. A
/// set that is made anew runs as many as the ready pods of the former one were told. Without such a pod it runs one for every volume
/// there is, and shrinks once there is a list.
fn unlisted_pods(facts: &Facts<'_>) -> Option<u32> {
    let set = facts.observed.stateful_set.as_ref().map(|set| set.replicas);
    let told =
        || facts.orphans().filter(|pod| pod.ready && !pod.terminating).filter_map(|pod| pod.members).max();
    set.or_else(told).or_else(|| facts.observed.volumes.iter().map(|volume| volume.ordinal.0 + 1).max())
}

/// Claims at ordinals the StatefulSet is about to grow over, except those of members: a user may have scaled the
/// set down. Ordinal 0 is never left over, for the operator asks for one pod at least.
fn leftover_volumes<'a>(facts: &Facts<'a>) -> impl Iterator<Item = (Ordinal, &'a VolumeView)> + use<'a> {
    let places = facts.places();
    let running = facts.observed.stateful_set.as_ref().map_or(u32::MAX, |s| s.replicas.max(1));
    let view = facts.view();
    let is_member = move |ordinal| view.as_ref().is_some_and(|view| view.has_ordinal(ordinal));
    let volumes = facts.observed.volumes.iter();
    volumes
        .filter(move |v| v.ordinal.0 >= running && v.ordinal.0 < places && !is_member(v.ordinal))
        .map(|v| (v.ordinal, v))
}

/// How to get back the pods of volumes that the StatefulSet runs none for, where they may be what quorum lacks.
/// Without a member list the operator cannot tell whether they are members', so it is for a human to say.
pub fn scale_back(facts: &Facts<'_>) -> Option<ScaleBack> {
    let set = facts.observed.stateful_set.as_ref()?;
    let replicas = facts.observed.volumes.iter().map(|v| v.ordinal.0 + 1).max()?;
    let cannot_run =
        |o| facts.pod(o).is_some_and(|pod| matches!(pod.trouble, Some(PodTrouble::Unschedulable { .. })));
    let is_awaited = |o| facts.answer(o).is_none() && facts.exit(o).is_none() && !cannot_run(o);
    let awaits_none = !(0..set.replicas).map(Ordinal).any(is_awaited);
    let too_few = set.replicas < facts.target() || awaits_none;
    (too_few && replicas > set.replicas).then(|| ScaleBack {
        namespace: facts.names().namespace().to_owned(),
        set: facts.names().stateful_set(),
        replicas,
    })
}

/// A volume of a former member at an ordinal that is about to be used again: it is taken out first, for the
/// removed member's ID must never speak again.
pub fn clear_leftovers(facts: &Facts<'_>) -> Step {
    let Some((ordinal, volume)) = leftover_volumes(facts).min_by_key(|(o, _)| *o) else { return Step::Rest };
    let name = facts.names().pod(ordinal.0);
    if facts.observed.pods.iter().any(|p| p.ordinal == ordinal) {
        return Step::Wait(Waiting::Terminating { object: format!("pod {name}") });
    }
    if volume.terminating {
        return Step::Wait(Waiting::Terminating {
            object: format!("volume claim {}", volume.reference.name),
        });
    }
    Step::Act(set_aside(facts, volume, PodEnd::Ordinary))
}
