//! HTTP requests on one port: who may send them, and who answers.

use std::sync::Arc;

use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, Version, header, request::Parts};
use kvnode_net::ConnectionInfo;
use tonic::body::Body;

use super::{
    gateway::{Gateway, is_for_gateway},
    http::{Endpoints, Port, swallow},
    http_guard::HttpGuard,
};

/// What a port does with HTTP.
pub struct Web {
    pub endpoints: Arc<Endpoints>,
    pub guard: HttpGuard,
    /// `None` where there is no gateway.
    pub gateway: Option<Arc<Gateway>>,
}

impl Web {
    /// Answers one request.
    pub async fn call(&self, request: Request<Body>, remote: &ConnectionInfo) -> Response<Body> {
        let (head, body) = request.into_parts();
        if let Some(refusal) = self.guard.refuses(&head, remote) {
            swallow(body).await;
            return refusal;
        }
        if expects_the_unknown(&head) {
            return answer(StatusCode::EXPECTATION_FAILED, [(header::CONNECTION, "close")]);
        }
        let origin = head.headers.get(header::ORIGIN).cloned();
        let mut response = if head.method == Method::OPTIONS {
            Response::new(Body::empty())
        } else {
            self.answer(head, body, remote).await
        };
        self.guard.share(origin.as_ref(), response.headers_mut());
        response
    }

    async fn answer(&self, head: Parts, body: Body, remote: &ConnectionInfo) -> Response<Body> {
        let path = head.uri.path();
        if let Some(clean) = clean(path) {
            swallow(body).await;
            let query = head.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
            return answer(StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, &format!("{clean}{query}"))]);
        }
        match &self.gateway {
            Some(gateway) if is_for_gateway(path) => {
                Arc::clone(gateway).call(Request::from_parts(head, body), remote).await
            }
            _ => {
                swallow(body).await;
                self.endpoints.call(&head, Port::Client).await
            }
        }
    }
}

/// An answer without a body.
fn answer<const N: usize>(status: StatusCode, headers: [(HeaderName, &str); N]) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    for (name, value) in headers {
        if let Ok(value) = HeaderValue::from_str(value) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}

/// Go serves no request over HTTP/1.1 that expects only something else than to go on.
fn expects_the_unknown(head: &Parts) -> bool {
    let expected = head.headers.get(header::EXPECT).map_or(&b""[..], HeaderValue::as_bytes);
    let mut words = expected.split(|byte| b", \t".contains(byte));
    head.version < Version::HTTP_2
        && !expected.is_empty()
        && !words.any(|word| word.eq_ignore_ascii_case(b"100-continue"))
}

/// The path as Go's multiplexer wants it and sends clients to, if it is another one: no `//`, no `.` and `..`.
fn clean(path: &str) -> Option<String> {
    let mut kept: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(kept.pop()),
            part => kept.push(part),
        }
    }
    let mut clean = format!("/{}", kept.join("/"));
    if path.ends_with('/') && !kept.is_empty() {
        clean.push('/');
    }
    (path.starts_with('/') && clean != path).then_some(clean)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_cleaned_as_go_cleans_them() {
        for (path, expected) in [
            ("/v3/kv/range", None),
            ("/v3/kv/range/", None),
            ("/", None),
            ("*", None),
            ("//v3/kv/range", Some("/v3/kv/range")),
            ("/v3//kv//range", Some("/v3/kv/range")),
            ("/v3/./kv/range", Some("/v3/kv/range")),
            ("/v3/x/../kv/range", Some("/v3/kv/range")),
            ("/../..//", Some("/")),
            ("/health//", Some("/health/")),
            ("//evil.org", Some("/evil.org")),
        ] {
            assert_eq!(clean(path).as_deref(), expected, "{path}");
        }
    }

    #[test]
    fn only_to_go_on_is_expected() {
        for (version, expected, refused) in [
            (Version::HTTP_11, Some("nonsense"), true),
            (Version::HTTP_11, Some("100-Continue"), false),
            (Version::HTTP_11, Some("nonsense, 100-continue"), false),
            (Version::HTTP_11, Some(""), false),
            (Version::HTTP_11, None, false),
            (Version::HTTP_2, Some("nonsense"), false),
        ] {
            let mut request = Request::post("/v3/kv/range").version(version);
            if let Some(expected) = expected {
                request = request.header(header::EXPECT, expected);
            }
            let (head, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(expects_the_unknown(&head), refused, "{expected:?}");
        }
    }
}
