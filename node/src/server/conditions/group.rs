//! Derives the group's conditions from the members' reports. It is pure, so every member finds the same.

use std::collections::{BTreeMap, BTreeSet};

use api::Condition;
use model::MemberId;

use super::{
    Conditions, Statuses,
    kind::{self, Refine as _},
    own::raft_alarm,
    peers::Details,
};
use crate::server::backup::BackupAge;

/// The tolerated skew between members' clocks, in milliseconds.
pub(crate) const MAX_SKEW_MS: i64 = 5_000;

/// The time that a backup may take beyond its two intervals, in seconds.
const BACKUP_SLACK_S: u64 = 10;
/// The time that a member has for its first backup after a long stop, in seconds.
const FIRST_BACKUP_S: u64 = 600;

impl Conditions {
    /// Returns the conditions of all members, the most urgent first.
    pub(crate) fn of_group(&self, statuses: &Statuses) -> Vec<Condition> {
        let mut all = derive(statuses);
        // A member that has been removed, or is overloaded, gets no response from itself.
        if statuses.get(&self.sources.handle.member()).is_none_or(Option::is_none) {
            all.extend(self.own());
        }
        all.into_iter().collect()
    }
}

fn derive(statuses: &Statuses) -> BTreeSet<Condition> {
    let mut all = BTreeSet::new();
    for status in statuses.values().flatten() {
        match &status.details {
            Some(details) => all.extend(details.conditions.iter().cloned()),
            None => all.extend(status.alarms.iter().map(|alarm| raft_alarm(alarm))),
        }
    }
    all.extend(differing_settings(statuses));
    all.extend(backups(statuses));
    all.extend(clocks(statuses));
    all
}

fn details(statuses: &Statuses) -> impl Iterator<Item = (MemberId, &Details)> {
    statuses.iter().filter_map(|(member, status)| Some((*member, status.as_ref()?.details.as_ref()?)))
}

/// Names the members that differ from the most common value. Without one, it names all.
fn differing_settings(statuses: &Statuses) -> Vec<Condition> {
    let mut holders = BTreeMap::<&str, BTreeMap<&str, Vec<MemberId>>>::new();
    for (member, details) in details(statuses) {
        for (key, digest) in &details.settings {
            holders.entry(key).or_default().entry(digest).or_default().push(member);
        }
    }
    let mut conditions = Vec::new();
    for (key, by_value) in holders {
        for own in by_value.values() {
            let others = Vec::from_iter(by_value.values().filter(|other| *other != own));
            if others.iter().all(|other| other.len() < own.len()) {
                continue;
            }
            let others = list(others.into_iter().flatten().copied().collect());
            // The few may be the ones that are right.
            let remedy = "give all members the intended value, and reload or restart those that change";
            conditions.extend(own.iter().map(|member| {
                let problem = format!("member {member} has another {key} than {others}");
                kind::SETTING_DIFFERS.warning(problem, remedy).of(*member).about(key)
            }));
        }
    }
    conditions
}

fn list(members: BTreeSet<MemberId>) -> String {
    let noun = if members.len() == 1 { "member" } else { "members" };
    format!("{noun} {}", Vec::from_iter(members.into_iter().map(|member| member.to_string())).join(", "))
}

fn schedules(statuses: &Statuses) -> impl Iterator<Item = BackupAge> {
    details(statuses).filter_map(|(_, details)| details.backups)
}

/// Returns the age of the newest scheduled backup of a member that responds, in seconds.
pub(crate) fn newest_backup_s(statuses: &Statuses) -> Option<u64> {
    schedules(statuses).filter_map(|schedule| schedule.newest_s).min()
}

/// Returns the warning for a group in which no member has a schedule.
pub(crate) fn no_backups() -> Condition {
    kind::NO_BACKUPS.warning(
        "no member takes scheduled backups",
        "set backup.directory, and restart the member; see docs/operating/backup.md",
    )
}

fn backups(statuses: &Statuses) -> Option<Condition> {
    if schedules(statuses).next().is_none() {
        let responding = statuses.values().flatten().count();
        // An earlier release does not tell.
        let all_tell = responding > 0 && details(statuses).count() == responding;
        let is_development = details(statuses).any(|(_, details)| details.is_development);
        let mut condition = no_backups();
        if responding < statuses.len() {
            condition.problem = "no member that responds takes scheduled backups".to_owned();
            condition.remedy =
                format!("start the others; if none of them has a schedule, {}", condition.remedy);
        }
        return (all_tell && !is_development).then_some(condition);
    }
    let is_stale = |schedule: BackupAge| {
        let limit_s = 2 * schedule.interval_s + BACKUP_SLACK_S;
        schedule.newest_s.is_none_or(|age_s| age_s > limit_s)
            && schedule.running_s > limit_s.min(FIRST_BACKUP_S)
    };
    if !schedules(statuses).all(is_stale) {
        return None;
    }
    let problem = match newest_backup_s(statuses) {
        Some(age_s) => format!("the newest scheduled backup is {} old", age(age_s)),
        None => "no scheduled backup has succeeded".to_owned(),
    };
    Some(
        kind::BACKUP_STALE
            .alarm(problem, "take one with `jeroboam backup save FILE`, and repair the schedule's directory"),
    )
}

/// Formats seconds in the largest unit that gives at least two of it.
pub(crate) fn age(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// Compares each clock with the median, so that the result does not depend on the member that asks.
fn clocks(statuses: &Statuses) -> Vec<Condition> {
    let offsets = statuses.iter().filter_map(|(member, status)| Some((status.as_ref()?.ahead_ms?, *member)));
    let mut offsets = Vec::from_iter(offsets);
    offsets.sort_unstable();
    let Some(&(median_ms, reference)) = offsets.get(offsets.len() / 2) else { return Vec::new() };
    let mut conditions = Vec::new();
    for (offset_ms, member) in offsets {
        let skew_ms = offset_ms.saturating_sub(median_ms).saturating_abs();
        if skew_ms > MAX_SKEW_MS {
            let problem =
                format!("the clocks of members {member} and {reference} differ by {} s", skew_ms / 1000);
            conditions.push(kind::CLOCK.warning(problem, "synchronize the hosts with NTP").of(member));
        }
    }
    conditions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::conditions::peers::LocalStatus;

    const FRESH: BackupAge = BackupAge { interval_s: 3600, newest_s: Some(3000), running_s: 9000 };

    fn member(policy: &str, backups: Option<BackupAge>) -> Option<LocalStatus> {
        let settings = [("api.policy".to_owned(), policy.to_owned())].into();
        let details = Some(Details { settings, backups, ..Details::default() });
        Some(LocalStatus { details, ahead_ms: Some(0), ..LocalStatus::default() })
    }

    fn problems<const N: usize>(members: [Option<LocalStatus>; N]) -> Vec<String> {
        let statuses = (1..).map(MemberId).zip(members).collect();
        derive(&statuses).into_iter().map(|condition| condition.problem).collect()
    }

    #[test]
    fn the_members_outside_the_majority_are_named() {
        let with = |policy| member(policy, Some(FRESH));
        assert_eq!(problems(["a", "a", "a"].map(with)), [""; 0]);
        assert_eq!(
            problems(["a", "b", "a"].map(with)),
            ["member 2 has another api.policy than members 1, 3"]
        );
        assert_eq!(
            problems([with("a"), None, with("b"), Some(LocalStatus::default())]),
            [
                "member 1 has another api.policy than member 3",
                "member 3 has another api.policy than member 1"
            ]
        );
    }

    #[test]
    fn backups_are_missing_only_if_every_response_says_so_and_stale_only_if_all_are() {
        let with = |backups| member("", backups);
        assert_eq!(problems([with(None), with(None)]), ["no member takes scheduled backups"]);
        assert_eq!(problems([with(None), None]), ["no member that responds takes scheduled backups"]);
        assert_eq!(problems([with(None), Some(LocalStatus::default())]), [""; 0]);
        let old = BackupAge { newest_s: Some(7300), ..FRESH };
        assert_eq!(problems([with(Some(old)), with(None), None]), ["the newest scheduled backup is 2 h old"]);
        assert_eq!(problems([with(Some(old)), with(Some(FRESH))]), [""; 0]);
        assert_eq!(problems([with(Some(BackupAge { running_s: 30, ..old }))]), [""; 0]);
        assert_eq!(
            problems([with(Some(BackupAge { newest_s: None, ..old }))]),
            ["no scheduled backup has succeeded"]
        );
    }

    #[test]
    fn the_odd_clock_is_named_whoever_asks() {
        for asker_ms in [0, 60_000] {
            let at = |offset_ms: i64| {
                member("", Some(FRESH))
                    .map(|status| LocalStatus { ahead_ms: Some(offset_ms - asker_ms), ..status })
            };
            assert_eq!(problems([60_000, 0, 100].map(at)), ["the clocks of members 1 and 3 differ by 59 s"]);
        }
    }

    #[test]
    fn an_older_members_alarm_is_kept() {
        let older = LocalStatus { alarms: vec!["writes were lost".to_owned()], ..LocalStatus::default() };
        assert_eq!(problems([Some(older)]), ["writes were lost"]);
    }
}
