//! Members move to volumes of another storage class, one at a time, and the move can be taken back at any step.

use std::collections::BTreeSet;

use crds::conditions::{ConditionStatus, ConditionType, find, is};
use crds::progress::OperationType;
use operator_plan::{Action, Plan};

use crate::updates::at_rest;
use crate::world::{Cut, World, plan, spec};

fn classes(world: &World) -> Vec<&str> {
    world.volumes.values().map(|volume| volume.class.as_str()).collect()
}

fn told(world: &World, type_: ConditionType) -> (String, String) {
    let status = plan(&world.observe()).report.status;
    let condition = find(&status.conditions, type_).unwrap();
    (condition.reason.clone(), condition.message.clone())
}

fn is_at_rest(plan: &Plan) -> bool {
    is(&plan.report.status.conditions, ConditionType::Ready, ConditionStatus::True)
}

#[test]
fn members_move_one_at_a_time_whenever_the_operator_dies() {
    let rested = at_rest();
    for writes in (0..).step_by(3) {
        let mut world = rested.clone();
        world.command("class fast");
        world.cut = Some((writes, Cut::Dies));
        for _ in 0..100 {
            world.run(1);
            assert!(world.has_quorum() && world.voters().len() >= 2, "after {writes} writes");
        }
        assert_eq!((classes(&world), world.voters().len()), (vec!["fast"; 3], 3), "after {writes} writes");
        assert_eq!(world.quarantined.iter().collect::<BTreeSet<_>>().len(), 3, "no volume is deleted");
        if world.cut.is_some() {
            return;
        }
    }
}

#[test]
fn the_status_tells_of_one_move_and_of_no_damage() {
    let mut world = at_rest();
    world.command("class fast");
    let mut percents = Vec::new();
    while classes(&world) != ["fast"; 3] || world.voters().len() < 3 {
        let plan = world.pass();
        let status = &plan.report.status;
        assert!(!is_at_rest(&plan), "{:?}", status.conditions);
        assert!(!is(&status.conditions, ConditionType::Degraded, ConditionStatus::True), "{status:?}");
        assert!(!is(&status.conditions, ConditionType::Available, ConditionStatus::False), "{status:?}");
        let operation = status.operation.as_ref().expect("work under way");
        assert_eq!(operation.type_, OperationType::MoveVolumes);
        percents.push(operation.progress.percent);
        world.tick();
    }
    assert!(percents.is_sorted(), "{percents:?}");
}

#[test]
fn a_class_that_makes_no_volume_costs_one_member_until_it_is_taken_back() {
    for back in ["class standard", "default-class"] {
        let mut world = at_rest();
        world.command("class broken");
        world.run(60);
        assert_eq!((classes(&world), world.voters().len()), (vec!["standard", "standard", "broken"], 2));
        world.command(back);
        world.run(40);
        assert_eq!((classes(&world), world.voters().len()), (vec!["standard"; 3], 3), "{back}");
    }
}

#[test]
fn a_class_that_does_not_exist_changes_nothing() {
    let mut world = at_rest();
    let set = world.set.clone();
    ["class fast", "no-storage-class fast"].iter().for_each(|line| world.command(line));
    world.run(20);
    assert_eq!((&world.set, world.voters().len()), (&set, 3));
    assert_eq!(told(&world, ConditionType::Degraded).0, "StorageClassMissing");
}

#[test]
fn what_keeps_members_on_their_volumes_is_told() {
    let mut single = World::new(spec(1));
    single.run(30);
    for (mut world, line, why) in [
        (at_rest(), "close-windows", "maintenance window"),
        (at_rest(), "fence 2", "spec.fencedMembers"),
        (single, "tick", "scale to three"),
    ] {
        [line, "class fast"].iter().for_each(|line| world.command(line));
        world.run(30);
        assert!(world.removed.is_empty(), "{line}");
        let (reason, message) = told(&world, ConditionType::Progressing);
        assert!(reason == "VolumesStay" && message.contains(why), "{reason}: {message}");
    }
}

/// A webhook gives the StatefulSet and its claims another class than the operator asks for.
#[test]
fn nothing_is_replaced_whose_successor_would_be_no_better() {
    let mut world = at_rest();
    world.command("class fast");
    world.run(2);
    let action = |claims_later_seconds: i64| {
        let mut observed = world.observe();
        let set = observed.stateful_set.as_mut().expect("the next set");
        (set.template_class, set.created_at) = (Some("standard".to_owned()), Some(world.now));
        let made = world.now + jiff::SignedDuration::from_secs(claims_later_seconds);
        observed.volumes.iter_mut().for_each(|volume| volume.created_at = Some(made));
        plan(&observed).action
    };
    assert!(matches!(action(-1), Some(Action::RemoveMember { .. })), "{:?}", action(-1));
    assert_eq!(action(0), None);
}

#[test]
fn a_cluster_that_cannot_begin_on_its_first_class_says_what_to_do() {
    let mut world = World::new(spec(3));
    world.command("class broken");
    world.run(10);
    world.command("class fast");
    assert!(told(&world, ConditionType::Degraded).1.contains("create it anew"));
}

/// The operator asks no pod between the two StatefulSets.
#[test]
fn pods_without_a_stateful_set_are_no_lost_quorum_and_start_no_former_member() {
    let mut world = World::new(spec(5));
    world.run(80);
    world.command("scale 3");
    world.run(40);
    ["orphan-pods", "blind"].iter().for_each(|line| world.command(line));
    let plan = plan(&world.observe());
    assert!(is(&plan.report.status.conditions, ConditionType::Available, ConditionStatus::Unknown));
    assert_eq!(plan.objects.unwrap().stateful_set.unwrap().spec.unwrap().replicas, Some(3));
}
