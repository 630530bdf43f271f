//! One connection in the clear: which version of HTTP it speaks, and how long it may take to say something.
//!
//! [`pace`] gives HTTP/1.1 two clocks, one between requests and one for the head of a request. [`authority`] lets
//! HTTP/2 requests in that name this server as no URI would. Never: looks at what is asked for.

mod authority;
mod hpack;
pub mod opening;
pub mod pace;

use std::{
    fmt::Display,
    pin::{Pin, pin},
    time::Duration,
};

use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use kvnode_net::{ConnectionInfo, Cork, url::Security};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::{dispatch::Connection, limits, serve::Port};
use opening::{Opened, Version, open};
use pace::{Clock, Patience};

/// What HTTP/2 connections are told.
#[derive(Clone, Copy, Debug)]
pub struct Http2 {
    pub max_concurrent_streams: u32,
    /// `None` never pings.
    pub keepalive_interval: Option<Duration>,
    pub keepalive_timeout: Duration,
}

/// How long clients may take. etcd keeps a silent connection for ever.
pub const CLIENT_PATIENCE: Patience = Patience {
    idle: Duration::from_secs(limits::HTTP1_IDLE_SECONDS),
    head: Duration::from_secs(limits::HTTP_HEAD_SECONDS),
};

/// Serves one connection of a client to its end.
pub async fn speak<IO>(io: IO, remote: ConnectionInfo, port: &Port)
where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let opened = tokio::select! {
        opened = open(io) => opened,
        () = port.stop.cancelled() => return,
    };
    let (version, io) = match opened {
        Ok(opened) => opened,
        Err(error) => return debug!(remote = remote.address, %error, "a connection did not begin"),
    };
    let security = remote.security;
    let service = port.dispatch.for_connection(remote);
    match version {
        Version::Http1 => speak_http1(io, service, &port.stop).await,
        Version::Http2 => speak_http2(io, security, service, port).await,
    }
}

async fn speak_http1<IO>(io: Opened<IO>, service: Connection, stop: &CancellationToken)
where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let clock = Clock::new(CLIENT_PATIENCE);
    let io = TokioIo::new(clock.hear(io));
    let mut builder = http1::Builder::new();
    builder.timer(clock).header_read_timeout(CLIENT_PATIENCE.idle);
    let connection = builder.serve_connection(io, service).with_upgrades();
    until_stopped(connection, http1::UpgradeableConnection::graceful_shutdown, stop).await;
}

async fn speak_http2<IO>(io: Opened<IO>, security: Security, service: Connection, port: &Port)
where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let header_bytes = match security {
        Security::Plain => limits::HTTP2_PLAIN_HEADER_BYTES,
        Security::Tls => limits::HTTP2_HEADER_BYTES,
    };
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .max_concurrent_streams(port.http2.max_concurrent_streams)
        .initial_stream_window_size(limits::HTTP2_STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::HTTP2_CONNECTION_WINDOW_BYTES)
        .max_header_list_size(header_bytes)
        .max_pending_accept_reset_streams(limits::HTTP2_RESET_STREAMS)
        .keep_alive_interval(port.http2.keepalive_interval)
        .keep_alive_timeout(port.http2.keepalive_timeout);
    let cork = Cork::new(io);
    let connection = builder.serve_connection(TokioIo::new(cork.clone()), service);
    let served = until_stopped(connection, http2::Connection::graceful_shutdown, &port.stop);
    if let Err(error) = cork.drive(served).await {
        debug!(%error, "a connection takes no more answers");
    }
}

/// Serves a connection; when it is time to stop, lets the requests that were begun end.
pub async fn until_stopped<C, E>(connection: C, finish: impl FnOnce(Pin<&mut C>), stop: &CancellationToken)
where
    C: Future<Output = Result<(), E>>,
    E: Display,
{
    let mut connection = pin!(connection);
    let ended = tokio::select! {
        ended = connection.as_mut() => ended,
        () = stop.cancelled() => {
            finish(connection.as_mut());
            connection.await
        }
    };
    if let Err(error) = ended {
        debug!(%error, "a connection ended with an error");
    }
}

#[cfg(test)]
mod tests;
