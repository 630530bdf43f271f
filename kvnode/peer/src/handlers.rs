//! What the peer port answers. Paths, statuses and texts are etcd's (`server/etcdserver/api/rafthttp/http.go`,
//! `etcdhttp/peer.go`, `leasehttp`).

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, Request, Response, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use kvnode_member::{Credentials, LocalMember, MemberError, Refused};
use kvnode_mvcc::{ApplyError, LeaseId, MemberId, ReadError};
use kvnode_proto::{
    ETCD_VERSION,
    etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveResponse, ResponseHeader},
    leasepb::{LeaseInternalRequest, LeaseInternalResponse},
};
use prost::Message as _;
use tracing::warn;

use super::{
    Peers,
    body::next_piece,
    codec::{self, StreamKind},
    dial::{self, Body},
    headers, limits, members,
    refusal::Refusal,
    snapshot::{self, ReceiveError},
    stream::StreamBody,
};

/// A status and what to say with it.
struct HttpError(StatusCode, String);

type Answer = Result<Response<Body>, HttpError>;

impl HttpError {
    fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self(status, text.into())
    }

    fn into_response(self) -> Response<Body> {
        let mut response = Response::new(dial::full(format!("{}\n", self.1)));
        *response.status_mut() = self.0;
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, header::HeaderValue::from_static("text/plain; charset=utf-8"));
        response
    }
}

impl From<Refusal> for HttpError {
    fn from(refusal: Refusal) -> Self {
        let (status, text) = refusal.wire();
        Self::new(status, text)
    }
}

impl From<Refused> for HttpError {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::Removed => Refusal::SenderRemoved.into(),
            // Raft sends again.
            Refused::Full | Refused::NotForUs => {
                Self::new(StatusCode::INTERNAL_SERVER_ERROR, "error processing raft message")
            }
        }
    }
}

/// Answers one request.
pub(super) async fn answer(peers: &Arc<Peers>, request: Request<Incoming>) -> Response<Body> {
    let mut response = match route(peers, request).await {
        Ok(response) => response,
        Err(refusal) => refusal.into_response(),
    };
    let local = &peers.context().local;
    for (name, text) in
        [(headers::CLUSTER_ID, local.cluster.to_string()), (headers::PROCESS, local.process.to_string())]
    {
        if let Ok(value) = text.parse() {
            response.headers_mut().insert(name, value);
        }
    }
    response.headers_mut().insert(headers::SERVER_VERSION, header::HeaderValue::from_static(ETCD_VERSION));
    response
}

/// Every path of the port, behind the only method that it takes; an empty one is any. A path that ends with a slash stands for
/// all below it.
pub const ROUTES: &[(&str, &str)] = &[
    ("POST", "/raft"),
    ("POST", "/raft/snapshot"),
    ("", "/raft/probing"),
    ("GET", "/raft/stream/"),
    ("GET", "/members"),
    ("GET", "/members/hashkv"),
    ("POST", "/members/promote/"),
    ("", "/version"),
    ("GET", "/downgrade/enabled"),
    ("POST", "/leases"),
    ("POST", "/leases/internal"),
];

async fn route(peers: &Arc<Peers>, request: Request<Incoming>) -> Answer {
    let path = request.uri().path().to_owned();
    let not_found = || HttpError::new(StatusCode::NOT_FOUND, "404 page not found");
    let leads_to = |route: &str| if route.ends_with('/') { path.starts_with(route) } else { path == route };
    let (method, route) = ROUTES.iter().find(|(_, route)| leads_to(route)).ok_or_else(not_found)?;
    if !method.is_empty() && request.method() != method {
        return Err(HttpError::new(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed"));
    }
    let below = path.strip_prefix(*route).unwrap_or_default();
    match *route {
        "/raft" => pipeline(peers, request).await,
        "/raft/snapshot" => receive_snapshot(peers, request).await,
        "/raft/probing" => {
            let now = jiff::Timestamp::now();
            json(format!("{{\"OK\":true,\"Now\":\"{now}\"}}\n"))
        }
        "/raft/stream/" => open_stream(peers, &request, below),
        "/members" => json(members::encode_list(&peers.context().api.view().members())),
        "/members/hashkv" => hash_kv(peers, request).await,
        "/members/promote/" => promote(peers, request.headers(), below).await,
        "/version" => json(peers.context().api.version_json()),
        "/downgrade/enabled" => downgrade_enabled(peers).await,
        "/leases" => lease_keep_alive(peers, request).await,
        "/leases/internal" => lease_time_to_live(peers, request).await,
        _ => Err(not_found()),
    }
}

async fn downgrade_enabled(peers: &Peers) -> Answer {
    match peers.context().api.downgrade_enabled().await {
        Ok(enabled) => text(enabled.to_string()),
        Err(error) => {
            Err(HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("failed linearized read: {error}")))
        }
    }
}

fn json(body: impl Into<Bytes>) -> Answer {
    let mut response = Response::new(dial::full(body));
    let value = header::HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, value);
    Ok(response)
}

fn text(body: String) -> Answer {
    Ok(Response::new(dial::full(body)))
}

fn protobuf(message: &impl prost::Message) -> Answer {
    let mut response = Response::new(dial::full(message.encode_to_vec()));
    let value = header::HeaderValue::from_static("application/protobuf");
    response.headers_mut().insert(header::CONTENT_TYPE, value);
    Ok(response)
}

fn no_content() -> Answer {
    let mut response = Response::new(dial::full(""));
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}

async fn whole(request: Request<Incoming>, limit: usize) -> Result<Bytes, HttpError> {
    let failed = || HttpError::new(StatusCode::BAD_REQUEST, "error reading raft message");
    let (mut body, mut whole) = (request.into_body(), BytesMut::new());
    while let Some(piece) = next_piece(&mut body).await.map_err(|_| failed())? {
        if piece.len() > limit - whole.len() {
            return Err(failed());
        }
        whole.extend_from_slice(&piece);
    }
    Ok(whole.freeze())
}

/// Checks that the request is from a member of this cluster. A stranger that says where it lives is remembered, so that it
/// can be answered: it may be a member that this one has not heard of yet.
fn check_sender(peers: &Arc<Peers>, request: &Request<Incoming>) -> Result<(), HttpError> {
    peers.context().local.check(request.headers())?;
    if let Some((id, urls)) = headers::sender(request.headers()) {
        peers.introduce(id, &urls);
    }
    Ok(())
}

async fn pipeline(peers: &Arc<Peers>, request: Request<Incoming>) -> Answer {
    check_sender(peers, &request)?;
    let data = whole(request, limits::POST_BYTES).await?;
    let size = data.len() as u64;
    let message = codec::decode(data)
        .map_err(|_| HttpError::new(StatusCode::BAD_REQUEST, "error unmarshalling raft message"))?;
    if let Some(remote) = peers.get(MemberId(message.from)) {
        remote.received(size);
    }
    peers.context().api.receive(message)?;
    no_content()
}

async fn receive_snapshot(peers: &Arc<Peers>, request: Request<Incoming>) -> Answer {
    check_sender(peers, &request)?;
    let from = headers::sender(request.headers()).map_or_else(String::new, |(id, _)| id.to_string());
    let network = &peers.context().api.metrics().network;
    let start = std::time::Instant::now();
    network.snapshot_receive_inflights.with_label_values(&[from.as_str()]).inc();
    let received = snapshot::receive(peers.context(), request.into_body()).await;
    network.snapshot_receive_inflights.with_label_values(&[from.as_str()]).dec();
    let (message, bytes) = match received {
        Ok(received) => received,
        Err(e @ ReceiveError::NotASnapshot) => {
            return Err(HttpError::new(StatusCode::BAD_REQUEST, e.to_string()));
        }
        Err(ReceiveError::Refused(why)) => return Err(why.into()),
        Err(e) => {
            network.snapshot_receive_failures.with_label_values(&[from.as_str()]).inc();
            warn!(from, error = %e, "failed to save incoming database snapshot");
            return Err(HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, e.to_string()));
        }
    };
    if let Some(remote) = peers.get(MemberId(message.from)) {
        remote.received(bytes);
    }
    peers.context().api.receive_snapshot(message)?;
    network.snapshot_receive_success.with_label_values(&[from.as_str()]).inc();
    network
        .snapshot_receive_seconds
        .with_label_values(&[from.as_str()])
        .observe(start.elapsed().as_secs_f64());
    no_content()
}

fn open_stream(peers: &Arc<Peers>, request: &Request<Incoming>, rest: &str) -> Answer {
    let not_found = |text: &str| HttpError::new(StatusCode::NOT_FOUND, text);
    let local = &peers.context().local;
    local.check(request.headers())?;
    let (kind, from) = match rest.split_once('/') {
        Some(("msgapp", from)) => (StreamKind::Append, from),
        Some(("message", from)) => (StreamKind::Message, from),
        _ => return Err(not_found("invalid path")),
    };
    let from = headers::member_id(from).ok_or_else(|| not_found("invalid from"))?;
    if peers.context().api.is_removed(from) {
        return Err(Refusal::ReaderRemoved.into());
    }
    let Some(remote) = peers.get(from) else {
        if let Some((id, urls)) = headers::sender(request.headers()) {
            peers.introduce(id, &urls);
        }
        return Err(not_found("error sender not found"));
    };
    if headers::text(request.headers(), headers::RAFT_TO) != Some(&local.member.to_string()) {
        return Err(HttpError::new(StatusCode::PRECONDITION_FAILED, "to field mismatch"));
    }
    Ok(Response::new(StreamBody::attach(&remote, kind).boxed()))
}

fn local(peers: &Arc<Peers>) -> Result<LocalMember, HttpError> {
    let starting = || HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "etcdserver: server is starting");
    peers.context().api.local().ok_or_else(starting)
}

/// The hash of the key space up to a revision, for a member that compares.
async fn hash_kv(peers: &Arc<Peers>, request: Request<Incoming>) -> Answer {
    let cluster = headers::text(request.headers(), headers::CLUSTER_ID).unwrap_or_default();
    if !cluster.is_empty() && cluster != peers.context().local.cluster.to_string() {
        return Err(Refusal::ClusterMismatch.into());
    }
    let data = whole(request, limits::ANSWER_BYTES).await?;
    let revision = members::decode_hash_request(&data)
        .map_err(|_| HttpError::new(StatusCode::BAD_REQUEST, "error unmarshalling request"))?;
    match local(peers)?.hash_kv(revision).await {
        Ok((hash, current)) => json(members::encode_hash(&hash, current)),
        Err(e) => {
            warn!("requested-revision" = revision.0, error = %e, "failed to get hashKV");
            Err(match e {
                MemberError::Apply(ApplyError::Read(ReadError::Compacted(_))) => Refusal::Compacted.into(),
                MemberError::Apply(ApplyError::Read(ReadError::FutureRevision(_))) => {
                    Refusal::FutureRevision.into()
                }
                other => HttpError::new(StatusCode::BAD_REQUEST, other.to_string()),
            })
        }
    }
}

/// Promotes on behalf of the user whose token another member hands on.
async fn promote(peers: &Arc<Peers>, headers: &HeaderMap, id: &str) -> Answer {
    let missing = || HttpError::new(StatusCode::NOT_FOUND, format!("member {id} not found in cluster"));
    let member = id.parse().map(MemberId).map_err(|_| missing())?;
    let local = local(peers)?;
    let token = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let token = token.map(|token| token.strip_prefix("Bearer ").unwrap_or(token).to_owned());
    let outcome = match local.check_admin(&Credentials { token, common_name: None }).await {
        Ok(()) => local.promote_here(member).await,
        Err(e) => Err(e),
    };
    match outcome {
        Ok(members) => json(members::encode_list(&members)),
        Err(e) => {
            warn!("member-id" = %member, error = %e, "failed to promote a member");
            Err(promotion_refusal(&e))
        }
    }
}

fn promotion_refusal(error: &MemberError) -> HttpError {
    let status = match error {
        MemberError::MemberNotFound => return Refusal::MemberNotFound.into(),
        MemberError::NotLearner => return Refusal::NotLearner.into(),
        MemberError::LearnerNotReady => return Refusal::LearnerNotReady.into(),
        MemberError::NotLeader | MemberError::NoLeader => StatusCode::SERVICE_UNAVAILABLE,
        MemberError::Timeout | MemberError::TimeoutConnectionLost | MemberError::TimeoutLeaderFailed => {
            StatusCode::REQUEST_TIMEOUT
        }
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    HttpError::new(status, error.to_string())
}

fn lease_refusal(error: &MemberError) -> HttpError {
    match error {
        MemberError::LeaseNotFound => Refusal::LeaseNotFound.into(),
        MemberError::TimeoutWaitApplied => Refusal::ApplyTimeout.into(),
        other => HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, other.to_string()),
    }
}

async fn lease_keep_alive(peers: &Arc<Peers>, request: Request<Incoming>) -> Answer {
    let data = whole(request, limits::ANSWER_BYTES).await?;
    let request = LeaseKeepAliveRequest::decode(data)
        .map_err(|_| HttpError::new(StatusCode::BAD_REQUEST, "error unmarshalling request"))?;
    let ttl = local(peers)?.renew_here(LeaseId(request.id)).await.map_err(|e| lease_refusal(&e))?;
    protobuf(&LeaseKeepAliveResponse { header: None, id: request.id, ttl })
}

async fn lease_time_to_live(peers: &Arc<Peers>, request: Request<Incoming>) -> Answer {
    let data = whole(request, limits::ANSWER_BYTES).await?;
    let request = LeaseInternalRequest::decode(data)
        .ok()
        .and_then(|r| r.lease_time_to_live_request)
        .ok_or_else(|| HttpError::new(StatusCode::BAD_REQUEST, "error unmarshalling request"))?;
    let ttl = local(peers)?.time_to_live_here(LeaseId(request.id)).await.map_err(|e| lease_refusal(&e))?;
    let keys = if request.keys { ttl.keys } else { Vec::new() };
    protobuf(&LeaseInternalResponse {
        lease_time_to_live_response: Some(LeaseTimeToLiveResponse {
            header: Some(ResponseHeader::default()),
            id: request.id,
            ttl: ttl.ttl_seconds,
            granted_ttl: ttl.granted_seconds,
            keys,
        }),
    })
}
