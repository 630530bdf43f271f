//! What is left of a cluster that lost its quorum, as a person reads it before members are given up.

use crds::operation::{MemberEvidence, QuorumEvidence};

use super::table::{BAD, Cell, columns, paint, plain, titles};

/// What each member has, which one would go on, and what would be lost.
pub fn text(evidence: &QuorumEvidence) -> String {
    let head = titles(&["MEMBER", "CLUSTER", "TERM", "LOG", "COMMITTED", "APPLIED", "REVISION", "HASH"]);
    let line = |member: &MemberEvidence| {
        vec![
            Cell::new(member.name.clone()),
            Cell::new(member.cluster_id.clone()),
            Cell::new(member.term.to_string()),
            Cell::maybe(member.log_index),
            Cell::new(member.committed_index.to_string()),
            Cell::new(member.applied_index.to_string()),
            Cell::new(member.revision.to_string()),
            Cell::maybe(member.hash),
        ]
    };
    let mut text = columns([head].into_iter().chain(evidence.members.iter().map(line)));
    text.push_str(&format!("\n{} would go on alone.\n", plain(&evidence.survivor)));
    let unreadable =
        evidence.unreadable.iter().map(|name| format!("what only {name} has, which cannot be read"));
    for lost in evidence.lost.iter().cloned().chain(unreadable) {
        text.push_str(&format!("{} {}\n", paint("Lost:", BAD), plain(&lost)));
    }
    if !evidence.unreadable.is_empty() {
        text.push_str("Make sure that members which cannot be read serve no client any more.\n");
    }
    text
}
