//! The worker that reconciles one cluster under one epoch.
//!
//! Each iteration rereads the state, drops the calls of operations that have ended, decides the next action
//! for every open operation and starts the steps that may start. It then sleeps until a wake-up, the end of a
//! step, or the next due time. An idle worker that has not been woken reads less
//! ([`Baseline`](super::baseline::Baseline)).
//!
//! Its in-memory state (`pauses`, `in_doubt_calls`) affects only timing: a new worker derives from the log
//! how long it must wait.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use drivers_core::About;
use futures::FutureExt;
use model::{
    cluster::brake::{self, Action},
    command::{ClusterHeal, ClusterResize, Command, Observation, OperationEnd, OperationRetry, Release},
    id::{ClusterId, OperationId},
    operation::{self, Failure, Kind, Operation, State, StepOutcome, Subject},
    peer::{Ended, Output},
    workload::Workload,
};
use raft::{Reading, handle::SharedView};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

use crate::{
    cluster, deadline,
    error::TaskError,
    reconcile::{
        cluster_view::{ClusterView, Scope},
        healer::Healer,
        in_doubt,
        next::{Facts, Next, NodeWork, Plan},
        poll,
        poll_limiter::{self, Slot},
        poller::{Poller, is_pending_master_replacement},
        retry,
        startup::Startup,
        startup_throttle::StartupThrottle,
        step::{Act, AttemptResult, Step},
        worker_handle::WorkerHandle,
    },
    shared::Shared,
    workload::{
        self,
        execute::{Execute, Place},
    },
};

/// With this many commands running in a cluster, further executes wait, and other operations pass them.
const MAX_COMMANDS: usize = 32;

/// Converts a step's subject to the form in which engine events name it.
fn about(subject: Subject) -> Option<About> {
    match subject {
        Subject::Cluster => None,
        Subject::Container(container) => Some(About::Container(container)),
        Subject::Workload(workload) => Some(About::Workload(workload)),
    }
}

/// Returns the container or the pod that an operation names.
fn place(operation: &Operation, workload: Option<&Workload>) -> Option<Place> {
    match operation.container {
        Some(container) => Some(Place::Container(container)),
        None => workload.map(|workload| Place::Pod((&workload.spec).into())),
    }
}

struct Running {
    operation: OperationId,
    step_target: String,
    overtaken: CancellationToken,
    task: tokio::task::Id,
}

/// The result of a step's task.
struct StepExit {
    subject: Subject,
    operation: OperationId,
    result: AttemptResult,
}

/// An operation's backoff.
struct Pause {
    until: Instant,
    /// The number of its pauses so far.
    count: u32,
}

struct InDoubtCall {
    target: Subject,
    operation: OperationId,
    /// The step's target name.
    step_target: String,
    until: Instant,
}

/// The details recorded when an operation ends.
#[derive(Default)]
struct EndDetails {
    reason: Option<String>,
    failure: Failure,
    seen: Option<Observation>,
}

/// Reconciles one cluster.
pub(crate) struct Worker {
    shared: Arc<Shared>,
    poller: Poller,
    throttle: StartupThrottle,
    cluster: ClusterId,
    handle: Arc<WorkerHandle>,
    /// Start of this worker, which is never before the start of its epoch.
    began: Instant,
    jobs: JoinSet<StepExit>,
    running: BTreeMap<Subject, Running>,
    /// The steps of executes whose commands have started. They block nothing.
    commands: BTreeMap<OperationId, Running>,
    pauses: BTreeMap<OperationId, Pause>,
    in_doubt_calls: Vec<InDoubtCall>,
    /// The last iteration did nothing for lack of a lease.
    awaits_lease: bool,
    /// The last iteration found no open operation.
    idle: bool,
    healer: Healer,
}

impl Worker {
    pub(crate) fn new(
        shared: Arc<Shared>,
        poller: Poller,
        throttle: StartupThrottle,
        cluster: ClusterId,
        handle: Arc<WorkerHandle>,
    ) -> Self {
        Self {
            shared,
            poller,
            throttle,
            cluster,
            handle,
            began: Instant::now(),
            jobs: JoinSet::new(),
            running: BTreeMap::new(),
            commands: BTreeMap::new(),
            pauses: BTreeMap::new(),
            in_doubt_calls: Vec::new(),
            awaits_lease: false,
            idle: false,
            healer: Healer::default(),
        }
    }

    /// Runs until the cluster is released, lost or deleted. All its tasks have ended when it returns.
    pub(crate) async fn run(mut self) {
        let handle = Arc::clone(&self.handle);
        let began = tokio::select! {
            () = handle.lost.cancelled() => false,
            () = handle.park.cancelled() => true,
            () = self.shared.lease.wait(handle.epoch) => true,
        };
        if began {
            tokio::select! {
                () = handle.lost.cancelled() => {}
                () = self.work() => {}
            }
        }
        handle.lost.cancel();
        // No worker is left to receive events.
        self.poller.stop().await;
        self.jobs.shutdown().await;
    }

    async fn work(&mut self) {
        let handle = Arc::clone(&self.handle);
        let startup = Startup {
            shared: &self.shared,
            throttle: &self.throttle,
            cluster: self.cluster,
            handle: &handle,
        };
        let mut permit = Box::pin(startup.wait()).await;
        let mut slot = None;
        while !(handle.should_release() && self.jobs.is_empty()) {
            // Boxed, because a waiting worker would otherwise keep the memory of its largest future.
            let again = match Box::pin(self.reconcile(slot.take())).await {
                Ok(Some(at)) => at,
                Ok(None) | Err(TaskError::Stale) => return,
                Err(error) => {
                    tracing::debug!(cluster = %self.cluster, %error, "reconciliation was interrupted");
                    Instant::now() + self.shared.jittered(Duration::from_millis(200))
                }
            };
            drop(permit.take());
            let again = handle.next_pause().map_or(again, |pause_at| pause_at.min(again));
            let shared = &self.shared;
            let needs_slot = self.idle && again >= self.poller.due();
            let due = async {
                sleep_until(again).await;
                if needs_slot { shared.polls.acquire(&shared.metrics.polls_waiting).await } else { None }
            };
            tokio::select! {
                () = handle.wake.notified() => self.poller.drop_baseline(),
                acquired = due => slot = acquired,
                () = self.shared.lease.wait(handle.epoch), if std::mem::take(&mut self.awaits_lease) => {}
                () = handle.park.cancelled(), if !handle.park.is_cancelled() => {}
                Some(ended) = self.jobs.join_next() => if !self.on_step_end(ended) { return },
            }
            // A step's end and the wake-up for its log entry arrive together; one iteration handles both.
            while let Some(ended) = self.jobs.try_join_next() {
                if !self.on_step_end(ended) {
                    return;
                }
            }
            if handle.wake.notified().now_or_never().is_some() {
                self.poller.drop_baseline();
            }
        }
        Box::pin(self.release()).await;
    }

    /// Frees the subjects of the executes that have started.
    fn detach_commands(&mut self) {
        let started = self.handle.take_started();
        let detached = self.running.extract_if(.., |_, running| started.contains(&running.operation));
        for (subject, running) in detached {
            if let Some(about) = about(subject) {
                self.handle.set_acting(about, false);
            }
            self.commands.insert(running.operation, running);
        }
    }

    /// Handles the end of a step. Returns false if the epoch is over.
    fn on_step_end(&mut self, ended: Result<StepExit, tokio::task::JoinError>) -> bool {
        self.detach_commands();
        let command = match &ended {
            Ok(exit) => Some(exit.operation),
            Err(error) => self
                .commands
                .values()
                .find(|running| running.task == error.id())
                .map(|running| running.operation),
        };
        // The engine has answered the call that started a command, so nothing is in doubt, however it has
        // ended.
        if let Some(operation) = command
            && self.commands.remove(&operation).is_some()
        {
            return !ended.is_ok_and(|exit| exit.result.stale);
        }
        let exit = match ended {
            Ok(exit) => Some(exit),
            Err(error) => self.on_step_panic(&error),
        };
        let Some(StepExit { subject: target, operation, result: attempt_result }) = exit else {
            return false;
        };
        let step_target = self.running.remove(&target).map(|running| running.step_target).unwrap_or_default();
        if let Some(about) = about(target) {
            self.handle.set_acting(about, false);
        }
        if let Some(act) = attempt_result.in_doubt {
            self.in_doubt_calls.push(InDoubtCall {
                target,
                operation,
                step_target,
                until: Instant::now() + act + in_doubt::SLACK,
            });
        }
        if !attempt_result.pause.is_zero() {
            self.pause(operation, attempt_result.pause);
        }
        !attempt_result.stale
    }

    /// Handles a panic in a step's task. Its call is treated as in doubt and retried with backoff; the
    /// cluster's other work continues.
    fn on_step_panic(&self, error: &tokio::task::JoinError) -> Option<StepExit> {
        tracing::error!(cluster = %self.cluster, error = error as &dyn std::error::Error, "a step panicked");
        let (target, running) = self.running.iter().find(|(_, running)| running.task == error.id())?;
        let pause = retry::pause(self.pause_count(running.operation) + 1, None, &*self.shared.rng);
        let residual = in_doubt::residual(Kind::ContainerStop, self.shared.settings.tail);
        let result = AttemptResult { pause, in_doubt: Some(residual), stale: false };
        Some(StepExit { subject: *target, operation: running.operation, result })
    }

    fn pause_count(&self, operation: OperationId) -> u32 {
        self.pauses.get(&operation).map_or(0, |pause| pause.count)
    }

    fn pause(&mut self, operation: OperationId, pause: Duration) {
        let count = self.pause_count(operation) + 1;
        self.pauses.insert(operation, Pause { until: Instant::now() + pause, count });
    }

    /// Runs one iteration and returns when the next is due; `None` if the cluster is gone.
    async fn reconcile(&mut self, slot: Option<Slot>) -> Result<Option<Instant>, TaskError> {
        let Reading { view, index, .. } = self.shared.reading().await?;
        if self.shared.epoch_in(&view, self.cluster)? != Some(self.handle.epoch) {
            return Err(TaskError::Stale);
        }
        self.detach_commands();
        if self.occupied(&view)? {
            return Ok(Some(self.poller.due()));
        }
        let Some(mut cluster_view) = self.read_cluster(&view)? else { return Ok(None) };
        cluster_view.index = Some(index);
        self.idle = cluster_view.open.is_empty();
        self.drop_overtaken(&cluster_view);
        self.prune(&cluster_view);
        if let Some(until) = self.handle.paused_until() {
            return Ok(Some(until));
        }
        // Without a lease, do not poll either: a successor may already be polling.
        if self.shared.lease.may_act(self.handle.epoch).is_none() {
            self.awaits_lease = true;
            return Ok(Some(Instant::now() + self.shared.jittered(self.shared.settings.resync)));
        }
        self.poller.follow_hint();
        self.poller.follow_stage(&cluster_view.cluster);
        let requested = self.handle.take_poll_request();
        if requested || self.poller.due() <= Instant::now() {
            let slot = slot.or_else(|| self.shared.polls.try_acquire());
            if slot.is_none() && self.idle && !requested {
                return Ok(Some(self.poller.due()));
            }
            if poll_limiter::run_in_slot(slot, pin!(self.poll(&cluster_view))).await? {
                // The view is outdated after the poll. That matters only to operations and healing; any
                // change wakes this worker anyway.
                let can_wait = self.idle && cluster_view.nodes.is_empty();
                return Ok(Some(if can_wait { self.poller.due() } else { Instant::now() }));
            }
        } else {
            drop(slot);
        }
        let mut again = self.poller.due().min(self.heal(&view, &cluster_view).await?);
        for operation in self.runnable(&cluster_view) {
            again = again.min(self.advance(&cluster_view, operation).await?);
        }
        Ok(Some(again))
    }

    /// Polls inline, so that no new step of this worker can outdate the result. Returns false if there was
    /// nothing to poll.
    async fn poll(&mut self, cluster_view: &ClusterView) -> Result<bool, TaskError> {
        let running = &self.running;
        let busy: &(dyn Fn(Subject) -> bool + Sync) = &|subject| running.contains_key(&subject);
        let has_work = !self.idle || !running.is_empty();
        self.poller.poll(cluster_view, has_work.then_some(busy), &mut self.healer).await
    }

    /// Reads the records for an iteration; `None` if the cluster is gone.
    fn read_cluster(&mut self, view: &SharedView) -> Result<Option<ClusterView>, TaskError> {
        if let Some(baseline) = self.poller.baseline()
            && let Some(cluster_view) = self.shared.endpoint_view(&**view, self.cluster)?
            && baseline.applies_to(&cluster_view.cluster)
        {
            return Ok(Some(cluster_view));
        }
        self.poller.drop_baseline();
        // Earlier owners' steps matter only while their calls may be in doubt.
        let young =
            self.began.elapsed() <= in_doubt::residual(Kind::ContainerStop, self.shared.settings.tail);
        let waited = !self.handle.awaited_operations().is_empty();
        Ok(self.shared.cluster_view(&**view, self.cluster, Scope::Iteration { young, waited })?)
    }

    /// Whether the iteration can be skipped: a step of an open operation on the cluster itself is running,
    /// and no poll or output is wanted.
    fn occupied(&self, view: &SharedView) -> Result<bool, TaskError> {
        let Some(own) = self.running.get(&Subject::Cluster) else { return Ok(false) };
        if self.poller.due() <= Instant::now() || self.handle.has_requests() || !self.commands.is_empty() {
            return Ok(false);
        }
        Ok(operation::query::by_id(&**view, own.operation)?.is_some_and(|operation| operation.open()))
    }

    /// Makes the next request of auto-healing if it is due. Returns when to check again. Apply decides, so a
    /// repeated request is harmless.
    async fn heal(&mut self, view: &SharedView, cluster_view: &ClusterView) -> Result<Instant, TaskError> {
        let ClusterView { cluster, nodes, .. } = cluster_view;
        let now_ms = self.shared.handle.now_ms();
        let plan = brake::plan(&**view, cluster, nodes)?;
        let Some((due_ms, action)) = self.healer.next(&plan, cluster, nodes, now_ms) else {
            return Ok(self.poller.due());
        };
        if due_ms > now_ms {
            return Ok(self.poller.due().min(Instant::now() + Duration::from_millis(due_ms - now_ms)));
        }
        let operation = OperationId::new(self.shared.handle.platform().id());
        // The next request needs a new poll, whatever becomes of this one.
        self.healer.down = None;
        let written = match action {
            Action::Replace(node) => {
                let heal = ClusterHeal { id: self.cluster, epoch: self.handle.epoch, node, operation };
                self.shared.write(Command::ClusterHeal(heal)).await?
            }
            Action::Retry(failed, _) => {
                let retry = OperationRetry { operation: failed, retry: operation, secrets: None };
                self.shared.write_in_any_project(Command::OperationRetry(retry)).await?
            }
            Action::Refill(group, node_count) => {
                // The revision keeps this from undoing a user's resize.
                let resize = ClusterResize {
                    id: self.cluster,
                    expected_revision: cluster.revision,
                    group: Some(group),
                    node_count,
                    operation,
                    ..ClusterResize::default()
                };
                self.shared.write_in_any_project(Command::ClusterResize(resize)).await?
            }
        };
        match written {
            Ok(_) => tracing::warn!(cluster = %self.cluster, ?action, "replacing a failed node"),
            Err(refusal) => {
                tracing::debug!(
                    cluster = %self.cluster,
                    ?action,
                    %refusal.message,
                    "node replacement was refused"
                )
            }
        }
        Ok(self.poller.due())
    }

    /// Drops the calls of operations that were superseded, cancelled or expired.
    fn drop_overtaken(&self, cluster_view: &ClusterView) {
        for running in self.running.values().chain(self.commands.values()) {
            if !cluster_view.open.iter().any(|operation| operation.id == running.operation) {
                running.overtaken.cancel();
            }
        }
    }

    fn prune(&mut self, cluster_view: &ClusterView) {
        let now = Instant::now();
        let open: BTreeSet<OperationId> = cluster_view.open.iter().map(|operation| operation.id).collect();
        self.pauses.retain(|operation, _| open.contains(operation));
        self.in_doubt_calls.retain(|call| call.until > now);
        for operation in self.handle.awaited_operations() {
            if !open.contains(&operation)
                && !self.running.values().any(|running| running.operation == operation)
            {
                self.dismiss(cluster_view, operation);
            }
        }
    }

    /// Notifies the caller of an execute that ended without running.
    fn dismiss(&self, cluster_view: &ClusterView, operation: OperationId) {
        if let Some(caller) = self.handle.take_caller(operation) {
            let ended = cluster_view.history.iter().find(|other| other.id == operation);
            let failure = ended.map_or(0, |operation| operation.failure);
            let reason = ended
                .and_then(|operation| operation.reason.clone())
                .unwrap_or_else(|| "operation not found".to_owned());
            let ended = Ended { reason: Some(reason), failure, ..Ended::default() };
            // A caller that has gone can read the reason from the operation.
            caller.try_send(Output { ended: Some(ended), ..Output::default() }).ok();
        }
    }

    /// Returns the first open operation of each subject without a running step. The cluster's own operation
    /// excludes all others, except while it is blocked between batches, which may last a day.
    fn runnable<'a>(&self, cluster_view: &'a ClusterView) -> Vec<&'a Operation> {
        let own = cluster_view.open.iter().find(|operation| operation.subject() == Subject::Cluster);
        if let Some(own) = own.filter(|own| NodeWork::of(own, &cluster_view.nodes) != NodeWork::Blocked) {
            // An operation on the cluster itself runs alone.
            return if self.running.is_empty() { vec![own] } else { Vec::new() };
        }
        let mut seen = BTreeSet::new();
        let is_full = self.commands.len() >= MAX_COMMANDS;
        let is_aside = |operation: &Operation| {
            operation.kind().executes() && (is_full || self.commands.contains_key(&operation.id))
        };
        let mut runnable = Vec::new();
        for operation in cluster_view.open.iter().filter(|operation| !is_aside(operation)) {
            let is_first = seen.insert(operation.subject());
            if is_first && !self.running.contains_key(&operation.subject()) {
                runnable.push(operation);
            }
        }
        runnable
    }

    /// Decides on one operation and acts if it may. Returns when to check again.
    async fn advance(
        &mut self,
        cluster_view: &ClusterView,
        operation: &Operation,
    ) -> Result<Instant, TaskError> {
        let now = Instant::now();
        if let Some(pause) = self.pauses.get(&operation.id)
            && pause.until > now
        {
            return Ok(pause.until);
        }
        // The backoff is in the log, so it also binds later owners.
        let backoff_ms = operation.retry_ms().saturating_sub(self.shared.handle.now_ms());
        if backoff_ms > 0 {
            return Ok(now + Duration::from_millis(backoff_ms));
        }
        if self.running.len() >= self.shared.settings.concurrency {
            return Ok(self.poller.due()); // woken when a step ends
        }
        if is_pending_master_replacement(operation) {
            // The records may be minutes old, and a second master that has failed since must block the
            // replacement.
            if !self.poller.require_poll_for(operation.id) {
                return self.await_poll(operation).await;
            }
            if !self.healer.replaces_masters {
                let reason = "the masters of this cluster cannot admit a new one, so no node was changed; \
                              create a new cluster instead";
                let details =
                    EndDetails { reason: Some(reason.to_owned()), failure: Failure::Refused, seen: None };
                self.end(operation, State::Failed, details).await?;
                return Ok(now);
            }
        }
        let facts = self.facts(cluster_view, operation);
        let next = match operation.subject() {
            Subject::Cluster => cluster::decide::decide(&cluster_view.cluster, operation, &facts),
            Subject::Container(container) => {
                workload::container::decide(operation, cluster_view.containers.get(&container), &facts)
            }
            Subject::Workload(workload) => {
                workload::manifest::decide(operation, cluster_view.workloads.get(&workload), &facts)
            }
        };
        match next {
            Next::Wait(time) => Ok(now + time),
            Next::Step(plan) => {
                self.begin(cluster_view, operation, plan).await?;
                Ok(self.poller.due())
            }
            Next::End(state, reason) => {
                let reason = (!reason.is_empty()).then_some(reason);
                self.end(operation, state, EndDetails { reason, ..EndDetails::default() }).await?;
                Ok(now)
            }
            Next::Finish => self.finish(cluster_view, operation).await,
        }
    }

    fn facts(&self, cluster_view: &ClusterView, operation: &Operation) -> Facts {
        let settings = &self.shared.settings;
        let here = operation.subject();
        let step_target = cluster::decide::step_target(self.cluster, operation);
        // The operation's own calls count only if they had another target, such as an earlier batch.
        let other = |call: &InDoubtCall| {
            call.operation != operation.id || (here == Subject::Cluster && call.step_target != step_target)
        };
        let concerns = |call: &&InDoubtCall| other(call) && (here == Subject::Cluster || call.target == here);
        let own = self.in_doubt_calls.iter().filter(concerns).map(|call| call.until).max();
        let now_ms = self.shared.handle.now_ms();
        Facts {
            now_ms,
            in_doubt: cluster_view.in_doubt(
                operation,
                self.handle.epoch,
                settings.tail,
                self.began.elapsed(),
                now_ms,
            ),
            own: own.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now())),
            caller: self.handle.has_caller(operation.id),
            collect: settings.collect,
            node_work: NodeWork::of(operation, &cluster_view.nodes),
            has_deferred_trust: cluster_view.has_deferred_trust,
        }
    }

    async fn begin(
        &mut self,
        cluster_view: &ClusterView,
        operation: &Operation,
        plan: Plan,
    ) -> Result<(), TaskError> {
        // Without an endpoint nothing was ever created.
        if matches!(operation.kind(), Kind::ContainerDelete | Kind::WorkloadDelete)
            && cluster_view.provisioned().is_none()
        {
            return self.end(operation, State::Succeeded, EndDetails::default()).await;
        }
        let act = match self.act(cluster_view, operation).await {
            Ok(act) => act,
            Err(error) => return self.on_unreachable(operation, &error).await,
        };
        let overtaken = CancellationToken::new();
        let step_target = plan.target.clone();
        let step = Step {
            shared: Arc::clone(&self.shared),
            cluster: self.cluster,
            epoch: self.handle.epoch,
            operation: operation.clone(),
            plan,
            act,
            overtaken: overtaken.clone(),
            lost: self.handle.lost.clone(),
        };
        let target = operation.subject();
        let id = operation.id;
        if let Some(about) = about(target) {
            self.handle.set_acting(about, true);
        }
        let run = async move { StepExit { subject: target, operation: id, result: step.run().await } };
        let task = self.jobs.spawn(run).id();
        self.running.insert(target, Running { operation: id, step_target, overtaken, task });
        Ok(())
    }

    /// Prepares the call for an operation. Fails if the engine cannot be connected.
    async fn act(
        &self,
        cluster_view: &ClusterView,
        operation: &Operation,
    ) -> Result<Act, drivers_core::Error> {
        let container = operation.container.and_then(|container| cluster_view.containers.get(&container));
        let workload = operation.workload.and_then(|workload| cluster_view.workloads.get(&workload));
        if operation.kind().executes()
            && let Some(place) = place(operation, workload)
        {
            let engine = poll::engine(&self.shared, cluster_view).await?;
            let worker = Arc::clone(&self.handle);
            return Ok(Act::Execute(Execute {
                engine,
                place,
                caller: self.handle.take_caller(operation.id),
                worker,
            }));
        }
        Ok(match (container, workload) {
            (Some(container), _) => Act::Container {
                engine: poll::engine(&self.shared, cluster_view).await?,
                desired: Box::new(cluster_view.desired.clone()),
                container: Box::new(container.clone()),
            },
            (None, Some(workload)) => Act::Workload {
                engine: poll::engine(&self.shared, cluster_view).await?,
                workload: Box::new(workload.clone()),
            },
            (None, None) => Act::Cluster(Box::new(cluster_view.desired.clone())),
        })
    }

    /// Backs off, or fails the operation, when its backend cannot be reached.
    async fn on_unreachable(
        &mut self,
        operation: &Operation,
        error: &drivers_core::Error,
    ) -> Result<(), TaskError> {
        let times = self.pause_count(operation.id);
        let pause = retry::pause(times + 1, error.retry_after(), &*self.shared.rng);
        // This error is not recorded, so the deadline's own reason would lack it.
        let is_last = operation.subject() == Subject::Cluster
            && deadline::is_near(operation, self.shared.handle.now_ms(), pause);
        if error.is_final() || times >= self.shared.settings.attempts || is_last {
            let details =
                EndDetails { reason: Some(error.to_string()), failure: error.failure(), seen: None };
            return self.end(operation, State::Failed, details).await;
        }
        self.pause(operation.id, pause);
        self.handle.wake.notify_one();
        Ok(())
    }

    /// Lets a master's replacement wait for the next poll. If that comes too late, it fails with a cause,
    /// which the deadline would lack.
    async fn await_poll(&self, operation: &Operation) -> Result<Instant, TaskError> {
        let now_ms = self.shared.handle.now_ms();
        let wait = self.poller.due().saturating_duration_since(Instant::now());
        if deadline::is_near(operation, now_ms, wait) {
            let reason = "timed out waiting for the state of the other masters: the cluster's API does not \
                          respond";
            let details = EndDetails { reason: Some(reason.to_owned()), failure: Failure::Late, seen: None };
            self.end(operation, State::Failed, details).await?;
        }
        Ok(self.poller.due())
    }

    /// Observes the result and ends an operation whose steps are all done.
    async fn finish(
        &mut self,
        cluster_view: &ClusterView,
        operation: &Operation,
    ) -> Result<Instant, TaskError> {
        if operation.subject() != Subject::Cluster {
            self.end(operation, State::Succeeded, EndDetails::default()).await?;
            return Ok(Instant::now());
        }
        let caller = self.shared.caller(self.cluster, self.handle.epoch, "finish").at(operation.id, "finish");
        match caller.makes(cluster::observe::cluster(&self.shared, &cluster_view.desired)).await {
            Ok(observed) => {
                let reason =
                    cluster::observe::note(&self.shared, operation.id, &cluster_view.desired, &observed)
                        .await;
                let seen = observed.observation(self.cluster, self.handle.epoch);
                let details = EndDetails { reason, seen: Some(seen), ..EndDetails::default() };
                self.end(operation, State::Succeeded, details).await?;
            }
            Err(error) => self.on_unreachable(operation, &error).await?,
        }
        Ok(Instant::now())
    }

    async fn end(&self, operation: &Operation, state: State, details: EndDetails) -> Result<(), TaskError> {
        let EndDetails { reason, failure, seen } = details;
        let epoch = self.handle.epoch;
        let failure = failure.into();
        let end = OperationEnd { operation: operation.id, epoch, state: state.into(), reason, seen, failure };
        model::fault_point!("operation::end::before");
        let ended = self.shared.write(Command::OperationEnd(end)).await?;
        model::fault_point!("operation::end::after", Err(raft::Error::Timeout.into()));
        match ended {
            Ok(_) => {
                let took = self.shared.handle.now_ms().saturating_sub(operation.accepted_ms);
                self.shared.metrics.ended(operation.kind(), state, took);
            }
            Err(refusal) => {
                tracing::debug!(
                    operation = %operation.id,
                    %refusal.message,
                    "the operation's end was refused"
                )
            }
        }
        if state == State::Unknown {
            self.shared.metrics.step(StepOutcome::Unknown);
        }
        Ok(())
    }

    /// Releases the cluster, so that the next owner need not wait for the lease to expire.
    async fn release(&self) {
        model::fault_point!("owner::release::before");
        let release = Release {
            cluster: self.cluster,
            epoch: self.handle.epoch,
            reason: self.handle.handover_reason(),
        };
        let released = self.shared.write(Command::Release(release)).await;
        model::fault_point!("owner::release::after");
        match released {
            Ok(_) => {
                tracing::info!(cluster = %self.cluster, epoch = self.handle.epoch, "released the cluster")
            }
            Err(error) => {
                tracing::debug!(
                    cluster = %self.cluster,
                    %error,
                    "failed to release the cluster; it moves when the lease expires"
                )
            }
        }
    }
}
