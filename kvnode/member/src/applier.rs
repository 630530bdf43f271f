//! The applier: feeds committed entries to the state machine, shows the result to readers, and only then answers.
//!
//! It is the one writer of the [`Store`]. The store decides what an entry does; this part knows which callers wait for it,
//! and tells those who follow the state. It also begins checkpoints; when one is due is known to [`Checkpoints`].

use std::{collections::VecDeque, time::Instant};

use fail::fail_point;
use kvnode_mvcc::{
    ApplyError, Batch, Command, ConfChangeOutcome, RaftIndex, Request, Response, Revision, ScrubProgress,
    Store, Term, auth::AuthChange,
};
use kvnode_proto::{
    etcdserverpb::{CompactionRequest, RequestHeader},
    major_minor, raftpb,
};
use kvnode_raft::{ConfChangeError, Role, conf_change};
use tracing::{error, info, warn};

use super::{
    Applied, MemberError,
    checkpoint::{CheckpointWaiter, Checkpoints},
    effect::Effect,
    hashes::HashJob,
    inbox::AppliedChange,
    limits,
    machine::{Arrivals, Effects, Machine, Wait},
    no_space,
    shared::{Shared, SharedRef},
    stop::StopReason,
    stopwatch::Stopwatch,
    waiters::Answer,
};

/// Work for the applier, done in order. What the applier waits for is taken out of turn.
pub(crate) enum ApplyJob {
    /// Committed entries.
    Entries(Vec<raftpb::Entry>),
    /// What raft makes of the membership change that was applied last.
    Members(Result<raftpb::ConfState, ConfChangeError>),
    /// A received snapshot takes the place of everything.
    Install(raftpb::SnapshotMetadata),
    /// Write a checkpoint of what is applied now, and say how that ended.
    Checkpoint(CheckpointWaiter),
    /// Writing a checkpoint ended; its index, if there is one now.
    Written(Option<u64>),
    /// Nothing more will come but the end of a checkpoint.
    End,
}

/// Why the applier cannot go on.
#[derive(Debug, thiserror::Error)]
enum ApplyFailure {
    #[error(
        "applying raft entry {index}: {what}; this member cannot go on: update kvnode or replace the member"
    )]
    Entry { index: u64, what: String },
    #[error(
        "applying raft entry {index}: raft refuses a membership change that the members accepted: {what}"
    )]
    ConfChange { index: u64, what: String },
    #[error("installing a snapshot: {0}")]
    Install(String),
}

/// What the applier waits for. Its other work waits meanwhile.
enum Pause {
    /// Raft has to know a membership change before anything behind it is applied.
    Members { index: RaftIndex, term: Term, id: u64, outcome: ConfChangeOutcome },
    /// A checkpoint that is being written would replace the newer one that was received.
    Install(raftpb::SnapshotMetadata),
    /// The member ends, and its last checkpoint is being written, or the one before. Nothing depends on it.
    End { until: Instant, last: bool },
    /// It cannot go on, and waits for the end.
    Failed,
}

impl Pause {
    /// Where among the jobs that is which ends the wait.
    fn awaited(&self, jobs: &VecDeque<ApplyJob>) -> Option<usize> {
        jobs.iter().position(|job| match self {
            // Raft may have ended before it could answer.
            Self::Members { .. } => matches!(job, ApplyJob::Members(_) | ApplyJob::End),
            Self::Install(_) | Self::End { .. } => matches!(job, ApplyJob::Written(_)),
            Self::Failed => matches!(job, ApplyJob::End),
        })
    }
}

/// See the module's documentation.
pub(crate) struct Applier {
    shared: SharedRef,
    store: Store,
    checkpoints: Checkpoints,
    pause: Option<Pause>,
    answers: Vec<(u64, Answer)>,
    /// Compactions whose callers want to wait until everything is forgotten.
    physical: Vec<(u64, Answer)>,
    scrub: ScrubProgress,
    /// Whether jobs were done since the last look at what is to be forgotten.
    scrub_is_due: bool,
    /// Term of a leader whose first entry is applied, 0 if there is none; and whether it is this member.
    led_from: u64,
    leads: bool,
    /// The last entry of the log at the start: what comes up to it was applied in an earlier life.
    replayed: RaftIndex,
    /// Watchers must hear of compactions, too.
    compacted: Revision,
}

impl Machine for Applier {
    type Input = VecDeque<ApplyJob>;

    fn arrivals(shared: &Shared) -> &impl Arrivals<Self::Input> {
        &shared.apply
    }

    fn wait(&self, jobs: &Self::Input) -> Option<Wait> {
        match &self.pause {
            Some(pause) if pause.awaited(jobs).is_some() => None,
            Some(Pause::End { until, .. }) => Some(Wait::Until(*until)),
            Some(_) => Some(Wait::Forever),
            None if !jobs.is_empty() || self.scrub_is_due => None,
            // Something is left to forget when nothing arrives.
            None if self.scrub == ScrubProgress::More => Some(Wait::Not),
            None => Some(Wait::Forever),
        }
    }

    /// Does one job, or forgets some of what is compacted.
    fn step(&mut self, jobs: &mut Self::Input, now: Instant, effects: &mut Effects) {
        let outcome = match self.pause.take() {
            Some(pause) => self.resume(pause, jobs, now, effects),
            None => match jobs.pop_front() {
                Some(job) => self.work(job, jobs, now, effects),
                None => {
                    self.scrub_some(effects);
                    Ok(())
                }
            },
        };
        if let Err(e) = outcome {
            error!(error = %e, "failed to apply");
            self.pause = Some(Pause::Failed);
            effects.push_back(Effect::Stop(StopReason::Fatal(e.to_string())));
        }
    }
}

impl Applier {
    /// `replayed` is the last entry of the log at the start.
    pub(crate) fn new(
        shared: SharedRef,
        store: Store,
        checkpoints: Checkpoints,
        replayed: RaftIndex,
    ) -> Self {
        let compacted = store.view().compact_revision();
        let mut applier = Self {
            shared,
            store,
            checkpoints,
            pause: None,
            answers: Vec::new(),
            physical: Vec::new(),
            // Whatever an earlier life left is taken up again.
            scrub: ScrubProgress::More,
            scrub_is_due: true,
            led_from: 0,
            leads: false,
            replayed,
            compacted,
        };
        // etcd raises its own some seconds after the cluster's, and may have been stopped in between.
        applier.follow_storage_version();
        applier
    }

    fn work(
        &mut self,
        job: ApplyJob,
        jobs: &mut VecDeque<ApplyJob>,
        now: Instant,
        effects: &mut Effects,
    ) -> Result<(), ApplyFailure> {
        self.scrub_is_due = self.scrub == ScrubProgress::More;
        match job {
            ApplyJob::Entries(entries) => {
                let rest = self.apply_entries(entries, effects)?;
                if !rest.is_empty() {
                    jobs.push_front(ApplyJob::Entries(rest));
                }
            }
            ApplyJob::Install(meta) => self.install(meta, effects)?,
            ApplyJob::Checkpoint(done) => self.checkpoints.ask(&self.store.view(), done, effects),
            ApplyJob::Written(index) => self.checkpoints.ended(index, effects),
            ApplyJob::End => {
                let until = now + limits::LAST_CHECKPOINT;
                self.end(until, effects);
            }
            // Only an answer that is waited for comes.
            ApplyJob::Members(_) => {}
        }
        Ok(())
    }

    /// Goes on if what the applier waits for has arrived.
    fn resume(
        &mut self,
        pause: Pause,
        jobs: &mut VecDeque<ApplyJob>,
        now: Instant,
        effects: &mut Effects,
    ) -> Result<(), ApplyFailure> {
        let awaited = pause.awaited(jobs).and_then(|at| jobs.remove(at));
        match (pause, awaited) {
            (Pause::Members { index, term, id, outcome }, Some(ApplyJob::Members(answer))) => {
                self.change_members(index, &outcome, answer, effects)?;
                let response = Response::Noted;
                let applied = Applied { index, term, revision: self.store.revision(), response };
                self.answers.push((id, Ok(applied)));
                self.publish(effects);
                self.checkpoints.begin_if_due(&self.shared, &self.store, effects);
            }
            (Pause::Install(meta), Some(ApplyJob::Written(index))) => {
                self.checkpoints.ended(index, effects);
                self.install(meta, effects)?;
            }
            (Pause::End { until, last }, Some(ApplyJob::Written(index))) => {
                self.checkpoints.ended(index, effects);
                if last { effects.push_back(Effect::Finished) } else { self.end(until, effects) }
            }
            (Pause::End { until, .. }, None) if now >= until => {
                warn!(limit = ?limits::LAST_CHECKPOINT, "gave up saving the database file; the next start replays the log");
                effects.push_back(Effect::Finished);
            }
            (pause, None) => self.pause = Some(pause),
            // What was begun can no longer be completed, and is not shown.
            (_, Some(_)) => {
                jobs.clear();
                self.pause = Some(Pause::Failed);
                effects.push_back(Effect::Finished);
            }
        }
        Ok(())
    }

    /// Applies entries up to a membership change, and returns those behind it.
    fn apply_entries(
        &mut self,
        entries: Vec<raftpb::Entry>,
        effects: &mut Effects,
    ) -> Result<Vec<raftpb::Entry>, ApplyFailure> {
        let stopwatch = Stopwatch::start();
        let (mut bytes, all) = (0, entries.len());
        let first = entries.first().map_or(0, |entry| entry.index);
        self.answers.reserve(all);
        let mut entries = entries.into_iter();
        while self.pause.is_none()
            && let Some(entry) = entries.next()
        {
            bytes += entry.data.len();
            // What a checkpoint already held comes again after a restart.
            if RaftIndex(entry.index) > self.store.applied().0 {
                self.apply_entry(&entry, effects)?;
            }
        }
        let count = all - entries.len();
        self.checkpoints.applied(count, bytes);
        if self.pause.is_none() {
            self.publish(effects);
            self.checkpoints.begin_if_due(&self.shared, &self.store, effects);
        }
        self.shared.metrics.stages.apply.note(first..first + count as u64, || stopwatch.stage());
        Ok(entries.collect())
    }

    fn apply_entry(&mut self, entry: &raftpb::Entry, effects: &mut Effects) -> Result<(), ApplyFailure> {
        let (index, term) = (RaftIndex(entry.index), Term(entry.term));
        match raftpb::EntryType::try_from(entry.r#type) {
            Ok(raftpb::EntryType::EntryNormal) if entry.data.is_empty() => {
                self.store.apply_empty(index, term);
                // The entry with which a leader begins its term: everything before is applied.
                let now = self.shared.leader();
                self.led_from = entry.term;
                self.leads = now.role == Role::Leader && now.term == entry.term;
                Ok(())
            }
            Ok(raftpb::EntryType::EntryNormal) => self.apply_request(index, term, entry, effects),
            Ok(raftpb::EntryType::EntryConfChange) => self.apply_conf_change(index, term, entry, effects),
            _ => Err(failure(entry, "its type is unknown to this version")),
        }
    }

    fn apply_request(
        &mut self,
        index: RaftIndex,
        term: Term,
        entry: &raftpb::Entry,
        effects: &mut Effects,
    ) -> Result<(), ApplyFailure> {
        let request = Request::decode(entry.data.clone()).map_err(|e| failure(entry, &e.to_string()))?;
        let stopwatch = Stopwatch::start();
        let outcome = self.store.apply(index, term, &request);
        let Request { header: RequestHeader { id, .. }, command } = request;
        self.count(&command, &outcome, stopwatch);
        if let Command::ClusterVersionSet(_) = command
            && self.follow_storage_version()
        {
            effects.push_back(Effect::OutdatedFiles);
        }
        if outcome == Err(ApplyError::NoSpace) {
            self.raise_no_space(effects);
        }
        let compacts = matches!(outcome, Ok(Response::Compact));
        let revision = self.store.revision();
        let answer =
            outcome.map(|response| Applied { index, term, revision, response }).map_err(MemberError::Apply);
        if compacts {
            (self.scrub, self.scrub_is_due) = (ScrubProgress::More, true);
            if let Command::Compaction(CompactionRequest { physical: true, .. }) = command {
                self.physical.push((id, answer));
                return Ok(());
            }
        }
        self.answers.push((id, answer));
        Ok(())
    }

    fn count(&self, command: &Command, outcome: &Result<Response, ApplyError>, stopwatch: Stopwatch) {
        let metrics = &self.shared.metrics;
        let success = if outcome.is_ok() { "true" } else { "false" };
        let (request, took, expected): (&str, _, _) =
            (command.into(), stopwatch.took(), self.shared.settings.warn_apply);
        metrics.server.apply_seconds.with_label_values(&["v3", request, success]).observe(took.as_secs_f64());
        if took > expected {
            metrics.server.slow_apply.inc();
            warn!(took = ?took, "expected-duration" = ?expected, request, "apply request took too long");
        }
        if let Ok(response) = outcome {
            metrics.applied(command, response);
        }
    }

    /// Files say which schema they follow: the cluster's, from 3.6 on. Returns whether it is that one now.
    fn follow_storage_version(&mut self) -> bool {
        let Some(text) = self.store.view().cluster_version() else { return false };
        let follows = major_minor(&text).is_some_and(|found| found >= (3, 6));
        if follows {
            self.store.set_storage_version(&text);
        }
        follows
    }

    fn apply_conf_change(
        &mut self,
        index: RaftIndex,
        term: Term,
        entry: &raftpb::Entry,
        effects: &mut Effects,
    ) -> Result<(), ApplyFailure> {
        fail_point!("beforeApplyOneConfChange");
        let change = conf_change::decode(&entry.data).map_err(|e| failure(entry, &e.to_string()))?;
        // The next state to be seen is one with raft's part of the change in it.
        self.publish(effects);
        let id = change.id;
        match self.store.apply_conf_change(index, term, &change) {
            Ok(outcome) => {
                effects.push_back(Effect::Change(AppliedChange { index: index.0, change }));
                self.pause = Some(Pause::Members { index, term, id, outcome });
            }
            Err(e) => self.answers.push((id, Err(MemberError::Apply(ApplyError::Membership(e))))),
        }
        Ok(())
    }

    fn change_members(
        &mut self,
        index: RaftIndex,
        outcome: &ConfChangeOutcome,
        answer: Result<raftpb::ConfState, ConfChangeError>,
        effects: &mut Effects,
    ) -> Result<(), ApplyFailure> {
        let conf_state =
            answer.map_err(|e| ApplyFailure::ConfChange { index: index.0, what: e.to_string() })?;
        info!(change = ?outcome, voters = ?conf_state.voters, learners = ?conf_state.learners, "applied a configuration change");
        // Gone members' connections end, and new ones are dialled.
        effects.push_back(Effect::Members(self.store.view()));
        Ok(())
    }

    /// Shows readers what was applied, then tells all who follow the state, then every caller that waited for it.
    fn publish(&mut self, effects: &mut Effects) {
        fail_point!("beforeWritebackBuf");
        let mut batch = self.store.publish();
        fail_point!("afterWritebackBuf");
        let applied = batch.view.applied().0.0;
        // etcd, too, knows no hashes of compactions that an earlier life made.
        let new = batch.compactions.drain(..).filter(|past| past.index > self.replayed);
        effects.extend(new.map(|past| Effect::Hash(HashJob::Compaction(past))));
        if !batch.lease_changes.is_empty() {
            effects.push_back(Effect::Leases(std::mem::take(&mut batch.lease_changes)));
        }
        if !batch.auth_changes.is_empty() {
            effects.push_back(Effect::Tokens(self.living(&mut batch)));
        }
        let compacted = batch.view.compact_revision();
        if !batch.changes.is_empty() || compacted != self.compacted {
            self.compacted = compacted;
            effects.push_back(Effect::Keys(batch));
        }
        let led_from = std::mem::take(&mut self.led_from);
        if std::mem::take(&mut self.leads) {
            effects.push_back(Effect::Promoted { term: led_from });
        }
        effects.push_back(Effect::Applied { index: applied });
        if !self.answers.is_empty() {
            effects.push_back(Effect::Answers(std::mem::take(&mut self.answers)));
        }
        effects.push_back(Effect::Report { applied, led_from });
    }

    /// A token of an earlier life may have run out in it, and does not come back.
    fn living(&self, batch: &mut Batch) -> Vec<AuthChange> {
        let tokens = &self.shared.tokens;
        let mut changes = std::mem::take(&mut batch.auth_changes);
        changes.retain(|change| match change {
            AuthChange::TokenAssigned { token, .. } => {
                tokens.index(token).is_none_or(|index| index > self.replayed.0)
            }
            _ => true,
        });
        changes
    }

    /// Forgets compacted revisions in steps, between batches.
    fn scrub_some(&mut self, effects: &mut Effects) {
        self.scrub_is_due = false;
        if self.scrub == ScrubProgress::Done {
            return;
        }
        self.scrub = self.store.scrub(limits::SCRUB_KEYS);
        fail_point!("compactBeforeSetFinishedCompact", self.scrub == ScrubProgress::Done, |_| ());
        self.publish(effects);
        if self.scrub == ScrubProgress::Done {
            let compacted = self.store.view().compact_revision();
            if compacted > Revision(0) {
                info!("compact-revision" = compacted.0, "finished scheduled compaction");
            }
            // Answered when the compaction is hashed, too.
            let answers = std::mem::take(&mut self.physical);
            effects.push_back(Effect::Hash(HashJob::Answer(answers)));
        }
    }

    /// Every member that finds the store full says so for itself.
    fn raise_no_space(&self, effects: &mut Effects) {
        let view = self.store.view();
        if !no_space::stands(&view) {
            let id = self.shared.ids.next();
            let header = RequestHeader { id, ..RequestHeader::default() };
            let command = Command::Alarm(no_space::alarm(&view, self.shared.identity.member));
            effects.push_back(Effect::Propose { id, request: Request { header, command }.encode() });
        }
    }

    fn install(&mut self, meta: raftpb::SnapshotMetadata, effects: &mut Effects) -> Result<(), ApplyFailure> {
        if self.checkpoints.is_running() {
            self.pause = Some(Pause::Install(meta));
            return Ok(());
        }
        info!("snapshot-index" = meta.index, "snapshot-term" = meta.term, "applying snapshot");
        let in_progress = &self.shared.metrics.server.snapshot_apply_in_progress;
        in_progress.inc();
        fail_point!("applyBeforeOpenSnapshot");
        let received = self.checkpoints.install(&meta).map_err(|e| ApplyFailure::Install(e.to_string()))?;
        info!("applySnapshot: opened snapshot backend");
        fail_point!("applyAfterOpenSnapshot");
        in_progress.dec();
        self.store.replace(received);
        (self.scrub, self.scrub_is_due) = (ScrubProgress::More, true);
        let view = self.store.publish().view;
        effects.push_back(Effect::Members(view.clone()));
        effects.push_back(Effect::ReplacedLeases(view.clone()));
        effects.push_back(Effect::ReplacedTokens(view.clone()));
        effects.push_back(Effect::ReplacedKeys(view));
        info!("snapshot-index" = meta.index, "applied snapshot");
        self.publish(effects);
        Ok(())
    }

    /// Leaves a file of everything that is applied, if the member was asked to end. Gives up at `until`, as the process that
    /// asked may not wait for ever; nothing depends on it, the log holds everything.
    fn end(&mut self, until: Instant, effects: &mut Effects) {
        let view = self.store.view();
        let asked = self.shared.stopper.reason() == StopReason::Asked;
        let last = !self.checkpoints.is_running();
        if asked && (!last || self.checkpoints.save(&view, effects)) {
            self.pause = Some(Pause::End { until, last });
        } else {
            effects.push_back(Effect::Finished);
        }
    }
}

fn failure(entry: &raftpb::Entry, what: &str) -> ApplyFailure {
    ApplyFailure::Entry { index: entry.index, what: what.to_owned() }
}

#[cfg(test)]
mod tests;
