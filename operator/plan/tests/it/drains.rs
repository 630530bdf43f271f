//! Leadership leaves a node that is about to be drained, and comes to rest wherever the nodes are.

use crds::operation::OperationPhase;
use operator_plan::Action;

use crate::operations::{advance, operation, phase};
use crate::updates::at_rest;
use crate::world::World;

/// The members that get leadership, one after the other, once these lines have happened.
fn heirs(world: &mut World, lines: &[&str]) -> Vec<String> {
    lines.iter().for_each(|line| world.command(line));
    let mut heirs = Vec::new();
    for _ in 0..60 {
        if let Some(Action::MoveLeader { to, .. }) = world.pass().action {
            heirs.push(to.name);
        }
        world.tick();
    }
    heirs
}

/// At first core-0 leads.
#[test]
fn leadership_moves_to_a_better_node_and_to_no_other() {
    let rested = at_rest();
    let cases: [(&[&str], &[&str]); 10] = [
        (&["cordon 1"], &[]),
        (&["cordon 0"], &["core-1"]),
        (&["taint 0"], &["core-1"]),
        (&["cordon 0", "taint 1"], &["core-2"]),
        (&["cordon 0", "cordon 1", "cordon 2"], &[]),
        (&["taint 0", "taint 1", "taint 2"], &[]),
        (&["cordon 0", "taint 1", "taint 2"], &["core-1"]),
        (&["cordon 0", "unready 1"], &["core-2"]),
        (&["cordon 0", "close-windows"], &["core-1"]),
        (&["cordon 0", "pause"], &[]),
    ];
    for (lines, expected) in cases {
        assert_eq!(heirs(&mut rested.clone(), lines), expected, "{lines:?}");
    }
}

#[test]
fn a_leader_that_is_restarted_hands_over_to_the_best_node_that_there_is() {
    let rested = at_rest();
    assert_eq!(heirs(&mut rested.clone(), &["cordon 1", "restart a"]), ["core-2"]);
    assert_eq!(heirs(&mut rested.clone(), &["cordon 1", "cordon 2", "restart a"]), ["core-1", "core-0"]);
}

#[test]
fn an_operation_does_not_contend_with_the_cluster_for_leadership() {
    for (type_, member, end) in [
        ("MoveLeader", None, OperationPhase::Failed),
        ("MoveLeader", Some("core-1"), OperationPhase::Failed),
        ("ReplaceMember", Some("core-0"), OperationPhase::Succeeded),
    ] {
        let mut world = at_rest();
        ["cordon 1", "cordon 2"].iter().for_each(|line| world.command(line));
        let mut work = operation(type_, &world);
        work.spec.member = member.map(str::to_owned);
        for _ in 0..60 {
            // After a step an operation is looked at again at once.
            if advance(&mut work, &mut world) {
                advance(&mut work, &mut world);
            }
            world.pass();
            world.tick();
        }
        assert_eq!(phase(&work), Some(end), "{type_} {member:?}");
    }
}
