//! Counting what was applied, as etcd's `metrics_txn.go` does: operations, not keys.

use kvnode_mvcc::{Command, OpResult, Response, TxnResult};
use kvnode_proto::etcdserverpb::{PutRequest, RequestOp, TxnRequest, request_op::Request};

use super::{Metrics, families::Mvcc};

/// Operations of one request.
#[derive(Debug, Default, PartialEq, Eq)]
struct Ops {
    ranges: u64,
    puts: u64,
    put_bytes: usize,
    deletes: u64,
}

impl Metrics {
    /// Counts a command that was applied with this response.
    pub fn applied(&self, command: &Command, response: &Response) {
        let mut ops = Ops::default();
        match response {
            Response::Range(_) => ops.ranges += 1,
            Response::DeleteRange(_) => ops.deletes += 1,
            Response::Put(_) => {
                if let Command::Put(put) = command {
                    ops.put(put);
                }
            }
            Response::Txn(result) => {
                if let Command::Txn(txn) = command {
                    ops.txn(txn, result);
                }
            }
            Response::LeaseGrant(lease) => {
                self.lease.granted.inc();
                let seconds = i32::try_from(lease.ttl_seconds).unwrap_or(i32::MAX);
                self.lease.ttl.observe(seconds.into());
            }
            Response::LeaseRevoke => self.lease.revoked.inc(),
            Response::Compact => self.mvcc.compaction_last.set(jiff::Timestamp::now().as_second()),
            Response::LeaseCheckpoint | Response::Alarm(_) | Response::Auth(_) | Response::Noted => {}
        }
        self.mvcc.count(&ops);
    }
}

impl Mvcc {
    fn count(&self, ops: &Ops) {
        self.range_total.inc_by(ops.ranges);
        self.put_total.inc_by(ops.puts);
        self.put_size.add(i64::try_from(ops.put_bytes).unwrap_or(i64::MAX));
        self.delete_total.inc_by(ops.deletes);
        if ops.ranges + ops.puts + ops.deletes > 1 {
            self.txn_total.inc();
        }
    }
}

impl Ops {
    fn put(&mut self, put: &PutRequest) {
        self.puts += 1;
        self.put_bytes += put.key.len() + put.value.len();
    }

    fn txn(&mut self, request: &TxnRequest, result: &TxnResult) {
        let branch = if result.succeeded { &request.success } else { &request.failure };
        for (RequestOp { request }, result) in branch.iter().zip(&result.responses) {
            match (request, result) {
                (Some(Request::RequestPut(put)), OpResult::Put(_)) => self.put(put),
                (Some(Request::RequestTxn(nested)), OpResult::Txn(result)) => self.txn(nested, result),
                (_, OpResult::DeleteRange(_)) => self.deletes += 1,
                (_, OpResult::Range(_)) => self.ranges += 1,
                (_, OpResult::Put(_) | OpResult::Txn(_) | OpResult::Empty) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kvnode_mvcc::{Config, RaftIndex, Store, Term};

    use super::*;
    use crate::MetricsLevel;

    #[test]
    fn operations_of_the_branch_that_ran_are_counted() {
        let metrics = Metrics::new(MetricsLevel::Basic);
        let mut store = Store::new(Config::default());
        let put =
            |key: &'static str| PutRequest { key: key.into(), value: "v".into(), ..PutRequest::default() };
        let op = |request| RequestOp { request: Some(request) };
        let txn = TxnRequest {
            success: vec![op(Request::RequestPut(put("a"))), op(Request::RequestPut(put("bc")))],
            failure: vec![op(Request::RequestPut(put("never")))],
            ..TxnRequest::default()
        };
        for (index, command) in (1..).zip([Command::Put(put("k")), Command::Txn(txn)]) {
            let request = command.into();
            let response = store.apply(RaftIndex(index), Term(1), &request).unwrap();
            metrics.applied(&request.command, &response);
        }
        let mvcc = &metrics.mvcc;
        assert_eq!((mvcc.put_total.get(), mvcc.txn_total.get(), mvcc.delete_total.get()), (3, 1, 0));
        assert_eq!(mvcc.put_size.get(), 2 + 2 + 3);
    }
}
