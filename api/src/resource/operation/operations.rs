//! Lists, cancels, pauses and retries operations.

use model::{
    Command, Ident, View,
    cluster::{self, Cluster},
    cluster_secrets::Secrets,
    command::{OperationCancel, OperationPause, OperationRetry},
    id::{ClusterId, OperationId},
    lookup::Found,
    operation::{Kind, Operation, State, query},
};

use super::retry_rules;
use crate::{
    error::Error,
    resource::cluster::trust,
    rest::{
        call::{Applied, Call, PolicyObject, ident, require_one},
        decode::fields::shortened,
    },
};

/// The operation after a write, and whether the request was a replay.
#[derive(Debug)]
pub(super) struct WriteResult {
    pub(super) operation: Operation,
    pub(super) replayed: bool,
}

/// Parses the `state` filter. Fails with 400 for an unknown state.
fn states(call: &Call<'_>) -> Result<Option<State>, Error> {
    let Some(text) = call.query.get("state") else { return Ok(None) };
    let all =
        [State::Open, State::Succeeded, State::Failed, State::Superseded, State::Unknown, State::Cancelled];
    let found = all.into_iter().find(|state| state.word().eq_ignore_ascii_case(text));
    let words = all.map(State::word).join(", ");
    found.map(Some).ok_or_else(|| Error::invalid(format!("state must be one of {words}")))
}

/// Returns a cluster's retained operations, newest first. A deleted cluster is found by id.
pub(super) async fn of_cluster(call: &Call<'_>, name: &str, limit: usize) -> Result<Vec<Operation>, Error> {
    call.allow_any("operation:get_all")?;
    let wanted = states(call)?;
    let reading = call.read().await?;
    let view = &*reading.view;
    let id = match cluster::query::find(view, ident(name), call.visible_scope())? {
        Found::Missing => gone(call, view, name)?,
        found => {
            let cluster: Cluster = require_one(found, "cluster", name)?;
            call.allow_cluster("operation:get_all", &cluster)?;
            cluster.id
        }
    };
    let mut operations = query::of_cluster(view, id, usize::MAX)?;
    operations.retain(|operation| wanted.is_none_or(|state| operation.state() == state));
    operations.reverse();
    operations.truncate(limit);
    Ok(operations)
}

/// Resolves a deleted cluster whose operations the caller can see. Only its create operation names the
/// creator.
fn gone(call: &Call<'_>, view: &(impl View + ?Sized), name: &str) -> Result<ClusterId, Error> {
    let missing = || Error::missing(format!("cluster {} could not be found", shortened(name)));
    let Ident::Id(uuid) = ident(name) else { return Err(missing()) };
    let id = ClusterId::new(uuid);
    match query::of_cluster(view, id, 1)?.first() {
        Some(operation) if query::is_visible(view, operation, call.visible_scope())? => {
            let maker = if operation.kind() == Kind::ClusterCreate && operation.retry_of.is_none() {
                operation.user_id.as_str()
            } else {
                ""
            };
            let object = PolicyObject { project_id: &operation.owner_id, user_id: maker, id: uuid, name: "" };
            call.allow_to("operation:get_all", object)?;
            Ok(id)
        }
        _ => Err(missing()),
    }
}

fn id(name: &str) -> Result<OperationId, Error> {
    match ident(name) {
        Ident::Id(uuid) => Ok(OperationId::new(uuid)),
        Ident::Name(_) => Err(missing(name)),
    }
}

fn missing(name: &str) -> Error {
    Error::missing(format!("operation {} could not be found", shortened(name)))
}

/// Finds an operation and checks `rule` on it, with its requester as the user. If several projects can see it
/// (a container's project may differ from its cluster's), the caller's own project is preferred.
fn find(call: &Call<'_>, view: &(impl View + ?Sized), name: &str, rule: &str) -> Result<Operation, Error> {
    let operation = query::by_id(view, id(name)?)?.ok_or_else(|| missing(name))?;
    let own = query::is_visible(view, &operation, call.own_scope())?;
    if !own && !call.admin {
        return Err(missing(name));
    }
    let project_id = if own { &call.caller.project_id } else { &operation.owner_id };
    let object = PolicyObject { project_id, user_id: &operation.user_id, id: operation.id.uuid(), name: "" };
    call.allow_to(rule, object)?;
    Ok(operation)
}

/// Returns an operation by id.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<Operation, Error> {
    call.allow_any("operation:get")?;
    let reading = call.read().await?;
    find(call, &*reading.view, name, "operation:get")
}

/// Cancels an operation.
pub(super) async fn cancel(call: &Call<'_>, name: &str) -> Result<WriteResult, Error> {
    control(call, name, "operation:cancel", |operation| {
        Command::OperationCancel(OperationCancel { operation })
    })
    .await
}

/// Pauses or resumes a rolling operation.
pub(super) async fn pause(call: &Call<'_>, name: &str, paused: bool) -> Result<WriteResult, Error> {
    control(call, name, "operation:pause", |operation| {
        Command::OperationPause(OperationPause { operation, paused })
    })
    .await
}

async fn control(
    call: &Call<'_>,
    name: &str,
    rule: &'static str,
    command: impl FnOnce(OperationId) -> Command,
) -> Result<WriteResult, Error> {
    call.allow_any(rule)?;
    call.no_body()?;
    let operation = id(name)?;
    let reading = call.read_newest().await?;
    let applied = match call.prior_outcome(&reading)? {
        Some(applied) => applied,
        None => {
            find(call, &*reading.view, name, rule)?;
            call.write(command(operation)).await?
        }
    };
    read_back(call, &applied, operation).await
}

/// Retries an operation. The caller must also be allowed to perform the original action.
pub(super) async fn retry(call: &Call<'_>, name: &str) -> Result<WriteResult, Error> {
    call.allow_any("operation:retry")?;
    call.no_body()?;
    let operation = id(name)?;
    let reading = call.read_newest().await?;
    let applied = match call.prior_outcome(&reading)? {
        Some(applied) => applied,
        None => {
            let found = find(call, &*reading.view, name, "operation:retry")?;
            retry_rules::allow(call, &*reading.view, &found)?;
            let retry = OperationId::new(call.uuid());
            let secrets = trust_for_retry(call, &*reading.view, operation)?;
            if secrets.is_some()
                && let Some(old) = query::by_id(&*reading.view, operation)?
                && let Some(cluster) = cluster::query::by_id(&*reading.view, old.cluster)?
            {
                trust::check_request(call, &*reading.view, &cluster, secrets.as_ref(), None).await?;
            }
            call.write(Command::OperationRetry(OperationRetry { operation, retry, secrets })).await?
        }
    };
    let begun = applied.operation().map_or(operation, OperationId::new);
    read_back(call, &applied, begun).await
}

/// Prepares a new trust if the failed operation did not get as far as creating its own.
fn trust_for_retry(call: &Call<'_>, view: &dyn View, id: OperationId) -> Result<Option<Secrets>, Error> {
    let Some(old) = query::by_id(view, id)?.filter(|old| old.trustor.is_some()) else { return Ok(None) };
    let Some(cluster) = cluster::query::by_id(view, old.cluster)? else { return Ok(None) };
    trust::another(call, view, &cluster)
}

async fn read_back(call: &Call<'_>, applied: &Applied, id: OperationId) -> Result<WriteResult, Error> {
    let reading = call.read_after(applied.index).await?;
    let gone = || Error::missing("the operation's record has expired").replayed(applied.replayed);
    let operation = query::by_id(&*reading.view, id)?.ok_or_else(gone)?;
    Ok(WriteResult { operation, replayed: applied.replayed })
}
