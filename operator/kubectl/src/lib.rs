//! The kubectl plugin: it shows what clusters do and wait for, and asks the operator for work.
//!
//! ```text
//! objects of the API server, figures of members -> Seen -> view -> text, JSON or YAML
//! a command -> change::objects -> an object or a patch -> the operator does the work, follow tells how it goes
//! ```
//! [`view`], [`change::objects`] and [redaction](mod@report::redact) are pure: time is an argument there, and nothing is asked
//! for. The rest speaks to the API server with the user's own rights. The plugin never does the operator's work: it changes no
//! member and no pod by itself.
//!
//! Read next: [`cli`] for the commands, [`view`] for what they show.

use std::future::Future;
use std::process::ExitCode;

use clap::Parser;
use crds::operation::OperationKind;

pub mod change;
pub mod cli;
mod complete;
mod etcdctl;
pub mod failure;
mod follow;
pub mod kubernetes;
pub mod limits;
mod look;
mod member;
pub mod report;
mod snapshot;
mod terminal;
pub mod view;

use change::objects::Wish;
use cli::{Cli, ClusterCommand, Command};
use failure::Failure;
use kubernetes::Kubernetes;

/// Parses the command line and runs it to its end. What the exit codes mean stands in the help of [`Cli`].
pub fn run() -> ExitCode {
    // A second call finds the provider installed, which is what was wanted.
    let _already_installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let Cli { reach, command } = Cli::parse();
    match command {
        Command::Completion => terminal::say(complete::SCRIPT),
        Command::Complete { words } => terminal::say(&complete::answer(words)),
        Command::Cluster(command) => {
            let outcome = block_on(async { dispatch(&Kubernetes::connect(reach).await?, command).await });
            return outcome.unwrap_or_else(|failure| {
                terminal::complain(&failure.to_string());
                ExitCode::FAILURE
            });
        }
    }
    ExitCode::SUCCESS
}

/// Runs a future to its end on a runtime of its own.
fn block_on<T>(future: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|source| Failure::local("start the runtime", source))?;
    let outcome = runtime.block_on(future);
    // A name that is still being looked up must not keep the command from ending.
    runtime.shutdown_background();
    outcome
}

/// Runs one command about clusters to its end.
///
/// # Errors
/// If it did not do what it was asked for.
pub async fn dispatch(kubernetes: &Kubernetes, command: ClusterCommand) -> Result<ExitCode, Failure> {
    match command {
        ClusterCommand::Status(args) => look::status(kubernetes, &args).await,
        ClusterCommand::Members(args) => look::members(kubernetes, &args).await,
        ClusterCommand::Alarms(args) => look::alarms(kubernetes, &args).await,
        ClusterCommand::Explain(args) => look::explain(kubernetes, &args).await,
        ClusterCommand::Plan(args) => look::plan(kubernetes, &args).await,
        ClusterCommand::Backup(args) => change::backup(kubernetes, &args).await,
        ClusterCommand::Restore(args) => change::restore(kubernetes, &args).await,
        ClusterCommand::Snapshot(args) => snapshot::run(kubernetes, &args).await,
        ClusterCommand::Rotate(args) => change::rotate(kubernetes, &args).await,
        ClusterCommand::Recover(args) => change::recover(kubernetes, &args).await,
        ClusterCommand::Restart(args) => {
            change::on_every_member(kubernetes, &args, OperationKind::Restart).await
        }
        ClusterCommand::MoveLeader(args) => change::move_leader(kubernetes, &args).await,
        ClusterCommand::Defrag(args) => {
            change::on_every_member(kubernetes, &args, OperationKind::Defragment).await
        }
        ClusterCommand::Pause(args) => change::pause(kubernetes, &args, Wish::Pause).await,
        ClusterCommand::Resume(args) => change::pause(kubernetes, &args, Wish::Resume).await,
        ClusterCommand::Hibernate(args) => change::hibernate(kubernetes, &args, Wish::Hibernate).await,
        ClusterCommand::Wake(args) => change::hibernate(kubernetes, &args, Wish::Wake).await,
        ClusterCommand::Fence(args) => change::fence(kubernetes, &args).await,
        ClusterCommand::Unfence(args) => change::unfence(kubernetes, &args).await,
        ClusterCommand::Etcdctl(args) => etcdctl::run(kubernetes, &args).await,
        ClusterCommand::Report(args) => report::run(kubernetes, &args).await,
    }
}
