//! Whole passes against an API in memory: what is written, and above all what is not.
//!
//! One file because all passes share one world and its few helpers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crds::cluster::EtcdClusterStatus;
use crds::names::STORED_OBJECT_FINALIZER;
use crds::operation::{EtcdOperationStatus, OperationKind, OperationPhase};
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdOperation, Reason};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt;
use kube::runtime::reflector::Store;
use operator_plan::observed::{ClaimRef, OperatorPeer, Settings, TokenEndpoints};
use operator_plan::plan::ClaimOwner;
use operator_plan::version::Version;
use operator_plan::{Note, NoteKind};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::backup::Backups;
use super::caches::{self, Caches};
use super::cluster::{self, Clusters};
use super::context::{Context, Newest, Shared};
use super::fake::FakeApi;
use super::object::{KubernetesError, Object};
use super::operation::Operations;
use super::pass::{Controller, Done, PassError, pass};
use super::read::Reader;
use super::report::News;
use super::schedule::Schedules;
use super::user::Users;
use super::write::{Seen, Writer};
use crate::etcd::Pool;
use crate::lease::Leadership;
use crate::metrics::Metrics;

mod cert_manager;
mod fences;
mod former;
mod hibernation;
mod joined;
mod kept;
mod lease;
mod logs;
mod many;
mod namespace;
mod nodes;
mod operations;
mod outdated;
mod quarantine;
mod record;
mod refused;
mod scopes;
mod unseen;
mod users;

const CLUSTER: &str = "/apis/kvnode.io/v1alpha1/namespaces/db/etcdclusters/core";
const SET: &str = "/apis/apps/v1/namespaces/db/statefulsets/core";
const SERVICE: &str = "/api/v1/namespaces/db/services/core-client";
const POLICY: &str = "/apis/networking.k8s.io/v1/namespaces/db/networkpolicies/core";
const IDENTITY: &str = "/api/v1/namespaces/db/configmaps/core-identity";
const BACKUP: &str = "/apis/kvnode.io/v1alpha1/namespaces/db/etcdbackups/first";

fn writer(api: &FakeApi, leads: bool) -> Writer {
    Writer::new(api.client(), Leadership::fixed(leads), "test".to_owned())
}

struct World {
    api: FakeApi,
    ctx: Context,
    clusters: Newest<EtcdCluster>,
    backups: Newest<EtcdBackup>,
    shared: Shared,
    _watches: JoinSet<()>,
}

impl World {
    async fn new(leads: bool) -> Self {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let api = FakeApi::default();
        api.put(
            "/apis/storage.k8s.io/v1/storageclasses/standard",
            json!({
                "provisioner": "test",
                "metadata": {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            }),
        );
        let (mut watches, stop) = (JoinSet::new(), CancellationToken::new());
        let (reader, metrics) = (Reader::new(api.client()), Arc::new(Metrics::new()));
        let (caches, _queues) = caches::start(&reader, &metrics, None, &mut watches, &stop);
        caches.ready().await;
        let shared = Shared {
            settings: Settings {
                member_image: "kvnode:1".to_owned(),
                member_version: Version::read("3.7").unwrap(),
                member_images: BTreeMap::new(),
                operator_image: "operator:1".to_owned(),
                member_image_pull_policy: None,
                operator_image_pull_policy: None,
                dns_domain: "cluster.local".to_owned(),
                operator_peer: OperatorPeer { namespace: "operators".to_owned(), ..OperatorPeer::default() },
                token_endpoints: TokenEndpoints::CloudsOnly,
            },
            pool: Arc::new(Pool::default()),
            http: cluster::probe::http_client().unwrap(),
            metrics,
            reader,
            writer: Arc::new(writer(&api, leads)),
            turns: Arc::default(),
            nodes: Arc::default(),
        };
        let ctx = Context::new(caches, shared.clone());
        Self { api, ctx, shared, clusters: Newest::default(), backups: Newest::default(), _watches: watches }
    }

    async fn with_cluster(leads: bool) -> Self {
        let world = Self::new(leads).await;
        world.api.put(
            CLUSTER,
            json!({
                "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdCluster",
                "metadata": {"generation": 1},
                "spec": {"replicas": 3, "storage": {"size": "1Gi"}},
            }),
        );
        world
    }

    /// Waits until the caches show what the API holds at `path`.
    async fn seen<K>(&self, store: &Store<K>, path: &str)
    where
        K: kube::Resource<DynamicType = ()> + Clone + 'static,
    {
        let name = path.rsplit('/').next().unwrap();
        let wanted =
            self.api.get(path).map(|o| o["metadata"]["resourceVersion"].as_str().unwrap().to_owned());
        let caught_up = async {
            while Caches::get(store, "db", name).and_then(|object| object.resource_version()) != wanted {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), caught_up).await.expect("the caches catch up");
    }

    async fn caught_up(&self) {
        let caches = &self.ctx.caches;
        self.seen(&caches.clusters, CLUSTER).await;
        self.seen(&caches.stateful_sets, SET).await;
        self.seen(&caches.services, SERVICE).await;
        for service in ["core-peers", "core-metrics"] {
            self.seen(&caches.services, &format!("/api/v1/namespaces/db/services/{service}")).await;
        }
        self.seen(&caches.budgets, "/apis/policy/v1/namespaces/db/poddisruptionbudgets/core").await;
        self.seen(&caches.network_policies, POLICY).await;
        self.seen(&caches.config_maps, IDENTITY).await;
        for secret in [
            "core-ca",
            "core-peer-authority",
            "core-server-tls",
            "core-peer-tls",
            "core-client-tls",
            "core-operator-tls",
        ] {
            self.seen(&caches.secrets, &format!("/api/v1/namespaces/db/secrets/{secret}")).await;
        }
    }

    async fn pass(&self) -> Result<Duration, PassError> {
        self.caught_up().await;
        let cluster: Arc<EtcdCluster> = Caches::get(&self.ctx.caches.clusters, "db", "core").unwrap();
        pass::<Clusters>(&self.ctx, &self.clusters, cluster).await
    }

    /// Passes until one writes nothing.
    async fn settle(&self) {
        for _ in 0..20 {
            self.pass().await.unwrap();
            if self.api.take_writes().is_empty() {
                return;
            }
        }
        panic!("twenty passes and still writing");
    }
}

fn version(object: &Value) -> String {
    object["metadata"]["resourceVersion"].as_str().unwrap().to_owned()
}

fn writes_to(writes: &[String], what: &str) -> usize {
    writes.iter().filter(|write| write.contains(what)).count()
}

#[tokio::test]
async fn everything_of_a_cluster_is_written_once_and_then_nothing_is() {
    let world = World::with_cluster(true).await;
    let mut writes = Vec::new();
    for _ in 0..10 {
        world.pass().await.unwrap();
        writes.extend(world.api.take_writes());
    }
    for (object, times) in [
        ("PATCH statefulsets/core", 1),
        // Once more for its copy of what the StatefulSet remembers.
        ("PATCH services/core-peers", 2),
        ("PATCH services/core-client", 1),
        ("PATCH services/core-metrics", 1),
        ("PATCH poddisruptionbudgets/core", 1),
        ("PATCH networkpolicies/core", 1),
        ("secrets/core-ca", 1),
        ("secrets/core-peer-authority", 1),
        ("secrets/core-server-tls", 1),
        ("POST configmaps/core-identity", 1),
    ] {
        assert_eq!(writes_to(&writes, object), times, "{object} in {writes:#?}");
    }
    world.settle().await;
    for _ in 0..3 {
        world.pass().await.unwrap();
    }
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
}

/// What a pass of an operator that has just started writes.
async fn writes_after_restart(world: &World) -> Vec<String> {
    let mut watches = JoinSet::new();
    let (caches, _queues) = caches::start(
        &world.shared.reader,
        &world.shared.metrics,
        None,
        &mut watches,
        &CancellationToken::new(),
    );
    caches.ready().await;
    let shared = Shared { writer: Arc::new(writer(&world.api, true)), ..world.shared.clone() };
    let ctx = Context::new(caches, shared);
    let cluster = Caches::get(&ctx.caches.clusters, "db", "core").unwrap();
    pass::<Clusters>(&ctx, &Newest::default(), cluster).await.unwrap();
    world.api.take_writes()
}

#[tokio::test]
async fn a_restarted_operator_finds_nothing_to_write() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    assert_eq!(writes_after_restart(&world).await, Vec::<String>::new());
}

#[tokio::test]
async fn a_record_without_our_label_is_the_record() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    world.api.edit(IDENTITY, |record| record["metadata"]["labels"] = json!({}));
    assert_eq!(writes_after_restart(&world).await, Vec::<String>::new());
}

#[tokio::test]
async fn an_edited_object_is_put_back_and_nothing_else_is_touched() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    let wanted = world.api.get(SERVICE).unwrap()["spec"].clone();
    world.api.edit(SERVICE, |service| service["spec"]["ports"][0]["port"] = json!(1));
    world.pass().await.unwrap();
    assert_eq!(world.api.take_writes(), ["PATCH services/core-client"]);
    assert_eq!(world.api.get(SERVICE).unwrap()["spec"], wanted);
}

#[tokio::test]
async fn a_network_policy_that_is_switched_off_goes_and_one_of_another_owner_stays() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    let mut theirs = world.api.get(POLICY).unwrap();
    theirs["metadata"]["ownerReferences"] = json!([]);
    let other = POLICY.replace("/core", "/other");
    world.api.put(&other, theirs);
    let policy = world.api.get(POLICY).unwrap()["spec"].clone();
    assert_eq!(policy["ingress"][0]["ports"][0]["port"], 2380);
    assert_eq!(policy["ingress"][0]["from"].as_array().unwrap().len(), 1, "members only");
    world.api.edit(CLUSTER, |cluster| cluster["spec"]["networkPolicy"] = json!({"enabled": false}));
    world.settle().await;
    assert_eq!(world.api.get(POLICY), None);
    assert!(world.api.get(&other).is_some());
}

#[tokio::test]
async fn lost_status_changes_nothing_but_status() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    world.api.edit(CLUSTER, |cluster| cluster["status"] = Value::Null);
    world.pass().await.unwrap();
    let writes = world.api.take_writes();
    let others: Vec<_> =
        writes.iter().filter(|w| !w.contains("etcdclusters/core/status") && !w.contains("events/")).collect();
    assert!(others.is_empty(), "{others:?}");
    assert_eq!(writes_to(&writes, "etcdclusters/core/status"), 1);
}

#[tokio::test]
async fn an_object_of_another_owner_is_left_alone_and_told() {
    let world = World::with_cluster(true).await;
    let theirs = json!({"spec": {"ports": [{"port": 80}]}});
    world.api.put(SERVICE, theirs.clone());
    let service = world.api.get(SERVICE).unwrap();
    for _ in 0..4 {
        // The foreign Service has no label, so it is not in the caches: the pass must find it by itself.
        let cluster = Caches::get(&world.ctx.caches.clusters, "db", "core");
        let Some(cluster) = cluster else {
            world.seen(&world.ctx.caches.clusters, CLUSTER).await;
            continue;
        };
        let _fails = pass::<Clusters>(&world.ctx, &world.clusters, cluster).await;
        world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    }
    assert_eq!(world.api.get(SERVICE).unwrap(), service);
    let status = world.api.get(CLUSTER).unwrap()["status"].to_string();
    assert!(status.contains("core-client") && status.contains("not controlled by this cluster"), "{status}");
}

#[tokio::test]
async fn a_volume_without_our_label_is_left_over_too() {
    let world = World::with_cluster(true).await;
    world.api.put("/api/v1/namespaces/db/persistentvolumeclaims/data-core-0", json!({"spec": {}}));
    world.pass().await.unwrap();
    let again = world.pass().await.unwrap();
    let status = world.api.get(CLUSTER).unwrap()["status"].to_string();
    assert!(status.contains("LeftoverIdentity") && status.contains("data-core-0"), "{status}");
    assert_eq!((world.api.get(IDENTITY), world.api.get(SERVICE)), (None, None), "nothing is begun");
    assert_eq!(again, Duration::from_secs(60), "only a human can help");
    world.api.take_writes();
    world.pass().await.unwrap();
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
}

#[tokio::test]
async fn a_claim_gets_and_loses_its_cluster_as_an_owner_and_keeps_others() {
    let world = World::with_cluster(true).await;
    world.settle().await;
    let claim = "/api/v1/namespaces/db/persistentvolumeclaims/data-core-0";
    let other = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "other", "uid": "other"});
    world.api.put(
        claim,
        json!({"metadata": {"labels": {"kvnode.io/cluster": "core"}, "ownerReferences": [other]}, "spec": {}}),
    );
    let owners = async |policy: &str| {
        world.api.edit(CLUSTER, |cluster| cluster["spec"]["deletionPolicy"] = json!(policy));
        for _ in 0..3 {
            world.seen(&world.ctx.caches.claims, claim).await;
            world.pass().await.unwrap();
        }
        world.api.get(claim).unwrap()["metadata"]["ownerReferences"].clone()
    };
    assert_eq!(owners("Retain").await, json!([other]));
    let uid = world.api.get(CLUSTER).unwrap()["metadata"]["uid"].clone();
    let cluster = json!({
        "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdCluster", "name": "core", "uid": uid,
        "blockOwnerDeletion": false,
    });
    world.api.take_writes();
    assert_eq!(owners("Delete").await, json!([other, cluster]));
    assert_eq!(writes_to(&world.api.take_writes(), "PATCH persistentvolumeclaims/data-core-0"), 1);
    assert_eq!(owners("Retain").await, json!([other]));
}

#[tokio::test]
async fn without_the_lease_nothing_irreversible_happens() {
    let world = World::with_cluster(false).await;
    for _ in 0..4 {
        let _refused = world.pass().await;
    }
    assert_eq!(world.api.get(IDENTITY), None);
}

#[tokio::test]
async fn without_the_lease_no_kind_of_write_is_possible() {
    let world = World::with_cluster(false).await;
    assert_eq!(world.pass().await.unwrap_err().reason(), "NotLeading");
    let service: Service = serde_json::from_value(json!({
        "metadata": {"name": "core-client", "namespace": "db", "uid": "u", "resourceVersion": "1"}, "spec": {},
    }))
    .unwrap();
    let volume = serde_json::from_value(json!({"metadata": {"name": "pv", "uid": "u"}})).unwrap();
    let cluster: EtcdCluster = serde_json::from_value(world.api.get(CLUSTER).unwrap()).unwrap();
    let (uid, resource_version) = (String::new(), String::new());
    let claim = ClaimRef { name: "data-core-0".to_owned(), uid, resource_version };
    let change = ClaimOwner { claim, owner: OwnerReference::default(), owned: true };
    let record = ConfigMap { metadata: service.metadata.clone(), ..ConfigMap::default() };
    let told = EtcdClusterStatus { observed_generation: Some(1), ..EtcdClusterStatus::default() };
    let (writer, seen) = (&world.ctx.writer, Seen::object(&service));
    for refused in [
        writer.check_lease(),
        writer.apply("db", "uid", &service, None).await,
        writer.create("db", &record).await,
        writer.ensure("db", &record, None).await,
        writer.replace("db", &record).await,
        writer.patch::<Pod>(&seen, json!({})).await.map(|_| ()),
        writer.patch_volume(&volume, json!({})).await,
        writer.own("db", &change).await,
        writer.delete::<Service>(&seen).await,
        writer.status(&cluster, &told).await.map(|_| ()),
    ] {
        assert!(matches!(refused, Err(KubernetesError::NotLeading(_))), "{refused:?}");
    }
    let note = Note {
        kind: NoteKind::Normal,
        reason: Reason::Settled,
        action: "Test",
        message: String::new(),
        related: None,
    };
    writer.events(&cluster, &[note]).await;
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
}

#[tokio::test]
async fn only_the_very_object_that_was_seen_is_deleted() {
    let world = World::new(true).await;
    world.api.put(SERVICE, json!({"metadata": {"uid": "own"}, "spec": {}}));
    let now = version(&world.api.get(SERVICE).unwrap());
    let delete = async |uid: &str, resource_version: &str| {
        let metadata = json!({
            "name": "core-client", "namespace": "db", "uid": uid, "resourceVersion": resource_version,
        });
        let seen: Service = serde_json::from_value(json!({"metadata": metadata, "spec": {}})).unwrap();
        world.ctx.writer.delete::<Service>(&Seen::object(&seen)).await
    };
    for (uid, resource_version) in [("another", now.as_str()), ("own", "0"), ("", &now), ("own", "")] {
        assert!(delete(uid, resource_version).await.unwrap_err().is_conflict());
    }
    assert!(world.api.get(SERVICE).is_some());
    delete("own", &now).await.unwrap();
    assert_eq!(world.api.get(SERVICE), None);
    delete("own", &now).await.expect("one that is gone is a success");
}

/// What a Job of ours leaves behind when it has ended well.
fn finished_job(owner_uid: &Value) -> (Value, Value) {
    let labels = json!({"kvnode.io/cluster": "core", "batch.kubernetes.io/job-name": "first-backup"});
    let job = json!({
        "metadata": {"uid": "first-job", "labels": labels, "ownerReferences": [{
            "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdBackup", "name": "first", "uid": owner_uid, "controller": true,
        }]},
        "status": {
            "startTime": "2026-11-22T10:00:00Z", "completionTime": "2026-11-22T10:00:09Z",
            "conditions": [{"type": "Complete", "status": "True", "lastTransitionTime": "2026-11-22T10:00:09Z"}],
        },
    });
    let said = json!({
        "location": "s3://b/k.db", "object": "k.db", "sizeBytes": 2080, "totalSizeBytes": 2048, "sha256": "ab",
        "hash": "1f", "revision": 7, "totalKeys": 3, "version": "3.7.0", "memberName": "core-1", "durationSeconds": 9,
    });
    let pod = json!({
        "metadata": {"labels": labels, "ownerReferences": [{
            "apiVersion": "batch/v1", "kind": "Job", "name": "first-backup", "uid": "first-job", "controller": true,
        }]},
        "status": {"phase": "Succeeded", "containerStatuses": [{
            "name": "operator", "image": "operator:1", "imageID": "", "ready": false, "restartCount": 0,
            "state": {"terminated": {"exitCode": 0, "message": said.to_string(), "finishedAt": "2026-11-22T10:00:09Z"}},
        }]},
    });
    (job, pod)
}

/// A cluster at rest, and a new backup of it, told by its UID.
async fn world_with_backup() -> (World, Value) {
    let world = World::with_cluster(true).await;
    world.settle().await;
    world.api.put(
        BACKUP,
        json!({
            "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdBackup",
            "metadata": {"generation": 1},
            "spec": {"clusterRef": {"name": "core"}, "store": {"local": {"claimName": "backups"}}},
        }),
    );
    let uid = world.api.get(BACKUP).unwrap()["metadata"]["uid"].clone();
    (world, uid)
}

#[tokio::test]
async fn a_finished_job_becomes_the_backups_status_once() {
    let (world, uid) = world_with_backup().await;
    let (job_path, pod_path) =
        ("/apis/batch/v1/namespaces/db/jobs/first-backup", "/api/v1/namespaces/db/pods/first-backup-x");
    let (job, pod) = finished_job(&uid);
    world.api.put(job_path, job);
    world.api.put(pod_path, pod);
    let pass = async || {
        world.seen(&world.ctx.caches.backups, BACKUP).await;
        world.seen(&world.ctx.caches.jobs, job_path).await;
        world.seen(&world.ctx.caches.pods, pod_path).await;
        let object: Arc<EtcdBackup> = Caches::get(&world.ctx.caches.backups, "db", "first").unwrap();
        pass::<Backups>(&world.ctx, &world.backups, object).await.unwrap();
    };
    for _ in 0..4 {
        pass().await;
    }
    let status = world.api.get(BACKUP).unwrap()["status"].clone();
    for (field, value) in [
        ("phase", json!("Succeeded")),
        ("hash", json!("1f")),
        ("revision", json!(7)),
        ("totalKeys", json!(3)),
    ] {
        assert_eq!(status[field], value, "{field} of {status}");
    }
    world.api.take_writes();
    for _ in 0..3 {
        pass().await;
    }
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
}

#[tokio::test]
async fn a_result_that_the_caches_lack_is_read_before_it_is_given_up() {
    let (world, uid) = world_with_backup().await;
    let job_path = "/apis/batch/v1/namespaces/db/jobs/first-backup";
    let (job, mut pod) = finished_job(&uid);
    world.api.put(job_path, job);
    let phase = async || {
        world.seen(&world.ctx.caches.backups, BACKUP).await;
        world.seen(&world.ctx.caches.jobs, job_path).await;
        let object: Arc<EtcdBackup> = Caches::get(&world.ctx.caches.backups, "db", "first").unwrap();
        pass::<Backups>(&world.ctx, &world.backups, object).await.unwrap();
        world.api.get(BACKUP).unwrap()["status"]["phase"].clone()
    };
    assert_ne!(phase().await, "Failed", "what is stored can be told of by another Job");
    // Without our label it is not in the caches.
    pod["metadata"]["labels"].as_object_mut().unwrap().remove("kvnode.io/cluster");
    world.api.put("/api/v1/namespaces/db/pods/first-backup-x", pod);
    assert_eq!(phase().await, "Succeeded");
}

/// The conditions of a backup that has succeeded.
fn stored() -> Value {
    json!([{"type": "Ready", "status": "True", "reason": "Succeeded", "message": "", "lastTransitionTime": "2026-11-22T10:00:09Z"}])
}

#[tokio::test]
async fn retention_marks_the_very_backup_before_it_deletes_it() {
    let world = World::with_cluster(true).await;
    let cluster = world.api.get(CLUSTER).unwrap()["metadata"]["uid"].clone();
    let schedule_path = "/apis/kvnode.io/v1alpha1/namespaces/db/etcdbackupschedules/nightly";
    world.api.put(
        schedule_path,
        json!({
            "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdBackupSchedule",
            "spec": {
                "clusterRef": {"name": "core"}, "schedule": "0 3 * * *", "store": {"local": {"claimName": "backups"}},
                "retention": {"keepLast": 1},
            },
        }),
    );
    let path = |day: u32| format!("/apis/kvnode.io/v1alpha1/namespaces/db/etcdbackups/nightly-{day}");
    for day in 20..=21 {
        world.api.put(
            &path(day),
            json!({
                "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdBackup",
                "metadata": {
                    "labels": {"kvnode.io/schedule": "nightly", "kvnode.io/cluster-uid": cluster},
                    "annotations": {"kvnode.io/scheduled-for": format!("2026-11-{day}T03:00:00Z")},
                },
                "spec": {"clusterRef": {"name": "core"}, "store": {"local": {"claimName": "backups"}}},
                "status": {"conditions": stored(), "key": "k.db"},
            }),
        );
        world.seen(&world.ctx.caches.backups, &path(day)).await;
    }
    world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    world.seen(&world.ctx.caches.schedules, schedule_path).await;
    let object = Caches::get(&world.ctx.caches.schedules, "db", "nightly").unwrap();
    world.api.take_writes();
    pass::<Schedules>(&world.ctx, &Newest::default(), object).await.unwrap();
    let writes = world.api.take_writes();
    let at = |what: &str| {
        writes.iter().position(|write| write == what).unwrap_or_else(|| panic!("{what}: {writes:?}"))
    };
    assert!(at("PATCH etcdbackups/nightly-20") < at("DELETE etcdbackups/nightly-20"));
    assert!(!writes.iter().any(|write| write.ends_with("etcdbackups/nightly-21")), "{writes:?}");
}

const DELETE_JOB: &str = "/apis/batch/v1/namespaces/db/jobs/first-delete";

/// A backup that is being deleted with what it stored, and one pass over it.
async fn pass_over_a_deleted_backup(world: &World) {
    try_pass_over_a_deleted_backup(world).await.unwrap();
}

async fn try_pass_over_a_deleted_backup(world: &World) -> Result<Duration, PassError> {
    world.api.put(
        BACKUP,
        json!({
            "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdBackup",
            "metadata": {
                "uid": "first", "deletionTimestamp": "2026-11-22T11:00:00Z", "finalizers": [STORED_OBJECT_FINALIZER],
                "generation": 2,
            },
            "spec": {
                "clusterRef": {"name": "core"}, "store": {"local": {"claimName": "backups"}}, "deletionPolicy": "Delete",
            },
            "status": {"conditions": stored(), "key": "k.db", "observedGeneration": 1},
        }),
    );
    world.seen(&world.ctx.caches.backups, BACKUP).await;
    let object: Arc<EtcdBackup> = Caches::get(&world.ctx.caches.backups, "db", "first").unwrap();
    pass::<Backups>(&world.ctx, &world.backups, object).await
}

fn finalizers(world: &World) -> Value {
    world.api.get(BACKUP).unwrap()["metadata"]["finalizers"].clone()
}

#[tokio::test]
async fn a_backup_that_leaves_its_object_behind_says_so_before_it_goes() {
    let world = World::new(true).await;
    world.api.put(
        DELETE_JOB,
        json!({
            "metadata": {"labels": {"kvnode.io/cluster": "core"}, "ownerReferences": [{
                "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdBackup", "name": "first", "uid": "first", "controller": true,
            }]},
            "status": {"conditions": [{"type": "Failed", "status": "True", "message": "bucket is gone"}]},
        }),
    );
    world.seen(&world.ctx.caches.jobs, DELETE_JOB).await;
    pass_over_a_deleted_backup(&world).await;
    let writes = world.api.take_writes();
    assert_eq!(writes.len(), 2, "{writes:?}");
    assert!(writes[0].starts_with("POST events/"), "{writes:?}");
    assert_eq!(writes[1], "PATCH etcdbackups/first");
    assert_eq!(finalizers(&world), json!([]));
}

#[tokio::test]
async fn a_backup_does_not_hold_up_its_namespace() {
    let world = World::new(true).await;
    pass_over_a_deleted_backup(&world).await;
    assert!(world.api.get(DELETE_JOB).is_some(), "what is stored is deleted first");
    assert_eq!(finalizers(&world), json!([STORED_OBJECT_FINALIZER]));
    let world = World::new(true).await;
    world.api.terminate_namespace("db");
    pass_over_a_deleted_backup(&world).await;
    assert_eq!(finalizers(&world), json!([]), "no Job can be made any more");
    assert_eq!(writes_to(&world.api.take_writes(), "/status"), 0, "the Role that allows it may be gone");
}

#[tokio::test]
async fn a_backup_does_not_hold_up_a_namespace_whose_roles_are_gone() {
    for (lost, refused_at) in
        [(&["jobs"][..], "creating Job"), (&["secrets", "jobs", "events"], "reading Secret")]
    {
        let world = World::with_cluster(true).await;
        world.api.forbid(lost);
        let refused = try_pass_over_a_deleted_backup(&world).await.unwrap_err().to_string();
        assert!(refused.contains(refused_at), "{refused}");
        // While the namespace exists, missing rights must not leave the stored object behind.
        assert_eq!(finalizers(&world), json!([STORED_OBJECT_FINALIZER]));
        world.api.terminate_namespace("db");
        pass_over_a_deleted_backup(&world).await;
        assert_eq!(finalizers(&world), json!([]), "{lost:?}");
    }
}

#[tokio::test]
async fn a_cluster_that_is_gone_leaves_nothing_behind_in_memory() {
    let world = World::with_cluster(true).await;
    let (mut watches, mut controllers) = (JoinSet::new(), JoinSet::new());
    let stop = CancellationToken::new();
    let (caches, queues) =
        caches::start(&world.shared.reader, &world.shared.metrics, None, &mut watches, &stop);
    caches.ready().await;
    let ctx = Arc::new(Context::new(caches, world.shared.clone()));
    super::start(&ctx, queues, &mut controllers, &stop);
    let shows = |wanted: bool| {
        let metrics = Arc::clone(&ctx.metrics);
        async move {
            while metrics.text().unwrap().contains("cluster_members{") != wanted {
                tokio::task::yield_now().await;
            }
        }
    };
    let limit = Duration::from_secs(20);
    tokio::time::timeout(limit, shows(true)).await.expect("a cluster is measured");
    world.api.remove(CLUSTER);
    tokio::time::timeout(limit, shows(false)).await.expect("its series go with it");
    stop.cancel();
    tokio::time::timeout(limit, async { while controllers.join_next().await.is_some() {} })
        .await
        .expect("controllers end when told to");
}

#[tokio::test]
async fn a_finished_operation_costs_no_read() {
    let world = World::with_cluster(true).await;
    world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    world.api.forbid(&[
        "etcdclusters",
        "statefulsets",
        "pods",
        "configmaps",
        "secrets",
        "persistentvolumeclaims",
    ]);
    let look = async |phase: &str, holds: &str| {
        let condition = |type_: &str| {
            let (status, at) = (if type_ == holds { "True" } else { "False" }, "2026-11-23T06:00:00Z");
            json!({"type": type_, "status": status, "reason": "Any", "message": "", "lastTransitionTime": at})
        };
        let finished = serde_json::from_value(json!({
            "apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdOperation",
            "metadata": {"namespace": "db", "name": "op", "uid": "op-uid"},
            "spec": {"clusterRef": {"name": "core"}, "type": "Defragment"},
            "status": {"phase": phase, "conditions": (["Ready", "Progressing", "Stalled"].map(condition))},
        }));
        pass::<Operations>(&world.ctx, &Newest::default(), Arc::new(finished.unwrap())).await
    };
    assert!(look("Running", "Progressing").await.is_err(), "one that is not finished looks at its cluster");
    for (phase, holds) in [("Succeeded", "Ready"), ("Failed", "Stalled")] {
        let again = look(phase, holds).await.unwrap();
        assert!(again >= Duration::from_secs(600), "nothing is to be done about it: {again:?}");
    }
}

#[tokio::test]
async fn a_claim_that_lost_its_label_is_seen_by_every_look() {
    let world = World::with_cluster(true).await;
    let (caches, newest) = (&world.ctx.caches, Newest::default());
    world.seen(&caches.clusters, CLUSTER).await;
    let of_cache = || Caches::get(&caches.clusters, "db", "core").unwrap();
    // The first pass records that the cluster is new; from then on claims come from the cache.
    while world.api.get(IDENTITY).is_none() {
        pass::<Clusters>(&world.ctx, &newest, of_cache()).await.unwrap();
    }
    world.seen(&caches.config_maps, IDENTITY).await;
    world.api.put("/api/v1/namespaces/db/persistentvolumeclaims/data-core-2", json!({"metadata": {}}));
    let look = cluster::children::Children::gather(&world.ctx, of_cache(), cluster::children::From::Caches);
    let claims = look.await.unwrap().unwrap().claims;
    assert_eq!(claims.iter().map(|claim| claim.name_any()).collect::<Vec<_>>(), ["data-core-2"]);
}

#[tokio::test]
async fn a_watch_tells_the_owner_about_its_children() {
    let world = World::new(true).await;
    let mut watches = JoinSet::new();
    let (caches, queues) = caches::start(
        &world.shared.reader,
        &world.shared.metrics,
        None,
        &mut watches,
        &CancellationToken::new(),
    );
    caches.ready().await;
    world.api.put(
        "/api/v1/namespaces/db/pods/core-0",
        json!({
            "metadata": {"labels": {"kvnode.io/cluster": "core", "kvnode.io/backup": "first"}},
        }),
    );
    for (queue, owner) in [(&queues.clusters, "core"), (&queues.backups, "first")] {
        let asked = tokio::time::timeout(Duration::from_secs(10), queue.next()).await;
        assert_eq!(asked.unwrap().0, ("db".to_owned(), owner.to_owned()));
    }
}

const SCHEDULE: &str = "/apis/kvnode.io/v1alpha1/namespaces/db/etcdbackupschedules/often";
const OPERATION: &str = "/apis/kvnode.io/v1alpha1/namespaces/db/etcdoperations/once";

/// Puts an object with a spec there and waits until the caches have it.
async fn put<K: Object>(world: &World, store: &Store<K>, path: &str, spec: Value) -> Arc<K> {
    let (kind, version) = (K::kind(&()), K::api_version(&()));
    world.api.put(path, json!({"apiVersion": version, "kind": kind, "metadata": {}, "spec": spec}));
    world.seen(store, path).await;
    Caches::get(store, "db", path.rsplit('/').next().unwrap()).unwrap()
}

async fn world_with_schedule(leads: bool) -> (World, Arc<EtcdBackupSchedule>) {
    let world = World::with_cluster(leads).await;
    world.seen(&world.ctx.caches.clusters, CLUSTER).await;
    let spec = json!({
        "clusterRef": {"name": "core"}, "store": {"local": {"claimName": "backups"}}, "schedule": "* * * * *",
    });
    let schedule = put(&world, &world.ctx.caches.schedules, SCHEDULE, spec).await;
    (world, schedule)
}

/// Makes a backup, an operation and a user of the cluster.
async fn put_work(world: &World) -> (Arc<EtcdBackup>, Arc<EtcdOperation>, Arc<crds::EtcdUser>) {
    let caches = &world.ctx.caches;
    let of_core = json!({"name": "core"});
    let backup = json!({"clusterRef": of_core, "store": {"local": {"claimName": "backups"}}});
    let backup = put(world, &caches.backups, BACKUP, backup).await;
    let operation = json!({"clusterRef": of_core, "type": "Restart"});
    let operation = put(world, &caches.operations, OPERATION, operation).await;
    let user = put(world, &caches.users, users::USER, json!({"clusterRef": of_core})).await;
    (backup, operation, user)
}

#[tokio::test]
async fn without_the_lease_a_pass_over_any_kind_writes_nothing() {
    let (world, schedule) = world_with_schedule(false).await;
    let ctx = &world.ctx;
    let (backup, operation, user) = put_work(&world).await;
    for refused in [
        world.pass().await,
        pass::<Backups>(ctx, &Newest::default(), backup).await,
        pass::<Schedules>(ctx, &Newest::default(), schedule).await,
        pass::<Operations>(ctx, &Newest::default(), operation).await,
        pass::<Users>(ctx, &Newest::default(), user).await,
    ] {
        assert_eq!(refused.unwrap_err().reason(), "NotLeading");
    }
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
}

#[tokio::test]
async fn a_schedule_does_not_say_that_it_made_a_backup_that_was_refused() {
    let (world, schedule) = world_with_schedule(true).await;
    world.api.forbid(&["etcdbackups"]);
    let newest = Newest::default();
    let refused = pass::<Schedules>(&world.ctx, &newest, Arc::clone(&schedule)).await;
    assert_eq!(refused.unwrap_err().reason(), "KubernetesApi");
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
    world.api.forbid(&[]);
    pass::<Schedules>(&world.ctx, &newest, schedule).await.unwrap();
    let writes = world.api.take_writes();
    assert!(writes[0].starts_with("POST etcdbackups/often-"), "{writes:?}");
    assert_eq!(writes[1], "PATCH etcdbackupschedules/often/status");
    assert!(!world.api.get(SCHEDULE).unwrap()["status"]["lastScheduleTime"].is_null());
}

/// Knows that an operation runs, then makes it succeed or fails itself, as its spec says.
struct Scripted;

impl Controller for Scripted {
    type Object = EtcdOperation;
    type Seen = ();
    type Plan = ();
    const KIND: &'static str = "Scripted";

    async fn observe(_: &Context, _: Arc<EtcdOperation>) -> Result<Option<()>, PassError> {
        Ok(Some(()))
    }

    fn plan((): &()) {}

    fn known((): &mut ()) -> Option<News<EtcdOperationStatus>> {
        Some(phase(OperationPhase::Running))
    }

    fn measure(_: &Context, _: &EtcdOperation, (): &()) {}

    async fn carry_out(
        _: &Context,
        operation: &EtcdOperation,
        (): &(),
        (): (),
    ) -> Result<Done<EtcdOperationStatus>, PassError> {
        let told = phase(OperationPhase::Running).status;
        assert_eq!(operation.status, Some(told), "it is carried out on what was told");
        if operation.spec.type_ == OperationKind::Defragment {
            return Err(PassError::Deadline(Duration::ZERO));
        }
        Ok(Done { again: Duration::ZERO, news: Some(phase(OperationPhase::Succeeded)) })
    }
}

fn phase(phase: OperationPhase) -> News<EtcdOperationStatus> {
    let status = EtcdOperationStatus { phase: Some(phase), ..EtcdOperationStatus::default() };
    News { status, events: Vec::new() }
}

#[tokio::test]
async fn what_is_known_is_told_before_anything_is_done_and_what_was_done_afterwards() {
    let world = World::new(true).await;
    for (kind, ends_as) in [("Restart", "Succeeded"), ("Defragment", "Running")] {
        let spec = json!({"clusterRef": {"name": "core"}, "type": kind});
        let operation = put(&world, &world.ctx.caches.operations, OPERATION, spec).await;
        let done = pass::<Scripted>(&world.ctx, &Newest::default(), operation).await;
        assert_eq!(done.is_ok(), ends_as == "Succeeded");
        assert_eq!(world.api.get(OPERATION).unwrap()["status"]["phase"], ends_as);
    }
}
