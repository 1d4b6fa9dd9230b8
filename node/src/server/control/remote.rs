//! Sends control requests over the REST API, with a token and an endpoint from Keystone.

use http::Method;
use jeroboam_client::api::{MEMBERS, OPTION_TYPES, cloud_runtime};
use openstack_client::{Limits, Profile};
use serde::de::DeserializeOwned;

use super::{
    Request,
    client::{TIMEOUT, decode_reply},
};
use crate::Error;

/// Sends a request to the endpoint in the cloud's catalog, which may be any member.
///
/// # Errors
/// Fails if the profile is incomplete, or Keystone or the member is unreachable or rejects the request.
pub fn call_cloud<A: DeserializeOwned>(profile: &Profile, request: &Request) -> Result<A, Error> {
    let session = profile.service_session(Limits { whole: TIMEOUT, ..Limits::default() }, &OPTION_TYPES)?;
    let body = serde_json::json!({ "command": request });
    let response = cloud_runtime(profile)?.block_on(session.call(
        MEMBERS,
        Method::POST,
        "/jeroboam/control",
        Some(&body),
    ))?;
    decode_reply(&response.body)
}
