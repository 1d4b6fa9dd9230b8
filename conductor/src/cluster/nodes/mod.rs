//! The steps that remove, replace or upgrade nodes, with the engine's part: drain before, delete and wait for
//! readiness afterwards.
//!
//! A step is one sequence of idempotent calls, and nothing records how far it has come. A new owner or
//! attempt starts from the top and skips what the backends show as done: only a node that the provisioner
//! still lists with its old ID and image is drained, and the cordon that the engine keeps tells a rebuilt
//! node from its stale status. The provisioner's nodes are listed a few times per batch; waiting polls only
//! the engine.
//!
//! `maintenance` has the steps of changes and restores, `hibernation` those of hibernations and wake-ups,
//! `survey` the pure decisions, `engine` the waits for the engine, and `wait` their time limits.

mod engine;
mod hibernation;
mod maintenance;
mod survey;
mod wait;

use std::{future::Future, sync::OnceLock, time::Duration};

use drivers_core::{
    DesiredCluster, Ending, Error, Mark, NodeEdit, ObservedNode, Phase, Progress, Provisioned, Provisioner,
    provision::Roll,
};
use model::{
    cluster::hibernation::step::{DRAIN, JOIN, START, STOP},
    node::Node,
    operation::Machine,
    template::TemplateSpec,
};
use tokio::time::Instant;

use crate::{
    cluster::{
        act::provisioned_effect,
        care,
        decide::{CHANGE, CHANGE_NODES, REMOVE_NODES, REPLACE_NODE, RESTORE, UPDATE, UPGRADE, UPGRADE_NODES},
        job::Job,
        observe,
    },
    reconcile::{effect::Effect, pacer::Pacer},
    shared::Shared,
};

/// The shortest pause before a busy provisioner is asked again.
const MIN_PAUSE: Duration = Duration::from_millis(100);

/// The time between two steps toward the nodes of a queued resize.
const GROWTH_POLL: Duration = Duration::from_secs(3);

/// The time that workloads evicted from the only master, such as the cluster's DNS, get to start elsewhere.
/// Without an API they could not.
const RESCHEDULING: Duration = Duration::from_secs(30);

/// Whether a step may take nodes out of service.
pub(crate) fn changes_nodes(step: &str) -> bool {
    [REMOVE_NODES, REPLACE_NODE, UPGRADE_NODES, UPDATE, UPGRADE, CHANGE_NODES, CHANGE, RESTORE]
        .contains(&step)
        || [DRAIN, STOP, START, JOIN].contains(&step)
}

/// One attempt at a step that changes nodes.
pub(crate) struct NodeChange<'a> {
    shared: &'a Shared,
    provisioner: &'a dyn Provisioner,
    mark: &'a Mark,
    desired: &'a DesiredCluster,
    job: &'a Job,
    pacer: Pacer<'a>,
    /// Whether the engine drains its nodes.
    drains: bool,
    /// Set once the API is known to have another address than the job's.
    moved: OnceLock<Provisioned>,
    repairs: care::Repairs,
    /// The time of the attempt's last look at a queued resize, or else of its start.
    grown: Instant,
}

/// Runs a step for which [`changes_nodes`] holds, until it has finished.
pub(crate) async fn run(
    shared: &Shared,
    (step, job): (&str, &Job),
    mark: &Mark,
    desired: &DesiredCluster,
    pacer: Pacer<'_>,
) -> Result<Effect, Error> {
    let provisioner = shared.registry.provisioner(desired)?;
    let drains = engine::drains(shared, desired, job).await;
    let mut change = NodeChange {
        shared,
        provisioner: &*provisioner,
        mark,
        desired,
        job,
        pacer,
        drains,
        moved: OnceLock::new(),
        repairs: care::Repairs::begin(),
        grown: Instant::now(),
    };
    if [UPGRADE_NODES, CHANGE_NODES].contains(&step) {
        change.check_roll().await?;
    }
    match step {
        REMOVE_NODES => change.remove(&job.batch).await?,
        REPLACE_NODE => change.replace().await?,
        UPGRADE_NODES => change.upgrade(&job.batch).await?,
        UPGRADE => change.upgrade_rest().await?,
        CHANGE_NODES => Box::pin(change.change(&job.batch)).await?,
        CHANGE => return Box::pin(change.finish_change()).await,
        RESTORE => Box::pin(change.restore()).await?,
        DRAIN => Box::pin(change.drain_all()).await?,
        STOP => Box::pin(change.stop()).await?,
        START => Box::pin(change.start()).await?,
        JOIN => Box::pin(change.join()).await?,
        _ => return change.update().await,
    }
    Ok(Effect::default())
}

/// Cleans up after a failed or cancelled operation: uncordons the nodes that it has drained but not changed,
/// and deletes those whose servers it has removed. Returns the remaining nodes.
pub(crate) async fn release(
    shared: &Shared,
    job: &Job,
    mark: &Mark,
    desired: &DesiredCluster,
) -> Result<Option<Vec<Node>>, Error> {
    if engine::drains(shared, desired, job).await {
        let Some(listed) = shared.registry.provisioner(desired)?.list_nodes(desired).await? else {
            return Ok(None);
        };
        let engine = engine::connect(shared, desired, job).await?;
        let report = engine.node_report().await?;
        engine::tidy(&*engine, mark, &listed, &job.batch, &report).await?;
    }
    observe::nodes(shared, desired).await
}

fn ids(batch: &[Machine]) -> Vec<String> {
    batch.iter().map(|machine| machine.external_id.clone()).collect()
}

impl<'a> NodeChange<'a> {
    async fn remove(&mut self, batch: &[Machine]) -> Result<(), Error> {
        let ids = ids(batch);
        if self.drains {
            let leaving = survey::of_batch(&self.list().await?, batch);
            self.drain(&leaving).await?;
        }
        self.edit(NodeEdit::Remove(&ids)).await?;
        if self.drains {
            let listed = self.list().await?;
            self.settle(&listed, batch, &[]).await?;
        }
        Ok(())
    }

    async fn replace(&mut self) -> Result<(), Error> {
        let job = self.job;
        let [machine] = job.batch.as_slice() else {
            return Err(Error::Refused("only one node can be replaced at a time".to_owned()));
        };
        if self.drains {
            let listed = self.list().await?;
            let leaving = survey::of_batch(&listed, &job.batch);
            if machine.master && !leaving.is_empty() {
                self.await_masters(&listed, &job.batch).await?;
                // A store that is down must not cost the cluster its redundancy.
                self.try_back_up().await;
                self.edit(NodeEdit::AddSuccessors(std::slice::from_ref(&machine.external_id))).await?;
                self.drain(&leaving).await?;
                // Another master may have failed meanwhile.
                self.await_masters(&listed, &job.batch).await?;
            } else {
                self.drain(&leaving).await?;
            }
        }
        self.edit(NodeEdit::Replace(&machine.external_id)).await?;
        let listed = self.list().await?;
        self.settle(&listed, &job.batch, survey::replacement(&listed, machine, &job.recorded).as_slice())
            .await
    }

    async fn upgrade(&mut self, batch: &[Machine]) -> Result<(), Error> {
        let to = self.target()?;
        let ids = ids(batch);
        if self.drains {
            self.prepare_upgrade(batch, to).await?;
        } else {
            self.edit(NodeEdit::Surge(to, &ids)).await?;
        }
        self.edit(NodeEdit::Upgrade(to, &ids)).await?;
        self.refill_after(batch).await?;
        let listed = self.list().await?;
        self.settle(&listed, batch, &survey::upgraded(&listed, batch, &self.job.waiting, &to.image_id)).await
    }

    /// Adds the batch's new nodes, and drains the old ones once the new ones are ready. A broken image thus
    /// costs no running worker, unless the group's pace lets some go first.
    async fn prepare_upgrade(&mut self, batch: &[Machine], to: &TemplateSpec) -> Result<(), Error> {
        let ids = ids(batch);
        let listed = self.list().await?;
        let mut outdated = survey::of_batch(&listed, batch);
        outdated.retain(|node| !survey::has_image(node, &to.image_id));
        let Some(first) = outdated.first() else { return Ok(()) };
        let only_master = first.master && listed.iter().filter(|node| node.master).count() == 1;
        // An earlier upgrade has broken the only master. Its API cannot respond until another image is
        // installed.
        if only_master && survey::left_by_failed_upgrade(self.desired, first) && self.report().await?.is_err()
        {
            return Ok(());
        }
        self.await_masters(&listed, batch).await?;
        if first.master {
            self.back_up().await?;
            self.engine().await?.prepare_master_upgrade().await?;
        }
        self.edit(NodeEdit::Surge(to, &self::ids(self.job.surging(batch)))).await?;
        let listed = self.list().await?;
        let mut added = survey::upgraded(&listed, batch, &self.job.waiting, &to.image_id);
        added.retain(|node| !ids.contains(&node.external_id));
        self.await_ready(&listed, &added).await?;
        self.drain(&outdated).await?;
        if only_master && listed.len() > 1 {
            self.pacer.pause(RESCHEDULING).await?;
        }
        // Another master may have failed during the drain.
        self.await_masters(&listed, batch).await
    }

    /// Ends an upgrade. The provisioner would rebuild nodes that no batch covered all at once, so they get a
    /// batch each first.
    async fn upgrade_rest(&mut self) -> Result<(), Error> {
        let desired = self.desired;
        let to = self.target()?;
        if self.drains {
            let listed = self.list().await?;
            let report = self.await_report().await?;
            for machine in survey::not_upgraded(desired, &listed, &report, &to.image_id) {
                self.upgrade(&[machine]).await?;
            }
        }
        self.edit(NodeEdit::Upgrade(to, &[])).await?;
        // An earlier attempt may have left a group short, and without a node that a batch could name.
        for pace in self.job.sizes.paces.iter().filter(|pace| pace.unavailable > 0) {
            self.refill(&pace.group).await?;
        }
        self.provisioner.require_nodes(desired)?.publish_settings(desired, Ending::Upgrade).await
    }

    /// Reconciles the cluster with its spec. A group can have more nodes than the records showed when the
    /// batches were planned, as after a failed upgrade. The provisioner would remove some of its own choice,
    /// so they are drained and removed first.
    async fn update(&mut self) -> Result<Effect, Error> {
        let provisioner = self.provisioner;
        let mark = self.mark;
        let desired = self.desired;
        if self.drains {
            let listed = self.list().await?;
            if survey::has_surplus(desired, &listed) {
                let report = self.await_report().await?;
                self.remove(&survey::surplus(desired, &listed, &report)).await?;
            }
        }
        let effect =
            provisioned_effect(Progress::Done(self.until_done(|| provisioner.update(mark, desired)).await?))?;
        // No node was taken out of service here, so a failure need not fail the step. The next change tries
        // again.
        if self.drains
            && let Err(error) = self.sweep().await
        {
            tracing::debug!(cluster = %desired.id, %error, "failed to delete stale nodes from the engine");
        }
        Ok(effect)
    }

    /// Adds the successors of a batch's workers that have gone first.
    async fn refill_after(&mut self, batch: &[Machine]) -> Result<(), Error> {
        match batch.first() {
            Some(first) if self.job.sizes.removes_first(&first.group) => self.refill(&first.group).await,
            _ => Ok(()),
        }
    }

    async fn refill(&mut self, group: &str) -> Result<(), Error> {
        let Self { mark, desired, job, .. } = *self;
        let nodes = self.provisioner.require_nodes(desired)?;
        self.until_done(|| nodes.refill(mark, desired, group, job.to.as_ref())).await
    }

    fn target(&self) -> Result<&'a TemplateSpec, Error> {
        self.job
            .to
            .as_ref()
            .ok_or_else(|| Error::Refused("the upgrade's target template has been deleted".to_owned()))
    }

    async fn edit(&mut self, edit: NodeEdit<'_>) -> Result<(), Error> {
        let provisioner = self.provisioner;
        let mark = self.mark;
        let desired = self.desired;
        self.until_done(|| provisioner.edit_nodes(mark, desired, edit)).await
    }

    /// Repeats a provisioner's call until it is done. The operation's deadline bounds this.
    async fn until_done<T, F: Future<Output = Result<Progress<T>, Error>>>(
        &mut self,
        call: impl Fn() -> F,
    ) -> Result<T, Error> {
        self.pacer.renew().await?;
        loop {
            match call().await? {
                Progress::Done(result) => return self.pacer.called(None).await.map(|()| result),
                Progress::Working { poll_after } => self.pacer.called(Some(poll_after)).await?,
            }
            self.follow().await;
            self.take_care(false).await?;
        }
    }

    /// Does the work that [an operation must not keep out](care), if that is due.
    async fn take_care(&mut self, is_api_down: bool) -> Result<(), Error> {
        let cluster = (self.mark.epoch, self.desired);
        self.repairs.make_if_due(self.shared, &mut self.pacer, cluster, is_api_down).await?;
        if self.grown.elapsed() >= GROWTH_POLL {
            self.pacer.renew().await?;
            care::grow(self.shared, self.mark.epoch, self.desired).await;
            self.grown = Instant::now();
        }
        Ok(())
    }

    /// Before the first batch, asks the provisioner whether all can succeed. An only batch fails by itself
    /// before it changes a node, unless it removes workers first.
    async fn check_roll(&self) -> Result<(), Error> {
        let job = self.job;
        let removes_first = job.batch.iter().any(|node| job.sizes.removes_first(&node.group));
        if !job.is_first_batch || (job.waiting.is_empty() && !removes_first) {
            return Ok(());
        }
        let nodes = [job.batch.as_slice(), &job.waiting].concat();
        let roll = Roll { nodes: &nodes, rollout: &job.sizes, to: job.to.as_ref() };
        match self.provisioner.require_nodes(self.desired)?.check_roll(self.mark, self.desired, roll).await {
            // A read that has timed out leaves no call in doubt.
            Err(Error::Timeout(reason)) => Err(Error::Broken(reason)),
            checked => checked,
        }
    }

    /// Records the provisioner's progress, and passes on a join token that its new nodes are waiting for.
    async fn follow(&mut self) {
        let Some(token) = self.pacer.follow(self.desired).await.join_token else { return };
        if let Err(error) = async { self.engine().await?.accept_join_token(&token).await }.await {
            tracing::warn!(
                cluster = %self.desired.id,
                %error,
                "failed to store the join token of new nodes; will retry"
            );
        }
    }

    /// Lists the provisioner's nodes, after the action that it may be running for an earlier attempt.
    async fn list(&mut self) -> Result<Vec<ObservedNode>, Error> {
        loop {
            let retry_after = match self.provisioner.list_nodes(self.desired).await {
                Err(Error::Busy { retry_after, .. }) => retry_after,
                listed => return listed.map(Option::unwrap_or_default),
            };
            // A failed backend may list nothing until the next call has repaired it.
            if self
                .provisioner
                .look(self.desired)
                .await?
                .is_some_and(|found| matches!(found.phase, Phase::Failed(_)))
            {
                return Ok(self.job.recorded.iter().filter_map(observe::from_record).collect());
            }
            self.pacer.pause(retry_after.max(MIN_PAUSE)).await?;
            self.follow().await;
        }
    }
}
