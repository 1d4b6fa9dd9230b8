//! A set of tasks that can be asked to stop and then joined.

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Running workload tasks. Dropping it aborts them; [`Load::stop`] lets each end its operation in flight.
#[derive(Debug, Default)]
pub struct Load {
    tasks: JoinSet<()>,
    stop: Stop,
}

/// The stop flag that a task checks before each operation.
pub type Stop = CancellationToken;

impl Load {
    /// Returns the stop flag for a task.
    pub fn stop_signal(&self) -> Stop {
        self.stop.clone()
    }

    /// Adds a task.
    pub fn add(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(task);
    }

    /// Stops and joins all tasks. Returns false if one panicked.
    pub async fn stop(mut self) -> bool {
        self.stop.cancel();
        self.wait().await
    }

    /// Waits until all tasks have ended by themselves. False when one of them has panicked.
    pub async fn wait(&mut self) -> bool {
        let mut well = true;
        while let Some(ended) = self.tasks.join_next().await {
            well &= ended.is_ok();
        }
        well
    }
}
