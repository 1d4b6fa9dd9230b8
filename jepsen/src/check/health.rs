//! Checks that a group which reports "healthy" has lost nothing.
//!
//! A sample is one member's list, fetched right after `jeroboam status` on that member said "healthy". It
//! must contain every create that was acknowledged before the status was requested. The only exceptions are
//! the [`PermittedLoss`]es that the harness derives from its own faults and actions.

use std::{
    collections::{BTreeSet, HashSet},
    ops::Range,
};

use super::{Finding, Operation, Outcome};

/// The templates that a member listed after it reported "healthy".
#[derive(Clone, Debug)]
pub struct Sample {
    /// The member.
    pub member: String,
    /// From the request for the status to the end of the list, on the history's clock.
    pub taken: Range<u64>,
    /// The templates' names.
    pub names: HashSet<String>,
}

/// The reason why a loss is no violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The operator chose it with `recover` after an announcement, or with a restore.
    Accepted,
    /// A majority was rolled back, and no other member had seen what it forgot.
    Undetectable,
}

/// Acknowledged creates that may be missing.
#[derive(Clone, Debug)]
pub struct PermittedLoss {
    /// Why they may be missing.
    pub reason: Reason,
    /// The times of their acknowledgements.
    pub acknowledged: Range<u64>,
    /// Creates up to this log index are not covered.
    pub kept_index: u64,
    /// The time of the rollback or of the operator's decision. A healthy member must not lack the creates
    /// before it.
    pub from: u64,
}

impl PermittedLoss {
    /// Returns whether this acknowledged create may be missing.
    pub fn covers(&self, create: &Operation) -> bool {
        self.acknowledged.contains(&create.ended)
            && create.served.is_some_and(|index| index > self.kept_index)
    }
}

/// Returns one finding for each member that reported "healthy" without an acknowledged create.
pub fn check(operations: &[Operation], samples: &[Sample], permitted: &[PermittedLoss]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut reported = BTreeSet::new();
    for sample in samples {
        let excused = |create: &Operation| {
            permitted.iter().any(|loss| loss.from <= sample.taken.end && loss.covers(create))
        };
        let acknowledged = operations
            .iter()
            .filter(|one| one.outcome == Outcome::Ok)
            .filter_map(|one| Some((one.created()?, one)));
        let missing: Vec<_> = acknowledged
            .filter(|(name, create)| {
                create.ended < sample.taken.start && !sample.names.contains(*name) && !excused(create)
            })
            .collect();
        if let Some((name, create)) = missing.first()
            && reported.insert(&sample.member)
        {
            let words = format!(
                "{} reports \"healthy\" without {} acknowledged creates, such as {name}",
                sample.member,
                missing.len()
            );
            findings.push(Finding {
                invariant: "healthy means nothing lost",
                words,
                key: None,
                at: Some(create.complete),
            });
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::operation,
        history::{Draft, Event, Kind, Process, Value, Verb},
    };

    /// The number of findings for a list, after `a` was acknowledged at time 10 with index 1, and `b` at time
    /// 20 with index 2.
    fn findings(taken: u64, names: &[&str], permitted: &[PermittedLoss]) -> usize {
        let event = |time: u64, kind, name: &str| {
            let line = Draft::new(kind, Process::Client(1), Verb::Create, Value::Text(name.into()));
            Event { index: time, time, line: Draft { served: Some(time / 10), ..line } }
        };
        let events = [
            event(5, Kind::Invoke, "a"),
            event(10, Kind::Ok, "A"),
            event(15, Kind::Invoke, "b"),
            event(20, Kind::Ok, "B"),
        ];
        let sample = Sample {
            member: "n1".to_owned(),
            taken: taken..taken + 5,
            names: names.iter().map(ToString::to_string).collect(),
        };
        check(&operation::pair(&events), &[sample], permitted).len()
    }

    #[test]
    fn only_creates_acknowledged_before_the_sample_are_required() {
        assert_eq!(findings(30, &["a", "b"], &[]), 0);
        assert_eq!(findings(18, &["a"], &[]), 0);
        assert_eq!(findings(30, &["a"], &[]), 1);
    }

    #[test]
    fn a_permitted_loss_covers_nothing_else_and_nothing_earlier() {
        let loss = PermittedLoss { reason: Reason::Accepted, acknowledged: 0..40, kept_index: 1, from: 40 };
        assert_eq!(findings(50, &["a"], std::slice::from_ref(&loss)), 0);
        assert_eq!(
            findings(30, &["a"], std::slice::from_ref(&loss)),
            1,
            "healthy before the operator's decision"
        );
        assert_eq!(
            findings(50, &["b"], std::slice::from_ref(&loss)),
            1,
            "an entry of the recovered log is missing"
        );
        assert_eq!(
            findings(50, &["a"], &[PermittedLoss { acknowledged: 0..15, ..loss }]),
            1,
            "acknowledged too late"
        );
    }
}
