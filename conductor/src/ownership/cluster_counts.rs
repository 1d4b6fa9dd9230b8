//! Counts clusters by status and COE as they change, so that the metric costs no scan.

use std::collections::BTreeMap;

use model::{
    cluster::{Cluster, Status},
    id::ClusterId,
};

use crate::metrics::{Bays, counted_coe};

/// The labels under which each cluster is counted, and their totals.
#[derive(Debug, Default)]
pub(crate) struct ClusterCounts {
    labels: BTreeMap<ClusterId, (Status, &'static str)>,
    totals: Bays,
}

impl ClusterCounts {
    /// Counts a cluster as it is now; `None` if it was deleted.
    pub(crate) fn update(&mut self, id: ClusterId, cluster: Option<&Cluster>) {
        if let Some(total) = self.labels.remove(&id).and_then(|labels| self.totals.get_mut(&labels)) {
            *total -= 1;
        }
        if let Some(labels) = cluster.map(|cluster| (cluster.status(), counted_coe(&cluster.coe))) {
            self.labels.insert(id, labels);
            *self.totals.entry(labels).or_default() += 1;
        }
    }

    /// Returns the totals that are not zero.
    pub(crate) fn totals(&self) -> Bays {
        self.totals.iter().filter(|(_, total)| **total > 0).map(|(labels, total)| (*labels, *total)).collect()
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn totals_follow_creates_changes_and_deletes() {
        let mut counts = ClusterCounts::default();
        let id = |number| ClusterId::new(Uuid::from_u128(number));
        let cluster = |status: Status, coe: &str| Cluster {
            coe: coe.to_owned(),
            status: status.into(),
            ..Cluster::default()
        };
        for number in 1..=30_000 {
            counts.update(id(number), Some(&cluster(Status::CreateComplete, "swarm-mode")));
        }
        counts.update(id(1), Some(&cluster(Status::DeleteInProgress, "swarm-mode")));
        counts.update(id(2), Some(&cluster(Status::UpdateFailed, "unheard-of")));
        counts.update(id(1), None);
        counts.update(id(1), None);
        assert_eq!(
            counts.totals(),
            Bays::from([
                ((Status::CreateComplete, "swarm-mode"), 29_998),
                ((Status::UpdateFailed, "other"), 1)
            ])
        );
    }
}
