//! Lists open and stuck operations, and resets a cluster's status.

use model::{
    Command, Fault, Ident, Scope, View,
    cluster::{self, Status},
    command::ClusterReset,
    id::ClusterId,
    lookup::Found,
    operation::{Operation, query, stuck::stuck},
};
use schemars::JsonSchema;
use serde::Serialize;

use super::RULE;
use crate::{
    error::Error,
    resource::operation::{
        current::{LeftoverResponse, Operations, left, to_response},
        times::{self, Moment},
    },
    rest::{
        call::{Call, require_one},
        decode::Fields,
        reply::Reply,
        time::Timestamp,
    },
};

/// The most open operations scanned for stuck ones.
const SCAN_MAX: usize = 100_000;

/// The operations to list.
#[derive(Clone, Copy, Debug)]
pub struct Selection {
    /// The cluster whose latest operations are wanted; `None` for the open operations of all clusters.
    pub cluster: Option<ClusterId>,
    /// Whether to leave out those that are not stuck.
    pub only_stuck: bool,
    /// The most operations to return.
    pub limit: usize,
}

/// Returns the selected operations. `now_ms` is the time of the log.
///
/// # Errors
/// Fails if the state cannot be read.
pub fn select(view: &dyn View, selection: Selection, now_ms: u64) -> Result<Vec<Operation>, Fault> {
    let Selection { cluster, only_stuck, limit } = selection;
    let mut operations = match cluster {
        Some(cluster) => query::of_cluster(view, cluster, usize::MAX)?,
        None if only_stuck => query::all_open(view, SCAN_MAX)?,
        None => query::all_open(view, limit)?,
    };
    if !only_stuck {
        let surplus = operations.len().saturating_sub(limit);
        operations.drain(..surplus);
        return Ok(operations);
    }
    // The limit applies after the filter: a stuck operation may be older than the newest `limit`.
    let mut kept = Vec::new();
    for operation in operations {
        if kept.len() < limit && stuck(view, &operation, now_ms)?.is_some() {
            kept.push(operation);
        }
    }
    Ok(kept)
}

/// Resolves a cluster's name or ID. An ID is not looked up, because a history outlives its cluster.
///
/// # Errors
/// Fails if the state cannot be read.
pub fn find_cluster_id(view: &dyn View, name: &str) -> Result<Found<ClusterId>, Fault> {
    match Ident::parse(name) {
        Ident::Id(uuid) => Ok(Found::One(ClusterId::new(uuid))),
        Ident::Name(_) => with_cluster_id(view, name, |id| id),
    }
}

/// Returns the status that `word` names, in any case, if a cluster can be reset to it.
pub fn final_status(word: &str) -> Option<Status> {
    cluster::reset::ENDS.into_iter().find(|status| status.word().eq_ignore_ascii_case(word))
}

/// Returns the command that resets the status of the cluster with this name or ID.
///
/// # Errors
/// Fails if the state cannot be read.
pub fn reset_command(
    view: &dyn View,
    name: &str,
    status: Status,
    reason: String,
) -> Result<Found<Command>, Fault> {
    with_cluster_id(view, name, |id| {
        Command::ClusterReset(ClusterReset { id, status: status.into(), reason })
    })
}

/// Looks for a cluster in all projects, and passes its ID to `build`.
fn with_cluster_id<T>(
    view: &dyn View,
    name: &str,
    build: impl FnOnce(ClusterId) -> T,
) -> Result<Found<T>, Fault> {
    Ok(match cluster::query::find(view, Ident::parse(name), Scope::All)? {
        Found::One(cluster) => Found::One(build(cluster.id)),
        Found::Missing => Found::Missing,
        Found::Several(ids) => Found::Several(ids),
    })
}

/// `GET /v1/jeroboam/operations?cluster=&stuck=`: a cluster's latest operations in order of acceptance, or
/// all open ones. A deleted cluster is found by id.
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Operations<'static>>, Error> {
    call.allow(RULE)?;
    let limit = super::limit(call)?;
    let only_stuck = call.query.flag("stuck")?.unwrap_or(false);
    let reading = call.read().await?;
    let reply = || {
        let view: &dyn View = &*reading.view;
        let now = Moment::now(&call.app.handle);
        let cluster = match call.query.get("cluster") {
            Some(name) => Some(super::require_cluster_id(view, name)?),
            None => None,
        };
        let mut rows = Vec::new();
        let operations = select(view, Selection { cluster, only_stuck, limit }, now.log_ms)?;
        for operation in &operations {
            rows.push(to_response(view, operation, now)?);
        }
        Reply::json(&Operations { operations: rows })
    };
    if only_stuck { call.scanner().whole(reply).await? } else { reply() }
}

/// The resources that a forced deletion left behind.
#[derive(Serialize, JsonSchema)]
pub(super) struct Orphans<'a> {
    operation: uuid::Uuid,
    cluster: uuid::Uuid,
    project_id: &'a str,
    user_id: &'a str,
    reason: Option<&'a str>,
    deleted_at: Timestamp,
    left: Vec<LeftoverResponse<'a>>,
}

impl<'a> Orphans<'a> {
    pub(super) fn of(operation: &'a Operation) -> Self {
        Self {
            operation: operation.id.uuid(),
            cluster: operation.cluster.uuid(),
            project_id: &operation.owner_id,
            user_id: &operation.user_id,
            reason: operation.reason.as_deref(),
            deleted_at: Timestamp(times::ended_ms(operation).unwrap_or_default()),
            left: left(&operation.left),
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Reset {
    cluster: uuid::Uuid,
    status: &'static str,
}

/// Reads the status and the reason.
fn read_reset(fields: &mut Fields) -> (String, String) {
    let there = fields.has("status");
    let status = fields.choice("status", &cluster::reset::ENDS.map(Status::word));
    (fields.mandatory("status", status, there), fields.required("reason"))
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read_reset(fields);
}

/// `POST /v1/jeroboam/clusters/{cluster}/reset-status` with `{"status": "UPDATE_COMPLETE", "reason": "…"}`
pub(crate) async fn reset(call: &Call<'_>) -> Result<Reply<Reset>, Error> {
    call.allow(RULE)?;
    let mut fields = call.fields()?;
    let (word, reason) = read_reset(&mut fields);
    fields.finish()?;
    let status =
        final_status(&word).ok_or_else(|| Error::invalid("status must be a final cluster status"))?;
    let name = call.param(0);
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(Reply::json(&Reset { cluster: applied.object(), status: status.word() })?.replayed(true));
    }
    let found = reset_command(&*reading.view, name, status, reason)?;
    drop(reading);
    let command = require_one(found, "cluster", name)?;
    let applied = call.write(command).await?;
    Ok(Reply::json(&Reset { cluster: applied.object(), status: status.word() })?.replayed(applied.replayed))
}
