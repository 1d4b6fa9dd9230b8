//! The result of a campaign: tables, findings, coverage and verdict.

use std::fmt;

use itertools::Itertools;

use super::Table;
use crate::{
    Error, Verdict,
    check::{Finding, coverage::Coverage, timeline},
    history::Event,
};

/// More findings than this are only counted.
const MOST_FINDINGS: usize = 12;

/// The results of a campaign.
#[derive(Debug, Default)]
pub struct Summary {
    tables: Vec<Table>,
    findings: Vec<String>,
    further: usize,
    coverage: Vec<(String, Coverage)>,
    notes: Vec<String>,
    missed: Vec<String>,
    harness: Vec<String>,
}

impl Summary {
    /// Adds a table.
    pub fn table(&mut self, table: Table) {
        self.tables.push(table);
    }

    /// Adds findings; the first of them with the lines of the history around it.
    pub fn findings(&mut self, findings: &[Finding], events: &[Event]) {
        for finding in findings {
            if self.findings.len() >= MOST_FINDINGS {
                self.further += 1;
                continue;
            }
            let mut words = finding.to_string();
            if self.findings.is_empty() && finding.at.is_some() {
                words.push('\n');
                words.push_str(&timeline::around(finding, events));
            }
            self.findings.push(words);
        }
    }

    /// Adds a finding that does not come from a history checker.
    pub fn finding(&mut self, words: impl Into<String>) {
        self.findings.push(words.into());
    }

    /// Adds an error as a finding. Returns whether there was none.
    pub fn check(&mut self, result: Result<(), Error>) -> bool {
        result.map_err(|error| self.finding(error.to_string())).is_ok()
    }

    /// Adds the coverage of a part.
    pub fn coverage(&mut self, part: &str, coverage: Coverage) {
        self.coverage.push((part.to_owned(), coverage));
    }

    /// Adds a line for the reader.
    pub fn note(&mut self, words: impl Into<String>) {
        self.notes.push(words.into());
    }

    /// Adds a figure that is worse than its target: the verdict is false although nothing is wrong.
    pub fn missed(&mut self, words: impl Into<String>) {
        self.missed.push(words.into());
    }

    /// Adds the error that ended a part. A timeout or an unexpected exit is a violation; any other error
    /// makes the verdict unknown.
    pub fn error(&mut self, part: &str, error: &Error) {
        let words = format!("{part}: {error}");
        match error {
            Error::Late { .. } | Error::Ended { .. } => self.findings.push(format!("liveness: {words}")),
            _ => self.harness.push(words),
        }
    }

    /// Joins the result of a part, or the error that ended it.
    pub fn add(&mut self, part: &str, result: Result<Self, Error>) {
        let Ok(other) = result.map_err(|error| self.error(part, &error)) else { return };
        self.tables.extend(other.tables);
        self.findings.extend(other.findings);
        self.further += other.further;
        self.coverage.extend(other.coverage);
        self.notes.extend(other.notes);
        self.missed.extend(other.missed);
        self.harness.extend(other.harness);
    }

    /// Returns one line per reason why the verdict is not true, violations first.
    pub fn problems(&self) -> Vec<String> {
        let reported = self.findings.iter().chain(&self.missed).chain(&self.harness);
        let reported = reported.map(|words| words.lines().next().unwrap_or_default().to_owned());
        let counters = self
            .coverage
            .iter()
            .flat_map(|(_, coverage)| coverage.counters())
            .filter(|one| one.count < one.least);
        reported
            .chain(counters.map(|one| format!("too few {}: {} of {}", one.name, one.count, one.least)))
            .collect()
    }

    /// Returns whether an invariant was violated.
    pub fn has_findings(&self) -> bool {
        !self.findings.is_empty()
    }

    /// Returns whether insufficient coverage is the only reason why the verdict is not true.
    pub fn lacks_only_coverage(&self) -> bool {
        self.verdict() == Verdict::Unknown && self.harness.is_empty()
    }

    /// Returns false after a violation or a missed target, and unknown if coverage was insufficient.
    pub fn verdict(&self) -> Verdict {
        let safe = Verdict::of(self.findings.is_empty() && self.missed.is_empty());
        let covered = self.coverage.iter().map(|(_, one)| one.verdict());
        covered.fold(safe, Verdict::and).and(Verdict::enough(self.harness.is_empty()))
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for table in &self.tables {
            write!(formatter, "{table}")?;
        }
        writeln!(formatter)?;
        for note in &self.notes {
            writeln!(formatter, "{note}")?;
        }
        for (part, coverage) in &self.coverage {
            let counters = coverage.counters().iter().map(|one| {
                let mark = if one.count >= one.least { "" } else { " TOO FEW" };
                format!("{} {}/{}{mark}", one.name, one.count, one.least)
            });
            writeln!(formatter, "coverage {part}: {}", counters.collect::<Vec<_>>().join(", "))?;
        }
        for (label, lines) in
            [("HARNESS", &self.harness), ("TARGET MISSED", &self.missed), ("VIOLATION", &self.findings)]
        {
            lines.iter().try_for_each(|words| writeln!(formatter, "{label}  {words}"))?;
        }
        if self.further > 0 {
            writeln!(formatter, "VIOLATION  … and {} more", self.further)?;
        }
        writeln!(formatter, "verdict: {}", self.verdict())
    }
}

/// Returns a nearest-rank quantile of durations, or 0 if there are none.
pub fn quantile(values: &[u64], percent: usize) -> u64 {
    let rank = (values.len() * percent).div_ceil(100).saturating_sub(1);
    values.iter().copied().sorted_unstable().nth(rank).unwrap_or(0)
}

/// Converts a count to a float.
pub fn number(count: impl TryInto<u32>) -> f64 {
    count.try_into().map_or(f64::INFINITY, f64::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_nearest_rank() {
        assert_eq!(quantile(&[], 50), 0);
        assert_eq!(quantile(&[1, 2, 3, 4], 50), 2);
        assert_eq!(quantile(&[1, 2, 3], 50), 2);
        assert_eq!(quantile(&[1, 2, 3], 100), 3);
    }

    #[test]
    fn nothing_found_without_coverage_is_not_a_pass() {
        let mut summary = Summary::default();
        summary.coverage("x", Coverage::default().with("kills", 0, 1));
        assert_eq!(summary.verdict(), Verdict::Unknown);
        assert!(summary.lacks_only_coverage());
        summary.error("run", &Error::Setup("no host".to_owned()));
        assert!(!summary.lacks_only_coverage());
        summary.finding("lost\nhistory");
        assert_eq!(summary.problems(), ["lost", "run: no host", "too few kills: 0 of 1"]);
        assert_eq!(summary.verdict(), Verdict::False);
    }
}
