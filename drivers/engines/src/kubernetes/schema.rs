//! The fields of Kubernetes objects that the engine uses, for [`lenient::read`](super::lenient::read).
//!
//! An empty string stands for an absent one. A field of a listed object is filled only if the request's
//! [`Fields`](drivers_core::untrusted::select::Fields) name it too.

use std::collections::BTreeMap;

use serde::{Deserialize, de::IgnoredAny};

use super::lenient::or_absent;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ObjectMeta {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    pub(super) resource_version: String,
    pub(super) creation_timestamp: String,
    pub(super) deletion_timestamp: Option<IgnoredAny>,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) owner_references: Vec<Owner>,
}

impl ObjectMeta {
    /// Returns the object that manages this one.
    pub(super) fn controller(&self) -> Option<&Owner> {
        self.owner_references.iter().find(|owner| owner.controller)
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Owner {
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) controller: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Condition {
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) status: String,
    pub(super) reason: String,
    pub(super) message: String,
    pub(super) last_transition_time: String,
}

fn readiness(conditions: &[Condition]) -> &'static str {
    let ready = conditions.iter().find(|condition| condition.kind == "Ready");
    match ready.map(|ready| ready.status.as_str()) {
        Some("True") => "True",
        Some("False") => "False",
        _ => "Unknown",
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Node {
    pub(super) metadata: ObjectMeta,
    pub(super) spec: NodeSpec,
    pub(super) status: NodeStatus,
}

impl Node {
    /// Returns the status of the condition `Ready`: `True`, `False` or `Unknown`.
    pub(super) fn readiness(&self) -> &'static str {
        readiness(&self.status.conditions)
    }

    /// Whether it has the taint that a cloud controller removes.
    pub(super) fn is_uninitialized(&self) -> bool {
        self.spec.taints.iter().any(|taint| taint.key == "node.cloudprovider.kubernetes.io/uninitialized")
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct NodeSpec {
    pub(super) unschedulable: bool,
    pub(super) taints: Vec<Taint>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Taint {
    pub(super) key: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeStatus {
    pub(super) conditions: Vec<Condition>,
    pub(super) addresses: Vec<NodeAddress>,
    pub(super) capacity: Capacity,
    pub(super) allocatable: Capacity,
    pub(super) node_info: NodeInfo,
    pub(super) volumes_in_use: Vec<String>,
    pub(super) volumes_attached: Vec<AttachedVolume>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct NodeAddress {
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) address: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Capacity {
    pub(super) cpu: String,
    pub(super) memory: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeInfo {
    pub(super) os_image: String,
    pub(super) container_runtime_version: String,
    pub(super) kubelet_version: String,
    #[serde(rename = "bootID")]
    pub(super) boot_id: String,
    #[serde(rename = "machineID")]
    pub(super) machine_id: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AttachedVolume {
    pub(super) name: String,
}

/// A workload's pod. It may have been read whole, so its labels and annotations are not copied.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Pod {
    pub(super) spec: PodSpec,
    pub(super) status: PodStatus,
}

/// A pod in a list, of which only selected fields were kept.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ListedPod {
    pub(super) metadata: ObjectMeta,
    pub(super) spec: PodSpec,
    pub(super) status: PodStatus,
}

impl ListedPod {
    pub(super) fn is_ready(&self) -> bool {
        readiness(&self.status.conditions) == "True"
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodSpec {
    pub(super) node_name: String,
    pub(super) init_containers: Vec<ContainerSpec>,
    pub(super) containers: Vec<ContainerSpec>,
    /// Those of the pod as a whole.
    pub(super) resources: Requirements,
    /// What its runtime class needs beyond the containers.
    pub(super) overhead: Capacity,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ContainerSpec {
    pub(super) resources: Requirements,
    pub(super) restart_policy: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Requirements {
    pub(super) requests: Capacity,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodStatus {
    pub(super) phase: String,
    pub(super) reason: String,
    pub(super) message: String,
    #[serde(rename = "podIP")]
    pub(super) pod_ip: String,
    pub(super) conditions: Vec<Condition>,
    pub(super) init_container_statuses: Vec<ContainerStatus>,
    pub(super) container_statuses: Vec<ContainerStatus>,
}

impl PodStatus {
    /// Returns the init containers, and then the others.
    pub(super) fn containers(&self) -> impl Iterator<Item = &ContainerStatus> {
        self.init_container_statuses.iter().chain(&self.container_statuses)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ContainerStatus {
    pub(super) name: String,
    pub(super) restart_count: u32,
    pub(super) state: ContainerState,
    pub(super) last_state: ContainerState,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ContainerState {
    pub(super) waiting: Waiting,
    pub(super) terminated: Option<Terminated>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Terminated {
    pub(super) exit_code: u32,
    pub(super) reason: String,
    pub(super) started_at: String,
    pub(super) finished_at: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Waiting {
    pub(super) reason: String,
    pub(super) message: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub(super) spec: ServiceSpec,
    pub(super) status: ServiceStatus,
}

impl Service {
    pub(super) fn has_load_balancer(&self) -> bool {
        !self.status.load_balancer.ingress.is_empty()
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ServiceSpec {
    #[serde(rename = "type")]
    pub(super) kind: String,
    #[serde(rename = "clusterIP")]
    pub(super) cluster_ip: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ServiceStatus {
    pub(super) load_balancer: LoadBalancer,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct LoadBalancer {
    pub(super) ingress: Vec<IgnoredAny>,
}

/// A replication controller.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Controller {
    pub(super) spec: ControllerSpec,
    pub(super) status: ControllerStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ControllerSpec {
    #[serde(deserialize_with = "or_absent")]
    pub(super) replicas: Option<u32>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ControllerStatus {
    pub(super) replicas: u32,
    pub(super) ready_replicas: u32,
    pub(super) conditions: Vec<Condition>,
}

/// A Deployment or a Job in a list.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ListedController {
    pub(super) metadata: ObjectMeta,
    pub(super) status: ControllerStatus,
}

impl ListedController {
    /// Returns the condition of this type, if it holds.
    pub(super) fn condition(&self, kind: &str) -> Option<&Condition> {
        self.status.conditions.iter().find(|condition| condition.kind == kind && condition.status == "True")
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct DaemonSet {
    pub(super) status: DaemonSetStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct DaemonSetStatus {
    pub(super) desired_number_scheduled: u64,
    pub(super) number_ready: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct EndpointSlice {
    pub(super) endpoints: Vec<Endpoint>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Endpoint {
    pub(super) conditions: EndpointConditions,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct EndpointConditions {
    #[serde(deserialize_with = "or_absent")]
    pub(super) ready: Option<bool>,
}
