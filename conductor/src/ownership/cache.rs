//! The balancer's cache of clusters and members, updated from change notifications so that planning scans no
//! table.
//!
//! A cluster's work (nodes and open operations) is computed when it is first seen and then periodically, if
//! it has changed ([`StateCache::weigh_changed`]). Following every change at once would keep plans from
//! converging.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use drivers_core::engine_id;
use model::{
    Change, MemberId, View,
    cluster::{self, Cluster},
    id::ClusterId,
    member::{self, Member},
    meta, nodegroup, operation,
    ownership::{self, Ownership, Reason},
    record,
    tables::{Fault, Visit},
};
use raft::platform::blocking;
use tokio::time::Instant;

use crate::ownership::{
    cluster_counts::ClusterCounts,
    cluster_index::ClusterIndex,
    plan::{ClusterEntry, work},
};

/// The label that names the zone of a cluster's nodes.
const ZONE: &str = labels::AVAILABILITY_ZONE.name;

/// If more than one in this many clusters has changed, one scan of all replaces the seeks for each.
const SCAN_RATIO: usize = 8;

/// The cached state.
#[derive(Debug, Default)]
pub(crate) struct StateCache {
    pub(crate) members: BTreeMap<u64, Member>,
    /// The cluster version.
    pub(crate) version: u32,
    /// Log index of the pending rebalance request; 0 if there is none.
    pub(crate) rebalance: u64,
    pub(crate) counts: ClusterCounts,
    clusters: ClusterIndex,
    /// Clusters whose work may have changed since it was computed.
    unweighed: BTreeSet<ClusterId>,
    /// The clusters of removed members.
    removed: BTreeMap<ClusterId, Removal>,
}

/// The removal of a cluster's owner.
#[derive(Debug)]
struct Removal {
    /// The cluster's epoch.
    epoch: u64,
    /// When this leader first saw the removal.
    noticed: Instant,
}

impl StateCache {
    /// Reloads everything from `view`.
    pub(crate) fn reload(&mut self, view: &dyn View) -> Result<(), Fault> {
        blocking(|| self.read_all(view))?;
        blocking(|| self.weigh_all(view))
    }

    fn read_all(&mut self, view: &dyn View) -> Result<(), Fault> {
        self.read_members(view)?;
        let mut owners: BTreeMap<ClusterId, Ownership> = BTreeMap::new();
        record::each(view, &mut |row: Ownership| {
            owners.insert(row.cluster, row);
            Visit::Continue
        })?;
        self.clusters = ClusterIndex::default();
        self.counts = ClusterCounts::default();
        record::each(view, &mut |cluster: Cluster| {
            let row = owners.remove(&cluster.id);
            self.counts.update(cluster.id, Some(&cluster));
            self.clusters.insert(entry(&cluster, row.as_ref(), 0));
            Visit::Continue
        })?;
        let clusters = &self.clusters;
        self.removed.retain(|id, _| clusters.get(*id).is_some());
        let ids: Vec<ClusterId> = self.clusters.all().map(|entry| entry.cluster).collect();
        for id in ids {
            self.note_removal(id);
        }
        Ok(())
    }

    fn read_members(&mut self, view: &dyn View) -> Result<(), Fault> {
        self.members = member::query::all(view)?.into_iter().map(|member| (member.number, member)).collect();
        self.version = meta::cluster_version(view)?;
        self.rebalance = meta::balance_spec(view)?;
        Ok(())
    }

    /// Applies one change and returns whether it may affect the plan.
    pub(crate) fn follow(&mut self, view: &dyn View, change: Change) -> Result<bool, Fault> {
        if let Change::Cluster(id) | Change::Operation(_, id) = change {
            self.unweighed.insert(id);
        }
        // A failover changes the owners of very many clusters. If a record has changed too, that has a
        // notification of its own.
        if let Change::Ownership(id) = change
            && let Some(row) = ownership::query::of(view, id)?.filter(|row| row.owner().is_some())
            && let Some(known) = self.clusters.remove(id)
        {
            self.clusters.insert(with_ownership(known, &row));
            self.note_removal(id);
            return Ok(true);
        }
        match change {
            Change::Member(_) | Change::Version | Change::Balance => {
                self.read_members(view)?;
                Ok(true)
            }
            Change::Cluster(id) | Change::Ownership(id) => {
                let cluster = cluster::query::by_id(view, id)?;
                let row = ownership::query::of(view, id)?;
                self.counts.update(id, cluster.as_ref());
                if change == Change::Cluster(id)
                    && row.is_some()
                    && cluster.as_ref().is_some_and(|cluster| self.is_current(cluster))
                {
                    return Ok(false);
                }
                let known = self.clusters.remove(id);
                if let Some(cluster) = cluster {
                    let work = match known {
                        Some(known) => known.work,
                        None => weight(view, id)?,
                    };
                    self.clusters.insert(entry(&cluster, row.as_ref(), work));
                }
                self.note_removal(id);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Whether the cache already has everything that a plan needs from a cluster's record.
    fn is_current(&self, cluster: &Cluster) -> bool {
        self.clusters.get(cluster.id).is_some_and(|known| {
            required_driver(cluster) == known.driver
                && cluster.wanted.name == known.name
                && zone(cluster) == known.zone
        })
    }

    /// Recomputes the work of the clusters that have changed.
    pub(crate) fn weigh_changed(&mut self, view: &dyn View) -> Result<(), Fault> {
        if self.unweighed.is_empty() {
            return Ok(());
        }
        blocking(|| {
            if self.unweighed.len() * SCAN_RATIO > self.clusters.len() {
                return self.weigh_all(view);
            }
            for id in std::mem::take(&mut self.unweighed) {
                self.clusters.set_work(id, weight(view, id)?);
            }
            Ok(())
        })
    }

    fn weigh_all(&mut self, view: &dyn View) -> Result<(), Fault> {
        let machines = nodegroup::query::all_counts(view)?;
        let open = operation::query::open_counts(view)?;
        self.clusters.weigh(|id| {
            let counts = machines.get(&id).copied().unwrap_or_default();
            work(counts.masters.saturating_add(counts.nodes), open.get(&id).copied().unwrap_or(0))
        });
        self.unweighed.clear();
        Ok(())
    }

    /// Delays reassigning a removed member's cluster: unlike an owner that released it, that member may still
    /// be acting.
    fn note_removal(&mut self, id: ClusterId) {
        let known =
            self.clusters.get(id).filter(|entry| entry.owner.is_none() && entry.reason == Reason::Removed);
        let Some(epoch) = known.map(|entry| entry.epoch) else {
            self.removed.remove(&id);
            return;
        };
        if self.removed.get(&id).is_none_or(|removal| removal.epoch != epoch) {
            self.removed.insert(id, Removal { epoch, noticed: Instant::now() });
        }
        self.clusters.set_wait(id, true);
    }

    /// Returns the planner's input. `patience` is how long a removed member may still act for its former
    /// clusters.
    pub(crate) fn entries(&mut self, patience: Duration) -> &ClusterIndex {
        for (id, removal) in &self.removed {
            self.clusters.set_wait(*id, removal.noticed.elapsed() <= patience);
        }
        &self.clusters
    }

    /// Returns the number of unowned clusters.
    pub(crate) fn unowned(&self) -> usize {
        self.clusters.unowned()
    }

    /// Returns those of `members` that still own a cluster.
    pub(crate) fn owners_among(&self, members: &BTreeSet<MemberId>) -> BTreeSet<MemberId> {
        self.clusters.owners_among(members)
    }

    /// Whether the cluster has an owner under this epoch.
    pub(crate) fn is_owned(&self, cluster: ClusterId, epoch: u64) -> bool {
        self.clusters.get(cluster).is_some_and(|entry| entry.epoch == epoch && entry.owner.is_some())
    }
}

fn weight(view: &dyn View, id: ClusterId) -> Result<u64, Fault> {
    let counts = nodegroup::query::counts_of(view, [id].into_iter())?.first().copied().unwrap_or_default();
    let open = operation::query::open_count(view, id, 100)?;
    Ok(work(counts.masters.saturating_add(counts.nodes), u32::try_from(open).unwrap_or(u32::MAX)))
}

/// The cluster's driver, qualified by the Docker Engine that is recorded or the server that it names.
fn required_driver(cluster: &Cluster) -> String {
    engine_id::join(
        &cluster.driver,
        engine_id::recorded(cluster).1.or_else(|| labels::attached_server(cluster)),
    )
}

fn zone(cluster: &Cluster) -> &str {
    cluster.wanted.labels.get(ZONE).map_or("", String::as_str)
}

fn entry(cluster: &Cluster, row: Option<&Ownership>, work: u64) -> ClusterEntry {
    let unowned = ClusterEntry {
        cluster: cluster.id,
        name: cluster.wanted.name.clone(),
        driver: required_driver(cluster),
        work,
        zone: zone(cluster).to_owned(),
        pin: None,
        epoch: 0,
        owner: None,
        reason: Reason::New,
        wait: false,
    };
    match row {
        Some(row) => with_ownership(unowned, row),
        None => unowned,
    }
}

fn with_ownership(entry: ClusterEntry, row: &Ownership) -> ClusterEntry {
    let owner = row.owner().map(|member| (member, row.incarnation));
    ClusterEntry { pin: row.pinned(), epoch: row.epoch, owner, reason: row.reason(), wait: false, ..entry }
}

#[cfg(test)]
mod tests {
    use model::MemoryTables;

    use super::*;

    #[test]
    fn following_each_change_equals_a_reload() {
        let mut tables = MemoryTables::default();
        let mut cache = StateCache::default();
        let mut cluster = Cluster::default();
        let id = ClusterId::default();
        let mut check = |tables: &MemoryTables, change| {
            let mut reloaded = StateCache::default();
            reloaded.reload(tables).unwrap();
            assert!(cache.follow(tables, change).unwrap());
            assert_eq!(
                (cache.clusters.get(id), cache.unowned()),
                (reloaded.clusters.get(id), reloaded.unowned())
            );
        };
        for (epoch, member, reason) in
            [(1, 1, Reason::New), (2, 0, Reason::Removed), (3, 2, Reason::Released)]
        {
            cluster.wanted.labels.insert(ZONE.to_owned(), format!("zone-{epoch}"));
            record::put(&mut tables, &cluster).unwrap();
            check(&tables, Change::Cluster(id));
            record::put(
                &mut tables,
                &Ownership { epoch, member, pin: member, reason: reason.into(), ..Ownership::default() },
            )
            .unwrap();
            check(&tables, Change::Ownership(id));
        }
        check(&MemoryTables::default(), Change::Ownership(id));
    }
}
