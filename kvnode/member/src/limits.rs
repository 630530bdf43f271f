//! How much may pile up inside a member. One constant each, with the reason for its size.

use std::time::Duration;

/// Requests that may wait for the raft driver. It takes all of them several thousand times a second; more waiting than
/// this means that it is stuck, and callers should hear "too many requests" instead of waiting behind.
pub const PROPOSALS: usize = 16 * 1024;

/// Bytes of requests that may wait for the raft driver, whatever their number.
pub const PROPOSAL_BYTES: usize = 64 << 20;

/// Requests held while there is no leader, or while leadership moves. They time out by themselves after some seconds.
pub const HELD_PROPOSALS: usize = PROPOSALS;

/// Messages from peers that may wait for the raft driver. Raft sends again what is dropped.
pub const PEER_MESSAGES: usize = 4096;

/// Bytes of entries in messages from peers that may wait: what all peers may have in flight to one member.
pub const PEER_MESSAGE_BYTES: usize = 128 << 20;

/// Linearizable reads that may wait for one round. They cost a pointer each.
pub const READS: usize = 64 * 1024;

/// Entries that may be committed and not applied before new requests are refused (etcd's `maxGapBetweenApplyAndCommitIndex`).
pub const APPLY_GAP: u64 = 5000;

/// Entries that a member may have committed and not applied. Beyond this a follower drops appends of its leader, and a leader
/// lets proposals of its followers wait. Far above [`APPLY_GAP`], so that it matters only when the applier is much slower than
/// the network. What is not committed is bounded by the leader's [`UNCOMMITTED_BYTES`].
pub const UNAPPLIED_ENTRIES: u64 = 100_000;

/// Largest append message, in bytes of entries (etcd's `maxSizePerMsg`).
pub const APPEND_BYTES: u64 = 1 << 20;

/// Append messages in flight to one member (etcd: 512). With [`APPEND_BYTES`] it also bounds what waits for the log on a
/// follower: it acknowledges only what is durable.
pub const APPENDS_IN_FLIGHT: usize = 128;

/// Bytes of entries a leader takes before they commit: what waits for its own log, and for a slow quorum.
pub const UNCOMMITTED_BYTES: u64 = 256 << 20;

/// Bytes of committed entries handed to the applier at a time.
pub const COMMITTED_BYTES: u64 = 8 << 20;

/// How large the pieces are in which raft does its work. A simulation takes small ones, so that windows fill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Batches {
    /// See [`APPEND_BYTES`].
    pub append_bytes: u64,
    /// See [`APPENDS_IN_FLIGHT`].
    pub appends_in_flight: usize,
    /// See [`UNCOMMITTED_BYTES`].
    pub uncommitted_bytes: u64,
    /// See [`COMMITTED_BYTES`].
    pub committed_bytes: u64,
}

impl Default for Batches {
    fn default() -> Self {
        Self {
            append_bytes: APPEND_BYTES,
            appends_in_flight: APPENDS_IN_FLIGHT,
            uncommitted_bytes: UNCOMMITTED_BYTES,
            committed_bytes: COMMITTED_BYTES,
        }
    }
}

/// Bytes of log entries kept in memory for members that lag, whatever `--snapshot-catchup-entries` says: 5000 entries of
/// 1.5 MiB would be 7 GB. A member that needs more gets a snapshot.
pub const LOG_BYTES: usize = 512 << 20;

/// Other members' read confirmations that a new leader keeps until it has committed something: one member has one round
/// under way, and asks again twice a second.
pub const EARLY_READS: usize = 1024;

/// Messages with proposals that a leader keeps while it hands leadership over or changes members, which takes
/// milliseconds, or while its applier is far behind.
pub const EARLY_PROPOSALS: usize = 1024;

/// How long a read waits for its confirmation before it asks again (etcd's `readIndexRetryTime`): the request, or the
/// answer, may have been lost.
pub const READ_RETRY: Duration = Duration::from_millis(500);

/// Confirmations of one round of reads that may be outstanding: more than fit into the longest request timeout.
pub const READ_ATTEMPTS: usize = 256;

/// Keys looked at between two batches of entries when compacted revisions are forgotten. Every write of that time waits for it:
/// it takes about a quarter of a millisecond, as long as applying a batch of a hundred writes.
pub const SCRUB_KEYS: usize = 250;

/// How long an orderly end may take to save the database file: a third of the 30 s that Kubernetes gives a pod by default,
/// as handing leadership over and letting clients go come before it.
pub const LAST_CHECKPOINT: Duration = Duration::from_secs(10);

/// How long a question about a lease waits for an index to be applied, and a promotion for the learner's first answer to a new leader (etcd's
/// `applyTimeout`).
pub const WAIT_APPLIED: Duration = Duration::from_secs(1);

/// Wait between attempts to ask the leader (etcd's 50 ms): it may just be changing.
pub const FORWARD_RETRY: Duration = Duration::from_millis(50);
