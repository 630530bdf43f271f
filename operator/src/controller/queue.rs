//! Which objects of one kind wait for a pass. The one that is due for the longest time comes first, so that each has its turn
//! when passes are slow.
//!
//! Never: makes a watch wait for room, which could block the start: passes begin only once all watches have listed their objects.
//! Never: gives out an object during its pass, or puts one off because it changes all the time.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::context::Name;
use crate::limits;

/// The queue of one kind. It names each object once, however often the object changes.
#[derive(Default)]
pub struct Queue {
    waiting: Mutex<Waiting>,
    changed: Notify,
}

#[derive(Default)]
struct Waiting {
    /// When each object is due.
    due: HashMap<Name, Instant>,
    /// The same, the earliest first.
    order: BTreeSet<(Instant, Name)>,
    /// Objects that have their pass now.
    busy: HashSet<Name>,
}

impl Queue {
    /// Asks for a pass over an object that has changed. Other changes within [`limits::DEBOUNCE`] are part of the same pass.
    pub fn ask(&self, name: Name) {
        self.lock().ask(name, Instant::now() + limits::DEBOUNCE);
        self.changed.notify_one();
    }

    /// The next object, once it is due, and for how long it has been. It is not given again before [`Self::done`].
    pub async fn next(&self) -> (Name, Duration) {
        loop {
            let first = self.lock().first();
            match first {
                Some((due, name)) if due <= Instant::now() => {
                    self.lock().begin(&name);
                    return (name, due.elapsed());
                }
                Some((due, _)) => {
                    let _due_or_changed = timeout_at(due, self.changed.notified()).await;
                }
                None => self.changed.notified().await,
            }
        }
    }

    /// The pass over an object has ended. The next one is due after `again`, or sooner if the object has changed meanwhile.
    pub fn done(&self, name: Name, again: Option<Duration>) {
        let mut waiting = self.lock();
        waiting.busy.remove(&name);
        if let Some(again) = again {
            waiting.ask(name, Instant::now() + again);
        }
    }

    /// How many objects are due and wait for their pass.
    pub fn depth(&self) -> usize {
        let now = Instant::now();
        self.lock().order.iter().take_while(|(due, _)| *due <= now).count()
    }

    /// All objects that wait.
    #[cfg(test)]
    pub fn asked(&self) -> BTreeSet<Name> {
        self.lock().due.keys().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Waiting {
    /// Makes an object due at `at`, unless it is due before.
    fn ask(&mut self, name: Name, at: Instant) {
        if self.due.get(&name).is_some_and(|due| *due <= at) {
            return;
        }
        if let Some(later) = self.due.insert(name.clone(), at) {
            self.order.remove(&(later, name.clone()));
        }
        self.order.insert((at, name));
    }

    fn first(&self) -> Option<(Instant, Name)> {
        self.order.iter().find(|(_, name)| !self.busy.contains(name)).cloned()
    }

    fn begin(&mut self, name: &Name) {
        if let Some(due) = self.due.remove(name) {
            self.order.remove(&(due, name.clone()));
        }
        self.busy.insert(name.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str) -> Name {
        ("db".to_owned(), name.to_owned())
    }

    #[tokio::test(start_paused = true)]
    async fn an_object_that_changes_all_the_time_is_not_put_off() {
        let queue = Queue::default();
        let changes = async {
            for _ in 0..100 {
                queue.ask(name("a"));
                tokio::time::sleep(limits::DEBOUNCE / 2).await;
            }
        };
        tokio::select! {
            (next, _) = queue.next() => assert_eq!(next, name("a")),
            () = changes => panic!("it had no pass"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_object_has_its_turn_however_soon_others_come_again() {
        let queue = Queue::default();
        let all: BTreeSet<Name> = (0..100).map(|number| name(&format!("c{number}"))).collect();
        all.iter().for_each(|name| queue.ask(name.clone()));
        let mut served = BTreeSet::new();
        for _ in 0..all.len() {
            let (next, _) = queue.next().await;
            queue.done(next.clone(), Some(Duration::from_millis(1)));
            served.insert(next);
        }
        assert_eq!(served, all);
    }

    #[tokio::test(start_paused = true)]
    async fn an_object_that_changes_during_its_pass_has_another_one_afterwards() {
        let queue = Queue::default();
        let hour = Duration::from_secs(3600);
        queue.ask(name("a"));
        let (next, _) = queue.next().await;
        queue.ask(next.clone());
        assert!(tokio::time::timeout(hour, queue.next()).await.is_err(), "one pass at a time");
        let ended = Instant::now();
        queue.done(next, Some(hour));
        let (next, waited) = queue.next().await;
        assert!(waited > hour / 2, "it has been due since it changed");
        queue.done(next, Some(hour));
        assert_eq!(ended.elapsed(), Duration::ZERO);
        queue.done(queue.next().await.0, None);
        assert!(ended.elapsed() >= hour, "nothing has changed");
        assert!(queue.asked().is_empty(), "one that is gone does not come again");
    }
}
