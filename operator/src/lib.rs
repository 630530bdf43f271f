//! The operator's IO shell: it observes clusters, applies what `operator-plan` decided, performs one action at a time
//! and reports. The Jobs that move snapshots run the same binary with another sub-command.
//!
//! It never decides: the plan says what should exist and which step comes next. This crate observes, carries out, and
//! reports.
//!
//! Read next: [`cli`] for the commands, [`controller`] for one pass over a cluster, [`jobs`] for backup and restore.

use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use serde::Serialize;
use tracing::Instrument;

#[cfg(test)]
mod artifacts;
pub mod cli;
pub mod controller;
pub mod etcd;
pub mod http;
pub mod jobs;
pub mod kubernetes;
pub mod lease;
pub mod limits;
pub mod logging;
pub mod metrics;
mod page;
mod run;
pub mod store;
pub mod traces;

use cli::{Cli, Command};
use jobs::{JobError, progress};
use traces::Traces;

/// Parses the command line and runs it to its end.
///
/// Exit codes: 0 done, 1 failed (one line says why), 2 a bad command line.
pub fn run() -> ExitCode {
    let cli = Cli::parse();
    // Two libraries below could each bring a TLS provider; naming one keeps rustls from refusing to choose.
    let _already_installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(limits::WORKER_THREADS)
        .enable_all()
        .build();
    let traces = runtime.as_ref().ok().and_then(|runtime| {
        let _entered = runtime.enter();
        Traces::begin()
    });
    logging::start(&cli.log, traces.as_ref());
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!(%error, "starting the runtime failed; check the container's limits on threads and memory");
            return ExitCode::FAILURE;
        }
    };
    let code = runtime.block_on(dispatch(cli.command));
    if let Some(traces) = traces {
        traces.end();
    }
    // A probe that hangs in the kernel must not keep a stopping process alive.
    runtime.shutdown_timeout(limits::SHUTDOWN_GRACE);
    code
}

async fn dispatch(command: Command) -> ExitCode {
    match command {
        Command::Run(args) => run::main(args).await,
        Command::Backup(args) => {
            let (log, listener) =
                (args.termination_log.clone(), args.progress_port.and_then(progress::listen));
            job("backup", &log, progress::served(listener, Box::pin(jobs::backup::run(args)))).await
        }
        Command::FetchBackup(args) => {
            job("fetch-backup", &args.termination_log.clone(), jobs::fetch::run(args)).await
        }
        Command::RestoreBackup(args) => {
            let (log, listener) =
                (args.termination_log.clone(), args.progress_port.and_then(progress::listen));
            job("restore-backup", &log, progress::served(listener, Box::pin(jobs::restore::run(args)))).await
        }
        Command::DeleteBackup(args) => {
            job("delete-backup", &args.termination_log.clone(), jobs::delete::run(args)).await
        }
    }
}

/// Does the work of a Job, in a span of its own.
async fn job<T: Serialize>(
    command: &'static str,
    termination_log: &Path,
    work: impl Future<Output = Result<T, JobError>>,
) -> ExitCode {
    jobs::finish(termination_log, work.instrument(tracing::info_span!("job", command)).await)
}
