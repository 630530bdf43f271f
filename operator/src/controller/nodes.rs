//! Which nodes are about to be drained. One watch serves all scopes.
//!
//! Never: keeps a Node. There may be thousands, each with many kilobytes; only the names of those that are cordoned or tainted are
//! kept. Never: holds up a pass. Without the right to list nodes, all of them count as ordinary.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::StreamExt;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use kube::runtime::watcher::Event;
use kube::runtime::{WatchStreamExt, watcher};
use operator_plan::observed::NodeState;
use tokio_util::sync::CancellationToken;

use super::cache::Cache;
use super::caches::{Queues, Waits};
use super::context::Shared;
use crate::limits;

/// The nodes that are not ordinary, by name.
type States = BTreeMap<String, NodeState>;

/// What the watch has seen.
#[derive(Default)]
pub struct Nodes(Mutex<States>);

impl Nodes {
    /// The state of the node that a pod runs on.
    pub fn of(&self, pod: &Pod) -> NodeState {
        node_name(pod).and_then(|name| self.lock().get(name).copied()).unwrap_or_default()
    }

    /// Takes what the watch has seen, and gives the nodes whose state has changed. `listed` holds a list until it is complete.
    fn record(&self, event: Event<Node>, listed: &mut States) -> BTreeSet<String> {
        let (name, state) = match event {
            Event::Init => {
                listed.clear();
                return BTreeSet::new();
            }
            Event::InitApply(node) => {
                set(listed, node.name_any(), NodeState::of(&node));
                return BTreeSet::new();
            }
            Event::InitDone => return self.replace(std::mem::take(listed)),
            Event::Apply(node) => (node.name_any(), NodeState::of(&node)),
            Event::Delete(node) => (node.name_any(), NodeState::Ordinary),
        };
        let before = set(&mut self.lock(), name.clone(), state);
        (before != state).then_some(name).into_iter().collect()
    }

    /// Gives the nodes whose state has changed.
    fn replace(&self, now: States) -> BTreeSet<String> {
        let mut states = self.lock();
        let before = std::mem::replace(&mut *states, now);
        before
            .keys()
            .chain(states.keys())
            .filter(|name| before.get(*name) != states.get(*name))
            .cloned()
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, States> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Gives the state that the node had before.
fn set(states: &mut States, name: String, state: NodeState) -> NodeState {
    let before = if state == NodeState::Ordinary { states.remove(&name) } else { states.insert(name, state) };
    before.unwrap_or_default()
}

fn node_name(pod: &Pod) -> Option<&String> {
    pod.spec.as_ref()?.node_name.as_ref()
}

/// Watches the nodes until `stop`. Where the state of one changes, it asks for a pass over each cluster that has a pod there.
pub async fn watch(shared: Shared, scopes: Vec<(Cache<Pod>, Queues)>, stop: CancellationToken) {
    let events = shared.reader.watch_all::<Node>(watcher::Config::default().page_size(limits::WATCH_PAGE));
    let mut events = Box::pin(events.backoff(Waits::default()).take_until(stop.cancelled_owned()));
    let (mut listed, mut is_told) = (States::new(), false);
    while let Some(event) = events.next().await {
        let changed = match event {
            Ok(event) => shared.nodes.record(event, &mut listed),
            // An installation may do without this right, so no alert is to fire.
            Err(error) if is_forbidden(&error) => {
                if !std::mem::replace(&mut is_told, true) {
                    tracing::info!(%error, "nodes cannot be read; a leader hands over only when its pod ends");
                }
                shared.nodes.replace(States::new())
            }
            Err(error) => {
                shared.metrics.watch_failed("Node");
                tracing::warn!(kind = "Node", %error, "a watch broke; it is begun again");
                continue;
            }
        };
        for (pods, queues) in scopes.iter().filter(|_| !changed.is_empty()) {
            let there: Vec<Arc<Pod>> =
                pods.state_filter(|pod| node_name(pod).is_some_and(|name| changed.contains(name)));
            for pod in there {
                queues.child(pod.as_ref());
            }
        }
    }
}

fn is_forbidden(error: &watcher::Error) -> bool {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(kube::Error::Api(status))
        | WatchStartFailed(kube::Error::Api(status))
        | WatchFailed(kube::Error::Api(status))
        | WatchError(status) => status.code == 403,
        _ => false,
    }
}
