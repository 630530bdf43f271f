//! Hibernation: no pod runs, and everything else is kept.
//!
//! ```text
//! awake -> a backup, where a schedule exists -> noted on the StatefulSet -> no pods -> asleep
//! asleep -> as many pods as before, of the same template -> every member is back -> the note is taken off -> awake
//! ```
//! While the note is there, the pods change in nothing but whether they run. So what is asked for meanwhile waits, the same
//! members come back, and none of them is taken for lost.

use crate::action::Action;
use crate::facts::{Facts, Step};
use crate::fencing;
use crate::ids::Ordinal;
use crate::limits;
use crate::membership;
use crate::observed::{PodTrouble, PodView};
use crate::precaution::{self, Unsaved};
use crate::waiting::{Risk, Waiting};

/// How far a cluster is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hibernation {
    /// Its members run, or are to run.
    Awake,
    /// They are to sleep, and some still run.
    Begins,
    /// None runs.
    Asleep,
    /// They are to run again, and not all are back.
    Ends,
}

/// How far the cluster is.
pub fn state(facts: &Facts<'_>) -> Hibernation {
    match (facts.cluster.spec.hibernated, is_noted(facts)) {
        (false, false) => Hibernation::Awake,
        (false, true) => Hibernation::Ends,
        (true, true) if facts.pods().next().is_none() => Hibernation::Asleep,
        (true, _) => Hibernation::Begins,
    }
}

/// Pods that run when the members are awake, if those were put to sleep and are not back.
pub fn noted(facts: &Facts<'_>) -> Option<u32> {
    facts.observed.stateful_set.as_ref()?.hibernated
}

/// True from when the members were put to sleep until they are back.
pub fn is_noted(facts: &Facts<'_>) -> bool {
    noted(facts).is_some()
}

/// True if no pod is to run.
pub fn stops_pods(facts: &Facts<'_>) -> bool {
    facts.cluster.spec.hibernated && is_noted(facts)
}

/// True while pods are made from the template that they have, whatever is asked for. That begins before they sleep: all of them
/// would start with what none of them has tried yet. Without quorum, a corrected template may be what they need.
pub fn keeps_template(facts: &Facts<'_>) -> bool {
    is_noted(facts) || (facts.cluster.spec.hibernated && facts.view().is_some())
}

/// The next step of a cluster that was formed. `None`: it is awake, and all else may be done.
pub fn step(facts: &Facts<'_>) -> Option<Step> {
    match (state(facts), noted(facts)) {
        (Hibernation::Awake, _) => None,
        (Hibernation::Asleep, _) => Some(Step::Rest),
        // The note has no place yet.
        (Hibernation::Begins, None) if facts.observed.stateful_set.is_none() => None,
        (Hibernation::Begins, None) => Some(match unsaved(facts) {
            Some(unsaved) => Step::Wait(unsaved.waiting()),
            None => Step::Act(Action::Hibernate { pods: pods_to_wake(facts) }),
        }),
        (Hibernation::Begins, Some(_)) => facts
            .pods()
            .next()
            .map(|pod| Step::Wait(Waiting::Terminating { object: format!("pod {}", pod.reference.name) })),
        (Hibernation::Ends, pods) => Some(match awaited(facts, pods.unwrap_or(0)) {
            Some(ordinal) => Step::Wait(facts.wait_for_pod(ordinal)),
            None => Step::Act(Action::EndHibernation),
        }),
    }
}

/// Pods up to the last one with a volume that may be a member's, whatever the StatefulSet runs now: a user may have scaled it
/// down.
fn pods_to_wake(facts: &Facts<'_>) -> u32 {
    let may_hold_data = membership::may_hold_data(facts);
    let with_volume = facts.observed.volumes.iter().map(|volume| volume.ordinal.0 + 1);
    with_volume.filter(|pods| *pods <= may_hold_data).max().unwrap_or(1)
}

/// Pods that are stopped or started, and how many in all.
pub fn progress(facts: &Facts<'_>) -> (u32, u32) {
    let pods = membership::wanted_pods(facts);
    let done = (0..pods).map(Ordinal).filter(|ordinal| match facts.cluster.spec.hibernated {
        true => facts.pod(*ordinal).is_none(),
        false => is_back(facts, *ordinal),
    });
    (u32::try_from(done.count()).unwrap_or(u32::MAX), pods)
}

fn is_back(facts: &Facts<'_>, ordinal: Ordinal) -> bool {
    facts.serving(ordinal).is_some_and(|member| member.leader.is_some())
}

/// The first member that is still to come back. `None` once all are there, and also if one of them needs more than patience:
/// what that is, the usual rules find out.
fn awaited(facts: &Facts<'_>, pods: u32) -> Option<Ordinal> {
    let is_away = |ordinal: &Ordinal| !is_back(facts, *ordinal) && !fencing::holds(facts, *ordinal);
    let awaited = (0..pods).map(Ordinal).find(is_away)?;
    let is_stuck = facts.refusal().is_some() || facts.pods().any(|pod| needs_more(facts, pod));
    (!is_stuck).then_some(awaited)
}

/// That no node takes a pod may pass: nodes are often switched off and on together with the members. A pod that is still on its
/// way out says nothing of the one that takes its place.
fn needs_more(facts: &Facts<'_>, pod: &PodView) -> bool {
    let is_late = |since| facts.seconds_since(since) >= limits::STEP_DEADLINE_SECONDS;
    let fails = pod.trouble.as_ref().is_some_and(|t| !matches!(t, PodTrouble::Unschedulable { .. }));
    let tells = fails || facts.lost_its_data(pod.ordinal) || is_late(pod.runs_since);
    is_late(pod.down_since) || (tells && !pod.terminating)
}

/// The backup that has to succeed before the members sleep. The generation tells one wish to sleep from another.
pub fn unsaved<'a>(facts: &Facts<'a>) -> Option<Unsaved<'a>> {
    let begins = state(facts) == Hibernation::Begins && !is_noted(facts);
    let wish = (&facts.cluster.uid, facts.cluster.generation);
    begins.then(|| precaution::unsaved(facts, Risk::Sleep, &wish)).flatten()
}
