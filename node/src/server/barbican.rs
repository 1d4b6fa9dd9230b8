//! Master keys stored in Barbican, so that they are on no member's disk.
//!
//! Barbican secrets are immutable, so each stored key is another secret with the name in `secrets.barbican`,
//! and the newest comes first. A member fetches them with its `[keystone]` credentials and does not start
//! without them. Once running, it keeps its keys through a Barbican outage and loads new ones as they appear.

use std::{sync::Arc, time::Duration};

use openstack_client::{KeyStore, Session, barbican};
use raft::Handle;
use secrets::{Keyring, Secret};
use tokio::time::{Instant, sleep};

use crate::{
    Error,
    base::{
        config::{self, Config},
        last_error::LastError,
    },
    server::{encryption, identity},
};

/// A starting member retries an unavailable cloud for this long.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The delay between those retries.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Returns the store for cluster CA keys, if it is Barbican.
///
/// # Errors
/// Fails if the cloud's CA certificates cannot be parsed.
pub(crate) fn key_store(config: &Config) -> Result<Option<Arc<KeyStore>>, Error> {
    if !config.secrets.certificates_in_barbican {
        return Ok(None);
    }
    let Some(keystone) = &config.keystone else { return Ok(None) };
    Ok(Some(Arc::new(KeyStore::new(identity::session(keystone)?))))
}

/// The Barbican secrets that hold the master keys.
#[derive(Debug)]
pub(crate) struct BarbicanKeys {
    session: Session,
    name: String,
}

/// A failure to fetch or store keys, with its remedy.
#[derive(Debug, thiserror::Error)]
#[error("{problem}; {fix}")]
pub(crate) struct KeyError {
    /// The problem.
    pub(crate) problem: String,
    /// The suggested fix.
    pub(crate) fix: &'static str,
    /// Whether a retry may succeed.
    transient: bool,
}

impl KeyError {
    const fn permanent(problem: String, fix: &'static str) -> Self {
        Self { problem, fix, transient: false }
    }
}

impl From<openstack_client::Error> for KeyError {
    fn from(error: openstack_client::Error) -> Self {
        let fix = match &error {
            openstack_client::Error::Credentials(_) | openstack_client::Error::Rejected(_) => {
                "correct the user, its password and its project (or the application credential) in [keystone]"
            }
            openstack_client::Error::NoEndpoint { .. } => {
                "add Barbican to the catalog (openstack endpoint create), or correct keystone.region_name or \
                 keystone.interface"
            }
            openstack_client::Error::Refused { status: 403, .. } => {
                "give the [keystone] user the member role in its project (or creator, under Barbican's \
                 legacy policy)"
            }
            openstack_client::Error::Refused { status: 406, .. } => {
                "the stored secret is not text: delete it, and upload the key file with `jeroboam secrets \
                 store FILE`"
            }
            _ => "check that Keystone and Barbican are up and reachable from this host",
        };
        // Retrying a wrong password would lock the account.
        let is_refused =
            matches!(error, openstack_client::Error::Credentials(_) | openstack_client::Error::Rejected(_));
        let transient = error.is_transient() && !is_refused;
        Self { problem: error.to_string(), fix, transient }
    }
}

impl BarbicanKeys {
    /// Returns `None` unless `secrets.barbican` is set.
    ///
    /// # Errors
    /// Fails if the cloud's CA certificates cannot be parsed.
    pub(crate) fn from_config(config: &Config) -> Result<Option<Self>, Error> {
        let Some(name) = &config.secrets.barbican else { return Ok(None) };
        let Some(keystone) = &config.keystone else { return Ok(None) };
        Ok(Some(Self { session: identity::session(keystone)?, name: name.clone() }))
    }

    /// Fetches the keys at startup, retrying transient failures for a limited time.
    ///
    /// # Errors
    /// Fails on a permanent error, or when that time is over.
    pub(crate) async fn fetch_with_retry(&self) -> Result<Keyring, Error> {
        let until = Instant::now() + STARTUP_TIMEOUT;
        loop {
            match self.keys().await {
                Ok(keyring) => {
                    tracing::info!(keys = keyring.names().join(" "), "loaded the master keys");
                    return Ok(keyring);
                }
                Err(error) if !error.transient => {
                    return Err(config::Error(format!("secrets.barbican: {error}")).into());
                }
                Err(error) if Instant::now() >= until => {
                    return Err(Error::Keys(format!("secrets.barbican: {error}")));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to fetch the master keys from Barbican; retrying")
                }
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Fetches the current keys.
    ///
    /// # Errors
    /// Fails if there are none, a secret is not a key, or the request fails.
    pub(crate) async fn keys(&self) -> Result<Keyring, KeyError> {
        let ids = self.ids().await?;
        self.read(&ids).await
    }

    /// Stores the keys in `text` ahead of the existing ones, and returns them. Idempotent.
    ///
    /// # Errors
    /// Fails if `text` is not a list of keys, or a request fails.
    pub(crate) async fn store(&self, text: &Secret) -> Result<Keyring, KeyError> {
        let text = text.text().unwrap_or_default().trim();
        let keyring = Keyring::read(text)
            .map_err(|error| KeyError::permanent(error.to_string(), "nothing was stored"))?;
        let ids = self.ids().await?;
        let existing = self.text(&ids).await?;
        if !existing.text().unwrap_or_default().contains(text) {
            barbican::store(
                &self.session,
                &self.name,
                barbican::Kind::Opaque,
                &openstack_client::Secret::new(text),
            )
            .await?;
        }
        Ok(keyring)
    }

    async fn ids(&self) -> Result<Vec<String>, KeyError> {
        Ok(barbican::named(&self.session, &self.name).await?)
    }

    async fn read(&self, ids: &[String]) -> Result<Keyring, KeyError> {
        let text = self.text(ids).await?;
        if text.bytes().is_empty() {
            let problem = format!("the [keystone] user sees no secret called {} in Barbican", self.name);
            return Err(KeyError::permanent(
                problem,
                "`jeroboam secrets store` creates one, or uploads the keys of a file",
            ));
        }
        Keyring::read(text.text().unwrap_or_default()).map_err(|error| {
            let problem = format!("in the secrets called {} in Barbican: {error}", self.name);
            KeyError::permanent(problem, "delete the secret that is not a key")
        })
    }

    /// Concatenates the payloads of these secrets, skipping any that has just been deleted.
    async fn text(&self, ids: &[String]) -> Result<Secret, KeyError> {
        let mut payloads = Vec::new();
        for id in ids {
            payloads.extend(barbican::payload(&self.session, id).await?);
        }
        let texts: Vec<&str> = payloads.iter().map(openstack_client::Secret::expose).collect();
        Ok(Secret::from(texts.join("\n")))
    }
}

/// Polls Barbican for changed master keys.
#[derive(Debug)]
pub(crate) struct KeyPoller {
    store: BarbicanKeys,
    keyring: Keyring,
    interval: Duration,
}

impl KeyPoller {
    /// Creates a poller that updates `keyring`, and thereby all its clones.
    pub(crate) const fn new(store: BarbicanKeys, keyring: Keyring, interval: Duration) -> Self {
        Self { store, keyring, interval }
    }

    /// Polls forever. Cancel safe.
    pub(crate) async fn run(self, handle: Handle, last_error: LastError) {
        let mut seen = Vec::new();
        let mut healthy = true;
        loop {
            let result = self.poll(&mut seen, &handle).await;
            // Log once per outage.
            if healthy && let Err(error) = &result {
                tracing::warn!(%error, "failed to poll Barbican for master keys; keeping the current keys");
            }
            healthy = result.is_ok();
            last_error.set(result.err().map(|error| error.problem));
            sleep(self.interval).await;
        }
    }

    /// Reloads the keys if the secrets' IDs differ from `seen`.
    async fn poll(&self, seen: &mut Vec<String>, handle: &Handle) -> Result<(), KeyError> {
        let ids = self.store.ids().await?;
        if ids == *seen {
            return Ok(());
        }
        let new = self.store.read(&ids).await?;
        if new.names() != self.keyring.names() {
            let usable = encryption::require_active_key(&new, handle).await;
            usable.map_err(|error| {
                KeyError::permanent(error.to_string(), "upload it with `jeroboam secrets store FILE`")
            })?;
            self.keyring.replace(&new);
            tracing::info!(keys = new.names().join(" "), "reloaded the master keys from Barbican");
        }
        *seen = ids;
        Ok(())
    }
}
