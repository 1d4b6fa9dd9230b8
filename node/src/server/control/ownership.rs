//! The requests of `jeroboam ownership`. The results are the same as in the REST API.

use api::{Operator, map, ownership, plan};
use model::{
    Command, Ident, Scope, cluster,
    command::Pin,
    id::ClusterId,
    peer::plan::{PlanRequest, Question},
};
use raft::{Consistency, Handle};
use tokio::time::Instant;

use super::{
    Pinned, Scenario,
    handler::{REQUEST_TIMEOUT, error_message, write},
};

/// Reads the map from the local state, so it works without a leader.
pub(super) async fn map(handle: &Handle) -> Result<map::Map, String> {
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let leases = map::leases(handle, deadline).await;
    let reading = handle.read(Consistency::Stale, deadline).await.map_err(error_message)?;
    let leader = handle.leadership().borrow().leader.map(|leader| leader.0);
    raft::platform::blocking(|| map::map(&*reading.view, leader, leases.as_deref()))
        .map_err(|fault| fault.to_string())
}

pub(super) async fn plan(handle: &Handle, question: Scenario, limit: u32) -> Result<plan::Planned, String> {
    let (question, member) = match question {
        Scenario::Now => (Question::Now, 0),
        Scenario::Even => (Question::Even, 0),
        Scenario::Without(member) => (Question::Without, member),
        Scenario::Drained(member) => (Question::Drained, member),
    };
    plan::plan(
        handle,
        PlanRequest { question: question.into(), member, limit },
        Instant::now() + REQUEST_TIMEOUT,
    )
    .await
    .map_err(error_message)
}

pub(super) async fn rebalance(handle: &Handle) -> Result<plan::Planned, String> {
    plan::rebalance(handle, Instant::now() + REQUEST_TIMEOUT).await.map_err(error_message)
}

pub(super) async fn pin(
    handle: &Handle,
    operator: &Operator,
    bay: &str,
    member: Option<u64>,
) -> Result<Pinned, String> {
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let reading = handle.read(Consistency::Linearizable, deadline).await.map_err(error_message)?;
    let cluster = match Ident::parse(bay) {
        Ident::Id(uuid) => ClusterId::new(uuid),
        by_name @ Ident::Name(_) => {
            let found = cluster::query::find(&*reading.view, by_name, Scope::All)
                .map_err(|fault| fault.to_string())?;
            found.required("cluster", bay).map_err(|refusal| refusal.message)?.id
        }
    };
    drop(reading);
    write(handle, operator, Command::Pin(Pin { cluster, member: member.unwrap_or(0) })).await?;
    let remark = if member.is_some() { ownership::remark(handle, cluster, deadline).await } else { None };
    Ok(Pinned { bay: cluster.to_string(), remark })
}
