//! Every bound of the operator, each with its reason. Nothing here is a tuning knob: a bound that users should set is a
//! flag in [`crate::cli`].

use std::time::Duration;

/// Threads of the runtime. The work is waiting: with two, one slow TLS handshake does not hold up the rest.
pub const WORKER_THREADS: usize = 2;
/// How long a stopping process waits for tasks that do not end by themselves.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// How long passes under way may take to end after a stop request; well below the 30 s Kubernetes gives a pod.
pub const DRAIN_GRACE: Duration = Duration::from_secs(15);

/// Connections to the port for health and metrics at once. A probe and a scrape have one each, for some milliseconds; each
/// may hold all metrics in memory, three megabytes where there are a thousand clusters.
pub const OBSERVERS: usize = 16;
/// How long such a connection may last: as long as Prometheus waits for an answer unless it is told otherwise.
pub const OBSERVER_DEADLINE: Duration = Duration::from_secs(10);

/// A member that answers within a second is what users want; one that needs longer than this is reported unreachable.
pub const PROBE_DEADLINE: Duration = Duration::from_secs(2);
/// How long a Job's new pod asks members again while none answers: a busy Kubernetes needs tens of seconds to tell every
/// machine of the pod's address, and until then network policies refuse it.
pub const FIRST_ANSWER_DEADLINE: Duration = Duration::from_secs(60);
/// Part of [`PROBE_DEADLINE`] that a TCP and TLS handshake may use.
pub const CONNECT_DEADLINE: Duration = Duration::from_millis(1500);
/// Bytes of a member's answer to any call but that for a snapshot. A list of seven members has two kilobytes; in memory it
/// may be forty times as large as on the wire.
pub const ANSWER_BYTES: usize = 16 * 1024;
/// Characters of a member's version that are told in the status of its cluster.
pub const VERSION_CHARS: usize = 64;
/// A membership change waits for raft; etcd itself gives it `election timeout + 5 s`.
pub const CHANGE_DEADLINE: Duration = Duration::from_secs(8);
/// Defragmenting a member; etcd needs seconds per gigabyte, kvnode far less.
pub const DEFRAGMENT_DEADLINE: Duration = Duration::from_secs(45);
/// Hashing all keys of a member: a second or so per gigabyte. Members without quorum do nothing else meanwhile.
pub const HASH_DEADLINE: Duration = Duration::from_secs(20);
/// Idle connections are forgotten after this; members are probed more often than that while they are watched.
pub const CONNECTION_IDLE: Duration = Duration::from_secs(300);
/// Connections kept at once: a thousand clusters of five members, with room. Beyond it the idlest goes first.
pub const CONNECTIONS_MAX: usize = 8192;
/// Members probed at once per cluster; the API allows fewer members than this.
pub const PROBES_AT_ONCE: usize = 16;

/// How long the Kubernetes API may say nothing on a connection that waits for an answer. The longest silence without a fault is
/// that of a watch, which the API server ends after 290 s.
pub const API_SILENCE: Duration = Duration::from_secs(300);

/// Passes at once per kind, in each scope (a served namespace, or all of them). A pass mostly waits, so this bounds
/// sockets and memory, not work.
pub const CONCURRENT_PASSES: usize = 32;
/// Passes at once over clusters without quorum, in all scopes: such a pass lasts as long as members do not answer, and many
/// such clusters at once must leave most passes to the others.
pub const SLOW_PASSES: usize = 8;
/// Those of them that the clusters of one namespace may take: what breaks or floods one namespace must not keep the operator from
/// the others. Two are left, since a single served namespace wants nearly all.
pub const SLOW_PASSES_OF_A_NAMESPACE: usize = SLOW_PASSES - 2;
/// Seconds that clusters wait for the update of one in another namespace: seven members that each load some gigabytes and catch up
/// are done in half of it, and the chart's alert about work that is stuck fires then.
pub const UPDATE_TURN_SECONDS: i64 = 1800;
/// When to look again at an object that had no pass, since its cluster found no such one left, or the lease was not fresh.
pub const PASS_RETRY: Duration = Duration::from_secs(2);
/// Events of the same object that arrive within this time become one pass.
pub const DEBOUNCE: Duration = Duration::from_millis(100);
/// First wait after a failed pass; doubles up to [`BACKOFF_MAX`].
pub const BACKOFF_MIN: Duration = Duration::from_millis(500);
/// Longest wait after failed passes: a fixed cause is noticed within a minute even without an event.
pub const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// Deadline of one whole pass; a stuck API server must not hold a slot for ever.
pub const PASS_DEADLINE: Duration = Duration::from_secs(60);
/// Part of [`PASS_DEADLINE`] that a look may take: what is left is for telling that it failed.
pub const LOOK_DEADLINE: Duration = Duration::from_secs(45);
/// Looks that fail in a row before the status says that nothing is known: with the waits between them some eight seconds, for
/// which an API server may be away while it starts anew. After as many more the words are told anew, if they are others.
pub const LOOKS_UNTIL_TOLD: u32 = 5;

/// Events of one object that are read. The controllers of Kubernetes emit 25 about one object and then one each five
/// minutes, and the API server keeps Events for an hour.
pub const EVENTS_MAX: u32 = 50;
/// Within this time the same words about the same object are one Event, so that what comes and goes, or fails again and
/// again, does not fill the API server, which keeps them for an hour.
pub const EVENT_PERIOD_SECONDS: i64 = 300;

/// Bytes that an object of our kinds, or one of a cluster, has as JSON where it is kept whole. The largest is a StatefulSet, which
/// has its pod template twice; the plan takes no more than 64 KiB of one from a user.
pub const KEPT_OBJECT_BYTES: usize = 256 * 1024;
/// Bytes that an Event has as JSON where it is read: a refusal that names each field of a large pod has some kilobytes.
pub const KEPT_EVENT_BYTES: usize = 16 * 1024;
/// Bytes of an identity record that is kept; a record has less than one kilobyte.
pub const KEPT_RECORD_BYTES: usize = 8 * 1024;
/// Bytes that the annotations under our prefix have on an object of others, or all its owners, where they are kept: a ticket with nine
/// former members and eight of ours has four kilobytes, and an owner a quarter of one.
pub const KEPT_METADATA_BYTES: usize = 16 * 1024;
/// Bytes that a Certificate has as JSON where it is kept whole: 32 names from outside, each as long as a name may be, have a third.
pub const KEPT_CERTIFICATE_BYTES: usize = 32 * 1024;
/// Objects that a watch lists at once: each may have a mebibyte and more, of which little is kept. The operator holds such a page
/// two to three times while it reads it.
pub const WATCH_PAGE: u32 = 25;
/// Objects that a pass lists at once: all members of the largest cluster and one more. Passes may list while a watch does.
pub const LIST_PAGE: u32 = 8;
/// Such pages that come in at once, of all passes together: a look at a cluster asks for two.
pub const LISTS_AT_ONCE: usize = 2;
/// How long one kind waits until the list of another has come in.
pub const LIST_TURN: Duration = Duration::from_secs(30);

/// Objects remembered that the server normalises; forgetting them costs one write each that changes nothing.
pub const ACCEPTED_MAX: usize = 16 * 1024;

/// Bytes per part of an upload. S3 allows 10 000 parts of at least 5 MiB: this reaches 160 GiB, twenty times the
/// largest database etcd recommends.
pub const UPLOAD_PART_BYTES: usize = 16 * 1024 * 1024;
/// Bytes that are decompressed at once: what a stored object makes of itself is bounded by the disk, not by memory.
pub const DECOMPRESSION_STEP_BYTES: usize = 64 * 1024;
/// Revisions that a restore leaves out, so that none is used again that a write after the backup may have had. etcd advises this
/// number, and a recovery of the quorum leaves out as many: it lasts for a week of 1500 writes per second.
pub const REVISIONS_LEFT_OUT: i64 = 1_000_000_000;
/// Parts in flight: two hide the store's latency and keep a backup pod below 64 MiB.
pub const UPLOAD_PARTS_IN_FLIGHT: usize = 2;
/// Largest message of the snapshot stream. etcd sends 32 KiB blobs; anything near this is not a snapshot.
pub const SNAPSHOT_MESSAGE_BYTES: usize = 8 * 1024 * 1024;
/// How long the stream of a snapshot may pause before the member counts as lost.
pub const SNAPSHOT_STALL: Duration = Duration::from_secs(30);
/// Retries of one request to the object store; the Job as a whole is retried too.
pub const STORE_RETRIES: usize = 4;
/// Time after which a request to the object store is not retried any more.
pub const STORE_RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// Connection set-up to the object store.
pub const STORE_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A transfer that moves no byte for this long is broken.
pub const STORE_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Seconds between two progress lines in a Job's log.
pub const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Bytes of a Job's answer about its progress: it has a word and three numbers.
pub const PROGRESS_BYTES: usize = 1024;
/// Kubernetes keeps 4096 bytes of a termination message; a longer one would be cut in the middle of the JSON.
pub const TERMINATION_MESSAGE_BYTES: usize = 4096;
