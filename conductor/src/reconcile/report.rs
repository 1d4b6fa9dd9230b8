//! Batches the observations of many clusters into one log entry.
//!
//! Workers report only differences from the records and wait until they are written, so a burst of changes
//! makes larger entries, not more.
//!
//! Tenants control what is observed. An entry therefore never grows beyond what the log accepts, and each
//! cluster has a rate of bytes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use model::{
    command::{Command, Observation, Observe},
    id::ClusterId,
};
use prost::Message as _;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use crate::shared::Shared;

/// Batching delay for container and workload changes, which users wait for.
const SOON: Duration = Duration::from_millis(20);

/// Batching delay for health and addresses: at most ten entries a second.
const GATHER: Duration = Duration::from_millis(100);

/// Most observations in one entry.
const BATCH: usize = 256;

/// Most bytes in one entry, unless one cluster's nodes need more. The log accepts 1 MiB.
const BATCH_BYTES: usize = 512 << 10;

/// The bytes per second of one cluster's observations. Those below this size always pass, so an outage is
/// recorded at once.
const RATE: usize = 16 << 10;

/// A cluster may use the bytes of this much time at once: 4 MiB.
const BURST: Duration = Duration::from_secs(256);

type Queued = (Observation, oneshot::Sender<()>);

/// The workers' end of the queue.
#[derive(Clone, Debug)]
pub(crate) struct Reports {
    sender: mpsc::Sender<Queued>,
}

/// The task that writes the queue to the log.
pub(crate) struct Reporter {
    shared: Arc<Shared>,
    receiver: mpsc::Receiver<Queued>,
}

/// Creates both ends of the queue.
pub(crate) fn reports(shared: Arc<Shared>) -> (Reports, Reporter) {
    let (sender, receiver) = mpsc::channel(BATCH);
    (Reports { sender }, Reporter { shared, receiver })
}

impl Reports {
    /// Queues an observation and waits until the write has ended. If it failed, the next poll reports the
    /// difference again.
    pub(crate) async fn submit(&self, mut observation: Observation) {
        shrink(&mut observation);
        let (done, written) = oneshot::channel();
        if self.sender.send((observation, done)).await.is_ok() {
            // An error means that the reporter has stopped.
            written.await.ok();
        }
    }
}

/// Leaves the containers and workloads that do not fit into an entry to the next polls.
fn shrink(observation: &mut Observation) {
    while observation.encoded_len() > BATCH_BYTES
        && observation.containers.len() + observation.workloads.len() > 0
    {
        observation.containers.truncate(observation.containers.len() / 2);
        observation.workloads.truncate(observation.workloads.len() / 2);
    }
}

/// For each cluster with recent large observations, the time at which its whole burst is available again.
#[derive(Default)]
struct RateLimiter(BTreeMap<ClusterId, Instant>);

impl RateLimiter {
    fn admits(&mut self, observation: &Observation) -> bool {
        let bytes = observation.encoded_len();
        let now = Instant::now();
        if bytes <= RATE {
            return true;
        }
        self.0.retain(|_, refilled| *refilled > now);
        let refilled = self.0.entry(observation.cluster).or_insert(now);
        if *refilled >= now + BURST {
            tracing::warn!(
                cluster = %observation.cluster,
                bytes,
                "the cluster's status changes too fast; a later poll records it"
            );
            return false;
        }
        *refilled += Duration::from_secs(bytes.div_ceil(RATE) as u64);
        true
    }
}

/// Splits observations into entries.
fn entries(observations: Vec<Observation>) -> Vec<Observe> {
    let mut entries = Vec::<Observe>::new();
    let mut bytes = 0;
    for observation in observations {
        let size = observation.encoded_len();
        bytes += size;
        match entries.last_mut() {
            Some(entry) if bytes <= BATCH_BYTES => entry.observations.push(observation),
            _ => {
                entries.push(Observe { observations: vec![observation] });
                bytes = size;
            }
        }
    }
    entries
}

impl Reporter {
    /// Writes queued observations until `stop`.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut limiter = RateLimiter::default();
        loop {
            let first = tokio::select! {
                () = stop.cancelled() => return,
                first = self.receiver.recv() => first,
            };
            let Some(first) = first else { return };
            let (observation, _) = &first;
            let is_awaited = !observation.containers.is_empty() || !observation.workloads.is_empty();
            sleep(if is_awaited { SOON } else { GATHER }).await;
            let mut batch = vec![first];
            while batch.len() < BATCH
                && let Ok(more) = self.receiver.try_recv()
            {
                batch.push(more);
            }
            let (mut observations, waiters): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
            observations.retain(|observation| limiter.admits(observation));
            for entry in entries(observations) {
                self.write(entry).await;
            }
            for done in waiters {
                done.send(()).ok();
            }
        }
    }

    async fn write(&self, entry: Observe) {
        self.shared.metrics.reported(entry.observations.len());
        let oversized = entry
            .observations
            .first()
            .filter(|first| first.encoded_len() > BATCH_BYTES)
            .map(|first| first.cluster);
        model::fault_point!("status::report::before");
        match (self.shared.write(Command::Observe(entry)).await, oversized) {
            (Ok(_), _) => {}
            (Err(error), Some(cluster)) => {
                tracing::warn!(%cluster, %error, "failed to record the status of a very large cluster")
            }
            (Err(error), None) => {
                tracing::debug!(%error, "failed to record observations; the next poll reports them again")
            }
        }
        model::fault_point!("status::report::after");
    }
}

#[cfg(test)]
mod tests {
    use model::command::WorkloadObservation;

    use super::*;

    fn observation(cluster: u128, kilobytes: usize) -> Observation {
        let workload =
            WorkloadObservation { reason: Some("x".repeat(980)), ..WorkloadObservation::default() };
        Observation {
            cluster: uuid::Uuid::from_u128(cluster).into(),
            workloads: vec![workload; kilobytes],
            ..Observation::default()
        }
    }

    #[test]
    fn a_large_observation_is_split_and_fails_no_other() {
        let entries = entries([1, 1, 2000, 1, 300, 300].map(|size| observation(1, size)).into());
        assert_eq!(Vec::from_iter(entries.iter().map(|entry| entry.observations.len())), [2, 1, 2, 1]);
        let mut large = observation(1, 2000);
        shrink(&mut large);
        assert_eq!(large.workloads.len(), 500);
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_limits_only_the_large_observations_of_one_cluster() {
        let mut limiter = RateLimiter::default();
        let large = observation(1, 500);
        assert_eq!((0..100).filter(|_| limiter.admits(&large)).count(), 9);
        assert!(limiter.admits(&observation(1, 1)) && limiter.admits(&observation(2, 500)));
        sleep(Duration::from_secs(32)).await;
        assert_eq!((0..100).filter(|_| limiter.admits(&large)).count(), 1);
    }
}
