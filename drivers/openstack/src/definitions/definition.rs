//! A node's *definition* is a digest of the settings that it gets only when it boots. Pure.
//!
//! Add-ons are no part of it: masters take those from the cluster's API.

use drivers_core::{DesiredCluster, Error};
use labels::{Change, Labels};
use model::{
    ledger::digest,
    nodegroup::{DEFAULT_MASTER, NodeGroup},
};
use serde_json::json;

use super::safe_default::is_spelled_out;
use crate::records::groups;

/// Returns the definition of a group's new nodes.
pub(crate) fn of(desired: &DesiredCluster, group: &NodeGroup) -> String {
    with_flavor(desired, group, groups::flavor_of(desired, group))
}

pub(crate) fn with_flavor(desired: &DesiredCluster, group: &NodeGroup, flavor: &str) -> String {
    let own = groups::labels_of(desired, group);
    let is_master = group.name == DEFAULT_MASTER;
    let of_cluster = defining(desired, &desired.spec.labels, |change| {
        change == Change::AllNodes || (is_master && change == Change::Masters)
    });
    let settings = [
        of_cluster,
        defining(desired, own, |change| change == Change::Group || (!is_master && change == Change::Workers)),
    ]
    .concat();
    let taints =
        Vec::from_iter(group.node_taints.iter().map(|taint| (&taint.key, &taint.value, &taint.effect)));
    digest(&json!([flavor, settings, group.node_labels, taints]).to_string()).chars().take(16).collect()
}

/// Returns the labels that are set and have this effect. They are sorted by name, so the order of
/// declarations changes no digest.
fn defining<'a>(
    desired: &DesiredCluster,
    labels: &'a Labels,
    has_effect: impl Fn(Change) -> bool,
) -> Vec<(&'a str, &'a str)> {
    let declared = labels.keys().filter_map(|name| labels::find(name));
    let own = declared.filter(|label| {
        has_effect(label.change) && label.applies(desired.subject()) && !is_spelled_out(desired, label)
    });
    own.filter_map(|label| Some((label.name, label.given(labels)?))).collect()
}

pub(crate) fn of_masters(desired: &DesiredCluster) -> Result<String, Error> {
    Ok(of(desired, groups::of_masters(desired)?))
}
