//! A client that sends transactions of every shape: conditions on intervals, ranges with all their options, puts that move keys
//! between leases. Each transaction first reads all keys of this client, so the [`Model`] can say what the rest has to answer.

use std::rc::Rc;

use bytes::Bytes;
use kvnode_member::Applied;
use kvnode_mvcc::{Command, OpResult, Response};
use kvnode_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    compare::{CompareTarget, TargetUnion},
    range_request::{SortOrder, SortTarget},
    request_op::Request,
};

use crate::{
    clock::SECOND,
    history::REWRITTEN,
    model::{Answer, Model},
    oracle::{Judgement, Violation},
    users::User,
    world::{Phase, World},
};

/// How many keys it writes.
const KEYS: u64 = 6;

/// Goes on for ever.
pub async fn run(world: Rc<World>) {
    let mut user = User::new(Rc::clone(&world), "root");
    loop {
        world.pause(3 * SECOND).await;
        if world.phase.get() == Phase::Rest || world.is_new() {
            continue;
        }
        let txn = draw(&world);
        // It is refused if a lease has ended, or if a key is missing whose value or lease is to stay.
        if let Some(Ok(applied)) = user.propose(Command::Txn(txn.clone())).await {
            world.stats.borrow_mut().transactions += 1;
            world.judge(judge(&txn, &applied));
        }
    }
}

fn judge(txn: &TxnRequest, applied: &Applied) -> Judgement {
    if let Response::Txn(result) = &applied.response
        && let Some(OpResult::Range(before)) = result.responses.first()
    {
        let expected = Model::new(&before.kvs, applied.revision.0).txn(txn);
        let found = Answer::from(&OpResult::Txn(result.clone()));
        return match found == expected {
            true => Ok(()),
            false => Err(Violation(format!(
                "a transaction should have answered {expected:?}, not {found:?}: {txn:?}"
            ))),
        };
    }
    Err(Violation(format!("an answer to something else: {applied:?}")))
}

fn key(number: u64) -> Bytes {
    format!("{REWRITTEN}{number}").into()
}

/// A branch of these requests.
pub fn operations(requests: impl IntoIterator<Item = Request>) -> Vec<RequestOp> {
    requests.into_iter().map(|request| RequestOp { request: Some(request) }).collect()
}

/// All keys, reads and writes under conditions, and all keys again.
fn draw(world: &World) -> TxnRequest {
    let all = || {
        Request::RequestRange(RangeRequest { key: key(0), range_end: key(KEYS), ..RangeRequest::default() })
    };
    let choice = |branch: fn(&World) -> Vec<Request>| {
        let compare = (0..=world.below(2)).map(|_| condition(world)).collect();
        let (success, failure) = (operations(branch(world)), operations(branch(world)));
        Request::RequestTxn(TxnRequest { compare, success, failure })
    };
    let success = operations([all(), choice(reads), choice(writes), choice(reads), choice(reads), all()]);
    TxnRequest { success, ..TxnRequest::default() }
}

/// One key or several, as the first one and the end.
fn subject(world: &World) -> (Bytes, Bytes) {
    let first = world.below(KEYS);
    (key(first), if world.chance(300) { Bytes::new() } else { key(first + 1 + world.below(KEYS - first)) })
}

/// A revision of late, at which one of the keys may have been written.
fn revision(world: &World) -> i64 {
    (world.oracle.borrow().history.newest() - world.below(12).cast_signed()).max(0)
}

fn lease(world: &World) -> i64 {
    world.oracle.borrow().living_lease().filter(|_| world.chance(400)).unwrap_or(0)
}

fn value(world: &World) -> Bytes {
    world.below(4).to_string().into()
}

fn condition(world: &World) -> Compare {
    let (target, wanted) = match world.below(5) {
        0 => (CompareTarget::Version, TargetUnion::Version(world.below(4).cast_signed())),
        1 => (CompareTarget::Create, TargetUnion::CreateRevision(revision(world))),
        2 => (CompareTarget::Mod, TargetUnion::ModRevision(revision(world))),
        3 => (CompareTarget::Value, TargetUnion::Value(value(world))),
        _ => (CompareTarget::Lease, TargetUnion::Lease(lease(world))),
    };
    let ((key, range_end), result) = (subject(world), [0, 1, 2, 3][world.below(4) as usize]);
    Compare { result, target: target as i32, key, range_end, target_union: Some(wanted) }
}

fn reads(world: &World) -> Vec<Request> {
    let (key, range_end) = subject(world);
    let bound = || if world.chance(150) { revision(world) } else { 0 };
    let targets =
        [SortTarget::Key, SortTarget::Version, SortTarget::Create, SortTarget::Mod, SortTarget::Value];
    let (target, order) = match world.below(3) {
        0 => (SortTarget::Key, SortOrder::None),
        1 => (targets[world.below(5) as usize], SortOrder::Ascend),
        _ => (targets[world.below(5) as usize], SortOrder::Descend),
    };
    vec![Request::RequestRange(RangeRequest {
        key,
        range_end,
        limit: world.below(3).cast_signed(),
        sort_target: target as i32,
        sort_order: order as i32,
        keys_only: world.chance(200),
        count_only: world.chance(100),
        min_mod_revision: bound(),
        max_mod_revision: bound(),
        min_create_revision: bound(),
        max_create_revision: bound(),
        ..RangeRequest::default()
    })]
}

/// A transaction may put each key once. Its deletions may overlap.
fn writes(world: &World) -> Vec<Request> {
    if world.chance(200) {
        let delete = |(key, range_end)| DeleteRangeRequest { key, range_end, prev_kv: world.chance(500) };
        return [subject(world), subject(world)].map(delete).map(Request::RequestDeleteRange).into();
    }
    let put = |number| {
        let (ignore_value, ignore_lease) = (world.chance(50), world.chance(50));
        let value = if ignore_value { Bytes::new() } else { value(world) };
        let lease = if ignore_lease { 0 } else { lease(world) };
        let prev_kv = world.chance(500);
        Request::RequestPut(PutRequest {
            key: key(number),
            value,
            lease,
            prev_kv,
            ignore_value,
            ignore_lease,
        })
    };
    (0..KEYS).filter(|_| world.chance(400)).map(put).collect()
}
