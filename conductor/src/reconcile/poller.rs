//! Polls one cluster for its worker, and keeps the state between polls.
//!
//! [`PollSchedule`] decides when, [`poll`] makes the calls, and [`diff`] compares their results with the
//! records.

use std::{borrow::Cow, pin::pin, sync::Arc, time::Duration};

use model::{
    cluster::{Cluster, Status, adoption::Stage, finding::Code},
    id::{ClusterId, OperationId},
    operation::{Kind, Operation, Subject},
    ownership::{self, Reason},
};
use raft::Reading;
use tokio::{task::JoinSet, time::Instant};

use crate::{
    cluster::inspector::Verdict,
    error::TaskError,
    reconcile::{
        baseline::Baseline,
        cluster_view::ClusterView,
        diff,
        healer::Healer,
        lost_replicas, poll, poll_limiter,
        poll_schedule::{PollOutcome, PollSchedule},
        repairer::Repairer,
        report::Reports,
        restarts, sweep,
        watches::{Watches, Watching},
        worker_handle::WorkerHandle,
    },
    shared::Shared,
};

/// Polls triggered by simultaneous events are spread over this many milliseconds.
const SPREAD_MS: u64 = 500;

/// Whether `operation` replaces a master and has not touched it yet.
pub(crate) fn is_pending_master_replacement(operation: &Operation) -> bool {
    operation.roll.as_ref().is_some_and(|roll| roll.needs_quorum && roll.batches == 0)
}

/// Advises to wake a cluster whose wake-up has failed or was cancelled. Nothing else is accepted or healed
/// until then, even if its masters have started.
fn advise_on_wake_up(cluster: &Cluster, seen: &mut poll::PollResult) {
    if let Some(condition) = &mut seen.condition
        && cluster.hibernation.is_some()
        && cluster.operation.is_none()
    {
        let text = Code::Hibernated.text("the wake-up has stopped");
        condition.findings.insert(Code::Hibernated.part().to_owned(), text);
    }
}

/// Polls one cluster under one epoch.
pub(crate) struct Poller {
    shared: Arc<Shared>,
    reports: Reports,
    watches: Arc<Watches>,
    cluster: ClusterId,
    handle: Arc<WorkerHandle>,
    schedule: PollSchedule,
    repairer: Repairer,
    /// Dropped by every wake-up.
    baseline: Option<Baseline>,
    /// Keeps the cluster's engine watched.
    watching: Option<Watching>,
    /// Another owner may have acted before, and the backend has not been shown this epoch yet.
    inherited: bool,
    /// The replacement of a master during which the last poll saw all nodes and got the provisioner's answer.
    polled_for: Option<OperationId>,
    /// The revision of the provisioner's records that the cluster's last agreed with.
    agreed_revision: Option<u64>,
    /// The stage of the cluster's adoption when its records were last read.
    stage: Option<Stage>,
    /// At most one task.
    inspection: JoinSet<()>,
}

impl Poller {
    pub(crate) fn new(
        shared: Arc<Shared>,
        reports: Reports,
        watches: Arc<Watches>,
        cluster: ClusterId,
        handle: Arc<WorkerHandle>,
    ) -> Self {
        let (least, most) = shared.settings.looks;
        let schedule = PollSchedule::new(Instant::now(), least, most);
        let repairer = Repairer::default();
        Self {
            shared,
            reports,
            watches,
            cluster,
            handle,
            schedule,
            repairer,
            baseline: None,
            watching: None,
            inherited: true,
            polled_for: None,
            agreed_revision: None,
            stage: None,
            inspection: JoinSet::new(),
        }
    }

    /// Returns the time of the next poll.
    pub(crate) const fn due(&self) -> Instant {
        self.schedule.due()
    }

    /// Returns the last poll that agreed with the records, unless they may have changed since.
    pub(crate) const fn baseline(&self) -> Option<Baseline> {
        self.baseline
    }

    /// Makes the next poll compare the records again.
    pub(crate) const fn drop_baseline(&mut self) {
        self.baseline = None;
    }

    /// Ends the watch of the engine, and a running inspection.
    pub(crate) async fn stop(&mut self) {
        self.watching = None;
        self.inspection.shutdown().await;
    }

    /// Brings the next poll forward after an engine event, with jitter, so that a restarted engine is not
    /// polled for all its clusters at once.
    pub(crate) fn follow_hint(&mut self) {
        if self.handle.hinted() {
            self.schedule.hint(Instant::now(), Duration::from_millis(self.shared.rng.number() % SPREAD_MS));
        }
    }

    /// Brings the next poll forward after a step of an adoption, because the health names its stage.
    pub(crate) fn follow_stage(&mut self, cluster: &Cluster) {
        let stage = cluster.adoption.as_ref().map(|adoption| adoption.stage());
        let before = std::mem::replace(&mut self.stage, stage);
        if before.is_some() && before != stage {
            self.schedule.hint(Instant::now(), Duration::ZERO);
        }
    }

    /// Whether the last poll saw all nodes during this replacement of a master. If not, the next poll is
    /// brought forward.
    pub(crate) fn require_poll_for(&mut self, replacement: OperationId) -> bool {
        let polled = self.polled_for == Some(replacement);
        if !polled {
            self.schedule.expedite();
        }
        polled
    }

    /// Polls, reports the differences from the records, and gives `healer` its evidence. `busy` tells which
    /// subjects have a running step; it is `None` if no operation is open and no step runs. Returns false if
    /// there was nothing to poll.
    pub(crate) async fn poll(
        &mut self,
        cluster_view: &ClusterView,
        busy: Option<&(dyn Fn(Subject) -> bool + Sync)>,
        healer: &mut Healer,
    ) -> Result<bool, TaskError> {
        self.schedule.begin(Instant::now(), |span| self.shared.jittered(span));
        self.handle.clear_hint();
        self.polled_for = None;
        let baseline = self.baseline.take();
        if cluster_view.cluster.is_stopped() {
            self.stop().await;
            healer.down = None;
            return Ok(false);
        }
        let deleting = cluster_view.open.iter().any(|operation| operation.kind() == Kind::ClusterDelete);
        if self.inherited && (deleting || cluster_view.provisioned().is_none()) {
            self.announce_epoch(cluster_view).await?;
        }
        let caller = |step| self.shared.caller(self.cluster, self.handle.epoch, step);
        let began = Instant::now();
        let seen = if deleting {
            None
        } else {
            caller("look").makes(poll::run(&self.shared, cluster_view, self.handle.epoch)).await?
        };
        self.schedule.responded(began, Instant::now());
        // After the poll, so that a new watch finds its connection open instead of racing it with further
        // handshakes.
        let engine = match &seen {
            Some(seen) => seen.connection.clone(),
            None => poll::engine(&self.shared, cluster_view).await.ok(),
        };
        self.watching = engine.and_then(|engine| self.watches.watch(engine));
        model::fault_point!("look::cluster::after", Err(raft::Error::Timeout.into()));
        let Some(mut seen) = seen else { return Ok(false) };
        if !self.schedule.accepts(seen.timed_out()) {
            return Ok(true);
        }
        let is_idle = cluster_view.cluster.operation.is_none();
        let has_new_revision =
            seen.condition.as_ref().is_some_and(|condition| Some(condition.revision) != self.agreed_revision);
        if is_idle && has_new_revision {
            poll::refresh(&self.shared, cluster_view, &mut seen).await;
        }
        advise_on_wake_up(&cluster_view.cluster, &mut seen);
        self.add_workload_finding(&cluster_view.cluster, &mut seen);
        // An operation moves pods itself.
        if is_idle {
            self.inspect_if_due(&seen);
        }
        self.compare(cluster_view, &seen, baseline, busy, healer).await?;
        if busy.is_none()
            && is_idle
            && self.repairer.run(&self.shared, &cluster_view.desired, self.handle.epoch, &seen).await?
        {
            self.schedule.expedite();
        }
        // A running step does this itself. Only a provisioner with a condition has upkeep.
        let is_between_steps = busy.is_some_and(|busy| !busy(Subject::Cluster));
        if is_between_steps
            && seen.condition.is_some()
            && cluster_view.cluster.status() == Status::UpdateInProgress
        {
            self.repairer
                .run_in_operation(&self.shared, &cluster_view.desired, self.handle.epoch, &seen)
                .await?;
        }
        Ok(true)
    }

    /// Adds the last verdict on the cluster's workloads to a poll that has reached the engine.
    fn add_workload_finding(&self, cluster: &Cluster, seen: &mut poll::PollResult) {
        let Ok(status) = &mut seen.engine else { return };
        let part = Code::WorkloadsFailing.part();
        let text = match self.handle.inspector.verdict() {
            Verdict::Pending => {
                cluster.observed.as_ref().and_then(|before| before.health_reason.get(part).cloned())
            }
            Verdict::Well => None,
            Verdict::Finding(text) => Some(text),
        };
        status.health_reason.extend(text.map(|text| (part.to_owned(), text)));
    }

    /// Starts an inspection that is due, if this poll has reached the engine. A new finding asks for a poll.
    fn inspect_if_due(&mut self, seen: &poll::PollResult) {
        while self.inspection.try_join_next().is_some() {}
        let interval = self.shared.settings.workload_interval;
        // Between half an interval and a whole one. The last byte of an ID is random.
        let [.., share] = *self.cluster.uuid().as_bytes();
        let first_delay = interval / 2 + interval / 512 * u32::from(share);
        let is_due = self.inspection.is_empty() && self.handle.inspector.is_due(interval, first_delay);
        let Some(engine) = seen.connection.clone().filter(|_| is_due && seen.engine.is_ok()) else { return };
        let shared = Arc::clone(&self.shared);
        let handle = Arc::clone(&self.handle);
        let caller = shared.caller(self.cluster, handle.epoch, "look");
        self.inspection.spawn(async move {
            let slot = shared.polls.acquire(&shared.metrics.polls_waiting).await;
            let refresh = pin!(caller.makes(handle.inspector.refresh(&*engine)));
            if poll_limiter::run_in_slot(slot, refresh).await {
                handle.request_poll();
            }
        });
    }

    /// Compares a poll with the records, or with the last poll that agreed with them.
    async fn compare(
        &mut self,
        cluster_view: &ClusterView,
        seen: &poll::PollResult,
        baseline: Option<Baseline>,
        busy: Option<&(dyn Fn(Subject) -> bool + Sync)>,
        healer: &mut Healer,
    ) -> Result<(), TaskError> {
        let unchanged = if seen.healthy() { PollOutcome::Unchanged } else { PollOutcome::Unhealthy };
        if let Some(baseline) = baseline.filter(|baseline| baseline.matches(seen.digest())) {
            self.baseline = baseline.after_poll();
            self.finish(unchanged);
            return Ok(());
        }
        let caller = self.shared.caller(self.cluster, self.handle.epoch, "sweep");
        let suspects =
            caller.makes(sweep::remove_orphans(&self.shared, cluster_view, self.handle.epoch, seen)).await?;
        let is_busy = |subject| busy.is_some_and(|busy| busy(subject));
        let caller = self.shared.caller(self.cluster, self.handle.epoch, "keep_stopped");
        let prevention = restarts::prevent(&self.shared, self.cluster, self.handle.epoch, seen, &is_busy);
        let may_restart = caller.makes(Box::pin(prevention)).await?;
        let Reading { view, index, .. } = self.shared.reading().await?;
        let cluster = if cluster_view.index == Some(index) {
            Some(Cow::Borrowed(&cluster_view.cluster))
        } else {
            model::cluster::query::by_id(&*view, self.cluster)?.map(Cow::Owned)
        };
        let Some(cluster) = cluster else { return Ok(()) };
        let is_frozen = seen.condition.as_ref().is_some_and(|condition| condition.is_frozen);
        healer.down =
            poll::unready_nodes(seen).filter(|_| cluster_view.cluster.operation.is_none() && !is_frozen);
        let (changes, lost) = diff::between(&view, &cluster, self.handle.epoch, seen, &is_busy)?;
        self.finish(if changes.is_some() || may_restart { PollOutcome::Changed } else { unchanged });
        if changes.is_none() && seen.provisioned.is_some() && seen.has_nodes() {
            self.agreed_revision = seen.condition.as_ref().map(|condition| condition.revision);
        }
        let has_lost = !lost.is_empty();
        Box::pin(lost_replicas::heal(&self.shared, &cluster, self.handle.epoch, lost)).await?;
        if let Some(changes) = changes {
            self.reports.submit(changes).await;
        } else if baseline.is_none()
            && !suspects
            && !may_restart
            && !has_lost
            && busy.is_none()
            && !cluster_view.needs_node_status()
        {
            self.baseline = seen.digest().map(|digest| Baseline::new(&cluster_view.cluster, digest));
        }
        if seen.has_nodes() {
            self.ask_about_masters(cluster_view, healer).await;
        }
        Ok(())
    }

    fn finish(&mut self, outcome: PollOutcome) {
        self.schedule.finish(outcome, Instant::now(), |span| self.shared.jittered(span));
    }

    /// Shows this epoch to the backend before the first change, if the cluster had an earlier owner.
    async fn announce_epoch(&mut self, cluster_view: &ClusterView) -> Result<(), TaskError> {
        let view = self.shared.view().await?;
        let row = ownership::query::of(&*view, self.cluster)?;
        self.inherited = row.is_some_and(|row| row.reason() != Reason::New);
        if self.inherited {
            let caller = self.shared.caller(self.cluster, self.handle.epoch, "list");
            // Without a response, this is repeated at the next poll; steps do not wait for it.
            self.inherited = !caller.makes(poll::announce_epoch(&self.shared, cluster_view)).await;
        }
        Ok(())
    }

    /// Asks whether the provisioner can replace a master, if one is down or about to be replaced.
    async fn ask_about_masters(&mut self, cluster_view: &ClusterView, healer: &mut Healer) {
        let pending = cluster_view.open.iter().find(|operation| is_pending_master_replacement(operation));
        let may_heal = cluster_view.cluster.operation.is_none()
            && cluster_view.nodes.iter().any(|node| node.master && healer.is_down(node));
        if pending.is_none() && !may_heal {
            return;
        }
        let caller = self.shared.caller(self.cluster, self.handle.epoch, "look");
        match caller.makes(poll::replaces_masters(&self.shared, cluster_view)).await {
            Ok(replaces_masters) => {
                healer.replaces_masters = replaces_masters;
                self.polled_for = pending.map(|operation| operation.id);
            }
            Err(error) => {
                tracing::debug!(
                    cluster = %self.cluster,
                    %error,
                    "failed to ask whether a master can be replaced"
                )
            }
        }
    }
}
