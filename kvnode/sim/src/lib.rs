//! Whole kvnode clusters in one thread, from one seed: for tests only.
//!
//! The members are those that ship: `kvnode-member` as it is, run one step and one effect at a time ([`machine`]), with the
//! tasks beside its parts. A [`Sim`] gives them simulated disks, a network that loses, delays, duplicates and reorders, a
//! clock, and a disturber that pulls plugs, cuts cables and lets disks hang. An administrator adds, replaces and removes
//! members. Every eighth run has [`hardships`], too. Everything that happens is drawn from the seed, so a failure can be run again.
//!
//! Clients read, write and replace keys, send transactions of every shape ([`model`]), hold leases, watch, and use rights that are
//! given and taken away. Each does what a service of the client port does with its member. [`oracle`] and [`history`] judge:
//!
//! - Answers are linearizable, and watchers hear everything once and in order.
//! - No lease ends early, and every one ends.
//! - Members at the same index have the same state and would write the same checkpoint.
//! - Nothing that a disk promised is forgotten ([`drills`]), and a bit that rots on a disk is noticed.
//! - No part of a member keeps the processor busy for nothing.
//!
//! [`leaders`] judges what a leader knows, and for how long it goes on.
//!
//! Two things test the judges. `mutants/*.txt` lists bugs to plant in members, and some seed has to notice each. And a run can be
//! written down for the robustness suite of etcd ([`Sim::report`]), which judges it by code that is not ours.
//!
//! What the simulation leaves out: gRPC, TLS, the peers' HTTP, real threads; those are tested on real processes.

#![warn(clippy::missing_errors_doc)]

mod administrator;
mod checkpoints;
mod clients;
mod clock;
mod disturb;
mod drills;
mod hardships;
mod history;
mod holders;
mod leaders;
mod machine;
mod model;
mod mutants;
mod network;
mod oracle;
mod random;
mod report;
mod rest;
mod rights;
mod rot;
mod sim;
mod stats;
mod storm;
mod tasks;
mod tokens;
mod transactions;
mod users;
mod watchers;
mod world;

pub use mutants::Mutant;
pub use oracle::Violation;
pub use sim::{Settings, Sim};
pub use stats::Stats;
pub use storm::{ENOUGH_SEEDS, coverage, storm};
pub use world::Judge;
