//! What the parts of a member want done, and the one place where it is done.

use std::{collections::BTreeMap, sync::atomic::Ordering};

use bytes::Bytes;
use kvnode_mvcc::{Batch, KeyHash, LeaseChange, MemberId, View, auth::AuthChange};
use kvnode_proto::raftpb;
use kvnode_raft::{Promise, Status};
use tokio::sync::oneshot;

use super::{
    LocalMember, MemberError, Runtime,
    applier::ApplyJob,
    checkpoint::{CheckpointJob, CheckpointWaiter},
    hashes::HashJob,
    inbox::{AppliedChange, Control, Proposal},
    log_writer::LogJob,
    reads::ReadWaiter,
    shared::Leadership,
    stop::StopReason,
    waiters::Answer,
};

/// One thing that a part of the member wants done. All others can see what is different afterwards, and nothing before.
pub(crate) enum Effect {
    /// Raft's term and commit index moved, or another member came or went.
    Progress {
        term: u64,
        commit: u64,
        alone: bool,
    },
    /// Another member leads, or this one has another role.
    Leadership(Leadership),
    /// This member led in this term, and does so no more.
    Demoted {
        term: u64,
    },
    /// Raft ticked.
    Ticked,
    /// What is known of peers' disks.
    Promises(BTreeMap<MemberId, Promise>),
    /// Messages, each to its `to`.
    Send(Vec<raftpb::Message>),
    /// Requests that were handed to raft in this term.
    Proposed {
        term: u64,
        batch: Vec<Proposal>,
    },
    /// Requests that were proposed before this term and did not survive the change of leader.
    Lost {
        before: u64,
    },
    /// Reads that may use any state that includes this index, or why there is none.
    Reads {
        outcome: Result<u64, MemberError>,
        reads: Vec<ReadWaiter>,
    },
    /// An answer to [`Control::Status`].
    Status(oneshot::Sender<Status>, Box<Status>),
    /// Work for the log.
    Log(LogJob),
    /// Everything up to this Ready is durable, the snapshot in it included.
    Persisted {
        number: u64,
        snapshot: Option<raftpb::SnapshotMetadata>,
    },
    /// Work for the applier.
    Apply(ApplyJob),
    /// A membership change that raft must know before it is told that its entry is applied.
    Change(AppliedChange),
    /// The members are those of this state.
    Members(View),
    /// Applied entries changed leases.
    Leases(Vec<LeaseChange>),
    /// Applied entries changed tokens.
    Tokens(Vec<AuthChange>),
    /// Applied entries changed keys, or compacted them.
    Keys(Batch),
    /// Another state took the place of everything: leases, tokens and watchers go on from it, one after the other.
    ReplacedLeases(View),
    ReplacedTokens(View),
    ReplacedKeys(View),
    /// The first entry of this member's term as leader is applied: it decides about leases from now on.
    Promoted {
        term: u64,
    },
    /// Readers see everything up to this index.
    Applied {
        index: u64,
    },
    /// Answers to the callers that wait here.
    Answers(Vec<(u64, Answer)>),
    /// Raft may forget what is applied; see [`super::inbox::Inbox::applied`].
    Report {
        applied: u64,
        led_from: u64,
    },
    /// The log in memory may be cut here.
    Compact(u64),
    /// A request of the member itself.
    Propose {
        id: u64,
        request: Bytes,
    },
    /// Work for the part that hashes, and what came of it.
    Hash(HashJob),
    Hashed(KeyHash),
    /// The files on disk do not follow the cluster's version yet.
    OutdatedFiles,
    /// A checkpoint is to be written.
    Checkpoint(CheckpointJob),
    /// These callers waited for a checkpoint.
    Checkpointed {
        outcome: Result<(), MemberError>,
        callers: Vec<CheckpointWaiter>,
    },
    /// The member ends.
    Stop(StopReason),
    /// The applier has done its last work.
    Finished,
}

impl<R: Runtime> LocalMember<R> {
    /// Does what a part wants done. The one thing that takes long is given back: it must not hold up the part.
    #[must_use]
    pub(crate) fn perform(&self, effect: Effect) -> Option<CheckpointJob> {
        let shared = &*self.shared;
        match effect {
            Effect::Progress { term, commit, alone } => {
                shared.note_progress(term, commit);
                shared.raft.alone.store(alone, Ordering::Release);
            }
            Effect::Leadership(now) => {
                shared.leadership.send_replace(now);
            }
            Effect::Demoted { term } => shared.leases.demote(term),
            Effect::Ticked => shared.log.look(),
            Effect::Promises(known) => *shared.raft.promises.lock() = known,
            Effect::Send(messages) => self.transport.send(messages),
            Effect::Proposed { term, batch } => shared.waiters.proposed(&batch, term),
            Effect::Lost { before } => shared.fail_before(before),
            Effect::Reads { outcome, reads } => shared.applied_waiters.confirmed(outcome, reads),
            // The caller may be gone.
            Effect::Status(answer, status) => drop(answer.send(*status)),
            Effect::Log(job) if job.can_wait() => shared.log.push_for_later(job),
            Effect::Log(job) => shared.log.push(job),
            Effect::Persisted { number, snapshot } => shared.inbox.persisted(number, snapshot),
            Effect::Apply(job) => shared.apply.push(job),
            Effect::Change(change) => shared.inbox.change(change),
            Effect::Members(view) => {
                self.transport.members_changed(&view.members(), &view.removed_members());
                shared.note_membership(&view);
            }
            Effect::Leases(changes) => shared.leases.observe(&changes, self.runtime.now()),
            Effect::Tokens(changes) => shared.tokens.observe(&changes),
            Effect::Keys(batch) => shared.watches.publish(&batch),
            Effect::ReplacedLeases(view) => shared.leases.replace(view.leases()),
            Effect::ReplacedTokens(view) => shared.tokens.reset(&view),
            Effect::ReplacedKeys(view) => shared.watches.reset(view),
            Effect::Promoted { term } => {
                shared.leases.promote(term, self.runtime.now(), shared.settings.election_timeout);
            }
            Effect::Applied { index } => shared.note_applied(index),
            Effect::Answers(answers) => shared.waiters.answer_all(answers),
            Effect::Report { applied, led_from } => shared.inbox.applied(applied, led_from),
            Effect::Compact(index) => shared.inbox.control(Control::Compact(index)),
            // If there is no room now, the next request that does not fit tries again.
            Effect::Propose { id, request } => drop(shared.propose_encoded(id, request)),
            Effect::Hash(job) => shared.hashes.jobs.push(job),
            Effect::Hashed(hash) => shared.hashes.remember(hash),
            Effect::OutdatedFiles => shared.ready_to_downgrade.store(false, Ordering::Relaxed),
            Effect::Checkpoint(job) => return Some(job),
            Effect::Checkpointed { outcome, callers } => {
                for done in callers {
                    let _ = done.send(outcome.clone());
                }
            }
            Effect::Stop(reason) => shared.stop(reason),
            Effect::Finished => shared.apply.close(),
        }
        None
    }
}
