//! One Raft group without quotas and with very many clusters: what creating, polling and taking them over
//! costs the leader and the others.

use std::{
    path::Path,
    slice,
    time::{Duration, Instant},
};

use tokio::runtime::Runtime;

use super::{
    group::{Activity, Group, Observed},
    leader_and_others, takeover,
};
use crate::{
    Peer as _, Result,
    arguments::{Backend, Fleet},
    goal::Goal,
    jeroboam, stall, usage,
};

/// The default of `conductor.poll_max`.
const INTERVAL: Duration = Duration::from_secs(60);

/// Prints the table and returns the goals.
pub(crate) fn run(given: Option<&Path>, plan: &Fleet) -> Result<Vec<Goal>> {
    let runtime = crate::runtime()?;
    let clusters = plan.clusters();
    let limit = testkit::process::raise_file_limit()?;
    let files = files_needed(clusters, plan.members);
    if plan.backend == Backend::Kubernetes && limit < files {
        println!(
            "SKIPPED: {clusters} Kubernetes clusters need a hard limit of {files} open files (ulimit -Hn)\n"
        );
        let goals =
            [calls_goal(0.0), not_ready_goal(0.0), memory_goal(clusters, 0.0), takeover::memory_goal(0.0)];
        return Ok(goals
            .into_iter()
            .chain(takeover::EVENTS.map(|event| takeover::goal(event, Duration::ZERO)))
            .map(Goal::skipped)
            .collect());
    }
    let mut group = Group::start(&runtime, given, plan.backend, 0..plan.members, INTERVAL, &[])?;
    let pids = group.members.pids();
    let began = Instant::now();
    println!("| {clusters} clusters of {:?} on {} members | Result |\n|---|---|", plan.backend, plan.members);
    group.grow(&runtime, clusters)?;
    println!("| Until all are complete and polled | {:.0?} |", began.elapsed());
    let per_create = usage::cpu_seconds(&pids)?.into_iter().map(|seconds| seconds * 1e3 / clusters as f64);
    print_members(&group, "CPU ms per cluster until then", per_create)?;

    let calls = |group: &Group| group.cloud().map_or(0, fleet::Cloud::calls);
    let (calls, idle) = stall::repeat(|| {
        let before = calls(&group);
        let idle = observe(&runtime, &mut group, Activity::Idle)?;
        Ok((calls(&group) - before, idle))
    })?;
    print_polls(&group, "idle", &idle)?;
    let mut goals = Vec::new();
    if plan.backend == Backend::Kubernetes {
        let per_minute = calls as f64 * 60.0 / idle.seconds / clusters as f64;
        println!("| Calls to the cloud per idle cluster and minute | {per_minute:.2} |");
        goals.push(calls_goal(per_minute));
        goals.push(change(&runtime, &mut group)?);
    }
    group.require_no_warning(&runtime)?;
    let peaks =
        pids.iter().map(|pid| Ok((usage::resident(*pid)?.1 >> 20) as f64)).collect::<Result<Vec<_>>>()?;
    print_members(&group, "Peak memory MiB", peaks.iter().copied())?;
    println!(
        "| Expired leases so far | {} |",
        total(&group.members.endpoints(), "jeroboam_ownership_lease_expirations_total")?
    );
    goals.extend(takeover::run(&runtime, &mut group)?);
    if plan.backend == Backend::Kubernetes && limit < files_needed(clusters, plan.members.saturating_sub(1)) {
        println!("\nWith {limit} open files, the survivors poll all their clusters but watch only some.");
    }
    if plan.backend == Backend::Kubernetes {
        goals.push(memory_goal(clusters, peaks.into_iter().fold(0.0, f64::max)));
    }
    println!();
    Ok(goals)
}

/// Returns the open files per process with which all Kubernetes clusters are watched. A member sets five
/// aside for each of its own, and this process has a connection for every cluster.
fn files_needed(clusters: usize, members: u16) -> u64 {
    3_000 + clusters.max(5 * clusters.div_ceil(members.max(1).into())) as u64
}

fn calls_goal(per_minute: f64) -> Goal {
    Goal::at_most("calls to the cloud per idle cluster", per_minute, 0.3, "a minute")
}

fn not_ready_goal(seconds: f64) -> Goal {
    Goal::at_most("until a node that is not ready shows", seconds, 15.0, "s")
}

fn memory_goal(clusters: usize, mib: f64) -> Goal {
    Goal::at_most(format!("memory of a member, with {clusters} Kubernetes clusters"), mib, 1024.0, "MiB")
}

fn observe(runtime: &Runtime, group: &mut Group, activity: Activity) -> Result<Observed> {
    Ok(Group::observe(runtime, slice::from_mut(group), 1, activity)?.remove(0))
}

fn change(runtime: &Runtime, group: &mut Group) -> Result<Goal> {
    let mut changing = stall::repeat(|| observe(runtime, group, Activity::Changing))?;
    print_polls(group, "1% change each minute", &changing)?;
    changing.delays.sort();
    let count = changing.delays.len();
    let delays = &changing.delays;
    let (median, longest) = delays.get(count / 2).zip(delays.last()).ok_or("no node has failed")?;
    println!(
        "| Until a node that is not ready shows, of {count}: median / longest | {median:.1?} / \
         {longest:.1?} |"
    );
    Ok(not_ready_goal(longest.as_secs_f64()))
}

fn print_polls(
    group: &Group,
    activity: &str,
    Observed { window, seconds, cores, .. }: &Observed,
) -> Result<()> {
    let on_time = window.on_time;
    let rate = window.polls as f64 / seconds;
    let moves = window.moves;
    println!(
        "| Polled on time, {activity} | {on_time} clusters, {rate:.0} polls/s, {moves} changes of owner |"
    );
    print_members(group, "CPU % of a core meanwhile", cores.iter().map(|cores| cores * 100.0))
}

fn print_members(group: &Group, measure: &str, values: impl Iterator<Item = f64>) -> Result<()> {
    let (own, others) = leader_and_others(&Vec::from_iter(values), group.members.leader()?);
    println!("| {measure}: leader / each other member | {own:.1} / {others:.1} |");
    Ok(())
}

/// Sums a metric over these members.
fn total(endpoints: &[String], metric: &str) -> Result<u64> {
    let of_member = |endpoint: &String| -> Result<u64> {
        let metrics = jeroboam::get(&format!("http://{endpoint}/metrics"))?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(' '));
        Ok(value.ok_or_else(|| format!("{endpoint} lacks the metric {metric}"))?.parse()?)
    };
    endpoints.iter().map(of_member).sum()
}
