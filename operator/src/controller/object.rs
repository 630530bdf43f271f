//! What reading and writing have in common: the kinds of objects, and what can go wrong with one.

use std::fmt::Debug;

use kube::Resource;
use kube::core::NamespaceResourceScope;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::lease::NotLeading;

/// Why an object could not be read or written.
#[derive(Debug, Error)]
pub enum KubernetesError {
    /// The Kubernetes API refused or did not answer.
    #[error("{doing} {kind} {name} failed: {}", api_words(.source))]
    Api { doing: &'static str, kind: String, name: String, source: Box<kube::Error> },
    /// The name is taken.
    #[error("{0}")]
    NotOwned(String),
    /// All that is in the namespace goes soon.
    #[error("the namespace is being deleted, so nothing more is made in it")]
    NamespaceTerminating,
    /// Another replica may lead.
    #[error(transparent)]
    NotLeading(#[from] NotLeading),
    /// The wanted object does not serialize.
    #[error("writing {kind} {name} as JSON failed: {source}; this is a defect, please report it")]
    Json { kind: String, name: String, source: serde_json::Error },
}

impl KubernetesError {
    /// A name from a closed set, for the metric.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Api { .. } => "KubernetesApi",
            Self::NotOwned(_) => "ObjectNotOwned",
            Self::NamespaceTerminating => "NamespaceTerminating",
            Self::NotLeading(_) => "NotLeading",
            Self::Json { .. } => "Internal",
        }
    }

    /// True if the object, or its kind, was not there.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Api { source, .. } if is_not_found(source))
    }

    /// True if the object was there already, or is not the one that was meant.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Api { source, .. } if is_conflict(source))
    }

    /// False if nothing is wrong: others have changed the object since it was seen, it goes with its namespace, or another replica
    /// may lead.
    pub fn is_failure(&self) -> bool {
        !self.is_conflict() && !matches!(self, Self::NamespaceTerminating | Self::NotLeading(_))
    }
}

/// The server's own sentence, without the debug form around it.
fn api_words(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => format!("{} (HTTP {})", status.message, status.code),
        other => other.to_string(),
    }
}

/// True if the object was not there.
pub fn is_not_found(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 404)
}

/// True if the object was there already, or is not the one that was meant.
pub fn is_conflict(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 409)
}

/// Kinds that we read and write.
pub trait Kind:
    Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static
{
}

impl<K> Kind for K where
    K: Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static
{
}

/// Those of them that live in a namespace.
pub trait Object: Kind + Resource<Scope = NamespaceResourceScope> {}

impl<K> Object for K where K: Kind + Resource<Scope = NamespaceResourceScope> {}

/// The kind as a human writes it.
pub fn kind<K: Resource<DynamicType = ()>>() -> String {
    K::kind(&()).into_owned()
}

/// True if the API server makes nothing more in the namespace, since all of it is being deleted.
fn is_namespace_terminating(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    let mut causes = status.details.iter().flat_map(|details| &details.causes);
    causes.any(|cause| cause.reason == "NamespaceTerminating")
}

/// An error of the API about an object of kind `K`.
pub fn failed<K: Resource<DynamicType = ()>>(
    doing: &'static str,
    name: &str,
    source: kube::Error,
) -> KubernetesError {
    if is_namespace_terminating(&source) {
        return KubernetesError::NamespaceTerminating;
    }
    KubernetesError::Api { doing, kind: kind::<K>(), name: name.to_owned(), source: Box::new(source) }
}
