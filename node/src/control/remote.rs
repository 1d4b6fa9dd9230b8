//! Sends control requests over the REST API, with a token and an endpoint from Keystone.

use http::Method;
use openstack::{Limits, Profile, Target};
use serde::de::DeserializeOwned;

use super::{
    Request,
    client::{TIMEOUT, decode_reply},
};
use crate::Error;

/// The service, under all the types that catalogs have used for Magnum.
pub(crate) const MEMBERS: Target =
    Target { name: "Jeroboam", kinds: &["container-infra", "container-infrastructure-management", "container"], version: "/v1" };

/// The service types under which `clouds.yaml` has options for Magnum. `container` is left out: there it means Zun.
pub(crate) const OPTION_TYPES: [&str; 3] = ["container-infrastructure-management", "container-infrastructure", "container-infra"];

/// Sends a request to the endpoint in the cloud's catalog, which may be any member.
///
/// # Errors
/// Fails if the profile is incomplete, or Keystone or the member is unreachable or rejects the request.
pub fn call_cloud<A: DeserializeOwned>(profile: &Profile, request: &Request) -> Result<A, Error> {
    let session = profile.service_session(Limits { whole: TIMEOUT, ..Limits::default() }, &OPTION_TYPES)?;
    let body = serde_json::json!({ "command": request });
    let response = cloud_runtime(profile)?.block_on(session.call(MEMBERS, Method::POST, "/jeroboam/control", Some(&body)))?;
    decode_reply(&response.body)
}

/// Starts a runtime for calls to the cloud, and warns if they will not verify certificates.
pub(crate) fn cloud_runtime(profile: &Profile) -> Result<tokio::runtime::Runtime, Error> {
    if profile.is_insecure() {
        eprintln!("jeroboam: warning: server certificates are not verified, because the cloud's settings turn that off");
    }
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::system("failed to start the async runtime"))
}
