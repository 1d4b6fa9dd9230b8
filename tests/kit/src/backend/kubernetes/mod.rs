//! A fake Kubernetes API.
//!
//! [`Kubernetes`] holds the objects. [`FakeKubernetes`] serves them on a port of their own, with injectable
//! faults and optional TLS. A [`Backend`](super::Backend) serves them under a path prefix, with its journal
//! and script. The contract tests in `drivers/tests/it/kubernetes` run against both this fake and a real API
//! server.
//!
//! It has resource versions, preconditions, merge patches, server-side apply, selectors, pagination, watches,
//! and evictions with disruption budgets. Controllers act at once: a new pod runs on the first node, and a
//! deleted pod or namespace is gone. Only an evicted pod stays, until the test removes it, and an object with
//! finalizers, until it loses them. Where versions differ, it behaves like 1.34, although it reports 1.20 by default. It
//! also has the types of a management cluster of Cluster API, without their controllers.
//!
//! Not implemented: authorization, admission, defaults, validation other than of names and service ports,
//! apply conflicts, ownership of list items, set-based selectors, bookmarks, logs and exec.

pub mod etcd;
mod node;
mod patch;
mod request;
mod server;
mod store;
mod verbs;

pub use node::Node;
pub use request::{KubernetesRequest, path_of};
pub use server::{FakeKubernetes, Fault, Received};
pub use store::Kubernetes;

/// The path of the Kubernetes API in a [`Backend`](super::Backend).
pub(super) const PATH: &str = "/kubernetes";

#[cfg(test)]
mod tests {
    use hyper::Request;
    use serde_json::{Value, json};

    use super::*;
    use crate::backend::Outcome;

    fn read(method: &str, uri: &str, body: &Value) -> Option<KubernetesRequest> {
        let (head, ()) = Request::builder().method(method).uri(uri).body(()).unwrap().into_parts();
        KubernetesRequest::read(PATH, &head, body.to_string().as_bytes())
    }

    #[test]
    fn namespace_is_created_once_and_then_listed() {
        let mut server = Kubernetes::default();
        let mut send = |method: &str, path: &str, body: &Value| {
            let request = read(method, &format!("{PATH}{path}"), body).unwrap();
            let (response, effect) = server.execute(&request);
            (request.verb(), response.status, effect.outcome)
        };
        let all = "/api/v1/namespaces";
        let one = "/api/v1/namespaces/a";
        let namespace = json!({"metadata": {"name": "a"}});
        assert_eq!(send("GET", one, &Value::Null), ("api.show", 404, Outcome::Nothing));
        assert_eq!(send("POST", all, &namespace), ("api.create", 201, Outcome::Made));
        assert_eq!(send("POST", all, &namespace), ("api.create", 409, Outcome::Nothing));
        assert_eq!(send("GET", one, &Value::Null), ("api.show", 200, Outcome::Nothing));
        assert_eq!(send("GET", "/api/v1/nodes", &Value::Null), ("api.list", 200, Outcome::Nothing));
        assert_eq!(send("DELETE", one, &Value::Null), ("api.delete", 200, Outcome::Removed));
        assert_eq!(read("GET", "/version", &Value::Null), None, "that is the Docker Engine's");
    }
}
