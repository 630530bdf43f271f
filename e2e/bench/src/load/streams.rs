//! The loads that keep more than a connection: watches, leases, and what a client wrote last.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use kvnode_proto::etcdserverpb::{
    Compare, LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RequestOp, TxnRequest, WatchCancelRequest,
    WatchCreateRequest, WatchRequest, WatchResponse,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op,
    watch_request::RequestUnion,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::{Pace, Seat, put};
use crate::connect::Connection;

/// Where Kubernetes keeps the Leases of its nodes, and the first key after them.
const LEASES: (&str, &str) = ("/registry/leases/kube-node-lease/", "/registry/leases/kube-node-lease0");

/// About the size of one of them.
const LEASE: Bytes = Bytes::from_static(&[b'l'; 500]);

/// Nodes of Kubernetes that a client stands for.
const NODES: usize = 100;

/// Who hears of a put: streams, and watchers on each.
const FAN: (usize, usize) = (10, 100);

/// Long enough to outlive the load.
const TTL_SECONDS: i64 = 600;

pub async fn heartbeat(seat: &Seat, pace: &mut Pace) -> Result<()> {
    let mut kv = seat.connection.kv();
    let mut written = vec![0; NODES];
    pace.start().await;
    while let Some(turn) = pace.turn() {
        let node = turn % NODES;
        let key = format!("{}node-{}-{node}", LEASES.0, seat.number);
        let answer = pace.time(kv.txn(update(key.into(), written[node]))).await?.into_inner();
        ensure!(answer.succeeded, "a Lease that one client writes was changed by another");
        written[node] = answer.header.unwrap_or_default().revision;
    }
    Ok(())
}

/// Writes a key if it was last written at that revision; 0 is never.
fn update(key: Bytes, revision: i64) -> TxnRequest {
    let unchanged = Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Compare::default()
    };
    let write = PutRequest { key, value: LEASE, ..PutRequest::default() };
    let write = RequestOp { request: Some(request_op::Request::RequestPut(write)) };
    TxnRequest { compare: vec![unchanged], success: vec![write], failure: Vec::new() }
}

pub async fn follow(seat: &Seat, pace: &mut Pace) -> Result<()> {
    let (key, range_end) = (LEASES.0.into(), LEASES.1.into());
    let all = WatchCreateRequest { key, range_end, prev_kv: true, ..WatchCreateRequest::default() };
    let mut watch = Watch::open(&seat.connection, &all, 1).await?;
    pace.start().await;
    while pace.turn().is_some() {
        pace.time(watch.hear()).await?;
    }
    Ok(())
}

pub async fn fan_out(seat: &Seat, pace: &mut Pace) -> Result<()> {
    let mut kv = seat.connection.kv();
    let key = seat.key(0);
    let one = WatchCreateRequest { key: key.clone(), ..WatchCreateRequest::default() };
    let (streams, watchers) = FAN;
    let mut fan = Vec::new();
    for _ in 0..streams {
        fan.push(Watch::open(&seat.connection, &one, watchers).await?);
    }
    pace.start().await;
    while pace.turn().is_some() {
        let told = async {
            kv.put(put(key.clone(), &seat.value)).await?;
            for watch in &mut fan {
                let mut events = 0;
                while events < watchers {
                    events += watch.hear().await?.events.len();
                }
            }
            Ok::<_, Status>(())
        };
        pace.time(told).await?;
    }
    Ok(())
}

pub async fn open_watch(seat: &Seat, pace: &mut Pace) -> Result<()> {
    let one = WatchCreateRequest { key: seat.key(0), ..WatchCreateRequest::default() };
    let mut watch = Watch::open(&seat.connection, &one, 1).await?;
    pace.start().await;
    while pace.turn().is_some() {
        let opened_and_closed = async {
            watch.say(RequestUnion::CreateRequest(one.clone())).await?;
            let watch_id = watch.hear().await?.watch_id;
            watch.say(RequestUnion::CancelRequest(WatchCancelRequest { watch_id })).await?;
            watch.hear().await
        };
        let closed = pace.time(opened_and_closed).await?;
        ensure!(closed.canceled, "a watch was not closed when its client asked for it");
    }
    Ok(())
}

pub async fn keep_alive(seat: &Seat, pace: &mut Pace) -> Result<()> {
    let mut lease = seat.connection.lease();
    let grant = LeaseGrantRequest { ttl: TTL_SECONDS, id: 0 };
    let id = lease.lease_grant(grant).await?.into_inner().id;
    let (requests, queue) = mpsc::channel(1);
    // A server may answer a stream only when it has heard something.
    requests.send(LeaseKeepAliveRequest { id }).await?;
    let mut answers = lease.lease_keep_alive(ReceiverStream::new(queue)).await?.into_inner();
    answers.message().await?;
    pace.start().await;
    while pace.turn().is_some() {
        requests.send(LeaseKeepAliveRequest { id }).await?;
        let answer = pace.time(answers.message()).await?.context("a stream of a lease ended")?;
        ensure!(answer.ttl > 0, "a lease ran out");
    }
    Ok(())
}

/// A stream of watches.
struct Watch {
    requests: mpsc::Sender<WatchRequest>,
    answers: Streaming<WatchResponse>,
}

impl Watch {
    /// Opens a stream with so many equal watches.
    async fn open(connection: &Connection, create: &WatchCreateRequest, count: usize) -> Result<Self> {
        let (requests, queue) = mpsc::channel(count);
        for _ in 0..count {
            let request_union = Some(RequestUnion::CreateRequest(create.clone()));
            requests.send(WatchRequest { request_union }).await?;
        }
        let answers = connection.watch().watch(ReceiverStream::new(queue)).await?.into_inner();
        let mut watch = Self { requests, answers };
        for _ in 0..count {
            ensure!(watch.hear().await?.created, "a watch was not opened");
        }
        Ok(watch)
    }

    async fn say(&self, request: RequestUnion) -> Result<(), Status> {
        let request = WatchRequest { request_union: Some(request) };
        self.requests.send(request).await.map_err(|_| ended())
    }

    async fn hear(&mut self) -> Result<WatchResponse, Status> {
        self.answers.message().await?.ok_or_else(ended)
    }
}

fn ended() -> Status {
    Status::aborted("a stream of watches ended")
}
