//! Queries for node groups.

use std::collections::BTreeMap;

use crate::{
    id::{ClusterId, NodeGroupId},
    lookup::{Ident, Page},
    nodegroup::{NodeGroup, ROLE_MASTER},
    record::{self, Index, index_prefix},
    tables::{Fault, KeyRange, View, Visit},
};

/// Returns a node group by ID.
pub fn by_id(view: &(impl View + ?Sized), id: NodeGroupId) -> Result<Option<NodeGroup>, Fault> {
    record::get(view, id.bytes())
}

/// Returns the node groups of a cluster in order of creation: `default-master`, `default-worker`, others.
pub fn of_cluster(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Vec<NodeGroup>, Fault> {
    record::page(view, Index::NodeGroupByCluster, cluster.bytes(), &Page::ALL)
}

/// Finds a cluster's node group by ID or name. Names are unique in a cluster.
pub fn find(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    ident: Ident<'_>,
) -> Result<Option<NodeGroup>, Fault> {
    Ok(of_cluster(view, cluster)?.into_iter().find(|group| match ident {
        Ident::Id(uuid) => group.id.uuid() == uuid,
        Ident::Name(name) => group.name == name,
    }))
}

/// The desired node counts of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Nodes of groups with the role `master`.
    pub masters: u32,
    /// Nodes of all other groups.
    pub nodes: u32,
}

impl Counts {
    fn add(&mut self, master: bool, machines: u32) {
        let sum = if master { &mut self.masters } else { &mut self.nodes };
        *sum = sum.saturating_add(machines);
    }

    /// Adds the count from a group's index row.
    fn add_covered(&mut self, covered: &[u8]) {
        if let Some((master, machines)) = covered.split_first()
            && let Ok(machines) = <[u8; 4]>::try_from(machines)
        {
            self.add(*master != 0, u32::from_be_bytes(machines));
        }
    }
}

/// Sums the counts of `groups`.
pub fn counts(groups: &[NodeGroup]) -> Counts {
    let mut counts = Counts::default();
    for group in groups {
        counts.add(group.role == ROLE_MASTER, group.node_count);
    }
    counts
}

/// Returns the counts of each cluster, in order, from the index alone.
pub fn counts_of(
    view: &(impl View + ?Sized),
    clusters: impl Iterator<Item = ClusterId>,
) -> Result<Vec<Counts>, Fault> {
    // IDs begin with their creation time, so the rows of a page are mostly neighbours, which are cheapest to
    // read in key order.
    let mut sorted: Vec<(ClusterId, usize)> = clusters.zip(0..).collect();
    sorted.sort_unstable();
    let prefixes: Vec<Vec<u8>> =
        sorted.iter().map(|(cluster, _)| index_prefix(Index::NodeGroupByCluster, cluster.bytes())).collect();
    let mut all = vec![Counts::default(); prefixes.len()];
    view.scan_each(&prefixes, &mut |number, _, covered| {
        if let Some(counts) = sorted.get(number).and_then(|(_, position)| all.get_mut(*position)) {
            counts.add_covered(covered);
        }
        Visit::Continue
    })?;
    Ok(all)
}

/// Returns the counts of all clusters, from the index alone.
pub fn all_counts(view: &(impl View + ?Sized)) -> Result<BTreeMap<ClusterId, Counts>, Fault> {
    let prefix = index_prefix(Index::NodeGroupByCluster, &[]);
    let mut all: BTreeMap<ClusterId, Counts> = BTreeMap::new();
    view.scan(KeyRange::prefix(&prefix), &mut |row, covered| {
        if let Some(cluster) = row.get(prefix.len()..).and_then(|rest| rest.first_chunk::<16>()) {
            all.entry(ClusterId::new(uuid::Uuid::from_bytes(*cluster))).or_default().add_covered(covered);
        }
        Visit::Continue
    })?;
    Ok(all)
}
