//! Time that passes only when the simulation says so: the [`Runtime`] of every simulated member.

use std::{
    collections::BTreeMap,
    future::ready,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

use kvnode_member::Runtime;
use parking_lot::Mutex;

/// Microseconds.
pub const MILLISECOND: u64 = 1_000;
pub const SECOND: u64 = 1_000_000;

/// The one clock of a simulation. Clones share it.
#[derive(Clone, Debug)]
pub struct Clock(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// Members may look back from the beginning.
    begin: Instant,
    now: AtomicU64,
    timers: Mutex<Timers>,
}

/// Who is to be woken, by time and number.
#[derive(Debug, Default)]
struct Timers {
    waiting: BTreeMap<(u64, u64), Waker>,
    count: u64,
}

impl Clock {
    pub fn new() -> Self {
        let begin = Instant::now() + Duration::from_secs(3600);
        Self(Arc::new(Inner { begin, now: AtomicU64::new(0), timers: Mutex::default() }))
    }

    /// Microseconds since the beginning.
    pub fn micros(&self) -> u64 {
        self.0.now.load(Ordering::Relaxed)
    }

    /// An instant in microseconds since the beginning.
    pub fn micros_of(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.0.begin).as_micros()).unwrap_or(u64::MAX)
    }

    /// When the next sleeper is to be woken.
    pub fn next(&self) -> Option<u64> {
        self.0.timers.lock().waiting.first_key_value().map(|((at, _), _)| *at)
    }

    /// Lets time pass, and wakes those whose time has come.
    pub fn advance(&self, now: u64) {
        self.0.now.store(now, Ordering::Relaxed);
        let mut timers = self.0.timers.lock();
        while let Some(entry) = timers.waiting.first_entry()
            && entry.key().0 <= now
        {
            entry.remove().wake();
        }
    }

    /// Sleeps for so many microseconds.
    pub fn pass(&self, micros: u64) -> Sleep {
        Sleep { clock: self.clone(), at: self.micros() + micros, timer: None }
    }
}

impl Runtime for Clock {
    fn now(&self) -> Instant {
        self.0.begin + Duration::from_micros(self.micros())
    }

    fn unix_time(&self) -> Duration {
        Duration::from_secs(1_700_000_000) + Duration::from_micros(self.micros())
    }

    fn sleep(&self, time: Duration) -> impl Future<Output = ()> + Send {
        self.pass(u64::try_from(time.as_micros()).unwrap_or(u64::MAX / 2))
    }

    /// The shortest time there is, in which any part may have a turn.
    fn give_way(&self) -> impl Future<Output = ()> + Send {
        self.pass(1)
    }

    fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Option<T>> + Send {
        ready(Some(work()))
    }
}

/// Waits for a time.
#[derive(Debug)]
pub struct Sleep {
    clock: Clock,
    at: u64,
    timer: Option<(u64, u64)>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.clock.micros() >= self.at {
            return Poll::Ready(());
        }
        let mut timers = self.clock.0.timers.lock();
        let timer = self.timer.unwrap_or_else(|| {
            timers.count += 1;
            (self.at, timers.count)
        });
        timers.waiting.insert(timer, context.waker().clone());
        drop(timers);
        self.timer = Some(timer);
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(timer) = self.timer {
            self.clock.0.timers.lock().waiting.remove(&timer);
        }
    }
}
