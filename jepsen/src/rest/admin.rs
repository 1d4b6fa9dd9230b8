//! A member's status, ownership and metrics endpoints.
//!
//! Used to select fault targets and to compare digests, never to check guarantees to clients.

use std::time::Duration;

use reqwest::Method;
use serde::{Deserialize, de::DeserializeOwned};

use super::{Attempt, Endpoint, Request};
use crate::{Error, check::replicas::Replica};

/// A question of the harness is not a workload: short, and asked again.
const LIMIT: Duration = Duration::from_secs(2);

/// One member's view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Status {
    /// The member's name in the harness.
    pub name: String,
    /// The number the product gave it.
    pub member: u64,
    /// `leader`, `follower`, `candidate`, `learner`.
    pub role: String,
    /// The number of the leader it knows.
    pub leader: Option<u64>,
    /// Raft's term.
    pub term: u64,
    /// The last applied log index.
    pub applied: u64,
    /// The log index of the last snapshot.
    pub snapshot: u64,
    /// The last purged log index.
    pub purged: u64,
    /// Numbers of the voters.
    pub voters: Vec<u64>,
    /// Numbers of the learners.
    pub learners: Vec<u64>,
    /// Whether the membership is a joint configuration.
    pub changing: bool,
}

/// The owner of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Ownership {
    /// The cluster's uuid.
    pub cluster: String,
    /// The number of the owner.
    pub member: u64,
    /// Since which assignment.
    pub epoch: u64,
}

/// Asks a member how it is.
pub async fn status(member: &Endpoint) -> Result<Status, Error> {
    Ok(Status { name: member.name.to_string(), ..fetch(member, "/v1/jeroboam/status", LIMIT).await? })
}

/// Returns whether a member responds to `/readyz` with 200.
pub async fn is_ready(member: &Endpoint) -> bool {
    matches!(member.send(&Request::get("/readyz"), LIMIT).await, Attempt::Answered(reply) if reply.status == 200)
}

/// Asks a member for the digest of its whole state, and the index it was taken at.
pub async fn replica(member: &Endpoint) -> Result<Replica, Error> {
    Ok(Replica {
        member: member.name.to_string(),
        ..fetch(member, "/v1/jeroboam/digest", Duration::from_secs(30)).await?
    })
}

/// Asks a member to take a snapshot and purge the log entries that it covers.
pub async fn compact(member: &Endpoint) -> Result<(), Error> {
    let request = Request { method: Method::POST, ..Request::get("/v1/jeroboam/snapshot") };
    member.ask(&request, Duration::from_secs(15)).await.map(drop)
}

/// Fetches a member's ownership map.
pub async fn ownership(member: &Endpoint) -> Result<Vec<Ownership>, Error> {
    let reply = member.ask(&Request::get("/v1/jeroboam/ownership"), LIMIT).await?;
    // The row of a cluster without an owner does not parse, and is left out.
    Ok(reply.body["ownership"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|row| Ownership::deserialize(row).ok())
        .collect())
}

/// Asks a member for counters of its `/metrics`, by their names without labels.
pub async fn counters<const N: usize>(member: &Endpoint, names: [&str; N]) -> Result<[u64; N], Error> {
    let request = Request::get("/metrics");
    let reply = member.ask(&request, LIMIT).await?;
    let text = reply.body.as_str().unwrap_or_default();
    let mut values = [0; N];
    for (name, value) in names.iter().zip(&mut values) {
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
        *value = line.ok_or_else(|| member.unexpected(&request, format!("no counter {name}")))?;
    }
    Ok(values)
}

async fn fetch<T: DeserializeOwned>(member: &Endpoint, path: &str, limit: Duration) -> Result<T, Error> {
    let request = Request::get(path);
    T::deserialize(member.ask(&request, limit).await?.body)
        .map_err(|error| member.unexpected(&request, error.to_string()))
}
