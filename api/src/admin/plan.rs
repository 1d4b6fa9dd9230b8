//! Placement plans: the moves that the leader would make, now or in a hypothetical situation, and the request
//! to rebalance.

use std::time::Duration;

use bytes::Bytes;
use model::peer::{
    method,
    plan::{PlanNote, PlanRequest, PlanResponse, PlannedLoad, PlannedMove, Question},
};
use prost::Message;
use raft::Handle;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::RULE;
use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

/// A placement plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Plan")]
pub struct Planned {
    /// The plan as human-readable text.
    pub text: String,
    /// The total number of moves.
    pub total: u64,
    /// The first moves, up to the requested limit.
    pub moves: Vec<PlannedRow>,
    /// The members before and after.
    pub members: Vec<PlannedMember>,
    /// Clusters that no member can own.
    pub stuck: Vec<Remark>,
    /// Pins that cannot be satisfied.
    pub unmet: Vec<Remark>,
}

/// One move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Move")]
pub struct PlannedRow {
    /// The cluster.
    pub cluster: uuid::Uuid,
    /// Its name.
    pub name: String,
    /// The current owner.
    pub from: Option<u64>,
    /// The new owner.
    pub to: u64,
    /// The reason, as a keyword.
    pub reason: String,
    /// An explanation of the move and of the chosen member.
    pub why: String,
    /// Whether the owner is asked to hand over; otherwise it is assigned at once.
    pub handover: bool,
}

/// One member in a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Seat")]
pub struct PlannedMember {
    /// Its number.
    pub member: u64,
    /// Its zone.
    pub zone: String,
    /// Its weight.
    pub weight: u64,
    /// Empty, `drains`, `silent` or `lost`.
    pub state: String,
    /// Clusters owned before the moves.
    pub clusters_before: u64,
    /// Clusters owned after the moves.
    pub clusters_after: u64,
    /// The load before the moves.
    pub work_before: u64,
    /// The load after the moves.
    pub work_after: u64,
}

/// A note about a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Remark {
    /// The cluster.
    pub cluster: uuid::Uuid,
    /// Its name.
    pub name: String,
    /// The text of the note.
    pub why: String,
}

impl From<PlanResponse> for Planned {
    fn from(answer: PlanResponse) -> Self {
        let remarks = |remarks: Vec<PlanNote>| {
            let remark = |one: PlanNote| Remark { cluster: one.cluster.uuid(), name: one.name, why: one.why };
            remarks.into_iter().map(remark).collect()
        };
        Self {
            text: answer.text,
            total: answer.total,
            moves: answer.moves.into_iter().map(row).collect(),
            members: answer.seats.into_iter().map(seat).collect(),
            stuck: remarks(answer.stuck),
            unmet: remarks(answer.unmet),
        }
    }
}

fn row(one: PlannedMove) -> PlannedRow {
    PlannedRow {
        cluster: one.cluster.uuid(),
        reason: one.reason().word().to_owned(),
        from: (one.from != 0).then_some(one.from),
        to: one.to,
        handover: one.handover,
        name: one.name,
        why: one.why,
    }
}

fn seat(one: PlannedLoad) -> PlannedMember {
    PlannedMember {
        member: one.member,
        zone: one.zone,
        weight: one.weight,
        state: one.state,
        clusters_before: one.clusters_before,
        clusters_after: one.clusters_after,
        work_before: one.work_before,
        work_after: one.work_after,
    }
}

/// Requests a plan from the leader, retrying across a leader change.
///
/// # Errors
/// The leader refused, or none was reachable before the deadline.
pub async fn plan(handle: &Handle, request: PlanRequest, deadline: Instant) -> Result<Planned, raft::Error> {
    ask(handle, method::PLAN, request.encode_to_vec().into(), deadline).await
}

/// Asks the leader to balance the load as far as single moves can. Returns the moves it is about to make.
///
/// # Errors
/// The leader refused, or none was reachable before the deadline.
pub async fn rebalance(handle: &Handle, deadline: Instant) -> Result<Planned, raft::Error> {
    ask(handle, method::REBALANCE, Bytes::new(), deadline).await
}

async fn ask(handle: &Handle, method: &str, body: Bytes, deadline: Instant) -> Result<Planned, raft::Error> {
    const PAUSE: Duration = Duration::from_millis(100);
    let mut last = raft::Error::NoLeader { retry_after: PAUSE };
    while Instant::now() + PAUSE < deadline {
        let leader = handle.leadership().borrow().leader;
        if let Some(leader) = leader {
            match handle.call(leader, method, body.clone(), deadline).await {
                Ok(answer) => {
                    let answer = PlanResponse::decode(answer);
                    return answer
                        .map(Planned::from)
                        .map_err(|_| raft::Error::Refused("failed to decode the leader's plan".to_owned()));
                }
                Err(error) if error.retryable() => last = error,
                Err(error) => return Err(error),
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(last)
}

/// `GET /v1/jeroboam/plan?goal=even&without=<member>&drain=<member>`: shows a plan without executing it.
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Planned>, Error> {
    call.allow(RULE)?;
    let limit = u32::try_from(super::limit(call)?).unwrap_or(u32::MAX);
    let without = super::optional_number(call, "without")?;
    let drain = super::optional_number(call, "drain")?;
    let (question, member) = match (call.query.get("goal"), without, drain) {
        (None | Some("now"), None, None) => (Question::Now, 0),
        (Some("even"), None, None) => (Question::Even, 0),
        (None, Some(member), None) => (Question::Without, member),
        (None, None, Some(member)) => (Question::Drained, member),
        (Some(_), None, None) => return Err(Error::invalid("goal must be now or even")),
        _ => return Err(Error::invalid("goal, without and drain are mutually exclusive; give one of them")),
    };
    let reading = call.read().await?;
    let known =
        member == 0 || model::member::query::by_number(&*reading.view, model::MemberId(member))?.is_some();
    drop(reading);
    if !known {
        return Err(Error::missing(format!("there is no member {member}")));
    }
    let request = PlanRequest { question: question.into(), member, limit };
    Reply::json(&plan(&call.app.handle, request, call.deadline).await?)
}

/// `POST /v1/jeroboam/rebalance`: starts a rebalance and returns its plan.
pub(crate) async fn even(call: &Call<'_>) -> Result<Reply<Planned>, Error> {
    call.allow(RULE)?;
    call.no_body()?;
    Reply::json(&rebalance(&call.app.handle, call.deadline).await?)
}
