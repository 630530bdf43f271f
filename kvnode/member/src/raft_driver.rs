//! The raft driver: owns the raft core and feeds it everything that arrived, as one batch at a time.
//!
//! It holds what raft cannot take yet: requests while there is no leader, membership changes behind another one, reads and
//! proposals of other members that come a moment too early. Rounds of linearizable reads are in [`super::reads`].

use std::{collections::VecDeque, time::Instant};

use fail::fail_point;
use kvnode_contract::MemberId;
use kvnode_proto::raftpb;
use kvnode_raft::{ProposeError, RaftMember, Ready, Role, StepError};
use tracing::{debug, info, warn};

use super::{
    MemberError,
    applier::ApplyJob,
    effect::Effect,
    inbox::{AppliedChange, Control, Inbound, Proposal, ProposalBody},
    limits,
    log_writer::{LogJob, Write},
    machine::{Arrivals, Effects, Machine, Wait},
    reads::ReadRounds,
    shared::{Leadership, Shared, SharedRef},
    stop::StopReason,
};

/// Ticks that a member goes on after it applied its own removal: others may still need its answers to commit the removal
/// itself (etcd waits as long).
const FAREWELL_TICKS: u32 = 10;

/// See the module's documentation.
pub(crate) struct RaftDriver {
    shared: SharedRef,
    raft: RaftMember,
    /// Requests that wait for a leader, and membership changes that wait for the one before.
    held: VecDeque<Proposal>,
    reads: ReadRounds,
    /// Other members' reads that came before this leader could answer any.
    early_reads: Vec<raftpb::Message>,
    /// Other members' proposals that came while leadership moved, while a membership change was on its way, or while the
    /// applier was far behind.
    early_proposals: Vec<raftpb::Message>,
    /// Term of the newest leader whose first entry was applied since the last tick; 0 if there is none.
    led_from: u64,
    /// Requests proposed before this term are lost unless they are applied by the next tick.
    lost_before: Option<u64>,
    /// Highest applied index.
    applied: u64,
    /// What all others were told last: term, commit index and whether there is no other member; and who leads.
    progress: (u64, u64, bool),
    leadership: Leadership,
    /// `None` before the first step, which does not wait for anything.
    next_tick: Option<Instant>,
    /// How far the log was at the last tick, if it was at work, and for how many ticks it has been there.
    log_at: Option<u64>,
    log_still: u32,
    retry_held: bool,
    /// The log lacks what this member acknowledged: nothing more is taken, so that it does not vote.
    lost: bool,
    /// Ticks until the member ends, once it applied its own removal.
    leaves_in: Option<u32>,
}

impl Machine for RaftDriver {
    type Input = Inbound;

    fn arrivals(shared: &Shared) -> &impl Arrivals<Inbound> {
        &shared.inbox
    }

    fn wait(&self, _: &Inbound) -> Option<Wait> {
        let waiting = !self.held.is_empty() || !self.early_proposals.is_empty();
        // Where a leader was just found, what waited for one goes out at once.
        let next_tick = self.next_tick.filter(|_| !(self.retry_held && waiting));
        let until = |tick| Wait::Until(self.reads.deadline().map_or(tick, |at| at.min(tick)));
        Some(next_tick.map_or(Wait::Not, until))
    }

    fn step(&mut self, inbound: &mut Inbound, now: Instant, effects: &mut Effects) {
        self.take_reports(inbound, effects);
        self.take_messages(inbound, effects);
        self.take_controls(inbound, effects);
        self.take_proposals(inbound, effects);
        self.reads.add(inbound.reads.drain(..));
        self.tick(now, effects);
        self.drive_reads(now, effects);
        self.dispatch(now, effects);
        inbound.clear();
    }
}

impl RaftDriver {
    /// `applied` is what the state machine has applied.
    pub(crate) fn new(shared: SharedRef, raft: RaftMember, applied: u64) -> Self {
        Self {
            shared,
            raft,
            held: VecDeque::new(),
            reads: ReadRounds::default(),
            early_reads: Vec::new(),
            early_proposals: Vec::new(),
            led_from: 0,
            lost_before: None,
            applied,
            progress: (0, 0, false),
            leadership: Leadership::default(),
            next_tick: None,
            log_at: None,
            log_still: 0,
            retry_held: false,
            lost: false,
            leaves_in: None,
        }
    }

    /// The raft core, to look at.
    pub(crate) fn raft(&self) -> &RaftMember {
        &self.raft
    }

    /// Reports of the log and the applier, oldest facts first.
    fn take_reports(&mut self, inbound: &mut Inbound, effects: &mut Effects) {
        fail_point!("raftBeforeApplySnap", !inbound.snapshots.is_empty(), |_| ());
        if inbound.persisted > 0 {
            self.raft.persisted(inbound.persisted);
        }
        fail_point!("raftAfterApplySnap", !inbound.snapshots.is_empty(), |_| ());
        // Raft hands out what follows a snapshot from here on: it queues behind it.
        let installs = inbound.snapshots.drain(..).map(ApplyJob::Install);
        effects.extend(installs.map(Effect::Apply));
        for AppliedChange { index, change } in inbound.changes.drain(..) {
            let outcome = self.raft.apply_conf_change(index, &change);
            let removes = change.r#type == raftpb::ConfChangeType::ConfChangeRemoveNode as i32;
            if removes && MemberId(change.node_id) == self.shared.identity.member {
                self.leaves_in = Some(FAREWELL_TICKS);
            }
            effects.push_back(Effect::Apply(ApplyJob::Members(outcome)));
        }
        self.led_from = self.led_from.max(inbound.led_from);
        if inbound.applied > 0 {
            self.applied = self.applied.max(inbound.applied);
            let changing = self.raft.is_changing_members();
            self.raft.applied(inbound.applied);
            self.retry_held |= changing && !self.raft.is_changing_members();
            self.bound_log();
        }
    }

    /// Keeps the log in memory below its bound in bytes, whatever the number of entries.
    fn bound_log(&mut self) {
        if self.raft.log_size_bytes() > limits::LOG_BYTES {
            let (first, last) = self.raft.log_bounds();
            self.raft.compact(first + (last - first) / 4);
        }
    }

    fn take_messages(&mut self, inbound: &mut Inbound, effects: &mut Effects) {
        for message in inbound.messages.drain(..) {
            if self.lost {
                continue;
            }
            let is_append = message.r#type == raftpb::MessageType::MsgApp as i32;
            if is_append && !message.entries.is_empty() && self.is_behind() {
                // The leader sends them again; until then the applier catches up.
                continue;
            }
            self.step_raft(message, effects);
        }
    }

    /// Whether the applier is so far behind that it gets no more entries.
    fn is_behind(&self) -> bool {
        self.unapplied() > limits::UNAPPLIED_ENTRIES
    }

    /// Whether this member leads and must let the others' proposals wait until its applier has caught up.
    fn leads_behind(&self) -> bool {
        self.raft.role().0 == Role::Leader && self.is_behind()
    }

    /// Entries that the applier owes. Only what is committed counts, as nothing else is sure to be applied one day: what
    /// commits the rest may be what is dropped. Nor does what a received snapshot brings, whose installing takes long.
    fn unapplied(&self) -> u64 {
        let before_log = self.raft.log_bounds().0 - 1;
        self.raft.term_and_commit().1.saturating_sub(self.applied.max(before_log))
    }

    fn step_raft(&mut self, message: raftpb::Message, effects: &mut Effects) {
        // A leader that is too new to answer reads keeps them for the moment it can; raft would drop them.
        let read = message.r#type == raftpb::MessageType::MsgReadIndex as i32;
        let too_new = self.raft.role().0 == Role::Leader && !self.raft.leads_with_commit();
        // Nor does a leader that hands over take proposals (the next one will), or a second membership change. Those for
        // which there is no room are lost, and their callers hear of a timeout.
        let proposal = message.r#type == raftpb::MessageType::MsgProp as i32;
        let changes_members =
            || message.entries.iter().any(|e| e.r#type != raftpb::EntryType::EntryNormal as i32);
        if read && too_new && self.early_reads.len() < limits::EARLY_READS {
            self.early_reads.push(message);
        } else if proposal && (self.leads_behind() || self.raft.must_wait(changes_members())) {
            if self.early_proposals.len() < limits::EARLY_PROPOSALS {
                self.early_proposals.push(message);
            }
        } else if let Err(e) = self.raft.step(message) {
            if let StepError::LogLost { .. } = e {
                self.lost = true;
                effects.push_back(Effect::Stop(StopReason::DataLost(e.to_string())));
            }
            debug!(error = %e, "ignored a raft message");
        }
    }

    fn take_early_reads(&mut self, effects: &mut Effects) {
        if !self.early_reads.is_empty() && self.raft.leads_with_commit() {
            for message in std::mem::take(&mut self.early_reads) {
                self.step_raft(message, effects);
            }
        }
    }

    fn take_controls(&mut self, inbound: &mut Inbound, effects: &mut Effects) {
        for id in inbound.unreachable.drain(..) {
            self.raft.report_unreachable(id);
        }
        for control in inbound.controls.drain(..) {
            match control {
                Control::SnapshotSent(id, outcome) => self.raft.report_snapshot(id, outcome),
                Control::Transfer(to) => self.raft.transfer_leader(to),
                Control::Compact(index) => self.raft.compact(index),
                Control::AdvanceElection(ticks) => self.raft.advance_election(ticks),
                Control::Status(answer) => {
                    effects.push_back(Effect::Status(answer, Box::new(self.raft.status())));
                }
            }
        }
    }

    /// Proposes what arrived, in order; requests that follow each other enter raft as batches.
    fn take_proposals(&mut self, inbound: &mut Inbound, effects: &mut Effects) {
        let takes_proposals =
            !self.raft.is_handing_over() && !self.leads_behind() && self.raft.role().1.is_some();
        if takes_proposals && !self.early_proposals.is_empty() {
            for message in std::mem::take(&mut self.early_proposals) {
                self.step_raft(message, effects);
            }
        }
        if std::mem::take(&mut self.retry_held) && !self.held.is_empty() {
            let held = std::mem::take(&mut self.held);
            let waiting = held.into_iter().filter(|p| self.shared.waiters.is_waiting(p.id)).collect();
            self.propose(waiting, effects);
        }
        if !inbound.proposals.is_empty() {
            let proposals = std::mem::take(&mut inbound.proposals);
            self.propose(proposals, effects);
        }
    }

    fn propose(&mut self, proposals: Vec<Proposal>, effects: &mut Effects) {
        let mut batch = Vec::with_capacity(proposals.len());
        let mut bytes = 0;
        for proposal in proposals {
            if proposal.only_in_term.is_some_and(|term| !self.leads_in(term)) {
                refuse(&proposal, MemberError::NotLeader, effects);
            } else if let ProposalBody::ConfChange(change) = &proposal.body {
                self.propose_batch(&mut batch, effects);
                bytes = 0;
                let outcome = self.raft.propose_conf_change(change);
                self.proposed(vec![proposal], outcome, effects);
            } else {
                bytes += proposal.body.size_bytes() as u64;
                batch.push(proposal);
                // It travels to the leader in one message, which nothing that waited may make too large to arrive.
                if bytes >= self.shared.settings.batches.append_bytes {
                    self.propose_batch(&mut batch, effects);
                    bytes = 0;
                }
            }
        }
        self.propose_batch(&mut batch, effects);
    }

    fn leads_in(&self, term: u64) -> bool {
        self.raft.role().0 == Role::Leader && self.raft.term_and_commit().0 == term
    }

    fn propose_batch(&mut self, batch: &mut Vec<Proposal>, effects: &mut Effects) {
        if batch.is_empty() {
            return;
        }
        let batch = std::mem::take(batch);
        let data = batch.iter().filter_map(|p| match &p.body {
            ProposalBody::Request(data) => Some(data.clone()),
            ProposalBody::ConfChange(_) => None,
        });
        let outcome = self.raft.propose(data.collect());
        self.proposed(batch, outcome, effects);
    }

    /// Without a leader requests wait for one: their callers time out by themselves, and a short election or a planned
    /// change of leader costs no caller an error.
    fn proposed(&mut self, batch: Vec<Proposal>, outcome: Result<(), ProposeError>, effects: &mut Effects) {
        let Err(error) = outcome else {
            let (term, _) = self.raft.term_and_commit();
            return effects.push_back(Effect::Proposed { term, batch });
        };
        for proposal in batch {
            if error == ProposeError::Dropped && self.held.len() < limits::HELD_PROPOSALS {
                self.held.push_back(proposal);
            } else {
                refuse(&proposal, MemberError::TooManyRequests, effects);
            }
        }
    }

    fn tick(&mut self, now: Instant, effects: &mut Effects) {
        let tick = self.shared.settings.tick;
        let due = *self.next_tick.get_or_insert(now + tick);
        if now < due {
            return;
        }
        let late = now - due;
        if late > 2 * tick && self.raft.role().0 == Role::Leader {
            self.shared.metrics.server.heartbeat_send_failures.inc();
            warn!(late = ?late, "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk");
        }
        // Ticks missed while the process could not run are not made up for: an election must not follow from a pause.
        self.next_tick = Some(if late > tick { now + tick } else { due + tick });
        self.raft.tick();
        self.watch_log();
        self.fail_lost(effects);
        self.note_promises(effects);
        self.leave_if_removed(effects);
        effects.push_back(Effect::Ticked);
        self.retry_held = true;
    }

    /// For siblings that start: what they have promised. It is as old as the last tick at most.
    fn note_promises(&self, effects: &mut Effects) {
        if *self.shared.raft.promises.lock() != *self.raft.promises() {
            effects.push_back(Effect::Promises(self.raft.promises().clone()));
        }
    }

    fn leave_if_removed(&mut self, effects: &mut Effects) {
        if let Some(ticks) = &mut self.leaves_in {
            *ticks -= 1;
            if *ticks == 0 {
                self.leaves_in = None;
                effects.push_back(Effect::Stop(StopReason::Removed));
            }
        }
    }

    /// A leader whose disk hangs goes on sending heartbeats, and where the others are enough they commit without it, but it
    /// applies nothing of that and answers no caller. It makes room for one of them, as etcd's does, which sends nothing
    /// meanwhile either.
    ///
    /// A slow disk gets something done within an election timeout. Ticks are counted, so that a pause of the process is
    /// not taken for the disk's.
    fn watch_log(&mut self) {
        let before = std::mem::replace(&mut self.log_at, self.shared.raft.log.at_work());
        let still = self.log_at.is_some() && self.log_at == before;
        self.log_still = if still { self.log_still + 1 } else { 0 };
        let settings = &self.shared.settings;
        if settings.tick * self.log_still > settings.election_timeout && self.raft.step_down() {
            warn!(
                "the disk of the write-ahead log has done nothing for an election timeout; stepping down, another member may lead"
            );
        }
    }

    /// Tells callers that a leader took their requests with it, a tick or two after its successor committed: time enough
    /// for requests that were on their way to reach the new leader. They would learn the same later, from a timeout.
    fn fail_lost(&mut self, effects: &mut Effects) {
        if let Some(before) = self.lost_before.take() {
            effects.push_back(Effect::Lost { before });
        }
        self.lost_before = Some(std::mem::take(&mut self.led_from)).filter(|term| *term > 0);
    }

    fn drive_reads(&mut self, now: Instant, effects: &mut Effects) {
        let Self { reads, raft, shared, .. } = self;
        reads.drive(now, effects, || {
            let context = shared.ids.next();
            (context, raft.read_index(context))
        });
    }

    /// Hands out everything raft wants done.
    fn dispatch(&mut self, now: Instant, effects: &mut Effects) {
        self.campaign_if_alone();
        while self.raft.has_ready() {
            let ready = self.raft.ready();
            // Before others hear of it: a client that reads here right after one of them has applied it must wait for it.
            self.tell_progress(effects);
            self.hand_out(ready, now, effects);
            self.take_early_reads(effects);
            // A confirmed round makes room for the next one.
            self.drive_reads(now, effects);
        }
        self.tell_progress(effects);
    }

    fn tell_progress(&mut self, effects: &mut Effects) {
        let ((term, commit), alone) = (self.raft.term_and_commit(), self.raft.leads_alone());
        let now = (term, commit, alone);
        if std::mem::replace(&mut self.progress, now) != now {
            effects.push_back(Effect::Progress { term, commit, alone });
        }
    }

    /// A sole voter need not wait for other members: it elects itself as soon as it has applied what it knows.
    fn campaign_if_alone(&mut self) {
        let (role, leader) = self.raft.role();
        if role == Role::Follower && !leader.is_some() && self.raft.is_sole_voter() {
            self.raft.campaign();
        }
    }

    fn hand_out(&mut self, ready: Ready, now: Instant, effects: &mut Effects) {
        if ready.role_change.is_some() {
            self.role_changed(now, effects);
        }
        let concerns_log = ready.concerns_log();
        debug_assert!(
            ready.messages.iter().all(|m| m.commit <= self.progress.1),
            "told others of a commit before noting it"
        );
        fail_point!("raftBeforeLeaderSend", self.raft.role().0 == Role::Leader, |_| ());
        if !ready.messages.is_empty() {
            effects.push_back(Effect::Send(ready.messages));
        }
        for state in ready.read_states {
            if let Some((index, reads)) = self.reads.confirmed(state) {
                effects.push_back(Effect::Reads { outcome: Ok(index), reads });
            }
        }
        if concerns_log {
            effects.push_back(Effect::Log(LogJob::Write(Write {
                number: ready.number,
                hard_state: ready.hard_state,
                entries: ready.entries,
                snapshot: ready.snapshot.and_then(|s| s.metadata),
                must_sync: ready.must_sync,
                messages: ready.persisted_messages,
            })));
        }
        if !ready.committed.is_empty() {
            effects.push_back(Effect::Apply(ApplyJob::Entries(ready.committed)));
        }
    }

    fn role_changed(&mut self, now: Instant, effects: &mut Effects) {
        let (role, leader) = self.raft.role();
        let (term, _) = self.raft.term_and_commit();
        let before = self.leadership;
        let found = leader != before.leader && leader.is_some();
        self.leadership =
            Leadership { leader, term, role, since: if found { Some(now) } else { before.since } };
        self.log_leader(&before);
        if found {
            self.shared.metrics.server.leader_changes.inc();
            if before.leader.is_some() || before.term != 0 {
                self.shared.metrics.server.read_indexes_failed.inc();
                self.reads.fail(MemberError::LeaderChanged, effects);
            }
        }
        if role != Role::Leader {
            // The follower that asked will ask the new leader.
            self.early_reads.clear();
        }
        self.retry_held = true;
        effects.push_back(Effect::Leadership(self.leadership));
        if role != Role::Leader && before.role == Role::Leader {
            effects.push_back(Effect::Demoted { term: before.term });
        }
    }

    /// Tools look for these lines of etcd's.
    fn log_leader(&self, before: &Leadership) {
        let (member, now) = (self.shared.identity.member, &self.leadership);
        if now.leader == before.leader {
            return;
        }
        match (before.leader.is_some(), now.leader.is_some()) {
            (_, false) => info!("raft.node: {member} lost leader {} at term {}", before.leader, now.term),
            (false, _) => info!("raft.node: {member} elected leader {} at term {}", now.leader, now.term),
            _ => info!(
                "raft.node: {member} changed leader from {} to {} at term {}",
                before.leader, now.leader, now.term
            ),
        }
    }
}

fn refuse(proposal: &Proposal, error: MemberError, effects: &mut Effects) {
    effects.push_back(Effect::Answers(vec![(proposal.id, Err(error))]));
}

#[cfg(test)]
mod tests;
