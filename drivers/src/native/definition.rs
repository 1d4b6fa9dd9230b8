//! Decides which settings of a running cluster can change, and which nodes a change replaces. Pure.
//!
//! A node's *definition* is a digest of the settings that it gets only when it boots. Add-ons are no part of it: masters take those from
//! the cluster's API.

use infrastructure::Kind;
use model::{
    ledger::digest,
    nodegroup::{DEFAULT_MASTER, NodeGroup},
    operation::Machine as Reference,
};
use serde_json::json;

use super::{
    api_server, capabilities, resolve, slots,
    state::{Boot, Slot, State},
};
use crate::{
    cloud::{
        self, addons, kubeadm,
        labels::{self, ALLOWED_CIDRS, Labels, get},
    },
    desired::DesiredCluster,
    error::Error,
};

/// The labels that shape the network, the load balancer or the place of etcd's data. Nodes that disagree on one cannot work together.
const FIXED: [&str; 12] = [
    ALLOWED_CIDRS[0],
    ALLOWED_CIDRS[1],
    "cloud_provider_enabled",
    "etcd_volume_size",
    "etcd_volume_type",
    "fixed_subnet_cidr",
    "flannel_chart_enabled",
    "master_lb_floating_ip_enabled",
    "octavia_lb_algorithm",
    "octavia_lb_healthcheck",
    "octavia_provider",
    SERVER_GROUP,
];
const SERVER_GROUP: &str = "server_group_policies";
/// The labels that another request changes.
const ELSEWHERE: [(&str, &str); 3] =
    [("kube_tag", "upgrade the cluster"), ("min_node_count", "update the node group"), ("max_node_count", "update the node group")];
/// The labels of a node's group that define it, those of its cluster, and those that only masters have in addition.
const OF_GROUP: [&str; 4] = ["availability_zone", "boot_volume_size", "boot_volume_type", "docker_volume_type"];
const OF_CLUSTER: [&str; 2] = ["kubelet_options", "container_infra_prefix"];
const OF_MASTERS: [&str; 5] =
    ["kubeapi_options", "kubecontroller_options", "kubescheduler_options", "admission_control_list", "keystone_auth_enabled"];

/// Returns the definition of a group's new nodes.
pub(super) fn of(desired: &DesiredCluster, group: &NodeGroup) -> String {
    with_flavor(desired, group, resolve::flavor_of(desired, group))
}

pub(super) fn with_flavor(desired: &DesiredCluster, group: &NodeGroup, flavor: &str) -> String {
    let (own, is_master) = (resolve::labels_of(desired, group), group.name == DEFAULT_MASTER);
    let of_masters = |name: &str| is_master && (OF_MASTERS.contains(&name) || api_server::honours(&desired.spec.labels, name));
    let names = desired.spec.labels.keys().map(String::as_str).filter(|name| OF_CLUSTER.contains(name) || of_masters(name));
    let settings = names.map(|name| (name, get(&desired.spec.labels, name))).chain(OF_GROUP.map(|name| (name, get(own, name))));
    let taints = Vec::from_iter(group.node_taints.iter().map(|taint| (&taint.key, &taint.value, &taint.effect)));
    let settings = Vec::from_iter(settings.filter(|(_, value)| value.is_some()));
    digest(&json!([flavor, settings, group.node_labels, taints]).to_string()).chars().take(16).collect()
}

fn fixed(subject: &str) -> Error {
    Error::Refused(format!("{subject} cannot be changed in a running cluster; create a new cluster instead"))
}

fn differs(before: &Labels, after: &Labels, name: &str) -> bool {
    match (labels::boolean(before, name), labels::boolean(after, name)) {
        // An add-on is off without its label.
        (Ok(before), Ok(after)) if addons::honours(name) && name.ends_with("_enabled") => (before == Some(true)) != (after == Some(true)),
        _ => get(before, name) != get(after, name),
    }
}

/// Fails if the labels or the template of `after` cannot replace those of `before`.
pub(super) fn check_settings(before: &DesiredCluster, after: &DesiredCluster) -> Result<(), Error> {
    let ranges = |desired: &DesiredCluster| {
        let ranges = kubeadm::ranges(&desired.spec.labels, desired.template.network_driver.as_deref())?;
        Ok::<_, Error>((ranges.pods.1, ranges.services.1, ranges.node_prefix))
    };
    if before.template.network_driver != after.template.network_driver {
        return Err(fixed("the network_driver"));
    }
    if ranges(before)? != ranges(after)? {
        return Err(fixed("the address ranges of pods and services"));
    }
    match FIXED.into_iter().find(|name| differs(&before.spec.labels, &after.spec.labels, name)) {
        Some(name) => Err(fixed(&format!("the label {name}"))),
        None => capabilities::check(after, model::nodegroup::query::counts(&after.groups).masters),
    }
}

fn check(before: &DesiredCluster, after: &DesiredCluster) -> Result<(), Error> {
    check_settings(before, after)?;
    if let Some((name, remedy)) = ELSEWHERE.into_iter().find(|(name, _)| differs(&before.spec.labels, &after.spec.labels, name)) {
        return Err(Error::Refused(format!("the label {name} cannot be changed; {remedy} instead")));
    }
    for (old, new) in before.groups.iter().zip(&after.groups).filter(|(old, new)| old != new) {
        if differs(&old.labels, &new.labels, SERVER_GROUP) {
            return Err(Error::Refused(format!("the label {SERVER_GROUP} cannot be changed; create another node group instead")));
        }
        resolve::draft(&[], after, new, "")?;
        cloud::capabilities::check_node_labels(new).map_err(Error::Refused)?;
    }
    Ok(())
}

/// Successors get the image of their group, which would undo a part of an unfinished upgrade.
fn check_images(after: &DesiredCluster, state: &State) -> Result<(), Error> {
    let defaults = after.groups.iter().filter(|group| group.is_default);
    let mut upgraded = defaults.flat_map(|group| state.slots.values().filter(|slot| has_other_image(after, group, slot)));
    match upgraded.find(|slot| slot.is_master() || slot.boot == Boot::Up) {
        Some(slot) => Err(Error::Refused(format!("{} has the image of an unfinished upgrade; finish or undo that first", slot.name()))),
        None => Ok(()),
    }
}

fn has_other_image(desired: &DesiredCluster, group: &NodeGroup, slot: &Slot) -> bool {
    slot.machine.group == group.name && slot.machine.image != resolve::image_of(desired, group)
}

/// Names the first group whose nodes do not match the settings that users see.
pub(super) fn divergence(desired: &DesiredCluster, state: &State) -> Option<String> {
    let mut servers = state.ledger.entries().filter(|entry| entry.is_leaving() && entry.id.is_some() && entry.role.kind() == Kind::Server);
    let removed = servers.find_map(|entry| entry.role.node().filter(|node| !state.slots.contains_key(node)));
    let differing = desired.groups.iter().find_map(|group| {
        let (nodes, wanted) =
            (|| state.slots.values().map(Slot::serving).filter(|slot| slot.machine.group == group.name), of(desired, group));
        let count = nodes().filter(|slot| slot.is_master() || !slot.has_failed()).count();
        let difference = if nodes().any(|slot| has_other_image(desired, group, slot)) {
            "nodes with the image of an unfinished upgrade; finish or undo it".to_owned()
        } else if nodes().any(|slot| slot.machine.definition.as_ref().is_some_and(|own| *own != wanted)) {
            "nodes with the settings of an unfinished change; repeat or undo it".to_owned()
        } else {
            (count != slots::size(group)).then(|| format!("{count} nodes instead of {}; resize it", slots::size(group)))?
        };
        Some(format!("{} has {difference}", group.name))
    });
    differing.or_else(|| Some(format!("the server of the removed node {} is still being deleted", removed?.name())))
}

pub(super) fn of_masters(desired: &DesiredCluster) -> Result<String, Error> {
    Ok(of(desired, super::require(desired.groups.iter().find(|group| group.name == DEFAULT_MASTER))?))
}

/// Fails if a master lacks the settings of `desired`.
pub(super) fn check_masters(desired: &DesiredCluster, state: &State) -> Result<(), Error> {
    let wanted = of_masters(desired)?;
    match state.masters().map(Slot::serving).find(|slot| slot.machine.definition.as_ref().is_some_and(|own| *own != wanted)) {
        Some(slot) => Err(Error::Refused(format!("{} has got another server since the request; send the change again", slot.name()))),
        None => Ok(()),
    }
}

/// Checks a change, and returns the nodes that it replaces or removes, masters first.
pub(super) fn outdated(before: &DesiredCluster, after: &DesiredCluster, state: &State) -> Result<Vec<Reference>, Error> {
    check(before, after)?;
    let is_same = |(old, new)| of(before, old) == of(after, new);
    let replaces_workers = match check_images(after, state) {
        Ok(()) => true,
        // The refusal asks for an upgrade. Two masters cannot be upgraded, so their number must be able to change first.
        Err(_) if state.masters().count() == 2 && before.groups.iter().zip(&after.groups).all(is_same) => false,
        Err(refusal) => return Err(refusal),
    };
    let (old_labels, new_labels) = (&before.spec.labels, &after.spec.labels);
    let changes_addons =
        old_labels.keys().chain(new_labels.keys()).any(|name| addons::honours(name) && differs(old_labels, new_labels, name));
    let mut nodes: Vec<&Slot> = Vec::new();
    for (old, new) in before.groups.iter().zip(&after.groups).filter(|(_, new)| !new.leaves()) {
        let (stored, wanted) = (of(before, old), of(after, new));
        let is_outdated = |slot: &&Slot| match &slot.machine.definition {
            Some(definition) => *definition != wanted,
            // It has booted before definitions were recorded, and so before masters followed the add-ons in the API.
            None => stored != wanted || (slot.is_master() && changes_addons),
        };
        let own = state.slots.values().filter(|slot| slot.machine.group == new.name);
        if new.name == DEFAULT_MASTER {
            nodes.splice(0..0, masters(own.collect(), slots::size(new), is_outdated)?);
        } else if replaces_workers {
            // Every operation gives up the workers that have failed to boot.
            nodes.extend(own.filter(|slot| !slot.has_failed() && (is_outdated(slot) || has_other_image(after, new, slot))));
        }
    }
    if let Some(master) = nodes.first().filter(|slot| state.is_permanent(slot)) {
        state.check_restart(master)?;
        if master.volume.is_some() && ["availability_zone", "docker_volume_type"].iter().any(|name| differs(old_labels, new_labels, name)) {
            return Err(fixed("the zone or the type of the only master's volume"));
        }
    }
    let reference = |slot: &Slot| Reference {
        external_id: slot.external_id(),
        name: slot.name(),
        group: slot.machine.group.clone(),
        master: slot.is_master(),
        pinned: false,
    };
    Ok(nodes.into_iter().map(reference).collect())
}

/// Returns the surplus of masters, those that have not booted and the newest first; or else those to replace.
fn masters(mut all: Vec<&Slot>, size: usize, is_outdated: impl Fn(&&Slot) -> bool) -> Result<Vec<&Slot>, Error> {
    let count = all.len();
    all.sort_by_key(|slot| (slot.boot != Boot::Up, slot.id.index));
    let surplus = all.split_off(size.min(count));
    if count != size && all.iter().any(&is_outdated) {
        return Err(Error::Refused("the number of masters cannot change together with their settings; make two changes".to_owned()));
    }
    all.retain(|slot| is_outdated(slot) || slot.has_failed());
    Ok(surplus.into_iter().rev().chain(all).collect())
}
