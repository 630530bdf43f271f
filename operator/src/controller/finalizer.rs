//! Finalizers of ours: an object that has one is not gone before the operator has done its last work for it.

use crds::names::{JOINED_FINALIZER, STORED_OBJECT_FINALIZER, USER_FINALIZER};
use crds::{EtcdBackup, EtcdCluster, EtcdUser};
use kube::ResourceExt;
use operator_plan::backup::FinalizerChange;
use serde_json::json;

use super::context::Context;
use super::object::{KubernetesError, Object};
use super::rights::Patch;
use super::write::Seen;

/// Kinds that have a finalizer of ours.
pub trait Finalized: Object + Patch {
    /// The finalizer.
    const FINALIZER: &'static str;
}

impl Finalized for EtcdBackup {
    const FINALIZER: &'static str = STORED_OBJECT_FINALIZER;
}

impl Finalized for EtcdCluster {
    const FINALIZER: &'static str = JOINED_FINALIZER;
}

impl Finalized for EtcdUser {
    const FINALIZER: &'static str = USER_FINALIZER;
}

/// Whether a finalizer was written: its event brings the next pass, with the new version of the object in hand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finalizer {
    /// It was.
    Written,
    /// It is as it should be.
    AsPlanned,
}

/// Puts our finalizer on an object or takes it off.
pub async fn change<K: Finalized>(
    ctx: &Context,
    object: &K,
    change: FinalizerChange,
) -> Result<Finalizer, KubernetesError> {
    let Some(finalizers) = changed(object.finalizers(), K::FINALIZER, change) else {
        return Ok(Finalizer::AsPlanned);
    };
    if change == FinalizerChange::Add {
        // It would hold up the end of a namespace.
        ctx.reader.stays(object).await?;
    }
    // The version makes this a compare and swap: another writer's finalizer is never lost.
    let version = object.resource_version();
    let patch = json!({"metadata": {"resourceVersion": version, "finalizers": finalizers}});
    ctx.writer.patch::<K>(&Seen::object(object), patch).await?;
    Ok(Finalizer::Written)
}

/// Whether an object that is being deleted goes with its whole namespace. False if it cannot be told: then what cannot be read
/// or made is an error.
pub async fn goes_with_namespace<K: Finalized>(ctx: &Context, object: &K) -> bool {
    object.meta().deletion_timestamp.is_some()
        && ctx.reader.is_terminating(&object.namespace().unwrap_or_default()).await
}

fn changed(now: &[String], ours: &str, change: FinalizerChange) -> Option<Vec<String>> {
    let there = now.iter().any(|finalizer| finalizer == ours);
    match (change, there) {
        (FinalizerChange::Add, false) => Some(now.iter().cloned().chain([ours.to_owned()]).collect()),
        (FinalizerChange::Remove, true) => {
            Some(now.iter().filter(|finalizer| *finalizer != ours).cloned().collect())
        }
        (FinalizerChange::Keep, _) | (FinalizerChange::Add, true) | (FinalizerChange::Remove, false) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finalizers_of_others_are_kept_and_nothing_is_written_without_need() {
        let ours = USER_FINALIZER.to_owned();
        let other = "example.com/other".to_owned();
        let changed = |now: &[String], change| changed(now, USER_FINALIZER, change);
        assert_eq!(
            changed(std::slice::from_ref(&other), FinalizerChange::Add),
            Some(vec![other.clone(), ours.clone()])
        );
        assert_eq!(changed(&[ours.clone(), other.clone()], FinalizerChange::Remove), Some(vec![other]));
        for (now, change) in [
            (vec![ours.clone()], FinalizerChange::Add),
            (vec![], FinalizerChange::Remove),
            (vec![ours], FinalizerChange::Keep),
        ] {
            assert_eq!(changed(&now, change), None);
        }
    }
}
