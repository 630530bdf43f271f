//! The commands that ask the operator for work, by an object of its own or by a field of the cluster, and follow it.

use std::fmt::Debug;
use std::process::ExitCode;
use std::time::Duration;

use crds::conditions::ConditionType;
use crds::operation::{CertificateScope, OperationKind};
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster};
use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cli::{
    BackupArgs, FenceArgs, Manner, MoveLeaderArgs, PauseArgs, RestoreArgs, RotateArgs, Target, WorkArgs,
};
use crate::failure::Failure;
use crate::follow::follow;
use crate::kubernetes::{Kubernetes, list};
use crate::limits;
use crate::terminal::{confirm, say};
use crate::view::task::{Phase, Task};
use crate::view::yaml;
use objects::Wish;

pub mod objects;
mod recover;

pub use recover::recover;

/// Who writes, as the API server records it for each field.
const FIELD_MANAGER: &str = "kubectl-kvnode";

/// Backs a cluster up.
///
/// # Errors
/// If the backup cannot be asked for, or does not succeed.
pub async fn backup(kubernetes: &Kubernetes, args: &BackupArgs) -> Result<ExitCode, Failure> {
    let WorkArgs { target: Target { cluster: name }, manner } = &args.work;
    let cluster = kubernetes.cluster(name).await?;
    let backup = match &args.url {
        Some(url) => objects::backup_to(&cluster, url, &args.access)?,
        None => {
            let mut schedules: Vec<EtcdBackupSchedule> =
                list(&kubernetes.api(), &ListParams::default()).await?;
            schedules.retain(|schedule| schedule.spec.cluster_ref.name == *name);
            let schedule = objects::choose(&schedules, name, args.schedule.as_deref())?;
            objects::scheduled_backup(&cluster, schedule, Timestamp::now())
        }
    };
    create(kubernetes, &backup, *manner, Task::of_backup).await
}

/// Makes a cluster that begins from a backup.
///
/// # Errors
/// If the backup is of no use, the cluster cannot be made, or waiting for it does not help.
pub async fn restore(kubernetes: &Kubernetes, args: &RestoreArgs) -> Result<ExitCode, Failure> {
    let mut former = None;
    // The source of a cluster cannot be corrected later.
    if let Some(name) = &args.backup {
        let backup = kubernetes.api::<EtcdBackup>().get(name).await;
        let backup = backup.map_err(|error| Failure::kubernetes(format!("read EtcdBackup {name}"), error))?;
        if Task::of_backup(&backup).phase == Phase::Failed {
            return Err(Failure::Impossible(format!("EtcdBackup {name} has failed; name another one")));
        }
        let of = &backup.spec.cluster_ref.name;
        let found = kubernetes.api::<EtcdCluster>().get_opt(of).await;
        former = found.map_err(|error| Failure::kubernetes(format!("read EtcdCluster {of}"), error))?;
    }
    create(kubernetes, &objects::restored(args, former.as_ref())?, args.manner, Task::of_new_cluster).await
}

/// Has certificates issued anew.
///
/// # Errors
/// If that cannot be asked for, or is given up.
pub async fn rotate(kubernetes: &Kubernetes, args: &RotateArgs) -> Result<ExitCode, Failure> {
    let WorkArgs { target, manner } = &args.work;
    let cluster = kubernetes.cluster(&target.cluster).await?;
    let mut operation =
        objects::operation(&cluster, OperationKind::RotateCertificates, None, manner.timeout_seconds)?;
    if args.authorities {
        ask(
            &format!("clients of {} that do not read their Secret again are cut off", target.cluster),
            *manner,
        )?;
        operation.spec.certificates = Some(CertificateScope::Authorities);
    }
    create(kubernetes, &operation, *manner, Task::of_operation).await
}

/// Has the operator work on every member, one after the other.
///
/// # Errors
/// If that cannot be asked for, or is given up.
pub async fn on_every_member(
    kubernetes: &Kubernetes,
    args: &WorkArgs,
    kind: OperationKind,
) -> Result<ExitCode, Failure> {
    let cluster = kubernetes.cluster(&args.target.cluster).await?;
    if let Some(consequence) = objects::cuts_off(&cluster) {
        ask(&consequence, args.manner)?;
    }
    let operation = objects::operation(&cluster, kind, None, args.manner.timeout_seconds)?;
    create(kubernetes, &operation, args.manner, Task::of_operation).await
}

/// Hands leadership over.
///
/// # Errors
/// If that cannot be asked for, or is given up.
pub async fn move_leader(kubernetes: &Kubernetes, args: &MoveLeaderArgs) -> Result<ExitCode, Failure> {
    let WorkArgs { target, manner } = &args.work;
    let cluster = kubernetes.cluster(&target.cluster).await?;
    let kind = OperationKind::MoveLeader;
    let operation = objects::operation(&cluster, kind, args.to.as_deref(), manner.timeout_seconds)?;
    create(kubernetes, &operation, *manner, Task::of_operation).await
}

/// Keeps the operator from changing a cluster, or ends that.
///
/// # Errors
/// If the cluster cannot be changed.
pub async fn pause(kubernetes: &Kubernetes, args: &PauseArgs, asked: Wish) -> Result<ExitCode, Failure> {
    wish(kubernetes, &args.target, asked, args.dry_run).await?;
    Ok(ExitCode::SUCCESS)
}

/// Puts the members to sleep, or wakes them.
///
/// # Errors
/// If that cannot be asked for, or takes too long.
pub async fn hibernate(
    kubernetes: &Kubernetes,
    WorkArgs { target, manner }: &WorkArgs,
    asked: Wish,
) -> Result<ExitCode, Failure> {
    let name = &target.cluster;
    if asked == Wish::Hibernate {
        ask(&format!("no member of {name} runs, and no client is served, until {name} is woken"), *manner)?;
    }
    wish(kubernetes, target, asked, manner.dry_run).await?;
    if let Some(state) = asked.granted_by()
        && !manner.dry_run
        && !manner.no_wait
    {
        let how_far = |cluster: &EtcdCluster| Task::until(cluster, state);
        tell(&follow(&kubernetes.api(), name, limit(*manner), how_far).await?);
    }
    Ok(ExitCode::SUCCESS)
}

/// Keeps a member from running.
///
/// # Errors
/// If that cannot be asked for, or takes too long.
pub async fn fence(kubernetes: &Kubernetes, args: &FenceArgs) -> Result<ExitCode, Failure> {
    let cluster = kubernetes.cluster(&args.work.target.cluster).await?;
    let mut fenced = cluster.spec.fenced_members.clone();
    if !fenced.contains(&args.member) {
        fenced.push(args.member.clone());
    }
    set_fences(kubernetes, &cluster, &fenced, args.work.manner).await
}

/// Starts a fenced member again.
///
/// # Errors
/// If the member is not fenced, the cluster cannot be changed, or it takes too long.
pub async fn unfence(kubernetes: &Kubernetes, args: &FenceArgs) -> Result<ExitCode, Failure> {
    let (name, member) = (&args.work.target.cluster, &args.member);
    let cluster = kubernetes.cluster(name).await?;
    let mut fenced = cluster.spec.fenced_members.clone();
    if !fenced.contains(member) {
        return Err(Failure::Impossible(format!("spec.fencedMembers of {name} does not name {member}")));
    }
    fenced.retain(|other| other != member);
    set_fences(kubernetes, &cluster, &fenced, args.work.manner).await
}

/// Writes the whole list, but only over the one that was read, and follows the work.
async fn set_fences(
    kubernetes: &Kubernetes,
    cluster: &EtcdCluster,
    fenced: &[String],
    manner: Manner,
) -> Result<ExitCode, Failure> {
    let name = &cluster.name_any();
    let patch = json!({"metadata": {"resourceVersion": cluster.resource_version()}, "spec": {"fencedMembers": fenced}});
    let (told, state) = match fenced {
        [] => ("is asked to fence no member".to_owned(), ConditionType::Ready),
        _ => (format!("is asked to fence {}", fenced.join(", ")), ConditionType::Fenced),
    };
    change(kubernetes, name, &patch, &told, manner.dry_run).await?;
    if !manner.dry_run && !manner.no_wait {
        let how_far = |cluster: &EtcdCluster| Task::until(cluster, state);
        tell(&follow(&kubernetes.api(), name, limit(manner), how_far).await?);
    }
    Ok(ExitCode::SUCCESS)
}

/// Asks a cluster for something, or finds out whether that would be allowed.
async fn wish(kubernetes: &Kubernetes, target: &Target, asked: Wish, dry_run: bool) -> Result<(), Failure> {
    let name = &target.cluster;
    // Names those that are there if this one is not.
    kubernetes.cluster(name).await?;
    change(kubernetes, name, &asked.patch(), asked.told(), dry_run).await
}

/// Merges a patch into a cluster, and says what holds of it then. A dry run prints the patch.
async fn change(
    kubernetes: &Kubernetes,
    name: &str,
    patch: &Value,
    told: &str,
    dry_run: bool,
) -> Result<(), Failure> {
    let params =
        PatchParams { dry_run, field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    let patched = kubernetes.api::<EtcdCluster>().patch(name, &params, &Patch::Merge(patch)).await;
    patched.map_err(|error| Failure::kubernetes(format!("change EtcdCluster {name}"), error))?;
    say(&if dry_run { yaml(patch)? } else { format!("EtcdCluster {name} {told}\n") });
    Ok(())
}

/// Makes an object, or finds out whether that would be allowed, and follows the work that it asks for.
async fn create<K>(
    kubernetes: &Kubernetes,
    object: &K,
    manner: Manner,
    how_far: fn(&K) -> Task,
) -> Result<ExitCode, Failure>
where
    K: Resource<Scope = NamespaceResourceScope> + Serialize + DeserializeOwned + Clone + Debug,
    K::DynamicType: Default,
{
    if let Some(name) = make(kubernetes, object, manner).await?
        && !manner.no_wait
    {
        tell(&follow(&kubernetes.api(), &name, limit(manner), how_far).await?);
    }
    Ok(ExitCode::SUCCESS)
}

/// Makes an object and gives its name. A dry run prints the object, and gives none.
async fn make<K>(kubernetes: &Kubernetes, object: &K, manner: Manner) -> Result<Option<String>, Failure>
where
    K: Resource<Scope = NamespaceResourceScope> + Serialize + DeserializeOwned + Clone + Debug,
    K::DynamicType: Default,
{
    let api = kubernetes.api::<K>();
    let kind = K::kind(&K::DynamicType::default()).into_owned();
    let params = PostParams { dry_run: manner.dry_run, field_manager: Some(FIELD_MANAGER.to_owned()) };
    let made = api.create(&params, object).await;
    let made = made.map_err(|error| Failure::kubernetes(format!("create an {kind}"), error))?;
    if manner.dry_run {
        say(&yaml(object)?);
        return Ok(None);
    }
    let name = made.name_any();
    say(&format!("{kind} {name} created\n"));
    Ok(Some(name))
}

/// Says how work has ended.
fn tell(task: &Task) {
    say(&format!("{}: {}\n", task.object, task.message));
}

/// How long work is followed.
fn limit(manner: Manner) -> Duration {
    Duration::from_secs(manner.timeout_seconds.unsigned_abs()) + limits::FOLLOW_MARGIN
}

/// Asks before clients are cut off or data is given up, unless nothing is written or the user has agreed before.
fn ask(consequence: &str, manner: Manner) -> Result<(), Failure> {
    if manner.dry_run || manner.yes { Ok(()) } else { confirm(consequence) }
}
