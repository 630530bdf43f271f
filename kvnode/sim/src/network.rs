//! The network between the machines: what it does to raft's messages, and calls that members and clients make.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{
    FutureExt as _,
    future::{BoxFuture, Either, select},
};
use kvnode_member::{
    Colleagues, Credentials, LeaseTtl, LocalMember, MemberError, Runtime as _, Transport,
    corruption::{PeerAnswer, PeerSilence},
};
use kvnode_mvcc::{ApplyError, ClusterId, LeaseId, MemberId, Revision, membership::Member};
use kvnode_proto::{ETCD_VERSION, raftpb::Message};
use kvnode_raft::Role;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{
    clock::{Clock, MILLISECOND},
    random::Random,
};

/// A member as calls reach it.
pub type Reached = LocalMember<Clock>;

/// How the network behaves. Times in microseconds, probabilities in thousandths.
#[derive(Clone, Copy, Debug)]
pub struct Weather {
    pub drop_permille: u64,
    pub duplicate_permille: u64,
    /// How many messages are held back far longer than the others, and so overtaken.
    pub straggle_permille: u64,
    pub delay_max_us: u64,
    pub straggle_max_us: u64,
}

impl Weather {
    /// A quiet data centre.
    pub const CALM: Weather = Weather {
        drop_permille: 0,
        duplicate_permille: 0,
        straggle_permille: 0,
        delay_max_us: 2_000,
        straggle_max_us: 3_000,
    };

    /// Any kind, from calm to a storm that loses, repeats and reorders a third of everything.
    pub fn draw(random: &mut Random) -> Self {
        Self {
            drop_permille: [0, 10, 50, 200][random.below(4) as usize],
            duplicate_permille: [0, 20, 300][random.below(3) as usize],
            straggle_permille: [0, 20, 300][random.below(3) as usize],
            delay_max_us: [1_000, 10_000, 60_000][random.below(3) as usize],
            straggle_max_us: [50_000, 400_000, 3_000_000][random.below(3) as usize],
        }
    }

    /// When the copies of a message that is sent now arrive: none, one or two delays in microseconds.
    pub fn delays(&self, random: &mut Random) -> impl Iterator<Item = u64> + use<> {
        let copies = match random.chance(self.drop_permille) {
            true => 0,
            false => 1 + usize::from(random.chance(self.duplicate_permille)),
        };
        let mut delay = || {
            let late = random.chance(self.straggle_permille);
            random.between(100, if late { self.straggle_max_us } else { self.delay_max_us })
        };
        let delays = [delay(), delay()];
        delays.into_iter().take(copies)
    }
}

/// The cables of all machines, and the members that they lead to. Clones share them.
#[derive(Clone, Default)]
pub struct Wires(Arc<Mutex<Ends>>);

#[derive(Default)]
struct Ends {
    /// Directions that are cut.
    cut: BTreeSet<(u64, u64)>,
    /// Running members, by machine.
    members: BTreeMap<u64, Reached>,
    /// What members do for their callers, and where.
    served: Vec<(u64, BoxFuture<'static, ()>)>,
}

impl Wires {
    pub fn cut(&self, from: u64, to: u64) {
        self.0.lock().cut.insert((from, to));
    }

    pub fn heal(&self) {
        self.0.lock().cut.clear();
    }

    pub fn reaches(&self, from: u64, to: u64) -> bool {
        !self.0.lock().cut.contains(&(from, to))
    }

    /// A process came up or went down.
    pub fn attach(&self, machine: u64, member: Option<Reached>) {
        let mut ends = self.0.lock();
        match member {
            Some(member) => ends.members.insert(machine, member),
            None => ends.members.remove(&machine),
        };
    }

    /// Machines with a running member.
    pub fn running(&self) -> Vec<u64> {
        self.0.lock().members.keys().copied().collect()
    }

    /// The member that leads the highest term, by its own belief.
    pub fn newest_leader(&self) -> Option<MemberId> {
        let ends = self.0.lock();
        let leaders = ends.members.values().filter_map(|member| {
            let status = member.status();
            (status.role == Role::Leader).then_some((status.term, member.member_id()))
        });
        leaders.max().map(|(_, id)| id)
    }

    /// The machine of a member that believes to lead while another one leads a higher term.
    pub fn former_leader(&self) -> Option<u64> {
        let newest = self.newest_leader()?;
        let ends = self.0.lock();
        let is_former =
            |member: &Reached| member.member_id() != newest && member.status().role == Role::Leader;
        ends.members.iter().find(|(_, member)| is_former(member)).map(|(machine, _)| *machine)
    }

    /// Calls that were made since the last look: each runs on its machine.
    pub fn take_served(&self) -> Vec<(u64, BoxFuture<'static, ()>)> {
        std::mem::take(&mut self.0.lock().served)
    }

    /// Has the member on a machine do something. No answer comes if there is none, or if it goes down before it answers.
    pub async fn call<T, F>(&self, machine: u64, serve: impl FnOnce(Reached) -> F) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let answer = {
            let mut ends = self.0.lock();
            let (caller, answer) = oneshot::channel();
            let work = serve(ends.members.get(&machine)?.clone());
            // The caller may have given up.
            ends.served.push((machine, work.map(|answer| drop(caller.send(answer))).boxed()));
            answer
        };
        answer.await.ok()
    }
}

/// Where the member on a machine is reached by others.
pub fn url(machine: u64) -> String {
    format!("http://m{machine}:2380")
}

/// The machine behind a URL.
pub fn machine_at(url: &str) -> Option<u64> {
    url.strip_prefix("http://m")?.strip_suffix(":2380")?.parse().ok()
}

/// One member's way to the others: the simulation takes what is sent.
pub struct Outbox {
    clock: Clock,
    inner: Mutex<Sent>,
}

#[derive(Default)]
pub struct Sent {
    pub messages: Vec<Message>,
    /// The members that the sender knows, when it came to know others.
    pub members: Option<Vec<Member>>,
    reached: BTreeMap<MemberId, Instant>,
}

impl Outbox {
    pub fn new(clock: Clock) -> Self {
        Self { clock, inner: Mutex::default() }
    }

    /// Takes what was sent since the last look.
    pub fn take(&self) -> (Vec<Message>, Option<Vec<Member>>) {
        let mut sent = self.inner.lock();
        (std::mem::take(&mut sent.messages), sent.members.take())
    }

    /// A message arrived at this member, or could not.
    pub fn reached(&self, member: MemberId, arrived: bool) {
        let reached = &mut self.inner.lock().reached;
        if arrived {
            reached.entry(member).or_insert_with(|| self.clock.now());
        } else {
            reached.remove(&member);
        }
    }
}

impl Transport for Outbox {
    fn send(&self, messages: Vec<Message>) {
        self.inner.lock().messages.extend(messages);
    }

    fn members_changed(&self, members: &[Member], removed: &[MemberId]) {
        let mut sent = self.inner.lock();
        sent.members = Some(members.to_vec());
        sent.reached.retain(|id, _| !removed.contains(id));
    }

    fn active_since(&self, member: MemberId) -> Option<Instant> {
        self.inner.lock().reached.get(&member).copied()
    }

    fn active(&self) -> usize {
        self.inner.lock().reached.len()
    }
}

/// Questions of one member to the others.
pub struct Questions {
    pub from: u64,
    pub clock: Clock,
    pub wires: Wires,
}

/// How long a question is on its way.
const TRAVEL: u64 = MILLISECOND;

impl Questions {
    async fn ask<T, F>(&self, url: &str, limit: Duration, serve: impl FnOnce(Reached) -> F) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let to = machine_at(url)?;
        let answer = async {
            self.clock.pass(TRAVEL).await;
            let arrives = self.wires.reaches(self.from, to) && self.wires.reaches(to, self.from);
            // What is lost is not refused.
            if arrives { self.wires.call(to, serve).await } else { std::future::pending().await }
        };
        match select(Box::pin(answer), Box::pin(self.clock.sleep(limit))).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => None,
        }
    }
}

/// What the peer port tells another member of an error: the rest it has to find out elsewhere.
fn told<T>(outcome: Result<T, MemberError>, passed_on: &[MemberError]) -> Option<Result<T, MemberError>> {
    match outcome {
        Err(error) if !passed_on.contains(&error) => None,
        outcome => Some(outcome),
    }
}

impl Colleagues for Questions {
    fn version<'a>(&'a self, url: &'a str, limit: Duration) -> BoxFuture<'a, Option<String>> {
        self.ask(url, limit, |_| async { ETCD_VERSION.to_owned() }).boxed()
    }

    fn hash_kv<'a>(
        &'a self,
        url: &'a str,
        _: ClusterId,
        revision: Revision,
        limit: Duration,
    ) -> BoxFuture<'a, Result<PeerAnswer, PeerSilence>> {
        let ask = self.ask(url, limit, move |member| async move { member.hash_kv(revision).await });
        ask.map(|answer| match answer {
            Some(Ok((hash, revision))) => Ok(PeerAnswer { hash, revision }),
            Some(Err(MemberError::Apply(ApplyError::Read(error)))) => Err(error.into()),
            _ => Err(PeerSilence::Unreachable("no answer".to_owned())),
        })
        .boxed()
    }

    fn renew<'a>(
        &'a self,
        url: &'a str,
        lease: LeaseId,
        limit: Duration,
    ) -> BoxFuture<'a, Option<Result<i64, MemberError>>> {
        let ask = self.ask(url, limit, move |member| async move { member.renew_here(lease).await });
        ask.map(|answer| told(answer?, &LEASE_ERRORS)).boxed()
    }

    fn time_to_live<'a>(
        &'a self,
        url: &'a str,
        lease: LeaseId,
        limit: Duration,
    ) -> BoxFuture<'a, Option<Result<LeaseTtl, MemberError>>> {
        let ask = self.ask(url, limit, move |member| async move { member.time_to_live_here(lease).await });
        ask.map(|answer| told(answer?, &LEASE_ERRORS)).boxed()
    }

    fn promote<'a>(
        &'a self,
        url: &'a str,
        learner: MemberId,
        _: &'a Credentials,
        limit: Duration,
    ) -> BoxFuture<'a, Option<Result<Vec<Member>, MemberError>>> {
        let ask = self.ask(url, limit, move |member| async move { member.promote_here(learner).await });
        let errors = [MemberError::MemberNotFound, MemberError::LearnerNotReady, MemberError::NotLearner];
        ask.map(move |answer| told(answer?, &errors)).boxed()
    }
}

const LEASE_ERRORS: [MemberError; 2] = [MemberError::LeaseNotFound, MemberError::TimeoutWaitApplied];
