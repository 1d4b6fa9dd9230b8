//! A mock Kubernetes API over HTTP, with versions, preconditions, field managers, pagination, watches and scripted faults. Pods run at once.

use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    extract::{Request, State},
    http::{Method, StatusCode, header},
    response::Response,
};
use futures::{StreamExt, stream};
use serde_json::{Value, json};
use tokio::sync::Notify;

/// A fault for the next request with a given method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerFault {
    /// Responds with this status and has no effect.
    Answer(u16),
    /// Takes effect, but the response is lost.
    Lost,
    /// Takes effect, but the response is delayed.
    Slow(Duration),
    /// Another client modifies the object just before.
    Overtaken,
}

#[derive(Default)]
pub(crate) struct World {
    pub(crate) objects: BTreeMap<String, Value>,
    version: u64,
    /// The history for watches: version, event type, path, object.
    events: Vec<(u64, &'static str, String, Value)>,
    /// Versions before this one are forgotten.
    forgotten: u64,
    script: VecDeque<(Method, ServerFault)>,
    pub(crate) asked: Vec<String>,
    /// The caller headers of the last request.
    pub(crate) epoch: Option<String>,
    pub(crate) sick: bool,
    pub(crate) lists: usize,
    /// The disruption budgets that allow no eviction, by the path of their pod.
    pub(crate) budgets: BTreeMap<String, String>,
}

#[derive(Clone, Default)]
pub(crate) struct Fake {
    world: Arc<Mutex<World>>,
    happened: Arc<Notify>,
    pub(crate) address: String,
}

impl Fake {
    pub(crate) async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let fake = Self { address: format!("http://{}", listener.local_addr().unwrap()), ..Self::default() };
        fake.world(|world| {
            world.set("/api/v1/namespaces/default", json!({"metadata": {"name": "default"}}));
            for name in ["n1", "n2"] {
                world.set(&format!("/api/v1/nodes/{name}"), node(name, "True"));
            }
        });
        let router = Router::new().fallback(answer).with_state(fake.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        fake
    }

    pub(crate) fn world<T>(&self, work: impl FnOnce(&mut World) -> T) -> T {
        let answer = work(&mut self.world.lock().unwrap());
        self.happened.notify_waiters();
        answer
    }

    pub(crate) fn script(&self, method: Method, trouble: ServerFault) {
        self.world(|world| world.script.push_back((method, trouble)));
    }

    /// How many objects there are under a path.
    pub(crate) fn there(&self, path: &str) -> usize {
        self.world(|world| world.objects.keys().filter(|key| key.starts_with(path)).count())
    }
}

pub(crate) fn node(name: &str, ready: &str) -> Value {
    let conditions = json!([{"type": "Ready", "status": ready}]);
    let addresses = json!([{"type": "InternalIP", "address": "10.0.0.4"}]);
    json!({
        "metadata": {"name": name, "uid": format!("uid-{name}")},
        "spec": {"podCIDR": "10.1.0.0/24"},
        "status": {"conditions": conditions, "addresses": addresses, "capacity": {"cpu": "2", "memory": "4Gi"}},
    })
}

impl World {
    fn next(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    /// Stores an object, as the server or another client would.
    pub(crate) fn set(&mut self, path: &str, mut object: Value) {
        let version = self.next();
        let what = if self.objects.contains_key(path) { "MODIFIED" } else { "ADDED" };
        object["metadata"]["resourceVersion"] = json!(version.to_string());
        if object["metadata"].get("uid").is_none() {
            object["metadata"]["uid"] = json!(format!("uid-{version}"));
        }
        self.events.push((version, what, path.to_owned(), object.clone()));
        self.objects.insert(path.to_owned(), object);
    }

    /// Compacts the history, so that older watches must relist.
    pub(crate) fn forget(&mut self) {
        self.forgotten = self.version;
    }

    pub(crate) fn remove(&mut self, path: &str) {
        if let Some(object) = self.objects.remove(path) {
            let version = self.next();
            self.events.push((version, "DELETED", path.to_owned(), object));
        }
        let below = format!("{path}/");
        self.objects.retain(|key, _| !key.starts_with(&below));
    }

    fn trouble(&mut self, method: &Method) -> Option<ServerFault> {
        let place = self.script.iter().position(|(of, _)| of == method)?;
        self.script.remove(place).map(|(_, trouble)| trouble)
    }
}

type MockResponse = (StatusCode, Value);

fn status(code: u16, message: &str) -> MockResponse {
    let said = json!({"kind": "Status", "status": "Failure", "message": message, "code": code});
    (StatusCode::from_u16(code).unwrap(), said)
}

async fn answer(State(fake): State<Fake>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let body = to_bytes(body, 1 << 20).await.unwrap();
    let kind = parts.headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default().to_owned();
    let query: BTreeMap<String, String> = parts.uri.query().unwrap_or_default().split('&').filter_map(pair).collect();
    let path = parts.uri.path().to_owned();
    let trouble = fake.world(|world| {
        world.asked.push(format!("{} {path}", parts.method));
        world.epoch = parts.headers.get("jeroboam-epoch").and_then(|value| value.to_str().ok()).map(str::to_owned);
        world.trouble(&parts.method)
    });
    if let Some(ServerFault::Answer(code)) = trouble {
        return whole(status(code, "scripted"));
    }
    if trouble == Some(ServerFault::Overtaken) {
        fake.world(|world| {
            if let Some(object) = world.objects.get(&path).cloned() {
                world.set(&path, object);
            }
        });
    }
    if query.contains_key("watch") {
        return watch(fake, path, query);
    }
    let said = fake.world(|world| act(world, &parts.method, &path, &query, &kind, &body));
    match trouble {
        Some(ServerFault::Lost) => {
            let cut = stream::iter([Ok(Bytes::from_static(b"{")), Err(std::io::Error::other("lost"))]);
            Response::new(Body::from_stream(cut))
        }
        Some(ServerFault::Slow(pause)) => {
            tokio::time::sleep(pause).await;
            whole(said)
        }
        _ => whole(said),
    }
}

fn pair(pair: &str) -> Option<(String, String)> {
    let (key, value) = pair.split_once('=')?;
    Some((key.to_owned(), value.replace("%3D", "=").replace("%2C", ",").replace("%2F", "/")))
}

fn whole((status, value): MockResponse) -> Response {
    Response::builder().status(status).header(header::CONTENT_TYPE, "application/json").body(Body::from(value.to_string())).unwrap()
}

fn act(world: &mut World, method: &Method, path: &str, query: &BTreeMap<String, String>, kind: &str, body: &[u8]) -> MockResponse {
    let said = serde_json::from_slice(body).unwrap_or_default();
    let manager = query.get("fieldManager").map(String::as_str).unwrap_or_default();
    match (path, method.as_str()) {
        ("/version", _) => (StatusCode::OK, json!({"gitVersion": "v1.20.2"})),
        ("/readyz", _) if world.sick => status(500, "[-]etcd failed"),
        ("/readyz", _) => (StatusCode::OK, json!("ok")),
        (_, "GET") if world.objects.contains_key(path) => (StatusCode::OK, world.objects[path].clone()),
        (_, "GET") if listing(path) => list(world, path, query),
        (_, "GET") => status(404, "not found"),
        (_, "POST") if path.ends_with("/eviction") => evict(world, path.trim_end_matches("/eviction"), &said),
        (_, "POST") => post(world, path, manager, said),
        (_, "PATCH") if kind.starts_with("application/apply-patch") => apply(world, path, manager, said),
        (_, "PATCH") => merge(world, path, &said),
        (_, "DELETE") => delete(world, path, &said),
        _ => status(405, "no such verb"),
    }
}

/// Whether a path is that of a list: it ends with a word that is one of several things.
fn listing(path: &str) -> bool {
    let kinds = ["nodes", "pods", "services", "replicationcontrollers", "namespaces", "configmaps"];
    kinds.iter().any(|word| path.ends_with(&format!("/{word}")))
}

fn fits(object: &Value, query: &BTreeMap<String, String>) -> bool {
    let labels = object["metadata"]["labels"].as_object().cloned().unwrap_or_default();
    let node = query.get("fieldSelector").and_then(|selector| selector.strip_prefix("spec.nodeName="));
    if node.is_some_and(|node| object["spec"]["nodeName"] != node) {
        return false;
    }
    let name = query.get("fieldSelector").and_then(|selector| selector.strip_prefix("metadata.name="));
    if name.is_some_and(|name| object["metadata"]["name"] != name) {
        return false;
    }
    query.get("labelSelector").is_none_or(|selector| {
        selector.split(',').all(|wanted| match wanted.split_once('=') {
            Some((key, value)) => labels.get(key).and_then(Value::as_str) == Some(value),
            None => labels.contains_key(wanted),
        })
    })
}

/// Whether the object under a key is in the list at a path; of all namespaces where the path names none.
fn within(path: &str, key: &str) -> bool {
    let word = path.rsplit('/').next().unwrap();
    let mut parts = key.rsplit('/');
    parts.next();
    parts.next() == Some(word) && (path.matches('/').count() == 3 || key.starts_with(path))
}

fn list(world: &mut World, path: &str, query: &BTreeMap<String, String>) -> MockResponse {
    world.lists += 1;
    let limit = query.get("limit").and_then(|limit| limit.parse().ok()).unwrap_or(usize::MAX).min(2);
    let after = query.get("continue").cloned().unwrap_or_default();
    let found: Vec<_> = world.objects.iter().filter(|(key, object)| within(path, key) && fits(object, query) && **key > after).collect();
    let more = found.get(limit.saturating_sub(1)).filter(|_| found.len() > limit).map(|(key, _)| (*key).clone());
    let items: Vec<Value> = found.into_iter().take(limit).map(|(_, object)| object.clone()).collect();
    let metadata = json!({"resourceVersion": world.version.to_string(), "continue": more.unwrap_or_default()});
    (StatusCode::OK, json!({"kind": "List", "metadata": metadata, "items": items}))
}

/// Simulates the controllers' immediate reaction to a new object.
fn settled(mut object: Value) -> Value {
    match object["kind"].as_str() {
        Some("Pod") => {
            object["spec"]["nodeName"] = json!("n1");
            let states: Vec<Value> = object["spec"]["containers"]
                .as_array()
                .into_iter()
                .flatten()
                .map(|container| json!({"name": container["name"], "state": {"running": {}}}))
                .collect();
            object["status"] = json!({"phase": "Running", "podIP": "10.1.0.9", "containerStatuses": states});
        }
        Some("Service") => object["spec"]["clusterIP"] = json!("10.254.0.7"),
        Some("ReplicationController") => {
            let replicas = object["spec"]["replicas"].clone();
            object["status"] = json!({"replicas": replicas, "readyReplicas": replicas});
        }
        _ => {}
    }
    object
}

fn senseless(object: &Value) -> bool {
    object["spec"]["ports"].as_array().into_iter().flatten().any(|port| port["port"].as_i64().is_some_and(|port| port < 1))
}

fn entry(manager: &str, operation: &str) -> Value {
    json!({"manager": manager, "operation": operation, "fieldsV1": {}})
}

fn post(world: &mut World, path: &str, manager: &str, mut object: Value) -> MockResponse {
    let Some(name) = object["metadata"]["name"].as_str().map(str::to_owned) else { return status(422, "it has no name") };
    let space = path.rsplit_once('/').map(|(space, _)| space).unwrap_or_default();
    if space.contains("/namespaces/") && !world.objects.contains_key(space) {
        return status(404, "namespaces not found");
    }
    let whole = format!("{path}/{name}");
    if world.objects.contains_key(&whole) {
        return status(409, "it exists already");
    }
    if senseless(&object) {
        return status(422, "spec.ports[0].port: must be between 1 and 65535");
    }
    object["metadata"]["managedFields"] = json!([entry(manager, "Update")]);
    world.set(&whole, settled(object));
    (StatusCode::CREATED, world.objects[&whole].clone())
}

fn versioned(object: &Value, said: &Value) -> Option<MockResponse> {
    let wanted = said["metadata"]["resourceVersion"].as_str();
    let present = object["metadata"]["resourceVersion"].as_str();
    (wanted.is_some() && wanted != present).then(|| status(409, "the object has been modified"))
}

fn apply(world: &mut World, path: &str, manager: &str, mut said: Value) -> MockResponse {
    let Some(present) = world.objects.get(path).cloned() else {
        said["metadata"]["managedFields"] = json!([entry(manager, "Apply")]);
        world.set(path, settled(said));
        return (StatusCode::CREATED, world.objects[path].clone());
    };
    if let Some(refused) = versioned(&present, &said) {
        return refused;
    }
    if senseless(&said) {
        return status(422, "spec.ports[0].port: must be between 1 and 65535");
    }
    let mut entries = present["metadata"]["managedFields"].as_array().cloned().unwrap_or_default();
    if !entries.contains(&entry(manager, "Apply")) {
        entries.push(entry(manager, "Apply"));
    }
    let mut after = settled(said);
    after["metadata"]["managedFields"] = json!(entries);
    for kept in ["uid", "resourceVersion", "deletionTimestamp"] {
        if let Some(value) = present["metadata"].get(kept) {
            after["metadata"][kept] = value.clone();
        }
    }
    if after != present {
        world.set(path, after);
    }
    (StatusCode::OK, world.objects[path].clone())
}

fn merge(world: &mut World, path: &str, said: &Value) -> MockResponse {
    let Some(mut object) = world.objects.get(path).cloned() else { return status(404, "not found") };
    if let Some(refused) = versioned(&object, said) {
        return refused;
    }
    merge_into(&mut object, said);
    world.set(path, object);
    (StatusCode::OK, world.objects[path].clone())
}

/// Applies a JSON merge patch (RFC 7386).
fn merge_into(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else { return target.clone_from(patch) };
    if !target.is_object() {
        *target = json!({});
    }
    for (key, value) in changes {
        if value.is_null() {
            target.as_object_mut().unwrap().remove(key);
        } else {
            merge_into(&mut target[key], value);
        }
    }
}

/// Marks a pod as terminating, unless a budget forbids that. The test plays the kubelet that ends it.
fn evict(world: &mut World, path: &str, eviction: &Value) -> MockResponse {
    let Some(mut pod) = world.objects.get(path).cloned() else { return status(404, "not found") };
    if eviction["apiVersion"] != "policy/v1" || eviction["metadata"]["name"] != pod["metadata"]["name"] {
        return status(400, "not an Eviction of this pod");
    }
    if eviction["deleteOptions"]["preconditions"]["uid"] != pod["metadata"]["uid"] {
        return status(409, "the precondition does not hold");
    }
    if let Some(budget) = world.budgets.get(path) {
        let (code, mut refusal) = status(429, "Cannot evict pod as it would violate the pod's disruption budget.");
        let message = format!("The disruption budget {budget} needs 1 healthy pods and has 1 currently");
        refusal["details"] = json!({"causes": [{"reason": "DisruptionBudget", "message": message}]});
        return (code, refusal);
    }
    pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    world.set(path, pod);
    (StatusCode::CREATED, json!({"kind": "Status", "status": "Success"}))
}

fn delete(world: &mut World, path: &str, said: &Value) -> MockResponse {
    let Some(object) = world.objects.get(path).cloned() else { return status(404, "not found") };
    let wanted = &said["preconditions"];
    for key in ["uid", "resourceVersion"] {
        if wanted[key].is_string() && wanted[key] != object["metadata"][key] {
            return status(409, "the precondition does not hold");
        }
    }
    world.remove(path);
    (StatusCode::OK, json!({"kind": "Status", "status": "Success"}))
}

fn watch(fake: Fake, path: String, query: BTreeMap<String, String>) -> Response {
    let from: u64 = query["resourceVersion"].parse().unwrap();
    let lines = stream::unfold((from, false), move |(after, ended)| {
        let (fake, path, query) = (fake.clone(), path.clone(), query.clone());
        async move {
            if ended {
                return None;
            }
            loop {
                let happened = fake.happened.notified();
                let told = fake.world.lock().unwrap().told(&path, &query, after);
                match told {
                    Some((line, next, ended)) => return Some((Ok::<_, Infallible>(Bytes::from(line)), (next, ended))),
                    None => happened.await,
                }
            }
        }
    });
    Response::new(Body::from_stream(lines.boxed()))
}

impl World {
    /// The next line of a watch that has heard of everything up to `after`; whether the watch ends with it.
    fn told(&self, path: &str, query: &BTreeMap<String, String>, after: u64) -> Option<(String, u64, bool)> {
        if after < self.forgotten {
            let (_, gone) = status(410, "too old resource version");
            return Some((format!("{}\n", json!({"type": "ERROR", "object": gone})), after, true));
        }
        let mut later = self.events.iter().filter(|(version, ..)| *version > after);
        let (version, what, _, object) = later.find(|(_, _, key, object)| within(path, key) && fits(object, query))?;
        let mut object = object.clone();
        object["metadata"]["resourceVersion"] = json!(version.to_string());
        Some((format!("{}\n", json!({"type": what, "object": object})), *version, false))
    }
}
