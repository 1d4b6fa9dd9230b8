//! Decides which drivers a member stops offering, because only it cannot use their services. Its clusters then move
//! to other members.
//!
//! An outage of the service itself must move nothing. Members notice it at different times, so a failure counts
//! only after most others have been without it for several checks.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use drivers_core::engine_id;
use model::MemberId;
use tokio::time::Instant;

use super::{Statuses, kind, peers::Details};

/// The checks of the services that a failure must outlast.
const CHECKS: u32 = 6;

/// A driver, or one server of it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Offer {
    /// As the member announces it.
    name: String,
    /// The setting that gives a member the driver.
    key: &'static str,
}

impl Offer {
    /// Returns the offer that the subject of a condition of the kind `service` concerns.
    fn of(subject: &str) -> Option<Self> {
        let mut parts = subject.strip_prefix("drivers.")?.splitn(2, ['/', '.']);
        let driver = parts.next()?;
        let (key, server) = match driver {
            "openstack" => ("drivers.openstack.auth_url", None),
            "heat" => ("drivers.heat.auth_url", None),
            "attach" => ("drivers.attach.kubeconfigs", parts.next()),
            "marathon" => ("drivers.marathon.servers", parts.next()),
            // A cluster cannot leave its Docker Engine.
            _ => return None,
        };
        Some(Self { name: engine_id::join(driver, server), key })
    }
}

fn failing(details: &Details) -> BTreeSet<Offer> {
    let of_services = details.conditions.iter().filter(|condition| condition.kind == kind::SERVICE.0);
    of_services.filter_map(|condition| Offer::of(&condition.subject)).collect()
}

/// Whether at least half of the members with this offer can use it. A silent member counts as one that cannot.
fn works_elsewhere(offer: &Offer, statuses: &Statuses) -> bool {
    let mut working = 0;
    let mut others = 0;
    for status in statuses.values() {
        match status.as_ref().and_then(|status| status.details.as_ref()) {
            Some(details) if !details.settings.contains_key(offer.key) => {}
            Some(details) if details.has_checked_services && !failing(details).contains(offer) => {
                working += 1
            }
            _ => others += 1,
        }
    }
    working >= others
}

/// One member's failures, with the time since which the others have been without them.
#[derive(Debug)]
pub(super) struct Fitness {
    member: MemberId,
    patience: Duration,
    since: BTreeMap<Offer, Instant>,
}

impl Fitness {
    pub(super) fn new(member: MemberId, service_interval: Duration) -> Self {
        Self { member, patience: service_interval * CHECKS, since: BTreeMap::new() }
    }

    /// Returns the names that the member should not announce.
    pub(super) fn update(&mut self, statuses: &Statuses, now: Instant) -> Vec<String> {
        // An overloaded member may get no response from itself, which is no news.
        if let Some(own) = statuses.get(&self.member).and_then(|own| own.as_ref()?.details.as_ref()) {
            let mut offers = failing(own);
            offers.retain(|offer| works_elsewhere(offer, statuses));
            self.since.retain(|offer, _| offers.contains(offer));
            for offer in offers {
                self.since.entry(offer).or_insert(now);
            }
        }
        let lasting = self.since.iter().filter(|(_, since)| now - **since >= self.patience);
        lasting.map(|(offer, _)| offer.name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::conditions::{kind::Refine as _, peers::LocalStatus};

    /// Each member is the subject of its failure, or `well`, `silent`, `starting` or `driverless`.
    fn statuses(members: &str) -> Statuses {
        let status = |state: &str| {
            let keys = ["drivers.openstack.auth_url", "drivers.attach.kubeconfigs"];
            let settings = keys.into_iter().filter(|_| state != "driverless");
            let details = Details {
                conditions: vec![kind::SERVICE.warning("", "").about(format!("drivers.{state}"))],
                settings: settings.map(|key| (key.to_owned(), String::new())).collect(),
                has_checked_services: state != "starting",
                ..Details::default()
            };
            (state != "silent").then(|| LocalStatus { details: Some(details), ..LocalStatus::default() })
        };
        (1..).map(MemberId).zip(members.split(' ').map(status)).collect()
    }

    #[test]
    fn only_a_lasting_failure_that_most_others_lack_withdraws_an_offer() {
        for (members, withdrawn) in [
            ("openstack/Nova well well", "openstack"),
            ("openstack.snapshot_store well driverless", "openstack"),
            ("attach/lab.one attach/other well", "attach@lab.one"),
            ("openstack/Nova openstack well", ""),
            ("openstack/Nova silent well", ""),
            ("openstack/Nova starting starting", ""),
            ("openstack/Nova driverless driverless", ""),
            ("docker well well", ""),
            ("well openstack well", ""),
        ] {
            let mut fitness = Fitness::new(MemberId(1), Duration::from_secs(20));
            let began = Instant::now();
            let mut at = |second, members| {
                fitness.update(&statuses(members), began + Duration::from_secs(second)).concat()
            };
            assert_eq!(
                [at(0, members), at(119, members), at(120, members)],
                ["", "", withdrawn],
                "{members}"
            );
            assert_eq!([at(121, "well well well"), at(122, members)], ["", ""], "{members}");
        }
    }
}
