//! Which pod is restarted next when the template changed: broken ones first, followers next, leader last.

use std::cmp::Reverse;

use jiff::Timestamp;

use crate::action::Action;
use crate::facts::{Facts, Step};
use crate::fencing;
use crate::ids::Ordinal;
use crate::membership::{Keep, hand_over};
use crate::observed::{ClusterView, ContainerState, PodPhase, PodTrouble, PodView};
use crate::safety;
use crate::waiting::Waiting;

/// All pods but those of fenced members, and that of a learner which tries another template.
fn pods<'a>(facts: &Facts<'a>) -> impl Iterator<Item = &'a PodView> + use<'a> {
    let facts = *facts;
    facts.pods().filter(move |pod| !facts.is_canary(pod.ordinal) && !fencing::is_fenced(&facts, pod.ordinal))
}

/// Pods made from another template than the wished-for one, by ordinal.
fn of_another_template<'a>(facts: &Facts<'a>, wanted_hash: &str) -> Vec<&'a PodView> {
    let mut pods: Vec<&PodView> =
        pods(facts).filter(|p| p.template_hash.as_deref() != Some(wanted_hash)).collect();
    pods.sort_by_key(|p| p.ordinal);
    pods
}

/// Those of them that stay: what is about to go anyway is not worth a restart.
pub fn outdated<'a>(facts: &Facts<'a>, wanted_hash: &str) -> Vec<&'a PodView> {
    let mut pods = of_another_template(facts, wanted_hash);
    pods.retain(|p| p.ordinal.0 < facts.target());
    pods
}

/// True once the StatefulSet makes pods from the wished-for template: deleting one before would bring the old
/// one back.
pub fn template_is_current(facts: &Facts<'_>, wanted_hash: &str) -> bool {
    let set = facts.observed.stateful_set.as_ref();
    set.and_then(|s| s.template_hash.as_deref()) == Some(wanted_hash)
}

/// An outdated pod whose member does not run. Deleting it disturbs nothing, whatever the state of the cluster, and
/// may be the only way for a corrected spec to take effect.
///
/// What counts is the member's own container: pods in which others fail, such as injected ones, serve all the same. A
/// pod that answers is never taken, whatever Kubernetes says of it. One goes at a time, so that a template whose pods
/// do not start either is seen before the next one goes.
pub fn restart_stuck(facts: &Facts<'_>, wanted_hash: &str) -> Step {
    if !template_is_current(facts, wanted_hash) || pods(facts).any(|pod| is_on_its_way(pod, wanted_hash)) {
        return Step::Rest;
    }
    // One that is not wished for any more is among them: as long as it is a member, quorum may need it.
    let mut stuck = of_another_template(facts, wanted_hash).into_iter();
    let stuck =
        stuck.find(|pod| pod.container == ContainerState::Stopped && facts.answer(pod.ordinal).is_none());
    stuck.map_or(Step::Rest, restart)
}

/// A pod that is about to end or, made from the wished-for template, about to start. One with a trouble is about to do
/// neither: waiting for it could take for ever.
fn is_on_its_way(pod: &PodView, wanted_hash: &str) -> bool {
    let starts = pod.template_hash.as_deref() == Some(wanted_hash)
        && pod.container == ContainerState::Stopped
        && pod.phase != PodPhase::Ended
        && pod.trouble.is_none();
    (pod.terminating && pod.container == ContainerState::Stopped) || starts
}

fn is_unschedulable(pod: &PodView) -> bool {
    matches!(pod.trouble, Some(PodTrouble::Unschedulable { .. }))
}

/// A pod to restart although there is no quorum: a template that lets members run and not work, such as one with too
/// little CPU or with timers under which no member is elected, takes quorum from a cluster member by member, and when the
/// spec is corrected no pod ends by itself.
///
/// Why this can only help. No member serves: none that answers knows a leader, and no kubelet gets a linearizable read
/// from its pod, so it is not just the operator that is cut off. What a restart could still take is the next chance of a
/// quorum. Therefore one pod goes at a time, and the next one only when every pod of the wished-for template answers:
/// a template that is worse stops at the first member, and a quorum of the others can still come back. Each pod is
/// restarted at most once for a template. Disks and the member list are not touched.
pub fn restart_without_quorum(facts: &Facts<'_>, wanted_hash: &str) -> Step {
    let leads_nowhere = |pod: &PodView| {
        pod.container != ContainerState::Ready
            && facts.serving(pod.ordinal).is_none_or(|s| s.leader.is_none())
    };
    // A pod in which nothing runs is restarted first: see above. One whose process said at its end that it is no member of
    // this cluster ends at once and for ever, so nothing is learned by waiting for it.
    let is_back = |pod: &PodView| match pod.template_hash.as_deref() == Some(wanted_hash) {
        _ if facts.exit(pod.ordinal).is_some() => true,
        true => facts.answer(pod.ordinal).is_some() || is_unschedulable(pod),
        false => pod.container != ContainerState::Stopped,
    };
    let replicas = facts.observed.stateful_set.as_ref().map_or(0, |set| set.replicas);
    let may = template_is_current(facts, wanted_hash)
        && (0..replicas.min(facts.target())).all(|ordinal| facts.pod(Ordinal(ordinal)).is_some())
        && pods(facts).all(|pod| !pod.terminating && leads_nowhere(pod) && is_back(pod));
    // Kubelets may be slow to hear of a member that works again, and an operator that reaches none hears nothing at all.
    let asked = pods(facts).count() == 1 || pods(facts).any(|pod| facts.serving(pod.ordinal).is_some());
    if !may || !asked {
        return Step::Rest;
    }
    let mut candidates = of_another_template(facts, wanted_hash);
    candidates.retain(|pod| pod.container == ContainerState::Running);
    candidates.last().map_or(Step::Rest, |pod| restart(pod))
}

/// An outdated pod that may be what the membership waits for: its member has no vote, or is none yet, so the quorum does
/// not need it. What keeps it from joining may be the former template, and no other restart is made before it has joined.
pub fn restart_voteless(facts: &Facts<'_>, view: &ClusterView<'_>, wanted_hash: &str) -> Step {
    if !template_is_current(facts, wanted_hash) {
        return Step::Rest;
    }
    let votes =
        |ordinal| view.has_ordinal(ordinal) && view.at(ordinal).is_none_or(|member| !member.is_learner);
    let mut candidates = outdated(facts, wanted_hash).into_iter();
    let found = candidates
        .find(|pod| pod.container == ContainerState::Running && !pod.terminating && !votes(pod.ordinal));
    found.map_or(Step::Rest, restart)
}

/// The next working pod to restart, when membership is at rest.
pub fn restart_next(facts: &Facts<'_>, view: &ClusterView<'_>, wanted_hash: &str) -> Step {
    let mut candidates = outdated(facts, wanted_hash);
    if candidates.is_empty() {
        return Step::Rest;
    }
    if !template_is_current(facts, wanted_hash) {
        return Step::Wait(Waiting::Template { set: facts.names().stateful_set() });
    }
    if let Some(going) = candidates.iter().find(|p| p.terminating) {
        return Step::Wait(Waiting::Terminating { object: format!("pod {}", going.reference.name) });
    }
    let leader = facts.leader().map(|(ordinal, _)| ordinal);
    candidates.sort_by_key(|p| {
        let works = participates(facts, view, p.ordinal);
        (works, Some(p.ordinal) == leader, p.ready, Reverse(p.ordinal))
    });
    let Some(pod) = candidates.first() else { return Step::Rest };
    let Some(member) = view.at(pod.ordinal) else { return restart(pod) };
    // Neither the operator nor its kubelet finds it at work, and the others do without it: it need not wait for another that
    // does not work either.
    let works = participates(facts, view, pod.ordinal) || pod.container == ContainerState::Ready;
    if !works && safety::is_spared(facts, view, member) {
        return restart(pod);
    }
    // What works waits for a maintenance window.
    if works && facts.maintenance().closed_until().is_some() {
        return Step::Rest;
    }
    if let Err(waiting) = safety::may_stop(facts, view, pod.ordinal, member, wanted_hash) {
        return Step::Wait(waiting);
    }
    if Some(pod.ordinal) == leader && view.voter_count() > 1 {
        return hand_over(facts, view, (Some(pod.ordinal), member), Keep::Any);
    }
    restart(pod)
}

/// When the members that have a former template may be restarted, if that waits for a maintenance window.
pub fn held_until(facts: &Facts<'_>, wanted_hash: &str) -> Option<Timestamp> {
    let is_outdated = !outdated(facts, wanted_hash).is_empty();
    is_outdated.then(|| facts.maintenance().closed_until()).flatten()
}

fn participates(facts: &Facts<'_>, view: &ClusterView<'_>, ordinal: Ordinal) -> bool {
    view.at(ordinal).is_some_and(|m| facts.participates(ordinal, m))
}

/// Has a pod made anew from the template of now.
pub fn restart(pod: &PodView) -> Step {
    Step::Act(Action::DeletePod { pod: pod.reference.clone() })
}
