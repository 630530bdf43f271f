//! A computer with a disk, and a member on it that comes and goes. The member is the one that ships: here are only its disk,
//! its addresses, and how long it takes for each of its parts to get going.

use std::{collections::BTreeMap, sync::Arc};

use kvnode_member::{
    Disk, Found, Identity, PartName, Parts, PeerApi, Prepared, Recovered, RecoveryError, Runtime as _,
    Settings,
};
use kvnode_metrics::Metrics;
use kvnode_mvcc::{Config, MemberId, membership::Member};
use kvnode_proto::raftpb::{HardState, Message};
use kvnode_storage::{
    bolt::BoltError,
    layout::DataDir,
    snapshot_file::{Receiver, SnapshotError, Trailer},
    vfs::{SimDisk, Vfs},
    wal::{Preparation, Wal, WalOptions},
};

use tokio_util::sync::CancellationToken;

use crate::{
    checkpoints::image,
    clock::{Clock, MILLISECOND, SECOND},
    leaders::Tenure,
    network::{Outbox, Questions, Reached},
    oracle::LogEnd,
    random::Random,
    tokens::Tokens,
    world::World,
};

/// A run sees many segments. With the smaller size each checkpoint releases some.
const SEGMENT_BYTES: [u64; 2] = [16 << 10, 2 << 10];
/// The few segments that are kept hold a whole run.
const WHOLE_SEGMENT_BYTES: u64 = 256 << 10;

/// A member's heartbeat interval.
pub const TICK: u64 = 100 * MILLISECOND;

/// How often the parts of a member may go on in a second. In a storm it is some hundred times.
const STEPS_A_SECOND: u64 = 5_000;

/// How a member begins on an empty disk.
pub enum Birth {
    /// With these, as the first members of the cluster.
    Founder(MemberId, Vec<Member>),
    /// In a cluster that exists.
    Newcomer(Identity, Vec<Member>),
}

/// See the module's documentation. Times in microseconds.
pub struct Machine {
    pub number: u64,
    pub disk: SimDisk,
    pub process: Option<Process>,
    /// Counts processes, so that an event for an earlier one does not reach a later one.
    pub life: u64,
    pub paused_until: u64,
    pub stalls: Stalls,
    pub segment_bytes: u64,
    birth: Birth,
    /// How long a write to its disk takes at most.
    disk_us: u64,
    /// How long a checkpoint takes at most. On some machines that is as long as a large one takes.
    checkpoint_us: u64,
}

/// Single parts of a member that stand still: the log, since its disk hangs; others, since their thread gets no processor.
#[derive(Debug, Default)]
pub struct Stalls {
    until: [u64; PartName::ALL.len()],
    trap: Option<Trap>,
}

/// Stops a part between two effects.
#[derive(Clone, Copy, Debug)]
pub struct Trap {
    pub part: PartName,
    /// How many more effects it performs before.
    pub after: u64,
    /// For how long it stands still.
    pub lasts: u64,
}

impl Stalls {
    /// Until when a part stands still.
    pub fn until(&self, part: PartName) -> u64 {
        self.until[part as usize]
    }

    /// Stops a part now.
    pub fn stop(&mut self, part: PartName, until: u64) {
        self.until[part as usize] = until;
    }

    pub fn set(&mut self, trap: Trap) {
        self.trap = Some(trap);
    }

    /// A part performed an effect at `now`. Returns whether it is trapped.
    pub fn catches(&mut self, part: PartName, now: u64) -> bool {
        let Some(trap) = self.trap.as_mut().filter(|trap| trap.part == part) else { return false };
        if trap.after > 0 {
            trap.after -= 1;
            return false;
        }
        self.until[part as usize] = now + trap.lasts;
        self.trap = None;
        true
    }
}

/// A running member.
pub struct Process {
    pub parts: Parts<Clock>,
    pub member: Reached,
    pub api: Arc<PeerApi>,
    pub outbox: Arc<Outbox>,
    /// Cancelled when the member begins to end by itself.
    pub stopping: CancellationToken,
    /// For each part the event at which it goes on with what it has, or 0.
    runs: [u64; PartName::ALL.len()],
    /// For each part when it will have something to do by itself, and the event for that.
    timers: [(u64, u64); PartName::ALL.len()],
    /// The newest second in which parts went on, and how often they did.
    steps: (u64, u64),
    /// Highest applied index that was judged.
    pub judged: u64,
    /// The index at which it last applied a change of the members, until a drill has looked for it; else 0.
    pub members_changed: u64,
    /// The members that its transport was told of last.
    pub peers: Vec<Member>,
    /// Whether the log was caught at work by a disk that hangs.
    pub log_hangs: bool,
    /// Its tenure, if it led at its last step.
    pub tenure: Option<Tenure>,
}

/// What a start found.
pub struct Start {
    pub state: HardState,
    pub last: LogEnd,
    pub applied: u64,
    pub revision: i64,
    pub was_torn: bool,
}

impl Machine {
    pub fn new(number: u64, birth: Birth, random: &mut Random) -> Self {
        let disk_us = [200, 2_000, 50_000][random.below(3) as usize];
        Self {
            number,
            disk: SimDisk::new(),
            process: None,
            life: 0,
            paused_until: 0,
            stalls: Stalls::default(),
            segment_bytes: SEGMENT_BYTES[random.below(2) as usize],
            birth,
            disk_us,
            checkpoint_us: if random.chance(250) { 4 * SECOND } else { 4 * disk_us },
        }
    }

    /// The member's ID.
    pub fn member(&self) -> MemberId {
        match &self.birth {
            Birth::Founder(id, _) => *id,
            Birth::Newcomer(identity, _) => identity.member,
        }
    }

    /// Nothing stands still any more.
    pub fn release(&mut self) {
        (self.paused_until, self.stalls) = (0, Stalls::default());
    }

    /// Starts the member from what the disk holds.
    pub fn start(
        &mut self,
        world: &World,
        settings: &Settings,
        metrics: &Arc<Metrics>,
    ) -> Result<Start, String> {
        let segment_bytes = if world.is_for_etcd() { WHOLE_SEGMENT_BYTES } else { self.segment_bytes };
        let disk = disk_of_member(&self.disk, segment_bytes);
        let (recovered, was_torn) = self.recover(&disk, settings).map_err(|error| error.to_string())?;
        let (state, view) = (recovered.raft.hard_state, recovered.store.view());
        let last = LogEnd::of(&recovered.raft);
        let clock = world.clock.clone();
        let tokens = Arc::new(Tokens::new(clock.clone()));
        let settings =
            Settings { client_urls: vec![format!("http://m{}:2379", self.number)], ..settings.clone() };
        let prepared =
            Prepared::new(settings, disk, recovered, BTreeMap::new(), Arc::clone(metrics), tokens, clock)
                .map_err(|error| error.to_string())?;
        let outbox = Arc::new(Outbox::new(world.clock.clone()));
        let questions =
            Questions { from: self.number, clock: world.clock.clone(), wires: world.wires.clone() };
        let member = prepared.connect(outbox.clone(), Arc::new(questions));
        // What it knew when its checkpoint was written is no news.
        let (_, peers) = outbox.take();
        let api = Arc::clone(prepared.api());
        let parts = prepared.parts(&member);
        self.process = Some(Process {
            stopping: api.stopping(),
            parts,
            member,
            api,
            outbox,
            runs: Default::default(),
            timers: Default::default(),
            steps: (0, 0),
            judged: 0,
            members_changed: 0,
            peers: peers.unwrap_or_default(),
            log_hangs: false,
            tenure: None,
        });
        Ok(Start { state, last, applied: view.applied().0.0, revision: view.revision().0, was_torn })
    }

    fn recover(&self, disk: &Disk, settings: &Settings) -> Result<(Recovered, bool), RecoveryError> {
        let name = format!("m{}", self.number);
        if Wal::exists(&*disk.vfs, &disk.wal_dir)? {
            let found = disk.read()?;
            if !found.is_unborn() {
                let was_torn = found.was_torn();
                return Ok((found.recover(name, settings.store)?, was_torn));
            }
            disk.discard(found)?;
        }
        let recovered = match &self.birth {
            Birth::Founder(own, members) => disk.create(members.clone(), *own, name, settings.store),
            Birth::Newcomer(identity, members) => {
                disk.join(identity.clone(), members.clone(), settings.store)
            }
        };
        Ok((recovered?, false))
    }

    /// Gives the parts an event that have something to do and no event yet. `schedule` makes it for a time, and returns its
    /// number.
    pub fn plan(
        &mut self,
        random: &mut Random,
        clock: &Clock,
        mut schedule: impl FnMut(PartName, u64) -> u64,
    ) {
        let (disk_us, now, instant) = (self.disk_us, clock.micros(), clock.now());
        let Some(process) = &mut self.process else { return };
        for part in PartName::ALL {
            let Some(due) = process.parts.due(part, instant) else { continue };
            let (due, slot) = (clock.micros_of(due), part as usize);
            if due > now {
                if process.timers[slot].0 != due {
                    process.timers[slot] = (due, schedule(part, due));
                }
            } else if process.runs[slot] == 0 {
                let longest = match part {
                    PartName::Raft => 100,
                    PartName::Log => disk_us,
                    PartName::Apply | PartName::Hash => 1_000,
                    PartName::Checkpoint => self.checkpoint_us,
                };
                // A thread that is woken takes a moment.
                process.runs[slot] = schedule(part, now + random.between(20, longest));
            }
        }
    }
}

/// What a member would find on a copy of its disk. `None` if there is no log, or none that another member ever heard of.
pub fn read_copy(disk: &SimDisk, segment_bytes: u64) -> Result<Option<Found>, RecoveryError> {
    let disk = disk_of_member(disk, segment_bytes);
    if !Wal::exists(&*disk.vfs, &disk.wal_dir)? {
        return Ok(None);
    }
    Ok(Some(disk.read()?).filter(|found| !found.is_unborn()))
}

/// What it would begin with.
pub fn recover_copy(
    disk: &SimDisk,
    segment_bytes: u64,
    config: Config,
) -> Result<Option<Recovered>, RecoveryError> {
    read_copy(disk, segment_bytes)?.map(|found| found.recover(String::new(), config)).transpose()
}

/// What is on a machine's disk, as a member sees it.
fn disk_of_member(disk: &SimDisk, segment_bytes: u64) -> Disk {
    let data_dir = DataDir::new("/data");
    let wal_options = WalOptions { segment_bytes, preparation: Preparation::Inline };
    Disk { vfs: Arc::new(disk.clone()), wal_dir: data_dir.wal(), data_dir, wal_options }
}

impl Process {
    /// Whether this event is the one planned for a part; it is forgotten then.
    pub fn is_planned(&mut self, part: PartName, event: u64) -> bool {
        let (run, timer) = (&mut self.runs[part as usize], &mut self.timers[part as usize]);
        let (runs, comes) = (*run == event, timer.1 == event);
        if runs {
            *run = 0;
        }
        if comes {
            *timer = (0, 0);
        }
        runs || comes
    }

    /// A part goes on. Returns whether one of them keeps the processor busy where it should wait.
    pub fn is_restless(&mut self, now: u64) -> bool {
        let second = now / SECOND;
        self.steps = (second, if self.steps.0 == second { self.steps.1 + 1 } else { 1 });
        self.steps.1 > STEPS_A_SECOND
    }

    /// Puts the newest state into the message of a snapshot, and returns it as it travels behind the message.
    pub fn pack_state(&self, message: &mut Message) -> Result<Vec<u8>, BoltError> {
        image(&self.api.attach_state(message))
    }

    /// Stores a received state durably, before raft hears of it.
    pub fn receive_state(&self, index: u64, state: &[u8]) -> Result<(), SnapshotError> {
        let (vfs, path): (Arc<dyn Vfs>, _) = self.api.received_snapshot(index);
        let mut receiver = Receiver::create(vfs, &path)?;
        for chunk in state.chunks(10_000) {
            receiver.write(chunk)?;
        }
        receiver.finish(None, Trailer::IfPresent).map(drop)
    }
}
