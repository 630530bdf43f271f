//! The commands that only look: `status`, `members`, `alarms`, `explain` and `plan`.

use std::process::ExitCode;
use std::time::Duration;

use crds::EtcdCluster;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use kube::ResourceExt;

use crate::cli::{EXIT_NOT_READY, ExplainArgs, StatusArgs, Targets};
use crate::failure::Failure;
use crate::kubernetes::Kubernetes;
use crate::limits;
use crate::terminal::{say, say_anew};
use crate::view::status::Health;
use crate::view::{Seen, show_alarms, show_clusters, show_explanation, show_members, show_plan, show_status};

/// Shows clusters, or one of them with its members.
pub async fn status(kubernetes: &Kubernetes, args: &StatusArgs) -> Result<ExitCode, Failure> {
    if !args.watch {
        let (text, code) = look_in_time(kubernetes, args).await?;
        say(&text);
        return Ok(code);
    }
    loop {
        // What is watched may be the very thing that keeps the API server from answering.
        match look_in_time(kubernetes, args).await {
            Ok((text, _)) => say_anew(&text),
            Err(failure) => say_anew(&format!("{failure}\n")),
        }
        tokio::time::sleep(limits::WATCH_INTERVAL).await;
    }
}

async fn look_in_time(kubernetes: &Kubernetes, args: &StatusArgs) -> Result<(String, ExitCode), Failure> {
    let seconds = args.timeout_seconds;
    let looked = tokio::time::timeout(Duration::from_secs(seconds), look(kubernetes, &args.targets)).await;
    looked.unwrap_or(Err(Failure::TimedOut { seconds }))
}

async fn look(kubernetes: &Kubernetes, targets: &Targets) -> Result<(String, ExitCode), Failure> {
    if let Some(name) = &targets.cluster {
        let seen = kubernetes.see(kubernetes.cluster(name).await?).await?;
        return Ok((show_status(&seen, targets.output)?, exit_code(&[seen])));
    }
    let (clusters, now) = (wanted(kubernetes, targets).await?, Timestamp::now());
    let seen: Vec<Seen> = clusters.into_iter().map(|cluster| Seen::alone(cluster, now)).collect();
    Ok((show_clusters(&seen, targets)?, exit_code(&seen)))
}

/// Shows members with their figures.
pub async fn members(kubernetes: &Kubernetes, targets: &Targets) -> Result<ExitCode, Failure> {
    let clusters = stream::iter(wanted(kubernetes, targets).await?).map(|cluster| async move {
        let kubernetes = kubernetes.within(&cluster.namespace().unwrap_or_default());
        kubernetes.see(cluster).await
    });
    let seen: Vec<Seen> = clusters.buffered(limits::CLUSTERS_AT_ONCE).try_collect().await?;
    say(&show_members(&seen, targets)?);
    Ok(ExitCode::SUCCESS)
}

/// Shows the alarms that stand.
pub async fn alarms(kubernetes: &Kubernetes, args: &ExplainArgs) -> Result<ExitCode, Failure> {
    let seen = kubernetes.see(kubernetes.cluster(&args.target.cluster).await?).await?;
    say(&show_alarms(&seen, args.output)?);
    if seen.figures.values().all(Result::is_err) {
        return Err(Failure::Impossible(format!("no member of {} answers", args.target.cluster)));
    }
    Ok(ExitCode::SUCCESS)
}

/// Says why nothing happens.
pub async fn explain(kubernetes: &Kubernetes, args: &ExplainArgs) -> Result<ExitCode, Failure> {
    let seen = kubernetes.see(kubernetes.cluster(&args.target.cluster).await?).await?;
    say(&show_explanation(&seen, args.output)?);
    Ok(exit_code(&[seen]))
}

/// Shows the steps that are left.
pub async fn plan(kubernetes: &Kubernetes, args: &ExplainArgs) -> Result<ExitCode, Failure> {
    say(&show_plan(&kubernetes.cluster(&args.target.cluster).await?, args.output)?);
    Ok(ExitCode::SUCCESS)
}

async fn wanted(kubernetes: &Kubernetes, targets: &Targets) -> Result<Vec<EtcdCluster>, Failure> {
    match &targets.cluster {
        Some(name) => Ok(vec![kubernetes.cluster(name).await?]),
        None if targets.all_namespaces => kubernetes.clusters_everywhere().await,
        None => kubernetes.clusters().await,
    }
}

fn exit_code(seen: &[Seen]) -> ExitCode {
    let ready = seen.iter().all(|seen| Health::of(&seen.cluster) == Health::Ready);
    if ready { ExitCode::SUCCESS } else { ExitCode::from(EXIT_NOT_READY) }
}
