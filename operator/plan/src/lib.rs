//! Decisions of the operator, without any IO: what should exist, the one next action, and what to tell.
//!
//! ```text
//! Observed -> validate -> plan_cluster -> Plan { objects, action, waiting, report, recheck }
//! ```
//! Time, randomness and the state of the world come in as arguments; the same arguments give the same plan.
//! Nothing here is stored between passes: membership is derived from what members and volumes say each time.
//! What is never here: a client, a clock, a random number, an `async fn`.
//!
//! Read next: [`observed`] (input), [`plan`] (output), then `membership` for the order of changes.

pub mod action;
mod adoption;
pub mod authentication;
pub mod backup;
mod canary;
mod clock;
mod cluster;
mod downgrade;
mod drain;
mod facts;
pub mod failures;
mod fencing;
mod formation;
mod hibernation;
mod hold;
pub mod identity;
pub mod ids;
pub mod limits;
pub mod maintenance;
mod membership;
mod migration;
pub mod observed;
pub mod operation;
pub mod pki;
pub mod plan;
mod precaution;
mod quota;
pub mod reading;
mod recovery;
pub mod report;
pub mod resources;
mod restore;
mod rollout;
mod safety;
pub mod ticket;
pub mod transfer;
pub mod user;
pub mod validate;
pub mod version;
mod volumes;
pub mod waiting;
mod wanted;

pub use action::Action;
pub use adoption::company;
pub use cluster::{plan_cluster, plan_cluster_given};
pub use failures::{Attempt, Failure, Failures};
pub use hold::compares_keys;
pub use observed::Observed;
pub use plan::{Objects, Plan, PodMembers};
pub use reading::Reading;
pub use report::{Note, NoteKind, Report};
pub use waiting::Waiting;
pub use wanted::{wanted_backup_secrets, wanted_secrets, wanted_user_secrets};
