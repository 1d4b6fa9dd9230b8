//! Kills the leader, and measures how long the tenants of its clusters wait.

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use tokio::{runtime::Runtime, time::sleep};

use super::{changes::WORKERS, group::Group, tenants::Cluster, wait_until};
use crate::{Peer as _, Result, goal::Goal, usage};

/// The number of the leader's clusters in which a node fails. As many others are resized.
const SAMPLE: u32 = 20;
/// These events are spread over the time without an owner: the defaults of `conductor.lease` and
/// `conductor.margin`.
const GAP: Duration = Duration::from_secs(6);
const TIMEOUT: Duration = Duration::from_secs(600);

pub(super) const EVENTS: [&str; 2] = ["a failed node shows", "a resize starts"];

pub(super) fn goal(event: &str, time: Duration) -> Goal {
    Goal::at_most(format!("from the owner's death until {event}"), time.as_secs_f64(), 10.0, "s")
}

pub(super) fn memory_goal(mib: f64) -> Goal {
    Goal::at_most("memory of a member after the takeover", mib, 1024.0, "MiB")
}

/// Prints rows of the table, and returns the goals. All times count from the kill.
pub(super) fn run(runtime: &Runtime, group: &mut Group) -> Result<Vec<Goal>> {
    let leader = group.members.leader()?;
    let number = leader as u64 + 1;
    let orphaned = Vec::from_iter(
        group.clusters.iter().filter(|cluster| group.polls().poller(&cluster.id) == Some(number)).cloned(),
    );
    let sample =
        Vec::from_iter(orphaned.iter().rev().take(2 * SAMPLE as usize).filter(|_| group.cloud().is_some()));
    runtime.block_on(try_join_all(
        sample.iter().map(|cluster| group.tenants.wait_for(cluster, "health_status", "HEALTHY")),
    ))?;
    group.polls().begin_window();
    let killed = Instant::now();
    group.members.kill(leader)?;
    let polls = group.polls();
    let all_polled = || {
        wait_until("all clusters are polled again", TIMEOUT, || polls.polled_by(number) == 0)
            .ok()
            .map(|()| killed.elapsed())
    };
    let (waits, polled) = std::thread::scope(|scope| {
        let polled = scope.spawn(all_polled);
        (runtime.block_on(disturb(group, &sample, killed)), polled.join())
    });
    let polled = polled.ok().flatten().ok_or("the leader's clusters are not polled again")?;
    println!(
        "| `kill -9` of the leader, until new owners have polled its {} clusters | {polled:.1?} |",
        orphaned.len()
    );
    let mut goals = Vec::from_iter(group.cloud().is_none().then(|| goal("all clusters are polled", polled)));
    for (event, mut times) in EVENTS.into_iter().zip(waits?) {
        times.sort();
        let (median, longest) =
            times.get(times.len() / 2).zip(times.last()).ok_or("the leader had too few clusters")?;
        println!("| Until {event}, of {}: median / longest | {median:.1?} / {longest:.1?} |", times.len());
        goals.push(goal(event, *longest));
    }
    println!("| Changes of owner meanwhile | {} |", polls.window(TIMEOUT).moves);
    let survivors = group.members.pids().into_iter().enumerate().filter(|(member, _)| *member != leader);
    let peaks = survivors.map(|(_, pid)| Ok(usage::resident(pid)?.1 >> 20)).collect::<Result<Vec<_>>>()?;
    let peak_mib = peaks.into_iter().max().unwrap_or_default();
    println!("| Peak memory MiB of the largest survivor | {peak_mib} |");
    goals.extend(group.cloud().map(|_| memory_goal(peak_mib as f64)));
    Ok(goals)
}

/// Returns the times of each of [`EVENTS`], or nothing on Docker.
async fn disturb(group: &Group, sample: &[&Cluster], killed: Instant) -> Result<Vec<Vec<Duration>>> {
    let Some(cloud) = group.cloud() else { return Ok(Vec::new()) };
    let fail = async |(turn, cluster): (u32, &&Cluster)| -> Result<Duration> {
        sleep(GAP * turn / SAMPLE).await;
        cloud.set_ready(&cluster.id, false)?;
        group.tenants.wait_for(cluster, "health_status", "UNHEALTHY").await?;
        Ok(killed.elapsed())
    };
    let resize = async |(turn, cluster): (u32, &&Cluster)| -> Result<Duration> {
        sleep(GAP * turn / SAMPLE).await;
        // No earlier change leaves this size.
        group.tenants.resize(cluster, WORKERS + 2).await?;
        group.tenants.wait_for(cluster, "status", "UPDATE_COMPLETE").await?;
        Ok(cloud.polls.first_step(&cluster.id).ok_or("a resize has not called the cloud")? - killed)
    };
    let (failing, resized) = sample.split_at(sample.len() / 2);
    let (shown, started) = tokio::try_join!(
        try_join_all((0..).zip(failing).map(fail)),
        cloud.while_servers_boot(try_join_all((0..).zip(resized).map(resize)))
    )?;
    Ok(vec![shown, started])
}
