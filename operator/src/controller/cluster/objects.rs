//! Makes the planned objects so, in a fixed order, and sweeps away what is ours and no longer planned.
//!
//! The order has reasons. The owners of volume claims come first, because no later failure may keep `deletionPolicy` from
//! taking effect. Certificates come before the pods that mount them, Services before the members that must find each other,
//! the disruption budget and the network policy before pods that could be evicted or reached, then the StatefulSet, then what the
//! pods that it made before are to know, and last what no repair depends on.
//! Volumes, Secrets and the StatefulSet are never swept.

use std::collections::BTreeMap;

use crds::cert_manager::Certificate;
use crds::names::{ClusterNames, MEMBERS_ANNOTATION};
use crds::{EtcdBackup, EtcdUser};
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt;
use operator_plan::observed::owner_uid;
use operator_plan::pki::{IssueError, IssueRequest, issue};
use operator_plan::plan::{Objects, PodMembers};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use serde_json::json;
use thiserror::Error;

use super::observe::Look;
use crate::controller::cache::Cache;
use crate::controller::caches::Caches;
use crate::controller::context::Context;
use crate::controller::object::{KubernetesError, Object};
use crate::controller::rights::Delete;
use crate::controller::write::Seen;

/// Why the objects are not as planned.
#[derive(Debug, Error)]
pub enum ObjectsError {
    /// An object.
    #[error(transparent)]
    Kubernetes(#[from] KubernetesError),
    /// An object that no repair depends on.
    #[error(transparent)]
    Besides(KubernetesError),
    /// A certificate.
    #[error("issuing the certificate of Secret {secret} failed: {source}")]
    Issue { secret: String, source: IssueError },
    /// A key pair.
    #[error("making a key pair for Secret {secret} failed: {source}; it is tried again")]
    Key { secret: String, source: rcgen::Error },
}

impl ObjectsError {
    /// A name from a closed set, for the metric.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Kubernetes(error) | Self::Besides(error) => error.reason(),
            Self::Issue { .. } | Self::Key { .. } => "Certificate",
        }
    }

    /// False if nothing is wrong (see [`KubernetesError::is_failure`]).
    pub fn is_failure(&self) -> bool {
        match self {
            Self::Kubernetes(error) | Self::Besides(error) => error.is_failure(),
            Self::Issue { .. } | Self::Key { .. } => true,
        }
    }
}

/// Makes everything. The first error ends the pass: what follows may depend on what failed.
pub async fn make(ctx: &Context, look: &Look, owner: &str, objects: Objects) -> Result<(), ObjectsError> {
    let Objects {
        claim_owners,
        certificates,
        requested,
        peer_service,
        client_service,
        metrics_service,
        pod_disruption_budget,
        network_policy,
        seed_claim,
        restore_job,
        stateful_set,
        backup,
        client_user,
        outdated_members,
    } = objects;
    let (names, children) = (&look.names, &look.children);
    let namespace = names.namespace();
    for change in &claim_owners {
        ctx.writer.own(namespace, change).await?;
    }
    for request in &certificates {
        certificate(ctx, look, owner, request).await?;
    }
    let services = [&peer_service, &client_service, &metrics_service];
    let kept = services.map(ResourceExt::name_any);
    for service in services {
        let live = Caches::get(&ctx.caches.services, namespace, &service.name_any());
        ctx.writer.apply(namespace, owner, service, live.as_deref()).await?;
    }
    if let Some(budget) = &pod_disruption_budget {
        let live = Caches::get(&ctx.caches.budgets, namespace, &budget.name_any());
        ctx.writer.apply(namespace, owner, budget, live.as_deref()).await?;
    }
    if let Some(policy) = &network_policy {
        let live = Caches::get(&ctx.caches.network_policies, namespace, &policy.name_any());
        ctx.writer.apply(namespace, owner, policy, live.as_deref()).await?;
    }
    if let Some(claim) = &seed_claim {
        let live = children.claims.iter().find(|live| live.name_any() == claim.name_any());
        ctx.writer.ensure(namespace, claim, live.map(AsRef::as_ref)).await?;
    }
    if let Some(job) = &restore_job {
        ctx.writer.ensure(namespace, job, children.restore_job.as_deref()).await?;
    }
    if let Some(set) = &stateful_set {
        ctx.writer.apply(namespace, owner, set, children.stateful_set.as_deref()).await?;
    }
    for PodMembers { pod, members } in &outdated_members {
        let patch = json!({"metadata": {"annotations": {MEMBERS_ANNOTATION: members.to_string()}}});
        ctx.writer.patch::<Pod>(&Seen::pod(namespace, pod), patch).await?;
    }
    let budgets: Vec<_> = pod_disruption_budget.iter().map(ResourceExt::name_any).collect();
    sweep::<Service>(ctx, &ctx.caches.services, names, owner, &kept).await?;
    sweep::<PodDisruptionBudget>(ctx, &ctx.caches.budgets, names, owner, &budgets).await?;
    let policies: Vec<_> = network_policy.iter().map(ResourceExt::name_any).collect();
    sweep::<NetworkPolicy>(ctx, &ctx.caches.network_policies, names, owner, &policies).await?;
    besides(ctx, look, owner, &requested, backup.as_ref(), client_user.as_ref())
        .await
        .map_err(ObjectsError::Besides)
}

/// Makes what no repair depends on. Each is attempted, whatever becomes of the others.
async fn besides(
    ctx: &Context,
    look: &Look,
    owner: &str,
    requested: &[Certificate],
    backup: Option<&EtcdBackup>,
    client_user: Option<&EtcdUser>,
) -> Result<(), KubernetesError> {
    let namespace = look.names.namespace();
    let mut made = request(ctx, look, owner, requested).await;
    if let Some(backup) = backup {
        let live = Caches::get(&ctx.caches.backups, namespace, &backup.name_any());
        made = made.and(ctx.writer.ensure(namespace, backup, live.as_deref()).await);
    }
    if let Some(user) = client_user {
        // It is planned only where the caches show none.
        made = made.and(ctx.writer.ensure(namespace, user, None).await);
    }
    made
}

/// Asks cert-manager for certificates.
async fn request(
    ctx: &Context,
    look: &Look,
    owner: &str,
    requested: &[Certificate],
) -> Result<(), KubernetesError> {
    let known = look.observed.requested.fresh().map(Vec::as_slice).unwrap_or_default();
    for certificate in requested {
        let live = known.iter().find(|live| live.name_any() == certificate.name_any());
        ctx.writer.apply(look.names.namespace(), owner, certificate, live).await?;
    }
    Ok(())
}

async fn certificate(
    ctx: &Context,
    look: &Look,
    owner: &str,
    request: &IssueRequest,
) -> Result<(), ObjectsError> {
    let issued = sign(request, &look.names, &look.children.secrets)?;
    let live = look.children.secrets.get(&issued.name_any());
    ctx.writer.apply(look.names.namespace(), owner, &issued, live).await?;
    ctx.writer.events(look.children.cluster.as_ref(), &[request.event()]).await;
    Ok(())
}

/// Makes a key pair and signs its certificate with the authority among `secrets`.
pub fn sign(
    request: &IssueRequest,
    names: &ClusterNames,
    secrets: &BTreeMap<String, Secret>,
) -> Result<Secret, ObjectsError> {
    let secret = || request.metadata.name.clone().unwrap_or_default();
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
        .map_err(|source| ObjectsError::Key { secret: secret(), source })?;
    let authority = request.role.authority().map(|role| role.secret(names));
    let authority = authority.and_then(|name| secrets.get(&name));
    issue(request, &key, authority).map_err(|source| ObjectsError::Issue { secret: secret(), source })
}

/// Deletes objects that this cluster controls and that are not planned any more. The label only finds candidates; the
/// owner's UID decides.
async fn sweep<K: Object + Delete>(
    ctx: &Context,
    cache: &Cache<K>,
    names: &ClusterNames,
    owner: &str,
    kept: &[String],
) -> Result<(), KubernetesError> {
    for orphan in cache.of_cluster(names.namespace(), names.cluster()) {
        let ours = owner_uid(orphan.meta()) == Some(owner);
        if ours && !kept.contains(&orphan.name_any()) && orphan.meta().deletion_timestamp.is_none() {
            ctx.writer.delete::<K>(&Seen::object(orphan.as_ref())).await?;
        }
    }
    Ok(())
}
