//! The delays and failures that the backend injects into calls.

use std::time::Duration;

use super::{BackendRequest, Caller};
use crate::RandomSource;

/// The backend's delays and failures. Percentages refer to mutating calls; reads are only delayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// Whether changes of a lower epoch than the highest seen are refused.
    pub fence: bool,
    /// The latency of a read.
    pub look: Duration,
    /// The range of the delay before a change takes effect.
    pub change: (Duration, Duration),
    /// The percentage of late changes, and the range of their delay: longer than a lease, but shorter than
    /// the time that the product allows a backend to finish a call.
    pub late: (u64, Duration, Duration),
    /// The percentage of changes whose response is lost after the effect.
    pub lost: u64,
    /// The percentage of changes that fail without an effect.
    pub failed: u64,
    /// The percentage of clusters whose calls all hang, and the time from a call's arrival until its
    /// connection breaks.
    pub hang: (u64, Duration),
    /// One poll in this many flips its cluster's health; 0 disables flapping.
    pub flap: u64,
    /// The range of the duration of a stack action, app deployment or service update after it is accepted.
    pub stack: (Duration, Duration),
    /// The percentage of stack actions that fail, and of deployments whose tasks never start.
    pub stack_failed: u64,
}

/// The scripted treatment of one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallOutcome {
    /// The delay before the call is evaluated.
    pub before: Duration,
    /// Whether it fails without an effect.
    pub fails: bool,
    /// Whether the response is lost.
    pub loses: bool,
    /// Whether the call hangs without effect or response.
    pub hangs: bool,
    /// The duration of the stack action or deployment that the call starts.
    pub takes: Duration,
    /// Whether that fails.
    pub breaks: bool,
}

impl Default for Script {
    /// Behaves like a healthy Docker Engine: fast, reliable and without fencing.
    fn default() -> Self {
        Self {
            fence: false,
            look: Duration::ZERO,
            change: (Duration::from_millis(1), Duration::from_millis(5)),
            late: (0, Duration::ZERO, Duration::ZERO),
            lost: 0,
            failed: 0,
            hang: (0, Duration::ZERO),
            flap: 0,
            stack: (Duration::from_millis(30), Duration::from_millis(60)),
            stack_failed: 0,
        }
    }
}

impl Script {
    /// Returns a script that is slow and sometimes applies calls late, fails them or loses the response.
    pub fn troubled(fence: bool) -> Self {
        Self {
            fence,
            look: Duration::from_millis(2),
            change: (Duration::from_millis(10), Duration::from_millis(150)),
            late: (12, Duration::from_secs(4), Duration::from_secs(11)),
            lost: 2,
            failed: 2,
            ..Self::default()
        }
    }

    /// Draws the treatment of a call.
    pub fn fate(&self, ask: &BackendRequest, caller: Option<&Caller>, rng: &mut RandomSource) -> CallOutcome {
        let hangs = caller.is_some_and(|caller| self.hangs(&caller.cluster));
        if hangs {
            return CallOutcome {
                before: self.hang.1,
                fails: false,
                loses: true,
                hangs,
                takes: Duration::ZERO,
                breaks: false,
            };
        }
        if !ask.changes() {
            return CallOutcome {
                before: self.look,
                fails: false,
                loses: false,
                hangs,
                takes: Duration::ZERO,
                breaks: false,
            };
        }
        let late = rng.percent(self.late.0);
        let (from, to) = if late { (self.late.1, self.late.2) } else { self.change };
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let before = Duration::from_micros(rng.between(micros(from), micros(to)));
        let fails = rng.percent(self.failed);
        let loses = rng.percent(self.lost);
        if !matches!(ask, BackendRequest::Cloud(_) | BackendRequest::Marathon(_) | BackendRequest::Swarm(_)) {
            return CallOutcome { before, fails, loses, hangs, takes: Duration::ZERO, breaks: false };
        }
        let takes = Duration::from_micros(rng.between(micros(self.stack.0), micros(self.stack.1)));
        CallOutcome { before, fails, loses, hangs, takes, breaks: rng.percent(self.stack_failed) }
    }

    /// Returns whether calls for this cluster hang. The choice is stable across calls.
    pub fn hangs(&self, cluster: &str) -> bool {
        RandomSource::seeded(0).fork(cluster).percent(self.hang.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hanging_clusters_are_deterministic_and_match_the_share() {
        let script = Script { hang: (5, Duration::from_secs(60)), ..Script::default() };
        let hanging = (0..1000).filter(|number| script.hangs(&format!("cluster-{number}"))).count();
        assert!((20..90).contains(&hanging), "{hanging}");
        assert!((0..1000).all(|number| !Script::default().hangs(&format!("cluster-{number}"))));
    }

    #[test]
    fn polls_never_fail_and_changes_follow_the_script() {
        let mut rng = RandomSource::seeded(1);
        let script = Script { failed: 100, lost: 100, ..Script::default() };
        let look = script.fate(&BackendRequest::new("GET /info", &().into()), None, &mut rng);
        assert!(!look.fails && !look.loses);
        let change = script.fate(&BackendRequest::new("DELETE /networks/x", &().into()), None, &mut rng);
        assert!(change.fails && change.loses && change.before <= script.change.1);
    }
}
