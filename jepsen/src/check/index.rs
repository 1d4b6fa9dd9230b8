//! The index checker: verifies linearizability using the product's own revisions as the witness.
//!
//! Every response carries the object's revision, so the product claims an order of the writes and no search
//! is needed. The claim is checked in time linear in the history:
//!
//! 1. No two writes have the same revision.
//! 2. A read at revision *r* returns the value of the write at *r*, and no value has two revisions.
//! 3. An operation that starts after another has ended has at least its revision (a write, a higher one).
//! 4. A conditional update *directly* follows the revision that it required.
//! 5. A refused conditional update is explained by another write after the required revision.
//! 6. A patch of two fields is atomic.
//! 7. The log index of linearizable responses never decreases in real time, across all objects.
//!
//! If 1 to 5 hold, revision order *is* a linearization, so a product that reports false revisions cannot
//! pass. A write with an unknown outcome takes its revision from the first read of its value. So does a write
//! whose response was an idempotent replay, because a replay returns the object's current state.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use itertools::Itertools;

use super::{Finding, Operation, Outcome, operation};
use crate::history::{Event, Value, Verb};

/// The result of the index checker.
#[derive(Debug, Default)]
pub struct Report {
    /// Operations checked.
    pub operations: usize,
    /// Objects checked.
    pub objects: usize,
    /// Operations with an unknown outcome whose effect was observed.
    pub unknown_seen: usize,
    /// Acknowledged writes whose response was a replay without their revision, and that were ordered by a
    /// read instead.
    pub replayed: usize,
    /// Reads without a revision: nothing can be proved about them.
    pub without_revision: usize,
    /// Violations.
    pub findings: Vec<Finding>,
}

/// Checks a register history.
pub fn check(events: &[Event]) -> Report {
    let operations: Vec<_> = operation::pair(events).into_iter().filter(|one| is_register(one.f)).collect();
    let mut report = Report { operations: operations.len(), ..Report::default() };
    served_never_falls(&operations, &mut report);
    for (key, operations) in operation::by_key(operations) {
        report.objects += 1;
        Object::new(&key, &operations, &mut report).judge();
    }
    report
}

fn is_register(verb: Verb) -> bool {
    matches!(verb, Verb::Read | Verb::Write | Verb::Cas)
}

/// A write whose position in the order is known.
#[derive(Clone, Copy, Debug)]
struct Placed {
    value: u64,
    invoke: u64,
    expect: Option<u64>,
    /// Line where the revision was learned.
    at: u64,
}

struct Object<'a> {
    key: &'a Arc<str>,
    operations: &'a [Operation],
    /// Revision → write.
    order: BTreeMap<u64, Placed>,
    /// Value → every operation that tried to write it: (line of invocation, demanded revision).
    tried: HashMap<u64, (u64, Option<u64>, Outcome)>,
    /// Value → revision.
    places: HashMap<u64, u64>,
    report: &'a mut Report,
}

impl<'a> Object<'a> {
    fn new(key: &'a Arc<str>, operations: &'a [Operation], report: &'a mut Report) -> Self {
        Self {
            key,
            operations,
            order: BTreeMap::new(),
            tried: HashMap::new(),
            places: HashMap::new(),
            report,
        }
    }

    fn judge(&mut self) {
        self.check_only_conflicts_are_refused();
        self.place_writes();
        self.place_writes_seen_by_reads();
        self.check_reads_match_writes();
        self.real_time();
        self.conditional_updates();
    }

    fn found(&mut self, invariant: &'static str, at: u64, words: String) {
        let key = Some(Arc::clone(self.key));
        self.report.findings.push(Finding { invariant, words, key, at: Some(at) });
    }

    /// Checks that only `If-Match` causes refusals, since registers are never deleted and requests are valid.
    fn check_only_conflicts_are_refused(&mut self) {
        for one in self.operations.iter().filter(|one| one.outcome == Outcome::Fail) {
            if let Some(error) = &one.error {
                self.found("registers stay available", one.complete, error.to_string());
            }
        }
    }

    /// Orders acknowledged writes by the revision in their response.
    fn place_writes(&mut self) {
        for one in self.operations {
            let Some(value) = written(one) else { continue };
            self.tried.insert(value, (one.invoke, one.expect, one.outcome));
            if one.outcome != Outcome::Ok {
                continue;
            }
            match one.revision {
                Some(revision) => self.place(revision, value, one.invoke, one.expect, one.complete),
                None => self.report.replayed += 1,
            }
        }
    }

    fn place(&mut self, revision: u64, value: u64, invoke: u64, expect: Option<u64>, at: u64) {
        if let Some(other) = self.order.get(&revision)
            && other.value != value
        {
            let words =
                format!("revision {revision} was assigned to the writes of both {} and {value}", other.value);
            self.found("revisions are unique", at, words);
            return;
        }
        if let Some(other) = self.places.insert(value, revision)
            && other != revision
        {
            let words = format!("value {value} has the revisions {other} and {revision}");
            self.found("a write is applied once", at, words);
            return;
        }
        self.order.insert(revision, Placed { value, invoke, expect, at });
    }

    /// Orders writes with an unknown outcome by the revision of a read of their value.
    fn place_writes_seen_by_reads(&mut self) {
        for one in self.operations {
            let Some((revision, value)) = shown(one) else { continue };
            if self.order.contains_key(&revision) {
                continue;
            }
            match self.tried.get(&value).copied() {
                Some((invoke, expect, Outcome::Unknown)) => {
                    self.report.unknown_seen += usize::from(!self.places.contains_key(&value));
                    self.place(revision, value, invoke, expect, one.complete);
                }
                Some((invoke, expect, Outcome::Ok)) if !self.places.contains_key(&value) => {
                    self.place(revision, value, invoke, expect, one.complete);
                }
                Some((_, _, Outcome::Fail)) => self.found(
                    "a refused write has no effect",
                    one.complete,
                    format!("value {value} was read at revision {revision}, but its write was refused"),
                ),
                Some((_, _, Outcome::Ok)) => self.found(
                    "a write is applied once",
                    one.complete,
                    format!(
                        "value {value} was read at revision {revision}, but its write was acknowledged at \
                         {:?}",
                        self.places.get(&value)
                    ),
                ),
                None => self.found(
                    "no phantom value",
                    one.complete,
                    format!("value {value} at revision {revision} was never written"),
                ),
            }
        }
    }

    fn check_reads_match_writes(&mut self) {
        for one in self.operations {
            if one.f != Verb::Read || one.outcome != Outcome::Ok {
                continue;
            }
            if let Value::Swap(name, label) = one.output {
                let words = format!("partial patch: the name is {name} and the label is {label}");
                self.found("a patch is atomic", one.complete, words);
                continue;
            }
            let Some((revision, value)) = shown(one) else {
                self.report.without_revision += 1;
                continue;
            };
            // A revision that could not be placed has been reported by the caller before this.
            let Some(write) = self.order.get(&revision).copied() else { continue };
            if write.value != value {
                let words = format!("revision {revision} is {}, but {value} was read", write.value);
                self.found("reads return the written value", one.complete, words);
            } else if write.invoke > one.complete {
                let words = format!("value {value} was read before its write began");
                self.found("no value from the future", one.complete, words);
            }
        }
    }

    /// Checks invariant 3.
    fn real_time(&mut self) {
        for (one, floor) in with_floors(self.operations, |one| self.witnessed(one)) {
            let Some(revision) = self.witnessed(one) else { continue };
            let behind = if written(one).is_some() { revision <= floor.0 } else { revision < floor.0 };
            if behind {
                let verb = if written(one).is_some() { "write" } else { "read" };
                let words = format!(
                    "a {verb} at revision {revision} began at line {} after revision {} had been \
                     acknowledged at line {}",
                    one.invoke, floor.0, floor.1
                );
                let at = if one.complete == u64::MAX { one.invoke } else { one.complete };
                self.found("real-time order", at, words);
            }
        }
    }

    /// Returns an operation's revision, from its response or from a read of its value.
    fn witnessed(&self, one: &Operation) -> Option<u64> {
        match (one.outcome, written(one)) {
            (Outcome::Fail, _) | (Outcome::Unknown, None) => None,
            (Outcome::Ok, None) => one.revision,
            (Outcome::Ok | Outcome::Unknown, Some(value)) => {
                one.revision.or(self.places.get(&value).copied())
            }
        }
    }

    fn conditional_updates(&mut self) {
        let mut skipped = Vec::new();
        for (revision, write) in &self.order {
            let Some(expect) = write.expect else { continue };
            // Values from before the first write (the creation) have no placed predecessor.
            let below = self.order.range(..revision).next_back().map(|(below, _)| *below);
            if expect >= *revision || below.is_some_and(|below| below > expect) {
                skipped.push((write.at, *revision, expect, below));
            }
        }
        for (at, revision, expect, below) in skipped {
            let words = format!(
                "the update to revision {revision} required revision {expect}, but follows {below:?}"
            );
            self.found("If-Match is exact", at, words);
        }
        self.check_refusals_are_explained();
    }

    fn check_refusals_are_explained(&mut self) {
        // An unobserved write may explain any later refusal.
        let unseen = (self.tried.iter())
            .filter(|(value, (_, _, outcome))| *outcome != Outcome::Fail && !self.places.contains_key(value))
            .map(|(_, (invoke, _, _))| *invoke)
            .min()
            .unwrap_or(u64::MAX);
        for one in self.operations {
            let (Verb::Cas, Outcome::Fail, Some(expect)) = (one.f, one.outcome, one.expect) else {
                continue;
            };
            let later = self.order.range(expect + 1..).any(|(_, write)| write.invoke < one.complete);
            if !later && unseen > one.complete {
                let words = format!("refused although revision {expect} was the latest");
                self.found("no spurious conflict", one.complete, words);
            }
        }
    }
}

/// Returns the value that an operation tries to write.
pub(super) fn written(one: &Operation) -> Option<u64> {
    match (one.f, &one.input) {
        (Verb::Write, Value::Number(value)) | (Verb::Cas, Value::Swap(_, value)) => Some(*value),
        _ => None,
    }
}

/// Returns the revision and value of a successful read.
fn shown(one: &Operation) -> Option<(u64, u64)> {
    match (one.f, one.outcome, one.revision, &one.output) {
        (Verb::Read, Outcome::Ok, Some(revision), Value::Number(value)) => Some((revision, *value)),
        _ => None,
    }
}

/// Pairs each operation with the highest `mark` of those that ended before it began, and the line of that
/// end.
fn with_floors(
    operations: &[Operation],
    mark: impl Fn(&Operation) -> Option<u64>,
) -> Vec<(&Operation, (u64, u64))> {
    let mut ended = operations.iter().sorted_by_key(|one| one.complete).peekable();
    let mut floor = (0, 0);
    let floors = operations.iter().map(|one| {
        while let Some(before) = ended.next_if(|before| before.complete < one.invoke) {
            floor = floor.max((mark(before).unwrap_or(0), before.complete));
        }
        (one, floor)
    });
    floors.collect()
}

/// Checks invariant 7 across all objects.
fn served_never_falls(operations: &[Operation], report: &mut Report) {
    for (one, floor) in with_floors(operations, |one| one.served) {
        if let Some(served) = one.served
            && served < floor.0
        {
            let words = format!(
                "served at log index {served} although index {} had been seen at line {}",
                floor.0, floor.1
            );
            let at = Some(one.complete);
            report.findings.push(Finding {
                invariant: "the log index never decreases",
                words,
                key: one.key.clone(),
                at,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::synthetic::Register, *};

    #[test]
    fn a_valid_history_of_100_000_operations_passes() {
        let events = Register::default().generate(100_000);
        let report = check(&events);
        assert_eq!(report.findings, []);
        assert_eq!(report.operations, 100_000);
        assert_eq!(report.without_revision, 0);
    }

    #[test]
    fn unknown_outcomes_pass_and_are_ordered_by_their_readers() {
        let events = Register { unknown: 4, ..Register::default() }.generate(20_000);
        let report = check(&events);
        assert_eq!(report.findings, []);
        assert!(report.unknown_seen > 100 && report.replayed > 100, "{report:?}");
    }

    #[test]
    fn planted_bugs_are_caught() {
        use super::super::synthetic::Bug;
        for (bug, invariant) in [
            (Bug::StaleRead, "real-time order"),
            (Bug::LostWrite, "real-time order"),
            (Bug::WrittenTwice, "a write is applied once"),
            (Bug::SkippedCas, "If-Match is exact"),
            (Bug::RefusedWithoutReason, "no spurious conflict"),
        ] {
            let events = Register { bug: Some(bug), ..Register::default() }.generate(20_000);
            let found = check(&events).findings;
            assert!(found.iter().any(|one| one.invariant == invariant), "{bug:?} was not found: {found:?}");
        }
    }

    #[test]
    fn a_falling_log_index_is_caught() {
        let mut events = Register::default().generate(1_000);
        let last = events.iter_mut().rev().find(|event| event.line.served.is_some());
        if let Some(event) = last {
            event.line.served = Some(1);
        }
        let found = check(&events).findings;
        assert!(found.iter().any(|one| one.invariant == "the log index never decreases"), "{found:?}");
    }
}
