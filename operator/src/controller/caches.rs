//! What the watches have seen of one namespace, or of all: a cache a kind, and the queues that name what is to be looked at.
//!
//! Passes read these caches, so a cluster at rest costs no requests. They may lag: nothing destructive is decided on
//! them (see `cluster::act`). Only objects with our label are kept, without what no pass reads (see `kept`); a foreign
//! Secret is fetched by name when needed.

use std::sync::Arc;
use std::time::Duration;

use crds::names::{BACKUP_LABEL, CLUSTER_LABEL, SCHEDULE_LABEL, USER_LABEL};
use crds::{EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdOperation, EtcdUser};
use futures::{FutureExt, Stream, StreamExt};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::utils::Backoff;
use kube::runtime::watcher::{DefaultBackoff, Event};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Resource, ResourceExt};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::cache::{Cache, cache};
use super::context::name_of;
use super::kept;
use super::object::{Kind, Object};
use super::queue::Queue;
use super::read::Reader;
use super::rights::Watch;
use crate::limits;
use crate::metrics::Metrics;

/// The caches of one scope.
#[derive(Clone)]
pub struct Caches {
    /// The namespace, or `None` for all.
    pub namespace: Option<String>,
    pub clusters: Cache<EtcdCluster>,
    pub backups: Cache<EtcdBackup>,
    pub schedules: Cache<EtcdBackupSchedule>,
    pub operations: Cache<EtcdOperation>,
    pub users: Cache<EtcdUser>,
    pub stateful_sets: Cache<StatefulSet>,
    /// Pods of clusters and of our Jobs.
    pub pods: Cache<Pod>,
    pub claims: Cache<PersistentVolumeClaim>,
    pub services: Cache<Service>,
    pub budgets: Cache<PodDisruptionBudget>,
    pub network_policies: Cache<NetworkPolicy>,
    /// Identity records.
    pub config_maps: Cache<ConfigMap>,
    /// Secrets that we issued.
    pub secrets: Cache<Secret>,
    pub jobs: Cache<Job>,
    /// Storage classes; never ready if the operator may not list them.
    pub storage_classes: Cache<StorageClass>,
}

/// The queues of one scope. What has changed asks here for each pass that depends on it.
#[derive(Clone, Default)]
pub struct Queues {
    pub clusters: Arc<Queue>,
    pub backups: Arc<Queue>,
    pub schedules: Arc<Queue>,
    pub operations: Arc<Queue>,
    pub users: Arc<Queue>,
}

impl Queues {
    /// A cluster changed: itself, its schedules, whose reports are of the cluster that has the name now, and its users, who may
    /// have changed in etcd.
    fn cluster(&self, cluster: &EtcdCluster, schedules: &Cache<EtcdBackupSchedule>, users: &Cache<EtcdUser>) {
        let (namespace, name) = name_of(cluster);
        for schedule in schedules.of_cluster(&namespace, &name) {
            self.schedules.ask(name_of(schedule.as_ref()));
        }
        for user in users.of_cluster(&namespace, &name) {
            self.users.ask(name_of(user.as_ref()));
        }
        self.clusters.ask((namespace, name));
    }

    /// A child changed: its cluster, its backup and its user look again.
    pub(super) fn child<K: Resource>(&self, child: &K) {
        let Some(namespace) = child.namespace() else { return };
        let label = |key: &str| Some((namespace.clone(), child.labels().get(key)?.clone()));
        if let Some(cluster) = label(CLUSTER_LABEL) {
            self.clusters.ask(cluster);
        }
        if let Some(backup) = label(BACKUP_LABEL) {
            self.backups.ask(backup);
        }
        if let Some(user) = label(USER_LABEL) {
            self.users.ask(user);
        }
    }

    /// A backup changed: itself, its cluster's report, its schedule's history.
    fn backup(&self, backup: &EtcdBackup) {
        let (namespace, name) = name_of(backup);
        if let Some(schedule) = backup.labels().get(SCHEDULE_LABEL) {
            self.schedules.ask((namespace.clone(), schedule.clone()));
        }
        self.clusters.ask((namespace.clone(), backup.spec.cluster_ref.name.clone()));
        self.backups.ask((namespace, name));
    }

    fn schedule(&self, schedule: &EtcdBackupSchedule) {
        let (namespace, name) = name_of(schedule);
        self.clusters.ask((namespace.clone(), schedule.spec.cluster_ref.name.clone()));
        self.schedules.ask((namespace, name));
    }

    /// A user changed: itself, and its cluster, whose authentication or authority may wait for it.
    fn user(&self, user: &EtcdUser) {
        let (namespace, name) = name_of(user);
        self.clusters.ask((namespace.clone(), user.spec.cluster_ref.name.clone()));
        self.users.ask((namespace, name));
    }
}

/// Starts all watches of a scope as tasks of `tasks`; they end at `stop`.
pub fn start(
    reader: &Reader,
    metrics: &Arc<Metrics>,
    namespace: Option<&str>,
    tasks: &mut JoinSet<()>,
    stop: &CancellationToken,
) -> (Caches, Queues) {
    let queues = Queues::default();
    let lists = Arc::new(Semaphore::new(1));
    let mut watching = Watching { reader, metrics, namespace, tasks, stop, lists };
    let q = queues.clone();
    let operations = watching.watch(of_none, move |operation: &EtcdOperation| {
        q.operations.ask(name_of(operation));
    });
    let q = queues.clone();
    let backups = watching
        .watch(|backup: &EtcdBackup| Some(&backup.spec.cluster_ref.name), move |backup| q.backup(backup));
    let q = queues.clone();
    let schedules = watching.watch(
        |schedule: &EtcdBackupSchedule| Some(&schedule.spec.cluster_ref.name),
        move |schedule| q.schedule(schedule),
    );
    let q = queues.clone();
    let users = watching.watch(|user: &EtcdUser| Some(&user.spec.cluster_ref.name), move |user| q.user(user));
    let (q, seen) = (queues.clone(), (schedules.clone(), users.clone()));
    let clusters = watching.watch(of_none, move |cluster: &EtcdCluster| q.cluster(cluster, &seen.0, &seen.1));
    let owners = Owners { clusters: clusters.clone(), users: users.clone() };
    let caches = Caches {
        namespace: namespace.map(str::to_owned),
        stateful_sets: watching.children(&queues, &owners),
        pods: watching.children(&queues, &owners),
        claims: watching.children(&queues, &owners),
        services: watching.children(&queues, &owners),
        budgets: watching.children(&queues, &owners),
        network_policies: watching.children(&queues, &owners),
        config_maps: watching.children(&queues, &owners),
        secrets: watching.children(&queues, &owners),
        jobs: watching.children(&queues, &owners),
        storage_classes: watching.storage_classes(),
        clusters,
        backups,
        schedules,
        operations,
        users,
    };
    (caches, queues)
}

fn of_child<K: Kind>(child: &K) -> Option<&str> {
    child.labels().get(CLUSTER_LABEL).map(String::as_str)
}

/// What may control an object of ours: a cluster, or a user with its Secrets.
#[derive(Clone)]
struct Owners {
    clusters: Cache<EtcdCluster>,
    users: Cache<EtcdUser>,
}

impl Owners {
    /// Waits for their first lists.
    async fn ready(&self) {
        self.clusters.ready().await;
        self.users.ready().await;
    }

    /// True for what one of them controls. A reference to a controller proves nothing by itself: any account that may make an object
    /// may write one.
    fn control(&self, metadata: &ObjectMeta) -> bool {
        let owners = metadata.owner_references.as_deref().unwrap_or_default();
        let Some(owner) = owners.iter().find(|owner| owner.controller == Some(true)) else { return false };
        let namespace = metadata.namespace.as_deref().unwrap_or_default();
        let cluster = Caches::get(&self.clusters, namespace, &owner.name).and_then(|cluster| cluster.uid());
        let user = || Caches::get(&self.users, namespace, &owner.name).and_then(|user| user.uid());
        cluster.as_ref() == Some(&owner.uid) || user().as_ref() == Some(&owner.uid)
    }
}

/// Of kinds that no pass looks for by their cluster.
fn of_none<K: Kind>(_: &K) -> Option<&str> {
    None
}

impl Caches {
    /// Waits for the first lists; storage classes are not waited for, because a namespaced operator may not see them.
    pub async fn ready(&self) {
        tokio::join!(
            self.clusters.ready(),
            self.backups.ready(),
            self.schedules.ready(),
            self.operations.ready(),
            self.users.ready(),
            self.stateful_sets.ready(),
            self.pods.ready(),
            self.claims.ready(),
            self.services.ready(),
            self.budgets.ready(),
            self.network_policies.ready(),
            self.config_maps.ready(),
            self.secrets.ready(),
            self.jobs.ready(),
        );
    }

    /// The object of a name, as last seen.
    pub fn get<K>(store: &Store<K>, namespace: &str, name: &str) -> Option<Arc<K>>
    where
        K: Resource<DynamicType = ()> + Clone + 'static,
    {
        store.get(&ObjectRef::new(name).within(namespace))
    }
}

struct Watching<'a> {
    reader: &'a Reader,
    metrics: &'a Arc<Metrics>,
    namespace: Option<&'a str>,
    tasks: &'a mut JoinSet<()>,
    stop: &'a CancellationToken,
    /// Whose list comes in. A page of one kind may be large before it is trimmed, and strangers may see to it that all are.
    lists: Arc<Semaphore>,
}

impl Watching<'_> {
    /// Objects with our label. What is kept of them depends on their owners, which are listed first.
    fn children<K: Object + Watch>(&mut self, queues: &Queues, owners: &Owners) -> Cache<K> {
        let events = self.events::<K>(watcher::Config::default().labels(CLUSTER_LABEL));
        let (queues, owners, listed) = (queues.clone(), owners.clone(), owners.clone());
        let events = async move {
            listed.ready().await;
            events
        };
        let is_ours = move |metadata: &ObjectMeta| owners.control(metadata);
        let events = events.flatten_stream().modify(move |child: &mut K| kept::trim(child, &is_ours));
        self.record(events, of_child, move |child| queues.child(child))
    }

    /// All objects of one of our kinds.
    fn watch<K: Object + Watch>(
        &mut self,
        cluster_of: fn(&K) -> Option<&str>,
        touched: impl Fn(&K) + Send + 'static,
    ) -> Cache<K> {
        let events =
            self.events::<K>(watcher::Config::default()).modify(|object| kept::trim(object, |_| false));
        self.record(events, cluster_of, touched)
    }

    fn events<K: Object + Watch>(
        &self,
        config: watcher::Config,
    ) -> impl Stream<Item = watcher::Result<Event<K>>> + Send + use<K> {
        let config = config.page_size(limits::WATCH_PAGE);
        match self.namespace {
            Some(namespace) => self.reader.watch(namespace, config).left_stream(),
            None => self.reader.watch_all(config).right_stream(),
        }
    }

    fn storage_classes(&mut self) -> Cache<StorageClass> {
        let events = self.reader.watch_all::<StorageClass>(watcher::Config::default());
        self.record(events.modify(|class| kept::trim(class, |_| false)), of_none, |_| {})
    }

    fn record<K: Kind>(
        &mut self,
        events: impl Stream<Item = watcher::Result<Event<K>>> + Send + 'static,
        cluster_of: fn(&K) -> Option<&str>,
        touched: impl Fn(&K) + Send + 'static,
    ) -> Cache<K> {
        let (cache, mut recorder) = cache(cluster_of);
        let (metrics, stop, lists) = (Arc::clone(self.metrics), self.stop.clone(), Arc::clone(&self.lists));
        let kind = K::kind(&()).into_owned();
        self.tasks.spawn(async move {
            let mut stream = Box::pin(events.backoff(Waits::default()).take_until(stop.cancelled_owned()));
            let mut listing = None;
            while let Some(event) = stream.next().await {
                match event {
                    Ok(event) => {
                        match event {
                            // The list is asked for when the next event is. That of another kind may never end.
                            Event::Init => {
                                let turn = tokio::time::timeout(limits::LIST_TURN, lists.acquire()).await;
                                listing = turn.ok().and_then(Result::ok);
                            }
                            Event::InitDone => drop(listing.take()),
                            Event::InitApply(_) | Event::Apply(_) | Event::Delete(_) => {}
                        }
                        recorder.record(&event, &touched);
                    }
                    Err(error) => {
                        drop(listing.take());
                        metrics.watch_failed(&kind);
                        tracing::warn!(kind, %error, "a watch broke; it is begun again");
                    }
                }
            }
        });
        cache
    }
}

/// How long a watch that failed waits: ever longer, up to about half a minute, until two minutes have passed without a failure.
/// The waits of the library begin anew at each event, too. The first event of a list says only that the list begins, so a list
/// that fails each time would be asked for each second.
#[derive(Default)]
pub(super) struct Waits(DefaultBackoff);

impl Iterator for Waits {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        self.0.next()
    }
}

impl Backoff for Waits {
    fn reset(&mut self) {}
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures::stream;

    use super::*;
    use crate::controller::fake::FakeApi;

    fn user(name: &str, cluster: &str) -> EtcdUser {
        let user = serde_json::json!({
            "apiVersion": "kvnode.io/v1alpha1",
            "kind": "EtcdUser",
            "metadata": {"name": name, "namespace": "db"},
            "spec": {"clusterRef": {"name": cluster}},
        });
        serde_json::from_value(user).unwrap()
    }

    fn asked(name: &str) -> BTreeSet<(String, String)> {
        BTreeSet::from([("db".to_owned(), name.to_owned())])
    }

    #[test]
    fn a_user_that_changes_is_looked_at_again_with_its_cluster() {
        let queues = Queues::default();
        queues.user(&user("orders", "core"));
        assert_eq!((queues.users.asked(), queues.clusters.asked()), (asked("orders"), asked("core")));
    }

    #[test]
    fn a_cluster_that_changes_is_looked_at_again_with_its_schedules_and_users() {
        let (users, mut recorder) = cache(|user: &EtcdUser| Some(user.spec.cluster_ref.name.as_str()));
        for (name, cluster) in [("orders", "core"), ("of-another", "other")] {
            recorder.record(&Event::Apply(user(name, cluster)), |_| {});
        }
        let (schedules, mut recorder) =
            cache(|of: &EtcdBackupSchedule| Some(of.spec.cluster_ref.name.as_str()));
        for (name, cluster) in [("nightly", "core"), ("of-another", "other")] {
            let schedule = serde_json::json!({
                "apiVersion": "kvnode.io/v1alpha1",
                "kind": "EtcdBackupSchedule",
                "metadata": {"name": name, "namespace": "db"},
                "spec": {
                    "clusterRef": {"name": cluster},
                    "schedule": "0 3 * * *",
                    "store": {"local": {"claimName": "backups"}},
                },
            });
            recorder.record(&Event::Apply(serde_json::from_value(schedule).unwrap()), |_| {});
        }
        let mut cluster = EtcdCluster::new("core", crds::EtcdClusterSpec::default());
        cluster.metadata.namespace = Some("db".to_owned());
        let queues = Queues::default();
        queues.cluster(&cluster, &schedules, &users);
        assert_eq!(queues.schedules.asked(), asked("nightly"));
        assert_eq!(queues.users.asked(), asked("orders"));
        assert_eq!(queues.clusters.asked(), asked("core"));
    }

    fn watching<'a>(
        reader: &'a Reader,
        metrics: &'a Arc<Metrics>,
        tasks: &'a mut JoinSet<()>,
        stop: &'a CancellationToken,
    ) -> Watching<'a> {
        Watching { reader, metrics, namespace: None, tasks, stop, lists: Arc::new(Semaphore::new(1)) }
    }

    /// Watches three kinds whose lists come after so many seconds, and tells how many were asked for after some time.
    async fn lists_asked_for(answer_after: u64, seconds: u64) -> u32 {
        let asked = Arc::new(AtomicU32::new(0));
        let (reader, stop) = (Reader::new(FakeApi::default().client()), CancellationToken::new());
        let (metrics, mut tasks) = (Arc::new(Metrics::new()), JoinSet::new());
        let mut watching = watching(&reader, &metrics, &mut tasks, &stop);
        for _ in 0..3 {
            let asked = Arc::clone(&asked);
            let list = stream::once(async move {
                asked.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(Duration::from_secs(answer_after)).await;
                Ok(Event::InitDone)
            });
            let events = stream::iter([Ok(Event::Init)]).chain(list).chain(stream::pending());
            watching.record(events, of_child::<Pod>, |_| {});
        }
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        asked.load(Ordering::Relaxed)
    }

    #[tokio::test(start_paused = true)]
    async fn one_list_comes_in_at_a_time() {
        for (seconds, asked) in [(4, 1), (10, 2), (16, 3)] {
            assert_eq!(lists_asked_for(6, seconds).await, asked, "after {seconds} s");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_list_that_never_comes_holds_up_no_other_kind() {
        assert_eq!(lists_asked_for(3600, limits::LIST_TURN.as_secs() + 1).await, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_list_that_fails_each_time_is_counted_and_asked_for_ever_more_seldom() {
        let lists = Arc::new(AtomicU32::new(0));
        let (asked, mut begins) = (Arc::clone(&lists), false);
        let events = stream::repeat_with(move || {
            begins = !begins;
            if begins {
                return Ok(Event::Init);
            }
            asked.fetch_add(1, Ordering::Relaxed);
            Err(watcher::Error::NoResourceVersion)
        });
        let (reader, stop) = (Reader::new(FakeApi::default().client()), CancellationToken::new());
        let (metrics, mut tasks) = (Arc::new(Metrics::new()), JoinSet::new());
        watching(&reader, &metrics, &mut tasks, &stop).record(events, of_child::<Pod>, |_| {});
        tokio::time::sleep(Duration::from_secs(600)).await;
        let lists = lists.load(Ordering::Relaxed);
        assert!((5..40).contains(&lists), "{lists} in ten minutes");
        let counted = format!("watch_errors_total{{kind=\"Pod\"}} {lists}");
        assert!(metrics.text().unwrap().contains(&counted), "{counted}");
    }
}
