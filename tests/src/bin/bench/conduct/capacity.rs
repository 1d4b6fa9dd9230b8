//! The capacity of Raft groups of several sizes, with the same CPU quota for every member.
//!
//! A group's capacity is the largest number of clusters at which 99% of them get every poll on time. Clusters
//! are added, with the quota lifted, for as long as that holds in one of two attempts.
//!
//! The work that a virtual machine gets done per second of CPU time changes by tens of percent within
//! minutes. Each group therefore runs at the same time as a group of the base size, and is compared only with
//! that one. A group that has failed keeps trying while the other still grows. Otherwise only that one would
//! gain when the host becomes faster.

use std::{io::ErrorKind, time::Duration};

use tokio::runtime::Runtime;

use super::{
    group::{Activity, Group, Observed},
    leader_and_others,
    quota::Quotas,
};
use crate::{
    Peer as _, Result,
    arguments::{Arguments, Backend, Capacity},
    goal::Goal,
    plot::Plot,
    stall,
};

/// A short interval, so that a few thousand clusters use up a member. The capacity grows in proportion to it.
/// Changes and heartbeats are as frequent per poll as with the default interval.
const INTERVAL: Duration = Duration::from_secs(2);
/// The most steps for one comparison.
const STEPS_MAX: usize = 100;

/// The last step that a group passed.
struct Passed {
    clusters: usize,
    observed: Observed,
    leader: usize,
}

impl Passed {
    fn members(&self) -> f64 {
        self.observed.cores.len() as f64
    }

    /// Returns the clusters per member, as a share of the base's.
    fn of_linear(&self, base: &Self) -> f64 {
        (self.clusters as f64 / self.members()) / (base.clusters as f64 / base.members())
    }

    fn print(&self, base: &Self) {
        let Self { clusters, observed: Observed { window, seconds, cores, .. }, leader } = self;
        let members = cores.len();
        let share = self.of_linear(base);
        let polls = window.polls as f64 / seconds;
        let per_poll = cores.iter().sum::<f64>() * 1e6 / polls;
        let (leader, others) = leader_and_others(cores, *leader);
        let leader = leader * 100.0;
        let others = others * 100.0;
        let moves = window.moves;
        println!(
            "| {members} | {clusters} | {share:.2} | {polls:.0} | {per_poll:.0} | {leader:.1} | {others:.1} \
             | {moves} |"
        );
    }
}

/// Prints the table and returns the goals.
pub(crate) fn run(arguments: &Arguments, plan: &Capacity) -> Result<Vec<Goal>> {
    let (&base, sizes) = plan
        .members
        .split_first()
        .filter(|(_, sizes)| !sizes.is_empty())
        .ok_or("--members needs at least two sizes")?;
    let runtime = crate::runtime()?;
    let mut pairs = Vec::new();
    for members in sizes.iter().flat_map(|members| std::iter::repeat_n(*members, plan.runs)) {
        let start = |slots, set: &[String]| {
            Group::start(&runtime, arguments.jeroboam.as_deref(), plan.backend, slots, INTERVAL, set)
        };
        let mut groups = [
            start(0..base, &[])?,
            start(base..base + members, &[format!("conductor.leader_weight={}", plan.leader_weight)])?,
        ];
        let quotas =
            match Quotas::new(&groups.iter().flat_map(|group| group.members.pids()).collect::<Vec<_>>()) {
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
                    ) =>
                {
                    println!("SKIPPED: the capacity benchmark needs root and writable cgroups: {error}\n");
                    return Ok(Vec::new());
                }
                quotas => quotas?,
            };
        pairs.push(climb(&runtime, &mut groups, &quotas, plan)?);
    }
    println!(
        "Each member has {}% of a core, and polls its clusters every {INTERVAL:?}. Each two rows ran at the \
         same time.\n",
        plan.quota
    );
    println!(
        "| Members | Clusters | Of linear | Polls/s | CPU µs per poll | Leader's CPU, % | Others' CPU, % | \
         Changes of owner |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    for [base, other] in &pairs {
        base.print(base);
        other.print(base);
    }
    println!();
    let ratio = |[base, other]: &[Passed; 2]| other.of_linear(base);
    let medians = Vec::from_iter(pairs.chunks(plan.runs).filter_map(|runs| {
        let mut sorted = Vec::from_iter(runs);
        sorted.sort_by(|one, other| ratio(one).total_cmp(&ratio(other)));
        // Of an even number, the lower one counts.
        sorted.get(runs.len().saturating_sub(1) / 2).copied()
    }));
    let points = |percent: &dyn Fn(&Passed, &Passed) -> f64| {
        std::iter::once((f64::from(base), 100.0))
            .chain(medians.iter().map(|[base, other]| (other.members(), percent(base, other))))
            .collect()
    };
    let measured = points(&|base, other| 100.0 * other.clusters as f64 / base.clusters as f64);
    let series =
        [("measured", measured), ("linear", points(&|base, other| 100.0 * other.members() / base.members()))];
    Plot { title: "Clusters polled on time, in percent of the first group's", x_label: "members", series }
        .save(arguments, "capacity")?;
    let goal = |[base, other]: &[Passed; 2]| {
        Goal::at_least(
            format!("capacity of {} members, median of {} runs", other.members(), plan.runs),
            other.of_linear(base),
            0.95,
            "× linear",
        )
    };
    Ok(medians.into_iter().map(goal).collect())
}

/// Adds clusters to each group that keeps up, until neither does in the same step.
fn climb(
    runtime: &Runtime,
    groups: &mut [Group; 2],
    quotas: &Quotas,
    plan: &Capacity,
) -> Result<[Passed; 2]> {
    let percent = plan.quota;
    let first = if plan.backend == Backend::Docker { 200 } else { 20 };
    let mut each = [first; 2];
    let mut passed = [None, None];
    for _ in 0..STEPS_MAX {
        quotas.set(None)?;
        for (group, each) in groups.iter_mut().zip(each) {
            group.grow(runtime, each * group.members.size())?;
            group.require_no_warning(runtime)?;
        }
        quotas.set(Some(percent))?;
        let mut busiest = 0.0_f64;
        let mut late = vec![0, 1];
        for _ in 0..2 {
            let observed = stall::repeat(|| {
                // A gap that began during the creates or a stall would count otherwise.
                crate::pause(groups[0].gap_limit());
                Group::observe(runtime, groups, 3, Activity::Changing)
            })?;
            for (side, observed) in observed.into_iter().enumerate() {
                let group = &groups[side];
                let used = observed.cores.iter().copied().fold(0.0, f64::max) * 100.0 / f64::from(percent);
                let members = group.members.size();
                let clusters = group.clusters.len();
                let on_time = observed.window.on_time;
                eprintln!(
                    "bench: {members} members, {clusters} clusters: {on_time} on time, {:.0}% of the quota",
                    used * 100.0
                );
                if late.contains(&side) && keeps_up(&observed, clusters) {
                    late.retain(|other| *other != side);
                    busiest = busiest.max(used);
                    passed[side] = Some(Passed { clusters, observed, leader: group.members.leader()? });
                }
            }
            if late.is_empty() {
                break;
            }
        }
        if late.len() == groups.len() {
            let [Some(base), Some(other)] = passed else {
                return Err(format!(
                    "a group does not keep up with {first} clusters per member; raise --quota"
                )
                .into());
            };
            return Ok([base, other]);
        }
        for (_, each) in each.iter_mut().enumerate().filter(|(side, _)| !late.contains(side)) {
            *each += (*each * step_percent(busiest)).div_ceil(100);
        }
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
