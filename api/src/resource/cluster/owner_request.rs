//! The checks of the requests that a cluster's owner serves without an operation.

use model::{Class, Scope, View, cluster, cluster::Cluster, id::MemberId, ownership};

use super::driver;
use crate::{
    error::Error,
    rest::call::{Call, ident, require_one},
};

/// Checks the caller's rights and the empty body, and returns the projects in which to find the cluster.
pub(super) fn admit<'a>(call: &'a Call<'_>) -> Result<Scope<'a>, Error> {
    call.allow_any("cluster:update")?;
    let scope = call.admin_scope("cluster:update_all_projects")?;
    if !call.body.is_empty() {
        call.fields()?.finish()?;
    }
    Ok(scope)
}

/// Returns the cluster of the path if it is idle. `action` completes "cannot".
pub(super) fn idle_cluster(
    call: &Call<'_>,
    view: &dyn View,
    scope: Scope<'_>,
    action: &str,
) -> Result<Cluster, Error> {
    let name = call.param(0);
    let cluster = require_one(cluster::query::find(view, ident(name), scope)?, "cluster", name)?;
    call.allow_cluster("cluster:update", &cluster)?;
    driver::require_maintenance(call, &cluster.driver, action)?;
    if cluster.operation.is_some() {
        let message = "the cluster has an operation in progress; wait for it, or cancel it";
        return Err(Error::class(Class::Conflict, message).coded("cluster-not-idle"));
    }
    Ok(cluster)
}

pub(crate) fn owner(view: &dyn View, cluster: &Cluster) -> Result<MemberId, Error> {
    let owner = ownership::query::of(view, cluster.id)?.and_then(|row| row.owner());
    owner.ok_or_else(|| Error::busy("the cluster has no owner yet"))
}
