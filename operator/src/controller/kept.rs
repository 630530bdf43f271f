//! What the caches keep of an object. Everybody who may write in a namespace can put our label on anything, so what no
//! pass reads is dropped before it is kept: the operator's memory must not be a stranger's to fill.
//!
//! Never: drops what a pass reads. Data that was dropped is read by name where it is needed (see `cluster::children`). Only an
//! object of the operator's own kinds that is too large loses some of its spec, and the plan is told so.

use std::any::Any;

use crds::cert_manager::{Certificate, CertificateSpec};
use crds::cluster::EtcdClusterSpec;
use crds::names::{
    BACKUP_LABEL, CLUSTER_API_LABEL, CLUSTER_LABEL, CLUSTER_UID_LABEL, SCHEDULE_LABEL, USER_LABEL,
};
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{
    ConfigMap, Event, PersistentVolumeClaim, PersistentVolumeClaimSpec, Pod, PodSpec, Secret, Service,
    VolumeResourceRequirements,
};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Resource, ResourceExt};
use operator_plan::validate::TOO_LARGE_ANNOTATION;
use serde::Serialize;

use super::cluster::children::JOB_NAME_LABEL;
use super::object::Kind;
use crate::limits;

/// Prefix of the annotations that are ours.
const OURS: &str = "kvnode.io/";

/// Labels by which objects are found, and those that the operator gives to its own. Kubernetes bounds their values, and not how
/// many there are.
const LABELS: [&str; 13] = [
    CLUSTER_LABEL,
    CLUSTER_UID_LABEL,
    BACKUP_LABEL,
    SCHEDULE_LABEL,
    USER_LABEL,
    JOB_NAME_LABEL,
    CLUSTER_API_LABEL,
    "app.kubernetes.io/name",
    "app.kubernetes.io/component",
    "app.kubernetes.io/part-of",
    "app.kubernetes.io/managed-by",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/version",
];

/// Drops what no pass reads. `is_ours` tells of an object whether one of the clusters controls it.
pub fn trim<K: Kind>(object: &mut K, is_ours: impl FnOnce(&ObjectMeta) -> bool) {
    // Never looked at, and often most of an object's bytes.
    object.managed_fields_mut().clear();
    if let Some(labels) = &mut object.meta_mut().labels {
        labels.retain(|key, _| LABELS.contains(&key.as_str()));
    }
    // Those of a Service may be a user's wish, which is compared with what is there.
    let any = &*object as &dyn Any;
    let is_service = any.is::<Service>();
    if !any.is::<StorageClass>() && !is_service {
        keep_our_annotations(object);
    }
    if K::group(&()) == EtcdCluster::group(&()) {
        if text_bytes(object) > limits::KEPT_OBJECT_BYTES {
            cut(object);
        }
        return;
    }
    // Of other kinds no pass asks who else owns an object, or who holds up its end.
    object.finalizers_mut().clear();
    object
        .owner_references_mut()
        .retain(|owner| owner.controller == Some(true) || owner.api_version.starts_with(OURS));
    if text_bytes(&object.owner_references()) > limits::KEPT_METADATA_BYTES {
        object.owner_references_mut().clear();
    }
    // What is ours and too large is read when it is needed, as if it were a stranger's.
    let ours = is_ours(object.meta()) && text_bytes(object) <= limits::KEPT_OBJECT_BYTES;
    if !ours && is_service {
        keep_our_annotations(object);
    }
    if !ours && text_bytes(object.annotations()) > limits::KEPT_METADATA_BYTES {
        object.annotations_mut().clear();
    }
    let object: &mut dyn Any = object;
    if let Some(secret) = object.downcast_mut::<Secret>() {
        if !ours {
            (secret.data, secret.type_) = (None, None);
        }
    } else if let Some(map) = object.downcast_mut::<ConfigMap>() {
        let bytes: usize = map.data.iter().flatten().map(|(key, value)| key.len() + value.len()).sum();
        if bytes > limits::KEPT_RECORD_BYTES {
            map.data = None;
        }
        map.binary_data = None;
    } else if let Some(pod) = object.downcast_mut::<Pod>() {
        pod.spec = pod.spec.take().map(node_and_gates);
    } else if let Some(claim) = object.downcast_mut::<PersistentVolumeClaim>() {
        claim.spec = claim.spec.take().map(size_and_class);
    } else if let Some(certificate) = object.downcast_mut::<Certificate>() {
        if text_bytes(&*certificate) > limits::KEPT_CERTIFICATE_BYTES {
            (certificate.spec, certificate.status) = (CertificateSpec::default(), None);
        }
    } else if let Some(job) = object.downcast_mut::<Job>() {
        job.spec = None;
    } else if let Some(event) = object.downcast_mut::<Event>() {
        if text_bytes(&*event) > limits::KEPT_EVENT_BYTES {
            *event = Event::default();
        }
    } else if !ours {
        // Of what has another owner a pass says only that.
        forget_spec(object);
    }
}

fn keep_our_annotations<K: Kind>(object: &mut K) {
    object.annotations_mut().retain(|key, _| key.starts_with(OURS) && key != TOO_LARGE_ANNOTATION);
}

/// Where a pod runs, or what keeps it from every node.
fn node_and_gates(spec: PodSpec) -> PodSpec {
    let scheduling_gates =
        spec.scheduling_gates.filter(|gates| text_bytes(gates) <= limits::KEPT_METADATA_BYTES);
    PodSpec { node_name: spec.node_name, scheduling_gates, ..PodSpec::default() }
}

/// A claim may describe the volume that it wants at any length; which one it has got is all that counts later.
fn size_and_class(wanted: PersistentVolumeClaimSpec) -> PersistentVolumeClaimSpec {
    let requests = wanted.resources.and_then(|resources| resources.requests).map(|mut requests| {
        requests.retain(|resource, _| resource == "storage");
        requests
    });
    PersistentVolumeClaimSpec {
        storage_class_name: wanted.storage_class_name,
        resources: Some(VolumeResourceRequirements { requests, limits: None }),
        ..PersistentVolumeClaimSpec::default()
    }
}

/// Takes the fields without a bound from an object of our kinds, and notes that. What other objects' passes read stays.
fn cut<K: Kind>(object: &mut K) {
    object.annotations_mut().insert(TOO_LARGE_ANNOTATION.to_owned(), String::new());
    let object: &mut dyn Any = object;
    if let Some(cluster) = object.downcast_mut::<EtcdCluster>() {
        let EtcdClusterSpec { replicas, storage, tls, bootstrap, paused, hibernated, fenced_members, .. } =
            std::mem::take(&mut cluster.spec);
        cluster.spec = EtcdClusterSpec {
            replicas,
            storage,
            tls,
            bootstrap,
            paused,
            hibernated,
            fenced_members,
            ..EtcdClusterSpec::default()
        };
    } else if let Some(backup) = object.downcast_mut::<EtcdBackup>() {
        backup.spec.job_template = None;
    } else if let Some(schedule) = object.downcast_mut::<EtcdBackupSchedule>() {
        schedule.spec.job_template = None;
    }
}

/// Length of an object as JSON.
fn text_bytes(object: &impl Serialize) -> usize {
    serde_json::to_vec(object).map_or(usize::MAX, |text| text.len())
}

fn forget_spec(object: &mut dyn Any) {
    if let Some(set) = object.downcast_mut::<StatefulSet>() {
        set.spec = None;
    } else if let Some(service) = object.downcast_mut::<Service>() {
        service.spec = None;
    } else if let Some(budget) = object.downcast_mut::<PodDisruptionBudget>() {
        budget.spec = None;
    } else if let Some(policy) = object.downcast_mut::<NetworkPolicy>() {
        policy.spec = None;
    }
}

#[cfg(test)]
mod tests {
    use operator_plan::observed::owner_uid;
    use serde_json::{Value, json};

    use super::*;

    /// The object as it is kept.
    fn kept<K: Kind>(object: Value) -> Value {
        let mut object: K = serde_json::from_value(object).unwrap();
        let is_ours = |metadata: &ObjectMeta| owner_uid(metadata) == Some("ours");
        trim(&mut object, is_ours);
        serde_json::to_value(&object).unwrap()
    }

    fn metadata(owner: &str) -> Value {
        json!({
            "name": "core-x",
            "labels": {"kvnode.io/cluster": "core", "kvnode.io/other": "x", "other": "x"},
            "annotations": {"kvnode.io/ticket": "t", "other": "x".repeat(1 << 17)},
            "ownerReferences": [
                {"apiVersion": "kvnode.io/v1alpha1", "kind": "K", "name": "core", "uid": owner, "controller": true},
                {"apiVersion": "v1", "kind": "K", "name": "x".repeat(1 << 18), "uid": "u"},
            ],
            "finalizers": ["x".repeat(1 << 18)],
            "managedFields": [{"manager": "m"}],
        })
    }

    #[test]
    fn what_strangers_label_takes_little_memory() {
        let large = |bytes: usize| json!({"key": "A".repeat(bytes / 3 * 4)});
        for (owner, bytes, whole) in [("ours", 8 << 10, true), ("ours", 1 << 20, false), ("forged", 9, false)]
        {
            let secret = kept::<Secret>(json!({"metadata": metadata(owner), "data": large(bytes)}));
            assert_eq!(secret["data"].is_object(), whole, "{owner} {bytes}");
        }
        for (bytes, whole) in [(1 << 10, true), (1 << 20, false)] {
            let map = json!({"metadata": metadata("forged"), "data": large(bytes), "binaryData": large(9)});
            let map = kept::<ConfigMap>(map);
            assert_eq!((map["data"].is_object(), map["binaryData"].is_object()), (whole, false));
        }
        let container = json!({"name": "c", "args": ["x".repeat(1 << 20)]});
        let pod = kept::<Pod>(json!({
            "metadata": metadata("set"), "spec": {"containers": [container], "nodeName": "n"}, "status": {"podIP": "10.0.0.1"},
        }));
        assert_eq!((&pod["spec"]["nodeName"], &pod["status"]["podIP"]), (&json!("n"), &json!("10.0.0.1")));
        let template = json!({"spec": {"containers": [container]}});
        let job = kept::<Job>(json!({"metadata": metadata("forged"), "spec": {"template": template}}));
        let claim = kept::<PersistentVolumeClaim>(json!({"metadata": metadata("forged"), "spec": {}}));
        let made = |owner: &str, spec: Value| json!({"metadata": metadata(owner), "spec": spec});
        let set = json!({"selector": {}, "serviceName": "s", "template": template});
        let names = json!({"externalName": "x".repeat(1 << 18)});
        let selector = json!({"selector": {"matchLabels": {"key": "x".repeat(1 << 18)}}});
        let policy = json!({"podSelector": selector["selector"]});
        for object in [
            pod,
            job,
            claim,
            kept::<StatefulSet>(made("forged", set.clone())),
            kept::<Service>(made("forged", names)),
            kept::<PodDisruptionBudget>(made("forged", selector)),
            kept::<NetworkPolicy>(made("forged", policy)),
        ] {
            assert_eq!(object["metadata"]["annotations"], json!({"kvnode.io/ticket": "t"}));
            assert_eq!(object["metadata"]["labels"], json!({"kvnode.io/cluster": "core"}));
            assert!(object.to_string().len() < 1000, "{object}");
        }
        assert!(kept::<StatefulSet>(made("ours", set))["spec"].is_null(), "it is read when it is needed");
        let ours = kept::<StatefulSet>(made("ours", json!({"selector": {}, "serviceName": "s"})));
        assert!(ours["spec"].is_object(), "it is compared with what it should be");
        let ours = kept::<Service>(made("ours", json!({})));
        assert!(ours["metadata"]["annotations"]["other"].is_string(), "a user may have asked for it");
        let about = json!({"name": "core", "fieldPath": "x".repeat(1 << 20)});
        let event = kept::<Event>(json!({"metadata": {}, "involvedObject": about, "reason": "FailedCreate"}));
        assert!(event.to_string().len() < 1000, "{event}");
    }

    #[test]
    fn no_field_that_a_stranger_can_make_long_is_kept_so() {
        let long = || "x".repeat(1 << 18);
        let owner = json!({"apiVersion": "v1", "kind": "K", "name": long(), "uid": "u", "controller": true});
        let metadata = json!({
            "name": "core-x", "labels": {"kvnode.io/cluster": "core"},
            "annotations": {"kvnode.io/notes": long()}, "ownerReferences": [owner],
        });
        let claim = kept::<PersistentVolumeClaim>(json!({"metadata": metadata, "spec": {
            "selector": {"matchLabels": {"key": long()}}, "volumeName": "pv", "storageClassName": "fast",
            "resources": {"requests": {"storage": "8Gi", "other": long()}},
        }}));
        let spec = json!({"storageClassName": "fast", "resources": {"requests": {"storage": "8Gi"}}});
        assert_eq!(claim["spec"], spec);
        let certificate = json!({"secretName": "s", "issuerRef": {"name": "i"}, "dnsNames": [long()]});
        for object in [
            claim,
            kept::<Secret>(json!({"metadata": metadata, "type": long()})),
            kept::<ConfigMap>(json!({"metadata": metadata})),
            kept::<Certificate>(json!({"metadata": metadata, "spec": certificate})),
        ] {
            assert!(object.to_string().len() < 1000, "{object}");
        }
    }

    #[test]
    fn of_a_cluster_that_is_too_large_only_what_has_a_bound_is_kept() {
        let cluster = |script: String, annotation: &str| {
            let container = json!({"name": "proxy", "args": [script]});
            let object = json!({
                "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdCluster",
                "metadata": {"name": "core", "annotations": {annotation: "x"}, "finalizers": ["example.com/other"]},
                "spec": {"replicas": 5, "paused": true, "podTemplate": {"spec": {"containers": [container]}}},
            });
            serde_json::from_value::<EtcdCluster>(kept::<EtcdCluster>(object)).unwrap()
        };
        let usual = cluster("x".repeat(32 << 10), TOO_LARGE_ANNOTATION);
        assert!(usual.spec.pod_template.is_some() && !usual.annotations().contains_key(TOO_LARGE_ANNOTATION));
        let large = cluster("x".repeat(1 << 20), "other");
        assert_eq!((large.spec.replicas, large.spec.paused, &large.spec.pod_template), (5, true, &None));
        assert!(large.annotations().contains_key(TOO_LARGE_ANNOTATION));
        assert_eq!(large.finalizers(), ["example.com/other"], "a write that changes them names them all");
    }

    #[test]
    fn what_says_that_a_storage_class_is_the_default_one_is_kept() {
        let annotations = json!({"storageclass.kubernetes.io/is-default-class": "true"});
        let class = json!({"metadata": {"annotations": annotations}, "provisioner": "p"});
        assert_eq!(kept::<StorageClass>(class)["metadata"]["annotations"], annotations);
    }
}
