//! Checks that a running member serves requests. It judges the report of `jeroboam status`, so the two agree.

use super::Finding;
use crate::server::{
    conditions::{group, kind},
    control::{Health, Report},
};

const CHECK: &str = "member";
pub(super) const CONDITIONS: &str = "conditions";

/// Reports an outage, each condition, and members that are down or not ready.
pub(super) fn evaluate(report: &Report) -> Vec<Finding> {
    let member = report.asked;
    let alarm = |alarm| {
        Finding::fail(
            CHECK,
            format!("alarm: {alarm}"),
            "see docs/operating/troubleshooting.md; `jeroboam status` shows the members",
        )
    };
    let mut findings: Vec<Finding> = match &report.conditions {
        Some(conditions) => conditions.iter().map(|condition| Finding::of(CONDITIONS, condition)).collect(),
        None => report.alarms.iter().map(alarm).collect(),
    };
    let backup =
        |age_s| Finding::good("backups", format!("the newest scheduled backup is {} old", group::age(age_s)));
    let is_stale = report.conditions.iter().flatten().any(|condition| condition.kind == kind::BACKUP_STALE.0);
    findings.extend(report.newest_backup_s.filter(|_| !is_stale).map(backup));
    let down: Vec<String> =
        report.members.iter().filter(|row| row.is_missing()).map(|row| row.number.to_string()).collect();
    if let Some(reason) = report.outage() {
        let cure =
            "start or reconnect a majority of the voters; if it is gone for good, see `jeroboam recover`";
        // A voter that is already up is the cheaper way to a quorum.
        let cure =
            report.abstentions().map(|abstention| abstention + ". Otherwise, ").collect::<String>() + cure;
        findings.push(Finding::fail(CHECK, format!("member {member} cannot write: {reason}"), cure));
    } else if !down.is_empty() {
        let found =
            format!("the Raft group is degraded; these members are down or not ready: {}", down.join(", "));
        findings.push(Finding::note(CHECK, found, "start or replace them before another one fails"));
    } else if report.stale_ms.is_some() {
        let found = format!("member {member} is ready, but a read through the leader timed out");
        findings.push(Finding::note(
            CHECK,
            found,
            "run this again; if it stays, check the load, the disks and the network",
        ));
    } else if report.health() == Health::Degraded {
        findings.push(Finding::note(
            CHECK,
            "the voters are being changed",
            "run this again; if it stays, see `jeroboam status`",
        ));
    } else if report.alarms.is_empty() {
        findings
            .push(Finding::good(CHECK, format!("member {member} serves requests, and all voters respond")));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{server::control::MemberRow, tools::doctor::Verdict};

    #[test]
    fn an_outage_or_an_alarm_fails_and_a_missing_voter_gets_a_note() {
        let verdicts =
            |report: Report| evaluate(&report).iter().map(|finding| finding.verdict).collect::<Vec<_>>();
        let with_voters = |up: u64| {
            let members = (1..=3).map(|number| MemberRow {
                number,
                voter: true,
                reachable: number <= up,
                ..MemberRow::default()
            });
            Report { asked: 1, leader: Some(1), members: members.collect(), ..Report::default() }
        };
        assert_eq!(verdicts(with_voters(3)), [Verdict::Good]);
        assert_eq!(verdicts(with_voters(2)), [Verdict::Note]);
        assert_eq!(verdicts(Report { stale_ms: Some(900), ..with_voters(1) }), [Verdict::Fail]);
        assert_eq!(
            verdicts(Report { unready: Some("catching up".into()), ..with_voters(3) }),
            [Verdict::Fail]
        );
        assert_eq!(
            verdicts(Report { alarms: vec!["writes were lost".into()], ..with_voters(3) }),
            [Verdict::Fail]
        );
    }
}
