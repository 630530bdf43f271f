//! The KV service (etcd: `server/etcdserver/api/v3rpc/key.go`, `v3_server.go`).
//!
//! Writes go through raft. Reads do not: a linearizable one waits until this member is as current as the cluster was
//! when it came in, a serializable one does not even do that.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    time::Instant,
};

use kvnode_member::{Applied, Caller};
use kvnode_mvcc::{
    Command, Request, Response, TxnResult, View, fetch_limit, is_read_only, is_serializable, quota, validate,
};
use kvnode_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
    RangeRequest, RequestHeader, TxnRequest, TxnResponse, request_op,
};
use tonic::Status;

use super::{
    call::Call,
    codec::RangeAnswer,
    convert::{self, wrong_answer},
    maintenance::off_thread,
    permit::Permit,
};
use crate::error::{not_supported_for_learner, status};

/// Reads keys.
pub async fn range(call: Call, request: RangeRequest) -> Result<RangeAnswer, Status> {
    let services = &call.services;
    if !request.serializable && services.member.is_learner() {
        return Err(not_supported_for_learner());
    }
    validate::range(&request).map_err(status)?;
    let started = Instant::now();
    let outcome = read(&call, &request).await;
    services.metrics.mvcc.range_total.inc();
    services.durations.range.observe(started, &outcome);
    outcome
}

async fn read(call: &Call, request: &RangeRequest) -> Result<RangeAnswer, Status> {
    let services = &call.services;
    if !request.serializable {
        call.linearize().await?;
    }
    let Permit { view, who } = call.permit(|may, who| may.range(who.requester(), request)).await?;
    let started = Instant::now();
    let result = if is_large(&view, request) {
        let request = request.clone();
        off_thread(move || view.range(&request)).await?
    } else {
        view.range(request)
    };
    services.durations.reading.observe(started, &result);
    call.still(&who)?;
    let result = result.map_err(status)?;
    Ok(RangeAnswer::new(services.header(result.revision), result))
}

/// Whether reading would keep the thread from its other connections for long. Counting costs next to nothing.
fn is_large(view: &View, request: &RangeRequest) -> bool {
    let is_page = fetch_limit(request).is_some_and(|keys| keys <= LARGE_RANGE_KEYS);
    if request.range_end.is_empty() || request.count_only || is_page {
        return false;
    }
    let count = RangeRequest { count_only: true, ..request.clone() };
    view.range(&count)
        .is_ok_and(|result| usize::try_from(result.count).is_ok_and(|keys| keys > LARGE_RANGE_KEYS))
}

/// Whether a branch of a read-only transaction has a large range. Such a transaction has nothing but ranges.
fn reads_much(view: &View, request: &TxnRequest) -> bool {
    request.success.iter().chain(&request.failure).any(|operation| {
        matches!(&operation.request, Some(request_op::Request::RequestRange(range)) if is_large(view, range))
    })
}

/// Keys that are read on the spot: a millisecond's work, at which handing it over and back begins to pay.
const LARGE_RANGE_KEYS: usize = 5_000;

/// Writes a key.
pub async fn put(call: Call, request: PutRequest) -> Result<PutResponse, Status> {
    call.has_room(quota::put_cost_bytes(&request)).await?;
    validate::put(&request).map_err(status)?;
    match call.propose(Command::Put(request)).await?.response {
        Response::Put(result) => Ok(convert::put(call.services.header(result.revision), &result)),
        _ => Err(wrong_answer()),
    }
}

/// Deletes keys.
pub async fn delete_range(call: Call, request: DeleteRangeRequest) -> Result<DeleteRangeResponse, Status> {
    validate::delete_range(&request).map_err(status)?;
    match call.propose(Command::DeleteRange(request)).await?.response {
        Response::DeleteRange(result) => {
            Ok(convert::delete_range(call.services.header(result.revision), &result))
        }
        _ => Err(wrong_answer()),
    }
}

/// Compares and then reads or writes, all at once.
pub async fn txn(call: Call, request: TxnRequest) -> Result<TxnResponse, Status> {
    let services = &call.services;
    call.has_room(quota::txn_cost_bytes(&request)).await?;
    validate::txn(&request, services.settings.max_txn_ops).map_err(status)?;
    let result = if is_read_only(&request) {
        if !is_serializable(&request) {
            call.linearize().await?;
        }
        let started = Instant::now();
        let outcome = read_txn(&call, &request).await;
        services.durations.read_only_txn.observe(started, &outcome);
        outcome?
    } else {
        match call.propose(Command::Txn(request)).await?.response {
            Response::Txn(result) => result,
            _ => return Err(wrong_answer()),
        }
    };
    let header = match result.revision {
        Some(revision) => services.header(revision),
        None => services.header_now(),
    };
    Ok(convert::txn(Some(header), &result))
}

async fn read_txn(call: &Call, request: &TxnRequest) -> Result<TxnResult, Status> {
    let Permit { view, who } = call.permit(|may, who| may.txn(who.requester(), request)).await?;
    call.services.metrics.mvcc.txn_total.inc();
    let result = if reads_much(&view, request) {
        let request = request.clone();
        off_thread(move || view.txn(&request)).await?
    } else {
        view.txn(request)
    };
    call.still(&who)?;
    result.map_err(status)
}

/// Forgets old revisions.
pub async fn compact(call: Call, request: CompactionRequest) -> Result<CompactionResponse, Status> {
    call.admin().await?;
    let applied = call.propose(Command::Compaction(request)).await?;
    match applied.response {
        Response::Compact => Ok(CompactionResponse { header: Some(call.services.header(applied.revision)) }),
        _ => Err(wrong_answer()),
    }
}

impl Call {
    /// Puts a command through raft, in the caller's name. A request for a token has no caller yet: its password was
    /// compared before.
    pub(super) async fn propose(&self, command: Command) -> Result<Applied, Status> {
        let started = Instant::now();
        let Caller { user, auth_revision } = match command {
            Command::Authenticate(_) => Caller::default(),
            _ => self.identity().await?,
        };
        let durations = self.services.durations.of(&command);
        let header = RequestHeader { id: 0, username: user, auth_revision };
        let outcome = together(pin!(self.services.member.propose(Request { header, command }))).await;
        durations.observe(started, &outcome);
        if let (Some(trace), Ok(applied)) = (&self.trace, &outcome) {
            trace.applied(started, applied.index, &self.services.metrics.stages);
        }
        outcome.map_err(status)
    }

    /// Waits until this member is as current as the cluster was when the call came in.
    ///
    /// # Errors
    /// The members did not agree in time.
    pub(super) async fn linearize(&self) -> Result<(), Status> {
        let _agreement = self.trace.as_ref().map(|trace| trace.part("raft"));
        together(pin!(self.services.member.linearize())).await.map_err(status)
    }
}

/// Waits for the member, which answers many calls at a time, and from another thread. Each call lets the others of its thread
/// hear their answers, too, before it goes on. So a connection sends all of them with one write. Otherwise the runtime, which
/// prefers tasks that its own thread woke, would run the connection after each call.
///
/// The caller pins the answer, or this future would hold it twice.
async fn together<T>(mut answer: Pin<&mut impl Future<Output = T>>) -> T {
    let mut waited = false;
    let answer = poll_fn(|context| {
        let polled = answer.as_mut().poll(context);
        waited |= polled.is_pending();
        polled
    });
    let answer = answer.await;
    if waited {
        tokio::task::yield_now().await;
    }
    answer
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
        task::Poll,
        thread,
    };

    use futures::task::AtomicWaker;
    use tokio::{sync::oneshot, task::yield_now};

    use super::*;

    #[tokio::test]
    async fn answers_that_come_together_are_sent_together() {
        let (connection, turns) = (Arc::new(AtomicWaker::new()), Arc::new(AtomicUsize::new(0)));
        let (woken, counted) = (Arc::clone(&connection), Arc::clone(&turns));
        // It writes what there is whenever a call wakes it.
        tokio::spawn(poll_fn(move |context| {
            woken.register(context.waker());
            counted.fetch_add(1, Ordering::Relaxed);
            Poll::<()>::Pending
        }));
        let (mut callers, mut calls) = (Vec::new(), Vec::new());
        for _ in 0..20 {
            let (caller, answer) = oneshot::channel();
            let connection = Arc::clone(&connection);
            callers.push(caller);
            calls.push(tokio::spawn(async move {
                together(pin!(answer)).await.unwrap();
                connection.wake();
            }));
        }
        yield_now().await;
        assert_eq!(turns.load(Ordering::Relaxed), 1, "it has begun, and so have all calls");
        thread::spawn(|| callers.into_iter().for_each(|caller| caller.send(()).unwrap())).join().unwrap();
        for call in calls {
            call.await.unwrap();
        }
        yield_now().await;
        assert_eq!(turns.load(Ordering::Relaxed), 2, "one write for all answers");
    }
}
