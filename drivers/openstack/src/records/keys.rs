//! The provisioner's secret: the keys and files that a cluster's nodes share, as a JSON object.

use std::collections::BTreeMap;

use certificates::PrivateKey;
use drivers_core::{DesiredCluster, Error};
use model::ledger::digest;
use secrets::Secret;

use super::{key_sets::KeySets, rows};

/// The files of the keys that all masters share. The two CAs are not those whose certificates tenants can
/// request: one of the front proxy's can impersonate every user.
const KEYS: [&str; 3] = [ETCD_KEY, FRONT_PROXY_KEY, ACCOUNTS_KEY];
pub(crate) const ACCOUNTS_KEY: &str = "accounts.key";
pub(crate) const ETCD_KEY: &str = "etcd.key";
pub(crate) const FRONT_PROXY_KEY: &str = "front-proxy.key";
/// The entry with the secret that opens the tunnels of a private cluster.
const TUNNEL_TOKEN: &str = "tunnel.token";

/// The entries of the provisioner's secret with the files of masters and of workers, as
/// `install_inherited_files` reads them.
pub(crate) const MASTER_FILES: &str = "inherited.master";
pub(crate) const WORKER_FILES: &str = "inherited.worker";
/// The entries with the certificates of two CAs. They cannot be derived from their keys, because Magnum has
/// chosen their subjects.
pub(crate) const ETCD_CERTIFICATE: &str = "etcd.crt";
pub(crate) const FRONT_PROXY_CERTIFICATE: &str = "front-proxy.crt";

/// Generates the provisioner's secret: a JSON object with the keys of [`KEYS`]. For a private cluster it also
/// has the secret that opens tunnels, whose digest is returned.
pub(crate) fn generate(is_private: bool) -> Result<(Secret, Option<String>), Error> {
    let mut keys = Vec::new();
    for name in KEYS {
        keys.push((name, new_key()?));
    }
    let mut files = BTreeMap::from_iter(keys.iter().map(|(name, key)| (*name, key.pem())));
    let password = if is_private {
        Some(Secret::password().map_err(|error| Error::Broken(error.to_string()))?)
    } else {
        None
    };
    let tunnel_token = password.as_ref().and_then(Secret::text);
    if let Some(token) = tunnel_token {
        files.insert(TUNNEL_TOKEN, token);
    }
    let secret = Secret::new(rows::encode(&files)?);
    Ok((secret, tunnel_token.map(digest)))
}

pub(super) fn new_key() -> Result<PrivateKey, Error> {
    PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()))
}

/// Returns the files of the provisioner's secret by name.
pub(crate) async fn read(desired: &DesiredCluster) -> Result<BTreeMap<String, String>, Error> {
    let secret = desired.ledger.store()?.secret(desired.id).await?;
    serde_json::from_slice(secret.bytes()).map_err(|_| unreadable())
}

/// A parser's own message may quote a key.
pub(super) fn unreadable() -> Error {
    Error::Refused("the keys of the cluster's masters cannot be read".to_owned())
}

pub(crate) async fn sets(desired: &DesiredCluster) -> Result<KeySets, Error> {
    KeySets::take(&mut read(desired).await?)
}

/// Returns the provisioner's secret after an edit of its sets.
pub(crate) async fn with_sets(
    desired: &DesiredCluster,
    edit: impl FnOnce(&mut KeySets) -> Result<(), Error>,
) -> Result<Secret, Error> {
    let mut entries = read(desired).await?;
    let mut sets = KeySets::take(&mut entries)?;
    edit(&mut sets)?;
    sets.into_secret(entries)
}

/// Returns the provisioner's secret with a new key for the front proxy's CA.
pub(crate) async fn with_new_front_proxy_key(desired: &DesiredCluster) -> Result<Secret, Error> {
    let mut keys = read(desired).await?;
    let key = new_key()?;
    keys.insert(FRONT_PROXY_KEY.to_owned(), key.pem().to_owned());
    keys.remove(FRONT_PROXY_CERTIFICATE);
    Ok(Secret::new(rows::encode(&keys)?))
}
