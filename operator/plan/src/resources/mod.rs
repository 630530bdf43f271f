//! The Kubernetes objects of a cluster, one file a kind. No decisions: the same cluster gives the same bytes.

mod backup_job;
mod certificate;
mod identity;
mod job;
pub(crate) mod memory;
mod network_policy;
mod overlay;
mod pdb;
mod restore_job;
mod service;
mod statefulset;
mod store;
mod template;

use std::collections::BTreeMap;

use crds::names::{APP_NAME, CLUSTER_LABEL, ClusterNames, FIELD_MANAGER};
use crds::store::NameRef;
use k8s_openapi::api::core::v1::{
    Capabilities, LocalObjectReference, PodSecurityContext, SeccompProfile, SecurityContext,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};

pub use backup_job::{BackedUpCluster, JobContext, backup_job, delete_job, drill_job};
pub use certificate::requested_certificates;
pub use identity::{RecordWrite, identity_config_map, record_write};
pub use job::{JOB_CONTAINER, job_templates};
pub use network_policy::network_policy;
pub use overlay::{NotAPod, overlay};
pub use pdb::{min_available, pod_disruption_budget};
pub use restore_job::{RestoreFrom, restore_job, seed_claim};
pub use service::{client_service, metrics_service, peer_service};
pub use statefulset::{
    MEMBER_CONTAINER, SERVER_TLS_FOLDER, StatefulSetInput, check_pod_template, stateful_set,
};
pub(crate) use store::token_trouble;
pub use store::{StoreSecret, object_key, store_secrets};
pub(crate) use template::remembered_image;
pub use template::{MemberTemplate, Update, digest, is_update_due, member_template};

use crate::validate::ValidatedCluster;

/// User and group that every container runs as.
pub const NON_ROOT_UID: i64 = 65532;

/// What an object is for; the value of `app.kubernetes.io/component`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    /// The members and what serves them.
    Member,
    /// What leads to the members' metrics.
    Metrics,
    /// Certificates.
    Certificates,
    /// Backups.
    Backup,
    /// A restore.
    Restore,
}

impl Component {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Metrics => "metrics",
            Self::Certificates => "certificates",
            Self::Backup => "backup",
            Self::Restore => "restore",
        }
    }
}

/// Labels on every object of a cluster that has an owner, and on pods.
pub fn labels(cluster: &str, component: Component) -> BTreeMap<String, String> {
    let mut labels = labels_without_owner(cluster, component);
    labels.insert("app.kubernetes.io/instance".to_owned(), cluster.to_owned());
    labels
}

/// Labels on an object that has no owner. GitOps tools that track by `app.kubernetes.io/instance` take what carries
/// it and has no owner for a leftover of the application of that name, and delete it.
pub fn labels_without_owner(cluster: &str, component: Component) -> BTreeMap<String, String> {
    texts([
        ("app.kubernetes.io/name", APP_NAME),
        ("app.kubernetes.io/component", component.as_str()),
        ("app.kubernetes.io/part-of", APP_NAME),
        ("app.kubernetes.io/managed-by", FIELD_MANAGER),
        (CLUSTER_LABEL, cluster),
    ])
}

/// Gives an object the tag of `image` as `app.kubernetes.io/version`, if the image has one that can be a label. It is not for
/// templates of pods, which would have to be made anew for it.
pub(crate) fn label_version(metadata: &mut ObjectMeta, image: &str) {
    let name = image.split_once('@').map_or(image, |(name, _digest)| name);
    let Some((_, tag)) = name.rsplit_once(':') else { return };
    let is_end = |c: char| c.is_ascii_alphanumeric();
    let is_inner = |c: char| is_end(c) || matches!(c, '-' | '_' | '.');
    if tag.starts_with(is_end) && tag.ends_with(is_end) && tag.chars().all(is_inner) && tag.len() <= 63 {
        metadata
            .labels
            .get_or_insert_default()
            .insert("app.kubernetes.io/version".to_owned(), tag.to_owned());
    }
}

/// The labels that select a cluster's members and nothing else.
pub fn member_selector(names: &ClusterNames) -> BTreeMap<String, String> {
    texts([
        ("app.kubernetes.io/name", APP_NAME),
        ("app.kubernetes.io/component", Component::Member.as_str()),
        (CLUSTER_LABEL, names.cluster()),
    ])
}

fn texts<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

fn selector(labels: BTreeMap<String, String>) -> LabelSelector {
    LabelSelector { match_labels: Some(labels), match_expressions: None }
}

/// The member selector as text, for `status.selector`.
pub fn member_selector_text(names: &ClusterNames) -> String {
    let pairs: Vec<String> = member_selector(names).iter().map(|(k, v)| format!("{k}={v}")).collect();
    pairs.join(",")
}

/// The controlling owner of every object of a cluster, volumes and the identity record aside.
pub fn owner_reference(cluster: &ValidatedCluster) -> OwnerReference {
    controller("EtcdCluster", cluster.names.cluster(), &cluster.uid)
}

/// An object of our kinds as the controlling owner of another one.
pub(crate) fn controller(kind: &str, name: &str, uid: &str) -> OwnerReference {
    OwnerReference {
        api_version: format!("{}/{}", crds::GROUP, crds::VERSION),
        kind: kind.to_owned(),
        name: name.to_owned(),
        uid: uid.to_owned(),
        controller: Some(true),
        block_owner_deletion: Some(true),
    }
}

/// The cluster as an owner of a volume claim: what goes with it, but neither is controlled by it nor holds up its end.
pub fn volume_owner(cluster: &ValidatedCluster) -> OwnerReference {
    OwnerReference { controller: None, block_owner_deletion: Some(false), ..owner_reference(cluster) }
}

/// Metadata of an object of a cluster, owned by it.
pub fn metadata(cluster: &ValidatedCluster, name: String, component: Component) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: Some(cluster.names.namespace().to_owned()),
        labels: Some(labels(cluster.names.cluster(), component)),
        owner_references: Some(vec![owner_reference(cluster)]),
        ..ObjectMeta::default()
    }
}

/// Secrets to pull images with, as a pod names them.
pub(crate) fn pull_secrets(secrets: &[NameRef]) -> Option<Vec<LocalObjectReference>> {
    let named: Vec<_> =
        secrets.iter().map(|secret| LocalObjectReference { name: secret.name.clone() }).collect();
    (!named.is_empty()).then_some(named)
}

/// Pod security of everything we run: the *restricted* standard.
pub(crate) fn pod_security() -> PodSecurityContext {
    PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: Some(NON_ROOT_UID),
        run_as_group: Some(NON_ROOT_UID),
        fs_group: Some(NON_ROOT_UID),
        // A volume of many gigabytes must not be walked at every start.
        fs_group_change_policy: Some("OnRootMismatch".to_owned()),
        seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None }),
        ..PodSecurityContext::default()
    }
}

/// Container security of everything we run: the *restricted* standard and a read-only root.
pub(crate) fn container_security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
        ..SecurityContext::default()
    }
}
