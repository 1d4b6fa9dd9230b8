//! `/v1/mservices`: the members as Magnum conductor services, one row each, or merged for tools that expect a
//! single conductor.
//!
//! Each member is probed directly with a short timeout, so every member gives the same response.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use model::{
    member::{self, Member},
    peer::{StatusRequest, method},
};
use prost::Message;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

use crate::{
    error::Error,
    rest::{call::Call, reply::Reply, time::Timestamp},
};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Concurrent probes.
const CONCURRENCY: usize = 16;

struct Service {
    member: Member,
    up: bool,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Service")]
struct ServiceResponse<'a> {
    host: &'a str,
    binary: &'static str,
    state: &'static str,
    id: u64,
    report_count: u64,
    disabled: bool,
    disabled_reason: Option<&'static str>,
    created_at: Timestamp,
    updated_at: Timestamp,
}

impl<'a> ServiceResponse<'a> {
    fn new(service: &'a Service) -> Self {
        let member = &service.member;
        Self {
            host: &member.name,
            binary: "magnum-conductor",
            state: if service.up { "up" } else { "down" },
            id: member.number,
            report_count: member.incarnation,
            disabled: member.draining,
            disabled_reason: member.draining.then_some("draining"),
            created_at: Timestamp(member.joined_ms),
            updated_at: Timestamp(member.started_ms),
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Services<'a> {
    mservices: Vec<ServiceResponse<'a>>,
}

/// Whether a member responds. A refusal counts as a response.
pub(crate) async fn up(call: &Call<'_>, member: &Member) -> bool {
    if member.id() == call.app.handle.member() {
        return true;
    }
    let limit = call.deadline.min(Instant::now() + PROBE_TIMEOUT);
    let body = Bytes::from(StatusRequest {}.encode_to_vec());
    let answer = call.app.handle.call(member.id(), method::STATUS, body, limit).await;
    matches!(answer, Ok(_) | Err(raft::Error::Refused(_) | raft::Error::NotNow(_)))
}

/// Returns the members that have started at least once, and whether each is up.
pub(crate) async fn members(call: &Call<'_>) -> Result<Vec<(Member, bool)>, Error> {
    let reading = call.read().await?;
    let mut members = member::query::all(&*reading.view)?;
    drop(reading);
    members.retain(|member| member.incarnation > 0);
    let probes = members.into_iter().map(|member| async {
        let up = up(call, &member).await;
        (member, up)
    });
    Ok(futures::stream::iter(probes).buffered(CONCURRENCY).collect().await)
}

/// Merges all members into one row, which is up if any of them is and sums their start counts.
fn merge(rows: Vec<Service>) -> Option<Service> {
    let one = |merged: Service, next: Service| Service {
        up: merged.up || next.up,
        member: Member {
            incarnation: merged.member.incarnation.saturating_add(next.member.incarnation),
            draining: merged.member.draining && next.member.draining,
            joined_ms: merged.member.joined_ms.min(next.member.joined_ms),
            started_ms: merged.member.started_ms.max(next.member.started_ms),
            ..merged.member
        },
    };
    let merged = rows.into_iter().reduce(one)?;
    Some(Service { member: Member { number: 1, name: "jeroboam".to_owned(), ..merged.member }, ..merged })
}

/// `GET /v1/mservices`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Services<'static>>, Error> {
    call.allow("magnum-service:get_all")?;
    let mut rows: Vec<Service> =
        members(call).await?.into_iter().map(|(member, up)| Service { member, up }).collect();
    if call.app.settings.one_service {
        rows = merge(rows).into_iter().collect();
    }
    Reply::json(&Services { mservices: rows.iter().map(ServiceResponse::new).collect() })
}
