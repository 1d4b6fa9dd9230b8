//! The clusters' Kubernetes APIs: the kit's fake, with client certificates and HTTP/2, each on a loopback
//! address of its own.
//!
//! Responses are cached until the next change. Nodes get the fields of `node.json`, so that they are as large
//! as real ones.

use std::{
    collections::HashMap,
    net::Ipv4Addr,
    sync::{Arc, LazyLock, Mutex},
    time::Duration,
};

use bytes::Bytes;
use futures::{Stream, StreamExt as _, future, stream};
use http::{Response, StatusCode, request::Parts};
use serde_json::{Value, json};
use testkit::backend::{
    Tls, VirtualHosts,
    kubernetes::{Kubernetes, KubernetesRequest, etcd},
    listener::{self, Body, Lost},
};
use tokio::time::sleep;

use crate::{Polls, Result, lock};

const NODES: &str = "/api/v1/nodes";

static NODE: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("node.json")).unwrap_or_default());

/// The APIs by the ID of their cluster.
#[derive(Debug)]
pub(crate) struct Apis {
    running: Mutex<HashMap<String, Arc<Mutex<Api>>>>,
    polls: Arc<Polls>,
    hosts: VirtualHosts,
    heartbeat: Duration,
}

#[derive(Debug)]
struct Api {
    kubernetes: Kubernetes,
    /// By path and query.
    responses: HashMap<String, (StatusCode, Bytes)>,
    /// The event of a node's unchanged status, and the number of nodes.
    heartbeat: Option<(Bytes, u32)>,
}

/// The etcd member of a cluster's only master. The owner's upkeep lists its members.
#[derive(Debug)]
pub(crate) struct Etcd {
    tls: Tls,
    members: Bytes,
}

impl Etcd {
    pub(crate) fn new(ca_key: &str, address: &str) -> Result<Self> {
        Ok(Self { tls: etcd::tls(ca_key, None)?, members: etcd::member_list([address]).to_string().into() })
    }

    fn forward_port(&self, head: Parts) -> Option<Response<Body>> {
        let members = self.members.clone();
        let respond = move |head: Parts, _| {
            let is_status = head.uri.path().ends_with("/status");
            let body = if is_status { etcd::status(1, 1, false).to_string().into() } else { members.clone() };
            future::ready(Ok(listener::whole("application/json", body)))
        };
        etcd::forward_port(head, listener::in_memory(&self.tls, respond).ok()?)
    }
}

impl Apis {
    pub(crate) fn new(polls: Arc<Polls>, hosts: VirtualHosts, heartbeat: Duration) -> Self {
        Self { running: Mutex::default(), polls, hosts, heartbeat }
    }

    /// Starts the API of a cluster without nodes.
    pub(crate) fn start(&self, cluster: &str, address: Ipv4Addr, tls: &Tls, etcd: Etcd) -> Result<()> {
        let api = Arc::new(Mutex::new(Api::new()));
        let etcd = Arc::new(etcd);
        let served = Arc::clone(&api);
        let polls = Arc::clone(&self.polls);
        let heartbeat = self.heartbeat;
        let serve = move |head: Parts, body: Bytes| {
            if head.uri.path().ends_with("/portforward") {
                return future::ready(etcd.forward_port(head).ok_or(Lost));
            }
            if head.uri.path() == "/readyz" {
                polls.record(|name| {
                    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
                });
            }
            future::ready(respond(&served, &head, &body, heartbeat).ok_or(Lost))
        };
        self.hosts.add(address, tls, serve)?;
        lock(&self.running).insert(cluster.to_owned(), api);
        Ok(())
    }

    /// Changes a cluster's objects.
    pub(crate) fn change(&self, cluster: &str, change: impl FnOnce(&mut Kubernetes)) -> Result<()> {
        let api = Arc::clone(
            lock(&self.running).get(cluster).ok_or_else(|| format!("the cluster {cluster} has no API"))?,
        );
        change(lock(&api).changing());
        Ok(())
    }
}

fn respond(
    shared: &Arc<Mutex<Api>>,
    head: &Parts,
    body: &[u8],
    heartbeat: Duration,
) -> Option<Response<Body>> {
    let target = head.uri.path_and_query()?.as_str();
    let mut api = lock(shared);
    let (status, body) = match api.responses.get(target).filter(|_| head.method.is_safe()) {
        Some(cached) => cached.clone(),
        None => {
            let request = KubernetesRequest::read("", head, body)?;
            match api.kubernetes.watch(&request) {
                Some(lines) if head.uri.path() == NODES => {
                    return Some(listener::streamed(with_heartbeats(lines, shared, heartbeat)));
                }
                Some(lines) => return Some(listener::streamed(lines)),
                None => api.execute(target, &request)?,
            }
        }
    };
    let mut response = listener::whole("application/json", body);
    *response.status_mut() = status;
    Some(response)
}

/// Adds each node's heartbeat to a watch, until that ends.
fn with_heartbeats<S: Stream<Item = Bytes>>(
    lines: S,
    api: &Arc<Mutex<Api>>,
    every: Duration,
) -> impl Stream<Item = Bytes> + use<S> {
    let heartbeats = stream::unfold(Arc::clone(api), move |api| async move {
        let nodes = lock(&api).heartbeat()?.1;
        sleep(every / nodes).await;
        let line = lock(&api).heartbeat()?.0;
        Some((Some(line), api))
    });
    let lines = stream::select(lines.map(Some).chain(stream::iter([None])), heartbeats);
    lines.take_while(|line| future::ready(line.is_some())).filter_map(future::ready)
}

impl Api {
    fn new() -> Self {
        let mut kubernetes = Kubernetes::default();
        kubernetes.page_size = usize::MAX;
        kubernetes.set_nodes(&[]);
        kubernetes.set(
            "/api/v1/namespaces/kube-system/configmaps/jeroboam-addons",
            json!({"data": {"flannel": "ok"}}),
        );
        kubernetes.set(
            "/api/v1/namespaces/kube-system/configmaps/kubelet-config",
            json!({"data": {"kubelet": ""}}),
        );
        kubernetes.compact();
        Self { kubernetes, responses: HashMap::new(), heartbeat: None }
    }

    fn changing(&mut self) -> &mut Kubernetes {
        self.responses.clear();
        self.heartbeat = None;
        &mut self.kubernetes
    }

    fn execute(&mut self, target: &str, request: &KubernetesRequest) -> Option<(StatusCode, Bytes)> {
        let kubernetes = if request.changes() { self.changing() } else { &mut self.kubernetes };
        let (mut response, _) = kubernetes.execute(request);
        if response.body["kind"] == "NodeList" {
            response.body["items"].as_array_mut()?.iter_mut().for_each(|node| complete(node, &NODE));
        }
        let response = (
            StatusCode::from_u16(response.status).ok()?,
            Bytes::from(response.body.to_string().into_bytes().into_boxed_slice()),
        );
        if !request.changes() {
            self.responses.insert(target.to_owned(), response.clone());
        }
        Some(response)
    }

    fn heartbeat(&mut self) -> Option<(Bytes, u32)> {
        if self.heartbeat.is_none() {
            let mut nodes = self.kubernetes.list(NODES);
            let count = u32::try_from(nodes.len()).ok()?;
            let mut node = nodes.pop()?;
            complete(&mut node, &NODE);
            // The watch resumes from this version.
            node["metadata"]["resourceVersion"] = self.kubernetes.version().to_string().into();
            self.heartbeat =
                Some((format!("{}\n", json!({"type": "MODIFIED", "object": node})).into(), count));
        }
        self.heartbeat.clone()
    }
}

/// Adds the fields that `object` lacks, and the items of lists.
fn complete(object: &mut Value, more: &Value) {
    match (object, more) {
        (Value::Object(fields), Value::Object(more)) => {
            more.iter().for_each(|(name, value)| complete(fields.entry(name).or_insert(Value::Null), value));
        }
        (Value::Array(items), Value::Array(more)) => items.extend_from_slice(more),
        (missing @ Value::Null, _) => more.clone_into(missing),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use testkit::backend::kubernetes::Node;

    use super::*;

    #[test]
    fn a_list_has_all_nodes_at_full_size_and_shows_each_change() {
        let api = Arc::new(Mutex::new(Api::new()));
        let target = format!("{NODES}?limit=500");
        let listed = || {
            let (head, ()) = http::Request::get(&target).body(()).unwrap().into_parts();
            respond(&api, &head, &[], Duration::MAX).unwrap();
            lock(&api).responses[&target].1.clone()
        };
        (0..10).for_each(|number| lock(&api).changing().add_node(&Node::new(&format!("n{number}"))));
        assert!((60_000..90_000).contains(&listed().len()), "{}", listed().len());
        lock(&api).changing().set_ready("n0", "False");
        let nodes = serde_json::from_slice::<Value>(&listed()).unwrap()["items"].take();
        assert_eq!(
            (nodes.as_array().unwrap().len(), &nodes[0]["status"]["conditions"][0]["status"]),
            (10, &json!("False"))
        );
    }
}
