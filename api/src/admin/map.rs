//! The ownership map: each member with its load and lease age, and each cluster with its owner.
//!
//! Replicated data is read locally. Only the leader knows the lease ages; if it does not respond they are
//! omitted, because the map is needed most during an outage.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use model::{
    Fault, View,
    cluster::Cluster,
    id::ClusterId,
    member::Member,
    ownership::Ownership,
    peer::{Granted, OwnershipStatus, StatusRequest, method},
    record,
    tables::Visit,
};
use prost::Message;
use raft::Handle;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// The members and the clusters that they own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Map {
    /// The Raft leader.
    pub leader: Option<u64>,
    /// The members by number.
    pub members: Vec<MapMember>,
    /// The clusters by id.
    pub ownership: Vec<MapCluster>,
    /// The number of clusters without an owner.
    pub unowned: u64,
}

/// A member in the ownership map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Carrier")]
pub struct MapMember {
    /// Its number.
    pub member: u64,
    /// Its name.
    pub name: String,
    /// Its failure zone.
    pub zone: String,
    /// Its relative share of work; the default is 100.
    pub weight: u32,
    /// Its enabled drivers.
    pub drivers: Vec<String>,
    /// Whether it is being drained.
    pub draining: bool,
    /// Milliseconds since it last requested its lease; null if unknown.
    pub lease_age_ms: Option<u64>,
    /// Whether its lease is withheld until its clusters have moved; null if unknown.
    pub suspect: Option<bool>,
    /// The number of clusters it owns.
    pub clusters: u64,
    /// The number of clusters pinned to it.
    pub pinned: u64,
}

/// A cluster in the ownership map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Owned")]
pub struct MapCluster {
    /// Its id.
    pub cluster: uuid::Uuid,
    /// Its name.
    pub name: String,
    /// Its owner.
    pub member: Option<u64>,
    /// The owner's incarnation.
    pub incarnation: u64,
    /// The ownership epoch.
    pub epoch: u64,
    /// The reason for the last assignment or release.
    pub reason: String,
    /// The time of that change, in Unix milliseconds.
    pub since_ms: u64,
    /// The member it is pinned to.
    pub pin: Option<u64>,
}

/// Fetches the members' lease ages from the leader. Returns `None` if it does not respond.
pub async fn leases(handle: &Handle, deadline: Instant) -> Option<Vec<Granted>> {
    let leader = handle.leadership().borrow().leader?;
    let body = Bytes::from(StatusRequest {}.encode_to_vec());
    let answer = handle
        .call(leader, method::STATUS, body, deadline.min(Instant::now() + LEADER_TIMEOUT))
        .await
        .ok()?;
    OwnershipStatus::decode(answer).ok().map(|status| status.grants)
}

/// Builds the ownership map.
///
/// # Errors
/// If the state cannot be read.
pub fn map(
    view: &(impl View + ?Sized),
    leader: Option<u64>,
    leases: Option<&[Granted]>,
) -> Result<Map, Fault> {
    let mut names: BTreeMap<ClusterId, String> = BTreeMap::new();
    record::each(view, &mut |cluster: Cluster| {
        names.insert(cluster.id, cluster.wanted.name);
        Visit::Continue
    })?;
    let mut map = Map { leader, ..Map::default() };
    let mut owned: BTreeMap<u64, u64> = BTreeMap::new();
    let mut pinned: BTreeMap<u64, u64> = BTreeMap::new();
    record::each(view, &mut |row: Ownership| {
        *owned.entry(row.member).or_default() += 1;
        *pinned.entry(row.pin).or_default() += 1;
        map.ownership.push(to_row(&row, names.remove(&row.cluster).unwrap_or_default()));
        Visit::Continue
    })?;
    map.unowned = owned.get(&0).copied().unwrap_or(0);
    // One that has never started is only invited. Its name field holds the verifier of its join token.
    for member in record::all::<Member>(view)?.into_iter().filter(|member| member.incarnation > 0) {
        let lease = leases.and_then(|leases| leases.iter().find(|lease| lease.member == member.number));
        map.members.push(MapMember {
            member: member.number,
            weight: if member.weight == 0 { 100 } else { member.weight },
            name: member.name,
            zone: member.zone,
            drivers: member.drivers,
            draining: member.draining,
            lease_age_ms: lease.map(|lease| lease.ago_ms),
            suspect: lease.map(|lease| lease.suspect),
            clusters: owned.get(&member.number).copied().unwrap_or(0),
            pinned: pinned.get(&member.number).copied().unwrap_or(0),
        });
    }
    Ok(map)
}

fn to_row(row: &Ownership, name: String) -> MapCluster {
    MapCluster {
        cluster: row.cluster.uuid(),
        name,
        member: row.owner().map(|member| member.0),
        incarnation: row.incarnation,
        epoch: row.epoch,
        reason: row.reason().word().to_owned(),
        since_ms: row.since_wall_ms.unwrap_or(row.since_ms),
        pin: row.pinned().map(|member| member.0),
    }
}
