//! Kubernetes' own kinds, and the fields that all kinds share. Types that may have a secret lack `Debug`.

use std::collections::BTreeMap;

use data_encoding::BASE64;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{Invalid, Text};
use crate::description::OWNER_ANNOTATION;

/// Parses an object, and names it in an error by its kind and name. `kind` is for the items of a built-in
/// list, which have none.
///
/// # Errors
/// Names the first field that is missing or of another type.
pub fn parse<T: DeserializeOwned>(kind: &str, object: &Value) -> Result<T, Invalid> {
    let kind = object["kind"].as_str().unwrap_or(kind);
    let name = object["metadata"]["name"].as_str().unwrap_or("unknown");
    super::parse(&format!("the {kind} {name}"), object)
}

/// Returns the ID of the server in a `providerID`.
pub(super) fn server_of(provider_id: &str) -> Option<&str> {
    let id = provider_id.strip_prefix("openstack://")?.rsplit('/').next()?;
    if id.is_empty() { None } else { Some(id) }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Metadata {
    pub name: String,
    #[serde(default)]
    pub namespace: String,
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
    #[serde(default)]
    pub finalizers: Vec<String>,
    pub generation: Option<u64>,
    deletion_timestamp: Option<String>,
}

impl Metadata {
    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str)
    }

    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key).map(String::as_str)
    }

    pub fn is_being_deleted(&self) -> bool {
        self.deletion_timestamp.is_some()
    }
}

/// An object of any kind.
#[derive(Deserialize)]
pub struct Object {
    #[serde(default)]
    pub kind: Text,
    pub metadata: Metadata,
    #[serde(default)]
    pub spec: CommonSpec,
    #[serde(default)]
    pub status: CommonStatus,
    /// The object as it was read, if it is one of [`Objects`](super::Objects).
    #[serde(skip)]
    pub whole: Value,
    /// Its whole spec, in the form of `v1beta1`.
    #[serde(skip)]
    pub(crate) settings: Value,
}

impl Object {
    /// Names it in a message.
    pub(crate) fn title(&self) -> String {
        format!("{} {}", self.kind, self.metadata.name)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CommonSpec {
    pub paused: bool,
    pub identity_ref: Identity,
}

/// The OpenStack provider's reference to its credentials.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Identity {
    pub name: Text,
    #[serde(rename = "type")]
    pub kind: Text,
    pub cloud_name: Text,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CommonStatus {
    pub phase: Text,
    pub observed_generation: Option<u64>,
    pub v1beta2: Conditions,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Conditions {
    pub conditions: Vec<Condition>,
}

#[derive(Deserialize)]
pub struct Condition {
    #[serde(rename = "type")]
    pub kind: String,
    pub status: String,
}

#[derive(Deserialize)]
pub struct Secret {
    pub metadata: Metadata,
    #[serde(default)]
    data: BTreeMap<String, String>,
}

impl Secret {
    /// Returns the decoded value of a key.
    pub fn value(&self, key: &str) -> Option<Vec<u8>> {
        BASE64.decode(self.data.get(key)?.as_bytes()).ok()
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ConfigMap {
    pub data: BTreeMap<String, String>,
}

/// A component of the control plane on one master, in the form that [`Evidence`](crate::Evidence) records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StaticPod {
    pub(crate) node: String,
    /// One of [`COMPONENTS`].
    pub(crate) component: String,
    pub(crate) command: Vec<String>,
    /// The directories and files of the host that it mounts.
    pub(crate) mounts: Vec<Mount>,
}

/// The static pods that kubeadm creates. Each is named after its component and its Node.
pub const COMPONENTS: [&str; 4] = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"];

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Mount {
    /// The volume's name.
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) host_path: String,
}

#[derive(Deserialize)]
struct Pod {
    spec: PodSpec,
}

#[derive(Deserialize)]
struct PodSpec {
    containers: Vec<Container>,
    #[serde(default)]
    volumes: Vec<PodVolume>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    command: Vec<String>,
    args: Vec<String>,
    volume_mounts: Vec<VolumeMount>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VolumeMount {
    name: String,
    mount_path: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodVolume {
    name: String,
    #[serde(default)]
    host_path: HostPath,
}

#[derive(Default, Deserialize)]
struct HostPath {
    path: String,
}

impl StaticPod {
    /// Reads a Pod as Kubernetes' API shows it.
    ///
    /// # Errors
    /// Names the first field that is missing or of another type.
    pub fn parse(node: &str, component: &str, object: &Value) -> Result<Self, Invalid> {
        let Pod { spec } = parse("Pod", object)?;
        let container = spec.containers.into_iter().next().unwrap_or_default();
        let mut mounts = Vec::new();
        for VolumeMount { name, mount_path } in container.volume_mounts {
            let volume = spec.volumes.iter().find(|volume| volume.name == name);
            let host_path = volume.map(|volume| volume.host_path.path.clone()).unwrap_or_default();
            mounts.push(Mount { name, path: mount_path, host_path });
        }
        let command = [container.command, container.args].concat();
        Ok(Self { node: node.to_owned(), component: component.to_owned(), command, mounts })
    }
}

#[derive(Deserialize)]
pub struct Deployment {
    pub metadata: Metadata,
    pub spec: DeploymentSpec,
    #[serde(default)]
    pub status: DeploymentStatus,
}

#[derive(Deserialize)]
pub struct DeploymentSpec {
    pub replicas: u32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct DeploymentStatus {
    pub replicas: u32,
}

/// One of the cluster's own Nodes, in the form that [`Evidence`](crate::Evidence) records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Node {
    pub name: String,
    pub(crate) provider_id: Option<String>,
    /// That of its kubelet.
    pub(crate) version: Option<String>,
    /// The status of its condition `Ready`.
    ready: Option<String>,
    /// The keys of the taints that its tenant has added.
    #[serde(default)]
    pub(crate) taints: Vec<String>,
    /// The value of its [`OWNER_ANNOTATION`].
    #[serde(skip)]
    pub owner: Option<String>,
}

#[derive(Deserialize)]
struct NodeObject {
    metadata: Metadata,
    #[serde(default)]
    spec: NodeSpec,
    #[serde(default)]
    status: NodeStatus,
}

#[derive(Default, Deserialize)]
struct NodeSpec {
    #[serde(rename = "providerID")]
    provider_id: Option<String>,
    #[serde(default)]
    taints: Vec<Taint>,
}

#[derive(Deserialize)]
struct Taint {
    key: String,
}

/// Whether Kubernetes, Cluster API or the autoscaler sets the taint with this key.
fn is_of_system(key: &str) -> bool {
    key.contains("kubernetes.io/") || key.contains("k8s.io/") || key.ends_with("ClusterAutoscaler")
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeStatus {
    conditions: Vec<Condition>,
    node_info: NodeInfo,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeInfo {
    kubelet_version: Text,
}

impl Node {
    /// Reads a Node as Kubernetes' API shows it.
    ///
    /// # Errors
    /// Names the first field that is missing or of another type.
    pub fn parse(object: &Value) -> Result<Self, Invalid> {
        let NodeObject { mut metadata, spec, status } = parse("Node", object)?;
        let ready = status.conditions.into_iter().find(|condition| condition.kind == "Ready");
        Ok(Self {
            owner: metadata.annotations.remove(OWNER_ANNOTATION),
            name: metadata.name,
            taints: spec.taints.into_iter().map(|taint| taint.key).filter(|key| !is_of_system(key)).collect(),
            provider_id: spec.provider_id,
            version: status.node_info.kubelet_version.owned(),
            ready: ready.map(|condition| condition.status),
        })
    }

    pub fn is_ready(&self) -> bool {
        self.ready.as_deref() == Some("True")
    }

    /// The ID of its server.
    pub fn server(&self) -> Option<&str> {
        server_of(self.provider_id.as_deref()?)
    }
}
