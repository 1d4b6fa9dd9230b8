//! Prepares a cluster's Keystone trust: encrypts the caller's token, which the cluster's owner uses once to
//! create the trust.
//!
//! A trust delegates the user's roles to the cluster's nodes, so only clusters of drivers that ask for one
//! get one.

use model::{View, cluster::Cluster, cluster_secrets::Secrets, id::ClusterId};

use crate::{encrypt, error::Error, rest::call::Call};

fn delegates(call: &Call<'_>, driver: &str) -> bool {
    call.app.settings.trusts
        && super::driver::capabilities(call, driver).is_some_and(|driver| driver.uses_trust())
}

/// Adds the trustor to a new cluster's secrets, if its driver uses a trust.
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(super) fn first(
    call: &Call<'_>,
    cluster: ClusterId,
    driver: &str,
    secrets: Option<Secrets>,
) -> Result<Option<Secrets>, Error> {
    match secrets {
        Some(secrets) if delegates(call, driver) => {
            let trustor = Some(encrypt::trustor(call, cluster, &secrets.data_key)?);
            Ok(Some(Secrets { trustor, ..secrets }))
        }
        secrets => Ok(secrets),
    }
}

/// Prepares a new trust for an existing cluster. Returns `None` if it uses none, or if the caller is in
/// another project.
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(crate) fn another(call: &Call<'_>, view: &dyn View, cluster: &Cluster) -> Result<Option<Secrets>, Error> {
    if !delegates(call, &cluster.driver) || cluster.project_id != call.caller.project_id {
        return Ok(None);
    }
    let (_, data_key) = encrypt::data_key(call, view, cluster.id)?;
    let trustor = Some(encrypt::trustor(call, cluster.id, &data_key)?);
    Ok(Some(Secrets { data_key, trustor, ..Secrets::default() }))
}

/// Refuses a request that needs a new trust, if Keystone would not create it. Without lookups, or in case of
/// doubt, the request is accepted, and the owner reports Keystone's response.
///
/// # Errors
/// 403 for a caller that may not delegate.
pub(crate) async fn check_caller(call: &Call<'_>, secrets: Option<&Secrets>) -> Result<(), Error> {
    let needs_trust = secrets.is_some_and(|secrets| secrets.trustor.is_some());
    match &call.app.settings.lookups {
        Some(lookups) if needs_trust && lookups.trusts_are_forbidden(call.requester()).await => {
            Err(Error::forbidden(
                "the cluster needs a Keystone trust, which this application credential may not create; \
                 authenticate with a password or single sign-on",
            ))
        }
        _ => Ok(()),
    }
}
