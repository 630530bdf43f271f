//! Faults at any moment: in the end the cluster is as its spec says, and no step of the operator made it worse.
//!
//! A case is a list of lines that the world understands (`world/commands.rs`), with a pass of the operator after each. The world
//! checks every step (`world/promises.rs`). Once the faults have ended, the wished-for state is reached within a bounded number
//! of passes, and then nothing is written any more. A case that fails is kept in `testdata/cases`, where each run begins.
//!
//! What makes operators fail is among the lines: the API server refuses a write (`conflict-after`), watches tell old news (`lag`),
//! the operator ends before any of its calls (`operator-dies-after`), and a write of one that lost its lease arrives late
//! (`former-leader-writes`).
//!
//! What operators of etcd have been seen to break, and what notices it here; `check_` names a function of `promises.rs`:
//!
//! | no. | invariant | asserted by |
//! |---|---|---|
//! | I1 | a cluster is created once | `check_before`, `check_after`, `inflict`, `check_end` |
//! | I2 | no rule is about a certain member | `check_end`, after each fault at each ordinal |
//! | I4 | at rest there are as many voters as wished for, and no learner | `check_end` |
//! | I5, I6 | a member that was added and cannot join is removed | `settle`, after `operator-dies-after` and `strand` |
//! | I7 | a member is added as a learner, and no step costs quorum | `World::add_learner`, `check_after` |
//! | I8 | the member that is removed is the one of the pod that goes | `check_before` |
//! | I9 | pods that lack do not make the cluster smaller | `check_end`, after `scale-set` and `delete-set` |
//! | I10 | what a removed member leaves is set aside before its place is taken | `settle`, after `bring-back` |
//! | I11 | claims get and lose no owner but this cluster | `World::apply` |
//! | I15, I16 | a working member is stopped only if the others go on, also where watches lag | `check_restart` |
//! | I21 | the volume of a member is not taken from it, and goes only as the spec says | `check_before`, `check_end` |
//! | I22 | what is deleted is the very object that was seen | `World::perform` |
//! | I23 | without quorum no member goes, and a pod only for another template | `check_before`, `check_restart` |
//! | I25 | a member lacks nothing that it acknowledged, and is one process | `check_memory`, `check_alone` |
//! | I31 | a cluster is Available only while it serves | `step` |
//! | I31 | the status says what is waited for | `step` |
//! | I33 | at rest nothing is written | `settle` |
//! | I34 | a cluster comes back when all its pods have gone at once | `settle`, after `delete-set` |
//! | I35 | the spec may change at any time | `check_end` |
//! | I37 | volumes never shrink | `World::perform` |
//! | I30 | authentication locks no user out, and ends as the spec says | `World::enable_authentication`, `check_access` |
//! | I38 | an image that does not work can be taken back | `settle` |
//! | | outside of maintenance windows members that work are left alone | `check_restart`, `check_image` |
//! | | a fence costs no quorum, holds, keeps member and volume, and can be taken back | `World::check_fences`, `settle` |
//!
//! The rest is not decided here, or takes more than this world has:
//!
//! | no. | invariant | tests |
//! |---|---|---|
//! | I3 | only voters are asked about the cluster | `observed/members.rs` |
//! | I12, I13 | members agree about who is a member, and no update changes a vote | `kvnode-mvcc`, `kvnode-sim` |
//! | I14 | the disruption budget keeps a quorum | `resources/pdb.rs` |
//! | I17 | maintenance takes one member at a time | `operations.rs` |
//! | | a learner on which an image is tried gets no vote with it | `canary.rs` |
//! | I18, I19 | certificates are replaced without a moment of distrust | `certificates.rs`, `trust.rs` |
//! | I20 | certificates are checked before they are mounted | `certificates.rs` |
//! | I24 | no flag for emergencies stays in the pods, and a recovery happens once | `updates.rs`, `recovery.rs` |
//! | I11 | what a former cluster of the name left is never taken for this one's | `testdata/blocked.txt` |
//! | I38 | every value that is accepted can be taken back | `taken_back.rs` |
//! | I26 | members have the same data | `kvnode-storage`, `kvnode-member` |
//! | I27, I28, I30 | a backup is whole, is not written over, and is refused where it does not fit | the operator's Jobs |
//! | I29 | the answer of a store that could mean two things is a failure | the operator's `store` |
//! | I32 | a broken cluster holds up no other | the operator's controllers |
//! | I36 | a newer operator changes no pod unasked | `updates.rs` |

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;

use crds::Reason;
use crds::cluster::DeletionPolicy;
use crds::conditions::{ConditionStatus, ConditionType, find, is};
use operator_plan::{Plan, Waiting};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{RngAlgorithm, TestError, TestRng, TestRunner};

use crate::script::render;
use crate::world::{ENTRIES_A_TICK, World, plan, spec};

/// Images a spec may name. The third cannot be pulled. One that runs and takes part in nothing has its scripts.
const IMAGES: [&str; 3] = ["kvnode:1", "kvnode:2", "kvnode:bad"];

/// What destroys data. It happens only where a quorum of intact copies remains: no operator brings back what no member has.
const LOSSES: [&str; 9] = [
    "wipe",
    "wipe-in-place",
    "set-back",
    "copy-onto",
    "bring-back",
    "strand",
    "corrupt",
    "lose-claim",
    "member-remove",
];

/// All lines that may happen, each as often as its weight says.
fn faults() -> Vec<String> {
    let to = |weight: usize, what: &str, numbers: Range<u32>| {
        let lines = numbers.map(|n| format!("{what} {n}")).collect::<Vec<_>>();
        (weight, lines)
    };
    let one_of =
        |weight: usize, lines: &[&str]| (weight, lines.iter().map(|line| (*line).to_owned()).collect());
    let images = IMAGES.map(|image| format!("image {image}"));
    let faults = [
        to(6, "passes", 1..6),
        to(2, "kill", 0..5),
        to(1, "wipe", 0..5),
        to(2, "wipe-in-place", 0..5),
        to(1, "restart-process", 0..5),
        to(2, "set-back", 0..5),
        to(1, "copy-onto", 0..5),
        to(1, "bring-back", 0..5),
        to(1, "strand", 0..5),
        to(1, "corrupt", 0..5),
        to(1, "lose-claim", 0..5),
        to(1, "partition", 0..5),
        to(1, "isolate", 0..5),
        to(1, "cordon", 0..5),
        to(2, "operator-dies-after", 0..10),
        to(2, "conflict-after", 0..10),
        to(1, "member-remove", 0..5),
        to(1, "member-update", 0..5),
        to(1, "scale-set", 0..6),
        to(1, "sidecar-fails", 0..5),
        one_of(1, &["scale 1", "scale 3", "scale 5"]),
        one_of(1, &["write 30", "write 3000", "write 60000"]),
        one_of(1, &["restart a", "restart b", "restart c"]),
        one_of(1, &["deletion-policy Retain", "deletion-policy Delete"]),
        one_of(2, &images.each_ref().map(String::as_str)),
        one_of(1, &["grow 4Gi", "grow 8Gi", "grow 16Gi", "grow 32Gi"]),
        one_of(1, &["fixed-size", "any-size", "growth-fails", "growth-works"]),
        one_of(3, &["heal", "erase-status", "blind", "lag", "lag"]),
        one_of(3, &["see"]),
        one_of(2, &["former-leader-looks", "former-leader-writes"]),
        one_of(1, &["orphan-pods", "delete-set"]),
        one_of(1, &["hibernate", "wake"]),
        one_of(1, &["auth-on", "auth-off", "users-wait", "users-work", "root-password a", "root-password b"]),
        one_of(1, &["open-windows", "close-windows"]),
        one_of(1, &["canary", "canary", "no-canary"]),
    ];
    // 60 is a multiple of how many lines each of them has.
    let often = |(weight, lines): (usize, Vec<String>)| lines.into_iter().cycle().take(weight * 60);
    faults.into_iter().flat_map(often).collect()
}

fn step(world: &mut World) -> Plan {
    // Now and then, as it costs two plans more.
    if world.now.as_second() % 64 == 0 {
        let observed = world.observe();
        let mut without_status = observed.clone();
        without_status.cluster.status = None;
        let (with, without) = (plan(&observed), plan(&without_status));
        assert_eq!(with.action, without.action, "status decides nothing");
        assert_eq!(with.waiting, without.waiting, "status decides nothing");
    }
    let serves = world.has_quorum();
    let plan = world.pass();
    if world.tells {
        eprintln!("  {}", render(&plan));
    }
    let is_told = is(&plan.report.status.conditions, ConditionType::Available, ConditionStatus::True);
    assert!(serves || !is_told, "the status says that a cluster without quorum serves");
    if let Some(waiting) = &plan.waiting {
        let told = plan.report.status.waiting.as_ref().map(|told| told.reason.as_str());
        assert_eq!(told, Some(waiting.reason().as_str()), "the status does not say what is waited for");
    }
    world.tick();
    plan
}

fn inflict(world: &mut World, line: &str) {
    let (what, number) = line.split_once(' ').unwrap_or((line, ""));
    if what == "passes" {
        (0..number.parse().expect("a number")).for_each(|_| drop(step(world)));
    } else if !LOSSES.contains(&what) || may_lose(world, what, number.parse().expect("an ordinal")) {
        let was_on_record = is_on_record(world);
        world.command(line);
        assert!(!was_on_record || is_on_record(world), "{line} takes back that the cluster was created");
    }
}

/// The identity record says that the cluster was created: from then on that alone keeps it from being created again.
fn is_on_record(world: &World) -> bool {
    let record = world.identity.as_ref().map(|(record, _)| record);
    record.is_some_and(|record| record.founding.is_some() || record.formed_at.is_some())
}

fn may_lose(world: &World, what: &str, ordinal: u32) -> bool {
    // Until a client was served there is nothing to lose.
    if world.creations == 0 && !is_on_record(world) {
        return what == "wipe-in-place";
    }
    let formed = world.identity.as_ref().is_some_and(|(record, _)| record.formed_at.is_some());
    let voters = world.voters().len();
    // Of a disk that is set back, a member that takes part has to remember something: nothing else could tell.
    let is_known = !["set-back", "bring-back"].contains(&what) || world.is_remembered(ordinal);
    formed && voters > 1 && world.intact_without(ordinal) > voters / 2 && is_known
}

/// A user who scaled the StatefulSet down or changed a URL reads the message about it and does what it says, and so does one
/// whose only member waits for the pods of former members that cannot run.
fn heed(world: &mut World, plan: &Plan) {
    if world.has_quorum() {
        world.put_url_back();
    }
    match &plan.waiting {
        Some(Waiting::NoQuorum { scale_back: Some(back), .. }) => world.scale_set(back.replicas),
        Some(Waiting::Asking { .. }) => {
            let cannot_run = world.volumes.iter().filter(|(_, v)| v.stranded || v.lost).map(|(o, _)| *o);
            let former: Vec<u32> = cannot_run.filter(|o| !world.is_of_a_member(*o)).collect();
            former.into_iter().for_each(|ordinal| world.lose_claim(ordinal));
            let asked = world.set.as_ref().and_then(|set| set.members);
            world.scale_set(asked.unwrap_or(1));
        }
        _ => {}
    }
}

/// Passes after which a cluster without faults is as its spec says. A node that is gone is given up after ten minutes, in which
/// nothing happens.
const PASSES: u64 = 250;

/// How often the whole log may have to be copied on top of that: five members join and are restarted, and a learner tries an image.
const COPIES: u64 = 11;

/// Faults end; then the cluster is what the spec says within a bounded number of passes, and rests.
fn settle(world: &mut World) {
    for line in
        ["heal", "see", "any-size", "growth-works", "sidecars-work", "wake", "users-work", "open-windows"]
    {
        world.command(line);
    }
    world.cut = None;
    world.cluster.spec.fenced_members.clear();
    // A user who named such an image corrects the spec; the image itself does not become better.
    if world.cluster.spec.image.as_deref().is_some_and(|image| image.ends_with("bad")) {
        world.command("image kvnode:1");
    }
    let mut quiet = 0;
    let mut last = None;
    let passes = PASSES + COPIES * (world.log / ENTRIES_A_TICK);
    for _ in 0..passes {
        let writes = world.writes;
        let plan = step(world);
        heed(world, &plan);
        quiet = if world.writes == writes { quiet + 1 } else { 0 };
        let status = &plan.report.status;
        let done = plan.action.is_none() && plan.waiting.is_none() && plan.report.events.is_empty();
        // A learner that tries an image is served by a healthy cluster, too.
        let tries = find(&status.conditions, ConditionType::UpdateAvailable)
            .is_some_and(|update| update.reason == Reason::ImageTried.as_str());
        if quiet > 3 && done && !tries && status.summary.as_deref() == Some("Healthy") {
            return check_end(world, &plan);
        }
        // Nothing moves but the clock.
        if quiet > 3 {
            world.wait(60);
        }
        last = Some(plan);
    }
    let last = last.expect("a pass");
    panic!(
        "not at rest after {passes} passes: action {:?}, waiting {:?}\nmembers {:?}\npods {:?}\nvolumes {:?}\nset {:?}",
        last.action.map(|a| a.to_string()),
        last.waiting.map(|w| w.to_string()),
        world.members,
        world.pods,
        world.volumes,
        world.set.as_ref().map(|set| (set.replicas, set.members)),
    );
}

fn check_end(world: &World, plan: &Plan) {
    let target = u32::try_from(world.cluster.spec.replicas).unwrap();
    let mut ordinals: Vec<u32> =
        world.members.iter().filter_map(|m| m.ordinal(world.names())).map(|o| o.0).collect();
    ordinals.sort_unstable();
    assert_eq!(ordinals, (0..target).collect::<Vec<_>>(), "members are the wished-for ordinals");
    assert!(world.members.iter().all(|m| !m.is_learner), "no learner is left behind");
    let status = &plan.report.status;
    assert_eq!(status.ready.as_deref(), Some(format!("{target}/{target}").as_str()));
    assert_eq!(world.creations, 1, "the cluster was created once");
    assert_eq!(status.observed_generation, world.cluster.metadata.generation);
    world.check_access();
    world.check_leadership();
    if let Some(class) = world.cluster.spec.storage.storage_class_name.as_ref().filter(|_| target > 1) {
        assert!((0..target).all(|ordinal| world.volumes[&ordinal].class == *class), "all members have moved");
    }
    let goes_along = world.cluster.spec.deletion_policy == DeletionPolicy::Delete;
    assert!(world.volumes.values().all(|volume| volume.owned == goes_along), "claims are as the policy says");
    assert!(
        world.pods.values().all(|pod| pod.members == Some(target)),
        "every member knows where the others are"
    );
}

fn play<'a>(mut world: World, lines: impl IntoIterator<Item = &'a str>) {
    for line in lines {
        if world.tells {
            eprintln!("{line}");
        }
        inflict(&mut world, line);
        world.bad_images.insert("kvnode:bad".to_owned());
        step(&mut world);
    }
    settle(&mut world);
}

fn kept_cases() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("testdata/cases")
}

#[test]
fn cases_that_failed_once_hold() {
    let files = std::fs::read_dir(kept_cases()).expect("the folder of kept cases");
    for file in files.map(|entry| entry.unwrap().path()) {
        let text = std::fs::read_to_string(&file).unwrap();
        eprintln!("{}", file.display());
        let mut world = World::new(spec(3));
        world.tells = true;
        play(world, text.lines().filter(|line| !line.starts_with('#') && !line.is_empty()));
    }
}

/// The cases can fail: a write of an operator that is not the leader any more arrives although the record has changed.
#[should_panic(expected = "takes back that the cluster was created")]
#[test]
fn a_record_that_was_written_blindly_would_be_noticed() {
    let mut world = World::new(spec(3));
    world.lapses.writes_blindly = true;
    play(world, ["former-leader-looks", "passes 9", "former-leader-writes"]);
}

/// The random cases of each run: some minutes of a core. A case is made from its number alone, so they are the same on
/// every machine.
const CASES: Range<u64> = 0..10_000;

/// `CASES=10000..30000` plays others, and `CASES=4711` a single one.
fn cases(usual: Range<u64>) -> Range<u64> {
    let Ok(asked) = std::env::var("CASES") else { return usual };
    let (first, end) = asked.split_once("..").unwrap_or((&asked, ""));
    let first = first.parse().expect("CASES begins with a number");
    first..end.parse().unwrap_or(first + 1)
}

#[test]
fn ends_as_the_spec_says_whatever_happens() {
    play_cases(faults(), cases(CASES));
}

/// The same with many fences among the faults, and with the time that a fence takes.
#[test]
fn fences_cost_nothing_whatever_happens() {
    let mut faults = faults();
    let fences =
        ["fence 0", "fence 1", "fence 1", "fence 3", "unfence 0", "unfence 1", "passes 5", "passes 9"];
    let more = faults.len() / 3;
    faults.extend(fences.into_iter().cycle().take(more).map(str::to_owned));
    play_cases(faults, cases(0..500));
}

/// The same with other storage classes among the faults.
#[test]
fn volumes_move_whatever_happens() {
    let mut faults = faults();
    let classes = ["class fast", "class slow", "default-class", "passes 9", "passes 20"];
    let more = faults.len() / 4;
    faults.extend(classes.into_iter().cycle().take(more).map(str::to_owned));
    play_cases(faults, cases(0..300));
}

fn play_cases(faults: Vec<String>, cases: Range<u64>) {
    let sizes = select(vec!["cluster 1", "cluster 3", "cluster 5"]);
    let strategy = (sizes, proptest::collection::vec(select(faults), 0..40));
    let next = AtomicU64::new(cases.start);
    let play_all = || {
        while let Some(case) = Some(next.fetch_add(1, Relaxed)).filter(|case| *case < cases.end) {
            if let Err(why) = random_case(case, &strategy) {
                // One is enough to look at.
                next.store(cases.end, Relaxed);
                panic!("{why}");
            }
        }
    };
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(play_all))));
}

/// Plays the case of a number. One that fails is made as short as it can be, and kept.
fn random_case(
    case: u64,
    strategy: &impl Strategy<Value = (&'static str, Vec<String>)>,
) -> Result<(), String> {
    let config =
        ProptestConfig { cases: 1, max_shrink_iters: 500, failure_persistence: None, ..Default::default() };
    let mut seed = [0; 32];
    seed[..8].copy_from_slice(&case.to_le_bytes());
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed);
    let outcome = TestRunner::new_with_rng(config, rng).run(strategy, |(size, faults)| {
        play(World::new(spec(3)), std::iter::once(size).chain(faults.iter().map(String::as_str)));
        Ok(())
    });
    outcome.map_err(|error| {
        let TestError::Fail(why, (size, faults)) = error else { return error.to_string() };
        let text = format!("{size}\n{}\n", faults.join("\n"));
        let file = kept_cases().join(format!("{case}.txt"));
        std::fs::write(&file, &text).expect("keep the case");
        format!(
            "{why}\nagain: CASES={case} cargo test -p operator-plan --test it toy\nkept in {}:\n{text}",
            file.display()
        )
    })
}
