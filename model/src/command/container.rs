//! Commands for containers. Creation and actions start operations; an update changes only the record.

use prost::Message;

use crate::{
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
}

/// Update a container's record only (classic PATCH has no effect on the engine).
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
