//! The pace at which an upgrade or a change replaces a group's workers: how many may be added beyond its size,
//! and how many may be missing.

use std::collections::BTreeMap;

use prost::Message;

use crate::{
    cluster::ClusterSpec,
    defaults,
    nodegroup::{NodeGroup, ROLE_MASTER},
    version::ROLL_OPTIONS,
};

/// The label for the nodes that may be added.
pub const MAX_SURGE: &str = "max_surge";
/// The label for the nodes that may be unavailable.
pub const MAX_UNAVAILABLE: &str = "max_unavailable";
/// The label with which an additional group follows each upgrade of its cluster.
pub const UPGRADE_WITH_CLUSTER: &str = "upgrade_with_cluster";

/// A number of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Amount {
    /// This many.
    Count(u32),
    /// This share of the group's size.
    Percent(u32),
}

impl Amount {
    /// Parses a non-negative integer, or a share from `0%` to `100%`.
    pub fn parse(text: &str) -> Option<Self> {
        match text.trim().strip_suffix('%') {
            Some(percent) => percent.parse().ok().filter(|percent| *percent <= 100).map(Self::Percent),
            None => text.trim().parse().ok().map(Self::Count),
        }
    }

    /// Whether it is zero for every size.
    pub fn is_zero(self) -> bool {
        matches!(self, Self::Count(0) | Self::Percent(0))
    }

    fn rounded_up(self, size: u32) -> u32 {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => size.saturating_mul(percent).div_ceil(100),
        }
    }

    fn rounded_down(self, size: u32) -> u32 {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => size.saturating_mul(percent) / 100,
        }
    }
}

/// The limits of one group in one operation. Their sum is positive.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Pace {
    /// The group's name.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The most new nodes that are added before their predecessors go.
    #[prost(uint32, tag = "2")]
    pub surge: u32,
    /// The most nodes that go before their successors are added.
    #[prost(uint32, tag = "3")]
    pub unavailable: u32,
}

impl Pace {
    /// Returns the limits that a group's labels set. Without any, the request's batch size applies.
    pub fn of(cluster: &ClusterSpec, group: &NodeGroup) -> Option<Self> {
        if group.role == ROLE_MASTER {
            return None;
        }
        let amount = |name| setting(cluster, group, name).and_then(Amount::parse);
        let (surge, unavailable) = (amount(MAX_SURGE), amount(MAX_UNAVAILABLE));
        let mut pace = Self {
            group: group.name.clone(),
            surge: surge.map_or(0, |amount| amount.rounded_up(group.node_count)),
            unavailable: unavailable.map_or(0, |amount| amount.rounded_down(group.node_count)),
        };
        if pace.batch_size() == 0 {
            // The roll must advance. It does so in the way that the labels have not ruled out.
            match (surge, unavailable) {
                (None, None) => return None,
                (None, Some(amount)) if amount.is_zero() => pace.surge = 1,
                // A share of an empty group.
                (Some(amount), _) if !amount.is_zero() => pace.surge = 1,
                _ => pace.unavailable = 1,
            }
        }
        Some(pace)
    }

    /// Returns the limits of those groups that have any.
    pub fn of_groups<'a>(
        cluster: &ClusterSpec,
        groups: impl IntoIterator<Item = &'a NodeGroup>,
    ) -> Vec<Self> {
        groups.into_iter().filter_map(|group| Self::of(cluster, group)).collect()
    }

    /// Returns the most nodes that are replaced together.
    pub fn batch_size(&self) -> usize {
        usize::try_from(self.surge.saturating_add(self.unavailable)).unwrap_or(usize::MAX)
    }

    /// Returns how many nodes of a batch get their successors first.
    pub fn surge_size(&self) -> usize {
        usize::try_from(self.surge).unwrap_or(usize::MAX)
    }
}

/// Returns whether an additional group follows its cluster's upgrades, if a label says so.
pub fn upgrades_with_cluster(cluster: &ClusterSpec, group: &NodeGroup) -> Option<bool> {
    setting(cluster, group, UPGRADE_WITH_CLUSTER).and_then(defaults::boolean)
}

/// Returns the value that the group's user has written, or else the cluster's. The group's copy of an
/// inherited value would not follow a change of the cluster.
fn setting<'a>(cluster: &'a ClusterSpec, group: &'a NodeGroup, name: &str) -> Option<&'a str> {
    if cluster.label_version < ROLL_OPTIONS {
        return None;
    }
    let given = |labels: &'a BTreeMap<String, String>| {
        labels.get(name).map(|text| text.trim()).filter(|text| !text.is_empty())
    };
    let own = match &group.own_labels {
        _ if group.is_default => None,
        Some(own) => given(&own.written),
        None => given(&group.labels),
    };
    own.or_else(|| given(&cluster.labels))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::own_labels::OwnLabels;

    fn labels(surge: &str, unavailable: &str) -> BTreeMap<String, String> {
        [(MAX_SURGE, surge), (MAX_UNAVAILABLE, unavailable)]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into()
    }

    fn cluster(surge: &str, unavailable: &str) -> ClusterSpec {
        ClusterSpec { labels: labels(surge, unavailable), label_version: ROLL_OPTIONS, ..Default::default() }
    }

    fn limits(cluster: &ClusterSpec, group: &NodeGroup) -> Option<(u32, u32)> {
        Pace::of(cluster, group).map(|pace| (pace.surge, pace.unavailable))
    }

    #[test]
    fn shares_round_toward_availability_and_a_roll_always_advances() {
        for (surge, unavailable, node_count, expected) in [
            ("", "", 10, None),
            ("3", "", 10, Some((3, 0))),
            ("", "3", 10, Some((0, 3))),
            ("25%", "25%", 10, Some((3, 2))),
            ("0", "", 10, Some((0, 1))),
            ("", "0", 10, Some((1, 0))),
            ("", "5%", 10, Some((0, 1))),
            ("0%", "5%", 10, Some((0, 1))),
            ("50%", "0", 0, Some((1, 0))),
        ] {
            let group = NodeGroup { is_default: true, node_count, ..NodeGroup::default() };
            assert_eq!(limits(&cluster(surge, unavailable), &group), expected, "{surge} {unavailable}");
        }
    }

    #[test]
    fn a_group_follows_its_cluster_unless_its_user_has_written_the_label() {
        let written = labels("", "2");
        let group = NodeGroup {
            labels: labels("9", "2"),
            own_labels: Some(Box::new(OwnLabels { written, inherits: true })),
            ..NodeGroup::default()
        };
        assert_eq!(limits(&cluster("4", "1"), &group), Some((4, 2)));
        let older = ClusterSpec { label_version: ROLL_OPTIONS - 1, ..cluster("4", "1") };
        assert_eq!(limits(&older, &group), None);
    }
}
