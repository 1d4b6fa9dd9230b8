//! The description of a running cluster that the operator's command sends to the members. Their driver builds
//! its records from it.
#![expect(missing_docs, reason = "fields without a comment are OpenStack's IDs, names and addresses")]

use std::{collections::BTreeMap, fmt, net::Ipv4Addr};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Cluster API writes this annotation of a Node whenever it acts on the Node's Machine.
pub const OWNER_ANNOTATION: &str = "cluster.x-k8s.io/owner-kind";
/// Its value on the masters while Cluster API is paused. Any other shows that Cluster API has run since.
pub const OWNER: &str = "Jeroboam";

/// The name of the objects with which the owner runs the autoscaler beside the old masters.
pub const AUTOSCALER: &str = "jeroboam-autoscaler";

/// Returns the paths of those objects: the Deployment, and then what it needs.
pub fn autoscaler_paths() -> [String; 5] {
    [
        "/apis/apps/v1/namespaces/kube-system/deployments",
        "/api/v1/namespaces/kube-system/secrets",
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        "/apis/rbac.authorization.k8s.io/v1/clusterroles",
        "/api/v1/namespaces/kube-system/serviceaccounts",
    ]
    .map(|collection| format!("{collection}/{AUTOSCALER}"))
}

/// A cluster's resources.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Description {
    Stack(Stack),
    Servers(Box<Servers>),
}

/// A cluster of one of Magnum's Heat drivers.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stack {
    /// In the order of their deletion: those of additional node groups come first.
    pub ids: Vec<String>,
    pub api_address: String,
    pub master_addresses: Vec<String>,
    pub node_addresses: Vec<String>,
}

/// A cluster of Cluster API.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Servers {
    /// The address of the API in certificates and kubeconfigs.
    pub host: Ipv4Addr,
    pub port: u16,
    /// The name by which the cloud controller knows the cluster.
    pub cloud_name: String,
    pub external_network: String,
    pub network: String,
    pub subnet: String,
    /// Set unless the network is the user's.
    pub own_network: Option<OwnNetwork>,
    pub master_security_group: String,
    pub worker_security_group: String,
    pub balancer: Option<Balancer>,
    /// That of `host`.
    pub floating_ip: Option<FloatingIp>,
    pub pods: String,
    pub services: String,
    /// The SSH key of the cluster's key pair.
    pub public_key: Option<String>,
    /// By their names in Magnum.
    pub groups: BTreeMap<String, NodeGroup>,
    /// The zones of Cinder.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volume_zones: Vec<String>,
    pub kubeadm: Kubeadm,
    pub secrets: Secrets,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnNetwork {
    pub router: String,
    pub cidr: String,
    pub nameservers: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Balancer {
    pub id: String,
    pub address: Ipv4Addr,
    pub provider: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FloatingIp {
    pub id: String,
    /// Whether the user has supplied it.
    pub is_borrowed: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeGroup {
    pub flavor: String,
    pub image: String,
    pub server_group: Option<ServerGroup>,
    /// The labels that the old driver gives the group's Nodes.
    pub node_labels: BTreeMap<String, String>,
    pub nodes: Vec<Node>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hardware: Option<Hardware>,
}

/// What the old driver asks of the cloud for a group's servers, beside their flavor and image. Ledgers store
/// it, so a new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Hardware {
    /// `None` if Nova chooses, or if the group is spread over several.
    pub zone: Option<String>,
    pub boot_volume: Option<Volume>,
    /// For etcd on a master, and for containers on a worker.
    pub data_volume: Option<Volume>,
    pub config_drive: bool,
    /// For Nova's scheduler.
    pub hints: BTreeMap<String, Value>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub size_gb: u64,
    pub volume_type: Option<String>,
    pub zone: VolumeZone,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeZone {
    /// Cinder chooses.
    Default,
    OfServer,
    Named(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServerGroup {
    pub id: String,
    pub policy: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// The name of its Node.
    pub name: String,
    pub server: String,
    pub port: String,
    pub address: Ipv4Addr,
    pub zone: Option<String>,
}

/// The settings with which new nodes work beside the old ones. Ledgers store it, so a new field needs a
/// default.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Kubeadm {
    /// kubeadm's `ClusterConfiguration`, with the flags that were patched in after kubeadm had run.
    pub cluster: Value,
    /// The `KubeProxyConfiguration`; null without kube-proxy.
    pub proxy: Value,
    /// The kubelets' flags.
    pub kubelet: Vec<(String, String)>,
}

/// `Debug` is redacted.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Secrets {
    pub etcd: KeyPair,
    pub front_proxy: KeyPair,
    /// The key that signs the tokens of service accounts, in PEM.
    pub accounts_key: String,
    pub master_files: Vec<File>,
    pub worker_files: Vec<File>,
}

/// A CA, in PEM. `Debug` is redacted.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyPair {
    pub certificate: String,
    pub key: String,
}

/// A file that new nodes need. `Debug` is redacted.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct File {
    pub path: String,
    pub mode: u16,
    pub base64: String,
}

impl File {
    /// The audit policy of magnum-cluster-api.
    pub const AUDIT_POLICY: &str = "/etc/kubernetes/audit-policy/apiserver-audit-policy.yaml";

    /// Whether new nodes need the file at this path. Our boot scripts replace the drivers' other files.
    pub fn is_inherited(path: &str) -> bool {
        let directories = [
            "containerd/certs.d/",
            "kubernetes/admission/",
            "kubernetes/audit-policy/",
            "kubernetes/webhooks/",
        ];
        let is_plain = path.chars().all(|char| char.is_ascii_alphanumeric() || "/._-:".contains(char))
            && !path.contains("..");
        let Some(rest) = path.strip_prefix("/etc/") else { return false };
        // The add-ons of magnum-cluster-api before 0.29 mount these from their node.
        let is_mounted = ["kubernetes/cloud.conf", "kubernetes/cloud_ca.crt"].contains(&rest);
        is_mounted || (is_plain && directories.iter().any(|directory| rest.starts_with(directory)))
    }
}

macro_rules! redacted {
    ($($name:ident),*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    )*};
}
redacted!(Secrets, KeyPair, File);
