//! `recover`: asks for the evidence of a cluster without quorum, shows it, and confirms exactly what was shown.
//!
//! Never: confirms evidence that it did not print.

use std::process::ExitCode;

use crds::EtcdOperation;
use crds::operation::{OperationKind, QuorumEvidence};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::json;

use super::{FIELD_MANAGER, ask, limit, make, objects, tell};
use crate::cli::{Manner, RecoverArgs};
use crate::failure::Failure;
use crate::follow::{follow, follow_object};
use crate::kubernetes::Kubernetes;
use crate::terminal::{complain, say};
use crate::view::evidence;
use crate::view::task::{Phase, Task};

/// Lets a cluster go on with the data of one member.
///
/// # Errors
/// If the user does not agree, the evidence changes meanwhile, or the recovery is given up.
pub async fn recover(kubernetes: &Kubernetes, args: &RecoverArgs) -> Result<ExitCode, Failure> {
    let manner = args.work.manner;
    let cluster = kubernetes.cluster(&args.work.target.cluster).await?;
    let mut operation =
        objects::operation(&cluster, OperationKind::RecoverQuorum, None, manner.timeout_seconds)?;
    operation.spec.survivor.clone_from(&args.survivor);
    let Some(name) = make(kubernetes, &operation, manner).await? else { return Ok(ExitCode::SUCCESS) };
    let api = kubernetes.api::<EtcdOperation>();
    let has_evidence = |operation: &EtcdOperation| until(operation, |operation| shown(operation).is_some());
    let operation = follow_object(&api, &name, limit(manner), has_evidence).await?;
    let task = Task::of_operation(&operation);
    // It has ended by itself where the cluster has its quorum.
    let Some(evidence) = shown(&operation).filter(|_| task.is_under_way()) else {
        tell(&task);
        return Ok(ExitCode::SUCCESS);
    };
    say(&format!("\n{}\n", evidence::text(evidence)));
    if let Err(failure) = ask(&format!("All members but {} are given up", evidence.survivor), manner) {
        withdraw(&api, &name).await;
        return Err(failure);
    }
    confirm(&api, &name, &evidence.token, manner).await?;
    if !manner.no_wait {
        tell(&follow(&api, &name, limit(manner), Task::of_operation).await?);
    }
    Ok(ExitCode::SUCCESS)
}

/// Repeats the token, and waits until the operator has taken it.
async fn confirm(api: &Api<EtcdOperation>, name: &str, token: &str, manner: Manner) -> Result<(), Failure> {
    let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    let patched = api.patch(name, &params, &Patch::Merge(json!({"spec": {"confirm": token}}))).await;
    patched.map_err(|error| Failure::kubernetes(format!("confirm EtcdOperation {name}"), error))?;
    let waits = |operation: &EtcdOperation| Task::of_operation(operation).phase == Phase::Pending;
    let is_other =
        |operation: &EtcdOperation| shown(operation).is_some_and(|evidence| evidence.token != token);
    let is_answered = |operation: &EtcdOperation| until(operation, |it| !waits(it) || is_other(it));
    if waits(&follow_object(api, name, limit(manner), is_answered).await?) {
        withdraw(api, name).await;
        return Err(Failure::Unconfirmed(
            "the evidence is another one by now; run the command again to read it",
        ));
    }
    say(&format!("EtcdOperation {name} is confirmed\n"));
    Ok(())
}

fn shown(operation: &EtcdOperation) -> Option<&QuorumEvidence> {
    operation.status.as_ref()?.evidence.as_ref()
}

/// An operation as work that is done once something holds of it.
fn until(operation: &EtcdOperation, holds: impl Fn(&EtcdOperation) -> bool) -> Task {
    let task = Task::of_operation(operation);
    let phase = if task.is_under_way() && holds(operation) { Phase::Succeeded } else { task.phase };
    Task { phase, ..task }
}

/// An operation that waits for a confirmation would hold up the next one.
async fn withdraw(api: &Api<EtcdOperation>, name: &str) {
    match api.delete(name, &DeleteParams::default()).await {
        Ok(_) => say(&format!("EtcdOperation {name} deleted\n")),
        Err(error) => {
            complain(&Failure::kubernetes(format!("delete EtcdOperation {name}"), error).to_string());
        }
    }
}
