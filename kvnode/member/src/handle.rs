//! The handle: what the rest of the process may ask of a member.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Instant,
};

use kvnode_contract::Nonce;
use kvnode_mvcc::{ClusterId, MemberId, RaftIndex, Reader, Request, Response, Revision, Term};
use kvnode_raft::{Promise, Role};
use tokio::sync::watch;

use super::{
    MemberError, Tokio,
    applier::ApplyJob,
    inbox::{Call, Control, Full, Proposal, ProposalBody},
    limits,
    outside::{Colleagues, Runtime, Transport, within},
    reads::{Awaits, ReadWaiter},
    shared::{Leadership, SharedRef},
    stop::StopReason,
    waiters::ForgetOnDrop,
    watches::Watches,
};

/// A request that was applied.
#[derive(Debug, Clone, PartialEq)]
pub struct Applied {
    /// Index of its log entry.
    pub index: RaftIndex,
    /// Term of its log entry.
    pub term: Term,
    /// Revision of the keys right after it, which others may have left behind by now.
    pub revision: Revision,
    /// What it answers.
    pub response: Response,
}

/// A member at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberStatus {
    /// Known leader; 0 when there is none.
    pub leader: MemberId,
    /// Own part.
    pub role: Role,
    /// Current term.
    pub term: u64,
    /// Highest committed index.
    pub commit: u64,
    /// Highest applied index.
    pub applied: u64,
    /// Whether this member follows without voting.
    pub learner: bool,
    /// Requests that wait for their entry to be applied.
    pub pending: usize,
}

/// One member of a cluster. Clones share it.
#[derive(Clone)]
pub struct LocalMember<R = Tokio> {
    pub(super) shared: SharedRef,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) colleagues: Arc<dyn Colleagues>,
    pub(super) runtime: R,
}

impl<R: Runtime> LocalMember<R> {
    /// Puts a command through raft and answers what applying it gave. The header's ID is filled in here; the
    /// name and auth revision in it are the caller's to set.
    ///
    /// # Errors
    /// [`MemberError::Apply`] when the state machine refused; timeouts as etcd's `parseProposeCtxErr`, after which the
    /// request may still be applied; [`MemberError::TooManyRequests`] and [`MemberError::RequestTooLarge`] before anything
    /// happened.
    pub async fn propose(&self, request: impl Into<Request>) -> Result<Applied, MemberError> {
        self.propose_in(None, request.into()).await
    }

    /// As [`LocalMember::propose`], but only if this member leads in `term`, where one is given; else [`MemberError::NotLeader`].
    pub(super) async fn propose_in(
        &self,
        term: Option<u64>,
        mut request: Request,
    ) -> Result<Applied, MemberError> {
        let id = self.shared.ids.next();
        request.header.id = id;
        let entry = request.encode();
        if entry.len() > self.shared.settings.max_request_bytes {
            return Err(MemberError::RequestTooLarge);
        }
        self.submit(Proposal { id, body: ProposalBody::Request(entry), only_in_term: term }).await
    }

    pub(super) async fn propose_body(&self, id: u64, body: ProposalBody) -> Result<Applied, MemberError> {
        self.submit(Proposal { id, body, only_in_term: None }).await
    }

    async fn submit(&self, proposal: Proposal) -> Result<Applied, MemberError> {
        let shared = &self.shared;
        if shared.stopper.is_stopping() {
            return Err(MemberError::Stopped);
        }
        if shared.apply_gap() > limits::APPLY_GAP {
            return Err(MemberError::TooManyRequests);
        }
        let started = self.runtime.now();
        let id = proposal.id;
        let wait = shared.waiters.register(id);
        let _forget = ForgetOnDrop { waiters: &shared.waiters, id };
        self.gather(shared.inbox.propose(proposal)).await?;
        match within(&self.runtime, shared.settings.request_timeout, wait).await {
            Some(Ok(answer)) => answer,
            Some(Err(_)) => Err(MemberError::Stopped),
            None => {
                shared.metrics.server.proposals_failed.inc();
                if shared.waiters.is_proposed(id) {
                    Err(self.timeout_meaning(started))
                } else {
                    Err(MemberError::NotProposed)
                }
            }
        }
    }

    /// Lets the other requests that have reached this thread get into the inbox before the driver is woken. Woken for each, it would
    /// take the processor from this thread again and again, and the log would sync small groups.
    async fn gather(&self, posted: Result<Option<Call<'_>>, Full>) -> Result<(), MemberError> {
        if let Some(_call) = posted.map_err(|Full| MemberError::TooManyRequests)? {
            self.runtime.give_way().await;
        }
        Ok(())
    }

    /// What a timeout of a request begun at `started` most likely means (etcd: `parseProposeCtxErr`).
    fn timeout_meaning(&self, started: Instant) -> MemberError {
        let shared = &self.shared;
        if let Some(elected) = shared.leader().since
            && started < elected
            && started + 2 * shared.settings.election_timeout > elected
        {
            return MemberError::TimeoutLeaderFailed;
        }
        let leader = shared.leader().leader;
        let connected = |member| self.transport.active_since(member).is_some_and(|since| since <= started);
        let lost = if leader == shared.identity.member {
            !self.quorum_connected(connected)
        } else {
            leader.0 != 0 && !connected(leader)
        };
        if lost { MemberError::TimeoutConnectionLost } else { MemberError::Timeout }
    }

    /// Whether a quorum of voters, this member included, satisfies `connected`.
    pub(super) fn quorum_connected(&self, connected: impl Fn(MemberId) -> bool) -> bool {
        let voters: Vec<_> = self.reader().view().members().into_iter().filter(|m| !m.is_learner).collect();
        let own = self.shared.identity.member;
        let up = voters.iter().filter(|m| m.id == own || connected(m.id)).count();
        up > voters.len() / 2
    }

    /// Returns once this member's state includes everything that was committed anywhere when the call was made. A read of
    /// [`LocalMember::reader`] after it is linearizable. Reads that wait together share one round of messages. A member without
    /// others needs none.
    ///
    /// # Errors
    /// [`MemberError::LeaderChanged`] (ask again), [`MemberError::Timeout`], [`MemberError::Stopped`].
    pub async fn linearize(&self) -> Result<(), MemberError> {
        self.round(Awaits::State).await
    }

    /// Takes part in the next round of reads.
    pub(super) async fn round(&self, awaits: Awaits) -> Result<(), MemberError> {
        if self.shared.stopper.is_stopping() {
            return Err(MemberError::Stopped);
        }
        // The flag is taken back before another member can hear of anything.
        if self.shared.raft.alone.load(Ordering::Acquire) && self.shared.apply_gap() == 0 {
            return Ok(());
        }
        let (waiter, wait) = ReadWaiter::new(awaits);
        self.gather(self.shared.inbox.read(waiter)).await?;
        match within(&self.runtime, self.shared.settings.request_timeout, wait).await {
            Some(Ok(outcome)) => outcome,
            Some(Err(_)) => Err(MemberError::Stopped),
            None => {
                self.shared.metrics.server.slow_read_indexes.inc();
                Err(MemberError::Timeout)
            }
        }
    }

    /// Returns once this member has applied `index`.
    ///
    /// # Errors
    /// [`MemberError::TimeoutWaitApplied`], [`MemberError::Stopped`].
    pub async fn wait_applied(&self, index: RaftIndex) -> Result<(), MemberError> {
        let wait = self.shared.applied_waiters.wait(index.0);
        match within(&self.runtime, limits::WAIT_APPLIED, wait).await {
            Some(Ok(outcome)) => outcome,
            Some(Err(_)) => Err(MemberError::Stopped),
            None => Err(MemberError::TimeoutWaitApplied),
        }
    }

    /// The newest applied state, without asking another member.
    #[must_use]
    pub fn reader(&self) -> &Reader {
        &self.shared.reader
    }

    /// Watch streams.
    #[must_use]
    pub fn watches(&self) -> &Arc<Watches> {
        &self.shared.watches
    }

    /// This member's ID.
    #[must_use]
    pub fn member_id(&self) -> MemberId {
        self.shared.identity.member
    }

    /// The cluster's ID.
    #[must_use]
    pub fn cluster_id(&self) -> ClusterId {
        self.shared.identity.cluster
    }

    /// Raft's numbers, without waiting.
    #[must_use]
    pub fn status(&self) -> MemberStatus {
        let Leadership { leader, role, .. } = self.shared.leader();
        let numbers = &self.shared.raft;
        MemberStatus {
            leader,
            role,
            term: numbers.term.load(Ordering::Relaxed),
            commit: numbers.commit.load(Ordering::Relaxed),
            applied: numbers.applied.load(Ordering::Acquire),
            learner: numbers.learner.load(Ordering::Relaxed),
            pending: self.shared.waiters.len(),
        }
    }

    /// What each peer is known to have had on its disk, without waiting.
    #[must_use]
    pub fn promises(&self) -> BTreeMap<MemberId, Promise> {
        self.shared.raft.promises.lock().clone()
    }

    /// The process that this member hears as each peer, if that process says which one it is.
    #[must_use]
    pub fn hears(&self) -> BTreeMap<MemberId, Nonce> {
        let members = self.reader().view().members();
        members.iter().filter_map(|member| Some((member.id, self.transport.process(member.id)?))).collect()
    }

    /// Whether this member follows without voting; every call is checked for it.
    #[must_use]
    pub fn is_learner(&self) -> bool {
        self.shared.raft.learner.load(Ordering::Relaxed)
    }

    /// Current raft term, without waiting.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.shared.raft.term.load(Ordering::Relaxed)
    }

    /// Returns once this member has applied what it knows to be committed now.
    pub(super) async fn wait_committed(&self) -> Result<(), MemberError> {
        self.wait_applied(RaftIndex(self.shared.raft.commit.load(Ordering::Relaxed))).await
    }

    /// Who leads, and every change of it.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.leadership.subscribe()
    }

    /// A number that no other request, on any member, carries (etcd's `idutil`).
    #[must_use]
    pub fn next_id(&self) -> u64 {
        self.shared.ids.next()
    }

    /// Raft's own view of itself and, on the leader, of the others.
    ///
    /// # Errors
    /// [`MemberError::Stopped`].
    pub async fn raft_status(&self) -> Result<kvnode_raft::Status, MemberError> {
        let (answer, wait) = tokio::sync::oneshot::channel();
        self.shared.inbox.control(Control::Status(answer));
        wait.await.map_err(|_| MemberError::Stopped)
    }

    /// Writes a checkpoint now. The state itself is never fragmented, so this is all that etcd's defragmentation can mean
    /// here; it blocks no other call.
    ///
    /// # Errors
    /// [`MemberError::NotSaved`], [`MemberError::Stopped`].
    pub async fn defragment(&self) -> Result<(), MemberError> {
        let (done, wait) = tokio::sync::oneshot::channel();
        self.shared.apply.push(ApplyJob::Checkpoint(done));
        wait.await.map_err(|_| MemberError::Stopped)?
    }

    /// Hands leadership over, if this member has it and another can take it. First step of an orderly end: clients are
    /// still answered meanwhile.
    pub async fn resign(&self) {
        self.hand_over().await;
    }

    /// Ends the member: its parts finish what they have, everything durable is durable, and the database file holds all that
    /// was applied if it can be written in time ([`limits::LAST_CHECKPOINT`]). Callers that still wait get
    /// [`MemberError::Stopped`].
    pub async fn stop(&self) {
        self.shared.stop(StopReason::Asked);
        self.shared.stopper.ended().cancelled().await;
    }

    /// Resolves when the member ends, with the reason. A member that was not asked to must take the process with it.
    pub async fn stopped(&self) -> StopReason {
        self.shared.stopper.token().cancelled().await;
        self.shared.stopper.reason()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use crate::{
        inbox::Inbound,
        machine::{Arrivals as _, Wait},
        shared::testing,
    };

    #[test]
    fn no_call_waits_for_a_member_that_has_ended() {
        let member = testing::member(testing::shared());
        let mut early = Box::pin(member.defragment());
        assert_eq!((&mut early).now_or_never(), None);
        member.shared.stop(StopReason::Asked);
        let goes_on = member.shared.inbox.take(&mut Inbound::default(), Wait::Not);
        assert!(!goes_on, "the raft driver looks for the last time");
        member.shared.end();
        assert_eq!(early.now_or_never(), Some(Err(MemberError::Stopped)));
        assert_eq!(member.defragment().now_or_never(), Some(Err(MemberError::Stopped)));
        assert_eq!(member.raft_status().now_or_never(), Some(Err(MemberError::Stopped)));
        assert_eq!(member.wait_applied(RaftIndex(7)).now_or_never(), Some(Err(MemberError::Stopped)));
    }
}
