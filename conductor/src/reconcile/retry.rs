//! The retry policy for failed backend calls. Pure.

use std::time::Duration;

use drivers_core::Error;
use model::operation::Kind;
use raft::platform::RandomSource;

/// The first backoff; it doubles with every attempt.
const FIRST: Duration = Duration::from_millis(500);

/// The longest backoff, before jitter.
const LAST: Duration = Duration::from_secs(30);

/// The reason recorded for a call that was not made.
pub const NOT_CALLED: &str = "not called: the owner had no valid lease";

/// The consequence of a failed call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Try again after this time.
    Again(Duration),
    /// The operation fails with the backend's message.
    Fail,
    /// The call must not be repeated and its outcome is unknown.
    Unknown,
}

/// Decides whether to retry. `attempts` counts the operation's attempts by all owners, and `limit` is its
/// budget.
pub fn judge(kind: Kind, error: &Error, attempts: u32, limit: u32, rng: &dyn RandomSource) -> Verdict {
    if kind.at_most_once() {
        return match error {
            _ if error.outcome_unknown() => Verdict::Unknown,
            // Fail at once: the caller would not wait for another attempt.
            _ if kind.executes() => Verdict::Fail,
            // The call had no effect, so it may still run once.
            Error::Busy { .. } if attempts < limit => {
                Verdict::Again(pause(attempts, error.retry_after(), rng))
            }
            _ => Verdict::Fail,
        };
    }
    if error.is_final() || attempts >= limit {
        return Verdict::Fail;
    }
    Verdict::Again(pause(attempts, error.retry_after(), rng))
}

/// Returns the reason to record for a failed call. A transient error is often only a library's text, so a
/// cluster's operation that ends with one also gets a remedy.
pub fn reason(kind: Kind, error: &Error, verdict: &Verdict) -> String {
    if kind.updates() && *verdict == Verdict::Fail && !error.is_final() {
        return format!(
            "{:.700}; this did not end by itself, so look for its cause in the cluster's health, and then retry \
             the operation",
            error.to_string()
        );
    }
    error.to_string()
}

/// Returns the error for a call that was not made for lack of a lease; `None` if the step simply starts
/// again.
pub fn not_called(kind: Kind) -> Option<Error> {
    let busy = || Error::Busy { reason: NOT_CALLED.to_owned(), retry_after: FIRST };
    // As above, the caller of an execute is told at once.
    kind.executes().then(busy)
}

/// Returns the exponential backoff before another attempt: at least the backend's `asked` delay, plus up to
/// 50 % jitter.
pub fn pause(attempts: u32, asked: Option<Duration>, rng: &dyn RandomSource) -> Duration {
    let doubled = FIRST.saturating_mul(1 << attempts.saturating_sub(1).min(10)).min(LAST);
    let least = doubled.max(asked.unwrap_or_default());
    let half = u64::try_from(least.as_millis() / 2).unwrap_or(u64::MAX).max(1);
    least + Duration::from_millis(rng.number() % half)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Never;
    impl RandomSource for Never {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(0);
        }
    }

    fn timeout() -> Error {
        Error::Timeout("silence".to_owned())
    }

    #[test]
    fn transient_errors_are_retried_within_the_budget() {
        assert_eq!(judge(Kind::ContainerStart, &timeout(), 1, 3, &Never), Verdict::Again(FIRST));
        assert_eq!(judge(Kind::ContainerStart, &timeout(), 2, 3, &Never), Verdict::Again(FIRST * 2));
        assert_eq!(judge(Kind::ContainerStart, &timeout(), 3, 3, &Never), Verdict::Fail);
    }

    #[test]
    fn a_lasting_transient_error_gets_a_remedy() {
        let lasting = reason(Kind::ClusterResize, &timeout(), &Verdict::Fail);
        assert!(lasting.starts_with("no response: silence; ") && lasting.ends_with("retry the operation"));
        assert_eq!(reason(Kind::ClusterResize, &timeout(), &Verdict::Again(FIRST)), "no response: silence");
        assert_eq!(reason(Kind::ClusterResize, &Error::Refused("no".to_owned()), &Verdict::Fail), "no");
    }

    #[test]
    fn a_refusal_is_final() {
        assert_eq!(
            judge(Kind::ContainerCreate, &Error::Refused("no such image".to_owned()), 1, 9, &Never),
            Verdict::Fail
        );
    }

    #[test]
    fn output_reader_is_notified_of_a_skipped_call() {
        for kind in [Kind::ContainerExecute, Kind::WorkloadExecute] {
            let error = not_called(kind).unwrap();
            assert_eq!(judge(kind, &error, 1, 9, &Never), Verdict::Fail);
        }
        assert!(not_called(Kind::ContainerReboot).is_none(), "it has not run, so it may be begun again");
    }

    #[test]
    fn busy_backend_sets_the_retry_delay() {
        let busy =
            Error::Busy { reason: "update in progress".to_owned(), retry_after: Duration::from_secs(7) };
        assert_eq!(judge(Kind::ClusterUpdate, &busy, 1, 9, &Never), Verdict::Again(Duration::from_secs(7)));
        assert_eq!(judge(Kind::ContainerReboot, &busy, 1, 9, &Never), Verdict::Again(Duration::from_secs(7)));
        assert_eq!(judge(Kind::WorkloadExecute, &busy, 1, 9, &Never), Verdict::Fail);
    }

    #[test]
    fn at_most_once_call_is_not_retried_when_in_doubt() {
        assert_eq!(judge(Kind::ContainerReboot, &timeout(), 1, 9, &Never), Verdict::Unknown);
        assert_eq!(
            judge(Kind::ContainerExecute, &Error::Broken("reset".to_owned()), 1, 9, &Never),
            Verdict::Fail
        );
    }

    #[test]
    fn backoff_is_bounded() {
        assert_eq!(pause(60, None, &Never), LAST);
    }
}
