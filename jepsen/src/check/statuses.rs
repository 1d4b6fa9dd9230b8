//! Checks that statuses never go backwards.
//!
//! Consecutive linearizable lists must show each bay moving forward: created, possibly updated, deleted,
//! gone. A finished operation never returns to in progress, and a deleted bay never reappears.
//!
//! A bay list does not identify the running update, so the sampler also fetches the update operations of
//! updating bays. A bay that goes from a final status to updating must have an update operation that it did
//! not have before.

use std::collections::{BTreeMap, BTreeSet};

use super::Finding;

/// The word for a bay that is not listed any more.
const GONE: &str = "gone";
/// The word for a bay that is being updated.
const UPDATING: &str = "UPDATE_IN_PROGRESS";

/// The statuses observed so far, per bay.
#[derive(Clone, Debug, Default)]
pub struct Statuses {
    last: BTreeMap<String, String>,
    served: u64,
    seen: u64,
    /// Updates that were listed, by bay.
    updates: BTreeMap<String, BTreeSet<String>>,
    /// Bays that are updating again, and whose new operation has not been observed yet.
    again: BTreeSet<String>,
    findings: Vec<Finding>,
}

impl Statuses {
    /// Records a complete list of uuids and statuses, served at a log index.
    pub fn see<'a>(&mut self, served: u64, list: impl IntoIterator<Item = (&'a str, &'a str)>) {
        if served < self.served {
            let words = format!("a list was served at index {served} after one at {}", self.served);
            self.findings.push(Finding { invariant: "monotonic reads", words, key: None, at: None });
        }
        self.served = self.served.max(served);
        let now: BTreeMap<&str, &str> = list.into_iter().collect();
        self.seen += 1;
        let before: Vec<String> =
            self.last.keys().filter(|uuid| !now.contains_key(uuid.as_str())).cloned().collect();
        for uuid in before {
            self.step(&uuid, GONE);
        }
        for (uuid, status) in now {
            self.step(uuid, status);
        }
    }

    fn step(&mut self, uuid: &str, status: &str) {
        let before = self.last.insert(uuid.to_owned(), status.to_owned());
        if status != UPDATING {
            self.again.remove(uuid);
        } else if before.as_ref().is_some_and(|before| before != UPDATING) {
            self.again.insert(uuid.to_owned());
        }
        if let Some(before) = before.filter(|before| before != status && !follows(before, status)) {
            let words = format!("{before}, then {status}, at index {}", self.served);
            self.findings.push(Finding::about("monotonic statuses", uuid, words));
        }
    }

    /// Returns the bays that were updating in the last list. Call [`Self::see_updates`] for each before
    /// fetching the next list.
    pub fn updating(&self) -> Vec<String> {
        self.last.iter().filter(|(_, status)| *status == UPDATING).map(|(uuid, _)| uuid.clone()).collect()
    }

    /// Records a bay's update operations, including finished ones, fetched after the last list.
    pub fn see_updates(&mut self, uuid: &str, updates: impl IntoIterator<Item = String>) {
        let known = self.updates.entry(uuid.to_owned()).or_default();
        let before = known.len();
        known.extend(updates);
        if known.len() == before && self.again.contains(uuid) {
            let words = format!("{UPDATING} again without a new operation, at index {}", self.served);
            self.findings.push(Finding::about("monotonic statuses", uuid, words));
        }
        self.again.remove(uuid);
    }

    /// Returns the number of recorded updates.
    pub fn updates(&self) -> u64 {
        self.updates.values().map(|updates| updates.len() as u64).sum()
    }

    /// Returns the number of recorded lists.
    pub fn seen(&self) -> u64 {
        self.seen
    }

    /// Violations so far.
    pub fn findings(&self) -> &[Finding] {
        &self.findings
    }
}

/// Returns a status's position in the lifecycle.
fn rank(status: &str) -> u8 {
    match status {
        "CREATE_IN_PROGRESS" => 0,
        "CREATE_COMPLETE" | "CREATE_FAILED" => 1,
        "DELETE_IN_PROGRESS" | "DELETE_FAILED" => 3,
        "DELETE_COMPLETE" => 4,
        GONE => 5,
        _ => 2,
    }
}

fn follows(before: &str, now: &str) -> bool {
    let from = rank(before);
    let to = rank(now);
    // Updates and deletions may be tried again; a creation has one outcome.
    from < to || (from == to && matches!(from, 2 | 3))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn walk(statuses: &[&str]) -> usize {
        let mut seen = Statuses::default();
        for (served, status) in (1..).zip(statuses) {
            seen.see(served, (*status != GONE).then_some(("a", *status)));
        }
        seen.findings().len()
    }

    #[test]
    fn normal_lifecycle_passes() {
        let life = [
            "CREATE_IN_PROGRESS",
            "CREATE_COMPLETE",
            "UPDATE_IN_PROGRESS",
            "UPDATE_COMPLETE",
            "DELETE_IN_PROGRESS",
            GONE,
        ];
        assert_eq!(walk(&life), 0);
        assert_eq!(walk(&["DELETE_FAILED", "DELETE_IN_PROGRESS", GONE]), 0);
    }

    #[test]
    fn an_update_in_progress_again_is_another_one() {
        let told = |steps: &[(&str, &[&str])]| {
            let mut seen = Statuses::default();
            for (served, (status, updates)) in (1..).zip(steps) {
                seen.see(served, [("a", *status)]);
                if !updates.is_empty() {
                    assert_eq!(seen.updating(), ["a"]);
                    seen.see_updates("a", updates.iter().map(|one| (*one).to_owned()));
                }
            }
            (seen.findings().len(), seen.updates())
        };
        let made = ("CREATE_COMPLETE", [].as_slice());
        let done = ("UPDATE_COMPLETE", [].as_slice());
        let first: (&str, &[&str]) = (UPDATING, &["u1"]);
        assert_eq!(told(&[made, first, first, done, (UPDATING, &["u1", "u2"]), done]), (0, 2));
        assert_eq!(told(&[made, first, done, first]), (1, 1));
        // No list succeeded while the update was new; it was listed later.
        assert_eq!(told(&[made, first, done, (UPDATING, &[]), (UPDATING, &["u1", "u2"])]), (0, 2));
        // The bay continues the update in which it was first observed.
        assert_eq!(told(&[first, first]), (0, 1));
    }

    #[test]
    fn status_regressions_are_detected() {
        for back in [
            ["CREATE_COMPLETE", "CREATE_IN_PROGRESS"],
            ["CREATE_FAILED", "CREATE_COMPLETE"],
            ["DELETE_IN_PROGRESS", "CREATE_COMPLETE"],
            [GONE, "DELETE_IN_PROGRESS"],
            ["UPDATE_COMPLETE", "CREATE_COMPLETE"],
        ] {
            // A bay that never existed cannot have been deleted.
            let seen =
                if back[0] == GONE { walk(&["CREATE_COMPLETE", back[0], back[1]]) } else { walk(&back) };
            assert_eq!(seen, 1, "{back:?}");
        }
        let mut seen = Statuses::default();
        seen.see(7, []);
        seen.see(6, []);
        assert_eq!(seen.findings().len(), 1);
    }
}
