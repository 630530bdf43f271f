//! What a transaction has to answer, worked out in the plainest way from the keys as they were before it.
//!
//! Never: calls the code that it judges.

use std::{cmp::Ordering, collections::BTreeMap};

use bytes::Bytes;
use kvnode_mvcc::{OpResult, Record};
use kvnode_proto::{
    etcdserverpb::{
        Compare, PutRequest, RangeRequest, RequestOp, TxnRequest,
        compare::{CompareResult, TargetUnion},
        range_request::{SortOrder, SortTarget},
        request_op::Request,
    },
    mvccpb::KeyValue,
};

use crate::history::interval;

/// The answer to an operation, in a form that can be compared.
#[derive(Debug, PartialEq)]
pub enum Answer {
    Range { kvs: Vec<KeyValue>, more: bool, count: i64 },
    Put { before: Option<KeyValue> },
    Delete { deleted: i64, before: Vec<KeyValue> },
    Txn { succeeded: bool, answers: Vec<Answer> },
    Empty,
}

impl From<&OpResult> for Answer {
    fn from(result: &OpResult) -> Self {
        let decoded = |records: &[Record]| records.iter().map(Record::to_key_value).collect();
        match result {
            OpResult::Range(range) => {
                Self::Range { kvs: decoded(&range.kvs), more: range.more, count: range.count }
            }
            OpResult::Put(put) => Self::Put { before: put.prev_kv.as_ref().map(Record::to_key_value) },
            OpResult::DeleteRange(delete) => {
                Self::Delete { deleted: delete.deleted, before: decoded(&delete.prev_kvs) }
            }
            OpResult::Txn(txn) => Self::Txn {
                succeeded: txn.succeeded,
                answers: txn.responses.iter().map(Self::from).collect(),
            },
            OpResult::Empty => Self::Empty,
        }
    }
}

type Keys = BTreeMap<Bytes, KeyValue>;

/// Keys on their way through one transaction.
pub struct Model {
    /// All conditions look at these, however deep they stand.
    before: Keys,
    keys: Keys,
    /// The revision that its writes get.
    revision: i64,
}

impl Model {
    pub fn new(before: &[Record], revision: i64) -> Self {
        let before: Keys = before.iter().map(|record| (record.key(), record.to_key_value())).collect();
        Self { keys: before.clone(), before, revision }
    }

    pub fn txn(&mut self, txn: &TxnRequest) -> Answer {
        let succeeded = txn.compare.iter().all(|compare| self.holds(compare));
        let branch = if succeeded { &txn.success } else { &txn.failure };
        Answer::Txn { succeeded, answers: branch.iter().map(|operation| self.run(operation)).collect() }
    }

    fn run(&mut self, operation: &RequestOp) -> Answer {
        match &operation.request {
            Some(Request::RequestRange(range)) => self.range(range),
            Some(Request::RequestPut(put)) => self.put(put),
            Some(Request::RequestDeleteRange(delete)) => {
                let mut before = within(&self.keys, &delete.key, &delete.range_end);
                self.keys.retain(|key, _| before.iter().all(|gone| gone.key != key));
                let deleted = before.len().try_into().unwrap_or(i64::MAX);
                before.retain(|_| delete.prev_kv);
                Answer::Delete { deleted, before }
            }
            Some(Request::RequestTxn(txn)) => self.txn(txn),
            None => Answer::Empty,
        }
    }

    /// A condition holds for every key of its interval. Where there is none, numbers count as 0 and no value compares.
    fn holds(&self, compare: &Compare) -> bool {
        let mut found = within(&self.before, &compare.key, &compare.range_end);
        if found.is_empty() {
            if let Some(TargetUnion::Value(_)) = compare.target_union {
                return false;
            }
            found.push(KeyValue::default());
        }
        found.iter().all(|kv| {
            let order = match &compare.target_union {
                Some(TargetUnion::Version(version)) => kv.version.cmp(version),
                Some(TargetUnion::CreateRevision(revision)) => kv.create_revision.cmp(revision),
                Some(TargetUnion::ModRevision(revision)) => kv.mod_revision.cmp(revision),
                Some(TargetUnion::Value(value)) => kv.value.cmp(value),
                Some(TargetUnion::Lease(lease)) => kv.lease.cmp(lease),
                None => Ordering::Equal,
            };
            match compare.result() {
                CompareResult::Equal => order.is_eq(),
                CompareResult::NotEqual => order.is_ne(),
                CompareResult::Greater => order.is_gt(),
                CompareResult::Less => order.is_lt(),
            }
        })
    }

    fn put(&mut self, put: &PutRequest) -> Answer {
        let before = self.keys.get(&put.key).cloned();
        let old =
            before.clone().unwrap_or(KeyValue { create_revision: self.revision, ..KeyValue::default() });
        let new = KeyValue {
            key: put.key.clone(),
            value: if put.ignore_value { old.value } else { put.value.clone() },
            lease: if put.ignore_lease { old.lease } else { put.lease },
            create_revision: old.create_revision,
            mod_revision: self.revision,
            version: old.version + 1,
        };
        self.keys.insert(put.key.clone(), new);
        Answer::Put { before: before.filter(|_| put.prev_kv) }
    }

    fn range(&self, range: &RangeRequest) -> Answer {
        let mut kvs = within(&self.keys, &range.key, &range.range_end);
        let count = kvs.len().try_into().unwrap_or(i64::MAX);
        let between = |least: i64, revision, most: i64| least <= revision && (most == 0 || revision <= most);
        kvs.retain(|kv| {
            !range.count_only
                && between(range.min_mod_revision, kv.mod_revision, range.max_mod_revision)
                && between(range.min_create_revision, kv.create_revision, range.max_create_revision)
        });
        kvs.sort_by(|a, b| {
            let order = match range.sort_target() {
                SortTarget::Key => a.key.cmp(&b.key),
                SortTarget::Version => a.version.cmp(&b.version),
                SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                SortTarget::Value => a.value.cmp(&b.value),
            };
            if range.sort_order() == SortOrder::Descend { order.reverse() } else { order }
        });
        let limit = usize::try_from(range.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        let more = kvs.len() > limit;
        kvs.truncate(limit);
        for kv in kvs.iter_mut().filter(|_| range.keys_only) {
            kv.value.clear();
            // etcd answers from its index then, which knows no leases, unless it has to sort by value.
            if range.sort_target() != SortTarget::Value {
                kv.lease = 0;
            }
        }
        Answer::Range { kvs, more, count }
    }
}

fn within(keys: &Keys, key: &Bytes, range_end: &Bytes) -> Vec<KeyValue> {
    keys.range(interval(key, range_end)).map(|(_, kv)| kv.clone()).collect()
}
