//! Keeps clusters without quorum from taking all passes: a look at one lasts until its members' deadlines have passed. Many of
//! them in one namespace leave some turns to those of others.
//!
//! Never: a pass that waits here. One that finds no turn left ends, and the cluster is looked at a little later.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::controller::context::Name;
use crate::limits;

/// Which clusters need a turn, and which have one.
#[derive(Clone, Default)]
pub struct Turns(Arc<Mutex<Taken>>);

#[derive(Default)]
struct Taken {
    slow: HashSet<Name>,
    /// Namespaces of the clusters that have a turn.
    held: Vec<String>,
}

/// Whether a cluster may be looked at now.
pub enum Turn {
    /// It may; a slow one holds a turn for as long as this lives.
    Now { _held: Option<Held> },
    /// Others are being waited for.
    Later,
}

/// A turn.
pub struct Held {
    turns: Turns,
    namespace: String,
}

impl Drop for Held {
    fn drop(&mut self) {
        let mut taken = self.turns.lock();
        if let Some(at) = taken.held.iter().position(|namespace| *namespace == self.namespace) {
            taken.held.swap_remove(at);
        }
    }
}

impl Turns {
    /// Takes a turn for a cluster, if it needs one.
    pub fn take(&self, name: &Name) -> Turn {
        let mut taken = self.lock();
        if !taken.slow.contains(name) {
            return Turn::Now { _held: None };
        }
        let of_namespace = taken.held.iter().filter(|namespace| **namespace == name.0).count();
        if taken.held.len() >= limits::SLOW_PASSES || of_namespace >= limits::SLOW_PASSES_OF_A_NAMESPACE {
            return Turn::Later;
        }
        taken.held.push(name.0.clone());
        Turn::Now { _held: Some(Held { turns: self.clone(), namespace: name.0.clone() }) }
    }

    /// Its members do not answer: it needs a turn from now on.
    pub fn mark_slow(&self, name: &Name) {
        self.lock().slow.insert(name.clone());
    }

    /// Its members answer, or it is gone.
    pub fn mark_quick(&self, name: &Name) {
        self.lock().slow.remove(name);
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_clusters_share_a_few_turns_and_quick_ones_need_none() {
        let turns = Turns::default();
        // No namespace has more than two of them.
        let name = |n: usize| (format!("n{}", n / 2), format!("c{n}"));
        (0..=limits::SLOW_PASSES).for_each(|n| turns.mark_slow(&name(n)));
        let mut held: Vec<_> = (0..limits::SLOW_PASSES).map(|n| turns.take(&name(n))).collect();
        assert!(held.iter().all(|turn| matches!(turn, Turn::Now { .. })));
        assert!(matches!(turns.take(&name(limits::SLOW_PASSES)), Turn::Later));
        assert!(matches!(turns.take(&name(999)), Turn::Now { .. }), "a healthy one is not held up");
        held.pop();
        assert!(matches!(turns.take(&name(limits::SLOW_PASSES)), Turn::Now { .. }));
        turns.mark_quick(&name(0));
        assert!(matches!(turns.take(&name(0)), Turn::Now { _held: None }));
    }

    #[test]
    fn one_namespace_leaves_turns_to_the_others() {
        let turns = Turns::default();
        let name = |namespace: &str, n: usize| (namespace.to_owned(), format!("c{n}"));
        let take = |name: Name| {
            turns.mark_slow(&name);
            turns.take(&name)
        };
        let held: Vec<_> = (0..limits::SLOW_PASSES).map(|n| take(name("many", n))).collect();
        let taken = held.iter().filter(|turn| matches!(turn, Turn::Now { .. })).count();
        assert_eq!(taken, limits::SLOW_PASSES_OF_A_NAMESPACE);
        assert!(matches!(take(name("other", 0)), Turn::Now { .. }));
    }
}
