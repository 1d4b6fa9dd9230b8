//! Compares the time from `kill -9` of the leader to the next acknowledged write with etcd's, both with their
//! default timeouts.

use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream::FuturesUnordered};

use crate::{Peer, Result, arguments::Arguments, etcd, goal::Goal, jeroboam, stall};

/// Each round starts both systems anew.
const ROUNDS: usize = 9;
/// Writes begin at this interval and do not wait for each other, because etcd never responds to one that it
/// sent to the dead leader.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(20);

/// Prints the table and returns the goal.
pub(crate) fn run(arguments: &Arguments) -> Result<Vec<Goal>> {
    let mut theirs = Vec::new();
    let mut ours = Vec::new();
    for round in 1..=ROUNDS {
        eprintln!("bench: failover {round} of {ROUNDS} …");
        theirs.push(stall::repeat(|| {
            let directory = tempfile::tempdir()?;
            measure(&mut etcd::Cluster::start(&arguments.etcd, directory.path())?)
        })?);
        ours.push(stall::repeat(|| {
            let directory = tempfile::tempdir()?;
            let mut members = jeroboam::Cluster::start(
                arguments.jeroboam.as_deref(),
                directory.path(),
                jeroboam::Settings::default(),
            )?;
            members.wait_for_voters()?;
            measure(&mut members)
        })?);
    }
    println!(
        "| Failover after `kill -9`, {ROUNDS} rounds | Shortest ms | Median ms | Longest ms \
         |\n|---|---|---|---|"
    );
    for (name, times) in [("etcd", &mut theirs), ("Jeroboam", &mut ours)] {
        times.sort_unstable();
        println!(
            "| {name} | {} | {} | {} |",
            times[0].as_millis(),
            times[ROUNDS / 2].as_millis(),
            times[ROUNDS - 1].as_millis()
        );
    }
    println!();
    Ok(vec![Goal::at_most(
        "failover after kill -9",
        ours[ROUNDS / 2].div_duration_f64(theirs[ROUNDS / 2]),
        0.3,
        "× etcd",
    )])
}

fn measure(peer: &mut dyn Peer) -> Result<Duration> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let http = reqwest::Client::builder().no_proxy().timeout(TIMEOUT).build()?;
    // Writes through every member, so that the connections between them are open as in a system that has been
    // running.
    for member in (0..3).cycle().take(30) {
        runtime.block_on(async { peer.write(&http, member).send().await?.error_for_status() })?;
    }
    let leader = peer.leader()?;
    let killed = Instant::now();
    peer.kill(leader)?;
    runtime.block_on(async {
        let mut writes = FuturesUnordered::new();
        let mut ticks = tokio::time::interval(WRITE_INTERVAL);
        while killed.elapsed() < TIMEOUT {
            tokio::select! {
                _ = ticks.tick() => writes.push(peer.write(&http, (leader + 1) % 3).send()),
                Some(response) = writes.next() => if response.and_then(reqwest::Response::error_for_status).is_ok() {
                    return Ok(killed.elapsed());
                },
            }
        }
        Err(format!("{} acknowledged no write within {TIMEOUT:?}", peer.name()).into())
    })
}
