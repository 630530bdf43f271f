//! After an upgrade of the operator, which cluster is updated next: of those that follow by themselves, one at a time.
//!
//! That a cluster is being updated shows in its pods, so an operator that starts anew waits for it as well; which of the
//! others comes next is kept here alone. Never: holds up what a spec asks for, or a cluster that follows only when told, or
//! clusters of other namespaces for long.

use std::collections::{BTreeSet, HashMap};
use std::iter;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crds::EtcdCluster;
use crds::cluster::UpdatePolicy;
use crds::names::{CLUSTER_LABEL, TEMPLATE_HASH_ANNOTATION};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use operator_plan::maintenance::Maintenance;
use operator_plan::observed::{Observed, StatefulSetView};
use operator_plan::resources::is_update_due;
use operator_plan::validate::{Mode, planned};

use crate::controller::caches::Caches;
use crate::controller::context::Name;
use crate::limits;

/// Which clusters are updated, and since when others wait for them.
#[derive(Default)]
pub struct Fleet(Mutex<Turns>);

#[derive(Default)]
struct Turns {
    /// The cluster whose turn it is.
    first: Option<Name>,
    /// Since when others wait for a cluster.
    since: HashMap<Name, Timestamp>,
}

impl Fleet {
    /// The cluster whose update comes before the one of the cluster `name`. `None` if there is nothing to update, or it may be
    /// updated now. Those who read it may not know what other namespaces hold, so clusters there are called by no name.
    pub fn ahead(&self, name: &Name, standing: Standing, now: Timestamp, caches: &Caches) -> Option<String> {
        let mut turns = self.lock();
        match standing {
            Standing::Due if turns.first.as_ref() != Some(name) => {}
            Standing::Due | Standing::Moving => return None,
            Standing::Settled => {
                turns.forget(name);
                return None;
            }
        }
        let first = turns.first.clone().filter(|first| is_to_follow(caches, first));
        let others = first.into_iter().chain(iter::once_with(|| under_way(caches)).flatten());
        let other = others.filter(|other| other != name).find(|other| turns.holds_up(other, name, now));
        let Some((namespace, other)) = other else {
            turns.first = Some(name.clone());
            return None;
        };
        tracing::debug!(namespace, name = other, "this cluster is updated first");
        Some(if namespace == name.0 { other } else { "of another namespace".to_owned() })
    }

    /// The cluster is gone.
    pub fn forget(&self, name: &Name) {
        self.lock().forget(name);
    }

    fn lock(&self) -> MutexGuard<'_, Turns> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Turns {
    /// True if the cluster `name` waits for `other`, which is being updated. One that is stuck is for its own namespace to mend:
    /// clusters of others wait for it only for so long.
    fn holds_up(&mut self, other: &Name, name: &Name, now: Timestamp) -> bool {
        let since = *self.since.entry(other.clone()).or_insert(now);
        other.0 == name.0 || now.as_second() - since.as_second() < limits::UPDATE_TURN_SECONDS
    }

    fn forget(&mut self, name: &Name) {
        self.since.remove(name);
        if self.first.as_ref() == Some(name) {
            self.first = None;
        }
    }
}

/// How a cluster stands to what this operator would make of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It follows by itself, and there is something to follow to.
    Due,
    /// Nothing is due, and some of its pods are not yet, or not any more, as they should be.
    Moving,
    /// Nothing is due, and every pod is made from the template of now, and ready.
    Settled,
}

impl Standing {
    /// Of a cluster as it was observed.
    pub fn of(observed: &Observed) -> Self {
        let set = observed.stateful_set.as_ref();
        let due = || {
            let cluster = planned(observed);
            !matches!(cluster.mode, Mode::Invalid(_)) && is_update_due(&cluster, observed.remembered())
        };
        let made = |set: &StatefulSetView| {
            observed.pods.iter().filter(|pod| pod.ready && pod.template_hash == set.template_hash).count()
        };
        if follows(&observed.cluster) && due() {
            Self::Due
        } else if set.is_none_or(|set| u32::try_from(made(set)) == Ok(set.replicas)) {
            Self::Settled
        } else {
            Self::Moving
        }
    }
}

/// True if a cluster exists, follows by itself, and may be changed.
fn is_to_follow(caches: &Caches, (namespace, name): &Name) -> bool {
    Caches::get(&caches.clusters, namespace, name).is_some_and(|cluster| follows(&cluster))
}

fn follows(cluster: &EtcdCluster) -> bool {
    let maintenance = || Maintenance::at(Timestamp::now(), &cluster.spec.maintenance_windows);
    cluster.spec.update_policy == Some(UpdatePolicy::Automatic)
        && !cluster.is_paused()
        && !cluster.spec.hibernated
        && cluster.metadata.deletion_timestamp.is_none()
        && maintenance().closed_until().is_none()
}

/// The clusters that follow by themselves and of whose pods some are made from another template than their StatefulSet's.
fn under_way(caches: &Caches) -> BTreeSet<Name> {
    let hash = |set: &StatefulSet| {
        let template = set.spec.as_ref()?.template.metadata.as_ref()?;
        template.annotations.as_ref()?.get(TEMPLATE_HASH_ANNOTATION).cloned()
    };
    let outdated = |pod: &Pod| -> Option<Name> {
        let (namespace, cluster) = (pod.namespace()?, pod.labels().get(CLUSTER_LABEL)?.clone());
        let set = Caches::get(&caches.stateful_sets, &namespace, &cluster)?;
        let of_set = pod.owner_references().iter().any(|owner| Some(&owner.uid) == set.metadata.uid.as_ref());
        // Of a set that was not kept whole nothing is known.
        let other = pod.annotations().get(TEMPLATE_HASH_ANNOTATION) != Some(&hash(&set)?);
        (of_set && other).then_some((namespace, cluster))
    };
    let pods = caches.pods.state();
    let clusters: BTreeSet<Name> = pods.iter().filter_map(|pod| outdated(pod)).collect();
    clusters.into_iter().filter(|name| is_to_follow(caches, name)).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use serde_json::json;
    use tokio::task::JoinSet;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::controller::caches;
    use crate::controller::fake::FakeApi;
    use crate::controller::read::Reader;

    fn name(cluster: &str) -> Name {
        ("db".to_owned(), cluster.to_owned())
    }

    /// A cluster of one member whose StatefulSet has one template and whose pod is made from another.
    fn put(api: &FakeApi, cluster: &str, policy: &str, template: &str, pod: &str) {
        let hash = |hash: &str| json!({"kvnode.io/template-hash": hash});
        let labels = json!({"kvnode.io/cluster": cluster});
        api.put(
            &format!("/apis/kvnode.io/v1alpha1/namespaces/db/etcdclusters/{cluster}"),
            json!({
                "metadata": {"uid": format!("{cluster}-uid")},
                "spec": {"replicas": 1, "storage": {"size": "1Gi"}, "updatePolicy": policy},
            }),
        );
        api.put(
            &format!("/apis/apps/v1/namespaces/db/statefulsets/{cluster}"),
            json!({
                "metadata": {"uid": cluster, "labels": labels, "ownerReferences": [{
                    "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdCluster", "name": cluster,
                    "uid": format!("{cluster}-uid"), "controller": true,
                }]},
                "spec": {
                    "serviceName": "s", "selector": {},
                    "template": {"metadata": {"annotations": hash(template)}},
                },
            }),
        );
        let owner = json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "name": cluster, "uid": cluster, "controller": true,
        });
        api.put(
            &format!("/api/v1/namespaces/db/pods/{cluster}-0"),
            json!({"metadata": {"labels": labels, "annotations": hash(pod), "ownerReferences": [owner]}}),
        );
    }

    #[tokio::test]
    async fn clusters_that_follow_by_themselves_are_updated_one_at_a_time() {
        let api = FakeApi::default();
        put(&api, "a", "Automatic", "1", "1");
        put(&api, "b", "Automatic", "1", "1");
        put(&api, "told", "Manual", "2", "1");
        let (mut watches, stop) = (JoinSet::new(), CancellationToken::new());
        let (reader, metrics) = (Reader::new(api.client()), Arc::default());
        let (caches, _queues) = caches::start(&reader, &metrics, None, &mut watches, &stop);
        caches.ready().await;
        let fleet = Fleet::default();
        let now = Timestamp::UNIX_EPOCH;
        let ahead =
            |fleet: &Fleet, cluster: &str, standing| fleet.ahead(&name(cluster), standing, now, &caches);
        assert_eq!(
            ahead(&fleet, "b", Standing::Due),
            None,
            "a pod of a cluster that follows when told holds up none"
        );
        assert_eq!(ahead(&fleet, "a", Standing::Due).as_deref(), Some("b"));
        // Its StatefulSet has the new template, its pod has not.
        assert_eq!(ahead(&fleet, "b", Standing::Moving), None);
        assert_eq!(ahead(&fleet, "a", Standing::Due).as_deref(), Some("b"));
        put(&api, "b", "Automatic", "2", "1");
        let shown = async {
            while under_way(&caches).is_empty() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), shown).await.expect("the caches catch up");
        let another = Fleet::default();
        assert_eq!(ahead(&another, "a", Standing::Due).as_deref(), Some("b"), "an operator that starts anew");
        assert_eq!(ahead(&fleet, "b", Standing::Settled), None);
        put(&api, "b", "Automatic", "2", "2");
        let shown = async {
            while !under_way(&caches).is_empty() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), shown).await.expect("the caches catch up");
        assert_eq!(ahead(&fleet, "a", Standing::Due), None);
        assert_eq!(ahead(&fleet, "b", Standing::Due).as_deref(), Some("a"));
        let elsewhere = ("web".to_owned(), "b".to_owned());
        let told = fleet.ahead(&elsewhere, Standing::Due, now, &caches);
        assert_eq!(told.as_deref(), Some("of another namespace"), "its users may not know of the other");
        fleet.forget(&name("a"));
        assert_eq!(ahead(&fleet, "b", Standing::Due), None);
    }

    #[tokio::test]
    async fn other_namespaces_wait_for_a_stuck_cluster_only_for_a_while() {
        let api = FakeApi::default();
        put(&api, "stuck", "Automatic", "2", "1");
        let (mut watches, stop) = (JoinSet::new(), CancellationToken::new());
        let (reader, metrics) = (Reader::new(api.client()), Arc::default());
        let (caches, _queues) = caches::start(&reader, &metrics, None, &mut watches, &stop);
        caches.ready().await;
        let fleet = Fleet::default();
        let waits = |name: &Name, second: i64| {
            let now = Timestamp::from_second(second).unwrap();
            fleet.ahead(name, Standing::Due, now, &caches).is_some()
        };
        let (elsewhere, beside) = (("web".to_owned(), "a".to_owned()), name("b"));
        assert!(waits(&elsewhere, 0) && waits(&elsewhere, limits::UPDATE_TURN_SECONDS - 1));
        assert!(waits(&beside, limits::UPDATE_TURN_SECONDS), "its own namespace can mend it");
        assert!(!waits(&elsewhere, limits::UPDATE_TURN_SECONDS));
    }
}
