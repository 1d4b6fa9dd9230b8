//! The report of `jeroboam status`: this member's state, plus the progress that each other member reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::Result;
use api::{Condition, RestartScope, Severity, blocked};
use futures::{StreamExt as _, stream};
use model::{
    MemberId, View, Visit,
    cluster::{Cluster, Status as Phase},
    id::ClusterId,
    member::Member,
    ownership::Ownership,
    record,
};
use raft::{Consistency, Handle, Reading, Unready};
use tokio::time::Instant;

use super::{ClusterRow, MemberRow, Report, UpgradeStatus};
use crate::server::conditions::{
    Conditions, Statuses, group,
    kind::{self, Refine as _},
    query_members,
};

/// The timeout of each read and of each probe.
const STATUS_TIMEOUT: Duration = Duration::from_millis(800);

/// The maximum number of concurrent probes.
const MAX_CONCURRENT: usize = 16;

/// Reports the Raft group as this member sees it, with the first `bays` clusters.
pub(super) async fn report(handle: &Handle, conditions: &Conditions, bays: u32) -> Result<Report> {
    let (reading, stale_ms) = read_with_age(handle).await?;
    // The read may have waited for an election.
    let status = handle.status();
    let view: &dyn View = &*reading.view;
    let records = record::all::<Member>(view)?;
    let rows = raft::platform::blocking(|| cluster_rows(view, bays as usize))?;
    let upgrade = Some(upgrade(handle, view)?);
    let statuses = query_members(handle, &status).await;
    let members = member_rows(&status, &statuses, records, &rows.owned);
    let master_keys = conditions.master_keys();
    let conditions = [other_groups(handle, &members).await, conditions.of_group(&statuses)].concat();
    let alarms = conditions.iter().filter(|condition| condition.severity == Severity::Alarm);
    let alarms = alarms.map(ToString::to_string).collect();
    Ok(Report {
        cluster: status.cluster.to_string(),
        asked: status.member.0,
        leader: status.leader.map(|leader| leader.0),
        term: status.term,
        applied: reading.index,
        stale_ms,
        committed: status.committed,
        snapshot: status.snapshot,
        purged: status.purged,
        program: env!("CARGO_PKG_VERSION").to_owned(),
        members,
        bays: rows.first,
        bays_total: rows.total,
        upgrade,
        unready: status
            .unready
            .filter(|reason| stale_ms.is_some() || *reason != Unready::Electing)
            .map(|reason| reason.as_str().to_owned()),
        alarms,
        conditions: Some(conditions),
        newest_backup_s: group::newest_backup_s(&statuses),
        master_keys,
        voter_sets: status.voter_sets.iter().map(|set| set.iter().map(|voter| voter.0).collect()).collect(),
    })
}

/// Reads the state. Without a leader it falls back to the local state, and returns its age in milliseconds.
async fn read_with_age(handle: &Handle) -> Result<(Reading, Option<u64>), raft::Error> {
    if let Ok(reading) = handle.read(Consistency::Linearizable, Instant::now() + STATUS_TIMEOUT).await {
        return Ok((reading, None));
    }
    let reading = handle.read(Consistency::Stale, Instant::now() + STATUS_TIMEOUT).await?;
    let age_ms = u64::try_from(reading.age.as_millis()).unwrap_or(u64::MAX);
    Ok((reading, Some(age_ms)))
}

/// Joins what Raft, the members themselves and their records say about each member.
fn member_rows(
    status: &raft::Status,
    statuses: &Statuses,
    records: Vec<Member>,
    owned: &BTreeMap<MemberId, u64>,
) -> Vec<MemberRow> {
    let furthest = statuses.values().flatten().map(|own| own.applied).max().unwrap_or(status.applied);
    let records: BTreeMap<MemberId, Member> =
        records.into_iter().map(|member| (member.id(), member)).collect();
    // A member just recovered or being removed may be in one of the two lists only.
    let everyone: BTreeSet<MemberId> =
        status.voters.keys().chain(status.learners.keys()).chain(records.keys()).copied().collect();
    let members = everyone.into_iter().map(|id| {
        let own = statuses.get(&id).cloned().flatten();
        let addresses = status.voters.get(&id).or_else(|| status.learners.get(&id));
        let voter = status.voters.contains_key(&id);
        let known = records.get(&id).cloned().unwrap_or_default();
        let invited = addresses.is_none() && known.incarnation == 0;
        let absent = if invited {
            "invited"
        } else if voter {
            "voter"
        } else {
            "learner"
        };
        MemberRow {
            number: id.0,
            role: own.as_ref().map_or_else(|| absent.to_owned(), |own| own.role.clone()),
            voter,
            reachable: own.is_some(),
            applied: own.as_ref().map(|own| own.applied),
            lag: own.as_ref().map(|own| furthest.saturating_sub(own.applied)),
            bays: owned.get(&id).copied().unwrap_or(0),
            peer_address: addresses.map_or(known.peer_address, |addresses| addresses.peer.clone()),
            // Until an invited member joins, its name field holds the verifier of its join token.
            name: if invited { String::new() } else { known.name },
            zone: known.zone,
            draining: known.draining,
            api_address: known.api_address,
            incarnation: known.incarnation,
            drivers: known.drivers,
            program: known.program,
            ahead_ms: own.as_ref().and_then(|own| own.ahead_ms),
            unready: own.and_then(|own| own.unready),
        }
    });
    members.collect()
}

/// Returns an alarm for each unreachable member whose address serves another Raft group.
async fn other_groups(handle: &Handle, members: &[MemberRow]) -> Vec<Condition> {
    let mut probes = Vec::new();
    let deadline = Instant::now() + STATUS_TIMEOUT;
    for MemberRow { number, peer_address, reachable, .. } in members {
        if *reachable || peer_address.is_empty() {
            continue;
        }
        probes.push(async move {
            let group = handle.other_group_at(peer_address, deadline).await?;
            let problem = format!("another Raft group, {group}, runs at the address of member {number}");
            let alarm = kind::OTHER_GROUP.alarm(problem, "stop and empty the outdated members");
            Some(alarm.forbidding(RestartScope::Group))
        });
    }
    stream::iter(probes).buffered(MAX_CONCURRENT).collect::<Vec<_>>().await.into_iter().flatten().collect()
}

fn upgrade(handle: &Handle, view: &dyn View) -> Result<UpgradeStatus> {
    let raft::Upgrade { cluster_version, outdated } = handle.upgrade(view)?;
    let outdated_members = outdated.into_iter().map(|member| member.0).collect();
    Ok(UpgradeStatus { cluster_version, supported_version: model::VERSION, outdated_members })
}

struct ClusterRows {
    first: Vec<ClusterRow>,
    total: u64,
    owned: BTreeMap<MemberId, u64>,
}

fn cluster_rows(view: &dyn View, limit: usize) -> Result<ClusterRows> {
    let mut owners: BTreeMap<ClusterId, Ownership> = BTreeMap::new();
    let mut bays = ClusterRows { first: Vec::new(), total: 0, owned: BTreeMap::new() };
    record::each::<Ownership>(view, &mut |ownership| {
        if let Some(owner) = ownership.owner() {
            *bays.owned.entry(owner).or_insert(0) += 1;
        }
        owners.insert(ownership.cluster, ownership);
        Visit::Continue
    })?;
    let mut first = Vec::new();
    record::each::<Cluster>(view, &mut |cluster| {
        bays.total += 1;
        if first.len() < limit {
            first.push(cluster);
        }
        Visit::Continue
    })?;
    for cluster in first {
        let reason = blocked::of_cluster(view, &cluster)?;
        bays.first.push(cluster_row(cluster, reason, &owners));
    }
    Ok(bays)
}

fn cluster_row(
    cluster: Cluster,
    reason: Option<String>,
    owners: &BTreeMap<ClusterId, Ownership>,
) -> ClusterRow {
    let phase = Phase::try_from(cluster.status);
    let owner = owners.get(&cluster.id).filter(|ownership| ownership.owner().is_some());
    ClusterRow {
        id: cluster.id.to_string(),
        name: cluster.wanted.name,
        project: cluster.project_id,
        coe: cluster.coe,
        driver: cluster.driver,
        phase: phase.map_or_else(|_| cluster.status.to_string(), |phase| phase.word().to_owned()),
        failed: phase.is_ok_and(Phase::failed),
        owner: owner.map(|ownership| ownership.member),
        epoch: owner.map(|ownership| ownership.epoch),
        reason,
    }
}
