//! Compares Docker's container listing with the API's.
//!
//! No sample may show two Docker containers for one object. In the final state, no container may be unknown
//! to the API (an orphan), missing from Docker, or stuck (in a transitional status, or in a status that
//! differs from Docker's).

use std::collections::BTreeSet;

use itertools::Itertools;
pub use testkit::backend::world::Seen;

use super::Finding;

/// A container object of the API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The container's uuid.
    pub uuid: String,
    /// The status: `Running`, `Stopped`, …
    pub status: String,
}

/// Checks one sample: no object may have two Docker containers.
pub fn check_sample(seen: &[Seen]) -> Vec<Finding> {
    let duplicate = |container: &String| {
        let ids = seen
            .iter()
            .filter(|one| one.container == *container)
            .map(|one| (one.id.as_str(), one.epoch))
            .collect_vec();
        Finding::about("no duplicate container", container, format!("Docker lists it as (id, epoch) {ids:?}"))
    };
    seen.iter().map(|one| &one.container).duplicates().sorted().map(duplicate).collect()
}

/// Checks that the final listings of Docker and the API agree.
pub fn check_end(seen: &[Seen], wanted: &[Wanted]) -> Vec<Finding> {
    let mut findings = check_sample(seen);
    let known: BTreeSet<&str> = wanted.iter().map(|one| one.uuid.as_str()).collect();
    for one in seen.iter().filter(|one| !known.contains(one.container.as_str())) {
        let words = format!("Docker container {} ({}) is unknown to the API", one.id, one.state);
        findings.push(Finding::about("no orphan container", &one.container, words));
    }
    for one in wanted {
        let state = seen.iter().find(|seen| seen.container == one.uuid).map(|seen| seen.state.as_str());
        if !agree(&one.status, state) {
            let words = format!("the API reports {}, Docker reports {state:?}", one.status);
            findings.push(Finding::about("no stuck container", &one.uuid, words));
        }
    }
    findings
}

/// Returns whether a final API status matches Docker's state.
fn agree(status: &str, state: Option<&str>) -> bool {
    matches!(
        (status, state),
        ("Running", Some("running")) | ("Stopped", Some("created" | "exited")) | ("Paused", Some("paused"))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(id: &str, container: &str, state: &str) -> Seen {
        Seen { id: id.into(), container: container.into(), epoch: 4, state: state.into() }
    }

    fn wanted(uuid: &str, status: &str) -> Wanted {
        Wanted { uuid: uuid.into(), status: status.into() }
    }

    fn found(seen: &[Seen], wanted: &[Wanted]) -> Vec<&'static str> {
        check_end(seen, wanted).iter().map(|one| one.invariant).collect()
    }

    #[test]
    fn equal_listings_pass() {
        let seen = [seen("1", "a", "running"), seen("2", "b", "exited"), seen("3", "c", "created")];
        let wanted = [wanted("a", "Running"), wanted("b", "Stopped"), wanted("c", "Stopped")];
        assert!(found(&seen, &wanted).is_empty());
    }

    #[test]
    fn planted_bugs_are_caught() {
        let a = wanted("a", "Running");
        let one = seen("1", "a", "running");
        let two = [one.clone(), seen("2", "a", "created")];
        assert_eq!(check_sample(&two).len(), 1);
        assert_eq!(found(&two, std::slice::from_ref(&a)), ["no duplicate container"]);
        let orphan = [one.clone(), seen("2", "b", "exited")];
        assert_eq!(found(&orphan, std::slice::from_ref(&a)), ["no orphan container"]);
        assert_eq!(found(&[], &[a]), ["no stuck container"]);
        assert_eq!(found(std::slice::from_ref(&one), &[wanted("a", "Stopped")]), ["no stuck container"]);
        assert_eq!(found(&[one], &[wanted("a", "Unknown")]), ["no stuck container"]);
    }
}
