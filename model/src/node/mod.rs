//! Nodes: the servers of a cluster as its owner observed them, and the plain rows of the classic `/v1/nodes`.
//!
//! A node of a cluster is written only by the cluster's owner; clients cannot change it.

use prost::Message;

pub(crate) mod apply;
pub mod query;
pub(crate) mod reference;
pub(crate) mod removed;

use crate::{
    id::{ClusterId, NodeId, OperationId},
    record::{Index, Record, id_serial_key, text_serial_key},
    tables::table,
};

/// A node as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Node {
    /// The node's ID.
    #[prost(message, required, tag = "1")]
    pub id: NodeId,
    /// Order of creation among all nodes.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// Log index of the last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// Keystone project that owns the node.
    #[prost(string, tag = "4")]
    pub project_id: String,
    /// Keystone user that created the node.
    #[prost(string, tag = "5")]
    pub user_id: String,
    /// Free text; conventionally `virt` or `bare`.
    #[prost(string, optional, tag = "6")]
    pub kind: Option<String>,
    /// Image.
    #[prost(string, optional, tag = "7")]
    pub image_id: Option<String>,
    /// Ironic's ID of a bare-metal node.
    #[prost(string, optional, tag = "8")]
    pub ironic_node_id: Option<String>,
    /// The node's cluster; absent for a classic row.
    #[prost(message, optional, tag = "9")]
    pub cluster: Option<ClusterId>,
    /// The node's name in the COE.
    #[prost(string, optional, tag = "10")]
    pub name: Option<String>,
    /// The node's address.
    #[prost(string, optional, tag = "11")]
    pub address: Option<String>,
    /// Creation time, in Unix milliseconds.
    #[prost(uint64, tag = "12")]
    pub created_ms: u64,
    /// Time of the last update, if any, in Unix milliseconds.
    #[prost(uint64, optional, tag = "13")]
    pub updated_ms: Option<u64>,
    /// The backend's ID of the node.
    #[prost(string, optional, tag = "80")]
    pub external_id: Option<String>,
    /// Name of its node group, where the backend keeps its nodes in groups.
    #[prost(string, optional, tag = "81")]
    pub group: Option<String>,
    /// Whether it belongs to the masters.
    #[prost(bool, tag = "82")]
    pub master: bool,
    /// Whether the node was unready when last observed.
    #[prost(bool, tag = "83")]
    pub not_ready: bool,
    /// The log time since which the node is unready, in milliseconds; 0 while it is ready.
    #[prost(uint64, tag = "84")]
    pub not_ready_ms: u64,
    /// The operation that replaces the node. Kept until the node is ready or gone, so that one failure causes
    /// one replacement.
    #[prost(message, optional, tag = "85")]
    pub healed_by: Option<OperationId>,
    /// Its zone, if its group is spread over a list of them. Such a list needs cluster version 18.
    #[prost(string, optional, tag = "86")]
    pub zone: Option<String>,
}

impl Record for Node {
    const TABLE: u8 = table::NODE;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        let mut rows = vec![
            (Index::NodeByProject, text_serial_key(&self.project_id, self.serial)),
            (Index::NodeBySerial, self.serial.to_be_bytes().to_vec()),
        ];
        if let Some(cluster) = self.cluster {
            rows.push((Index::NodeByCluster, id_serial_key(cluster.bytes(), self.serial)));
        }
        rows
    }
}
