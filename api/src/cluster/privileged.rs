//! Restricts clusters whose nodes are privileged containers on a member's host.
//!
//! The driver `local` runs the nodes of every COE except `swarm` from the template's image, with all capabilities, so the user of such a
//! cluster is root on that host. Behind Keystone only administrators may create one, unless the operator allows it for tenants.
//!
//! Only a create and its retry start a new image: `driver` rejects upgrades and additional node groups for these clusters, and a template
//! that is in use cannot change its image.

use crate::{auth::Identity, call::Call, error::Error};

/// Whether the caller may use this driver only for clusters without privileged nodes.
pub(super) fn restricted(call: &Call<'_>, driver: &str) -> bool {
    driver == "local" && matches!(call.app.identity, Identity::Keystone(_)) && !call.admin && !call.app.settings.tenant_machines
}

/// # Errors
/// 403 if a cluster of this driver and COE has privileged nodes and the caller may not create one.
pub(crate) fn allow(call: &Call<'_>, driver: &str, coe: &str) -> Result<(), Error> {
    if coe == "swarm" || !restricted(call, driver) {
        return Ok(());
    }
    Err(Error::forbidden(format!(
        "the driver local runs the nodes of a {coe} cluster as privileged containers on a member's host; only administrators may create \
         such a cluster, unless the operator sets drivers.docker.tenant_machines = true"
    )))
}
