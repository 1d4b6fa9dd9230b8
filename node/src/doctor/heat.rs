//! Checks that the `[drivers.heat]` user may create stacks.

use std::{sync::Arc, time::Duration};

use drivers::heat::Settings;
use http::{Method, StatusCode};
use openstack::{Error, HttpTransport, Interface, Limits, Session, Target, Token};
use serde_json::json;

use super::Finding;

const CHECK: &str = "heat";

/// The request timeout; Heat is often slow.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Opens a session the way the driver does.
///
/// # Errors
/// Fails if the CA certificates cannot be parsed.
pub(super) fn session(settings: &Settings) -> Result<Session, Error> {
    let wire = HttpTransport::new(Limits { whole: TIMEOUT, ..Limits::default() }, settings.authorities.as_deref())?;
    let session = Session::new(&settings.auth_url, settings.credentials.clone(), Arc::new(wire));
    Ok(session.at(Interface::Public, settings.region.clone()))
}

/// Requests a stack without a name. Heat authorizes the request before it rejects the body, so nothing is created.
pub(super) async fn check(session: &Session, token: &Token) -> Vec<Finding> {
    let user = &token.user.name;
    let project = token.project.as_ref().map_or("-", |project| project.name.as_str());
    let first = match session.ask(Target::HEAT, Method::POST, "/stacks", Some(&json!({})), &[]).await {
        // `services` reports missing endpoints and unreachable services.
        Err(_) => return Vec::new(),
        Ok(response) if response.status == StatusCode::BAD_REQUEST => {
            Finding::good(CHECK, format!("{user} may create stacks in the project {project}"))
        }
        Ok(response) if response.status == StatusCode::FORBIDDEN => {
            let cure = format!("openstack role add --user {user} --project {project} member");
            Finding::fail(CHECK, format!("{user} may not create stacks in the project {project}: {}", response.message()), cure)
        }
        Ok(response) => {
            Finding::fail(CHECK, format!("Heat returned {}: {}", response.status.as_u16(), response.message()), "check Heat's log")
        }
    };
    let restricted = token.application_credential.as_ref().is_some_and(|credential| credential.restricted);
    let second = restricted.then(|| {
        let found = "the application credential is restricted and cannot create trusts, which Heat needs by default";
        Finding::note(CHECK, found, "openstack application credential create --unrestricted")
    });
    std::iter::once(first).chain(second).collect()
}
