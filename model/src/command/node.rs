//! Commands for the rows of the classic `/v1/nodes`. The nodes of clusters change only through their owner's
//! `Observation`.

use prost::Message;

use crate::{id::NodeId, node::Node};

/// Create a classic node row.
#[derive(Clone, PartialEq, Message)]
pub struct NodeCreate {
    /// The row; serial, revision, project, user and times are set by apply.
    #[prost(message, required, tag = "1")]
    pub node: Node,
}

/// Update a classic node row.
#[derive(Clone, PartialEq, Message)]
pub struct NodeUpdate {
    /// The row with its new kind, image and Ironic ID.
    #[prost(message, required, tag = "1")]
    pub node: Node,
    /// The revision that the update is based on.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
}

/// Remove a classic node row.
#[derive(Clone, PartialEq, Message)]
pub struct NodeDelete {
    /// The node.
    #[prost(message, required, tag = "1")]
    pub id: NodeId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
}
