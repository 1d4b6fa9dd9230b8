//! Request and response formats of `/v1/operations` and `/v1/clusters/{cluster}/operations`.
//!
//! Fields ending in `_ms` are wall-clock times in Unix milliseconds.

use std::borrow::Cow;

use model::{
    View,
    nodegroup::pace::Pace,
    operation::{FailedAttempt, Leftover, Machine, Operation, Rollout, Step, stuck::stuck},
};
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    blocked, operations,
    times::{self, Moment},
};
use crate::{
    admin,
    error::Error,
    rest::{call::Call, reply::Reply, time::Timestamp},
};

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Operation")]
pub(crate) struct OperationResponse<'a> {
    operation: uuid::Uuid,
    cluster: uuid::Uuid,
    container: Option<uuid::Uuid>,
    workload: Option<uuid::Uuid>,
    kind: &'static str,
    state: &'static str,
    /// The reason why the operation is stuck, if it is.
    stuck: Option<&'static str>,
    /// The reason for its outcome, or for waiting.
    reason: Option<Cow<'a, str>>,
    failure: Option<&'static str>,
    outlook: Option<&'static str>,
    attempts: u32,
    retry_of: Option<uuid::Uuid>,
    rollback_of: Option<uuid::Uuid>,
    node_count: Option<u32>,
    /// The target node group, if any.
    nodegroup: Option<uuid::Uuid>,
    /// The progress of a rolling operation.
    roll: Option<RolloutResponse<'a>>,
    force: bool,
    left: Vec<LeftoverResponse<'a>>,
    accepted: u64,
    accepted_at: Timestamp,
    accepted_ms: u64,
    ended_ms: Option<u64>,
    deadline_at: Timestamp,
    deadline_ms: u64,
    request_id: &'a str,
    user_id: &'a str,
    project_id: &'a str,
    steps: Vec<StepResponse<'a>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Operations<'a> {
    pub(crate) operations: Vec<OperationResponse<'a>>,
}

/// The progress of a rollout.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Roll")]
struct RolloutResponse<'a> {
    max_batch_size: Option<u32>,
    paused: bool,
    done: u32,
    batches: u32,
    batch: Vec<&'a str>,
    waiting: Vec<&'a str>,
    /// The groups whose labels set their own limits, in place of `max_batch_size`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    limits: Vec<PaceResponse<'a>>,
}

/// The limits of one node group, in nodes.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "RollLimits")]
struct PaceResponse<'a> {
    nodegroup: &'a str,
    max_surge: u32,
    max_unavailable: u32,
}

fn pace(pace: &Pace) -> PaceResponse<'_> {
    PaceResponse { nodegroup: &pace.group, max_surge: pace.surge, max_unavailable: pace.unavailable }
}

fn roll(roll: &Rollout) -> RolloutResponse<'_> {
    RolloutResponse {
        max_batch_size: Some(roll.batch_max).filter(|max| *max != 0),
        paused: roll.paused,
        done: roll.done,
        batches: roll.batches,
        batch: names(&roll.batch),
        waiting: names(&roll.waiting),
        limits: roll.paces.iter().map(pace).collect(),
    }
}

fn names(machines: &[Machine]) -> Vec<&str> {
    machines.iter().map(|machine| machine.name.as_str()).collect()
}

/// A backend resource that was left behind.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Left")]
pub(crate) struct LeftoverResponse<'a> {
    what: &'a str,
    name: &'a str,
    id: &'a str,
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Step")]
struct StepResponse<'a> {
    name: &'a str,
    target: &'a str,
    epoch: u64,
    attempts: u32,
    outcome: String,
    external_id: Option<&'a str>,
    reason: Option<&'a str>,
    failure: Option<&'static str>,
    begun_ms: u64,
    ended_ms: Option<u64>,
    /// The time until which the backend call may take effect, whichever member made it.
    effect_until_ms: u64,
    /// The earliest time of the next attempt.
    retry_ms: Option<u64>,
    troubles: Vec<FailedAttemptResponse<'a>>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Trouble")]
struct FailedAttemptResponse<'a> {
    at_ms: u64,
    attempt: u32,
    epoch: u64,
    failure: &'static str,
    reason: &'a str,
}

fn trouble(trouble: &FailedAttempt) -> FailedAttemptResponse<'_> {
    let FailedAttempt { at_ms, wall_ms, attempt, epoch, ref reason, .. } = *trouble;
    FailedAttemptResponse {
        at_ms: wall_ms.unwrap_or(at_ms),
        attempt,
        epoch,
        failure: trouble.failure().word(),
        reason,
    }
}

fn step(step: &Step) -> StepResponse<'_> {
    let begun = Moment::stored(step.begun_ms, step.begun_wall_ms);
    let ended =
        step.ended_ms.map(|log_ms| Moment { log_ms, wall_ms: begun.later(log_ms, step.ended_wall_ms) });
    StepResponse {
        name: &step.name,
        target: &step.target,
        epoch: step.epoch,
        attempts: step.attempts,
        outcome: step.outcome().word().to_uppercase(),
        external_id: step.external_id.as_deref(),
        reason: step.reason.as_deref(),
        failure: step.failure().outlook().map(|_| step.failure().word()),
        begun_ms: begun.wall_ms,
        ended_ms: ended.map(|ended| ended.wall_ms),
        effect_until_ms: begun.wall_ms.saturating_add(step.effect_ms),
        retry_ms: (step.retry_ms != 0).then(|| ended.unwrap_or(begun).project(step.retry_ms)),
        troubles: step.troubles.iter().map(trouble).collect(),
    }
}

pub(crate) fn left(left: &[Leftover]) -> Vec<LeftoverResponse<'_>> {
    left.iter().map(|left| LeftoverResponse { what: &left.what, name: &left.name, id: &left.id }).collect()
}

fn reason<'a>(view: &(impl View + ?Sized), operation: &'a Operation) -> Result<Option<Cow<'a, str>>, Error> {
    Ok(match &operation.reason {
        Some(reason) => Some(Cow::Borrowed(reason)),
        None => blocked::of_operation(view, operation)?.map(Cow::Owned),
    })
}

/// Renders an operation. `view` and `now` determine whether it is stuck.
pub(crate) fn to_response<'a>(
    view: &(impl View + ?Sized),
    operation: &'a Operation,
    now: Moment,
) -> Result<OperationResponse<'a>, Error> {
    let outlook = operation.failure().outlook();
    let accepted_ms = times::accepted(operation).wall_ms;
    let deadline_ms = times::deadline_ms(operation, now);
    Ok(OperationResponse {
        operation: operation.id.uuid(),
        cluster: operation.cluster.uuid(),
        container: operation.container.map(|container| container.uuid()),
        workload: operation.workload.map(|workload| workload.uuid()),
        kind: operation.kind().word(),
        state: operation.state().word(),
        stuck: stuck(view, operation, now.log_ms)?.map(|stuck| stuck.words()),
        reason: reason(view, operation)?,
        failure: outlook.map(|_| operation.failure().word()),
        outlook: outlook.map(|outlook| outlook.word()),
        attempts: operation.attempts(),
        retry_of: operation.retry_of.map(|old| old.uuid()),
        rollback_of: operation.rollback_of.map(|failed| failed.uuid()),
        node_count: operation.node_count,
        nodegroup: operation.group.map(|group| group.uuid()),
        roll: operation.roll.as_ref().map(roll),
        force: operation.force,
        left: left(&operation.left),
        accepted: operation.accepted,
        accepted_at: Timestamp(accepted_ms),
        accepted_ms,
        ended_ms: times::ended_ms(operation),
        deadline_at: Timestamp(deadline_ms),
        deadline_ms,
        request_id: &operation.request_id,
        user_id: &operation.user_id,
        project_id: &operation.project_id,
        steps: operation.steps.iter().map(step).collect(),
    })
}

/// Responds with one operation.
async fn reply<const STATUS: u16>(
    call: &Call<'_>,
    operation: &Operation,
) -> Result<Reply<OperationResponse<'static>, STATUS>, Error> {
    let reading = call.app.handle.read(raft::Consistency::Stale, call.deadline).await?;
    Reply::json(&to_response(&*reading.view, operation, Moment::now(&call.app.handle))?)
}

/// `GET /v1/clusters/{cluster}/operations?state=&limit=`: the newest first.
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Operations<'static>>, Error> {
    let operations = operations::of_cluster(call, call.param(0), admin::limit(call)?).await?;
    let reading = call.app.handle.read(raft::Consistency::Stale, call.deadline).await?;
    let now = Moment::now(&call.app.handle);
    let rows = operations
        .iter()
        .map(|operation| to_response(&*reading.view, operation, now))
        .collect::<Result<_, _>>()?;
    Reply::json(&Operations { operations: rows })
}

/// `GET /v1/operations/{operation}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<OperationResponse<'static>>, Error> {
    let operation = operations::show(call, call.param(0)).await?;
    reply(call, &operation).await
}

/// `POST /v1/operations/{operation}/cancel`
pub(crate) async fn cancel(call: &Call<'_>) -> Result<Reply<OperationResponse<'static>>, Error> {
    let changed = operations::cancel(call, call.param(0)).await?;
    Ok(reply(call, &changed.operation).await?.replayed(changed.replayed))
}

/// `POST /v1/operations/{operation}/pause`: no further batch of nodes starts.
pub(crate) async fn pause(call: &Call<'_>) -> Result<Reply<OperationResponse<'static>>, Error> {
    let changed = operations::pause(call, call.param(0), true).await?;
    Ok(reply(call, &changed.operation).await?.replayed(changed.replayed))
}

/// `POST /v1/operations/{operation}/resume`
pub(crate) async fn resume(call: &Call<'_>) -> Result<Reply<OperationResponse<'static>>, Error> {
    let changed = operations::pause(call, call.param(0), false).await?;
    Ok(reply(call, &changed.operation).await?.replayed(changed.replayed))
}

/// `POST /v1/operations/{operation}/retry`: the new operation.
pub(crate) async fn retry(call: &Call<'_>) -> Result<Reply<OperationResponse<'static>, 202>, Error> {
    let changed = operations::retry(call, call.param(0)).await?;
    let href = format!("{}/v1/operations/{}", call.base, changed.operation.id);
    Ok(reply(call, &changed.operation).await?.location(&href).replayed(changed.replayed))
}
