//! The sockets of a member, towards clients and towards other members: [`url`] says where, [`Listener`] takes connections in,
//! [`secured`] finds out who is at the other end, [`connect`] goes the other way, and [`tls`] encrypts both. A
//! [`Cork`] saves system calls.
//!
//! Never: looks at what is said on a connection. HTTP begins in `kvnode-api` and `kvnode-peer`.

#![warn(clippy::missing_errors_doc)]

mod accept;
mod cork;
mod dial;
pub mod limits;
mod listen;
mod newest;
pub mod open_files;
mod race;
pub mod tls;
pub mod url;

pub use accept::{ConnectionInfo, Secured, secured};
pub use cork::Cork;
pub use dial::{connect, tune};
pub use listen::{Acceptance, Accepted, Expects, ListenError, Listener, SocketOptions, Stream};
pub use newest::Newest;
