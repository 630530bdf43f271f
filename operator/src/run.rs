//! `operator run`: serves health and metrics, competes for the lease, and while it holds it runs the controllers.
//!
//! The process ends when it is told to stop, or when a task ends that must not. When the lease is lost it starts over. Both are
//! always safe: no truth is kept here.

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use operator_plan::observed::{OperatorPeer, Settings, TokenEndpoints};
use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use crate::cli::RunArgs;
use crate::controller::cluster::probe;
use crate::controller::context::Shared;
use crate::controller::read::Reader;
use crate::controller::write::Writer;
use crate::etcd::Pool;
use crate::http::{HttpError, Readiness};
use crate::kubernetes::{self, ClientError};
use crate::lease::election::Election;
use crate::lease::{self, Held, LeaseError, Timing};
use crate::metrics::Metrics;
use crate::page::Page;
use crate::{controller, http, limits};

/// Why the operator ended with an error.
#[derive(Debug, Error)]
enum RunError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Lease(#[from] LeaseError),
    #[error("listening for signals failed: {0}")]
    Signals(std::io::Error),
    #[error("making an HTTP client failed: {0}")]
    HttpClient(#[from] reqwest::Error),
    #[error("a task ended that must not: {0}; the operator is started again")]
    Task(String),
}

/// Runs the operator to its end.
pub async fn main(args: RunArgs) -> ExitCode {
    match run(args).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            if matches!(error, RunError::Lease(_)) { start_over() } else { ExitCode::FAILURE }
        }
    }
}

/// Becomes a new process in the same container. If the container ended instead, the kubelet would wait for up to five minutes
/// before it starts it again, and an API server that was away often would leave the clusters without an operator for as long.
fn start_over() -> ExitCode {
    let error = Command::new("/proc/self/exe").args(std::env::args_os().skip(1)).exec();
    tracing::error!(%error, "starting over failed; the kubelet has to start the container again");
    ExitCode::FAILURE
}

async fn run(args: RunArgs) -> Result<(), RunError> {
    // First of all: a replica that waits for the lease has to tell of a port that is taken, too.
    let listener = http::listen(args.listen)?;
    let stop = CancellationToken::new();
    stop_on_signals(&stop)?;
    let metrics = Arc::new(Metrics::new());
    let readiness = Readiness::default();
    // A replica that waits for the lease does its work by waiting; a Deployment must be able to roll past it.
    readiness.ready();
    tokio::spawn(http::serve(listener, Arc::clone(&metrics), readiness.clone()));
    let page = Page::default();
    if let Some(port) = args.status_page_port {
        page.clone().serve(port)?;
    }
    let client = kubernetes::client(Arc::clone(&metrics)).await?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), identity = args.identity, "operator started");
    let seconds = args.lease_duration_seconds;
    let election = Election::new(&args.lease_name, &args.identity, i32::try_from(seconds).unwrap_or(15));
    let timing = Timing::from_duration_seconds(seconds);
    let acquired = lease::acquire(client.clone(), &args.namespace, election, timing, &stop).await;
    let Some(held) = acquired else { return Ok(()) };
    metrics.leading(held.leadership());
    readiness.not_ready();
    let shared = shared(&args, client, &held, metrics)?;
    lead(&args, shared, held, readiness, &page, &stop).await
}

fn shared(
    args: &RunArgs,
    client: kube::Client,
    held: &Held,
    metrics: Arc<Metrics>,
) -> Result<Shared, RunError> {
    Ok(Shared {
        settings: Settings {
            member_image: args.member_image.clone(),
            member_version: args.member_version,
            member_images: args.member_images.iter().cloned().collect(),
            operator_image: args.operator_image.clone(),
            member_image_pull_policy: Some(args.member_image_pull_policy.clone())
                .filter(|policy| !policy.is_empty()),
            operator_image_pull_policy: Some(args.operator_image_pull_policy.clone())
                .filter(|policy| !policy.is_empty()),
            dns_domain: dns_domain(&args.cluster_domain),
            operator_peer: OperatorPeer {
                namespace: args.namespace.clone(),
                labels: args.operator_labels.iter().cloned().collect(),
            },
            token_endpoints: if args.allow_token_endpoints {
                TokenEndpoints::Any
            } else {
                TokenEndpoints::CloudsOnly
            },
        },
        pool: Arc::new(Pool::default()),
        http: probe::http_client()?,
        metrics,
        reader: Reader::new(client.clone()),
        writer: Arc::new(Writer::new(client, held.leadership(), args.identity.clone())),
        turns: Arc::default(),
        nodes: Arc::default(),
    })
}

/// The domain that was given, or else the one that this pod searches. Members would take siblings for absent that they look for
/// in another one.
fn dns_domain(given: &str) -> String {
    let searched = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let given = Some(given).filter(|given| !given.is_empty());
    let domain = given.or_else(|| kubernetes::cluster_domain(&searched)).unwrap_or("cluster.local");
    tracing::info!(domain, "names of members end with this domain");
    domain.to_ascii_lowercase()
}

/// Everything that happens while the lease is held. Controllers stop before the lease is released.
async fn lead(
    args: &RunArgs,
    shared: Shared,
    held: Held,
    readiness: Readiness,
    page: &Page,
    stop: &CancellationToken,
) -> Result<(), RunError> {
    let (release, halt) = (CancellationToken::new(), CancellationToken::new());
    let mut lease_task = tokio::spawn(held.keep(release.clone()));
    let mut tasks = JoinSet::new();
    let mut watches = JoinSet::new();
    let mut filled = controller::watch(scopes(&args.watch_namespaces), &shared, &mut watches, &halt);
    let ended = loop {
        tokio::select! {
            Some((ctx, queues)) = filled.next() => {
                controller::start(&ctx, queues, &mut tasks, &halt);
                readiness.ready();
                page.show(ctx.caches.clone());
                tracing::info!(namespace = ctx.caches.namespace, "watches are filled; controllers run");
            }
            ended = supervise(&mut lease_task, &mut tasks, &mut watches, stop) => break ended,
        }
    };
    halt.cancel();
    // Without the lease another replica may lead by the time that a pass would have ended.
    let grace = if ended.is_ok() { limits::DRAIN_GRACE } else { Duration::ZERO };
    drain(&mut tasks, grace).await;
    release.cancel();
    if ended.is_ok() && !lease_task.is_finished() {
        return lease_outcome(lease_task.await);
    }
    ended
}

/// Waits for the controllers to end their passes, and cuts them off after `grace`.
async fn drain(tasks: &mut JoinSet<()>, grace: Duration) {
    let ended = async { while tasks.join_next().await.is_some() {} };
    if tokio::time::timeout(grace, ended).await.is_err() {
        tracing::warn!("some passes did not end in time; they are cut off, which is safe at any point");
        tasks.shutdown().await;
    }
}

/// Returns when something ends that should not, or when it is time to stop.
async fn supervise(
    lease_task: &mut JoinHandle<Result<(), LeaseError>>,
    tasks: &mut JoinSet<()>,
    watches: &mut JoinSet<()>,
    stop: &CancellationToken,
) -> Result<(), RunError> {
    tokio::select! {
        () = stop.cancelled() => Ok(()),
        lost = lease_task => lease_outcome(lost),
        Some(ended) = tasks.join_next() => Err(RunError::Task(format!("a controller: {ended:?}"))),
        Some(ended) = watches.join_next() => Err(RunError::Task(format!("a watch: {ended:?}"))),
    }
}

fn lease_outcome(ended: Result<Result<(), LeaseError>, tokio::task::JoinError>) -> Result<(), RunError> {
    match ended {
        Ok(result) => result.map_err(RunError::from),
        Err(error) => Err(RunError::Task(format!("keeping the lease: {error}"))),
    }
}

/// One scope for all namespaces, or one for each that was named.
fn scopes(namespaces: &[String]) -> Vec<Option<String>> {
    let named: BTreeSet<_> = namespaces.iter().map(|n| n.trim()).filter(|n| !n.is_empty()).collect();
    if named.is_empty() { vec![None] } else { named.into_iter().map(|n| Some(n.to_owned())).collect() }
}

fn stop_on_signals(stop: &CancellationToken) -> Result<(), RunError> {
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        let mut signals = signal(kind).map_err(RunError::Signals)?;
        let stop = stop.clone();
        tokio::spawn(async move {
            signals.recv().await;
            tracing::info!("told to stop");
            stop.cancel();
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, Command};

    #[tokio::test(start_paused = true)]
    async fn passes_may_end_in_their_time_or_are_cut_off_at_once() {
        for (grace, ends) in [(limits::DRAIN_GRACE, true), (Duration::ZERO, false)] {
            let mut tasks = JoinSet::new();
            let done = Arc::new(AtomicBool::new(false));
            let noted = Arc::clone(&done);
            tasks.spawn(async move {
                tokio::time::sleep(Duration::from_secs(5)).await;
                noted.store(true, Ordering::Release);
            });
            drain(&mut tasks, grace).await;
            assert!(tasks.is_empty());
            assert_eq!(done.load(Ordering::Acquire), ends);
        }
    }

    #[tokio::test]
    async fn a_port_that_is_taken_is_told_at_once() {
        let taken = http::listen("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = taken.local_addr().unwrap().to_string();
        let words = ["operator", "run", "--member-image=m", "--operator-image=o", "--listen", &address];
        let Command::Run(args) = Cli::parse_from(words).command else { panic!("another command") };
        assert!(matches!(run(args).await, Err(RunError::Http(_))));
    }

    #[test]
    fn no_namespace_means_all_and_each_is_served_once() {
        assert_eq!(scopes(&[]), [None]);
        assert_eq!(scopes(&[String::new()]), [None]);
        let named = ["b", "a ", "b"].map(str::to_owned);
        assert_eq!(scopes(&named), [Some("a".to_owned()), Some("b".to_owned())]);
    }
}
