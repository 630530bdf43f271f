//! The Kubernetes client. It counts every write, so that a metric shows whether an operator at rest writes nothing, and
//! measures how long the API server takes to answer.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use kube::client::{Body, ClientBuilder};
use kube::{Client, Config};
use thiserror::Error;
use tokio::time::Instant;
use tower::Service;
use tower::layer::layer_fn;

use crate::limits;
use crate::metrics::Metrics;

/// Why there is no client.
#[derive(Debug, Error)]
pub enum ClientError {
    /// Neither a service account nor a kubeconfig.
    #[error("finding the Kubernetes API failed: {0}; run in a pod with a service account, or set KUBECONFIG")]
    Config(#[from] kube::config::InferConfigError),
    /// The settings do not make a client.
    #[error("connecting to the Kubernetes API failed: {0}; check the kubeconfig or the service account")]
    Build(#[from] kube::Error),
}

/// A client for the cluster this process runs in, or that the kubeconfig names.
pub async fn client(metrics: Arc<Metrics>) -> Result<Client, ClientError> {
    build(Config::infer().await?, metrics)
}

fn build(mut config: Config, metrics: Arc<Metrics>) -> Result<Client, ClientError> {
    // By default the library waits for an answer as long as the connection stands: for ever, if the server vanished without a
    // word. The time counts from the request on, however long the connection was kept before.
    config.read_timeout = Some(limits::API_SILENCE);
    config.reset_reader_on_write = true;
    let measured = layer_fn(move |inner| Measured { inner, metrics: Arc::clone(&metrics) });
    Ok(ClientBuilder::try_from(config)?.with_layer(&measured).build())
}

/// Counts and times the requests that pass through it.
struct Measured<S> {
    inner: S,
    metrics: Arc<Metrics>,
}

impl<S: Service<http::Request<Body>, Future: Send + 'static>> Service<http::Request<Body>> for Measured<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let method = request.method().clone();
        if let Some(resource) = written_resource(&method, request.uri().path()) {
            self.metrics.api_write(method.as_str(), resource);
        }
        let stopwatch = Stopwatch { metrics: Arc::clone(&self.metrics), method, began: Instant::now() };
        let answer = self.inner.call(request);
        Box::pin(async move {
            let _running = stopwatch;
            answer.await
        })
    }
}

/// Reports its time when it is dropped. The slowest requests are given up by their callers, and must not be left out.
struct Stopwatch {
    metrics: Arc<Metrics>,
    method: http::Method,
    began: Instant,
}

impl Drop for Stopwatch {
    fn drop(&mut self) {
        self.metrics.api_request(self.method.as_str(), self.began.elapsed());
    }
}

/// The resource that a request may change, such as `pods`; `None` for a read.
pub fn written_resource<'a>(method: &http::Method, path: &'a str) -> Option<&'a str> {
    if *method == http::Method::GET {
        return None;
    }
    let mut parts = path.trim_start_matches('/').split('/');
    match parts.next() {
        Some("api") => parts.next(),
        Some("apis") => parts.nth(1),
        _ => return Some("other"),
    };
    match parts.next() {
        Some("namespaces") => {
            let name = parts.next();
            parts.next().or(name.map(|_| "namespaces"))
        }
        resource => resource,
    }
}

/// The DNS suffix of the Kubernetes cluster, by what `resolv.conf` has a pod search: `svc.SUFFIX` is among it.
pub fn cluster_domain(resolv_conf: &str) -> Option<&str> {
    let search = resolv_conf.lines().rfind(|line| line.starts_with("search"))?;
    let domain = search.split_whitespace().find_map(|name| name.strip_prefix("svc."))?;
    Some(domain.trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Method;
    use k8s_openapi::api::core::v1::Pod;
    use kube::Api;

    /// The pods of a server that says nothing: the system connects to it, and nothing reads the request.
    fn silent(metrics: &Arc<Metrics>) -> (std::net::TcpListener, Api<Pod>) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let mut config = Config::new(url);
        // Not the system's authorities, which a machine may lack.
        config.root_cert = Some(Vec::new());
        (listener, Api::default_namespaced(build(config, Arc::clone(metrics)).unwrap()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_that_says_nothing_is_given_up() {
        let (_listener, pods) = silent(&Arc::default());
        let answer = tokio::time::timeout(2 * limits::API_SILENCE, pods.get("core-0")).await;
        assert!(answer.expect("the request ends").is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_measured_even_if_it_is_given_up() {
        let metrics = Arc::default();
        let (_listener, pods) = silent(&metrics);
        tokio::time::timeout(std::time::Duration::from_secs(3), pods.get("core-0")).await.unwrap_err();
        let text = metrics.text().unwrap();
        assert!(text.contains(r#"api_request_duration_seconds_sum{method="GET"} 3.0"#), "{text}");
    }

    #[test]
    fn the_clusters_domain_is_what_pods_search() {
        for (resolv_conf, domain) in [
            (
                "search kvnode-system.svc.corp.example svc.corp.example corp.example\nnameserver 10.96.0.10\n",
                Some("corp.example"),
            ),
            (
                "nameserver 10.96.0.10\nsearch db.svc.cluster.local. svc.cluster.local. cluster.local.\noptions ndots:5",
                Some("cluster.local"),
            ),
            // A pod in the network of its node has the node's own.
            ("search lan\nnameserver 192.0.2.1\n", None),
            ("", None),
        ] {
            assert_eq!(cluster_domain(resolv_conf), domain, "{resolv_conf}");
        }
    }

    #[test]
    fn the_resource_of_a_write_is_its_plural() {
        for (path, resource) in [
            ("/api/v1/namespaces/db/pods/core-0", "pods"),
            ("/api/v1/persistentvolumes/pv-1", "persistentvolumes"),
            ("/apis/kvnode.io/v1alpha1/namespaces/db/etcdclusters/core/status", "etcdclusters"),
            ("/apis/apps/v1/namespaces/db/statefulsets", "statefulsets"),
        ] {
            assert_eq!(written_resource(&Method::PATCH, path), Some(resource), "{path}");
            assert_eq!(written_resource(&Method::GET, path), None);
        }
    }
}
