//! One Raft group without quotas and with very many clusters: what creating, polling and taking them over costs the leader and the others.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use super::{Group, leader_and_others, wait_until};
use crate::{Peer as _, Result, jeroboam, stall, usage};

/// The default of `conductor.poll_max`.
const INTERVAL: Duration = Duration::from_secs(60);

/// Prints the table.
pub(crate) fn run(given: Option<&Path>, clusters: usize, members: u16) -> Result<()> {
    let mut group = Group::start(given, 0..members, INTERVAL)?;
    let (pids, leader, began) = (group.members.pids(), group.members.leader()?, Instant::now());
    println!("| {clusters} clusters on {members} members | Result |\n|---|---|");
    let cpu = Group::cpu_of(&pids, || group.grow(clusters))?;
    println!("| Until all are complete and polled | {:.0?} |", began.elapsed());
    let (own, others) = leader_and_others(&cpu, leader);
    let per_create = |seconds: f64| seconds * 1e3 / clusters as f64;
    println!("| CPU ms per create: leader / each other member | {:.2} / {:.2} |", per_create(own), per_create(others));

    let observed = stall::repeat(|| Group::observe(std::slice::from_ref(&group), 1))?.remove(0);
    let (own, others) = leader_and_others(&observed.cores, group.members.leader()?);
    println!("| Polled on time | {} clusters, {:.0} polls/s |", observed.window.on_time, observed.window.polls as f64 / observed.seconds);
    println!("| Changes of owner | {} |", observed.window.moves);
    println!("| CPU % of a core while polling: leader / each other member | {:.1} / {:.1} |", own * 100.0, others * 100.0);
    let memory = pids.iter().map(|pid| Ok(usage::resident_mib(&[*pid])? as f64)).collect::<Result<Vec<_>>>()?;
    let (own, others) = leader_and_others(&memory, group.members.leader()?);
    println!("| Memory MiB: leader / each other member | {own:.0} / {others:.0} |");

    println!("| Expired leases so far | {} |", expired_leases(&group)?);

    let leader = group.members.leader()?;
    let (number, began) = (leader as u64 + 1, Instant::now());
    let orphaned = group.engine.polled_by(number);
    group.engine.begin_window();
    group.members.kill(leader)?;
    wait_until("the leader's clusters are polled again", 10 * INTERVAL, || group.engine.polled_by(number) == 0)?;
    println!("| `kill -9` of the leader, until others have polled its {orphaned} clusters | {:.1?} |", began.elapsed());
    println!("| Changes of owner meanwhile | {} |", group.engine.window(INTERVAL).moves);
    Ok(())
}

fn expired_leases(group: &Group) -> Result<u64> {
    let of_member = |endpoint: &String| -> Result<u64> {
        let metrics = jeroboam::get(&format!("http://{endpoint}/metrics"))?;
        let value = metrics.lines().find_map(|line| line.strip_prefix("jeroboam_ownership_lease_expirations_total "));
        Ok(value.ok_or("a member reports no lease expirations")?.parse()?)
    };
    group.members.endpoints().iter().map(of_member).sum()
}
