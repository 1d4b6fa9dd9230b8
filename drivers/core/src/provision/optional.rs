//! The traits that a provisioner opts into, besides [`Nodes`](super::Nodes).

use std::collections::BTreeMap;

use async_trait::async_trait;
use model::{
    cluster::resync::Findings,
    operation::RestoreTarget,
    snapshot::{Contents, Snapshot},
    template::TemplateSpec,
};

use crate::{DesiredCluster, DesiredContainer, Error, Mark, Progress, trust::Token};

/// Replaces a cluster's CAs and its Keystone trust.
///
/// During a CA rotation the endpoint accepts certificates of both CAs. The old CA is removed last, right
/// before the call is done. The owner uses a certificate of the old CA until then, and one of the new CA
/// afterwards.
#[async_trait]
pub trait Credentials: Sync {
    /// Installs the credentials with this number, and removes the previous ones. The same number again
    /// changes nothing.
    async fn rotate(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        credentials: u64,
    ) -> Result<Progress<()>, Error>;

    /// Like [`Self::rotate`], and also replaces the keys of etcd, of service accounts and of Secrets.
    async fn rotate_all_keys(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Err(cluster.unsupported("rotate all keys"))
    }

    /// Returns a token of the driver's own user, if that user is to be the trustor of the cluster's next
    /// trust. Such a trust cannot act as the requester, so this is the provisioner's only use of that user's
    /// token.
    async fn trustor(
        &self,
        _mark: &Mark,
        _cluster: &DesiredCluster,
        _requester: Option<&str>,
    ) -> Result<Option<Token>, Error> {
        Ok(None)
    }

    /// Whether the cluster needs a trust, as it is or after an upgrade `to` a template. Only a provisioner
    /// with a [`trustor`](Self::trustor) of its own may deny that.
    fn needs_trust(&self, _cluster: &DesiredCluster, _to: Option<&TemplateSpec>) -> Result<bool, Error> {
        Ok(true)
    }

    /// Passes the cluster's trust to its nodes, replacing the previous one.
    async fn install_trust(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Err(cluster.unsupported("pass a trust to its nodes"))
    }
}

/// Saves and restores a cluster's state.
#[async_trait]
pub trait Snapshots: Sync {
    /// Returns whether this member has a store for snapshots. Without one, the other calls fail with the
    /// setting's name.
    fn has_store(&self) -> bool;

    /// Stores the objects of a snapshot's last attempt. Timeout: [`limit::SNAPSHOT`](crate::limit::SNAPSHOT).
    async fn take_snapshot(&self, cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<Contents, Error>;

    /// Deletes the objects of all attempts at a snapshot. Timeout:
    /// [`limit::SNAPSHOT`](crate::limit::SNAPSHOT).
    async fn delete_snapshot(&self, cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<(), Error>;

    /// Replaces all masters with ones that start from a snapshot, and the workers that it does not know.
    async fn restore(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        target: RestoreTarget<'_>,
    ) -> Result<Progress<()>, Error>;

    /// Ends a restore, once the engine lists no node whose server is gone: restarts the system pods.
    async fn finish_restore(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error>;
}

/// Deletes all servers of a cluster, and later gives it new ones. See [`model::cluster::hibernation`].
#[async_trait]
pub trait Hibernation: Sync {
    /// Returns whether the masters have been given up, and none has served since. Timeout:
    /// [`limit::LOOK`](crate::limit::LOOK).
    async fn is_asleep(&self, cluster: &DesiredCluster) -> Result<bool, Error>;

    /// Fails if the cluster's state could not be kept, or new nodes could not be built. It then lets the drain
    /// pass the cluster's admission webhooks.
    async fn prepare(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error>;

    /// Deletes all servers. `snapshot` is the one that this operation has taken.
    async fn stop(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        snapshot: Option<&Snapshot>,
    ) -> Result<Progress<()>, Error>;

    /// Builds all nodes, and is done when the first master has booted.
    async fn start(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        snapshot: Option<&Snapshot>,
    ) -> Result<Progress<()>, Error>;

    /// Is done when the other nodes have booted.
    async fn join(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error>;
}

/// Provides Cinder volumes, before the engine creates their container and until it has removed it.
#[async_trait]
pub trait Volumes: Sync {
    /// Creates or finds a container's Cinder volumes, and attaches them to its node, by default the one that
    /// runs the cluster's engine. Returns the container with the node and the volume IDs filled in.
    async fn attach_volumes(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        container: &DesiredContainer,
    ) -> Result<Progress<DesiredContainer>, Error>;

    /// Detaches the volumes of a removed container, and deletes those that were created for it.
    async fn remove_volumes(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        container: &DesiredContainer,
    ) -> Result<Progress<()>, Error>;
}

/// Compares the provisioner's own records of a cluster with the backend.
#[async_trait]
pub trait Upkeep: Sync {
    /// Restores the settings of an idle cluster that were changed in the backend, and describes each result.
    /// It deletes no node that has booted, and a late call is harmless. Timeout:
    /// [`limit::PROVISION`](crate::limit::PROVISION).
    async fn repair(&self, epoch: u64, cluster: &DesiredCluster) -> Result<Vec<String>, Error>;

    /// The part of [`Self::repair`] that an operation may be waiting for. It does not begin that operation.
    /// Timeout: [`limit::PROVISION`](crate::limit::PROVISION).
    async fn repair_in_operation(&self, _epoch: u64, _cluster: &DesiredCluster) -> Result<(), Error> {
        Ok(())
    }

    /// Records that the cluster is to get a new address for its API, which [`Self::repair`] then gives it.
    /// Fails unless it has lost the old one. Timeout: [`limit::PROVISION`](crate::limit::PROVISION).
    async fn renew_address(&self, _epoch: u64, cluster: &DesiredCluster) -> Result<(), Error> {
        Err(cluster.unsupported("renew a cluster's address"))
    }

    /// Returns the provisioner's part of the cluster's health, without a call to the backend. `epoch` is set
    /// in the owner's polls.
    async fn condition(
        &self,
        epoch: Option<u64>,
        cluster: &DesiredCluster,
    ) -> Result<Option<Condition>, Error>;

    /// Compares the cluster's records with the backend, and changes neither. Timeout:
    /// [`limit::PROVISION`](crate::limit::PROVISION).
    async fn survey(&self, epoch: u64, cluster: &DesiredCluster) -> Result<Findings, Error>;
}

/// The knowledge of a provisioner that keeps its own records of a cluster.
#[derive(Clone, Debug, Default, Hash)]
pub struct Condition {
    /// Entries for the cluster's health. Each makes it unhealthy, unless its key starts with `warning.`.
    pub findings: BTreeMap<String, String>,
    /// Further entries that can explain why the engine or a node is down, and mean nothing otherwise.
    pub causes: BTreeMap<String, String>,
    /// Changes whenever the nodes may have.
    pub revision: u64,
    /// Whether [`Upkeep::repair`] has work that should not wait.
    pub is_due: bool,
    /// Whether the records may be older than the backend, so that they are no evidence for healing.
    pub is_frozen: bool,
    /// The masters that keep etcd full. They cannot be drained, because a drain needs writes.
    pub etcd_blockers: Vec<String>,
}

impl Condition {
    /// Returns whether all findings are warnings.
    pub fn is_healthy(&self) -> bool {
        self.findings.keys().all(|key| key.starts_with("warning."))
    }
}
