//! How long the other end of a socket may take, and how many of its addresses are tried.

use std::time::Duration;

/// Seconds a TLS handshake may take. Longer than any honest client needs, shorter than a port scanner would like.
pub const TLS_HANDSHAKE_SECONDS: u64 = 10;

/// A socket whose bytes are not acknowledged for this long is dead (etcd's `ConnWriteTimeout`).
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an address of a host has to answer before the next one is tried, too (RFC 8305, "Connection Attempt Delay").
pub const NEXT_ADDRESS: Duration = Duration::from_millis(250);

/// Addresses of one host that are tried: a few of both families, and no flood where a name leads to very many.
pub const ADDRESSES: usize = 16;

/// The most that a [`crate::Cork`] holds, in bytes. It bounds the memory of a connection: some hundred small answers fit.
pub const CORK_BYTES: usize = 64 << 10;

/// The largest write that it copies, in bytes: a whole frame of HTTP/2 and what came before it.
pub const CORKED_WRITE_BYTES: usize = 32 << 10;
