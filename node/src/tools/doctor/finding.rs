//! The result of a check. Field and variant names are part of the `--json` format.

use api::{Condition, Severity};
use serde::Serialize;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    /// The check passed.
    Good,
    /// Possibly intended, but worth knowing.
    Note,
    /// The check failed.
    #[serde(rename = "mend")]
    Fail,
}

impl Verdict {
    /// Returns the label shown in the table.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Good => "ok",
            Self::Note => "note",
            Self::Fail => "FAIL",
        }
    }
}

/// One result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// The check's name.
    pub(crate) about: &'static str,
    /// The severity.
    pub(crate) verdict: Verdict,
    /// The observation.
    pub(crate) found: String,
    /// The suggested fix; empty if none is needed.
    pub(crate) cure: String,
}

impl Finding {
    /// Shows a condition. Only an alarm fails the check.
    pub(super) fn of(about: &'static str, condition: &Condition) -> Self {
        let verdict = if condition.severity == Severity::Alarm { Verdict::Fail } else { Verdict::Note };
        Self { about, verdict, found: condition.problem.clone(), cure: condition.remedy.clone() }
    }

    /// Creates a passing finding.
    pub(super) fn good(about: &'static str, found: impl ToString) -> Self {
        Self { about, verdict: Verdict::Good, found: found.to_string(), cure: String::new() }
    }

    /// Creates a note, with the fix in case the situation is unintended.
    pub(super) fn note(about: &'static str, found: impl ToString, cure: impl ToString) -> Self {
        Self { about, verdict: Verdict::Note, found: found.to_string(), cure: cure.to_string() }
    }

    /// Creates a failure with its fix.
    pub(super) fn fail(about: &'static str, found: impl ToString, cure: impl ToString) -> Self {
        Self { about, verdict: Verdict::Fail, found: found.to_string(), cure: cure.to_string() }
    }
}
