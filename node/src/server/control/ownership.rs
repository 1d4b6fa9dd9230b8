//! The requests of `jeroboam ownership`. The results are the same as in the REST API.

use anyhow::Result;
use api::{Operator, map, ownership, plan};
use model::{
    Command,
    command::Pin,
    peer::plan::{PlanRequest, Question},
};
use raft::{Consistency, Handle};

use super::{
    Pinned, Scenario,
    handler::{deadline, write},
    operations::cluster_id,
};

/// Reads the map from the local state, so it works without a leader.
pub(super) async fn map(handle: &Handle) -> Result<map::Map> {
    let deadline = deadline();
    let leases = map::leases(handle, deadline).await;
    let reading = handle.read(Consistency::Stale, deadline).await?;
    let leader = handle.leadership().borrow().leader.map(|leader| leader.0);
    Ok(raft::platform::blocking(|| map::map(&*reading.view, leader, leases.as_deref()))?)
}

pub(super) async fn plan(handle: &Handle, question: Scenario, limit: u32) -> Result<plan::Planned> {
    let (question, member) = match question {
        Scenario::Now => (Question::Now, 0),
        Scenario::Even => (Question::Even, 0),
        Scenario::Without(member) => (Question::Without, member),
        Scenario::Drained(member) => (Question::Drained, member),
    };
    let request = PlanRequest { question: question.into(), member, limit };
    Ok(plan::plan(handle, request, deadline()).await?)
}

pub(super) async fn pin(
    handle: &Handle,
    operator: &Operator,
    bay: &str,
    member: Option<u64>,
) -> Result<Pinned> {
    let deadline = deadline();
    let reading = handle.read(Consistency::Linearizable, deadline).await?;
    let cluster = cluster_id(&*reading.view, bay)?;
    drop(reading);
    write(handle, operator, Command::Pin(Pin { cluster, member: member.unwrap_or(0) })).await?;
    let remark = if member.is_some() { ownership::remark(handle, cluster, deadline).await } else { None };
    Ok(Pinned { bay: cluster.to_string(), remark })
}
