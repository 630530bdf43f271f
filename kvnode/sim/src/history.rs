//! Every change of the keys, and what clients were told: whether the two fit together.
//!
//! Changes are heard from members' own watches, so these are judged with every run: each member must tell of every revision,
//! once and in order, and all of them must tell the same.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use bytes::Bytes;
use kvnode_mvcc::ChangeKind;

use crate::oracle::{Judgement, Violation};

/// How the keys begin that get the same values again and again. Every other value is written once.
pub const REWRITTEN: &str = "q";

/// A key after a change: its value, or `None` if it was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub key: Bytes,
    pub value: Option<Bytes>,
}

/// A key as a client saw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub key: Bytes,
    pub value: Bytes,
    /// Revisions of the put that made the key, and of the newest one.
    pub created: i64,
    pub written: i64,
    /// How many puts that were.
    pub version: i64,
}

impl Seen {
    /// The key after a put; `before` is what it was.
    fn put(before: Option<&Self>, key: &Bytes, value: &Bytes, revision: i64) -> Self {
        let (created, versions) = before.map_or((revision, 0), |before| (before.created, before.version));
        Self { key: key.clone(), value: value.clone(), created, written: revision, version: versions + 1 }
    }
}

/// The keys of an interval as they were at a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sight {
    pub keys: Range<Bytes>,
    pub at: i64,
    /// The first of them: no more than `limit`.
    pub found: Vec<Seen>,
    pub limit: usize,
    /// How many there are.
    pub count: usize,
}

/// The keys that `key` and `range_end` mean to etcd. The simulation writes none behind `~`.
pub fn interval(key: &Bytes, range_end: &Bytes) -> Range<Bytes> {
    let end = match &range_end[..] {
        [] => [&key[..], &b"\0"[..]].concat().into(),
        [0] => Bytes::from_static(b"~"),
        _ => range_end.clone(),
    };
    key.clone()..end
}

/// What a client was told.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// The store's revision at which it took place.
    pub revision: i64,
    /// What it did; nothing for a read.
    pub changes: Vec<Change>,
    pub sights: Vec<Sight>,
}

/// An operation that succeeded. Times in microseconds.
#[derive(Clone, Debug)]
pub struct Done {
    pub began: u64,
    pub ended: u64,
    pub told: Told,
}

/// What a watcher was sent, over all its connections.
#[derive(Clone, Debug)]
pub struct Watched {
    pub keys: Range<Bytes>,
    /// It asked not to hear of such changes.
    pub without: Option<ChangeKind>,
    /// It was promised every other change of these revisions.
    pub revisions: Range<i64>,
    pub changes: Vec<(i64, Change)>,
}

impl Watched {
    fn wants(&self, change: &Change) -> bool {
        let kind = if change.value.is_some() { ChangeKind::Put } else { ChangeKind::Delete };
        self.keys.contains(&change.key) && self.without != Some(kind)
    }
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct History {
    changes: BTreeMap<i64, Vec<Change>>,
    /// Every client writes a value once.
    values: BTreeSet<Bytes>,
    /// Values of writes that were refused.
    refused: Vec<Bytes>,
    done: Vec<Done>,
    watched: Vec<Watched>,
}

impl History {
    /// A member tells of a revision. Returns whether it is the first to do so.
    ///
    /// # Errors
    /// Another member told something else, or one request was applied twice.
    pub fn heard(&mut self, member: u64, revision: i64, changes: &[Change]) -> Result<bool, Violation> {
        if let Some(known) = self.changes.get(&revision) {
            return match known == changes {
                true => Ok(false),
                false => Err(Violation(format!(
                    "m{member} tells {changes:?} of revision {revision}, others {known:?}"
                ))),
            };
        }
        let once = changes.iter().filter(|change| !change.key.starts_with(REWRITTEN.as_bytes()));
        for value in once.filter_map(|change| change.value.as_ref()) {
            if !self.values.insert(value.clone()) {
                return Err(Violation(format!(
                    "a request was applied twice, again at revision {revision}: {changes:?}"
                )));
            }
        }
        self.changes.insert(revision, changes.to_vec());
        Ok(true)
    }

    /// A client was answered.
    pub fn done(&mut self, done: Done) {
        self.done.push(done);
    }

    /// A client was told that the write of this value did not happen.
    pub fn refused(&mut self, value: Bytes) {
        self.refused.push(value);
    }

    /// A watcher was sent all of this.
    pub fn watched(&mut self, watched: Watched) {
        self.watched.push(watched);
    }

    /// The newest revision that a member told of.
    pub fn newest(&self) -> i64 {
        self.changes.last_key_value().map_or(1, |(revision, _)| *revision)
    }

    /// The revision that wrote this value, if any did.
    pub fn revision_of(&self, value: &Bytes) -> Option<i64> {
        let wrote = |changes: &Vec<Change>| changes.iter().any(|change| change.value.as_ref() == Some(value));
        self.changes.iter().find(|(_, changes)| wrote(changes)).map(|(revision, _)| *revision)
    }

    /// Judges all that clients were told, once every member has told everything.
    ///
    /// Revisions order all writes. So answers are linearizable if, and only if, each fits into that order: it did and saw what
    /// belongs to its revision, and no answer that came before it was asked for has a higher revision (a write's must be
    /// higher than those, too).
    pub fn judge(&self) -> Judgement {
        if let Some(missing) = (2..=self.newest()).find(|revision| !self.changes.contains_key(revision)) {
            return Err(Violation(format!("no member told of revision {missing}")));
        }
        if let Some(value) = self.refused.iter().find(|value| self.values.contains(*value)) {
            return Err(Violation(format!("a write was refused and happened all the same: {value:?}")));
        }
        self.judge_order()?;
        let keys = self.by_key();
        for done in &self.done {
            let Told { revision, changes, sights } = &done.told;
            if !changes.is_empty() && self.changes.get(revision) != Some(changes) {
                return Err(Violation(format!("an acknowledged write is not in the log: {done:?}")));
            }
            for sight in sights {
                let inside = keys.range(sight.keys.clone());
                let expected: Vec<&Seen> = inside
                    .filter_map(|(_, writes)| writes.range(..=sight.at).next_back()?.1.as_ref())
                    .collect();
                let shown = &expected[..expected.len().min(sight.limit)];
                if sight.count != expected.len() || !shown.iter().copied().eq(&sight.found) {
                    return Err(Violation(format!("should have seen {expected:?}: {done:?}")));
                }
            }
        }
        self.watched.iter().try_for_each(|watched| self.judge_watched(watched))
    }

    /// In the order of time: no answer goes back behind the highest revision of all that ended before it began.
    fn judge_order(&self) -> Judgement {
        let mut ended: Vec<_> = self.done.iter().map(|done| (done.ended, done.told.revision)).collect();
        ended.sort_unstable();
        let mut ended = ended.into_iter().peekable();
        let mut began: Vec<&Done> = self.done.iter().collect();
        began.sort_unstable_by_key(|done| done.began);
        let mut floor = 0;
        for done in began {
            while let Some((_, revision)) = ended.next_if(|(at, _)| *at < done.began) {
                floor = floor.max(revision);
            }
            let writes = i64::from(!done.told.changes.is_empty());
            if done.told.revision < floor + writes {
                return Err(Violation(format!(
                    "stale: revision {floor} was seen before this began: {done:?}"
                )));
            }
        }
        Ok(())
    }

    /// What each key was from which revision on.
    fn by_key(&self) -> BTreeMap<Bytes, BTreeMap<i64, Option<Seen>>> {
        let mut keys: BTreeMap<Bytes, BTreeMap<i64, Option<Seen>>> = BTreeMap::new();
        for (revision, changes) in &self.changes {
            for Change { key, value } in changes {
                let writes = keys.entry(key.clone()).or_default();
                let before = writes.last_key_value().and_then(|(_, before)| before.as_ref());
                let now = value.as_ref().map(|value| Seen::put(before, key, value, *revision));
                writes.insert(*revision, now);
            }
        }
        keys
    }

    fn judge_watched(&self, watched: &Watched) -> Judgement {
        let expected = self.changes.range(watched.revisions.clone()).flat_map(|(revision, changes)| {
            let inside = changes.iter().filter(|change| watched.wants(change));
            inside.map(move |change| (*revision, change))
        });
        let found = watched.changes.iter().map(|(revision, change)| (*revision, change));
        match expected.clone().eq(found) {
            true => Ok(()),
            false => Err(Violation(format!(
                "a watcher should have heard {:?}: {watched:?}",
                expected.collect::<Vec<_>>()
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(revision: i64) -> Change {
        Change { key: "k".into(), value: Some(revision.to_string().into()) }
    }

    fn write(began: u64, ended: u64, revision: i64) -> Done {
        Done { began, ended, told: Told { revision, changes: vec![change(revision)], sights: Vec::new() } }
    }

    fn read(began: u64, ended: u64, revision: i64, found: i64) -> Done {
        let value = Bytes::from(found.to_string());
        let seen = Seen { key: "k".into(), value, created: 2, written: found, version: found - 1 };
        let keys = interval(&seen.key, &Bytes::new());
        let sight = Sight { keys, at: revision, found: vec![seen], limit: usize::MAX, count: 1 };
        Done { began, ended, told: Told { revision, changes: Vec::new(), sights: vec![sight] } }
    }

    fn history() -> History {
        let mut history = History::default();
        for revision in 2..5 {
            assert_eq!(history.heard(1, revision, &[change(revision)]), Ok(true));
        }
        history
    }

    fn judge(answers: impl IntoIterator<Item = Done>) -> Judgement {
        let mut history = history();
        answers.into_iter().for_each(|done| history.done(done));
        history.judge()
    }

    #[test]
    fn answers_that_fit_the_order_of_revisions_are_accepted() {
        judge([write(0, 10, 2), read(5, 20, 2, 2), write(6, 30, 3), read(7, 31, 2, 2), read(40, 50, 4, 4)])
            .unwrap();
    }

    #[test]
    fn stale_reads_lost_writes_and_swapped_writes_are_noticed() {
        let stale = judge([write(0, 10, 3), read(11, 12, 2, 2)]).unwrap_err();
        assert!(stale.0.starts_with("stale"), "{stale:?}");
        judge([write(0, 10, 9)]).unwrap_err();
        judge([write(0, 10, 3), write(11, 12, 2)]).unwrap_err();
        judge([read(0, 10, 3, 2)]).unwrap_err();
        judge([read(0, 10, 4, 4), read(11, 20, 3, 3)]).unwrap_err();
    }

    #[test]
    fn keys_that_are_missing_or_miscounted_are_noticed() {
        let change = |change: fn(&mut Sight)| {
            let mut done = read(0, 10, 4, 4);
            change(&mut done.told.sights[0]);
            judge([done])
        };
        change(|sight| (sight.found, sight.limit) = (Vec::new(), 0)).unwrap();
        change(|sight| sight.found.clear()).unwrap_err();
        change(|sight| sight.count = 2).unwrap_err();
        change(|sight| sight.found[0].version = 1).unwrap_err();
        change(|sight| sight.keys = interval(&"a".into(), &"k".into())).unwrap_err();
    }

    #[test]
    fn members_that_disagree_and_requests_that_are_applied_twice_are_noticed() {
        let mut history = history();
        assert_eq!(history.heard(2, 4, &[change(4)]), Ok(false));
        history.heard(3, 4, &[change(3)]).unwrap_err();
        history.heard(1, 5, &[change(4)]).unwrap_err();
    }

    #[test]
    fn watchers_must_hear_everything_once_and_in_order() {
        let judge = |revisions: &[i64]| {
            let changes = revisions.iter().map(|revision| (*revision, change(*revision))).collect();
            let mut history = history();
            history.watched(Watched {
                keys: "k".into().."l".into(),
                without: None,
                revisions: 3..5,
                changes,
            });
            history.judge()
        };
        judge(&[3, 4]).unwrap();
        for wrong in [&[4][..], &[3], &[3, 3, 4], &[4, 3], &[2, 3, 4]] {
            judge(wrong).unwrap_err();
        }
    }
}
