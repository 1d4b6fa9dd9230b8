//! Maps failed Kubernetes calls to [`Error`].

use std::{error::Error as Source, time::Duration};

use drivers_core::Error;
use serde::Deserialize;

use crate::{causes, kubernetes::lenient};

/// Backoff after an overload response without `Retry-After`.
const OVERLOAD_BACKOFF: Duration = Duration::from_secs(2);
/// The cap on `Retry-After`.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
/// The characters of an unparsable response that an error quotes.
const MAX_EXCERPT: usize = 200;

/// A failed call. Error responses stay raw, so that callers can interpret the status code.
#[derive(Debug)]
pub enum CallError {
    /// An error response.
    Response(ErrorResponse),
    /// A failure without a response.
    Error(Error),
}

/// A response with an error status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorResponse {
    /// The HTTP status.
    pub(crate) status: u16,
    /// The human-readable message.
    pub(crate) message: String,
    /// The capped `Retry-After` header.
    pub(crate) retry_after: Option<Duration>,
}

/// The object that explains an error.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    message: String,
    details: Details,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Details {
    causes: Vec<Cause>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Cause {
    reason: String,
    message: String,
}

impl ErrorResponse {
    /// Parses a response whose body is usually a `Status` object.
    pub(crate) fn read(status: u16, body: &[u8], retry_after: Option<&str>) -> Self {
        let reported: Status = lenient::read(&serde_json::from_slice(body).unwrap_or_default());
        let message = if reported.message.is_empty() {
            format!("HTTP {status}: {}", excerpt(&String::from_utf8_lossy(body)))
        } else {
            let mut sentences = vec![reported.message.as_str()];
            sentences.extend(budgets(&reported));
            sentences.join(" ")
        };
        let seconds = retry_after.and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs);
        Self { status, message, retry_after: seconds.map(|pause| pause.min(MAX_RETRY_AFTER)) }
    }
}

/// Shortens a body that is no `Status`. That of `/readyz` has a line for each of some 30 checks, and the
/// passed ones would hide the failed.
fn excerpt(body: &str) -> String {
    let lines: Vec<_> = body.trim().lines().filter(|line| !line.starts_with("[+]")).collect();
    lines.join("\n").chars().take(MAX_EXCERPT).collect()
}

/// Returns the causes that name the PodDisruptionBudget of a refused eviction, which the message itself does
/// not.
fn budgets(status: &Status) -> impl Iterator<Item = &str> {
    status
        .details
        .causes
        .iter()
        .filter(|cause| cause.reason == "DisruptionBudget" && !cause.message.is_empty())
        .map(|cause| cause.message.as_str())
}

impl CallError {
    /// Returns whether the server responded with `status`.
    pub fn is(&self, status: u16) -> bool {
        matches!(self, Self::Response(response) if response.status == status)
    }
}

impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

impl From<CallError> for Error {
    fn from(failure: CallError) -> Self {
        let ErrorResponse { status, message, retry_after } = match failure {
            CallError::Error(error) => return error,
            CallError::Response(response) => response,
        };
        match status {
            404 => Self::Gone(message),
            409 => Self::State(message),
            429 | 503 => Self::Busy { reason: message, retry_after: retry_after.unwrap_or(OVERLOAD_BACKOFF) },
            410 => Self::Broken(message),
            400..=499 | 501 => Self::Refused(message),
            // A gateway gave up on a request that may have taken effect.
            502 | 504 => Self::Timeout(message),
            _ => Self::Broken(message),
        }
    }
}

impl From<kube::Error> for CallError {
    fn from(failure: kube::Error) -> Self {
        let message = describe(&failure);
        Self::Error(match failure {
            kube::Error::Api(status) => {
                return Self::Response(ErrorResponse {
                    status: status.code,
                    message: status.message.clone(),
                    retry_after: None,
                });
            }
            kube::Error::Service(_) if connecting(&failure) => {
                Error::Broken(format!("cannot connect to the Kubernetes API: {message}"))
            }
            kube::Error::Service(_) | kube::Error::HyperError(_) => {
                Error::Timeout(format!("lost the connection to the Kubernetes API: {message}"))
            }
            kube::Error::RustlsTls(_) | kube::Error::Auth(_) => {
                Error::Refused(format!("invalid cluster credentials: {message}"))
            }
            kube::Error::UpgradeConnection(_) => {
                Error::Broken(format!("the Kubernetes API refused the exec connection: {message}"))
            }
            _ => Error::Broken(format!("invalid response from the Kubernetes API: {message}")),
        })
    }
}

/// Leaves out the wrappers of kube and hyper, which name only their own variants.
fn describe(failure: &kube::Error) -> String {
    let kube::Error::Service(service) = failure else { return causes(failure) };
    match service.source() {
        Some(cause) if service.is::<hyper_util::client::legacy::Error>() => causes(cause),
        _ => causes(&**service),
    }
}

/// Returns whether connecting failed, so that the request cannot have had an effect.
fn connecting(failure: &kube::Error) -> bool {
    let mut next: Option<&(dyn Source + 'static)> = failure.source();
    while let Some(cause) = next {
        if let Some(client) = cause.downcast_ref::<hyper_util::client::legacy::Error>() {
            return client.is_connect();
        }
        next = cause.source();
    }
    false
}

#[cfg(test)]
mod tests {
    use drivers_core::Class;

    use super::*;

    #[test]
    fn response_is_classified_by_status() {
        let class = |status| Error::from(CallError::Response(ErrorResponse::read(status, b"", None))).class();
        assert_eq!(
            [400, 401, 403, 404, 409, 410, 422, 429, 500, 502, 503, 504].map(class),
            [
                Class::Refused,
                Class::Refused,
                Class::Refused,
                Class::Gone,
                Class::State,
                Class::Broken,
                Class::Refused,
                Class::Busy,
                Class::Broken,
                Class::Timeout,
                Class::Busy,
                Class::Timeout,
            ]
        );
    }

    #[test]
    fn error_keeps_the_server_message() {
        let reported =
            ErrorResponse::read(404, br#"{"kind":"Status","message":"pods \"web\" not found"}"#, None);
        assert_eq!(reported.message, "pods \"web\" not found");
        assert_eq!(
            ErrorResponse::read(500, b" [+]ping ok\n[-]etcd failed\n", None).message,
            "HTTP 500: [-]etcd failed"
        );
        let busy = Error::from(CallError::Response(ErrorResponse::read(429, b"{}", Some("7"))));
        assert_eq!(busy.retry_after(), Some(Duration::from_secs(7)));
        assert_eq!(ErrorResponse::read(429, b"{}", Some("86400")).retry_after, Some(MAX_RETRY_AFTER));
    }
}
