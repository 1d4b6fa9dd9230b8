//! The identity behind a token. Only a member knows that of a static one.

use schemars::JsonSchema;
use serde::Serialize;

use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Caller")]
pub(crate) struct CallerResponse<'a> {
    user_id: &'a str,
    /// Null if the token has another scope.
    project_id: Option<&'a str>,
}

/// `GET /v1/caller`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<CallerResponse<'static>>, Error> {
    let project_id = Some(call.caller.project_id.as_str()).filter(|id| !id.is_empty());
    Reply::json(&CallerResponse { user_id: &call.caller.user_id, project_id })
}
