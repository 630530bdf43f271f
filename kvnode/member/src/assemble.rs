//! From what is durable to a member whose parts can run.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicBool},
};

use futures::{FutureExt as _, future::BoxFuture};
use kvnode_contract::Promise;
use kvnode_metrics::Metrics;
use kvnode_mvcc::{MemberId, RaftIndex, Store, membership::Member};
use kvnode_raft::{LogLevel, RaftMember, StartError};
use kvnode_storage::wal::Wal;
use tokio::sync::watch;

use super::{
    Colleagues, Disk, Identity, Leadership, LocalMember, Parts, PeerApi, Recovered, Runtime, Settings,
    TokenStore, Tokio, Transport,
    applier::Applier,
    attributes,
    checkpoint::{Checkpoints, Growth},
    cluster_version, corruption, downgrade, first_election,
    id_gen::IdGenerator,
    leases::{self, LeaderLeases},
    log_writer::LogWriter,
    promises,
    raft_driver::RaftDriver,
    shared::{Shared, SharedRef},
    watches::Watches,
};

/// A member whose parts are made and do not work yet. The way to the other members is opened in between: it needs the
/// [`PeerApi`] of this member, and this member needs it.
pub struct Prepared<R: Runtime = Tokio> {
    shared: SharedRef,
    api: Arc<PeerApi>,
    raft: RaftMember,
    wal: Wal,
    store: Store,
    remotes: Vec<Member>,
    checkpoints: Checkpoints,
    /// The last entry of the log.
    replayed: RaftIndex,
    disk: Disk,
    promises: BTreeMap<MemberId, Promise>,
    runtime: R,
}

impl<R: Runtime> Prepared<R> {
    /// Makes the parts. `promises` is what the volume says of the peers' disks.
    ///
    /// # Errors
    /// Log, hard state and checkpoint contradict each other.
    pub fn new(
        settings: Settings,
        disk: Disk,
        recovered: Recovered,
        promises: BTreeMap<MemberId, Promise>,
        metrics: Arc<Metrics>,
        tokens: Arc<dyn TokenStore>,
        runtime: R,
    ) -> Result<Self, StartError> {
        let Recovered { identity, wal, raft, store, remotes } = recovered;
        let (growth, newest) = (Growth::of(&raft.entries, raft.applied), raft.applied);
        let replayed = RaftIndex(raft.entries.last().map_or(raft.start.index, |entry| entry.index));
        let mut raft = RaftMember::new(&raft_config(&settings, identity.member, &runtime), raft)?;
        raft.remember(&promises);
        let (vfs, data_dir) = (Arc::clone(&disk.vfs), disk.data_dir.clone());
        let own_metrics = Arc::clone(&metrics);
        let checkpoints = Checkpoints::new(vfs, data_dir, settings.store, own_metrics, newest, growth);
        let shared = share(settings, identity, &store, metrics, tokens, &runtime);
        shared.raft.promises.lock().clone_from(&promises);
        let api = PeerApi::new(Arc::clone(&shared), disk.clone());
        Ok(Self { shared, api, raft, wal, store, remotes, checkpoints, replayed, disk, promises, runtime })
    }

    /// The member as the peer port sees it.
    #[must_use]
    pub fn api(&self) -> &Arc<PeerApi> {
        &self.api
    }

    /// Gives the member its ways to the others. Peers may ask it from then on; it does nothing by itself yet.
    pub fn connect(&self, transport: Arc<dyn Transport>, colleagues: Arc<dyn Colleagues>) -> LocalMember<R> {
        transport.members_changed(&self.remotes, &self.store.view().removed_members());
        LocalMember { shared: Arc::clone(&self.shared), transport, colleagues, runtime: self.runtime.clone() }
    }

    /// The parts of the connected member. The program runs each on a thread of its own, the simulator steps them in turn.
    #[must_use]
    pub fn parts(self, member: &LocalMember<R>) -> Parts<R> {
        let Self { shared, raft, wal, store, checkpoints, replayed, disk, promises, .. } = self;
        let applied = store.applied().0.0;
        let raft = RaftDriver::new(Arc::clone(&shared), raft, applied);
        let log = LogWriter::new(Arc::clone(&shared), wal);
        let apply = Applier::new(shared, store, checkpoints, replayed);
        Parts::new(member.clone(), raft, log, apply, tasks(member, disk, promises))
    }
}

fn raft_config(settings: &Settings, id: MemberId, runtime: &impl Runtime) -> kvnode_raft::Config {
    kvnode_raft::Config {
        id,
        election_ticks: settings.election_ticks(),
        heartbeat_ticks: 1,
        pre_vote: settings.pre_vote,
        max_message_bytes: settings.batches.append_bytes,
        max_inflight_messages: settings.batches.appends_in_flight,
        max_uncommitted_bytes: settings.batches.uncommitted_bytes,
        max_committed_bytes: settings.batches.committed_bytes,
        jitter_seed: id.0 ^ started(runtime),
        log: Some(Arc::new(|level, text| match level {
            LogLevel::Error => tracing::error!("{text}"),
            LogLevel::Warning => tracing::warn!("{text}"),
            LogLevel::Info => tracing::info!("{text}"),
        })),
    }
}

/// When the member starts, in milliseconds since 1970: no two starts of a member are at the same time.
fn started(runtime: &impl Runtime) -> u64 {
    u64::try_from(runtime.unix_time().as_millis()).unwrap_or(0)
}

/// What all parts and tasks of the member know.
pub(crate) fn share(
    settings: Settings,
    identity: Identity,
    store: &Store,
    metrics: Arc<Metrics>,
    tokens: Arc<dyn TokenStore>,
    runtime: &impl Runtime,
) -> SharedRef {
    let view = store.view();
    let limits = settings.watch;
    let shared = Arc::new(Shared {
        ids: IdGenerator::new(identity.member.0, started(runtime)),
        inbox: Default::default(),
        log: Default::default(),
        apply: Default::default(),
        waiters: Default::default(),
        applied_waiters: Default::default(),
        reader: store.reader(),
        watches: Watches::new(view.clone(), limits),
        hashes: Default::default(),
        leases: LeaderLeases::new(view.leases(), settings.lease_checkpointing, runtime.now()),
        tokens,
        metrics,
        stopper: Default::default(),
        leadership: watch::Sender::new(Leadership::default()),
        raft: Default::default(),
        ready_to_downgrade: AtomicBool::new(false),
        identity,
        settings,
    });
    shared.tokens.reset(&view);
    shared.note_applied(view.applied().0.0);
    shared.note_membership(&view);
    shared
}

/// What runs beside the parts, as long as the member does.
fn tasks<R: Runtime>(
    member: &LocalMember<R>,
    disk: Disk,
    promises: BTreeMap<MemberId, Promise>,
) -> Vec<BoxFuture<'static, ()>> {
    let settings = &member.shared.settings;
    let mut tasks = vec![
        attributes::publish(member.clone()).boxed(),
        cluster_version::keep(member.clone()).boxed(),
        downgrade::prepare(member.clone()).boxed(),
        leases::drive(member.clone()).boxed(),
    ];
    if let Some(interval) = settings.corrupt_check_interval {
        tasks.push(corruption::periodic(member.clone(), interval).boxed());
    }
    if let Some(interval) = settings.compact_check_interval {
        tasks.push(corruption::compactions(member.clone(), interval).boxed());
    }
    if settings.initial_election_tick_advance {
        let ticks = settings.election_ticks().saturating_sub(1);
        tasks.push(first_election::advance(member.clone(), ticks).boxed());
    }
    let until_the_end = |task: BoxFuture<'static, ()>| {
        let stop = member.shared.stopper.token();
        stop.run_until_cancelled_owned(task).map(drop).boxed()
    };
    let mut tasks: Vec<BoxFuture<'static, ()>> = tasks.into_iter().map(until_the_end).collect();
    // It has something to do at the end.
    tasks.push(promises::keep(member.clone(), disk, promises).boxed());
    tasks
}
