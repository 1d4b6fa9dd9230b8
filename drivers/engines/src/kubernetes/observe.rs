//! Converts Kubernetes objects to observed state.

use std::collections::BTreeMap;

use drivers_core::{
    NodeCoverage, ObservedEngine, ObservedNode, ObservedWorkload, WorkloadName, untrusted::select::Fields,
};
use jiff::{SignedDuration, Timestamp};
use model::{
    cluster::{Health, skew::KubeVersion},
    workload::{WorkloadKind, WorkloadStatus},
};
use serde_json::Value;

use crate::kubernetes::{
    lenient::{self, non_empty},
    object::{Metadata, text},
    quantity,
    schema::{Controller, Node, Pod, PodStatus, Service},
};

/// The old and the current label of master nodes.
const MASTERS: [&str; 2] = ["node-role.kubernetes.io/master", "node-role.kubernetes.io/control-plane"];

/// The time that a new node gets to start the pods of its DaemonSets.
const NODE_START: SignedDuration = SignedDuration::from_mins(2);

/// The most characters that [`shortened`] keeps.
const MAX_REASON: usize = 400;

/// The fields that [`Node::readiness`] needs.
pub(super) const CONDITIONS: &[&str] = &["status", "conditions", "type"];
/// The further fields of a [`NodeStatus`].
#[rustfmt::skip]
pub(super) const NODE_DETAILS: &[&str] = &[
    MASTERS[0], MASTERS[1], "addresses", "address", "capacity", "cpu", "memory",
    "nodeInfo", "osImage", "containerRuntimeVersion", "kubeletVersion", "creationTimestamp",
];
pub(super) const NODE: Fields = Fields::new(&[Metadata::FIELDS, CONDITIONS, NODE_DETAILS]);
/// The fields that [`workload`] needs.
pub(super) const WORKLOAD: Fields = Fields::new(&[
    Metadata::FIELDS,
    CONDITIONS,
    &["spec", "reason", "message", "replicas", "readyReplicas", "clusterIP", "loadBalancer", "ingress"],
    &["phase", "nodeName", "podIP", "initContainerStatuses", "containerStatuses", "state", "waiting"],
]);

/// The part of a Node object that a poll keeps.
pub(super) struct NodeStatus {
    node: ObservedNode,
    readiness: &'static str,
    runtime: Option<String>,
    created: Option<Timestamp>,
}

impl NodeStatus {
    pub(super) fn read(object: &Value) -> Self {
        let node: Node = lenient::read(object);
        let runtime = non_empty(&node.status.node_info.container_runtime_version);
        let created = node.metadata.creation_timestamp.parse().ok();
        Self { node: observed_node(&node), readiness: node.readiness(), runtime, created }
    }

    /// Whether it is ready, but so new that the pods of its DaemonSets may still be starting.
    pub(super) fn is_starting(&self, now: Timestamp) -> bool {
        // The masters' clock may be ahead of ours.
        self.node.ready && self.created.is_some_and(|created| now.duration_since(created).abs() < NODE_START)
    }
}

/// Builds the cluster's state from `/version`, `/readyz` (`ok` or its error message) and the nodes.
pub(super) fn engine(version: &Value, readiness: &str, nodes: &[NodeStatus]) -> ObservedEngine {
    let mut machines: Vec<ObservedNode> = nodes.iter().map(|status| status.node.clone()).collect();
    machines.sort_by(|one, other| one.name.cmp(&other.name));
    let mut health_reason = BTreeMap::from([("api".to_owned(), readiness.to_owned())]);
    for status in nodes {
        health_reason.insert(format!("{}.Ready", status.node.name), status.readiness.to_owned());
    }
    let healthy = readiness == "ok" && machines.iter().all(|node| node.ready);
    ObservedEngine {
        coe_version: text(version, "/gitVersion").map(str::to_owned),
        container_version: nodes.iter().find_map(|status| status.runtime.clone()),
        health: Some(if healthy { Health::Healthy } else { Health::Unhealthy }),
        health_reason,
        nodes: machines,
        coverage: NodeCoverage::Unknown,
    }
}

/// Cuts text that a tenant controls to one line of limited length, for a status reason.
pub(super) fn shortened(text: &str) -> String {
    text.chars().take(MAX_REASON).map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}

/// Whether a Node has the taint that a cloud controller removes. Its condition `Ready` does not show that.
pub fn is_uninitialized(node: &Value) -> bool {
    lenient::read::<Node>(node).is_uninitialized()
}

/// Reads a Node.
pub fn node(node: &Value) -> ObservedNode {
    observed_node(&lenient::read(node))
}

pub(super) fn observed_node(node: &Node) -> ObservedNode {
    let Node { metadata, status, .. } = node;
    let internal = status.addresses.iter().find(|address| address.kind == "InternalIP");
    ObservedNode {
        external_id: metadata.uid.clone(),
        name: metadata.name.clone(),
        address: internal.and_then(|internal| non_empty(&internal.address)),
        image: non_empty(&status.node_info.os_image),
        group: None,
        zone: None,
        master: MASTERS.iter().any(|label| metadata.labels.contains_key(*label)),
        ready: node.readiness() == "True",
        processors: status.capacity.cpu.parse().unwrap_or_default(),
        memory_bytes: quantity::units(&status.capacity.memory).unwrap_or_default(),
        kube_version: KubeVersion::parse(&status.node_info.kubelet_version),
    }
}

/// Converts an object to a workload, or returns `None` if it is not ours. `namespace` is the tenant's name
/// for its namespace.
pub(crate) fn workload(kind: WorkloadKind, object: &Value, namespace: &str) -> Option<ObservedWorkload> {
    let meta = Metadata::read(object);
    let fields = match kind {
        WorkloadKind::Pod => pod(&lenient::read(object)),
        WorkloadKind::Service => service(&lenient::read(object)),
        WorkloadKind::ReplicationController => controller(&lenient::read(object)),
    };
    let name = text(object, "/metadata/name")?.to_owned();
    Some(ObservedWorkload {
        id: meta.workload?,
        cluster: meta.cluster?,
        name: WorkloadName { kind, namespace: namespace.to_owned(), name },
        external_id: meta.uid,
        epoch: meta.epoch,
        operation: meta.operation,
        status: fields.status,
        reason: fields.reason,
        host: fields.host,
        address: fields.address,
        replicas: fields.replicas,
        ready: fields.ready,
    })
}

/// The kind-specific fields of an observed workload.
#[derive(Default)]
struct StatusFields {
    status: WorkloadStatus,
    reason: Option<String>,
    host: Option<String>,
    address: Option<String>,
    replicas: Option<u32>,
    ready: Option<u32>,
}

fn pod(pod: &Pod) -> StatusFields {
    let status = match pod.status.phase.as_str() {
        "Pending" => WorkloadStatus::Pending,
        "Running" => WorkloadStatus::Running,
        "Succeeded" => WorkloadStatus::Succeeded,
        "Failed" => WorkloadStatus::Failed,
        _ => WorkloadStatus::Unknown,
    };
    StatusFields {
        status,
        reason: explanation(&pod.status.reason, &pod.status.message).or_else(|| waiting(&pod.status)),
        host: non_empty(&pod.spec.node_name),
        address: non_empty(&pod.status.pod_ip),
        ..StatusFields::default()
    }
}

/// Formats a status or condition as `reason: message`.
pub(super) fn explanation(reason: &str, message: &str) -> Option<String> {
    match (reason, message) {
        ("", "") => None,
        (only, "") | ("", only) => Some(only.to_owned()),
        _ => Some(format!("{reason}: {message}")),
    }
}

/// Returns why a container is waiting, or why the pod is unschedulable.
fn waiting(status: &PodStatus) -> Option<String> {
    blocked_container(status).or_else(|| unscheduled(status))
}

/// Returns why a container of the pod cannot start.
pub(super) fn blocked_container(status: &PodStatus) -> Option<String> {
    let mut causes = status.containers().filter_map(|container| {
        let waiting = &container.state.waiting;
        explanation(&waiting.reason, &waiting.message)
    });
    // These are normal stages of a start.
    causes.find(|cause| !matches!(cause.as_str(), "ContainerCreating" | "PodInitializing"))
}

/// Returns why no node takes the pod.
pub(super) fn unscheduled(status: &PodStatus) -> Option<String> {
    let condition = status
        .conditions
        .iter()
        .find(|condition| condition.kind == "PodScheduled" && condition.status == "False")?;
    explanation(&condition.reason, &condition.message)
}

fn service(service: &Service) -> StatusFields {
    let address = non_empty(&service.spec.cluster_ip).filter(|address| address != "None");
    // A load balancer service is pending until it has an ingress address.
    let waits = service.spec.kind == "LoadBalancer" && !service.has_load_balancer();
    let status = if waits { WorkloadStatus::Pending } else { WorkloadStatus::Running };
    StatusFields { status, address, ..StatusFields::default() }
}

fn controller(controller: &Controller) -> StatusFields {
    let wanted = controller.spec.replicas.unwrap_or(1);
    let ready = controller.status.ready_replicas;
    let replicas = controller.status.replicas;
    let failure = controller.status.conditions.iter().find(|condition| condition.kind == "ReplicaFailure");
    let reached = ready >= wanted && replicas == wanted;
    let status = if reached { WorkloadStatus::Running } else { WorkloadStatus::Pending };
    StatusFields {
        status,
        reason: failure.and_then(|failure| explanation(&failure.reason, &failure.message)),
        replicas: Some(replicas),
        ready: Some(ready),
        ..StatusFields::default()
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::untrusted::select::{Layout, Selector};
    use serde_json::json;

    use super::*;

    /// Returns an object as a list delivers it.
    fn selected(fields: Fields, object: &Value) -> Value {
        Selector::new(fields, Layout::Stream)
            .next_item(&mut object.to_string().as_bytes())
            .unwrap()
            .unwrap()
            .0
    }

    fn machine(name: &str, ready: &str) -> NodeStatus {
        let object = json!({
            "metadata": {
                "name": name,
                "uid": format!("uid-{name}"),
                "labels": {"node-role.kubernetes.io/control-plane": ""},
            },
            "status": {
                "conditions": [
                    {"type": "MemoryPressure", "status": "False"},
                    {"type": "Ready", "status": ready},
                ],
                "addresses": [
                    {"type": "Hostname", "address": name},
                    {"type": "InternalIP", "address": "10.0.0.4"},
                ],
                "capacity": {"cpu": "2", "memory": "16393228Ki"},
                "nodeInfo": {"osImage": "Debian", "containerRuntimeVersion": "docker://20.10.24"},
            },
        });
        NodeStatus::read(&selected(NODE, &object))
    }

    #[test]
    fn cluster_health_covers_the_api_and_all_nodes() {
        let version = json!({"gitVersion": "v1.20.2"});
        let observed = engine(&version, "ok", &[machine("b", "True"), machine("a", "True")]);
        assert_eq!(
            (observed.health, observed.coe_version.as_deref(), observed.container_version.as_deref()),
            (Some(Health::Healthy), Some("v1.20.2"), Some("docker://20.10.24"))
        );
        assert_eq!(observed.nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>(), ["a", "b"]);
        let node = observed.nodes.first().unwrap();
        assert_eq!(
            (node.address.as_deref(), node.processors, node.memory_bytes, node.master),
            (Some("10.0.0.4"), 2, 16_393_228 * 1024, true)
        );
        let sick = engine(&version, "ok", &[machine("a", "True"), machine("b", "Unknown")]);
        assert_eq!(
            (sick.health, sick.health_reason.get("b.Ready").map(String::as_str)),
            (Some(Health::Unhealthy), Some("Unknown"))
        );
        assert_eq!(engine(&version, "etcd failed", &[]).health, Some(Health::Unhealthy));
        assert_eq!(engine(&version, "ok", &[]).health, Some(Health::Healthy));
    }

    fn marked(mut object: Value) -> Value {
        let id = uuid::Uuid::from_u128(7).to_string();
        object["metadata"] =
            json!({"name": "w", "uid": "u", "labels": {"jeroboam.cluster": id, "jeroboam.workload": id}});
        object
    }

    fn observed(kind: WorkloadKind, object: Value) -> ObservedWorkload {
        workload(kind, &selected(WORKLOAD, &marked(object)), "default").unwrap()
    }

    #[test]
    fn pod_status_gives_its_node_or_failure_reason() {
        let running = observed(
            WorkloadKind::Pod,
            json!({"spec": {"nodeName": "n1"}, "status": {"phase": "Running", "podIP": "10.1.0.2"}}),
        );
        assert_eq!(
            (running.status, running.host.as_deref(), running.address.as_deref()),
            (WorkloadStatus::Running, Some("n1"), Some("10.1.0.2"))
        );
        let unplaced = json!({
            "type": "PodScheduled",
            "status": "False",
            "reason": "Unschedulable",
            "message": "0/3 nodes are available",
        });
        let pending =
            observed(WorkloadKind::Pod, json!({"status": {"phase": "Pending", "conditions": [unplaced]}}));
        assert_eq!(
            (pending.status, pending.reason.as_deref()),
            (WorkloadStatus::Pending, Some("Unschedulable: 0/3 nodes are available"))
        );
        let blocked = json!([{"state": {"waiting": {"reason": "ErrImagePull"}}}]);
        let blocked = observed(
            WorkloadKind::Pod,
            json!({"status": {"phase": "Pending", "containerStatuses": blocked}}),
        );
        assert_eq!(blocked.reason.as_deref(), Some("ErrImagePull"));
        let making = json!([{"state": {"waiting": {"reason": "ContainerCreating"}}}]);
        assert_eq!(
            observed(WorkloadKind::Pod, json!({"status": {"phase": "Pending", "containerStatuses": making}}))
                .reason,
            None
        );
        assert_eq!(workload(WorkloadKind::Pod, &json!({"metadata": {"name": "w"}}), "default"), None);
    }

    #[test]
    fn controller_needs_ready_pods_and_service_needs_an_address() {
        let controller = |replicas, ready| {
            let status = json!({"replicas": replicas, "readyReplicas": ready});
            observed(WorkloadKind::ReplicationController, json!({"spec": {"replicas": 3}, "status": status}))
        };
        assert_eq!((controller(3, 2).status, controller(3, 2).ready), (WorkloadStatus::Pending, Some(2)));
        assert_eq!(controller(3, 3).status, WorkloadStatus::Running);
        assert_eq!(controller(5, 5).status, WorkloadStatus::Pending, "two are still to go");
        let service = observed(WorkloadKind::Service, json!({"spec": {"clusterIP": "10.254.0.7"}}));
        assert_eq!(
            (service.status, service.address.as_deref()),
            (WorkloadStatus::Running, Some("10.254.0.7"))
        );
        let outside = json!({"spec": {"clusterIP": "None", "type": "LoadBalancer"}});
        let outside = observed(WorkloadKind::Service, outside);
        assert_eq!((outside.status, outside.address), (WorkloadStatus::Pending, None));
    }
}
