//! An image is tried on a learner, and until that went well no member with a vote is touched.

use crds::cluster::Canary;
use crds::conditions::{ConditionType, find};
use jiff::SignedDuration;
use operator_plan::compares_keys;
use operator_plan::operation::OperationAction;

use crate::operations::{next, operation};
use crate::updates::at_rest;
use crate::world::World;

/// A cluster of three members and a learner that tries kvnode:2 for ten minutes.
fn tries() -> World {
    let mut world = at_rest();
    world.cluster.spec.canary = Some(Canary { soak_seconds: 600 });
    world.command("image kvnode:2");
    world.run(20);
    assert_eq!(images(&world), ["kvnode:test", "kvnode:test", "kvnode:test", "kvnode:2"]);
    world
}

fn images(world: &World) -> Vec<&str> {
    world.pods.values().map(|pod| pod.image.as_str()).collect()
}

fn reason(world: &World, type_: ConditionType) -> &str {
    let status = world.cluster.status.as_ref().unwrap();
    &find(&status.conditions, type_).expect("a condition").reason
}

#[test]
fn keys_are_compared_once_the_learner_has_run_for_as_long_as_asked() {
    let world = tries();
    assert_eq!(reason(&world, ConditionType::UpdateAvailable), "ImageTried");
    assert_eq!(reason(&world, ConditionType::Ready), "Healthy", "no alert is to tell of it");
    for (seconds, expected) in [(599, false), (600, true)] {
        let mut observed = world.observe();
        let learner = observed.pods.iter_mut().find(|pod| pod.ordinal.0 == 3).unwrap();
        learner.runs_since = observed.now.checked_sub(SignedDuration::from_secs(seconds)).ok();
        assert_eq!(compares_keys(&observed), expected, "after {seconds} s");
    }
}

#[test]
fn whatever_the_size_becomes_no_member_votes_with_an_image_that_is_only_tried() {
    for size in [1, 5] {
        let mut world = tries();
        world.command(&format!("scale {size}"));
        world.run(80);
        assert_eq!(world.voters().len(), size);
        assert_eq!(images(&world), [vec!["kvnode:test"; size], vec!["kvnode:2"]].concat());
    }
}

#[test]
fn a_member_that_is_lost_meanwhile_is_replaced_all_the_same() {
    let mut world = tries();
    world.wipe(1);
    world.run(60);
    assert_eq!((world.voters().len(), world.members.len()), (3, 4));
    assert_eq!(images(&world), ["kvnode:test", "kvnode:test", "kvnode:test", "kvnode:2"]);
}

#[test]
fn a_person_can_have_a_member_replaced_meanwhile() {
    let world = tries();
    let mut operation = operation("ReplaceMember", &world);
    operation.spec.member = Some("core-1".to_owned());
    let plan = next(&operation, &world);
    assert!(matches!(plan.action, Some(OperationAction::Change(_))), "{:?}", plan.status);
}

#[test]
fn a_trial_that_is_given_up_leaves_nothing_behind() {
    let mut world = tries();
    world.command("image kvnode:test");
    world.run(20);
    assert_eq!((world.voters().len(), world.members.len(), world.volumes.len()), (3, 3, 3));
    assert!(world.quarantined.is_empty());
}
