//! A web page about all clusters that this operator serves: what they wait for and since when, their members and backups.
//!
//! It shows objects of every namespace, to readers whose own rights may end at one. So there is none unless the operator is told
//! to serve it, and then on its pod's loopback alone: who reads it was allowed to forward a port to this pod. Never: on the port
//! for metrics, which is open to all pods; anything that changes something; what a Secret holds.

#[cfg(test)]
mod browser;
mod html;

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use crds::EtcdCluster;
use jiff::Timestamp;
use kube::ResourceExt;
use operator_view::Seen;

use crate::controller::cache::own;
use crate::controller::caches::Caches;
use crate::controller::context::name_of;
use crate::http::{self, HttpError};

/// What the page shows: everything that the watches see.
#[derive(Clone, Default)]
pub struct Page {
    /// One for each scope whose first lists are complete. A replica that stands by has none.
    scopes: Arc<Mutex<Vec<Caches>>>,
}

impl Page {
    /// Shows what these caches hold, too.
    pub fn show(&self, caches: Caches) {
        self.scopes.lock().unwrap_or_else(PoisonError::into_inner).push(caches);
    }

    /// Serves the page at this port of the loopback for as long as the process runs.
    ///
    /// # Errors
    /// The port is taken.
    pub fn serve(self, port: u16) -> Result<(), HttpError> {
        let listener = http::listen((Ipv4Addr::LOCALHOST, port).into())?;
        let router = Router::new().route("/", get(answer)).with_state(self);
        tokio::spawn(async move {
            // It ends only with the process.
            let _ended = axum::serve(listener, router).await;
        });
        Ok(())
    }

    fn clusters(&self, now: Timestamp) -> Vec<Seen> {
        let scopes = self.scopes.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let of_scope = |caches: &Caches| -> Vec<Seen> {
            caches.clusters.state().into_iter().map(|cluster| see(caches, cluster, now)).collect()
        };
        scopes.iter().flat_map(of_scope).collect()
    }
}

fn see(caches: &Caches, cluster: Arc<EtcdCluster>, now: Timestamp) -> Seen {
    let (namespace, name) = name_of(cluster.as_ref());
    let operations = caches.operations.state().into_iter();
    let near = operations.filter(|operation| operation.namespace().as_ref() == Some(&namespace));
    let mut seen = Seen {
        schedules: own(caches.schedules.of_cluster(&namespace, &name)),
        backups: own(caches.backups.of_cluster(&namespace, &name)),
        operations: own(near),
        users: own(caches.users.of_cluster(&namespace, &name)),
        ..Seen::alone(Arc::unwrap_or_clone(cluster), now)
    };
    seen.keep_its_own();
    seen
}

/// The page runs no script, loads nothing, and stands in no frame.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

async fn answer(State(page): State<Page>, headers: HeaderMap) -> Response {
    if !is_for_loopback(&headers) {
        let why = "this page is for the one who forwards a port to this pod, at http://localhost\n";
        return (StatusCode::MISDIRECTED_REQUEST, why).into_response();
    }
    let now = Timestamp::now();
    respond(&page.clusters(now), now)
}

fn respond(clusters: &[Seen], now: Timestamp) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, html::page(clusters, now)).into_response()
}

/// Whether the request names this machine. Another web page that its reader has open could have its own name point here, and
/// read the answer.
fn is_for_loopback(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let name = match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => name,
        _ => host,
    };
    ["localhost", "127.0.0.1", "[::1]"].contains(&name)
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::Request;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn only_the_machine_that_forwards_the_port_reads_the_page() {
        let router = Router::new().route("/", get(answer)).with_state(Page::default());
        for (host, expected) in [
            ("localhost:8081", StatusCode::OK),
            ("127.0.0.1", StatusCode::OK),
            ("[::1]:8081", StatusCode::OK),
            ("evil.example:8081", StatusCode::MISDIRECTED_REQUEST),
            ("localhost.evil.example", StatusCode::MISDIRECTED_REQUEST),
        ] {
            let request = Request::get("/").header(header::HOST, host).body(Body::empty()).unwrap();
            assert_eq!(router.clone().oneshot(request).await.unwrap().status(), expected, "{host}");
        }
    }
}
