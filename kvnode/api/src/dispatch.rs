//! One request: to the gRPC services or to the HTTP endpoints, by what it says it is.

use std::{convert::Infallible, sync::Arc};

use futures::{
    FutureExt as _,
    future::{BoxFuture, NeverError},
};
use http::{Request, Response, Version, header};
use hyper::body::Incoming;
use kvnode_net::ConnectionInfo;
use tonic::body::Body;

use super::{grpc::Services, web::Web};

/// What a port answers.
#[derive(Clone)]
pub struct Dispatch {
    /// `None` on ports for HTTP alone.
    pub grpc: Option<Arc<Services>>,
    /// `None` on ports for gRPC alone.
    pub http: Option<Arc<Web>>,
}

impl Dispatch {
    /// The service of one connection.
    pub fn for_connection(&self, remote: ConnectionInfo) -> Connection {
        Connection { dispatch: self.clone(), remote: Arc::new(remote) }
    }
}

/// The requests of one connection.
#[derive(Clone)]
pub struct Connection {
    dispatch: Dispatch,
    remote: Arc<ConnectionInfo>,
}

impl hyper::service::Service<Request<Incoming>> for Connection {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = NeverError<BoxFuture<'static, Response<Body>>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        super::trace::target(&request);
        let is_grpc = is_grpc(&request);
        let (request, remote) = (request.map(Body::new), Arc::clone(&self.remote));
        let answer = match (&self.dispatch.grpc, &self.dispatch.http) {
            (Some(services), _) if is_grpc => Arc::clone(services).call(request, remote),
            (_, Some(web)) => {
                let web = Arc::clone(web);
                async move { web.call(request, &remote).await }.boxed()
            }
            _ => async { super::http::not_found() }.boxed(),
        };
        answer.never_error()
    }
}

/// Whether a request is a call. Calls come by HTTP/2 only: what a web page can have sent by HTTP/1.1 has to pass the checks
/// of HTTP, whatever it says it is (etcd: `grpcHandlerFunc`).
fn is_grpc<T>(request: &Request<T>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    request.version() == Version::HTTP_2
        && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_http2_brings_calls() {
        for (version, kind, expected) in [
            (Version::HTTP_2, "application/grpc", true),
            (Version::HTTP_2, "application/grpc+proto", true),
            (Version::HTTP_2, "application/json", false),
            (Version::HTTP_11, "application/grpc", false),
            (Version::HTTP_10, "application/grpc", false),
        ] {
            let request = Request::post("/etcdserverpb.KV/Range").version(version);
            let request = request.header(header::CONTENT_TYPE, kind).body(()).unwrap();
            assert_eq!(is_grpc(&request), expected, "{version:?} {kind}");
        }
    }
}
