//! What the parts of a member share with each other and with the calls of clients.
//!
//! Parts read it. Only [`super::LocalMember::perform`], and calls that bring work, change it.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Instant,
};

use bytes::Bytes;
use kvnode_metrics::Metrics;
use kvnode_mvcc::{ClusterId, MemberId, Reader, View};
use kvnode_raft::{Promise, Role};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    MemberError, PartName, Settings, TokenStore,
    applier::ApplyJob,
    hashes::Hashes,
    id_gen::IdGenerator,
    inbox::{Inbox, Proposal, ProposalBody},
    leases::LeaderLeases,
    log_writer::{LogJob, LogWatch},
    machine::{Arrivals as _, Wait},
    queue::Queue,
    reads::AppliedWaiters,
    stop::{StopReason, Stopper},
    waiters::Waiters,
    watches::Watches,
};

/// Who this member is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The member.
    pub member: MemberId,
    /// Its name, `--name`.
    pub name: String,
}

/// Who leads, as this member knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Leadership {
    /// The leader; 0 when there is none.
    pub leader: MemberId,
    /// The term of that.
    pub term: u64,
    /// This member's part.
    pub role: Role,
    /// When the newest leader became known.
    pub since: Option<Instant>,
}

/// Shared by all parts of one member.
pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) settings: Settings,
    pub(crate) inbox: Inbox,
    pub(crate) log: Queue<LogJob>,
    pub(crate) apply: Queue<ApplyJob>,
    pub(crate) waiters: Waiters,
    pub(crate) applied_waiters: AppliedWaiters,
    pub(crate) reader: Reader,
    pub(crate) leases: LeaderLeases,
    pub(crate) watches: Arc<Watches>,
    pub(crate) tokens: Arc<dyn TokenStore>,
    pub(crate) hashes: Hashes,
    pub(crate) ids: IdGenerator,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) stopper: Stopper,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) raft: RaftNumbers,
    /// Whether the files on disk follow a cluster's version that went down. Set by [`super::downgrade`], and taken back when
    /// the version changes.
    pub(crate) ready_to_downgrade: AtomicBool,
}

/// Raft's numbers, readable at any time.
#[derive(Default)]
pub(crate) struct RaftNumbers {
    pub(crate) term: AtomicU64,
    pub(crate) commit: AtomicU64,
    pub(crate) applied: AtomicU64,
    /// Whether this member leads and there is no other one.
    pub(crate) alone: AtomicBool,
    /// Whether this member follows without voting.
    pub(crate) learner: AtomicBool,
    /// Snapshots on their way to other members.
    pub(crate) snapshots_in_flight: AtomicUsize,
    /// Whether the log gets on, as it says itself.
    pub(crate) log: LogWatch,
    /// What each peer is known to have had on its disk, as of the last tick.
    pub(crate) promises: Mutex<BTreeMap<MemberId, Promise>>,
}

impl Shared {
    /// Begins the end of the member, for this reason if there is none yet. Raft ends first, and the other parts follow.
    pub(crate) fn stop(&self, reason: StopReason) {
        self.stopper.stop(reason);
        self.inbox.close();
    }

    /// Tells a part that no more work will come. Parts end in the order of [`PartName::ALL`], in which work goes from one to
    /// the next.
    pub(crate) fn close(&self, part: PartName) {
        match part {
            PartName::Raft => self.inbox.close(),
            PartName::Log => self.log.close(),
            PartName::Apply => self.apply.push(ApplyJob::End),
            PartName::Hash => self.hashes.jobs.close(),
            // The applier waits for it.
            PartName::Checkpoint => {}
        }
    }

    /// Every part has done its last work: nothing will be answered any more, and no caller waits for it.
    pub(crate) fn end(&self) {
        self.waiters.end();
        self.applied_waiters.end();
        // If the applier did not end in order, callers are left in its queue.
        self.apply.close();
        self.apply.take(&mut VecDeque::new(), Wait::Not);
        self.stopper.ended().cancel();
    }

    /// Hands a request to raft under `id`.
    pub(crate) fn propose_encoded(&self, id: u64, data: Bytes) -> Result<(), MemberError> {
        self.inbox
            .propose(Proposal { id, body: ProposalBody::Request(data), only_in_term: None })
            .map(drop)
            .map_err(|_| MemberError::TooManyRequests)
    }

    /// Entries that are committed and not applied.
    pub(crate) fn apply_gap(&self) -> u64 {
        let commit = self.raft.commit.load(Ordering::Relaxed);
        commit.saturating_sub(self.raft.applied.load(Ordering::Acquire))
    }

    /// Raft's term and commit index moved.
    pub(crate) fn note_progress(&self, term: u64, commit: u64) {
        self.raft.term.store(term, Ordering::Relaxed);
        self.raft.commit.store(commit, Ordering::Relaxed);
        self.metrics.server.proposals_committed.set(i64::try_from(commit).unwrap_or(i64::MAX));
    }

    /// Readers see everything up to `index`.
    pub(crate) fn note_applied(&self, index: u64) {
        self.raft.applied.store(index, Ordering::Release);
        self.metrics.server.proposals_applied.set(i64::try_from(index).unwrap_or(i64::MAX));
        self.applied_waiters.applied(index);
    }

    /// Answers the callers whose requests a lost leader took with it.
    pub(crate) fn fail_before(&self, term: u64) {
        let failed = self.waiters.fail_before(term, &MemberError::TimeoutLeaderFailed);
        self.metrics.server.proposals_failed.inc_by(failed as u64);
    }

    /// Notes what a changed membership says about this member.
    pub(crate) fn note_membership(&self, view: &View) {
        let learner = view.member(self.identity.member).is_some_and(|m| m.is_learner);
        self.raft.learner.store(learner, Ordering::Relaxed);
    }

    /// Who leads.
    pub(crate) fn leader(&self) -> Leadership {
        *self.leadership.borrow()
    }
}

/// Shorthand for the parts.
pub(crate) type SharedRef = Arc<Shared>;

#[cfg(test)]
pub(crate) mod testing;
