//! A scripted Kubernetes API for idle clusters, served under its own path prefix.
//!
//! An attached cluster gets its namespace and policy, sees two healthy nodes, and runs nothing. A watch stays silent until its timeout.
//!
//! Not implemented: workloads, and therefore deletions, resource version checks and paginated lists. The fake server in
//! `drivers/tests/it/kubernetes` has those.

use std::{collections::BTreeMap, time::Duration};

use futures::{Stream, StreamExt, future, stream};
use hyper::body::Bytes;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    Outcome,
    ask::parameter,
    world::{Answer, Effect, done, looked},
};

/// The path of the Kubernetes API on the scripted endpoint.
pub(super) const PATH: &str = "/kubernetes";

/// A request, as far as they are spoken here.
#[derive(Clone, Debug, PartialEq)]
pub enum KubernetesRequest {
    /// `GET` of an object or a list.
    Get(String),
    /// A watch on a list, with its timeout.
    Watch(Duration),
    /// `POST` of a new object.
    Post(String, Value),
    /// `PATCH` of an object, which need not exist.
    Patch(String, Value),
    /// Anything else.
    Unknown,
}

impl KubernetesRequest {
    /// Parses a request. Returns `None` if it is for another API.
    #[must_use]
    pub fn read((method, path, query): (&str, &str, &str), body: &[u8]) -> Option<Self> {
        let path = path.strip_prefix(PATH)?.to_owned();
        let json = || serde_json::from_slice(body).unwrap_or(Value::Null);
        Some(match method {
            "GET" if parameter(query, "watch").is_some() => {
                let seconds = parameter(query, "timeoutSeconds").and_then(|seconds| seconds.parse().ok());
                Self::Watch(Duration::from_secs(seconds.unwrap_or(0)))
            }
            "GET" => Self::Get(path),
            "POST" => Self::Post(path, json()),
            "PATCH" => Self::Patch(path, json()),
            _ => Self::Unknown,
        })
    }

    /// Returns the verb recorded in the journal.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Get(path) => match path.rsplit('/').next() {
                Some("version") => "api.version",
                Some("readyz") => "api.readyz",
                Some("namespaces" | "nodes" | "pods" | "services" | "replicationcontrollers") => "api.list",
                _ => "api.show",
            },
            Self::Watch(_) => "api.watch",
            Self::Post(..) => "api.create",
            Self::Patch(..) => "api.apply",
            Self::Unknown => "unknown",
        }
    }

    /// Returns whether the request is mutating.
    #[must_use]
    pub fn changes(&self) -> bool {
        matches!(self, Self::Post(..) | Self::Patch(..))
    }

    /// Returns the request's path.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Get(path) | Self::Post(path, _) | Self::Patch(path, _) => path,
            Self::Watch(_) | Self::Unknown => "",
        }
    }
}

/// The state of the scripted Kubernetes: objects by path.
#[derive(Clone, Debug, Default)]
pub struct Kubernetes {
    things: BTreeMap<String, Value>,
}

impl Kubernetes {
    /// Carries out a request.
    pub fn execute(&mut self, ask: &KubernetesRequest) -> (Answer, Effect) {
        match ask {
            KubernetesRequest::Get(path) => match path.as_str() {
                "/version" => looked(json!({"gitVersion": "v1.20.2"})),
                "/readyz" => looked(json!("ok")),
                "/api/v1/nodes" => looked(list(&["machine-1", "machine-2"].map(machine))),
                "/api/v1/pods" | "/api/v1/services" | "/api/v1/replicationcontrollers" => looked(list(&[])),
                path => self.things.get(path).map_or_else(|| refusal(404, "not found"), |thing| looked(thing.clone())),
            },
            KubernetesRequest::Post(path, thing) => {
                let name = thing.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default();
                let path = format!("{path}/{name}");
                if self.things.contains_key(&path) { refusal(409, "already exists") } else { self.put(&path, thing, Outcome::Made) }
            }
            KubernetesRequest::Patch(path, thing) => self.put(path, thing, Outcome::Changed),
            KubernetesRequest::Watch(_) | KubernetesRequest::Unknown => {
                refusal(405, "the scripted backend does not speak this part of the API")
            }
        }
    }

    fn put(&mut self, path: &str, thing: &Value, outcome: Outcome) -> (Answer, Effect) {
        let mut thing = thing.clone();
        if let Some(metadata) = thing.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.insert("uid".to_owned(), json!(path.rsplit('/').next()));
        }
        self.things.insert(path.to_owned(), thing.clone());
        done(if outcome == Outcome::Made { 201 } else { 200 }, thing, outcome, path.to_owned())
    }
}

/// Returns a watch stream that ends after `time` without an event.
pub(super) fn silence(time: Duration) -> impl Stream<Item = Bytes> + Send {
    stream::once(sleep(time)).filter_map(|()| future::ready(None))
}

fn list(things: &[Value]) -> Value {
    json!({"kind": "List", "metadata": {"resourceVersion": "1"}, "items": things})
}

fn machine(name: &str) -> Value {
    json!({
        "metadata": {"name": name, "uid": name},
        "spec": {"podCIDR": "10.1.0.0/24"},
        "status": {"conditions": [{"type": "Ready", "status": "True"}], "capacity": {"cpu": "2", "memory": "4Gi"}},
    })
}

fn refusal(status: u16, message: &str) -> (Answer, Effect) {
    let body = json!({"kind": "Status", "status": "Failure", "message": message, "code": status});
    (Answer::plain(status, body), Effect { outcome: Outcome::Nothing, name: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_is_created_once_and_then_listed() {
        let mut server = Kubernetes::default();
        let mut ask = |method: &str, path: &str, body: &Value| {
            let ask = KubernetesRequest::read((method, &format!("{PATH}{path}"), ""), body.to_string().as_bytes()).unwrap();
            let (answer, effect) = server.execute(&ask);
            (ask.verb(), answer.status, effect.outcome)
        };
        let (all, one, namespace) = ("/api/v1/namespaces", "/api/v1/namespaces/a", json!({"metadata": {"name": "a"}}));
        assert_eq!(ask("GET", one, &Value::Null), ("api.show", 404, Outcome::Nothing));
        assert_eq!(ask("POST", all, &namespace), ("api.create", 201, Outcome::Made));
        assert_eq!(ask("POST", all, &namespace), ("api.create", 409, Outcome::Nothing));
        assert_eq!(ask("GET", one, &Value::Null), ("api.show", 200, Outcome::Nothing));
        assert_eq!(ask("GET", "/api/v1/nodes", &Value::Null), ("api.list", 200, Outcome::Nothing));
        assert_eq!(KubernetesRequest::read(("GET", "/version", ""), b""), None, "that is the Docker Engine's");
    }
}
