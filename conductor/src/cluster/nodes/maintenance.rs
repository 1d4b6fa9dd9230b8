//! The steps of a [change](model::cluster::change) and of a restore, and the snapshot that precedes a change
//! of masters.

use std::time::Duration;

use drivers_core::{Ending, Error, NodeEdit, ObservedNode, Snapshots};
use model::{
    id::SnapshotId,
    nodegroup,
    operation::{Machine, RestoreTarget},
    snapshot::{self, State, Trigger},
    version::ROLL_OPTIONS,
};

use super::{NodeChange, RESCHEDULING, ids, survey};
use crate::{error::TaskError, reconcile::effect::Effect, snapshots};

const SNAPSHOT_POLL: Duration = Duration::from_millis(500);

impl NodeChange<'_> {
    fn master_count(&self) -> usize {
        nodegroup::query::counts(&self.desired.groups).masters as usize
    }

    /// Whether the API and these nodes are ready.
    async fn are_ready(&self, nodes: &[Machine]) -> Result<bool, Error> {
        let Ok(report) = self.report().await? else { return Ok(false) };
        Ok(report.api_problem.is_none()
            && nodes
                .iter()
                .all(|node| report.nodes.iter().any(|known| known.name == node.name && known.ready)))
    }

    /// The remedy for a broken cluster never depends on its snapshot.
    pub(super) async fn try_back_up(&mut self) {
        if let Err(error) = self.back_up().await {
            tracing::warn!(
                cluster = %self.desired.id,
                %error,
                "going on without a snapshot of the present state"
            );
        }
    }

    /// Does not wait for the attempts at a snapshot of an API that is down.
    async fn try_back_up_if_ready(&mut self) -> Result<(), Error> {
        if self.are_ready(&[]).await? {
            self.try_back_up().await;
        } else {
            tracing::warn!(
                cluster = %self.desired.id,
                "going on without a snapshot of the present state, because the API is not ready"
            );
        }
        Ok(())
    }

    /// Replaces or removes a batch.
    pub(super) async fn change(&mut self, batch: &[Machine]) -> Result<(), Error> {
        let mut listed = self.list().await?;
        let leaving = survey::of_batch(&listed, batch);
        let masters = listed.iter().filter(|node| node.master).count();
        let booted_masters = listed.iter().filter(|node| node.master && node.ready).count();
        // The API may be down because its only master is, and then cannot be waited for.
        let names_only_master = masters == 1 && batch.iter().any(|node| node.master && node.pinned);
        let is_rescue = names_only_master && !self.are_ready(batch).await?;
        // A master that has not booted serves nothing.
        let is_in_service = leaving.iter().any(|node| node.ready || !node.master);

        if is_rescue {
            if !leaving.is_empty() {
                self.try_back_up_if_ready().await?;
            }
        } else if is_in_service {
            if masters > self.master_count() {
                // Masters that have not booted are part of the surplus, and nothing waits for them.
                listed.retain(|node| node.ready || !node.master);
            }
            self.take_out_of_service(&listed, batch, masters == 1).await?;
        } else if !leaving.is_empty() && booted_masters > 1 {
            // One that has failed late in its boot may be a member that etcd's quorum needs.
            listed.retain(|node| node.ready);
            self.await_masters(&listed, batch).await?;
        }
        self.edit(NodeEdit::Retire(&ids(batch))).await?;
        self.refill_after(batch).await?;
        let listed = self.list().await?;
        let successors = survey::successors(&listed, batch, &self.job.waiting);
        self.settle(&listed, batch, &successors).await
    }

    /// Adds a batch's successors, and drains it once they are ready.
    async fn take_out_of_service(
        &mut self,
        listed: &[ObservedNode],
        batch: &[Machine],
        has_one_master: bool,
    ) -> Result<(), Error> {
        let leaving = survey::of_batch(listed, batch);
        let has_master = leaving.iter().any(|node| node.master);
        self.await_masters(listed, batch).await?;
        if has_master {
            self.back_up().await?;
            self.engine().await?.prepare_master_upgrade().await?;
        }
        self.edit(NodeEdit::AddSuccessors(&ids(self.job.surging(batch)))).await?;
        let with_successors = self.list().await?;
        let successors = survey::successors(&with_successors, batch, &self.job.waiting);
        self.await_ready(&with_successors, &successors).await?;
        self.drain(&leaving).await?;
        if has_master && has_one_master && with_successors.len() > 1 {
            self.pacer.pause(RESCHEDULING).await?;
        }
        // Another master may have failed during the drain.
        self.await_masters(listed, batch).await
    }

    /// Ends a change: adds masters, brings the groups to their size, and updates the workers' labels and taints,
    /// and the add-ons.
    pub(super) async fn finish_change(&mut self) -> Result<Effect, Error> {
        self.provisioner.require_nodes(self.desired)?.check_changed(self.desired).await?;
        let before = self.list().await?;
        let adds_masters = before.iter().filter(|node| node.master).count() < self.master_count();
        if adds_masters {
            self.await_masters(&before, &[]).await?;
            self.back_up().await?;
        }
        let effect = self.update().await?;
        if adds_masters || self.job.changes_master_count {
            let listed = self.list().await?;
            self.await_masters(&listed, &[]).await?;
        }
        let Self { mark, desired, .. } = *self;
        let nodes = self.provisioner.require_nodes(desired)?;
        if self.cluster_version().await? >= ROLL_OPTIONS {
            self.until_done(|| nodes.relabel(mark, desired)).await?;
        }
        nodes.publish_settings(desired, Ending::Change).await?;
        Ok(effect)
    }

    /// Replaces the masters, and deletes the restored nodes whose servers are gone.
    pub(super) async fn restore(&mut self) -> Result<(), Error> {
        let snapshots = self.provisioner.snapshots();
        let mark = self.mark;
        let desired = self.desired;
        let snapshots = snapshots.ok_or_else(|| desired.unsupported("restore a snapshot"))?;
        let snapshot = self
            .job
            .snapshot
            .as_ref()
            .ok_or_else(|| Error::Refused("the snapshot has been deleted".to_owned()))?;
        self.try_back_up_if_ready().await?;
        let target = RestoreTarget { snapshot, zone: self.job.restore_zone.as_deref() };
        self.until_done(|| snapshots.restore(mark, desired, target)).await?;
        let listed = self.list().await?;
        let report = self.await_report().await?;
        let masters: Vec<ObservedNode> = listed.iter().filter(|node| node.master).cloned().collect();
        self.settle(&listed, &survey::without_server(self.desired, &listed, &report), &masters).await?;
        self.until_done(|| snapshots.finish_restore(mark, desired)).await?;
        self.provisioner.require_nodes(desired)?.publish_settings(desired, Ending::Restore).await
    }

    /// Waits for this operation's snapshot, if the provisioner takes any. The limits of its attempts bound
    /// the wait.
    pub(super) async fn back_up(&mut self) -> Result<(), Error> {
        if !self.provisioner.snapshots().is_some_and(Snapshots::has_store) {
            return Ok(());
        }
        self.await_snapshot(self.mark.operation.uuid().into(), Trigger::MasterChange).await
    }

    /// Requests a snapshot unless it exists, and waits for it.
    pub(super) async fn await_snapshot(&mut self, id: SnapshotId, trigger: Trigger) -> Result<(), Error> {
        let shared = self.shared;
        let cluster = self.desired.id;
        let occasion = if trigger == Trigger::Hibernation { "hibernating" } else { "changing the masters" };
        let failed = |reason: String| format!("failed to take a snapshot before {occasion}: {reason}");
        snapshots::request(shared, cluster, id, trigger)
            .await
            .map_err(|reason| Error::Broken(failed(reason)))?;
        loop {
            let read = async { Ok::<_, TaskError>(snapshot::by_id(&*shared.view().await?, cluster, id)?) };
            match read.await.map_err(|error| Error::Broken(failed(error.to_string())))? {
                Some(snapshot) if snapshot.state() == State::Creating => {}
                Some(snapshot) if snapshot.state() == State::Failed => {
                    return Err(Error::State(failed(snapshot.error.unwrap_or_default())));
                }
                // A user who deletes the snapshot does not want it.
                _ => break,
            }
            self.pacer.report("waiting for a snapshot of etcd").await;
            self.pacer.pause(SNAPSHOT_POLL).await?;
        }
        self.pacer.outdate_report();
        Ok(())
    }
}
