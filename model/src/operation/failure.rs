//! The kinds of failure of a backend call. The driver classifies a failure, the log stores the kind, and all
//! decisions use it.
//!
//! The accompanying message is for display only; no code matches on it.

/// The reason why a step or an operation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Failure {
    /// No failure, or not that of a call.
    None = 0,
    /// The resource does not exist.
    Gone = 1,
    /// The resource is in the wrong state for the call.
    State = 2,
    /// The backend rejected the call, and will do so again.
    Refused = 3,
    /// The backend was busy; nothing changed.
    Busy = 4,
    /// A transient error.
    Broken = 5,
    /// No response: the call may have taken effect, or may still.
    Unanswered = 6,
    /// The deadline passed without any other failure.
    Late = 7,
}

/// The prospects of a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Outlook {
    /// A retry may succeed.
    Transient,
    /// A retry is pointless until something else changes.
    Permanent,
    /// The call may have taken effect.
    Unknown,
}

impl Failure {
    /// Returns the display name.
    pub fn word(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gone => "gone",
            Self::State => "state",
            Self::Refused => "refused",
            Self::Busy => "busy",
            Self::Broken => "broken",
            Self::Unanswered => "unanswered",
            Self::Late => "late",
        }
    }
    /// Returns the prospects of a retry, or `None` if nothing failed.
    pub fn outlook(self) -> Option<Outlook> {
        match self {
            Self::None => None,
            Self::Gone | Self::State | Self::Refused => Some(Outlook::Permanent),
            Self::Busy | Self::Broken | Self::Late => Some(Outlook::Transient),
            Self::Unanswered => Some(Outlook::Unknown),
        }
    }
}

impl Outlook {
    /// Returns the display name.
    pub fn word(self) -> &'static str {
        match self {
            Self::Transient => "transient",
            Self::Permanent => "permanent",
            Self::Unknown => "unknown outcome",
        }
    }
}
