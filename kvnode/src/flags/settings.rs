//! What each part of the process is told, from the flags. The parts do not know the flags.

use kvnode_api::{Http2, HttpRules, limits::GRPC_OVERHEAD_BYTES};
use kvnode_member::{Settings, SyncMode, limits::Batches};
use kvnode_mvcc::{Config as StoreConfig, lease::clock::LeaseCheckpointing, watch::WatchLimits};
use kvnode_net::tls::{Policy, SelfSigned};
use kvnode_raft::PreVote;
use kvnode_storage::layout::DataDir;

use super::Config;

impl Config {
    /// For the member.
    pub fn member(&self) -> Settings {
        Settings {
            tick: self.heartbeat_interval,
            election_timeout: self.election_timeout,
            initial_election_tick_advance: self.initial_election_tick_advance,
            pre_vote: if self.pre_vote { PreVote::On } else { PreVote::Off },
            request_timeout: self.request_timeout(),
            max_request_bytes: self.max_request_bytes,
            watch: WatchLimits {
                fragment_bytes: self.max_request_bytes + GRPC_OVERHEAD_BYTES,
                ..WatchLimits::default()
            },
            batches: Batches::default(),
            strict_reconfig_check: self.strict_reconfig_check,
            snapshot_count: self.snapshot_count,
            catchup_entries: self.snapshot_catchup_entries,
            sync: if self.unsafe_no_fsync { SyncMode::Never } else { SyncMode::Always },
            warn_apply: self.warning_apply_duration,
            store: self.store(),
            lease_checkpointing: match self.features.lease_checkpoint {
                true => LeaseCheckpointing::On,
                false => LeaseCheckpointing::Off,
            },
            client_urls: self.advertise_client_urls.iter().map(ToString::to_string).collect(),
            corrupt_check_interval: Some(self.corrupt_check_time).filter(|interval| !interval.is_zero()),
            compact_check_interval: self.features.compact_hash_check.then_some(self.compact_hash_check_time),
        }
    }

    /// For the state machine.
    pub fn store(&self) -> StoreConfig {
        // Three heartbeats of an election timeout and a half, in whole seconds (etcd's `minTTL`).
        let min_ttl = (self.election_timeout + self.election_timeout / 2).as_millis().div_ceil(1000);
        StoreConfig {
            min_lease_ttl_seconds: i64::try_from(min_ttl).unwrap_or(i64::MAX),
            max_learners: self.max_learners,
            quota_bytes: self.quota_bytes(),
        }
    }

    /// For the services of the client port.
    pub fn services(&self) -> kvnode_api::Settings {
        kvnode_api::Settings {
            max_request_bytes: self.max_request_bytes,
            max_txn_ops: self.max_txn_ops,
            max_concurrent_streams: self.max_concurrent_streams,
            quota_bytes: self.quota_bytes(),
            told_quota_bytes: self.told_quota_bytes(),
            client_cert_auth: self.client_tls.client_cert_auth,
            bcrypt_cost: self.bcrypt_cost,
            election_timeout: self.election_timeout,
            warn_unary_request: self.warning_unary_request_duration,
            watch_progress_interval: self.watch_progress_notify_interval,
            stop_grpc_service_on_defrag: self.features.stop_grpc_service_on_defrag,
        }
    }

    /// For connections of clients.
    pub fn http2(&self) -> Http2 {
        Http2 {
            max_concurrent_streams: self.max_concurrent_streams,
            keepalive_interval: Some(self.grpc_keepalive_interval).filter(|interval| !interval.is_zero()),
            keepalive_timeout: self.grpc_keepalive_timeout,
        }
    }

    /// For HTTP requests of clients.
    pub fn http_rules(&self) -> HttpRules {
        HttpRules {
            hosts: self.host_whitelist.clone(),
            origins: self.cors.clone(),
            certificates: self.client_tls.client_cert_auth && self.enable_grpc_gateway,
        }
    }

    /// For TLS of every port.
    pub fn tls_policy(&self) -> Policy {
        Policy {
            min: self.tls_min_version,
            max: self.tls_max_version,
            cipher_suites: self.cipher_suites.clone(),
        }
    }

    /// For the certificates of `--auto-tls` and `--peer-auto-tls`.
    pub fn self_signed(&self) -> SelfSigned {
        let dir = DataDir::new(&self.data_dir).fixtures();
        SelfSigned { dir, validity_years: self.self_signed_cert_validity }
    }
}
