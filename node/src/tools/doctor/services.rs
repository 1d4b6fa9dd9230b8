//! Checks that the cloud's services are in the catalog and respond. Each response also yields the service's
//! clock.

use api::LookupService;
use futures::future::join_all;
use http::{Method, StatusCode};
use openstack_client::{Error, Session, Target};
use raft::platform::{OsWallClock, WallClock as _};

use super::{CheckResult, Finding, clocks::Clock};

const CHECK: &str = "services";

/// Whether a service is required.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requirement {
    /// The check fails without it.
    Required,
    /// It may be missing from the catalog; `without` describes the consequence.
    Optional { without: &'static str },
}

/// Maps a lookup service to its catalog entry.
pub(super) fn target(service: &LookupService) -> Target {
    match service {
        LookupService::Nova => Target::NOVA,
        LookupService::Glance => Target::GLANCE,
        LookupService::Neutron => Target::NEUTRON,
    }
}

/// Returns a path that exists in the service. Its root would respond at a wrong endpoint too.
fn known_path(service: Target) -> &'static str {
    let paths = [
        (Target::NOVA, "/flavors?limit=1"),
        (Target::NEUTRON, "/networks?limit=1"),
        (Target::GLANCE, "/images?limit=1"),
        (Target::CINDER, "/volumes?limit=1"),
        (Target::OCTAVIA, "/lbaas/loadbalancers?limit=1"),
    ];
    paths.into_iter().find(|(known, _)| known.name == service.name).map_or("/", |(_, path)| path)
}

/// Sends one read to each service.
pub(super) async fn check(session: &Session, services: &[Target], need: Requirement) -> CheckResult {
    let (findings, clocks): (Vec<_>, Vec<_>) =
        join_all(services.iter().map(|service| ask(session, *service, need))).await.into_iter().unzip();
    (findings, clocks.into_iter().flatten().collect())
}

async fn ask(session: &Session, service: Target, need: Requirement) -> (Finding, Option<Clock>) {
    let asked_ms = OsWallClock.now_ms();
    let path = known_path(service);
    let response = match session.ask(service, Method::GET, path, None, &[]).await {
        Ok(response) => response,
        Err(error) => return (missing(&error, need), None),
    };
    let clock = Clock::of(service.name, &response, asked_ms.midpoint(OsWallClock.now_ms()));
    let finding = if response.status.is_server_error() {
        let found = format!("{} returned {}: {}", service.name, response.status.as_u16(), response.message());
        Finding::fail(CHECK, found, "check the service's log")
    } else if path != "/" && (response.status.is_redirection() || response.status == StatusCode::NOT_FOUND) {
        let found = format!("{} returned {} for {path}", service.name, response.status);
        Finding::fail(CHECK, found, "put its final URL into the catalog; redirects are not followed")
    } else {
        Finding::good(CHECK, format!("{} responds", service.name))
    };
    (finding, clock)
}

fn missing(error: &Error, need: Requirement) -> Finding {
    match (error, need) {
        (Error::NoEndpoint { .. }, Requirement::Optional { without }) => Finding::note(
            CHECK,
            error,
            format!(
                "{without}; if the service is installed, correct the catalog, the region or the interface"
            ),
        ),
        (Error::NoEndpoint { .. }, Requirement::Required) => Finding::fail(
            CHECK,
            error,
            "install it, add it to the catalog (openstack endpoint create), or correct the region",
        ),
        _ => Finding::fail(
            CHECK,
            error,
            "check that the URL in the catalog (openstack catalog list) is reachable from this host",
        ),
    }
}
