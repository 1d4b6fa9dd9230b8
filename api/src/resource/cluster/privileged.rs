//! Restricts clusters whose nodes are privileged containers on a member's host.
//!
//! Such nodes run the template's image with all capabilities, so the user of the cluster is root on that
//! host. Behind Keystone only administrators may create one, unless the operator allows it for tenants.
//!
//! Only a create and its retry start a new image: these drivers reject upgrades and additional node groups,
//! and a template that is in use cannot change its image.

use super::driver::capabilities;
use crate::{auth::Identity, error::Error, rest::call::Call};

/// Whether the caller may use this driver only for clusters without privileged nodes.
pub(super) fn restricted(call: &Call<'_>, driver: &str) -> bool {
    let privileged = capabilities(call, driver)
        .is_some_and(|driver| driver.coes().iter().any(|coe| driver.has_privileged_nodes(coe)));
    privileged
        && matches!(call.app.identity, Identity::Keystone(_))
        && !call.admin
        && !call.app.settings.tenant_machines
}

/// # Errors
/// 403 if a cluster of this driver and COE has privileged nodes and the caller may not create one.
pub(crate) fn allow(call: &Call<'_>, driver: &str, coe: &str) -> Result<(), Error> {
    if !restricted(call, driver)
        || !capabilities(call, driver).is_some_and(|driver| driver.has_privileged_nodes(coe))
    {
        return Ok(());
    }
    Err(Error::forbidden(format!(
        "the driver {driver} runs the nodes of a {coe} cluster as privileged containers on a member's host; \
         only administrators may create such a cluster, unless the operator sets \
         drivers.docker.tenant_machines = true"
    )))
}
