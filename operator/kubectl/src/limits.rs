//! Every bound of the plugin, each with its reason.

use std::time::Duration;

/// How long a member may take to tell its figures. One that works answers within a second, by way of the API server too, and a
/// person waits for the screen.
pub const MEMBER_DEADLINE: Duration = Duration::from_secs(3);
/// Bytes of what a member answers: all of its metrics take a tenth of this.
pub const ANSWER_BYTES: usize = 4 << 20;
/// Clusters whose members are asked at once: each member takes a connection to the API server.
pub const CLUSTERS_AT_ONCE: usize = 8;

/// Time between two looks of `status --watch`: figures change all the time, and a person reads more slowly.
pub const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// Time between two looks at work that is followed.
pub const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// How much longer than the operator the plugin waits, so that it is the operator that says why work was given up.
pub const FOLLOW_MARGIN: Duration = Duration::from_secs(30);
/// Time between two frames of the line that shows that something is waited for.
pub const TICK_INTERVAL: Duration = Duration::from_millis(120);

/// How long a finished `EtcdOperation` that the plugin made is kept: long enough to ask the next day how it went.
pub const OPERATION_KEPT_SECONDS: i64 = 2 * 86_400;

/// How long a member may take to begin a snapshot, or pause in it. One that works sends without a pause.
pub const SNAPSHOT_STALL: Duration = Duration::from_secs(30);
/// Bytes of a snapshot that are read back at once: enough that the calls cost less than the checksum.
pub const READ_BYTES: usize = 64 << 10;

/// How long a completion may take. A shell shows nothing until it is there.
pub const COMPLETION_DEADLINE: Duration = Duration::from_secs(2);

/// Lines of each container's log in a report: about a day of a member that has nothing to tell.
pub const LOG_LINES: i64 = 5_000;
/// Bytes of each container's log in a report, for one that writes long lines.
pub const LOG_BYTES: i64 = 4 << 20;
