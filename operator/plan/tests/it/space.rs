//! Room on volumes, below the quota and in memory: made in the middle of anything else, and told in a status that rests.

use crds::conditions::{ConditionType, find};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use operator_plan::observed::MemberAnswer;
use operator_plan::resources::member_template;
use operator_plan::validate::validate;
use operator_plan::{Action, Reading};
use serde_json::json;

use crate::updates::at_rest;
use crate::world::{World, plan, settings, spec};

/// What may be under way when room runs out.
const CHANGES: [&str; 8] =
    ["scale 5", "scale 1", "image kvnode:2", "restart a", "kill 0", "wipe 1", "lose-claim 2", "grow 16Gi"];

/// A cluster at rest to which these lines happened some passes ago.
fn after(lines: &[&str]) -> World {
    let mut world = at_rest();
    lines.iter().for_each(|line| world.command(line));
    world.run(10);
    world
}

/// How the status tells that room runs out.
fn told(world: &World) -> Condition {
    let status = world.cluster.status.as_ref().expect("it was looked at");
    find(&status.conditions, ConditionType::SpaceLow).expect("it is always told").clone()
}

#[test]
fn volumes_and_the_quota_get_room_in_the_middle_of_any_change() {
    let shortages: [&[&str]; 3] = [&["fill-quota"], &["use-volumes 7"], &["fill 0", "fill 1", "fill 2"]];
    let mut rested = at_rest();
    rested.command("auto-grow 64Gi");
    for change in CHANGES {
        for passes in [0, 1, 3, 8] {
            for shortage in shortages {
                let mut world = rested.clone();
                world.command(change);
                world.run(passes);
                shortage.iter().for_each(|line| world.command(line));
                world.run(120);
                let told = plan(&world.observe()).report.status;
                let case = format!("{shortage:?} {passes} passes after {change}");
                assert_eq!(told.summary.as_deref(), Some("Healthy"), "{case}: {:?}", told.conditions);
                assert_eq!(
                    find(&told.conditions, ConditionType::SpaceLow).unwrap().status,
                    "False",
                    "{case}"
                );
            }
        }
    }
}

#[test]
fn what_the_spec_says_of_room_can_be_taken_back() {
    for storage in [
        json!({"size": "8Gi", "autoGrow": {"maximum": "8Gi"}}),
        json!({"size": "8Gi", "autoGrow": {"maximum": "9Ti", "step": "1Ti", "thresholdPercent": 50}}),
        json!({"size": "8Gi", "compactWhenFull": {"enabled": false}}),
        json!({"size": "8Gi", "compactWhenFull": {"keepRevisions": 1_000_000_000}}),
    ] {
        let mut world = at_rest();
        let start = (world.cluster.status.clone(), world.writes);
        let before = std::mem::take(&mut world.cluster.spec.storage);
        world.cluster.spec.storage = serde_json::from_value(storage.clone()).unwrap();
        world.run(5);
        world.cluster.spec.storage = before;
        world.run(5);
        assert_eq!((world.cluster.status, world.writes), start, "{storage}");
    }
}

#[test]
fn what_is_measured_changes_the_status_only_where_something_becomes_low_or_enough() {
    let mut world = at_rest();
    let writes = |percent| {
        world.use_memory(percent);
        let before = world.writes;
        world.pass();
        world.writes - before
    };
    assert_eq!([84, 86, 84, 90, 76, 74, 84].map(writes), [0, 1, 0, 0, 0, 1, 0]);
}

/// As with volumes that are folders of a node: they would grow up to the maximum, and have no more room for it.
#[test]
fn a_disk_that_is_shared_with_others_makes_no_volume_grow() {
    let mut world = at_rest();
    world.command("auto-grow 64Gi");
    world.command("use-volumes 7");
    let mut seen = world.observe();
    assert!(plan(&seen).action.as_ref().is_some_and(Action::is_growth));
    for answer in seen.answers.values_mut() {
        if let Reading::Fresh(MemberAnswer::Serving(member)) = answer {
            member.room.as_mut().expect("it tells").volume_bytes = 500 << 30;
        }
    }
    assert_eq!(plan(&seen).action, None);
}

#[test]
fn the_first_volume_gets_room_before_there_is_a_cluster() {
    let mut world = World::new(spec(1));
    world.command("fill 0");
    world.run(20);
    assert_eq!(world.creations, 0, "there is no room for a log");
    world.command("grow 16Gi");
    world.run(20);
    assert_eq!(world.creations, 1);
}

/// A storage class that lets no volume grow, or storage that has no more to give, is no reason to call the cluster broken once the
/// spec does not ask for it.
#[test]
fn volumes_that_cannot_grow_by_themselves_break_nothing() {
    let fixed = after(&["fixed-class", "auto-grow 64Gi", "use-volumes 7"]);
    assert_eq!(told(&fixed).reason, "DiskLow");
    let mut taken_back = after(&["auto-grow 2000Gi", "growth-fails", "grow 800Gi"]);
    taken_back.command("grow 8Gi");
    taken_back.run(1);
    for world in [fixed, taken_back] {
        let status = world.cluster.status.unwrap();
        assert_eq!(status.summary.as_deref(), Some("Healthy"), "{:?}", status.conditions);
    }
}

#[test]
fn a_full_quota_is_not_taken_for_room_while_no_member_answers() {
    let mut world = after(&["keep-history", "fill-quota"]);
    let full = told(&world);
    assert_eq!(full.reason, "QuotaFull");
    world.command("blind");
    world.run(3);
    assert_eq!(told(&world), full);
}

#[test]
fn that_one_thing_was_low_lowers_the_bar_for_no_other() {
    let mut world = after(&["use-memory 90"]);
    assert_eq!(told(&world).reason, "MemoryLow");
    world.command("use-memory 10");
    // A little more than three quarters.
    world.command("use-volumes 6");
    world.run(1);
    assert_eq!(told(&world).reason, "EnoughSpace");
}

#[test]
fn memory_is_low_above_the_request_however_much_the_node_has_left() {
    let mut world = at_rest();
    let reason = |mebibytes: u64| {
        let mut seen = world.observe();
        for answer in seen.answers.values_mut() {
            if let Reading::Fresh(MemberAnswer::Serving(member)) = answer {
                let room = member.room.as_mut().expect("it tells");
                (room.memory_bytes, room.memory_limit_bytes) = (mebibytes << 20, 64 << 30);
            }
        }
        world.cluster.status = Some(plan(&seen).report.status);
        told(&world).reason
    };
    let (low, enough) = ("MemoryLow", "EnoughSpace");
    assert_eq!([256, 257, 240, 220, 240].map(reason), [enough, low, low, enough, enough]);
}

#[test]
fn the_request_follows_a_quota_unless_the_spec_says_something_of_memory() {
    let quota = |mebibytes: u64| json!({"quotaBackendBytes": mebibytes << 20});
    let limit = json!({"limits": {"memory": "1Gi"}});
    let patch = json!({"spec": {"containers": [{"name": "kvnode", "resources": limit}]}});
    for (spec, request) in [
        (json!({}), Some("256Mi")),
        (json!({"options": quota(64)}), Some("256Mi")),
        (json!({"options": quota(256)}), Some("384Mi")),
        (json!({"options": quota(8192)}), Some("10304Mi")),
        (json!({"options": quota(1024), "resources": {"requests": {"cpu": "2"}}}), Some("1344Mi")),
        (json!({"options": quota(1024), "resources": {"requests": {"memory": "300Mi"}}}), Some("300Mi")),
        // A request above the limit would make the pod invalid.
        (json!({"options": quota(1024), "resources": limit}), None),
        (json!({"options": quota(1024), "podTemplate": patch}), Some("256Mi")),
    ] {
        let world = World::new(serde_json::from_value(spec.clone()).unwrap());
        let template = member_template(&validate(&world.cluster, &settings()).unwrap(), None, None).template;
        let member = serde_json::to_value(&template.spec.unwrap().containers[0]).unwrap();
        assert_eq!(member["resources"]["requests"]["memory"].as_str(), request, "{spec}");
    }
}
