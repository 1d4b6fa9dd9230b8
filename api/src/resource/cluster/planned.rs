//! The response to a [dry run](crate::rest::dry_run) on one cluster.

use schemars::JsonSchema;
use serde::Serialize;

use crate::{
    error::Error,
    resource::{
        cluster::plan::{PlanResponse, Preview},
        operation::{current as operation, current::OperationResponse, times::Moment},
    },
    rest::{call::Call, dry_run, reply::Reply},
};

#[derive(Serialize, JsonSchema)]
pub(crate) struct Planned<'a> {
    dry_run: bool,
    /// The cluster that would result, in the format of this API.
    // Untyped, because released documents declare it so and the two APIs show different fields.
    cluster: serde_json::Value,
    /// The operation that would start; null if the request only updates the record.
    operation: Option<OperationResponse<'a>>,
    /// Null unless an operation would start at once, and the driver can predict it.
    plan: Option<PlanResponse>,
}

/// Builds the response to a dry run on one cluster.
pub(crate) async fn answer(
    call: &Call<'_>,
    cluster: impl Serialize,
    preview: &Preview,
) -> Result<Reply<Planned<'static>>, Error> {
    let cluster = serde_json::to_value(cluster).map_err(Error::internal)?;
    let plan = preview.plan(call).await?;
    let reading = call.app.handle.read(raft::Consistency::Stale, call.deadline).await?;
    let now = Moment::now(&call.app.handle);
    let operation = match &preview.operation {
        Some(planned) => Some(operation::to_response(&*reading.view, planned, now)?),
        None => None,
    };
    dry_run::reply(&Planned { dry_run: true, cluster, operation, plan })
}
