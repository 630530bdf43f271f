//! What a client does, request by request. Every load gets ready, waits for the start, and repeats itself in a loop that
//! [`Pace`] ends.

mod streams;

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::Result;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use kvnode_proto::etcdserverpb::{
    CompactionRequest, DefragmentRequest, PutRequest, RangeRequest, RequestOp, SnapshotRequest, TxnRequest,
    kv_client::KvClient, maintenance_client::MaintenanceClient, request_op,
};
use prost::Message;
use tokio::{sync::Barrier, time::sleep};
use tonic::{Status, Streaming};

use crate::{
    connect::Connection,
    matrix::{Cell, Load, Request},
};

const PAGE: i64 = 500;

/// How long the rare requests of [`Load::Cycle`] are apart.
const RARELY: Duration = Duration::from_secs(1);

/// Puts of a transaction that fills a store before the load; a server takes 128 at most.
const FILLING: usize = 100;
/// Their bytes; a server takes one and a half times as many.
const FILLING_BYTES: usize = 1 << 20;

/// A client among those of its load.
pub struct Seat {
    pub connection: Connection,
    pub number: usize,
    pub of: usize,
    pub keys: usize,
    pub value: Bytes,
    /// What all clients of the load have got by streams of keys or of a snapshot.
    pub streamed_bytes: Arc<AtomicUsize>,
}

impl Seat {
    /// The key of a turn. All clients together go through all keys before one comes again.
    fn key(&self, turn: usize) -> Bytes {
        key((turn * self.of + self.number) % self.keys)
    }
}

/// Keys follow each other in no order: the factor shares no divisor with a power of ten.
fn key(n: usize) -> Bytes {
    format!("/bench/{:010}", n * 7_368_787 % 10_000_000_000).into()
}

/// What the keys of a cell hold.
pub fn value(cell: &Cell) -> Bytes {
    vec![b'v'; cell.value_bytes].into()
}

/// The start and the end of a load, and how long each of its turns took.
#[derive(Clone)]
pub struct Pace {
    gate: Arc<Barrier>,
    lasting: Duration,
    turns_max: usize,
    until: Instant,
    times: Vec<Duration>,
}

impl Pace {
    /// Clients wait twice at the gate: to say that they are ready, and to be let through.
    pub fn new(gate: &Arc<Barrier>, lasting: Duration, turns_max: usize) -> Self {
        Self { gate: gate.clone(), lasting, turns_max, until: Instant::now(), times: Vec::new() }
    }

    async fn start(&mut self) {
        self.gate.wait().await;
        self.gate.wait().await;
        self.until = Instant::now() + self.lasting;
    }

    /// The number of the next turn, unless the load is over.
    fn turn(&self) -> Option<usize> {
        let turn = self.times.len();
        (turn < self.turns_max && Instant::now() < self.until).then_some(turn)
    }

    async fn time<T>(&mut self, turn: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let began = Instant::now();
        let answer = turn.await?;
        self.times.push(began.elapsed());
        Ok(answer)
    }
}

/// Does as the load says until its time is over, and returns how long the turns took.
pub async fn work(load: Load, seat: Seat, mut pace: Pace) -> Result<Vec<Duration>> {
    match load {
        Load::Cycle(requests) => cycle(requests, &seat, &mut pace).await?,
        Load::Fill => cycle(&[Request::Put], &seat, &mut pace).await?,
        Load::Heartbeat => streams::heartbeat(&seat, &mut pace).await?,
        Load::Follow => streams::follow(&seat, &mut pace).await?,
        Load::FanOut => streams::fan_out(&seat, &mut pace).await?,
        Load::OpenWatch => streams::open_watch(&seat, &mut pace).await?,
        Load::KeepAlive => streams::keep_alive(&seat, &mut pace).await?,
        Load::CatchUp | Load::Rest | Load::Benchmark => pace.start().await,
    }
    Ok(pace.times)
}

async fn cycle(requests: &[Request], seat: &Seat, pace: &mut Pace) -> Result<()> {
    let mut client = (seat.connection.kv(), seat.connection.maintenance());
    pace.start().await;
    while let Some(turn) = pace.turn() {
        let request = requests[turn % requests.len()];
        pace.time(ask(&mut client, request, seat.key(turn), seat)).await?;
    }
    Ok(())
}

type Clients = (KvClient<Connection>, MaintenanceClient<Connection>);

async fn ask(
    (kv, maintenance): &mut Clients,
    request: Request,
    key: Bytes,
    seat: &Seat,
) -> Result<(), Status> {
    let value = &seat.value;
    match request {
        Request::Put => drop(kv.put(put(key, value)).await?),
        Request::Get => drop(kv.range(get(key)).await?),
        Request::GetSerializable => drop(kv.range(RangeRequest { serializable: true, ..get(key) }).await?),
        Request::Txn => drop(kv.txn(puts([key], value)).await?),
        Request::List => drop(kv.range(list()).await?),
        Request::ListPage => drop(kv.range(RangeRequest { limit: PAGE, ..list() }).await?),
        Request::ListKeys => drop(kv.range(RangeRequest { keys_only: true, ..list() }).await?),
        Request::Count => drop(kv.range(RangeRequest { count_only: true, ..list() }).await?),
        Request::ListStream => drain(kv.range_stream(list()).await?.into_inner(), seat).await?,
        Request::Snapshot => {
            drain(maintenance.snapshot(SnapshotRequest {}).await?.into_inner(), seat).await?;
        }
        Request::Compact => {
            sleep(RARELY).await;
            let newest = kv.range(get(key)).await?.into_inner().header.unwrap_or_default().revision;
            kv.compact(CompactionRequest { revision: newest, physical: true }).await?;
        }
        Request::Defragment => {
            sleep(RARELY).await;
            maintenance.defragment(DefragmentRequest {}).await?;
        }
    }
    Ok(())
}

fn put(key: Bytes, value: &Bytes) -> PutRequest {
    PutRequest { key, value: value.clone(), ..PutRequest::default() }
}

fn puts(keys: impl IntoIterator<Item = Bytes>, value: &Bytes) -> TxnRequest {
    let put = |key| RequestOp { request: Some(request_op::Request::RequestPut(put(key, value))) };
    TxnRequest { success: keys.into_iter().map(put).collect(), ..TxnRequest::default() }
}

fn get(key: Bytes) -> RangeRequest {
    RangeRequest { key, ..RangeRequest::default() }
}

/// Every key of [`key`].
fn list() -> RangeRequest {
    RangeRequest { range_end: Bytes::from_static(b"/bench0"), ..get(Bytes::from_static(b"/bench/")) }
}

async fn drain<T: Message>(mut answers: Streaming<T>, seat: &Seat) -> Result<(), Status> {
    while let Some(answer) = answers.message().await? {
        seat.streamed_bytes.fetch_add(answer.encoded_len(), Ordering::Relaxed);
        // All clients share one thread, and the time that they wait for it would count as the server's.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Puts every key that a load expects.
pub async fn fill(connection: &Connection, cell: &Cell) -> Result<()> {
    let (value, at_once) = (value(cell), FILLING.min(FILLING_BYTES / cell.value_bytes));
    let batches = (cell.new_keys()..cell.keys).step_by(at_once).map(|first| {
        let mut kv = connection.kv();
        let batch = puts((first..cell.keys.min(first + at_once)).map(key), &value);
        async move { kv.txn(batch).await }
    });
    stream::iter(batches).buffer_unordered(16).try_for_each(|_| async { Ok(()) }).await?;
    Ok(())
}
