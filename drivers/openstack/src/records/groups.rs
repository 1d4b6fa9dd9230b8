//! The names, sizes and settings that follow from the record of a node group.

use drivers_cloud::node_labels;
use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::NodeId;
use labels::Labels;
use model::nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup};

use super::slot::{MASTERS, Registration};
use crate::base::errors::require;

/// The default of Magnum's templates.
const DEFAULT_FLAVOR: &str = "m1.small";

/// Returns the start of the names of a group's nodes, which is their [`NodeId::group`].
pub(crate) fn prefix(group: &NodeGroup) -> String {
    match group.name.as_str() {
        DEFAULT_MASTER => MASTERS.to_owned(),
        DEFAULT_WORKER => "minion".to_owned(),
        _ => format!("minion-{}", group.former_serial.unwrap_or(group.serial)),
    }
}

/// Returns a node's host name. Names sort numerically up to a million.
pub(crate) fn name(prefix: &str, index: u64) -> String {
    NodeId { group: prefix.to_owned(), index }.name()
}

/// Returns the number of nodes that a group should have.
pub(crate) fn size(group: &NodeGroup) -> usize {
    if group.leaves() { 0 } else { usize::try_from(group.node_count).unwrap_or(usize::MAX) }
}

/// Returns the number of nodes that the cluster should have, masters included.
pub(crate) fn total_size(desired: &DesiredCluster) -> usize {
    desired.groups.iter().map(size).fold(0, usize::saturating_add)
}

pub(crate) fn of_masters(desired: &DesiredCluster) -> Result<&NodeGroup, Error> {
    require(desired.groups.iter().find(|group| group.name == DEFAULT_MASTER))
}

/// Returns the number of masters that the cluster should have.
pub(crate) fn master_count(desired: &DesiredCluster) -> u32 {
    model::nodegroup::query::counts(&desired.groups).masters
}

/// Returns the image of a group's new nodes, outside an upgrade.
pub(crate) fn image_of<'a>(desired: &'a DesiredCluster, group: &'a NodeGroup) -> &'a str {
    group.image_id.as_deref().unwrap_or(&desired.template.image_id)
}

/// The default groups use the cluster's labels, flavors and volume size.
pub(crate) fn labels_of<'a>(desired: &'a DesiredCluster, group: &'a NodeGroup) -> &'a Labels {
    if group.is_default { &desired.spec.labels } else { &group.labels }
}

/// Returns a group's labels without those that are newer than the cluster.
pub(crate) fn active_labels(desired: &DesiredCluster, group: &NodeGroup) -> Labels {
    labels::active(&desired.spec, labels_of(desired, group))
}

pub(crate) fn flavor_of<'a>(desired: &'a DesiredCluster, group: &'a NodeGroup) -> &'a str {
    let spec = &desired.spec;
    let flavor = if group.name == DEFAULT_MASTER {
        spec.master_flavor_id.as_deref()
    } else if group.is_default {
        spec.flavor_id.as_deref()
    } else {
        group.flavor_id.as_deref().or(spec.flavor_id.as_deref())
    };
    flavor.unwrap_or(DEFAULT_FLAVOR)
}

/// Returns the labels and taints with which a group's new workers register.
pub(crate) fn registration(group: &NodeGroup) -> Result<Registration, Error> {
    Ok(Registration { labels: node_labels::labels(group)?, taints: node_labels::taints(group)? })
}
