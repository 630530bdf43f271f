//! Leases: which member lets them run out, and how clients renew them through any member.
//!
//! Only a leader decides, and only after it applied everything from before its term. Before it revokes anything it makes
//! sure once more that it still leads: a process that was paused must not revoke what another leader kept alive.
//!
//! A renewal is safe without a round of messages for a while after one. The next leader is elected after that round began, and it
//! gives every lease an election timeout more than its time. (etcd trusts a leader that has ticked lately, and a leader that
//! comes back from a pause then promises time that the next one does not give.) This holds if the next leader is a kvnode with at
//! least half the election timeout, and if the monotonic clock runs on during the pause.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt as _;
use kvnode_mvcc::{
    Command, Lease, LeaseChange, LeaseId, Request,
    lease::clock::{LeaseCheckpointing, LeaseClock, RenewError},
};
use kvnode_proto::etcdserverpb::{
    LeaseCheckpoint, LeaseCheckpointRequest, LeaseRevokeRequest, RequestHeader,
};
use kvnode_raft::Role;
use parking_lot::Mutex;
use tokio::sync::RwLock;
use tracing::{debug, warn};

use super::{LocalMember, MemberError, Runtime, limits, reads::Awaits};

/// How often the leader looks for leases that ran out (etcd's `defaultLeaseRevokeRate` loop).
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);

/// Leases revoked in one look: a thousand a second.
const EXPIRED_AT_ONCE: usize = 500;

/// Revocations under way at a time (etcd's `maxPendingRevokes`).
const REVOCATIONS: usize = 16;

/// Checkpoints of leases in one request (etcd's `maxLeaseCheckpointBatchSize`).
const CHECKPOINTS_AT_ONCE: usize = 1000;

/// How often a renewal looks again whether an expired lease is revoked.
const EXPIRED_LOOK: Duration = Duration::from_millis(50);

/// How long a lease lives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseTtl {
    /// Seconds left.
    pub ttl_seconds: i64,
    /// Seconds granted.
    pub granted_seconds: i64,
    /// Keys that hang on it.
    pub keys: Vec<Bytes>,
}

/// The lease clock, and the time that it counts in.
pub(crate) struct LeaderLeases {
    inner: Mutex<Inner>,
    epoch: Instant,
    checkpointing: LeaseCheckpointing,
    /// Held alone while remaining times are written down, and together by renewals that take them back. So both reach the log in
    /// the order in which they were decided.
    writing: RwLock<()>,
}

struct Inner {
    clock: LeaseClock,
    /// The newest term in which this member led and does so no more. The applier reaches the first entry of a term in its own
    /// time: leadership may be over by then.
    over: u64,
    /// When the newest round began in which a quorum confirmed this member as its leader.
    confirmed: Option<Instant>,
}

impl LeaderLeases {
    /// The time counts from `epoch`.
    pub(crate) fn new(leases: Vec<Lease>, checkpointing: LeaseCheckpointing, epoch: Instant) -> Self {
        let inner = Inner { clock: LeaseClock::new(leases, checkpointing), over: 0, confirmed: None };
        Self { inner: Mutex::new(inner), epoch, checkpointing, writing: RwLock::default() }
    }

    /// Does something with the clock, which is told the time in its own terms.
    fn at<T>(&self, now: Instant, work: impl FnOnce(&mut LeaseClock, Duration) -> T) -> T {
        work(&mut self.inner.lock().clock, now.saturating_duration_since(self.epoch))
    }

    /// Follows what applied entries did to leases.
    pub(crate) fn observe(&self, changes: &[LeaseChange], now: Instant) {
        self.at(now, |clock, now| clock.observe(changes, now));
    }

    /// Goes on from the leases of another state.
    pub(crate) fn replace(&self, leases: Vec<Lease>) {
        self.inner.lock().clock = LeaseClock::new(leases, self.checkpointing);
    }

    /// This member leads in `term` and has applied everything from before. Every lease gets `extend` on top of its time.
    pub(crate) fn promote(&self, term: u64, now: Instant, extend: Duration) {
        let mut inner = self.inner.lock();
        if term > inner.over {
            inner.clock.promote(now.saturating_duration_since(self.epoch), extend);
        }
    }

    /// Leadership in `term` is lost: nothing runs out here any more.
    pub(crate) fn demote(&self, term: u64) {
        let mut inner = self.inner.lock();
        inner.over = inner.over.max(term);
        inner.clock.demote();
    }

    /// Whether this member decides about leases.
    fn is_primary(&self) -> bool {
        self.inner.lock().clock.is_primary()
    }

    /// All leases, those that run out first in front.
    pub(crate) fn by_expiry(&self) -> Vec<LeaseId> {
        self.inner.lock().clock.by_expiry()
    }
}

/// Revokes what ran out and writes down what is left, as long as the member runs.
pub(super) async fn drive<R: Runtime>(member: LocalMember<R>) {
    loop {
        let began = member.runtime.now();
        let leadership = member.shared.leader();
        if leadership.role == Role::Leader {
            member.revoke_expired().await;
            member.checkpoint_leases(leadership.term).await;
        }
        let took = member.runtime.now().saturating_duration_since(began);
        member.runtime.sleep(EXPIRY_INTERVAL.saturating_sub(took)).await;
    }
}

impl<R: Runtime> LocalMember<R> {
    async fn revoke_expired(&self) {
        let (leases, now) = (&self.shared.leases, self.runtime.now());
        if leases.at(now, |clock, now| clock.next_due().is_none_or(|due| due > now)) {
            return;
        }
        let term = match self.confirm_leadership(Awaits::State).await {
            Ok(term) => term,
            Err(e) => {
                debug!(error = %e, "leases are not revoked: leadership is not confirmed");
                return;
            }
        };
        let expired = leases.at(now, |clock, now| clock.expired(now, EXPIRED_AT_ONCE));
        let header = self.own_header();
        futures::stream::iter(expired)
            .for_each_concurrent(REVOCATIONS, async |id| {
                let command = Command::LeaseRevoke(LeaseRevokeRequest { id: id.0 });
                let request = Request { header: header.clone(), command };
                // The next leader gives every lease its full time: it must not be told of these.
                match self.propose_in(Some(term), request).await {
                    Ok(_) => self.shared.metrics.server.lease_expired.inc(),
                    Err(MemberError::NotLeader) => debug!("lease-id" = %id, "not revoked: leadership moved"),
                    // The clock names it again in some seconds.
                    Err(e) => warn!("lease-id" = %id, error = %e, "failed to revoke lease"),
                }
            })
            .await;
    }

    /// With authentication on, revoking is proposed in root's name: the lease may hold keys of any user.
    fn own_header(&self) -> RequestHeader {
        let view = self.reader().view();
        let authorizer = view.authorizer();
        if !authorizer.is_enabled() {
            return RequestHeader::default();
        }
        let own = authorizer.server();
        RequestHeader { id: 0, username: own.user.to_owned(), auth_revision: own.auth_revision }
    }

    async fn checkpoint_leases(&self, term: u64) {
        // Expiry must not wait for renewals. The next look will do.
        let Ok(_writing) = self.shared.leases.writing.try_write() else { return };
        let due = |clock: &mut LeaseClock, now| clock.due_checkpoints(now, CHECKPOINTS_AT_ONCE);
        let due = self.shared.leases.at(self.runtime.now(), due);
        if !due.is_empty()
            && let Err(e) = self.write_checkpoints(term, due).await
        {
            warn!(error = %e, "failed to write down remaining lease times");
        }
    }

    /// Only in `term`: the next leader may have renewed these leases.
    async fn write_checkpoints(
        &self,
        term: u64,
        checkpoints: Vec<LeaseCheckpoint>,
    ) -> Result<(), MemberError> {
        let command = Command::LeaseCheckpoint(LeaseCheckpointRequest { checkpoints });
        self.propose_in(Some(term), command.into()).await.map(drop)
    }

    /// A round of messages that only a leader of the newest term gets through. Returns that term.
    pub(super) async fn confirm_leadership(&self, awaits: Awaits) -> Result<u64, MemberError> {
        let (before, began) = (self.shared.leader(), self.runtime.now());
        let lost = |e: MemberError| if e == MemberError::LeaderChanged { MemberError::NotLeader } else { e };
        self.round(awaits).await.map_err(lost)?;
        let after = self.shared.leader();
        if after.role != Role::Leader || after.term != before.term {
            return Err(MemberError::NotLeader);
        }
        let confirmed = &mut self.shared.leases.inner.lock().confirmed;
        *confirmed = Some(began).max(*confirmed);
        Ok(after.term)
    }

    /// Asks the others unless they confirmed this member lately. Half of what the next leader adds is left for clocks that differ.
    async fn ensure_leadership(&self) -> Result<(), MemberError> {
        let (confirmed, now) = (self.shared.leases.inner.lock().confirmed, self.runtime.now());
        let lately = |at| now.saturating_duration_since(at) < self.shared.settings.election_timeout / 2;
        if confirmed.is_some_and(lately) { Ok(()) } else { self.decides(Awaits::Quorum).await }
    }

    /// Asks the others whether this member still decides about leases.
    async fn decides(&self, awaits: Awaits) -> Result<(), MemberError> {
        self.confirm_leadership(awaits).await.map(drop).map_err(|e| {
            debug!(error = %e, "nothing is said of a lease here: leadership is not confirmed");
            if e == MemberError::Stopped { e } else { MemberError::NotLeader }
        })
    }

    /// Renews a lease, at the leader. Returns its time to live in seconds, 0 for one that is unknown or ran out.
    ///
    /// # Errors
    /// [`MemberError::NoLeader`], [`MemberError::Timeout`], [`MemberError::Stopped`]; where a checkpoint has to be forgotten
    /// first, also those of [`LocalMember::propose`].
    pub async fn lease_renew(&self, id: LeaseId) -> Result<i64, MemberError> {
        let there = |url: String, limit| async move { self.colleagues.renew(&url, id, limit).await };
        match self.decided(|| self.renew_here(id), there).await {
            Err(MemberError::LeaseNotFound) => Ok(0),
            outcome => outcome,
        }
    }

    /// Asks the member that leads: this one, or the leader at one of its URLs, until one of them has an answer. Leadership
    /// may come here meanwhile.
    pub(super) async fn decided<T, Here, There>(
        &self,
        here: impl Fn() -> Here,
        there: impl Fn(String, Duration) -> There,
    ) -> Result<T, MemberError>
    where
        Here: Future<Output = Result<T, MemberError>>,
        There: Future<Output = Option<Result<T, MemberError>>>,
    {
        let limit = self.shared.settings.request_timeout;
        let deadline = self.runtime.now() + limit;
        loop {
            match here().await {
                Err(MemberError::NotLeader) => {}
                outcome => return outcome,
            }
            for url in self.leader_urls() {
                if let Some(outcome) = there(url, limit).await {
                    return outcome;
                }
            }
            if self.runtime.now() >= deadline {
                return Err(self.no_answer());
            }
            self.runtime.sleep(limits::FORWARD_RETRY).await;
        }
    }

    /// Why no leader decided in time.
    fn no_answer(&self) -> MemberError {
        let led = self.shared.leader().leader.0 != 0;
        if led { MemberError::Timeout } else { MemberError::NoLeader }
    }

    /// Renews a lease if this member decides about leases. Returns its time to live in seconds.
    ///
    /// # Errors
    /// [`MemberError::NotLeader`]: another member decides. [`MemberError::LeaseNotFound`], [`MemberError::Stopped`], and what a
    /// proposal may meet.
    pub async fn renew_here(&self, id: LeaseId) -> Result<i64, MemberError> {
        let leases = &self.shared.leases;
        // Before anything that depends on how far this member is: another leader may be further.
        if !leases.is_primary() {
            return Err(MemberError::NotLeader);
        }
        let arrived = self.runtime.now().saturating_duration_since(leases.epoch);
        self.ensure_leadership().await?;
        // One that is known needs no waiting. One that is not may be committed and not applied, or the next leader granted it,
        // of which a leader that is cut off hears last. (etcd calls it unknown then.)
        if leases.at(self.runtime.now(), |clock, now| clock.remaining(id, now)).is_none() {
            self.decides(Awaits::State).await?;
        }
        loop {
            match leases.at(self.runtime.now(), |clock, now| clock.renew(id, arrived, now)) {
                Ok(ttl_seconds) => {
                    self.shared.metrics.lease.renewed.inc();
                    return Ok(ttl_seconds);
                }
                Err(RenewError::Checkpointed) => {
                    let _writing = leases.writing.read().await;
                    let forgotten = vec![LeaseCheckpoint { id: id.0, remaining_ttl: 0 }];
                    self.write_checkpoints(self.shared.leader().term, forgotten).await?;
                }
                Err(RenewError::NotPrimary) => return Err(MemberError::NotLeader),
                Err(RenewError::NotFound) => return Err(MemberError::LeaseNotFound),
                // It will be revoked, or leadership will change; until then it is neither alive nor gone.
                Err(RenewError::Expired) => self.runtime.sleep(EXPIRED_LOOK).await,
            }
            if self.shared.stopper.is_stopping() {
                return Err(MemberError::Stopped);
            }
        }
    }

    /// How long a lease lives, from the leader; `None` for one that is unknown or ran out.
    ///
    /// # Errors
    /// [`MemberError::NoLeader`], [`MemberError::Timeout`], [`MemberError::Stopped`].
    pub async fn lease_time_to_live(&self, id: LeaseId) -> Result<Option<LeaseTtl>, MemberError> {
        let there = |url: String, limit| async move { self.colleagues.time_to_live(&url, id, limit).await };
        match self.decided(|| self.time_to_live_here(id), there).await {
            Ok(ttl) => Ok(Some(ttl)),
            Err(MemberError::LeaseNotFound) => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// How long a lease lives, if this member decides about leases.
    ///
    /// # Errors
    /// [`MemberError::NotLeader`]: another member decides. [`MemberError::LeaseNotFound`],
    /// [`MemberError::TimeoutWaitApplied`], [`MemberError::Stopped`].
    pub async fn time_to_live_here(&self, id: LeaseId) -> Result<LeaseTtl, MemberError> {
        if !self.shared.leases.is_primary() {
            return Err(MemberError::NotLeader);
        }
        self.wait_committed().await?;
        match self.time_to_live_known(id) {
            // As in a renewal: the next leader may know better.
            Err(MemberError::LeaseNotFound) => {
                self.decides(Awaits::State).await?;
                self.time_to_live_known(id)
            }
            known => known,
        }
    }

    /// How long a lease lives by what this member knows.
    fn time_to_live_known(&self, id: LeaseId) -> Result<LeaseTtl, MemberError> {
        let view = self.reader().view();
        let lease = view.lease(id).ok_or(MemberError::LeaseNotFound)?;
        let remaining = |clock: &mut LeaseClock, now| clock.is_primary().then(|| clock.remaining(id, now));
        let remaining = self.shared.leases.at(self.runtime.now(), remaining).ok_or(MemberError::NotLeader)?;
        let remaining = remaining.ok_or(MemberError::LeaseNotFound)?;
        Ok(LeaseTtl {
            ttl_seconds: i64::try_from(remaining.as_secs()).unwrap_or(i64::MAX),
            granted_seconds: lease.ttl_seconds,
            keys: view.lease_keys(id),
        })
    }

    /// Whether this member decides about leases, for all it knows: it leads, and has applied what earlier leaders did.
    #[must_use]
    pub fn decides_about_leases(&self) -> bool {
        self.shared.leases.is_primary()
    }

    /// All leases, those that run out first in front where this member decides about leases.
    #[must_use]
    pub fn leases_by_expiry(&self) -> Vec<LeaseId> {
        self.shared.leases.by_expiry()
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, executor::block_on, future::join};

    use super::*;
    use crate::{
        effect::Effect,
        inbox::Inbound,
        machine::{Arrivals as _, Wait},
        shared::{
            Leadership,
            testing::{self, Still},
        },
    };

    const LEASE: LeaseId = LeaseId(7);

    /// A leader, for all it knows, that has granted a lease of 60 s.
    fn leader() -> LocalMember<Still> {
        leader_with(60)
    }

    fn leader_with(ttl_seconds: i64) -> LocalMember<Still> {
        let member = testing::member(testing::shared());
        let leads = Leadership { leader: testing::MEMBER, term: 2, role: Role::Leader, since: None };
        member.shared.leadership.send_replace(leads);
        let lease = Lease { id: LEASE, ttl_seconds, remaining_ttl_seconds: 0 };
        member.shared.leases.observe(&[LeaseChange::Granted(lease)], testing::begin());
        member.shared.leases.promote(2, testing::begin(), Duration::ZERO);
        member
    }

    /// Makes a call while raft answers its read with `answer`.
    fn asking<T>(
        member: &LocalMember<Still>,
        answer: Result<(), MemberError>,
        call: impl Future<Output = T>,
    ) -> T {
        let raft = async {
            let mut inbound = Inbound::default();
            member.shared.inbox.take(&mut inbound, Wait::Not);
            let read = inbound.reads.pop().expect("the call asks whether this member leads");
            read.answer(answer);
        };
        block_on(join(call, raft)).0
    }

    #[test]
    fn a_leader_that_was_not_confirmed_lately_asks_the_others_before_it_renews() {
        let member = leader();
        for confirmed in [None, testing::begin().checked_sub(member.shared.settings.election_timeout / 2)] {
            member.shared.leases.inner.lock().confirmed = confirmed;
            for (answer, expected) in [
                (Err(MemberError::LeaderChanged), Err(MemberError::NotLeader)),
                (Err(MemberError::Stopped), Err(MemberError::Stopped)),
                (Ok(()), Ok(60)),
            ] {
                assert_eq!(asking(&member, answer, member.renew_here(LEASE)), expected);
            }
            assert_eq!(
                member.renew_here(LEASE).now_or_never(),
                Some(Ok(60)),
                "the round serves this one too"
            );
        }
    }

    /// Another member may lead already, and have granted it.
    #[test]
    fn a_leader_that_does_not_know_a_lease_asks_the_others_before_it_says_so() {
        let member = leader();
        member.shared.leases.inner.lock().confirmed = Some(testing::begin());
        let unknown = LeaseId(8);
        for (answer, expected) in
            [(Ok(()), MemberError::LeaseNotFound), (Err(MemberError::LeaderChanged), MemberError::NotLeader)]
        {
            assert_eq!(asking(&member, answer.clone(), member.renew_here(unknown)), Err(expected.clone()));
            let ttl = asking(&member, answer, member.time_to_live_here(unknown));
            assert_eq!(ttl.err(), Some(expected));
        }
    }

    /// The next leader gives the lease its full time again.
    #[test]
    fn only_the_leader_that_let_a_lease_run_out_revokes_it() {
        let member = leader_with(0);
        let mut revoking = Box::pin(member.revoke_expired());
        assert_eq!((&mut revoking).now_or_never(), None);
        let mut inbound = Inbound::default();
        member.shared.inbox.take(&mut inbound, Wait::Not);
        inbound.reads.pop().expect("it asks whether this member leads").answer(Ok(()));
        assert_eq!((&mut revoking).now_or_never(), None);
        member.shared.inbox.take(&mut inbound, Wait::Not);
        assert_eq!(inbound.proposals.pop().expect("the revocation").only_in_term, Some(2));
    }

    #[test]
    fn a_member_that_lags_hands_a_renewal_on_at_once() {
        let member = leader();
        member.shared.leases.demote(2);
        member.shared.note_progress(3, 10);
        assert_eq!(block_on(member.renew_here(LEASE)), Err(MemberError::NotLeader));
    }

    /// Its holder could not renew it while there was no leader.
    #[test]
    fn a_new_leader_gives_every_lease_an_election_timeout_more() {
        let member = leader();
        assert!(member.perform(Effect::Promoted { term: 2 }).is_none());
        let remaining = |clock: &mut LeaseClock, now| clock.remaining(LEASE, now);
        let expected = Duration::from_secs(60) + member.shared.settings.election_timeout;
        assert_eq!(member.shared.leases.at(testing::begin(), remaining), Some(expected));
    }

    #[test]
    fn a_term_that_is_over_when_its_first_entry_is_applied_does_not_start_the_clock() {
        let leases = LeaderLeases::new(Vec::new(), LeaseCheckpointing::Off, testing::begin());
        leases.demote(2);
        leases.promote(2, testing::begin(), Duration::ZERO);
        assert!(!leases.is_primary());
        leases.promote(3, testing::begin(), Duration::ZERO);
        assert!(leases.is_primary());
    }
}
