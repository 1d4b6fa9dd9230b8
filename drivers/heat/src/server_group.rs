//! A stack's groups of servers, and the names of their parameters and outputs.
//!
//! Every stack has masters and minions (workers). Each additional node group adds a copy of `group.yaml` to
//! the template, with the group's serial number as a suffix on all names.
//!
//! Magnum uses a top-level stack per node group. That would require passing the join token and other settings
//! between stacks, preventing duplicates, and ordering deletions. With one stack Heat does all that. It runs
//! one action at a time, but so does a cluster. Groups of Kubernetes workers are nested stacks, because the
//! cluster autoscaler expects a stack per group.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::DesiredCluster;
use model::nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup};

use crate::stack::Stack;

/// The template of a cluster.
const CLUSTER: &str = include_str!("template/cluster.yaml");
/// The sections that each additional group adds.
const GROUP: &str = include_str!("template/group.yaml");
/// The prefix of an additional group's size parameter.
const ADDITIONAL_COUNT_PREFIX: &str = "number_of_minions_";

/// The servers of one node group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ServerGroup {
    /// The default master group.
    Masters,
    /// The default worker group.
    Minions,
    /// The node group with this serial number.
    Additional(u64),
}

impl ServerGroup {
    pub(super) fn of(group: &NodeGroup) -> Self {
        match group.name.as_str() {
            DEFAULT_MASTER => Self::Masters,
            DEFAULT_WORKER => Self::Minions,
            _ => Self::Additional(group.serial),
        }
    }

    /// Returns a stack's groups. The stack must include its parameters, which lists omit.
    pub(super) fn all(stack: &Stack) -> BTreeSet<Self> {
        let further = stack
            .parameter_names()
            .filter_map(|name| name.strip_prefix(ADDITIONAL_COUNT_PREFIX)?.parse().ok())
            .map(Self::Additional);
        [Self::Masters, Self::Minions].into_iter().chain(further).collect()
    }

    /// Returns the node group's name, or `None` if the cluster no longer has it.
    pub(super) fn group(self, desired: &DesiredCluster) -> Option<&str> {
        match self {
            Self::Masters => Some(DEFAULT_MASTER),
            Self::Minions => Some(DEFAULT_WORKER),
            Self::Additional(_) => self.record(desired).map(|group| group.name.as_str()),
        }
    }

    /// Returns the node group, unless the cluster no longer has it.
    pub(super) fn record(self, desired: &DesiredCluster) -> Option<&NodeGroup> {
        desired.groups.iter().find(|group| Self::of(group) == self)
    }

    /// Returns the IDs of the group's servers, by index.
    pub(super) fn ids(self, stack: &Stack) -> BTreeMap<u64, String> {
        stack.by_number(&self.key("ids"))
    }

    /// Returns the requested number of nodes.
    pub(super) fn size(self, desired: &DesiredCluster) -> usize {
        self.record(desired).map_or(0, |group| usize::try_from(group.node_count).unwrap_or(usize::MAX))
    }

    /// Returns the image of new nodes, outside an upgrade.
    pub(super) fn image(self, desired: &DesiredCluster) -> &str {
        self.record(desired).and_then(|group| group.image_id.as_deref()).unwrap_or(&desired.template.image_id)
    }

    /// Returns whether an upgrade replaces this group's nodes, rather than rebuilding them.
    pub(super) fn is_replaced(self, stack: &Stack) -> bool {
        self != Self::Masters && stack.is_nested()
    }

    /// Returns the name of the size parameter.
    pub(super) fn count(self) -> String {
        match self {
            Self::Masters => "number_of_masters".to_owned(),
            Self::Minions => "number_of_minions".to_owned(),
            Self::Additional(serial) => format!("{ADDITIONAL_COUNT_PREFIX}{serial}"),
        }
    }

    /// Returns the name of a per-group parameter or output, such as `image`.
    pub(super) fn key(self, thing: &str) -> String {
        match self {
            Self::Masters => format!("master_{thing}"),
            Self::Minions => format!("minion_{thing}"),
            Self::Additional(serial) => format!("minion_{thing}_{serial}"),
        }
    }

    /// Returns a node's host name. Names sort numerically up to a million.
    pub(super) fn machine(self, number: u64) -> String {
        match self {
            Self::Masters => format!("master-{number:06}"),
            Self::Minions => format!("minion-{number:06}"),
            Self::Additional(serial) => format!("minion-{serial}-{number:06}"),
        }
    }
}

/// Assembles the template for a stack with these groups.
pub(super) fn template(server_groups: &BTreeSet<ServerGroup>) -> String {
    let mut template = CLUSTER.to_owned();
    for server_group in server_groups {
        let ServerGroup::Additional(serial) = server_group else { continue };
        for section in GROUP.replace("SERIAL", &serial.to_string()).split("\n\n") {
            let (heading, lines) = section.split_once('\n').unwrap_or_default();
            let place = format!("  # Additional groups add {heading} group.yaml\n");
            template = template.replacen(&place, &format!("{place}{}\n", lines.trim_end()), 1);
        }
    }
    template
}
