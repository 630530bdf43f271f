//! The objects of a cluster, whole, so that a change of any field is seen in review.
//!
//! `UPDATE=1 cargo test -p operator-plan --test it rendered` rewrites `testdata/*.yaml`.

use std::path::Path;

use crds::EtcdBackup;
use k8s_openapi::api::apps::v1::StatefulSet;
use operator_plan::identity::IdentityRecord;
use operator_plan::observed::StatefulSetView;
use operator_plan::resources::{self, BackedUpCluster, JobContext, RestoreFrom, StatefulSetInput};
use operator_plan::validate::{ValidatedCluster, validate};
use serde::Serialize;

use crate::backups::succeeded;
use crate::world::{World, plan, settings, spec};

fn compare(name: &str, object: &impl Serialize) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name);
    let text = serde_saphyr::to_string(object).unwrap();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(expected == text, "{} differs; UPDATE=1 rewrites it. Now:\n{text}", path.display());
}

fn set_of(cluster: &ValidatedCluster, existing: Option<&StatefulSetView>) -> StatefulSet {
    let members =
        resources::member_template(cluster, existing.and_then(|set| set.remembered.as_deref()), None);
    let replicas = cluster.replicas;
    let input = StatefulSetInput { replicas, may_hold_data: 1, existing, members: &members };
    resources::stateful_set(cluster, &input)
}

#[test]
fn stateful_set_of_the_smallest_cluster() {
    let world = World::new(spec(3));
    let cluster = validate(&world.cluster, &settings()).unwrap();
    compare("statefulset.yaml", &set_of(&cluster, None));
}

#[test]
fn members_measure_as_much_as_the_spec_asks_for() {
    let mut world = World::new(spec(3));
    world.cluster.spec.options = serde_json::from_value(serde_json::json!({"metrics": "Extensive"})).unwrap();
    let cluster = validate(&world.cluster, &settings()).unwrap();
    let pod = set_of(&cluster, None).spec.unwrap().template.spec.unwrap();
    let flags = pod.containers[0].args.as_ref().unwrap();
    assert!(flags.contains(&"--metrics=extensive".to_owned()), "{flags:?}");
}

#[test]
fn backup_and_restore_jobs() {
    let backup: EtcdBackup = succeeded("nightly", "core");
    let world = World::new(spec(3));
    let cluster = validate(&world.cluster, &settings()).unwrap();
    let context = JobContext {
        names: world.names().clone(),
        settings: settings(),
        key: "db/core/nightly.db".into(),
        templates: Vec::new(),
    };
    let source = BackedUpCluster {
        uid: cluster.uid.clone(),
        id: Some("f6d4".into()),
        members: 3,
        operator_secret: "core-operator-tls".into(),
        storage: "8Gi".into(),
    };
    compare("backup-job.yaml", &resources::backup_job(&backup, &source, &context).unwrap());
    compare("delete-job.yaml", &resources::delete_job(&backup, &context).unwrap());
    let from = RestoreFrom {
        store: backup.spec.store,
        key: "db/core/nightly.db".into(),
        sha256: Some("ab".repeat(32)),
        size_bytes: Some(4096),
        service_account_name: None,
    };
    compare("restore-job.yaml", &resources::restore_job(&cluster, &settings(), &from).unwrap());
}

#[test]
fn a_restore_runs_where_members_may_and_as_who_made_the_backup() {
    let mut world = World::new(spec(3));
    world.cluster.spec = serde_json::from_value(serde_json::json!({
        "replicas": 3,
        "imagePullSecrets": [{"name": "registry"}],
        "scheduling": {"affinity": {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
                {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["db"]}]},
            ]}},
            "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "kubernetes.io/hostname", "labelSelector": {}},
            ]},
        }},
        "bootstrap": {"fromBackup": {"backupRef": {"name": "nightly"}}},
    }))
    .unwrap();
    let mut backup = succeeded("nightly", "core");
    backup.spec.service_account_name = Some("trusted".into());
    world.backups.push(backup);
    let mut pod = |own: Option<&str>| {
        let from = world.cluster.spec.bootstrap.as_mut().unwrap().from_backup.as_mut().unwrap();
        from.service_account_name = own.map(str::to_owned);
        let mut world = world.clone();
        let job = (0..10).find_map(|_| {
            let job = world.pass().objects.and_then(|objects| objects.restore_job);
            world.tick();
            job
        });
        job.expect("a restore Job").spec.unwrap().template.spec.unwrap()
    };
    let restore = pod(None);
    assert_eq!(restore.service_account_name.as_deref(), Some("trusted"));
    assert_eq!(restore.image_pull_secrets.unwrap()[0].name, "registry");
    let affinity = restore.affinity.unwrap();
    assert!(affinity.node_affinity.is_some(), "its volume may be bound to the first node that uses it");
    assert!(affinity.pod_anti_affinity.is_none(), "there are no members to be apart from");
    assert_eq!(pod(Some("reader")).service_account_name.as_deref(), Some("reader"), "the cluster's own wins");
}

#[test]
fn services_budget_and_network_policy() {
    let world = World::new(spec(3));
    let cluster = validate(&world.cluster, &settings()).unwrap();
    compare("network-policy.yaml", &resources::network_policy(&cluster, None));
    compare("peer-service.yaml", &resources::peer_service(&cluster, None));
    compare("client-service.yaml", &resources::client_service(&cluster));
    compare("metrics-service.yaml", &resources::metrics_service(&cluster));
    compare("pod-disruption-budget.yaml", &resources::pod_disruption_budget(&cluster, 3));
}

#[test]
fn what_cert_manager_is_asked_for() {
    let mut world = World::new(spec(3));
    world.cluster.spec = serde_json::from_value(serde_json::json!({
        "tls": {"issuerRef": {"name": "company", "kind": "ClusterIssuer"}},
        "clientService": {"alternativeNames": ["etcd.example.com", "192.0.2.7"]},
    }))
    .unwrap();
    let cluster = validate(&world.cluster, &settings()).unwrap();
    let requested = resources::requested_certificates(&cluster);
    assert_eq!(requested.len(), 1, "clients and peers have authorities of their own");
    compare("certificate.yaml", &requested[0]);
}

#[test]
fn client_service_that_is_reached_from_outside() {
    let mut world = World::new(spec(3));
    world.cluster.spec = serde_json::from_value(serde_json::json!({
        "replicas": 3,
        "ipFamilies": ["IPv6", "IPv4"],
        "ipFamilyPolicy": "RequireDualStack",
        "clientService": {
            "type": "LoadBalancer",
            "loadBalancerClass": "example.com/internal",
            "externalTrafficPolicy": "Local",
            "annotations": {
                "external-dns.alpha.kubernetes.io/hostname": "etcd.example.com",
                "kvnode.io/hibernated": "what is ours is not a user's",
            },
            "alternativeNames": ["etcd.example.com"],
        },
    }))
    .unwrap();
    let cluster = validate(&world.cluster, &settings()).unwrap();
    compare("client-service-outside.yaml", &resources::client_service(&cluster));
}

#[test]
fn the_same_observation_gives_the_same_objects() {
    let mut world = World::new(spec(3));
    world.run(40);
    let text = || format!("{:?}", plan(&world.observe()));
    assert_eq!(text(), text());
}

#[test]
fn the_seed_claim_is_the_one_the_stateful_set_would_make() {
    let world = World::new(spec(3));
    let cluster = validate(&world.cluster, &settings()).unwrap();
    let set = set_of(&cluster, None).spec.unwrap();
    let template = set.volume_claim_templates.unwrap().remove(0);
    let seed = resources::seed_claim(&cluster);
    assert_eq!(seed.spec, template.spec);
    assert_eq!(seed.metadata.labels, template.metadata.labels);
    assert_eq!(seed.metadata.name.unwrap(), format!("{}-core-0", template.metadata.name.unwrap()));
    assert!(seed.metadata.owner_references.is_none(), "no owner may take the volumes along");
    let retention = set.persistent_volume_claim_retention_policy.unwrap();
    assert_eq!(retention.when_deleted.as_deref(), Some("Retain"));
    assert_eq!(retention.when_scaled.as_deref(), Some("Retain"));
}

/// GitOps tools that track by that label delete what carries it, has no owner and is not in their repository.
#[test]
fn nothing_without_an_owner_carries_the_instance_label() {
    let world = World::new(spec(3));
    let cluster = validate(&world.cluster, &settings()).unwrap();
    let set = set_of(&cluster, None);
    let template = set.spec.as_ref().unwrap().volume_claim_templates.as_ref().unwrap()[0].metadata.clone();
    let record = IdentityRecord::begun(&cluster.uid);
    let without_owner = [
        template,
        resources::seed_claim(&cluster).metadata,
        resources::identity_config_map(&cluster.names, &record).metadata,
    ];
    for meta in without_owner {
        assert!(meta.owner_references.is_none());
        let labels = meta.labels.unwrap();
        assert!(!labels.contains_key("app.kubernetes.io/instance"), "{:?}", meta.name);
        assert_eq!(labels["kvnode.io/cluster"], "core", "we find it all the same");
    }
    // Kubernetes refuses every change of the claim template of a set that exists.
    let old = [("app.kubernetes.io/instance".to_owned(), "core".to_owned())];
    let view =
        StatefulSetView { template_labels: Some(old.clone().into()), ..StatefulSetView::from_object(&set) };
    let again = set_of(&cluster, Some(&view));
    let kept = again.spec.unwrap().volume_claim_templates.unwrap().remove(0).metadata.labels;
    assert_eq!(kept, Some(old.into()));
}

#[test]
fn the_version_of_the_members_is_a_label_of_their_set_and_of_no_pod() {
    let version = |image: &str| {
        let mut world = World::new(spec(1));
        world.cluster.spec.image = Some(image.to_owned());
        let set = set_of(&validate(&world.cluster, &settings()).unwrap(), None);
        let of_pods = set.spec.unwrap().template.metadata.unwrap().labels.unwrap();
        assert!(!of_pods.contains_key("app.kubernetes.io/version"));
        set.metadata.labels.unwrap().remove("app.kubernetes.io/version")
    };
    assert_eq!(version("registry.example:5000/kvnode:0.2.0@sha256:ab").as_deref(), Some("0.2.0"));
    for untold in ["registry.example:5000/kvnode", "kvnode@sha256:ab", "kvnode:_0", "kvnode:0.2.0-"] {
        assert_eq!(version(untold), None, "{untold}");
    }
}

#[test]
fn what_serves_the_members_has_their_version_and_selects_none() {
    let mut world = World::new(spec(3));
    world.cluster.spec.image = Some("kvnode:0.2.0".to_owned());
    let objects = plan(&world.observe()).objects.unwrap();
    let services = [objects.peer_service, objects.client_service, objects.metrics_service];
    let others =
        [serde_json::json!(objects.pod_disruption_budget), serde_json::json!(objects.network_policy)];
    for object in services.map(|service| serde_json::json!(service)).into_iter().chain(others) {
        assert_eq!(object["metadata"]["labels"]["app.kubernetes.io/version"], "0.2.0", "{object}");
        assert!(!object["spec"].to_string().contains("app.kubernetes.io/version"), "{object}");
    }
}

#[test]
fn the_template_hash_follows_what_pods_are_made_from_and_nothing_else() {
    let hash = |change: &dyn Fn(&mut World)| {
        let mut world = World::new(spec(3));
        change(&mut world);
        let cluster = validate(&world.cluster, &settings()).unwrap();
        let set = set_of(&cluster, None);
        let annotations = set.spec.unwrap().template.metadata.unwrap().annotations.unwrap();
        annotations["kvnode.io/template-hash"].clone()
    };
    let plain = hash(&|_| {});
    assert_eq!(plain, hash(&|w| w.scale(5)));
    assert_eq!(plain, hash(&|w| w.cluster.spec.storage.size = "16Gi".into()));
    assert_ne!(plain, hash(&|w| w.cluster.spec.image = Some("other".into())));
    assert_ne!(
        plain,
        hash(&|w| {
            let annotation = ("kvnode.io/restartedAt".to_owned(), "now".to_owned());
            w.cluster.metadata.annotations = Some([annotation].into_iter().collect());
        })
    );
}
