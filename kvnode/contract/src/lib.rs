//! What a member and the operator say to each other.
//!
//! ```text
//! member   -> report  (JSON on the health port, `REPORT_PATH`): which process this is and what it is doing
//! operator -> ticket  (JSON in a file beside the member): what this one process may do next
//! operator -> members (a number in a file beside the ticket, `MEMBERS_FILE`): how many ordinals may hold the cluster's data
//! member   -> exit code: why the process ended, where starting it again would not help
//! ```
//! Both programs use these types and nothing else to decide about each other; the sentences in log lines and
//! answers are for people. [`admission`] holds the rules by which a member takes or refuses a ticket, and [`hearing`] those by
//! which a member with data goes on.
//!
//! This crate never reads a clock, a file or a socket, and it never knows Kubernetes.

#![warn(clippy::missing_errors_doc)]

pub mod admission;
mod certificates;
mod exit;
pub mod hearing;
mod ids;
mod report;
mod ticket;

pub use certificates::{CertificatesInUse, Fingerprint};
pub use exit::MemberExit;
pub use ids::{ClusterId, MemberId, added_member_id, bootstrap_member_id, cluster_id};
pub use report::{
    Authentication, History, LogEnd, MemberReport, MemberState, Promise, REPORT_BYTES_MAX, REPORT_PATH,
    ReportError, Room,
};
pub use ticket::{Nonce, Ticket, TicketError, TicketKind, TicketMember};

/// Version of the reports and tickets in this crate. A member says it in every report and an operator that does not know
/// it leaves the member alone; an operator says it in every ticket and a member that does not know it refuses the ticket.
///
/// It changes only where one side would misread the other. A field that one side does not know, and that reads as "nothing to
/// say" where it is absent, does not change it.
pub const CONTRACT_VERSION: u32 = 1;

/// The file beside the ticket that says how many ordinals, from the first on, may hold data of the cluster. The operator
/// raises the number before it adds a member and lowers it after it removed one.
pub const MEMBERS_FILE: &str = "members";
