//! A cluster is told in its events that its authorities come to their end: once at each of [`DAYS`], whoever leads by then.
//!
//! Certificates and clocks are not read here. The leader does that, and proposes the warning that is [due](Safe::warning_due).

use crate::{
    cluster,
    command::AuthorityWarn,
    context::{Answer, Context, done, refuse},
    event::Note,
    outcome::Class,
    record,
    safe::{Safe, query},
};

/// So many days before the end there is a warning.
pub const DAYS: [u32; 5] = [90, 30, 7, 1, 0];

const DAY_S: i64 = 24 * 3600;

impl Safe {
    /// Which of [`DAYS`] has come and was not told yet, when its first authority ends in `left_s` seconds.
    pub fn warning_due(&self, left_s: i64) -> Option<u32> {
        DAYS.into_iter().rfind(|days| left_s <= i64::from(*days) * DAY_S).filter(|days| self.is_news(*days))
    }

    fn is_news(&self, days: u32) -> bool {
        self.warned_days.is_none_or(|warned| days < warned)
    }
}

/// Writes the event. The secrets stay as they are, and so does their revision.
pub(crate) fn warn(context: &mut Context<'_>, command: &AuthorityWarn) -> Answer {
    let AuthorityWarn { cluster, expected_revision, days } = *command;
    let safe = query::of(context.tables, cluster)?.filter(|safe| safe.revision == expected_revision && safe.is_news(days));
    let Some((safe, cluster)) = safe.zip(cluster::query::by_id(context.tables, cluster)?) else {
        return refuse(Class::Precondition, "secrets-changed", "it was warned, or its secrets have changed meanwhile");
    };
    record::put(context.tables, &Safe { warned_days: Some(days), ..safe })?;
    let when = match days {
        0 => "has expired".to_owned(),
        1 => "expires within a day".to_owned(),
        _ => format!("expires within {days} days"),
    };
    let words = format!("its certificate authority {when}, with all that it has signed: rotate it, or move to another cluster");
    context.event(Note::cluster(&cluster, "expiring").because(Some(&words)));
    done(context.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_warning_is_due_and_only_once() {
        let due = |warned_days, left_s| Safe { warned_days, ..Safe::default() }.warning_due(left_s);
        assert_eq!([due(None, 90 * DAY_S + 1), due(None, 90 * DAY_S), due(None, 2 * DAY_S)], [None, Some(90), Some(7)]);
        assert_eq!([due(Some(7), 2 * DAY_S), due(Some(7), 1), due(Some(1), -1), due(Some(0), -1)], [None, Some(1), Some(0), None]);
        assert_eq!(due(Some(7), 20 * DAY_S), None, "a leader whose clock is behind");
    }
}
