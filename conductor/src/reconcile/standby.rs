//! Polls a silent member's idle clusters while its lease runs out.
//!
//! Polling thousands of inherited clusters takes longer than the lease itself. So the leader names their
//! [successors](crate::ownership::successors) early, and those begin at once. Without ownership, a standby poll only reads: it reports
//! nothing, removes nothing, and shows the epoch 0.
//!
//! If the cluster is healthy and agrees with its records, its new worker polls some seconds later. The other workers poll as soon
//! as they start, and no longer queue behind the healthy ones. Every worker still polls under its own epoch before its first step.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{StreamExt, stream};
use model::id::ClusterId;
use tokio::{
    sync::watch,
    task::coop::consume_budget,
    time::{Instant, timeout},
};

use crate::{
    error::TaskError,
    reconcile::{
        cluster_view::Scope,
        diff, poll, sweep,
        watches::{Watches, Watching},
        worker_handle::WorkerHandles,
    },
    shared::Shared,
};

/// Concurrent polls.
const CONCURRENCY: usize = 32;

/// A slower cluster is left to its next owner.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A standby poll that found nothing to do.
pub(crate) struct CleanPoll {
    pub(crate) began: Instant,
    pub(crate) watching: Option<Watching>,
}

/// The standby polls of this member.
pub(crate) struct Standby {
    shared: Arc<Shared>,
    handles: Arc<WorkerHandles>,
    watches: Arc<Watches>,
    clean: Mutex<BTreeMap<ClusterId, CleanPoll>>,
}

impl Standby {
    pub(crate) fn new(shared: Arc<Shared>, handles: Arc<WorkerHandles>, watches: Arc<Watches>) -> Self {
        Self { shared, handles, watches, clean: Mutex::default() }
    }

    fn clean(&self) -> MutexGuard<'_, BTreeMap<ClusterId, CleanPoll>> {
        self.clean.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the result for a cluster that has been assigned to this member.
    pub(crate) fn take(&self, cluster: ClusterId) -> Option<CleanPoll> {
        self.clean().remove(&cluster)
    }

    /// Serves the leader's requests, each of which replaces the last.
    pub(crate) async fn run(self: Arc<Self>, mut requests: watch::Receiver<Vec<ClusterId>>) {
        // Long enough for the assignments, even if the leader changes once.
        let lifetime = (self.shared.settings.lease + self.shared.settings.margin) * 2;
        while requests.changed().await.is_ok() {
            let clusters = requests.borrow_and_update().clone();
            self.clean().retain(|_, poll| poll.began.elapsed() < lifetime);
            let polls = async {
                stream::iter(clusters).for_each_concurrent(CONCURRENCY, |cluster| self.visit(cluster)).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                _ = timeout(lifetime, polls) => self.clean().clear(),
                Ok(()) = requests.changed() => requests.mark_changed(),
            }
        }
    }

    async fn visit(&self, cluster: ClusterId) {
        consume_budget().await;
        if self.handles.of(cluster).is_some() || self.clean().contains_key(&cluster) {
            return;
        }
        match timeout(TIMEOUT, self.poll(cluster)).await {
            Ok(Ok(clean)) => self.clean().extend(clean.map(|clean| (cluster, clean))),
            Ok(Err(error)) => tracing::debug!(%cluster, %error, "a standby poll failed"),
            Err(_) => tracing::debug!(%cluster, "a standby poll timed out"),
        }
    }

    async fn poll(&self, cluster: ClusterId) -> Result<Option<CleanPoll>, TaskError> {
        let (shared, began, view) = (&*self.shared, Instant::now(), self.shared.view().await?);
        let records = shared.cluster_view(&*view, cluster, Scope::Iteration { young: false, waited: false })?;
        let Some(records) = records.filter(|records| records.open.is_empty()) else { return Ok(None) };
        let Some(seen) = shared.caller(cluster, 0, "standby").makes(poll::run(shared, &records, None)).await? else { return Ok(None) };
        let is_clean = seen.healthy()
            && !seen.is_partial
            && !sweep::has_suspects(&records, &seen)?
            && diff::between(&view, &records.cluster, 0, &seen, &|_| false)?.is_none();
        Ok(is_clean.then(|| CleanPoll { began, watching: seen.connection.and_then(|engine| self.watches.watch(engine)) }))
    }
}
