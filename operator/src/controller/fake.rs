//! A Kubernetes API in memory for tests: objects, versions, apply, watches, and a record of every write.
//!
//! It knows no controllers, defaults or validation: what tests need is that reads, writes and watches agree.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body as Answer;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{StreamExt, stream};
use http::{Method, Request, Response, StatusCode};
use kube::Client;
use kube::client::Body;
use serde_json::{Map, Value, json};

/// Where an object or a collection is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    prefix: String,
    plural: String,
    namespace: String,
    name: String,
}

struct Watch {
    prefix: String,
    plural: String,
    namespace: String,
    selector: String,
    lines: mpsc::UnboundedSender<Bytes>,
}

impl Watch {
    fn concerns(&self, key: &Key, object: &Value) -> bool {
        self.prefix == key.prefix
            && self.plural == key.plural
            && (self.namespace.is_empty() || self.namespace == key.namespace)
            && selected(object, &self.selector)
    }
}

fn event(kind: &str, object: &Value) -> Bytes {
    Bytes::from(format!("{}\n", json!({"type": kind, "object": object})))
}

#[derive(Default)]
struct State {
    objects: BTreeMap<Key, Value>,
    version: u64,
    writes: Vec<String>,
    watches: Vec<Watch>,
    terminating: bool,
    /// Kinds that may neither be read nor written, and namespaces in which nothing may.
    forbidden: Vec<&'static str>,
    /// Kinds that do not exist.
    unknown: Vec<&'static str>,
    /// Names of the objects in all lists so far.
    listed: Vec<String>,
    /// Objects on the longest page so far.
    longest_page: usize,
    /// The kind of which another client changes an object right before the next write to one.
    overtaken: Option<&'static str>,
    /// How long each answer takes.
    delay: Option<Duration>,
}

/// The API.
#[derive(Clone, Default)]
pub struct FakeApi(Arc<Mutex<State>>);

impl FakeApi {
    /// A client of it.
    pub fn client(&self) -> Client {
        let api = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let api = api.clone();
            async move { Ok::<_, Infallible>(api.answer(request).await) }
        });
        Client::new(service, "default")
    }

    /// The writes so far, as `METHOD plural/name[/subresource]`, and forgets them.
    pub fn take_writes(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap().writes)
    }

    /// Puts an object there as another client would, without it counting as a write of ours.
    pub fn put(&self, path: &str, object: Value) {
        let mut state = self.0.lock().unwrap();
        let (key, _) = parse(path);
        state.store(&key, object);
    }

    /// An object, if it is there.
    pub fn get(&self, path: &str) -> Option<Value> {
        self.0.lock().unwrap().objects.get(&parse(path).0).cloned()
    }

    /// Changes an object as another client would.
    pub fn edit(&self, path: &str, change: impl FnOnce(&mut Value)) {
        let mut object = self.get(path).unwrap();
        change(&mut object);
        self.put(path, object);
    }

    /// Removes an object as another client would.
    pub fn remove(&self, path: &str) {
        let mut state = self.0.lock().unwrap();
        let (key, _) = parse(path);
        let object = state.objects.remove(&key).unwrap();
        state.tell("DELETED", &key, &object);
    }

    /// The namespace is being deleted from now on: nothing new may be created.
    pub fn terminate_namespace(&self, name: &str) {
        self.put(
            &format!("/api/v1/namespaces/{name}"),
            json!({"metadata": {"deletionTimestamp": "2026-11-22T11:00:00Z"}}),
        );
        self.0.lock().unwrap().terminating = true;
    }

    /// The rights to these kinds, or in these namespaces, are lost; all others are there.
    pub fn forbid(&self, kinds_or_namespaces: &[&'static str]) {
        self.0.lock().unwrap().forbidden = kinds_or_namespaces.to_vec();
    }

    /// These kinds do not exist; all others do.
    pub fn know_nothing_of(&self, kinds: &[&'static str]) {
        self.0.lock().unwrap().unknown = kinds.to_vec();
    }

    /// The next write to an object of this kind finds another version than was seen.
    pub fn overtake(&self, kind: &'static str) {
        self.0.lock().unwrap().overtaken = Some(kind);
    }

    /// Each answer takes this long from now on.
    pub fn slow_down(&self, delay: Duration) {
        self.0.lock().unwrap().delay = Some(delay);
    }

    /// Names of the objects that were in lists so far, and forgets them.
    pub fn take_listed(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap().listed)
    }

    /// Objects on the longest page of a list so far.
    pub fn longest_page(&self) -> usize {
        self.0.lock().unwrap().longest_page
    }

    /// What it answers to a request.
    pub async fn answer(&self, request: Request<Body>) -> Response<Answer> {
        let delay = self.0.lock().unwrap().delay;
        if let Some(delay) = delay {
            tokio::time::sleep(delay).await;
        }
        let (parts, body) = request.into_parts();
        let body = body.collect_bytes().await.unwrap();
        let body: Value = serde_json::from_slice(&body).unwrap_or(Value::Null);
        let (mut key, sub) = parse(parts.uri.path());
        let query = parts.uri.query().unwrap_or_default();
        let mut state = self.0.lock().unwrap();
        if state.forbidden.iter().any(|what| *what == key.plural || *what == key.namespace) {
            return failure(StatusCode::FORBIDDEN, "Forbidden");
        }
        if state.unknown.iter().any(|kind| *kind == key.plural) {
            return failure(StatusCode::NOT_FOUND, "NotFound");
        }
        if parts.method == Method::GET {
            return state.read(&key, query);
        }
        if state.overtaken.take_if(|kind| *kind == key.plural).is_some() {
            return failure(StatusCode::CONFLICT, "Conflict");
        }
        if key.name.is_empty() {
            key.name = body.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default().to_owned();
        }
        let written = format!(
            "{} {}/{}{}",
            parts.method,
            key.plural,
            key.name,
            sub.map(|s| format!("/{s}")).unwrap_or_default()
        );
        state.writes.push(written);
        let is_apply =
            parts.headers.get("content-type").is_some_and(|t| t.as_bytes().starts_with(b"application/apply"));
        state.write(&parts.method, &key, sub, &body, is_apply)
    }
}

impl State {
    fn read(&mut self, key: &Key, query: &str) -> Response<Answer> {
        let argument = |name: &str| {
            query
                .split('&')
                .find_map(|pair| pair.strip_prefix(&format!("{name}=")))
                .unwrap_or_default()
                .to_owned()
        };
        let selector = argument("labelSelector").replace("%3D", "=").replace("%2F", "/");
        if !argument("watch").is_empty() {
            let (lines, received) = mpsc::unbounded();
            let Key { prefix, plural, namespace, .. } = key.clone();
            let watch = Watch { prefix, plural, namespace, selector, lines };
            self.catch_up(&watch, argument("resourceVersion").parse().unwrap_or(u64::MAX));
            self.watches.push(watch);
            let lines = received.map(Ok::<_, Infallible>).chain(stream::pending());
            return Response::new(Answer::from_stream(lines));
        }
        if !key.name.is_empty() {
            return match self.objects.get(key) {
                Some(object) => reply(StatusCode::OK, object),
                None => failure(StatusCode::NOT_FOUND, "NotFound"),
            };
        }
        let about = argument("fieldSelector").replace("%3D", "=");
        let about = about.strip_prefix("involvedObject.uid=").map(str::to_owned);
        // The token of the next page says how many objects came before it, and from which version on a watch goes on.
        let token = argument("continue");
        let token = token
            .split_once('-')
            .and_then(|(first, version)| Some((first.parse().ok()?, version.parse().ok()?)));
        let (first, version) = token.unwrap_or((0, self.version));
        let most = argument("limit").parse().unwrap_or(usize::MAX);
        let mut found = self
            .objects
            .iter()
            .filter(|(k, object)| {
                k.prefix == key.prefix
                    && k.plural == key.plural
                    && (key.namespace.is_empty() || k.namespace == key.namespace)
                    && selected(object, &selector)
                    && about.as_ref().is_none_or(|uid| object["involvedObject"]["uid"] == uid.as_str())
            })
            .skip(first);
        let page = found.by_ref().take(most).map(|(key, object)| (key.name.clone(), object.clone()));
        let (names, items): (Vec<_>, Vec<_>) = page.unzip();
        let next = found.next().map(|_| format!("{}-{version}", first + items.len()));
        self.listed.extend(names);
        self.longest_page = self.longest_page.max(items.len());
        let metadata = json!({"resourceVersion": version.to_string(), "continue": next});
        reply(StatusCode::OK, &json!({"metadata": metadata, "items": items}))
    }

    fn write(
        &mut self,
        method: &Method,
        key: &Key,
        sub: Option<&str>,
        body: &Value,
        is_apply: bool,
    ) -> Response<Answer> {
        let current = self.objects.get(key).cloned();
        if let (Some(wanted), Some(current)) =
            (body.pointer("/metadata/uid").and_then(Value::as_str), &current)
            && current.pointer("/metadata/uid").and_then(Value::as_str) != Some(wanted)
        {
            return failure(StatusCode::CONFLICT, "Conflict");
        }
        if let (Some(wanted), Some(current)) = (body.pointer("/metadata/resourceVersion"), &current)
            && current.pointer("/metadata/resourceVersion") != Some(wanted)
        {
            return failure(StatusCode::CONFLICT, "Conflict");
        }
        match (method.as_str(), current) {
            ("POST", _) if self.terminating => namespace_terminating(),
            ("PATCH", None) if self.terminating && is_apply => namespace_terminating(),
            ("POST", Some(_)) => failure(StatusCode::CONFLICT, "AlreadyExists"),
            ("POST", None) => reply(StatusCode::CREATED, &self.store(key, body.clone())),
            ("DELETE", Some(current)) => {
                let differs = |field: &str| {
                    let wanted = body.pointer(&format!("/preconditions/{field}"));
                    wanted.is_some() && wanted != current.pointer(&format!("/metadata/{field}"))
                };
                if differs("uid") || differs("resourceVersion") {
                    return failure(StatusCode::CONFLICT, "Conflict");
                }
                self.objects.remove(key);
                self.tell("DELETED", key, &current);
                reply(StatusCode::OK, &current)
            }
            ("PATCH", current) if is_apply || current.is_some() => {
                let mut object = current.unwrap_or_else(|| json!({}));
                match sub {
                    Some("status") => object["status"] = body["status"].clone(),
                    _ => merge(&mut object, body),
                }
                reply(StatusCode::OK, &self.store(key, object))
            }
            ("PUT", Some(_)) => reply(StatusCode::OK, &self.store(key, body.clone())),
            _ => failure(StatusCode::NOT_FOUND, "NotFound"),
        }
    }

    /// Stores an object with what the server adds; an unchanged one gets no new version.
    fn store(&mut self, key: &Key, mut object: Value) -> Value {
        let before = self.objects.get(key).cloned();
        if let Some(before) = &before {
            object["metadata"]["resourceVersion"] = before["metadata"]["resourceVersion"].clone();
            if *before == object {
                return object;
            }
        }
        self.version += 1;
        let metadata = &mut object["metadata"];
        if !metadata.is_object() {
            *metadata = Value::Object(Map::new());
        }
        metadata["name"] = json!(key.name);
        metadata["namespace"] = json!(key.namespace);
        metadata["resourceVersion"] = json!(self.version.to_string());
        if metadata["uid"].is_null() {
            metadata["uid"] = json!(format!("uid-{}-{}", key.plural, self.version));
            metadata["creationTimestamp"] = json!("2026-11-22T10:00:00Z");
        }
        self.objects.insert(key.clone(), object.clone());
        self.tell(if before.is_some() { "MODIFIED" } else { "ADDED" }, key, &object);
        object
    }

    /// Tells a new watch of what has changed since the list that it goes on from.
    fn catch_up(&self, watch: &Watch, listed: u64) {
        let version = |object: &Value| object["metadata"]["resourceVersion"].as_str()?.parse::<u64>().ok();
        for (key, object) in &self.objects {
            if version(object) > Some(listed) && watch.concerns(key, object) {
                // A watch that has ended already needs no news.
                let _ended = watch.lines.unbounded_send(event("MODIFIED", object));
            }
        }
    }

    fn tell(&mut self, kind: &str, key: &Key, object: &Value) {
        let line = event(kind, object);
        self.watches
            .retain(|watch| !watch.concerns(key, object) || watch.lines.unbounded_send(line.clone()).is_ok());
    }
}

fn parse(path: &str) -> (Key, Option<&str>) {
    let parts: Vec<&str> = path.trim_matches('/').split('/').collect();
    let skip = if parts[0] == "api" { 2 } else { 3 };
    let prefix = parts[..skip].join("/");
    let (namespace, plural, mut rest) = match &parts[skip..] {
        ["namespaces", namespace, plural, rest @ ..] => (*namespace, *plural, rest.iter().copied()),
        [plural, rest @ ..] => ("", *plural, rest.iter().copied()),
        [] => ("", "", [].iter().copied()),
    };
    let name = rest.next().unwrap_or_default();
    let key =
        Key { prefix, plural: plural.to_owned(), namespace: namespace.to_owned(), name: name.to_owned() };
    (key, rest.next())
}

/// One term: `key` or `key=value`.
fn selected(object: &Value, selector: &str) -> bool {
    let labels = object.pointer("/metadata/labels");
    match selector.split_once('=') {
        _ if selector.is_empty() => true,
        Some((key, value)) => labels.and_then(|l| l.get(key)).and_then(Value::as_str) == Some(value),
        None => labels.and_then(|l| l.get(selector)).is_some(),
    }
}

fn merge(object: &mut Value, patch: &Value) {
    match (object, patch) {
        (Value::Object(object), Value::Object(patch)) => {
            for (key, value) in patch {
                if value.is_null() {
                    object.remove(key);
                } else if key == "ownerReferences" {
                    merge_owners(object.entry(key.clone()).or_insert(Value::Null), value);
                } else {
                    merge(object.entry(key.clone()).or_insert(Value::Null), value);
                }
            }
        }
        (object, patch) => *object = patch.clone(),
    }
}

/// Owners are a map by UID to the server, in an apply and in a strategic merge patch.
fn merge_owners(owners: &mut Value, patch: &Value) {
    let mut all = owners.as_array().cloned().unwrap_or_default();
    for owner in patch.as_array().into_iter().flatten() {
        all.retain(|other| other["uid"] != owner["uid"]);
        if owner["$patch"] != "delete" {
            all.push(owner.clone());
        }
    }
    *owners = Value::Array(all);
}

fn reply(status: StatusCode, body: &Value) -> Response<Answer> {
    Response::builder().status(status).body(Answer::from(body.to_string())).unwrap()
}

fn failure(status: StatusCode, reason: &str) -> Response<Answer> {
    let code = status.as_u16();
    reply(
        status,
        &json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": reason, "reason": reason, "code": code}),
    )
}

/// The answer of the real API server's admission.
fn namespace_terminating() -> Response<Answer> {
    let cause = json!({"reason": "NamespaceTerminating", "field": "metadata.namespace"});
    reply(
        StatusCode::FORBIDDEN,
        &json!({
            "kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "Forbidden", "code": 403,
            "message": "forbidden: the namespace is being terminated", "details": {"causes": [cause]},
        }),
    )
}
