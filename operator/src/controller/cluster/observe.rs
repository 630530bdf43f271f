//! Puts everything a decision may depend on into one value: Kubernetes objects and what the members say.

use std::collections::BTreeMap;
use std::sync::Arc;

use crds::EtcdCluster;
use crds::cert_manager::Certificate;
use crds::names::{ClusterNames, TEMPLATE_ANNOTATION};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::{Resource, ResourceExt};
use operator_plan::Reading;
use operator_plan::identity::IdentityRecord;
use operator_plan::ids::Ordinal;
use operator_plan::observed::{
    IdentityView, JobView, NodeState, Observed, PodView, StatefulSetView, VolumeView, load_balancer,
    owner_uid,
};
use operator_plan::transfer::PORT;

use super::authentication;
use super::children::{Children, From, labelled};
use super::fleet::Standing;
use super::probe::{self, Former, Heard, Target};
use crate::controller::cache::own;
use crate::controller::caches::Caches;
use crate::controller::context::{Context, name_of};
use crate::controller::finalizer;
use crate::controller::object::KubernetesError;
use crate::controller::{refused, transfer};
use crate::etcd::TlsMaterial;

/// One look at a cluster: the facts, and the means to act on them.
pub struct Look {
    /// The facts.
    pub observed: Observed,
    /// The objects behind them.
    pub children: Children,
    /// Names of everything.
    pub names: ClusterNames,
    /// Pods that can be reached.
    pub targets: Vec<Target>,
    /// Certificates to reach them with.
    pub tls: Option<TlsMaterial>,
    /// Members of the cluster that is joined.
    pub former: Former,
}

impl Look {
    /// What the members said, and how to reach them again.
    pub fn heard(&self) -> Heard<'_> {
        Heard {
            targets: &self.targets,
            tls: self.tls.as_ref(),
            answers: &self.observed.answers,
            former_tls: self.former.tls.as_ref(),
            former: &self.observed.former,
        }
    }
}

/// Looks at a cluster. `None` if, read afresh, it is gone.
pub async fn look(
    ctx: &Context,
    cluster: Arc<EtcdCluster>,
    from: From,
) -> Result<Option<Look>, KubernetesError> {
    let Some(children) = Children::gather(ctx, cluster, from).await? else { return Ok(None) };
    let cluster = &children.cluster;
    let names = cluster.names();
    // A StatefulSet that this object does not control runs another cluster, for example a deleted one of the same name. What
    // its members say is not said of this one.
    let own_uid = cluster.metadata.uid.as_deref();
    let ours = children.stateful_set.as_deref().filter(|set| owner_uid(set.meta()) == own_uid);
    let set_uid = ours.and_then(|set| set.metadata.uid.as_deref());
    let targets = probe::targets(&names, set_uid, children.pods.iter().map(AsRef::as_ref));
    let tls = children.secrets.get(&names.operator_secret()).and_then(probe::tls_material);
    let identity = identity(&children);
    let former = former(&children, &identity);
    let answers = probe::ask(ctx, &targets, tls.as_ref(), &former).await;
    let namespace_terminating = finalizer::goes_with_namespace(ctx, cluster.as_ref()).await;
    let (set, pods) = (children.stateful_set.as_deref(), children.pods.iter().map(AsRef::as_ref));
    let refusal = refused::of_set(&ctx.reader, set, pods).await;
    let restore_job = restore_job(ctx, &children, &names).await;
    let heard = answers.heard(&targets, tls.as_ref(), &former);
    let root_password = authentication::answer(ctx, &children, &heard).await;
    let service = |name: &str| own_service(ctx, cluster, name);
    let mut observed = Observed {
        now: Timestamp::now(),
        settings: ctx.settings.clone(),
        cluster: EtcdCluster::clone(cluster),
        namespace_terminating,
        identity,
        stateful_set: children.stateful_set.as_deref().map(StatefulSetView::from_object),
        pods: children.pods.iter().filter_map(|pod| PodView::from_object(pod, &names)).collect(),
        nodes: nodes(ctx, &children, &names),
        refusal,
        volumes: children.claims.iter().filter_map(|claim| VolumeView::from_object(claim, &names)).collect(),
        secrets: children.secrets.clone(),
        restore_job,
        storage_class: children.storage_class.clone(),
        fixed_classes: fixed_classes(ctx),
        members: answers.members,
        answers: answers.answers,
        certificates: answers.certificates,
        requested: requested(ctx, cluster, &names).await,
        former: answers.former,
        corrupt: answers.corrupt,
        no_space: answers.no_space,
        hashes: BTreeMap::new(),
        linearizable_read: answers.linearizable_read,
        backups: backups(ctx, &children, &names),
        schedules: own(ctx.caches.schedules.of_cluster(names.namespace(), names.cluster())),
        users: own(ctx.caches.users.of_cluster(names.namespace(), names.cluster())),
        root_password,
        load_balancer: service(&names.client_service()).as_deref().map(load_balancer).unwrap_or_default(),
        remembered_copy: service(&names.peer_service())
            .and_then(|service| service.annotations().get(TEMPLATE_ANNOTATION).cloned()),
        update_ahead: None,
        failures: ctx.failures(cluster.as_ref()),
    };
    let (name, standing) = (name_of(cluster.as_ref()), Standing::of(&observed));
    observed.update_ahead = ctx.fleet.ahead(&name, standing, observed.now, &ctx.caches);
    if operator_plan::compares_keys(&observed) {
        observed.hashes =
            probe::hashes(ctx, &targets, tls.as_ref(), &observed.answers, &BTreeMap::new()).await;
    }
    Ok(Some(Look { observed, names, targets, tls, former, children }))
}

async fn restore_job(ctx: &Context, children: &Children, names: &ClusterNames) -> Option<JobView> {
    let job = children.restore_job.as_deref()?;
    let pods = children.restore_pods(names);
    let view = transfer::of_job(&ctx.http, JobView::from_objects(job, &pods), &pods, PORT).await;
    Some(refused::of_job(&ctx.reader, job, view).await)
}

fn nodes(ctx: &Context, children: &Children, names: &ClusterNames) -> BTreeMap<Ordinal, NodeState> {
    let of = |pod: &Arc<Pod>| Some((Ordinal(names.ordinal_of_pod(&pod.name_any())?), ctx.nodes.of(pod)));
    children.pods.iter().filter_map(of).collect()
}

/// Whom else to ask: members that are none of our pods, until they have left.
fn former(children: &Children, identity: &IdentityView) -> Former {
    let Some(join) = operator_plan::company(&children.cluster, identity) else { return Former::default() };
    let tls = children.secrets.get(&join.client_secret_ref.name).and_then(probe::tls_material);
    Former { endpoints: join.endpoints.clone(), tls }
}

/// What cert-manager was asked for. Its kind need not exist: then a list is refused as not found, where one of a kind that exists
/// is merely empty.
async fn requested(ctx: &Context, cluster: &EtcdCluster, names: &ClusterNames) -> Reading<Vec<Certificate>> {
    if cluster.spec.tls.as_ref().is_none_or(|tls| tls.issuer_ref.is_none()) {
        return Reading::Fresh(Vec::new());
    }
    match ctx.reader.list::<Certificate>(names.namespace(), &labelled(names)).await {
        Ok(found) => Reading::Fresh(own(found)),
        Err(error) if error.is_not_found() => Reading::Unreachable {
            error: "this Kubernetes cluster has no kind Certificate; install cert-manager, or take the issuer back"
                .to_owned(),
        },
        Err(error) => Reading::Unreachable { error: error.to_string() },
    }
}

fn identity(children: &Children) -> IdentityView {
    let Some(map) = children.identity.as_deref() else { return IdentityView::Absent };
    match IdentityRecord::from_config_map(map) {
        Ok(record) => IdentityView::Present {
            record,
            resource_version: map.meta().resource_version.clone().unwrap_or_default(),
        },
        Err(error) => IdentityView::Malformed { error: error.to_string() },
    }
}

fn backups(ctx: &Context, children: &Children, names: &ClusterNames) -> Vec<crds::EtcdBackup> {
    let mut found = own(ctx.caches.backups.of_cluster(names.namespace(), names.cluster()));
    if let Some(source) = &children.restore_source
        && !found.iter().any(|backup| backup.uid() == source.uid())
    {
        found.push(source.as_ref().clone());
    }
    // The same facts must give the same plan.
    found.sort_by_key(ResourceExt::name_any);
    found
}

/// A Service of the cluster. One of another owner says nothing about this cluster.
fn own_service(ctx: &Context, cluster: &EtcdCluster, name: &str) -> Option<Arc<Service>> {
    let service = Caches::get(&ctx.caches.services, cluster.names().namespace(), name);
    service.filter(|service| owner_uid(service.meta()) == cluster.metadata.uid.as_deref())
}

/// Storage classes that let no volume grow: all that do not allow it expressly, since the API server refuses it then.
fn fixed_classes(ctx: &Context) -> Vec<String> {
    let is_fixed = |class: &StorageClass| class.allow_volume_expansion != Some(true);
    let fixed = ctx.caches.storage_classes.state_filter(is_fixed);
    let mut names: Vec<String> = fixed.iter().map(|class| class.name_any()).collect();
    names.sort_unstable();
    names
}
