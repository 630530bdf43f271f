//! What becomes of the volumes when something is deleted.

use crds::cluster::DeletionPolicy;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kvnode_contract::MemberExit;
use operator_plan::Reading;
use operator_plan::identity::IdentityRecord;
use operator_plan::observed::VolumeView;

use crate::world::{UID, World, plan, spec};

fn formed(policy: DeletionPolicy) -> World {
    let mut world = World::new(spec(3));
    world.cluster.spec.deletion_policy = policy;
    world.run(60);
    assert_eq!(world.members.len(), 3);
    world
}

/// The claims that are left once the cluster was deleted.
fn left_behind(mut world: World) -> usize {
    world.delete_cluster();
    (0..5).for_each(|_| world.tick());
    world.volumes.len()
}

#[test]
fn a_deleted_stateful_set_costs_no_data_whatever_the_policy() {
    for policy in [DeletionPolicy::Retain, DeletionPolicy::Delete] {
        let mut world = formed(policy);
        let claims = |world: &World| world.volumes.values().map(|v| v.uid.clone()).collect::<Vec<_>>();
        let before = claims(&world);
        world.delete_set();
        (0..3).for_each(|ordinal| world.kill(ordinal));
        world.run(30);
        assert_eq!(claims(&world), before, "{policy:?}");
        assert!(world.has_quorum(), "{policy:?}");
    }
}

#[test]
fn claims_go_with_the_cluster_if_the_policy_says_so() {
    assert_eq!(left_behind(formed(DeletionPolicy::Delete)), 0);
    assert_eq!(left_behind(formed(DeletionPolicy::Retain)), 3);
}

#[test]
fn claims_of_removed_members_go_with_the_cluster() {
    let mut world = formed(DeletionPolicy::Delete);
    world.scale(1);
    world.run(40);
    assert_eq!((world.members.len(), world.volumes.len()), (1, 3));
    assert_eq!(left_behind(world), 0);
}

#[test]
fn once_the_generation_is_observed_the_claims_are_as_the_policy_says() {
    for (from, to, left) in [
        (DeletionPolicy::Retain, DeletionPolicy::Delete, 0),
        (DeletionPolicy::Delete, DeletionPolicy::Retain, 3),
    ] {
        let mut world = formed(from);
        world.deletion_policy(to);
        let generation = world.cluster.metadata.generation;
        let told = |world: &World| world.cluster.status.as_ref().unwrap().observed_generation;
        let mut passes = 0;
        while told(&world) != generation {
            // The report goes out first: it must not promise what is about to be done only.
            let said = plan(&world.observe()).report.status.observed_generation;
            if said == generation {
                assert_eq!(left_behind(world.clone()), left, "{to:?}");
            }
            world.pass();
            passes += 1;
            assert!(passes < 5, "{to:?}");
        }
        assert_eq!(left_behind(world), left, "{to:?}");
    }
}

#[test]
fn a_generation_that_an_invalid_spec_keeps_from_taking_effect_is_not_observed() {
    let mut world = formed(DeletionPolicy::Delete);
    let template = serde_json::json!({"spec": {"tolerations": "all"}});
    world.cluster.spec.job_template = Some(serde_json::from_value(template).unwrap());
    world.deletion_policy(DeletionPolicy::Retain);
    world.run(3);
    assert_ne!(world.cluster.status.unwrap().observed_generation, world.cluster.metadata.generation);
}

#[test]
fn claims_that_are_not_this_clusters_are_left_alone() {
    let mut world = formed(DeletionPolicy::Delete);
    world.volumes.values_mut().for_each(|volume| volume.owned = false);
    let changed = |world: &World| {
        let objects = plan(&world.observe()).objects;
        objects.map_or(0, |objects| objects.claim_owners.len())
    };
    assert_eq!(changed(&world), 3);
    let mut without_record = world.clone();
    without_record.identity = None;
    assert_eq!(changed(&without_record), 0);
    world.identity = Some((IdentityRecord::begun("another"), 1));
    assert_eq!(changed(&world), 0);
}

#[test]
fn claims_are_not_given_away_on_a_users_word() {
    let mut world = formed(DeletionPolicy::Delete);
    world.volumes.values_mut().for_each(|volume| volume.owned = false);
    world.make_again("11111111-2222-3333-4444-555555555555");
    world.identity = None;
    world.run(20);
    assert_eq!(world.identity, None, "no member has proved that the volumes are of that cluster");
    // As real members do where the volume is of another cluster.
    let mut seen = world.observe();
    seen.answers.clear();
    seen.members = Reading::Unreachable { error: "no voter answers".to_owned() };
    seen.pods.iter_mut().for_each(|pod| pod.exit = Some(MemberExit::ForeignVolume));
    let waiting = plan(&seen).waiting.unwrap();
    assert_eq!(waiting.reason().as_str(), "VolumesMissing", "{waiting}");
    assert_eq!(left_behind(world), 3, "the EtcdCluster with the wrong UID has to be deleted");
}

#[test]
fn a_lost_record_does_not_say_that_claims_stay() {
    let mut world = formed(DeletionPolicy::Delete);
    world.identity = None;
    world.deletion_policy(DeletionPolicy::Retain);
    let told = plan(&world.observe()).report.status.observed_generation;
    assert_ne!(told, world.cluster.metadata.generation);
}

#[test]
fn owners_are_read_from_the_claim() {
    let claim: PersistentVolumeClaim = serde_json::from_value(serde_json::json!({
        "metadata": {"name": "data-core-1", "ownerReferences": [
            {"apiVersion": "kvnode.io/v1alpha1", "kind": "EtcdCluster", "name": "core", "uid": UID},
        ]},
    }))
    .unwrap();
    let view = VolumeView::from_object(&claim, World::new(spec(3)).names()).unwrap();
    assert_eq!(view.owners, [UID]);
}
