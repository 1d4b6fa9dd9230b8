//! The planner's input, indexed by owner and with each owner's total load.
//!
//! Most clusters stay where they are, and a plan needs only their total load. So [`ClusterIndex::pick`]
//! selects the unowned clusters, those pinned to another member and those whose owner is lost, restarted or
//! draining. Planning these gives the same result as planning all. Only balancing examines every cluster, and
//! the periodic check does so only if the totals show a reason to move one.

use std::collections::{BTreeMap, BTreeSet};

use model::{MemberId, id::ClusterId};

use crate::ownership::plan::{
    Candidate, ClusterEntry, Goal, LeaseStatus, Load, Plan, is_within_bound, plan_partial,
};

/// Planning more clusters than this takes milliseconds, and leaves the worker thread to other tasks.
const MANY: usize = 2_000;

/// All clusters, indexed for planning.
#[derive(Debug, Default)]
pub(crate) struct ClusterIndex {
    all: BTreeMap<ClusterId, ClusterEntry>,
    /// Clusters by owner and incarnation.
    owners: BTreeMap<(MemberId, u64), Owned>,
    /// Clusters that are unowned, or pinned to a member other than their owner.
    unsettled: BTreeSet<ClusterId>,
    unowned: usize,
}

#[derive(Debug, Default)]
struct Owned {
    load: Load,
    clusters: BTreeSet<ClusterId>,
    /// The number of clusters that need each driver; never 0.
    drivers: BTreeMap<String, usize>,
}

/// The input of one plan.
#[derive(Debug, Default)]
pub(crate) struct Picked<'a> {
    /// Total load of the clusters that certainly stay, by owner.
    kept: BTreeMap<MemberId, Load>,
    /// All other clusters.
    each: Vec<&'a ClusterEntry>,
}

fn unsettled(entry: &ClusterEntry) -> bool {
    entry.owner.is_none_or(|(owner, _)| entry.pin.is_some_and(|pin| pin != owner))
}

impl ClusterIndex {
    pub(crate) fn get(&self, cluster: ClusterId) -> Option<&ClusterEntry> {
        self.all.get(&cluster)
    }

    /// Returns all clusters, ordered by ID.
    pub(crate) fn all(&self) -> impl Iterator<Item = &ClusterEntry> {
        self.all.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Returns the number of unowned clusters.
    pub(crate) fn unowned(&self) -> usize {
        self.unowned
    }

    /// Inserts or replaces a cluster.
    pub(crate) fn insert(&mut self, entry: ClusterEntry) {
        self.remove(entry.cluster);
        if unsettled(&entry) {
            self.unsettled.insert(entry.cluster);
        }
        match entry.owner {
            Some(owner) => {
                let owned = self.owners.entry(owner).or_default();
                owned.load.add(entry.work);
                owned.clusters.insert(entry.cluster);
                *owned.drivers.entry(entry.driver.clone()).or_default() += 1;
            }
            None => self.unowned += 1,
        }
        self.all.insert(entry.cluster, entry);
    }

    pub(crate) fn remove(&mut self, cluster: ClusterId) -> Option<ClusterEntry> {
        let entry = self.all.remove(&cluster)?;
        self.unsettled.remove(&cluster);
        match entry.owner {
            Some(owner) => {
                if let Some(owned) = self.owners.get_mut(&owner) {
                    owned.load.take(entry.work);
                    owned.clusters.remove(&cluster);
                    owned.drivers.retain(|driver, count| {
                        *count -= usize::from(*driver == entry.driver);
                        *count > 0
                    });
                }
                self.owners.retain(|_, owned| !owned.clusters.is_empty());
            }
            None => self.unowned = self.unowned.saturating_sub(1),
        }
        Some(entry)
    }

    /// Sets whether an unowned cluster's last owner may still be acting for it.
    pub(crate) fn set_wait(&mut self, cluster: ClusterId, wait: bool) {
        if let Some(entry) = self.all.get_mut(&cluster) {
            entry.wait = wait;
        }
    }

    /// Sets the work of one cluster.
    pub(crate) fn set_work(&mut self, cluster: ClusterId, work: u64) {
        let Some(entry) = self.all.get_mut(&cluster) else { return };
        if let Some(owned) = entry.owner.and_then(|owner| self.owners.get_mut(&owner)) {
            owned.load.take(entry.work);
            owned.load.add(work);
        }
        entry.work = work;
    }

    /// Recomputes the work of all clusters.
    pub(crate) fn weigh(&mut self, work: impl Fn(ClusterId) -> u64) {
        for owned in self.owners.values_mut() {
            owned.load = Load::default();
        }
        for (id, entry) in &mut self.all {
            entry.work = work(*id);
            if let Some(owned) = entry.owner.and_then(|owner| self.owners.get_mut(&owner)) {
                owned.load.add(entry.work);
            }
        }
    }

    /// Returns those of `members` that own a cluster.
    pub(crate) fn owners_among(&self, members: &BTreeSet<MemberId>) -> BTreeSet<MemberId> {
        self.owners.keys().map(|(member, _)| *member).filter(|member| members.contains(member)).collect()
    }

    pub(crate) fn plan(&self, candidates: &[Candidate], goal: Goal) -> Plan {
        if goal == Goal::Bounded && self.owners_have_drivers(candidates) {
            let plan = self.plan(candidates, Goal::Requested);
            if is_within_bound(candidates, &plan) {
                return plan;
            }
        }
        let picked = self.pick(candidates, goal);
        let many = picked.each.len() > MANY;
        let plan = || plan_partial(candidates, &picked.kept, picked.each, goal);
        if many { raft::platform::blocking(plan) } else { plan() }
    }

    /// Whether every owner has the drivers of all its clusters, so that none must move for that reason.
    fn owners_have_drivers(&self, candidates: &[Candidate]) -> bool {
        self.owners.iter().all(|((owner, _), owned)| {
            let candidate = candidates.iter().find(|candidate| candidate.member == *owner);
            candidate.is_some_and(|candidate| {
                owned.drivers.keys().all(|driver| candidate.drivers.contains(driver))
            })
        })
    }

    fn pick(&self, candidates: &[Candidate], goal: Goal) -> Picked<'_> {
        if goal >= Goal::Bounded {
            return Picked { kept: BTreeMap::new(), each: self.all.values().collect() };
        }
        let goes_on =
            |candidate: &Candidate| !candidate.draining && candidate.lease_status != LeaseStatus::Lost;
        let settled: BTreeSet<(MemberId, u64)> = candidates
            .iter()
            .filter(|candidate| goes_on(candidate))
            .map(|candidate| (candidate.member, candidate.incarnation))
            .collect();
        let mut picked = Picked::default();
        let mut each = self.unsettled.clone();
        for (owner, owned) in &self.owners {
            if settled.contains(owner) {
                picked.kept.insert(owner.0, owned.load);
            } else {
                each.extend(&owned.clusters);
            }
        }
        for entry in self.unsettled.iter().filter_map(|id| self.all.get(id)) {
            if let Some(owner) = entry.owner
                && settled.contains(&owner)
                && let Some(kept) = picked.kept.get_mut(&owner.0)
            {
                // It is planned by itself, and must not count twice.
                kept.take(entry.work);
            }
        }
        picked.each = each.iter().filter_map(|id| self.all.get(id)).collect();
        picked
    }
}

#[cfg(test)]
impl FromIterator<ClusterEntry> for ClusterIndex {
    fn from_iter<I: IntoIterator<Item = ClusterEntry>>(entries: I) -> Self {
        let mut all = Self::default();
        entries.into_iter().for_each(|entry| all.insert(entry));
        all
    }
}
