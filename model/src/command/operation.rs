//! Commands that cancel, retry, pause, end and expire operations.

use prost::Message;

use super::observation::Observation;
use crate::{
    cluster_secrets::Secrets,
    id::OperationId,
    operation::{Failure, State},
};

/// Cancel an open operation. Deletions cannot be cancelled.
#[derive(Clone, PartialEq, Message)]
pub struct OperationCancel {
    /// The operation.
    #[prost(message, required, tag = "1")]
    pub operation: OperationId,
}

/// Retry a failed, cancelled or unknown operation. It must be the latest one on its object.
#[derive(Clone, PartialEq, Message)]
pub struct OperationRetry {
    /// The operation.
    #[prost(message, required, tag = "1")]
    pub operation: OperationId,
    /// ID of the new operation.
    #[prost(message, required, tag = "2")]
    pub retry: OperationId,
    /// The encrypted credentials for a trust, if it has not been created yet.
    #[prost(message, optional, tag = "120")]
    pub secrets: Option<Secrets>,
}

/// Pause or resume an operation. A batch that has started is finished.
#[derive(Clone, PartialEq, Message)]
pub struct OperationPause {
    /// The operation.
    #[prost(message, required, tag = "1")]
    pub operation: OperationId,
    /// True pauses, false resumes.
    #[prost(bool, tag = "2")]
    pub paused: bool,
}

/// End an operation without a step, because nothing remains to do or it cannot be done. Proposed by the
/// owner.
#[derive(Clone, PartialEq, Message)]
pub struct OperationEnd {
    /// The operation.
    #[prost(message, required, tag = "1")]
    pub operation: OperationId,
    /// The owner's epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The final state.
    #[prost(enumeration = "State", tag = "3")]
    pub state: i32,
    /// A human-readable reason.
    #[prost(string, optional, tag = "4")]
    pub reason: Option<String>,
    /// An observation to apply in the same entry.
    #[prost(message, optional, tag = "5")]
    pub seen: Option<Observation>,
    /// The kind of failure.
    #[prost(enumeration = "Failure", tag = "50")]
    pub failure: i32,
}

/// Fail overdue operations and drop expired outcomes, by the entry's log time.
#[derive(Clone, PartialEq, Message)]
pub struct Expire {
    /// At most this many of each kind in one entry.
    #[prost(uint32, tag = "1")]
    pub limit: u32,
}
