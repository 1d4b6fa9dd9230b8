//! Raft group membership: join tokens, promotion, removal, draining and leadership transfer.

use std::time::Duration;

use http::header;
use model::{Command, MemberId, Outcome, command::MemberDrain};
use raft::{Handle, Write};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

use super::RULE;
use crate::{
    control::Operator,
    error::Error,
    resource::mservice,
    rest::{
        call::Call,
        decode::{Fields, fields::shortened},
        reply::Reply,
        time::Timestamp,
    },
};

/// The time limit of a membership change. It is long because a learner must catch up first.
const CHANGE: Duration = Duration::from_secs(60);

/// Returns the deadline of a membership change that begins now.
pub fn change_deadline() -> Instant {
    Instant::now() + CHANGE
}

/// Starts or ends the draining of a member. Without an `operator`, the write is the system's.
///
/// # Errors
/// Fails if the write is not known to be applied. A refusal is in the outcome.
pub async fn set_draining(
    handle: &Handle,
    operator: Option<&Operator>,
    drain: MemberDrain,
    deadline: Instant,
) -> Result<Outcome, raft::Error> {
    let command = Command::MemberDrain(drain);
    let write = match operator {
        Some(operator) => operator.write(command),
        None => Write::system(command),
    };
    Ok(handle.write(write, deadline).await?.outcome)
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Member")]
struct MemberResponse {
    member: u64,
    name: String,
    role: &'static str,
    leader: bool,
    up: bool,
    peer_address: String,
    api_address: String,
    zone: String,
    weight: u32,
    drivers: Vec<String>,
    draining: bool,
    incarnation: u64,
    program: String,
    version_max: u32,
    joined_at: Timestamp,
    started_at: Timestamp,
    /// Replication lag in entries; known only on the leader.
    lag: Option<u64>,
    silence_ms: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Members {
    members: Vec<MemberResponse>,
}

/// `GET /v1/jeroboam/members`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Members>, Error> {
    call.allow(RULE)?;
    let members = mservice::members(call).await?;
    let status = call.app.handle.status();
    let rows = members.into_iter().map(|(member, up)| {
        let id = member.id();
        let peer = status.peers.get(&id);
        let role = if status.voters.contains_key(&id) {
            "voter"
        } else if status.learners.contains_key(&id) {
            "learner"
        } else {
            "none"
        };
        MemberResponse {
            member: member.number,
            name: member.name,
            role,
            leader: status.leader == Some(id),
            up,
            peer_address: member.peer_address,
            api_address: member.api_address,
            zone: member.zone,
            weight: if member.weight == 0 { 100 } else { member.weight },
            drivers: member.drivers,
            draining: member.draining,
            incarnation: member.incarnation,
            program: member.program,
            version_max: member.version_max,
            joined_at: Timestamp(member.joined_ms),
            started_at: Timestamp(member.started_ms),
            lag: peer.map(|peer| peer.lag),
            silence_ms: peer
                .and_then(|peer| peer.silence)
                .map(|silence| u64::try_from(silence.as_millis()).unwrap_or(u64::MAX)),
        }
    });
    Reply::json(&Members { members: rows.collect() })
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Token {
    token: String,
    member: u64,
    seconds: u64,
}

/// `POST /v1/jeroboam/members/token`: creates a join token for one new member.
pub(crate) async fn token(call: &Call<'_>) -> Result<Reply<Token, 201>, Error> {
    call.allow(RULE)?;
    call.no_body()?;
    let life = call.app.settings.join_token_life;
    let token = call.app.handle.create_token(life, call.deadline).await?;
    let reply =
        Reply::json(&Token { token: token.to_string(), member: token.member.0, seconds: life.as_secs() })?;
    Ok(reply.with(header::CACHE_CONTROL, "no-store"))
}

/// Returns the member in the path, and rejects a request body.
fn member(call: &Call<'_>) -> Result<MemberId, Error> {
    call.no_body()?;
    let text = call.param(0);
    text.parse().map(MemberId).map_err(|_| Error::missing(format!("there is no member {}", shortened(text))))
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Done {
    member: u64,
}

fn done(member: MemberId) -> Result<Reply<Done>, Error> {
    Reply::json(&Done { member: member.0 })
}

/// `POST /v1/jeroboam/members/{member}/promote`
pub(crate) async fn promote(call: &Call<'_>) -> Result<Reply<Done>, Error> {
    call.allow(RULE)?;
    let member = known(call)?;
    call.app.handle.promote(member, change_deadline()).await?;
    done(member)
}

/// `POST /v1/jeroboam/members/{member}/demote`
pub(crate) async fn demote(call: &Call<'_>) -> Result<Reply<Done>, Error> {
    call.allow(RULE)?;
    let member = known(call)?;
    call.app.handle.demote(member, change_deadline()).await?;
    done(member)
}

/// `POST /v1/jeroboam/members/{member}/remove`
pub(crate) async fn remove(call: &Call<'_>) -> Result<Reply<Done>, Error> {
    call.allow(RULE)?;
    let member = member(call)?;
    call.app.handle.remove(member, change_deadline()).await?;
    done(member)
}

/// Returns the member in the path, if it is a voter or a learner.
fn known(call: &Call<'_>) -> Result<MemberId, Error> {
    let member = member(call)?;
    let status = call.app.handle.status();
    if status.voters.contains_key(&member) || status.learners.contains_key(&member) {
        Ok(member)
    } else {
        Err(Error::missing(format!("there is no member {member}")))
    }
}

async fn reply_to_drain(call: &Call<'_>, draining: bool) -> Result<Reply<Done>, Error> {
    call.allow(RULE)?;
    let member = member(call)?;
    let drain = MemberDrain { member: member.0, draining };
    let outcome = set_draining(&call.app.handle, None, drain, call.deadline).await?;
    outcome.into_result()?;
    done(member)
}

/// `POST /v1/jeroboam/members/{member}/drain`
pub(crate) async fn drain(call: &Call<'_>) -> Result<Reply<Done>, Error> {
    reply_to_drain(call, true).await
}

/// `POST /v1/jeroboam/members/{member}/undrain`
pub(crate) async fn undrain(call: &Call<'_>) -> Result<Reply<Done>, Error> {
    reply_to_drain(call, false).await
}

fn read_transfer(fields: &mut Fields) -> Option<u32> {
    fields.integer("to", 1, u32::MAX).some()
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_transfer(fields: &mut Fields) {
    read_transfer(fields);
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Leader {
    leader: Option<u64>,
}

/// `POST /v1/jeroboam/transfer-leader` with `{"to": <member>}`, or nothing for the most advanced voter.
pub(crate) async fn transfer_leader(call: &Call<'_>) -> Result<Reply<Leader>, Error> {
    call.allow(RULE)?;
    let to = if call.body.is_empty() {
        None
    } else {
        let mut fields = call.fields()?;
        let to = read_transfer(&mut fields);
        fields.finish()?;
        to.map(|to| MemberId(to.into()))
    };
    call.app.handle.transfer_leader(to, call.deadline).await?;
    let leader = call.app.handle.leadership().borrow().leader;
    Reply::json(&Leader { leader: leader.map(|leader| leader.0) })
}
