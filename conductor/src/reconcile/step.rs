//! Executes one step: intent, lease check, backend call, outcome.
//!
//! 1. Write `StepBegin` under the epoch, so that a successor knows a resource may exist. If it is refused as
//!    stale, the worker stops.
//! 2. Take a [`Proof`](crate::ownership::lease::Proof) of the lease, *then* check in the state that the epoch
//!    is still current.
//! 3. Call the backend under that proof. If the lease expires or the operation ends, the call is dropped,
//!    which counts as a timeout.
//! 4. Write `StepEnd` under the epoch, retrying for as long as this member owns the cluster, so that no
//!    response is lost.
//!
//! A step runs in its own task, which the worker awaits, so a dropped request cannot leave it half done.

use std::{sync::Arc, time::Duration};

use drivers_core::{Class, DesiredCluster, Engine, Error, Mark, Provisioned, limit};
use model::{
    command::{Command, ContainerObservation, Observation, StepBegin, StepEnd},
    container::Container,
    id::ClusterId,
    node::Node,
    operation::{self, Failure, Kind, Operation, State, StepOutcome},
    peer::{Ended, Output},
    workload::Workload,
};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use traces::Span;

use crate::{
    cluster::{self, job::Job},
    error::TaskError,
    placement::{self, Intent},
    reconcile::{
        effect::Effect,
        in_doubt,
        next::Plan,
        pacer::Pacer,
        retry::{self, Verdict},
    },
    shared::Shared,
    workload::{self, execute::Execute, volumes::ContainerHost},
};

/// One attempt at one step.
pub(crate) struct Step {
    pub(crate) shared: Arc<Shared>,
    pub(crate) cluster: ClusterId,
    pub(crate) epoch: u64,
    pub(crate) operation: Operation,
    pub(crate) plan: Plan,
    pub(crate) act: Act,
    /// Cancelled when the operation has ended elsewhere: drop the call and record that.
    pub(crate) overtaken: CancellationToken,
    /// Cancelled when ownership is lost: drop everything.
    pub(crate) lost: CancellationToken,
}

/// The subject of a step's call.
pub(crate) enum Act {
    Cluster(Box<DesiredCluster>),
    Container { engine: Arc<dyn Engine>, desired: Box<DesiredCluster>, container: Box<Container> },
    Workload { engine: Arc<dyn Engine>, workload: Box<Workload> },
    Execute(Execute),
}

impl Act {
    /// Returns the channel to the caller that awaits the output.
    fn caller(&self) -> Option<&mpsc::Sender<Output>> {
        match self {
            Self::Execute(execute) => execute.caller.as_ref(),
            _ => None,
        }
    }
}

/// The result of an attempt, for the worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AttemptResult {
    /// Delay before the next attempt.
    pub(crate) pause: Duration,
    /// A call got no response and may take effect for this long.
    pub(crate) in_doubt: Option<Duration>,
    /// The epoch is over.
    pub(crate) stale: bool,
}

impl AttemptResult {
    const DONE: Self = Self { pause: Duration::ZERO, in_doubt: None, stale: false };
}

/// The result of a backend call.
enum CallResult {
    Returned(Result<Box<Effect>, Error>),
    Dropped(&'static str),
}

impl Step {
    /// Makes the attempt. Not cancel safe: run it in a task and await that.
    pub(crate) async fn run(self) -> AttemptResult {
        let lost = self.lost.clone();
        let pause = self.shared.settings.write / 10;
        let mut span = self.span();
        let attempt = tokio::select! {
            biased;
            () = lost.cancelled() => Err(TaskError::Stale),
            attempt = span.scope(self.attempt()) => attempt,
        };
        if let Ok((_, Some(reason))) = &attempt {
            span.fail(reason);
        }
        span.end_with(&attempt);
        match attempt {
            Ok((attempt_result, _)) => attempt_result,
            Err(TaskError::Stale) => AttemptResult { stale: true, ..AttemptResult::DONE },
            Err(error) => {
                tracing::debug!(%error, "a step was interrupted");
                AttemptResult { pause, ..AttemptResult::DONE }
            }
        }
    }

    fn span(&self) -> Span {
        let mut span = self.shared.settings.tracer.step(
            &self.operation.request_id,
            self.operation.id.uuid(),
            self.plan.name,
        );
        span.text("jeroboam.cluster.id", self.cluster);
        span.text("jeroboam.operation.id", self.operation.id);
        span.text("jeroboam.operation.kind", self.operation.kind().word());
        span.number("jeroboam.epoch", self.epoch);
        span
    }

    /// Returns the result, and the reason if the step did not succeed.
    async fn attempt(&self) -> Result<(AttemptResult, Option<String>), TaskError> {
        model::fault_point!("step::intent::before");
        if self.shared.write(Command::StepBegin(self.intent(false))).await?.is_err() {
            return Ok((AttemptResult::DONE, None)); // the operation has ended; the worker rereads the state
        }
        model::fault_point!("step::intent::after", Err(raft::Error::Timeout.into()));
        let response = self.call(self.plan.name).await?;
        let not_called =
            || retry::not_called(self.operation.kind()).map(|error| CallResult::Returned(Err(error)));
        let Some(response) = response.or_else(not_called) else {
            // Without a lease no call was made. That is certain, so even an at-most-once operation may start
            // again.
            self.report(self.end(StepOutcome::Failed, Some(retry::NOT_CALLED.to_owned()), None)).await?;
            let attempt_result =
                AttemptResult { pause: self.shared.settings.lease / 20, ..AttemptResult::DONE };
            return Ok((attempt_result, Some(retry::NOT_CALLED.to_owned())));
        };
        self.record(response).await
    }

    /// Builds the step's intent. `goes_on` renews it within the same attempt.
    fn intent(&self, goes_on: bool) -> StepBegin {
        StepBegin {
            operation: self.operation.id,
            epoch: self.epoch,
            name: self.plan.name.to_owned(),
            target: self.plan.target.clone(),
            effect_ms: u64::try_from(self.plan.effect.as_millis()).unwrap_or(u64::MAX),
            goes_on,
            batch: self.plan.batch && !goes_on,
            progress: None,
        }
    }

    /// Makes the step's call under the lease; `None` if there was no lease and nothing was sent.
    async fn call(&self, step: &'static str) -> Result<Option<CallResult>, TaskError> {
        let Some(proof) = self.shared.lease.prove(self.epoch) else { return Ok(None) };
        // Read after taking the proof, so the state is no older than the grant. The proof covers only what
        // this state assigns to the epoch.
        let view = self.shared.view().await?;
        if self.shared.epoch_in(&view, self.cluster)? != Some(self.epoch) {
            return Err(TaskError::Stale);
        }
        let job = Job::read(&*view, &self.operation)?;
        drop(view);
        let caller = self.shared.caller(self.cluster, self.epoch, step).at(self.operation.id, step);
        // Boxed: a client library's future is large, and every enclosing future would include it.
        let call_backend = Box::pin(self.call_backend(step, &job));
        let guarded = self.shared.lease.guard(proof, caller.makes(call_backend));
        let response = tokio::select! {
            biased;
            () = self.overtaken.cancelled() => CallResult::Dropped("the operation ended during the call"),
            answer = guarded => match answer {
                Ok(answer) => CallResult::Returned(answer.map(Box::new)),
                Err(_) => {
                    self.shared.metrics.interrupted();
                    CallResult::Dropped("the owner's lease expired during the call")
                }
            },
        };
        Ok(Some(response))
    }

    /// Calls the backend repeatedly until it has finished, renewing the intent so that no call outlasts what
    /// it declares.
    async fn call_backend(&self, step: &str, job: &Job) -> Result<Effect, Error> {
        let mark = Mark { cluster: self.cluster, epoch: self.epoch, operation: self.operation.id };
        model::fault_point!("step::call::before");
        let mut pacer = Pacer::new(&self.shared, self.operation.kind(), self.intent(true));
        self.verify_engine(step).await?;
        if let Act::Cluster(desired) = &self.act {
            cluster::obstacles::check(&self.shared, step, &self.operation, desired).await?;
        }
        if let Some(desired) = self.changes_nodes(step) {
            let effect =
                Box::pin(cluster::nodes::run(&self.shared, (step, job), &mark, desired, pacer)).await?;
            return self.with_nodes(desired, effect).await;
        }
        let mut repairs = cluster::care::Repairs::begin();
        loop {
            let effect = match &self.act {
                Act::Cluster(desired) => {
                    cluster::act::call(&self.shared, step, self.operation.kind(), job, &mark, desired).await?
                }
                Act::Container { engine, desired, container } => {
                    let home = ContainerHost { shared: &self.shared, cluster: desired, engine };
                    workload::act::call_container(&home, &mark, step, &self.operation, container, &mut pacer)
                        .await?
                }
                Act::Execute(execute) => execute.call(&mark, &self.operation).await?,
                Act::Workload { engine, workload } => {
                    workload::act::call_workload(&self.shared, engine, &mark, &self.operation, workload)
                        .await?
                }
            };
            pacer.called(effect.again).await?;
            if effect.again.is_none() {
                return Ok(effect);
            }
            if let Act::Cluster(desired) = &self.act {
                pacer.follow(desired).await;
                if matches!(self.operation.kind(), Kind::ClusterRotate | Kind::ClusterCredentials) {
                    Box::pin(repairs.make_if_due(&self.shared, &mut pacer, (self.epoch, desired), false))
                        .await?;
                }
            }
        }
    }

    /// Returns the cluster's spec if the step may take nodes out of service.
    fn changes_nodes(&self, step: &str) -> Option<&DesiredCluster> {
        match &self.act {
            Act::Cluster(desired) if cluster::nodes::changes_nodes(step) => Some(desired),
            _ => None,
        }
    }

    /// Fails if the step would act on another Docker Engine than the cluster's.
    async fn verify_engine(&self, step: &str) -> Result<(), Error> {
        let intent = match (&self.act, step) {
            (Act::Cluster(_), cluster::decide::DELEGATE | cluster::decide::RETURN) => return Ok(()),
            (Act::Cluster(_), cluster::decide::CREATE) => Intent::Create,
            (Act::Cluster(_), _) => Intent::Change,
            _ => Intent::Use,
        };
        placement::verify(&self.shared, self.cluster, self.epoch, intent).await.map(drop)
    }

    /// Adds the nodes observed after a batch. The next batch is picked from them, so without them the attempt
    /// fails.
    async fn with_nodes(&self, desired: &DesiredCluster, effect: Effect) -> Result<Effect, Error> {
        if !self.plan.batch {
            return Ok(effect);
        }
        match cluster::observe::nodes(&self.shared, desired).await {
            Ok(nodes) => Ok(Effect { nodes, ..effect }),
            Err(error) => Err(Error::Broken(format!("failed to list the nodes after a batch: {error}"))),
        }
    }

    /// Cleans up the engine's nodes after an operation that ends unfinished, if the backends allow it.
    /// Otherwise the next change of nodes does. Returns the nodes that are left, from which a failed resize
    /// gets its sizes.
    async fn release_nodes(&self) -> Option<Vec<Node>> {
        let desired = self.changes_nodes(self.plan.name)?;
        let proof = self.shared.lease.prove(self.epoch)?;
        let job = self.job_to_release().await.ok()??;
        let mark = Mark { cluster: self.cluster, epoch: self.epoch, operation: self.operation.id };
        let caller = self
            .shared
            .caller(self.cluster, self.epoch, self.plan.name)
            .at(self.operation.id, self.plan.name);
        let release =
            Box::pin(timeout(limit::CHANGE, cluster::nodes::release(&self.shared, &job, &mark, desired)));
        let error = match self.shared.lease.guard(proof, caller.makes(release)).await {
            Ok(Ok(Ok(nodes))) => return nodes,
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(_)) => "timed out".to_owned(),
            Err(_) => "the owner's lease expired".to_owned(),
        };
        tracing::warn!(
            cluster = %self.cluster,
            error,
            "failed to clean up the nodes of an unfinished operation"
        );
        None
    }

    /// Returns `None` if the epoch is over, or if a successor continues the batch or deletes the cluster.
    async fn job_to_release(&self) -> Result<Option<Job>, TaskError> {
        let view = self.shared.view().await?;
        let superseded = operation::query::by_id(&*view, self.operation.id)?
            .is_none_or(|now| now.state() == State::Superseded);
        let owned = self.shared.epoch_in(&view, self.cluster)? == Some(self.epoch);
        Ok(if owned && !superseded { Some(Job::read(&*view, &self.operation)?) } else { None })
    }

    async fn record(&self, response: CallResult) -> Result<(AttemptResult, Option<String>), TaskError> {
        let kind = self.operation.kind();
        let residual = in_doubt::residual(kind, self.shared.settings.tail);
        let (mut end, attempt_result) = match response {
            CallResult::Returned(Ok(effect)) => {
                let end = self.succeeded(&effect);
                (self.with_observation(end, effect.provisioned).await, AttemptResult::DONE)
            }
            CallResult::Returned(Err(Error::Gone(_)))
                if matches!(kind, Kind::ContainerDelete | Kind::WorkloadDelete) =>
            {
                (self.succeeded(&Effect::default()), AttemptResult::DONE)
            }
            CallResult::Returned(Err(error)) => {
                let (mut end, attempt_result) = self.failed(&error, residual);
                if self.operation.force && end.ends == Some(State::Failed.into()) {
                    self.end_forced(&mut end).await;
                }
                // Polls skip the container during these retries, which may last minutes.
                if kind == Kind::ContainerCreate
                    && end.ends.is_none()
                    && let Some(id) = self.operation.container
                {
                    let containers = vec![ContainerObservation {
                        id,
                        reason: Some(error.to_string()),
                        ..ContainerObservation::default()
                    }];
                    end.seen = Some(Observation { containers, ..self.empty_observation() });
                }
                (end, attempt_result)
            }
            CallResult::Dropped(reason) => {
                let ends = kind.at_most_once().then_some(State::Unknown);
                let mut end = self.end(StepOutcome::Unknown, Some(reason.to_owned()), ends);
                end.set_failure(Failure::Unanswered);
                (end, AttemptResult { in_doubt: Some(residual), ..AttemptResult::DONE })
            }
        };
        if end.outcome() != StepOutcome::Done && (end.ends.is_some() || self.overtaken.is_cancelled()) {
            let nodes = self.release_nodes().await;
            end.seen = match nodes {
                Some(nodes) if end.ends.is_some() => {
                    Some(Observation { nodes, nodes_seen: true, ..self.empty_observation() })
                }
                _ => None,
            };
        }
        if kind == Kind::ContainerUpdate && end.ends == Some(State::Failed.into()) {
            end.seen = Box::pin(self.observe_container()).await;
        }
        let failure = if end.outcome() == StepOutcome::Done { None } else { end.reason.clone() };
        self.report(end).await?;
        Ok((attempt_result, failure))
    }

    fn empty_observation(&self) -> Observation {
        Observation { cluster: self.cluster, epoch: self.epoch, ..Observation::default() }
    }

    fn end(&self, outcome: StepOutcome, reason: Option<String>, ends: Option<State>) -> StepEnd {
        self.shared.metrics.step(outcome);
        StepEnd {
            operation: self.operation.id,
            epoch: self.epoch,
            name: self.plan.name.to_owned(),
            outcome: outcome.into(),
            reason,
            ends: ends.map(i32::from),
            ..StepEnd::default()
        }
    }

    /// Ends a failed forced deletion as succeeded and records its leftovers. Trusts are still revoked: no
    /// later step will do it, and that may work even though deleting the stack did not.
    async fn end_forced(&self, end: &mut StepEnd) {
        let Act::Cluster(desired) = &self.act else { return };
        end.ends = Some(State::Succeeded.into());
        if self.operation.returns && self.plan.name != cluster::decide::RETURN {
            let revoked = self.call(cluster::decide::RETURN).await;
            end.returned = matches!(revoked, Ok(Some(CallResult::Returned(Ok(_)))));
        }
        let left = async {
            placement::verify(&self.shared, self.cluster, self.epoch, Intent::Use).await?;
            cluster::observe::leftovers(&self.shared, desired, &self.plan.target).await
        };
        match Box::pin(left).await {
            Ok(left) => end.left = left,
            Err(error) => {
                tracing::warn!(
                    cluster = %self.cluster,
                    %error,
                    "failed to list the leftovers of a forced deletion; using the records"
                );
                end.leftovers_unknown = true;
            }
        }
        if self.plan.name != cluster::decide::RETURN {
            end.left.extend(cluster::deposit::leftover(&self.shared, desired.id));
        }
    }

    /// Polls have skipped the container during its update, so its record would still show the replicas from
    /// before.
    async fn observe_container(&self) -> Option<Observation> {
        let Act::Container { engine, container, .. } = &self.act else { return None };
        let caller = self.shared.caller(self.cluster, self.epoch, "finish").at(self.operation.id, "finish");
        let call = caller.makes(engine.container(container.id));
        let Some(Ok(Some(seen))) = self.overtaken.run_until_cancelled(call).await else { return None };
        let containers = vec![workload::act::container_observation(container, &seen)];
        Some(Observation { containers, ..self.empty_observation() })
    }

    /// Observes a created or updated cluster, so that one entry ends both step and operation. On failure the
    /// worker observes it again.
    async fn with_observation(&self, mut end: StepEnd, provisioned: Option<Box<Provisioned>>) -> StepEnd {
        let Act::Cluster(desired) = &self.act else { return end };
        let Some(provisioned) = provisioned else { return end };
        if end.ends.is_some() {
            return end;
        }
        let caller = self.shared.caller(self.cluster, self.epoch, "finish").at(self.operation.id, "finish");
        let call = Box::pin(caller.makes(cluster::observe::endpoint(&self.shared, desired, &provisioned)));
        let observed = tokio::select! {
            biased;
            () = self.overtaken.cancelled() => return end,
            observed = call => observed,
        };
        match observed {
            Ok(observed) => {
                end.reason =
                    cluster::observe::note(&self.shared, self.operation.id, desired, &observed).await;
                end.seen = Some(observed.observation(self.cluster, self.epoch));
                end.ends = Some(State::Succeeded.into());
            }
            Err(error) => {
                tracing::debug!(
                    cluster = %self.cluster,
                    %error,
                    "failed to observe the cluster after its step; will retry"
                )
            }
        }
        end
    }

    fn succeeded(&self, effect: &Effect) -> StepEnd {
        // These end only after an observation; see `with_observation`.
        let needs_observation =
            self.operation.kind() == Kind::ClusterCreate || self.operation.kind().updates();
        // Trusts are revoked in a last step, after everything else.
        let last =
            !self.plan.followed && (!self.operation.returns || self.plan.name == cluster::decide::RETURN);
        // A deletion's note on the data that it has kept must outlast that step.
        let deletion = self
            .operation
            .steps
            .iter()
            .find(|step| step.name == cluster::decide::DELETE && step.outcome() == StepOutcome::Done);
        let reason = effect.reason.clone().or_else(|| deletion?.reason.clone());
        let ends = (last && !needs_observation).then_some(State::Succeeded);
        let mut end = self.end(StepOutcome::Done, reason, ends);
        end.external_id.clone_from(&effect.external_id);
        end.delegated.clone_from(&effect.delegated);
        if effect.seen.is_some() || effect.workload.is_some() || effect.nodes.is_some() {
            end.seen = Some(Observation {
                containers: effect.seen.iter().cloned().collect(),
                workloads: effect.workload.iter().cloned().collect(),
                nodes: effect.nodes.clone().unwrap_or_default(),
                nodes_seen: effect.nodes.is_some(),
                ..self.empty_observation()
            });
        }
        if let Some(caller) = self.act.caller() {
            send_end(caller, Ended { exit_code: effect.exit_code, ..Ended::default() });
        }
        end
    }

    fn failed(&self, error: &Error, residual: Duration) -> (StepEnd, AttemptResult) {
        let begun = self.operation.attempts().saturating_add(1);
        let settings = &self.shared.settings;
        let mut verdict =
            retry::judge(self.operation.kind(), error, begun, settings.attempts, &*self.shared.rng);
        if let Verdict::Again(pause) = verdict
            && self.too_late(pause)
        {
            verdict = Verdict::Fail;
        }
        // Only a definite rejection is known to have had no effect.
        let outcome =
            if error.class() == Class::Timeout { StepOutcome::Unknown } else { StepOutcome::Failed };
        let ends = match verdict {
            Verdict::Again(_) => None,
            Verdict::Fail => Some(State::Failed),
            Verdict::Unknown => Some(State::Unknown),
        };
        if ends.is_some()
            && let Some(caller) = self.act.caller()
        {
            send_end(
                caller,
                Ended { exit_code: None, reason: Some(error.to_string()), failure: error.failure().into() },
            );
        }
        let pause = if let Verdict::Again(pause) = verdict { pause } else { Duration::ZERO };
        let in_doubt = error.outcome_unknown().then_some(residual);
        let reason = retry::reason(self.operation.kind(), error, &verdict);
        let mut end = self.end(outcome, Some(reason), ends);
        end.set_failure(error.failure());
        if matches!(verdict, Verdict::Again(_)) {
            self.shared.metrics.retried(self.plan.name);
        }
        end.pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        (end, AttemptResult { pause, in_doubt, stale: false })
    }

    /// Whether the next attempt would start after the operation's deadline. The operation then fails with the
    /// last error.
    fn too_late(&self, pause: Duration) -> bool {
        let pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        let then = self.shared.handle.now_ms().saturating_add(pause_ms);
        self.operation.deadline_ms != 0 && then >= self.operation.deadline_ms
    }

    async fn ended(&self, end: &StepEnd) -> Result<Result<model::Done, model::Refusal>, TaskError> {
        let ended = self.shared.write(Command::StepEnd(end.clone())).await;
        model::fault_point!("step::record::after", Err(raft::Error::Timeout.into()));
        ended
    }

    /// Records the outcome, retrying until it is in the log or the loss of the cluster cancels this task.
    async fn report(&self, end: StepEnd) -> Result<(), TaskError> {
        loop {
            model::fault_point!("step::record::before");
            match self.ended(&end).await {
                Ok(Ok(_)) => {
                    if let Some(state) = end.ends.and_then(|state| State::try_from(state).ok()) {
                        let took = self.shared.handle.now_ms().saturating_sub(self.operation.accepted_ms);
                        self.shared.metrics.ended(self.operation.kind(), state, took);
                    }
                    return Ok(());
                }
                Ok(Err(refusal)) => {
                    tracing::warn!(
                        operation = %self.operation.id,
                        step = self.plan.name,
                        %refusal.message,
                        "the step's outcome was refused"
                    );
                    return Ok(());
                }
                Err(TaskError::Log(error)) if error.retryable() => {
                    sleep(self.shared.jittered(Duration::from_millis(200))).await
                }
                Err(error) => return Err(error),
            }
        }
    }
}

/// Sends the final message to the caller. A stalled reader sees only the end of the stream.
fn send_end(caller: &mpsc::Sender<Output>, ended: Ended) {
    if caller.try_send(Output { ended: Some(ended), ..Output::default() }).is_err() {
        tracing::debug!("failed to send the end of an execution to its caller");
    }
}
