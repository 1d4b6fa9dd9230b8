//! The [`Provisioner`] trait: creates, updates and deletes a cluster's endpoint.
//!
//! # Contract
//! * External names are derived from the cluster ID. Resources are found by tag, even if their ID was never recorded, and `create` adopts
//!   existing ones.
//! * If the backend allows duplicate names, `create` derives another unique attribute from the cluster ID (Docker: the bridge interface),
//!   and looks again after a conflict. If there is none, it lists by tag after creating, keeps the *oldest* resource (the smallest ID on a
//!   tie), and removes its own if that is another. Timestamps precede visibility, so that result holds only until the next poll: the tag is
//!   authoritative, and the recorded ID is a hint.
//! * No call takes longer than [`limit::PROVISION`](crate::limit::PROVISION). Longer work returns [`Progress::Working`], and the same call
//!   is repeated.
//! * `update` reconciles the cluster with its spec, and succeeds if nothing differs. `delete` removes everything with the cluster's tag, in
//!   an order that leaves the rest findable after an interruption, and succeeds if nothing is left. Both act by the backend's IDs.
//! * A provisioner with node groups lists its nodes, and removes, replaces or upgrades those that are named by its IDs. These calls are
//!   idempotent, and take no other node out of service. A provisioner without groups returns `None` from `nodes`, and rejects these calls.
//! * The conductor drains nodes before these calls, and derives its progress from `nodes`. A node's ID or image must therefore change no
//!   later than its server is rebuilt, or soon after it is deleted; and `surge` and `upgrade` must leave a node alone that already has the template's image.
//! * `update` also creates and deletes additional node groups, if supported. A group that is being deleted has no nodes afterwards.
//! * Cinder volumes are attached before the engine creates their container, and removed after it. A volume that the user named by ID is
//!   only detached.
//! * Credentials are numbered, and rotating to the same number again changes nothing.
//! * During a CA rotation the endpoint accepts certificates of both CAs. The old CA is removed last, right before the call is done. The
//!   owner uses a certificate of the old CA until then, and one of the new CA afterwards.
//! * A backend with compare-and-swap is fenced by the epoch; see [`engine`](crate::engine) for the others.
//!
//! A provisioner yields an address. The cluster's COE determines which [`Engine`](crate::Engine) connects to it. The conductor decrypts the
//! cluster's [`trust`](crate::trust) only for calls that pass it to the nodes.

use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;

use model::{
    cluster::{obstacle::Obstacle, resync::Findings},
    id::OperationId,
    operation::Kind,
    peer::join::{JoinRequest, JoinResponse},
    snapshot::{Contents, Snapshot},
    template::TemplateSpec,
};

use crate::{
    desired::{DesiredCluster, DesiredContainer},
    engine::JoinToken,
    error::Error,
    mark::Mark,
    observed::{ObservedNode, Provisioned, TaggedResource},
    trust::Token,
};

/// Creates, updates and deletes cluster endpoints. The [module documentation](self) has the contract.
#[async_trait]
pub trait Provisioner: Send + Sync {
    /// Returns the supported COEs.
    fn coes(&self) -> &[&'static str];

    /// Returns whether clusters of this COE use their own CAs. If so, the provisioner gets [`DesiredCluster::authorities`], and TLS
    /// connections to the endpoint use a client certificate from them.
    fn secures(&self, _coe: &str) -> bool {
        false
    }

    /// Queries the ID of this member's Docker Engine, for a provisioner whose backend can differ from member to member. A cluster then
    /// belongs to members with the same ID. Bound: [`limit::LOOK`](crate::limit::LOOK).
    async fn engine_id(&self) -> Result<Option<String>, Error> {
        Ok(None)
    }

    /// Rejects addresses that a member must not connect to. A provisioner whose addresses a tenant can influence has to implement this. It
    /// is called before every connection, so it also covers addresses that an earlier version has stored.
    fn check_addresses(&self, _provisioned: &Provisioned) -> Result<(), Error> {
        Ok(())
    }

    /// Finds the cluster by its tag. Timeout: [`limit::LOOK`](crate::limit::LOOK).
    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error>;

    /// Creates the cluster, or adopts it if it exists.
    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error>;

    /// Reconciles the cluster with its spec, including group sizes. Fails with [`Error::Gone`] if it does not exist.
    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error>;

    /// Deletes the cluster, including its containers.
    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error>;

    /// Describes the user's data that a finished operation has left in the backend. Timeout: [`limit::LOOK`](crate::limit::LOOK).
    async fn kept(&self, _operation: OperationId, _cluster: &DesiredCluster) -> Option<String> {
        None
    }

    /// Returns whether [`Self::repair`] does anything.
    fn repairs(&self) -> bool {
        false
    }

    /// Restores the settings of an idle cluster that were changed in the backend, and describes each result. It deletes no node that
    /// has booted, and a late call is harmless. Timeout: [`limit::PROVISION`](crate::limit::PROVISION).
    async fn repair(&self, _epoch: u64, _cluster: &DesiredCluster) -> Result<Vec<String>, Error> {
        Ok(Vec::new())
    }

    /// Returns the provisioner's part of the cluster's health, without a call to the backend. `epoch` is set in the owner's polls.
    async fn condition(&self, _epoch: Option<u64>, _cluster: &DesiredCluster) -> Result<Option<Condition>, Error> {
        Ok(None)
    }

    /// Compares the cluster's records with the backend, and changes neither. Timeout: [`limit::PROVISION`](crate::limit::PROVISION).
    async fn survey(&self, _epoch: u64, cluster: &DesiredCluster) -> Result<Findings, Error> {
        unsupported(cluster, "resync a cluster")
    }

    /// Lists the states of the backend in which changes of the cluster would fail or do harm. There are none while a change is running.
    /// Timeout: [`limit::PROVISION`](crate::limit::PROVISION).
    async fn obstacles(&self, _cluster: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
        Ok(Vec::new())
    }

    /// Describes the work behind [`Progress::Working`], for an operation of this kind. It may be expensive, so it is called far less often
    /// than the call that it describes. Timeout: [`limit::LOOK`](crate::limit::LOOK).
    async fn pending(&self, _cluster: &DesiredCluster, _kind: Kind) -> Result<Pending, Error> {
        Ok(Pending::default())
    }

    /// Lists the resources of all clusters, for finding orphans. Timeout: [`limit::LOOK`](crate::limit::LOOK).
    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        Err(Error::Refused("this driver cannot list the resources of all clusters".to_owned()))
    }

    /// Lists the nodes with their groups, ordered by name. `None` means that there are no groups, and the engine's node list applies.
    /// Timeout: [`limit::LOOK`](crate::limit::LOOK).
    async fn nodes(&self, _cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        Ok(None)
    }

    /// Removes these nodes. If a group would fall below its size in `cluster`, the provisioner may add replacements in the same call.
    async fn remove_nodes(&self, _mark: &Mark, cluster: &DesiredCluster, _nodes: &[String]) -> Result<Progress<()>, Error> {
        unsupported(cluster, "remove single nodes")
    }

    /// Replaces a node with a new one.
    async fn replace_node(&self, _mark: &Mark, cluster: &DesiredCluster, _node: &str) -> Result<Progress<()>, Error> {
        unsupported(cluster, "replace a node")
    }

    /// Returns whether [`Self::replace_node`] can replace a master of this cluster while the other masters keep their quorum.
    async fn replaces_masters(&self, _cluster: &DesiredCluster) -> Result<bool, Error> {
        Ok(false)
    }

    /// Adds a node of the new template for each of `nodes` that [`Self::upgrade`] will remove, so that their workloads have room before
    /// they are drained. Does nothing for nodes that are upgraded in place.
    async fn surge(&self, _mark: &Mark, _cluster: &DesiredCluster, _to: &TemplateSpec, _nodes: &[String]) -> Result<Progress<()>, Error> {
        Ok(Progress::Done(()))
    }

    /// Upgrades these nodes to another template. With no nodes, upgrades the rest of the cluster, including the defaults for new nodes of
    /// the groups whose status is "update in progress".
    async fn upgrade(&self, _mark: &Mark, cluster: &DesiredCluster, _to: &TemplateSpec, _nodes: &[String]) -> Result<Progress<()>, Error> {
        unsupported(cluster, "upgrade a cluster")
    }

    /// The first half of a batch of a [change](model::cluster::change), whose target is `cluster`, or of a master's replacement: adds
    /// the successors of these workers, and as much of these masters' as can exist beside them.
    async fn add_successors(&self, _mark: &Mark, _cluster: &DesiredCluster, _nodes: &[String]) -> Result<Progress<()>, Error> {
        Ok(Progress::Done(()))
    }

    /// The second half: removes these workers, and replaces these masters, or removes them if there are too many.
    async fn retire_nodes(&self, _mark: &Mark, cluster: &DesiredCluster, _nodes: &[String]) -> Result<Progress<()>, Error> {
        unsupported(cluster, "change a running cluster")
    }

    /// Ends a change, an upgrade or a restore: updates the settings that running nodes take from the cluster's API.
    async fn publish_settings(&self, _cluster: &DesiredCluster) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether it has a store for snapshots.
    fn takes_snapshots(&self) -> bool {
        false
    }

    /// Stores the objects of a snapshot's last attempt. Timeout: [`limit::SNAPSHOT`](crate::limit::SNAPSHOT).
    async fn take_snapshot(&self, cluster: &DesiredCluster, _snapshot: &Snapshot) -> Result<Contents, Error> {
        unsupported(cluster, "take snapshots")
    }

    /// Deletes the objects of all attempts at a snapshot. Timeout: [`limit::SNAPSHOT`](crate::limit::SNAPSHOT).
    async fn delete_snapshot(&self, cluster: &DesiredCluster, _snapshot: &Snapshot) -> Result<(), Error> {
        unsupported(cluster, "take snapshots")
    }

    /// Replaces all masters with ones that start from a snapshot, and the workers that it does not know.
    async fn restore(&self, _mark: &Mark, cluster: &DesiredCluster, _snapshot: &Snapshot) -> Result<Progress<()>, Error> {
        unsupported(cluster, "restore a snapshot")
    }

    /// Fails if the batches of a change have missed a master, so that its settings would be recorded without ever having booted.
    async fn check_changed(&self, _cluster: &DesiredCluster) -> Result<(), Error> {
        Ok(())
    }

    /// Ends a restore, once the engine lists no node whose server is gone: restarts the system pods.
    async fn finish_restore(&self, _mark: &Mark, _cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Ok(Progress::Done(()))
    }

    /// Installs the credentials with this number, and removes the previous ones.
    async fn rotate(&self, _mark: &Mark, cluster: &DesiredCluster, _credentials: u64) -> Result<Progress<()>, Error> {
        unsupported(cluster, "replace credentials")
    }

    /// Returns a token of the driver's own user, if that user is to be the trustor of the cluster's next trust. Such a trust cannot act
    /// as the requester, so this is the provisioner's only use of that user's token.
    async fn trustor(&self, _mark: &Mark, _cluster: &DesiredCluster, _requester: &str) -> Result<Option<Token>, Error> {
        Ok(None)
    }

    /// Passes the cluster's trust to its nodes, replacing the previous one.
    async fn install_trust(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        unsupported(cluster, "pass a trust to its nodes")
    }

    /// Responds to a node that boots or follows a CA rotation, as the owner in `epoch`. It makes no call to the cloud.
    async fn join(&self, _epoch: u64, cluster: &DesiredCluster, _request: &JoinRequest) -> Result<JoinResponse, Error> {
        unsupported(cluster, "respond to booting nodes")
    }

    /// Creates or finds a container's Cinder volumes, and attaches them to its node, by default the one that runs the cluster's engine.
    /// Returns the container with the node and the volume IDs filled in.
    async fn attach_volumes(
        &self,
        _mark: &Mark,
        cluster: &DesiredCluster,
        _container: &DesiredContainer,
    ) -> Result<Progress<DesiredContainer>, Error> {
        unsupported(cluster, "attach Cinder volumes")
    }

    /// Detaches the volumes of a removed container, and deletes those that were created for it.
    async fn remove_volumes(&self, _mark: &Mark, _cluster: &DesiredCluster, _container: &DesiredContainer) -> Result<Progress<()>, Error> {
        Ok(Progress::Done(()))
    }
}

fn unsupported<T>(cluster: &DesiredCluster, what: &str) -> Result<T, Error> {
    Err(Error::Refused(format!("the driver {:?} cannot {what}", cluster.driver)))
}

/// The knowledge of a provisioner that keeps its own records of a cluster.
#[derive(Clone, Debug, Default, Hash)]
pub struct Condition {
    /// Entries for the cluster's health. Each makes it unhealthy, unless its key starts with `warning.`.
    pub findings: BTreeMap<String, String>,
    /// Changes whenever the nodes may have.
    pub revision: u64,
    /// Whether [`Provisioner::repair`] has work that should not wait.
    pub is_due: bool,
    /// Whether the records may be older than the backend, so that they are no evidence for healing.
    pub is_held: bool,
}

impl Condition {
    /// Returns whether all findings are warnings.
    pub fn is_healthy(&self) -> bool {
        self.findings.keys().all(|key| key.starts_with("warning."))
    }
}

/// The unfinished work of a provisioner.
#[derive(Clone, Debug, Default)]
pub struct Pending {
    /// A sentence for users, such as "waiting for Heat to create 2 servers".
    pub description: Option<String>,
    /// The token of the new nodes, if the provisioner could not pass it to the masters. They join once the engine accepts it.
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
