//! How far a Job is, in its log and on a port for the operator: a transfer of gigabytes must not be silent, nor write a line a part.
//!
//! Never: a reason for a Job to fail, or more on that port than a stage and its figures.

use std::net::{Ipv6Addr, SocketAddr};

use axum::routing::get;
use axum::{Json, Router};
use crds::progress::TransferStage;
use operator_plan::transfer::{Moved, PATH};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::{http, limits};

tokio::task_local! {
    /// The newest figures of the work that is [`served`].
    static NEWEST: watch::Sender<Option<Moved>>;
}

/// Listens for [`served`] on all addresses, if that can be done.
pub fn listen(port: u16) -> Option<TcpListener> {
    let listener = http::listen(SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), port));
    listener.inspect_err(|error| tracing::warn!(%error, "only this log will tell how far the Job is")).ok()
}

/// Does the work, and meanwhile answers with the figures of its newest [`Progress`].
pub async fn served<T>(listener: Option<TcpListener>, work: impl Future<Output = T>) -> T {
    let Some(listener) = listener else { return work.await };
    let (newest, read) = watch::channel(None::<Moved>);
    let router = Router::new().route(PATH, get(move || std::future::ready(Json(*read.borrow()))));
    tokio::select! {
        done = NEWEST.scope(newest, work) => done,
        never = http::serve_routes(listener, router) => match never {},
    }
}

/// Counts the bytes of one transfer.
pub struct Progress {
    stage: TransferStage,
    total_bytes: Option<u64>,
    done_bytes: u64,
    began: Instant,
    said: Instant,
}

impl Progress {
    /// A transfer that begins now.
    pub fn new(stage: TransferStage, total_bytes: Option<u64>) -> Self {
        let now = Instant::now();
        Self { stage, total_bytes, done_bytes: 0, began: now, said: now }
    }

    /// The size became known.
    pub fn total(&mut self, bytes: u64) {
        self.total_bytes = Some(bytes);
    }

    /// More bytes moved; says so once in a while.
    pub fn add(&mut self, bytes: u64) {
        self.done_bytes = self.done_bytes.saturating_add(bytes);
        let moved = self.total_bytes.map(|total_bytes| Moved {
            stage: self.stage,
            done_bytes: self.done_bytes,
            total_bytes,
            elapsed_seconds: u32::try_from(self.began.elapsed().as_secs()).unwrap_or(u32::MAX),
        });
        let _not_served = NEWEST.try_with(|newest| newest.send_replace(moved));
        if self.said.elapsed() >= limits::PROGRESS_INTERVAL {
            self.said = Instant::now();
            self.say("under way");
        }
    }

    /// The transfer ended.
    pub fn done(&self) {
        self.say("done");
    }

    /// Bytes moved so far.
    pub fn bytes(&self) -> u64 {
        self.done_bytes
    }

    fn say(&self, state: &'static str) {
        tracing::info!(
            transfer = self.stage.as_str(),
            state,
            done_bytes = self.done_bytes,
            total_bytes = self.total_bytes,
            elapsed_seconds = self.began.elapsed().as_secs(),
            "{} {state}: {} of {}",
            self.stage.as_str(),
            crds::units::human_bytes(self.done_bytes),
            self.total_bytes.map_or_else(|| "unknown size".to_owned(), crds::units::human_bytes),
        );
    }
}
