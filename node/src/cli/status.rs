//! `jeroboam status`

use clap::Args;

use super::{
    Common,
    member::members,
    table::{coloured, print, table, text},
};
use crate::{
    Error,
    control::{Report, Request},
};

/// Shows the Raft group as one member sees it: the members with their roles and lag, and the clusters with their owners.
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
            return print(&(serde_json::json!(report).to_string() + "\n"));
        }
        print(&format!("{}\n{}\n{}", headline(&report), members(&report), bays(&report)))?;
        outage(&report).map_or(Ok(()), |reason| Err(Error::Refused(format!("member {} cannot write: {reason}", report.asked))))
    }
}

/// Counts the voters that responded, and all voters.
fn count_voters(report: &Report) -> (usize, usize) {
    let voters = report.members.iter().filter(|member| member.voter);
    (voters.clone().filter(|member| member.reachable).count(), voters.count())
}

/// Returns the reason why the queried member cannot write, if any.
pub(crate) fn outage(report: &Report) -> Option<&str> {
    let (alive, voters) = count_voters(report);
    match (&report.unready, report.leader) {
        (Some(reason), _) => Some(reason),
        (None, None) => Some("no leader is known"),
        // A linearizable read proves a quorum, even if this member cannot reach it itself.
        (None, Some(_)) => (report.stale_ms.is_some() && alive <= voters / 2).then_some("no quorum of the voters responds"),
    }
}

fn headline(report: &Report) -> String {
    let leader = match report.leader {
        Some(leader) => format!("member {leader} leads term {}", report.term),
        None => format!("no leader (term {})", report.term),
    };
    let (alive, voters) = count_voters(report);
    let health = match (outage(report), alive, voters) {
        (Some(_), ..) => "cannot write",
        _ if !report.alarms.is_empty() => "alarm",
        (_, alive, voters) if alive == voters => "healthy",
        (_, alive, voters) if alive > voters / 2 + 1 => "degraded",
        _ => "degraded, one more failure loses the quorum",
    };
    let quorum = voters / 2 + 1;
    let bays = if report.bays_total == 1 { "1 cluster".to_owned() } else { format!("{} clusters", report.bays_total) };
    let age = match report.stale_ms {
        None => String::new(),
        Some(u64::MAX) => format!("stale: member {} has not reached a quorum since it started\n", report.asked),
        Some(age) => format!("stale: as member {} saw it {age} ms ago or earlier\n", report.asked),
    };
    let upgrade = report.upgrade.as_ref().and_then(super::upgrade::pending).unwrap_or_default();
    let alarms: String = report.alarms.iter().map(|alarm| format!("alarm: {alarm}\n")).collect();
    format!(
        "Raft group {}: {health}\n{leader}; {alive} of {voters} voters up, {quorum} needed; {bays}; log at {}; version {}\n{alarms}{age}{upgrade}",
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
    let more = if hidden == 0 { String::new() } else { format!("… and {hidden} more (--clusters {})\n", report.bays_total) };
    text(&rows) + &more
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::{ClusterRow, MemberRow};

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
        let bay =
            ClusterRow { name: "web".into(), phase: "CREATE_COMPLETE".into(), owner: Some(2), epoch: Some(6), ..ClusterRow::default() };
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
        assert!(headline(&report).contains("degraded, one more failure loses the quorum"), "{}", headline(&report));
        report.members.iter_mut().for_each(|member| member.reachable = true);
        assert!(headline(&report).contains("healthy"), "{}", headline(&report));
        report.leader = None;
        assert!(headline(&report).contains("cannot write"), "{}", headline(&report));
    }

    #[test]
    fn stale_leader_without_a_quorum_is_an_outage() {
        let mut report = Report { stale_ms: Some(900), ..report() };
        assert_eq!(outage(&report), None);
        report.members[1].reachable = false;
        assert_eq!(outage(&report), Some("no quorum of the voters responds"));
        assert!(headline(&report).contains("cannot write"), "{}", headline(&report));
    }

    #[test]
    fn tables_align_and_note_omitted_rows() {
        let shown = members(&report()) + &bays(&report());
        assert!(shown.lines().all(|line| line == line.trim_end()), "{shown}");
        assert!(shown.contains("unreachable") && shown.contains("… and 1 more (--clusters 2)"), "{shown}");
        assert!(!shown.contains('\u{1b}'), "no colours outside a terminal: {shown:?}");
    }
}
