//! The search checker: looks for *any* linearization that explains the history.
//!
//! It ignores revisions and log indexes, so it also covers responses without them and cross-checks the index
//! checker. The algorithm is just-in-time linearization. It walks the events and keeps every configuration
//! (register value, set of pending operations already linearized) that explains them so far. When an
//! operation completes, each configuration must linearize it, possibly after other pending operations in any
//! order. Configurations that cannot are dropped, and if none remains, that event is a violation. Operations
//! without an effect are linearized as soon as they fit, since waiting never helps them.
//!
//! **Unknown outcomes** would stay pending forever, each doubling the work. As in etcd's robustness tests, a
//! write whose unique value was read must have happened before that read completed, which becomes its end. An
//! unobserved write is dropped. It could only explain conditional updates refused while it was pending, so
//! those are dropped too, and counted.
//!
//! The cost is exponential in the concurrent operations on one object, which workloads limit to 12.

use std::{collections::HashMap, sync::Arc};

use itertools::Itertools;
use rustc_hash::FxHashSet;

use super::{Finding, Operation, Outcome, index::written, operation};
use crate::history::{Event, Value, Verb};

/// Give up on an object with more configurations than this: the verdict is then unknown.
const MOST_CONFIGURATIONS: usize = 200_000;
/// Bits of the set of pending operations.
const SLOTS: usize = 64;

/// The result of the search checker.
#[derive(Debug, Default)]
pub struct Report {
    /// Operations checked.
    pub operations: usize,
    /// Objects checked.
    pub objects: usize,
    /// The most configurations held at once: the price of concurrency.
    pub configurations: usize,
    /// Operations with an unknown outcome whose effect was observed.
    pub unknown_seen: usize,
    /// Operations with an unknown outcome that were never observed, and were dropped.
    pub unknown_unseen: usize,
    /// Refused conditional updates that such an operation might explain, left out.
    pub relaxed: usize,
    /// Objects with too many operations in flight to be searched.
    pub given_up: usize,
    /// Violations.
    pub findings: Vec<Finding>,
}

/// Checks a register history, one object at a time.
pub fn check(events: &[Event]) -> Report {
    let mut report = Report::default();
    for (key, operations) in operation::by_key(operation::pair(events)) {
        report.objects += 1;
        let steps = steps(&operations, &mut report);
        report.operations += steps.len();
        match walk(&steps) {
            Walked::Explained { configurations } => {
                report.configurations = report.configurations.max(configurations);
            }
            Walked::GivenUp => report.given_up += 1,
            Walked::Impossible { at, possible } => report.findings.push(Finding {
                invariant: "a linearization exists",
                words: format!("no order explains this response; possible values: {possible:?}"),
                key: Some(Arc::clone(&key)),
                at: Some(at),
            }),
        }
    }
    report
}

/// The effect of an operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Read(u64),
    Write(u64),
    Swap(u64, u64),
    /// A conditional update that was refused: the value was another.
    Refused(u64),
}

impl Action {
    /// Changes nothing and fits here.
    fn fits(self, value: u64) -> bool {
        match self {
            Self::Read(seen) => seen == value,
            Self::Refused(wanted) => wanted != value,
            Self::Write(_) | Self::Swap(..) => false,
        }
    }

    /// Returns the new value, if the action is a change and is possible on `value`.
    fn change(self, value: u64) -> Option<u64> {
        match self {
            Self::Write(new) => Some(new),
            Self::Swap(old, new) => (old == value).then_some(new),
            Self::Read(_) | Self::Refused(_) => None,
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Step {
    action: Action,
    /// Twice the event index, plus one. A patched end comes just before the end of the observing read.
    begin: u64,
    end: u64,
}

/// Operations of one object as steps that all begin and end.
fn steps(operations: &[Operation], report: &mut Report) -> Vec<Step> {
    let sightings = sightings(operations);
    let mut unseen_since = u64::MAX;
    let mut steps = Vec::with_capacity(operations.len());
    for one in operations {
        let Some(action) = action(one) else { continue };
        let begin = one.invoke * 2 + 1;
        if one.outcome != Outcome::Unknown {
            steps.push(Step { action, begin, end: one.complete * 2 + 1 });
        } else if let Some(line) = written(one).and_then(|value| sightings.get(&value)) {
            report.unknown_seen += 1;
            steps.push(Step { action, begin, end: (line * 2).max(begin + 1) });
        } else {
            report.unknown_unseen += 1;
            unseen_since = unseen_since.min(begin);
        }
    }
    let before = steps.len();
    steps.retain(|step| !matches!(step.action, Action::Refused(_)) || step.end < unseen_since);
    report.relaxed += before - steps.len();
    steps
}

/// Maps each value to the earliest event by which it had certainly been read.
fn sightings(operations: &[Operation]) -> HashMap<u64, u64> {
    let mut first = HashMap::new();
    for one in operations.iter().filter(|one| one.outcome == Outcome::Ok) {
        let seen = match (&one.f, &one.input, &one.output) {
            (Verb::Read, _, Value::Number(value)) | (Verb::Cas, Value::Swap(value, _), _) => *value,
            _ => continue,
        };
        let line = first.entry(seen).or_insert(one.complete);
        *line = one.complete.min(*line);
    }
    first
}

/// Returns `None` for an operation that says nothing about the register.
fn action(one: &Operation) -> Option<Action> {
    match (one.f, &one.input, &one.output, one.outcome) {
        (Verb::Read, _, Value::Number(value), Outcome::Ok) => Some(Action::Read(*value)),
        (Verb::Write, Value::Number(value), _, Outcome::Ok | Outcome::Unknown) => Some(Action::Write(*value)),
        (Verb::Cas, Value::Swap(old, new), _, Outcome::Ok | Outcome::Unknown) => {
            Some(Action::Swap(*old, *new))
        }
        (Verb::Cas, Value::Swap(old, _), _, Outcome::Fail) => Some(Action::Refused(*old)),
        _ => None,
    }
}

enum Walked {
    Explained { configurations: usize },
    Impossible { at: u64, possible: Vec<u64> },
    GivenUp,
}

/// The register's value and the pending operations that are linearized already.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Configuration {
    value: u64,
    done: u64,
}

/// With a cheap hash: the sets hold two small numbers and are the hot spot.
type Set = FxHashSet<Configuration>;

/// The operations in flight, by slot.
struct Pending {
    slots: [Option<Action>; SLOTS],
    used: u64,
    places: HashMap<usize, usize>,
}

fn walk(steps: &[Step]) -> Walked {
    let edges = steps
        .iter()
        .enumerate()
        .flat_map(|(place, step)| [(step.begin, place, true), (step.end, place, false)])
        .sorted_unstable();
    let mut pending = Pending { slots: [None; SLOTS], used: 0, places: HashMap::new() };
    let mut current = Set::default();
    current.insert(Configuration { value: 0, done: 0 });
    let mut most = 1;
    for (line, place, begins) in edges {
        let Some(step) = steps.get(place) else { continue };
        if begins {
            if !pending.begin(place, step.action, &mut current) {
                return Walked::GivenUp;
            }
            continue;
        }
        let Some(slot) = pending.places.remove(&place) else { continue };
        let after = pending.end(slot, &current);
        if after.is_empty() {
            let possible = current.iter().map(|one| one.value).sorted_unstable().dedup().take(8).collect();
            return Walked::Impossible { at: line / 2, possible };
        }
        most = most.max(after.len());
        current = after;
        if most > MOST_CONFIGURATIONS {
            return Walked::GivenUp;
        }
    }
    Walked::Explained { configurations: most }
}

impl Pending {
    /// Takes a slot; false when all are taken.
    fn begin(&mut self, place: usize, action: Action, current: &mut Set) -> bool {
        let slot = (!self.used).trailing_zeros() as usize;
        let Some(entry) = self.slots.get_mut(slot) else { return false };
        *entry = Some(action);
        self.used |= 1 << slot;
        self.places.insert(place, slot);
        if matches!(action, Action::Read(_) | Action::Refused(_)) {
            *current = current
                .iter()
                .map(|one| {
                    let fits = u64::from(action.fits(one.value));
                    Configuration { done: one.done | (fits << slot), ..*one }
                })
                .collect();
        }
        true
    }

    /// Frees a slot. Returns every configuration in which its operation is linearized, with its bit cleared.
    fn end(&mut self, slot: usize, current: &Set) -> Set {
        let bit = 1 << slot;
        let mut after = Set::default();
        let mut seen = Set::default();
        let mut open: Vec<Configuration> = current.iter().copied().collect();
        while let Some(one) = open.pop() {
            if one.done & bit != 0 {
                after.insert(Configuration { done: one.done & !bit, ..one });
            } else if seen.insert(one) {
                open.extend(self.changes(one));
            }
        }
        self.used &= !bit;
        after
    }

    /// Returns the configurations after one more change, with all greedy operations linearized.
    fn changes(&self, from: Configuration) -> impl Iterator<Item = Configuration> {
        let mut left = self.used & !from.done;
        std::iter::from_fn(move || {
            while left != 0 {
                let slot = left.trailing_zeros() as usize;
                left &= left - 1;
                let action = self.slots.get(slot).copied().flatten();
                if let Some(value) = action.and_then(|action| action.change(from.value)) {
                    return Some(self.greedy(value, from.done | (1 << slot)));
                }
            }
            None
        })
    }

    fn greedy(&self, value: u64, mut done: u64) -> Configuration {
        let mut left = self.used & !done;
        while left != 0 {
            let slot = left.trailing_zeros() as usize;
            left &= left - 1;
            if self.slots.get(slot).copied().flatten().is_some_and(|action| action.fits(value)) {
                done |= 1 << slot;
            }
        }
        Configuration { value, done }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::synthetic::{Bug, Register},
        *,
    };

    #[test]
    fn a_valid_history_of_100_000_operations_passes() {
        let report = check(&Register::default().generate(100_000));
        assert_eq!(report.findings, []);
        assert_eq!((report.operations, report.given_up), (100_000, 0));
    }

    #[test]
    fn twelve_clients_that_are_always_busy_are_still_searched() {
        let report = check(&Register { clients: 12, ..Register::default() }.generate(10_000));
        assert_eq!(report.findings, []);
        assert_eq!(report.given_up, 0);
    }

    #[test]
    fn unknown_outcomes_pass() {
        let report = check(&Register { unknown: 4, ..Register::default() }.generate(20_000));
        assert_eq!(report.findings, []);
        assert!(report.unknown_seen > 50 && report.unknown_unseen > 50, "{report:?}");
        assert_eq!(report.given_up, 0);
    }

    #[test]
    fn planted_bugs_are_caught() {
        for bug in
            [Bug::StaleRead, Bug::LostWrite, Bug::WrittenTwice, Bug::SkippedCas, Bug::RefusedWithoutReason]
        {
            let report = check(&Register { bug: Some(bug), ..Register::default() }.generate(20_000));
            assert_eq!(report.findings.len(), 1, "{bug:?} was not found");
        }
    }

    #[test]
    fn a_stale_read_is_caught_at_the_exact_line() {
        let mut register = Register { bug: Some(Bug::StaleRead), ..Register::default() };
        let events = register.generate(100_000);
        let report = check(&events);
        assert_eq!(report.findings.first().and_then(|one| one.at), register.planted_at);
    }
}
