//! `POST /v1/clusters/{cluster}/actions/renew-address`: gives a cluster whose API has lost its floating IP a
//! new one. Not part of Magnum's API.

use model::{
    Class, cluster, ownership,
    peer::{ObserveClusterRequest, method},
};
use prost::Message as _;

use super::driver;
use crate::{
    error::Error,
    resource::accepted::{Accepted, AcceptedResponse},
    rest::{
        call::{Call, ident, require_one},
        reply::Reply,
    },
};

/// Has the cluster's owner record the request. It starts no operation, and may be repeated.
pub(crate) async fn renew(call: &Call<'_>) -> Result<Accepted, Error> {
    call.allow_any("cluster:update")?;
    let scope = call.admin_scope("cluster:update_all_projects")?;
    if !call.body.is_empty() {
        call.fields()?.finish()?;
    }
    let reading = call.read_newest().await?;
    let name = call.param(0);
    let cluster = require_one(cluster::query::find(&*reading.view, ident(name), scope)?, "cluster", name)?;
    call.allow_cluster("cluster:update", &cluster)?;
    call.check_revision(cluster.revision)?;
    driver::require_maintenance(call, &cluster.driver, "renew a cluster's address")?;
    if cluster.operation.is_some() {
        let message = "the cluster has an operation in progress; wait for it, or cancel it";
        return Err(Error::class(Class::Conflict, message).coded("cluster-not-idle"));
    }
    let owner = ownership::query::of(&*reading.view, cluster.id)?.and_then(|row| row.owner());
    let owner = owner.ok_or_else(|| Error::busy("the cluster has no owner yet"))?;
    drop(reading);
    let request = ObserveClusterRequest { cluster: cluster.id }.encode_to_vec();
    call.app.handle.call(owner, method::RENEW_ADDRESS, request.into(), call.deadline).await?;
    Reply::json(&AcceptedResponse { uuid: cluster.id.uuid() })
}
