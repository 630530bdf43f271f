//! A quorum that is lost for good: the cluster goes on from one member, and only as a person confirmed it or the spec allows.

use std::collections::BTreeSet;

use crds::operation::OperationPhase;
use jiff::SignedDuration;
use kvnode_contract::LogEnd;
use operator_plan::identity::RecoveryOutcome;
use operator_plan::ids::MemberId;
use operator_plan::observed::MemberAnswer;
use operator_plan::operation::OperationAction;
use operator_plan::{Plan, Reading};

use crate::operations::{next, next_of, operation};
use crate::world::{Cut, UID, World, plan, spec};

/// A cluster at rest that then lost the nodes of these members, and has noticed.
fn without(size: i32, lost: &[u32]) -> World {
    let mut world = World::new(spec(size));
    world.run(80);
    lost.iter().for_each(|ordinal| world.strand(*ordinal));
    world.run(8);
    assert!(!world.has_quorum());
    world
}

fn outcome(world: &World) -> Option<RecoveryOutcome> {
    world.identity.as_ref().and_then(|(record, _)| record.recovery.as_ref()?.outcome)
}

fn ids(world: &World) -> BTreeSet<MemberId> {
    world.voters().iter().map(|member| member.id).collect()
}

#[test]
fn a_cluster_goes_on_from_one_member_whenever_the_operator_dies() {
    let lost = without(3, &[1, 2]);
    let before = ids(&lost);
    for writes in 0.. {
        let mut world = lost.clone();
        world.recover(None);
        assert!(world.quarantined.is_empty(), "the record comes first");
        world.cut = Some((writes, Cut::Dies));
        for _ in 0..150 {
            world.run(1);
            if outcome(&world).is_some() && world.voters().len() == 3 {
                break;
            }
        }
        assert_eq!(outcome(&world), Some(RecoveryOutcome::Alone), "after {writes} writes");
        assert_eq!((world.voters().len(), world.has_quorum()), (3, true), "after {writes} writes");
        assert_eq!(ids(&world).intersection(&before).count(), 1, "after {writes} writes");
        let kept: BTreeSet<&String> = world.quarantined.iter().collect();
        assert_eq!(kept.len(), 2, "no volume is deleted");
        // It was not interrupted any more.
        if world.cut.is_some() {
            return;
        }
    }
}

/// The learner that tries one would take the place of a member that is missing.
#[test]
fn no_image_is_tried_before_another_member_is_back() {
    let mut world = without(3, &[1, 2]);
    ["canary", "image kvnode:2"].iter().for_each(|line| world.command(line));
    world.recover(None);
    for _ in 0..150 {
        world.run(1);
        if outcome(&world).is_some() {
            break;
        }
        assert!(world.pods.keys().all(|ordinal| *ordinal < 3), "{:?}", world.pods.keys());
    }
    assert_eq!(outcome(&world), Some(RecoveryOutcome::Alone));
}

#[test]
fn nothing_is_touched_before_the_very_evidence_is_confirmed() {
    let mut world = without(5, &[2, 3, 4]);
    let mut operation = operation("RecoverQuorum", &world);
    let first = next(&operation, &world);
    assert_eq!((first.action, first.status.phase), (None, Some(OperationPhase::Pending)));
    let evidence = first.status.evidence.unwrap();
    let told = &first.status.conditions[0].message;
    assert!(told.ends_with(&format!("set spec.confirm to {}", evidence.token)), "{told}");
    assert_eq!(evidence.unreadable, ["core-2", "core-3", "core-4"]);
    assert_eq!(evidence.members.len(), 2);
    // Another choice is another token, and so is another state of a member.
    operation.spec.confirm = Some(evidence.token.clone());
    assert!(matches!(next(&operation, &world).action, Some(OperationAction::Change(_))));
    operation.spec.survivor = Some("core-1".to_owned());
    assert_eq!(next(&operation, &world).action, None);
    operation.spec.survivor = None;
    world.strand(1);
    world.run(8);
    let later = next(&operation, &world);
    assert_eq!(later.action, None);
    assert_ne!(later.status.evidence.unwrap().token, evidence.token);
    assert!(world.quarantined.is_empty());
}

#[test]
fn the_member_that_knows_most_is_proposed_and_what_others_have_is_told() {
    let mut world = without(5, &[2, 3, 4]);
    world.pods.get_mut(&1).unwrap().applied += 7;
    let mut operation = operation("RecoverQuorum", &world);
    let evidence = next(&operation, &world).status.evidence.unwrap();
    assert_eq!((evidence.survivor.as_str(), evidence.lost.len()), ("core-1", 0));
    operation.spec.survivor = Some("core-0".to_owned());
    let evidence = next(&operation, &world).status.evidence.unwrap();
    assert_eq!(evidence.survivor, "core-0");
    assert!(evidence.lost[0].starts_with("core-1 has log entries"), "{:?}", evidence.lost);
}

/// The leader acknowledged a write when a quorum had it, and was lost before it could tell them.
#[test]
fn a_write_that_its_member_does_not_know_to_be_committed_is_not_passed_over() {
    let mut world = without(5, &[2, 3, 4]);
    // One knows of more committed entries, the other has more.
    world.pods.get_mut(&0).unwrap().applied += 1;
    let last = world.pods[&0].applied + 3;
    world.volumes.get_mut(&1).unwrap().data.as_mut().unwrap().last = last;
    let mut operation = operation("RecoverQuorum", &world);
    let evidence = next(&operation, &world).status.evidence.unwrap();
    assert_eq!((evidence.survivor.as_str(), evidence.lost.len()), ("core-1", 0));
    assert_eq!(evidence.members[1].log_index, i64::try_from(last).ok());
    operation.spec.survivor = Some("core-0".to_owned());
    let evidence = next(&operation, &world).status.evidence.unwrap();
    assert!(evidence.lost[0].starts_with("core-1 has log entries"), "{:?}", evidence.lost);
}

#[test]
fn the_entries_and_revisions_that_would_be_lost_are_named() {
    let world = without(5, &[2, 3, 4]);
    let mut operation = operation("RecoverQuorum", &world);
    operation.spec.survivor = Some("core-0".to_owned());
    // Of core-0 and core-1: the term and the index of the last entry, the index that is applied, and the revision.
    let lost = |members: [(u64, u64, u64, i64); 2]| {
        let mut observed = world.observe();
        for (answer, (term, index, applied, revision)) in observed.answers.values_mut().zip(members) {
            let Reading::Fresh(MemberAnswer::Serving(member)) = answer else { panic!("{answer:?}") };
            (member.log, member.revision) = (Some(LogEnd { term, index }), revision);
            (member.raft_index, member.raft_applied_index) = (applied, applied);
        }
        next_of(&operation, &observed).status.evidence.unwrap().lost.concat()
    };
    for (members, told) in [
        ([(2, 100, 100, 50), (1, 120, 90, 40)], ""),
        (
            [(2, 100, 100, 50), (2, 107, 107, 55)],
            "core-1 has log entries 101 to 107, which core-0 lacks; that loses revisions 51 to 55",
        ),
        (
            [(2, 100, 98, 48), (2, 101, 100, 50)],
            "core-1 has log entry 101, which core-0 lacks; writes in log entry 101 have no revision there yet, and may have \
             been acknowledged",
        ),
        (
            [(2, 100, 98, 48), (2, 107, 107, 55)],
            "core-1 has log entries 101 to 107, which core-0 lacks; that loses at most revisions 49 to 55",
        ),
        (
            [(2, 110, 100, 50), (3, 105, 102, 51)],
            "core-1 has log entries 101 to 105, of which core-0 lacks some or all; that loses at most revision 51; writes in \
             log entries 103 to 105 have no revision there yet, and may have been acknowledged",
        ),
    ] {
        assert_eq!(lost(members), told, "{members:?}");
    }
}

#[test]
fn a_member_that_was_left_behind_joins_anew() {
    let mut world = without(5, &[2, 3, 4]);
    let before = ids(&world);
    world.recover(Some(1));
    world.run(250);
    assert_eq!((world.voters().len(), world.has_quorum()), (5, true));
    assert_eq!(ids(&world).intersection(&before).count(), 1, "what core-0 had beside core-1 is given up");
    assert_eq!(world.quarantined.len(), 4, "no volume is deleted");
}

#[test]
fn a_member_that_joined_while_the_chosen_one_lagged_does_not_end_it() {
    let mut world = without(5, &[2, 3, 4]);
    let newest = world.volumes[&0].data.as_ref().unwrap().member;
    let data = world.volumes.get_mut(&1).unwrap().data.as_mut().unwrap();
    data.voters.retain(|id| *id != newest);
    data.known.remove(&newest);
    world.recover(Some(1));
    world.run(250);
    assert_eq!((world.voters().len(), world.has_quorum()), (5, true));
}

/// A node is found for the pod of one of the others, and for the last one there is none.
#[test]
fn a_member_that_went_on_alone_starts_again_while_the_first_of_the_others_joins() {
    let mut world = without(3, &[0, 2]);
    world.recover(None);
    for _ in 0..60 {
        world.run(1);
        if world.members.iter().any(|member| member.is_learner) {
            break;
        }
    }
    world.strand(2);
    world.restart_process(1);
    world.run(20);
    assert!(world.has_quorum());
    assert_eq!((world.voters().len(), outcome(&world)), (2, Some(RecoveryOutcome::Alone)));
}

#[test]
fn an_old_copy_of_the_disk_does_not_go_on_in_place_of_what_was_confirmed() {
    let mut world = without(3, &[1, 2]);
    world.recover(None);
    // It is of the time when the cluster had one member.
    world.set_back(0);
    world.run(40);
    assert!(!world.has_quorum());
    assert!(world.quarantined.is_empty(), "all that is left is still there");
}

#[test]
fn another_member_can_be_chosen_if_the_first_is_lost_as_well() {
    let mut world = without(5, &[2, 3, 4]);
    world.recover(Some(0));
    world.strand(0);
    world.run(8);
    world.recover(Some(1));
    world.run(250);
    assert_eq!((world.voters().len(), world.has_quorum()), (5, true));
}

#[test]
fn one_volume_that_a_deleted_cluster_left_is_enough_to_go_on_from() {
    let mut world = World::new(spec(3));
    world.run(80);
    world.make_again(UID);
    world.identity = None;
    [1, 2].iter().for_each(|ordinal| world.strand(*ordinal));
    world.run(20);
    world.recover(None);
    world.run(200);
    assert_eq!((world.voters().len(), world.has_quorum()), (3, true));
}

/// The operator may die after it put the decision on record, and before it told.
#[test]
fn a_recovery_that_is_on_record_is_not_given_up() {
    let mut world = without(3, &[1, 2]);
    let mut operation = operation("RecoverQuorum", &world);
    operation.spec.confirm = next(&operation, &world).status.evidence.map(|evidence| evidence.token);
    let Some(OperationAction::Change(action)) = next(&operation, &world).action else {
        panic!("it was confirmed")
    };
    world.act(&action).unwrap();
    world.now += SignedDuration::from_secs(operation.spec.timeout_seconds + 1);
    assert_eq!(next(&operation, &world).status.phase, Some(OperationPhase::Running));
}

#[test]
fn members_that_come_back_in_time_end_the_recovery() {
    let mut world = World::new(spec(3));
    world.run(80);
    let before = ids(&world);
    world.partitioned.extend([1, 2]);
    world.run(8);
    world.recover(None);
    world.partitioned.clear();
    world.tick();
    world.run(40);
    assert_eq!(outcome(&world), Some(RecoveryOutcome::QuorumReturned));
    assert_eq!((ids(&world), world.quarantined.len()), (before, 0), "nothing was given up");
}

/// The pods of the others cannot be made, so that the member has no siblings to ask when it starts again.
#[test]
fn a_member_that_went_on_alone_starts_again_without_the_others() {
    let mut world = without(3, &[0, 2]);
    world.command("refuse-pods the quota is used up");
    world.recover(None);
    world.run(40);
    assert!(world.has_quorum());
    world.restart_process(1);
    world.run(20);
    assert!(world.has_quorum(), "it serves, although two siblings are silent");
    world.command("admit-pods");
    world.run(100);
    assert_eq!(world.voters().len(), 3);
}

/// A cluster with `spec.recoverAfterSeconds: 60` to which these lines have happened.
fn with_policy(size: i32, lines: &[&str]) -> World {
    let mut world = World::new(spec(size));
    world.cluster.spec.recover_after_seconds = Some(60);
    world.run(80);
    lines.iter().for_each(|line| world.command(line));
    world.run(10);
    assert!(!world.has_quorum());
    world
}

/// The plan when no pod has been ready for so many seconds.
fn after(world: &World, seconds: i64) -> Plan {
    let mut observed = world.observe();
    let since = world.now - SignedDuration::from_secs(seconds);
    observed.pods.iter_mut().for_each(|pod| pod.unready_since = Some(since));
    plan(&observed)
}

#[test]
fn with_a_policy_the_furthest_member_goes_on_once_the_others_say_that_their_data_is_gone() {
    let mut world = with_policy(5, &["wipe 0", "wipe-in-place 2", "lose-claim 4"]);
    world.pods.get_mut(&3).unwrap().applied += 7;
    let furthest = world.volumes[&3].data.as_ref().unwrap().member;
    let early = after(&world, 59);
    assert_eq!(early.action, None);
    assert!(early.waiting.unwrap().to_string().contains("core-3 goes on alone at"));
    let before = ids(&world);
    world.act(&after(&world, 60).action.expect("the record")).unwrap();
    world.run(250);
    assert_eq!((world.voters().len(), outcome(&world)), (5, Some(RecoveryOutcome::Alone)));
    assert_eq!(ids(&world).intersection(&before).collect::<Vec<_>>(), [&furthest]);
}

#[test]
fn no_policy_gives_up_a_member_that_may_still_have_its_data() {
    for lines in [
        &["strand 1", "strand 2"][..],
        &["wipe 1", "partition 2"],
        &["wipe 1", "isolate 2"],
        &["wipe 1", "copy-onto 2"],
        &["wipe 1", "wipe 2", "fence 2"],
        &["wipe 1", "wipe 2", "pause"],
        &["wipe 0", "wipe 1", "wipe 2"],
    ] {
        assert_eq!(after(&with_policy(3, lines), 3600).action, None, "{lines:?}");
    }
    let mut world = with_policy(3, &["wipe 1", "wipe 2"]);
    assert!(after(&world, 3600).action.is_some());
    // Its node was down for the hour, and has only just come back without its disk.
    let mut observed = world.observe();
    observed.pods[0].unready_since = Some(world.now - SignedDuration::from_secs(3600));
    observed.pods[2].runs_since = Some(world.now);
    assert_eq!(plan(&observed).action, None);
    world.cluster.spec.recover_after_seconds = None;
    assert_eq!(after(&world, 3600).action, None);
}
