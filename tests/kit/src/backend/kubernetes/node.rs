//! Node objects, as kubelets report them.

use serde_json::json;

use super::Kubernetes;

const NODES: &str = "/api/v1/nodes";

/// A ready node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The object's name.
    pub name: String,
    /// The object's UID.
    pub uid: String,
    /// The internal IP address.
    pub address: Option<String>,
    /// The boot ID. The product waits for another one after it has rebuilt a node.
    pub boot: String,
}

impl Node {
    /// Returns a node without an address, whose UID is its name.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), uid: name.to_owned(), address: None, boot: String::new() }
    }
}

impl Kubernetes {
    /// Makes these the only nodes. One that exists with the same UID keeps its cordon, labels and
    /// annotations.
    pub fn set_nodes(&mut self, nodes: &[Node]) {
        for old in self.list(NODES) {
            let [name, uid] =
                ["name", "uid"].map(|field| old["metadata"][field].as_str().unwrap_or_default());
            if !nodes.iter().any(|node| node.name == name && node.uid == uid) {
                self.remove(&format!("{NODES}/{name}"));
            }
        }
        nodes.iter().for_each(|node| self.add_node(node));
    }

    /// Registers a node, as its kubelet does.
    pub fn add_node(&mut self, Node { name, uid, address, boot }: &Node) {
        let status = json!({
            "conditions": [{"type": "Ready", "status": "True"}],
            "addresses": address.as_ref().map(|address| json!([{"type": "InternalIP", "address": address}])),
            "capacity": {"cpu": "2", "memory": "4Gi"},
            "allocatable": {"cpu": "2", "memory": "4Gi"},
            "nodeInfo": {"bootID": boot},
        });
        self.patch(
            &format!("{NODES}/{name}"),
            &json!({"metadata": {"uid": uid}, "spec": {"podCIDR": "10.1.0.0/24"}, "status": status}),
        );
    }

    /// Sets a node's condition `Ready` to `True`, `False` or `Unknown`.
    pub fn set_ready(&mut self, node: &str, status: &str) {
        self.patch(
            &format!("{NODES}/{node}"),
            &json!({"status": {"conditions": [{"type": "Ready", "status": status}]}}),
        );
    }
}
