//! Observed state: the facts that drivers report, in the model's types.

use std::collections::BTreeMap;

use model::{
    cluster::{Health, skew::KubeVersion},
    container::{ContainerStatus, Serving, serving::ContainerHealth},
    id::{ClusterId, ContainerId, OperationId},
};

/// The exit status after SIGKILL.
pub const KILLED: i64 = 128 + 9;
/// The reason of a container that is about to be restarted, before its exit status.
pub const RESTARTING: &str = "restarting after exit status";
/// The reason of a container that has exceeded its memory limit.
pub const OUT_OF_MEMORY: &str = "killed: out of memory";

/// A cluster as its provisioner observes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provisioned {
    /// The backend's ID of the cluster (Magnum's `stack_id`).
    pub backend_id: String,
    /// The backend's IDs of the node groups that are resources of their own (a node group's `stack_id`), by
    /// name.
    pub group_backend_ids: BTreeMap<String, String>,
    /// The provisioning phase.
    pub phase: Phase,
    /// The engine's address, such as `unix:///var/run/docker.sock` or `https://10.0.0.5:6443`. Known once the
    /// cluster is ready.
    pub api_address: Option<String>,
    /// The backend's ID or unique name of the cluster's network.
    pub network: Option<String>,
    /// Addresses of the masters.
    pub master_addresses: Vec<String>,
    /// Addresses of the workers.
    pub node_addresses: Vec<String>,
    /// The epoch of the last change, if the backend stores it.
    pub epoch: Option<u64>,
}

/// The provisioning phase of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// A change is in progress.
    Working,
    /// The last change has completed.
    Ready,
    /// The last change failed, with the backend's message.
    Failed(String),
    /// The cluster is being deleted.
    Deleting,
}

/// An external resource with the tag of one of our clusters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaggedResource {
    /// The cluster in the tag.
    pub cluster: ClusterId,
    /// The resource type, such as `network`, `container` or `stack`.
    pub what: &'static str,
    /// The backend's name of the resource.
    pub name: String,
    /// The backend's ID of the resource.
    pub id: String,
}

/// An engine's version, health and nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ObservedEngine {
    /// Version of the engine (Magnum's `coe_version`).
    pub coe_version: Option<String>,
    /// Version of the container runtime (Magnum's `container_version`).
    pub container_version: Option<String>,
    /// The overall health. An unreachable engine is an error of the poll instead.
    pub health: Option<Health>,
    /// The health per component, as in Magnum: `api`, and `<node>.Ready` for each node.
    pub health_reason: BTreeMap<String, String>,
    /// The nodes, ordered by name.
    pub nodes: Vec<ObservedNode>,
    /// Which nodes are certain to be in `nodes`.
    pub coverage: NodeCoverage,
}

/// The nodes that an engine lists whenever they are in service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum NodeCoverage {
    /// The absence of a node means nothing.
    #[default]
    Unknown,
    /// Every worker, under the provisioner's name, but no master.
    Workers,
    /// Every node, but perhaps under another name than the provisioner's.
    All,
}

/// A node of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ObservedNode {
    /// The provisioner's ID of the node, or else the engine's. It is stable for the node's lifetime.
    pub external_id: String,
    /// The node's name in the engine.
    pub name: String,
    /// An address of the node, if known.
    pub address: Option<String>,
    /// The node's image or operating system.
    pub image: Option<String>,
    /// The node group's name, if the provisioner has groups.
    pub group: Option<String>,
    /// Its zone, if its group is spread over several.
    pub zone: Option<String>,
    /// Whether the node is a master.
    pub master: bool,
    /// Whether the node can run workloads.
    pub ready: bool,
    /// The number of CPUs.
    pub processors: u32,
    /// Memory in bytes.
    pub memory_bytes: u64,
    /// Its kubelet's version, if it is a node of Kubernetes.
    pub kube_version: Option<KubeVersion>,
}

/// One of our containers, as the engine reports it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ObservedContainer {
    /// The container ID, from its labels.
    pub id: ContainerId,
    /// The cluster ID, from its labels.
    pub cluster: ClusterId,
    /// The engine's ID.
    pub external_id: String,
    /// The user-given name.
    pub name: String,
    /// The epoch under which it was created.
    pub epoch: u64,
    /// The operation that created it, if labelled.
    pub operation: Option<OperationId>,
    /// The status, as Magnum names it.
    pub status: ContainerStatus,
    /// The cause of the status, such as an exit code, an OOM kill or a failed start.
    pub reason: Option<String>,
    /// The exit code, if the process has exited.
    pub exit_code: Option<i64>,
    /// The image, as the engine reports it.
    pub image: String,
    /// The address in the cluster's network, while it is running.
    pub address: Option<String>,
    /// The state of its replicas, health checks and ports, if it
    /// [serves](model::container::ContainerSpec::serves).
    pub serving: Option<Serving>,
    /// The number of replicas that exist, if the engine does not know how many there should be.
    pub replicas: Option<u32>,
    /// Whether the engine may start it again unasked, although it has ended. Its owner then calls
    /// [`Engine::keep_stopped`](crate::Engine::keep_stopped).
    pub may_restart: bool,
}

impl ObservedContainer {
    /// Returns whether fewer than `count` replicas exist.
    pub fn lacks(&self, count: u32) -> bool {
        self.replicas.is_some_and(|existing| existing < count)
    }

    /// Adds what only the container's record knows: its number of replicas, and its last crash.
    #[must_use]
    pub fn with_record(self, record: &model::container::Container) -> Self {
        let count = record.spec.replica_count();
        self.expecting(count).with_last_crash(record.status_reason.as_deref(), count)
    }

    /// Keeps the cause of a crash loop from the `earlier` reason. While the process runs between two crashes,
    /// the engine reports only the number of restarts.
    #[must_use]
    pub fn with_last_crash(mut self, earlier: Option<&str>, count: u32) -> Self {
        let lacks_cause =
            |reason: &&mut String| reason.ends_with(" restart") || reason.ends_with(" restarts");
        let is_looping = self.serving.as_ref().is_some_and(|serving| serving.running < count);
        let crash = earlier.and_then(|reason| reason.rsplit("; ").next());
        let crash = crash.filter(|cause| cause.starts_with(RESTARTING) || *cause == OUT_OF_MEMORY);
        if let Some(reason) = self.reason.as_mut().filter(lacks_cause)
            && let Some(crash) = crash
            && is_looping
        {
            *reason = format!("{reason}; {crash}");
        }
        self
    }

    /// Counts the missing ones of `count` replicas as failed.
    #[must_use]
    pub fn expecting(mut self, count: u32) -> Self {
        if !self.lacks(count) {
            return self;
        }
        let serving = self.serving.get_or_insert(Serving {
            running: (self.status == ContainerStatus::Running).into(),
            ..Serving::default()
        });
        serving.health = serving.health.map(|_| ContainerHealth::Unhealthy.into());
        self.reason = Some(format!(
            "{} of {count} replicas are running; a replica no longer exists on the engine",
            serving.running
        ));
        if self.status == ContainerStatus::Stopped {
            self.status = ContainerStatus::Error;
        }
        self
    }
}
