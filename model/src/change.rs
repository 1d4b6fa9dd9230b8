//! Change notifications, with which apply wakes watchers and workers.

use crate::id::{ClusterId, ContainerId, FederationId, NodeId, OperationId, TemplateId, WorkloadId};

/// Identifies an object that an entry changed. It carries no data: the receiver rereads the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Change {
    /// A template.
    Template(TemplateId),
    /// A cluster, its node groups or its nodes.
    Cluster(ClusterId),
    /// A container, and its cluster.
    Container(ContainerId, ClusterId),
    /// A classic node row.
    Node(NodeId),
    /// An operation that was accepted, advanced or ended, and its cluster.
    Operation(OperationId, ClusterId),
    /// The owner of a cluster.
    Ownership(ClusterId),
    /// A member of the Raft group.
    Member(u64),
    /// A quota.
    Quota,
    /// A federation.
    Federation(FederationId),
    /// The cluster version.
    Version,
    /// The pending rebalance request.
    Balance,
    /// A workload, and its cluster.
    Workload(WorkloadId, ClusterId),
}
