//! How much of anything may pile up at the client port. One constant each, with the reason for its size; a queue without an
//! entry here does not exist.

/// Connections that may wait between the listener and the thread that will serve them. A full queue only stops
/// accepting, and the kernel's backlog takes over; a thread that is 128 handshakes behind will not catch up sooner by
/// holding more.
pub const ACCEPTED_CONNECTIONS: usize = 128;

/// Database snapshots that are sent to clients at a time. Each has a thread of its own, for as long as its client takes to
/// read, and keeps the state of its beginning in memory.
pub const SNAPSHOTS_AT_ONCE: usize = 32;

/// Snapshot blobs that go to a stream's transport together: 32 KiB each, so 512 KiB. One parcel is filled while one waits and one
/// is sent. With a blob at a time, the two threads would do little but wake each other.
pub const SNAPSHOT_BLOBS: usize = 16;

/// Bytes of one message of a snapshot stream (etcd's size).
pub const SNAPSHOT_BLOB_BYTES: usize = 32 * 1024;

/// A range stream pauses for a millisecond after a piece for each so many entries that were applied meanwhile. A member that gets a
/// few hundred writes a second has time for both, and does not pause.
pub const RANGE_PAUSE_ENTRIES: u64 = 4;

/// The longest of these pauses. A piece takes one or two milliseconds, so writers keep about three quarters of the thread, and the
/// stream still gets more than a hundred pieces a second.
pub const RANGE_PAUSE_MILLIS_MAX: u64 = 5;

/// Bytes a request may exceed `--max-request-bytes` by on the wire: room for what is not the proposal itself
/// (etcd's `grpcOverheadBytes`).
pub const GRPC_OVERHEAD_BYTES: usize = 512 * 1024;

/// Bytes of an HTTP/2 stream that may wait to be read. The default of 64 KiB stalls large values once a round-trip.
pub const HTTP2_STREAM_WINDOW_BYTES: u32 = 1024 * 1024;

/// The same for all streams of a connection. It also decides how many small frames may wait: each counts as 256 bytes less
/// its payload, and once they come to half of this window, h2 ends the connection with all its streams. Messages of gRPC
/// have at least five bytes, so at 128 times the stream's window no single stream can bring that about: a client that asks
/// for watches faster than they are served is held up by the window of its stream. This does not bound memory, since each
/// stream may hold a message besides.
pub const HTTP2_CONNECTION_WINDOW_BYTES: u32 = 128 * HTTP2_STREAM_WINDOW_BYTES;

/// Bytes of a request's metadata. Tokens that identity providers sign, and what proxies add, pass the library's 16 KiB;
/// etcd takes this much over TLS.
pub const HTTP2_HEADER_BYTES: u32 = 1024 * 1024;

/// The same over plain TCP, where nothing says who the client is: a stream may hold this much before it is looked at, and
/// a connection has many streams. Signed tokens are far smaller.
pub const HTTP2_PLAIN_HEADER_BYTES: u32 = 128 * 1024;

/// Bytes of a body that no method reads which are taken in all the same before the answer (Go's `maxPostHandlerReadBytes`).
pub const UNREAD_BODY_BYTES: usize = 256 * 1024;

/// Streams of one connection that the client has reset and the server has not yet looked at, before the connection is
/// taken for an attack. Clients of etcd cancel watches and timed-out requests by the hundred.
pub const HTTP2_RESET_STREAMS: usize = 4096;

/// Passwords that are hashed or compared at a time, each by a core for a tenth of a second. More would be no faster, and
/// a client that guesses passwords must not take all cores from the others.
pub const PASSWORDS_AT_ONCE: usize = 2;

/// Passwords from one network that may wait for their turn: what waits longer than some seconds has been given up by its
/// client. A process that opens a hundred connections at once still gets in.
pub const PASSWORDS_OF_A_NETWORK: usize = 128;

/// Seconds until a client says its first word. All clients send a request, or HTTP/2's preface, as soon as they are
/// connected.
pub const FIRST_BYTE_SECONDS: u64 = 10;

/// Seconds for the head of a request, from its first byte. It is one packet, or a few; etcd gives it five minutes.
pub const HTTP_HEAD_SECONDS: u64 = 60;

/// Seconds for the body of a request over HTTP that is not a stream. `--max-request-bytes` arrive in that time on any line
/// that can carry a cluster.
pub const HTTP_BODY_SECONDS: u64 = 60;

/// Seconds between two requests on an HTTP/1.1 connection. etcd waits for ever, so this must outlast clients that ask now
/// and then, which take a connection that is gone for a failure.
pub const HTTP1_IDLE_SECONDS: u64 = 3600;

/// Connections to the ports for metrics and health at a time. Probes and scrapers hold a handful; a new connection beyond
/// them ends the oldest of the address that has the most, so that no other address can keep probes out. Far below the files
/// that are kept in reserve.
pub const OBSERVERS: usize = 64;

/// Seconds for the head of a request to a port for metrics and health.
pub const OBSERVER_HEAD_SECONDS: u64 = 10;

/// Seconds between two requests to a port for metrics and health: two minutes outlast the usual pause between two scrapes.
pub const OBSERVER_IDLE_SECONDS: u64 = 120;

/// Seconds that a profile of the CPU may take: long enough to see what comes every minute. It costs some percent of the CPU.
pub const PROFILE_SECONDS: u64 = 300;

/// Bytes of memory that have to be free for a profile of the CPU. The library makes room for 16384 different stacks, which is
/// 70 MB, twice for a moment, and keeps it for the next profile.
pub const PROFILER_BYTES: u64 = 160 << 20;

/// Bytes of a key that a trace shows. Two thousand spans may wait for their collector, and a client that has no rights chooses
/// which calls are traced and how long their keys are, up to the size of a request. Keys of Kubernetes are shorter.
pub const TRACED_KEY_BYTES: usize = 1024;

/// Seconds that the last spans get to reach their collector when a member stops. They are worth no longer wait.
pub const LAST_SPANS_SECONDS: u64 = 2;

/// Seconds that open requests get to finish when a member stops; streams that do not end by themselves are cut then.
pub const STOP_GRACE_SECONDS: u64 = 5;

/// Tasks that a thread for clients runs at most before it looks at its sockets and lets tasks go on that gave way. The first
/// request of a batch gives way before it wakes raft, so tokio's 61 would cut a burst into small groups with a sync each. A thread
/// with fewer tasks to run looks at once. More would save little, and hold up watchers that catch up and the requests of other threads.
pub const TASKS_BETWEEN_EVENTS: u32 = 256;
