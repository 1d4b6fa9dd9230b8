//! Node groups beside the two that came with the cluster are made, changed and removed. Their sizes are a matter of `ClusterResize`.

use prost::Message;

use crate::{
    id::{NodeGroupId, OperationId},
    nodegroup::NodeGroup,
};

/// Make a node group beside those that came with the cluster.
#[derive(Clone, PartialEq, Message)]
pub struct NodeGroupCreate {
    /// What is asked for, complete: id, cluster, and all that a client may say. The rest of it is not looked at.
    #[prost(message, required, tag = "1")]
    pub group: NodeGroup,
    /// Id of the operation.
    #[prost(message, required, tag = "2")]
    pub operation: OperationId,
    /// Settings of the request that have no effect, for the cluster's events. Ignored below cluster version 7.
    #[prost(string, optional, tag = "180")]
    pub warning: Option<String>,
}

/// Change what a client may change of a node group; its size is `ClusterResize`'s matter.
#[derive(Clone, PartialEq, Message)]
pub struct NodeGroupUpdate {
    /// The complete group as it is to be; only bounds, node labels and taints are looked at.
    #[prost(message, required, tag = "1")]
    pub group: NodeGroup,
    /// The revision it was made from; refused when it has changed since.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// Id of the operation; used when there is something to do.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// Settings of the request that have no effect, for the cluster's events. Ignored below cluster version 7.
    #[prost(string, optional, tag = "180")]
    pub warning: Option<String>,
}

/// Remove a node group with its machines.
#[derive(Clone, PartialEq, Message)]
pub struct NodeGroupDelete {
    /// Which.
    #[prost(message, required, tag = "1")]
    pub id: NodeGroupId,
    /// Only if it has this revision; 0: any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// Id of the operation; ignored while the group is being removed already.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
}
