//! The faults of a run.

use std::rc::Rc;

use kvnode_member::PartName;
use kvnode_storage::vfs::CrashPlan;

use crate::{
    clock::{MILLISECOND, SECOND},
    machine::{Machine, Trap},
    network::Weather,
    oracle::Judgement,
    sim::{Event, Sim},
    world::{Phase, World},
};

/// One piece of trouble, and when the next one comes.
pub(crate) fn disturb(sim: &mut Sim) -> Judgement {
    let world = Rc::clone(&sim.world);
    if world.phase.get() != Phase::Storm {
        return Ok(());
    }
    let between = |low, high| world.random.borrow_mut().between(low, high);
    // Faults that meet each other, then time to recover from them.
    let pause = if world.chance(500) { SECOND / 2 } else { 6 * SECOND };
    sim.after(between(MILLISECOND, pause), Event::Disturb);
    let Some(any) = world.random.borrow_mut().pick(&world.wires.running()) else { return Ok(()) };
    let kind = world.below(16);
    // Leaders are where it hurts, and a leader has to answer for its pauses and its disk.
    let leads = world.chance(if matches!(kind, 9 | 11) { 800 } else { 300 });
    let machine = world.leader().filter(|_| leads).unwrap_or(any);
    match kind {
        0..=1 => {
            world.stats.borrow_mut().kills += 1;
            world.note(|| format!("m{machine} is killed"));
            sim.stop(machine);
            sim.after(between(10 * MILLISECOND, 4 * SECOND), Event::Restart(machine));
        }
        2..=3 => {
            world.stats.borrow_mut().power_cuts += 1;
            world.note(|| format!("m{machine} loses power"));
            sim.cut_power(machine);
            sim.after(between(10 * MILLISECOND, 4 * SECOND), Event::Restart(machine));
        }
        4..=6 => {
            let after = world.below(20);
            let plan = match world.below(10) {
                0 => CrashPlan::FailedSync(after / 3),
                1..=5 => CrashPlan::AtSync(after / 3),
                _ => CrashPlan::AtChange(after),
            };
            sim.machines[&machine].disk.arm(plan);
        }
        7..=8 => _ = cut_off(sim, machine),
        9 => {
            world.note(|| format!("m{machine} is paused"));
            let until = world.clock.micros() + between(SECOND / 2, 8 * SECOND);
            sim.machines.entry(machine).and_modify(|machine| machine.paused_until = until);
        }
        10 => sim.weather = Weather::draw(&mut world.random.borrow_mut()),
        11 => hang(sim, machine, between(SECOND / 2, 5 * SECOND)),
        12 => {
            world.stats.borrow_mut().ended += 1;
            world.note(|| format!("m{machine} is asked to end"));
            sim.ask_to_end(machine);
        }
        13..=14 => {
            let part = PartName::ALL[world.below(PartName::ALL.len() as u64) as usize];
            let trap = Trap { part, after: world.below(20), lasts: between(SECOND / 2, 5 * SECOND) };
            sim.machines.entry(machine).and_modify(|machine| machine.stalls.set(trap));
        }
        _ => lose(sim, machine),
    }
    Ok(())
}

/// The disk of a machine hangs, or all disks do, as when they are on one storage system.
fn hang(sim: &mut Sim, machine: u64, lasts: u64) {
    let (world, all) = (&sim.world, sim.world.chance(500));
    for home in sim.machines.values_mut().filter(|home| all || home.number == machine) {
        world.note(|| format!("the disk of m{} hangs", home.number));
        home.stalls.stop(PartName::Log, world.clock.micros() + lasts);
        // Much was written at once then, and much depends on the order in which the log tells of it.
        if world.chance(500) {
            home.stalls.set(Trap { part: PartName::Log, after: 1, lasts: world.below(SECOND / 2) });
        }
    }
}

/// Now and then holds the applier of a member up, at once or within its next `effects`. Random faults seldom meet the right moment.
pub(crate) fn ambush(world: &World, home: &mut Machine, effects: u64) {
    if world.phase.get() == Phase::Storm && world.chance(world.ambush_permille) {
        let lasts = SECOND + world.below(7 * SECOND);
        if world.chance(200) {
            home.stalls.stop(PartName::Apply, world.clock.micros() + lasts);
        } else {
            home.stalls.set(Trap { part: PartName::Apply, after: world.below(effects), lasts });
        }
    }
}

/// Now and then the power of a machine fails in the first writes of a member that has just started.
pub(crate) fn fail_again(world: &World, home: &Machine) {
    if world.phase.get() == Phase::Storm && home.life > 0 && world.chance(150) {
        home.disk.arm(CrashPlan::AtChange(world.below(3)));
    }
}

/// Cuts off a machine on which a part stands still. The part may stand until raft has caught up with the others again.
pub(crate) fn overtake(sim: &mut Sim, machine: u64, part: PartName) {
    let until = sim.world.clock.micros() + cut_off(sim, machine) + 2 * SECOND;
    if sim.world.chance(500) {
        sim.machines.entry(machine).and_modify(|machine| machine.stalls.stop(part, until));
    }
}

/// Cuts one machine off, or splits all of them in two, or cuts one direction only. Returns for how long.
fn cut_off(sim: &mut Sim, machine: u64) -> u64 {
    let world = Rc::clone(&sim.world);
    world.stats.borrow_mut().partitions += 1;
    let others: Vec<u64> = sim.machines.keys().copied().filter(|other| *other != machine).collect();
    let one_way = world.chance(300);
    world.note(|| format!("m{machine} is cut off, one way: {one_way}"));
    let accompanied = others.len() > 2 && world.chance(300);
    let companion = world.random.borrow_mut().pick(&others).filter(|_| accompanied);
    for other in others.into_iter().filter(|other| Some(*other) != companion) {
        for inside in [Some(machine), companion].into_iter().flatten() {
            world.wires.cut(inside, other);
            if !one_way {
                world.wires.cut(other, inside);
            }
        }
    }
    let while_cut = world.random.borrow_mut().between(SECOND / 2, 8 * SECOND);
    sim.after(while_cut, Event::Mend);
    while_cut
}

/// A machine is gone with its disk: at most one at a time, and only where the others still are a quorum.
fn lose(sim: &mut Sim, machine: u64) {
    let world = Rc::clone(&sim.world);
    {
        let (members, mut lost) = (world.members.borrow(), world.lost.borrow_mut());
        let lost_before = members.by_machine.keys().any(|member| lost.contains(member));
        let belongs = members.by_machine.contains_key(&machine);
        if members.voters().len() < 3 || lost_before || !belongs || !sim.is_settled(&members) {
            return;
        }
        lost.insert(machine);
    }
    world.stats.borrow_mut().lost_members += 1;
    world.note(|| format!("m{machine} is lost with its disk"));
    sim.stop(machine);
    world.oracle.borrow_mut().forget(machine);
}

/// Ends all trouble. Members that were removed stay away, and lost disks stay lost.
pub(crate) fn heal(sim: &mut Sim) {
    sim.world.note(|| "everything heals".to_owned());
    sim.world.phase.set(Phase::Calm);
    sim.world.wires.heal();
    sim.weather = Weather::CALM;
    let machines: Vec<u64> = sim.machines.keys().copied().collect();
    for number in machines {
        sim.machines.entry(number).and_modify(|machine| {
            machine.release();
            machine.disk.arm(CrashPlan::Never);
        });
        sim.after(0, Event::Restart(number));
    }
}
