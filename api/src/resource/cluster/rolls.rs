//! The groups that an upgrade includes, and the warnings about the way in which a request treats each group.

use model::{
    cluster::{Cluster, ClusterSpec, resolved, upgrade::relabel},
    nodegroup::{
        NodeGroup,
        pace::{self, Pace},
    },
    operation::Machine,
    template::TemplateSpec,
};

use super::admission::Warning;

/// The most groups that a warning names.
const MAX_NAMED: usize = 20;

fn named(groups: &[&NodeGroup]) -> String {
    let names = Vec::from_iter(groups.iter().take(MAX_NAMED).map(|group| group.name.as_str())).join(", ");
    match groups.len().saturating_sub(MAX_NAMED) {
        0 => names,
        rest => format!("{names} and {rest} more"),
    }
}

/// The additional groups of a cluster whose default groups are upgraded.
pub(super) struct AdditionalGroups<'a> {
    pub(super) following: Vec<&'a NodeGroup>,
    left_out: Vec<&'a NodeGroup>,
}

impl<'a> AdditionalGroups<'a> {
    /// `spec` has the labels after the upgrade. `asks_for_all` is the request's choice, if it makes one.
    pub(super) fn select(spec: &ClusterSpec, groups: &'a [NodeGroup], asks_for_all: Option<bool>) -> Self {
        let follows = |group: &&NodeGroup| match (pace::upgrades_with_cluster(spec, group), asks_for_all) {
            (Some(false), _) | (_, Some(false)) | (None, None) => false,
            (Some(true), _) | (_, Some(true)) => true,
        };
        let additional = groups.iter().filter(|group| !group.is_default && !group.leaves());
        let (following, left_out) = additional.partition(follows);
        Self { following, left_out }
    }

    /// Names the groups that keep another image than `target`, and those that lose an image of their own.
    pub(super) fn warnings(&self, groups: &[NodeGroup], target: &str) -> Vec<String> {
        let image = |group: &NodeGroup| resolved::group(group.clone()).image_id;
        let lacks_target = |group: &&NodeGroup| image(group).as_deref() != Some(target);
        let of_cluster = groups.iter().find(|group| group.is_default).and_then(image);
        let behind = Vec::from_iter(self.left_out.iter().copied().filter(lacks_target));
        let special = self.following.iter().copied().filter(lacks_target);
        let special = Vec::from_iter(special.filter(|group| image(group) != of_cluster));
        let mut warnings = Vec::new();
        if !behind.is_empty() {
            warnings.push(format!(
                "these node groups are not upgraded, and keep their image: {}",
                named(&behind)
            ));
        }
        if !special.is_empty() {
            warnings.push(format!(
                "these node groups have another image than their cluster, and get the template's: {}",
                named(&special)
            ));
        }
        warnings
    }
}

/// Warns of a batch size that the labels of these groups override.
pub(super) fn overridden_batch_size<'a>(
    spec: &ClusterSpec,
    groups: impl Iterator<Item = &'a NodeGroup>,
    max_batch_size: u32,
) -> Warning {
    let paced = Vec::from_iter(groups.filter(|group| Pace::of(spec, group).is_some()));
    // Magnum's client always sends 1.
    (max_batch_size > 1 && !paced.is_empty()).then(|| {
        format!("max_batch_size has no effect where max_surge or max_unavailable is set: {}", named(&paced))
    })
}

/// Warns that a new `NoExecute` taint empties the running nodes at once. `replaced` are the change's nodes.
pub(super) fn eviction(old: &NodeGroup, new: &NodeGroup, replaced: &[Machine]) -> Warning {
    let is_in_place = new.node_count > 0 && replaced.iter().all(|node| node.group != new.name);
    let mut added = new.node_taints.iter().filter(|taint| !old.node_taints.contains(taint));
    let taint = added.find(|taint| taint.effect == "NoExecute").filter(|_| is_in_place)?;
    Some(format!(
        "node group {}: the taint {} evicts all pods that do not tolerate it at once, whatever their \
         disruption budgets say",
        new.name, taint.key
    ))
}

/// Returns the labels that a cluster has after an upgrade from one template to another.
pub(super) fn upgraded(cluster: &Cluster, from: &TemplateSpec, to: &TemplateSpec) -> ClusterSpec {
    let mut spec = cluster.wanted.clone();
    relabel(&mut spec, from, to, true);
    spec
}
