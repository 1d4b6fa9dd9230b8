//! The capabilities that a driver declares, so that the API can reject an impossible request without calling
//! the driver.
//!
//! They are pure functions of the request, and do not depend on a member's configuration: the member that
//! accepts a request need not have the cluster's driver enabled. Apply never uses them. An error is a message
//! for the client.

use std::fmt::Debug;

use crate::{
    cluster::ClusterSpec,
    ledger::{Inventory, LedgerRow},
    network::{Cidr, ClusterRanges},
    nodegroup::NodeGroup,
    operation::{Machine, Operation},
    plan::{Records, ServerChange},
    snapshot::Snapshot,
    template::TemplateSpec,
    version,
};

/// A cluster's spec together with its template.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The cluster's spec, with the template's defaults filled in.
    pub cluster: &'a ClusterSpec,
    /// The cluster's template.
    pub template: &'a TemplateSpec,
}

/// A label or field that Magnum documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting<'a> {
    /// A label of a cluster.
    Label(&'a str),
    /// A field of a template or a cluster.
    Field(&'a str),
    /// A label or field with which a node group differs from its cluster.
    Group(&'a str),
}

/// A driver's records of an adopted cluster.
pub struct Adopted {
    /// The ledger.
    pub rows: Vec<LedgerRow>,
    /// The provisioner's secret, not yet encrypted.
    pub secret: Vec<u8>,
    /// The address of the cluster's API.
    pub api_address: String,
}

impl Debug for Adopted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Adopted").field("api_address", &self.api_address).finish_non_exhaustive()
    }
}

/// Tells which clusters need a Keystone trust. Unlike [`Capabilities`], that depends on a member's catalog of
/// add-ons.
pub trait TrustDemand: Debug + Send + Sync {
    /// Whether a cluster of this driver does not work as requested without a trust.
    fn needs_trust(&self, driver: &str, subject: Subject<'_>) -> bool;
}

/// The declaration of one driver. The defaults describe a driver for an existing endpoint that has no nodes
/// of its own.
pub trait Capabilities: Debug + Sync {
    /// The name that templates and members use.
    fn name(&self) -> &'static str;

    /// The COEs that the driver supports.
    fn coes(&self) -> &'static [&'static str];

    /// The cluster version from which it can create clusters.
    fn cluster_version(&self) -> u32 {
        version::FIRST
    }

    /// Whether a template without a driver may get this one.
    fn is_default_for(&self, _coe: &str) -> bool {
        false
    }

    /// Whether the driver is also a default for server types and distributions that none of Magnum's drivers
    /// supports.
    fn accepts_any_image(&self) -> bool {
        false
    }

    /// Whether clusters get a Keystone trust, which delegates the user's roles to their nodes.
    fn uses_trust(&self) -> bool {
        false
    }

    /// Whether the driver's user is the trustor. It can then create a trust later, once an add-on needs one.
    fn has_own_trustor(&self) -> bool {
        false
    }

    /// Whether nodes are servers of an OpenStack cloud. The API then [resolves
    /// names](crate::cluster::resolved), and asks for [obstacles](crate::cluster::obstacle).
    fn creates_servers(&self) -> bool {
        false
    }

    /// Whether the nodes of a cluster are privileged containers on a member's host.
    fn has_privileged_nodes(&self, _coe: &str) -> bool {
        false
    }

    /// Whether a cluster's containers run on a member's host, and so publish their ports there.
    fn shares_host(&self, _coe: &str) -> bool {
        false
    }

    /// The most nodes in one node group, if the driver has a limit.
    fn max_group_size(&self, _coe: &str) -> Option<u32> {
        None
    }

    /// Whether `setting` has an effect on the cluster.
    fn honours(&self, _subject: Subject<'_>, _setting: Setting<'_>) -> bool {
        false
    }

    /// The subnet that the driver creates for the nodes, if it does.
    fn own_subnet(&self, _subject: Subject<'_>) -> Option<Cidr> {
        None
    }

    /// The ranges of pods and services, if the driver sets them and the cluster's labels are valid.
    fn ranges(&self, _subject: Subject<'_>) -> Option<ClusterRanges> {
        None
    }

    /// Checks a new cluster.
    fn check_create(&self, _subject: Subject<'_>, _master_count: u32) -> Result<(), String> {
        Ok(())
    }

    /// Checks an additional node group.
    fn check_new_group(&self, _subject: Subject<'_>, _group: &NodeGroup) -> Result<(), String> {
        Ok(())
    }

    /// Checks the node labels and taints of a new or changed node group.
    fn check_node_labels(&self, _subject: Subject<'_>, _group: &NodeGroup) -> Result<(), String> {
        Ok(())
    }

    /// Checks an upgrade; `masters` is the number of masters that it includes.
    fn check_upgrade(&self, _subject: Subject<'_>, _masters: u32) -> Result<(), String> {
        Err(self.unsupported("upgrade a cluster"))
    }

    /// Checks that a cluster can take the labels and fields of another template. `after` is the cluster as
    /// the upgrade leaves it.
    fn check_template(&self, _before: Subject<'_>, _after: Subject<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Whether it supports [changes](crate::cluster::change), [snapshots](crate::snapshot) and short-lived
    /// credentials.
    fn maintains_clusters(&self) -> bool {
        false
    }

    /// Checks a change, and returns the nodes that it has to replace or to remove, in order. `down` names
    /// the masters that were last seen not ready.
    fn outdated(
        &self,
        _before: Records<'_>,
        _after: Records<'_>,
        _rows: &[LedgerRow],
        _down: &[String],
        _cluster_version: u32,
    ) -> Result<Vec<Machine>, String> {
        Err(format!("driver {} cannot change a running cluster", self.name()))
    }

    /// Predicts the effect of an operation that has just been accepted, if the driver can. `after` is the
    /// state that it aims at.
    fn plan(
        &self,
        _after: Records<'_>,
        _operation: &Operation,
        _snapshot: Option<&Snapshot>,
        _rows: &[LedgerRow],
    ) -> Result<Option<Vec<ServerChange>>, String> {
        Ok(None)
    }

    /// Checks that a restore can put the masters into this availability zone.
    fn check_restore_zone(&self, _records: Records<'_>, _zone: &str) -> Result<(), String> {
        Err(format!("driver {} cannot choose the zone of a restore", self.name()))
    }

    /// Checks the replacement of one master while the others keep their quorum.
    fn check_master_replacement(&self, subject: Subject<'_>) -> Result<(), String> {
        Err(format!("driver {} cannot replace a master of a {} cluster", self.name(), subject.template.coe))
    }

    /// Checks a rotation of the cluster's CAs.
    fn check_ca_rotation(&self) -> Result<(), String> {
        Err(self.unsupported("rotate a cluster's CA"))
    }

    /// Checks a rotation of the cluster's credentials; `has_trust` tells whether the request delegates a new
    /// trust.
    fn check_credential_rotation(&self, _has_trust: bool) -> Result<(), String> {
        Err(self.unsupported("rotate a cluster's credentials"))
    }

    /// Checks that a kubeconfig signed by the cluster's CA gives access.
    fn check_kubeconfig(&self) -> Result<(), String> {
        Err(self.unsupported("issue a kubeconfig"))
    }

    /// Describes the rows of a cluster's ledger.
    fn inventory(&self, _rows: &[LedgerRow]) -> Result<Inventory, String> {
        Err(format!("driver {} does not record a cluster's cloud resources", self.name()))
    }

    /// Builds the records of an [adopted](crate::cluster::adoption) cluster from a description in the
    /// driver's own format.
    fn adopt(&self, _records: Records<'_>, _description: &str) -> Result<Adopted, String> {
        Err(format!("driver {} cannot adopt a cluster", self.name()))
    }

    /// The message for an action that is up to the administrator of the endpoint.
    fn unsupported(&self, action: &str) -> String {
        format!(
            "driver {} cannot {action}: it uses an externally managed endpoint; ask the endpoint's \
             administrator",
            self.name()
        )
    }
}
