//! The report's sections about Raft and ownership. They come from this member's own state, without a call to
//! any other.

use std::{collections::BTreeMap, time::Duration};

use api::map;
use model::MemberId;
use raft::{Consistency, Handle, Status, membership::Addresses};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::base::error::one_line;

/// The maximum number of clusters in a report. It keeps the report within one peer message.
const MAX_CLUSTERS: usize = 1000;

const READ_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn raft(status: &Status) -> Value {
    let members = |members: &BTreeMap<MemberId, Addresses>| -> Value {
        members
            .iter()
            .map(|(member, addresses)| json!({"member": member.0, "peer": addresses.peer}))
            .collect()
    };
    let followers = status.peers.iter().map(|(member, peer)| {
        json!({
            "member": member.0,
            "matched": peer.matched,
            "lag": peer.lag,
            "silence_ms": peer.silence.map(millis),
        })
    });
    json!({
        "group": status.cluster,
        "member": status.member.0,
        "incarnation": status.incarnation,
        "role": status.role.as_str(),
        "term": status.term,
        "leader": status.leader.map(|leader| leader.0),
        "unready": status.unready.map(|reason| reason.as_str()),
        "quorum_age_ms": status.quorum_age.map(millis),
        "space_alarm": status.space_alarm,
        "diverged_from": status.diverged.iter().map(|member| member.0).collect::<Vec<_>>(),
        "pending_writes": status.pending_writes,
        "pending_bytes": status.pending_bytes,
        "log": {
            "last": status.last_log,
            "committed": status.committed,
            "applied": status.applied,
            "flushed": status.flushed,
            "snapshot": status.snapshot,
            "purged": status.purged,
        },
        "membership_changing": status.changing,
        "voters": members(&status.voters),
        "learners": members(&status.learners),
        "followers": followers.collect::<Value>(),
    })
}

pub(super) async fn ownership(handle: &Handle) -> Value {
    read_ownership(handle)
        .await
        .unwrap_or_else(|error| format!("failed to read the state: {}", one_line(&error)).into())
}

async fn read_ownership(handle: &Handle) -> anyhow::Result<Value> {
    let reading = handle.read(Consistency::Stale, Instant::now() + READ_TIMEOUT).await?;
    let map = raft::platform::blocking(|| map::map(&*reading.view, None, None))?;
    let members = map.members.iter().map(|row| {
        json!({
            "member": row.member,
            "name": row.name,
            "clusters": row.clusters,
            "pinned": row.pinned,
            "draining": row.draining,
        })
    });
    let owned = map.ownership.iter().filter(|row| row.member == Some(handle.member().0));
    let omitted = owned.clone().count().saturating_sub(MAX_CLUSTERS);
    let rows = owned.take(MAX_CLUSTERS).map(
        |row| json!({"cluster": row.cluster, "epoch": row.epoch, "reason": row.reason, "name": row.name}),
    );
    Ok(json!({
        "index": reading.index,
        "unowned": map.unowned,
        "members": members.collect::<Value>(),
        "owned": rows.collect::<Value>(),
        "owned_omitted": omitted,
    }))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
