//! Gives provisioners access to their clusters' ledgers, and to the secrets that booting nodes need.

use std::{collections::BTreeMap, fmt::Display, sync::Arc, time::Duration};

use drivers_core::{Error, Registry, Trust, ledger::LedgerStore, tunnel::Tunnel};
use model::{
    Command,
    cluster_secrets::{self, ClusterSecrets, Encrypted, PROVISIONER},
    command::{LedgerWrite, ProvisionerSecret, RowChange},
    id::ClusterId,
    ledger::{self, LedgerRow},
    node,
    outcome::Class,
    ownership,
};
use raft::{Consistency, Handle, Write, handle::SharedView};
use secrets::{Keyring, Secret};
use tokio::time::Instant;

use crate::{cluster::trust, tunnels::Tunnels};

/// A restored log starts at the Unix time in microseconds, so it skips more indexes than this.
const RESTORE_GAP: u64 = 1_000_000;

/// The [`LedgerStore`] of a member.
pub(crate) struct RaftLedger {
    pub(crate) handle: Handle,
    pub(crate) registry: Registry,
    pub(crate) keyring: Option<Keyring>,
    pub(crate) tunnels: Arc<Tunnels>,
    /// The time limit of one Raft request.
    pub(crate) timeout: Duration,
}

fn failed(error: impl Display) -> Error {
    Error::Broken(format!("failed to access the cluster's ledger: {error}"))
}

impl RaftLedger {
    /// The local state suffices: an owner has applied its own assignment, and so all that earlier owners
    /// wrote.
    async fn view(&self) -> Result<SharedView, Error> {
        Ok(self.handle.read(Consistency::Stale, Instant::now() + self.timeout).await.map_err(failed)?.view)
    }

    async fn secrets(&self, cluster: ClusterId) -> Result<ClusterSecrets, Error> {
        let missing = || {
            Error::Refused(
                "the cluster has no CA, because it was created by a member without an encryption key"
                    .to_owned(),
            )
        };
        cluster_secrets::query::of(&*self.view().await?, cluster).map_err(failed)?.ok_or_else(missing)
    }

    async fn encrypt(&self, cluster: ClusterId, secret: &Secret) -> Result<ProvisionerSecret, Error> {
        let secrets = self.secrets(cluster).await?;
        let bytes =
            trust::data_key(self.keyring.as_ref(), &secrets)?.encrypt(PROVISIONER, secret).map_err(failed)?;
        Ok(ProvisionerSecret { data_key: secrets.data_key, encrypted: Encrypted { bytes } })
    }
}

#[async_trait::async_trait]
impl LedgerStore for RaftLedger {
    fn now_ms(&self) -> u64 {
        self.handle.now_ms()
    }

    fn wall_ms(&self) -> u64 {
        self.handle.platform().wall.now_ms()
    }

    async fn rows(&self, cluster: ClusterId, prefix: &str) -> Result<Vec<LedgerRow>, Error> {
        ledger::rows(&*self.view().await?, cluster, prefix).map_err(failed)
    }

    async fn row(&self, cluster: ClusterId, name: &str) -> Result<Option<LedgerRow>, Error> {
        ledger::row(&*self.view().await?, cluster, name).map_err(failed)
    }

    async fn is_current(&self, cluster: ClusterId, epoch: u64) -> bool {
        let reading = self.handle.read(Consistency::Linearizable, Instant::now() + self.timeout).await;
        reading.is_ok_and(|reading| {
            matches!(ownership::query::is_current(&*reading.view, cluster, epoch), Ok(true))
        })
    }

    fn may_span_restore(&self, earlier: u64, later: u64) -> bool {
        raft::backup::is_after_restore(later) && later.saturating_sub(earlier) > RESTORE_GAP
    }

    async fn write(
        &self,
        cluster: ClusterId,
        epoch: u64,
        changes: Vec<RowChange>,
        secret: Option<Secret>,
    ) -> Result<u64, Error> {
        let secret = match secret {
            Some(secret) => Some(self.encrypt(cluster, &secret).await?),
            None => None,
        };
        let write = Write::system(Command::LedgerWrite(LedgerWrite { cluster, epoch, changes, secret }));
        let written = self.handle.write(write, Instant::now() + self.timeout).await.map_err(failed)?;
        match written.outcome.into_result() {
            Ok(done) => Ok(done.revision),
            Err(refusal) if matches!(refusal.class(), Class::Stale | Class::Precondition) => {
                Err(failed(refusal.message))
            }
            Err(refusal) => Err(Error::Refused(refusal.message)),
        }
    }

    async fn secret(&self, cluster: ClusterId) -> Result<Secret, Error> {
        let secrets = self.secrets(cluster).await?;
        let encrypted = secrets.provisioner.as_ref().ok_or_else(|| failed("it has no keys"))?;
        trust::data_key(self.keyring.as_ref(), &secrets)?
            .decrypt(PROVISIONER, &encrypted.bytes)
            .map_err(failed)
    }

    async fn tunnel(&self, cluster: ClusterId) -> Result<Option<Tunnel>, Error> {
        let row = ledger::row(&*self.view().await?, cluster, ledger::TUNNEL).map_err(failed)?;
        if row.is_some() {
            return Ok(Some(Tunnel { cluster, dialer: self.tunnels.clone() }));
        }
        let simulated = self.registry.dialer();
        Ok(simulated.map(|dialer| Tunnel { cluster, dialer }))
    }

    async fn trust(&self, cluster: ClusterId) -> Result<Option<Trust>, Error> {
        trust::credentials(&self.registry, self.keyring.as_ref(), &self.secrets(cluster).await?).await
    }

    async fn node_addresses(&self, cluster: ClusterId) -> Result<BTreeMap<String, String>, Error> {
        node::query::addresses(&*self.view().await?, cluster).map_err(failed)
    }

    async fn deferred_trust_url(&self, cluster: ClusterId) -> Result<Option<String>, Error> {
        if self.secrets(cluster).await?.deferred_trust.is_none() {
            return Ok(None);
        }
        self.registry.trusts()?.public_url().await.map(Some)
    }
}
