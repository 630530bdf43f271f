//! A cluster that serves elsewhere is taken over, and given back, whenever the operator dies and whatever else fails. The world
//! checks each step: no quorum is lost, and a former member goes only if those that stay serve at once.

use crds::bootstrap::JoinUntil;
use crds::conditions::{ConditionStatus, ConditionType, find, is};
use crds::names::JOINED_FINALIZER;
use operator_plan::identity::Origin;
use operator_plan::ids::{ClusterId, MemberId};
use operator_plan::observed::Member;
use operator_plan::{Action, Observed, Plan, Waiting};

use crate::world::{Cut, World, plan};

fn run(world: &mut World, passes: u32) -> Plan {
    for _ in 0..passes {
        world.pass();
        world.tick();
        assert!(world.has_quorum(), "it serves all the while");
    }
    plan(&world.observe())
}

/// Our members have got as far as they may by themselves.
fn beside(members: u64, until: JoinUntil) -> World {
    let mut world = World::joining(3, members);
    world.go_on(until);
    let last = run(&mut world, 60);
    assert!(matches!(last.waiting, Some(Waiting::Beside { .. })), "{:?} {:?}", last.action, last.waiting);
    world
}

fn votes_of_ours(world: &World) -> usize {
    world.voters().len() - world.members_elsewhere().len()
}

/// An ordinary cluster, with the ID that it had.
fn assert_taken_over(world: &World) {
    assert_eq!((world.members_elsewhere().len(), votes_of_ours(world), world.members.len()), (0, 3, 3));
    let (record, _) = world.identity.as_ref().expect("a record");
    assert!(matches!(record.origin(), Some(Origin::Joined { alone_since: Some(_) })), "{record:?}");
    let last = plan(&world.observe());
    assert_eq!((last.action, last.waiting), (None, None));
    assert_eq!(last.report.status.cluster_id.as_deref(), Some(ClusterId(0xe7cd).to_string().as_str()));
    assert_eq!(last.report.status.summary.as_deref(), Some("Healthy"));
    assert_eq!(world.cluster.metadata.finalizers, None, "nothing holds it any more");
    assert!(world.observe().former.is_empty(), "the endpoints are not asked again");
    assert_eq!(world.creations, 0);
}

/// The cluster is as it was, and goes on when everything of ours is gone.
fn assert_given_back(world: &mut World, members: usize) {
    assert_eq!(world.cluster.metadata.finalizers, None, "nothing holds the object any more");
    assert_eq!((world.members_elsewhere().len(), world.members.len()), (members, members));
    world.delete_cluster();
    (0..5).for_each(|_| world.tick());
    assert!(world.has_quorum());
}

#[test]
fn members_go_as_far_as_they_are_to_and_no_further() {
    for (former, until, votes) in [
        (3, JoinUntil::Minority, 2),
        (1, JoinUntil::Minority, 0),
        (3, JoinUntil::Voters, 3),
        (1, JoinUntil::Voters, 3),
    ] {
        let mut world = beside(former, until);
        assert_eq!(votes_of_ours(&world), votes, "{former} {until:?}");
        assert_eq!(world.members_elsewhere().len() as u64, former);
        let status = world.pass().report.status;
        assert!(is(&status.conditions, ConditionType::Ready, ConditionStatus::True), "{status:?}");
        assert!(is(&status.conditions, ConditionType::Degraded, ConditionStatus::False), "{status:?}");
        let is_available = is(&status.conditions, ConditionType::Available, ConditionStatus::True);
        assert_eq!(is_available, votes > 0, "the client Service leads to our voters alone");
        assert_eq!((status.operation, status.summary.as_deref()), (None, Some("Joined")));
        world.go_on(JoinUntil::Alone);
        run(&mut world, 60);
        assert_taken_over(&world);
    }
}

/// Before they are asked for a vote, all members of ours may fail at once.
#[test]
fn a_minority_is_not_missed() {
    let mut world = beside(3, JoinUntil::Minority);
    (0..3).for_each(|ordinal| world.strand(ordinal));
    world.tick();
    assert!(world.has_quorum());
}

#[test]
fn a_cluster_is_taken_over_whenever_the_operator_dies() {
    for writes in 0.. {
        let mut world = World::joining(3, 3);
        world.go_on(JoinUntil::Alone);
        world.cut = Some((writes, Cut::Dies));
        run(&mut world, 120);
        assert_taken_over(&world);
        // It was not interrupted any more.
        if world.cut.is_some() {
            return;
        }
    }
}

#[test]
fn a_cluster_is_given_back_whenever_it_is_asked_for_and_whenever_the_operator_dies() {
    let mut longest = World::joining(3, 3);
    longest.go_on(JoinUntil::Alone);
    loop {
        let former = longest.members_elsewhere().len();
        if former == 0 {
            return;
        }
        for writes in 0.. {
            let mut world = longest.clone();
            world.command("delete");
            world.cut = Some((writes, Cut::Dies));
            run(&mut world, 30);
            assert_given_back(&mut world, former);
            if world.cut.is_some() {
                break;
            }
        }
        run(&mut longest, 1);
    }
}

/// At each moment something fails that leaves the cluster its quorum.
#[test]
fn a_cluster_is_taken_over_whatever_fails_meanwhile() {
    for fault in
        ["kill 0", "kill 1", "wipe 0", "wipe 2", "wipe-in-place 1", "fail-elsewhere 0", "fail-elsewhere 2"]
    {
        for passes in (5..45).step_by(2) {
            let mut world = World::joining(3, 3);
            world.go_on(JoinUntil::Alone);
            run(&mut world, passes);
            world.command(fault);
            run(&mut world, 20);
            world.command("mend-elsewhere");
            run(&mut world, 100);
            assert_taken_over(&world);
        }
    }
}

#[test]
fn former_members_that_fail_for_good_are_removed_as_well() {
    let mut world = beside(3, JoinUntil::Voters);
    world.fail_elsewhere(1);
    world.go_on(JoinUntil::Alone);
    run(&mut world, 40);
    assert_taken_over(&world);
}

/// The former members are gone for good. Until that is on record, the volumes of ours pass for copies of no use.
#[test]
fn that_the_former_members_have_left_is_on_record_although_others_are_unwell_or_all_goes() {
    for after in ["tick", "delete"] {
        let mut world = beside(3, JoinUntil::Voters);
        world.strand(2);
        let former: Vec<MemberId> = world.members_elsewhere().iter().map(|member| member.id).collect();
        world.members.retain(|member| !former.contains(&member.id));
        world.mend_elsewhere();
        world.command(after);
        run(&mut world, 3);
        let (record, _) = world.identity.as_ref().expect("a record");
        assert!(matches!(record.origin(), Some(Origin::Joined { alone_since: Some(_) })), "{record:?}");
        assert_eq!(world.cluster.metadata.finalizers, None, "nothing holds it any more");
    }
}

/// The former members could not go on by themselves.
#[test]
fn members_do_not_leave_others_that_need_them() {
    let mut world = beside(3, JoinUntil::Voters);
    (0..2).for_each(|number| world.fail_elsewhere(number));
    world.command("delete");
    let waits = run(&mut world, 10);
    let told = waits.waiting.map(|waiting| waiting.to_string()).unwrap_or_default();
    assert!(told.contains("connection refused") && told.contains(JOINED_FINALIZER), "{told}");
    assert_eq!(votes_of_ours(&world), 3);
    world.mend_elsewhere();
    run(&mut world, 20);
    assert_given_back(&mut world, 3);
}

/// The members of both go with it, so that no quorum is left to ask.
#[test]
fn a_namespace_that_is_deleted_is_not_held_up() {
    let mut world = beside(3, JoinUntil::Voters);
    world.command("delete");
    (0..3).for_each(|number| world.fail_elsewhere(number));
    let held = plan(&world.observe());
    assert!(matches!(held.waiting, Some(Waiting::Joining { .. })), "{:?}", held.waiting);
    let ending = Observed { namespace_terminating: true, ..world.observe() };
    assert_eq!(plan(&ending).action, Some(Action::AllowDeletion));
}

/// Nothing is changed in a cluster whose members ours cannot replace.
#[test]
fn a_cluster_that_does_not_fit_is_left_alone() {
    type Change = fn(&mut World);
    let mut fits = World::joining(3, 3);
    run(&mut fits, 1);
    let unfit: [(Change, &str); 6] = [
        (|world| world.secrets.clear(), "Secret old (spec.bootstrap.join.clientSecretRef) does not exist"),
        (
            |world| world.fail_elsewhere(1),
            "https://etcd-1.etcd.old.svc:2379 does not answer: connection refused",
        ),
        (|world| world.members[2].name = "core-1".to_owned(), "create it under another name"),
        (
            |world| world.members[0].peer_urls = vec!["http://etcd-0:2380".to_owned()],
            "has to begin with https://",
        ),
        (
            |world| {
                let member = world.members[0].clone();
                world.members.push(Member { id: MemberId(7), ..member });
            },
            "has 4 members, and spec.bootstrap.join.endpoints names 3",
        ),
        (
            |world| {
                let options = serde_json::json!({"quotaBackendBytes": 1 << 30});
                world.cluster.spec.options = Some(serde_json::from_value(options).unwrap());
            },
            "set spec.options.quotaBackendBytes to 2147483648",
        ),
    ];
    for (change, words) in unfit {
        let mut world = fits.clone();
        change(&mut world);
        let told = run(&mut world, 5);
        let degraded = find(&told.report.status.conditions, ConditionType::Degraded).expect("a condition");
        assert!(degraded.status == "True" && degraded.message.contains(words), "{words}: {degraded:?}");
        assert_eq!((world.set.is_none(), world.cluster.metadata.finalizers.is_none()), (true, true));
    }
}

/// They may run anywhere, so that only their certificates keep others out for as long.
#[test]
fn former_members_reach_the_peer_port_until_they_have_left() {
    let peers = |world: &World| {
        let objects = plan(&world.observe()).objects.expect("objects");
        let policy = objects.network_policy.and_then(|policy| policy.spec).expect("a policy");
        policy.ingress.expect("rules").remove(0).from
    };
    let mut world = beside(3, JoinUntil::Voters);
    assert_eq!(peers(&world), None);
    let set = plan(&world.observe()).objects.and_then(|objects| objects.stateful_set).expect("a set");
    let arguments = format!("{set:?}");
    assert!(
        arguments.contains("-hostname=core-0.core-peers.db.svc,etcd-0.etcd.old.svc,etcd-1.etcd.old.svc,")
    );
    let template = world.set.as_ref().unwrap().template_hash.clone();
    world.go_on(JoinUntil::Alone);
    run(&mut world, 40);
    assert_eq!(peers(&world).map(|from| from.len()), Some(1), "only members");
    assert_eq!(world.set.as_ref().unwrap().template_hash, template, "no member of ours is restarted for it");
}

/// What else is asked for disturbs neither the former members nor their clients.
#[test]
fn no_image_is_tried_and_no_client_has_to_be_a_user_before_the_former_members_have_left() {
    let mut world = beside(3, JoinUntil::Voters);
    ["canary", "image kvnode:2", "auth-on"].iter().for_each(|line| world.command(line));
    run(&mut world, 30);
    let images = |world: &World| world.pods.values().map(|pod| pod.image.clone()).collect::<Vec<_>>();
    assert_eq!(images(&world), ["kvnode:test"; 3]);
    assert!(!world.access.enabled);
    world.command("auth-off");
    world.go_on(JoinUntil::Alone);
    run(&mut world, 150);
    assert_eq!(images(&world), ["kvnode:2"; 3]);
    assert_taken_over(&world);
}

/// The record can be lost like any object: members that are in the cluster prove which one it is.
#[test]
fn a_record_that_is_lost_is_written_anew() {
    let mut world = beside(3, JoinUntil::Voters);
    world.command("forget-identity");
    world.go_on(JoinUntil::Alone);
    run(&mut world, 60);
    assert_taken_over(&world);
    world.command("forget-identity");
    run(&mut world, 10);
    assert_taken_over(&world);
}

#[test]
fn an_image_that_does_not_start_is_corrected_without_a_backup_before_a_member_votes() {
    let mut world = World::joining(3, 3);
    ["schedule nightly", "bad-image kvnode:typo", "image kvnode:typo"]
        .iter()
        .for_each(|line| world.command(line));
    run(&mut world, 20);
    ["backups-fail no member serves", "image kvnode:2"].iter().for_each(|line| world.command(line));
    run(&mut world, 60);
    assert!(votes_of_ours(&world) > 0, "{:?}", plan(&world.observe()).waiting);
}
