//! `/debug/pprof/`: where the CPU time of a member goes, and its memory, for `go tool pprof` (etcd: `pkg/debugutil/pprof.go`).
//!
//! The CPU is sampled, by functions. What holds the memory is known from what the member counts anyway: an allocator that
//! samples would cost every request something. Goroutines and Go's locks have no counterpart.
//!
//! Never: two profiles of the CPU at a time, or one without end.

mod format;

use std::{
    fmt::Display,
    path::Path,
    sync::{
        Arc,
        mpsc::{RecvTimeoutError, channel},
    },
    time::Duration,
};

use http::StatusCode;
use kvnode_metrics::{memory_limit_bytes, resident_bytes};
use pprof::{ProfilerGuard, ProfilerGuardBuilder};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::spawn_blocking,
};

use crate::{health::Health, limits};
use format::Profile;

/// What can be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// What there is.
    Index,
    Cpu,
    Heap,
}

/// The answer to [`Kind::Index`].
pub const INDEX: &str = "profile?seconds=30: the CPU, by functions\nheap: the memory, by what holds it\n";

/// Why there is no profile.
#[derive(Debug, thiserror::Error)]
pub enum ProfileError {
    #[error("a profile may take {} seconds at most", limits::PROFILE_SECONDS)]
    TooLong,
    #[error("Could not enable CPU profiling: cpu profiling already in use")]
    Busy,
    #[error(
        "Could not enable CPU profiling: it takes {} MiB of memory, which this process cannot have",
        limits::PROFILER_BYTES >> 20
    )]
    NoRoom,
    #[error("Could not enable CPU profiling: {0}")]
    Failed(String),
}

impl ProfileError {
    pub fn status(&self) -> StatusCode {
        match self {
            Self::TooLong => StatusCode::BAD_REQUEST,
            Self::Busy | Self::NoRoom | Self::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    fn failed(error: impl Display) -> Self {
        Self::Failed(error.to_string())
    }
}

/// How long the CPU is watched unless the client says it.
const USUAL_SECONDS: u64 = 30;

/// As many as Go takes.
const SAMPLES_PER_SECOND: i32 = 100;

/// Libraries in which no sample is taken: a thread in one of them may hold the lock that following the stack needs.
const SKIPPED: &[&str] = &["ld-linux", "libgcc", "vdso"];

/// Profiles the CPU of this process.
pub struct Profiler {
    turn: Arc<Semaphore>,
}

impl Default for Profiler {
    fn default() -> Self {
        Self { turn: Arc::new(Semaphore::new(1)) }
    }
}

impl Profiler {
    /// Where the CPU time of this many seconds goes.
    ///
    /// # Errors
    /// It is asked for too long a time, another one is being made, or the system or the memory does not allow it.
    pub async fn cpu(&self, seconds: Option<u64>) -> Result<Vec<u8>, ProfileError> {
        let seconds = seconds.filter(|seconds| *seconds > 0).unwrap_or(USUAL_SECONDS);
        if seconds > limits::PROFILE_SECONDS {
            return Err(ProfileError::TooLong);
        }
        let turn = Arc::clone(&self.turn).try_acquire_owned().map_err(|_| ProfileError::Busy)?;
        // Dropped with this call: a client that leaves ends the profile. Even then the end takes some ten milliseconds, in which a
        // thread that serves clients would serve none.
        let (_client, client) = channel::<()>();
        let profile = spawn_blocking(move || {
            let sampling = Sampling::begin(turn)?;
            match client.recv_timeout(Duration::from_secs(seconds)) {
                Err(RecvTimeoutError::Disconnected) => Err(ProfileError::failed("the client left")),
                _ => sampling.end(),
            }
        });
        profile.await.map_err(ProfileError::failed)?
    }
}

/// The CPU is being watched; until dropped.
struct Sampling {
    guard: ProfilerGuard<'static>,
    _turn: OwnedSemaphorePermit,
}

impl Sampling {
    fn begin(turn: OwnedSemaphorePermit) -> Result<Self, ProfileError> {
        let left = memory_limit_bytes().zip(resident_bytes()).map(|(limit, has)| limit.saturating_sub(has));
        if left.is_some_and(|left| left < limits::PROFILER_BYTES) {
            return Err(ProfileError::NoRoom);
        }
        // Samples that do not fit into memory go to a file, and a container's own folders are often read-only. Set once.
        let _set_before = tempfile::env::override_temp_dir(Path::new("/dev/shm"));
        let guard = ProfilerGuardBuilder::default().frequency(SAMPLES_PER_SECOND).blocklist(SKIPPED).build();
        Ok(Self { guard: guard.map_err(ProfileError::failed)?, _turn: turn })
    }

    fn end(self) -> Result<Vec<u8>, ProfileError> {
        let report = self.guard.report().build().map_err(ProfileError::failed)?;
        let nanos_per_sample = 1_000_000_000 / i64::from(SAMPLES_PER_SECOND);
        let mut profile = Profile::new(&[("samples", "count"), ("cpu", "nanoseconds")], nanos_per_sample);
        for (stack, count) in &report.data {
            let functions = stack.frames.iter().flatten().map(pprof::Symbol::name);
            let count = i64::try_from(*count).unwrap_or(i64::MAX);
            let values = vec![count, count.saturating_mul(nanos_per_sample)];
            profile.add(functions, values, &[("thread", stack.thread_name.as_str())]);
        }
        Ok(profile.encode(report.timing.duration))
    }
}

/// What holds the memory of this process now.
pub async fn heap(health: &Health) -> Vec<u8> {
    let (mut keys, mut log) = (0, 0);
    if let Some(member) = health.member() {
        keys = member.reader().view().size_bytes();
        // A member that has just ended does not answer.
        log = member.raft_status().await.map_or(0, |raft| raft.log_bytes);
    }
    let rest = resident_bytes().unwrap_or(0).saturating_sub(keys + log);
    let mut profile = Profile::new(&[("inuse_space", "bytes")], 1);
    for (holder, bytes) in
        [("keys and their history", keys), ("entries of the raft log", log), ("everything else", rest)]
    {
        profile.add([holder.to_owned()], vec![i64::try_from(bytes).unwrap_or(i64::MAX)], &[]);
    }
    profile.encode(Duration::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_profile_of_the_cpu_is_bounded_and_the_only_one() {
        let profiler = Profiler::default();
        let too_long = profiler.cpu(Some(limits::PROFILE_SECONDS + 1)).await;
        assert!(matches!(too_long, Err(ProfileError::TooLong)));
        let _turn = Arc::clone(&profiler.turn).try_acquire_owned().unwrap();
        assert!(matches!(profiler.cpu(Some(1)).await, Err(ProfileError::Busy)));
    }
}
