//! Node groups: nodes of one role and flavor in a cluster. Every cluster has `default-master` and
//! `default-worker` from its creation; clients add and delete others (`apply`).

use std::{borrow::Cow, collections::BTreeMap};

use prost::Message;

pub mod apply;
pub mod change;
pub mod pace;
pub mod query;
pub mod queue;
pub(crate) mod removal;
pub(crate) mod sizes;
pub mod spread;

use crate::{
    cluster::Status,
    cluster::own_labels::{self, OwnLabels},
    id::{ClusterId, NodeGroupId},
    record::{Index, Record, id_serial_key},
    tables::table,
};

/// Name of the group of masters that every cluster has.
pub const DEFAULT_MASTER: &str = "default-master";

/// Name of the group of workers that every cluster has.
pub const DEFAULT_WORKER: &str = "default-worker";

/// The role of masters. Any other role is a worker.
pub const ROLE_MASTER: &str = "master";

/// Role of the default workers.
pub const ROLE_WORKER: &str = "worker";

/// A node group as stored.
#[derive(Clone, PartialEq, Message)]
pub struct NodeGroup {
    /// The node group's ID.
    #[prost(message, required, tag = "1")]
    pub id: NodeGroupId,
    /// Order of creation among all node groups; shown to clients as `id`.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// Log index of the last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// The cluster.
    #[prost(message, required, tag = "4")]
    pub cluster: ClusterId,
    /// Name, unique in its cluster.
    #[prost(string, tag = "5")]
    pub name: String,
    /// `master`, `worker` or any text.
    #[prost(string, tag = "6")]
    pub role: String,
    /// The desired number of nodes.
    #[prost(uint32, tag = "7")]
    pub node_count: u32,
    /// Lower bound of a resize.
    #[prost(uint32, tag = "8")]
    pub min_node_count: u32,
    /// Upper bound of a resize.
    #[prost(uint32, optional, tag = "9")]
    pub max_node_count: Option<u32>,
    /// Whether the group was created with the cluster.
    #[prost(bool, tag = "10")]
    pub is_default: bool,
    /// Flavor.
    #[prost(string, optional, tag = "11")]
    pub flavor_id: Option<String>,
    /// Image.
    #[prost(string, optional, tag = "12")]
    pub image_id: Option<String>,
    /// Size of the Docker volume, in gigabytes.
    #[prost(uint32, optional, tag = "13")]
    pub docker_volume_size: Option<u32>,
    /// Free-form key-value settings.
    #[prost(btree_map = "string, string", tag = "14")]
    pub labels: BTreeMap<String, String>,
    /// The Magnum status.
    #[prost(enumeration = "Status", tag = "15")]
    pub status: i32,
    /// A human-readable reason.
    #[prost(string, optional, tag = "16")]
    pub status_reason: Option<String>,
    /// Addresses of its nodes.
    #[prost(string, repeated, tag = "17")]
    pub node_addresses: Vec<String>,
    /// Creation time, in Unix milliseconds.
    #[prost(uint64, tag = "18")]
    pub created_ms: u64,
    /// Time of the last update, if any, in Unix milliseconds.
    #[prost(uint64, optional, tag = "19")]
    pub updated_ms: Option<u64>,
    /// The COE labels of the group's nodes.
    #[prost(btree_map = "string, string", tag = "80")]
    pub node_labels: BTreeMap<String, String>,
    /// The taints of the group's nodes.
    #[prost(message, repeated, tag = "81")]
    pub node_taints: Vec<Taint>,
    /// The provisioner's ID of the group (Magnum's `stack_id`), if the group is a resource of its own.
    #[prost(string, optional, tag = "190")]
    pub backend_id: Option<String>,
    /// The ID behind `image_id`; see [`crate::cluster::resolved`].
    #[prost(string, optional, tag = "210")]
    pub resolved_image: Option<String>,
    /// The ID behind `flavor_id`.
    #[prost(string, optional, tag = "211")]
    pub resolved_flavor: Option<String>,
    /// The serial in its nodes' names, if a [resync](crate::cluster::resync) has recreated its record under
    /// another.
    #[prost(uint64, optional, tag = "250")]
    pub former_serial: Option<u64>,
    /// Absent in a default group, and in one from before cluster version 23.
    #[prost(message, optional, boxed, tag = "260")]
    pub own_labels: Option<Box<OwnLabels>>,
}

impl NodeGroup {
    /// Returns the labels as users see them.
    pub fn shown_labels(&self) -> Cow<'_, BTreeMap<String, String>> {
        own_labels::shown(&self.labels, self.own_labels.as_deref())
    }

    /// Returns whether the group is marked for deletion, even if that has failed. Its nodes are then only
    /// removed, never changed.
    pub fn leaves(&self) -> bool {
        matches!(self.status(), Status::DeleteInProgress | Status::DeleteFailed)
    }
}

/// A node taint, which repels pods that do not tolerate it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Taint {
    /// The taint's key.
    #[prost(string, tag = "1")]
    pub key: String,
    /// The taint's value, if it has one.
    #[prost(string, optional, tag = "2")]
    pub value: Option<String>,
    /// `NoSchedule`, `PreferNoSchedule` or `NoExecute`.
    #[prost(string, tag = "3")]
    pub effect: String,
}

impl Record for NodeGroup {
    const TABLE: u8 = table::NODE_GROUP;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        vec![(Index::NodeGroupByCluster, id_serial_key(self.cluster.bytes(), self.serial))]
    }
    /// Returns the role and the node count, which cluster lists sum up.
    fn covered(&self) -> Vec<u8> {
        let [a, b, c, d] = self.node_count.to_be_bytes();
        vec![u8::from(self.role == ROLE_MASTER), a, b, c, d]
    }
}
