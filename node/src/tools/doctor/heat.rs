//! Checks that the `[drivers.heat]` user may create stacks, and that they can boot.

use std::{sync::Arc, time::Duration};

use drivers_heat::Settings;
use http::{Method, StatusCode};
use openstack_client::{Error, HttpTransport, Limits, Session, Target, Token, trust};
use serde::Deserialize;
use serde_json::json;

use super::Finding;

const CHECK: &str = "heat";

/// The default of Heat's `max_stacks_per_tenant`.
const DEFAULT_MAX_STACKS: u64 = 512;

/// The request timeout; Heat is often slow.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Opens a session the way the driver does.
///
/// # Errors
/// Fails if the CA certificates cannot be parsed.
pub(super) fn session(settings: &Settings) -> Result<Session, Error> {
    let wire =
        HttpTransport::new(Limits { whole: TIMEOUT, ..Limits::default() }, settings.authorities.as_deref())?;
    let session = Session::new(&settings.auth_url, settings.credentials.clone(), Arc::new(wire));
    Ok(session.at(settings.interface, settings.region.clone()))
}

/// Requests a stack without a name. Heat authorizes the request before it rejects the body, so nothing is
/// created.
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
            Finding::fail(
                CHECK,
                format!("{user} may not create stacks in the project {project}: {}", response.message()),
                cure,
            )
        }
        Ok(response) => Finding::fail(
            CHECK,
            format!("Heat returned {}: {}", response.status.as_u16(), response.message()),
            "check Heat's log",
        ),
    };
    std::iter::once(first).chain(application_credential(session, token).await).collect()
}

/// Heat creates a trust for each stack, with the token of the request.
async fn application_credential(session: &Session, token: &Token) -> Option<Finding> {
    let credential = token.application_credential.as_ref()?;
    let cure =
        "set drivers.heat.user, password_file and project instead of drivers.heat.application_credential";
    Some(if credential.restricted || trust::may_list(session).await == Ok(false) {
        Finding::fail(
            CHECK,
            "Keystone forbids trusts to this application credential, and Heat creates one for each stack",
            cure,
        )
    } else {
        let found = "the driver uses an application credential; once Keystone has the fix for \
                     CVE-2026-43000, Heat cannot create the trust that each stack needs";
        Finding::note(CHECK, found, cure)
    })
}

/// Compares the number of stacks in the driver's project with Heat's default limit; the API does not show the
/// configured one.
pub(super) async fn stack_limit(session: &Session, token: &Token, settings: &Settings) -> Option<Finding> {
    // The limit applies to each project, and not to administrators.
    if settings.tenant_projects || token.roles.iter().any(|role| role.name == "admin") {
        return None;
    }
    let response =
        session.ask(Target::HEAT, Method::GET, "/stacks?limit=1&with_count=true", None, &[]).await.ok()?;
    let StackCount { count } = serde_json::from_slice(&response.body).ok()?;
    let found = format!(
        "the project has {count} stacks; each cluster is one, and Heat allows {DEFAULT_MAX_STACKS} by \
         default"
    );
    Some(if count < DEFAULT_MAX_STACKS * 4 / 5 {
        Finding::good(CHECK, found)
    } else {
        Finding::note(CHECK, found, "raise max_stacks_per_tenant in heat.conf, or set it to -1")
    })
}

/// Checks that the nodes' CA certificates fit into their user data.
pub(super) fn node_authorities(settings: &Settings) -> Option<Finding> {
    let cure = "set drivers.heat.node_ca_file to a PEM file with only the CAs of the cloud's APIs";
    settings.check_node_authorities(CHECK).err().map(|reason| Finding::fail(CHECK, reason, cure))
}

/// Heat's list of stacks, when it is asked for with a count.
#[derive(Deserialize)]
struct StackCount {
    count: u64,
}
