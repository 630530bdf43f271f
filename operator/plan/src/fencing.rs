//! Fencing: a member that a person names does not run, and keeps its volume and its place on the member list.
//!
//! ```text
//! named -> the others are a quorum -> the pod template gets the member's gate -> it hands over -> its pod is deleted -> fenced
//! named no more -> the gate leaves the template -> the pod that waits is deleted -> the next one starts
//! ```
//! The gate is a scheduling gate: no node gets a pod that has one. So a fence holds without the operator and without the
//! member's help. All pods are made from one template, so each new pod has all gates. The operator opens them for every pod that
//! they are not meant for.
//!
//! Never: ends a fence that was carried out, even if quorum is lost later. A person may be at work on the volume.

use crds::Reason;
use crds::names::FENCE_GATE_PREFIX;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PodSchedulingGate, PodSpec};

use crate::action::Action;
use crate::facts::{Facts, Step};
use crate::ids::Ordinal;
use crate::membership::{Keep, hand_over};
use crate::observed::{ClusterView, Member, PodView, quorum};
use crate::recovery;
use crate::waiting::Waiting;

/// Names of the scheduling gates of a pod or of a template.
pub fn gates(spec: Option<&PodSpec>) -> Vec<String> {
    let gates = spec.and_then(|spec| spec.scheduling_gates.as_deref()).unwrap_or_default();
    gates.iter().map(|gate| gate.name.clone()).collect()
}

fn gate(ordinal: Ordinal) -> String {
    format!("{FENCE_GATE_PREFIX}{ordinal}")
}

fn has_gate(gates: &[String], ordinal: Ordinal) -> bool {
    !gates.is_empty() && gates.contains(&gate(ordinal))
}

fn has_own_gate(pod: &PodView) -> bool {
    has_gate(&pod.gates, pod.ordinal)
}

fn template_has_gate(facts: &Facts<'_>, ordinal: Ordinal) -> bool {
    facts.observed.stateful_set.as_ref().is_some_and(|set| has_gate(&set.gates, ordinal))
}

/// True if the spec asks for a fence around this ordinal.
pub fn is_named(facts: &Facts<'_>, ordinal: Ordinal) -> bool {
    let mut names = facts.cluster.spec.fenced_members.iter();
    ordinal.0 < facts.target() && names.any(|name| facts.names().ordinal_of_pod(name) == Some(ordinal.0))
}

fn named(facts: &Facts<'_>) -> Vec<Ordinal> {
    (0..facts.target()).map(Ordinal).filter(|ordinal| is_named(facts, *ordinal)).collect()
}

/// True if the member does not answer, and is not to start again. The gates are the record of that. A StatefulSet that was
/// deleted took its gates along, so the next one starts no member that is named.
pub fn holds(facts: &Facts<'_>, ordinal: Ordinal) -> bool {
    if !is_named(facts, ordinal) || facts.answer(ordinal).is_some() {
        return false;
    }
    if facts.observed.stateful_set.is_none() {
        let has_served = facts.observed.identity.record().is_some_and(|record| record.formed_at.is_some());
        return has_served && facts.volume(ordinal).is_some() && recovery::open(facts).is_none();
    }
    template_has_gate(facts, ordinal) || facts.pod(ordinal).is_some_and(has_own_gate)
}

/// The first member whose fence holds.
pub fn first_held(facts: &Facts<'_>) -> Option<Ordinal> {
    named(facts).into_iter().find(|ordinal| holds(facts, *ordinal))
}

/// True once the fence is carried out: the pod in which the member ran is gone.
pub fn is_fenced(facts: &Facts<'_>, ordinal: Ordinal) -> bool {
    holds(facts, ordinal) && facts.observed.pods.iter().filter(|pod| pod.ordinal == ordinal).all(has_own_gate)
}

/// True if the member of an ordinal is not removed and its volume is not set aside, whatever is wrong with them. That begins with
/// the wish. A member that is still to join does so first.
pub fn protects(facts: &Facts<'_>, view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    is_named(facts, ordinal) && (view.votes(ordinal) || holds(facts, ordinal))
}

/// Why the members that are named may not be stopped now, if so. None of them counts, so two fences never rely on each other.
fn refusal(facts: &Facts<'_>) -> Option<String> {
    let Some(view) = facts.view().filter(|_| recovery::open(facts).is_none()) else {
        return Some("no member is stopped before a quorum answers".to_owned());
    };
    // Pods turn unready only some seconds after the alarm. A member whose fence holds is not replaced, so its alarm would stay.
    if !facts.observed.corrupt.is_empty() {
        return Some("an alarm for corruption keeps the members from serving".to_owned());
    }
    // Members refuse a new one while too few of them are connected.
    let lacks = |ordinal: &Ordinal| view.at(*ordinal).is_none_or(|member| member.is_learner);
    if let Some(lacking) = (0..facts.target()).map(Ordinal).find(lacks) {
        return Some(format!("{} has to join as a voter first", facts.names().pod(lacking.0)));
    }
    let serves = |(ordinal, member): &(Option<Ordinal>, &Member)| match ordinal {
        Some(ordinal) => facts.wait_for_voter(*ordinal, member).is_none(),
        None => facts.participates(None, member) && facts.has_caught_up(None, member),
    };
    let others = view.electors().filter(|(ordinal, _)| ordinal.is_none_or(|o| !is_named(facts, o)));
    let (serving, missing): (Vec<_>, Vec<_>) = others.partition(serves);
    let needed = quorum(view.voter_count());
    if serving.len() >= needed {
        return None;
    }
    let missing: Vec<String> = missing.iter().map(|(o, member)| facts.name_of(*o, member.id)).collect();
    let why = match missing.is_empty() {
        true => "too many are named".to_owned(),
        false => format!("{} cannot be counted on", missing.join(", ")),
    };
    Some(format!("quorum takes {needed} voters that are not fenced, and {why}"))
}

/// Gives the pod template the gate of each member whose fence holds or may be carried out. Gates are no part of the template's
/// hash, so no other member is restarted for them.
pub fn with_gates(facts: &Facts<'_>, mut set: StatefulSet) -> StatefulSet {
    let gated = named(facts).into_iter().filter(|o| holds(facts, *o) || refusal(facts).is_none());
    if let Some(spec) = set.spec.as_mut().and_then(|spec| spec.template.spec.as_mut()) {
        for ordinal in gated {
            spec.scheduling_gates.get_or_insert_default().push(PodSchedulingGate { name: gate(ordinal) });
        }
    }
    set
}

/// Lets a pod start that only the fences of other members hold up. Kubernetes would have started it by itself, so this waits for
/// nothing, not even for the end of a pause.
pub fn open_gates(facts: &Facts<'_>) -> Option<Step> {
    let is_ours = |gate: &String| gate.starts_with(FENCE_GATE_PREFIX);
    let waits = |pod: &&PodView| !pod.terminating && pod.gates.iter().any(is_ours) && !has_own_gate(pod);
    let pod = facts.pods().find(waits)?;
    let left = pod.gates.iter().filter(|gate| !is_ours(gate)).cloned().collect();
    Some(Step::Act(Action::OpenGates { pod: pod.reference.clone(), left }))
}

/// Ends a fence that the spec does not ask for any more. That takes no quorum: it may be what brings quorum back. The pod is made
/// anew, since a pod that has waited for a node for long is taken for one whose node is gone.
pub fn lift(facts: &Facts<'_>) -> Step {
    let is_free = |pod: &&PodView| {
        let is_wanted = is_named(facts, pod.ordinal) || template_has_gate(facts, pod.ordinal);
        has_own_gate(pod) && !pod.terminating && !is_wanted
    };
    let pod = facts.pods().find(is_free);
    pod.map_or(Step::Rest, |pod| Step::Act(Action::Unfence { pod: pod.reference.clone() }))
}

/// Stops the next member that is named and that the others can do without; the leader hands over first. A fence that is refused
/// holds up nothing.
pub fn step(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let next = named(facts).into_iter().find_map(|ordinal| {
        let pod = facts.pod(ordinal).filter(|pod| !pod.terminating && !has_own_gate(pod))?;
        refusal(facts).is_none().then_some((pod, view.at(ordinal)?))
    });
    let Some((pod, member)) = next else { return Step::Rest };
    if !template_has_gate(facts, pod.ordinal) {
        return Step::Wait(Waiting::Template { set: facts.names().stateful_set() });
    }
    if facts.leader().is_some_and(|(leader, _)| leader == pod.ordinal) {
        return hand_over(facts, view, (Some(pod.ordinal), member), Keep::Any);
    }
    Step::Act(Action::Fence { pod: pod.reference.clone() })
}

/// What is told of the fences that the spec asks for: the first one that is not carried out, or else all of them.
pub fn state(facts: &Facts<'_>) -> Option<Waiting> {
    let named = named(facts);
    let Some(ordinal) = named.iter().copied().find(|ordinal| !is_fenced(facts, *ordinal)) else {
        return (!named.is_empty()).then(|| fenced(facts, &named));
    };
    let name = facts.names().pod(ordinal.0);
    let ends = holds(facts, ordinal) && facts.pod(ordinal).is_some_and(|pod| pod.terminating);
    Some(match refusal(facts).filter(|_| !ends) {
        Some(why) => Waiting::Fence {
            reason: Reason::FenceRefused,
            message: format!("{name} is not fenced: {why}; it is fenced as soon as that is safe"),
        },
        None => Waiting::Fence {
            reason: Reason::Fencing,
            message: format!("{name} is fenced once the pod in which it runs is gone"),
        },
    })
}

/// What is told of members that are fenced.
pub fn fenced(facts: &Facts<'_>, ordinals: &[Ordinal]) -> Waiting {
    let names: Vec<String> = ordinals.iter().map(|ordinal| facts.names().pod(ordinal.0)).collect();
    let message = format!(
        "spec.fencedMembers keeps {} from running, and changes that need all members wait; take a name out to start its member",
        names.join(", ")
    );
    Waiting::Fence { reason: Reason::Fenced, message }
}
