//! Commands that record observed state.

use std::collections::BTreeMap;

use prost::Message;

use crate::{
    cluster::Observed,
    container::{ContainerStatus, Serving},
    id::{ClusterId, ContainerId, WorkloadId},
    node::Node,
    workload::WorkloadStatus,
};

/// Record a batch of observations. Each has its own epoch, and stale ones are skipped.
#[derive(Clone, PartialEq, Message)]
pub struct Observe {
    /// The observations.
    #[prost(message, repeated, tag = "1")]
    pub observations: Vec<Observation>,
}

/// An owner's observation of one cluster.
#[derive(Clone, PartialEq, Message)]
pub struct Observation {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The owner's epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The state of the cluster itself, if it was polled.
    #[prost(message, optional, tag = "3")]
    pub observed: Option<Observed>,
    /// The containers that were polled.
    #[prost(message, repeated, tag = "4")]
    pub containers: Vec<ContainerObservation>,
    /// The observed nodes. They replace all stored ones if `nodes_seen` is set.
    #[prost(message, repeated, tag = "5")]
    pub nodes: Vec<Node>,
    /// Whether `nodes` is the whole list.
    #[prost(bool, tag = "6")]
    pub nodes_seen: bool,
    /// The workloads that were polled.
    #[prost(message, repeated, tag = "100")]
    pub workloads: Vec<WorkloadObservation>,
    /// The provisioner's IDs of node groups, by name. Other groups keep theirs. Ignored below cluster
    /// version 9.
    #[prost(btree_map = "string, string", tag = "190")]
    pub group_backend_ids: BTreeMap<String, String>,
}

/// The observed state of one container.
#[derive(Clone, PartialEq, Message)]
pub struct ContainerObservation {
    /// The container.
    #[prost(message, required, tag = "1")]
    pub id: ContainerId,
    /// The container's status.
    #[prost(enumeration = "ContainerStatus", tag = "2")]
    pub status: i32,
    /// A human-readable reason.
    #[prost(string, optional, tag = "3")]
    pub reason: Option<String>,
    /// The engine's ID.
    #[prost(string, optional, tag = "4")]
    pub engine_id: Option<String>,
    /// The exit code, if the process has exited. This and the next field are ignored below cluster
    /// version 15.
    #[prost(int64, optional, tag = "240")]
    pub exit_code: Option<i64>,
    /// The state of its replicas, health checks and ports.
    #[prost(message, optional, tag = "241")]
    pub serving: Option<Serving>,
}

/// The observed state of one workload.
#[derive(Clone, PartialEq, Message)]
pub struct WorkloadObservation {
    /// The workload.
    #[prost(message, required, tag = "1")]
    pub id: WorkloadId,
    /// The workload's status.
    #[prost(enumeration = "WorkloadStatus", tag = "2")]
    pub status: i32,
    /// A human-readable reason.
    #[prost(string, optional, tag = "3")]
    pub reason: Option<String>,
    /// The engine's ID.
    #[prost(string, optional, tag = "4")]
    pub engine_id: Option<String>,
    /// The node it runs on.
    #[prost(string, optional, tag = "5")]
    pub host: Option<String>,
    /// The workload's address.
    #[prost(string, optional, tag = "6")]
    pub address: Option<String>,
    /// The current number of pods.
    #[prost(uint32, optional, tag = "7")]
    pub replicas: Option<u32>,
    /// The number of ready pods.
    #[prost(uint32, optional, tag = "8")]
    pub ready: Option<u32>,
}

/// Mark the health of clusters that are no longer polled as unknown.
#[derive(Clone, PartialEq, Message)]
pub struct HealthLapse {
    /// The clusters.
    #[prost(message, repeated, tag = "1")]
    pub clusters: Vec<Lapsed>,
}

/// A cluster that is no longer polled.
#[derive(Clone, PartialEq, Message)]
pub struct Lapsed {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The epoch of the current or last owner. The cluster is skipped if it has a newer one.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// A human-readable reason.
    #[prost(string, tag = "3")]
    pub reason: String,
}
