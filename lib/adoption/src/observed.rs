//! Reads a cluster's settings from its objects. Magnum's labels do not tell them: a driver ignores some, and
//! takes others from the template or from its own configuration.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use labels::{
    API_MASTER_LB_ALLOWED_CIDRS, AUTO_HEALING_ENABLED, AUTO_SCALING_ENABLED,
    CONTROL_PLANE_AVAILABILITY_ZONES, ETCD_VOLUME_SIZE, ETCD_VOLUME_TYPE, magnum,
};

use crate::{
    Driver, Facts, Report,
    foreign::{
        Objects,
        cluster_api::{MachineGroup, ServerSpec},
        only,
    },
    groups,
    hardware::{self, ETCD_DEVICE},
};

/// Both drivers set these on the MachineDeployments that their autoscaler may resize.
pub(crate) const MIN_SIZE: &str = "cluster.x-k8s.io/cluster-api-autoscaler-node-group-min-size";
pub(crate) const MAX_SIZE: &str = "cluster.x-k8s.io/cluster-api-autoscaler-node-group-max-size";

/// It keeps Cluster API from healing a Machine.
const SKIP_REMEDIATION: &str = "cluster.x-k8s.io/skip-remediation";

/// Returns the sizes between which the old autoscaler keeps a group, if it resizes that.
pub(crate) fn bounds(group: &MachineGroup) -> Option<RangeInclusive<u32>> {
    let size = |name| group.metadata.annotation(name)?.parse().ok();
    Some(size(MIN_SIZE)?..=size(MAX_SIZE)?)
}

pub(crate) fn is_autoscaled(objects: &Objects) -> bool {
    objects.deployments.iter().any(|group| bounds(group).is_some())
}

/// Returns the labels that describe the running cluster. An empty value means that the label is not in effect.
pub(crate) fn labels(facts: &Facts) -> BTreeMap<&'static str, String> {
    let objects = &facts.objects;
    let mut labels = BTreeMap::from([
        (AUTO_HEALING_ENABLED.name, is_healed(objects).to_string()),
        (API_MASTER_LB_ALLOWED_CIDRS.name, allowed_ranges(facts).join(",")),
        (CONTROL_PLANE_AVAILABILITY_ZONES.name, Vec::from_iter(spread_zones(facts)).join(",")),
    ]);
    match masters_server(objects).and_then(|server| server.device(ETCD_DEVICE)) {
        Some(etcd) if !etcd.is_local() => {
            labels.extend(etcd.size_gib.map(|size| (ETCD_VOLUME_SIZE.name, size.to_string())));
            labels.extend(etcd.storage.volume.kind.owned().map(|kind| (ETCD_VOLUME_TYPE.name, kind)));
        }
        _ => labels.extend([(ETCD_VOLUME_SIZE.name, String::new())]),
    }
    let has_label = facts.label_names.contains(AUTO_SCALING_ENABLED.name);
    let has_bounds = facts.groups.iter().any(|group| !group.is_master() && group.max_node_count.is_some());
    // If no group has bounds even in Magnum, the label may still wait for one.
    if is_autoscaled(objects) || (has_label && has_bounds) {
        labels.insert(AUTO_SCALING_ENABLED.name, is_autoscaled(objects).to_string());
    }
    labels
}

fn masters_server(objects: &Objects) -> Option<&ServerSpec> {
    objects.server_of(only(&objects.control_planes)?)
}

/// Healing deletes servers, so it stays on only if Cluster API heals every worker.
fn is_healed(objects: &Objects) -> bool {
    let is_checked =
        |group: &MachineGroup| objects.health_checks.iter().any(|check| check.covers(&group.machine_labels));
    let mut workers = objects.machines.iter().filter(|machine| !machine.is_master());
    let spares_one = workers.any(|machine| machine.metadata.annotation(SKIP_REMEDIATION).is_some());
    !objects.health_checks.is_empty() && objects.deployments.iter().all(is_checked) && !spares_one
}

/// Returns the ranges that the listener enforces. They need not be the OpenStackCluster's: OVN cannot filter,
/// and operators edit the listener.
fn allowed_ranges(facts: &Facts) -> Vec<&str> {
    let can_filter = facts.balancers.first().is_some_and(|balancer| !balancer.provider.is("ovn"));
    let Some(listener) = facts.listener.as_ref().filter(|_| can_filter) else { return Vec::new() };
    let all = Vec::from_iter(listener.allowed_cidrs.iter().map(String::as_str));
    // The OpenStack provider admits the nodes without being asked, and so do we.
    let is_for_nodes = |range: &str| {
        facts.objects.openstack_clusters.iter().map(|cluster| &cluster.status).any(|status| {
            status.network.subnets.iter().any(|subnet| subnet.cidr.is(range))
                || status.router.ips.iter().any(|address| range == format!("{address}/32"))
        })
    };
    let chosen = Vec::from_iter(all.iter().copied().filter(|range| !is_for_nodes(range)));
    if chosen.is_empty() { all } else { chosen }
}

/// Returns the zones over which the masters are spread. A single zone counts only if it is listed.
fn spread_zones(facts: &Facts) -> BTreeSet<&str> {
    let Some(masters) = only(&facts.objects.control_planes) else { return BTreeSet::new() };
    let zones = hardware::zones(facts, masters);
    if zones.len() > 1 { zones } else { hardware::listed_zones(&facts.objects) }
}

/// Returns the zones of Cinder in which the old driver creates volumes.
pub(crate) fn volume_zones(facts: &Facts) -> BTreeSet<&str> {
    let objects = &facts.objects;
    let mut zones = BTreeSet::new();
    for group in objects.groups() {
        for zone in objects.server_of(group).into_iter().flat_map(ServerSpec::volume_zones) {
            if zone.from.is("Machine") {
                zones.extend(hardware::zones(facts, group));
            }
            zones.extend(zone.name.get());
        }
    }
    zones
}

/// Tells the operator where the cluster will not behave as its labels or its old driver suggest.
pub(crate) fn note_differences(facts: &Facts, driver: Driver, report: &mut Report) {
    let names = facts.label_names.iter().map(String::as_str);
    let ignored = Vec::from_iter(names.filter(|name| magnum::has_ignored_label(driver.word(), name)));
    if !ignored.is_empty() {
        report.notes.push(format!(
            "{} has ignored these labels, which stay without effect until the tenant changes them: {}",
            driver.word(),
            ignored.join(", ")
        ));
    }
    let ranges = allowed_ranges(facts);
    if !ranges.is_empty() {
        report.notes.push(format!(
            "its API admits only {}; each member must call from there until commit adds \
             drivers.openstack.api_cidr",
            ranges.join(", ")
        ));
    }
    if is_autoscaled(&facts.objects) {
        let note = "it stays autoscaled only if the members have autoscaler.advertise, and its masters can \
                    pull the autoscaler's image";
        report.notes.push(note.to_owned());
        for row in facts.groups.iter().filter(|row| row.max_node_count.is_some()) {
            let mut sets = facts.objects.deployments.iter();
            if sets.any(|set| groups::is_for(driver, set, row) && bounds(set).is_none()) {
                report.notes.push(format!(
                    "{} has bounds in Magnum, but is not autoscaled; both become its present size, which can \
                     change only after the commit",
                    row.name.as_str()
                ));
            }
        }
    }
}
