//! The restore: the first member's claim, and the Job that fills it from a backup.

use crds::EtcdBackup;
use crds::backup::BackupPhase;
use crds::names::ClusterNames;
use crds::store::BackupStore;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimVolumeSource, Volume};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::job::{self, SCRATCH_DIR, Tries, Work, job_templates};
use super::statefulset::{Access, claim_spec, mount};
use super::store::{StoreAccess, store_access};
use kvnode_contract::{bootstrap_member_id, cluster_id};

use super::{Component, NotAPod, labels_without_owner, metadata};
use crate::observed::Settings;
use crate::transfer;
use crate::validate::{ValidatedCluster, quantity_bytes};

const DATA_MOUNT: &str = "/var/lib/kvnode";
const DATA_DIR: &str = "/var/lib/kvnode/data";
/// Attempts after the first, before the planner looks at the failure.
const RETRIES: i32 = 2;
/// Seconds for all attempts: room for a large download.
const TIMEOUT_SECONDS: i64 = 4 * 3600;

/// The stored object to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreFrom {
    /// Its store.
    pub store: BackupStore,
    /// Its full path in the store.
    pub key: String,
    /// SHA-256 it must have, if known.
    pub sha256: Option<String>,
    /// Size in bytes it must have, if known.
    pub size_bytes: Option<i64>,
    /// Service account of the Job, if the store trusts one instead of a Secret.
    pub service_account_name: Option<String>,
}

impl RestoreFrom {
    /// What a backup has stored, as its status says. `None` unless it has succeeded.
    pub fn backup(backup: &EtcdBackup) -> Option<Self> {
        let status = backup.status.as_ref().filter(|_| backup.phase() == BackupPhase::Succeeded)?;
        Some(Self {
            store: backup.spec.store.clone(),
            key: status.key.clone()?,
            sha256: status.sha256.clone(),
            size_bytes: status.stored_size_bytes,
            service_account_name: backup.spec.service_account_name.clone(),
        })
    }
}

/// The claim of the first member, exactly as the StatefulSet would make it. It has no owner, as the
/// StatefulSet's own claims have none: data outlives what uses it. What `deletionPolicy` says is done to all alike.
pub fn seed_claim(cluster: &ValidatedCluster) -> PersistentVolumeClaim {
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(cluster.names.claim(0)),
            namespace: Some(cluster.names.namespace().to_owned()),
            labels: Some(labels_without_owner(cluster.names.cluster(), Component::Member)),
            ..ObjectMeta::default()
        },
        spec: Some(claim_spec(cluster, &cluster.spec.storage.size)),
        status: None,
    }
}

/// The Job: download and verify, then write the data directory. One process does both, of the operator's image: the
/// image of the members is the user's choice, and the pod holds the identity that may read the store.
///
/// # Errors
/// If a template is not one of a pod.
pub fn restore_job(
    cluster: &ValidatedCluster,
    settings: &Settings,
    from: &RestoreFrom,
) -> Result<Job, NotAPod> {
    let mut access = restoring(from, &cluster.names, &cluster.token);
    access.arguments.push(format!("--data-dir={DATA_DIR}"));
    // What does not fit the volume is refused before it fills a node's disk.
    let room = quantity_bytes(&cluster.spec.storage.size);
    access.arguments.extend(room.map(|bytes| format!("--max-bytes={bytes}")));
    access.arguments.push(format!("--progress-port={}", transfer::PORT));
    // Not on the data volume: nothing of the download may be left there. The second copy has the raised revision.
    job::add_scratch(&mut access, &cluster.spec.storage.size, 2);
    access.mounts.push(mount("data", DATA_MOUNT, Access::ReadWrite));
    access.volumes.push(Volume {
        name: "data".to_owned(),
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name: cluster.names.claim(0),
            read_only: None,
        }),
        ..Volume::default()
    });
    let work = Work {
        metadata: metadata(cluster, cluster.names.restore_job(), Component::Restore),
        access,
        service_account_name: from.service_account_name.clone(),
        tries: Tries { retries: RETRIES, timeout_seconds: TIMEOUT_SECONDS },
    };
    job::job(settings, work, &job_templates(&cluster.spec))
}

/// What a Job needs to make the first member's data directory of a stored object. `token` is that of the new cluster.
pub(super) fn restoring(from: &RestoreFrom, names: &ClusterNames, token: &str) -> StoreAccess {
    let (name, peer_url) = (names.pod(0), names.peer_url(0));
    let member = bootstrap_member_id(std::slice::from_ref(&peer_url), token);
    let mut access = store_access(&from.store, &from.key);
    access.arguments.insert(0, "restore-backup".to_owned());
    access.arguments.extend(from.sha256.as_ref().map(|sum| format!("--sha256={sum}")));
    access.arguments.extend(from.size_bytes.map(|size| format!("--size={size}")));
    access.arguments.extend([
        format!("--scratch-dir={SCRATCH_DIR}"),
        format!("--name={name}"),
        format!("--peer-url={peer_url}"),
        format!("--member-id={}", member.hex16()),
        format!("--cluster-id={}", cluster_id(&[member]).hex16()),
        format!("--cluster-uid={token}"),
    ]);
    access
}
