//! Which backups of a schedule may go. The newest successful one never does, nor one that a cluster is to begin from.
//! Where the schedule asks for drills, the one that has passed a drill last stays, too.
//!
//! Retention gives a backup up by a mark, and its stored object goes with it. A backup that is deleted without the mark
//! keeps what it stored, unless its `deletionPolicy` says otherwise.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crds::backup::BackupPhase;
use crds::names::STORED_OBJECT_FINALIZER;
use crds::schedule::EtcdBackupScheduleSpec;
use crds::{EtcdBackup, EtcdCluster};

use super::schedule::scheduled_for;
use super::{ExpiredBackup, ExpiryMark};
use crate::observed::has_finalizer;

/// Successful backups beyond `retention.keepLast` and failed ones beyond `failedHistoryLimit`, the oldest first.
/// What is under way, being deleted already or still needed for a restore is left alone.
pub(super) fn expired<'a>(
    spec: &EtcdBackupScheduleSpec,
    backups: impl Iterator<Item = &'a EtcdBackup>,
    clusters: &[EtcdCluster],
) -> Vec<ExpiredBackup> {
    let backups: Vec<_> = backups.collect();
    // Admission demands at least one; a definition of another version may not. Of the failed ones the newest tells
    // how the schedule does.
    let keep = usize::try_from(spec.retention.keep_last).unwrap_or(1).max(1);
    let keep_failed = usize::try_from(spec.failed_history_limit).unwrap_or(1).max(1);
    let mut list = beyond(&backups, BackupPhase::Succeeded, keep);
    list.extend(beyond(&backups, BackupPhase::Failed, keep_failed));
    let needed = needed(clusters);
    let is_needed = |expired: &ExpiredBackup| {
        let backup = backups.iter().find(|b| b.metadata.uid.as_ref() == Some(&expired.uid));
        let key = backup.and_then(|b| b.status.as_ref()?.key.as_deref());
        needed.contains(expired.name.as_str()) || key.is_some_and(|key| needed.contains(key))
    };
    let proven = spec.drill_every_seconds.and_then(|_| passed_last(&backups));
    list.retain(|expired| !is_needed(expired) && Some(&expired.uid) != proven);
    list
}

/// UID of the backup that has passed a drill last. A later drill of it may have failed only because the store was away.
fn passed_last<'a>(backups: &[&'a EtcdBackup]) -> Option<&'a String> {
    let staying = backups.iter().filter(|backup| backup.metadata.deletion_timestamp.is_none());
    let passed =
        staying.filter_map(|backup| Some((backup.last_drill()?.last_passed_at.as_ref()?.0, *backup)));
    passed.max_by_key(|(at, backup)| (*at, scheduled_for(backup)))?.1.metadata.uid.as_ref()
}

/// Names of the backups, or keys of the stored objects, that clusters begin from and have not yet begun.
fn needed(clusters: &[EtcdCluster]) -> BTreeSet<&str> {
    // A cluster has an ID in its status once it is formed. One that lost its status only keeps a backup for longer.
    let formed = |cluster: &EtcdCluster| cluster.status.as_ref().is_some_and(|s| s.cluster_id.is_some());
    clusters
        .iter()
        .filter(|cluster| !formed(cluster))
        .filter_map(|cluster| cluster.spec.restored_from())
        .filter_map(|from| {
            from.backup_ref.as_ref().map(|reference| reference.name.as_str()).or(from.key.as_deref())
        })
        .collect()
}

fn beyond(backups: &[&EtcdBackup], phase: BackupPhase, keep: usize) -> Vec<ExpiredBackup> {
    let mut of_phase: Vec<&EtcdBackup> = backups
        .iter()
        .copied()
        .filter(|b| b.phase() == phase)
        .filter(|b| b.metadata.deletion_timestamp.is_none())
        .collect();
    of_phase.sort_by_key(|b| Reverse((scheduled_for(b), b.metadata.name.clone())));
    let mut list: Vec<ExpiredBackup> = of_phase
        .into_iter()
        .skip(keep)
        .map(|b| ExpiredBackup {
            name: b.metadata.name.clone().unwrap_or_default(),
            uid: b.metadata.uid.clone().unwrap_or_default(),
            mark: mark(b),
        })
        .collect();
    list.reverse();
    list
}

/// What gives a backup up, if it is not given up yet: its own UID as an annotation, and the finalizer that keeps the
/// object until the stored one is gone. Both are written at once, and only to the very version that was looked at.
fn mark(backup: &EtcdBackup) -> Option<ExpiryMark> {
    let meta = &backup.metadata;
    let held = has_finalizer(meta, STORED_OBJECT_FINALIZER);
    if backup.is_expired() && held {
        return None;
    }
    let mut finalizers = meta.finalizers.clone().unwrap_or_default();
    if !held {
        finalizers.push(STORED_OBJECT_FINALIZER.to_owned());
    }
    Some(ExpiryMark { finalizers, resource_version: meta.resource_version.clone() })
}
