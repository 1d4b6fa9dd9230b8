//! `/v1/mservices`: the members as Magnum conductor services, one row each, or merged for tools that expect a single conductor.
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
use serde::{Serialize, Serializer, ser::SerializeMap};
use tokio::time::Instant;

use crate::{
    error::Error,
    rest::{call::Call, page::Listing, reply::Reply, time::Timestamp},
};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Concurrent probes.
const CONCURRENCY: usize = 16;

struct ServiceResponse {
    member: Member,
    up: bool,
}

impl Serialize for ServiceResponse {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let member = &self.member;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("host", &member.name)?;
        map.serialize_entry("binary", "magnum-conductor")?;
        map.serialize_entry("state", if self.up { "up" } else { "down" })?;
        map.serialize_entry("id", &member.number)?;
        map.serialize_entry("report_count", &member.incarnation)?;
        map.serialize_entry("disabled", &member.draining)?;
        map.serialize_entry("disabled_reason", &member.draining.then_some("draining"))?;
        map.serialize_entry("created_at", &Timestamp(member.joined_ms))?;
        map.serialize_entry("updated_at", &Timestamp(member.started_ms))?;
        map.end()
    }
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
fn merge(rows: Vec<ServiceResponse>) -> Option<ServiceResponse> {
    let one = |merged: ServiceResponse, next: ServiceResponse| ServiceResponse {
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
    Some(ServiceResponse { member: Member { number: 1, name: "jeroboam".to_owned(), ..merged.member }, ..merged })
}

/// `GET /v1/mservices`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow("magnum-service:get_all")?;
    let mut rows: Vec<ServiceResponse> = members(call).await?.into_iter().map(|(member, up)| ServiceResponse { member, up }).collect();
    if call.app.settings.one_service {
        rows = merge(rows).into_iter().collect();
    }
    Reply::ok(&Listing { name: "mservices", rows, next: None })
}
