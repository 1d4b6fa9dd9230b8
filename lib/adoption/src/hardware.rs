//! Reads the zone and the volumes of a group's servers from its objects. Labels cannot tell them, because each
//! driver has its own rules for which label of which object counts.

use std::collections::BTreeSet;

use crate::{
    Facts,
    description::{Hardware, Volume, VolumeZone},
    foreign::{
        Objects, Text,
        cluster_api::{self, BlockDevice, MachineGroup, Role, ServerSpec},
        openstack::ServerGroup,
    },
};

/// Both drivers give these names to the block devices for etcd and for containers.
pub(crate) const ETCD_DEVICE: &str = "etcd";
pub(crate) const CONTAINERS_DEVICE: &str = "docker";

/// Returns the zones for a group's next servers. It is empty if Nova chooses.
pub(crate) fn zones<'a>(facts: &'a Facts, group: &'a MachineGroup) -> BTreeSet<&'a str> {
    let objects = &facts.objects;
    if let Role::Workers { failure_domain, .. } = &group.role {
        return failure_domain.get().into_iter().collect();
    }
    let listed = listed_zones(objects);
    if !listed.is_empty() {
        return listed;
    }
    let masters = Vec::from_iter(objects.machines_of(group));
    let taken = BTreeSet::from_iter(masters.iter().filter_map(|machine| machine.spec.failure_domain.get()));
    // Without a list, Cluster API spreads further masters over all zones. But it moves none, and a wider list
    // would make us replace the masters that share a zone.
    let open = open_zones(objects);
    let are_apart = taken.len() == masters.len();
    let can_spread = are_apart && open.is_superset(&taken) && !share_a_host(facts, group);
    if can_spread && open.len() <= labels::MAX_ZONES { open } else { taken }
}

/// Returns the zones among which Cluster API chooses for a master.
fn open_zones(objects: &Objects) -> BTreeSet<&str> {
    let all = objects.openstack_clusters.iter().flat_map(|cluster| &cluster.status.failure_domains);
    all.filter(|(_, zone)| zone.control_plane).map(|(name, _)| name.as_str()).collect()
}

fn share_a_host(facts: &Facts, group: &MachineGroup) -> bool {
    let id = facts.objects.server_of(group).and_then(|server| server.server_group.id.get());
    let server_group = facts.server_groups.iter().find(|found| Some(found.id.as_str()) == id);
    server_group.and_then(ServerGroup::policy) == Some("affinity")
}

/// Returns the zones that the OpenStackCluster lists for the masters.
pub(crate) fn listed_zones(objects: &Objects) -> BTreeSet<&str> {
    let lists =
        objects.openstack_clusters.iter().map(|cluster| &cluster.spec.control_plane_availability_zones);
    lists.flatten().filter_map(Text::get).collect()
}

pub(crate) fn of(facts: &Facts, group: &MachineGroup, server: &ServerSpec) -> Hardware {
    let zones = zones(facts, group);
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
