//! Changes of membership and of leadership, with etcd's guards: a change that would cost the quorum is refused before it
//! is proposed, and everything is judged once more when it is applied.

use std::{
    cmp::Reverse,
    time::{Duration, Instant},
};

use kvnode_contract::added_member_id;
use kvnode_mvcc::{
    ApplyError, MemberId,
    membership::{
        Member, Readiness,
        json::{ChangeContext, encode_context, encode_member},
    },
};
use kvnode_proto::raftpb::{ConfChange, ConfChangeType};
use kvnode_raft::{PeerProgress, Role};
use tracing::{info, warn};

use super::{
    Credentials, LocalMember, MemberError, Runtime,
    inbox::{Control, ProposalBody},
    limits,
    outside::within,
    reads::Awaits,
};

/// How a member is added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberKind {
    /// It votes at once.
    Voter,
    /// It follows until it is promoted.
    Learner,
}

/// A member must have been connected this long to count as healthy (etcd's `HealthInterval`).
const HEALTH_INTERVAL: Duration = Duration::from_secs(5);

/// A learner may be promoted when it has this much of the leader's log, in percent (etcd's `readyPercentThreshold`).
const READY_PERCENT: u64 = 90;

impl<R: Runtime> LocalMember<R> {
    /// Adds a member; returns it and all members. There is at least one URL, and all of them are such as peers have.
    ///
    /// # Errors
    /// As etcd's `MemberAdd`.
    pub async fn member_add(
        &self,
        mut peer_urls: Vec<String>,
        kind: MemberKind,
    ) -> Result<(Member, Vec<Member>), MemberError> {
        peer_urls.sort();
        self.check_addition(kind)?;
        let now = i64::try_from(self.runtime.unix_time().as_secs()).unwrap_or(i64::MAX);
        let member = Member {
            // etcd leaves the cluster's token out here.
            id: added_member_id(&peer_urls, "", now),
            peer_urls,
            is_learner: kind == MemberKind::Learner,
            ..Member::default()
        };
        let change = match kind {
            MemberKind::Voter => ConfChangeType::ConfChangeAddNode,
            MemberKind::Learner => ConfChangeType::ConfChangeAddLearnerNode,
        };
        let members =
            self.change(change, member.id, encode_context(&ChangeContext::Add(member.clone()))).await?;
        Ok((member, members))
    }

    /// Removes a member; returns the others.
    ///
    /// # Errors
    /// As etcd's `MemberRemove`.
    pub async fn member_remove(&self, id: MemberId) -> Result<Vec<Member>, MemberError> {
        self.check_removal(id)?;
        self.change(ConfChangeType::ConfChangeRemoveNode, id, Vec::new()).await
    }

    /// Gives a member other peer URLs, kept in the order given; returns all members. There is at least one, and all of them
    /// are such as peers have.
    ///
    /// # Errors
    /// As etcd's `MemberUpdate`.
    pub async fn member_update(
        &self,
        id: MemberId,
        peer_urls: Vec<String>,
    ) -> Result<Vec<Member>, MemberError> {
        let context = encode_member(&Member { id, peer_urls, ..Member::default() });
        self.change(ConfChangeType::ConfChangeUpdateNode, id, context).await
    }

    /// Makes a learner a voter, at the leader; returns all members. This member must have checked the caller before; the
    /// leader looks at the token once more.
    ///
    /// # Errors
    /// As etcd's `MemberPromote`.
    pub async fn member_promote(
        &self,
        id: MemberId,
        credentials: &Credentials,
    ) -> Result<Vec<Member>, MemberError> {
        let there =
            |url: String, limit| async move { self.colleagues.promote(&url, id, credentials, limit).await };
        self.decided(|| self.promote_here(id), there).await
    }

    /// Promotes if this member leads, and counts it.
    ///
    /// # Errors
    /// As etcd's `MemberPromote`; [`MemberError::NotLeader`] if another member leads.
    pub async fn promote_here(&self, id: MemberId) -> Result<Vec<Member>, MemberError> {
        let outcome = self.promote(id).await;
        let metrics = &self.shared.metrics.server;
        match &outcome {
            Ok(_) => metrics.learner_promote_successes.inc(),
            Err(MemberError::NotLeader) => {}
            Err(e) => metrics.learner_promote_failures.with_label_values(&[&e.to_string()]).inc(),
        }
        outcome
    }

    async fn promote(&self, id: MemberId) -> Result<Vec<Member>, MemberError> {
        if self.shared.leader().role != Role::Leader {
            return Err(MemberError::NotLeader);
        }
        // A new leader may not have applied yet that the learner was added.
        self.confirm_leadership(Awaits::State).await?;
        let member = self.reader().view().member(id).ok_or(MemberError::MemberNotFound)?;
        if !member.is_learner {
            return Err(MemberError::NotLearner);
        }
        if !self.is_in_sync(id).await? {
            return Err(MemberError::LearnerNotReady);
        }
        if self.shared.settings.strict_reconfig_check {
            self.check_readiness(Readiness::Promote)?;
        }
        let context = encode_context(&ChangeContext::Promote(id));
        self.change(ConfChangeType::ConfChangeAddNode, id, context).await
    }

    /// Whether a learner has enough of this leader's log. A new leader knows nothing of that before the learner's first
    /// answer, which comes soon if the learner is there.
    async fn is_in_sync(&self, learner: MemberId) -> Result<bool, MemberError> {
        let patience = self.runtime.now() + limits::WAIT_APPLIED;
        loop {
            let status = self.raft_status().await?;
            if status.role != Role::Leader {
                return Err(MemberError::NotLeader);
            }
            let of = |id: MemberId| status.progress.iter().find(|p| p.id == id).map(|p| p.matched);
            let matched = of(learner).ok_or(MemberError::MemberNotFound)?;
            if matched > 0 || self.runtime.now() >= patience {
                let own = of(self.member_id()).unwrap_or(status.last);
                return Ok(matched * 100 >= own * READY_PERCENT);
            }
            self.runtime.sleep(limits::FORWARD_RETRY).await;
        }
    }

    async fn change(
        &self,
        kind: ConfChangeType,
        member: MemberId,
        context: Vec<u8>,
    ) -> Result<Vec<Member>, MemberError> {
        let id = self.shared.ids.next();
        let change = ConfChange { id, r#type: kind as i32, node_id: member.0, context: context.into() };
        self.propose_body(id, ProposalBody::ConfChange(change)).await?;
        Ok(self.reader().view().members())
    }

    fn check_readiness(&self, change: Readiness) -> Result<(), MemberError> {
        self.reader()
            .view()
            .check_readiness(change)
            .map_err(|e| MemberError::Apply(ApplyError::Membership(e)))
            .inspect_err(|e| warn!(error = %e, "rejecting a membership change"))
    }

    fn check_addition(&self, kind: MemberKind) -> Result<(), MemberError> {
        if !self.shared.settings.strict_reconfig_check {
            return Ok(());
        }
        if kind == MemberKind::Voter {
            self.check_readiness(Readiness::AddVoter)?;
        }
        // The new member counts as down until it has started.
        let (voters, connected) = self.voters_connected();
        if voters == 1 || connected > voters.div_ceil(2) {
            return Ok(());
        }
        warn!(
            voters,
            connected,
            "rejecting member add request; local member has not been connected to a quorum, reconfigure breaks active quorum"
        );
        Err(MemberError::Unhealthy)
    }

    fn check_removal(&self, id: MemberId) -> Result<(), MemberError> {
        let member = self.reader().view().member(id);
        if !self.shared.settings.strict_reconfig_check || member.is_none_or(|m| m.is_learner) {
            return Ok(());
        }
        self.check_readiness(Readiness::Remove(id))?;
        // One that is down takes no part in the quorum that is up.
        if id != self.member_id() && self.transport.active_since(id).is_none() {
            return Ok(());
        }
        let (voters, connected) = self.voters_connected();
        if connected >= 2 + (voters - 1) / 2 {
            return Ok(());
        }
        warn!(
            voters,
            connected,
            "rejecting member remove request; local member has not been connected to all peers, reconfigure breaks active quorum"
        );
        Err(MemberError::Unhealthy)
    }

    /// Number of voters, and of those this member has been connected to for a while, itself included.
    fn voters_connected(&self) -> (usize, usize) {
        let members = self.reader().view().members();
        let voters: Vec<_> = members.iter().filter(|m| !m.is_learner).collect();
        let (own, now) = (self.member_id(), self.runtime.now());
        let is_steady = |since| now.saturating_duration_since(since) >= HEALTH_INTERVAL;
        let steady = |id| self.transport.active_since(id).is_some_and(is_steady);
        (voters.len(), voters.iter().filter(|m| m.id == own || steady(m.id)).count())
    }

    /// Hands leadership to a voter, and returns when it has it.
    ///
    /// # Errors
    /// [`MemberError::NotLeader`], [`MemberError::BadTransferee`], [`MemberError::TimeoutLeaderTransfer`].
    pub async fn move_leader(&self, to: MemberId) -> Result<(), MemberError> {
        if self.shared.leader().leader != self.member_id() {
            return Err(MemberError::NotLeader);
        }
        match self.reader().view().member(to) {
            Some(member) if !member.is_learner => {}
            _ => return Err(MemberError::BadTransferee),
        }
        let (start, mut leadership) = (self.runtime.now(), self.leadership());
        info!("current-leader-member-id" = %self.member_id(), "transferee-member-id" = %to, "leadership transfer starting");
        self.shared.inbox.control(Control::Transfer(to));
        let arrived = leadership.wait_for(|now| now.leader == to);
        match within(&self.runtime, self.shared.settings.election_timeout, arrived).await {
            Some(Ok(_)) => {
                let took = self.runtime.now().saturating_duration_since(start);
                info!("transferee-member-id" = %to, ?took, "leadership transfer finished");
                Ok(())
            }
            Some(Err(_)) => Err(MemberError::Stopped),
            None => Err(MemberError::TimeoutLeaderTransfer),
        }
    }

    /// Hands leadership to the voter that can lead soonest, if this member leads and there is one.
    pub(super) async fn hand_over(&self) {
        if self.shared.leader().leader != self.member_id() {
            return;
        }
        // If raft does not say in that time how far the others are, it could not hand over either.
        let limit = self.shared.settings.election_timeout;
        let Some(Ok(status)) = within(&self.runtime, limit, self.raft_status()).await else { return };
        let others = status.progress.iter().filter(|peer| peer.id != self.member_id());
        let Some(to) = heir(others, |peer| self.transport.active_since(peer)) else { return };
        if let Err(e) = self.move_leader(to).await {
            warn!("transferee-member-id" = %to, error = %e, "leadership transfer failed");
        }
    }

    /// Peer URLs of the leader, if it is known and not this member.
    pub(super) fn leader_urls(&self) -> Vec<String> {
        let leader = self.shared.leader().leader;
        if leader == self.member_id() {
            return Vec::new();
        }
        self.reader().view().member(leader).map(|m| m.peer_urls).unwrap_or_default()
    }
}

/// The voter that can lead soonest. No write is taken until it has the whole log, so one that hangs or lags would cost an
/// election timeout: the one with most of the log leads and, of several, the one that has been connected for longest.
fn heir<'a>(
    others: impl Iterator<Item = &'a PeerProgress>,
    active_since: impl Fn(MemberId) -> Option<Instant>,
) -> Option<MemberId> {
    let connected = others.filter(|peer| !peer.learner).filter_map(|peer| {
        let since = active_since(peer.id)?;
        Some((peer.recent_active, peer.matched, Reverse(since), peer.id))
    });
    connected.max().map(|(.., id)| id)
}

#[cfg(test)]
mod tests {
    use futures::{
        executor::block_on,
        future::{Either, select},
    };
    use kvnode_mvcc::{Config, RaftIndex, Store, Term};
    use kvnode_raft::{ReplicationState, Status};

    use super::*;
    use crate::{
        inbox::Inbound,
        machine::{Arrivals as _, Wait},
        shared::{
            Leadership,
            testing::{self, Still},
        },
    };

    const LEARNER: MemberId = MemberId(2);

    /// What raft says of itself while it leads and knows this much of the learner's log.
    fn leads(matched: u64) -> Status {
        let of = |id, matched| PeerProgress {
            id,
            matched,
            next: matched + 1,
            state: ReplicationState::Probe,
            recent_active: true,
            learner: id == LEARNER,
        };
        let progress = vec![of(testing::MEMBER, 10), of(LEARNER, matched)];
        Status { role: Role::Leader, progress, ..Status::default() }
    }

    /// Plays the member's parts: they apply that there is a learner when they are asked for everything that is committed, and
    /// give one status after the other. Returns the membership change that is proposed.
    async fn play(member: &LocalMember<Still>, mut store: Store, statuses: Vec<Status>) -> ConfChange {
        let mut statuses = statuses.into_iter();
        for _ in 0..100 {
            let mut inbound = Inbound::default();
            member.shared.inbox.take(&mut inbound, Wait::Not);
            for read in inbound.reads.drain(..) {
                drop(store.publish());
                read.answer(Ok(()));
            }
            for control in inbound.controls.drain(..) {
                if let Control::Status(answer) = control {
                    answer.send(statuses.next().expect("it knows enough")).expect("the call waits");
                }
            }
            if let Some(proposal) = inbound.proposals.pop()
                && let ProposalBody::ConfChange(change) = proposal.body
            {
                return change;
            }
            tokio::task::yield_now().await;
        }
        panic!("no change was proposed");
    }

    /// Promotes the learner at a member that was just elected.
    fn promote(statuses: Vec<Status>) -> ConfChange {
        let mut store = Store::new(Config::default());
        let shared = testing::shared_of(&store, |settings| settings.strict_reconfig_check = false);
        let member = testing::member(shared);
        let now = Leadership { leader: testing::MEMBER, term: 2, role: Role::Leader, since: None };
        member.shared.leadership.send_replace(now);
        let learner = Member { id: LEARNER, is_learner: true, ..Member::default() };
        let addition = ConfChange {
            r#type: ConfChangeType::ConfChangeAddLearnerNode as i32,
            node_id: LEARNER.0,
            context: encode_context(&ChangeContext::Add(learner)).into(),
            ..ConfChange::default()
        };
        store.apply_conf_change(RaftIndex(1), Term(1), &addition).expect("it may join");
        let credentials = Credentials::default();
        let promotion = Box::pin(member.member_promote(LEARNER, &credentials));
        let first = block_on(select(promotion, Box::pin(play(&member, store, statuses))));
        match first {
            Either::Left((outcome, _)) => panic!("answered before anything was proposed: {outcome:?}"),
            Either::Right((change, _)) => change,
        }
    }

    #[test]
    fn the_voter_that_can_lead_soonest_does() {
        // Member 2 has been connected for longest, and member 5 is away.
        let active_since = |id: MemberId| (id.0 < 5).then(|| testing::begin() + Duration::from_secs(id.0));
        let of = |id, matched| PeerProgress {
            id: MemberId(id),
            matched,
            next: matched + 1,
            state: ReplicationState::Replicate,
            recent_active: true,
            learner: false,
        };
        let lead = |others: &[PeerProgress]| heir(others.iter(), active_since).map(|id| id.0);
        assert_eq!(lead(&[of(3, 10), of(2, 10), of(4, 10)]), Some(2));
        assert_eq!(lead(&[of(3, 10), of(2, 9), of(4, 10)]), Some(3), "the first one lags");
        let silent = PeerProgress { recent_active: false, ..of(2, 10) };
        assert_eq!(lead(&[silent, of(3, 9)]), Some(3), "nothing was heard of the first one lately");
        assert_eq!(lead(&[PeerProgress { learner: true, ..of(2, 10) }, of(5, 10)]), None);
    }

    #[test]
    fn a_new_leader_waits_for_what_it_must_know_of_a_learner() {
        let change = promote(vec![leads(0), leads(0), leads(10)]);
        assert_eq!((change.node_id, change.r#type), (LEARNER.0, ConfChangeType::ConfChangeAddNode as i32));
    }

    #[test]
    fn a_member_that_comes_to_lead_while_it_looks_for_the_leader_promotes_by_itself() {
        assert_eq!(promote(vec![Status::default(), leads(10)]).node_id, LEARNER.0);
    }
}
