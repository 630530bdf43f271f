//! Linearizable reads: one confirmation of leadership serves every read that waited when it began.
//!
//! A read may use a state that includes everything committed when the read arrived. Rounds run one at a time: reads that
//! arrive during one wait for the next, because their writes may be newer than what this round confirms.

use std::{collections::BTreeMap, time::Instant};

use kvnode_raft::{ReadIndex, ReadState};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{MemberError, effect::Effect, limits, machine::Effects};

/// What a caller needs of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Awaits {
    /// Only that a quorum has confirmed the leader. A slow applier does not hold this up.
    Quorum,
    /// Also that this member has applied all that was committed.
    State,
}

/// A caller that waits for a round.
pub(crate) struct ReadWaiter {
    answer: oneshot::Sender<Result<(), MemberError>>,
    awaits: Awaits,
}

impl ReadWaiter {
    /// The waiter, and where its caller hears the answer.
    pub(crate) fn new(awaits: Awaits) -> (Self, oneshot::Receiver<Result<(), MemberError>>) {
        let (answer, wait) = oneshot::channel();
        (Self { answer, awaits }, wait)
    }

    /// A caller that is gone needs no answer.
    pub(crate) fn answer(self, outcome: Result<(), MemberError>) {
        let _ = self.answer.send(outcome);
    }

    fn is_closed(&self) -> bool {
        self.answer.is_closed()
    }
}

/// The raft driver's side: which reads wait for which confirmation.
#[derive(Default)]
pub(crate) struct ReadRounds {
    next: Vec<ReadWaiter>,
    current: Vec<ReadWaiter>,
    /// Every confirmation asked for on behalf of `current`; any of them will do, all were asked after the reads came.
    contexts: Vec<u64>,
    retry_at: Option<Instant>,
}

impl ReadRounds {
    /// Adds reads to the next round.
    pub(crate) fn add(&mut self, reads: impl Iterator<Item = ReadWaiter>) {
        self.next.extend(reads);
    }

    /// Begins a round if none runs, and asks again when one takes too long. `ask` asks raft; `None`: not now.
    pub(crate) fn drive(
        &mut self,
        now: Instant,
        effects: &mut Effects,
        ask: impl FnOnce() -> (u64, ReadIndex),
    ) {
        if self.current.is_empty() {
            // A caller that hung up needs no round.
            self.next.retain(|waiter| !waiter.is_closed());
            if self.next.is_empty() {
                return;
            }
            std::mem::swap(&mut self.current, &mut self.next);
            self.contexts.clear();
            self.retry_at = None;
        }
        if self.retry_at.is_some_and(|at| now < at) {
            return;
        }
        self.current.retain(|waiter| !waiter.is_closed());
        if self.current.is_empty() || self.contexts.len() >= limits::READ_ATTEMPTS {
            self.fail(MemberError::Timeout, effects);
            return;
        }
        let (context, answer) = ask();
        // Without a leader there is nothing to wait for: the next tick asks again.
        self.retry_at = None;
        if answer == ReadIndex::Started {
            self.contexts.push(context);
            self.retry_at = Some(now + limits::READ_RETRY);
        }
    }

    /// A confirmation arrived: hands out the reads that may go once its index is applied.
    pub(crate) fn confirmed(&mut self, state: ReadState) -> Option<(u64, Vec<ReadWaiter>)> {
        if !self.contexts.contains(&state.context) {
            return None;
        }
        self.contexts.clear();
        self.retry_at = None;
        Some((state.index, std::mem::take(&mut self.current)))
    }

    /// The round will not end well.
    pub(crate) fn fail(&mut self, error: MemberError, effects: &mut Effects) {
        self.contexts.clear();
        self.retry_at = None;
        if !self.current.is_empty() {
            effects
                .push_back(Effect::Reads { outcome: Err(error), reads: std::mem::take(&mut self.current) });
        }
    }

    /// When to look again.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        if self.current.is_empty() { None } else { self.retry_at }
    }
}

/// The callers that wait for an index to be applied.
#[derive(Default)]
pub(crate) struct AppliedWaiters {
    inner: Mutex<AppliedInner>,
}

#[derive(Default)]
struct AppliedInner {
    applied: u64,
    waiting: BTreeMap<u64, Vec<ReadWaiter>>,
    /// Whether the member has ended: nothing more will be applied.
    over: bool,
}

impl AppliedWaiters {
    /// Lets reads go at once if their index is applied, else when it is. Those that have none are told why.
    pub(crate) fn confirmed(&self, outcome: Result<u64, MemberError>, mut waiters: Vec<ReadWaiter>) {
        if let Ok(index) = outcome {
            let mut inner = self.inner.lock();
            if inner.applied < index {
                let later = waiters.extract_if(.., |waiter| waiter.awaits == Awaits::State);
                if inner.over {
                    later.for_each(drop);
                } else {
                    inner.waiting.entry(index).or_default().extend(later);
                }
            }
        }
        answer(waiters, &outcome.map(drop));
    }

    /// Waits for `index`.
    pub(crate) fn wait(&self, index: u64) -> oneshot::Receiver<Result<(), MemberError>> {
        let (waiter, wait) = ReadWaiter::new(Awaits::State);
        self.confirmed(Ok(index), vec![waiter]);
        wait
    }

    /// Everything up to `index` is applied and visible to readers.
    pub(crate) fn applied(&self, index: u64) {
        let ready = {
            let mut inner = self.inner.lock();
            inner.applied = inner.applied.max(index);
            let later = inner.waiting.split_off(&(index + 1));
            std::mem::replace(&mut inner.waiting, later)
        };
        ready.into_values().for_each(|waiters| answer(waiters, &Ok(())));
    }

    /// The member has ended: callers get no answer any more, and see that at once.
    pub(crate) fn end(&self) {
        let mut inner = self.inner.lock();
        inner.over = true;
        inner.waiting.clear();
    }
}

fn answer(waiters: Vec<ReadWaiter>, outcome: &Result<(), MemberError>) {
    waiters.into_iter().for_each(|waiter| waiter.answer(outcome.clone()));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Any moment will do.
    fn moment() -> Instant {
        crate::shared::testing::begin()
    }

    fn read(rounds: &mut ReadRounds) -> oneshot::Receiver<Result<(), MemberError>> {
        let (waiter, wait) = ReadWaiter::new(Awaits::State);
        rounds.add(std::iter::once(waiter));
        wait
    }

    #[test]
    fn a_read_that_arrives_during_a_round_waits_for_the_next() {
        let (mut rounds, now, mut effects) = (ReadRounds::default(), moment(), Effects::new());
        let _first = read(&mut rounds);
        rounds.drive(now, &mut effects, || (1, ReadIndex::Started));
        let _second = read(&mut rounds);
        rounds.drive(now, &mut effects, || panic!("one round at a time"));
        let (index, reads) = rounds.confirmed(ReadState { context: 1, index: 7 }).expect("its round");
        assert_eq!((index, reads.len()), (7, 1));
        rounds.drive(now, &mut effects, || (2, ReadIndex::Started));
        assert!(
            rounds.confirmed(ReadState { context: 1, index: 9 }).is_none(),
            "an old answer confirms nothing new"
        );
        assert!(rounds.confirmed(ReadState { context: 2, index: 9 }).is_some());
    }

    #[test]
    fn a_lost_answer_is_asked_for_again() {
        let (mut rounds, now, mut effects) = (ReadRounds::default(), moment(), Effects::new());
        let _wait = read(&mut rounds);
        rounds.drive(now, &mut effects, || (1, ReadIndex::Started));
        assert_eq!(rounds.deadline(), Some(now + limits::READ_RETRY));
        rounds.drive(now + limits::READ_RETRY, &mut effects, || (2, ReadIndex::Started));
        assert!(
            rounds.confirmed(ReadState { context: 1, index: 7 }).is_some(),
            "the first answer may still come"
        );
    }

    /// Else the raft driver would ask again and again until there is one.
    #[test]
    fn a_round_that_lost_its_leader_waits_for_the_next_tick() {
        let (mut rounds, now, mut effects) = (ReadRounds::default(), moment(), Effects::new());
        let _wait = read(&mut rounds);
        rounds.drive(now, &mut effects, || (1, ReadIndex::Started));
        rounds.drive(now + limits::READ_RETRY, &mut effects, || (2, ReadIndex::NotNow));
        assert_eq!(rounds.deadline(), None);
    }

    #[test]
    fn reads_of_a_round_that_fails_are_told_why() {
        let (mut rounds, mut effects) = (ReadRounds::default(), Effects::new());
        let _wait = read(&mut rounds);
        rounds.drive(moment(), &mut effects, || (1, ReadIndex::Started));
        rounds.fail(MemberError::LeaderChanged, &mut effects);
        let told = effects.pop_front();
        assert!(
            matches!(told, Some(Effect::Reads { outcome: Err(MemberError::LeaderChanged), reads }) if reads.len() == 1)
        );
        rounds
            .drive(moment() + Duration::from_secs(9), &mut effects, || panic!("there is nothing to ask for"));
    }

    #[test]
    fn a_caller_that_needs_only_the_quorum_does_not_wait_for_the_applier() {
        let ((quorum, mut confirmed), (state, mut applied)) =
            (ReadWaiter::new(Awaits::Quorum), ReadWaiter::new(Awaits::State));
        let waiters = AppliedWaiters::default();
        waiters.confirmed(Ok(5), vec![quorum, state]);
        assert_eq!(confirmed.try_recv(), Ok(Ok(())));
        assert_eq!(applied.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    }

    #[test]
    fn reads_wait_until_their_index_is_applied() {
        let waiters = AppliedWaiters::default();
        waiters.applied(4);
        let mut early = waiters.wait(5);
        assert!(early.try_recv().is_err());
        waiters.applied(6);
        assert_eq!(early.try_recv(), Ok(Ok(())));
        assert_eq!(waiters.wait(6).try_recv(), Ok(Ok(())));
        let never = waiters.wait(7);
        waiters.end();
        for mut caller in [never, waiters.wait(8)] {
            assert_eq!(caller.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        }
    }
}
