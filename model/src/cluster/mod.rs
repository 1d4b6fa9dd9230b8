//! Clusters (bays in the classic API): their spec, observed state and status.
//!
//! The three change independently: the spec on a client's request, the observed state when the owner polls,
//! and the status with the operations. One log entry both accepts a change and sets `*_IN_PROGRESS`, so no
//! member shows the old status after acceptance. Deletion is a status; the record is removed last.

use std::{borrow::Cow, collections::BTreeMap};

use prost::Message;

use crate::{
    id::{ClusterId, OperationId, TemplateId},
    record::{Index, Record, text_serial_key, texts_serial_key},
    tables::table,
};

pub(crate) mod access;
pub mod adoption;
pub mod brake;
pub mod change;
pub(crate) mod completion;
pub(crate) mod create;
pub(crate) mod credentials;
pub mod declined;
pub(crate) mod delete;
pub mod finding;
pub mod heal;
pub mod hibernation;
pub mod master;
pub(crate) mod observation;
pub mod obstacle;
pub mod own_labels;
pub mod protection;
pub mod query;
pub mod quorum;
pub mod reset;
pub(crate) mod resize;
pub mod resolved;
pub(crate) mod restore;
pub mod resync;
mod rollback;
pub mod rotate;
mod single_label;
pub mod skew;
pub mod status;
pub mod support;
pub(crate) mod update;
pub mod upgrade;
pub mod window;

pub use status::Status;

/// A cluster as stored. Node counts live in its node groups.
#[derive(Clone, PartialEq, Message)]
pub struct Cluster {
    /// The cluster's ID.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// Order of creation among all clusters.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// Log index of the last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// Keystone project that owns the cluster.
    #[prost(string, tag = "4")]
    pub project_id: String,
    /// Keystone user that created the cluster, or last rotated its credentials.
    #[prost(string, tag = "5")]
    pub user_id: String,
    /// The cluster's template.
    #[prost(message, required, tag = "6")]
    pub template_id: TemplateId,
    /// The COE, copied from the template at creation.
    #[prost(string, tag = "7")]
    pub coe: String,
    /// Name of the driver that provisions it (`local`, `attach`, `heat`).
    #[prost(string, tag = "8")]
    pub driver: String,
    /// The requested spec.
    #[prost(message, required, tag = "9")]
    pub wanted: ClusterSpec,
    /// The owner's last observation; absent until the first poll.
    #[prost(message, optional, tag = "10")]
    pub observed: Option<Observed>,
    /// The Magnum status.
    #[prost(enumeration = "Status", tag = "11")]
    pub status: i32,
    /// The reason for the status; null while in progress.
    #[prost(string, optional, tag = "12")]
    pub status_reason: Option<String>,
    /// The operation in progress on the cluster itself, if any.
    #[prost(message, optional, tag = "13")]
    pub operation: Option<OperationId>,
    /// Creation time, in Unix milliseconds.
    #[prost(uint64, tag = "14")]
    pub created_ms: u64,
    /// Time of the last update, if any, in Unix milliseconds.
    #[prost(uint64, optional, tag = "15")]
    pub updated_ms: Option<u64>,
    /// The target of a running upgrade. It also counts as in use, so it cannot be deleted.
    #[prost(message, optional, tag = "80")]
    pub next_template_id: Option<TemplateId>,
    /// The number of the current credentials, starting at 0.
    #[prost(uint64, tag = "81")]
    pub credentials: u64,
    /// The highest credentials number allocated. A failed rotation may be partly applied, so its number is
    /// never reused.
    #[prost(uint64, tag = "160")]
    pub credentials_last: u64,
    /// The node group change that starts when `operation` ends.
    #[prost(message, optional, tag = "180")]
    pub queued_operation: Option<OperationId>,
    /// The IDs behind the names in `wanted` and in the template.
    #[prost(message, optional, boxed, tag = "210")]
    pub resolved: Option<Box<resolved::ResolvedIds>>,
    /// Set if Magnum has created it.
    #[prost(message, optional, boxed, tag = "270")]
    pub adoption: Option<Box<adoption::Adoption>>,
    /// Set unless it is awake.
    #[prost(message, optional, boxed, tag = "280")]
    pub hibernation: Option<Box<hibernation::Hibernation>>,
    /// Absent if it has never been hibernated.
    #[prost(message, optional, boxed, tag = "281")]
    pub last_hibernation_request: Option<Box<hibernation::LastRequest>>,
}

/// The user-defined fields of a cluster, with the template's values copied at creation. Absent fields are
/// null in the API.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterSpec {
    /// The cluster's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Nova keypair.
    #[prost(string, optional, tag = "2")]
    pub keypair: Option<String>,
    /// Size of the Docker volume, in gigabytes.
    #[prost(uint32, optional, tag = "3")]
    pub docker_volume_size: Option<u32>,
    /// Free-form key-value settings.
    #[prost(btree_map = "string, string", tag = "4")]
    pub labels: BTreeMap<String, String>,
    /// Flavor of workers.
    #[prost(string, optional, tag = "5")]
    pub flavor_id: Option<String>,
    /// Flavor of masters.
    #[prost(string, optional, tag = "6")]
    pub master_flavor_id: Option<String>,
    /// Timeout of operations, in minutes; 0 is unlimited.
    #[prost(uint32, optional, tag = "7")]
    pub create_timeout: Option<u32>,
    /// Discovery URL given by the client.
    #[prost(string, optional, tag = "8")]
    pub discovery_url: Option<String>,
    /// Tenant network.
    #[prost(string, optional, tag = "9")]
    pub fixed_network: Option<String>,
    /// Subnet of the tenant network.
    #[prost(string, optional, tag = "10")]
    pub fixed_subnet: Option<String>,
    /// Whether nodes get floating IPs.
    #[prost(bool, tag = "11")]
    pub floating_ip_enabled: bool,
    /// Whether masters are behind a load balancer.
    #[prost(bool, tag = "12")]
    pub master_lb_enabled: bool,
    /// Whether the given labels were merged with the template's.
    #[prost(bool, tag = "13")]
    pub merge_labels: bool,
    /// The cluster version at its creation, which selects its defaults. It is 0 below version 18, and with
    /// drivers that have no use for it.
    #[prost(uint32, tag = "14")]
    pub created_version: u32,
    /// Labels that a later cluster version has introduced have no effect, so that an upgrade of the members
    /// changes no cluster.
    #[prost(uint32, tag = "15")]
    pub label_version: u32,
    /// Absent in a cluster from before version 23, until its next upgrade.
    #[prost(message, optional, boxed, tag = "16")]
    pub own_labels: Option<Box<own_labels::OwnLabels>>,
    /// The switches that count as true unless a label says otherwise. They are the operator's at the creation.
    /// They are no labels, because Terraform replaces a cluster whose labels differ from its file's.
    #[prost(string, repeated, tag = "17")]
    pub enabled_by_default: Vec<String>,
}

impl ClusterSpec {
    /// Whether the switch with this name is true if no label sets it.
    pub fn is_enabled_by_default(&self, name: &str) -> bool {
        self.enabled_by_default.iter().any(|enabled| enabled == name)
    }

    /// Returns the labels as users see them.
    pub fn shown_labels(&self) -> Cow<'_, BTreeMap<String, String>> {
        own_labels::shown(&self.labels, self.own_labels.as_deref())
    }
}

/// The observed state of a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct Observed {
    /// The provisioner's ID (Magnum's `stack_id`).
    #[prost(string, optional, tag = "1")]
    pub backend_id: Option<String>,
    /// The address of the COE's API.
    #[prost(string, optional, tag = "2")]
    pub api_address: Option<String>,
    /// Version of the engine.
    #[prost(string, optional, tag = "3")]
    pub coe_version: Option<String>,
    /// Version of the container runtime.
    #[prost(string, optional, tag = "4")]
    pub container_version: Option<String>,
    /// Addresses of the workers.
    #[prost(string, repeated, tag = "5")]
    pub node_addresses: Vec<String>,
    /// Addresses of the masters.
    #[prost(string, repeated, tag = "6")]
    pub master_addresses: Vec<String>,
    /// Health; absent is null on the wire.
    #[prost(enumeration = "Health", optional, tag = "7")]
    pub health: Option<i32>,
    /// The reason for the health, per component.
    #[prost(btree_map = "string, string", tag = "8")]
    pub health_reason: BTreeMap<String, String>,
    /// Log time of the observation, in milliseconds.
    #[prost(uint64, tag = "9")]
    pub at_ms: u64,
    /// The network that the provisioner created, if any.
    #[prost(string, optional, tag = "10")]
    pub network: Option<String>,
}

/// Magnum's health status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Health {
    /// The health is not known.
    Unknown = 0,
    /// The API and all nodes respond.
    Healthy = 1,
    /// The API or a node does not respond.
    Unhealthy = 2,
}

impl Health {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Unknown => "UNKNOWN",
            Self::Healthy => "HEALTHY",
            Self::Unhealthy => "UNHEALTHY",
        }
    }
}

impl Record for Cluster {
    const TABLE: u8 = table::CLUSTER;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        let serial = self.serial.to_be_bytes();
        let mut rows = vec![
            (Index::ClusterByProject, text_serial_key(&self.project_id, self.serial)),
            (Index::ClusterByProjectName, texts_serial_key(&self.project_id, &self.wanted.name, self.serial)),
            (Index::ClusterByName, text_serial_key(&self.wanted.name, self.serial)),
            (Index::ClusterByTemplate, self.template_id.bytes().to_vec()),
            (Index::ClusterBySerial, serial.to_vec()),
        ];
        if let Some(next) = self.next_template_id
            && next != self.template_id
        {
            rows.push((Index::ClusterByTemplate, next.bytes().to_vec()));
        }
        rows
    }
}
