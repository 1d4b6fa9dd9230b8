//! Logs each condition when it appears, while it lasts, and when it ends.

use std::{collections::BTreeMap, time::Duration};

use api::{Condition, Severity};
use tokio::time::Instant;

/// The intervals between two lines about the same condition.
const ALARM_INTERVAL: Duration = Duration::from_hours(1);
const WARNING_INTERVAL: Duration = Duration::from_hours(24);

/// The conditions that have been logged, by kind and subject.
#[derive(Default)]
pub(super) struct Log(BTreeMap<(String, String), Logged>);

struct Logged {
    severity: Severity,
    at: Instant,
}

impl Log {
    /// Takes the present conditions, the most urgent first.
    pub(super) fn update(&mut self, conditions: &[Condition]) {
        let mut present = BTreeMap::new();
        for condition in conditions {
            let key = (condition.kind.clone(), condition.subject.clone());
            if present.contains_key(&key) {
                continue;
            }
            let recent = self.0.remove(&key).filter(|logged| !logged.is_due(condition.severity));
            present.insert(key, recent.unwrap_or_else(|| write(condition)));
        }
        for (kind, subject) in std::mem::replace(&mut self.0, present).into_keys() {
            tracing::info!(condition = kind, subject, "a condition has ended");
        }
    }
}

impl Logged {
    fn is_due(&self, severity: Severity) -> bool {
        let interval = if severity == Severity::Alarm { ALARM_INTERVAL } else { WARNING_INTERVAL };
        severity != self.severity || self.at.elapsed() >= interval
    }
}

fn write(Condition { severity, kind, subject, problem, remedy, .. }: &Condition) -> Logged {
    match severity {
        Severity::Alarm => tracing::error!(condition = kind, subject, remedy, "{problem}"),
        Severity::Warning => tracing::warn!(condition = kind, subject, remedy, "{problem}"),
    }
    Logged { severity: *severity, at: Instant::now() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::conditions::kind;

    #[tokio::test(start_paused = true)]
    async fn a_condition_is_logged_again_after_its_interval_or_when_it_gets_worse() {
        let mut log = Log::default();
        let mut is_logged_after = async |minutes: u64, severity| {
            tokio::time::sleep(Duration::from_mins(minutes)).await;
            log.update(&[kind::CERTIFICATE.raise(severity, minutes, "")]);
            log.0.values().any(|logged| logged.at == Instant::now())
        };
        assert!(is_logged_after(1, Severity::Warning).await);
        assert!(!is_logged_after(600, Severity::Warning).await);
        assert!(is_logged_after(1, Severity::Alarm).await);
        assert!(!is_logged_after(59, Severity::Alarm).await);
        assert!(is_logged_after(1, Severity::Alarm).await);
    }
}
