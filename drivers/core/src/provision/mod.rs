//! The [`Provisioner`] trait: creates, updates and deletes a cluster's endpoint.
//!
//! # Contract
//! * External names are derived from the cluster ID. Resources are found by tag, even if their ID was never
//!   recorded, and `create` adopts existing ones.
//! * If the backend allows duplicate names, `create` derives another unique attribute from the cluster ID
//!   (Docker: the bridge interface), and looks again after a conflict. If there is none, it lists by tag
//!   after creating, keeps the *oldest* resource (the smallest ID on a tie), and removes its own if that is
//!   another. Timestamps precede visibility, so that result holds only until the next poll: the tag is
//!   authoritative, and the recorded ID is a hint.
//! * No call takes longer than [`limit::PROVISION`](crate::limit::PROVISION). Longer work returns
//!   [`Progress::Working`], and the same call is repeated.
//! * `update` reconciles the cluster with its spec, and succeeds if nothing differs. `delete` removes
//!   everything with the cluster's tag, in an order that leaves the rest findable after an interruption, and
//!   succeeds if nothing is left. Both act by the backend's IDs.
//! * `update` also creates and deletes additional node groups, if supported. A group that is being deleted
//!   has no nodes afterwards.
//! * A backend with compare-and-swap is fenced by the epoch; see [`engine`](crate::engine) for the others.
//!
//! A provisioner yields an address. The cluster's COE determines which [`Engine`](crate::Engine) connects to
//! it. The conductor decrypts the cluster's [`trust`](crate::trust) only for calls that pass it to the nodes.

mod nodes;
mod optional;

use std::time::Duration;

use async_trait::async_trait;
use model::{cluster::obstacle::Obstacle, id::OperationId, operation::Kind};

pub use self::{
    nodes::{EarlyGrowth, Ending, NodeEdit, Nodes, Roll},
    optional::{Condition, Credentials, Hibernation, Snapshots, Upkeep, Volumes},
};
use crate::{DesiredCluster, Error, Mark, ObservedNode, Provisioned, TaggedResource, engine::JoinToken};

/// Creates, updates and deletes cluster endpoints. The [module documentation](self) has the contract.
#[async_trait]
pub trait Provisioner: Send + Sync {
    /// Returns the supported COEs.
    fn coes(&self) -> &[&'static str];

    /// Returns whether clusters of this COE use their own CAs. If so, the provisioner gets
    /// [`DesiredCluster::authorities`], and TLS connections to the endpoint use a client certificate from
    /// them.
    fn secures(&self, _coe: &str) -> bool {
        false
    }

    /// Queries the ID of this member's Docker Engine, for a provisioner whose backend can differ from member
    /// to member. A cluster then belongs to members with the same ID. Bound:
    /// [`limit::LOOK`](crate::limit::LOOK).
    async fn engine_id(&self) -> Result<Option<String>, Error> {
        Ok(None)
    }

    /// Returns the names of the existing servers that this member is configured to use. A cluster that names
    /// one belongs to members that have it.
    fn servers(&self) -> Vec<&str> {
        Vec::new()
    }

    /// Checks that one of the [`servers`](Self::servers) responds and accepts this member's credentials.
    /// Bound: [`limit::LOOK`](crate::limit::LOOK).
    async fn check_server(&self, name: &str) -> Result<(), Error> {
        Err(Error::Refused(format!("there is no server {name:?}")))
    }

    /// Rejects addresses that a member must not connect to. A provisioner whose addresses a tenant can
    /// influence has to implement this. It is called before every connection, so it also covers addresses
    /// that an earlier version has stored.
    fn check_addresses(&self, _provisioned: &Provisioned) -> Result<(), Error> {
        Ok(())
    }

    /// Finds the cluster by its tag. Timeout: [`limit::LOOK`](crate::limit::LOOK).
    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error>;

    /// Creates the cluster, or adopts it if it exists.
    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error>;

    /// Reconciles the cluster with its spec, including group sizes. Fails with [`Error::Gone`] if it does not
    /// exist.
    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error>;

    /// Deletes the cluster, including its containers.
    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error>;

    /// Lists the resources that the cluster's own software has created in the backend. Timeout:
    /// [`limit::LOOK`](crate::limit::LOOK).
    async fn dependents(&self, _cluster: &DesiredCluster) -> Result<model::peer::Dependents, Error> {
        Ok(model::peer::Dependents::default())
    }

    /// Deletes the volumes among the [`dependents`](Self::dependents), once [`Self::delete`] is done. Those that
    /// are in use elsewhere stay.
    async fn delete_persistent_volumes(&self, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Err(cluster.unsupported("delete persistent volumes"))
    }

    /// Describes the user's data that a finished operation has left in the backend. Timeout:
    /// [`limit::LOOK`](crate::limit::LOOK).
    async fn kept(&self, _operation: OperationId, _cluster: &DesiredCluster) -> Option<String> {
        None
    }

    /// Lists the states of the backend in which changes of the cluster would fail or do harm. There are none
    /// while a change is running. Timeout: [`limit::PROVISION`](crate::limit::PROVISION).
    async fn obstacles(&self, _cluster: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
        Ok(Vec::new())
    }

    /// Describes the work behind [`Progress::Working`], for an operation of this kind. It may be expensive,
    /// so it is called far less often than the call that it describes. Timeout:
    /// [`limit::LOOK`](crate::limit::LOOK).
    async fn pending(&self, _cluster: &DesiredCluster, _kind: Kind) -> Result<Pending, Error> {
        Ok(Pending::default())
    }

    /// Lists the resources of all clusters, for finding orphans. Timeout:
    /// [`limit::LOOK`](crate::limit::LOOK).
    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        Err(Error::Refused("this driver cannot list the resources of all clusters".to_owned()))
    }

    /// Opts into [`Nodes`].
    fn nodes(&self) -> Option<&dyn Nodes> {
        None
    }

    /// Opts into [`Credentials`].
    fn credentials(&self) -> Option<&dyn Credentials> {
        None
    }

    /// Opts into [`Snapshots`].
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        None
    }

    /// Opts into [`Hibernation`].
    fn hibernation(&self) -> Option<&dyn Hibernation> {
        None
    }

    /// Opts into [`Volumes`].
    fn volumes(&self) -> Option<&dyn Volumes> {
        None
    }

    /// Opts into [`Upkeep`].
    fn upkeep(&self) -> Option<&dyn Upkeep> {
        None
    }
}

impl dyn Provisioner + '_ {
    /// Calls [`Nodes::list`], if there are any.
    pub async fn list_nodes(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        if let Some(nodes) = self.nodes() { nodes.list(cluster).await } else { Ok(None) }
    }

    /// Fails for a provisioner without [`Nodes`].
    pub fn require_nodes(&self, cluster: &DesiredCluster) -> Result<&dyn Nodes, Error> {
        self.nodes().ok_or_else(|| {
            cluster.unsupported("change the nodes of an externally managed endpoint; ask its administrator")
        })
    }

    /// Calls [`Nodes::edit`].
    pub async fn edit_nodes(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: NodeEdit<'_>,
    ) -> Result<Progress<()>, Error> {
        self.require_nodes(cluster)?.edit(mark, cluster, edit).await
    }

    /// Calls [`Upkeep::condition`], if there is any.
    pub async fn condition(
        &self,
        epoch: Option<u64>,
        cluster: &DesiredCluster,
    ) -> Result<Option<Condition>, Error> {
        if let Some(upkeep) = self.upkeep() { upkeep.condition(epoch, cluster).await } else { Ok(None) }
    }
}

/// The unfinished work of a provisioner.
#[derive(Clone, Debug, Default)]
pub struct Pending {
    /// A sentence for users, such as "waiting for Heat to create 2 servers".
    pub description: Option<String>,
    /// The token of the new nodes, if the provisioner could not pass it to the masters. They join once the
    /// engine accepts it.
    pub join_token: Option<JoinToken>,
}

/// The progress of a long-running call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress<T> {
    /// Finished.
    Done(T),
    /// The backend is still working; repeat the call later.
    Working {
        /// The delay before the next call.
        poll_after: Duration,
    },
}

impl<T> Progress<T> {
    /// Converts the result of a finished call.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Progress<U> {
        match self {
            Self::Done(result) => Progress::Done(convert(result)),
            Self::Working { poll_after } => Progress::Working { poll_after },
        }
    }
}
