//! `jeroboam ownership`

use api::{
    map::{Map, MapCluster, MapMember},
    plan::Planned,
};
use clap::Subcommand;
use jeroboam_client::{
    output::Output,
    table::{coloured, table, text},
};

use super::Common;
use crate::{
    Error,
    server::control::{Pinned, Request, Scenario},
};

/// The width of the longest bar, in characters.
const BAR: u64 = 24;

#[derive(Debug, Subcommand)]
pub(super) enum Ownership {
    /// Show each member's load and each cluster's owner
    Map {
        /// List only this member's clusters
        #[arg(long, value_name = "NUMBER")]
        member: Option<u64>,
        /// The maximum number of clusters to list
        #[arg(long = "clusters", visible_alias = "bays", default_value_t = 40, value_name = "NUMBER")]
        bays: usize,
    },
    /// Show which clusters the leader would move and why, without moving any
    Plan {
        /// Plan a full rebalance
        #[arg(long, conflicts_with_all = ["without", "drain"])]
        even: bool,
        /// Plan for the failure of this member
        #[arg(long, value_name = "MEMBER", conflicts_with = "drain")]
        without: Option<u64>,
        /// Plan for draining this member
        #[arg(long, value_name = "MEMBER")]
        drain: Option<u64>,
        /// The maximum number of moves to list
        #[arg(long, default_value_t = 40, value_name = "NUMBER")]
        limit: u32,
    },
    /// Balance the load as evenly as possible, by hand-over; without this it stays within 1.15 times the mean
    Rebalance {
        /// Only show the planned moves
        #[arg(long)]
        dry_run: bool,
    },
    /// Pin a cluster to a member, which then owns it whenever it can
    Pin {
        /// The cluster's name or ID
        #[arg(value_name = "CLUSTER")]
        bay: String,
        /// The member's number
        member: u64,
    },
    /// Remove a cluster's pin
    Unpin {
        /// The cluster's name or ID
        #[arg(value_name = "CLUSTER")]
        bay: String,
    },
}

impl Ownership {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        match self {
            Self::Map { member, bays } => {
                let mut map: Map = common.call(&Request::Map)?;
                if let Some(member) = member {
                    map.ownership.retain(|row| row.member == Some(*member));
                }
                Ok(output.print(&map, &render_map(&map, *bays))?)
            }
            Self::Plan { even, without, drain, limit } => {
                let question = match (even, without, drain) {
                    (true, ..) => Scenario::Even,
                    (_, Some(member), _) => Scenario::Without(*member),
                    (_, _, Some(member)) => Scenario::Drained(*member),
                    _ => Scenario::Now,
                };
                let planned: Planned = common.call(&Request::Plan { question, limit: *limit })?;
                Ok(output.print(&planned, &planned.text)?)
            }
            Self::Rebalance { dry_run } => {
                let request = if *dry_run {
                    Request::Plan { question: Scenario::Even, limit: 40 }
                } else {
                    Request::Rebalance
                };
                let planned: Planned = common.call(&request)?;
                let done = if *dry_run || planned.total == 0 {
                    ""
                } else {
                    "\nrebalancing; see: jeroboam ownership map\n"
                };
                Ok(output.print(&planned, &format!("{}{done}", planned.text))?)
            }
            Self::Pin { bay, member } => {
                let pinned: Pinned =
                    common.call(&Request::Pin { bay: bay.clone(), member: Some(*member) })?;
                let remark = pinned
                    .remark
                    .as_ref()
                    .map_or_else(String::new, |remark| format!("not in effect yet: {remark}\n"));
                Ok(output.print(
                    &pinned,
                    &format!("cluster {} is pinned to member {member}\n{remark}", pinned.bay),
                )?)
            }
            Self::Unpin { bay } => {
                let pinned: Pinned = common.call(&Request::Pin { bay: bay.clone(), member: None })?;
                Ok(output.print(&pinned, &format!("cluster {} is unpinned\n", pinned.bay))?)
            }
        }
    }
}

/// Formats the ownership map, with at most `limit` clusters.
fn render_map(map: &Map, limit: usize) -> String {
    let leader = map.leader.map_or_else(|| "no leader".to_owned(), |leader| format!("member {leader} leads"));
    let total: u64 = map.members.iter().map(|member| member.clusters).sum::<u64>() + map.unowned;
    let most = map.members.iter().map(|member| member.clusters).max().unwrap_or(0).max(1);
    let mut rows = table(&["MEMBER", "NAME", "ZONE", "WEIGHT", "LEASE", "CLUSTERS", "", "STATE"]);
    for member in &map.members {
        rows.add_row(vec![
            member.member.to_string().into(),
            member.name.clone().into(),
            dash(&member.zone).into(),
            member.weight.to_string().into(),
            age(member.lease_age_ms).into(),
            member.clusters.to_string().into(),
            "█".repeat(usize::try_from((member.clusters * BAR).div_ceil(most)).unwrap_or(0)).into(),
            coloured(&state(member), !member.draining && member.suspect != Some(true)),
        ]);
    }
    let unowned = if map.unowned == 0 {
        "each has an owner".to_owned()
    } else {
        format!("{} without an owner", map.unowned)
    };
    format!("{leader}; {total} clusters, {unowned}\n\n{}{}", text(&rows), bays(&map.ownership, limit))
}

fn bays(all: &[MapCluster], limit: usize) -> String {
    if all.is_empty() || limit == 0 {
        return String::new();
    }
    let mut rows = table(&["CLUSTER", "ID", "OWNER", "EPOCH", "REASON", "PINNED TO"]);
    for bay in all.iter().take(limit) {
        let number = |number: Option<u64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
        rows.add_row(vec![
            dash(&bay.name).into(),
            bay.cluster.to_string().into(),
            number(bay.member).into(),
            bay.epoch.to_string().into(),
            coloured(&bay.reason, bay.member.is_some()),
            number(bay.pin).into(),
        ]);
    }
    let hidden = all.len().saturating_sub(limit);
    let more = if hidden == 0 {
        String::new()
    } else {
        format!("… and {hidden} more (--clusters {})\n", all.len())
    };
    format!("\n{}{more}", text(&rows))
}

fn dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { text.to_owned() }
}

fn age(ms: Option<u64>) -> String {
    ms.map_or_else(|| "-".to_owned(), |ms| format!("{}.{} s ago", ms / 1000, ms % 1000 / 100))
}

fn state(member: &MapMember) -> String {
    let mut words = Vec::new();
    if member.suspect == Some(true) {
        words.push("suspect".to_owned());
    }
    if member.draining {
        words.push("draining".to_owned());
    }
    if member.pinned > 0 {
        words.push(format!("{} pinned", member.pinned));
    }
    words.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn map_shows_shares_leases_and_omitted_rows() {
        let member = |member, clusters| MapMember {
            member,
            clusters,
            weight: 100,
            lease_age_ms: Some(1234),
            ..MapMember::default()
        };
        let bay = |name: &str, owner| MapCluster {
            name: name.into(),
            member: owner,
            reason: "new".into(),
            ..MapCluster::default()
        };
        let map = Map {
            leader: Some(1),
            members: vec![
                member(1, 8),
                MapMember { draining: true, suspect: Some(true), pinned: 2, ..member(2, 1) },
            ],
            ownership: vec![bay("web", Some(1)), bay("db", None), bay("more", Some(1))],
            unowned: 1,
        };
        let shown = render_map(&map, 2);
        assert!(shown.starts_with("member 1 leads; 10 clusters, 1 without an owner\n"), "{shown}");
        for part in
            ["1.2 s ago", &"█".repeat(24), "suspect, draining, 2 pinned", "… and 1 more (--clusters 3)"]
        {
            assert!(shown.contains(part), "{part}: {shown}");
        }
        assert!(shown.lines().all(|line| line == line.trim_end()), "{shown}");
        assert!(!render_map(&map, 0).contains("web"));
    }
}
