//! The capacity of Raft groups of several sizes, with the same CPU quota for every member.
//!
//! A group's capacity is the largest number of clusters at which 99% of them get every poll on time. Clusters are added, with the quota
//! lifted, until that fails twice in a row.

use std::{io::ErrorKind, path::Path, time::Duration};

use super::{Group, Observed, leader_and_others, quota::Quotas};
use crate::{
    Peer as _, Result,
    arguments::{Arguments, Capacity},
    goal::Goal,
    plot::Plot,
};

/// A short interval, so that a few thousand clusters use up a member. The capacity grows in proportion to it.
const INTERVAL: Duration = Duration::from_secs(2);
/// The clusters per member of the first step.
const FIRST: usize = 250;
/// The most steps for one group.
const STEPS_MAX: usize = 100;

/// The last step that a group passed.
struct Passed {
    members: u16,
    clusters: usize,
    observed: Observed,
    leader: usize,
}

/// Prints the table and returns the goals.
pub(crate) fn run(arguments: &Arguments, root: &Path, plan: &Capacity) -> Result<Vec<Goal>> {
    let mut results = Vec::new();
    for &members in &plan.members {
        let mut group = Group::start(arguments.jeroboam.as_deref(), root, members, INTERVAL)?;
        let quotas = match Quotas::new(&group.members.pids()) {
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) => {
                println!("SKIPPED: the capacity benchmark needs root and writable cgroups: {error}\n");
                return Ok(Vec::new());
            }
            quotas => quotas?,
        };
        results.push(climb(&mut group, &quotas, members, plan.quota)?);
    }
    let Some(first) = results.first() else { return Ok(Vec::new()) };
    let linear = |row: &Passed| first.clusters as f64 * f64::from(row.members) / f64::from(first.members);
    println!("Each member has {}% of a core, and polls its clusters every {INTERVAL:?}.\n", plan.quota);
    println!(
        "| Members | Clusters | Of linear | Polls/s | Leader's CPU, % | Others' CPU, % | Changes of owner |\n|---|---|---|---|---|---|---|"
    );
    for row in &results {
        let Passed { members, clusters, observed: Observed { window, seconds, cores }, leader } = row;
        let (share, polls, (leader, others)) =
            (*clusters as f64 / linear(row), window.polls as f64 / seconds, leader_and_others(cores, *leader));
        println!("| {members} | {clusters} | {share:.2} | {polls:.0} | {:.1} | {:.1} | {} |", leader * 100.0, others * 100.0, window.moves);
    }
    println!();
    let points = |value: &dyn Fn(&Passed) -> f64| results.iter().map(|row| (f64::from(row.members), value(row))).collect();
    let series = [("measured", points(&|row| row.clusters as f64)), ("linear", points(&linear))];
    Plot { title: "Clusters polled on time", x_label: "members", series }.save(arguments, "capacity")?;
    let goal =
        |row: &Passed| Goal::at_least(format!("capacity of {} members", row.members), row.clusters as f64 / linear(row), 0.8, "× linear");
    Ok(results.iter().skip(1).map(goal).collect())
}

fn climb(group: &mut Group, quotas: &Quotas, members: u16, percent: u32) -> Result<Passed> {
    let (mut clusters, mut passed) = (FIRST * usize::from(members), None);
    for _ in 0..STEPS_MAX {
        quotas.set(None)?;
        group.grow(clusters)?;
        quotas.set(Some(percent))?;
        // A gap that began during the creates would count otherwise.
        crate::pause(group.gap_limit());
        let mut observed = group.observe(3)?;
        if !keeps_up(&observed, clusters) {
            observed = group.observe(3)?;
        }
        let busiest = observed.cores.iter().copied().fold(0.0, f64::max) * 100.0 / f64::from(percent);
        eprintln!(
            "bench: {members} members, {clusters} clusters: {} on time, {:.0}% of the quota",
            observed.window.on_time,
            busiest * 100.0
        );
        if !keeps_up(&observed, clusters) {
            return passed.ok_or_else(|| format!("{members} members do not keep up with {clusters} clusters; raise --quota").into());
        }
        passed = Some(Passed { members, clusters, observed, leader: group.members.leader()? });
        clusters += clusters * step_percent(busiest) / 100;
    }
    Err("the quota has no effect".into())
}

/// Steps shrink as the busiest member nears its quota. The last one is the resolution of the result.
fn step_percent(busiest: f64) -> usize {
    match busiest {
        ..0.5 => 60,
        ..0.8 => 25,
        ..0.88 => 10,
        _ => 5,
    }
}

fn keeps_up(observed: &Observed, clusters: usize) -> bool {
    observed.window.on_time * 100 >= clusters * 99
}
