//! HTTP beside gRPC: `/health`, `/livez`, `/readyz`, `/version`, `/metrics`, `/debug/vars`, `/debug/pprof/`, as etcd answers them
//! (`server/etcdserver/api/etcdhttp`). All are served on the client port; metrics and health also on
//! `--listen-metrics-urls`, from the first moment, while the member may still be waiting to be let into its cluster.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use http::{Method, Response, StatusCode, header, request::Parts};
use http_body::Body as _;
use http_body_util::{BodyExt as _, Limited};
use kvnode_contract::REPORT_PATH;
use kvnode_metrics::{CONTENT_TYPE, Metrics};
use kvnode_proto::ETCD_VERSION;
use percent_encoding::percent_decode_str;
use tokio::{sync::Mutex, task::yield_now};
use tonic::body::Body;
use tracing::{error, warn};

use super::{
    health::Health,
    limits, observe,
    profile::{self, Profiler},
    vars,
};

/// The endpoints of one process.
pub struct Endpoints {
    health: Arc<Health>,
    metrics: Arc<Metrics>,
    /// What one check may take.
    timeout: Duration,
    /// `None` where profiles are not served.
    profiler: Option<Profiler>,
    /// Held by the scrape whose turn it is.
    scraping: Mutex<()>,
}

/// One check of `/livez` or `/readyz`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
}

const LIVEZ: &[Check] = &[Check::SerializableRead];
const READYZ: &[Check] =
    &[Check::DataCorruption, Check::SerializableRead, Check::LinearizableRead, Check::NonLearner];

impl Check {
    fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
        }
    }
}

/// Where a request came in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    Client,
    /// Open to more than clients, often without TLS: it tells how the member is, and nothing about how it was set up.
    Observation,
}

/// What can be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Endpoint {
    Health,
    Version,
    Metrics,
    Variables,
    Profile(profile::Kind),
    /// What the member tells its operator and its siblings.
    Report,
    /// `/livez`, `/readyz`, or one check of theirs.
    Checks(&'static str, &'static [Check]),
}

/// Every path with the one port that answers it, where it is not for both. Each check of `/livez` and `/readyz` has a path below
/// theirs, besides.
const PATHS: &[(&str, Option<Port>, Endpoint)] = &[
    ("/health", None, Endpoint::Health),
    ("/livez", None, Endpoint::Checks("livez", LIVEZ)),
    ("/readyz", None, Endpoint::Checks("readyz", READYZ)),
    ("/metrics", None, Endpoint::Metrics),
    (REPORT_PATH, Some(Port::Observation), Endpoint::Report),
    ("/version", Some(Port::Client), Endpoint::Version),
    ("/debug/vars", Some(Port::Client), Endpoint::Variables),
    ("/debug/pprof/", Some(Port::Client), Endpoint::Profile(profile::Kind::Index)),
    ("/debug/pprof/profile", Some(Port::Client), Endpoint::Profile(profile::Kind::Cpu)),
    ("/debug/pprof/heap", Some(Port::Client), Endpoint::Profile(profile::Kind::Heap)),
];

impl Endpoint {
    fn of(path: &str, port: Port) -> Option<Self> {
        let mut here = PATHS.iter().filter(|(_, only, _)| only.is_none_or(|only| only == port));
        if let Some((.., endpoint)) = here.find(|(known, ..)| *known == path) {
            return Some(*endpoint);
        }
        let one = |prefix: &str, kind, checks: &'static [Check]| {
            let name = path.strip_prefix(prefix)?;
            let at = checks.iter().position(|check| check.name() == name)?;
            Some(Self::Checks(kind, &checks[at..=at]))
        };
        one("/livez/", "livez", LIVEZ).or_else(|| one("/readyz/", "readyz", READYZ))
    }
}

impl Endpoints {
    /// `timeout` is what one check may take.
    #[must_use]
    pub fn new(health: Arc<Health>, metrics: Arc<Metrics>, timeout: Duration) -> Self {
        Self { health, metrics, timeout, profiler: None, scraping: Mutex::new(()) }
    }

    /// Every path that one of the ports answers.
    pub fn paths() -> impl Iterator<Item = &'static str> {
        PATHS.iter().map(|(path, ..)| *path)
    }

    /// Serves profiles to clients, too.
    #[must_use]
    pub fn with_profiles(self) -> Self {
        Self { profiler: Some(Profiler::default()), ..self }
    }

    /// Answers one request.
    pub async fn call(&self, request: &Parts, port: Port) -> Response<Body> {
        let response = self.answer(request, port).await;
        if request.method == Method::HEAD { without_body(response) } else { response }
    }

    async fn answer(&self, request: &Parts, port: Port) -> Response<Body> {
        let path = percent_decode_str(request.uri.path()).decode_utf8_lossy();
        let Some(endpoint) = Endpoint::of(&path, port) else {
            return not_found();
        };
        // Metrics are told to all methods: the handler is not etcd's own.
        if request.method != Method::GET && endpoint != Endpoint::Metrics {
            return method_not_allowed();
        }
        let query = Query::read(request.uri.query().unwrap_or_default());
        match endpoint {
            Endpoint::Health => self.health(&query).await,
            Endpoint::Version => self.version(),
            Endpoint::Metrics => self.metrics().await,
            Endpoint::Report => {
                let report = self.health.report().await;
                answer(StatusCode::OK, "application/json; charset=utf-8", report.to_json())
            }
            Endpoint::Variables => {
                answer(StatusCode::OK, "application/json; charset=utf-8", vars::text(&self.health))
            }
            Endpoint::Profile(kind) => self.profile(kind, &query).await,
            Endpoint::Checks(kind, checks) => self.checks(kind, checks, &query).await,
        }
    }

    async fn profile(&self, kind: profile::Kind, query: &Query) -> Response<Body> {
        let Some(profiler) = &self.profiler else { return not_found() };
        let made = match kind {
            profile::Kind::Index => {
                return answer(StatusCode::OK, "text/plain; charset=utf-8", profile::INDEX);
            }
            profile::Kind::Cpu => profiler.cpu(query.seconds).await,
            profile::Kind::Heap => Ok(profile::heap(&self.health).await),
        };
        match made {
            Ok(profile) => {
                let mut response = answer(StatusCode::OK, "application/octet-stream", profile);
                no_sniff(&mut response);
                response
            }
            Err(error) => failure(error.status(), &error.to_string()),
        }
    }

    async fn health(&self, query: &Query) -> Response<Body> {
        let reason = self.unhealthy(query).await;
        let health = if reason.is_none() { "true" } else { "false" };
        let body = serde_json::json!({ "health": health, "reason": reason.as_deref().unwrap_or("") });
        if reason.is_none() {
            self.metrics.server.health_success.inc();
            return answer(StatusCode::OK, "text/plain; charset=utf-8", body.to_string());
        }
        self.metrics.server.health_failures.inc();
        warn!(output = %body, "status-code" = 503, "/health error");
        failure(StatusCode::SERVICE_UNAVAILABLE, &body.to_string())
    }

    /// What is wrong, in etcd's words.
    async fn unhealthy(&self, query: &Query) -> Option<String> {
        if let Some(reason) = self.health.waiting() {
            return Some(reason);
        }
        if let Some(alarm) = self.health.alarms().iter().find(|alarm| !query.excludes(alarm)) {
            return Some(format!("ALARM {alarm}"));
        }
        if !query.serializable && !self.health.has_leader() {
            return Some("RAFT NO LEADER".to_owned());
        }
        if query.serializable {
            return None;
        }
        self.linearizable().await.err().map(|error| format!("RANGE ERROR:{error}"))
    }

    async fn linearizable(&self) -> Result<(), String> {
        match tokio::time::timeout(self.timeout, self.health.linearize()).await {
            Ok(result) => result,
            Err(_) => Err("context deadline exceeded".to_owned()),
        }
    }

    async fn checks(&self, kind: &'static str, checks: &[Check], query: &Query) -> Response<Body> {
        let mut lines = String::new();
        let mut failed = false;
        for check in checks.iter().filter(|check| !query.excludes(check.name())) {
            let (status, line) = match self.check(kind, *check).await {
                Ok(()) => ("success", format!("[+]{} ok\n", check.name())),
                Err(why) => ("error", format!("[-]{} failed: {why}\n", check.name())),
            };
            failed |= status == "error";
            lines.push_str(&line);
            let server = &self.metrics.server;
            server.healthcheck.with_label_values(&[kind, check.name()]).set(i64::from(status == "success"));
            server.healthchecks.with_label_values(&[kind, check.name(), status]).inc();
        }
        if failed {
            error!(path = kind, reason = lines, "status-code" = 503, "Health check error");
            return failure(StatusCode::SERVICE_UNAVAILABLE, &lines);
        }
        let body = if query.verbose { lines + "ok\n" } else { "ok\n".to_owned() };
        let mut response = answer(StatusCode::OK, "text/plain; charset=utf-8", body);
        no_sniff(&mut response);
        response
    }

    async fn check(&self, kind: &str, check: Check) -> Result<(), String> {
        // A member that waits for its ticket is alive, and ready for nothing.
        if let Some(reason) = self.health.waiting() {
            return if kind == "livez" { Ok(()) } else { Err(reason) };
        }
        match check {
            Check::DataCorruption if self.health.alarms().contains(&"CORRUPT") => {
                Err("alarm activated: CORRUPT".to_owned())
            }
            Check::DataCorruption | Check::SerializableRead => Ok(()),
            Check::LinearizableRead => self.linearizable().await,
            Check::NonLearner if self.health.is_learner() => Err("not supported for learner".to_owned()),
            Check::NonLearner => Ok(()),
        }
    }

    fn version(&self) -> Response<Body> {
        let versions = self.health.versions();
        let body = format!(
            "{{\"etcdserver\":\"{ETCD_VERSION}\",\"etcdcluster\":\"{}\",\"storage\":\"{}\",\"kvnode\":\"{}\"}}",
            versions.cluster.as_deref().unwrap_or("not_decided"),
            versions.storage.as_deref().unwrap_or("unknown"),
            env!("CARGO_PKG_VERSION"),
        );
        answer(StatusCode::OK, "application/json", body)
    }

    /// A scrape keeps the thread busy, and any pod may ask for one. So all other work gets a turn between two of them, and the
    /// kubelet's probe waits for one scrape instead of all that are queued.
    async fn metrics(&self) -> Response<Body> {
        let _turn = self.scraping.lock().await;
        yield_now().await;
        let server = &self.metrics.server;
        server.scrapes_in_flight.inc();
        observe::observe(&self.health, &self.metrics);
        let text = self.metrics.render();
        server.scrapes_in_flight.dec();
        server.scrapes.with_label_values(&["200"]).inc();
        answer(StatusCode::OK, CONTENT_TYPE, text)
    }
}

/// The parameters that any endpoint understands.
#[derive(Debug, Default, PartialEq, Eq)]
struct Query {
    exclude: BTreeSet<String>,
    serializable: bool,
    verbose: bool,
    seconds: Option<u64>,
}

impl Query {
    fn read(text: &str) -> Self {
        let mut query = Self::default();
        for pair in text.split('&') {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            match name {
                "exclude" if !value.is_empty() => {
                    query.exclude.insert(value.to_owned());
                }
                "serializable" => query.serializable = value == "true",
                "verbose" => query.verbose = true,
                "seconds" => query.seconds = value.parse().ok(),
                _ => {}
            }
        }
        query
    }

    fn excludes(&self, name: &str) -> bool {
        self.exclude.contains(name)
    }
}

fn answer(status: StatusCode, kind: &'static str, body: impl Into<bytes::Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::new(http_body_util::Full::new(body.into())));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, http::HeaderValue::from_static(kind));
    response
}

/// HTTP/2 would send the body after a HEAD, too.
fn without_body(response: Response<Body>) -> Response<Body> {
    let (mut head, body) = response.into_parts();
    if let Some(length) = body.size_hint().exact() {
        head.headers.insert(header::CONTENT_LENGTH, length.into());
    }
    Response::from_parts(head, Body::empty())
}

fn no_sniff(response: &mut Response<Body>) {
    let value = http::HeaderValue::from_static("nosniff");
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, value);
}

/// As Go's `http.Error`: plain text with a line end.
pub(super) fn failure(status: StatusCode, text: &str) -> Response<Body> {
    let mut response = answer(status, "text/plain; charset=utf-8", format!("{text}\n"));
    no_sniff(&mut response);
    response
}

fn method_not_allowed() -> Response<Body> {
    let mut response = failure(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    response.headers_mut().insert(header::ALLOW, http::HeaderValue::from_static("GET"));
    response
}

/// The answer to an unknown path.
pub fn not_found() -> Response<Body> {
    failure(StatusCode::NOT_FOUND, "404 page not found")
}

/// Takes in a body that no method reads. An answer that comes before the end of its request is lost on some clients: curl
/// takes what HTTP/2 then says about the request for an error of the answer.
pub(super) async fn swallow(body: Body) {
    let taken = Limited::new(body, limits::UNREAD_BODY_BYTES).collect();
    // A client that sends more than this, is slower, or breaks off, may lose the answer.
    let _ = tokio::time::timeout(Duration::from_secs(limits::HTTP_BODY_SECONDS), taken).await;
}

#[cfg(test)]
mod tests;
