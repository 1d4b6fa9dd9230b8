//! Reads the zone and the volumes of a group's servers from its objects. Labels cannot tell them, because each
//! driver has its own rules for which label of which object counts.

use std::collections::BTreeSet;

use crate::{
    description::{Hardware, Volume, VolumeZone},
    foreign::{
        Objects, Text,
        cluster_api::{self, BlockDevice, MachineGroup, Role, ServerSpec},
    },
};

/// Both drivers give these names to the block devices for etcd and for containers.
pub(crate) const ETCD_DEVICE: &str = "etcd";
pub(crate) const CONTAINERS_DEVICE: &str = "docker";

/// Returns the list of zones for the masters, or else the zones that Cluster API has chosen for them. For
/// workers, returns their only zone. It is empty if Nova chooses.
pub(crate) fn zones<'a>(objects: &'a Objects, group: &'a MachineGroup) -> BTreeSet<&'a str> {
    if let Role::Workers { failure_domain, .. } = &group.role {
        return failure_domain.get().into_iter().collect();
    }
    let listed = listed_zones(objects);
    if !listed.is_empty() {
        return listed;
    }
    objects.machines_of(group).filter_map(|machine| machine.spec.failure_domain.get()).collect()
}

/// Returns the zones that the OpenStackCluster lists for the masters.
pub(crate) fn listed_zones(objects: &Objects) -> BTreeSet<&str> {
    let lists =
        objects.openstack_clusters.iter().map(|cluster| &cluster.spec.control_plane_availability_zones);
    lists.flatten().filter_map(Text::get).collect()
}

pub(crate) fn of(objects: &Objects, group: &MachineGroup, server: &ServerSpec) -> Hardware {
    let zones = zones(objects, group);
    let zone = if zones.len() == 1 { zones.first().copied() } else { None };
    // A node has one data volume, which on a master holds etcd.
    let for_etcd = server.device(ETCD_DEVICE).filter(|_| group.is_control_plane());
    let device = for_etcd.or(server.device(CONTAINERS_DEVICE));
    Hardware {
        zone: zone.map(str::to_owned),
        boot_volume: volume(server.root_volume.size_gib, &server.root_volume, zone),
        data_volume: device.and_then(|device| data_volume(device, zone)),
        config_drive: server.config_drive,
        hints: server.hints(),
    }
}

fn data_volume(device: &BlockDevice, servers_zone: Option<&str>) -> Option<Volume> {
    if device.is_local() {
        return None;
    }
    volume(device.size_gib, &device.storage.volume, servers_zone)
}

fn volume(size_gb: Option<u64>, old: &cluster_api::Volume, servers_zone: Option<&str>) -> Option<Volume> {
    let zone = match old.availability_zone.name.get() {
        // magnum-cluster-api takes both from one label, so they move together.
        Some(name) if servers_zone == Some(name) => VolumeZone::OfServer,
        Some(name) => VolumeZone::Named(name.to_owned()),
        None if old.availability_zone.from.is("Machine") => VolumeZone::OfServer,
        None => VolumeZone::Default,
    };
    Some(Volume { size_gb: size_gb.filter(|size| *size > 0)?, volume_type: old.kind.owned(), zone })
}
