//! Injects faults one at a time, at random moments, while a workload runs.

use std::time::Duration;

use tokio::time::sleep;

use super::{Fault, Target};
use crate::{Error, RandomSource, cluster::Cluster, history::Recorder};

/// An injected fault, recorded for coverage.
#[derive(Clone, Debug)]
pub struct Done {
    /// Whether the leader's process was stopped.
    pub stopped_leader: bool,
    /// The time on the history's clock.
    pub at: u64,
    /// Whether the others shortened their logs meanwhile.
    pub compacted: bool,
}

/// Draws a fault for a long run: mostly leader kills, sometimes a pause longer than the lease.
fn mixture(rng: &mut RandomSource, lease: Duration) -> (Fault, Target) {
    match rng.between(0, 100) {
        0..40 => (Fault::Kill, Target::Leader),
        40..60 => (Fault::Kill, Target::Follower),
        60..72 => (Fault::Terminate, Target::Leader),
        72..80 => (Fault::Terminate, Target::Follower),
        80..92 => (Fault::Pause(Duration::from_secs(1)), Target::Leader),
        92..96 => (Fault::Pause(Duration::from_secs(1)), Target::Follower),
        _ => (Fault::Pause(lease + Duration::from_secs(1)), Target::Leader),
    }
}

/// Injects and heals faults until `finished`, given their number so far, returns true. At least every fourth
/// stops the leader, starting with the first, so that a short run proves something too.
pub async fn until(
    cluster: &mut Cluster,
    recorder: &Recorder,
    rng: &mut RandomSource,
    lease: Duration,
    finished: impl Fn(u64) -> bool,
) -> Result<Vec<Done>, Error> {
    let mut done: Vec<Done> = Vec::new();
    while !finished(done.len() as u64) {
        sleep(Duration::from_millis(rng.between(300, 2500))).await;
        let stops = done.iter().filter(|one| one.stopped_leader).count();
        let (fault, target) =
            if stops * 4 <= done.len() { (Fault::Kill, Target::Leader) } else { mixture(rng, lease) };
        let member = target.find(cluster, rng).await?;
        let rest = Duration::from_millis(rng.between(300, 2500));
        let at = fault.install(cluster, &member, recorder)?;
        sleep(fault.lasts() + rest).await;
        // Half of the members that were down come back to find their log purged, and need a snapshot.
        let compacted = !matches!(fault, Fault::Pause(_)) && rng.percent(50) && cluster.compact().await > 0;
        fault.heal(cluster, &member, recorder).await?;
        done.push(Done {
            stopped_leader: target == Target::Leader && !matches!(fault, Fault::Pause(_)),
            at,
            compacted,
        });
    }
    Ok(done)
}
