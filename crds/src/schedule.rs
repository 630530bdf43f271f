//! `EtcdBackupSchedule`: backups by the clock, and how many of them to keep.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::backup::{
    Compression, JOB_ACCOUNT_RULE, JOB_ACCOUNT_WORDS, JOB_CONTAINERS_RULE, JOB_CONTAINERS_WORDS,
    JOB_VOLUMES_RULE, JOB_VOLUMES_WORDS,
};
use crate::cluster::DeletionPolicy;
use crate::cron::{CRON_RULE, CRON_WORDS};
use crate::maintenance::default_time_zone;
use crate::pod_template::PodTemplatePatch;
use crate::progress::Wait;
use crate::store::{BackupStore, NameRef};

/// Backups of a cluster by the clock, and how many of them to keep.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "kvnode.io",
    version = "v1alpha1",
    kind = "EtcdBackupSchedule",
    plural = "etcdbackupschedules",
    shortname = "ekbs",
    category = "kvnode",
    namespaced,
    status = "EtcdBackupScheduleStatus",
    derive = "PartialEq",
    selectable = ".spec.clusterRef.name",
    doc = "Backups of a cluster by the clock, and how many of them to keep.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Suspended", type_ = "boolean", json_path = ".spec.suspend"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(name = "Last-Success", type_ = "date", json_path = ".status.lastSuccessfulTime"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Next", type_ = "string", json_path = ".status.nextScheduleTime", priority = 1),
    printcolumn(name = "Time-Zone", type_ = "string", json_path = ".spec.timeZone", priority = 1),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#,
        priority = 1
    ),
    validation = Rule::new("self.metadata.name.size() <= 44").message("the name is too long: backups are named after it with a time; use at most 44 characters")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.clusterRef == oldSelf.clusterRef").message("clusterRef cannot be changed; create another EtcdBackupSchedule"))]
pub struct EtcdBackupScheduleSpec {
    /// The cluster to back up, in the same namespace.
    pub cluster_ref: NameRef,
    /// When, as five cron fields: minute, hour, day of month, month, day of week.
    #[schemars(length(min = 9, max = 128))]
    #[x_kube(validation = Rule::new(CRON_RULE).message(CRON_WORDS))]
    pub schedule: String,
    /// Time zone of the schedule, a name of the IANA database such as `Europe/Berlin`.
    #[serde(default = "default_time_zone")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,
    /// Stops making backups; nothing is deleted.
    #[serde(default)]
    pub suspend: bool,
    /// Where to keep the backups.
    pub store: BackupStore,
    /// How stored objects are compressed.
    #[serde(default)]
    pub compression: Compression,
    /// Which backups to keep. The newest verified one is never deleted, nor one that a cluster is about to begin from.
    #[serde(default)]
    pub retention: Retention,
    /// What happens to a stored object when its EtcdBackup is deleted by anything but this schedule's retention, which
    /// always deletes both. New backups get the value.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
    /// Seconds between drills of each backup that is kept. A drill is a Job that restores the stored object into scratch space; the
    /// first one follows the backup at once. New backups get the value. Default: no drills.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 60, max = 31_536_000))]
    pub drill_every_seconds: Option<i64>,
    /// How many failed backups to keep for inspection.
    #[serde(default = "default_failed_history")]
    #[schemars(range(min = 1, max = 100))]
    pub failed_history_limit: i32,
    /// Seconds after its time at which a missed backup is skipped rather than made late.
    #[serde(default = "default_deadline")]
    #[schemars(range(min = 10, max = 604800))]
    pub starting_deadline_seconds: i64,
    /// Seconds that one backup may wait to begin, and then that all its attempts together may take. After that it is given
    /// up.
    #[serde(default = "default_timeout")]
    #[schemars(range(min = 30, max = 86400))]
    pub timeout_seconds: i64,
    /// Service account of the Jobs, for stores that trust it instead of a Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// What to change in the pods of the backups' Jobs, merged after the cluster's own `spec.jobTemplate`. The container
    /// is called `operator`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(
        validation = Rule::new(JOB_CONTAINERS_RULE).message(JOB_CONTAINERS_WORDS),
        validation = Rule::new(JOB_VOLUMES_RULE).message(JOB_VOLUMES_WORDS),
        validation = Rule::new(JOB_ACCOUNT_RULE).message(JOB_ACCOUNT_WORDS)
    )]
    pub job_template: Option<PodTemplatePatch>,
}

/// Which backups of a schedule to keep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Retention {
    /// Number of successful backups to keep.
    #[serde(default = "default_keep_last")]
    #[schemars(range(min = 1, max = 1000))]
    pub keep_last: i32,
}

impl Default for Retention {
    fn default() -> Self {
        Self { keep_last: default_keep_last() }
    }
}

/// What the schedule did last and does next.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct EtcdBackupScheduleStatus {
    /// `metadata.generation` this status is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// UID of the EtcdCluster that the backups below are of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,
    /// Ready, BackupHealthy, Degraded, Stalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// Newest time that was due and dealt with, by a backup or by skipping it; up to it no backup is made any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_schedule_time: Option<Time>,
    /// Time of the next backup; absent while suspended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_schedule_time: Option<Time>,
    /// End of the newest successful backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_successful_time: Option<Time>,
    /// Name of the newest successful backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_successful_backup: Option<String>,
    /// Name of the backup under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active: Option<String>,
    /// What keeps the next backup from being made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Wait>,
}

fn default_keep_last() -> i32 {
    7
}

fn default_failed_history() -> i32 {
    3
}

fn default_deadline() -> i64 {
    3600
}

fn default_timeout() -> i64 {
    3600
}
