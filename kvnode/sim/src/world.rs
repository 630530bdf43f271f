//! What the simulation shares with everything that runs in it: time, dice, cables, and the judges.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet, VecDeque},
};

use futures::future::{Either, select};
use kvnode_member::{Credentials, Identity};
use kvnode_mvcc::{MemberId, membership::Member};

use crate::{
    clock::{Clock, MILLISECOND, SECOND},
    network::{Reached, Wires, machine_at},
    oracle::{Judgement, Oracle, Violation},
    random::Random,
    report::Report,
    sim::Settings,
    stats::Stats,
};

/// How long a client waits before it gives up.
const PATIENCE: u64 = 4 * SECOND;

/// Lines of the trace that are kept for a failure.
const TRACE_LINES: usize = 400;

/// Who judges a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judge {
    /// The simulation.
    Own,
    /// The robustness suite of etcd, too. It knows no users, no intervals to be deleted, and no compactions by members, so
    /// such a run has none. It reads the logs of all machines, which are kept.
    Etcd,
}

/// What is going on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Anything may fail.
    Storm,
    /// Nothing fails any more: everything has to recover.
    Calm,
    /// Clients rest: members have to agree.
    Rest,
}

/// The members of the cluster by machine, as of the newest change that any member applied.
#[derive(Debug, Default)]
pub struct Members {
    index: u64,
    pub by_machine: BTreeMap<u64, Member>,
    /// All that ever were.
    pub ever: BTreeSet<MemberId>,
}

impl Members {
    /// A member that has applied everything up to `index` knows these.
    pub fn note(&mut self, index: u64, members: Vec<Member>) {
        self.ever.extend(members.iter().map(|member| member.id));
        if index >= self.index {
            let machine = |member: &Member| member.peer_urls.iter().find_map(|url| machine_at(url));
            let by_machine = members.into_iter().filter_map(|member| Some((machine(&member)?, member)));
            (self.index, self.by_machine) = (index, by_machine.collect());
        }
    }

    /// Machines whose members vote.
    pub fn voters(&self) -> Vec<u64> {
        let voting = self.by_machine.iter().filter(|(_, member)| !member.is_learner);
        voting.map(|(machine, _)| *machine).collect()
    }
}

/// A member that was added and has no machine yet.
pub struct Newcomer {
    pub machine: u64,
    pub identity: Identity,
    pub members: Vec<Member>,
}

/// See the module's documentation.
pub struct World {
    pub clock: Clock,
    pub wires: Wires,
    pub random: RefCell<Random>,
    pub oracle: RefCell<Oracle>,
    pub stats: RefCell<Stats>,
    pub phase: Cell<Phase>,
    pub members: RefCell<Members>,
    /// How many keys clients write. Few of them change often; many make an index of several levels.
    pub keys: u64,
    /// How often in a thousand times an applier is held up at a moment where that hurts.
    pub ambush_permille: u64,
    /// Whether the run has [`crate::hardships`].
    pub is_rough: bool,
    /// The machine whose leader is paused in its next round.
    pub leader_to_pause: Cell<Option<u64>>,
    /// For etcd's judge, if it has a say.
    pub report: Option<RefCell<Report>>,
    /// Machines that are gone with their disks.
    pub lost: RefCell<BTreeSet<u64>>,
    pub newcomers: RefCell<Vec<Newcomer>>,
    /// Up to which revision a listener heard everything, by machine.
    pub heard: RefCell<BTreeMap<u64, i64>>,
    /// What users showed before their passwords changed.
    pub outdated: RefCell<Vec<Credentials>>,
    /// When the newest write was begun that succeeded.
    pub newest_write: Cell<u64>,
    last_number: Cell<u64>,
    pub last_machine: Cell<u64>,
    trace: RefCell<VecDeque<String>>,
    violation: RefCell<Option<Violation>>,
}

impl World {
    pub fn new(mut random: Random, settings: Settings) -> Self {
        Self {
            keys: [5, 5, 300][random.below(3) as usize],
            ambush_permille: [0, 100, 600][random.below(3) as usize],
            is_rough: settings.is_rough(),
            leader_to_pause: Cell::new(None),
            report: (settings.judge == Judge::Etcd).then(RefCell::default),
            clock: Clock::new(),
            wires: Wires::default(),
            random: RefCell::new(random),
            oracle: RefCell::default(),
            stats: RefCell::default(),
            phase: Cell::new(Phase::Storm),
            members: RefCell::default(),
            lost: RefCell::default(),
            newcomers: RefCell::default(),
            heard: RefCell::default(),
            outdated: RefCell::default(),
            newest_write: Cell::new(0),
            last_number: Cell::new(0),
            last_machine: Cell::new(0),
            trace: RefCell::default(),
            violation: RefCell::default(),
        }
    }

    /// Whether etcd's judge has a say.
    pub fn is_for_etcd(&self) -> bool {
        self.report.is_some()
    }

    /// Whether no client has read anything yet. Until then none writes: judges want to see that there was nothing.
    pub fn is_new(&self) -> bool {
        self.stats.borrow().reads == 0
    }

    /// A number below `bound`, which is not 0.
    pub fn below(&self, bound: u64) -> u64 {
        self.random.borrow_mut().below(bound)
    }

    /// True `permille` times of a thousand.
    pub fn chance(&self, permille: u64) -> bool {
        self.random.borrow_mut().chance(permille)
    }

    /// A number that nothing else has.
    pub fn number(&self) -> u64 {
        self.last_number.set(self.last_number.get() + 1);
        self.last_number.get()
    }

    /// Lets up to `longest` microseconds pass.
    pub async fn pause(&self, longest: u64) {
        let time = self.random.borrow_mut().between(MILLISECOND, longest);
        self.clock.pass(time).await;
    }

    /// Has any running member do something for a client. `None`: it is not known whether it did.
    pub async fn ask<T, F>(&self, serve: impl FnOnce(Reached) -> F) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let machine = self.random.borrow_mut().pick(&self.wires.running())?;
        self.ask_at(machine, serve).await
    }

    /// As [`Self::ask`], but the member on this machine.
    pub async fn ask_at<T, F>(&self, machine: u64, serve: impl FnOnce(Reached) -> F) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let answer = Box::pin(self.wires.call(machine, serve));
        match select(answer, self.clock.pass(PATIENCE)).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => None,
        }
    }

    /// The machine whose member leads, by what any running member knows.
    pub fn leader(&self) -> Option<u64> {
        let leader = self.wires.newest_leader()?;
        self.machine_of(leader)
    }

    /// Where a member runs.
    pub fn machine_of(&self, member: MemberId) -> Option<u64> {
        let members = self.members.borrow();
        members.by_machine.iter().find(|(_, known)| known.id == member).map(|(machine, _)| *machine)
    }

    /// Keeps the first broken promise.
    pub fn judge(&self, judgement: Judgement) {
        if let Err(violation) = judgement {
            self.violation.borrow_mut().get_or_insert(violation);
        }
    }

    /// The first broken promise.
    pub fn judgement(&self) -> Judgement {
        self.violation.borrow_mut().take().map_or(Ok(()), Err)
    }

    pub fn note(&self, line: impl FnOnce() -> String) {
        let mut trace = self.trace.borrow_mut();
        if trace.len() == TRACE_LINES {
            trace.pop_front();
        }
        trace.push_back(format!("{:>10.3} {}", self.clock.micros() as f64 / SECOND as f64, line()));
    }

    pub fn trace(&self) -> String {
        self.trace.borrow().iter().map(String::as_str).collect::<Vec<_>>().join("\n")
    }
}
