//! The requests of `jeroboam operation`.

use std::time::Duration;

use api::{NODES_MAX, Operator, held, orphans};
use model::{
    Command, Ident, Scope, View,
    cluster::{self, Cluster, Status},
    command::{ClusterDelete, ClusterReset, ClusterResize, OperationCancel, OperationPause, OperationRetry},
    id::{ClusterId, OperationId},
    lookup::Found,
    member,
    operation::{FailedAttempt, Kind, Leftover, Operation, Rollout, Step, query, stuck::stuck},
};
use raft::{Consistency, Handle};
use tokio::time::Instant;

use super::{
    FailedAttemptRow, LeftoverRow, OperationRow, Orphans, RolloutRow, StepRow, Successor,
    handler::{REQUEST_TIMEOUT, write},
};

/// The time that members get to list their backends' resources.
const LIST_TIMEOUT: Duration = Duration::from_secs(15);

/// The maximum number of open operations scanned for stuck ones.
const STUCK_SCAN_LIMIT: usize = 100_000;

fn deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

fn error_message(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// Lists the operations of one cluster, or the open operations of all.
pub(super) async fn list(
    handle: &Handle,
    cluster: Option<&str>,
    only_stuck: bool,
    limit: u32,
) -> Result<Vec<OperationRow>, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(error_message)?;
    raft::platform::blocking(|| select(handle, &*reading.view, cluster, only_stuck, limit as usize))
}

fn select(
    handle: &Handle,
    view: &dyn View,
    cluster: Option<&str>,
    only_stuck: bool,
    limit: usize,
) -> Result<Vec<OperationRow>, String> {
    let mut operations = match cluster {
        None => {
            query::all_open(view, if only_stuck { STUCK_SCAN_LIMIT } else { limit }).map_err(error_message)?
        }
        Some(name) => query::of_cluster(view, id_of(view, name)?, usize::MAX).map_err(error_message)?,
    };
    // Do not truncate before filtering: a stuck operation may be older than the newest `limit`.
    if cluster.is_some() && !only_stuck {
        let surplus = operations.len().saturating_sub(limit);
        operations.drain(..surplus);
    }
    let now_ms = handle.now_ms();
    let mut rows = Vec::new();
    for operation in &operations {
        let row = row(view, operation, now_ms)?;
        if rows.len() < limit && (!only_stuck || row.stuck.is_some()) {
            rows.push(row);
        }
    }
    Ok(rows)
}

/// Lists the leftovers of forced deletions, and the resources tagged with unknown clusters.
pub(super) async fn orphans(handle: &Handle, limit: u32) -> Result<Orphans, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(error_message)?;
    let operations = query::with_leftovers(&*reading.view, limit as usize).map_err(error_message)?;
    let left = operations
        .iter()
        .map(|operation| row(&*reading.view, operation, handle.now_ms()))
        .collect::<Result<_, _>>()?;
    let members = member::query::all(&*reading.view).map_err(error_message)?;
    drop(reading);
    Ok(Orphans { left, outside: orphans::outside(handle, &members, Instant::now() + LIST_TIMEOUT).await })
}

/// Returns one operation.
pub(super) async fn show(handle: &Handle, id: &str) -> Result<OperationRow, String> {
    read_row(handle, operation_id(id)?).await
}

async fn read_row(handle: &Handle, id: OperationId) -> Result<OperationRow, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(error_message)?;
    row(&*reading.view, &require_operation(&*reading.view, id)?, handle.now_ms())
}

fn require_operation(view: &dyn View, id: OperationId) -> Result<Operation, String> {
    query::by_id(view, id)
        .map_err(error_message)?
        .ok_or_else(|| format!("operation {id} does not exist or is no longer retained"))
}

/// Cancels an operation.
pub(super) async fn cancel(handle: &Handle, operator: &Operator, id: &str) -> Result<OperationRow, String> {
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
) -> Result<OperationRow, String> {
    let operation = operation_id(id)?;
    write(handle, operator, Command::OperationPause(OperationPause { operation, paused })).await?;
    read_row(handle, operation).await
}

/// Retries an operation and returns the new one.
pub(super) async fn retry(handle: &Handle, operator: &Operator, id: &str) -> Result<OperationRow, String> {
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
) -> Result<OperationRow, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(error_message)?;
    let old = require_operation(&*reading.view, operation_id(id)?)?;
    let cluster = cluster::query::by_id(&*reading.view, old.cluster)
        .map_err(error_message)?
        .filter(|cluster| cluster.operation == Some(old.id));
    drop(reading);
    let kind = old.kind().word();
    let state = old.state().word();
    let Some(Cluster { id, revision: expected_revision, .. }) = cluster.filter(|_| old.open()) else {
        return Err(format!(
            "only an open operation on the cluster itself can be superseded, and this {kind} is {state}"
        ));
    };
    let operation = OperationId::new(handle.platform().id());
    let command = match by {
        Successor::Delete if old.kind() != Kind::ClusterDelete => {
            Command::ClusterDelete(ClusterDelete { id, expected_revision, operation, force: false })
        }
        Successor::Resize(node_count) if node_count > NODES_MAX => {
            return Err(format!("a node group has at most {NODES_MAX} nodes"));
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
            return Err(
                "this operation is already a deletion; if it is stuck, run: jeroboam operation force-delete"
                    .to_owned(),
            );
        }
        Successor::Resize(_) => {
            return Err(format!("--node-count can supersede only a resize, and this is a {kind}"));
        }
    };
    begin(handle, operator, command).await
}

/// Force-deletes a cluster and returns the delete operation.
pub(super) async fn force_delete(
    handle: &Handle,
    operator: &Operator,
    name: &str,
) -> Result<OperationRow, String> {
    let id = found(handle, name).await?.id;
    let operation = OperationId::new(handle.platform().id());
    begin(
        handle,
        operator,
        Command::ClusterDelete(ClusterDelete { id, expected_revision: 0, operation, force: true }),
    )
    .await
}

/// Proposes a command and returns its operation, which is an earlier one if the request is a repeat.
async fn begin(handle: &Handle, operator: &Operator, command: Command) -> Result<OperationRow, String> {
    let done = write(handle, operator, command).await?;
    read_row(handle, OperationId::new(uuid::Uuid::from_slice(&done.operation).map_err(error_message)?)).await
}

/// Overrides a cluster's status.
pub(super) async fn reset_status(
    handle: &Handle,
    operator: &Operator,
    name: &str,
    word: &str,
    reason: String,
) -> Result<(), String> {
    let ends = cluster::reset::ENDS;
    let status = ends.into_iter().find(|status| status.word().eq_ignore_ascii_case(word));
    let status =
        status.ok_or_else(|| format!("the status must be one of {}", ends.map(Status::word).join(", ")))?;
    let id = found(handle, name).await?.id;
    write(handle, operator, Command::ClusterReset(ClusterReset { id, status: status.into(), reason }))
        .await?;
    Ok(())
}

pub(super) async fn found(handle: &Handle, name: &str) -> Result<Cluster, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(error_message)?;
    let found =
        cluster::query::find(&*reading.view, Ident::parse(name), Scope::All).map_err(error_message)?;
    found.required("cluster", name).map_err(|refusal| refusal.message)
}

/// Resolves a name or ID. An ID may belong to a deleted cluster.
fn id_of(view: &dyn View, name: &str) -> Result<ClusterId, String> {
    match (
        cluster::query::find(view, Ident::parse(name), Scope::All).map_err(error_message)?,
        Ident::parse(name),
    ) {
        (Found::Missing, Ident::Id(uuid)) => Ok(ClusterId::new(uuid)),
        (found, _) => Ok(found.required("cluster", name).map_err(|refusal| refusal.message)?.id),
    }
}

fn operation_id(text: &str) -> Result<OperationId, String> {
    match Ident::parse(text) {
        Ident::Id(uuid) => Ok(OperationId::new(uuid)),
        Ident::Name(_) => Err(format!("{text:?} is not an operation ID; see: jeroboam operation list")),
    }
}

fn row(view: &dyn View, operation: &Operation, now_ms: u64) -> Result<OperationRow, String> {
    let since = |then: u64| now_ms.saturating_sub(then);
    let cluster = cluster::query::by_id(view, operation.cluster).map_err(error_message)?;
    let trouble = operation.last_failed_attempt();
    let held = held::of_operation(view, operation).map_err(error_message)?;
    let trouble = trouble.filter(|_| held.is_none());
    let failure =
        if operation.open() { trouble.map(FailedAttempt::failure) } else { Some(operation.failure()) };
    Ok(OperationRow {
        id: operation.id.to_string(),
        roll: operation.roll.as_ref().map(roll_row),
        kind: operation.kind().word().to_owned(),
        state: operation.state().word().to_owned(),
        stuck: stuck(view, operation, now_ms).map_err(error_message)?.map(|stuck| stuck.words().to_owned()),
        cluster: operation.cluster.to_string(),
        name: cluster.map(|cluster| cluster.wanted.name).unwrap_or_default(),
        container: operation.container.map(|container| container.to_string()),
        user: operation.user_id.clone(),
        project: operation.owner_id.clone(),
        request: operation.request_id.clone(),
        age_ms: since(operation.accepted_ms),
        took_ms: operation.ended_ms.map(|ended| ended.saturating_sub(operation.accepted_ms)),
        left_ms: operation.deadline_ms.saturating_sub(now_ms),
        attempts: operation.attempts(),
        retry_in_ms: Some(operation.retry_ms().saturating_sub(now_ms))
            .filter(|left| *left > 0 && operation.open()),
        reason: operation
            .reason
            .clone()
            .or(held)
            .or_else(|| trouble.filter(|_| operation.open()).map(|trouble| trouble.reason.clone())),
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
