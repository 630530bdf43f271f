//! Leadership leaves a node that is about to be drained, before the leader's pod is told to end.
//!
//! Never: moves it to a node that is no better. So it rests where all nodes are alike.

use crate::action::Action;
use crate::facts::{Facts, Step};
use crate::ids::Ordinal;
use crate::observed::{ClusterView, Member};

/// Moves leadership to the best node that has a voter who is well and stays; the lowest ordinal of those.
pub fn step(facts: &Facts<'_>, view: &ClusterView<'_>) -> Step {
    let Some((leader, serving)) = facts.leader() else { return Step::Rest };
    let is_better = |(ordinal, _): &(Ordinal, &Member)| facts.node(*ordinal) < facts.node(leader);
    let can_lead = |(ordinal, member): &(Ordinal, &Member)| {
        ordinal.0 < facts.target()
            && !facts.observed.corrupt.contains(&member.id)
            && facts.wait_for_voter(*ordinal, member).is_none()
    };
    let heir = view.voters().filter(is_better).filter(can_lead).min_by_key(|(o, _)| (facts.node(*o), *o));
    heir.map_or(Step::Rest, |(ordinal, member)| {
        let from = facts.member_ref(leader, serving.member_id);
        Step::Act(Action::MoveLeader { from, to: facts.member_ref(ordinal, member.id) })
    })
}
