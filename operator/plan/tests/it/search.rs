//! Every order of events within a bound, from an empty namespace on: no cluster is created twice, no disk that lost its
//! data is the same member again, no disk votes twice, and no step that the world forbids is taken.
//!
//! The states are whole worlds. The plan is the operator's own. Processes take tickets and hear their siblings by the code that
//! members use (`kvnode_contract::{admission, hearing}`). The API server refuses a write of the identity record that expects
//! another version. An operator can end before any of its writes, and another one can act late: its caches are stale, or it has
//! lost its lease while a write was on its way. The budget alone bounds the search.

use std::collections::{HashSet, VecDeque};
use std::io::{Write, stderr};
use std::panic::{AssertUnwindSafe, catch_unwind};

use operator_plan::Plan;

use crate::world::{Cut, World, plan, spec};

/// What may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Budget {
    crashes: u8,
    wipes: u8,
    /// Wipes that may also take the last copy.
    losses: u8,
    cuts: u8,
    stale: u8,
    set_backs: u8,
    copies: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    /// Time passes: pods start and end, processes take tickets, members elect.
    Tick,
    /// A pass of the operator.
    Pass,
    /// A pass that ends before one of its writes; the operator starts again.
    CutPass(u32),
    /// Another operator looks, and is then slow.
    Look,
    /// It acts on what it saw.
    ActLate,
    /// A process starts again in its pod.
    Crash(u32),
    /// A volume is emptied under its pod, and the process starts again.
    Wipe(u32),
    /// The same, whatever is left then.
    Loss(u32),
    /// A volume is set back to the oldest copy of itself under its pod, and the process starts again.
    SetBack(u32),
    /// A volume becomes a copy of the next member's disk under its pod, and the process starts again. So there is a case in which
    /// the leader's disk is copied, and one in which it is written over.
    Copy(u32),
}

#[derive(Clone)]
struct State {
    world: World,
    budget: Budget,
    /// Disks may be set back, so it matters what is on them and who remembers it.
    remembers: bool,
}

impl State {
    fn key(&self) -> String {
        let memory = if self.remembers { self.world.memory() } else { String::new() };
        format!("{}|{memory}|{:?}", self.world.fingerprint(), self.budget)
    }

    fn events(&self) -> Vec<Event> {
        let Budget { crashes, wipes, losses, cuts: _, stale, set_backs, copies } = self.budget;
        let mut events = vec![Event::Tick, Event::Pass];
        match &self.world.late {
            Some(_) => events.push(Event::ActLate),
            None if stale > 0 => events.push(Event::Look),
            None => {}
        }
        for ordinal in self.world.pods.keys().copied() {
            if crashes > 0 {
                events.push(Event::Crash(ordinal));
            }
            if wipes > 0 && may_be_emptied(&self.world, ordinal) {
                events.push(Event::Wipe(ordinal));
            }
            if losses > 0 {
                events.push(Event::Loss(ordinal));
            }
            let has_copy = self.world.volumes.get(&ordinal).is_some_and(|volume| volume.copy.is_some());
            if set_backs > 0 && has_copy && may_be_emptied(&self.world, ordinal) {
                events.push(Event::SetBack(ordinal));
            }
            let has_source = copies > 0 && self.world.next_disk(ordinal).is_some();
            if has_source && may_be_emptied(&self.world, ordinal) {
                events.push(Event::Copy(ordinal));
            }
        }
        events
    }

    /// How the pass that led to `whole` may be cut. Before its first write a cut is no pass at all.
    fn cuts(&self, whole: &Self) -> impl Iterator<Item = Event> + use<> {
        let writes = if self.budget.cuts > 0 { whole.world.writes - self.world.writes } else { 0 };
        (1..u32::try_from(writes).unwrap_or(u32::MAX)).map(Event::CutPass)
    }

    /// `plan` is that of this state.
    fn after(&self, event: Event, plan: &Plan) -> Self {
        let mut next = self.clone();
        match event {
            Event::Tick => next.world.tick(),
            Event::Pass => next.world.carry_out(plan).expect("nothing cuts it"),
            Event::CutPass(writes) => {
                next.budget.cuts -= 1;
                next.world.cut = Some((writes, Cut::Dies));
                assert_eq!(next.world.carry_out(plan), Err(Cut::Dies));
            }
            Event::Look => {
                next.budget.stale -= 1;
                next.world.late.clone_from(&plan.action);
            }
            Event::ActLate => next.world.act_late(),
            Event::Crash(ordinal) => {
                next.budget.crashes -= 1;
                next.world.restart_process(ordinal);
            }
            Event::Wipe(ordinal) => {
                next.budget.wipes -= 1;
                next.world.wipe_in_place(ordinal);
            }
            Event::Loss(ordinal) => {
                next.budget.losses -= 1;
                next.world.wipe_in_place(ordinal);
            }
            Event::SetBack(ordinal) => {
                next.budget.set_backs -= 1;
                next.world.set_back(ordinal);
            }
            Event::Copy(ordinal) => {
                next.budget.copies -= 1;
                next.world.copy_onto(ordinal);
            }
        }
        next.world.failures = operator_plan::Failures::default();
        next.world.forget_refused();
        next
    }
}

/// The data of the last intact quorum is what no operator can bring back; anything else may go, also the first volume
/// before a client was served.
fn may_be_emptied(world: &World, ordinal: u32) -> bool {
    let voters = world.voters().len();
    world.creations == 0 || world.intact_without(ordinal) > voters / 2
}

/// How a search ended.
struct Found {
    /// States that were looked at: all of them, unless there is a violation.
    states: usize,
    /// The events that led to a violation, and what it was.
    violation: Option<(Vec<Event>, String)>,
}

fn search(replicas: i32, budget: Budget, prepare: impl Fn(&mut World)) -> Found {
    let mut world = World::new(spec(replicas));
    prepare(&mut world);
    let first = State { world, budget, remembers: budget.set_backs > 0 };
    let mut seen = HashSet::from([first.key()]);
    let mut path: Vec<(usize, Event)> = vec![(0, Event::Tick)];
    let mut queue = VecDeque::from([(0, first)]);
    while let Some((at, state)) = queue.pop_front() {
        let plan = plan(&state.world.observe());
        let mut events = VecDeque::from(state.events());
        while let Some(event) = events.pop_front() {
            let outcome = catch_unwind(AssertUnwindSafe(|| {
                let next = state.after(event, &plan);
                assert!(next.world.creations <= 1, "the cluster was created twice");
                next
            }));
            let next = match outcome {
                Ok(next) => next,
                Err(panic) => {
                    let said = panic.downcast_ref::<String>().cloned();
                    let said = said.or_else(|| panic.downcast_ref::<&str>().map(|s| (*s).to_owned()));
                    path.push((at, event));
                    let events = trace(&path, path.len() - 1);
                    return Found { states: seen.len(), violation: Some((events, said.unwrap_or_default())) };
                }
            };
            if event == Event::Pass {
                events.extend(state.cuts(&next));
            }
            if seen.insert(next.key()) {
                path.push((at, event));
                queue.push_back((path.len() - 1, next));
            }
        }
    }
    Found { states: seen.len(), violation: None }
}

fn trace(path: &[(usize, Event)], mut at: usize) -> Vec<Event> {
    let mut events = Vec::new();
    while at != 0 {
        events.push(path[at].1);
        at = path[at].0;
    }
    events.reverse();
    events
}

const CALM: Budget = Budget { crashes: 0, wipes: 0, losses: 0, cuts: 0, stale: 0, set_backs: 0, copies: 0 };

/// What the operator and its members promise to bear, in any order.
const PROMISED: [(i32, Budget); 5] = [
    (1, Budget { crashes: 2, losses: 1, cuts: 1, stale: 1, ..CALM }),
    (3, Budget { crashes: 2, wipes: 1, cuts: 1, stale: 1, ..CALM }),
    (3, Budget { crashes: 1, set_backs: 1, ..CALM }),
    (3, Budget { crashes: 1, copies: 1, ..CALM }),
    (3, Budget { losses: 3, ..CALM }),
];

#[test]
fn no_order_of_events_creates_a_cluster_twice_or_takes_a_forbidden_step() {
    for (replicas, budget) in PROMISED {
        let found = search(replicas, budget, |_| {});
        if let Some((events, said)) = found.violation {
            panic!("{said}\nafter {events:?}");
        }
        // What a test that passes prints is not shown, and these figures say how much is proven.
        writeln!(stderr(), "{replicas} members, {budget:?}: all {} states", found.states).unwrap();
    }
}

/// Searches without one of the safeguards, and returns the violation that this has to bring: it shows that the search can fail.
fn found_without(what: &str, promised: usize, taken_away: impl Fn(&mut World)) -> (Vec<Event>, String) {
    let (replicas, budget) = PROMISED[promised];
    let found = search(replicas, budget, taken_away);
    eprintln!("without {what}: violation after {} states", found.states);
    found.violation.expect("a violation")
}

/// Members that do not ask their siblings go on with a disk that was set back, and lack what they acknowledged.
#[test]
fn members_that_asked_nobody_would_be_found() {
    let (events, said) = found_without("asking", 2, |world| world.lapses.asks_no_sibling = true);
    assert!(events.iter().any(|event| matches!(event, Event::SetBack(_))), "{said} after {events:?}");
}

/// With processes that take the ticket of the one before them, a member that lost its data votes again under its ID.
#[test]
fn processes_that_took_old_tickets_would_be_found() {
    let (events, said) = found_without("nonces", 1, |world| world.lapses.takes_old_tickets = true);
    assert!(events.iter().any(|event| matches!(event, Event::Wipe(_))), "{said} after {events:?}");
}

/// Members that start on copies of each other's disks vote twice, although each asks its siblings first.
#[test]
fn members_that_took_copies_would_be_found() {
    let (events, said) = found_without("names", 3, |world| world.lapses.takes_copies = true);
    assert!(events.iter().any(|event| matches!(event, Event::Copy(_))), "{said} after {events:?}");
}

/// The write of an operator that is not the leader any more takes back that the cluster was created, and the next process on a
/// blank disk is let create it again.
#[test]
fn records_that_were_written_blindly_would_be_found() {
    let (events, said) = found_without("preconditions", 0, |world| world.lapses.writes_blindly = true);
    assert!(events.contains(&Event::ActLate), "{said} after {events:?}");
}
