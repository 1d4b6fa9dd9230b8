//! Reads a cluster's settings from its objects. Magnum's labels do not tell them: a driver ignores some, and
//! takes others from the template or from its own configuration.

use std::collections::{BTreeMap, BTreeSet};

use labels::{
    API_MASTER_LB_ALLOWED_CIDRS, AUTO_HEALING_ENABLED, AUTO_SCALING_ENABLED,
    CONTROL_PLANE_AVAILABILITY_ZONES, ETCD_VOLUME_SIZE, ETCD_VOLUME_TYPE, magnum,
};

use crate::{
    Driver, Facts, Report,
    foreign::{
        Objects, Text,
        cluster_api::{Machine, MachineGroup, ServerSpec},
        only,
    },
};

/// Both drivers set it on the MachineDeployments that their autoscaler may resize.
pub(crate) const MAX_SIZE: &str = "cluster.x-k8s.io/cluster-api-autoscaler-node-group-max-size";
/// Both drivers give this name to the volume for etcd.
const ETCD_DEVICE: &str = "etcd";

/// Returns the labels that describe the running cluster. An empty value means that the label is not in effect.
pub(crate) fn labels(facts: &Facts) -> BTreeMap<&'static str, String> {
    let objects = &facts.objects;
    let etcd = masters_server(objects).and_then(|server| server.device(ETCD_DEVICE));
    let mut labels = BTreeMap::from([
        (AUTO_HEALING_ENABLED.name, is_healed(objects).to_string()),
        (API_MASTER_LB_ALLOWED_CIDRS.name, allowed_ranges(facts).join(",")),
        (CONTROL_PLANE_AVAILABILITY_ZONES.name, Vec::from_iter(masters_zones(objects)).join(",")),
    ]);
    if let Some(etcd) = etcd {
        labels.extend(etcd.size_gib.map(|size| (ETCD_VOLUME_SIZE.name, size.to_string())));
        labels.extend(etcd.storage.volume.kind.owned().map(|kind| (ETCD_VOLUME_TYPE.name, kind)));
    }
    // Without such a group, the label may still wait for one with bounds.
    if objects.deployments.iter().any(|group| group.metadata.annotation(MAX_SIZE).is_some()) {
        labels.insert(AUTO_SCALING_ENABLED.name, true.to_string());
    }
    labels
}

fn masters_server(objects: &Objects) -> Option<&ServerSpec> {
    objects.server_of(only(&objects.control_planes)?)
}

/// Healing deletes servers, so it stays on only if Cluster API heals every group of workers.
fn is_healed(objects: &Objects) -> bool {
    let is_checked = |group| objects.health_checks.iter().any(|check| check.covers(group));
    !objects.health_checks.is_empty() && objects.deployments.iter().all(is_checked)
}

/// The OpenStack provider applies the ranges only to a listener that can filter, which that of OVN cannot.
fn allowed_ranges(facts: &Facts) -> Vec<&str> {
    let filters = facts.balancers.first().is_some_and(|balancer| !balancer.provider.is("ovn"));
    match only(&facts.objects.openstack_clusters) {
        Some(cluster) if filters => texts(&cluster.spec.api_server_load_balancer.allowed_cidrs).collect(),
        _ => Vec::new(),
    }
}

fn texts(list: &[Text]) -> impl Iterator<Item = &str> {
    list.iter().filter_map(Text::get)
}

/// Returns the zones over which the masters are spread; none if Nova chooses.
fn masters_zones(objects: &Objects) -> BTreeSet<&str> {
    let clusters = objects.openstack_clusters.iter();
    let named = BTreeSet::from_iter(
        clusters.flat_map(|cluster| texts(&cluster.spec.control_plane_availability_zones)),
    );
    if !named.is_empty() {
        return named;
    }
    // Without a list, Cluster API spreads them over all zones. One zone alone shows no such wish.
    let taken = zones_of(objects.machines.iter().filter(|machine| machine.is_master()));
    if taken.len() > 1 { taken } else { BTreeSet::new() }
}

fn zones_of<'a>(machines: impl Iterator<Item = &'a Machine>) -> BTreeSet<&'a str> {
    machines.filter_map(|machine| machine.spec.failure_domain.get()).collect()
}

fn volume_zones_of<'a>(objects: &'a Objects, group: &'a MachineGroup) -> BTreeSet<&'a str> {
    let mut zones = BTreeSet::new();
    for zone in objects.server_of(group).into_iter().flat_map(ServerSpec::volume_zones) {
        if zone.from.is("Machine") {
            zones.extend(zones_of(objects.machines_of(group)));
        }
        zones.extend(zone.name.get());
    }
    zones
}

/// Returns the zones of Cinder in which the old driver creates volumes.
pub(crate) fn volume_zones(objects: &Objects) -> Vec<String> {
    let zones = BTreeSet::from_iter(objects.groups().flat_map(|group| volume_zones_of(objects, group)));
    zones.into_iter().map(str::to_owned).collect()
}

/// Tells the operator where the cluster will not behave as its labels or its old driver suggest.
pub(crate) fn note_differences(facts: &Facts, driver: Driver, report: &mut Report) {
    let objects = &facts.objects;
    let names = facts.label_names.iter().map(String::as_str);
    let ignored = Vec::from_iter(names.filter(|name| magnum::has_ignored_label(driver.word(), name)));
    if !ignored.is_empty() {
        report.notes.push(format!(
            "{} has ignored these labels, which stay without effect until the tenant changes them: {}",
            driver.word(),
            ignored.join(", ")
        ));
    }
    if !allowed_ranges(facts).is_empty() {
        let note = "its API admits only some networks; manage adds drivers.openstack.api_cidr to them";
        report.notes.push(note.to_owned());
    }
    for group in objects.groups() {
        let of_volumes = volume_zones_of(objects, group);
        if !of_volumes.is_empty() && !of_volumes.is_subset(&zones_of(objects.machines_of(group))) {
            report.notes.push(format!(
                "the {} has its volumes in the zone {}, but not its servers; new volumes may be in Cinder's \
                 default zone",
                group.title(),
                Vec::from_iter(of_volumes).join(", ")
            ));
        }
    }
}
