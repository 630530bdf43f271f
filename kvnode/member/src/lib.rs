//! One member of a raft cluster, as a machine without input and output, and the handle by which the rest of the process asks
//! it.
//!
//! ```text
//!            propose, linearize                    committed entries
//!  LocalMember ────────────────────────► RaftDriver ─────────────────────────► Applier ──► readers, watchers, answers
//!            messages of peers ──►    │  ▲                                   │  ▲
//!                                     ▼  │ durable                          ▼  │ written
//!                                 LogWriter ──► messages that promise   CheckpointJob
//! ```
//!
//! # Parts
//!
//! Each part is a plain struct that alone owns what it works on. Its only method of work is [`machine::Machine::step`]: the
//! part is given what has arrived and the time, and answers with [`effect::Effect`]s, in the order in which they have to
//! happen. A step reads what the parts share ([`shared::Shared`]); whatever others can see changes when an effect is
//! performed, and [`LocalMember::perform`] is the one place that does so. The one exception is the state that readers see: the
//! applier shows it at the end of its step, before any effect that tells of it.
//!
//! | part | owns | is given | its effects |
//! |---|---|---|---|
//! | [`raft_driver`] | the raft core, requests that wait for a leader, rounds of reads | messages, proposals, reads; what is durable, what is applied; ticks | messages, writes for the log, entries to apply, confirmed reads, who leads |
//! | [`log_writer`] | the write-ahead log | writes, marks of checkpoints | what is durable, then the messages that promise it |
//! | [`applier`] | the state machine, and when a checkpoint is due | committed entries, received snapshots, raft's answer to a membership change | leases, tokens and watchers follow; reads go on; callers are answered; raft hears what is applied |
//! | [`hashes`] | nothing | compactions | their hashes, then the answers that wait for them |
//! | [`checkpoint::CheckpointJob`] | a consistent view | | a mark for the log, then word to the applier |
//!
//! A part never waits for another one. Where it needs an answer (a membership change needs raft's, a received snapshot needs
//! the end of a checkpoint that is being written) it puts its other work off until the answer arrives like any other work.
//!
//! # Who runs them
//!
//! A part does nothing by itself. [`threads`] gives each one a thread with the same short loop: take what has arrived, step,
//! perform the effects. `kvnode-sim` runs the same structs in one thread ([`Parts`]) and lets other parts step between any
//! two effects, so that one seed repeats any interleaving of the threads.
//!
//! What takes several steps and waits in between (a call of a client, the expiry of leases, a comparison of hashes) is an
//! async function of [`LocalMember`]. It waits for answers of the parts and for the [`outside::Runtime`], which production
//! makes of tokio and the simulation of its own clock. This crate opens no file but by way of `Vfs`, and reads no clock, but
//! in `threads` and to measure durations for people ([`stopwatch`]). What it needs of other members, and of the tokens of
//! clients, are the other traits in [`outside`].
//!
//! # Persist before promise
//!
//! 1. Messages that promise something are handed to the log together with what they promise. They leave after the sync.
//! 2. Raft hears what is durable before such a message leaves, since the answer to it may come at once.
//! 3. Every caller can see the commit index before another member hears of it: a client that saw a write elsewhere and then
//!    reads here must wait for it.
//! 4. Readers see a batch before watchers hear of it and before its callers are answered. Raft hears of it last.
//! 5. Raft knows a membership change before the entry counts as applied.
//! 6. The log is told of a checkpoint when its file is durable, and only then gives up older segments.
//!
//! This crate decides neither what a request means nor who may make it: the state machine does. Read next:
//! [`LocalMember`], then [`Prepared`], which puts one together, then [`raft_driver`].

#![warn(clippy::missing_errors_doc)]

mod applier;
mod assemble;
mod attributes;
mod caller;
pub mod checkpoint;
mod cluster_version;
pub mod compactor;
pub mod corruption;
mod disk;
mod downgrade;
mod effect;
mod error;
mod first_election;
mod handle;
mod hashes;
mod id_gen;
mod inbox;
mod leases;
pub mod limits;
mod log_writer;
mod machine;
mod membership;
pub mod no_space;
pub mod outside;
mod parts;
mod peer_api;
pub mod promises;
mod queue;
mod raft_driver;
mod reads;
mod settings;
mod shared;
mod stop;
mod stopwatch;
mod threads;
mod v2_store;
mod waiters;
pub mod watches;

pub use assemble::Prepared;
pub use caller::{Caller, Credentials};
pub use checkpoint::ViewSource;
pub use disk::{Disk, Found, Recovered, RecoveryError};
pub use downgrade::DowngradeError;
pub use error::MemberError;
pub use handle::{Applied, LocalMember, MemberStatus};
pub use leases::LeaseTtl;
pub use log_writer::SyncMode;
pub use membership::MemberKind;
pub use outside::{Colleagues, Runtime, TokenStore, Transport};
pub use parts::{PartName, Parts};
pub use peer_api::{PeerApi, Refused, SendingSnapshot};
pub use settings::Settings;
pub use shared::{Identity, Leadership};
pub use stop::StopReason;
pub use threads::{Tokio, stand_back};
