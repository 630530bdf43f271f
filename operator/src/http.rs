//! Health, metrics and the progress of Jobs over plain HTTP/1.1. Any pod may ask, so a connection is for one request, few are open at
//! once, and none for long. Never: anything that needs authentication, or that changes something.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::serve::Listener;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use kvnode_net::Newest;
use socket2::{Domain, Protocol, Socket, Type};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;

use crate::limits;
use crate::metrics::Metrics;

/// Connections that wait to be accepted: probes and scrapers are few.
const BACKLOG: i32 = 128;

/// Why the server cannot run.
#[derive(Debug, Error)]
pub enum HttpError {
    /// The address cannot be listened on.
    #[error("listening on {address} failed: {source}; choose another address or port")]
    Listen { address: SocketAddr, source: std::io::Error },
}

/// Whether this process does its work: a replica without the lease does so by waiting.
#[derive(Clone, Default)]
pub struct Readiness(Arc<AtomicBool>);

impl Readiness {
    /// From now on `/readyz` answers 200.
    pub fn ready(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// From now on `/readyz` answers 503: the watches are not filled.
    pub fn not_ready(&self) {
        self.0.store(false, Ordering::Release);
    }

    fn get(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

#[derive(Clone)]
struct Shared {
    metrics: Arc<Metrics>,
    readiness: Readiness,
}

/// Serves for as long as the process runs.
pub async fn serve(listener: TcpListener, metrics: Arc<Metrics>, readiness: Readiness) {
    serve_routes(listener, router(metrics, readiness)).await;
}

/// Serves these routes for as long as it is polled.
pub async fn serve_routes(mut listener: TcpListener, router: Router) -> Infallible {
    // A probe is heard, whatever else is open.
    let mut observers = Newest::of(limits::OBSERVERS);
    loop {
        let (io, remote) = Listener::accept(&mut listener).await;
        let observer = tokio::spawn(answer(io, router.clone()));
        observers.admit(Some(remote.ip().to_canonical()), observer.abort_handle());
    }
}

/// Answers one request. What has not come or is not taken in time is given up.
async fn answer(io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, router: Router) {
    let mut http = http1::Builder::new();
    http.keep_alive(false);
    let connection = http.serve_connection(TokioIo::new(io), TowerToHyperService::new(router));
    let _ended = tokio::time::timeout(limits::OBSERVER_DEADLINE, connection).await;
}

/// Listens for [`serve`]. All addresses means IPv4's too, whatever the system's default for IPv6 sockets is; and IPv4's alone
/// where there is no IPv6.
pub fn listen(address: SocketAddr) -> Result<TcpListener, HttpError> {
    let any = address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED);
    let bound = match bind(address) {
        Err(error) if any && error.kind() != ErrorKind::AddrInUse => {
            bind(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port()))
        }
        outcome => outcome,
    };
    bound.map_err(|source| HttpError::Listen { address, source })
}

fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        socket.set_only_v6(false)?;
    }
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;
    TcpListener::from_std(socket.into())
}

fn router(metrics: Arc<Metrics>, readiness: Readiness) -> Router {
    Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(exposition))
        .with_state(Shared { metrics, readiness })
}

async fn readyz(State(shared): State<Shared>) -> Response {
    if shared.readiness.get() {
        "ok\n".into_response()
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "waiting for the first lists of watched objects\n").into_response()
    }
}

async fn exposition(State(shared): State<Shared>) -> Response {
    match shared.metrics.text() {
        Ok(text) => {
            ([(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text)
                .into_response()
        }
        Err(error) => {
            (StatusCode::INTERNAL_SERVER_ERROR, format!("encoding metrics failed: {error}\n")).into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;
    use http::Request;
    use http_body_util::BodyExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::Instant;
    use tower::ServiceExt;

    async fn get(router: &Router, path: &str) -> (StatusCode, String) {
        let request = Request::get(path).body(Body::empty()).unwrap();
        let response = router.clone().oneshot(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }

    #[tokio::test]
    async fn all_addresses_are_those_of_ipv4_too() {
        let listener = listen("[::]:0".parse().unwrap()).unwrap();
        let port = listener.local_addr().unwrap().port();
        let ipv4 = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port);
        tokio::net::TcpStream::connect(ipv4).await.unwrap();
        if listener.local_addr().unwrap().is_ipv6() {
            let ipv6 = SocketAddr::new(Ipv6Addr::LOCALHOST.into(), port);
            tokio::net::TcpStream::connect(ipv6).await.unwrap();
        }
    }

    #[tokio::test]
    async fn readiness_follows_the_watches_and_liveness_does_not() {
        let readiness = Readiness::default();
        let router = router(Arc::new(Metrics::new()), readiness.clone());
        assert_eq!(get(&router, "/livez").await.0, StatusCode::OK);
        assert_eq!(get(&router, "/readyz").await.0, StatusCode::SERVICE_UNAVAILABLE);
        readiness.ready();
        assert_eq!(get(&router, "/readyz").await.0, StatusCode::OK);
    }

    #[tokio::test]
    async fn metrics_name_the_version() {
        let router = router(Arc::new(Metrics::new()), Readiness::default());
        let (status, text) = get(&router, "/metrics").await;
        assert_eq!(status, StatusCode::OK);
        assert!(
            text.contains(concat!("kvnode_operator_build_info{version=\"", env!("CARGO_PKG_VERSION"), "\",")),
            "{text}"
        );
    }

    /// What comes back for these bytes before the connection ends.
    async fn answer_to(request: &[u8]) -> String {
        let (mut client, server) = tokio::io::duplex(1 << 16);
        tokio::spawn(answer(server, router(Arc::new(Metrics::new()), Readiness::default())));
        client.write_all(request).await.unwrap();
        let mut answer = Vec::new();
        client.read_to_end(&mut answer).await.unwrap();
        String::from_utf8_lossy(&answer).into_owned()
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_is_for_one_request_of_http1_and_ends_in_time() {
        let request = b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n";
        let answer = answer_to(&request.repeat(2)).await;
        assert!(answer.starts_with("HTTP/1.1 200") && answer.matches("HTTP/1.1").count() == 1, "{answer}");
        assert!(!answer_to(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.contains("200"));
        for silent in [&b""[..], b"GET /livez HTTP/1.1\r\n"] {
            let begun = Instant::now();
            assert_eq!(answer_to(silent).await, "");
            assert_eq!(begun.elapsed().as_secs(), limits::OBSERVER_DEADLINE.as_secs());
        }
    }
}
