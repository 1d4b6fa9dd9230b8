//! Commands for clusters. All come from clients or administrators, except healing, which the owner requests.
//! A command carries the ID of the operation that it starts.

use std::collections::BTreeMap;

use prost::Message;

use crate::{
    cluster::{ClusterSpec, change::Target, resolved::ResolvedIds, resync::Findings},
    cluster_secrets::Secrets,
    id::{ClusterId, NodeGroupId, NodeId, OperationId, SnapshotId, TemplateId},
    operation::Machine,
};

/// Create a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterCreate {
    /// The cluster's ID.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The template.
    #[prost(message, required, tag = "2")]
    pub template_id: TemplateId,
    /// The complete spec, with the template's values filled in.
    #[prost(message, required, tag = "3")]
    pub spec: ClusterSpec,
    /// The size of `default-worker`.
    #[prost(uint32, tag = "4")]
    pub node_count: u32,
    /// The size of `default-master`.
    #[prost(uint32, tag = "5")]
    pub master_count: u32,
    /// ID of `default-worker`.
    #[prost(message, required, tag = "6")]
    pub worker_group: NodeGroupId,
    /// ID of `default-master`.
    #[prost(message, required, tag = "7")]
    pub master_group: NodeGroupId,
    /// ID of the create operation.
    #[prost(message, required, tag = "8")]
    pub operation: OperationId,
    /// Name of the provisioning driver.
    #[prost(string, tag = "9")]
    pub driver: String,
    /// The cluster limit that applies if the project has no quota.
    #[prost(uint32, tag = "10")]
    pub default_quota: u32,
    /// The encrypted initial CAs; `None` from a member without an encryption key.
    #[prost(message, optional, tag = "70")]
    pub secrets: Option<Secrets>,
    /// The template revision that the spec is based on, or 0 for any.
    #[prost(uint64, tag = "130")]
    pub template_revision: u64,
    /// Settings of the request that have no effect, for the cluster's events. Ignored below cluster
    /// version 7.
    #[prost(string, optional, tag = "180")]
    pub warning: Option<String>,
    /// The upper bound of `default-worker`, at least `node_count`. Ignored below cluster version 9.
    #[prost(uint32, optional, tag = "190")]
    pub max_node_count: Option<u32>,
    /// The IDs behind the names in `spec` and in the template. Ignored below cluster version 12.
    #[prost(message, optional, boxed, tag = "210")]
    pub resolved: Option<Box<ResolvedIds>>,
}

/// Update a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterUpdate {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// New size of `default-worker`, if it changes.
    #[prost(uint32, optional, tag = "3")]
    pub node_count: Option<u32>,
    /// New health, if an agent pushes one.
    #[prost(message, optional, tag = "4")]
    pub health: Option<HealthReport>,
    /// ID of the update operation (used if there is work to do).
    #[prost(message, required, tag = "5")]
    pub operation: OperationId,
    /// ID of the operation that restores the current size if the update fails. If absent, there is no
    /// rollback.
    #[prost(message, optional, tag = "6")]
    pub rollback: Option<OperationId>,
}

/// Health as pushed by an agent in the cluster.
#[derive(Clone, PartialEq, Message)]
pub struct HealthReport {
    /// New health, absent: unchanged.
    #[prost(enumeration = "crate::cluster::Health", optional, tag = "1")]
    pub health: Option<i32>,
    /// Whether `reason` replaces the old one.
    #[prost(bool, tag = "2")]
    pub has_reason: bool,
    /// The reason for the health, per component.
    #[prost(btree_map = "string, string", tag = "3")]
    pub reason: BTreeMap<String, String>,
}

/// Delete a cluster: any status; its open operations are superseded.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct ClusterDelete {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the delete operation; ignored when a deletion is already open.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// Whether to end soon in any case, leaving behind resources that cannot be deleted. Also applies to an
    /// open deletion.
    #[prost(bool, tag = "50")]
    pub force: bool,
    /// Whether the persistent volumes that its Kubernetes has created go too.
    #[prost(bool, tag = "280")]
    pub deletes_volumes: bool,
}

/// Hibernate a cluster, or wake it.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterHibernation {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the operation.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// Whether it is to wake.
    #[prost(bool, tag = "4")]
    pub wakes: bool,
}

/// Set or remove the label that protects a cluster against deletion.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterProtect {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The label's text; absent to remove it.
    #[prost(string, optional, tag = "3")]
    pub value: Option<String>,
}

/// Delete several clusters independently, skipping those that are gone or have changed.
#[derive(Clone, PartialEq, Message)]
pub struct ClustersDelete {
    /// The deletions.
    #[prost(message, repeated, tag = "1")]
    pub deletes: Vec<ClusterDelete>,
}

/// Resize a node group. Named nodes are removed first. For the masters, the size is fixed and one named node
/// is replaced.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterResize {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The node group; `default-worker` if absent.
    #[prost(message, optional, tag = "3")]
    pub group: Option<NodeGroupId>,
    /// The new size.
    #[prost(uint32, tag = "4")]
    pub node_count: u32,
    /// Nodes to remove, in any form that `node::reference` resolves.
    #[prost(string, repeated, tag = "5")]
    pub remove: Vec<String>,
    /// The maximum number of nodes removed at a time; 0 for no limit.
    #[prost(uint32, tag = "6")]
    pub max_batch_size: u32,
    /// ID of the operation.
    #[prost(message, required, tag = "7")]
    pub operation: OperationId,
}

/// Upgrade a cluster to another template.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterUpgrade {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The target template, which must have the same COE.
    #[prost(message, required, tag = "3")]
    pub template: TemplateId,
    /// An additional node group to upgrade to the cluster's template. If absent or a default group, both
    /// default groups are upgraded.
    #[prost(message, optional, tag = "4")]
    pub group: Option<NodeGroupId>,
    /// The maximum number of unavailable nodes, at least 1. Masters are always upgraded one at a time.
    #[prost(uint32, tag = "5")]
    pub max_batch_size: u32,
    /// ID of the operation.
    #[prost(message, required, tag = "6")]
    pub operation: OperationId,
    /// Settings of the request that have no effect, for the cluster's events. Ignored below cluster
    /// version 7.
    #[prost(string, optional, tag = "180")]
    pub warning: Option<String>,
    /// The ID behind the template's image. Ignored below cluster version 12, and for a group that knows its
    /// image only by name.
    #[prost(string, optional, tag = "210")]
    pub resolved_image: Option<String>,
    /// Additional node groups that follow the default groups in the same operation.
    #[prost(message, repeated, tag = "280")]
    pub further_groups: Vec<NodeGroupId>,
}

/// Rotate a cluster's CAs and credentials.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterRotate {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the operation.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// The encrypted new CAs; `None` from a member without an encryption key.
    #[prost(message, optional, tag = "70")]
    pub secrets: Option<Secrets>,
    /// Set if the cluster's other keys are replaced too.
    #[prost(message, optional, tag = "280")]
    pub all_keys: Option<crate::cluster::rotate::AllKeys>,
}

/// Rotate a cluster's credentials, keeping its CAs.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterCredentials {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the operation.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// The encrypted credentials for a new trust; `None` if trusts are disabled.
    #[prost(message, optional, tag = "120")]
    pub secrets: Option<Secrets>,
}

/// Replace a node that has been unready for the cluster's auto-healing delay. Proposed by the owner.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterHeal {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The owner's epoch; an old one is refused as stale.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The node.
    #[prost(message, required, tag = "3")]
    pub node: NodeId,
    /// ID of the operation.
    #[prost(message, required, tag = "4")]
    pub operation: OperationId,
}

/// Set a cluster's status and cancel its open operation. For administrators who have repaired the cluster by
/// other means.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterReset {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The new status, which must not be in progress.
    #[prost(enumeration = "crate::cluster::Status", tag = "2")]
    pub status: i32,
    /// The reason, recorded in the event and shown as the status reason.
    #[prost(string, tag = "3")]
    pub reason: String,
}

/// Change the flavors, labels, node groups or number of masters of a running cluster.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterChange {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The revision from which `target` and `nodes` were derived.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the operation.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// The new spec.
    #[prost(message, required, boxed, tag = "4")]
    pub target: Box<Target>,
    /// The nodes to replace or to remove, in order.
    #[prost(message, repeated, tag = "5")]
    pub nodes: Vec<Machine>,
    /// The most workers that are replaced at a time, at least 1.
    #[prost(uint32, tag = "6")]
    pub max_batch_size: u32,
    /// Settings of the request that have no effect, for the cluster's events.
    #[prost(string, optional, tag = "7")]
    pub warning: Option<String>,
}

/// Give a cluster new masters that start from a snapshot.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterRestore {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// ID of the operation.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
    /// The snapshot.
    #[prost(message, required, tag = "4")]
    pub snapshot: SnapshotId,
    /// The availability zone of the new masters, if the user has chosen one.
    #[prost(string, optional, tag = "5")]
    pub zone: Option<String>,
}

/// Bring a cluster's records in line with the cloud.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterResync {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The owner's findings.
    #[prost(message, required, tag = "3")]
    pub findings: Findings,
    /// The template of the image that the default groups have been upgraded to.
    #[prost(message, optional, tag = "4")]
    pub template: Option<TemplateId>,
}

/// Record a short-lived credential before it is handed out.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterAccess {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The credential's role.
    #[prost(string, tag = "2")]
    pub role: String,
    /// Its lifetime in seconds.
    #[prost(uint32, tag = "3")]
    pub lifetime_s: u32,
}
