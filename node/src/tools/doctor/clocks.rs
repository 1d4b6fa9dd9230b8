//! Checks for clock skew against the cloud's services and the other members. Ordering never depends on wall
//! clocks, but timestamps and the validity of certificates and tokens do.

use http::header::DATE;
use openstack_client::HttpResponse;

use super::Finding;
use crate::server::{conditions::group::MAX_SKEW_MS, control::Report};

const CHECK: &str = "clocks";

/// The offset of a remote clock from ours.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Clock {
    whose: String,
    ahead_ms: i64,
}

impl Clock {
    /// Derives the offset from the `Date` header of a response that was sent at `here_ms` by our clock.
    pub(super) fn of(service: &str, response: &HttpResponse, here_ms: u64) -> Option<Self> {
        let date = response.headers.get(DATE)?.to_str().ok()?;
        let began_ms = jiff::fmt::rfc2822::parse(date).ok()?.timestamp().as_millisecond();
        // The header is truncated to seconds, so assume the middle of the second.
        let there_ms = began_ms.saturating_add(500);
        Some(Self {
            whose: service.to_owned(),
            ahead_ms: there_ms.saturating_sub(i64::try_from(here_ms).ok()?),
        })
    }
}

/// Returns the note for a member that does not run.
pub(super) fn not_compared() -> Finding {
    let found = "the local member is not running, so the other members' clocks were not compared";
    Finding::note(CHECK, found, "run this again once it is up")
}

/// Collects the other members' clocks from the local member's report.
pub(super) fn members(report: &Report) -> Vec<Clock> {
    let clocks = report.members.iter().filter(|member| member.number != report.asked);
    let clocks = clocks.filter_map(|member| {
        Some(Clock { whose: format!("member {}", member.number), ahead_ms: member.ahead_ms? })
    });
    clocks.collect()
}

/// Reports the clocks whose skew is too large.
pub(super) fn evaluate(clocks: &[Clock]) -> Vec<Finding> {
    let differ = |clock: &&Clock| clock.ahead_ms.saturating_abs() > MAX_SKEW_MS;
    let mut findings: Vec<Finding> = clocks.iter().filter(differ).map(apart).collect();
    if findings.is_empty() && !clocks.is_empty() {
        let found =
            format!("{} remote clocks are within {} s of this machine's", clocks.len(), MAX_SKEW_MS / 1000);
        findings.push(Finding::good(CHECK, found));
    }
    findings
}

fn apart(clock: &Clock) -> Finding {
    let side = if clock.ahead_ms > 0 { "ahead of" } else { "behind" };
    let found = format!(
        "the clock of {} is {} s {side} this machine's",
        clock.whose,
        clock.ahead_ms.saturating_abs() / 1000
    );
    Finding::fail(
        CHECK,
        found,
        "synchronize both hosts with NTP (chrony, systemd-timesyncd); timedatectl shows the status",
    )
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http::{HeaderMap, HeaderValue, StatusCode};

    use super::*;
    use crate::tools::doctor::Verdict;

    #[test]
    fn date_header_is_compared_with_the_response_time() {
        let mut headers = HeaderMap::new();
        headers.insert(DATE, HeaderValue::from_static("Thu, 01 Jan 1970 00:01:40 GMT"));
        let response = HttpResponse { status: StatusCode::OK, headers, body: Bytes::new() };
        let clock = |here_ms| Clock::of("Nova", &response, here_ms).unwrap();
        assert_eq!(clock(100_300).ahead_ms, 200);
        let fine = evaluate(&[clock(100_300), clock(98_000)]);
        assert_eq!(fine, [Finding::good(CHECK, "2 remote clocks are within 5 s of this machine's")]);
        let [slow, fast]: [Finding; 2] =
            evaluate(&[clock(100_300), clock(0), clock(160_500)]).try_into().unwrap();
        assert_eq!(
            (slow.verdict, slow.found.as_str()),
            (Verdict::Fail, "the clock of Nova is 100 s ahead of this machine's")
        );
        assert_eq!(fast.found, "the clock of Nova is 60 s behind this machine's");
        assert!(evaluate(&[]).is_empty());
        let silent = HttpResponse { headers: HeaderMap::new(), ..response };
        assert_eq!(Clock::of("Nova", &silent, 0), None);
    }
}
