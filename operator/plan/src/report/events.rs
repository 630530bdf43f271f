//! Events on transitions between the status that was there and the new one.

use crds::Reason;
use crds::cluster::EtcdClusterStatus;
use crds::conditions::{ConditionType, find};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{Note, NoteKind, Related};

/// What is told of another leader, also by the action that moved leadership: the same words about an object are one event.
pub(crate) fn leads(new: &str, old: &str) -> Note {
    Note {
        kind: NoteKind::Normal,
        reason: Reason::LeaderChanged,
        action: "Elect",
        message: format!("{new} leads instead of {old}"),
        related: Related::pod(new),
    }
}

/// The changes that a user wants to hear of. A first status is not a change.
pub(super) fn transitions(before: &EtcdClusterStatus, after: &EtcdClusterStatus) -> Vec<Note> {
    if before.conditions.is_empty() {
        return Vec::new();
    }
    let mut notes = Vec::new();
    for type_ in ConditionType::ALL {
        let (was, is) = (find(&before.conditions, type_), find(&after.conditions, type_));
        if let (Some(was), Some(is)) = (was, is)
            && was.status != is.status
            && let Some(note) = flipped(type_, was, is)
        {
            // Lost quorum shows in two conditions. The later one names the members.
            notes.retain(|other: &Note| other.kind == NoteKind::Normal || other.reason != note.reason);
            notes.push(note);
        }
    }
    if let (None, Some(refused)) = (refused_fence(before), refused_fence(after)) {
        let (reason, message) = (Reason::FenceRefused, refused.message.clone());
        notes.push(Note { kind: NoteKind::Warning, reason, action: "Fence", message, related: None });
    }
    if let (Some(old), Some(new)) = (&before.leader, &after.leader)
        && old != new
    {
        notes.push(leads(new, old));
    }
    notes
}

fn refused_fence(status: &EtcdClusterStatus) -> Option<&Condition> {
    find(&status.conditions, ConditionType::Fenced).filter(|c| c.reason == Reason::FenceRefused.as_str())
}

fn flipped(type_: ConditionType, was: &Condition, is: &Condition) -> Option<Note> {
    let reason = Reason::ALL.iter().copied().find(|r| r.as_str() == is.reason)?;
    let (kind, action) = match (type_, is.status.as_str()) {
        (ConditionType::Ready, "True") => (NoteKind::Normal, "BecomeReady"),
        (ConditionType::Available, "True") => (NoteKind::Normal, "GainQuorum"),
        // As asked: the action is told.
        (ConditionType::Available, "False")
            if matches!(
                reason,
                Reason::Hibernating | Reason::Hibernated | Reason::Waking | Reason::Adopting
            ) =>
        {
            return None;
        }
        (ConditionType::Available, "False") => (NoteKind::Warning, "LoseQuorum"),
        (ConditionType::Degraded, "True") => (NoteKind::Warning, "Degrade"),
        (ConditionType::TLSReady, "False") => (NoteKind::Warning, "CheckCertificates"),
        (ConditionType::BackupHealthy, "False") => (NoteKind::Warning, "CheckBackups"),
        (ConditionType::BackupHealthy, "True") if was.status == "False" => (NoteKind::Normal, "CheckBackups"),
        (ConditionType::SpaceLow, "True") => (NoteKind::Warning, "RunLow"),
        (ConditionType::SpaceLow, "False") if was.status == "True" => (NoteKind::Normal, "GainRoom"),
        (ConditionType::Fenced, "True") => (NoteKind::Normal, "Fence"),
        (ConditionType::UpdateAvailable, "True") => (NoteKind::Normal, "WaitToUpdate"),
        _ => return None,
    };
    Some(Note { kind, reason, action, message: is.message.clone(), related: None })
}

#[cfg(test)]
mod tests {
    use crds::conditions::{ConditionStatus, NewCondition, set_condition};
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn lost_quorum_is_told_once() {
        let told = |available, degraded, reason: Reason| {
            let mut status = EtcdClusterStatus::default();
            for (type_, is) in [(ConditionType::Available, available), (ConditionType::Degraded, degraded)] {
                let message = type_.as_str().to_owned();
                let condition = NewCondition { type_, status: is, reason, message };
                set_condition(&mut status.conditions, condition, None, Timestamp::UNIX_EPOCH);
            }
            status
        };
        let before = told(ConditionStatus::True, ConditionStatus::False, Reason::Healthy);
        let after = told(ConditionStatus::False, ConditionStatus::True, Reason::QuorumLost);
        let notes = transitions(&before, &after);
        assert_eq!(notes.iter().map(|note| note.message.as_str()).collect::<Vec<_>>(), ["Degraded"]);
    }
}
