//! The reading half of the Kubernetes API. All of the operator but the writer and the lease has only this one.
//!
//! Reads leave resourceVersion unset, so the API server answers from a quorum of its own store. Lists come in small pages, and few
//! at once: each object on them may be large, until what no pass reads is dropped.

use std::sync::Arc;

use futures::{Stream, StreamExt};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::ListParams;
use kube::core::ClusterResourceScope;
use kube::runtime::watcher;
use kube::{Api, Client, Resource, ResourceExt};
use tokio::sync::Semaphore;

use super::kept;
use super::object::{Kind, KubernetesError, Object, failed};
use super::rights::{Get, List, Watch};
use crate::limits;

/// Reads and watches objects.
#[derive(Clone)]
pub struct Reader {
    client: Client,
    /// A permit for each page that comes in.
    pages: Arc<Semaphore>,
}

impl Reader {
    /// Reads through `client`.
    pub fn new(client: Client) -> Self {
        Self { client, pages: Arc::new(Semaphore::new(limits::LISTS_AT_ONCE)) }
    }

    /// Reads one object now.
    pub async fn get<K: Object + Get>(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Arc<K>>, KubernetesError> {
        read(&Api::namespaced(self.client.clone(), namespace), name).await
    }

    /// Reads one object of a kind that lives in no namespace now.
    pub async fn get_in_cluster<K>(&self, name: &str) -> Result<Option<Arc<K>>, KubernetesError>
    where
        K: Kind + Get + Resource<Scope = ClusterResourceScope>,
    {
        read(&Api::all(self.client.clone()), name).await
    }

    /// Whether a namespace is being deleted. False if that cannot be told.
    pub async fn is_terminating(&self, namespace: &str) -> bool {
        let found = self.get_in_cluster::<Namespace>(namespace).await;
        found.is_ok_and(|namespace| namespace.is_some_and(|n| n.metadata.deletion_timestamp.is_some()))
    }

    /// An error if an object goes soon with its whole namespace, although Kubernetes has not come to it yet: what would be told or
    /// made is in vain. One that is being deleted itself may need its last work, and is not refused.
    pub async fn stays<K: Object>(&self, object: &K) -> Result<(), KubernetesError> {
        let namespace = object.namespace().unwrap_or_default();
        if object.meta().deletion_timestamp.is_none() && self.is_terminating(&namespace).await {
            return Err(KubernetesError::NamespaceTerminating);
        }
        Ok(())
    }

    /// Lists objects of a namespace now, as the caches would keep them; no more than the limit of `params`, if it has one.
    pub async fn list<K: Object + List>(
        &self,
        namespace: &str,
        params: &ListParams,
    ) -> Result<Vec<Arc<K>>, KubernetesError> {
        let api: Api<K> = Api::namespaced(self.client.clone(), namespace);
        let most = params.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        let mut page = params.clone().limit(limits::LIST_PAGE);
        let mut found = Vec::new();
        loop {
            let permit = self.pages.acquire().await;
            let listed = api.list(&page).await.map_err(|error| failed::<K>("listing", namespace, error))?;
            found.extend(listed.items.into_iter().map(|mut object| {
                kept::trim(&mut object, |_| false);
                Arc::new(object)
            }));
            drop(permit);
            match listed.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(next) if found.len() < most => page.continue_token = Some(next),
                Some(_) | None => break,
            }
        }
        found.truncate(most);
        Ok(found)
    }

    /// Watches the objects of one namespace.
    pub fn watch<K: Object + Watch>(
        &self,
        namespace: &str,
        config: watcher::Config,
    ) -> impl Stream<Item = watcher::Result<watcher::Event<K>>> + Send + use<K> {
        watcher(Api::namespaced(self.client.clone(), namespace), config).boxed()
    }

    /// Watches the objects of all namespaces, or of a kind that lives in none.
    pub fn watch_all<K: Kind + Watch>(
        &self,
        config: watcher::Config,
    ) -> impl Stream<Item = watcher::Result<watcher::Event<K>>> + Send + use<K> {
        watcher(Api::all(self.client.clone()), config).boxed()
    }
}

async fn read<K: Kind>(api: &Api<K>, name: &str) -> Result<Option<Arc<K>>, KubernetesError> {
    if !is_name(name) {
        return Ok(None);
    }
    let found = api.get_opt(name).await.map_err(|error| failed::<K>("reading", name, error))?;
    Ok(found.map(Arc::new))
}

/// Whether an object of the kinds that are read can have this name. One that a spec or an annotation gives becomes part of a path, and
/// nothing in it may lead to another object, or to another namespace.
fn is_name(name: &str) -> bool {
    let is_inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    name.bytes().all(is_inner) && !name.starts_with('.')
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Secret;
    use serde_json::json;

    use super::*;
    use crate::controller::fake::FakeApi;

    #[tokio::test]
    async fn a_name_leads_to_the_object_that_is_called_so_and_nowhere_else() {
        let api = FakeApi::default();
        api.put("/api/v1/namespaces/db/secrets/own-tls", json!({"metadata": {}}));
        let reader = Reader::new(api.client());
        for (name, found) in [
            ("own-tls", true),
            ("own-tls/status", false),
            ("own-tls?x=y", false),
            ("own-tls#", false),
            ("../secrets/own-tls", false),
        ] {
            assert_eq!(reader.get::<Secret>("db", name).await.unwrap().is_some(), found, "{name}");
        }
    }
}
