//! The keys of a cluster's authorities on their way to Barbican, where that is the store, and out of it.
//!
//! They come sealed with the request, so accepting one needs no Barbican and a refused one leaves nothing there. In the step that brings them the owner
//! deposits each, and one entry puts references in their place. Who dies in between leaves secrets to which nothing refers; the next owner deposits anew.
//!
//! Nothing is removed but with the cluster, and then by name. So no late entry, and no backup that is restored, refers to a key that is gone.

use drivers::{Error, KeyStore};
use model::{Command, id::ClusterId, operation::Left, safe::Purpose};
use secrets::Secret;

use crate::{cluster::decide::target, reseal::Opened, shared::Shared};

/// Leaves no key of an authority in the state; whether there was none, and nobody was asked.
pub(super) async fn bring(shared: &Shared, cluster: ClusterId) -> Result<bool, Error> {
    let (Some(store), Some(keeper)) = (&shared.settings.key_store, &shared.settings.keeper) else { return Ok(true) };
    let opened = Opened::of(&*shared.view().await.map_err(unmoved)?, keeper, cluster).map_err(unmoved)?;
    let Some(mut opened) = opened.filter(|opened| opened.secrets.iter().any(is_key)) else { return Ok(true) };
    for secret in &mut opened.secrets {
        if is_key(secret) {
            let reference = store.deposit(&target(cluster), secret.1.text().unwrap_or_default()).await;
            secret.1 = reference.map_err(|error| Error::of_cloud("the key of an authority could not be stored", &error))?.into();
        }
    }
    let written = shared.write(Command::SecretsReseal(opened.seal(keeper).map_err(unmoved)?)).await;
    written.map_err(unmoved)?.map(|_| false).map_err(|refusal| unmoved(refusal.message))
}

/// Removes what is kept for a cluster, as much as one list shows; whether there was nothing.
pub(super) async fn clear(shared: &Shared, cluster: ClusterId) -> Result<bool, Error> {
    let Some(store) = &shared.settings.key_store else { return Ok(true) };
    let left = |error| Error::of_cloud("the keys of the authorities could not be removed", &error);
    let references = store.references(&target(cluster)).await.map_err(left)?;
    for reference in &references {
        store.remove(reference).await.map_err(left)?;
    }
    Ok(references.is_empty())
}

/// What a deletion that gives up leaves in the store. By name only: Barbican may be why it gives up.
pub(crate) fn left(shared: &Shared, cluster: ClusterId) -> Option<Left> {
    shared.settings.key_store.as_ref().map(|_| Left { what: "secrets".to_owned(), name: target(cluster), id: String::new() })
}

fn is_key((field, secret): &(String, Secret)) -> bool {
    Purpose::ALL.iter().any(|purpose| purpose.field() == *field) && !secret.text().is_some_and(KeyStore::is_reference)
}

fn unmoved(why: impl std::fmt::Display) -> Error {
    Error::Broken(format!("the keys of the authorities are not in Barbican yet: {why}"))
}
