//! RecoverQuorum: shows what is left, waits until a person confirms it, and puts that on record. What follows is the
//! cluster's own plan ([`crate::recovery`]); this operation only watches it.

use std::fmt::Display;

use crds::Reason;
use crds::conditions::whole_seconds;
use crds::operation::{EtcdOperationStatus, MemberEvidence, OperationPhase, QuorumEvidence};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kvnode_contract::LogEnd;

use super::{ObservedOperation, OperationAction, Verdict, cluster_steps, is_at_rest, verdict};
use crate::facts::Facts;
use crate::hibernation::{self, Hibernation};
use crate::identity::{Recovery, RecoveryOutcome};
use crate::ids::Ordinal;
use crate::membership;
use crate::observed::ServingMember;
use crate::plan::Plan;
use crate::recovery::{self, Readable};
use crate::resources::digest;
use crate::validate::Mode;

pub(super) fn recover(
    observed: &ObservedOperation<'_>,
    facts: &Facts<'_>,
    plan: &Plan,
    status: &mut EtcdOperationStatus,
) -> Verdict {
    let uid = observed.operation.metadata.uid.clone().unwrap_or_default();
    if let Some(recovery) = recorded(observed) {
        return under_way(facts, plan, recovery);
    }
    if status.started_at.is_some() {
        let record = facts.names().identity();
        let message = format!(
            "ConfigMap {record} does not tell of it any more: another EtcdOperation of this type took its place, or the record \
             was lost"
        );
        return verdict(OperationPhase::Failed, Reason::Failed, message);
    }
    if let Some(verdict) = not_now(facts) {
        return verdict;
    }
    let readable = recovery::readable(facts);
    let Some(survivor) = survivor(observed, facts, &readable) else {
        return waits(match &observed.operation.spec.survivor {
            Some(name) => format!("{name} cannot be read; name another member in spec.survivor, or none"),
            None => "no member can be read that could go on; bring one back, or restore a backup into another EtcdCluster \
                     (spec.bootstrap.fromBackup)"
                .to_owned(),
        });
    };
    let evidence = evidence(observed, facts, &readable, survivor, &uid);
    let token = evidence.token.clone();
    status.evidence = Some(evidence);
    let name = facts.names().pod(survivor.0.0);
    match &observed.operation.spec.confirm {
        None => waits(format!(
            "{name} would go on alone, and what only others have would be lost; read status.evidence, make sure that members \
             which cannot be read serve no client any more, then set spec.confirm to {token}"
        )),
        Some(confirmed) if *confirmed != token => waits(format!(
            "status.evidence is another one than was confirmed; read it again, then set spec.confirm to {token}"
        )),
        Some(_) => begin(facts, survivor, uid, &name),
    }
}

/// What the record says of this operation, if it was confirmed. Its status may not tell that yet.
pub(super) fn recorded<'a>(observed: &ObservedOperation<'a>) -> Option<&'a Recovery> {
    let (cluster, _) = observed.cluster?;
    recovery::newest(cluster)
        .filter(|it| it.operation_uid.is_some() && it.operation_uid == observed.operation.metadata.uid)
}

fn waits(message: String) -> Verdict {
    verdict(OperationPhase::Pending, Reason::QuorumLost, message)
}

/// Why there is nothing to recover, or nothing is known.
fn not_now(facts: &Facts<'_>) -> Option<Verdict> {
    if facts.view().is_some() {
        let message = "the cluster has its quorum; nothing was changed";
        return Some(verdict(OperationPhase::Succeeded, Reason::QuorumAvailable, message));
    }
    let pending = |message: &str| Some(verdict(OperationPhase::Pending, Reason::ClusterNotReady, message));
    if facts.cluster.mode != Mode::Active || hibernation::state(facts) != Hibernation::Awake {
        return pending("waits until the cluster is neither paused nor asleep");
    }
    if !facts.cluster.spec.fenced_members.is_empty() {
        return pending(
            "waits until no member is fenced: a recovery would give it up, and quorum may come back with it; take it out of \
             spec.fencedMembers of the cluster",
        );
    }
    if facts.company().is_some() {
        return pending(
            "waits until the former members of the cluster that was joined have left; bring back the members that quorum lacks",
        );
    }
    if facts.unseen_quorum().is_some() {
        return pending(
            "the operator cannot reach members that Kubernetes takes for ready; see the cluster's conditions",
        );
    }
    match recovery::open(facts) {
        Some(other) if !recovery::is_stuck(facts, other) => {
            pending("a member is going on alone already; see the cluster's conditions")
        }
        _ => None,
    }
}

/// The member that was named, or the one with the newest log.
fn survivor<'a>(
    observed: &ObservedOperation<'_>,
    facts: &Facts<'_>,
    readable: &[Readable<'a>],
) -> Option<Readable<'a>> {
    match &observed.operation.spec.survivor {
        Some(name) => readable.iter().copied().find(|(ordinal, _)| facts.names().pod(ordinal.0) == *name),
        None => recovery::furthest(readable),
    }
}

fn evidence(
    observed: &ObservedOperation<'_>,
    facts: &Facts<'_>,
    readable: &[Readable<'_>],
    survivor: Readable<'_>,
    uid: &str,
) -> QuorumEvidence {
    let name = |ordinal: Ordinal| facts.names().pod(ordinal.0);
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let member = |(ordinal, member): &Readable<'_>| {
        let hash = observed.hashes.get(ordinal);
        let created_at = facts.volume(*ordinal).and_then(|volume| volume.created_at);
        MemberEvidence {
            name: name(*ordinal),
            id: member.member_id.to_string(),
            cluster_id: member.cluster_id.to_string(),
            term: signed(member.raft_term),
            committed_index: signed(member.raft_index),
            applied_index: signed(member.raft_applied_index),
            log_term: member.log.map(|log| signed(log.term)),
            log_index: member.log.map(|log| signed(log.index)),
            revision: member.revision,
            hash: hash.map(|hash| i64::from(hash.hash)),
            hash_revision: hash.map(|hash| hash.revision),
            compact_revision: hash.map(|hash| hash.compacted),
            volume_created_at: created_at.map(|at| Time(whole_seconds(at))),
        }
    };
    let ordinals = (0..membership::wanted_pods(facts)).map(Ordinal);
    let mut evidence = QuorumEvidence {
        members: readable.iter().map(member).collect(),
        unreadable: ordinals.filter(|o| readable.iter().all(|(other, _)| other != o)).map(name).collect(),
        survivor: name(survivor.0),
        lost: readable.iter().filter_map(|other| lost(observed, facts, survivor, *other)).collect(),
        token: String::new(),
    };
    evidence.token = digest(&(uid, &evidence));
    evidence
}

/// What another member has and the survivor lacks.
fn lost(
    observed: &ObservedOperation<'_>,
    facts: &Facts<'_>,
    (survivor, kept): Readable<'_>,
    (other, member): Readable<'_>,
) -> Option<String> {
    let (name, survivor_name) = (facts.names().pod(other.0), facts.names().pod(survivor.0));
    let (own, others) = (observed.hashes.get(&survivor), observed.hashes.get(&other));
    if let (Some(own), Some(others)) = (own, others)
        && (own.revision, own.compacted) == (others.revision, others.compacted)
        && own.hash != others.hash
    {
        return Some(format!("{name} has other data than {survivor_name} up to revision {}", own.revision));
    }
    match (kept.log, member.log) {
        // The survivor goes on with its whole log.
        (Some(own), Some(others)) => (others > own)
            .then(|| format!("{name} has {}", beyond(&survivor_name, (kept, own), (member, others)))),
        (None, _) | (_, None) => (member.revision > kept.revision).then(|| {
            let revisions = span(("revision", "revisions"), kept.revision + 1, member.revision);
            format!("{name} has {revisions}, which {survivor_name} lacks")
        }),
    }
}

/// The entries of a newer log that the survivor lacks, and the revisions that they made. A member tells only where its log ends,
/// so the text says where a bound is not exact.
fn beyond(
    survivor: &str,
    (kept, own): (&ServingMember, LogEnd),
    (member, others): (&ServingMember, LogEnd),
) -> String {
    let entries = |first: u64| span(("log entry", "log entries"), first, others.index);
    // Of two logs that end in one term, the shorter one is the beginning of the other. Otherwise only what is committed is known
    // to be in both.
    let shared = if own.term == others.term { own.index } else { kept.raft_index.min(own.index) };
    let mut text = match shared == own.index {
        true => format!("{}, which {survivor} lacks", entries(shared + 1)),
        false => format!("{}, of which {survivor} lacks some or all", entries(shared + 1)),
    };
    if member.raft_applied_index > shared && member.revision > kept.revision {
        let revisions = span(("revision", "revisions"), kept.revision + 1, member.revision);
        // What the survivor has yet to apply makes the first of these revisions again.
        let bound = if kept.raft_applied_index == own.index { "" } else { "at most " };
        text = format!("{text}; that loses {bound}{revisions}");
    }
    let applied = member.raft_applied_index.max(shared);
    if applied < others.index {
        let unapplied = entries(applied + 1);
        text = format!(
            "{text}; writes in {unapplied} have no revision there yet, and may have been acknowledged"
        );
    }
    text
}

fn span<N: Display + PartialEq + Copy>((one, several): (&str, &str), first: N, last: N) -> String {
    if first == last { format!("{one} {first}") } else { format!("{several} {first} to {last}") }
}

/// Puts on record what was confirmed. It has begun only once that is written.
fn begin(facts: &Facts<'_>, survivor: Readable<'_>, operation_uid: String, name: &str) -> Verdict {
    let action = recovery::begin(facts, survivor, Some(operation_uid));
    let action = action.map(|action| OperationAction::Change(Box::new(action)));
    let message = format!("{name} is to go on alone, as was confirmed");
    Verdict { action, ..verdict(OperationPhase::Pending, Reason::RecoveringQuorum, message) }
}

fn under_way(facts: &Facts<'_>, plan: &Plan, recovery: &Recovery) -> Verdict {
    let name = facts.names().pod(recovery.survivor.0);
    let steps = cluster_steps(plan);
    let running = |message: String| Verdict {
        steps,
        ..verdict(OperationPhase::Running, Reason::RecoveringQuorum, message)
    };
    match recovery.outcome {
        None if facts.lost_its_data(recovery.survivor) => {
            let message = format!("{name} has lost its data before it went on; see the cluster's conditions");
            verdict(OperationPhase::Failed, Reason::Failed, message)
        }
        None if facts.view().is_none() => {
            running(format!("{name} is to go on alone; see the cluster's conditions"))
        }
        Some(RecoveryOutcome::QuorumReturned) => {
            let message = "the quorum returned before it was given up";
            verdict(OperationPhase::Succeeded, Reason::QuorumAvailable, message)
        }
        Some(RecoveryOutcome::Alone) if is_at_rest(facts, plan) => {
            let message = format!(
                "the cluster went on with the data of {name} and is whole; volumes that were set aside are kept"
            );
            verdict(OperationPhase::Succeeded, Reason::Succeeded, message)
        }
        None | Some(RecoveryOutcome::Alone) => {
            running(format!("the cluster goes on with the data of {name}, and the others join it"))
        }
    }
}
