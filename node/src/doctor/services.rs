//! The services of a cloud: does the catalog name them, and do they answer? Each answer also tells its service's clock.

use api::LookupService;
use futures::future::join_all;
use http::Method;
use openstack::{Error, Session, Target};
use raft::seam::{OsWall, Wall as _};

use super::{Finding, Seen, clocks::Clock};

const ABOUT: &str = "services";

/// How much a service is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// Nothing works without it.
    Must,
    /// The catalog need not name it; `without` says what is lost then.
    Wished { without: &'static str },
}

/// The service that is asked for a look-up.
pub(super) fn target(service: &LookupService) -> Target {
    match service {
        LookupService::Nova => Target::NOVA,
        LookupService::Glance => Target::GLANCE,
        LookupService::Neutron => Target::NEUTRON,
    }
}

/// Asks each of them for anything at all.
pub(super) async fn look(session: &Session, services: &[Target], need: Need) -> Seen {
    let (findings, clocks): (Vec<_>, Vec<_>) =
        join_all(services.iter().map(|service| ask(session, *service, need))).await.into_iter().unzip();
    (findings, clocks.into_iter().flatten().collect())
}

async fn ask(session: &Session, service: Target, need: Need) -> (Finding, Option<Clock>) {
    let asked_ms = OsWall.now_ms();
    let answer = match session.ask(service, Method::GET, "/", None, &[]).await {
        Ok(answer) => answer,
        Err(error) => return (missing(&error, need), None),
    };
    let clock = Clock::of(service.name, &answer, asked_ms.midpoint(OsWall.now_ms()));
    let finding = if answer.status.is_server_error() {
        let found = format!("{} answered {}: {}", service.name, answer.status.as_u16(), answer.message());
        Finding::mend(ABOUT, found, "see its own log")
    } else {
        Finding::good(ABOUT, format!("{} answers", service.name))
    };
    (finding, clock)
}

fn missing(error: &Error, need: Need) -> Finding {
    match (error, need) {
        (Error::NoEndpoint { .. }, Need::Wished { without }) => {
            Finding::note(ABOUT, error, format!("{without}; if it is there, correct the catalog, the region or the interface"))
        }
        (Error::NoEndpoint { .. }, Need::Must) => {
            Finding::mend(ABOUT, error, "install it, add it to the catalog (openstack endpoint create), or correct the region")
        }
        _ => Finding::mend(ABOUT, error, "see that the address in the catalog (openstack catalog list) is reached from here"),
    }
}
