//! Maps a failed operation to an HTTP error.
//!
//! An operation fails with the engine's message and the driver's classification. An invalid request is a 4xx.
//! An engine that is down, busy or failing is a 503, and an unknown result is a 502. Proxies retry a 503 on
//! their own, so at-most-once operations never return it: with the same idempotency key a retry only learns
//! that the command ran, and with another key it may run twice.

use model::{
    Class,
    operation::{Failure, Kind},
    peer::Ended,
};

use crate::error::Error;

/// Returns the error for an operation of `kind` that failed with the message `words`.
pub(crate) fn of(kind: Kind, failure: Failure, words: &str) -> Error {
    let class = match failure {
        Failure::State => Class::Conflict,
        Failure::Refused => Class::Invalid,
        // A create names its inputs in the body (400); an action names its target in the path (404).
        Failure::Gone if kind == Kind::ContainerCreate => Class::Invalid,
        Failure::Gone => Class::Missing,
        Failure::Busy | Failure::Broken | Failure::Late if !kind.at_most_once() => return Error::busy(words),
        Failure::Busy | Failure::Broken | Failure::Late | Failure::Unanswered => {
            return Error::bad_gateway(words);
        }
        Failure::None => return Error::engine(words),
    };
    Error::class(class, words)
}

/// Converts the engine's error at the end of a log or of a command's output.
pub(crate) fn of_stream(ended: &Ended) -> Error {
    of(Kind::ContainerExecute, ended.failure(), ended.reason.as_deref().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_kind_decides_client_or_server_error() {
        for (kind, failure, status) in [
            (Kind::ContainerCreate, Failure::Refused, 400),
            (Kind::ContainerCreate, Failure::Gone, 400),
            (Kind::ContainerCreate, Failure::Broken, 503),
            (Kind::ContainerStart, Failure::Busy, 503),
            (Kind::ContainerStart, Failure::Late, 503),
            (Kind::ContainerUnpause, Failure::State, 409),
            (Kind::ContainerStart, Failure::Gone, 404),
            (Kind::ContainerExecute, Failure::State, 409),
            (Kind::ContainerStop, Failure::Unanswered, 502),
            (Kind::ContainerReboot, Failure::Broken, 502),
            (Kind::ContainerExecute, Failure::Busy, 502),
            (Kind::ContainerStop, Failure::None, 500),
        ] {
            // The message does not matter.
            assert_eq!(of(kind, failure, "No such image: is not running").status(), status, "{failure:?}");
        }
    }
}
