//! The verdict of a run: true, false or unknown. Unknown is not a pass.

use std::{fmt, process::ExitCode};

use serde::{Deserialize, Serialize};

/// The verdict of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Verdict {
    /// Every invariant held and the run was broken enough to mean something.
    True,
    /// Nothing wrong was seen, but the run does not prove anything.
    Unknown,
    /// An invariant was violated.
    False,
}

impl Verdict {
    /// Maps a condition to true or false.
    pub fn of(holds: bool) -> Self {
        if holds { Self::True } else { Self::False }
    }

    /// Maps a coverage condition to true or unknown.
    pub fn enough(reached: bool) -> Self {
        if reached { Self::True } else { Self::Unknown }
    }

    /// Returns the worse of the two: false, then unknown, then true.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        self.max(other)
    }
}

impl From<Verdict> for ExitCode {
    fn from(verdict: Verdict) -> Self {
        Self::from(match verdict {
            Verdict::True => 0,
            Verdict::False => 1,
            Verdict::Unknown => 2,
        })
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::True => "true",
            Self::False => "false",
            Self::Unknown => "unknown",
        })
    }
}
