//! Beginning from a backup: find it, fill the first volume by a Job, then let the members start on it.

use std::collections::BTreeMap;

use crds::Reason;
use crds::backup::BackupPhase;
use crds::bootstrap::BackupSource;
use crds::store::BackupStore;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;

use crate::action::{Action, Expect};
use crate::facts::{Facts, Step};
use crate::formation::{SEED, Stage, grant, seed_lost};
use crate::identity::{Grant, IdentityRecord, Origin};
use crate::limits;
use crate::observed::{JobActivity, JobOutcome, JobView, PodTrouble, Settings, VolumeView};
use crate::resources::{RestoreFrom, StoreSecret, restore_job, store_secrets, token_trouble};
use crate::waiting::Waiting;

/// The next step of a restore that is not known to have succeeded.
pub(crate) fn step(facts: &Facts<'_>, record: &IdentityRecord, expect: Expect) -> (Stage, Step) {
    if facts.observed.stateful_set.is_some() {
        // What goes on beside the restore in its pod would keep the volume from the member's.
        if let Some(job) = facts.observed.restore_job.as_ref().filter(|job| lingers(facts, job)) {
            let uid = job.uid.clone();
            return (Stage::Seeding, Step::Act(Action::DeleteRestoreJob { name: job.name.clone(), uid }));
        }
        let lost = facts.lost_its_data(SEED);
        let waiting = if lost { seed_lost(facts) } else { facts.wait_for_pod(SEED) };
        return (Stage::Seeding, Step::Wait(waiting));
    }
    let claim = facts.volume(SEED).filter(|v| !v.terminating);
    let job = facts.observed.restore_job.as_ref();
    let current = record.grant.as_ref().and_then(Grant::claim_uid);
    match (claim, job) {
        (claim, Some(job)) => with_job(facts, job, claim, current),
        (None, None) => (Stage::Restoring { job: None }, Step::Wait(for_claim(facts))),
        (Some(claim), None) if current != Some(claim.reference.uid.as_str()) => {
            (Stage::Restoring { job: None }, Step::Act(begin(facts, claim, expect)))
        }
        (Some(_), None) => match source(facts) {
            Ok(from) => {
                let waiting =
                    Waiting::Restore { job: facts.names().restore_job(), failure: None, again: None };
                (Stage::Restoring { job: Some(Box::new(from)) }, Step::Wait(waiting))
            }
            Err(waiting) => (Stage::Restoring { job: None }, Step::Wait(waiting)),
        },
    }
}

fn is_ours(facts: &Facts<'_>, job: &JobView) -> bool {
    job.owner_uid.as_ref() == Some(&facts.cluster.uid)
}

fn lingers(facts: &Facts<'_>, job: &JobView) -> bool {
    is_ours(facts, job) && job.activity == JobActivity::Lingering && !job.terminating
}

fn is_outdated(facts: &Facts<'_>, job: &JobView) -> bool {
    let Ok(from) = source(facts) else { return false };
    restore_job(facts.cluster, &facts.observed.settings, &from).is_ok_and(|wanted| job.is_outdated(&wanted))
}

fn for_claim(facts: &Facts<'_>) -> Waiting {
    let claim = facts.names().claim(SEED.0);
    facts.storage_class_missing().unwrap_or(Waiting::VolumePending { claim })
}

/// Recorded before the Job exists, so that a data directory never exists without a record of it.
fn begin(facts: &Facts<'_>, claim: &VolumeView, expect: Expect) -> Action {
    let origin = Origin::Restored { claim_uid: claim.reference.uid.clone() };
    let record =
        IdentityRecord { grant: Some(grant(facts, origin)), ..IdentityRecord::begun(&facts.cluster.token) };
    Action::RecordIdentity { record: Box::new(record), expect }
}

fn with_job(
    facts: &Facts<'_>,
    job: &JobView,
    claim: Option<&VolumeView>,
    recorded_claim: Option<&str>,
) -> (Stage, Step) {
    let restoring = |step| (Stage::Restoring { job: None }, step);
    if job.terminating {
        return restoring(Step::Wait(Waiting::Terminating { object: format!("Job {}", job.name) }));
    }
    if !is_ours(facts, job) {
        let message =
            format!("Job {} exists and is not this cluster's; delete it or use another name", job.name);
        return restoring(Step::Wait(Waiting::Human { message, reason: Reason::ObjectNotOwned }));
    }
    let delete = || Action::DeleteRestoreJob { name: job.name.clone(), uid: job.uid.clone() };
    if claim.map(|c| c.reference.uid.as_str()) != recorded_claim {
        // What the Job wrote is gone with its claim; no member has ever started on it.
        return restoring(Step::Act(delete()));
    }
    let name = job.name.clone();
    match job.outcome {
        JobOutcome::Succeeded => {
            let pod = facts.names().pod(SEED.0);
            (Stage::Seeding, Step::Wait(Waiting::PodMissing { pod }))
        }
        JobOutcome::Running if is_outdated(facts, job) => restoring(Step::Act(delete())),
        JobOutcome::Running => restoring(Step::Wait(running(job, facts.observed.now))),
        JobOutcome::Failed => {
            let due =
                job.ended_at.is_none() || facts.seconds_since(job.ended_at) >= limits::RESTORE_RETRY_SECONDS;
            // The obstacle may be one that can be seen from here; then the next try waits for it.
            match (due, source(facts)) {
                (true, Ok(_)) => restoring(Step::Act(delete())),
                (true, Err(waiting)) => restoring(Step::Wait(waiting)),
                (false, _) => {
                    let second = job.ended_at.map(|at| at.as_second() + limits::RESTORE_RETRY_SECONDS);
                    let again = second.and_then(|second| Timestamp::from_second(second).ok());
                    restoring(Step::Wait(Waiting::Restore { job: name, failure: Some(job.error()), again }))
                }
            }
        }
    }
}

fn running(job: &JobView, now: Timestamp) -> Waiting {
    if let Some(refusal) = job.refused(now) {
        let message = format!(
            "the pod of Job {} cannot be created: {refusal}; raise the quota or correct the policy that refuses it, or set \
             spec.jobTemplate so that it is admitted; it is tried again by itself",
            job.name
        );
        return Waiting::RestoreSource { message, reason: Reason::PodRefused };
    }
    match &job.trouble {
        Some(PodTrouble::ImagePull { image, message }) => Waiting::RestoreSource {
            message: format!(
                "image {image} of Job {} cannot be pulled: {message}; correct the operator's own image or \
                 spec.imagePullSecrets, or make the registry reachable",
                job.name
            ),
            reason: Reason::ImagePullFailed,
        },
        Some(PodTrouble::Unschedulable { message }) => Waiting::RestoreSource {
            message: format!(
                "no node takes the pod of Job {}: {message}; free resources, or change spec.scheduling or \
                 spec.jobTemplate",
                job.name
            ),
            reason: Reason::PodUnschedulable,
        },
        Some(PodTrouble::Failing { .. }) | None => {
            let failure = if job.failures > 0 { job.said.clone() } else { None };
            Waiting::Restore { job: job.name.clone(), failure, again: None }
        }
    }
}

/// The stored object to restore, or what is missing.
pub(crate) fn source(facts: &Facts<'_>) -> Result<RestoreFrom, Waiting> {
    let Some(from_backup) = facts.cluster.spec.restored_from() else {
        let message =
            "spec.bootstrap.fromBackup is gone while a restore is under way; delete the cluster".to_owned();
        return Err(Waiting::RestoreSource { message, reason: Reason::BackupMissing });
    };
    let from = resolve(facts, from_backup)?;
    match store_trouble(&from.store, &facts.observed.settings, &facts.observed.secrets) {
        Some((reason, message)) => Err(Waiting::RestoreSource { message, reason }),
        None => Ok(from),
    }
}

fn resolve(facts: &Facts<'_>, source: &BackupSource) -> Result<RestoreFrom, Waiting> {
    let missing = |message: String, reason| Err(Waiting::RestoreSource { message, reason });
    let Some(reference) = &source.backup_ref else {
        return match (&source.store, &source.key) {
            (Some(store), Some(key)) => Ok(RestoreFrom {
                store: store.clone(),
                key: key.clone(),
                sha256: source.sha256.clone(),
                size_bytes: None,
                service_account_name: source.service_account_name.clone(),
            }),
            _ => missing(
                "spec.bootstrap.fromBackup names neither a backup nor a store with key; delete the cluster and \
                 create it anew"
                    .to_owned(),
                Reason::BackupMissing,
            ),
        };
    };
    let name = &reference.name;
    let found = facts.observed.backups.iter().find(|b| b.metadata.name.as_ref() == Some(name));
    let Some(backup) = found else {
        return missing(
            // One of that name made now would be of another state than the one that was meant.
            format!(
                "EtcdBackup {name} (spec.bootstrap.fromBackup.backupRef) does not exist; delete this cluster and name \
                 another backup, or the stored object by store and key"
            ),
            Reason::BackupMissing,
        );
    };
    match (backup.phase(), RestoreFrom::backup(backup)) {
        (_, Some(stored)) => Ok(RestoreFrom {
            sha256: source.sha256.clone().or(stored.sha256),
            service_account_name: source.service_account_name.clone().or(stored.service_account_name),
            ..stored
        }),
        (BackupPhase::Failed, _) => missing(
            format!("EtcdBackup {name} failed; delete this cluster and name a backup that succeeded"),
            Reason::BackupNotReady,
        ),
        _ => missing(format!("waiting for EtcdBackup {name} to succeed"), Reason::BackupNotReady),
    }
}

/// What keeps a Job from reaching a store, as far as that shows before.
pub(crate) fn store_trouble(
    store: &BackupStore,
    settings: &Settings,
    secrets: &BTreeMap<String, Secret>,
) -> Option<(Reason, String)> {
    let token = token_trouble(store, settings.token_endpoints).map(|message| (Reason::InvalidSpec, message));
    token.or_else(|| store_secrets(store).iter().find_map(|wanted| secret_trouble(wanted, secrets)))
}

/// What is wrong with a Secret that a store names, if something is.
fn secret_trouble(wanted: &StoreSecret, secrets: &BTreeMap<String, Secret>) -> Option<(Reason, String)> {
    let name = &wanted.name;
    let keys = wanted.keys.join(", ");
    let Some(secret) = secrets.get(name) else {
        let message = format!("Secret {name} of the store does not exist; create it with the keys {keys}");
        return Some((Reason::SecretMissing, message));
    };
    let empty = |key: &&&'static str| {
        secret.data.as_ref().and_then(|d| d.get(**key)).is_none_or(|value| value.0.is_empty())
    };
    let key = wanted.keys.iter().find(empty)?;
    let message = format!("Secret {name} of the store lacks the key {key}; it needs {keys}");
    Some((Reason::SecretMalformed, message))
}
