//! A new worker's wait for its first poll.
//!
//! After a failover, thousands wait at once. A poll of Kubernetes takes some twenty requests, and a watch of the
//! nodes two. So all workers first open that watch, and only then queue for their polls. A cluster with a failed
//! node leaves the queue, as does one with an operation.

use drivers_core::{Error, Hint};
use futures::{StreamExt as _, stream::BoxStream};
use model::{id::ClusterId, operation};

use super::{
    poll,
    startup_throttle::{Permit, StartupThrottle, Turn},
    worker_handle::WorkerHandle,
};
use crate::{error::TaskError, shared::Shared};

/// One worker before its first poll.
pub(crate) struct Startup<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) throttle: &'a StartupThrottle,
    pub(crate) cluster: ClusterId,
    pub(crate) handle: &'a WorkerHandle,
}

impl Startup<'_> {
    /// Resolves when the worker should begin. The caller keeps the permit until its first poll ends.
    pub(crate) async fn wait(&self) -> Option<Permit> {
        tokio::select! {
            biased;
            () = self.wait_for_work() => None,
            permit = self.wait_in_queue() => permit,
        }
    }

    async fn wait_in_queue(&self) -> Option<Permit> {
        if let Some(permit) = self.throttle.try_acquire() {
            return Some(permit);
        }
        let permit = self.throttle.acquire(Turn::Watch).await;
        let hints = Box::pin(self.watch_nodes()).await;
        drop(permit);
        let node_changes = async { hints?.next().await?.ok() };
        tokio::select! {
            biased;
            Some(_) = node_changes => None,
            permit = self.throttle.acquire(Turn::Poll) => permit,
        }
    }

    /// Returns `None` after any failure, which the poll will meet too, and report.
    async fn watch_nodes(&self) -> Option<BoxStream<'static, Result<Hint, Error>>> {
        let view = self.shared.view().await.ok()?;
        let cluster_view = self.shared.endpoint_view(&*view, self.cluster).ok()??;
        drop(view);
        let engine = poll::engine(self.shared, &cluster_view).await.ok()?;
        drop(cluster_view);
        engine.watch_nodes().await.ok()?
    }

    /// Resolves when there is more to do than polling: an operation, a release, or a read error for the first
    /// iteration to handle.
    async fn wait_for_work(&self) {
        while !self.handle.should_release() && self.is_idle().await.unwrap_or(false) {
            tokio::select! {
                () = self.handle.wake.notified() => {}
                () = self.handle.park.cancelled() => return,
            }
        }
    }

    async fn is_idle(&self) -> Result<bool, TaskError> {
        let view = self.shared.view().await?;
        Ok(operation::query::open_count(&*view, self.cluster, 1)? == 0)
    }
}
