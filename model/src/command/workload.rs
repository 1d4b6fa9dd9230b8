//! Commands for workloads. Each starts an operation.

use prost::Message;

use crate::{
    cluster_secrets::DataKey,
    id::{ClusterId, OperationId, WorkloadId},
    workload::WorkloadSpec,
};

/// Create a workload and its create operation.
#[derive(Clone, PartialEq, Message)]
pub struct WorkloadCreate {
    /// The workload's ID.
    #[prost(message, required, tag = "1")]
    pub id: WorkloadId,
    /// The cluster, which must be visible and not being deleted.
    #[prost(message, required, tag = "2")]
    pub cluster: ClusterId,
    /// The complete spec.
    #[prost(message, required, tag = "3")]
    pub spec: WorkloadSpec,
    /// ID of the create operation.
    #[prost(message, required, tag = "4")]
    pub operation: OperationId,
    /// The operation's timeout, in milliseconds of log time.
    #[prost(uint64, tag = "5")]
    pub timeout_ms: u64,
    /// The data key that the spec's envelope was made with, if it has one.
    #[prost(message, optional, tag = "240")]
    pub data_key: Option<DataKey>,
}

/// Replace a workload's manifest.
#[derive(Clone, PartialEq, Message)]
pub struct WorkloadUpdate {
    /// The workload.
    #[prost(message, required, tag = "1")]
    pub id: WorkloadId,
    /// The revision that the new spec is based on.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The complete new spec, with the same kind and name.
    #[prost(message, required, tag = "3")]
    pub spec: WorkloadSpec,
    /// ID of the operation.
    #[prost(message, required, tag = "4")]
    pub operation: OperationId,
    /// The operation's timeout, in milliseconds of log time.
    #[prost(uint64, tag = "5")]
    pub timeout_ms: u64,
    /// The data key that the spec's envelope was made with, if it has one.
    #[prost(message, optional, tag = "240")]
    pub data_key: Option<DataKey>,
}

/// Delete a workload.
#[derive(Clone, PartialEq, Message)]
pub struct WorkloadDelete {
    /// The workload.
    #[prost(message, required, tag = "1")]
    pub id: WorkloadId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the operation.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// The operation's timeout, in milliseconds of log time.
    #[prost(uint64, tag = "4")]
    pub timeout_ms: u64,
}

/// Run a command in one of a pod's containers, at most once.
#[derive(Clone, PartialEq, Message)]
pub struct WorkloadExecute {
    /// The pod.
    #[prost(message, required, tag = "1")]
    pub id: WorkloadId,
    /// The container; the first by default.
    #[prost(string, optional, tag = "2")]
    pub container: Option<String>,
    /// The command line.
    #[prost(string, tag = "3")]
    pub command: String,
    /// ID of the operation.
    #[prost(message, required, tag = "4")]
    pub operation: OperationId,
    /// The operation's timeout, in milliseconds of log time.
    #[prost(uint64, tag = "5")]
    pub timeout_ms: u64,
}

/// Record that a user starts an interactive command in a pod.
#[derive(Clone, PartialEq, Message)]
pub struct WorkloadSession {
    /// The pod.
    #[prost(message, required, tag = "1")]
    pub id: WorkloadId,
}
