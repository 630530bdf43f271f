//! What is done when the data has reached its quota: members refuse writes until there is room and their alarm is ended.
//!
//! ```text
//! alarm NOSPACE -> the oldest revisions are compacted -> their space is free -> there is room -> the alarm is ended
//!                                  ^                                               |
//!                                  +------- too little, and more may go -----------+
//! ```
//! No key is deleted, and no more history is given up than it takes, nor than the spec allows. None of this disturbs a member,
//! so it waits for no other change.

use kvnode_contract::History;

use crate::action::Action;
use crate::facts::{Facts, Step};
use crate::ids::MemberId;
use crate::limits;
use crate::observed::{ReadAnswer, ServingMember};
use crate::reading::Reading;
use crate::waiting::Waiting;

/// The next step to a cluster that accepts writes.
pub fn step(facts: &Facts<'_>) -> Step {
    let (Some(member), Some((_, leader))) = (alarmed(facts), facts.leader()) else { return Step::Rest };
    if is_held_up(facts) {
        return Step::Rest;
    }
    if leader.history.is_some_and(|history| !history.reclaimed) {
        return Step::Wait(Waiting::Compaction);
    }
    if is_tight(leader)
        && let Some(revision) = compactable(facts, leader)
    {
        return Step::Act(Action::Compact { revision });
    }
    match (has_room(facts, leader), facts.all_serving().all(|(_, member)| has_room(facts, member))) {
        (true, true) => Step::Act(Action::DisarmNoSpace { member }),
        // Each member forgets at its own pace, and one that is still to be restarted has the former quota.
        (true, false) => Step::Wait(Waiting::Compaction),
        (false, _) => Step::Rest,
    }
}

/// What becomes of a quota that is full, and what is left for a human.
pub fn trouble(facts: &Facts<'_>) -> Option<String> {
    alarmed(facts)?;
    let outlook = match (step(facts), facts.leader()) {
        (Step::Act(_) | Step::Wait(_), _) => "the operator makes room and ends the alarm",
        (Step::Rest, leader) if leader.is_none() || is_held_up(facts) => {
            "the operator makes room once the members let it"
        }
        (Step::Rest, Some((_, leader))) if keeps_history(facts, leader) => {
            "the history that spec.storage.compactWhenFull keeps takes room; allow more of it to go, delete keys, or raise \
             spec.options.quotaBackendBytes, and the alarm ends by itself"
        }
        (Step::Rest, _) => {
            "the operator finds no history that could go; delete keys or raise spec.options.quotaBackendBytes, and the alarm \
             ends by itself"
        }
    };
    Some(format!("the data has reached its quota, and members refuse writes; {outlook}"))
}

/// The first member for which the alarm stands.
fn alarmed(facts: &Facts<'_>) -> Option<MemberId> {
    facts.observed.no_space.fresh()?.first().copied()
}

/// True while members refuse what would help: to an operator without rights, and to all as long as their data differs.
fn is_held_up(facts: &Facts<'_>) -> bool {
    let denied = facts.observed.linearizable_read == Reading::Fresh(ReadAnswer::Denied);
    denied || !facts.observed.corrupt.is_empty()
}

/// The revision to compact at next. Each step gives up half of what may go, so that little more is lost than has to be: 24 steps
/// are enough for sixteen million revisions.
fn compactable(facts: &Facts<'_>, leader: &ServingMember) -> Option<i64> {
    let policy = facts.cluster.spec.storage.compact_when_full.clone().unwrap_or_default();
    let newest = leader.revision - policy.keep_revisions.unwrap_or(0);
    let left = newest - oldest(leader.history?);
    (policy.enabled != Some(false) && left > 0).then(|| newest - left / 2)
}

/// True if the spec alone keeps former revisions.
fn keeps_history(facts: &Facts<'_>, leader: &ServingMember) -> bool {
    let has_history = leader.history.is_some_and(|history| leader.revision > oldest(history));
    has_history && compactable(facts, leader).is_none()
}

fn oldest(history: History) -> i64 {
    history.compacted.max(0)
}

/// True while the data fills so much of the quota that history has to go.
fn is_tight(member: &ServingMember) -> bool {
    let enough = |quota: u64| quota / 100 * limits::QUOTA_ENOUGH_PERCENT;
    member.quota_bytes.is_some_and(|quota| member.size_bytes > enough(quota))
}

/// True if a member would not refuse the next writes again.
fn has_room(facts: &Facts<'_>, member: &ServingMember) -> bool {
    let options = facts.cluster.spec.options.as_ref();
    let request = options.and_then(|options| u64::try_from(options.max_request_bytes?).ok());
    let request = request.unwrap_or(limits::REQUEST_BYTES);
    let needed = |quota: u64| request.max(quota / 100 * limits::QUOTA_ROOM_PERCENT);
    member.quota_bytes.is_none_or(|quota| member.size_bytes.saturating_add(needed(quota)) < quota)
}
