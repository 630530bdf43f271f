//! Connections: from the accept loop to a worker thread and through TLS. What is spoken then is [`super::connection`]'s.
//!
//! One listener a URL accepts and deals connections out, in turn, to threads that each run a single-threaded runtime:
//! nothing a connection does wakes another core, which halves CPU per request against a work-stealing runtime. Dealing
//! out from one socket, unlike one `SO_REUSEPORT` socket a thread, spreads few connections evenly and lets a second
//! process on the same port fail as it should.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use kvnode_net::{Accepted, ConnectionInfo, Expects, Listener, Secured, open_files, secured, tls::Acceptor};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{debug, error, warn};

use super::{
    connection::{Http2, speak},
    dispatch::Dispatch,
    limits,
};

/// What a connection needs to be served.
#[derive(Clone)]
pub struct Port {
    pub dispatch: Dispatch,
    pub tls: Option<Acceptor>,
    pub http2: Http2,
    pub stop: CancellationToken,
}

struct Job {
    accepted: Accepted,
    slot: OwnedSemaphorePermit,
    expects: Expects,
    port: Arc<Port>,
}

/// Threads that serve connections, each with a runtime of its own.
pub struct Workers {
    queues: Vec<mpsc::Sender<Job>>,
    next: AtomicUsize,
    threads: Vec<JoinHandle<()>>,
    /// One for each connection that may be open.
    slots: Arc<Semaphore>,
}

impl Workers {
    /// Starts `count` threads; 0 is one per core that this process may use.
    ///
    /// # Errors
    /// The system has no thread or no epoll to give.
    pub fn start(count: usize, stop: &CancellationToken) -> io::Result<Self> {
        let count = match count {
            0 => thread::available_parallelism().map_or(1, usize::from),
            count => count,
        };
        let mut queues = Vec::with_capacity(count);
        let mut threads = Vec::with_capacity(count);
        for number in 0..count {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .event_interval(limits::TASKS_BETWEEN_EVENTS)
                .enable_all()
                .build()?;
            let (queue, jobs) = mpsc::channel(limits::ACCEPTED_CONNECTIONS);
            let stop = stop.clone();
            let thread = thread::Builder::new()
                .name(format!("client-{number}"))
                .spawn(move || runtime.block_on(work(jobs, stop)))?;
            queues.push(queue);
            threads.push(thread);
        }
        let slots = Arc::new(Semaphore::new(open_files::most_clients().min(Semaphore::MAX_PERMITS)));
        Ok(Self { queues, next: AtomicUsize::new(0), threads, slots })
    }

    /// Room for one more connection. Without room, connections wait in the kernel's backlog.
    async fn slot(&self, address: &str) -> Option<OwnedSemaphorePermit> {
        if let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() {
            return Some(slot);
        }
        warn!(address, "no more clients are let in until one leaves; raise the limit on open files");
        // It is never closed.
        Arc::clone(&self.slots).acquire_owned().await.ok()
    }

    /// Accepts until told to stop. Runs on the caller's runtime.
    pub async fn accept(&self, listener: Listener, port: Port) {
        let (expects, address) = (listener.expects, listener.address.clone());
        let port = Arc::new(port);
        let acceptance = match listener.accept() {
            Ok(acceptance) => acceptance,
            Err(error) => return error!(address, %error, "cannot accept connections"),
        };
        loop {
            let slot = tokio::select! {
                slot = self.slot(&address) => slot,
                () = port.stop.cancelled() => None,
            };
            let Some(slot) = slot else { return };
            let Some(accepted) = acceptance.next(&port.stop, &address).await else { return };
            let worker = self.next.fetch_add(1, Ordering::Relaxed) % self.queues.len();
            let job = Job { accepted, slot, expects, port: Arc::clone(&port) };
            if self.queues[worker].send(job).await.is_err() {
                return;
            }
        }
    }

    /// Waits until every thread is done; they end once told to stop. Blocks.
    pub fn join(self) {
        drop(self.queues);
        for thread in self.threads {
            if thread.join().is_err() {
                error!("a thread that served clients panicked");
            }
        }
    }
}

async fn work(mut jobs: mpsc::Receiver<Job>, stop: CancellationToken) {
    let connections = TaskTracker::new();
    loop {
        let job = tokio::select! {
            job = jobs.recv() => job,
            () = stop.cancelled() => None,
        };
        let Some(job) = job else { break };
        connections.spawn(serve(job.accepted, job.slot, job.expects, job.port));
    }
    connections.close();
    let grace = Duration::from_secs(limits::STOP_GRACE_SECONDS);
    if tokio::time::timeout(grace, connections.wait()).await.is_err() {
        warn!(connections = connections.len(), "connections did not end in time and are cut");
    }
}

/// Serves one connection to its end.
async fn serve(accepted: Accepted, slot: OwnedSemaphorePermit, expects: Expects, port: Arc<Port>) {
    let (stream, remote) = match accepted.attach() {
        Ok(attached) => attached,
        Err(error) => return debug!(%error, "a connection was gone before it was served"),
    };
    let slot = Some(Arc::new(slot));
    match secured(stream, remote, expects, port.tls.as_ref()).await {
        Some(Secured::Plain(stream, remote)) => speak(stream, ConnectionInfo { slot, ..remote }, &port).await,
        Some(Secured::Tls(stream, remote)) => speak(*stream, ConnectionInfo { slot, ..remote }, &port).await,
        None => {}
    }
}
