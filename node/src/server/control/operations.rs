//! The requests of `jeroboam operation`.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use api::{
    NODES_MAX, Operator, blocked,
    operations::{self, Selection},
    orphans,
};
use model::{
    Command, Ident, Scope, View,
    cluster::{self, Cluster, Status},
    command::{ClusterDelete, ClusterResize, OperationCancel, OperationPause, OperationRetry},
    id::{ClusterId, OperationId},
    member,
    operation::{FailedAttempt, Kind, Leftover, Operation, Rollout, Step, query, stuck::stuck},
};
use raft::Handle;
use tokio::time::Instant;

use super::{
    FailedAttemptRow, LeftoverRow, OperationRow, Orphans, RolloutRow, StepRow, Successor,
    handler::{read, refused, write},
};

/// The time that members get to list their backends' resources.
const LIST_TIMEOUT: Duration = Duration::from_secs(15);

/// Lists the operations of one cluster, or the open operations of all.
pub(super) async fn list(
    handle: &Handle,
    cluster: Option<&str>,
    only_stuck: bool,
    limit: u32,
) -> Result<Vec<OperationRow>> {
    let reading = read(handle).await?;
    let view: &dyn View = &*reading.view;
    raft::platform::blocking(|| {
        let cluster = match cluster {
            Some(name) => Some(cluster_id(view, name)?),
            None => None,
        };
        let now_ms = handle.now_ms();
        let selected =
            operations::select(view, Selection { cluster, only_stuck, limit: limit as usize }, now_ms)?;
        selected.iter().map(|operation| row(view, operation, now_ms)).collect()
    })
}

/// Lists the leftovers of forced deletions, and the resources tagged with unknown clusters.
pub(super) async fn orphans(handle: &Handle, limit: u32) -> Result<Orphans> {
    let reading = read(handle).await?;
    let operations = query::with_leftovers(&*reading.view, limit as usize)?;
    let left = operations
        .iter()
        .map(|operation| row(&*reading.view, operation, handle.now_ms()))
        .collect::<Result<_, _>>()?;
    let members = member::query::all(&*reading.view)?;
    drop(reading);
    Ok(Orphans { left, outside: orphans::outside(handle, &members, Instant::now() + LIST_TIMEOUT).await })
}

/// Returns one operation.
pub(super) async fn show(handle: &Handle, id: &str) -> Result<OperationRow> {
    read_row(handle, operation_id(id)?).await
}

async fn read_row(handle: &Handle, id: OperationId) -> Result<OperationRow> {
    let reading = read(handle).await?;
    row(&*reading.view, &require_operation(&*reading.view, id)?, handle.now_ms())
}

fn require_operation(view: &dyn View, id: OperationId) -> Result<Operation> {
    query::by_id(view, id)?.with_context(|| format!("operation {id} does not exist or is no longer retained"))
}

/// Cancels an operation.
pub(super) async fn cancel(handle: &Handle, operator: &Operator, id: &str) -> Result<OperationRow> {
    let operation = operation_id(id)?;
    write(handle, operator, Command::OperationCancel(OperationCancel { operation })).await?;
    read_row(handle, operation).await
}

/// Pauses or resumes an operation.
pub(super) async fn pause(
    handle: &Handle,
    operator: &Operator,
    id: &str,
    paused: bool,
) -> Result<OperationRow> {
    let operation = operation_id(id)?;
    write(handle, operator, Command::OperationPause(OperationPause { operation, paused })).await?;
    read_row(handle, operation).await
}

/// Retries an operation and returns the new one.
pub(super) async fn retry(handle: &Handle, operator: &Operator, id: &str) -> Result<OperationRow> {
    let operation = operation_id(id)?;
    let retry = OperationId::new(handle.platform().id());
    begin(handle, operator, Command::OperationRetry(OperationRetry { operation, retry, secrets: None })).await
}

/// Replaces an open operation and returns the new one.
///
/// The command carries the cluster's revision, so it is rejected if the old operation has ended meanwhile.
pub(super) async fn supersede(
    handle: &Handle,
    operator: &Operator,
    id: &str,
    by: Successor,
) -> Result<OperationRow> {
    let reading = read(handle).await?;
    let old = require_operation(&*reading.view, operation_id(id)?)?;
    let cluster = cluster::query::by_id(&*reading.view, old.cluster)?;
    drop(reading);
    let kind = old.kind().word();
    let state = old.state().word();
    let is_running_on = |cluster: &Cluster| old.open() && cluster.operation == Some(old.id);
    let Some(Cluster { id, revision: expected_revision, .. }) = cluster.filter(is_running_on) else {
        bail!("only an open operation on the cluster itself can be superseded, and this {kind} is {state}");
    };
    let operation = OperationId::new(handle.platform().id());
    let command = match by {
        Successor::Delete if old.kind() != Kind::ClusterDelete => Command::ClusterDelete(ClusterDelete {
            id,
            expected_revision,
            operation,
            force: false,
            deletes_volumes: false,
        }),
        Successor::Resize(node_count) if node_count > NODES_MAX => {
            bail!("a node group has at most {NODES_MAX} nodes");
        }
        Successor::Resize(node_count) if old.kind().resizes() => {
            let group = old.group;
            let max_batch_size = old.roll.map_or(0, |roll| roll.batch_max);
            Command::ClusterResize(ClusterResize {
                id,
                expected_revision,
                group,
                node_count,
                remove: Vec::new(),
                max_batch_size,
                operation,
            })
        }
        Successor::Delete => {
            bail!(
                "this operation is already a deletion; if it is stuck, run: jeroboam operation force-delete"
            );
        }
        Successor::Resize(_) => {
            bail!("--node-count can supersede only a resize, and this is a {kind}");
        }
    };
    begin(handle, operator, command).await
}

/// Force-deletes a cluster and returns the delete operation.
pub(super) async fn force_delete(handle: &Handle, operator: &Operator, name: &str) -> Result<OperationRow> {
    let id = found(handle, name).await?.id;
    let operation = OperationId::new(handle.platform().id());
    let delete = ClusterDelete { id, expected_revision: 0, operation, force: true, deletes_volumes: false };
    begin(handle, operator, Command::ClusterDelete(delete)).await
}

/// Proposes a command and returns its operation, which is an earlier one if the request is a repeat.
async fn begin(handle: &Handle, operator: &Operator, command: Command) -> Result<OperationRow> {
    let done = write(handle, operator, command).await?;
    let operation = uuid::Uuid::from_slice(&done.operation)?;
    read_row(handle, OperationId::new(operation)).await
}

/// Overrides a cluster's status.
pub(super) async fn reset_status(
    handle: &Handle,
    operator: &Operator,
    name: &str,
    word: &str,
    reason: String,
) -> Result<()> {
    let Some(status) = operations::final_status(word) else {
        bail!("the status must be one of {}", cluster::reset::ENDS.map(Status::word).join(", "));
    };
    let reading = read(handle).await?;
    let found = operations::reset_command(&*reading.view, name, status, reason)?;
    drop(reading);
    let command = found.required("cluster", name).map_err(refused)?;
    write(handle, operator, command).await?;
    Ok(())
}

pub(super) async fn found(handle: &Handle, name: &str) -> Result<Cluster> {
    let reading = read(handle).await?;
    let found = cluster::query::find(&*reading.view, Ident::parse(name), Scope::All)?;
    found.required("cluster", name).map_err(refused)
}

/// Resolves a name or ID. An ID may belong to a deleted cluster.
pub(super) fn cluster_id(view: &dyn View, name: &str) -> Result<ClusterId> {
    operations::find_cluster_id(view, name)?.required("cluster", name).map_err(refused)
}

fn operation_id(text: &str) -> Result<OperationId> {
    match Ident::parse(text) {
        Ident::Id(uuid) => Ok(OperationId::new(uuid)),
        Ident::Name(_) => bail!("{text:?} is not an operation ID; see: jeroboam operation list"),
    }
}

fn row(view: &dyn View, operation: &Operation, now_ms: u64) -> Result<OperationRow> {
    let cluster = cluster::query::by_id(view, operation.cluster)?;
    let blocked = blocked::of_operation(view, operation)?;
    // A blocked operation shows what blocks it instead of its last failed attempt.
    let trouble = if operation.open() && blocked.is_none() { operation.last_failed_attempt() } else { None };
    let failure =
        if operation.open() { trouble.map(FailedAttempt::failure) } else { Some(operation.failure()) };
    let last_reason = trouble.map(|trouble| trouble.reason.clone());
    let retry_in_ms = operation.retry_ms().saturating_sub(now_ms);
    Ok(OperationRow {
        id: operation.id.to_string(),
        roll: operation.roll.as_ref().map(roll_row),
        kind: operation.kind().word().to_owned(),
        state: operation.state().word().to_owned(),
        stuck: stuck(view, operation, now_ms)?.map(|stuck| stuck.words().to_owned()),
        cluster: operation.cluster.to_string(),
        name: cluster.map(|cluster| cluster.wanted.name).unwrap_or_default(),
        container: operation.container.map(|container| container.to_string()),
        user: operation.user_id.clone(),
        project: operation.owner_id.clone(),
        request: operation.request_id.clone(),
        age_ms: now_ms.saturating_sub(operation.accepted_ms),
        took_ms: operation.ended_ms.map(|ended| ended.saturating_sub(operation.accepted_ms)),
        left_ms: operation.deadline_ms.saturating_sub(now_ms),
        attempts: operation.attempts(),
        retry_in_ms: (retry_in_ms > 0 && operation.open()).then_some(retry_in_ms),
        reason: operation.reason.clone().or(blocked).or(last_reason),
        failure: failure
            .filter(|failure| failure.outlook().is_some())
            .map(|failure| failure.word().to_owned()),
        retry_of: operation.retry_of.map(|old| old.to_string()),
        steps: operation.steps.iter().map(|step| step_row(step, now_ms)).collect(),
        left: operation.left.iter().map(left_row).collect(),
    })
}

fn roll_row(roll: &Rollout) -> RolloutRow {
    RolloutRow {
        max_batch_size: roll.batch_max,
        paused: roll.paused,
        done: roll.done,
        batch: roll.batch.iter().map(|machine| machine.name.clone()).collect(),
        waiting: roll.waiting.len(),
    }
}

fn step_row(step: &Step, now_ms: u64) -> StepRow {
    let troubles = step.troubles.iter().map(|trouble| FailedAttemptRow {
        attempt: trouble.attempt,
        age_ms: now_ms.saturating_sub(trouble.at_ms),
        failure: trouble.failure().word().to_owned(),
        reason: trouble.reason.clone(),
    });
    StepRow {
        name: step.name.clone(),
        target: step.target.clone(),
        outcome: step.outcome().word().to_owned(),
        attempts: step.attempts,
        epoch: step.epoch,
        external_id: step.external_id.clone(),
        age_ms: now_ms.saturating_sub(step.begun_ms),
        troubles: troubles.collect(),
    }
}

fn left_row(left: &Leftover) -> LeftoverRow {
    let Leftover { what, name, id } = left.clone();
    LeftoverRow { what, name, id }
}
