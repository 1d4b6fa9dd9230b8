//! Counts the instructions and allocations per request of two builds with callgrind. Unlike rates, they
//! hardly depend on the host's load.
//!
//! The counts are sums over three members, without the kernel. Valgrind slows the members about fifty times,
//! so their timers are lengthened. Otherwise heartbeats would weigh more than in production.

use std::{collections::BTreeSet, path::Path, process::Command};

use load::Call;

use crate::{
    Peer as _, Result,
    goal::Goal,
    jeroboam::{self, Cluster, Settings},
    measure,
};

const CLIENTS: u32 = 64;
/// Creates before the count: enough that each further idempotency key evicts one, too few for a flush during
/// the count.
const FILL: u64 = 11_000;
const COUNTED: u64 = 2_000;
const TIMERS: [&str; 4] =
    ["raft.heartbeat=1s", "raft.election_min=10s", "raft.election_max=20s", "conductor.lease=60s"];
const LOADS: [&str; 2] = ["create with a key", "read"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cost {
    instructions: u64,
    allocations: u64,
}

/// Prints the table and returns the goals.
pub(crate) fn run(given: Option<&Path>, baseline: &Path, profiles: Option<&Path>) -> Result<Vec<Goal>> {
    let temporary = tempfile::tempdir()?;
    let profiles = std::path::absolute(profiles.unwrap_or(temporary.path()))?;
    std::fs::create_dir_all(&profiles)?;
    let before = count(Some(baseline), &profiles.join("baseline"))?;
    let after = count(given, &profiles.join("measured"))?;
    println!("| Per request: baseline / measured | Instructions | Allocations |\n|---|---|---|");
    let mut goals = Vec::new();
    for ((load, before), after) in LOADS.into_iter().zip(before).zip(after) {
        println!(
            "| {load} | {} / {} | {} / {} |",
            before.instructions, after.instructions, before.allocations, after.allocations
        );
        goals.push(Goal::at_most(
            format!("instructions per {load}"),
            after.instructions as f64 / before.instructions as f64,
            0.5,
            "× baseline",
        ));
    }
    println!();
    Ok(goals)
}

/// Measures [`LOADS`]. The profiles are named `PREFIX.PID.LOAD`, and the loads count from 1.
fn count(program: Option<&Path>, prefix: &Path) -> Result<Vec<Cost>> {
    let directory = tempfile::tempdir()?;
    let prefix = prefix.display();
    let output = format!("--callgrind-out-file={prefix}.%p");
    let wrapper = ["valgrind", "--tool=callgrind", "--fair-sched=yes", "--instr-atstart=no", &output]
        .map(str::to_owned)
        .into();
    let mut settings = Settings { wrapper, ..Settings::default() };
    settings.set.extend(TIMERS.map(str::to_owned));
    let cluster = Cluster::start(program, directory.path(), settings)?;
    cluster.wait_for_voters()?;
    let control = |words: &[&str]| {
        cluster.pids().iter().try_for_each(|pid| {
            jeroboam::finish(Command::new("vgdb").arg(format!("--pid={pid}")).args(words))
        })
    };
    let send = |call: &Call, requests| measure::send(cluster.endpoints(), call.clone(), CLIENTS, requests);
    send(&cluster.create(true), FILL)?;
    let calls = [cluster.create(true), cluster.read()?];
    let mut costs = Vec::new();
    control(&["instrumentation", "on"])?;
    for (number, call) in (1..).zip(&calls) {
        // Valgrind translates all code again for these requests, so some may time out.
        measure::load(cluster.endpoints(), call.clone(), CLIENTS, 600).run_at_most(COUNTED / 10)?;
        control(&["zero"])?;
        send(call, COUNTED)?;
        control(&["dump"])?;
        let read = |pid: &u32| parse(&std::fs::read_to_string(format!("{prefix}.{pid}.{number}"))?);
        let members = cluster.pids().iter().map(read).collect::<Result<Vec<_>>>()?;
        let each = |part: fn(&Cost) -> u64| members.iter().map(part).sum::<u64>() / COUNTED;
        costs.push(Cost {
            instructions: each(|cost| cost.instructions),
            allocations: each(|cost| cost.allocations),
        });
    }
    Ok(costs)
}

/// Reads a profile. An allocation is a call from outside the allocators to one of their functions that return
/// memory.
fn parse(profile: &str) -> Result<Cost> {
    let mut inside = BTreeSet::new();
    let mut allocating = BTreeSet::new();
    let mut cost = Cost::default();
    let mut caller = "";
    let mut callee = "";
    for line in profile.lines() {
        match line.split_once(['=', ':']) {
            Some((kind @ ("fn" | "cfn"), function)) => {
                // Only the first mention of a function has its name.
                let (id, name) = function.split_once(' ').unwrap_or((function, ""));
                if name.trim_start_matches('_').starts_with("mi_")
                    || ["malloc", "calloc", "realloc"].contains(&name)
                {
                    inside.insert(id);
                    allocating.extend(name.contains("alloc").then_some(id));
                }
                *(if kind == "fn" { &mut caller } else { &mut callee }) = id;
            }
            Some(("calls", calls)) if allocating.contains(callee) && !inside.contains(caller) => {
                cost.allocations += calls.split(' ').next().unwrap_or_default().parse::<u64>()?;
            }
            Some(("totals", total)) => cost.instructions = total.trim().parse()?,
            _ => {}
        }
    }
    if cost.instructions == 0 { Err("a profile of callgrind is incomplete".into()) } else { Ok(cost) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_within_the_allocator_are_no_allocations() {
        let profile = "fn=(1) a::b\ncfn=(2) mi_malloc\ncalls=3 0\ncfn=(3) mi_free\ncalls=9 \
                       0\nfn=(2)\ncfn=(4) _mi_malloc_generic\ncalls=1 0\nfn=(5) c\ncfn=(2)\ncalls=4 0\n";
        assert!(parse(profile).is_err());
        assert_eq!(
            parse(&format!("{profile}totals: 70")).unwrap(),
            Cost { instructions: 70, allocations: 7 }
        );
    }
}
