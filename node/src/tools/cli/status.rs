//! `jeroboam status`

use clap::Args;
use jeroboam_client::table::{coloured, print, table, text};

use super::{Common, member::members};
use crate::{
    Error,
    server::{
        conditions::group,
        control::{Health, Report, Request},
    },
};

/// Shows the Raft group as one member sees it: the members with their roles and lag, their alarms and
/// warnings, and the clusters with their owners.
///
/// The exit status is 1 if that member cannot write. With --json it is 0 whenever a report is printed.
#[derive(Debug, Args)]
pub(super) struct Status {
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// The maximum number of clusters to list
    #[arg(long = "clusters", visible_alias = "bays", default_value_t = 20, value_name = "NUMBER")]
    bays: u32,
}

impl Status {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        let report: Report = common.call(&Request::Status { bays: self.bays })?;
        if self.json {
            let mut document = serde_json::json!(report);
            document["health"] = serde_json::json!(report.health());
            let obstacles = report.restart_obstacles();
            document["can_restart"] = obstacles.is_empty().into();
            document["restart_obstacles"] = serde_json::json!(obstacles);
            document["tolerated_failures"] = report.tolerated_failures().into();
            return Ok(print(&(document.to_string() + "\n"))?);
        }
        print(&format!("{}\n{}\n{}", headline(&report), members(&report), bays(&report)))?;
        match report.outage() {
            Some(reason) => Err(Error::Refused(format!("member {} cannot write: {reason}", report.asked))),
            None => Ok(()),
        }
    }
}

fn headline(report: &Report) -> String {
    let leader = match report.leader {
        Some(leader) => format!("member {leader} leads term {}", report.term),
        None => format!("no leader (term {})", report.term),
    };
    let voters = report.members.iter().filter(|member| member.voter);
    let alive = voters.clone().filter(|member| member.reachable).count();
    let voters = voters.count();
    let health = match report.health() {
        Health::Healthy => "healthy",
        Health::Degraded if report.tolerated_failures() > 0 => "degraded",
        Health::Degraded => "degraded, one more failure loses the quorum",
        Health::Alarm => "alarm",
        Health::CannotWrite => "cannot write",
    };
    let needed = |set: &Vec<u64>| {
        (set.len() / 2 + 1).to_string()
            + &if report.is_joint() { format!(" of {set:?}") } else { String::new() }
    };
    let quorum = report.quorums().iter().map(needed).collect::<Vec<_>>().join(" and ");
    let bays = if report.bays_total == 1 {
        "1 cluster".to_owned()
    } else {
        format!("{} clusters", report.bays_total)
    };
    let age = match report.stale_ms {
        None => String::new(),
        Some(u64::MAX) => {
            format!("stale: member {} has not reached a quorum since it started\n", report.asked)
        }
        Some(age) => format!("stale: as member {} saw it {age} ms ago or earlier\n", report.asked),
    };
    let upgrade = report.upgrade.as_ref().and_then(super::upgrade::pending).unwrap_or_default();
    let alarms: String = report.alarms.iter().map(|alarm| format!("alarm: {alarm}\n")).collect();
    let warnings: String = report.warnings().map(|warning| format!("warning: {warning}\n")).collect();
    let backup = report
        .newest_backup_s
        .map(|age_s| format!("the newest scheduled backup is {} old\n", group::age(age_s)));
    let backup = backup.unwrap_or_default();
    let tolerance = match report.tolerated_failures() {
        _ if report.outage().is_some() => String::new(),
        0 => "the group survives no further failure of a voter\n".to_owned(),
        1 => "the group survives 1 more failure of a voter\n".to_owned(),
        count => format!("the group survives {count} more failures of voters\n"),
    };
    let abstentions: String = report.abstentions().map(|line| line + "\n").collect();
    format!(
        "Raft group {}: {health}\n{leader}; {alive} of {voters} voters up, {quorum} needed; {bays}; log at \
         {}; version {}\n{tolerance}{backup}{abstentions}{alarms}{warnings}{age}{upgrade}",
        report.cluster, report.applied, report.program
    )
}

fn bays(report: &Report) -> String {
    if report.bays.is_empty() {
        return String::new();
    }
    let mut rows = table(&["CLUSTER", "ID", "COE", "DRIVER", "PHASE", "OWNER", "EPOCH", "REASON"]);
    for bay in &report.bays {
        rows.add_row(vec![
            bay.name.clone().into(),
            bay.id.clone().into(),
            bay.coe.clone().into(),
            bay.driver.clone().into(),
            coloured(&bay.phase, !bay.failed),
            bay.owner.map_or_else(|| "-".to_owned(), |owner| owner.to_string()).into(),
            bay.epoch.map_or_else(|| "-".to_owned(), |epoch| epoch.to_string()).into(),
            bay.reason.clone().unwrap_or_default().into(),
        ]);
    }
    let hidden = report.bays_total.saturating_sub(report.bays.len() as u64);
    let more = if hidden == 0 {
        String::new()
    } else {
        format!("… and {hidden} more (--clusters {})\n", report.bays_total)
    };
    text(&rows) + &more
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::control::{ClusterRow, MemberRow};

    fn report() -> Report {
        let member = |number: u64, reachable: bool| MemberRow {
            number,
            name: format!("m{number}"),
            role: if number == 1 { "leader".into() } else { "follower".into() },
            voter: true,
            reachable,
            applied: reachable.then_some(7),
            ..MemberRow::default()
        };
        let bay = ClusterRow {
            name: "web".into(),
            phase: "CREATE_COMPLETE".into(),
            owner: Some(2),
            epoch: Some(6),
            ..ClusterRow::default()
        };
        Report {
            cluster: "c".into(),
            asked: 1,
            leader: Some(1),
            term: 3,
            applied: 7,
            members: vec![member(1, true), member(2, true), member(3, false)],
            bays: vec![bay],
            bays_total: 2,
            ..Report::default()
        }
    }

    #[test]
    fn headline_shows_failure_tolerance() {
        let mut report = report();
        assert!(
            headline(&report).contains("degraded, one more failure loses the quorum"),
            "{}",
            headline(&report)
        );
        report.members.iter_mut().for_each(|member| member.reachable = true);
        assert!(headline(&report).contains("healthy"), "{}", headline(&report));
        assert!(headline(&report).contains("survives 1 more failure"), "{}", headline(&report));
        report.members[2].voter = false;
        assert!(headline(&report).contains("survives no further failure"), "{}", headline(&report));
        report.leader = None;
        assert!(headline(&report).contains("cannot write"), "{}", headline(&report));
    }

    #[test]
    fn stale_leader_without_a_quorum_is_an_outage() {
        let mut report = Report { stale_ms: Some(900), ..report() };
        assert_eq!(report.outage(), None);
        report.members[1].reachable = false;
        assert_eq!(report.outage(), Some("no quorum of the voters responds"));
        assert!(headline(&report).contains("cannot write"), "{}", headline(&report));
    }

    #[test]
    fn only_a_group_whose_members_all_serve_is_healthy() {
        let mut healthy = report();
        healthy.members[2].reachable = true;
        assert_eq!(healthy.health(), Health::Healthy);
        let mut unready = healthy.clone();
        unready.members[1].unready = Some("catching up".into());
        assert!(headline(&unready).contains("degraded, one more failure"), "{}", headline(&unready));
        assert!(members(&unready).contains("up, not ready (catching up)"), "{}", members(&unready));
        let mut silent_learner = healthy.clone();
        silent_learner.members.push(MemberRow { number: 4, role: "learner".into(), ..MemberRow::default() });
        assert_eq!(silent_learner.health(), Health::Degraded);
        assert_eq!(Report { stale_ms: Some(900), ..healthy }.health(), Health::Degraded);
    }

    #[test]
    fn a_joint_configuration_needs_both_majorities() {
        let mut report =
            Report { voter_sets: vec![vec![1, 2, 3], vec![1, 3]], stale_ms: Some(900), ..report() };
        assert_eq!(report.outage(), Some("no quorum of the voters responds"));
        report.members[2].reachable = true;
        report.stale_ms = None;
        let shown = headline(&report);
        assert!(
            shown.contains("one more failure")
                && shown.contains("3 of 3 voters up, 2 of [1, 2, 3] and 2 of [1, 3] needed"),
            "{shown}"
        );
    }

    #[test]
    fn tables_align_and_note_omitted_rows() {
        let shown = members(&report()) + &bays(&report());
        assert!(shown.lines().all(|line| line == line.trim_end()), "{shown}");
        assert!(shown.contains("unreachable") && shown.contains("… and 1 more (--clusters 2)"), "{shown}");
        assert!(!shown.contains('\u{1b}'), "no colours outside a terminal: {shown:?}");
    }
}
