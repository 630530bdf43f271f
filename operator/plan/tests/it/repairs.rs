//! Several things are wrong at once, and no repair holds up another one or costs the quorum.

use jiff::SignedDuration;
use operator_plan::Action;
use operator_plan::ids::{MemberId, Ordinal};

use crate::updates::at_rest;
use crate::world::{World, plan, spec};

/// These lines happen, and the operator works until `done`. The world checks each of its steps.
fn until(world: &mut World, lines: &[&str], done: impl Fn(&World) -> bool) {
    lines.iter().for_each(|line| world.command(line));
    for _ in 0..200 {
        if done(world) {
            return;
        }
        world.pass();
        world.tick();
    }
    panic!("after {lines:?} it stays at {:?}", plan(&world.observe()).waiting);
}

fn ids(world: &World) -> Vec<MemberId> {
    world.voters().iter().map(|member| member.id).collect()
}

fn are_replaced(world: &World, former: &[MemberId]) -> bool {
    ids(world).len() == 3 && !ids(world).iter().any(|id| former.contains(id))
}

#[test]
fn members_whose_volumes_kubernetes_has_lost_are_replaced_one_at_a_time() {
    let mut world = at_rest();
    let former = ids(&world);
    until(&mut world, &["unbind 0", "unbind 1", "unbind 2"], |world| {
        assert!(ids(world).len() >= 2, "one is replaced before the next one goes");
        are_replaced(world, &former)
    });
}

#[test]
fn no_second_member_on_a_lost_volume_goes_before_the_first_is_back() {
    // Its successor is a learner that cannot run; or it has none yet, and another member does not answer.
    for (members, trouble) in [(3, "kill 2"), (2, "partition 1")] {
        let mut world = at_rest();
        until(&mut world, &["unbind 0", "unbind 1", "unbind 2"], |world| ids(world).len() == 2);
        until(&mut world, &[], |world| world.members.len() == members);
        ["refuse-pods exceeded quota", trouble, "wait 120"].iter().for_each(|line| world.command(line));
        for _ in 0..30 {
            world.pass();
            world.tick();
            assert_eq!(ids(&world).len(), 2, "{trouble}");
        }
    }
}

#[test]
fn a_cluster_does_not_shrink_to_a_member_on_a_lost_volume() {
    let mut world = at_rest();
    let former = ids(&world)[0];
    until(&mut world, &["unbind 0", "scale 1"], |world| world.members.len() == 1);
    assert_ne!(ids(&world), [former]);
}

#[test]
fn the_only_copy_on_a_lost_volume_is_saved_by_more_members() {
    let mut world = World::new(spec(1));
    until(&mut world, &[], |world| ids(world).len() == 1 && plan(&world.observe()).action.is_none());
    let former = ids(&world);
    until(&mut world, &["unbind 0", "scale 3"], |world| are_replaced(world, &former));
}

#[test]
fn a_corrupt_member_is_replaced_although_another_one_has_lost_its_data() {
    let mut world = at_rest();
    let former = ids(&world);
    until(&mut world, &["corrupt 0", "wipe 1"], |world| are_replaced(world, &former[..2]));
    assert_eq!(world.corrupt, []);
}

#[test]
fn a_learner_whose_pod_is_refused_holds_up_no_repair() {
    let mut world = at_rest();
    until(&mut world, &["scale 5"], |world| world.members.len() == 4);
    let lines = ["refuse-pods exceeded quota", "kill 3", "tick 3", "wait 120", "corrupt 1"];
    until(&mut world, &lines, |world| world.corrupt.is_empty());
}

#[test]
fn a_claim_whose_pod_never_had_a_node_is_not_set_aside() {
    let mut world = at_rest();
    until(&mut world, &["scale 5"], |world| world.pods.len() == 5);
    ["strand 3", "strand 4", "tick 5", "wait 700"].into_iter().for_each(|line| world.command(line));
    // The claims were made so many seconds before no node took their pods.
    let sets_aside = |seconds| {
        let mut observed = world.observe();
        let down = observed.pods.iter().find(|pod| pod.ordinal == Ordinal(3)).and_then(|pod| pod.down_since);
        let made = down.expect("a pod without a node") - SignedDuration::from_secs(seconds);
        observed.volumes.iter_mut().for_each(|volume| volume.created_at = Some(made));
        matches!(plan(&observed).action, Some(Action::QuarantineVolume { .. }))
    };
    assert_eq!([sets_aside(1), sets_aside(3600)], [false, true]);
}
