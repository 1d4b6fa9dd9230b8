//! The [`Nodes`] of a provisioner that has node groups.
//!
//! # Contract
//! * An edit is idempotent, and takes no node out of service that it does not name.
//! * The conductor drains nodes before an edit, and derives its progress from the list. A node's ID or image
//!   must therefore change no later than its server is rebuilt, or soon after it is deleted. An upgrade must
//!   leave a node alone that already has the template's image.

use std::collections::BTreeMap;

use async_trait::async_trait;
use model::{
    id::{NodeGroupId, OperationId},
    operation::{Machine, Rollout},
    peer::join::{JoinRequest, JoinResponse},
    template::TemplateSpec,
};

use crate::{DesiredCluster, Error, Mark, ObservedNode, Progress};

/// A change of the nodes with these IDs of the provisioner.
#[derive(Clone, Copy, Debug)]
pub enum NodeEdit<'a> {
    /// Removes them. If a group would fall below its size, the provisioner may add replacements in the same
    /// call.
    Remove(&'a [String]),
    /// Replaces one with a new node.
    Replace(&'a str),
    /// Adds a node of the new template for each that [`Self::Upgrade`] will remove, so that their workloads
    /// have room before they are drained. Does nothing for nodes that are upgraded in place.
    Surge(&'a TemplateSpec, &'a [String]),
    /// Upgrades them to another template. With no nodes, upgrades the rest of the cluster, including the
    /// defaults for new nodes of the groups whose status is "update in progress".
    Upgrade(&'a TemplateSpec, &'a [String]),
    /// The first half of a batch of a [change](model::cluster::change), or of a master's replacement: adds
    /// the successors of workers, and as much of the masters' as can exist beside them, which may be nothing.
    AddSuccessors(&'a [String]),
    /// The second half of a batch of a change: removes workers, and replaces masters, or removes them if
    /// there are too many.
    Retire(&'a [String]),
}

/// All the nodes that an upgrade or a change is going to replace.
#[derive(Clone, Copy, Debug)]
pub struct Roll<'a> {
    /// In their order.
    pub nodes: &'a [Machine],
    /// Has the sizes of their batches.
    pub rollout: &'a Rollout,
    /// The template of an upgrade.
    pub to: Option<&'a TemplateSpec>,
}

/// The nodes that a queued operation adds.
#[derive(Clone, Copy, Debug)]
pub struct EarlyGrowth<'a> {
    /// The operation that runs.
    pub running: OperationId,
    /// The one that waits for it.
    pub queued: OperationId,
    /// The number of nodes that it adds to each group that grows.
    pub additions: &'a BTreeMap<NodeGroupId, u32>,
}

/// Lists and changes single nodes.
#[async_trait]
pub trait Nodes: Sync {
    /// Lists the nodes with their groups, ordered by name. `None` means that this cluster has no groups, and
    /// the engine's node list applies. Timeout: [`limit::LOOK`](crate::limit::LOOK).
    async fn list(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error>;

    /// Fails before the first batch if the backend can tell that a later one would fail.
    async fn check_roll(
        &self,
        _mark: &Mark,
        _cluster: &DesiredCluster,
        _roll: Roll<'_>,
    ) -> Result<(), Error> {
        Ok(())
    }

    /// Takes a step toward the sizes of a queued operation, while another one runs. [`Self::list`] has such a
    /// node only once it has booted.
    async fn grow_early(
        &self,
        _epoch: u64,
        _cluster: &DesiredCluster,
        _growth: EarlyGrowth<'_>,
    ) -> Result<(), Error> {
        Ok(())
    }

    /// Makes an edit. In a change, `cluster` is its target.
    async fn edit(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: NodeEdit<'_>,
    ) -> Result<Progress<()>, Error>;

    /// Brings a group back to its size after a batch whose workers have gone before their successors came.
    /// `to` is the template of an upgrade.
    async fn refill(
        &self,
        _mark: &Mark,
        cluster: &DesiredCluster,
        _group: &str,
        _to: Option<&TemplateSpec>,
    ) -> Result<Progress<()>, Error> {
        Err(cluster.unsupported("remove workers before their successors exist"))
    }

    /// Gives the workers that a change has kept the node labels and taints of their groups.
    async fn relabel(&self, _mark: &Mark, _cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Ok(Progress::Done(()))
    }

    /// Fails with [`Error::Refused`] while another controller may be changing the cluster's nodes, and
    /// otherwise if that is unknown.
    async fn check_control(&self, _cluster: &DesiredCluster) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether [`NodeEdit::Replace`] can replace a master of this cluster while the other masters
    /// keep their quorum.
    async fn replaces_masters(&self, _cluster: &DesiredCluster) -> Result<bool, Error> {
        Ok(false)
    }

    /// Fails if the batches of a change have missed a master, so that its settings would be recorded without
    /// ever having booted.
    async fn check_changed(&self, _cluster: &DesiredCluster) -> Result<(), Error> {
        Ok(())
    }

    /// Ends a change, an upgrade or a restore: updates the settings that running nodes take from the
    /// cluster's API.
    async fn publish_settings(&self, _cluster: &DesiredCluster, _ending: Ending) -> Result<(), Error> {
        Ok(())
    }

    /// Responds to a node that boots or follows a CA rotation, as the owner in `epoch`. It makes no call to
    /// the cloud.
    async fn join(
        &self,
        _epoch: u64,
        cluster: &DesiredCluster,
        _request: &JoinRequest,
    ) -> Result<JoinResponse, Error> {
        Err(cluster.unsupported("respond to booting nodes"))
    }
}

/// The kind of operation that [`Nodes::publish_settings`] ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// A change of settings.
    Change,
    /// An upgrade of the whole cluster.
    Upgrade,
    /// A restore from a snapshot.
    Restore,
}
