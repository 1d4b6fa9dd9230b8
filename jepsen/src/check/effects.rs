//! Checks the effects of backend calls, using only the backend's journal.
//!
//! * **No duplicate**: an operation creates a resource once, and never while one of that name exists.
//! * **Deleted stays deleted**: resource names derive from ids that are never reused, so creating a deleted
//!   name is a late call from an operation that the deletion superseded.
//! * **Single actor**: per cluster, the epochs of effective calls never decrease. A call from an owner that
//!   already has a successor is *stale*. With fencing it must have no effect; without, it is counted.
//!
//! Calls are ordered by when the backend evaluated them, not by when they were sent or answered.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::Finding;
use crate::backend::{Call, Outcome};

/// The result of checking a journal.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Mutating calls.
    pub changes: u64,
    /// Those that did.
    pub effective: u64,
    /// Changes that arrived or acted although their owner had a successor.
    pub stale_attempted: u64,
    /// Those of them that did change something.
    pub stale_effective: u64,
    /// Those of them that a fence refused.
    pub fenced: u64,
    /// Effects whose response was lost.
    pub unanswered: u64,
    /// Resources created twice.
    pub doubled: u64,
    /// Resources created after their deletion.
    pub resurrected: u64,
    /// The violations.
    pub findings: Vec<Finding>,
}

#[derive(Default)]
struct ResourceHistory {
    there: BTreeSet<Arc<str>>,
    removed: BTreeSet<Arc<str>>,
    made: BTreeSet<(Arc<str>, Arc<str>)>,
    highest: BTreeMap<Arc<str>, u64>,
}

/// Checks the calls. `fence` is whether the backend rejected stale ones.
pub fn check(calls: &[Call], fence: bool) -> Report {
    let mut changes: Vec<&Call> = calls.iter().filter(|call| call.changes && call.judged.is_some()).collect();
    changes.sort_by_key(|call| call.judged);
    let mut report = Report::default();
    let mut past = ResourceHistory::default();
    for call in changes {
        report.changes += 1;
        report.stale_attempted += u64::from(call.stale());
        report.fenced += u64::from(call.outcome == Outcome::Fenced);
        if call.outcome.effective() {
            report.effective += 1;
            report.unanswered += u64::from(call.answered.is_none());
            report.of_epochs(call, &mut past, fence);
            report.of_names(call, &mut past);
        }
    }
    report
}

impl Report {
    fn of_epochs(&mut self, call: &Call, past: &mut ResourceHistory, fence: bool) {
        let Some(caller) = &call.caller else {
            self.found("every call identifies its caller", call, "no caller".to_owned());
            return;
        };
        let highest = past.highest.entry(Arc::clone(&caller.cluster)).or_default();
        if call.stale() || caller.epoch < *highest {
            self.stale_effective += 1;
            if fence {
                let words = format!(
                    "sent in epoch {} and applied in epoch {}, despite fencing",
                    caller.epoch,
                    call.fence.max(*highest)
                );
                self.found("single actor", call, words);
            }
        }
        *highest = caller.epoch.max(*highest);
    }

    fn of_names(&mut self, call: &Call, past: &mut ResourceHistory) {
        match call.outcome {
            Outcome::Made => {
                let operation =
                    call.caller.as_ref().and_then(|caller| caller.operation.clone()).unwrap_or_default();
                let again = !past.made.insert((operation, Arc::clone(&call.key)));
                if past.removed.contains(&call.key) {
                    self.resurrected += 1;
                    self.found("deleted stays deleted", call, "created after its deletion".to_owned());
                }
                if !past.there.insert(Arc::clone(&call.key)) || again {
                    self.doubled += 1;
                    self.found("no duplicate", call, "created twice".to_owned());
                }
            }
            Outcome::Removed => {
                past.there.remove(&call.key);
                past.removed.insert(Arc::clone(&call.key));
            }
            _ => {}
        }
    }

    fn found(&mut self, invariant: &'static str, call: &Call, words: String) {
        let who = call.caller.as_ref().map_or_else(String::new, |caller| {
            let operation = caller.operation.as_deref().unwrap_or("-");
            format!(
                " by member {} in epoch {}, operation {operation}, step {}",
                caller.member, caller.epoch, caller.step
            )
        });
        let words = format!("{}{who}: {words} (call {} of the journal)", call.verb, call.arrival);
        self.findings.push(Finding { invariant, words, key: Some(Arc::clone(&call.key)), at: None });
    }
}

/// Compares the backend's resources with the API's list. `networks` counts networks by cluster, and
/// `clusters` are those with any resource. `live` are the complete bays, and `known` all listed bays.
pub fn check_left(
    networks: &BTreeMap<String, usize>,
    clusters: &BTreeSet<String>,
    live: &BTreeSet<String>,
    known: &BTreeSet<String>,
) -> Vec<Finding> {
    let count = |cluster: &String| networks.get(cluster).copied().unwrap_or(0);
    let orphans = clusters.difference(known).map(|cluster| {
        Finding::about(
            "no orphan",
            cluster,
            format!("{} networks, and possibly containers, of a bay unknown to the API", count(cluster)),
        )
    });
    let wrong = live.iter().filter(|cluster| count(cluster) != 1);
    let wrong = wrong.map(|cluster| {
        Finding::about("exactly one", cluster, format!("a complete bay has {} networks", count(cluster)))
    });
    orphans.chain(wrong).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::synthetic::call;

    fn found(calls: &[Call], fence: bool) -> Vec<&'static str> {
        check(calls, fence).findings.iter().map(|one| one.invariant).collect()
    }

    #[test]
    fn lifecycle_under_rising_epochs_passes() {
        let calls = [
            call(1, "a", 4, 4, Outcome::Made),
            call(2, "a", 6, 6, Outcome::Changed),
            call(3, "a", 6, 6, Outcome::Removed),
        ];
        assert!(found(&calls, true).is_empty());
        assert_eq!(check(&calls, true).effective, 3);
    }

    #[test]
    fn duplicate_create_or_create_after_delete_is_detected() {
        let made = call(1, "a", 4, 4, Outcome::Made);
        assert_eq!(found(&[made.clone(), call(2, "a", 5, 5, Outcome::Made)], false), ["no duplicate"]);
        let resurrected =
            [made.clone(), call(2, "a", 5, 5, Outcome::Removed), call(3, "a", 6, 6, Outcome::Made)];
        assert_eq!(found(&resurrected, false), ["deleted stays deleted"]);
        let again = [made, call(2, "a", 5, 5, Outcome::Removed), call(3, "a", 4, 5, Outcome::Made)];
        assert_eq!(found(&again, false), ["deleted stays deleted", "no duplicate"]);
    }

    #[test]
    fn a_stale_effect_is_a_violation_behind_a_fence_and_counted_without_one() {
        let calls = [
            call(1, "a", 7, 7, Outcome::Made),
            call(2, "a", 5, 7, Outcome::Changed),
            call(3, "a", 5, 7, Outcome::Fenced),
        ];
        assert_eq!(found(&calls, true), ["single actor"]);
        let report = check(&calls, false);
        assert!(report.findings.is_empty());
        assert_eq!((report.stale_attempted, report.stale_effective, report.fenced), (2, 1, 1));
    }

    #[test]
    fn effects_are_checked_in_effect_order() {
        // Sent first, acted last: the journal's own order of arrival would hide it.
        let late = Call { arrival: 1, ..call(9, "a", 5, 7, Outcome::Changed) };
        assert_eq!(found(&[late, call(2, "a", 7, 7, Outcome::Made)], true), ["single actor"]);
        let mut nameless = call(1, "a", 1, 1, Outcome::Made);
        nameless.caller = None;
        assert_eq!(found(&[nameless], false), ["every call identifies its caller"]);
    }

    #[test]
    fn orphans_and_missing_networks_are_found() {
        let set = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
        let networks = [("a".to_owned(), 1), ("b".to_owned(), 2)].into();
        let words = |live: &[&str], known: &[&str]| -> Vec<_> {
            check_left(&networks, &set(&["a", "b"]), &set(live), &set(known))
                .iter()
                .map(|one| one.invariant)
                .collect()
        };
        assert!(words(&["a"], &["a", "b"]).is_empty());
        assert_eq!(words(&["a", "c"], &["a", "c"]), ["no orphan", "exactly one"]);
        assert_eq!(words(&["a", "b"], &["a", "b"]), ["exactly one"]);
    }
}
