//! What the parts of a member share, without the parts: a test plays those it does not look at.

use std::{sync::LazyLock, time::Duration};

use futures::{
    FutureExt as _,
    future::{BoxFuture, ready},
};
use kvnode_metrics::MetricsLevel;
use kvnode_mvcc::{
    Config, LeaseId, Revision, Store, auth::AuthChange, lease::clock::LeaseCheckpointing, membership::Member,
    watch::WatchLimits,
};
use kvnode_proto::raftpb;
use kvnode_raft::PreVote;

use super::*;
use crate::{
    Caller, Colleagues, Credentials, LeaseTtl, LocalMember, Runtime, SyncMode, Transport,
    assemble::share,
    corruption::{PeerAnswer, PeerSilence},
    limits::{Batches, FORWARD_RETRY},
};

pub(crate) const MEMBER: MemberId = MemberId(1);

fn settings() -> Settings {
    Settings {
        tick: Duration::from_secs(3600),
        election_timeout: Duration::from_secs(10 * 3600),
        initial_election_tick_advance: false,
        pre_vote: PreVote::On,
        request_timeout: Duration::from_secs(5),
        max_request_bytes: 1 << 20,
        watch: WatchLimits::default(),
        batches: Batches::default(),
        strict_reconfig_check: true,
        snapshot_count: 10_000,
        catchup_entries: 5000,
        sync: SyncMode::Always,
        warn_apply: Duration::from_secs(1),
        store: Config::default(),
        lease_checkpointing: LeaseCheckpointing::Off,
        client_urls: Vec::new(),
        corrupt_check_interval: None,
        compact_check_interval: None,
    }
}

/// When every test begins: late enough to look back from.
#[expect(clippy::disallowed_methods, reason = "there is no other way to have an instant")]
pub(crate) fn begin() -> Instant {
    static BEGIN: LazyLock<Instant> = LazyLock::new(|| Instant::now() + Duration::from_secs(3600));
    *BEGIN
}

/// Of a member that has just begun and whose next tick never comes.
pub(crate) fn shared() -> SharedRef {
    shared_of(&Store::new(Config::default()), |_| {})
}

/// Of a member with this state.
pub(crate) fn shared_of(store: &Store, change: impl FnOnce(&mut Settings)) -> SharedRef {
    let mut settings = settings();
    change(&mut settings);
    let identity = Identity { cluster: ClusterId(1), member: MEMBER, name: "m1".to_owned() };
    let metrics = Metrics::new(MetricsLevel::Basic);
    share(settings, identity, store, metrics, Arc::new(NoTokens), &Still)
}

/// Its handle.
pub(crate) fn member(shared: SharedRef) -> LocalMember<Still> {
    LocalMember { shared, transport: Arc::new(Outbox(drop)), colleagues: Arc::new(Silent), runtime: Still }
}

/// A runtime in which no time passes, but for the moments between two looks at something.
#[derive(Clone)]
pub(crate) struct Still;

impl Runtime for Still {
    fn now(&self) -> Instant {
        begin()
    }

    fn unix_time(&self) -> Duration {
        Duration::from_secs(1)
    }

    async fn sleep(&self, time: Duration) {
        if time > FORWARD_RETRY {
            std::future::pending::<()>().await;
        }
        tokio::task::yield_now().await;
    }

    fn give_way(&self) -> impl Future<Output = ()> + Send {
        ready(())
    }

    fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Option<T>> + Send {
        ready(Some(work()))
    }
}

/// Takes messages from the member and delivers none, but calls back when there are any.
pub(crate) struct Outbox<F>(pub(crate) F);

impl<F: Fn(Vec<raftpb::Message>) + Send + Sync> Transport for Outbox<F> {
    fn send(&self, messages: Vec<raftpb::Message>) {
        (self.0)(messages);
    }

    fn members_changed(&self, _: &[Member], _: &[MemberId]) {}

    fn active_since(&self, _: MemberId) -> Option<Instant> {
        None
    }

    fn active(&self) -> usize {
        0
    }
}

/// Other members that answer nothing.
pub(crate) struct Silent;

impl Colleagues for Silent {
    fn version<'a>(&'a self, _: &'a str, _: Duration) -> BoxFuture<'a, Option<String>> {
        ready(None).boxed()
    }

    fn hash_kv<'a>(
        &'a self,
        _: &'a str,
        _: ClusterId,
        _: Revision,
        _: Duration,
    ) -> BoxFuture<'a, Result<PeerAnswer, PeerSilence>> {
        ready(Err(PeerSilence::OtherCluster)).boxed()
    }

    fn renew<'a>(
        &'a self,
        _: &'a str,
        _: LeaseId,
        _: Duration,
    ) -> BoxFuture<'a, Option<Result<i64, MemberError>>> {
        ready(None).boxed()
    }

    fn time_to_live<'a>(
        &'a self,
        _: &'a str,
        _: LeaseId,
        _: Duration,
    ) -> BoxFuture<'a, Option<Result<LeaseTtl, MemberError>>> {
        ready(None).boxed()
    }

    fn promote<'a>(
        &'a self,
        _: &'a str,
        _: MemberId,
        _: &'a Credentials,
        _: Duration,
    ) -> BoxFuture<'a, Option<Result<Vec<Member>, MemberError>>> {
        ready(None).boxed()
    }
}

/// Where authentication is off.
struct NoTokens;

impl TokenStore for NoTokens {
    fn enabled(&self) -> bool {
        false
    }

    fn reset(&self, _: &View) {}

    fn observe(&self, _: &[AuthChange]) {}

    fn index(&self, _: &str) -> Option<u64> {
        None
    }

    fn identify(&self, _: &str, _: u64) -> Option<Caller> {
        None
    }

    fn warn_of(&self, _: &str) {}
}
