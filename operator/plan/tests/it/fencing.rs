//! What a fence means for operations, and what is told of it. `testdata/fencing.txt` has its steps.

use crds::Reason;
use crds::operation::OperationPhase;
use operator_plan::NoteKind;

use crate::operations::{advance, next, operation, phase};
use crate::updates::at_rest;
use crate::world::World;

/// Some passes after these lines, and the events of them.
fn after(world: &mut World, lines: &[&str]) -> Vec<(NoteKind, Reason)> {
    lines.iter().for_each(|line| world.command(line));
    let mut told = Vec::new();
    for _ in 0..20 {
        told.extend(world.pass().report.events.iter().map(|note| (note.kind, note.reason)));
        world.tick();
    }
    told
}

#[test]
fn a_refusal_and_a_fence_are_each_told_once_and_then_nothing_is_written() {
    let mut world = at_rest();
    let count = |told: &[(NoteKind, Reason)], note| told.iter().filter(|told| **told == note).count();
    let told = after(&mut world, &["partition 2", "fence 1"]);
    assert_eq!(count(&told, (NoteKind::Warning, Reason::FenceRefused)), 1, "{told:?}");
    let told = after(&mut world, &["heal"]);
    assert_eq!(count(&told, (NoteKind::Normal, Reason::Fenced)), 1, "{told:?}");
    let writes = world.writes;
    assert_eq!((after(&mut world, &["wait 86400"]), world.writes), (Vec::new(), writes));
}

#[test]
fn a_fenced_member_is_replaced_only_once_its_name_is_taken_out() {
    let mut world = at_rest();
    after(&mut world, &["fence 1"]);
    let mut replace = operation("ReplaceMember", &world);
    replace.spec.member = Some("core-1".to_owned());
    assert!(!advance(&mut replace, &mut world));
    assert_eq!(phase(&replace), Some(OperationPhase::Pending));
    after(&mut world, &["unfence 1"]);
    assert!(advance(&mut replace, &mut world));
}

#[test]
fn a_corrupt_member_that_is_named_is_replaced_before_it_is_fenced() {
    let mut world = at_rest();
    let told = after(&mut world, &["corrupt 1", "fence 1"]);
    assert!(told.contains(&(NoteKind::Warning, Reason::FenceRefused)), "{told:?}");
    assert!(world.corrupt.is_empty(), "the alarm has ended with its member");
    let told = [told, after(&mut world, &[])].concat();
    assert!(told.contains(&(NoteKind::Normal, Reason::Fenced)), "{told:?}");
}

#[test]
fn no_recovery_gives_up_a_member_that_is_named() {
    // In the second case the fence is refused.
    for (first, then) in [(&["fence 1"][..], "strand 2"), (&["strand 1", "strand 2"][..], "fence 1")] {
        let mut world = at_rest();
        after(&mut world, first);
        after(&mut world, &[then]);
        let status = next(&operation("RecoverQuorum", &world), &world).status;
        assert_eq!(status.evidence, None, "there is nothing to confirm");
        assert!(status.waiting.is_some_and(|waiting| waiting.message.contains("spec.fencedMembers")));
    }
}
