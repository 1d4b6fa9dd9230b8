//! `POST /v1/clusters/{cluster}/actions/renew-address`: gives a cluster whose API has lost its floating IP a
//! new one. Not part of Magnum's API.

use model::peer::{ObserveClusterRequest, method};
use prost::Message as _;

use super::owner_request;
use crate::{
    error::Error,
    resource::accepted::{Accepted, AcceptedResponse},
    rest::{call::Call, reply::Reply},
};

/// Has the cluster's owner record the request. It starts no operation, and may be repeated.
pub(crate) async fn renew(call: &Call<'_>) -> Result<Accepted, Error> {
    let scope = owner_request::admit(call)?;
    let reading = call.read_newest().await?;
    let cluster = owner_request::idle_cluster(call, &*reading.view, scope, "renew a cluster's address")?;
    call.check_revision(cluster.revision)?;
    let owner = owner_request::owner(&*reading.view, &cluster)?;
    drop(reading);
    let request = ObserveClusterRequest { cluster: cluster.id }.encode_to_vec();
    call.app.handle.call(owner, method::RENEW_ADDRESS, request.into(), call.deadline).await?;
    Reply::json(&AcceptedResponse { uuid: cluster.id.uuid() })
}
