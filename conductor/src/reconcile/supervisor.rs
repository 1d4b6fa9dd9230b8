//! Starts, wakes, stops and awaits one worker for each cluster assigned to this member.
//!
//! It follows change notifications, and a periodic resync covers missed ones. A worker is awaited before the
//! next one for its cluster starts, so two epochs never act concurrently in one process.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use model::{Change, id::ClusterId, operation, ownership};
use raft::{Changed, Committed, handle::SharedView};
use tokio::{
    sync::Notify,
    task::JoinSet,
    time::{Instant, sleep_until, timeout_at},
};
use tokio_util::sync::CancellationToken;

use crate::{
    error::{Error, TaskError},
    reconcile::{
        poller::Poller,
        report::Reports,
        startup_throttle::StartupThrottle,
        watches::Watches,
        worker::Worker,
        worker_handle::{WorkerHandle, WorkerHandles},
    },
    shared::Shared,
};

/// After missed notifications, this many idle workers are woken in each [`SWEEP_INTERVAL`]. Waking all at
/// once would make this task miss more.
const SWEEP_BATCH: usize = 50;
const SWEEP_INTERVAL: Duration = Duration::from_millis(50);

/// The task that owns the workers.
pub(crate) struct Supervisor {
    pub(crate) shared: Arc<Shared>,
    pub(crate) handles: Arc<WorkerHandles>,
    pub(crate) reports: Reports,
    pub(crate) throttle: StartupThrottle,
    pub(crate) watches: Arc<Watches>,
    /// Triggers a lease renewal, to cover a new assignment.
    pub(crate) renew_now: Arc<Notify>,
}

/// Identifies a worker that has ended.
struct WorkerExit {
    cluster: ClusterId,
    epoch: u64,
}

impl Supervisor {
    /// Runs the workers until `stop`, then shuts them down gracefully.
    pub(crate) async fn run(self, stop: CancellationToken) -> Result<(), Error> {
        let mut workers: JoinSet<WorkerExit> = JoinSet::new();
        let mut changes = self.shared.handle.changes();
        let mut resync_at = Instant::now();
        let mut sweep_at = Instant::now();
        let mut unswept: Vec<ClusterId> = Vec::new();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                () = sleep_until(resync_at) => {
                    let every = self.shared.settings.resync;
                    let failed = tolerate(self.resync(&mut workers).await)?;
                    let wait = if failed { every / 10 } else { self.shared.jittered(every) };
                    resync_at = Instant::now() + wait;
                }
                () = sleep_until(sweep_at), if !unswept.is_empty() => {
                    let remaining = unswept.len().saturating_sub(SWEEP_BATCH);
                    for cluster in unswept.drain(remaining..) {
                        self.wake(cluster);
                    }
                    sweep_at = Instant::now() + SWEEP_INTERVAL;
                }
                Some(ended) = workers.join_next() => {
                    let exit = ended.map_err(|error| Error::Task(error.to_string()))?;
                    self.ended(exit.cluster, exit.epoch, &mut workers).await?;
                }
                changed = changes.recv() => match changed {
                    Changed::Some(committed) => {
                        let needs_resync = self.follow(&committed, &mut workers).await?;
                        if needs_resync {
                            resync_at = Instant::now();
                        }
                    }
                    Changed::Lagged => {
                        resync_at = Instant::now();
                        tolerate(self.wake_busy().await)?;
                        unswept = self.with_all_workers(unswept);
                    }
                    Changed::Closed => break,
                },
            }
        }
        self.park(workers).await;
        Ok(())
    }

    /// Wakes the affected workers and handles changed assignments. Returns true if a read failed and a resync
    /// is needed.
    async fn follow(&self, committed: &Committed, workers: &mut JoinSet<WorkerExit>) -> Result<bool, Error> {
        let mut assigned = Vec::new();
        for change in &committed.changes {
            match change {
                Change::Cluster(cluster)
                | Change::Container(_, cluster)
                | Change::Workload(_, cluster)
                | Change::Operation(_, cluster) => {
                    self.wake(*cluster);
                }
                Change::Ownership(cluster) => assigned.push(*cluster),
                _ => {}
            }
        }
        if assigned.is_empty() { Ok(false) } else { tolerate(self.sync_clusters(&assigned, workers).await) }
    }

    fn wake(&self, cluster: ClusterId) {
        if let Some(handle) = self.handles.of(cluster) {
            handle.wake.notify_one();
        }
    }

    /// Wakes the workers of clusters with an open operation.
    async fn wake_busy(&self) -> Result<(), TaskError> {
        let view = self.shared.view().await?;
        let open = raft::platform::blocking(|| operation::query::open_counts(&*view))?;
        for cluster in open.into_keys() {
            self.wake(cluster);
        }
        Ok(())
    }

    /// Returns all workers' clusters, with `unswept` last. The sweep takes from the end, so repeated lags do
    /// not keep it from reaching them.
    fn with_all_workers(&self, unswept: Vec<ClusterId>) -> Vec<ClusterId> {
        let mut others = self.epochs();
        for cluster in &unswept {
            others.remove(cluster);
        }
        others.into_keys().chain(unswept).collect()
    }

    /// Returns the epoch of each worker.
    fn epochs(&self) -> BTreeMap<ClusterId, u64> {
        self.handles
            .locked(|handles| handles.iter().map(|(cluster, handle)| (*cluster, handle.epoch)).collect())
    }

    async fn sync_clusters(
        &self,
        clusters: &[ClusterId],
        workers: &mut JoinSet<WorkerExit>,
    ) -> Result<(), TaskError> {
        let view = self.shared.view().await?;
        for cluster in clusters {
            self.sync_worker(&view, *cluster, workers)?;
        }
        // A failover assigns thousands of clusters in consecutive entries, and other tasks must run in
        // between.
        if clusters.len() > SWEEP_BATCH {
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn resync(&self, workers: &mut JoinSet<WorkerExit>) -> Result<(), TaskError> {
        let view = self.shared.view().await?;
        raft::platform::blocking(|| {
            let mine = ownership::query::by_member(&*view, self.shared.member(), usize::MAX)?;
            let mut running = self.epochs();
            for row in mine.iter().filter(|row| self.shared.is_mine(row)) {
                if running.remove(&row.cluster) != Some(row.epoch) {
                    self.sync_worker(&view, row.cluster, workers)?;
                }
            }
            // The remaining workers have lost their clusters.
            for cluster in running.into_keys() {
                self.sync_worker(&view, cluster, workers)?;
            }
            Ok(())
        })
    }

    /// Starts or stops a cluster's worker to match its assignment.
    fn sync_worker(
        &self,
        view: &SharedView,
        cluster: ClusterId,
        workers: &mut JoinSet<WorkerExit>,
    ) -> Result<(), TaskError> {
        let epoch = self.shared.epoch_in(view, cluster)?;
        match (self.handles.of(cluster), epoch) {
            (Some(handle), Some(epoch)) if handle.epoch == epoch => {}
            // The assignment is checked again once the worker has ended.
            (Some(handle), _) => handle.lost.cancel(),
            (None, Some(epoch)) => self.start(cluster, epoch, workers),
            (None, None) => {}
        }
        Ok(())
    }

    fn start(&self, cluster: ClusterId, epoch: u64, workers: &mut JoinSet<WorkerExit>) {
        tracing::info!(%cluster, epoch, "this member owns the cluster now");
        let handle = Arc::new(WorkerHandle::new(epoch));
        self.handles.locked(|handles| handles.insert(cluster, Arc::clone(&handle)));
        self.shared.metrics.set_owned(self.handles.locked(|handles| handles.len()));
        if self.shared.lease.may_act(epoch).is_none() {
            self.renew_now.notify_one();
        }
        let poller = Poller::new(
            Arc::clone(&self.shared),
            self.reports.clone(),
            Arc::clone(&self.watches),
            cluster,
            Arc::clone(&handle),
        );
        let worker = Worker::new(Arc::clone(&self.shared), poller, self.throttle.clone(), cluster, handle);
        workers.spawn(async move {
            worker.run().await;
            WorkerExit { cluster, epoch }
        });
    }

    /// Handles a worker's exit, and starts another if the cluster was reassigned here under a new epoch.
    /// Under the same epoch that is left to the next resync, to avoid a restart loop.
    async fn ended(
        &self,
        cluster: ClusterId,
        epoch: u64,
        workers: &mut JoinSet<WorkerExit>,
    ) -> Result<(), Error> {
        tracing::info!(%cluster, epoch, "stopped reconciling the cluster");
        self.handles.locked(|handles| handles.remove(&cluster));
        self.shared.metrics.set_owned(self.handles.locked(|handles| handles.len()));
        let Ok(view) = self.shared.view().await else { return Ok(()) };
        if let Ok(Some(current)) = self.shared.epoch_in(&view, cluster)
            && current != epoch
        {
            tolerate(self.sync_worker(&view, cluster, workers))?;
        }
        Ok(())
    }

    /// Stops all workers: waits for running steps up to the configured limit, then drops the rest.
    async fn park(&self, mut workers: JoinSet<WorkerExit>) {
        let until = Instant::now() + self.shared.settings.stop;
        let all = self.handles.locked(|handles| handles.values().cloned().collect::<Vec<_>>());
        for handle in &all {
            handle.park.cancel();
        }
        while let Ok(Some(_)) = timeout_at(until, workers.join_next()).await {}
        if !workers.is_empty() {
            tracing::warn!(
                workers = workers.len(),
                "timed out waiting for running steps; their clusters move when the lease expires"
            );
            for handle in &all {
                handle.lost.cancel();
            }
            while workers.join_next().await.is_some() {}
        }
        self.handles.locked(BTreeMap::clear);
        self.shared.metrics.set_owned(0);
    }
}

/// Fails if the state cannot be read. Returns true if only the log was unavailable, so that the caller
/// retries soon.
fn tolerate(result: Result<(), TaskError>) -> Result<bool, Error> {
    match result {
        Ok(()) | Err(TaskError::Stale) => Ok(false),
        Err(TaskError::Log(error)) => {
            tracing::debug!(%error, "failed to read the assignments");
            Ok(true)
        }
        Err(TaskError::State(fault)) => Err(Error::State(fault)),
    }
}
