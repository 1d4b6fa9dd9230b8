//! Errors of requests to OpenStack services.

use std::time::Duration;

use crate::rejection::{Cause, Rejection};

/// A failed request. Messages never contain tokens or secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No connection: the request was certainly not received.
    #[error("{service} cannot be reached: {reason}")]
    Unreachable {
        /// The service's name.
        service: String,
        /// The cause.
        reason: String,
    },
    /// The connection broke before the response was complete. The request may have taken effect, or still
    /// may.
    #[error("the connection to {service} was lost: {reason}")]
    Lost {
        /// The service's name.
        service: String,
        /// The cause.
        reason: String,
    },
    /// The request timed out and may still take effect.
    #[error("the request to {service} timed out after {limit:?}")]
    TimedOut {
        /// The service's name.
        service: String,
        /// The timeout.
        limit: Duration,
    },
    /// The service returned an error status.
    #[error("{service} answered {status}: {message}")]
    Refused {
        /// The service's name.
        service: String,
        /// Its HTTP status, 300 to 599.
        status: u16,
        /// Its error message.
        message: String,
    },
    /// The response could not be parsed.
    #[error("{service} sent an invalid response: {reason}")]
    InvalidResponse {
        /// The service's name.
        service: String,
        /// The cause.
        reason: String,
    },
    /// Keystone rejected the session's credentials or token.
    #[error("Keystone rejected the credentials: {0}")]
    Credentials(String),
    /// Keystone refuses a service account.
    #[error(transparent)]
    Rejected(Rejection),
    /// The catalog has no such service.
    #[error("the service catalog has no endpoint for {service}{region} (interface {interface})")]
    NoEndpoint {
        /// The service's name.
        service: String,
        /// ` in region X`, or empty.
        region: String,
        /// The requested interface.
        interface: &'static str,
    },
    /// The configuration is invalid.
    #[error("{0}")]
    Settings(String),
}

impl Error {
    /// Returns the HTTP status of an error response.
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Refused { status, .. } => Some(*status),
            _ => None,
        }
    }

    /// Whether the error is transient, so that the same request may succeed later.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. }
            | Self::Lost { .. }
            | Self::TimedOut { .. }
            | Self::InvalidResponse { .. }
            | Self::Credentials(_) => true,
            // An operator may be in the middle of changing the password.
            Self::Rejected(rejection) => !matches!(rejection.cause, Cause::NoRole(_)),
            Self::Refused { status, .. } => *status >= 500 || *status == 429,
            Self::NoEndpoint { .. } | Self::Settings(_) => false,
        }
    }
}
