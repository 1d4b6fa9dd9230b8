//! Operations as `jeroboam operation` shows and changes them.

use std::time::Duration;

use api::{NODES_MAX, Operator, held, orphans};
use model::{
    Command, Ident, Scope, View,
    cluster::{self, Cluster, Status},
    command::{ClusterDelete, ClusterReset, ClusterResize, OperationCancel, OperationPause, OperationRetry},
    found::Found,
    id::{ClusterId, OperationId},
    member,
    operation::{Kind, Left, Operation, Roll, Step, Trouble, query, stuck::stuck},
};
use raft::{Consistency, Handle};
use tokio::time::Instant;

use super::{
    LeftRow, OperationRow, Orphans, RollRow, StepRow, Successor, TroubleRow,
    desk::{SHORT, write},
};

/// How long members may take to look outside.
const LOOK: Duration = Duration::from_secs(15);

/// Open operations that are looked at for those that do not get on.
const LOOKED_AT: usize = 100_000;

fn deadline() -> Instant {
    Instant::now() + SHORT
}

fn words(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// Operations of one cluster, or open ones of all.
pub(super) async fn list(handle: &Handle, cluster: Option<&str>, only_stuck: bool, limit: u32) -> Result<Vec<OperationRow>, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(words)?;
    let (view, limit) = (&*reading.view, limit as usize);
    let mut operations = match cluster {
        None => query::all_open(view, if only_stuck { LOOKED_AT } else { limit }).map_err(words)?,
        Some(name) => query::of_cluster(view, id_of(view, name)?, usize::MAX).map_err(words)?,
    };
    // What does not get on may be older than all the others that were asked for.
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

/// What forced deletions have left, and what carries the tags of clusters that are not there.
pub(super) async fn orphans(handle: &Handle, limit: u32) -> Result<Orphans, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(words)?;
    let operations = query::with_left(&*reading.view, limit as usize).map_err(words)?;
    let left = operations.iter().map(|operation| row(&*reading.view, operation, handle.now_ms())).collect::<Result<_, _>>()?;
    let members = member::query::all(&*reading.view).map_err(words)?;
    drop(reading);
    Ok(Orphans { left, outside: orphans::outside(handle, &members, Instant::now() + LOOK).await })
}

/// One operation.
pub(super) async fn show(handle: &Handle, id: &str) -> Result<OperationRow, String> {
    shown(handle, operation_id(id)?).await
}

async fn shown(handle: &Handle, id: OperationId) -> Result<OperationRow, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(words)?;
    row(&*reading.view, &kept(&*reading.view, id)?, handle.now_ms())
}

fn kept(view: &dyn View, id: OperationId) -> Result<Operation, String> {
    query::by_id(view, id).map_err(words)?.ok_or_else(|| format!("there is no operation {id}, or it is not kept any more"))
}

/// Calls one off.
pub(super) async fn cancel(handle: &Handle, operator: &Operator, id: &str) -> Result<OperationRow, String> {
    let operation = operation_id(id)?;
    write(handle, operator, Command::OperationCancel(OperationCancel { operation })).await?;
    shown(handle, operation).await
}

/// Pauses one, or lets it go on.
pub(super) async fn pause(handle: &Handle, operator: &Operator, id: &str, paused: bool) -> Result<OperationRow, String> {
    let operation = operation_id(id)?;
    write(handle, operator, Command::OperationPause(OperationPause { operation, paused })).await?;
    shown(handle, operation).await
}

/// Does one again; the new one.
pub(super) async fn retry(handle: &Handle, operator: &Operator, id: &str) -> Result<OperationRow, String> {
    let (operation, retry) = (operation_id(id)?, OperationId::new(handle.seams().id()));
    begin(handle, operator, Command::OperationRetry(OperationRetry { operation, retry, secrets: None })).await
}

/// Puts another one in the place of an open one; the new one.
///
/// The command names the revision at which the cluster still had the old one, so the log refuses it if that has ended meanwhile.
pub(super) async fn supersede(handle: &Handle, operator: &Operator, id: &str, by: Successor) -> Result<OperationRow, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(words)?;
    let old = kept(&*reading.view, operation_id(id)?)?;
    let cluster = cluster::query::by_id(&*reading.view, old.cluster).map_err(words)?.filter(|cluster| cluster.operation == Some(old.id));
    drop(reading);
    let (kind, state) = (old.kind().word(), old.state().word());
    let Some(Cluster { id, revision: expected_revision, .. }) = cluster.filter(|_| old.open()) else {
        return Err(format!("only an open operation on a bay itself is superseded, and this {kind} is {state}"));
    };
    let operation = OperationId::new(handle.seams().id());
    let command = match by {
        Successor::Delete if old.kind() != Kind::ClusterDelete => {
            Command::ClusterDelete(ClusterDelete { id, expected_revision, operation, force: false })
        }
        Successor::Resize(node_count) if node_count > NODES_MAX => return Err(format!("a node group has at most {NODES_MAX} nodes")),
        Successor::Resize(node_count) if old.kind().resizes() => {
            let (group, max_batch_size) = (old.group, old.roll.map_or(0, |roll| roll.batch_max));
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
        Successor::Delete => return Err("this is a deletion already; if it does not end: jeroboam operation force-delete".to_owned()),
        Successor::Resize(_) => return Err(format!("another size takes the place of a resize only, and this is a {kind}")),
    };
    begin(handle, operator, command).await
}

/// Deletes a cluster by force; its deletion.
pub(super) async fn force_delete(handle: &Handle, operator: &Operator, name: &str) -> Result<OperationRow, String> {
    let id = found(handle, name).await?.id;
    let operation = OperationId::new(handle.seams().id());
    begin(handle, operator, Command::ClusterDelete(ClusterDelete { id, expected_revision: 0, operation, force: true })).await
}

/// The operation that the log answers a command with: an earlier one where the same was asked before.
async fn begin(handle: &Handle, operator: &Operator, command: Command) -> Result<OperationRow, String> {
    let done = write(handle, operator, command).await?;
    shown(handle, OperationId::new(uuid::Uuid::from_slice(&done.operation).map_err(words)?)).await
}

/// Sets a cluster's status by hand.
pub(super) async fn reset_status(handle: &Handle, operator: &Operator, name: &str, word: &str, reason: String) -> Result<(), String> {
    let ends = cluster::reset::ENDS;
    let status = ends.into_iter().find(|status| status.word().eq_ignore_ascii_case(word));
    let status = status.ok_or_else(|| format!("the status must be one of {}", ends.map(Status::word).join(", ")))?;
    let id = found(handle, name).await?.id;
    write(handle, operator, Command::ClusterReset(ClusterReset { id, status: status.into(), reason })).await?;
    Ok(())
}

pub(super) async fn found(handle: &Handle, name: &str) -> Result<Cluster, String> {
    let reading = handle.read(Consistency::Linearizable, deadline()).await.map_err(words)?;
    match cluster::query::find(&*reading.view, Ident::parse(name), Scope::All).map_err(words)? {
        Found::One(cluster) => Ok(cluster),
        Found::Missing => Err(format!("there is no bay {name}")),
        Found::Several => Err(format!("several bays are called {name}; name one by its id")),
    }
}

/// The id of a cluster, which may be gone when it is named by that.
fn id_of(view: &dyn View, name: &str) -> Result<ClusterId, String> {
    match cluster::query::find(view, Ident::parse(name), Scope::All).map_err(words)? {
        Found::One(cluster) => Ok(cluster.id),
        Found::Several => Err(format!("several bays are called {name}; name one by its id")),
        Found::Missing => match Ident::parse(name) {
            Ident::Id(uuid) => Ok(ClusterId::new(uuid)),
            Ident::Name(_) => Err(format!("there is no bay {name}")),
        },
    }
}

fn operation_id(text: &str) -> Result<OperationId, String> {
    match Ident::parse(text) {
        Ident::Id(uuid) => Ok(OperationId::new(uuid)),
        Ident::Name(_) => Err(format!("{text:?} is no id of an operation; see: jeroboam operation list")),
    }
}

fn row(view: &dyn View, operation: &Operation, now_ms: u64) -> Result<OperationRow, String> {
    let since = |then: u64| now_ms.saturating_sub(then);
    let cluster = cluster::query::by_id(view, operation.cluster).map_err(words)?;
    let trouble = operation.last_trouble();
    let held = held::of_operation(view, operation).map_err(words)?;
    let trouble = trouble.filter(|_| held.is_none());
    let failure = if operation.open() { trouble.map(Trouble::failure) } else { Some(operation.failure()) };
    Ok(OperationRow {
        id: operation.id.to_string(),
        roll: operation.roll.as_ref().map(roll_row),
        kind: operation.kind().word().to_owned(),
        state: operation.state().word().to_owned(),
        stuck: stuck(view, operation, now_ms).map_err(words)?.map(|stuck| stuck.words().to_owned()),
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
        retry_in_ms: Some(operation.retry_ms().saturating_sub(now_ms)).filter(|left| *left > 0 && operation.open()),
        reason: operation.reason.clone().or(held).or_else(|| trouble.filter(|_| operation.open()).map(|trouble| trouble.reason.clone())),
        failure: failure.filter(|failure| failure.outlook().is_some()).map(|failure| failure.word().to_owned()),
        retry_of: operation.retry_of.map(|old| old.to_string()),
        steps: operation.steps.iter().map(|step| step_row(step, now_ms)).collect(),
        left: operation.left.iter().map(left_row).collect(),
    })
}

fn roll_row(roll: &Roll) -> RollRow {
    RollRow {
        max_batch_size: roll.batch_max,
        paused: roll.paused,
        done: roll.done,
        batch: roll.batch.iter().map(|machine| machine.name.clone()).collect(),
        waiting: roll.waiting.len(),
    }
}

fn step_row(step: &Step, now_ms: u64) -> StepRow {
    let troubles = step.troubles.iter().map(|trouble| TroubleRow {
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

fn left_row(left: &Left) -> LeftRow {
    let Left { what, name, id } = left.clone();
    LeftRow { what, name, id }
}
