//! Whether members keep the pod template that they have for now, although another one is wanted.
//!
//! The StatefulSet makes every pod from its template, also one that takes the place of a pod whose node is drained. So a template
//! that no member has reaches the StatefulSet only when members may be restarted for it:
//!
//! ```text
//! awake -> a maintenance window is open -> a learner has tried it -> a backup was made -> the StatefulSet takes the template
//! ```
//! The trial and the backup are for another image alone. Read next: `rollout`, which restarts the members then.

use crds::Reason;
use jiff::Timestamp;

use crate::canary::{Canary, Trial};
use crate::facts::Facts;
use crate::hibernation;
use crate::ids::Ordinal;
use crate::limits;
use crate::observed::{ClusterView, ContainerState, Observed, PodTrouble, PodView};
use crate::precaution::{Unsaved, unsaved};
use crate::recovery;
use crate::resources::{MemberTemplate, member_template};
use crate::validate::planned;
use crate::waiting::{Risk, Waiting};

/// What has to come before the members get another template.
#[derive(Clone, Debug)]
pub enum Hold<'a> {
    /// They have to be awake, all of them.
    Hibernation,
    /// A maintenance window has to open.
    Window { until: Timestamp },
    /// A learner has to try it.
    Trial(Trial),
    /// A backup has to succeed.
    Backup(Unsaved<'a>),
}

impl Hold<'_> {
    /// What a person has to see to.
    pub fn obstacle(&self, facts: &Facts<'_>) -> Option<Waiting> {
        let Self::Trial(Trial::Differs) = self else { return None };
        let learner = facts.names().pod(facts.target());
        let message = format!(
            "{learner}, the learner with the image that is asked for, holds other data than the members, which keep their \
             image; put the former version or image back, and report it"
        );
        Some(Waiting::Human { reason: Reason::ImageDiffers, message })
    }
}

/// A template that the members do not get yet.
#[derive(Clone, Debug)]
pub struct Held<'a> {
    /// What it waits for.
    pub hold: Hold<'a>,
    /// The template.
    pub wanted: MemberTemplate,
    /// A learner has it, or is to have it.
    is_tried: bool,
}

impl Held<'_> {
    /// The learner on which the template is tried, if one is.
    pub fn canary(&self, facts: &Facts<'_>) -> Option<Canary<'_>> {
        let canary = Canary { ordinal: Ordinal(facts.target()), template_hash: self.wanted.hash() };
        // Without quorum no learner joins, and a member that is to leave does so first. Where one member goes on alone, the others
        // come back before anything is tried, and of a cluster that was joined the former members leave before.
        let is_free = |view: ClusterView<'_>| !view.votes(canary.ordinal);
        let is_settled = recovery::open(facts).is_none() && facts.company().is_none();
        let may_join = is_settled && facts.view().is_some_and(is_free);
        (self.is_tried && may_join).then_some(canary)
    }
}

/// What members are made from now, and what they are to be made from later.
pub fn template<'a>(facts: &Facts<'a>) -> (MemberTemplate, Option<Held<'a>>) {
    let remembered = facts.observed.remembered();
    let wanted = member_template(facts.cluster, remembered, facts.observed.update_ahead.as_deref());
    let Some(former) = wanted.former(facts.cluster, remembered) else {
        return (wanted, None);
    };
    match hold(facts, &former, &wanted) {
        Some((hold, is_tried)) => (former, Some(Held { hold, wanted, is_tried })),
        None => (wanted, None),
    }
}

/// True if members would get another template as soon as the hashes of their keys are known.
pub fn compares_keys(observed: &Observed) -> bool {
    if observed.cluster.spec.canary.is_none() {
        return false;
    }
    let cluster = planned(observed);
    let (_, held) = template(&Facts { cluster: &cluster, observed, canary: None });
    held.is_some_and(|held| matches!(held.hold, Hold::Trial(Trial::Compares)))
}

/// Why the members keep the template `former` for now, if they do, and whether a learner tries the other one meanwhile.
fn hold<'a>(facts: &Facts<'a>, former: &MemberTemplate, wanted: &MemberTemplate) -> Option<(Hold<'a>, bool)> {
    if hibernation::keeps_template(facts) {
        return Some((Hold::Hibernation, false));
    }
    // What a member has already is no news, as when an update is taken back.
    let view = facts.view();
    let votes =
        |ordinal: Ordinal| view.as_ref().is_none_or(|view| view.voters().any(|(voter, _)| voter == ordinal));
    if members_of(facts, wanted).any(|pod| votes(pod.ordinal)) {
        return None;
    }
    let is_at_fault = is_at_fault(facts, former);
    let (from, to) = (former.image(), wanted.image());
    let is_to_be_tried = from != to && !is_at_fault && facts.cluster.spec.canary.is_some();
    let trial = is_to_be_tried.then(|| Trial::of(facts, wanted));
    if let Some(until) = facts.maintenance().closed_until().filter(|_| !is_at_fault) {
        // What has begun in one window goes on until the next one: the longer, the better.
        return Some((Hold::Window { until }, trial.is_some_and(|trial| trial != Trial::Ahead)));
    }
    if let Some(trial @ (Trial::Ahead | Trial::UnderWay)) = trial {
        return Some((Hold::Trial(trial), true));
    }
    // Without quorum, or before one of our members votes, there is nothing to make a backup of.
    let serves = view.is_some_and(|view| view.voters().next().is_some());
    if from == to || (is_at_fault && !serves) {
        return None;
    }
    // A backup of another day is too old.
    let day = facts.observed.now.as_second() / limits::DAY_SECONDS;
    let wish = (&facts.cluster.uid, facts.cluster.generation, &from, &to, day);
    if let Some(unsaved) = unsaved(facts, Risk::Image, &wish) {
        return Some((Hold::Backup(unsaved), trial.is_some()));
    }
    trial.filter(|trial| *trial != Trial::Passed).map(|trial| (Hold::Trial(trial), true))
}

/// The pods that are made from a template, without that of a learner which only tries it.
fn members_of<'a>(facts: &Facts<'a>, template: &MemberTemplate) -> impl Iterator<Item = &'a PodView> {
    let target = facts.target();
    let is_of_it = move |pod: &&PodView| pod.template_hash.as_deref() == Some(template.hash());
    facts.pods().filter(move |pod| pod.ordinal.0 < target).filter(is_of_it)
}

/// True if a template may be what keeps members from working: none of its pods works, and one of them fails, or has not been
/// ready for long. That is mended at any time. A pod that is only on its way, as when its node was drained, is no sign of it.
fn is_at_fault(facts: &Facts<'_>, template: &MemberTemplate) -> bool {
    let works = |pod: &PodView| {
        let serving = facts.serving(pod.ordinal);
        pod.container == ContainerState::Ready || serving.is_some_and(|member| member.leader.is_some())
    };
    let is_stuck = |pod: &PodView| {
        let fails = matches!(pod.trouble, Some(PodTrouble::ImagePull { .. } | PodTrouble::Failing { .. }));
        // What a process says at its end is about its volume.
        let fails = fails && pod.exit.is_none();
        fails || facts.seconds_since(pod.unready_since) >= limits::STEP_DEADLINE_SECONDS
    };
    !members_of(facts, template).any(works) && members_of(facts, template).any(is_stuck)
}
