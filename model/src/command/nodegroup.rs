//! Commands for node groups. Resizing is `ClusterResize`.

use prost::Message;

use crate::{
    id::{NodeGroupId, OperationId},
    nodegroup::NodeGroup,
};

/// Create an additional node group.
#[derive(Clone, PartialEq, Message)]
pub struct NodeGroupCreate {
    /// The ID, the cluster and all client-settable fields. Other fields are ignored.
    #[prost(message, required, tag = "1")]
    pub group: NodeGroup,
    /// ID of the operation.
    #[prost(message, required, tag = "2")]
    pub operation: OperationId,
    /// Settings of the request that have no effect, for the cluster's events. Ignored below cluster
    /// version 7.
    #[prost(string, optional, tag = "180")]
    pub warning: Option<String>,
}

/// Update a node group, except for its size.
#[derive(Clone, PartialEq, Message)]
pub struct NodeGroupUpdate {
    /// The updated group. Only its bounds, node labels and taints are used.
    #[prost(message, required, tag = "1")]
    pub group: NodeGroup,
    /// The revision that the update is based on; refused if it is not the current one.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the operation; used if there is work to do.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// Settings of the request that have no effect, for the cluster's events. Ignored below cluster
    /// version 7.
    #[prost(string, optional, tag = "180")]
    pub warning: Option<String>,
}

/// Remove a node group with its nodes.
#[derive(Clone, PartialEq, Message)]
pub struct NodeGroupDelete {
    /// The node group.
    #[prost(message, required, tag = "1")]
    pub id: NodeGroupId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the operation; ignored while the group is being removed already.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
}
