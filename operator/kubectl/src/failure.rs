//! Why a command did not do what it was asked for: what was attempted, on which object, and what the user can do.

use std::error::Error as StdError;
use std::io;

use kube::config::KubeconfigError;
use thiserror::Error;

/// A failed command.
#[derive(Debug, Error)]
pub enum Failure {
    /// There is no kubeconfig, or it does not read.
    #[error("the kubeconfig cannot be used: {0}; see --kubeconfig and --context")]
    Kubeconfig(#[from] KubeconfigError),
    /// The API server does not know our kinds.
    #[error(
        "this Kubernetes cluster has no EtcdClusters: install the chart kvnode-operator, or name another --context"
    )]
    NotInstalled,
    /// The cluster does not exist.
    #[error("no EtcdCluster {name:?} in namespace {namespace:?}; {}", there_are(.there))]
    NoCluster { name: String, namespace: String, there: Vec<String> },
    /// The API server refuses, or does not answer.
    #[error("could not {attempted}: {}", words(.source))]
    Kubernetes { attempted: String, source: Box<kube::Error> },
    /// A look took longer than it may.
    #[error(
        "the API server has not told everything within {seconds} s; check the connection to it, or raise --timeout"
    )]
    TimedOut { seconds: u64 },
    /// This machine refuses.
    #[error("could not {attempted}: {source}")]
    Local { attempted: String, source: io::Error },
    /// What was asked for cannot be done.
    #[error("{0}")]
    Impossible(String),
    /// The question before a change was not answered with yes.
    #[error("nothing was changed: {0}")]
    Unconfirmed(&'static str),
    /// The operator gave the work up.
    #[error("{object} failed: {message}")]
    GivenUp { object: String, message: String },
    /// The work went on for longer than it was followed.
    #[error("{object} is not done after {seconds} s, and goes on; last seen: {message}")]
    StillUnderWay { object: String, seconds: u64, message: String },
}

impl Failure {
    /// The API server did not do what was attempted.
    pub fn kubernetes(attempted: impl Into<String>, error: kube::Error) -> Self {
        match error {
            // An object that is not there has a status of its own; only a kind that is unknown has none.
            kube::Error::Api(status) if status.code == 404 && !status.is_not_found() => Self::NotInstalled,
            error => Self::Kubernetes { attempted: attempted.into(), source: Box::new(error) },
        }
    }

    /// This machine did not do what was attempted.
    pub fn local(attempted: impl Into<String>, source: io::Error) -> Self {
        Self::Local { attempted: attempted.into(), source }
    }
}

/// What the API server says, or the innermost reason why there is no answer: the layers above it only say that there is none.
pub fn words(error: &kube::Error) -> String {
    if let kube::Error::Api(status) = error {
        return status.message.clone();
    }
    innermost(error)
}

/// The reason at the bottom of a chain of errors.
pub fn innermost(error: &(dyn StdError + 'static)) -> String {
    let mut deepest = error;
    while let Some(source) = deepest.source() {
        deepest = source;
    }
    deepest.to_string()
}

fn there_are(names: &[String]) -> String {
    match names {
        [] => "there is none; see --namespace".to_owned(),
        names => format!("there are: {}", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_cluster_is_told_with_those_that_are_there() {
        let failure = |there: &[&str]| {
            let there = there.iter().map(|name| (*name).to_owned()).collect();
            Failure::NoCluster { name: "x".to_owned(), namespace: "y".to_owned(), there }.to_string()
        };
        assert_eq!(failure(&["a", "b"]), r#"no EtcdCluster "x" in namespace "y"; there are: a, b"#);
        assert_eq!(failure(&[]), r#"no EtcdCluster "x" in namespace "y"; there is none; see --namespace"#);
    }
}
