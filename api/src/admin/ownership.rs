//! Shows cluster ownership, and pins clusters to members.

use std::time::Duration;

use model::{
    Command,
    command::Pin,
    id::ClusterId,
    peer::plan::{PlanRequest, Question},
};
use raft::Handle;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

use super::{
    RULE,
    map::{Map, leases, map},
    plan::plan,
};
use crate::{
    error::Error,
    rest::{call::Call, decode::Fields, reply::Reply},
};

/// The time limit for checking with the leader whether a pin can be satisfied.
const REMARK: Duration = Duration::from_secs(1);

/// `GET /v1/jeroboam/ownership?member=`: the ownership map, optionally for one member (0: unowned clusters).
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Map>, Error> {
    call.allow(RULE)?;
    let member = super::optional_number(call, "member")?;
    let leases = leases(&call.app.handle, call.deadline).await;
    let reading = call.read().await?;
    let leader = call.app.handle.leadership().borrow().leader.map(|leader| leader.0);
    let reply = || {
        let mut map = map(&*reading.view, leader, leases.as_deref())?;
        if let Some(member) = member {
            map.ownership.retain(|row| row.member.unwrap_or(0) == member);
        }
        Reply::json(&map)
    };
    call.scanner().whole(reply).await?
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Pinned {
    cluster: uuid::Uuid,
    pin: Option<u64>,
    /// The reason why the pin is currently not satisfied.
    remark: Option<String>,
}

/// Returns the leader's reason why a cluster's pin is not satisfied. `None` if it is, or if the leader is
/// unreachable.
pub async fn remark(handle: &Handle, cluster: ClusterId, deadline: Instant) -> Option<String> {
    let request = PlanRequest { question: Question::Now.into(), member: 0, limit: 0 };
    let planned = plan(handle, request, deadline.min(Instant::now() + REMARK)).await.ok()?;
    planned.unmet.into_iter().find(|one| one.cluster == cluster.uuid()).map(|one| one.why)
}

async fn set(call: &Call<'_>, member: u64) -> Result<Reply<Pinned>, Error> {
    let reading = call.read_newest().await?;
    let cluster = super::require_cluster_id(&*reading.view, call.param(0))?;
    drop(reading);
    call.write(Command::Pin(Pin { cluster, member })).await?;
    let remark = if member == 0 { None } else { remark(&call.app.handle, cluster, call.deadline).await };
    Reply::json(&Pinned { cluster: cluster.uuid(), pin: (member != 0).then_some(member), remark })
}

/// Reads the member to pin the cluster to.
fn read_pin(fields: &mut Fields) -> u32 {
    let there = fields.has("member");
    let given = fields.integer("member", 1, u32::MAX);
    fields.mandatory("member", given, there)
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read_pin(fields);
}

/// `POST /v1/jeroboam/ownership/{cluster}/pin` with `{"member": <number>}`.
pub(crate) async fn pin(call: &Call<'_>) -> Result<Reply<Pinned>, Error> {
    call.allow(RULE)?;
    let mut fields = call.fields()?;
    let member = read_pin(&mut fields);
    fields.finish()?;
    set(call, member.into()).await
}

/// `POST /v1/jeroboam/ownership/{cluster}/unpin`
pub(crate) async fn unpin(call: &Call<'_>) -> Result<Reply<Pinned>, Error> {
    call.allow(RULE)?;
    call.no_body()?;
    set(call, 0).await
}
