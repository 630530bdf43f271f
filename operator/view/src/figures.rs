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
    /// The alarms that it knows of, also those for other members.
    #[serde(skip)]
    pub alarms: Vec<Alarm>,
}

/// An alarm of etcd.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Alarm {
    /// NOSPACE or CORRUPT.
    #[serde(rename = "type")]
    pub kind: String,
    /// ID of the member that it is for, in hexadecimal. 0 stands for all members.
    pub member_id: String,
}

impl Alarm {
    /// Reads a line of metrics, if it tells of an alarm that stands.
    fn of_line(line: &str) -> Option<Self> {
        let labels = line.strip_prefix("etcd_debugging_server_alarms{")?.strip_suffix("} 1")?;
        let label = |name: &str| {
            let value = labels.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))?;
            Some(value.trim_matches('"').to_owned())
        };
        Some(Self { kind: label("alarm_type")?, member_id: label("server_id")? })
    }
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
            alarms: text.lines().filter_map(Alarm::of_line).collect(),
        }
    }
}
