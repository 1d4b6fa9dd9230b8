//! Owns a member's tasks. They run on Raft's runtime, in the scope that seeds openraft's RNG, and are
//! cancelled when the member stops.

use std::{
    future::Future,
    panic::AssertUnwindSafe,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures::FutureExt as _;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{platform::Executor, types::Runtime};

/// Spawns, tracks and cancels tasks.
#[derive(Debug)]
pub(crate) struct Tasks {
    tracker: TaskTracker,
    token: CancellationToken,
    executor: Executor,
    seed: AtomicU64,
}

impl Tasks {
    pub(crate) fn new(executor: Executor, seed: u64) -> Self {
        Self {
            tracker: TaskTracker::new(),
            token: CancellationToken::new(),
            executor,
            seed: AtomicU64::new(seed),
        }
    }

    /// Starts a task that is dropped when the member stops.
    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let token = self.token.clone();
        let seeded = self.seeded(async move {
            tokio::select! {
                biased;
                () = token.cancelled() => {}
                () = future => {}
            }
        });
        self.tracker.spawn_on(seeded, self.executor.handle());
    }

    /// Starts a task that is dropped when the member stops, on another runtime.
    pub(crate) fn spawn_on(&self, executor: &Executor, future: impl Future<Output = ()> + Send + 'static) {
        let token = self.token.clone();
        let ends = async move {
            tokio::select! {
                biased;
                () = token.cancelled() => {}
                () = future => {}
            }
        };
        self.tracker.spawn_on(ends, executor.handle());
    }

    /// Wraps a future so that openraft finds its seed inside.
    pub(crate) fn seeded<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        // An odd step visits all 2^64 seeds; openraft mixes them itself.
        Runtime::scope(self.seed.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed), future)
    }

    /// Cancels all tasks and waits at most `within` for them to end.
    pub(crate) async fn stop(&self, within: Duration) {
        self.token.cancel();
        self.tracker.close();
        if tokio::time::timeout(within, self.tracker.wait()).await.is_err() {
            tracing::warn!(tasks = self.tracker.len(), "timed out waiting for tasks to stop");
        }
    }
}

/// Runs a task that the member cannot work without, and calls `on_panic` if it panics.
pub(crate) async fn supervised(
    name: &'static str,
    future: impl Future<Output = ()>,
    on_panic: impl FnOnce(String),
) {
    if AssertUnwindSafe(future).catch_unwind().await.is_err() {
        on_panic(format!("the {name} task panicked"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn critical_task_panic_is_reported() {
        let tasks = Tasks::new(Executor::new(tokio::runtime::Handle::current()), 1);
        let (sender, receiver) = tokio::sync::oneshot::channel();
        tasks.spawn(supervised("dispatcher", async { panic!("it breaks") }, move |message| {
            sender.send(message).unwrap()
        }));
        assert_eq!(receiver.await.unwrap(), "the dispatcher task panicked");
        let (sender, receiver) = tokio::sync::oneshot::channel::<String>();
        tasks.spawn(supervised("dispatcher", std::future::pending(), move |message| {
            sender.send(message).unwrap()
        }));
        tasks.stop(Duration::from_secs(5)).await;
        assert!(receiver.await.is_err(), "a stop is no break");
    }
}
