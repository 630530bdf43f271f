//! Promises about the port for metrics and health, kept without a socket and a clock.

use kvnode_metrics::{Metrics, MetricsLevel};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use super::*;
use crate::{Boot, Health};

fn observation(metrics: Arc<Metrics>) -> Observation {
    let health = Arc::new(Health::new(Arc::new(Boot::default()), String::new()));
    let endpoints = Endpoints::new(health, metrics, Duration::from_secs(7));
    Observation::new(Arc::new(endpoints), None, CancellationToken::new())
}

fn connect(to: &Observation) -> DuplexStream {
    let (client, server) = tokio::io::duplex(64 * 1024);
    tokio::spawn(to.clone().begin(server, "pipe"));
    client
}

async fn answer_to(request: &[u8]) -> String {
    answer_of(&observation(Metrics::new(MetricsLevel::Basic)), request).await
}

async fn answer_of(port: &Observation, request: &[u8]) -> String {
    let mut client = connect(port);
    client.write_all(request).await.unwrap();
    let mut answer = Vec::new();
    client.read_to_end(&mut answer).await.unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

#[tokio::test(start_paused = true)]
async fn a_request_is_answered_before_its_body_comes() {
    let begun = tokio::time::Instant::now();
    let answer = answer_to(b"POST /metrics HTTP/1.1\r\nhost: a\r\ncontent-length: 1000000\r\n\r\nhalf").await;
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("connection: close\r\n"), "{answer}");
    assert_eq!(begun.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn http2_and_silence_are_not_listened_to() {
    assert_eq!(answer_to(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await, "");
    for (request, seconds) in [
        (&b""[..], limits::FIRST_BYTE_SECONDS),
        (b"GET /livez HTTP/1.1\r\n", limits::OBSERVER_HEAD_SECONDS),
        (b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n", limits::OBSERVER_IDLE_SECONDS),
    ] {
        let begun = tokio::time::Instant::now();
        answer_to(request).await;
        assert_eq!(begun.elapsed().as_secs(), seconds, "{}", request.escape_ascii());
    }
}

#[tokio::test(start_paused = true)]
async fn a_probe_does_not_wait_for_the_scrapes_that_strangers_have_queued() {
    let metrics = Metrics::new(MetricsLevel::Basic);
    let port = observation(Arc::clone(&metrics));
    let mut strangers: Vec<DuplexStream> = (0..20).map(|_| connect(&port)).collect();
    for stranger in &mut strangers {
        stranger.write_all(&b"GET /metrics HTTP/1.1\r\nhost: a\r\n\r\n".repeat(10)).await.unwrap();
    }
    let answer = answer_of(&port, b"GET /livez HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 "), "{answer}");
    let scrapes = metrics.server.scrapes.with_label_values(&["200"]).get();
    assert!(scrapes < 5, "the probe waited for {scrapes} scrapes");
}
