//! The provisioner's secret: the keys and files that a cluster's nodes share, as a JSON object.

use std::collections::BTreeMap;

use certificates::PrivateKey;
use drivers_core::{DesiredCluster, Error};
use model::ledger::digest;
use secrets::Secret;

use super::rows;
/// The files of the keys that all masters share. The two CAs are not those whose certificates tenants can
/// request: one of the front proxy's can impersonate every user.
const KEYS: [&str; 3] = [ETCD_KEY, FRONT_PROXY_KEY, ACCOUNTS_KEY];
pub(crate) const ACCOUNTS_KEY: &str = "accounts.key";
pub(crate) const ETCD_KEY: &str = "etcd.key";
pub(crate) const FRONT_PROXY_KEY: &str = "front-proxy.key";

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
    let keys = KEYS
        .iter()
        .map(|name| Ok((*name, PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()))?)));
    let keys: Vec<_> = keys.collect::<Result<_, Error>>()?;
    let tunnel =
        is_private.then(Secret::password).transpose().map_err(|error| Error::Broken(error.to_string()))?;
    let tunnel = tunnel.as_ref().and_then(Secret::text);
    let files = keys
        .iter()
        .map(|(name, key)| (*name, key.pem()))
        .chain(tunnel.map(|secret| ("tunnel.token", secret)));
    Ok((Secret::new(rows::encode(&BTreeMap::from_iter(files))?), tunnel.map(digest)))
}

/// Returns the files of the provisioner's secret by name.
pub(crate) async fn read(desired: &DesiredCluster) -> Result<BTreeMap<String, String>, Error> {
    serde_json::from_slice(desired.ledger.store()?.secret(desired.id).await?.bytes())
        .map_err(|_| Error::Refused("the keys of the cluster's masters cannot be read".to_owned()))
}

/// Returns the provisioner's secret with a new key for the front proxy's CA.
pub(crate) async fn with_new_front_proxy_key(desired: &DesiredCluster) -> Result<Secret, Error> {
    let mut keys = read(desired).await?;
    let key = PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()))?;
    keys.insert(FRONT_PROXY_KEY.to_owned(), key.pem().to_owned());
    keys.remove(FRONT_PROXY_CERTIFICATE);
    Ok(Secret::new(rows::encode(&keys)?))
}
