//! The access of a provisioner to its cluster's [ledger](model::ledger), which the conductor provides.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use model::{command::RowChange, id::ClusterId, ledger::LedgerRow};
use secrets::Secret;

use crate::{error::Error, trust::Trust, tunnel::Tunnel};

/// Reads and writes the replicated state.
#[async_trait]
pub trait LedgerStore: Send + Sync {
    /// Returns the log time in milliseconds. It never goes back, and is the same for every owner.
    fn now_ms(&self) -> u64;

    /// Returns the Unix time in milliseconds.
    fn wall_ms(&self) -> u64;

    /// Returns the rows whose names start with `prefix`. They include the writes of all earlier owners.
    async fn rows(&self, cluster: ClusterId, prefix: &str) -> Result<Vec<LedgerRow>, Error>;

    /// Returns one row.
    async fn row(&self, cluster: ClusterId, name: &str) -> Result<Option<LedgerRow>, Error> {
        Ok(self.rows(cluster, name).await?.into_iter().find(|row| row.name == name))
    }

    /// Returns whether `epoch` is known to be that of the cluster's owner.
    async fn is_current(&self, cluster: ClusterId, epoch: u64) -> bool;

    /// Returns whether the members may have been restored from a backup between two epochs.
    fn may_span_restore(&self, _earlier: u64, _later: u64) -> bool {
        false
    }

    /// Changes rows and, if given, replaces the provisioner's secret. Returns the rows' new revision. After
    /// an error, the changes may have been made or not.
    async fn write(
        &self,
        cluster: ClusterId,
        epoch: u64,
        changes: Vec<RowChange>,
        secret: Option<Secret>,
    ) -> Result<u64, Error>;

    /// Decrypts the provisioner's secret.
    async fn secret(&self, cluster: ClusterId) -> Result<Secret, Error>;

    /// Decrypts the cluster's newest trust, if it has one.
    async fn trust(&self, cluster: ClusterId) -> Result<Option<Trust>, Error>;

    /// Returns Keystone's URL as nodes reach it, if the cluster's trust is deferred.
    async fn deferred_trust_url(&self, _cluster: ClusterId) -> Result<Option<String>, Error> {
        Ok(None)
    }

    /// Returns the recorded addresses of the cluster's nodes by name.
    async fn node_addresses(&self, _cluster: ClusterId) -> Result<BTreeMap<String, String>, Error> {
        Ok(BTreeMap::new())
    }

    /// Returns the way to the cluster's API, if its ledger has the row [`model::ledger::TUNNEL`].
    async fn tunnel(&self, _cluster: ClusterId) -> Result<Option<Tunnel>, Error> {
        Ok(None)
    }
}

/// A [`LedgerStore`], or none. It is no part of a cluster's state, so all handles are equal.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("LedgerHandle(..)")]
pub struct LedgerHandle(Option<Arc<dyn LedgerStore>>);

impl LedgerHandle {
    /// Wraps a store.
    pub fn new(store: Arc<dyn LedgerStore>) -> Self {
        Self(Some(store))
    }

    /// Returns the store.
    pub fn store(&self) -> Result<&dyn LedgerStore, Error> {
        self.0.as_deref().ok_or_else(|| {
            Error::Refused("the cluster has no ledger, because its template disables TLS".to_owned())
        })
    }
}

impl PartialEq for LedgerHandle {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
