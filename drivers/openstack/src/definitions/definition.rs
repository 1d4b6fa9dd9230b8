//! A node's *definition* is a digest of the settings that it gets only when it boots. Pure.
//!
//! Add-ons are no part of it: masters take those from the cluster's API.

use drivers_cloud::node_labels;
use drivers_core::{DesiredCluster, Error};
use labels::{Change, Kind, Label, Labels};
use model::{
    ledger::digest,
    nodegroup::{DEFAULT_MASTER, NodeGroup},
};
use serde_json::json;

use super::safe_default::is_spelled_out;
use crate::records::{groups, slot::Machine};

/// The characters of the digest that are stored.
const LENGTH: usize = 16;

/// Returns the definition of a group's new nodes.
pub(crate) fn of(desired: &DesiredCluster, group: &NodeGroup) -> String {
    with_flavor(desired, group, groups::flavor_of(desired, group))
}

pub(crate) fn with_flavor(desired: &DesiredCluster, group: &NodeGroup, flavor: &str) -> String {
    let is_master = group.name == DEFAULT_MASTER;
    let is_of_cluster = |change| change == Change::AllNodes || (is_master && change == Change::Masters);
    let is_of_group = |change| change == Change::Group || (!is_master && change == Change::Workers);
    let mut settings = defining(desired, &desired.spec.labels, is_of_cluster);
    settings.extend(defining(desired, groups::labels_of(desired, group), is_of_group));
    let taints =
        Vec::from_iter(group.node_taints.iter().map(|taint| (&taint.key, &taint.value, &taint.effect)));
    // This array is a stored format: with another digest, every node would be outdated.
    let inputs = json!([flavor, settings, group.node_labels, taints]);
    digest(&inputs.to_string()).chars().take(LENGTH).collect()
}

/// Returns the labels that are set and have this effect. They are sorted by name, so the order of
/// declarations changes no digest.
fn defining<'a>(
    desired: &DesiredCluster,
    labels: &'a Labels,
    has_effect: impl Fn(Change) -> bool,
) -> Vec<(&'a str, String)> {
    let mut settings = Vec::new();
    for name in labels.keys() {
        let Some(label) = labels::find(name) else { continue };
        let is_defining =
            has_effect(label.change) && label.applies(desired.subject()) && !is_spelled_out(desired, label);
        if is_defining && let Some(value) = label.given(labels) {
            settings.push((label.name, canonical(label, labels).unwrap_or_else(|| value.to_owned())));
        }
    }
    settings
}

/// Returns one text for all spellings of a list of mirrors. Older labels must keep their stored digests.
fn canonical(label: &Label, labels: &Labels) -> Option<String> {
    if label.kind != Kind::Mirrors {
        return None;
    }
    let mut mirrors = label.list(labels).ok()?;
    mirrors.sort_unstable();
    Some(mirrors.join(","))
}

pub(crate) fn of_masters(desired: &DesiredCluster) -> Result<String, Error> {
    Ok(of(desired, groups::of_masters(desired)?))
}

/// Whether a worker differs from its group's new nodes in nothing but its node labels and taints.
pub(crate) fn can_be_relabelled(desired: &DesiredCluster, group: &NodeGroup, machine: &Machine) -> bool {
    let Some(present) = machine.relabelled.as_ref().or(machine.registration.as_ref()) else { return false };
    let is_own = |(key, _): &(&str, &str)| ![node_labels::GROUP, node_labels::ROLE].contains(key);
    let own = present.label_pairs().filter(is_own).map(|(key, value)| (key.to_owned(), value.to_owned()));
    let mut as_present =
        NodeGroup { node_labels: own.collect(), node_taints: present.parsed_taints(), ..group.clone() };
    let without_values = of(desired, &as_present);
    // Clients write a taint that has no value in two ways, and the digest tells them apart.
    for taint in &mut as_present.node_taints {
        taint.value.get_or_insert_default();
    }
    let with_empty_values = of(desired, &as_present);
    let is_known = |own: &String| *own == without_values || *own == with_empty_values;
    !machine.is_inherited && machine.definition.as_ref().is_some_and(is_known)
}
