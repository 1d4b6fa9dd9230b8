//! Batches the observations of many clusters into one log entry.
//!
//! Workers report only differences from the records and wait until they are written, so a burst of changes makes larger entries, not more.

use std::{sync::Arc, time::Duration};

use model::command::{Command, Observation, Observe};
use tokio::{
    sync::{mpsc, oneshot},
    time::sleep,
};
use tokio_util::sync::CancellationToken;

use crate::shared::Shared;

/// Batching delay for container and workload changes, which users wait for.
const SOON: Duration = Duration::from_millis(20);

/// Batching delay for health and addresses: at most ten entries a second.
const GATHER: Duration = Duration::from_millis(100);

/// Most observations in one entry.
const BATCH: usize = 256;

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
    /// Queues an observation and waits until the write has ended. If it failed, the next poll reports the difference again.
    pub(crate) async fn submit(&self, observation: Observation) {
        let (done, written) = oneshot::channel();
        if self.sender.send((observation, done)).await.is_ok() {
            // An error means that the reporter has stopped.
            written.await.ok();
        }
    }
}

impl Reporter {
    /// Writes queued observations until `stop`.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        loop {
            let first = tokio::select! {
                () = stop.cancelled() => return,
                first = self.receiver.recv() => first,
            };
            let Some(first) = first else { return };
            sleep(if first.0.containers.is_empty() && first.0.workloads.is_empty() { GATHER } else { SOON }).await;
            let mut batch = vec![first];
            while batch.len() < BATCH
                && let Ok(more) = self.receiver.try_recv()
            {
                batch.push(more);
            }
            self.shared.metrics.reported(batch.len());
            model::fault_point!("status::report::before");
            let observations = batch.iter().map(|(observation, _)| observation.clone()).collect();
            if let Err(error) = self.shared.write(Command::Observe(Observe { observations })).await {
                tracing::debug!(%error, "failed to record observations; the next poll reports them again");
            }
            model::fault_point!("status::report::after");
            for (_, done) in batch {
                done.send(()).ok();
            }
        }
    }
}
