//! Clients that read and write keys, alone and many at once, now and in the past: each does one thing at a time, at any member,
//! and tells the judge what it was told.

use std::{collections::BTreeMap, rc::Rc};

use bytes::Bytes;
use kvnode_member::{Applied, MemberError};
use kvnode_mvcc::{
    ApplyError, Command, OpResult, RangeResult, ReadError, Record, RecordMeta, Response, TxnResult,
};
use kvnode_proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest,
    compare::{CompareTarget, TargetUnion},
    request_op::Request,
};

use crate::{
    clock::SECOND,
    history::{Change, Done, Seen, Sight, Told, interval},
    oracle::{Judgement, Violation},
    transactions::operations,
    users::User,
    world::{Phase, World},
};

/// Revisions that clients keep when they compact.
const KEPT: i64 = 10;

/// How often a client may read what it has just written, each time at any member.
const LOOKS: usize = 3;

/// What a client wants: operations that happen at once.
struct Wish {
    operations: Vec<Request>,
    /// The operations happen only if the key of the first was last written at this revision (0: never). Otherwise the client
    /// reads that key.
    only_if: Option<i64>,
}

/// What the client was told, or why no right member could have said it.
type Outcome = Result<Told, Violation>;

/// Goes on for ever.
pub async fn run(world: Rc<World>) {
    let mut user = User::new(Rc::clone(&world), "root");
    // The newest write that this client knows of each key.
    let mut known = BTreeMap::new();
    // What it reads next, without a pause.
    let mut looks: Vec<Bytes> = Vec::new();
    loop {
        let written = looks.pop();
        if written.is_none() {
            world.pause(SECOND).await;
        } else if world.is_for_etcd() {
            // That judge takes two requests of a client at one moment for concurrent ones.
            world.clock.pass(1).await;
        }
        if world.phase.get() == Phase::Rest {
            continue;
        }
        if world.chance(20) {
            compact(&mut user).await;
            continue;
        }
        let (wish, began) = (written.map_or_else(|| draw(&world, &known), read), world.clock.micros());
        match ask(&mut user, &wish).await {
            Some(Ok(Ok(told))) => {
                remember(&mut known, &told);
                // A read is most likely to be stale right after a write.
                if let Some(change) = told.changes.first().filter(|_| world.chance(500)) {
                    looks = vec![change.key.clone(); LOOKS];
                }
                note(&world, Done { began, ended: world.clock.micros(), told });
            }
            Some(Ok(Err(violation))) => world.judge(Err(violation)),
            Some(Err(error)) => {
                world.judge(wish.judge_refusal(&error));
                if matches!(error, MemberError::Apply(_) | MemberError::TooManyRequests) {
                    wish.values().for_each(|value| world.oracle.borrow_mut().history.refused(value));
                }
                world.stats.borrow_mut().unknown += 1;
            }
            None => world.stats.borrow_mut().unknown += 1,
        }
    }
}

fn note(world: &World, done: Done) {
    let mut stats = world.stats.borrow_mut();
    if done.told.changes.is_empty() {
        stats.reads += 1;
    } else {
        stats.writes += 1;
        world.newest_write.set(world.newest_write.get().max(done.began));
    }
    world.oracle.borrow_mut().history.done(done);
}

fn remember(known: &mut BTreeMap<Bytes, i64>, told: &Told) {
    for seen in told.sights.iter().flat_map(|sight| &sight.found) {
        known.insert(seen.key.clone(), seen.written);
    }
    for change in &told.changes {
        known.insert(change.key.clone(), if change.value.is_some() { told.revision } else { 0 });
    }
}

async fn compact(user: &mut User) {
    let revision = user.newest().0 - KEPT;
    if revision > KEPT {
        let physical = user.world.chance(300);
        // Another compaction may have been faster.
        user.propose(Command::Compaction(CompactionRequest { revision, physical })).await;
    }
}

/// One of the keys that clients write.
pub fn name(number: u64) -> Bytes {
    format!("k{number:03}").into()
}

fn read(key: Bytes) -> Wish {
    let single = RangeRequest { key, ..RangeRequest::default() };
    Wish { operations: vec![Request::RequestRange(single)], only_if: None }
}

fn draw(world: &World, known: &BTreeMap<Bytes, i64>) -> Wish {
    let number = world.below(world.keys);
    let (key, many) = (name(number), 2 + world.below(20));
    let single = RangeRequest { key: key.clone(), ..RangeRequest::default() };
    let delete = |range_end: Bytes| {
        let request = DeleteRangeRequest { key: key.clone(), range_end, prev_kv: true };
        vec![Request::RequestDeleteRange(request)]
    };
    let mut only_if = None;
    let operations = match world.below(100) {
        _ if world.is_new() => vec![Request::RequestRange(single)],
        0..=24 => vec![put(world, key)],
        25..=30 => (number..world.keys.min(number + many)).map(|number| put(world, name(number))).collect(),
        31..=36 => delete(Bytes::new()),
        37..=39 if !world.is_for_etcd() => delete(name(number + many)),
        40..=51 => {
            only_if = Some(known.get(&key).copied().unwrap_or(0));
            vec![put(world, key)]
        }
        // A look at the past, a write, and a look at what it did.
        52..=56 if !world.is_for_etcd() => {
            let past = RangeRequest { revision: past(world), ..single.clone() };
            vec![Request::RequestRange(past), put(world, key), Request::RequestRange(single)]
        }
        57..=74 => vec![Request::RequestRange(single)],
        _ => vec![Request::RequestRange(look(world, single, number + many))],
    };
    Wish { operations, only_if }
}

fn put(world: &World, key: Bytes) -> Request {
    // Some values are long enough to need several sectors, some pages. Each is written once.
    let filler = [0, 0, 0, 40, 700, 5000][world.below(6) as usize];
    let value = format!("{}:{}", world.number(), "x".repeat(filler)).into();
    Request::RequestPut(PutRequest { key, value, prev_kv: true, ..PutRequest::default() })
}

/// Some revision that was not long ago, and may be compacted.
fn past(world: &World) -> i64 {
    let back = world.below(30).cast_signed();
    (world.oracle.borrow().history.newest() - back).max(1)
}

/// A range of one key or several, or of all, now or in the past.
fn look(world: &World, single: RangeRequest, end: u64) -> RangeRequest {
    let mut request = single;
    match world.below(3) {
        0 => {}
        1 => request.range_end = name(end),
        _ => {
            request.key = Bytes::from_static(b"a");
            // Both ends mean the same here, but etcd's judge does not know `\0`.
            request.range_end = Bytes::from_static(if world.is_for_etcd() { b"~" } else { b"\0" });
        }
    }
    if !request.range_end.is_empty() && world.chance(300) {
        request.limit = 1 + world.below(20).cast_signed();
    }
    if world.chance(500) {
        request.revision = past(world);
    }
    request.count_only = !world.is_for_etcd() && world.chance(300);
    request
}

async fn ask(user: &mut User, wish: &Wish) -> Option<Result<Outcome, MemberError>> {
    let other = |answer: String| Violation(format!("an answer to something else: {answer}"));
    if let [Request::RequestRange(request)] = &wish.operations[..] {
        let outcome = user.range(request.clone()).await?;
        return Some(outcome.map(|range| {
            let (revision, answer) = (range.revision.0, [OpResult::Range(range)]);
            understand(revision, &wish.operations, &answer).ok_or_else(|| other(format!("{answer:?}")))
        }));
    }
    let outcome = user.propose(wish.command()).await?;
    Some(outcome.map(|applied| wish.understand(&applied).ok_or_else(|| other(format!("{applied:?}")))))
}

impl Wish {
    /// What the client wants instead if the key was written since.
    fn otherwise(&self) -> Vec<Request> {
        match (self.only_if, &self.operations[..]) {
            (Some(_), [Request::RequestPut(put), ..]) => {
                vec![Request::RequestRange(RangeRequest { key: put.key.clone(), ..RangeRequest::default() })]
            }
            _ => Vec::new(),
        }
    }

    fn values(&self) -> impl Iterator<Item = Bytes> {
        self.operations.iter().filter_map(|operation| match operation {
            Request::RequestPut(put) => Some(put.value.clone()),
            _ => None,
        })
    }

    fn command(&self) -> Command {
        match (self.only_if, &self.operations[..]) {
            (None, [Request::RequestPut(put)]) => Command::Put(put.clone()),
            (None, [Request::RequestDeleteRange(deletion)]) => Command::DeleteRange(deletion.clone()),
            (only_if, all) => Command::Txn(TxnRequest {
                compare: all.first().zip(only_if).into_iter().filter_map(is_unchanged).collect(),
                success: operations(all.to_vec()),
                failure: operations(self.otherwise()),
            }),
        }
    }

    /// What the client was told; `None` if the answer does not fit the wish.
    fn understand(&self, applied: &Applied) -> Option<Told> {
        let revision = applied.revision.0;
        match &applied.response {
            Response::Put(put) => understand(revision, &self.operations, &[OpResult::Put(put.clone())]),
            Response::DeleteRange(deletion) => {
                understand(revision, &self.operations, &[OpResult::DeleteRange(deletion.clone())])
            }
            Response::Txn(TxnResult { succeeded, responses, .. }) => {
                let otherwise = self.otherwise();
                let told =
                    understand(revision, if *succeeded { &self.operations } else { &otherwise }, responses)?;
                // Either way the client is shown the key as it was.
                let before = told.sights.first().and_then(|sight| sight.found.first());
                let written = before.map_or(0, |seen| seen.written);
                (self.only_if.is_none_or(|revision| revision == written) == *succeeded).then_some(told)
            }
            _ => None,
        }
    }

    /// Revisions are refused only if they were compacted, and then nothing else happened, either.
    fn judge_refusal(&self, error: &MemberError) -> Judgement {
        let asked = self.operations.iter().filter_map(|operation| match operation {
            Request::RequestRange(range) if range.revision > 0 => Some(range.revision),
            _ => None,
        });
        let is_right = match error {
            MemberError::Apply(ApplyError::Read(ReadError::Compacted(compacted))) => {
                asked.min().is_some_and(|asked| asked < compacted.0)
            }
            MemberError::Apply(ApplyError::Read(ReadError::FutureRevision(_))) => false,
            _ => true,
        };
        if is_right { Ok(()) } else { Err(Violation(format!("{error:?} for {:?}", self.operations))) }
    }
}

fn is_unchanged((operation, revision): (&Request, i64)) -> Option<Compare> {
    let Request::RequestPut(put) = operation else { return None };
    Some(Compare {
        target: CompareTarget::Mod as i32,
        key: put.key.clone(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Compare::default()
    })
}

/// What the client was told by the results of operations that happened at once, at this revision; `None` if they do not fit.
fn understand(revision: i64, operations: &[Request], results: &[OpResult]) -> Option<Told> {
    let mut told = Told { revision, ..Told::default() };
    if operations.len() != results.len() {
        return None;
    }
    for both in operations.iter().zip(results) {
        match both {
            (Request::RequestPut(put), OpResult::Put(result)) if result.revision.0 == revision => {
                told.changes.push(Change { key: put.key.clone(), value: Some(put.value.clone()) });
                told.sights.push(saw(&put.key, &Bytes::new(), revision - 1, result.prev_kv.as_slice()));
            }
            (Request::RequestDeleteRange(request), OpResult::DeleteRange(result)) => {
                let deleted = result.prev_kvs.iter().map(|record| Change { key: record.key(), value: None });
                told.changes.extend(deleted);
                let before = if told.changes.is_empty() { revision } else { revision - 1 };
                told.sights.push(saw(&request.key, &request.range_end, before, &result.prev_kvs));
            }
            (Request::RequestRange(request), OpResult::Range(result)) => {
                told.sights.push(looked(request, revision, result)?);
            }
            _ => return None,
        }
    }
    Some(told)
}

/// All keys of an interval at a revision.
fn saw(key: &Bytes, range_end: &Bytes, at: i64, found: &[Record]) -> Sight {
    let (keys, count) = (interval(key, range_end), found.len());
    Sight { keys, at, found: found.iter().map(seen).collect(), limit: usize::MAX, count }
}

fn looked(request: &RangeRequest, revision: i64, result: &RangeResult) -> Option<Sight> {
    let at = if request.revision > 0 { request.revision } else { revision };
    let limit = match usize::try_from(request.limit) {
        _ if request.count_only => 0,
        Ok(limit @ 1..) => limit,
        _ => usize::MAX,
    };
    let count = usize::try_from(result.count).ok()?;
    let is_cut = count > limit && !request.count_only;
    let sight = saw(&request.key, &request.range_end, at, &result.kvs);
    (result.more == is_cut).then_some(Sight { limit, count, ..sight })
}

fn seen(record: &Record) -> Seen {
    let RecordMeta { create_revision, mod_revision, version, .. } = record.meta();
    let (key, value) = (record.key(), record.value());
    Seen { key, value, created: create_revision, written: mod_revision, version }
}
