//! Steps that create and revoke a cluster's Keystone trust.
//!
//! The log records which trustees may exist and they are found by name, so any later owner can continue.
//! Secrets are decrypted for one call only.

use drivers_core::{DesiredCluster, Error, Mark, Registry, Trust};
use model::{
    cluster_secrets::{
        ClusterSecrets, Encrypted,
        trust::{PASSWORD, TOKEN, trustee},
    },
    command::DelegatedTrust,
};
use secrets::{DataKey, Keyring, Secret};

use crate::{cluster::job::Job, reconcile::effect::Effect, shared::Shared};

/// Creates a trust for the cluster with the requester's token, or with the one that the provisioner puts in
/// its place. A cluster's first trust is deferred while the provisioner needs none.
pub(super) async fn delegate(
    shared: &Shared,
    job: &Job,
    mark: &Mark,
    desired: &DesiredCluster,
) -> Result<Effect, Error> {
    let missing = || {
        Error::Refused("cannot create a Keystone trust: the requester's token is no longer stored".to_owned())
    };
    let cluster_secrets = job.cluster_secrets.as_ref().ok_or_else(missing)?;
    let keyring = shared.settings.keyring.as_ref();
    let provisioner = shared.registry.provisioner(desired)?;
    let credentials = provisioner.credentials();
    let is_needed = credentials.map_or(Ok(true), |driver| driver.needs_trust(desired, job.to.as_ref()))?;
    let own_token = async |requester: Option<&str>| match credentials {
        Some(credentials) => credentials.trustor(mark, desired, requester).await,
        None => Ok(None),
    };
    let name = trustee(cluster_secrets.cluster, cluster_secrets.next_turn());
    let delegated = match (&job.trustor, &cluster_secrets.deferred_trust) {
        (Some(trustor), _) => {
            let token = decrypt_field(keyring, cluster_secrets, TOKEN, &trustor.token)?;
            let own = own_token(Some(text(&token))).await?;
            let trusts = shared.registry.trusts()?;
            if !is_needed && job.may_defer_trust && cluster_secrets.last_trust().is_none() {
                let optional_roles = trusts.optional_roles(text(&token)).await?;
                DelegatedTrust { is_deferred: true, optional_roles, ..DelegatedTrust::default() }
            } else {
                let password = decrypt_field(keyring, cluster_secrets, PASSWORD, &trustor.password)?;
                trusts.delegate(&name, text(&password), text(&token), own.as_ref()).await?
            }
        }
        (None, Some(_)) if !is_needed => return Ok(Effect::default()),
        (None, Some(deferred)) => {
            let own = own_token(None).await?.ok_or_else(missing)?;
            let password = decrypt_field(keyring, cluster_secrets, PASSWORD, &deferred.password)?;
            let trusts = shared.registry.trusts()?;
            trusts.delegate_deferred(&name, text(&password), &deferred.optional_roles, &own).await?
        }
        (None, None) => return Err(missing()),
    };
    Ok(Effect { delegated: Some(delegated), ..Effect::default() })
}

/// Revokes `all` of the cluster's trusts, or only those no longer in use.
pub(super) async fn revoke(shared: &Shared, job: &Job, all: bool) -> Result<Effect, Error> {
    if let Some(cluster_secrets) = &job.cluster_secrets {
        let trusts = shared.registry.trusts()?;
        let in_use = cluster_secrets.trust.as_ref().map(|trust| trust.turn);
        for turn in 0..cluster_secrets.trustees {
            if !all && Some(turn) == in_use {
                continue;
            }
            trusts.revoke(&trustee(cluster_secrets.cluster, turn)).await?;
        }
    }
    Ok(Effect::default())
}

/// Returns the trust credentials for the cluster's nodes, if it has a trust.
pub(crate) async fn credentials(
    registry: &Registry,
    keyring: Option<&Keyring>,
    cluster_secrets: &ClusterSecrets,
) -> Result<Option<Trust>, Error> {
    let Some(trust) = cluster_secrets.last_trust() else { return Ok(None) };
    let password = decrypt_field(keyring, cluster_secrets, PASSWORD, &trust.password)?;
    Ok(Some(Trust {
        auth_url: registry.trusts()?.public_url().await?,
        trustee_user_id: trust.trustee_user_id.clone(),
        trustee_password: text(&password).to_owned(),
        trust_id: trust.trust_id.clone(),
    }))
}

fn text(secret: &Secret) -> &str {
    secret.text().unwrap_or_default()
}

/// Unwraps the cluster's data key. Errors are transient, because another member may have the encryption key.
pub(crate) fn data_key(
    keyring: Option<&Keyring>,
    cluster_secrets: &ClusterSecrets,
) -> Result<DataKey, Error> {
    let keyring = keyring
        .ok_or_else(|| Error::Broken("this member has no encryption key; set secrets.key_file".to_owned()))?;
    keyring.cluster_key(cluster_secrets.cluster, &cluster_secrets.data_key).map_err(decryption_failed)
}

fn decrypt_field(
    keyring: Option<&Keyring>,
    cluster_secrets: &ClusterSecrets,
    field: &str,
    encrypted: &Encrypted,
) -> Result<Secret, Error> {
    data_key(keyring, cluster_secrets)?.decrypt(field, &encrypted.bytes).map_err(decryption_failed)
}

fn decryption_failed(error: secrets::Error) -> Error {
    Error::Broken(format!("failed to decrypt the cluster's credentials: {error}"))
}
