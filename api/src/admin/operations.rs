//! Lists open and stuck operations, and resets a cluster's status.

use model::{
    Command, Scope,
    cluster::{self, Status},
    command::ClusterReset,
    operation::{Operation, query, stuck::stuck},
};
use schemars::JsonSchema;
use serde::Serialize;

use super::RULE;
use crate::{
    error::Error,
    resource::operation::current::{LeftoverResponse, Operations, left, to_response},
    resource::operation::times::{self, Moment},
    rest::{
        call::{Call, ident, require_one},
        decode::Fields,
        reply::Reply,
        time::Timestamp,
    },
};

/// The most open operations scanned for stuck ones.
const SCAN_MAX: usize = 100_000;

/// `GET /v1/jeroboam/operations?cluster=&stuck=`: a cluster's latest operations in order of acceptance, or
/// all open ones. A deleted cluster is found by id.
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Operations<'static>>, Error> {
    call.allow(RULE)?;
    let limit = super::limit(call)?;
    let only_stuck = call.query.flag("stuck")?.unwrap_or(false);
    let reading = call.read().await?;
    let select = || select(call, &*reading.view, limit, only_stuck);
    if only_stuck { call.scanner().whole(select).await? } else { select() }
}

fn select(
    call: &Call<'_>,
    view: &dyn model::View,
    limit: usize,
    only_stuck: bool,
) -> Result<Reply<Operations<'static>>, Error> {
    let now = Moment::now(&call.app.handle);
    let mut operations: Vec<Operation> = match call.query.get("cluster") {
        None => query::all_open(view, if only_stuck { SCAN_MAX } else { limit })?,
        Some(name) => {
            let cluster = match ident(name) {
                model::Ident::Id(uuid) => model::id::ClusterId::new(uuid),
                by_name @ model::Ident::Name(_) => {
                    require_one(cluster::query::find(view, by_name, Scope::All)?, "cluster", name)?.id
                }
            };
            query::of_cluster(view, cluster, usize::MAX)?
        }
    };
    if only_stuck {
        let mut kept = Vec::new();
        for operation in operations {
            if kept.len() < limit && stuck(view, &operation, now.log_ms)?.is_some() {
                kept.push(operation);
            }
        }
        operations = kept;
    } else {
        let surplus = operations.len().saturating_sub(limit);
        operations.drain(..surplus);
    }
    let rows =
        operations.iter().map(|operation| to_response(view, operation, now)).collect::<Result<_, _>>()?;
    Reply::json(&Operations { operations: rows })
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
    let status = cluster::reset::ENDS.into_iter().find(|status: &Status| status.word() == word);
    let status = status.ok_or_else(|| Error::invalid("status must be a final cluster status"))?;
    let name = call.param(0);
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(Reply::json(&Reset { cluster: applied.object(), status: status.word() })?.replayed(true));
    }
    let cluster =
        require_one(cluster::query::find(&*reading.view, ident(name), Scope::All)?, "cluster", name)?;
    drop(reading);
    let command = ClusterReset { id: cluster.id, status: status.into(), reason };
    let applied = call.write(Command::ClusterReset(command)).await?;
    Ok(Reply::json(&Reset { cluster: applied.object(), status: status.word() })?.replayed(applied.replayed))
}
