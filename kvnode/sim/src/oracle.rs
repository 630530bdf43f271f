//! Knows what members promised and what their states were, and judges it.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

use bytes::Bytes;
use kvnode_mvcc::{BUCKETS, KeyHash, Lease, Revision, View};
use kvnode_proto::{
    etcdserverpb::RangeRequest,
    raftpb::{HardState, Message, MessageType},
};
use kvnode_raft::DurableState;

use crate::{
    checkpoints::Checkpoints,
    clock::SECOND,
    history::{Change, History},
    holders::lease_of,
    rest::conf_state,
};

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation(pub String);

pub type Judgement = Result<(), Violation>;

/// Without a leader for so long, a member stands for election.
pub const ELECTION_TIMEOUT: u64 = SECOND;

/// Learners that the cluster may have at a time.
pub const LEARNERS_MAX: usize = 1;

/// Hashes are compared at each index that is a multiple of this, and whole checkpoints at fewer of them.
const HASH_EVERY: u64 = 8;
const CHECKPOINT_EVERY: u64 = 8 * HASH_EVERY;

/// What a member's state is at an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State {
    /// Term of the last applied entry.
    term: u64,
    revision: i64,
    compacted: i64,
}

/// Hashes of the keys, and of everything else that members agree on.
type Hashes = (KeyHash, u64);

/// What a member told others about its disk.
#[derive(Clone, Copy, Debug, Default)]
struct Promised {
    term: u64,
    /// Term and candidate of its newest vote.
    vote: (u64, u64),
    /// The newest term in which it told a leader how far its log goes, and how far that was.
    log: LogEnd,
}

/// Where a log ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    term: u64,
    pub index: u64,
}

impl LogEnd {
    pub fn of(state: &DurableState) -> Self {
        let start = Self { term: state.start.term, index: state.start.index };
        state.entries.last().map_or(start, |entry| Self { term: entry.term, index: entry.index })
    }
}

/// A lease with one key, as its holder knows it. Times in microseconds.
#[derive(Clone, Copy, Debug)]
struct Held {
    lives: u64,
    until: u64,
    /// It was not granted later than this.
    granted: u64,
    /// When its key was first seen to be gone, and the revision that deleted it.
    gone: Option<(u64, i64)>,
}

/// What every member must agree with.
#[derive(Debug, Default)]
pub struct Oracle {
    pub history: History,
    /// Who leads a term, and since when.
    leaders: BTreeMap<u64, (u64, u64)>,
    states: BTreeMap<u64, (State, u64)>,
    hashes: BTreeMap<u64, (Hashes, u64)>,
    pub checkpoints: Checkpoints,
    promised: BTreeMap<u64, Promised>,
    leases: BTreeMap<Bytes, Held>,
    pub hashes_compared: u64,
    /// The highest revision that any member compacted at.
    pub compacted: i64,
}

impl Oracle {
    /// A member leads at `now`, by its own belief. Returns whether the term had no leader yet.
    pub fn leads(&mut self, member: u64, term: u64, now: u64) -> Result<bool, Violation> {
        match self.leaders.get(&term) {
            None => {
                self.leaders.insert(term, (member, now));
                Ok(true)
            }
            Some((other, _)) if *other == member => Ok(false),
            Some((other, _)) => {
                Err(Violation(format!("term {term} has two leaders, m{other} and m{member}")))
            }
        }
    }

    /// Members at one index have the same state; hashes and checkpoints are compared now and then.
    pub fn applied(&mut self, member: u64, view: &View) -> Judgement {
        let (index, term) = view.applied();
        let (revision, compacted) = (view.revision().0, view.compact_revision().0);
        let state = State { term: term.0, revision, compacted };
        let (known, by) = *self.states.entry(index.0).or_insert((state, member));
        if known != state {
            return Err(Violation(format!("at index {index} m{by} has {known:?}, m{member} has {state:?}")));
        }
        self.compacted = self.compacted.max(compacted);
        let learners = view.members().iter().filter(|member| member.is_learner).count();
        if learners > LEARNERS_MAX {
            return Err(Violation(format!("m{member} has {learners} learners at index {index}")));
        }
        if view.conf_state().is_some_and(|told| told != conf_state(view)) {
            return Err(Violation(format!(
                "at index {index} the files of m{member} would name other members than it has"
            )));
        }
        if index.0 % HASH_EVERY != 0 {
            return Ok(());
        }
        judge_attached(member, view)?;
        let hashes = hashes(view).map_err(|error| Violation(format!("m{member}: {error}")))?;
        match self.hashes.get(&index.0) {
            None => {
                self.hashes.insert(index.0, (hashes, member));
            }
            Some((known, _)) if *known == hashes => self.hashes_compared += 1,
            Some((known, by)) => {
                let what = format!("hashes at index {index}: m{by} has {known:?}, m{member} has {hashes:?}");
                return Err(Violation(what));
            }
        }
        if index.0 % CHECKPOINT_EVERY == 0 { self.checkpoints.compare(member, view) } else { Ok(()) }
    }

    /// A message leaves a member: its term, and a vote in it, are on the sender's disk.
    pub fn sent(&mut self, member: u64, message: &Message) -> Judgement {
        let kind = message.r#type();
        if kind == MessageType::MsgApp
            && message.entries.iter().zip(message.index + 1..).any(|(entry, index)| entry.index != index)
        {
            return Err(Violation(format!("m{member} sends entries that do not follow {}", message.index)));
        }
        if !promises_term(kind) {
            return Ok(());
        }
        let promised = self.promised.entry(member).or_default();
        promised.term = promised.term.max(message.term);
        if kind == MessageType::MsgAppResp && !message.reject {
            promised.log = promised.log.max(LogEnd { term: message.term, index: message.index });
        }
        let vote = match kind {
            MessageType::MsgVote => Some(message.from),
            MessageType::MsgVoteResp if !message.reject => Some(message.to),
            _ => None,
        };
        let Some(vote) = vote else { return Ok(()) };
        let before = std::mem::replace(&mut promised.vote, (message.term, vote));
        if before.0 == message.term && before.1 != vote {
            return Err(Violation(format!("m{member} votes twice in term {}", message.term)));
        }
        Ok(())
    }

    /// A member starts from this hard state and this log.
    pub fn started(&self, member: u64, state: &HardState, last: LogEnd) -> Judgement {
        let Some(promised) = self.promised.get(&member) else { return Ok(()) };
        let forgot_vote = promised.vote.0 == state.term && promised.vote.1 != state.vote;
        // A later leader may have replaced the entries.
        let forgot_entries =
            state.term.max(last.term) == promised.log.term && last.index < promised.log.index;
        if state.term < promised.term || forgot_vote || forgot_entries {
            return Err(Violation(format!(
                "m{member} promised {promised:?} and starts with {state:?}, {last:?}"
            )));
        }
        Ok(())
    }

    /// The member is gone for good with its disk.
    pub fn forget(&mut self, member: u64) {
        self.promised.remove(&member);
    }

    /// The holder of a lease is told at `now` that it has so long to live, counted from when the holder asked.
    pub fn lease_lives(&mut self, key: &Bytes, asked: u64, lives: u64, now: u64) {
        let until = asked + lives;
        let lease = self.leases.entry(key.clone()).or_insert(Held { lives, until, granted: now, gone: None });
        lease.until = lease.until.max(until);
    }

    /// How long a lease lives by its grant.
    pub fn granted(&self, key: &Bytes) -> u64 {
        self.leases.get(key).map_or(0, |lease| lease.lives)
    }

    /// A lease that was not seen to end, if there is one.
    pub fn living_lease(&self) -> Option<i64> {
        let living = self.leases.iter().filter(|(_, lease)| lease.gone.is_none());
        lease_of(living.max_by_key(|(_, lease)| lease.until)?.0)
    }

    /// Its holder ended the lease, so its key may go at any time. Returns until when it would have lived at least.
    pub fn lease_ends(&mut self, key: &Bytes) -> u64 {
        self.leases.remove(key).map_or(0, |lease| lease.until)
    }

    /// The holder of a lease is told at `now` that there is none.
    pub fn lease_refused(&self, key: &Bytes, now: u64) -> Judgement {
        match self.leases.get(key) {
            Some(lease) if now < lease.until => {
                Err(Violation(format!("the lease of {key:?} is unknown too early: {lease:?}")))
            }
            _ => Ok(()),
        }
    }

    /// The leader of `term` says that a lease ends before this time. A leader that has been replaced may know of less.
    pub fn lease_is_counted(&self, key: &Bytes, term: u64, ends_before: u64) -> Judgement {
        let is_newest = self.leaders.keys().next_back() == Some(&term);
        match self.leases.get(key) {
            Some(lease) if is_newest && ends_before < lease.until => {
                Err(Violation(format!("the leader of term {term} knows nothing of a renewal of {key:?}")))
            }
            _ => Ok(()),
        }
    }

    /// Changes of a revision that was heard of for the first time.
    pub fn changed(&mut self, revision: i64, changes: &[Change], now: u64) {
        for change in changes.iter().filter(|change| change.value.is_none()) {
            if let Some(lease) = self.leases.get_mut(&change.key) {
                lease.gone.get_or_insert((now, revision));
            }
        }
    }

    /// Judges leases and all answers, once every member has told everything.
    pub fn judge(&self) -> Judgement {
        for (key, lease) in &self.leases {
            let Some((gone, revision)) = lease.gone else { continue };
            if gone < lease.until {
                let early = (lease.until - gone) as f64 / SECOND as f64;
                return Err(Violation(format!("the lease of {key:?} ended {early:.3} s too early")));
            }
            let decided = self.term_of(revision).and_then(|term| self.leaders.get(&term));
            if let Some((leader, elected)) = decided
                && lease.granted < *elected
                && gone < elected + ELECTION_TIMEOUT + lease.lives
            {
                let what = format!("m{leader} ended the lease of {key:?} before it could be renewed there");
                return Err(Violation(format!("{what}: elected at {elected}, {lease:?}")));
            }
        }
        self.history.judge()
    }

    /// The term of the entry that made this revision, if the states before and after it tell.
    fn term_of(&self, revision: i64) -> Option<u64> {
        let states = || self.states.values().map(|(state, _)| state);
        let before = states().take_while(|state| state.revision < revision).last()?;
        let after = states().find(|state| state.revision >= revision)?;
        (before.term == after.term).then_some(after.term)
    }
}

/// Whether the sender of such a message has its term on its disk. Pre-votes speak of a term that has not come, and what a
/// follower asks of its leader promises nothing.
fn promises_term(kind: MessageType) -> bool {
    matches!(
        kind,
        MessageType::MsgVote
            | MessageType::MsgVoteResp
            | MessageType::MsgApp
            | MessageType::MsgAppResp
            | MessageType::MsgSnap
            | MessageType::MsgHeartbeat
            | MessageType::MsgHeartbeatResp
            | MessageType::MsgTimeoutNow
            | MessageType::MsgReadIndexResp
    )
}

/// The keys that would end with a lease are those that name it.
fn judge_attached(member: u64, view: &View) -> Judgement {
    // The keys before these never have a lease.
    let (key, range_end) = (Bytes::from_static(b"l"), Bytes::from_static(b"\0"));
    let keys =
        view.range(&RangeRequest { key, range_end, ..RangeRequest::default() }).unwrap_or_default().kvs;
    let named: BTreeSet<_> =
        keys.iter().map(|kv| (kv.meta().lease, kv.key())).filter(|(lease, _)| *lease != 0).collect();
    let of_lease = |lease: Lease| view.lease_keys(lease.id).into_iter().map(move |key| (lease.id.0, key));
    let attached: BTreeSet<_> = view.leases().into_iter().flat_map(of_lease).collect();
    match named == attached {
        true => Ok(()),
        false => {
            Err(Violation(format!("the leases of m{member} hold {attached:?}, and its keys name {named:?}")))
        }
    }
}

/// Of everything that does not depend on how far a member has got with forgetting.
fn hashes(view: &View) -> Result<Hashes, kvnode_mvcc::ReadError> {
    let mut others = DefaultHasher::new();
    for bucket in BUCKETS.iter().filter(|bucket| !["key", "meta"].contains(bucket)) {
        view.bucket_items(bucket).for_each(|row| row.hash(&mut others));
    }
    Ok((view.hash_kv(Revision(0))?, others.finish()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> Bytes {
        Bytes::from_static(b"l")
    }

    fn message(kind: MessageType, term: u64, to: u64) -> Message {
        Message { r#type: kind as i32, from: 1, term, to, ..Message::default() }
    }

    #[test]
    fn members_that_lead_vote_or_forget_against_their_word_are_noticed() {
        let mut oracle = Oracle::default();
        oracle.leads(1, 5, 0).unwrap();
        oracle.leads(2, 5, 0).unwrap_err();
        oracle.sent(1, &message(MessageType::MsgVoteResp, 3, 2)).unwrap();
        oracle.sent(1, &message(MessageType::MsgAppResp, 4, 2)).unwrap();
        oracle.sent(1, &message(MessageType::MsgVoteResp, 4, 2)).unwrap();
        oracle.sent(1, &message(MessageType::MsgPreVote, 5, 2)).unwrap();
        oracle.started(1, &HardState { term: 4, vote: 2, commit: 9 }, LogEnd::default()).unwrap();
        oracle.started(1, &HardState { term: 4, vote: 3, commit: 9 }, LogEnd::default()).unwrap_err();
        oracle.started(1, &HardState { term: 3, vote: 2, commit: 9 }, LogEnd::default()).unwrap_err();
        oracle.sent(1, &message(MessageType::MsgVoteResp, 4, 3)).unwrap_err();
    }

    fn deleted(oracle: &mut Oracle, revision: i64, now: u64) {
        oracle.changed(revision, &[Change { key: key(), value: None }], now);
    }

    #[test]
    fn a_lease_that_ends_before_its_time_is_noticed() {
        let mut oracle = Oracle::default();
        oracle.lease_lives(&key(), 0, 5 * SECOND, 0);
        oracle.lease_refused(&key(), 5 * SECOND).unwrap();
        oracle.lease_refused(&key(), 4 * SECOND).unwrap_err();
        deleted(&mut oracle, 1, 5 * SECOND);
        oracle.judge().unwrap();
        oracle.lease_lives(&key(), SECOND, 5 * SECOND, SECOND);
        oracle.judge().unwrap_err();
    }

    #[test]
    fn a_leader_that_gives_a_lease_less_than_its_full_time_is_noticed() {
        let judge = |gone: u64, granted: u64| {
            let mut oracle = Oracle::default();
            let state = |revision| State { term: 7, revision, compacted: -1 };
            oracle.states.extend([(1, (state(1), 1)), (2, (state(2), 1))]);
            oracle.history.heard(1, 2, &[]).unwrap();
            oracle.leads(1, 7, 3 * SECOND).unwrap();
            oracle.lease_lives(&key(), 0, 2 * SECOND, granted);
            deleted(&mut oracle, 2, gone);
            oracle.judge()
        };
        judge(6 * SECOND, SECOND).unwrap();
        judge(5 * SECOND, SECOND).unwrap_err();
        judge(5 * SECOND, 4 * SECOND).unwrap();
    }
}
