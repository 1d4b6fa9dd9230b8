//! Checks that no acknowledged create is lost or duplicated, and that no refused one exists.
//!
//! Each create has a unique name and one idempotency key for all attempts. At the end, every member is asked
//! for the full list. An acknowledged name must appear in each list exactly once, with the acknowledged uuid.
//! Refused and never requested names must not appear. A name with an unknown outcome may appear at most once,
//! and all members must agree.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use super::{Finding, Operation, Outcome};
use crate::history::Value;

/// One object of a final list.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize)]
pub struct Listed {
    /// The name the client chose.
    pub name: String,
    /// The uuid the product chose.
    pub uuid: String,
}

/// The result of the set checker.
#[derive(Debug, Default)]
pub struct Report {
    /// Creates asked for.
    pub asked: usize,
    /// Acknowledged.
    pub acknowledged: usize,
    /// Refused for certain.
    pub refused: usize,
    /// Outcome unknown to the client: a request failed for it.
    pub unknown: usize,
    /// Acknowledged, but not in every list.
    pub lost: usize,
    /// In a list more than once.
    pub twice: usize,
    /// The violations.
    pub findings: Vec<Finding>,
}

/// Compares the creates of a history with the final list of each member (by member name).
pub fn check(operations: &[Operation], lists: &BTreeMap<String, Vec<Listed>>) -> Report {
    let asked: BTreeMap<&str, &Operation> =
        operations.iter().filter_map(|one| Some((one.created()?, one))).collect();
    let mut report = Report { asked: asked.len(), ..Report::default() };
    for one in asked.values() {
        match one.outcome {
            Outcome::Ok => report.acknowledged += 1,
            Outcome::Fail => report.refused += 1,
            Outcome::Unknown => report.unknown += 1,
        }
    }
    let mut lost = BTreeSet::new();
    let mut twice = BTreeSet::new();
    for (member, list) in lists {
        let listed = list.iter().map(|one| (one.name.as_str(), one.uuid.as_str())).into_group_map();
        for (name, one) in &asked {
            match (one.outcome, listed.get(name)) {
                (Outcome::Ok, None) => {
                    lost.insert(name);
                    report.found("lost", one, format!("{name} is missing from the list of {member}"));
                }
                (Outcome::Ok, Some(uuids)) if !uuids.contains(&acknowledged_uuid(one)) => {
                    lost.insert(name);
                    let words =
                        format!("{name} has the uuids {uuids:?} on {member}, not the acknowledged one");
                    report.found("lost", one, words);
                }
                (Outcome::Fail, Some(_)) => {
                    report.found("refused but present", one, format!("{name} exists on {member}"));
                }
                _ => {}
            }
            if listed.get(name).is_some_and(|uuids| uuids.len() > 1) {
                twice.insert(name);
                report.found("duplicated", one, format!("{name} exists twice on {member}"));
            }
        }
        for name in listed.keys().filter(|name| !asked.contains_key(*name)) {
            let words = format!("{name} on {member} was never requested");
            report.findings.push(Finding { invariant: "phantom", words, key: None, at: None });
        }
    }
    report.lost = lost.len();
    report.twice = twice.len();
    report.members_agree(lists);
    report
}

fn acknowledged_uuid(one: &Operation) -> &str {
    match &one.output {
        Value::Text(uuid) => uuid,
        _ => "",
    }
}

impl Report {
    /// Returns the number of creates that were not acknowledged.
    pub fn failed(&self) -> usize {
        self.unknown + self.refused
    }

    fn found(&mut self, invariant: &'static str, one: &Operation, words: String) {
        let at = if one.complete == u64::MAX { one.invoke } else { one.complete };
        self.findings.push(Finding { invariant, words, key: None, at: Some(at) });
    }

    fn members_agree(&mut self, lists: &BTreeMap<String, Vec<Listed>>) {
        let mut uuids = lists
            .iter()
            .map(|(member, list)| (member, list.iter().map(|one| &one.uuid).sorted_unstable().collect_vec()));
        let Some((first, reference)) = uuids.next() else { return };
        for (member, other) in uuids {
            if other != reference {
                let words = format!(
                    "the lists differ: {first} has {} objects and {member} has {}",
                    reference.len(),
                    other.len()
                );
                self.findings.push(Finding { invariant: "members agree", words, key: None, at: None });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::operation,
        history::{Draft, Event, Kind, Process, Verb},
    };

    /// Three creates: `a` acknowledged as uuid `A`, `b` refused, `c` unknown.
    fn history() -> Vec<Operation> {
        let line = |index: u64, kind, process, value: &str| Event {
            index,
            time: index,
            line: Draft::new(kind, Process::Client(process), Verb::Create, Value::Text(value.into())),
        };
        operation::pair(&[
            line(0, Kind::Invoke, 1, "a"),
            line(1, Kind::Invoke, 2, "b"),
            line(2, Kind::Invoke, 3, "c"),
            line(3, Kind::Ok, 1, "A"),
            line(4, Kind::Fail, 2, "b"),
            line(5, Kind::Info, 3, "c"),
        ])
    }

    fn lists(all: &[(&str, &[(&str, &str)])]) -> BTreeMap<String, Vec<Listed>> {
        let listed = |&(name, uuid): &(&str, &str)| Listed { name: name.to_owned(), uuid: uuid.to_owned() };
        all.iter().map(|(member, list)| ((*member).to_owned(), list.iter().map(listed).collect())).collect()
    }

    fn found(all: &[(&str, &[(&str, &str)])]) -> Vec<&'static str> {
        let report = check(&history(), &lists(all));
        let mut found: Vec<_> = report.findings.iter().map(|one| one.invariant).collect();
        found.dedup();
        found
    }

    #[test]
    fn required_and_optional_elements_pass() {
        assert!(found(&[("n1", &[("a", "A")]), ("n2", &[("a", "A")])]).is_empty());
        assert!(found(&[("n1", &[("a", "A"), ("c", "C")])]).is_empty());
        let report = check(&history(), &lists(&[("n1", &[("a", "A")])]));
        assert_eq!((report.asked, report.acknowledged), (3, 1));
        assert_eq!((report.refused, report.unknown), (1, 1));
    }

    #[test]
    fn planted_bugs_are_caught() {
        assert_eq!(found(&[("n1", &[])]), ["lost"]);
        assert_eq!(found(&[("n1", &[("a", "B")])]), ["lost"]);
        assert_eq!(found(&[("n1", &[("a", "A"), ("a", "B")])]), ["duplicated"]);
        assert_eq!(found(&[("n1", &[("a", "A"), ("c", "C"), ("c", "D")])]), ["duplicated"]);
        assert_eq!(found(&[("n1", &[("a", "A"), ("b", "B")])]), ["refused but present"]);
        assert_eq!(found(&[("n1", &[("a", "A"), ("z", "Z")])]), ["phantom"]);
        let disagree: [(&str, &[(&str, &str)]); 2] =
            [("n1", &[("a", "A"), ("c", "C")]), ("n2", &[("a", "A")])];
        assert_eq!(found(&disagree), ["members agree"]);
    }
}
