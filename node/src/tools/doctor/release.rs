//! Checks that the cloud has the API versions and the extensions that the driver `openstack` needs.

use http::{HeaderName, HeaderValue, Method, StatusCode};
use openstack_client::{Error, Session, Target};
use serde::Deserialize;

use super::Finding;

const CHECK: &str = "release";
const OLDEST_SUPPORTED: &str = "2024.1";
/// Nova's newest microversion in that release. No other service tells its release so exactly.
const OF_OLDEST: &str = "compute 2.96";
/// The microversion of the driver's requests.
const NEEDED: &str = "compute 2.52";

/// Neutron's extensions, each with what depends on it.
const EXTENSIONS: [(&str, &str); 4] = [
    ("standard-attr-description", "finding a cluster's resources"),
    ("router", "routers and floating IPs"),
    ("security-group", "the nodes' security groups"),
    ("allowed-address-pairs", "keepalived"),
];

#[derive(Deserialize)]
struct Extensions {
    extensions: Vec<Extension>,
}

#[derive(Deserialize)]
struct Extension {
    alias: String,
}

pub(super) async fn check(session: &Session) -> Vec<Finding> {
    let unknown = |error: Error| Finding::note(CHECK, error, "correct the failures of that service first");
    vec![nova(session).await.unwrap_or_else(unknown), neutron(session).await.unwrap_or_else(unknown)]
}

async fn speaks(session: &Session, version: &'static str) -> Result<bool, Error> {
    let header = [(HeaderName::from_static("openstack-api-version"), HeaderValue::from_static(version))];
    let response = session.ask(Target::NOVA, Method::GET, "/flavors?limit=1", None, &header).await?;
    if response.status.is_success() || response.status == StatusCode::NOT_ACCEPTABLE {
        return Ok(response.status.is_success());
    }
    let service = Target::NOVA.name.to_owned();
    Err(Error::Refused { service, status: response.status.as_u16(), message: response.message() })
}

async fn nova(session: &Session) -> Result<Finding, Error> {
    let cure = format!("upgrade the cloud to OpenStack {OLDEST_SUPPORTED} or later");
    Ok(if speaks(session, OF_OLDEST).await? {
        Finding::good(CHECK, format!("Nova is of OpenStack {OLDEST_SUPPORTED} or later"))
    } else if speaks(session, NEEDED).await? {
        let found = format!("Nova is older than OpenStack {OLDEST_SUPPORTED}, the oldest supported release");
        Finding::note(CHECK, found, format!("{cure}; until then, try a whole cluster with --trial-project"))
    } else {
        Finding::fail(
            CHECK,
            format!("Nova lacks the microversion {NEEDED}, so no server can be created"),
            cure,
        )
    })
}

async fn neutron(session: &Session) -> Result<Finding, Error> {
    let listed: Extensions = session.get(Target::NEUTRON, "/extensions").await?;
    let mut missing = Vec::new();
    for (alias, purpose) in EXTENSIONS {
        if listed.extensions.iter().all(|extension| extension.alias != alias) {
            missing.push(format!("{alias} (for {purpose})"));
        }
    }
    if missing.is_empty() {
        return Ok(Finding::good(CHECK, "Neutron has the extensions that clusters use"));
    }
    // A cluster on a provider network without port security needs none but the first.
    let found = format!("Neutron lacks the extensions {}", missing.join(", "));
    Ok(Finding::note(CHECK, found, "enable them in Neutron, or publish only templates that do without them"))
}
