//! The way back to the version of etcd before that of the members, which cannot read their data at first.
//!
//! ```text
//! spec.version names it -> a downgrade begins -> each member writes its data so that it can be read -> the members get the image
//! of that version, if there is one -> the downgrade ends
//! ```
//! Which image members have is decided in `version`. A downgrade that `spec.version` does not ask for ends, so that it can be taken
//! back. With `spec.image` it is left to etcdctl, as it is while members of a cluster that was joined are there.

use crate::action::Action;
use crate::facts::{Facts, Step};
use crate::version::{Kept, Version};
use crate::waiting::Waiting;

/// The next step of a cluster in which all members are well.
pub fn step(facts: &Facts<'_>) -> Step {
    if facts.cluster.version.is_none() || facts.company().is_some() {
        return Step::Rest;
    }
    let members: Vec<_> = facts.all_serving().collect();
    let is_under_way = members.iter().any(|(_, member)| member.downgrade.is_some());
    // Until all are of the version that was asked for, it is what lets them go there.
    let asked = facts.cluster.version.filter(|_| facts.cluster.spec.version.is_some());
    let wanted = asked.or_else(|| Version::read(&members.first()?.1.version));
    let are_there = members.iter().all(|(_, member)| Version::read(&member.version) == wanted);
    match facts.cluster.kept {
        Some(Kept::Downgrade(version)) if is_under_way => {
            let unread = members.iter().find(|(_, member)| member.storage != Some(version));
            let member = unread.map(|(ordinal, _)| facts.names().pod(ordinal.0));
            member.map_or(Step::Rest, |member| Step::Wait(Waiting::Downgrade { member, version }))
        }
        Some(Kept::Downgrade(version)) => Step::Act(Action::Downgrade { to: Some(version) }),
        None | Some(Kept::Refused(_)) if is_under_way && are_there => {
            Step::Act(Action::Downgrade { to: None })
        }
        None | Some(Kept::Refused(_)) => Step::Rest,
    }
}
