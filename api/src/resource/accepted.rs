//! The response to an asynchronous request.

use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use crate::rest::reply::Reply;

/// 202 with only the object's id.
pub(crate) type Accepted = Reply<AcceptedResponse, 202>;

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Accepted")]
pub(crate) struct AcceptedResponse {
    pub(super) uuid: Uuid,
}
