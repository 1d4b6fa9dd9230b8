//! Commands for containers.

use prost::Message;

use crate::{
    cluster_secrets::DataKey,
    container::ContainerSpec,
    id::{ClusterId, ContainerId, OperationId},
    operation::Kind,
};

/// Create a container and its create operation.
#[derive(Clone, PartialEq, Message)]
pub struct ContainerCreate {
    /// The container's ID.
    #[prost(message, required, tag = "1")]
    pub id: ContainerId,
    /// The cluster, which must be visible and not being deleted.
    #[prost(message, required, tag = "2")]
    pub cluster: ClusterId,
    /// The complete spec.
    #[prost(message, required, tag = "3")]
    pub spec: ContainerSpec,
    /// ID of the create operation.
    #[prost(message, required, tag = "4")]
    pub operation: OperationId,
    /// The operation's timeout, in milliseconds of log time.
    #[prost(uint64, tag = "5")]
    pub timeout_ms: u64,
    /// The data key that the spec's envelope was made with, if it has one.
    #[prost(message, optional, tag = "240")]
    pub data_key: Option<DataKey>,
    /// See [`crate::container::Container::shares_host`].
    #[prost(bool, tag = "241")]
    pub shares_host: bool,
    /// The TCP ports of the members on that host.
    #[prost(uint32, repeated, tag = "242")]
    pub reserved_ports: Vec<u32>,
}

/// Give a container a new spec, and replace its replicas.
#[derive(Clone, PartialEq, Message)]
pub struct ContainerRollout {
    /// The revision that the new spec is based on.
    #[prost(uint64, tag = "1")]
    pub expected_revision: u64,
    /// The container, its new spec and the operation, as for a creation.
    #[prost(message, required, tag = "2")]
    pub target: ContainerCreate,
}

/// Create a container's lost replicas again.
#[derive(Clone, PartialEq, Message)]
pub struct ContainerHeal {
    /// The container.
    #[prost(message, required, tag = "1")]
    pub id: ContainerId,
    /// The epoch of the owner that has found them missing.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// ID of the operation.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// The operation's timeout, in milliseconds of log time.
    #[prost(uint64, tag = "4")]
    pub timeout_ms: u64,
}

/// Update a container's record only, as for a new name.
#[derive(Clone, PartialEq, Message)]
pub struct ContainerUpdate {
    /// The container.
    #[prost(message, required, tag = "1")]
    pub id: ContainerId,
    /// The revision that the new spec is based on.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The complete new spec.
    #[prost(message, required, tag = "3")]
    pub spec: ContainerSpec,
    /// The data key that the spec's envelope was made with, if it has one.
    #[prost(message, optional, tag = "240")]
    pub data_key: Option<DataKey>,
}

/// Start, stop, pause, unpause, reboot, delete or execute: accepted as an operation.
#[derive(Clone, PartialEq, Message)]
pub struct ContainerAct {
    /// The container.
    #[prost(message, required, tag = "1")]
    pub id: ContainerId,
    /// The action.
    #[prost(enumeration = "Kind", tag = "2")]
    pub kind: i32,
    /// ID of the operation.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// The operation's timeout, in milliseconds of log time.
    #[prost(uint64, tag = "4")]
    pub timeout_ms: u64,
    /// The command line of an execute.
    #[prost(string, optional, tag = "5")]
    pub command: Option<String>,
}

/// Record an interactive command before it starts.
#[derive(Clone, PartialEq, Message)]
pub struct ContainerSession {
    /// The container.
    #[prost(message, required, tag = "1")]
    pub id: ContainerId,
}
