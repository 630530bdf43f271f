//! Many runs at once, and whether everything happened in them that they are to test.

use std::{
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
    thread,
};

use crate::{
    oracle::Violation,
    sim::{Settings, Sim},
    stats::Stats,
    world::Judge,
};

/// How long there are faults in each run of a storm.
const SECONDS: u64 = 30;

/// Runs all seeds on all cores, and `after` each with the run that is over.
///
/// # Errors
/// The first broken promise, or what `after` says.
pub fn storm(
    seeds: Range<u64>,
    judge: Judge,
    after: impl Fn(u64, &Sim) -> Result<(), Violation> + Sync,
) -> Result<Stats, Violation> {
    let Range { start, end } = seeds;
    let next = AtomicU64::new(start);
    let run = |seed| -> Result<Stats, Violation> {
        let mut sim = Sim::new(Settings { seed, seconds: SECONDS, judge });
        let stats = sim.run()?;
        after(seed, &sim).map(|()| stats)
    };
    let work = || -> Result<Stats, Violation> {
        let mut total = Stats::default();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end {
                return Ok(total);
            }
            total += run(seed).inspect_err(|_| next.store(end, Ordering::Relaxed))?;
        }
    };
    thread::scope(|scope| {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        let mut total = Stats::default();
        for worker in workers {
            let broke = |_| Violation("a worker of the storm broke down".to_owned());
            total += worker.join().map_err(broke)??;
        }
        Ok(total)
    })
}

/// How many seeds it takes for [`coverage`] to mean something.
pub const ENOUGH_SEEDS: u64 = 1000;

/// A storm in which nothing happens proves nothing.
///
/// # Errors
/// What [`ENOUGH_SEEDS`] did not reach.
pub fn coverage(total: &Stats) -> Result<(), Violation> {
    let each = [
        ("acknowledged writes", total.writes, 10000),
        ("linearizable reads", total.reads, 10000),
        ("operations of unknown outcome", total.unknown, 1000),
        ("transactions of every shape", total.transactions, 3000),
        ("changes heard by watching", total.watched, 5000),
        ("leases", total.leases, 1000),
        ("renewed leases", total.renewals, 4000),
        ("uses of changing rights", total.visits, 2000),
        ("alarms", total.alarms, 100),
        ("elections", total.elections, 2000),
        ("kills", total.kills, 1000),
        ("orderly ends", total.ended, 500),
        ("power cuts between steps", total.power_cuts, 1000),
        ("power cuts within writes", total.cuts_in_write, 1000),
        ("failed syncs", total.failed_syncs, 50),
        ("members lost with their disk", total.lost_members, 150),
        ("torn tails", total.torn_tails, 20),
        ("parts that stood still", total.trapped, 500),
        ("leaders that made room for another one", total.made_room, 110),
        ("partitions", total.partitions, 1000),
        ("checkpoints", total.checkpoints, 5000),
        ("snapshots received", total.snapshots, 400),
        ("membership changes", total.conf_changes, 600),
        ("leaders moved", total.transfers, 200),
        ("hashes compared", total.hashes_compared, 8000),
        ("checkpoints compared", total.checkpoints_compared, 1000),
        ("drills of a power cut", total.drills, 3000),
        ("bits whose rotting was noticed", total.rotten, 1500),
    ];
    if total.quorums_gone * 50 > total.lost_members {
        return Err(Violation(format!("too many runs end stuck: {}", total.quorums_gone)));
    }
    let missed = each.into_iter().find(|(_, count, least)| count < least);
    missed.map_or(Ok(()), |(what, count, _)| {
        Err(Violation(format!("only {count} {what}: the simulation no longer reaches what it is for")))
    })
}
