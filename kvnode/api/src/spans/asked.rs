//! What a request asks for, as a span with etcd's name and attributes (etcd: `server/etcdserver/v3_server.go` and
//! `tracing.go`). Tools that learn from traces how a cluster is used read them by these names.

use std::any::Any;

use kvnode_mvcc::is_read_only;
use kvnode_proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseRevokeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
    request_op::Request,
};
use opentelemetry::{KeyValue, Value, trace::SpanBuilder};

use crate::{limits, rpc::Rpc};

/// The span of a request of this method; `None` where etcd has none.
pub(super) fn span(rpc: Rpc, request: &dyn Any) -> Option<SpanBuilder> {
    let (name, attributes): (_, Vec<Attribute>) = match rpc {
        Rpc::Range => ("range", range(request.downcast_ref()?)),
        Rpc::RangeStream => {
            let mut attributes = range(request.downcast_ref()?);
            attributes.retain(|(name, _)| *name != "keys_only");
            ("range_streaming", attributes)
        }
        Rpc::Put => ("put", vec![("key", text(&request.downcast_ref::<PutRequest>()?.key))]),
        Rpc::DeleteRange => {
            let request: &DeleteRangeRequest = request.downcast_ref()?;
            let (begin, end) = (text(&request.key), text(&request.range_end));
            ("delete_range", vec![("range_begin", begin), ("range_end", end)])
        }
        Rpc::Txn => ("txn", txn(request.downcast_ref()?)),
        Rpc::Compact => {
            let request: &CompactionRequest = request.downcast_ref()?;
            ("compact", vec![("is_physical", request.physical.into()), ("rev", request.revision.into())])
        }
        Rpc::LeaseGrant => {
            let request: &LeaseGrantRequest = request.downcast_ref()?;
            ("lease_grant", vec![("id", request.id.into()), ("ttl", request.ttl.into())])
        }
        Rpc::LeaseRevoke => {
            ("lease_revoke", vec![("id", request.downcast_ref::<LeaseRevokeRequest>()?.id.into())])
        }
        Rpc::LeaseKeepAlive => {
            ("lease_renew", vec![("id", request.downcast_ref::<LeaseKeepAliveRequest>()?.id.into())])
        }
        Rpc::Watch => ("watch", watch(request.downcast_ref()?)),
        _ => return None,
    };
    let attributes = attributes.into_iter().map(|(name, value)| KeyValue::new(name, value));
    Some(SpanBuilder::from_name(name).with_attributes(attributes))
}

type Attribute = (&'static str, Value);

fn text(key: &[u8]) -> Value {
    String::from_utf8_lossy(&key[..key.len().min(limits::TRACED_KEY_BYTES)]).into_owned().into()
}

fn range(request: &RangeRequest) -> Vec<Attribute> {
    vec![
        ("range_begin", text(&request.key)),
        ("range_end", text(&request.range_end)),
        ("rev", request.revision.into()),
        ("limit", request.limit.into()),
        ("count_only", request.count_only.into()),
        ("keys_only", request.keys_only.into()),
    ]
}

fn watch(request: &WatchCreateRequest) -> Vec<Attribute> {
    vec![
        ("key", text(&request.key)),
        ("range_end", text(&request.range_end)),
        ("start_rev", request.start_revision.into()),
        ("progress_notify", request.progress_notify.into()),
        ("prev_kv", request.prev_kv.into()),
        ("fragment", request.fragment.into()),
    ]
}

fn txn(request: &TxnRequest) -> Vec<Attribute> {
    let TxnRequest { compare, success, failure } = request;
    let operations = || success.iter().filter_map(|RequestOp { request }| request.as_ref());
    let compared = compare.iter().map(|Compare { key, .. }| &key[..]).find(|key| !key.is_empty());
    let first_key = operations().filter_map(key_of).find(|key| !key.is_empty());
    let lease = operations().find_map(|operation| match operation {
        Request::RequestPut(put) => Some(put.lease),
        _ => None,
    });
    vec![
        ("compare_first_key", text(compared.unwrap_or_default())),
        ("success_first_key", text(first_key.unwrap_or_default())),
        ("success_first_type", operations().next().map_or("", type_of).into()),
        ("success_first_lease", lease.unwrap_or(-1).into()),
        ("compare_len", count(compare)),
        ("success_len", count(success)),
        ("failure_len", count(failure)),
        ("read_only", is_read_only(request).into()),
    ]
}

fn key_of(operation: &Request) -> Option<&[u8]> {
    match operation {
        Request::RequestRange(range) => Some(&range.key),
        Request::RequestPut(put) => Some(&put.key),
        Request::RequestDeleteRange(delete) => Some(&delete.key),
        Request::RequestTxn(_) => None,
    }
}

fn type_of(operation: &Request) -> &'static str {
    match operation {
        Request::RequestRange(_) => "range",
        Request::RequestPut(_) => "put",
        Request::RequestDeleteRange(_) => "delete_range",
        Request::RequestTxn(_) => "txn",
    }
}

fn count<T>(items: &[T]) -> Value {
    i64::try_from(items.len()).unwrap_or(i64::MAX).into()
}
