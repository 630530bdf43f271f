//! Work that was asked for, by an object of its own or by a field of the cluster, and how far it is.

use crds::backup::BackupPhase;
use crds::cluster::EtcdClusterStatus;
use crds::conditions::{ConditionStatus, ConditionType, find, is};
use crds::operation::OperationPhase;
use crds::progress::{Progress, Transfer};
use crds::{EtcdBackup, EtcdCluster, EtcdOperation, EtcdUser, Reason};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use serde::Serialize;

use super::Seen;
use super::table::plain;

/// How far work is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Phase {
    /// Not begun.
    Pending,
    /// Under way.
    Running,
    /// Done.
    Succeeded,
    /// Given up.
    Failed,
}

impl Phase {
    /// The name as objects have it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Running => "Running",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
        }
    }
}

/// Work that was asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Task {
    /// Kind and name of the object that asks for it.
    pub object: String,
    pub phase: Phase,
    /// When it was asked for.
    pub since: Option<Timestamp>,
    /// Why it is no further, from the closed set.
    #[serde(skip)]
    pub reason: Option<Reason>,
    /// Why it is no further. Servers of others have a part in these words, and programs show them as they are.
    pub message: String,
    /// Steps that are done, and steps in all, where the object counts them.
    #[serde(skip)]
    pub steps: Option<(u64, u64)>,
}

fn steps(progress: &Progress) -> (u64, u64) {
    (progress.done.into(), progress.total.into())
}

impl Task {
    /// A backup.
    pub fn of_backup(backup: &EtcdBackup) -> Self {
        let status = backup.status.as_ref();
        let phase = match backup.phase() {
            BackupPhase::Pending => Phase::Pending,
            BackupPhase::Running => Phase::Running,
            BackupPhase::Succeeded => Phase::Succeeded,
            BackupPhase::Failed => Phase::Failed,
        };
        let conditions = status.map(|status| status.conditions.as_slice()).unwrap_or_default();
        let transfer = status.and_then(|status| status.transfer.as_ref());
        Self::new("EtcdBackup", &backup.metadata, phase, conditions).with(transfer)
    }

    /// An operation. One that waits for its schedule has nothing left to do.
    pub fn of_operation(operation: &EtcdOperation) -> Self {
        let status = operation.status.as_ref();
        let phase = match status.and_then(|status| status.phase) {
            None | Some(OperationPhase::Pending) => Phase::Pending,
            Some(OperationPhase::Running) => Phase::Running,
            Some(OperationPhase::Scheduled | OperationPhase::Succeeded) => Phase::Succeeded,
            Some(OperationPhase::Failed) => Phase::Failed,
        };
        let conditions = status.map(|status| status.conditions.as_slice()).unwrap_or_default();
        let steps = status.and_then(|status| status.progress.as_ref()).map(steps);
        let since = operation.asked_at().map(|time| time.0);
        Self { steps, since, ..Self::new("EtcdOperation", &operation.metadata, phase, conditions) }
    }

    /// A user: it is done while its condition says that it is ready.
    pub fn of_user(user: &EtcdUser) -> Self {
        let conditions = user.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
        let phase = match is(conditions, ConditionType::Ready, ConditionStatus::True) {
            true => Phase::Succeeded,
            false => Phase::Running,
        };
        Self::new("EtcdUser", &user.metadata, phase, conditions)
    }

    /// A cluster that shall come to a state: the work is done when its condition is True for the spec of now.
    pub fn until(cluster: &EtcdCluster, state: ConditionType) -> Self {
        let of_now = |status: &&EtcdClusterStatus| status.observed_generation == cluster.metadata.generation;
        let status = cluster.status.as_ref().filter(of_now);
        let conditions = status.map(|status| status.conditions.as_slice()).unwrap_or_default();
        let phase = match is(conditions, state, ConditionStatus::True) {
            true => Phase::Succeeded,
            false => Phase::Running,
        };
        let steps = status.and_then(|status| status.operation.as_ref()).map(|work| steps(&work.progress));
        let transfer = status.and_then(|status| status.transfer.as_ref());
        Self { steps, ..Self::new("EtcdCluster", &cluster.metadata, phase, conditions) }.with(transfer)
    }

    /// A cluster that was just made: the work is done when it is ready, and has failed when waiting does not help.
    pub fn of_new_cluster(cluster: &EtcdCluster) -> Self {
        let task = Self::until(cluster, ConditionType::Ready);
        let stalled =
            cluster.status.as_ref().and_then(|status| find(&status.conditions, ConditionType::Stalled));
        match stalled.filter(|stalled| stalled.status == ConditionStatus::True.as_str()) {
            Some(stalled) => Self { phase: Phase::Failed, message: plain(&stalled.message), ..task },
            None => task,
        }
    }

    fn new(kind: &str, metadata: &ObjectMeta, phase: Phase, conditions: &[Condition]) -> Self {
        let ready = find(conditions, ConditionType::Ready);
        let message = ready.map(|condition| plain(&condition.message));
        Self {
            object: format!("{kind} {}", metadata.name.as_deref().unwrap_or_default()),
            phase,
            since: metadata.creation_timestamp.as_ref().map(|time| time.0),
            reason: ready.and_then(|condition| Reason::named(&condition.reason)),
            message: message.unwrap_or_else(|| "the operator has not looked at it yet".to_owned()),
            steps: None,
        }
    }

    /// The same, with how many bytes its Job has moved.
    fn with(self, transfer: Option<&Transfer>) -> Self {
        let Some(transfer) = transfer else { return self };
        Self { message: format!("{} ({})", self.message, plain(&transfer.summary)), ..self }
    }

    /// True until it is done or given up.
    pub fn is_under_way(&self) -> bool {
        matches!(self.phase, Phase::Pending | Phase::Running)
    }
}

/// Backups, operations and users that are not done, the oldest first.
pub fn under_way(seen: &Seen) -> Vec<Task> {
    let backups = seen.backups.iter().map(Task::of_backup);
    let operations = seen.operations.iter().map(Task::of_operation);
    let users = seen.users.iter().map(Task::of_user);
    let mut tasks: Vec<Task> = backups.chain(operations).chain(users).filter(Task::is_under_way).collect();
    tasks.sort_by(|a, b| (a.since, &a.object).cmp(&(b.since, &b.object)));
    tasks
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    #[test]
    fn what_others_say_of_work_commands_no_terminal() {
        let ready = Condition {
            type_: ConditionType::Ready.as_str().to_owned(),
            status: ConditionStatus::False.as_str().to_owned(),
            reason: "BackupFailed".to_owned(),
            message: "the store said \x1b]0;owned\x07".to_owned(),
            observed_generation: None,
            last_transition_time: Time(Timestamp::UNIX_EPOCH),
        };
        let task = Task::new("EtcdBackup", &ObjectMeta::default(), Phase::Failed, &[ready]);
        assert_eq!(task.message, "the store said  ]0;owned ");
    }
}
