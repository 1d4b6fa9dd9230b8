//! Moves a cluster's CA keys to Barbican, if that is the key store, and deletes them there.
//!
//! The keys arrive encrypted with the request, so accepting it does not need Barbican and rejecting it leaves
//! nothing there. The owner stores each key, then one log entry replaces the keys with references. A crash in
//! between leaves unreferenced secrets; the next owner stores the keys again.
//!
//! Secrets are deleted only with the cluster, by name, so neither a late entry nor a restored backup can
//! refer to a deleted key.

use drivers_core::{Error, KeyStore};
use model::{Command, cluster_secrets::Purpose, id::ClusterId, operation::Leftover};

use crate::{
    cluster::decide::target,
    reencrypt::{DecryptedSecrets, NamedSecret},
    shared::Shared,
};

/// Moves all CA keys from the state to Barbican. Returns true if there were none, so that no call was made.
pub(super) async fn store_keys(shared: &Shared, cluster: ClusterId) -> Result<bool, Error> {
    let Some(store) = &shared.settings.key_store else { return Ok(true) };
    let Some(keyring) = &shared.settings.keyring else { return Ok(true) };
    let decrypted = DecryptedSecrets::of(&*shared.view().await.map_err(move_failed)?, keyring, cluster)
        .map_err(move_failed)?;
    let Some(mut decrypted) = decrypted.filter(|decrypted| decrypted.secrets.iter().any(is_key)) else {
        return Ok(true);
    };
    for secret in decrypted.secrets.iter_mut().filter(|secret| is_key(secret)) {
        let key = secret.value.text().unwrap_or_default();
        let reference = store
            .deposit(&target(cluster), key)
            .await
            .map_err(|error| Error::from_openstack("failed to store a CA key in Barbican", &error))?;
        secret.value = reference.into();
    }
    let reseal = decrypted.encrypt(keyring).map_err(move_failed)?;
    let outcome = shared.write(Command::SecretsReseal(reseal)).await.map_err(move_failed)?;
    outcome.map_err(|refusal| move_failed(refusal.message))?;
    Ok(false)
}

/// Deletes one page of the cluster's secrets from Barbican. Returns true if there were none.
pub(super) async fn delete_keys(shared: &Shared, cluster: ClusterId) -> Result<bool, Error> {
    let Some(store) = &shared.settings.key_store else { return Ok(true) };
    let failed =
        |error| Error::from_openstack("failed to delete the cluster's CA keys from Barbican", &error);
    let references = store.references(&target(cluster)).await.map_err(failed)?;
    for reference in &references {
        store.remove(reference).await.map_err(failed)?;
    }
    Ok(references.is_empty())
}

/// Returns the secrets that a forced deletion leaves behind. By name only, since Barbican may be the cause of
/// the failure.
pub(crate) fn leftover(shared: &Shared, cluster: ClusterId) -> Option<Leftover> {
    shared.settings.key_store.as_ref().map(|_| Leftover {
        what: "secrets".to_owned(),
        name: target(cluster),
        id: String::new(),
    })
}

fn is_key(secret: &NamedSecret) -> bool {
    Purpose::ALL.iter().any(|purpose| purpose.field() == secret.field)
        && !secret.value.text().is_some_and(KeyStore::is_reference)
}

fn move_failed(why: impl std::fmt::Display) -> Error {
    Error::Broken(format!("failed to move the cluster's CA keys to Barbican: {why}"))
}
