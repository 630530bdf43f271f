//! Measures the way to a member, for metrics.

use std::{sync::Arc, time::Instant};

use tokio::time;

use super::{Context, dial::Line, limits, peer::Peer};

/// Measures until the member is gone.
pub(super) async fn run(context: Arc<Context>, remote: Arc<Peer>) {
    let id = remote.id.to_string();
    let seconds = context.api.metrics().network.peer_round_trip.with_label_values(&[id.as_str()]);
    // Kept from one time to the next: the way is measured, and not the name service or a handshake.
    let mut line = Line::default();
    loop {
        tokio::select! {
            () = remote.gone.cancelled() => return,
            () = time::sleep(limits::PROBE_INTERVAL) => {}
        }
        let start = Instant::now();
        let answer = line.get(&context.dialer, &remote.url(), "/raft/probing", limits::READ_TIMEOUT).await;
        if answer.is_ok() {
            seconds.observe(start.elapsed().as_secs_f64());
        }
    }
}
