//! Leader election by a Lease: acquire, renew, release on stop.
//!
//! A holder that cannot renew the lease ends its passes well before another replica may take over, and begins others once it can.
//! If another replica has led since, the process starts over. Decisions are in [`election`]; this is the loop around them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::PostParams;
use kube::{Api, Client};
use thiserror::Error;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub mod election;
mod guarded;

pub use guarded::{Guarded, NotLeading};

use election::{Election, Step};

/// Why the lease was given up.
#[derive(Debug, Error)]
pub enum LeaseError {
    /// Another replica has led, or renewing has failed for too long.
    #[error("lease {name} was not renewed for {silent:?}: {why}; this replica starts over")]
    Lost {
        /// Name of the Lease.
        name: String,
        /// Time since the last renewal.
        silent: Duration,
        /// The last failure.
        why: String,
    },
}

/// How the competition is timed.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// Another replica may take over after this much silence.
    pub duration: Duration,
    /// The holder does nothing more after this much: less than `duration`, so that two never lead at once.
    pub give_up: Duration,
    /// The holder starts over after this much. Waiting mends neither a dead connection nor a certificate that was replaced.
    pub start_over: Duration,
    /// Pause between looks.
    pub retry: Duration,
}

impl Timing {
    /// The proportions client-go uses: 15 s, 10 s, 2 s. Its holders start over as soon as they give up.
    pub fn from_duration_seconds(seconds: u32) -> Self {
        let duration = Duration::from_secs(u64::from(seconds));
        Self { duration, give_up: duration * 2 / 3, start_over: duration * 4, retry: duration * 2 / 15 }
    }
}

/// Proof, at any moment, that this replica still leads.
#[derive(Clone)]
pub struct Leadership {
    started: Instant,
    renewed_millis: Arc<AtomicU64>,
    give_up: Duration,
}

impl Leadership {
    /// True while the last renewal is recent enough that no other replica can have taken over.
    pub fn held(&self) -> bool {
        !self.left().is_zero()
    }

    /// Waits until the last renewal is too old.
    async fn ended(&self) {
        while self.held() {
            tokio::time::sleep(self.left()).await;
        }
    }

    /// How long the last renewal is good for.
    fn left(&self) -> Duration {
        let renewed = Duration::from_millis(self.renewed_millis.load(Ordering::Acquire));
        self.give_up.saturating_sub(self.started.elapsed().saturating_sub(renewed))
    }

    /// Leadership that is held, or was lost, for as long as a test runs.
    #[cfg(test)]
    pub(crate) fn fixed(held: bool) -> Self {
        Self::lasting(if held { Duration::from_secs(3600) } else { Duration::ZERO })
    }

    /// Leadership that lasts so long from each renewal on, the first of which is now.
    #[cfg(test)]
    pub(crate) fn lasting(give_up: Duration) -> Self {
        Self { started: Instant::now(), renewed_millis: Arc::default(), give_up }
    }

    pub(crate) fn renewed(&self, at: Instant) {
        let millis = at.saturating_duration_since(self.started).as_millis();
        self.renewed_millis.store(u64::try_from(millis).unwrap_or(u64::MAX), Ordering::Release);
    }
}

/// The held lease, to be kept by [`Held::keep`].
pub struct Held {
    api: Api<Lease>,
    election: Election,
    timing: Timing,
    leadership: Leadership,
    started: Instant,
}

/// Competes until this replica leads; `None` if `stop` came first.
pub async fn acquire(
    client: Client,
    namespace: &str,
    election: Election,
    timing: Timing,
    stop: &CancellationToken,
) -> Option<Held> {
    let started = Instant::now();
    let leadership =
        Leadership { started, renewed_millis: Arc::new(AtomicU64::new(0)), give_up: timing.give_up };
    let mut held = Held { api: Api::namespaced(client, namespace), election, timing, leadership, started };
    let mut waited_for = String::new();
    loop {
        let asked = Instant::now();
        match tokio::time::timeout(timing.give_up, held.look()).await {
            Ok(Ok(None)) => {
                held.leadership.renewed(asked);
                tracing::info!(lease = held.election.name(), "this replica leads");
                return Some(held);
            }
            Ok(Ok(Some(holder))) if holder != waited_for => {
                tracing::info!(lease = held.election.name(), holder, "another replica leads; waiting");
                waited_for = holder;
            }
            Ok(Ok(Some(_))) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, lease = held.election.name(), "asking for the lease failed");
            }
            Err(_) => tracing::warn!(lease = held.election.name(), "asking for the lease timed out"),
        }
        tokio::select! {
            () = stop.cancelled() => return None,
            () = tokio::time::sleep(timing.retry) => {}
        }
    }
}

impl Held {
    /// The proof to be looked at before anything destructive.
    pub fn leadership(&self) -> Leadership {
        self.leadership.clone()
    }

    /// Renews until `stop`, then releases. While that fails, [`Leadership`] ends in time, and it is held again after the next
    /// renewal. An error means that the lease is lost and the process has to start over.
    pub async fn keep(self, stop: CancellationToken) -> Result<(), LeaseError> {
        let mut renewed = Instant::now();
        loop {
            tokio::select! {
                () = stop.cancelled() => {
                    self.release().await;
                    return Ok(());
                }
                () = tokio::time::sleep(self.timing.retry) => {}
            }
            let asked = Instant::now();
            let why = match tokio::time::timeout(self.timing.give_up, self.renew()).await {
                Ok(Ok(true)) => {
                    renewed = asked;
                    self.leadership.renewed(asked);
                    continue;
                }
                Ok(Ok(false)) => return Err(self.lost(renewed, "another replica has led".to_owned())),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "the Kubernetes API did not answer in time".to_owned(),
            };
            tracing::warn!(lease = self.election.name(), why, "renewing the lease failed");
            if renewed.elapsed() >= self.timing.start_over {
                return Err(self.lost(renewed, why));
            }
        }
    }

    /// One look: `None` if the lease is ours now, else its holder.
    #[expect(
        clippy::disallowed_methods,
        reason = "the lease is what the writer asks for, so it cannot write it"
    )]
    async fn look(&mut self) -> Result<Option<String>, kube::Error> {
        let current = self.api.get_opt(self.election.name()).await?;
        let written = match self.election.step(current.as_ref(), Timestamp::now(), self.started.elapsed()) {
            Step::Create(lease) => self.api.create(&PostParams::default(), &lease).await,
            Step::Write(lease) => {
                self.api.replace(self.election.name(), &PostParams::default(), &lease).await
            }
            Step::Wait { holder } => return Ok(Some(holder)),
        };
        // A conflict is an error like any other: the next look tells who was faster.
        written.map(|_| None)
    }

    /// Renews the lease once. False if it is not as this replica left it, so that another may have led since.
    #[expect(
        clippy::disallowed_methods,
        reason = "the lease is what the writer asks for, so it cannot write it"
    )]
    async fn renew(&self) -> Result<bool, kube::Error> {
        let current = self.api.get_opt(self.election.name()).await?;
        match current.and_then(|lease| self.election.renew(&lease, Timestamp::now())) {
            // Its resourceVersion guards the write.
            Some(lease) => {
                self.api.replace(self.election.name(), &PostParams::default(), &lease).await.map(|_| true)
            }
            None => Ok(false),
        }
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the lease is what the writer asks for, so it cannot write it"
    )]
    async fn release(&self) {
        let released = async {
            let current = self.api.get(self.election.name()).await?;
            match self.election.release(&current, Timestamp::now()) {
                Some(free) => {
                    self.api.replace(self.election.name(), &PostParams::default(), &free).await.map(|_| ())
                }
                None => Ok(()),
            }
        };
        match tokio::time::timeout(self.timing.retry, released).await {
            Ok(Ok(())) => tracing::info!(lease = self.election.name(), "lease released"),
            Ok(Err(error)) => tracing::warn!(%error, "releasing the lease failed; it expires by itself"),
            Err(_) => tracing::warn!("releasing the lease timed out; it expires by itself"),
        }
    }

    fn lost(&self, renewed: Instant, why: String) -> LeaseError {
        LeaseError::Lost { name: self.election.name().to_owned(), silent: renewed.elapsed(), why }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{Request, Response, StatusCode};
    use kube::client::Body;
    use std::sync::Mutex;

    /// A Kubernetes API that knows one Lease, or answers every request with 500.
    #[derive(Clone, Default)]
    struct Server {
        lease: Arc<Mutex<Option<Lease>>>,
        broken: Arc<std::sync::atomic::AtomicBool>,
    }

    impl Server {
        fn client(&self) -> Client {
            let server = self.clone();
            let service = tower::service_fn(move |request: Request<Body>| {
                let server = server.clone();
                async move { Ok::<_, std::convert::Infallible>(server.answer(request).await) }
            });
            Client::new(service, "default")
        }

        async fn answer(&self, request: Request<Body>) -> Response<Body> {
            let (parts, body) = request.into_parts();
            let body = body.collect_bytes().await.unwrap();
            if self.broken.load(Ordering::Acquire) {
                return reply(StatusCode::INTERNAL_SERVER_ERROR, "{}".to_owned());
            }
            let mut stored = self.lease.lock().unwrap();
            if parts.method != http::Method::GET {
                *stored = Some(serde_json::from_slice(&body).unwrap());
            }
            match &*stored {
                Some(lease) => reply(StatusCode::OK, serde_json::to_string(lease).unwrap()),
                None => reply(
                    StatusCode::NOT_FOUND,
                    r#"{"kind":"Status","apiVersion":"v1","status":"Failure","message":"","reason":"NotFound","code":404}"#.to_owned(),
                ),
            }
        }

        fn holder(&self) -> Option<String> {
            self.lease.lock().unwrap().as_ref()?.spec.as_ref()?.holder_identity.clone()
        }

        fn give_to(&self, holder: &str) {
            if let Some(spec) = self.lease.lock().unwrap().as_mut().and_then(|lease| lease.spec.as_mut()) {
                spec.holder_identity = Some(holder.to_owned());
            }
        }
    }

    fn reply(status: StatusCode, body: String) -> Response<Body> {
        Response::builder().status(status).body(Body::from(body.into_bytes())).unwrap()
    }

    async fn lead(server: &Server) -> Held {
        let election = Election::new("l", "a", 15);
        let stop = CancellationToken::new();
        acquire(server.client(), "default", election, Timing::from_duration_seconds(15), &stop).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_releases_the_lease() {
        let server = Server::default();
        let held = lead(&server).await;
        assert_eq!(server.holder().as_deref(), Some("a"));
        let stop = CancellationToken::new();
        stop.cancel();
        held.keep(stop).await.unwrap();
        assert_eq!(server.holder().as_deref(), Some(""));
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_that_cannot_renew_gives_up_before_another_may_take_over() {
        let server = Server::default();
        let held = lead(&server).await;
        let leadership = held.leadership();
        assert!(leadership.held());
        server.broken.store(true, Ordering::Release);
        let began = Instant::now();
        let led_for = async {
            leadership.ended().await;
            began.elapsed()
        };
        let (lost, led_for) = tokio::join!(held.keep(CancellationToken::new()), led_for);
        assert!(led_for < Duration::from_secs(15), "{led_for:?}");
        assert!(matches!(lost, Err(LeaseError::Lost { .. })), "it starts over in the end");
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_leads_again_once_it_can_renew_unless_another_has_led() {
        for (found, leads) in [("a", true), ("b", false), ("", false)] {
            let server = Server::default();
            let held = lead(&server).await;
            let leadership = held.leadership();
            server.broken.store(true, Ordering::Release);
            let kept = tokio::spawn(held.keep(CancellationToken::new()));
            tokio::time::sleep(Duration::from_secs(30)).await;
            assert!(!leadership.held() && !kept.is_finished());
            server.give_to(found);
            server.broken.store(false, Ordering::Release);
            tokio::time::sleep(Duration::from_secs(5)).await;
            assert_eq!((leadership.held(), kept.is_finished()), (leads, !leads), "held by {found:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stolen_lease_ends_leadership_at_once() {
        let server = Server::default();
        let held = lead(&server).await;
        server.give_to("b");
        assert!(held.keep(CancellationToken::new()).await.is_err());
        assert_eq!(server.holder().as_deref(), Some("b"));
    }
}
