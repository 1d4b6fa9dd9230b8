//! Gives the new nodes of an adopted group the zone, volumes and Node labels that its old ones have. Pure.
//!
//! The group's labels may say something else, because its old driver has read them by other rules. So each
//! setting keeps its real value until the tenant changes the label that defines it.

use adoption::description::{self, Hardware, VolumeZone};
use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::Volume;
use labels::{
    AVAILABILITY_ZONE, AVAILABILITY_ZONES, BOOT_VOLUME_SIZE, BOOT_VOLUME_TYPE, CONFIG_DRIVE,
    CONTROL_PLANE_AVAILABILITY_ZONES, DOCKER_VOLUME_TYPE, ETCD_VOLUME_SIZE, ETCD_VOLUME_TYPE, Labels,
};
use model::nodegroup::{DEFAULT_MASTER, NodeGroup};

use crate::records::{
    config::{Config, InheritedGroup},
    groups,
    slot::Machine,
};

const DOCKER_VOLUME_SIZE: &str = "docker_volume_size";
const ZONES: &[&str] =
    &[AVAILABILITY_ZONE.name, AVAILABILITY_ZONES.name, CONTROL_PLANE_AVAILABILITY_ZONES.name];
const DATA_SIZES: &[&str] = &[ETCD_VOLUME_SIZE.name, DOCKER_VOLUME_SIZE];
const DATA_TYPES: &[&str] = &[ETCD_VOLUME_TYPE.name, DOCKER_VOLUME_TYPE.name];
const OTHERS: &[&str] = &[BOOT_VOLUME_SIZE.name, BOOT_VOLUME_TYPE.name, CONFIG_DRIVE.name];
/// A change of these does not concern a group of workers.
const OF_MASTERS: &[&str] =
    &[CONTROL_PLANE_AVAILABILITY_ZONES.name, ETCD_VOLUME_SIZE.name, ETCD_VOLUME_TYPE.name];

/// Which settings of a volume the tenant has changed.
struct Changed {
    size: bool,
    volume_type: bool,
}

/// Returns the labels and fields that define a group's hardware.
fn settings(desired: &DesiredCluster, group: &NodeGroup) -> Labels {
    let names = [ZONES, DATA_SIZES, DATA_TYPES, OTHERS].concat();
    let mut settings = groups::labels_of(desired, group).clone();
    settings.retain(|name, _| names.contains(&name.as_str()));
    if group.name != DEFAULT_MASTER {
        settings.retain(|name, _| !OF_MASTERS.contains(&name.as_str()));
    }
    let size = if group.is_default { desired.spec.docker_volume_size } else { group.docker_volume_size };
    settings.extend(size.map(|size| (DOCKER_VOLUME_SIZE.to_owned(), size.to_string())));
    settings
}

/// Records a group at its adoption.
pub(crate) fn record(
    desired: &DesiredCluster,
    group: &NodeGroup,
    hardware: Hardware,
) -> Result<InheritedGroup, Error> {
    Ok(InheritedGroup {
        hardware,
        settings: settings(desired, group),
        registration: groups::registration(group)?,
    })
}

/// Returns the record of a group that was adopted with its cluster.
pub(crate) fn find<'a>(config: &'a Config, group: &NodeGroup) -> Option<&'a InheritedGroup> {
    config.inherited.as_ref()?.groups.get(&groups::prefix(group))
}

/// Returns a group without the node labels and taints that its old driver has ignored, unless the tenant has
/// changed any.
pub(crate) fn as_registered(config: &Config, group: &NodeGroup) -> NodeGroup {
    let mut group = group.clone();
    let registration = groups::registration(&group).ok();
    if find(config, &group).is_some_and(|inherited| Some(&inherited.registration) == registration.as_ref()) {
        group.node_labels.clear();
        group.node_taints.clear();
    }
    group
}

/// Edits a node that follows its group's labels.
pub(super) fn apply(
    config: &Config,
    desired: &DesiredCluster,
    group: &NodeGroup,
    machine: &mut Machine,
) -> Result<(), Error> {
    let Some(inherited) = find(config, group) else { return Ok(()) };
    let present = settings(desired, group);
    let has_changed =
        |names: &[&str]| names.iter().any(|name| present.get(*name) != inherited.settings.get(*name));
    let old = &inherited.hardware;
    let node = &mut machine.node;
    if !has_changed(ZONES) && !machine.is_spread {
        node.zone.clone_from(&old.zone);
    }
    if !has_changed(&[CONFIG_DRIVE.name]) {
        node.config_drive = old.config_drive;
    }
    node.hints.clone_from(&old.hints);

    let changed = Changed {
        size: has_changed(&[BOOT_VOLUME_SIZE.name]),
        volume_type: has_changed(&[BOOT_VOLUME_TYPE.name]),
    };
    node.boot_volume = merge(node.boot_volume.take(), old.boot_volume.as_ref(), &changed);
    let changed = Changed { size: has_changed(DATA_SIZES), volume_type: has_changed(DATA_TYPES) };
    node.data_volume = merge(node.data_volume.take(), old.data_volume.as_ref(), &changed);

    let servers_zone = node.zone.clone().filter(|zone| config.volume_zones.contains(zone));
    machine.pins_boot_volume = place(&mut node.boot_volume, old.boot_volume.as_ref(), servers_zone.clone());
    machine.pins_data_volume = place(&mut node.data_volume, old.data_volume.as_ref(), servers_zone);
    if machine.registration.is_some() {
        machine.registration = Some(groups::registration(&as_registered(config, group))?);
    }
    Ok(())
}

/// Takes each setting of a volume from the labels if it has changed, and else from the old nodes.
fn merge(by_labels: Option<Volume>, old: Option<&description::Volume>, changed: &Changed) -> Option<Volume> {
    let Some(old) = old else { return by_labels.filter(|_| changed.size) };
    let size_gb = if changed.size { by_labels.as_ref()?.size_gb } else { old.size_gb };
    let volume_type = match by_labels {
        Some(volume) if changed.volume_type => volume.volume_type,
        _ => old.volume_type.clone(),
    };
    Some(Volume { size_gb, volume_type, zone: None })
}

/// Gives a volume its zone. Returns whether that is independent of the server's.
fn place(
    volume: &mut Option<Volume>,
    old: Option<&description::Volume>,
    servers_zone: Option<String>,
) -> bool {
    let Some(volume) = volume else { return false };
    let (zone, is_pinned) = match old.map(|old| &old.zone) {
        Some(VolumeZone::Default) => (None, true),
        Some(VolumeZone::Named(name)) => (Some(name.clone()), true),
        Some(VolumeZone::OfServer) | None => (servers_zone, false),
    };
    volume.zone = zone;
    is_pinned
}
