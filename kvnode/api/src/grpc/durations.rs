//! How long requests take, in handles that are looked up once: a label costs more to find than a key.

use std::{borrow::Cow, time::Instant};

use kvnode_metrics::Metrics;
use kvnode_mvcc::Command;
use prometheus::{Histogram, HistogramVec};

/// Durations by what was asked.
pub struct Durations {
    /// Of a range as a whole, and of the reading alone.
    pub range: ByOutcome,
    pub reading: ByOutcome,
    pub read_only_txn: ByOutcome,
    put: ByOutcome,
    txn: ByOutcome,
    delete_range: ByOutcome,
    compaction: ByOutcome,
    lease_grant: ByOutcome,
    lease_revoke: ByOutcome,
    alarm: ByOutcome,
    /// Of those that come too seldom to be kept at hand.
    all: HistogramVec,
}

/// Durations of one kind.
#[derive(Clone)]
pub struct ByOutcome {
    succeeded: Histogram,
    failed: Histogram,
}

impl ByOutcome {
    fn new(seconds: &HistogramVec, kind: Option<&str>) -> Self {
        let labelled = |success| match kind {
            Some(kind) => seconds.with_label_values(&[kind, success]),
            None => seconds.with_label_values(&[success]),
        };
        Self { succeeded: labelled("true"), failed: labelled("false") }
    }

    /// Notes a request that ends now.
    pub fn observe<T, E>(&self, started: Instant, outcome: &Result<T, E>) {
        let histogram = if outcome.is_ok() { &self.succeeded } else { &self.failed };
        histogram.observe(started.elapsed().as_secs_f64());
    }
}

impl Durations {
    pub fn new(metrics: &Metrics) -> Self {
        let request = |kind| ByOutcome::new(&metrics.server.request_seconds, Some(kind));
        Self {
            range: request("Range"),
            reading: ByOutcome::new(&metrics.server.range_seconds, None),
            read_only_txn: request("ReadonlyTxn"),
            put: request("Put"),
            txn: request("Txn"),
            delete_range: request("DeleteRange"),
            compaction: request("Compaction"),
            lease_grant: request("LeaseGrant"),
            lease_revoke: request("LeaseRevoke"),
            alarm: request("Alarm"),
            all: metrics.server.request_seconds.clone(),
        }
    }

    /// Where a command that goes through raft is noted. Every command is noted under its name; the frequent ones are looked up once.
    pub fn of(&self, command: &Command) -> Cow<'_, ByOutcome> {
        Cow::Borrowed(match command {
            Command::Put(_) => &self.put,
            Command::Txn(_) => &self.txn,
            Command::DeleteRange(_) => &self.delete_range,
            Command::Compaction(_) => &self.compaction,
            Command::LeaseGrant(_) => &self.lease_grant,
            Command::LeaseRevoke(_) => &self.lease_revoke,
            Command::Alarm(_) => &self.alarm,
            other => return Cow::Owned(ByOutcome::new(&self.all, Some(other.into()))),
        })
    }
}

#[cfg(test)]
mod tests {
    use kvnode_metrics::MetricsLevel;
    use kvnode_proto::etcdserverpb::{AuthRoleListRequest, AuthUserAddRequest, PutRequest};

    use super::*;

    #[test]
    fn durations_are_told_apart_by_etcds_names() {
        let metrics = Metrics::new(MetricsLevel::Basic);
        let durations = Durations::new(&metrics);
        for command in [
            Command::Put(PutRequest::default()),
            Command::AuthUserAdd(AuthUserAddRequest::default()),
            Command::AuthRoleList(AuthRoleListRequest {}),
        ] {
            durations.of(&command).observe::<_, ()>(Instant::now(), &Ok(()));
        }
        durations.range.observe::<(), _>(Instant::now(), &Err(()));
        let text = String::from_utf8(metrics.render()).unwrap();
        for (success, kind) in
            [(true, "Put"), (true, "AuthUserAdd"), (true, "AuthRoleList"), (false, "Range")]
        {
            let labels = format!("{{success=\"{success}\",type=\"{kind}\"}}");
            let line = format!("etcd_server_request_duration_seconds_count{labels} 1\n");
            assert!(text.contains(&line), "{line}");
        }
    }
}
