//! Whether a cluster is lent a trust, and with what: the token of who asks, sealed, which its owner uses once.
//!
//! A trust delegates the user's roles to the cluster's nodes, so only clusters of drivers that ask for one get one.

use model::{View, cluster::Cluster, id::ClusterId, safe::Secrets};

use crate::{call::Call, error::Error, seal};

fn lends(call: &Call<'_>, driver: &str) -> bool {
    call.app.settings.trusts && super::driver::capabilities(call, driver).is_some_and(|driver| driver.uses_trust())
}

/// The first secrets of a cluster, and with what it is lent a trust.
///
/// # Errors
/// 503 if this member cannot seal.
pub(super) fn first(call: &Call<'_>, (cluster, driver): (ClusterId, &str), secrets: Option<Secrets>) -> Result<Option<Secrets>, Error> {
    match secrets {
        Some(secrets) if lends(call, driver) => {
            let lender = Some(seal::lender(call, cluster, &secrets.data_key)?);
            Ok(Some(Secrets { lender, ..secrets }))
        }
        secrets => Ok(secrets),
    }
}

/// With what a cluster that is there is lent another trust; nothing where it is lent none. Somebody of another project has nothing to lend it.
///
/// # Errors
/// 503 if this member cannot seal.
pub(crate) fn another(call: &Call<'_>, view: &dyn View, cluster: &Cluster) -> Result<Option<Secrets>, Error> {
    if !lends(call, &cluster.driver) || cluster.project_id != call.caller.project_id {
        return Ok(None);
    }
    let (_, data_key) = seal::data_key(call, view, cluster.id)?;
    let lender = Some(seal::lender(call, cluster.id, &data_key)?);
    Ok(Some(Secrets { data_key, lender, ..Secrets::default() }))
}
