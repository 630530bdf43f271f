//! What all Jobs have in common: one container of the operator's own image, and what the cluster and the user ask of
//! their pods.
//!
//! Only the operator's image runs in them: the pod holds the keys of the store and of the members, and a
//! service account that a user chose.

use std::collections::BTreeMap;

use crds::PodTemplatePatch;
use crds::cluster::EtcdClusterSpec;
use crds::names::TEMPLATE_HASH_ANNOTATION;
use k8s_openapi::api::batch::v1::{Job, JobSpec};
use k8s_openapi::api::core::v1::{
    Affinity, Container, EmptyDirVolumeSource, PodSpec, PodTemplateSpec, ResourceRequirements, Volume,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Map, Value};

use super::statefulset::{Access, mount};
use super::store::StoreAccess;
use super::template::digest;
use super::{NotAPod, container_security, label_version, overlay, pod_security, pull_secrets};
use crate::observed::Settings;
use crate::validate::quantity_bytes;

/// Our container in every Job. Its end is the Job's: what a webhook puts beside it does not count.
pub const JOB_CONTAINER: &str = "operator";

/// Where a Job may put copies of the database.
pub(super) const SCRATCH_DIR: &str = "/scratch";
/// The smallest volume a cluster may have; also the room beside the copies of the database.
const SCRATCH_SLACK_BYTES: u64 = 64 << 20;

/// Memory that is asked for: two parts of an upload in flight, and above the least that a LimitRange usually demands.
const MEMORY_REQUEST: &str = "128Mi";
/// Memory after which a Job ends instead of its neighbours. It counts the living keys with some 30 bytes each.
const MEMORY_LIMIT: &str = "1Gi";

/// How often and how long a Job tries.
#[derive(Clone, Copy)]
pub(super) struct Tries {
    /// Attempts after the first.
    pub(super) retries: i32,
    /// Seconds for all attempts.
    pub(super) timeout_seconds: i64,
}

/// What one Job is for.
pub(super) struct Work {
    /// Name, namespace, labels and owner.
    pub(super) metadata: ObjectMeta,
    /// Arguments, volumes and mounts.
    pub(super) access: StoreAccess,
    /// Service account, if the store trusts one.
    pub(super) service_account_name: Option<String>,
    /// How often and how long.
    pub(super) tries: Tries,
}

/// What a cluster asks of the pods of its Jobs, to be merged in this order: what it asks of its members' pods, as far as
/// it makes sense for others, and then its `jobTemplate`.
pub fn job_templates(cluster: &EtcdClusterSpec) -> Vec<PodTemplatePatch> {
    let scheduling = cluster.scheduling.clone().unwrap_or_default();
    // The volume may be bound to the first node that uses it: it must be one a member may use. There are no members
    // that a Job has to be near to or apart from.
    let node_affinity = scheduling.affinity.and_then(|affinity| affinity.node_affinity);
    let affinity = node_affinity
        .map(|node_affinity| Affinity { node_affinity: Some(node_affinity), ..Affinity::default() });
    let pod = PodSpec {
        affinity,
        tolerations: (!scheduling.tolerations.is_empty()).then_some(scheduling.tolerations),
        node_selector: (!scheduling.node_selector.is_empty()).then_some(scheduling.node_selector),
        priority_class_name: scheduling.priority_class_name,
        image_pull_secrets: pull_secrets(&cluster.image_pull_secrets),
        ..PodSpec::default()
    };
    let mut fields = match serde_json::to_value(pod) {
        Ok(Value::Object(fields)) => fields,
        Ok(_) | Err(_) => Map::new(),
    };
    fields.remove("containers");
    let inherited = (!fields.is_empty()).then_some(PodTemplatePatch { metadata: None, spec: Some(fields) });
    inherited.into_iter().chain(cluster.job_template.clone()).collect()
}

/// The Job, with the hash of its template, by which one of a former spec is told.
///
/// # Errors
/// If one of the templates is not one of a pod.
pub(super) fn job(settings: &Settings, work: Work, templates: &[PodTemplatePatch]) -> Result<Job, NotAPod> {
    let Work { mut metadata, access, service_account_name, tries } = work;
    let container = Container {
        name: JOB_CONTAINER.to_owned(),
        image: Some(settings.operator_image.clone()),
        image_pull_policy: settings.operator_image_pull_policy.clone(),
        args: Some(access.arguments),
        security_context: Some(container_security()),
        resources: Some(resources()),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        volume_mounts: Some(access.mounts),
        ..Container::default()
    };
    let mut template = PodTemplateSpec {
        metadata: Some(ObjectMeta { labels: metadata.labels.clone(), ..ObjectMeta::default() }),
        spec: Some(PodSpec {
            restart_policy: Some("Never".to_owned()),
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            security_context: Some(pod_security()),
            service_account_name,
            containers: vec![container],
            volumes: Some(access.volumes),
            ..PodSpec::default()
        }),
    };
    for patch in templates {
        overlay(&mut template, patch)?;
    }
    let hash = (TEMPLATE_HASH_ANNOTATION.to_owned(), digest(&template));
    metadata.annotations.get_or_insert_default().extend([hash]);
    label_version(&mut metadata, &settings.operator_image);
    Ok(Job {
        metadata,
        spec: Some(JobSpec {
            backoff_limit: Some(tries.retries),
            active_deadline_seconds: Some(tries.timeout_seconds),
            // A pod on a node that does not answer may still be at work: another one waits until it has ended.
            pod_replacement_policy: Some("Failed".to_owned()),
            template,
            ..JobSpec::default()
        }),
        status: None,
    })
}

fn resources() -> ResourceRequirements {
    let quantity = |name: &str, value: &str| (name.to_owned(), Quantity(value.to_owned()));
    ResourceRequirements {
        requests: Some(BTreeMap::from([quantity("cpu", "50m"), quantity("memory", MEMORY_REQUEST)])),
        limits: Some(BTreeMap::from([quantity("memory", MEMORY_LIMIT)])),
        ..ResourceRequirements::default()
    }
}

/// Room for so many copies of a database that lives on volumes of the size `storage`.
pub(super) fn add_scratch(access: &mut StoreAccess, storage: &str, copies: u64) {
    let bytes =
        quantity_bytes(storage).map(|bytes| bytes.saturating_mul(copies).saturating_add(SCRATCH_SLACK_BYTES));
    access.volumes.push(Volume {
        name: "scratch".to_owned(),
        empty_dir: Some(EmptyDirVolumeSource {
            size_limit: bytes.map(|bytes| Quantity(bytes.to_string())),
            medium: None,
        }),
        ..Volume::default()
    });
    access.mounts.push(mount("scratch", SCRATCH_DIR, Access::ReadWrite));
}
