//! The Kubernetes objects a pass looks at, from the caches or read afresh. No member is asked here.
//!
//! Fresh reads leave resourceVersion unset, so the API server answers from a quorum of its own store: what a
//! destructive action is decided on is neither old nor a copy in a cache.

use std::collections::BTreeMap;
use std::sync::Arc;

use crds::names::{CLUSTER_LABEL, ClusterNames};
use crds::{EtcdBackup, EtcdCluster};
use futures::future::try_join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret};
use kube::ResourceExt;
use kube::api::ListParams;
use operator_plan::identity::IdentityRecord;
use operator_plan::limits::MEMBERS_MAX;
use operator_plan::observed::{StorageClassView, owner_uid};

use crate::controller::caches::Caches;
use crate::controller::context::Context;
use crate::controller::kept;
use crate::controller::object::{KubernetesError, Object};
use crate::controller::rights::Get;

/// Label that Kubernetes puts on the pods of a Job.
pub const JOB_NAME_LABEL: &str = "batch.kubernetes.io/job-name";
/// Annotation of the storage class that claims get which name none.
const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

/// How recent the objects have to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum From {
    /// What the watches saw.
    Caches,
    /// Read now.
    Api,
}

/// The objects of one cluster.
pub struct Children {
    pub cluster: Arc<EtcdCluster>,
    pub stateful_set: Option<Arc<StatefulSet>>,
    /// Pods with its label.
    pub pods: Vec<Arc<Pod>>,
    pub claims: Vec<Arc<PersistentVolumeClaim>>,
    pub identity: Option<Arc<ConfigMap>>,
    /// Secrets it may need, by name.
    pub secrets: BTreeMap<String, Secret>,
    pub restore_job: Option<Arc<Job>>,
    /// Whether its storage class exists.
    pub storage_class: StorageClassView,
    /// The backup it begins from, if one is named and exists.
    pub restore_source: Option<Arc<EtcdBackup>>,
}

impl Children {
    /// Gathers them. `None` if, read afresh, the cluster is gone or another one has its name.
    pub async fn gather(
        ctx: &Context,
        cluster: Arc<EtcdCluster>,
        from: From,
    ) -> Result<Option<Self>, KubernetesError> {
        let namespace = cluster.namespace().unwrap_or_default();
        let cluster = match from {
            From::Caches => cluster,
            From::Api => match ctx.reader.get::<EtcdCluster>(&namespace, &cluster.name_any()).await? {
                Some(fresh) if fresh.uid() == cluster.uid() => {
                    let mut fresh = Arc::unwrap_or_clone(fresh);
                    // One that is too large must not pass for another one than in the caches.
                    kept::trim(&mut fresh, |_| false);
                    Arc::new(fresh)
                }
                _ => return Ok(None),
            },
        };
        let names = cluster.names();
        let restore_source = match cluster.spec.restored_from().and_then(|from| from.backup_ref.as_ref()) {
            Some(reference) => one(ctx, &ctx.caches.backups, &namespace, &reference.name, from).await?,
            None => None,
        };
        let wanted = operator_plan::wanted_secrets(&cluster, restore_source.as_deref());
        let identity = match one(ctx, &ctx.caches.config_maps, &namespace, &names.identity(), from).await? {
            // As with Secrets: a record that lost its label still is the record. One of this name with data that the
            // cache did not keep is read, too.
            found if found.as_ref().is_none_or(|map| map.data.is_none()) && from == From::Caches => {
                ctx.reader.get(&namespace, &names.identity()).await?
            }
            found => found,
        };
        // Whether there is anything to begin over must not depend on labels. Once the record says that this very
        // cluster has begun, that was looked at.
        let claims_from = if is_record_of(identity.as_deref(), &cluster) { from } else { From::Api };
        let (owner, job) = (cluster.metadata.uid.as_deref(), names.restore_job());
        // All at once, so that a slow API server delays the pass only once.
        let (stateful_set, restore_job, pods, claims, secrets) = futures::try_join!(
            stateful_set(ctx, &names, owner, from),
            one(ctx, &ctx.caches.jobs, &namespace, &job, from),
            pods(ctx, &names, from),
            claims(ctx, &names, claims_from, members(&cluster)),
            secrets(ctx, &namespace, wanted, from),
        )?;
        Ok(Some(Self {
            stateful_set,
            identity,
            restore_job,
            pods,
            claims,
            secrets,
            storage_class: storage_class(&ctx.caches, cluster.spec.storage.storage_class_name.as_deref()),
            restore_source,
            cluster,
        }))
    }

    /// The pods of the restore Job.
    pub fn restore_pods(&self, names: &ClusterNames) -> Vec<Pod> {
        pods_of_job(&self.pods, &names.restore_job())
    }
}

fn is_record_of(identity: Option<&ConfigMap>, cluster: &EtcdCluster) -> bool {
    let record = identity.map(IdentityRecord::from_config_map);
    matches!(record, Some(Ok(record)) if Some(record.cluster_uid.as_str()) == cluster.token())
}

/// The pods of a Job among `pods`.
pub fn pods_of_job(pods: &[Arc<Pod>], job: &str) -> Vec<Pod> {
    let of_job = |pod: &&Arc<Pod>| pod.labels().get(JOB_NAME_LABEL).is_some_and(|label| label == job);
    pods.iter().filter(of_job).map(|pod| Pod::clone(pod)).collect()
}

/// The pods of a Job, read now.
pub async fn read_pods_of_job(
    ctx: &Context,
    namespace: &str,
    job: &str,
) -> Result<Vec<Arc<Pod>>, KubernetesError> {
    ctx.reader.list(namespace, &ListParams::default().labels(&format!("{JOB_NAME_LABEL}={job}"))).await
}

/// Secrets by name: the cached ones we issued, the others read by name because they are not ours to watch.
pub async fn secrets(
    ctx: &Context,
    namespace: &str,
    wanted: Vec<String>,
    from: From,
) -> Result<BTreeMap<String, Secret>, KubernetesError> {
    let found = wanted.into_iter().map(|name| secret(ctx, namespace, name, from));
    Ok(try_join_all(found).await?.into_iter().flatten().collect())
}

async fn secret(
    ctx: &Context,
    namespace: &str,
    name: String,
    from: From,
) -> Result<Option<(String, Secret)>, KubernetesError> {
    let cached = match from {
        // A Secret that the operator did not make and that carries its label is kept without its data.
        From::Caches => {
            Caches::get(&ctx.caches.secrets, namespace, &name).filter(|secret| secret.data.is_some())
        }
        From::Api => None,
    };
    let found = match cached {
        Some(secret) => Some(secret),
        None => ctx.reader.get::<Secret>(namespace, &name).await?,
    };
    Ok(found.map(|secret| (name, Secret::clone(&secret))))
}

async fn one<K: Object + Get>(
    ctx: &Context,
    store: &kube::runtime::reflector::Store<K>,
    namespace: &str,
    name: &str,
    from: From,
) -> Result<Option<Arc<K>>, KubernetesError> {
    match from {
        From::Caches => Ok(Caches::get(store, namespace, name)),
        From::Api => ctx.reader.get(namespace, name).await,
    }
}

/// The StatefulSet; whole, if the cluster `owner` controls it: one that is too large is kept without its spec.
async fn stateful_set(
    ctx: &Context,
    names: &ClusterNames,
    owner: Option<&str>,
    from: From,
) -> Result<Option<Arc<StatefulSet>>, KubernetesError> {
    let (namespace, name) = (names.namespace(), names.stateful_set());
    let found = one(ctx, &ctx.caches.stateful_sets, namespace, &name, from).await?;
    match found {
        Some(set) if set.spec.is_none() && owner_uid(&set.metadata) == owner => {
            ctx.reader.get(namespace, &name).await
        }
        found => Ok(found),
    }
}

async fn pods(ctx: &Context, names: &ClusterNames, from: From) -> Result<Vec<Arc<Pod>>, KubernetesError> {
    match from {
        From::Caches => Ok(ctx.caches.pods.of_cluster(names.namespace(), names.cluster())),
        From::Api => ctx.reader.list(names.namespace(), &labelled(names)).await,
    }
}

/// Selects what has the label of a cluster.
pub fn labelled(names: &ClusterNames) -> ListParams {
    ListParams::default().labels(&format!("{CLUSTER_LABEL}={}", names.cluster()))
}

/// Members that the spec wants: so many claims are looked for by name.
fn members(cluster: &EtcdCluster) -> u32 {
    u32::try_from(cluster.spec.replicas).unwrap_or(0)
}

/// Claims by their label, and by their names in case the label was removed: such a claim still holds data. A fresh look asks for
/// every claim that a member can ever have, a look at the caches for those of the wanted members.
async fn claims(
    ctx: &Context,
    names: &ClusterNames,
    from: From,
    members: u32,
) -> Result<Vec<Arc<PersistentVolumeClaim>>, KubernetesError> {
    let namespace = names.namespace();
    let (mut all, members) = match from {
        From::Caches => (ctx.caches.claims.of_cluster(namespace, names.cluster()), members),
        From::Api => (ctx.reader.list(namespace, &labelled(names)).await?, MEMBERS_MAX),
    };
    let mut lacking: Vec<String> = (0..members).map(|ordinal| names.claim(ordinal)).collect();
    lacking.retain(|name| !all.iter().any(|claim| claim.name_any() == *name));
    let reads = lacking.iter().map(|name| ctx.reader.get::<PersistentVolumeClaim>(namespace, name));
    let found = try_join_all(reads).await?;
    all.extend(found.into_iter().flatten());
    Ok(all)
}

fn storage_class(caches: &Caches, wanted: Option<&str>) -> StorageClassView {
    let store = &caches.storage_classes;
    if !store.is_listed() {
        return StorageClassView::Unknown;
    }
    match wanted {
        Some(name) if store.find(|class| class.name_any() == name).is_some() => StorageClassView::Usable,
        Some(name) => StorageClassView::Missing { name: name.to_owned() },
        None => {
            let is_default = |class: &k8s_openapi::api::storage::v1::StorageClass| {
                class.annotations().get(DEFAULT_CLASS).is_some_and(|value| value == "true")
            };
            if store.find(is_default).is_some() {
                StorageClassView::Usable
            } else {
                StorageClassView::NoDefault
            }
        }
    }
}
