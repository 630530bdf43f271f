//! Production's way to run a member: a thread for each part, and tokio for what waits.
//!
//! Every thread has the same loop. The raft thread ends the others when it ends, in the order in which work goes from one to
//! the next.

#![expect(clippy::disallowed_methods, reason = "threads begin here, and time comes from here")]

use std::{
    thread::{self, JoinHandle},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use tokio::runtime::Handle;
use tracing::error;

use super::{
    LocalMember, PartName, Parts, Runtime,
    applier::ApplyJob,
    checkpoint::CheckpointJob,
    effect::Effect,
    machine::{Effects, Machine, Part},
    stop::StopReason,
};

/// The clocks of the machine, and the threads of the tokio runtime that a call runs on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tokio;

impl Runtime for Tokio {
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn unix_time(&self) -> Duration {
        // A clock before 1970 is wrong anyway.
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    fn sleep(&self, time: Duration) -> impl Future<Output = ()> + Send {
        tokio::time::sleep(time)
    }

    fn give_way(&self) -> impl Future<Output = ()> + Send {
        tokio::task::yield_now()
    }

    fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Option<T>> + Send {
        let done = tokio::task::spawn_blocking(work);
        // It ends early only with the runtime; a panic has been reported.
        async { done.await.ok() }
    }
}

/// How far a thread stands back, in steps of `nice`. Where all processors are busy, this thread gets about a tenth of the time
/// of another one.
const BACKGROUND: i32 = 10;

/// Lets other threads go before this one from now on. Threads for long work do so: the kernel would otherwise give a checkpoint
/// as much of a processor as the thread that serves all clients.
pub fn stand_back() {
    // The work is done without it, too.
    let _ = rustix::process::nice(BACKGROUND);
}

impl Parts {
    /// Gives each part a thread, and the tasks to `runtime`.
    pub fn run(self, runtime: &Handle) {
        let Self { member, raft, log, apply, hash, tasks, .. } = self;
        for task in tasks {
            runtime.spawn(task);
        }
        let threads = [
            (PartName::Log, spawn("wal", &member, |member| run("wal", log, member))),
            (PartName::Apply, spawn("apply", &member, |member| run("apply", apply, member))),
            (
                PartName::Hash,
                spawn("hash", &member, |member| {
                    stand_back();
                    run("hash", hash, member);
                }),
            ),
        ];
        let others = Others { threads, member: member.clone() };
        spawn("raft", &member, move |member| {
            let _others = others;
            run("raft", raft, member);
        });
    }
}

/// Runs a part until no more work will come.
fn run<M: Machine>(name: &'static str, mut part: Part<M>, member: &LocalMember) {
    let _guard = PanicGuard { name, member };
    while part.take(&member.shared) {
        part.step(Instant::now());
        while let Some(effect) = part.next_effect() {
            if let Some(job) = member.perform(effect) {
                write_checkpoint(job, member);
            }
        }
    }
}

/// Writes a checkpoint in a thread of its own, with which the memory goes that it takes.
fn write_checkpoint(job: CheckpointJob, member: &LocalMember) {
    let thread = spawn("checkpoint", member, move |member| {
        stand_back();
        let mut effects = Effects::new();
        job.run(&mut effects);
        for effect in effects {
            let _ = member.perform(effect);
        }
    });
    if thread.is_none() {
        // The member ends; the applier does not wait for the file.
        let _ = member.perform(Effect::Apply(ApplyJob::Written(None)));
    }
}

/// Starts a thread. The member ends if the system has none to give.
fn spawn(
    name: &'static str,
    member: &LocalMember,
    work: impl FnOnce(&LocalMember) + Send + 'static,
) -> Option<JoinHandle<()>> {
    let own = member.clone();
    let started = thread::Builder::new().name(name.to_owned()).spawn(move || work(&own));
    let fail = |e: &std::io::Error| {
        let why = format!("starting the {name} thread: {e}; raise the limit on threads");
        member.shared.stop(StopReason::Fatal(why));
    };
    started.inspect_err(fail).ok()
}

/// Ends the member if a part panics: the others would wait for it for ever.
struct PanicGuard<'a> {
    name: &'static str,
    member: &'a LocalMember,
}

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            error!(thread = self.name, "a thread of the core panicked");
            self.member.shared.stop(StopReason::Fatal(format!(
                "the {} thread panicked; restart the member and report the lines above",
                self.name
            )));
        }
    }
}

/// All threads but that of raft, which makes their work.
struct Others {
    threads: [(PartName, Option<JoinHandle<()>>); 3],
    member: LocalMember,
}

impl Drop for Others {
    /// Lets each finish what it has before the next is told to end.
    fn drop(&mut self) {
        for (part, thread) in &mut self.threads {
            self.member.shared.close(*part);
            if let Some(thread) = thread.take() {
                // Its panic was reported by its guard.
                let _ = thread.join();
            }
        }
        self.member.shared.end();
    }
}

#[cfg(test)]
mod tests {
    use rustix::process::getpriority_process;

    use super::*;

    #[test]
    fn only_the_thread_that_asks_stands_back() {
        let priority = || getpriority_process(None).unwrap();
        let before = priority();
        let apart = thread::spawn(move || {
            stand_back();
            priority()
        });
        assert_eq!(apart.join().unwrap(), (before + BACKGROUND).min(19));
        assert_eq!(priority(), before);
    }
}
