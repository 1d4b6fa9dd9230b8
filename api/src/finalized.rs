//! Refuses a request that a member of an earlier release could not serve, before any is asked.

use model::{View, outcome::Class};

use crate::error::Error;

/// Fails with 409 below this cluster version.
pub(crate) fn require(view: &(impl View + ?Sized), version: u32) -> Result<(), Error> {
    if model::meta::cluster_version(view)? >= version {
        return Ok(());
    }
    let reason = "this request needs an upgrade that has not been finalized; ask the operator";
    Err(Error::class(Class::Conflict, reason).tagged("upgrade-not-finalized"))
}
