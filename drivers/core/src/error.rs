//! Driver errors, classified by how the conductor must react.
//!
//! The messages end up in status reasons. No code matches on them. They may quote a tenant's API, so
//! `Display` cuts them.

use std::time::Duration;

use model::operation::Failure;
use openstack_client::Error as Cause;

/// A failed call to an engine or a provisioner.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The resource definitely does not exist.
    #[error("not found: {0:.4000}")]
    Gone(String),
    /// The backend is busy with this resource. Nothing was changed.
    #[error("busy: {reason:.4000}")]
    Busy {
        /// The backend's message.
        reason: String,
        /// The delay before a retry.
        retry_after: Duration,
    },
    /// The resource is in the wrong state for the call, as when pausing a stopped container. Nothing was
    /// changed.
    #[error("{0:.4000}")]
    State(String),
    /// A permanent rejection. Nothing was changed.
    #[error("{0:.4000}")]
    Refused(String),
    /// A transient failure. The call had no effect, or one that a retry completes.
    #[error("{0:.4000}")]
    Broken(String),
    /// A timeout, or the connection closed before the response. The effect may have happened, or may still.
    #[error("no response: {0:.4000}")]
    Timeout(String),
}

/// The six kinds of [`Error`], for counting and comparing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Class {
    /// See [`Error::Gone`].
    Gone,
    /// See [`Error::Busy`].
    Busy,
    /// See [`Error::State`].
    State,
    /// See [`Error::Refused`].
    Refused,
    /// See [`Error::Broken`].
    Broken,
    /// See [`Error::Timeout`].
    Timeout,
}

impl From<labels::Invalid> for Error {
    fn from(invalid: labels::Invalid) -> Self {
        Self::Refused(invalid.to_string())
    }
}

impl Error {
    /// Classifies the error of an OpenStack service, and prefixes its message with `what`.
    pub fn from_openstack(what: &str, error: &Cause) -> Self {
        let message = format!("{what}: {error}");
        match error {
            Cause::TimedOut { .. } | Cause::Lost { .. } => Self::Timeout(message),
            // Retrying does not fix an expired token or a wrong password.
            Cause::Credentials(_) => Self::Refused(message),
            error if error.is_transient() => Self::Broken(message),
            _ => Self::Refused(message),
        }
    }

    /// Returns the kind of error.
    pub fn class(&self) -> Class {
        match self {
            Self::Gone(_) => Class::Gone,
            Self::Busy { .. } => Class::Busy,
            Self::State(_) => Class::State,
            Self::Refused(_) => Class::Refused,
            Self::Broken(_) => Class::Broken,
            Self::Timeout(_) => Class::Timeout,
        }
    }
    /// Returns the kind of error as the Raft log stores it.
    pub fn failure(&self) -> Failure {
        match self {
            Self::Gone(_) => Failure::Gone,
            Self::State(_) => Failure::State,
            Self::Refused(_) => Failure::Refused,
            Self::Busy { .. } => Failure::Busy,
            Self::Broken(_) => Failure::Broken,
            Self::Timeout(_) => Failure::Unanswered,
        }
    }
    /// Returns whether a retry is pointless until something else changes.
    pub fn is_final(&self) -> bool {
        matches!(self, Self::Gone(_) | Self::State(_) | Self::Refused(_))
    }
    /// Returns whether the effect may have happened, or may still. An at-most-once step then ends as "outcome
    /// unknown".
    pub fn outcome_unknown(&self) -> bool {
        matches!(self, Self::Timeout(_))
    }
    /// Returns the delay that the backend asked for, if any.
    pub fn retry_after(&self) -> Option<Duration> {
        if let Self::Busy { retry_after, .. } = self { Some(*retry_after) } else { None }
    }
}
