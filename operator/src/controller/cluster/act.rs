//! Performs the one action of a plan. The only place where members are changed and pods or volumes are deleted.
//!
//! Before anything happens the world is read again, past all caches, and planned again: only an action that is still
//! the next one is taken, and only while the lease is held. Writes and deletions name the UID and version that was
//! read, so an object that changed or was replaced in between is left alone.

use std::time::Duration;

use crds::EtcdCluster;
use crds::names::{
    HIBERNATED_ANNOTATION, MEMBERS_ANNOTATION, QUARANTINED_CLAIM_ANNOTATION, QUARANTINED_LABEL,
    SETTING_ASIDE_ANNOTATION, TICKET_ANNOTATION, TICKET_GIVEN_ANNOTATION,
};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolume, PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use kvnode_contract::MemberId;
use kvnode_proto::etcdserverpb::AlarmType;
use operator_plan::action::{Action, Expect, MemberRef, PodEnd};
use operator_plan::backup::FinalizerChange;
use operator_plan::identity::IdentityRecord;
use operator_plan::ids::Ordinal;
use operator_plan::observed::{ClaimRef, PodRef};
use operator_plan::resources::{RecordWrite, record_write};
use operator_plan::ticket;
use serde_json::{Value, json};
use thiserror::Error;

use super::authentication;
use super::children::From;
use super::observe::{Look, look};
use super::probe;
use crate::controller::context::{Context, name_of};
use crate::controller::finalizer;
use crate::controller::object::KubernetesError;
use crate::controller::write::Seen;
use crate::etcd::{EtcdError, MemberClient, Refusal};

/// Why an action was not performed.
#[derive(Debug, Error)]
pub enum ActError {
    /// A Kubernetes object.
    #[error(transparent)]
    Kubernetes(#[from] KubernetesError),
    /// A member.
    #[error(transparent)]
    Member(#[from] EtcdError),
    /// There is no member to ask.
    #[error("no voter answers")]
    NoVoter,
    /// The member is not reachable for a call only it can serve.
    #[error("{0} does not answer")]
    NotReachable(String),
    /// Another cluster answered.
    #[error(
        "the member that answered belongs to cluster {found}, expected was {expected}; nothing more was done"
    )]
    OtherCluster { found: String, expected: String },
    /// MemberAdd named no member.
    #[error("MemberAdd did not say which member it added; the member is removed again")]
    NoMember,
    /// No password can be drawn.
    #[error("the system gives no random numbers, so no password can be made; it is tried again")]
    Random,
}

impl ActError {
    /// A name from a closed set, for the metric.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Kubernetes(error) => error.reason(),
            Self::Member(_)
            | Self::NoVoter
            | Self::NotReachable(_)
            | Self::OtherCluster { .. }
            | Self::NoMember => "Member",
            Self::Random => "Internal",
        }
    }

    /// False if nothing is wrong (see [`KubernetesError::is_failure`]).
    pub fn is_failure(&self) -> bool {
        match self {
            Self::Kubernetes(error) => error.is_failure(),
            _ => true,
        }
    }
}

/// Whether the action was performed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acted {
    /// It was.
    Done,
    /// Looked at afresh, it is not the next step any more.
    Outdated {
        /// When to look again, by what was seen afresh.
        recheck: Duration,
    },
    /// The members ask to wait a moment, or an operation changes the cluster.
    NotYet,
}

/// Looks again, and if `action` still is the next step, performs it and tells how it went.
pub async fn act(ctx: &Context, seen: &Look, action: &Action) -> Result<Acted, ActError> {
    ctx.writer.check_lease()?;
    let Some(_changing) = ctx.changes.begin(name_of(seen.children.cluster.as_ref())) else {
        return Ok(Acted::NotYet);
    };
    let Some(fresh) = look(ctx, seen.children.cluster.clone(), From::Api).await? else {
        return Ok(Acted::Outdated { recheck: Duration::ZERO });
    };
    let plan = operator_plan::plan_cluster(&fresh.observed);
    let Some(action) = plan.action.filter(|fresh_action| fresh_action.same_as(action)) else {
        tracing::info!(%action, "not the next step any more, seen afresh");
        return Ok(Acted::Outdated { recheck: plan.recheck });
    };
    // Looking took time; the lease may have run out meanwhile.
    ctx.writer.check_lease()?;
    let cluster = &fresh.children.cluster;
    match perform(ctx, &fresh, &action).await {
        Ok(()) => {
            ctx.note_failures(cluster.as_ref(), |failures| failures.succeeded(&action));
            ctx.writer.events(cluster.as_ref(), &[action.event()]).await;
            Ok(Acted::Done)
        }
        Err(ActError::Member(error)) if error.refusal() == Some(Refusal::NotYet) => {
            tracing::info!(%action, %error, "the members ask to wait");
            Ok(Acted::NotYet)
        }
        Err(error) if !error.is_failure() => Err(error),
        Err(error) => {
            let words = error.to_string();
            ctx.writer.events(cluster.as_ref(), &[action.failure(&words)]).await;
            ctx.note_failures(cluster.as_ref(), |failures| {
                failures.failed(&action, Timestamp::now(), &words);
            });
            Err(error)
        }
    }
}

/// Takes an action that was planned on a fresh look.
pub async fn perform(ctx: &Context, fresh: &Look, action: &Action) -> Result<(), ActError> {
    let namespace = fresh.names.namespace();
    match action {
        Action::Admit { record, expect, pod, ticket } => {
            record_identity(ctx, fresh, record, expect).await?;
            let now = fresh.observed.now;
            let told = json!({TICKET_ANNOTATION: ticket.to_json(), TICKET_GIVEN_ANNOTATION: now});
            annotate(ctx, namespace, pod, told).await
        }
        Action::RecordIdentity { record, expect } => record_identity(ctx, fresh, record, expect).await,
        Action::AddLearner { pod, nonce, peer_url, cluster_uid, cluster_id, may_hold_data, .. } => {
            let answer = voter(ctx, fresh)?.add_learner(vec![peer_url.clone()]).await?;
            let found = answer.header.as_ref().map(|header| header.cluster_id).unwrap_or_default();
            if found != cluster_id.0 {
                return Err(ActError::OtherCluster {
                    found: format!("{found:x}"),
                    expected: cluster_id.to_string(),
                });
            }
            let id = answer.member.as_ref().map(|member| MemberId(member.id)).ok_or(ActError::NoMember)?;
            let list = probe::member_list_from(found, &answer.members);
            let ticket = ticket::join(cluster_uid, nonce.clone(), id, &pod.name, &list);
            let (members, now) = (may_hold_data.to_string(), fresh.observed.now);
            let told = json!({
                TICKET_ANNOTATION: ticket.to_json(),
                TICKET_GIVEN_ANNOTATION: now,
                MEMBERS_ANNOTATION: members,
            });
            annotate(ctx, namespace, pod, told).await
        }
        Action::ShowTicket { pod } => {
            annotate(ctx, namespace, pod, json!({TICKET_GIVEN_ANNOTATION: null})).await
        }
        Action::Promote { member } => Ok(voter(ctx, fresh)?.promote(member.id.0).await?),
        Action::RemoveMember { member, .. } => Ok(voter(ctx, fresh)?.remove(member.id.0).await?),
        Action::MoveLeader { from, to } => Ok(member(ctx, fresh, from)?.move_leader(to.id.0).await?),
        Action::DeletePod { pod } | Action::Fence { pod } | Action::Unfence { pod } => {
            Ok(ctx.writer.delete::<Pod>(&Seen::pod(namespace, pod)).await?)
        }
        Action::OpenGates { pod, left } => leave_gates(ctx, namespace, pod, left).await,
        Action::QuarantineVolume { claim, pod, end, .. } => {
            quarantine(ctx, &fresh.children.cluster, claim, pod.as_ref(), *end).await
        }
        Action::DisarmCorrupt { member } => {
            Ok(voter(ctx, fresh)?.disarm(AlarmType::Corrupt, *member).await?)
        }
        Action::DisarmNoSpace { member } => {
            Ok(voter(ctx, fresh)?.disarm(AlarmType::Nospace, *member).await?)
        }
        Action::Compact { revision } => Ok(voter(ctx, fresh)?.compact(*revision).await?),
        Action::Downgrade { to } => Ok(voter(ctx, fresh)?.downgrade(*to).await?),
        Action::DiscardVolume { claim } => {
            Ok(ctx.writer.delete::<PersistentVolumeClaim>(&Seen::claim(namespace, claim)).await?)
        }
        Action::ExpandVolume { claim, size } => expand(ctx, namespace, claim, size).await,
        Action::ReplaceStatefulSet { .. } => delete_set(ctx, fresh).await,
        Action::Hibernate { pods } => note_hibernation(ctx, fresh, json!(pods.to_string())).await,
        Action::EndHibernation => note_hibernation(ctx, fresh, Value::Null).await,
        Action::EnableAuthentication => authentication::enable(&voter(ctx, fresh)?, fresh).await,
        Action::DisableAuthentication => Ok(voter(ctx, fresh)?.disable_auth().await?),
        Action::SetRootPassword => authentication::set_password(ctx, &voter(ctx, fresh)?, fresh).await,
        Action::HoldDeletion => hold_deletion(ctx, fresh, FinalizerChange::Add).await,
        Action::AllowDeletion => hold_deletion(ctx, fresh, FinalizerChange::Remove).await,
        Action::DeleteRestoreJob { uid, .. } => delete_restore_job(ctx, fresh, uid).await,
    }
}

/// A voter to send a membership change to, which only a leader may; the member that leads if it answers.
pub fn voter(ctx: &Context, fresh: &Look) -> Result<MemberClient, ActError> {
    ctx.writer.check_lease()?;
    fresh.heard().voters(ctx).into_iter().next().ok_or(ActError::NoVoter)
}

/// One particular member, to change something that only a leader may.
pub fn member(ctx: &Context, fresh: &Look, member: &MemberRef) -> Result<MemberClient, ActError> {
    ctx.writer.check_lease()?;
    let unreachable = || ActError::NotReachable(member.name.clone());
    let Some(ordinal) = fresh.names.ordinal_of_pod(&member.name).map(Ordinal) else {
        return fresh.heard().former(ctx, member.id).ok_or_else(unreachable);
    };
    let tls = fresh.tls.as_ref().ok_or_else(unreachable)?;
    let target = fresh.targets.iter().find(|t| t.ordinal == ordinal).ok_or_else(unreachable)?;
    Ok(probe::client(ctx, target, tls)?)
}

/// Writes the record, if the present one is as expected and says something else.
pub async fn record_identity(
    ctx: &Context,
    fresh: &Look,
    record: &IdentityRecord,
    expect: &Expect,
) -> Result<(), ActError> {
    let namespace = fresh.names.namespace();
    match record_write(&fresh.names, record, expect) {
        RecordWrite::Create(map) => Ok(ctx.writer.create(namespace, &map).await?),
        RecordWrite::Replace(map) => {
            let live = fresh.children.identity.as_deref();
            if live.is_some_and(|live| live.data == map.data) {
                return Ok(());
            }
            Ok(ctx.writer.replace(namespace, &map).await?)
        }
    }
}

/// Tells a pod what it reads from its annotations, all at once.
async fn annotate(ctx: &Context, namespace: &str, pod: &PodRef, annotations: Value) -> Result<(), ActError> {
    let patch = json!({"metadata": {"annotations": annotations}});
    ctx.writer.patch::<Pod>(&Seen::pod(namespace, pod), patch).await?;
    Ok(())
}

/// Takes all scheduling gates but these off a pod. Kubernetes lets no gate be added, so it refuses a list that is out of date.
async fn leave_gates(ctx: &Context, namespace: &str, pod: &PodRef, left: &[String]) -> Result<(), ActError> {
    let left: Vec<Value> = left.iter().map(|name| json!({"name": name})).collect();
    ctx.writer.patch::<Pod>(&Seen::pod(namespace, pod), json!({"spec": {"schedulingGates": left}})).await?;
    Ok(())
}

/// Writes the note on the StatefulSet, or takes it off. No apply has it among its fields, so each one leaves it alone.
async fn note_hibernation(ctx: &Context, fresh: &Look, pods: Value) -> Result<(), ActError> {
    let Some(set) = fresh.children.stateful_set.as_deref() else { return Ok(()) };
    let patch = json!({"metadata": {"annotations": {HIBERNATED_ANNOTATION: pods}}});
    ctx.writer.patch::<StatefulSet>(&Seen::object(set), patch).await?;
    Ok(())
}

/// Deletes the StatefulSet that was planned with, and leaves its pods.
async fn delete_set(ctx: &Context, fresh: &Look) -> Result<(), ActError> {
    let Some(set) = fresh.children.stateful_set.as_deref() else { return Ok(()) };
    Ok(ctx.writer.delete_alone::<StatefulSet>(&Seen::object(set)).await?)
}

/// The finalizer that keeps the object until its members have left the cluster that they joined.
async fn hold_deletion(ctx: &Context, fresh: &Look, change: FinalizerChange) -> Result<(), ActError> {
    let _written = finalizer::change(ctx, fresh.children.cluster.as_ref(), change).await?;
    Ok(())
}

/// The Job that was planned with, as it was just read; another one of the name stays.
async fn delete_restore_job(ctx: &Context, fresh: &Look, uid: &str) -> Result<(), ActError> {
    match fresh.children.restore_job.as_deref().filter(|job| job.uid().as_deref() == Some(uid)) {
        Some(job) => Ok(ctx.writer.delete::<Job>(&Seen::object(job)).await?),
        None => Ok(()),
    }
}

/// The data outlives the claim: first the volume is told to stay, then the claim goes, then the pod that holds it. Only a volume
/// that has lost its claim is marked, since people may delete what has the mark. A note tells of it until then.
pub async fn quarantine(
    ctx: &Context,
    cluster: &EtcdCluster,
    claim: &ClaimRef,
    pod: Option<&PodRef>,
    end: PodEnd,
) -> Result<(), ActError> {
    let namespace = &cluster.namespace().unwrap_or_default();
    let live = ctx.reader.get::<PersistentVolumeClaim>(namespace, &claim.name).await?;
    let volume = live.as_deref().and_then(|live| live.spec.as_ref()?.volume_name.as_deref());
    let volume = volume.filter(|name| !name.is_empty());
    if let Some(volume) = volume {
        keep(ctx, volume, claim).await?;
        note_volume(ctx, cluster, json!(volume)).await?;
    }
    ctx.writer.delete::<PersistentVolumeClaim>(&Seen::claim(namespace, claim)).await?;
    if let Some(volume) = volume {
        mark(ctx, cluster, volume).await?;
    }
    match pod {
        Some(pod) => match end {
            PodEnd::Ordinary => Ok(ctx.writer.delete::<Pod>(&Seen::pod(namespace, pod)).await?),
            PodEnd::NodeGone => Ok(ctx.writer.delete_at_once::<Pod>(&Seen::pod(namespace, pod)).await?),
        },
        None => Ok(()),
    }
}

/// Marks the volume of which a note tells: an operator that ended while it set the volume aside has left both.
pub async fn finish_quarantine(ctx: &Context, cluster: &EtcdCluster) -> Result<(), ActError> {
    let Some(volume) = cluster.annotations().get(SETTING_ASIDE_ANNOTATION) else { return Ok(()) };
    match ctx.changes.begin(name_of(cluster)) {
        Some(_changing) => mark(ctx, cluster, volume).await,
        None => Ok(()),
    }
}

/// Tells the volume of a claim to stay. One that is gone is why the claim is set aside, and one that was bound to
/// another claim is not this one's to change.
async fn keep(ctx: &Context, volume: &str, claim: &ClaimRef) -> Result<(), ActError> {
    let live = ctx.reader.get_in_cluster::<PersistentVolume>(volume).await?;
    let Some(live) =
        live.filter(|live| bound_to(live).and_then(|bound| bound.uid.as_ref()) == Some(&claim.uid))
    else {
        return Ok(());
    };
    Ok(ctx.writer.patch_volume(&live, json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}})).await?)
}

/// Only the volume itself says which claim has it: any claim may name any volume.
fn bound_to(volume: &PersistentVolume) -> Option<&ObjectReference> {
    volume.spec.as_ref()?.claim_ref.as_ref()
}

/// Marks a volume whose claim in the cluster's namespace is gone or going, and takes the note off.
async fn mark(ctx: &Context, cluster: &EtcdCluster, volume: &str) -> Result<(), ActError> {
    let namespace = cluster.namespace().unwrap_or_default();
    let live = ctx.reader.get_in_cluster::<PersistentVolume>(volume).await?;
    let bound = live.as_deref().and_then(bound_to);
    if let (Some(live), Some(bound)) = (&live, bound)
        && bound.namespace.as_ref() == Some(&namespace)
    {
        let claim = bound.name.clone().unwrap_or_default();
        let found = ctx.reader.get::<PersistentVolumeClaim>(&namespace, &claim).await?;
        let has_it = |found: &PersistentVolumeClaim| {
            found.metadata.uid == bound.uid && found.metadata.deletion_timestamp.is_none()
        };
        if !found.as_deref().is_some_and(has_it) {
            ctx.writer.patch_volume(live, marked(&namespace, &claim)).await?;
        }
    }
    note_volume(ctx, cluster, Value::Null).await
}

/// What makes a volume findable that has outlived its claim.
fn marked(namespace: &str, claim: &str) -> Value {
    json!({"metadata": {
        "labels": {QUARANTINED_LABEL: "true"},
        "annotations": {QUARANTINED_CLAIM_ANNOTATION: format!("{namespace}/{claim}")},
    }})
}

/// Writes the note on the cluster, or takes it off.
async fn note_volume(ctx: &Context, cluster: &EtcdCluster, volume: Value) -> Result<(), ActError> {
    let patch = json!({"metadata": {"annotations": {SETTING_ASIDE_ANNOTATION: volume}}});
    ctx.writer.patch::<EtcdCluster>(&Seen::object(cluster), patch).await?;
    Ok(())
}

async fn expand(ctx: &Context, namespace: &str, claim: &ClaimRef, size: &str) -> Result<(), ActError> {
    let patch = json!({"spec": {"resources": {"requests": {"storage": size}}}});
    ctx.writer.patch::<PersistentVolumeClaim>(&Seen::claim(namespace, claim), patch).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_is_marked_whatever_its_claim_is_called() {
        let (namespace, claim) = ("n".repeat(63), format!("data-{}-0", "c".repeat(40)));
        let patch = marked(&namespace, &claim);
        let labels = patch["metadata"]["labels"].as_object().unwrap();
        assert!(labels.values().all(|value| value.as_str().unwrap().len() <= 63), "{labels:?}");
        let served = &patch["metadata"]["annotations"][QUARANTINED_CLAIM_ANNOTATION];
        assert_eq!(*served, format!("{namespace}/{claim}"));
    }
}
