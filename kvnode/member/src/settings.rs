//! The settings of a member. The program makes them from its flags, the simulator by chance.

use std::time::Duration;

use kvnode_mvcc::{Config as StoreConfig, lease::clock::LeaseCheckpointing, watch::WatchLimits};
use kvnode_raft::PreVote;

use super::{SyncMode, limits::Batches};

/// What one member is told.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Length of a raft tick, which is the time between two heartbeats.
    pub tick: Duration,
    /// Without a leader for so long, a member stands for election.
    pub election_timeout: Duration,
    /// Whether the first election may come sooner when other members are there.
    pub initial_election_tick_advance: bool,
    /// Whether a member asks before an election whether it could be won.
    pub pre_vote: PreVote,
    /// How long a request may wait for consensus.
    pub request_timeout: Duration,
    /// Largest proposal in bytes.
    pub max_request_bytes: usize,
    /// How much is done for a watch stream at a time.
    pub watch: WatchLimits,
    /// How large the pieces are in which raft does its work.
    pub batches: Batches,
    /// Refuse membership changes that would lose quorum.
    pub strict_reconfig_check: bool,
    /// Applied entries after which a checkpoint is due at the latest.
    pub snapshot_count: u64,
    /// Entries kept in memory behind that for slow followers.
    pub catchup_entries: u64,
    /// Whether writes wait for the disk.
    pub sync: SyncMode,
    /// Applying longer than this is logged.
    pub warn_apply: Duration,
    /// What the state machine is told.
    pub store: StoreConfig,
    /// Whether the leader writes down how long leases still live.
    pub lease_checkpointing: LeaseCheckpointing,
    /// Where clients find this member, as it tells the cluster.
    pub client_urls: Vec<String>,
    /// Time between comparisons of the members' data by the leader; `None` is never.
    pub corrupt_check_interval: Option<Duration>,
    /// Time between comparisons of the hashes of compactions by the leader; `None` is never.
    pub compact_check_interval: Option<Duration>,
}

impl Settings {
    /// Raft ticks in an election timeout.
    pub(crate) fn election_ticks(&self) -> usize {
        let ticks = self.election_timeout.as_millis() / self.tick.as_millis().max(1);
        usize::try_from(ticks).unwrap_or(usize::MAX)
    }
}
