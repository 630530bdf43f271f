//! Asks why a pod that lacks was not created: one bounded list of the Events about the object that is to have it.
//!
//! Never: a failed pass. A right that lacks and an API server that does not answer leave the reason unknown.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::ResourceExt;
use kube::api::ListParams;
use operator_plan::Reading;
use operator_plan::observed::{JobView, Refusal, owner_uid};

use super::cache::own;
use super::object::Object;
use super::read::Reader;
use crate::limits;

/// Why pods of a StatefulSet lack; without asking if none does.
pub async fn of_set<'a>(
    reader: &Reader,
    set: Option<&StatefulSet>,
    pods: impl Iterator<Item = &'a Pod>,
) -> Reading<Option<Refusal>> {
    let Some(set) = set.filter(|set| set.metadata.deletion_timestamp.is_none()) else {
        return Reading::Fresh(None);
    };
    let wanted = set.spec.as_ref().and_then(|spec| spec.replicas).and_then(|n| usize::try_from(n).ok());
    let made = pods.filter(|pod| owner_uid(&pod.metadata) == set.metadata.uid.as_deref()).count();
    if made >= wanted.unwrap_or(1) {
        return Reading::Fresh(None);
    }
    about(reader, set).await
}

/// A Job, with the reason why its pod lacks if it does.
pub async fn of_job(reader: &Reader, job: &Job, mut view: JobView) -> JobView {
    if view.lacks_pod && !view.terminating {
        view.refusal = about(reader, job).await.fresh().cloned().flatten();
    }
    view
}

/// The label of a StatefulSet or a Job proves nothing and its name may have been another's: Events are told by UID.
async fn about<K: Object>(reader: &Reader, object: &K) -> Reading<Option<Refusal>> {
    let (namespace, uid) = (object.namespace().unwrap_or_default(), object.uid().unwrap_or_default());
    let of_object =
        ListParams::default().fields(&format!("involvedObject.uid={uid}")).limit(limits::EVENTS_MAX);
    match reader.list::<Event>(&namespace, &of_object).await {
        Ok(events) => Reading::Fresh(Refusal::of(&own(events))),
        Err(error) => {
            tracing::debug!(%error, "why a pod lacks is not known");
            Reading::Unreachable { error: error.to_string() }
        }
    }
}
