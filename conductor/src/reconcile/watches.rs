//! Watches engines for events and wakes the affected workers.
//!
//! All clusters at one endpoint share a stream. Each worker holds a [`Watching`] guard; the stream opens with
//! the first guard and closes with the last.
//!
//! An event carries no data. It only brings the worker's next poll forward
//! ([`WorkerHandle::hint`](crate::reconcile::worker_handle::WorkerHandle::hint)), so a burst of events merely
//! sets a flag. A broken stream is reopened with exponential backoff and jitter. Regular polls continue at
//! the same rate and cover the gap.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use drivers_core::{Engine, Watch, limit};
use futures::StreamExt;
use tokio::{
    sync::Notify,
    task::{AbortHandle, JoinError, JoinSet},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    error::Error,
    reconcile::{retry, worker_handle::WorkerHandles},
    shared::Shared,
};

/// Uptime of a stream after which its backoff is reset.
const STEADY: Duration = Duration::from_secs(60);

/// The endpoints that this member's workers want watched.
pub(crate) struct Watches {
    /// The most endpoints.
    limit: usize,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    wanted: BTreeMap<String, Wanted>,
    /// The endpoints that were added or removed since the streams were last adjusted.
    changed: BTreeSet<String>,
    has_warned: bool,
}

/// One endpoint.
struct Wanted {
    clusters: usize,
    /// The most recent connection, since client certificates are renewed.
    engine: Arc<dyn Engine>,
}

/// Keeps a cluster's engine watched until dropped.
pub(crate) struct Watching {
    watches: Arc<Watches>,
    endpoint: String,
}

impl Watches {
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, state: Mutex::default(), changed: Notify::new() }
    }

    fn locked<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        work(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Starts watching an engine; `None` if it has no event stream, or the limit is reached. Each poll asks
    /// again.
    pub(crate) fn watch(self: &Arc<Self>, engine: Arc<dyn Engine>) -> Option<Watching> {
        let Watch { endpoint, .. } = engine.watch()?;
        self.locked(|state| {
            let others = state.wanted.get(&endpoint).map_or(0, |one| one.clusters);
            if others == 0 {
                if state.wanted.len() >= self.limit {
                    if !state.has_warned {
                        state.has_warned = true;
                        tracing::warn!(
                            limit = self.limit,
                            "conductor.watches is reached; further clusters are only polled"
                        );
                    }
                    return None;
                }
                state.changed.insert(endpoint.clone());
                self.changed.notify_one();
            }
            state.wanted.insert(endpoint.clone(), Wanted { clusters: others + 1, engine });
            Some(Watching { watches: Arc::clone(self), endpoint })
        })
    }

    /// Returns the most recent connection to an endpoint.
    fn engine(&self, endpoint: &str) -> Option<Arc<dyn Engine>> {
        self.locked(|state| state.wanted.get(endpoint).map(|one| Arc::clone(&one.engine)))
    }

    /// Manages the streams until `stop`. All have ended when it returns.
    ///
    /// # Errors
    /// Fails if a driver panicked in a stream.
    pub(crate) async fn run(
        self: Arc<Self>,
        shared: Arc<Shared>,
        handles: Arc<WorkerHandles>,
        stop: CancellationToken,
    ) -> Result<(), Error> {
        let mut streams = JoinSet::new();
        let mut open: BTreeMap<String, AbortHandle> = BTreeMap::new();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                () = self.changed.notified() => {}
                Some(ended) = streams.join_next() => check_exit(ended)?,
            }
            let changed = self.locked(|state| std::mem::take(&mut state.changed));
            for endpoint in changed {
                if let Some(engine) = self.engine(&endpoint) {
                    open.entry(endpoint).or_insert_with(|| {
                        let stream =
                            listen(Arc::clone(&shared), Arc::clone(&handles), Arc::clone(&self), engine);
                        streams.spawn(stream)
                    });
                } else if let Some(stream) = open.remove(&endpoint) {
                    stream.abort();
                }
            }
        }
        streams.shutdown().await;
        Ok(())
    }
}

impl Drop for Watching {
    fn drop(&mut self) {
        self.watches.locked(|state| {
            if let Some(one) = state.wanted.get_mut(&self.endpoint) {
                one.clusters -= 1;
                if one.clusters == 0 {
                    state.wanted.remove(&self.endpoint);
                    state.changed.insert(self.endpoint.clone());
                    self.watches.changed.notify_one();
                }
            }
        });
    }
}

/// Fails if a stream's task panicked; an aborted one ended normally.
fn check_exit(ended: Result<(), JoinError>) -> Result<(), Error> {
    match ended {
        Err(error) if !error.is_cancelled() => Err(Error::Task(error.to_string())),
        _ => Ok(()),
    }
}

/// Watches one engine, reconnecting whenever the stream breaks.
async fn listen(
    shared: Arc<Shared>,
    handles: Arc<WorkerHandles>,
    watches: Arc<Watches>,
    mut engine: Arc<dyn Engine>,
) {
    let mut breaks = 0_u32;
    while let Some(Watch { endpoint, mut hints }) = engine.watch() {
        let opened = Instant::now();
        let why = loop {
            match timeout(limit::QUIET, hints.next()).await {
                Ok(Some(Ok(hint))) => {
                    if let Some(handle) = handles.of(hint.cluster) {
                        handle.hint(hint.about);
                    }
                }
                Ok(Some(Err(error))) => break error.to_string(),
                Ok(None) => break "the stream ended".to_owned(),
                Err(_) => break "the stream was idle for too long".to_owned(),
            }
        };
        drop(hints);
        breaks = if opened.elapsed() > STEADY { 1 } else { breaks.saturating_add(1) };
        tracing::debug!(endpoint, why, breaks, "engine watch disconnected; will reconnect");
        sleep(retry::pause(breaks, None, &*shared.rng)).await;
        engine = watches.engine(&endpoint).unwrap_or(engine);
    }
}
