//! The steps of a [hibernation](model::cluster::hibernation) and of a wake-up.

use drivers_core::{Ending, Error, Hibernation, Snapshots};
use model::{
    cluster::hibernation::snapshot_id,
    id::SnapshotId,
    snapshot::{State, Trigger},
};

use super::{NodeChange, survey};

impl<'a> NodeChange<'a> {
    fn hibernation(&self) -> Result<&'a dyn Hibernation, Error> {
        self.provisioner.hibernation().ok_or_else(|| self.desired.unsupported("hibernate a cluster"))
    }

    /// Stops all pods, so that they finish their writes and release their volumes, and then saves etcd.
    pub(super) async fn drain_all(&mut self) -> Result<(), Error> {
        let Self { mark, desired, .. } = *self;
        let driver = self.hibernation()?;
        if driver.is_asleep(desired).await? {
            return Ok(());
        }
        self.await_report().await?;
        self.until_done(|| driver.prepare(mark, desired)).await?;
        // A store that is down or full must fail the operation before it has stopped a pod.
        self.save(mark.operation.uuid().into()).await?;
        let (masters, workers): (Vec<_>, Vec<_>) =
            self.list().await?.into_iter().partition(|node| node.master);
        self.drain(&workers).await?;
        // Their pods include the controller that has detached the workers' volumes.
        self.drain(&masters).await?;
        self.save(snapshot_id(mark.operation)).await
    }

    async fn save(&mut self, id: SnapshotId) -> Result<(), Error> {
        if self.provisioner.snapshots().is_some_and(Snapshots::has_store) {
            self.await_snapshot(id, Trigger::Hibernation).await?;
        }
        Ok(())
    }

    pub(super) async fn stop(&mut self) -> Result<(), Error> {
        let Self { mark, desired, job, .. } = *self;
        let driver = self.hibernation()?;
        let snapshot = job.snapshot.as_ref().filter(|snapshot| snapshot.state() == State::Ready);
        self.until_done(|| driver.stop(mark, desired, snapshot)).await
    }

    pub(super) async fn start(&mut self) -> Result<(), Error> {
        let Self { mark, desired, job, .. } = *self;
        let driver = self.hibernation()?;
        self.until_done(|| driver.start(mark, desired, job.snapshot.as_ref())).await
    }

    /// Waits for all nodes, deletes the Nodes from before the hibernation, and publishes the settings that
    /// have changed during it.
    pub(super) async fn join(&mut self) -> Result<(), Error> {
        let Self { mark, desired, job, .. } = *self;
        let driver = self.hibernation()?;
        // Kubernetes releases the volumes and addresses of those Nodes meanwhile. `settle` tries again.
        if let Err(error) = self.sweep().await {
            tracing::debug!(cluster = %desired.id, %error, "failed to delete stale nodes from the engine");
        }
        self.until_done(|| driver.join(mark, desired)).await?;
        let listed = self.list().await?;
        let report = self.await_report().await?;
        self.settle(&listed, &survey::without_server(desired, &listed, &report), &listed).await?;
        let ending = if job.was_upgraded_asleep { Ending::Upgrade } else { Ending::Change };
        self.provisioner.require_nodes(desired)?.publish_settings(desired, ending).await
    }
}
