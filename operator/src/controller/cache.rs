//! What a watch has seen of one kind. Objects are found by their name, and by the cluster that they belong to: a pass asks
//! each kind for the objects of one cluster, and there may be thousands of others.
//!
//! Never: keeps a second copy of an object. The library's store has the objects, and this module adds their names by cluster.

use std::collections::{BTreeSet, HashMap};
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kube::ResourceExt;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store, store};
use kube::runtime::watcher::Event;
use tokio::sync::SetOnce;

use super::context::Name;
use super::object::Kind;

/// Names of objects, by their cluster.
type Names = HashMap<Name, BTreeSet<String>>;

/// The objects of one kind.
#[derive(Clone)]
pub struct Cache<K: Kind> {
    store: Store<K>,
    names: Arc<Mutex<Names>>,
    first_list: Arc<SetOnce<()>>,
}

impl<K: Kind> Cache<K> {
    /// Waits until the first list is complete. Any number of tasks may wait; the store's own `wait_until_ready` wakes only one.
    pub async fn ready(&self) {
        self.first_list.wait().await;
    }

    /// True once the first list is complete.
    pub fn is_listed(&self) -> bool {
        self.first_list.initialized()
    }

    /// The objects of a cluster, in the order of their names.
    pub fn of_cluster(&self, namespace: &str, cluster: &str) -> Vec<Arc<K>> {
        let cluster = (namespace.to_owned(), cluster.to_owned());
        let names = lock(&self.names).get(&cluster).cloned().unwrap_or_default();
        names.iter().filter_map(|name| self.store.get(&ObjectRef::new(name).within(namespace))).collect()
    }
}

impl<K: Kind> Deref for Cache<K> {
    type Target = Store<K>;

    fn deref(&self) -> &Store<K> {
        &self.store
    }
}

/// Copies of objects that a cache shares.
pub fn own<K: Clone>(objects: impl IntoIterator<Item = Arc<K>>) -> Vec<K> {
    objects.into_iter().map(Arc::unwrap_or_clone).collect()
}

/// The end of a cache that its watch writes to.
pub struct Recorder<K: Kind> {
    cache: Cache<K>,
    writer: Writer<K>,
    cluster_of: fn(&K) -> Option<&str>,
    /// What a list that is not complete yet has told.
    listed: Names,
}

/// An empty cache. `cluster_of` names the cluster of an object, which is in the object's namespace.
pub fn cache<K: Kind>(cluster_of: fn(&K) -> Option<&str>) -> (Cache<K>, Recorder<K>) {
    let (store, writer) = store();
    let cache = Cache { store, names: Arc::default(), first_list: Arc::default() };
    (cache.clone(), Recorder { cache, writer, cluster_of, listed: Names::new() })
}

impl<K: Kind> Recorder<K> {
    /// Takes what a watch has seen. Then it gives `touched` each object that may have changed: after a list those that are
    /// on it and those that were there before, since no event tells of what went while the watch was broken.
    pub fn record(&mut self, event: &Event<K>, touched: impl Fn(&K)) {
        let before = if matches!(event, Event::InitDone) { self.cache.state() } else { Vec::new() };
        // Names come first, so that they are complete whenever the store is.
        self.record_names(event);
        self.writer.apply_watcher_event(event);
        match event {
            Event::Apply(object) | Event::Delete(object) => touched(object),
            Event::InitDone => {
                // Only the first of all lists is waited for.
                let _complete_before = self.cache.first_list.set(());
                let now = self.cache.state();
                before.iter().chain(&now).for_each(|object| touched(object));
            }
            Event::Init | Event::InitApply(_) => {}
        }
    }

    fn record_names(&mut self, event: &Event<K>) {
        match event {
            Event::Init => self.listed = Names::new(),
            Event::InitApply(object) => {
                if let Some(cluster) = self.cluster(object) {
                    self.listed.entry(cluster).or_default().insert(object.name_any());
                }
            }
            Event::InitDone => *lock(&self.cache.names) = std::mem::take(&mut self.listed),
            Event::Apply(object) => self.rename(object, self.cluster(object)),
            Event::Delete(object) => self.rename(object, None),
        }
    }

    /// An object belongs to the cluster `now` and not any more to the one that it had in the store.
    fn rename(&self, object: &K, now: Option<Name>) {
        let before = self.cache.get(&ObjectRef::from_obj(object)).and_then(|before| self.cluster(&before));
        if before == now {
            return;
        }
        let mut names = lock(&self.cache.names);
        if let Some(cluster) = before
            && let Some(siblings) = names.get_mut(&cluster)
        {
            siblings.remove(&object.name_any());
            if siblings.is_empty() {
                names.remove(&cluster);
            }
        }
        if let Some(cluster) = now {
            names.entry(cluster).or_default().insert(object.name_any());
        }
    }

    fn cluster(&self, object: &K) -> Option<Name> {
        let cluster = (self.cluster_of)(object)?;
        Some((object.namespace().unwrap_or_default(), cluster.to_owned()))
    }
}

fn lock(names: &Mutex<Names>) -> MutexGuard<'_, Names> {
    names.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::time::{Duration, Instant};

    use k8s_openapi::api::core::v1::Pod;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

    use super::*;

    const LABEL: &str = "cluster";

    fn pod(name: &str, cluster: &str) -> Pod {
        let metadata = ObjectMeta {
            namespace: Some("db".to_owned()),
            name: Some(name.to_owned()),
            labels: Some([(LABEL.to_owned(), cluster.to_owned())].into()),
            ..ObjectMeta::default()
        };
        Pod { metadata, ..Pod::default() }
    }

    fn label(pod: &Pod) -> Option<&str> {
        pod.labels().get(LABEL).map(String::as_str)
    }

    #[test]
    fn an_object_is_found_by_the_cluster_that_it_belongs_to_now() {
        let (cache, mut recorder) = cache(label);
        let found = |cluster: &str| -> Vec<String> {
            cache.of_cluster("db", cluster).iter().map(|pod| pod.name_any()).collect()
        };
        let mut record = |event| recorder.record(&event, |_| {});
        record(Event::Apply(pod("x-1", "a")));
        record(Event::Apply(pod("x-0", "a")));
        assert_eq!(found("a"), ["x-0", "x-1"]);
        record(Event::Apply(pod("x-0", "b")));
        assert_eq!((found("a"), found("b")), (vec!["x-1".to_owned()], vec!["x-0".to_owned()]));
        record(Event::Delete(pod("x-0", "b")));
        assert!(found("b").is_empty());
        for event in [Event::Init, Event::InitApply(pod("x-2", "b")), Event::InitDone] {
            record(event);
        }
        assert_eq!((found("a"), found("b")), (vec![], vec!["x-2".to_owned()]), "the list is all there is");
        record(Event::Delete(pod("x-2", "b")));
        assert!(lock(&cache.names).is_empty(), "nothing is left of what is gone");
    }

    #[tokio::test]
    async fn every_task_that_waits_for_the_first_list_goes_on() {
        let (cache, mut recorder) = cache(label);
        let waits: Vec<_> = (0..3)
            .map(|_| {
                let cache = cache.clone();
                tokio::spawn(async move { cache.ready().await })
            })
            .collect();
        tokio::task::yield_now().await;
        recorder.record(&Event::Init, |_| {});
        assert!(waits.iter().all(|wait| !wait.is_finished()));
        recorder.record(&Event::InitDone, |_| {});
        futures::future::join_all(waits).await;
    }

    #[test]
    fn after_a_gap_all_that_may_have_changed_is_told_and_not_before_it_can_be_found() {
        let (cache, mut recorder) = cache(label);
        let told = RefCell::new(Vec::new());
        let touched = |pod: &Pod| {
            let is_there = cache.get(&ObjectRef::from_obj(pod)).is_some();
            told.borrow_mut().push((pod.name_any(), is_there));
        };
        let mut list = |name: &str| {
            recorder.record(&Event::Init, touched);
            recorder.record(&Event::InitApply(pod(name, "a")), touched);
            let early = told.take();
            recorder.record(&Event::InitDone, touched);
            (early, told.take())
        };
        assert_eq!(list("x-0"), (vec![], vec![("x-0".to_owned(), true)]));
        let both = vec![("x-0".to_owned(), false), ("x-1".to_owned(), true)];
        assert_eq!(list("x-1"), (vec![], both));
    }

    #[test]
    fn the_objects_of_one_cluster_are_found_as_fast_among_those_of_many() {
        const CLUSTERS: usize = 10_000;
        let (cache, mut recorder) = cache(label);
        recorder.record(&Event::Init, |_| {});
        for number in 0..CLUSTERS {
            let name = format!("c{number}");
            recorder.record(&Event::InitApply(pod(&name, &name)), |_| {});
        }
        recorder.record(&Event::InitDone, |_| {});
        let began = Instant::now();
        for number in 0..CLUSTERS {
            assert_eq!(cache.of_cluster("db", &format!("c{number}")).len(), 1);
        }
        // A look at each object for each cluster would take a hundred million of them.
        assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    }
}
