//! Bits that rot on a disk: the member refuses to start from it, and is replaced like one that lost its disk; or it starts with
//! everything that it had.

use std::{io, path::PathBuf};

use kvnode_member::{Recovered, RecoveryError, checkpoint::InstallError};
use kvnode_mvcc::Config;
use kvnode_raft::DurableState;
use kvnode_storage::{
    layout::DataDir,
    vfs::{SimDisk, Vfs as _, read_file},
};

use crate::{
    checkpoints::image,
    machine::recover_copy,
    oracle::{Judgement, Violation},
    random::Random,
    sim::Sim,
};

/// Bits that rot in a run, each on a copy of one disk.
const BITS: u64 = 4;

impl Sim {
    /// Lets bits rot once a run is over, and has the member start. It has dice of its own, so that no run depends on it.
    pub(crate) fn judge_rot(&self) -> Judgement {
        let mut random = Random::new(!self.settings.seed);
        let machines: Vec<u64> = self.machines.keys().copied().collect();
        let Some(number) = random.pick(&machines) else { return Ok(()) };
        let disk = self.machines[&number].disk.crash(random.next());
        let start =
            |disk: &SimDisk| start(disk, self.machines[&number].segment_bytes, self.member_settings.store);
        let wrong = |what: &str| Violation(format!("m{number}, from a copy of its disk: {what}"));
        // The first start cuts off what was being written, so all copies begin alike.
        if start(&disk).map_err(|error| wrong(&error.to_string()))?.is_none() {
            return Ok(());
        }
        let whole = start(&disk.crash(0)).map_err(|error| wrong(&error.to_string()))?;
        for _ in 0..BITS {
            let copy = disk.crash(0);
            let place = rot(&copy, &mut random).map_err(|error| wrong(&error.to_string()))?;
            match start(&copy) {
                Ok(found) if found == whole => {}
                Ok(_) => {
                    return Err(wrong(&format!("it starts with another state after the rotting of {place}")));
                }
                Err(error) if is_damage(&error) => self.world.stats.borrow_mut().rotten += 1,
                Err(error) => return Err(wrong(&format!("{error}, after the rotting of {place}"))),
            }
        }
        Ok(())
    }
}

/// What a member begins with, and the checkpoint that it would write at once.
fn start(
    disk: &SimDisk,
    segment_bytes: u64,
    config: Config,
) -> Result<Option<(DurableState, Vec<u8>)>, RecoveryError> {
    let Some(Recovered { raft, store, .. }) = recover_copy(disk, segment_bytes, config)? else {
        return Ok(None);
    };
    let state = image(&store.view()).map_err(InstallError::from)?;
    Ok(Some((raft, state)))
}

fn is_damage(error: &RecoveryError) -> bool {
    match error {
        RecoveryError::Wal(error) => error.is_damage(),
        RecoveryError::Checkpoint(error) => error.is_damage(),
        RecoveryError::State(error) => error.is_damage(),
    }
}

/// Flips a bit of the checkpoint or of the log, and says which. Most of both is zeros, which say nothing, so it is one of the next
/// byte that says something.
fn rot(disk: &SimDisk, random: &mut Random) -> io::Result<String> {
    let data_dir = DataDir::new("/data");
    let names = disk.list(&data_dir.wal())?;
    let segments = names.iter().filter(|name| name.ends_with(".wal"));
    let mut files: Vec<PathBuf> = segments.map(|name| data_dir.wal().join(name)).collect();
    if disk.exists(&data_dir.checkpoint())? && random.chance(500) {
        files = vec![data_dir.checkpoint()];
    }
    let path = files.swap_remove(random.below(files.len() as u64) as usize);
    let data = read_file(disk, &path)?;
    let from = random.below(data.len() as u64) as usize;
    let byte = data[from..].iter().position(|byte| *byte != 0).map_or(from, |at| from + at);
    let bit = random.below(8) as u32;
    disk.flip_bit(&path, byte as u64, bit)?;
    Ok(format!("bit {bit} of byte {byte} of {}", path.display()))
}
