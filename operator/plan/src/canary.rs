//! Another image is tried on a learner before a member with a vote gets it.
//!
//! ```text
//! one pod more, of the template that is wanted -> it joins as a learner -> it follows the others for a while ->
//! its keys have the same hash as theirs -> the learner and its volume go -> the members get the template, one after the other
//! ```
//! Its ordinal is the one behind the last member, so it comes about as any other member does ([`crate::membership`]). It makes room
//! as soon as another learner has to join. When it begins and what else is waited for: `hold`.

use crate::facts::{Facts, Step};
use crate::ids::Ordinal;
use crate::observed::{KeyHash, PodView, quorum};
use crate::resources::MemberTemplate;
use crate::rollout::restart;

/// The learner on which a template is tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Canary<'a> {
    pub ordinal: Ordinal,
    /// Hash of the template.
    pub template_hash: &'a str,
}

/// How far a trial is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trial {
    /// The learner has no pod yet.
    Ahead,
    /// The learner is to join, to catch up, and to follow the others for longer.
    UnderWay,
    /// It has followed them for long enough, and its keys are still to be compared.
    Compares,
    /// It holds other data than they do.
    Differs,
    /// It did as they do.
    Passed,
}

impl Trial {
    /// That of a template.
    pub fn of(facts: &Facts<'_>, template: &MemberTemplate) -> Self {
        let ordinal = Ordinal(facts.target());
        let pod = pod_of(facts, Canary { ordinal, template_hash: template.hash() });
        let Some(pod) = pod else { return Self::Ahead };
        let learner = facts.view().and_then(|view| view.at(ordinal)).filter(|member| member.is_learner);
        let follows = learner.is_some_and(|learner| {
            facts.participates(ordinal, learner) && facts.has_caught_up(ordinal, learner)
        });
        let soak = facts.cluster.spec.canary.as_ref().map_or(0, |canary| canary.soak_seconds);
        if !follows || facts.seconds_since(pod.runs_since) < soak {
            return Self::UnderWay;
        }
        match has_same_keys(facts, ordinal) {
            None => Self::Compares,
            Some(false) => Self::Differs,
            Some(true) => Self::Passed,
        }
    }
}

/// Whether a learner has the same keys as a quorum of the members. `None`: they were not asked, or compactions came in between.
fn has_same_keys(facts: &Facts<'_>, learner: Ordinal) -> Option<bool> {
    let (view, hashes) = (facts.view()?, &facts.observed.hashes);
    let own = hashes.get(&learner)?;
    let is_comparable = |hash: &&KeyHash| (hash.revision, hash.compacted) == (own.revision, own.compacted);
    let others = view.voters().filter_map(|(ordinal, _)| hashes.get(&ordinal)).filter(is_comparable);
    let others: Vec<&KeyHash> = others.collect();
    (others.len() >= quorum(view.voter_count())).then(|| others.iter().all(|other| other.hash == own.hash))
}

/// The learner's pod, if it is made from the template that is tried.
fn pod_of<'a>(facts: &Facts<'a>, canary: Canary<'_>) -> Option<&'a PodView> {
    let pod = facts.pod(canary.ordinal).filter(|pod| !pod.terminating)?;
    (pod.template_hash.as_deref() == Some(canary.template_hash)).then_some(pod)
}

/// True while the StatefulSet has to make the learner's pod. It makes all pods from one template, so that is no time for another
/// pod to be made.
pub fn is_to_be_made(facts: &Facts<'_>) -> bool {
    let Some(canary) = facts.canary.filter(|canary| pod_of(facts, *canary).is_none()) else { return false };
    let stays =
        |pod: &PodView| !pod.terminating && pod.template_hash.as_deref() != Some(canary.template_hash);
    (0..facts.target()).all(|ordinal| facts.pod(Ordinal(ordinal)).is_some_and(stays))
}

/// Deletes a pod without a vote that is made from the wrong template, once the StatefulSet makes the right one: the learner has the
/// template that is tried, and what is to become a voter has that of the others.
pub fn clear_place(facts: &Facts<'_>) -> Step {
    let (Some(canary), Some(view)) = (facts.canary, facts.view()) else { return Step::Rest };
    let is_tried = |hash: &Option<String>| hash.as_deref() == Some(canary.template_hash);
    let set = facts.observed.stateful_set.as_ref();
    let makes_tried = set.is_some_and(|set| is_tried(&set.template_hash));
    let is_wrong = |pod: &&PodView| {
        let tries = facts.is_canary(pod.ordinal);
        let is_right = is_tried(&pod.template_hash) == tries;
        !is_right && makes_tried == tries && !pod.terminating && !view.votes(pod.ordinal)
    };
    facts.pods().find(is_wrong).map_or(Step::Rest, restart)
}
