//! What members decide against the operator. Those that speak a version of the contract which this operator does not know are
//! told of and left alone. One that is let create a cluster which exists does not.

use crds::conditions::{ConditionType, find};
use kvnode_contract::{Ticket, TicketKind, bootstrap_member_id};
use operator_plan::identity::IdentityRecord;
use operator_plan::ids::Ordinal;
use operator_plan::{Plan, Waiting};

use crate::world::{UID, World, plan, spec};

const KNOWN: &str = "kvnode:known";
const UNKNOWN: &str = "kvnode:unknown";

fn new_world() -> World {
    let mut world = World::new(spec(3));
    world.foreign_images.insert(UNKNOWN.to_owned());
    world.cluster.spec.image = Some(KNOWN.to_owned());
    world
}

/// Passes until nothing is left to do; the last plan.
fn run(world: &mut World) -> Plan {
    let mut last = plan(&world.observe());
    for _ in 0..80 {
        last = plan(&world.observe());
        world.carry_out(&last).unwrap();
        world.tick();
    }
    assert_eq!(last.action, None);
    last
}

fn images(world: &World) -> Vec<&str> {
    world.pods.values().map(|pod| pod.image.as_str()).collect()
}

#[test]
fn a_roll_stops_at_the_first_member_whose_contract_is_unknown_and_goes_back() {
    let mut world = new_world();
    assert_eq!(run(&mut world).waiting, None);
    world.cluster.spec.image = Some(UNKNOWN.to_owned());
    let stopped = run(&mut world);
    assert_eq!(stopped.waiting, Some(Waiting::UnknownContract { member: "core-2".to_owned(), version: 9 }));
    assert_eq!(images(&world), [KNOWN, KNOWN, UNKNOWN]);
    let conditions = &stopped.report.status.conditions;
    let told = |type_| find(conditions, type_).map(|c| (c.status.as_str(), c.reason.as_str())).unwrap();
    assert_eq!(told(ConditionType::Degraded), ("True", "UnknownContract"));
    assert_eq!(told(ConditionType::Available), ("True", "QuorumAvailable"), "it serves all the same");
    world.cluster.spec.image = Some(KNOWN.to_owned());
    assert_eq!(run(&mut world).waiting, None);
    assert_eq!(images(&world), [KNOWN; 3]);
}

#[test]
fn members_whose_contract_is_unknown_stay_until_they_have_another_image() {
    let mut world = new_world();
    run(&mut world);
    world.pods.values_mut().for_each(|pod| pod.image = UNKNOWN.to_owned());
    let before = world.members.clone();
    world.wipe_in_place(1);
    assert!(matches!(run(&mut world).waiting, Some(Waiting::UnknownContract { .. })));
    assert_eq!(world.members, before, "what the blank one reports may mean something else");
    world.cluster.spec.image = Some("kvnode:other".to_owned());
    assert_eq!(run(&mut world).waiting, None);
    assert_eq!(images(&world), ["kvnode:other"; 3]);
    assert!(world.has_quorum() && world.members != before, "the blank one was replaced");
}

/// The record was set back to a copy of the time before the creation, and the operator does not reach the members that serve.
#[test]
fn a_blank_seed_asks_its_siblings_before_it_creates_the_cluster() {
    let mut world = new_world();
    run(&mut world);
    world.wipe_in_place(0);
    world.identity = Some((IdentityRecord::begun(UID), 1));
    let id = bootstrap_member_id(&[world.names().peer_url(0)], UID);
    let seed = world.pods.get_mut(&0).unwrap();
    seed.ticket = Some(Ticket::new(UID, seed.nonce.clone(), id, TicketKind::Create));
    (0..3).for_each(|_| world.tick());
    assert_eq!(world.volumes[&0].founded, None);

    let mut observed = world.observe();
    observed.answers.retain(|ordinal, _| *ordinal == Ordinal(0));
    let waiting = plan(&observed).waiting.unwrap().to_string();
    assert!(waiting.contains("another pod has data of it already"), "{waiting}");

    assert_eq!(run(&mut world).waiting, None);
    assert_eq!((world.creations, world.voters().len()), (1, 3));
}
