//! What a member says of itself by its metrics.

use serde::Serialize;

/// Figures of one member; one that it does not tell is absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Figures {
    /// Revision of its data.
    pub revision: Option<u64>,
    /// Raft index that it knows to be committed.
    pub committed_index: Option<u64>,
    /// Raft index up to which its data is.
    pub applied_index: Option<u64>,
    /// Bytes that its data takes.
    pub data_bytes: Option<u64>,
    /// Size of its volume.
    pub volume_size_bytes: Option<u64>,
    /// Bytes that can still be written to its volume.
    pub volume_available_bytes: Option<u64>,
}

impl Figures {
    /// Reads what a member serves at `/metrics`.
    pub fn of_metrics(text: &str) -> Self {
        let value = |name: &str| {
            let mut values = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            values.next()?.trim().parse().ok()
        };
        Self {
            revision: value("etcd_debugging_mvcc_current_revision"),
            committed_index: value("etcd_server_proposals_committed_total"),
            applied_index: value("etcd_server_proposals_applied_total"),
            data_bytes: value("etcd_mvcc_db_total_size_in_bytes"),
            volume_size_bytes: value("kvnode_volume_size_bytes"),
            volume_available_bytes: value("kvnode_volume_available_bytes"),
        }
    }
}
