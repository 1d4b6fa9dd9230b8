//! CA expiry warnings in a cluster's events: one at each threshold in [`DAYS`], even if the leader changes.
//!
//! Apply reads neither certificates nor clocks. The leader does, and proposes the warning that is
//! [due](ClusterSecrets::warning_due).

use crate::{
    cluster,
    cluster_secrets::{ClusterSecrets, query},
    command::CaExpiryWarning,
    context::{CommandResult, Context, done, refuse},
    event::EventDraft,
    message::Message,
    outcome::Class,
    record,
};

/// The warning thresholds, in days before expiry.
pub const DAYS: [u32; 5] = [90, 30, 7, 1, 0];

const DAY_S: i64 = 24 * 3600;

impl ClusterSecrets {
    /// Returns the threshold that was reached but not yet reported, given that the first CA expires in
    /// `left_s` seconds.
    pub fn warning_due(&self, left_s: i64) -> Option<u32> {
        let reached = DAYS.into_iter().rfind(|days| left_s <= i64::from(*days) * DAY_S)?;
        self.is_news(reached).then_some(reached)
    }

    fn is_news(&self, days: u32) -> bool {
        self.warned_days.is_none_or(|warned| days < warned)
    }
}

/// Writes the warning event. The secrets and their revision do not change.
pub(crate) fn warn(context: &mut Context<'_>, command: &CaExpiryWarning) -> CommandResult {
    let CaExpiryWarning { cluster, expected_revision, days } = *command;
    let stored = query::of(context.tables, cluster)?
        .filter(|stored| stored.revision == expected_revision && stored.is_news(days));
    let cluster = cluster::query::by_id(context.tables, cluster)?;
    let stale = || refuse(Class::Precondition, "secrets-changed", Message::CaWarningStale);
    let Some(stored) = stored else { return stale() };
    let Some(cluster) = cluster else { return stale() };
    record::put(context.tables, &ClusterSecrets { warned_days: Some(days), ..stored })?;
    let when = match days {
        0 => "has expired".to_owned(),
        1 => "expires within a day".to_owned(),
        _ => format!("expires within {days} days"),
    };
    let reason = context.render(&Message::CaExpiring { when });
    context.event(EventDraft::cluster(&cluster, "expiring").because(Some(&reason)));
    done(context.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_warning_is_due_and_only_once() {
        let due = |warned_days, left_s| {
            ClusterSecrets { warned_days, ..ClusterSecrets::default() }.warning_due(left_s)
        };
        assert_eq!(
            [due(None, 90 * DAY_S + 1), due(None, 90 * DAY_S), due(None, 2 * DAY_S)],
            [None, Some(90), Some(7)]
        );
        assert_eq!(
            [due(Some(7), 2 * DAY_S), due(Some(7), 1), due(Some(1), -1), due(Some(0), -1)],
            [None, Some(1), Some(0), None]
        );
        assert_eq!(due(Some(7), 20 * DAY_S), None, "a leader whose clock is behind");
    }
}
