//! What a member needs from outside, as traits: the time, a way to the other members, their answers to its questions, and the
//! tokens that clients show. This crate implements none of them, but the first for tokio ([`super::Tokio`]).

use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use kvnode_contract::Nonce;
use kvnode_mvcc::{ClusterId, LeaseId, MemberId, Revision, View, auth::AuthChange, membership::Member};
use kvnode_proto::raftpb;

use super::{
    Caller, Credentials, LeaseTtl, MemberError,
    corruption::{PeerAnswer, PeerSilence},
};

/// What calls need that wait: the time, and a place for long work.
pub trait Runtime: Clone + Send + Sync + 'static {
    /// The time, on a clock that never goes back.
    fn now(&self) -> Instant;

    /// The time since 1970, which may jump. IDs are made of it.
    fn unix_time(&self) -> Duration;

    /// Lets time pass.
    fn sleep(&self, time: Duration) -> impl Future<Output = ()> + Send;

    /// Lets the other calls of this thread go on that are ready to.
    fn give_way(&self) -> impl Future<Output = ()> + Send;

    /// Does something that takes long where it holds up no other call. `None`: it could not be done.
    fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Option<T>> + Send;
}

/// Waits for something, but not longer than `limit`; `None` if it takes longer.
pub(crate) async fn within<T>(
    runtime: &impl Runtime,
    limit: Duration,
    wait: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        biased;
        outcome = wait => Some(outcome),
        () = runtime.sleep(limit) => None,
    }
}

/// Sends to other members. Never blocks: what cannot be sent is dropped and reported, and raft sends again.
pub trait Transport: Send + Sync {
    /// Sends messages, each to its `to`.
    fn send(&self, messages: Vec<raftpb::Message>);

    /// Membership changed, or a member's URLs did.
    fn members_changed(&self, members: &[Member], removed: &[MemberId]);

    /// Since when messages to this member go through; `None`: they do not.
    fn active_since(&self, member: MemberId) -> Option<Instant>;

    /// To how many members messages go through.
    fn active(&self) -> usize;

    /// The process that is heard as a member; `None` if there is none, or if it does not say which one it is.
    fn process(&self, _member: MemberId) -> Option<Nonce> {
        None
    }
}

/// Asks other members what raft does not tell. Each question goes to one peer URL and has `limit` to be answered.
pub trait Colleagues: Send + Sync {
    /// The version of etcd that the member is of, or stands for; `None` without an answer.
    fn version<'a>(&'a self, url: &'a str, limit: Duration) -> BoxFuture<'a, Option<String>>;

    /// The hash of its keys up to `revision`.
    fn hash_kv<'a>(
        &'a self,
        url: &'a str,
        cluster: ClusterId,
        revision: Revision,
        limit: Duration,
    ) -> BoxFuture<'a, Result<PeerAnswer, PeerSilence>>;

    /// Renews a lease at the leader; its time to live in seconds. `None`: that one could not say, another may.
    fn renew<'a>(
        &'a self,
        url: &'a str,
        lease: LeaseId,
        limit: Duration,
    ) -> BoxFuture<'a, Option<Result<i64, MemberError>>>;

    /// How long a lease lives, by the leader. `None`: that one could not say, another may.
    fn time_to_live<'a>(
        &'a self,
        url: &'a str,
        lease: LeaseId,
        limit: Duration,
    ) -> BoxFuture<'a, Option<Result<LeaseTtl, MemberError>>>;

    /// Makes a learner a voter at the leader, for the user of these credentials; all members. `None`: that one could not
    /// say, another may.
    fn promote<'a>(
        &'a self,
        url: &'a str,
        learner: MemberId,
        credentials: &'a Credentials,
        limit: Duration,
    ) -> BoxFuture<'a, Option<Result<Vec<Member>, MemberError>>>;
}

/// The tokens that stand for users. They follow the log.
pub trait TokenStore: Send + Sync {
    /// Whether calls need a user. Every call asks.
    fn enabled(&self) -> bool;

    /// Goes on from this state.
    fn reset(&self, view: &View);

    /// Follows what applied entries say about tokens.
    fn observe(&self, changes: &[AuthChange]);

    /// The log index that a member must have applied to know the token; `None` if it is no token.
    fn index(&self, token: &str) -> Option<u64>;

    /// The user of the token; `revision` is the current auth revision.
    fn identify(&self, token: &str, revision: u64) -> Option<Caller>;

    /// Logs that a token was shown which stands for no user. The token itself is a secret.
    fn warn_of(&self, token: &str);
}
