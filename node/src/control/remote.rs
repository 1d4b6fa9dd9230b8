//! The command's end where it is typed on another machine: Keystone gives a token and says where the members are.

use http::Method;
use openstack::{Limits, Profile, Target};
use serde::de::DeserializeOwned;

use super::{
    Request,
    ask::{PATIENCE, understood},
};
use crate::Error;

/// The members, under all types that catalogs have known Magnum by.
const MEMBERS: Target =
    Target { name: "Jeroboam", kinds: &["container-infra", "container-infrastructure-management", "container"], version: "/v1" };

/// The service types under which `clouds.yaml` has options for Magnum. `container` is left out: there it means Zun.
const OPTION_TYPES: [&str; 3] = ["container-infrastructure-management", "container-infrastructure", "container-infra"];

/// Asks whichever member the catalog of this cloud leads to.
///
/// # Errors
/// If the profile is incomplete, Keystone or the members cannot be reached, or one of them says no.
pub fn ask_cloud<A: DeserializeOwned>(profile: &Profile, request: &Request) -> Result<A, Error> {
    let session = profile.service_session(Limits { whole: PATIENCE, ..Limits::default() }, &OPTION_TYPES)?;
    if profile.is_insecure() {
        eprintln!("jeroboam: warning: server certificates are not verified, because the cloud's settings turn that off");
    }
    let body = serde_json::json!({ "command": request });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::system("threads"))?;
    let answer = runtime.block_on(session.call(MEMBERS, Method::POST, "/jeroboam/control", Some(&body)))?;
    understood(&answer.body)
}
