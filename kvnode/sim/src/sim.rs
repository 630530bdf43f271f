//! The simulation: a queue of events, and what each event does.

use std::{
    any::Any,
    collections::BTreeMap,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use futures::FutureExt as _;
use kvnode_contract::bootstrap_member_id;
use kvnode_member::{
    PartName, Refused, SendingSnapshot, Settings as MemberSettings, StopReason, SyncMode,
    compactor::{self, AutoCompaction},
    limits::Batches,
};
use kvnode_metrics::{Metrics, MetricsLevel};
use kvnode_mvcc::{
    Config, MemberId, lease::clock::LeaseCheckpointing, membership::Member, watch::WatchLimits,
};
use kvnode_proto::raftpb::{EntryType, Message, MessageType};
use kvnode_raft::{PreVote, SnapshotOutcome};

use crate::{
    administrator, clients,
    clock::{MILLISECOND, SECOND},
    disturb, hardships, holders, leaders,
    machine::{Birth, Machine, TICK},
    network::{Weather, url},
    oracle::{ELECTION_TIMEOUT, Judgement, LEARNERS_MAX, Violation},
    random::Random,
    report::write_log,
    rest, rights,
    stats::Stats,
    tasks::Tasks,
    transactions, watchers,
    world::{Judge, Newcomer, Phase, World},
};

/// How long a healed cluster may take until every member serves again, and then until all agree.
const RECOVERY: u64 = 120 * SECOND;
/// How long a member that was sent a snapshot has to ask for what follows it.
const CATCH_UP: u64 = 5 * SECOND;

/// What a run is made of, beside its seed.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Everything else is drawn from it.
    pub seed: u64,
    /// How long there are faults, in seconds of simulated time.
    pub seconds: u64,
    pub judge: Judge,
}

impl Settings {
    /// Whether the run has [`hardships`]. No random number is drawn for this, so the other runs do not depend on them.
    pub(crate) fn is_rough(self) -> bool {
        self.judge == Judge::Own && self.seed % 8 == 7
    }
}

pub enum Event {
    /// A part of a member gets to run.
    Run {
        at: u64,
        life: u64,
        part: PartName,
    },
    Arrive {
        to: u64,
        packet: Box<Packet>,
    },
    /// The transport gets round to a snapshot that raft has asked for.
    SnapshotLeaves {
        at: u64,
        life: u64,
        message: Box<Message>,
    },
    SnapshotSent {
        at: u64,
        life: u64,
        to: MemberId,
        outcome: SnapshotOutcome,
        in_flight: SendingSnapshot,
    },
    /// Nothing waits for this any more.
    Forget {
        _in_flight: SendingSnapshot,
    },
    Restart(u64),
    /// Leadership was handed over if that was possible, and the member ends.
    End {
        at: u64,
        life: u64,
    },
    /// All cables are whole again.
    Mend,
    Disturb,
}

/// What travels: a raft message, and the state if it brings a snapshot.
#[derive(Clone)]
pub struct Packet {
    from: u64,
    message: Message,
    state: Option<Vec<u8>>,
}

/// A simulated cluster with its surroundings.
pub struct Sim {
    pub(crate) settings: Settings,
    pub(crate) world: Rc<World>,
    pub(crate) machines: BTreeMap<u64, Machine>,
    pub(crate) weather: Weather,
    pub(crate) member_settings: MemberSettings,
    /// How often in a thousand times another part gets a turn between two effects of one.
    preempted_permille: u64,
    metrics: Arc<Metrics>,
    tasks: Tasks,
    queue: BTreeMap<(u64, u64), Event>,
    events: u64,
    /// Machines by their members.
    pub(crate) addresses: BTreeMap<MemberId, u64>,
    pub(crate) healed_at: u64,
    /// Dice of their own, so that no run depends on the drills.
    pub(crate) drills: Random,
}

impl Sim {
    /// A cluster of one, three or five members on fresh machines.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        let mut random = Random::new(settings.seed);
        let weather = Weather::draw(&mut random);
        let member_settings = member_settings(&mut random, settings);
        let count = [1, 3, 3, 5][random.below(4) as usize];
        let with_rights = random.chance(300) && settings.judge == Judge::Own;
        let mut sim = Self {
            settings,
            preempted_permille: [50, 50, 500][random.below(3) as usize],
            world: Rc::new(World::new(random, settings)),
            machines: BTreeMap::new(),
            weather,
            member_settings,
            metrics: Metrics::new(MetricsLevel::Basic),
            tasks: Tasks::default(),
            queue: BTreeMap::new(),
            events: 0,
            addresses: BTreeMap::new(),
            healed_at: 0,
            drills: Random::new(settings.seed.rotate_left(32)),
        };
        let member = |machine: u64| {
            let peer_urls = vec![url(machine)];
            let id = bootstrap_member_id(&peer_urls, "sim");
            Member { id, name: format!("m{machine}"), peer_urls, ..Member::default() }
        };
        let founders: Vec<Member> = (1..=count).map(member).collect();
        for (machine, founder) in (1..).zip(&founders) {
            sim.add_machine(machine, Birth::Founder(founder.id, founders.clone()));
        }
        sim.world.last_machine.set(count);
        sim.world.members.borrow_mut().note(0, founders);
        sim.spawn_clients(with_rights);
        sim.after(SECOND, Event::Disturb);
        sim
    }

    fn spawn_clients(&mut self, with_rights: bool) {
        let world = || Rc::clone(&self.world);
        let mut clients = vec![
            clients::run(world()).boxed_local(),
            clients::run(world()).boxed_local(),
            clients::run(world()).boxed_local(),
            holders::run(world()).boxed_local(),
            holders::run(world()).boxed_local(),
            watchers::run(world()).boxed_local(),
            watchers::run(world()).boxed_local(),
            administrator::run(world()).boxed_local(),
        ];
        if self.settings.judge == Judge::Own {
            clients.push(transactions::run(world()).boxed_local());
        }
        if self.world.is_rough {
            clients.extend([
                hardships::alarms(world()).boxed_local(),
                hardships::renewals(world()).boxed_local(),
            ]);
        }
        if with_rights {
            clients.push(rights::run(world()).boxed_local());
        }
        clients.into_iter().for_each(|client| self.tasks.spawn(None, client));
    }

    /// Runs to the end, then heals everything and judges.
    ///
    /// # Errors
    /// The first broken promise, with the trace that led to it.
    pub fn run(&mut self) -> Result<Stats, Violation> {
        // A part that panics is a violation like any other, and its trace is wanted.
        let outcome = catch_unwind(AssertUnwindSafe(|| self.run_inner()))
            .unwrap_or_else(|panic| Err(Violation(format!("a panic: {}", panic_text(&*panic)))));
        // Members know each other by the cables, and the cables know them.
        self.machines.keys().for_each(|machine| self.world.wires.attach(*machine, None));
        let seed = self.settings.seed;
        outcome.map_err(|Violation(what)| {
            Violation(format!("seed {seed}: {what}\n{}\nseed {seed}: {what}", self.world.trace()))
        })?;
        let mut stats = *self.world.stats.borrow();
        let oracle = self.world.oracle.borrow();
        (stats.hashes_compared, stats.checkpoints_compared) =
            (oracle.hashes_compared, oracle.checkpoints.compared);
        stats.seconds = self.world.clock.micros() / SECOND;
        Ok(stats)
    }

    fn run_inner(&mut self) -> Judgement {
        self.run_until(self.settings.seconds * SECOND)?;
        disturb::heal(self);
        self.healed_at = self.world.clock.micros();
        if self.run_while(|sim| !sim.serves())? {
            self.world.phase.set(Phase::Rest);
            if self.run_while(|sim| !sim.rests())? {
                self.judge_rest()?;
            }
        }
        self.world.oracle.borrow().judge()?;
        // What etcd's judge reads has to stay as it is.
        if self.settings.judge == Judge::Own { self.judge_rot() } else { Ok(()) }
    }

    /// Writes into `folder` what the robustness suite of etcd reads of a run that is over: what clients were told, and the logs
    /// of all machines. Only a run for [`Judge::Etcd`] has any.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn report(&self, folder: &Path) -> io::Result<()> {
        let Some(report) = &self.world.report else { return Ok(()) };
        report.borrow().write(folder, &self.world.oracle.borrow().history)?;
        // The suite reads a log without its snapshots, so an entry that a snapshot has replaced looks committed. With a member that
        // has committed nothing, it takes the entry of the newer term where logs differ. The oracle has compared what was applied.
        std::fs::create_dir_all(folder.join("server-blank/member/wal"))?;
        self.machines.iter().try_for_each(|(number, machine)| {
            write_log(&machine.disk, &folder.join(format!("server-m{number}")))
        })
    }

    /// Runs as long as something `lasts`. Returns whether it ended: a cluster without a quorum is safe but stuck, and rightly
    /// so.
    fn run_while(&mut self, lasts: impl Fn(&Self) -> bool) -> Result<bool, Violation> {
        let deadline = self.world.clock.micros() + RECOVERY;
        while lasts(self) {
            let now = self.world.clock.micros();
            if now >= deadline && self.is_quorum_gone() {
                self.world.stats.borrow_mut().quorums_gone += 1;
                return Ok(false);
            }
            if now >= deadline {
                return Err(Violation(format!(
                    "no progress after everything was healed: {}",
                    self.describe()
                )));
            }
            self.run_until(now + SECOND)?;
        }
        Ok(true)
    }

    fn run_until(&mut self, end: u64) -> Judgement {
        loop {
            self.run_tasks();
            self.world.judgement()?;
            let event = self.queue.first_key_value().map(|((at, _), _)| *at);
            let next = [event, self.world.clock.next()].into_iter().flatten().min();
            let Some(next) = next.filter(|next| *next <= end) else { break };
            self.world.clock.advance(next);
            if event == Some(next)
                && let Some(((_, number), event)) = self.queue.pop_first()
            {
                self.handle(number, event)?;
            }
        }
        self.world.clock.advance(end);
        Ok(())
    }

    /// Lets clients, and what members do beside their parts, go on.
    fn run_tasks(&mut self) {
        loop {
            let (machines, now) = (&self.machines, self.world.clock.micros());
            let stands_still =
                |machine| machines.get(&machine).is_none_or(|machine| machine.paused_until > now);
            let Some(touched) = self.tasks.run(stands_still) else { return };
            touched.into_iter().for_each(|machine| self.plan(machine));
            for (machine, call) in self.world.wires.take_served() {
                self.tasks.spawn(Some(machine), call);
            }
            for Newcomer { machine, identity, members } in self.world.newcomers.take() {
                self.add_machine(machine, Birth::Newcomer(identity, members));
            }
        }
    }

    fn number(&mut self) -> u64 {
        self.events += 1;
        self.events
    }

    pub(crate) fn after(&mut self, delay: u64, event: Event) {
        let number = self.number();
        self.queue.insert((self.world.clock.micros() + delay, number), event);
    }

    fn add_machine(&mut self, number: u64, birth: Birth) {
        let machine = Machine::new(number, birth, &mut self.world.random.borrow_mut());
        self.addresses.insert(machine.member(), number);
        self.machines.insert(number, machine);
        let delay = self.world.below(200 * MILLISECOND);
        self.after(delay, Event::Restart(number));
    }

    fn handle(&mut self, number: u64, event: Event) -> Judgement {
        let (machine, life) = match &event {
            Event::Run { at, life, .. }
            | Event::SnapshotLeaves { at, life, .. }
            | Event::SnapshotSent { at, life, .. }
            | Event::End { at, life } => (*at, Some(*life)),
            Event::Arrive { to, .. } => (*to, None),
            Event::Restart(machine) => return self.restart(*machine),
            Event::Mend => {
                self.world.note(|| "the network heals".to_owned());
                self.world.wires.heal();
                return Ok(());
            }
            Event::Disturb => return disturb::disturb(self),
            Event::Forget { .. } => return Ok(()),
        };
        let Some(home) = self.machines.get_mut(&machine) else { return Ok(()) };
        if life.is_some_and(|life| life != home.life) {
            return Ok(());
        }
        let now = self.world.clock.micros();
        let stalled = if let Event::Run { part, .. } = &event { home.stalls.until(*part) } else { 0 };
        let until = stalled.max(home.paused_until);
        if until > now {
            let hangs = stalled > now && matches!(event, Event::Run { part: PartName::Log, .. });
            if let Some(process) = home.process.as_mut().filter(|process| hangs && !process.log_hangs) {
                process.log_hangs = true;
                process.parts.turn_log();
            }
            self.queue.insert((until, number), event);
            return Ok(());
        }
        match event {
            Event::Run { part, .. } => self.run_part(machine, part, number),
            Event::Arrive { packet, .. } => self.arrive(machine, *packet),
            Event::SnapshotLeaves { message, .. } => self.send_one(machine, *message),
            Event::SnapshotSent { to, outcome, in_flight, .. } => {
                if let Some(process) = &home.process {
                    process.api.snapshot_sent(to, outcome);
                }
                self.after(CATCH_UP, Event::Forget { _in_flight: in_flight });
                self.plan(machine);
                Ok(())
            }
            Event::End { .. } => {
                if let Some(process) = &mut home.process {
                    process.parts.end();
                    // It applies what is committed before it ends, which may be a change of the members.
                    if let (_, Some(members)) = process.outbox.take() {
                        let index = process.member.reader().view().applied().0.0;
                        self.world.members.borrow_mut().note(index, members);
                    }
                }
                let powered = home.disk.powered();
                if powered {
                    self.stop(machine);
                } else {
                    self.cut_power(machine);
                }
                let delay = self.world.random.borrow_mut().between(10 * MILLISECOND, 2 * SECOND);
                self.after(delay, Event::Restart(machine));
                Ok(())
            }
            Event::Restart(_) | Event::Mend | Event::Disturb | Event::Forget { .. } => Ok(()),
        }
    }

    /// Begins an orderly end: leadership is handed over first.
    pub(crate) fn ask_to_end(&mut self, machine: u64) {
        let Some(home) = self.machines.get(&machine) else { return };
        let (life, Some(process)) = (home.life, &home.process) else { return };
        let member = process.member.clone();
        self.tasks.spawn(Some(machine), async move { member.resign().await }.boxed_local());
        // Handing over takes an election timeout at most.
        self.after(SECOND, Event::End { at: machine, life });
    }

    /// Lets a part take a step and performs its effects; now and then another part gets a turn in between.
    fn run_part(&mut self, machine: u64, part: PartName, event: u64) -> Judgement {
        let Some(home) = self.machines.get_mut(&machine) else { return Ok(()) };
        let Some(process) = &mut home.process else { return Ok(()) };
        if !process.is_planned(part, event) {
            return Ok(());
        }
        if part == PartName::Checkpoint {
            hardships::fail_checkpoint(&self.world, &home.disk);
        }
        let now = self.world.clock.micros();
        if process.is_restless(now) {
            return Err(Violation(format!("m{machine} keeps the processor busy, now with {part:?}")));
        }
        if part == PartName::Log && std::mem::take(&mut process.log_hangs) {
            process.parts.turn_log();
        }
        let mut is_trapped = false;
        while !is_trapped {
            process.parts.advance(part);
            is_trapped = home.stalls.catches(part, now);
            if !process.parts.is_handing_out(part) || self.world.chance(self.preempted_permille) {
                break;
            }
        }
        if !home.disk.powered() {
            self.world.stats.borrow_mut().cuts_in_write += 1;
            self.break_off(machine);
            return Ok(());
        }
        self.judge_part(machine, part)?;
        self.send(machine)?;
        self.drill(machine, part)?;
        self.plan(machine);
        if is_trapped {
            self.world.note(|| format!("{part:?} of m{machine} stands still"));
            self.world.stats.borrow_mut().trapped += 1;
            // What it did not do yet is then overtaken by what the others do.
            if self.world.chance(500) {
                disturb::overtake(self, machine, part);
            }
        }
        Ok(())
    }

    /// A member ends in the middle of a write. Its machine loses power, or keeps in memory what was not synced.
    fn break_off(&mut self, machine: u64) {
        if self.world.chance(750) {
            self.world.note(|| format!("m{machine} loses power in a write"));
            self.cut_power(machine);
        } else {
            self.world.note(|| format!("m{machine} ends in a write"));
            self.stop(machine);
            self.machines[&machine].disk.resume();
        }
        let delay = self.world.random.borrow_mut().between(SECOND / 10, 3 * SECOND);
        self.after(delay, Event::Restart(machine));
    }

    fn judge_part(&mut self, machine: u64, part: PartName) -> Judgement {
        let world = &Rc::clone(&self.world);
        if let Some(home) = self.machines.get_mut(&machine).filter(|_| part == PartName::Raft)
            && leaders::judge(world, home)?
        {
            // A leader that is held up in its first steps may lead no more when it goes on.
            disturb::ambush(world, home, 12);
            self.elected(machine);
        }
        let Some(home) = self.machines.get_mut(&machine) else { return Ok(()) };
        let Some(process) = &mut home.process else { return Ok(()) };
        match part {
            PartName::Apply => {
                let view = process.member.reader().view();
                if view.applied().0.0 != process.judged {
                    process.judged = view.applied().0.0;
                    world.oracle.borrow_mut().applied(machine, &view)?;
                    rest::judge_members(machine, process, &view)?;
                }
            }
            PartName::Checkpoint => world.stats.borrow_mut().checkpoints += 1,
            PartName::Raft | PartName::Log | PartName::Hash => {}
        }
        if !process.stopping.is_cancelled() {
            return Ok(());
        }
        let reason = process.member.stopped().now_or_never();
        match reason {
            None => Ok(()),
            Some(StopReason::Removed) => {
                world.note(|| format!("m{machine} ends: it was removed"));
                world.lost.borrow_mut().insert(machine);
                self.stop(machine);
                Ok(())
            }
            Some(StopReason::Fatal(_)) if home.disk.take_failure() => {
                world.stats.borrow_mut().failed_syncs += 1;
                self.break_off(machine);
                Ok(())
            }
            Some(reason) => Err(Violation(format!("m{machine} ends by itself: {reason}"))),
        }
    }

    /// While the former leader has not heard of the election, a lease is granted that it cannot know.
    fn elected(&mut self, machine: u64) {
        self.world.stats.borrow_mut().elections += 1;
        self.world.note(|| format!("m{machine} leads a new term"));
        let processes = self.machines.values().filter_map(|machine| machine.process.as_ref());
        if processes.filter(|process| process.tenure.is_some()).count() > 1 {
            self.tasks.spawn(None, holders::once(Rc::clone(&self.world)).boxed_local());
        }
    }

    /// Gives the parts of a member that have something to do their next event.
    fn plan(&mut self, machine: u64) {
        let Some(home) = self.machines.get_mut(&machine) else { return };
        let (life, events, queue) = (home.life, &mut self.events, &mut self.queue);
        let schedule = |part, time| {
            *events += 1;
            queue.insert((time, *events), Event::Run { at: machine, life, part });
            *events
        };
        home.plan(&mut self.world.random.borrow_mut(), &self.world.clock, schedule);
    }

    /// The process ends and forgets everything; its callers will hear nothing.
    pub(crate) fn stop(&mut self, machine: u64) {
        self.world.wires.attach(machine, None);
        self.tasks.end(machine);
        if let Some(home) = self.machines.get_mut(&machine) {
            home.process = None;
            home.life += 1;
            home.release();
        }
    }

    /// The machine loses power: its disk keeps what it must and some of the rest.
    pub(crate) fn cut_power(&mut self, machine: u64) {
        let seed = self.world.random.borrow_mut().next();
        if let Some(home) = self.machines.get_mut(&machine) {
            home.disk = home.disk.crash(seed);
        }
        self.stop(machine);
    }

    fn restart(&mut self, machine: u64) -> Judgement {
        let world = Rc::clone(&self.world);
        let Some(home) = self.machines.get_mut(&machine) else { return Ok(()) };
        if home.process.is_some() || world.lost.borrow().contains(&machine) {
            return Ok(());
        }
        let again = home.life > 0;
        let start = match home.start(&world, &self.member_settings, &self.metrics) {
            Ok(start) => start,
            Err(error) if home.disk.powered() && !home.disk.take_failure() => {
                return Err(Violation(format!("m{machine} does not start: {error}")));
            }
            Err(_) => {
                self.cut_power(machine);
                self.after(SECOND, Event::Restart(machine));
                return Ok(());
            }
        };
        world.note(|| format!("m{machine} starts with {:?}, applied {}", start.state, start.applied));
        world.stats.borrow_mut().restarts += u64::from(again);
        world.stats.borrow_mut().torn_tails += u64::from(start.was_torn);
        world.oracle.borrow().started(machine, &start.state, start.last)?;
        disturb::fail_again(&world, home);
        if let Some(process) = &mut home.process {
            for task in std::mem::take(&mut process.parts.tasks) {
                self.tasks.spawn(Some(machine), task);
            }
            let member = process.member.clone();
            world.wires.attach(machine, Some(member.clone()));
            if !world.is_for_etcd() {
                let compaction =
                    compactor::run(member.clone(), AutoCompaction::Periodic(Duration::from_secs(10)));
                self.tasks.spawn(Some(machine), compaction.boxed_local());
            }
            // Revisions that no listener had heard of before the member ended are asked for again.
            let told = world.oracle.borrow().history.newest();
            let listener = watchers::listen(world, machine, member, start.revision.min(told) + 1);
            self.tasks.spawn(Some(machine), listener.boxed_local());
        }
        self.plan(machine);
        self.drill_start(machine, start.last)
    }

    /// Puts what a member sent on the network.
    fn send(&mut self, from: u64) -> Judgement {
        let Some(process) = self.machines.get_mut(&from).and_then(|machine| machine.process.as_mut()) else {
            return Ok(());
        };
        let (messages, members) = process.outbox.take();
        if let Some(members) = members {
            let index = process.member.reader().view().applied().0.0;
            process.members_changed = index;
            process.peers.clone_from(&members);
            self.world.members.borrow_mut().note(index, members);
        }
        for message in messages {
            self.world.oracle.borrow_mut().sent(from, &message)?;
            if self.world.is_rough && message.r#type() == MessageType::MsgSnap {
                let (life, message) = (self.machines[&from].life, Box::new(message));
                self.after(self.world.below(2 * SECOND), Event::SnapshotLeaves { at: from, life, message });
            } else {
                self.send_one(from, message)?;
            }
        }
        Ok(())
    }

    fn send_one(&mut self, from: u64, mut message: Message) -> Judgement {
        let (kind, receiver) = (message.r#type(), MemberId(message.to));
        let Some(to) = self.addresses.get(&receiver).copied() else { return Ok(()) };
        let mut state = None;
        if kind == MessageType::MsgSnap {
            let Some(home) = self.machines.get(&from) else { return Ok(()) };
            let (life, Some(process)) = (home.life, &home.process) else { return Ok(()) };
            let packed = process.pack_state(&mut message);
            state = Some(packed.map_err(|error| Violation(format!("m{from} sends a snapshot: {error}")))?);
            let in_flight = process.api.sending_snapshot();
            // The sender learns how it ended, or gives up waiting.
            let outcome =
                if self.world.chance(200) { SnapshotOutcome::Failed } else { SnapshotOutcome::Delivered };
            let delay = self.world.random.borrow_mut().between(MILLISECOND, 500 * MILLISECOND);
            self.after(delay, Event::SnapshotSent { at: from, life, to: receiver, outcome, in_flight });
        }
        let most = match (self.world.wires.reaches(from, to), kind) {
            (false, _) => 0,
            // Proposals travel over one connection and are not repeated: a request is not the same request twice.
            (true, MessageType::MsgProp) => 1,
            (true, _) => 2,
        };
        let mut copies = 0;
        let delays = self.weather.delays(&mut self.world.random.borrow_mut()).take(most);
        for delay in delays {
            let packet = Box::new(Packet { from, message: message.clone(), state: state.clone() });
            self.after(delay, Event::Arrive { to, packet });
            copies += 1;
        }
        let mut stats = self.world.stats.borrow_mut();
        stats.dropped += u64::from(copies == 0);
        stats.duplicated += u64::from(copies > 1);
        Ok(())
    }

    fn arrive(&mut self, to: u64, packet: Packet) -> Judgement {
        let Packet { from, message, state } = packet;
        let receiver = MemberId(message.to);
        hardships::pause_in_round(self, to, &message);
        if let Some(home) = self.machines.get_mut(&to) {
            if let Some(tenure) = home.process.as_mut().and_then(|process| process.tenure.as_mut()) {
                tenure.hears(MemberId(message.from));
            }
            // Raft goes on from these at once, and the state only when the applier gets there.
            if state.is_some() || message.entries.iter().any(|entry| entry.r#type() != EntryType::EntryNormal)
            {
                disturb::ambush(&self.world, home, 2);
            }
        }
        let process = self.machines.get(&to).and_then(|machine| machine.process.as_ref());
        let sender = self.machines.get(&from).and_then(|machine| machine.process.as_ref());
        if let Some(sender) = sender {
            sender.outbox.reached(receiver, process.is_some());
            if process.is_none() {
                sender.api.unreachable(receiver);
            }
        }
        let Some(process) = process else {
            self.plan(from);
            return Ok(());
        };
        let outcome = match state {
            None => process.api.receive(message),
            Some(state) => {
                let index =
                    message.snapshot.as_ref().and_then(|s| s.metadata.as_ref()).map_or(0, |m| m.index);
                self.world.note(|| format!("m{to} receives a snapshot of {index}"));
                match process.receive_state(index, &state) {
                    Ok(()) => {
                        self.world.stats.borrow_mut().snapshots += 1;
                        process.api.receive_snapshot(message)
                    }
                    // Without power it will find out by itself. After a failed sync the leader sends the snapshot again.
                    Err(_)
                        if !self.machines[&to].disk.powered() || self.machines[&to].disk.take_failure() =>
                    {
                        Ok(())
                    }
                    Err(error) => return Err(Violation(format!("m{to} stores a snapshot: {error}"))),
                }
            }
        };
        if outcome == Err(Refused::Removed)
            && self.world.wires.reaches(to, from)
            && let Some(sender) = sender
        {
            sender.api.removed();
            self.plan(from);
        }
        self.plan(to);
        Ok(())
    }
}

/// As the flags would set them, but small, so that a short run sees everything.
fn member_settings(random: &mut Random, settings: Settings) -> MemberSettings {
    let pre_vote = if random.chance(500) { PreVote::On } else { PreVote::Off };
    let mut one_of = |choices: [u64; 3]| choices[random.below(3) as usize];
    MemberSettings {
        tick: Duration::from_micros(TICK),
        election_timeout: Duration::from_micros(ELECTION_TIMEOUT),
        initial_election_tick_advance: one_of([0, 1, 1]) == 1,
        pre_vote,
        request_timeout: Duration::from_secs(if settings.is_rough() { 7 } else { 3 }),
        max_request_bytes: 1 << 20,
        // Inboxes overflow, and catching up takes several steps.
        watch: WatchLimits {
            inbox_changes: one_of([2, 8, 4096]) as usize,
            inbox_batch_changes: 16,
            batch_watchers: one_of([1, 2, 2]) as usize,
            batch_revisions: 3,
            batch_bytes: 4096,
            scan_entries: 16,
            ..WatchLimits::default()
        },
        // Messages carry parts of the log, and windows fill.
        batches: Batches {
            append_bytes: 512,
            appends_in_flight: 8,
            uncommitted_bytes: 1 << 20,
            committed_bytes: 2048,
        },
        strict_reconfig_check: one_of([0, 1, 1]) == 1,
        snapshot_count: one_of([10, 30, 200]),
        catchup_entries: one_of([0, 3, 50]),
        sync: SyncMode::Always,
        warn_apply: Duration::from_secs(60),
        store: Config { min_lease_ttl_seconds: 2, max_learners: LEARNERS_MAX, quota_bytes: None },
        lease_checkpointing: match (one_of([0, 0, 1]), settings.judge) {
            (1, Judge::Own) => LeaseCheckpointing::On,
            _ => LeaseCheckpointing::Off,
        },
        client_urls: Vec::new(),
        corrupt_check_interval: Some(Duration::from_secs(one_of([7, 20, 60]))),
        compact_check_interval: Some(Duration::from_secs(one_of([5, 20, 60]))),
    }
}

fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("without words")
}
