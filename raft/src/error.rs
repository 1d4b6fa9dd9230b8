//! Errors returned by [`Handle`](crate::Handle).

use std::time::Duration;

use model::MemberId;

/// A request to the Raft group failed, or its outcome is unknown.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// No leader was known in time. A write with this error was not accepted.
    #[error("no leader; try again in {} ms", retry_after.as_millis())]
    NoLeader {
        /// The suggested delay before a retry.
        retry_after: Duration,
    },
    /// The deadline passed. **The outcome of a write is unknown**: it may have been applied or may still be.
    #[error("the request timed out; the outcome is unknown")]
    Timeout,
    /// Too many requests are in flight; this one was not accepted.
    #[error("too many requests in flight; try again in {} ms", retry_after.as_millis())]
    Overloaded {
        /// The suggested delay before a retry.
        retry_after: Duration,
    },
    /// This member has stopped or is stopping. A write with this error may or may not have been accepted.
    #[error("this member has stopped: {0}")]
    Fatal(String),
    /// The state cannot be read.
    #[error("storage: {0}")]
    Storage(String),
    /// The request is invalid in the current state; a retry will not help.
    #[error("{0}")]
    Refused(String),
    /// The request cannot be served now, but a retry may succeed, possibly on another member. A write may
    /// have been applied.
    #[error("temporarily unavailable: {0}")]
    NotNow(String),
    /// The other member could not be reached, or the connection broke before its response.
    #[error("member {to} cannot be reached: {reason}")]
    Unreachable {
        /// The member that was called.
        to: MemberId,
        /// The transport error.
        reason: String,
    },
    /// The command exceeds the size limit of a log entry.
    #[error("a command of {size} bytes is larger than the limit of {limit} bytes")]
    TooLarge {
        /// Bytes of the encoded command.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
}

impl Error {
    /// Whether the same request may succeed later without a change by the caller. For writes this says
    /// nothing about whether the first attempt took effect; see [`Error::Timeout`].
    pub fn retryable(&self) -> bool {
        match self {
            Self::NoLeader { .. }
            | Self::Timeout
            | Self::Overloaded { .. }
            | Self::Unreachable { .. }
            | Self::NotNow(_)
            | Self::Fatal(_) => true,
            Self::Storage(_) | Self::Refused(_) | Self::TooLarge { .. } => false,
        }
    }

    /// Returns the suggested delay before a retry, if there is one.
    pub fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::NoLeader { retry_after } | Self::Overloaded { retry_after } => Some(*retry_after),
            _ => None,
        }
    }

    /// Wraps an error from reading or decoding the state.
    pub(crate) fn storage(error: impl std::fmt::Display) -> Self {
        Self::Storage(error.to_string())
    }
}
