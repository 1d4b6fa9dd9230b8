//! Matches Magnum's node groups with the control plane and the MachineDeployments, and those with their
//! Machines.

use crate::{
    Code, Driver, Facts, Group, Report,
    foreign::{
        Objects,
        cluster_api::{CONTROL_PLANE, Cluster, MachineGroup, Role},
        openstack::MagnumGroup,
        shown,
    },
};

pub(crate) fn check(facts: &Facts, cluster: &Cluster, driver: Driver, report: &mut Report) {
    let objects = &facts.objects;
    let control_plane = cluster.spec.control_plane_ref.as_ref();
    if !control_plane.is_some_and(|reference| objects.has(reference)) {
        report.refuse(Code::Mismatch, format!("the Cluster has no {CONTROL_PLANE}"));
    }
    for set in objects.groups() {
        let count = facts.groups.iter().filter(|group| is_for(driver, set, group)).count();
        if count != 1 {
            let reason = format!("the {} belongs to {count} of Magnum's node groups", set.title());
            report.refuse(Code::Mismatch, reason);
        }
        check_set(objects, set, report);
    }
    for group in &facts.groups {
        check_group(objects, driver, group, report);
    }
    for machine in &objects.machines {
        if !objects.groups().any(|set| set.owns(machine)) {
            let reason = format!("the Machine {} is in no node group", machine.metadata.name);
            report.refuse(Code::Mismatch, reason);
        }
    }
}

/// Whether a control plane or a MachineDeployment is that of one of Magnum's node groups.
pub(crate) fn is_for(driver: Driver, set: &MachineGroup, group: &MagnumGroup) -> bool {
    if set.is_control_plane() {
        return group.is_master();
    }
    let is_workers = group.role.get().is_some() && !group.is_master();
    is_workers && group.name.get().is_some_and(|name| driver.deploys(set, name))
}

fn check_group(objects: &Objects, driver: Driver, group: &MagnumGroup, report: &mut Report) {
    let name = group.name.to_string();
    let sets = Vec::from_iter(objects.groups().filter(|set| is_for(driver, set, group)));
    let [set] = sets[..] else {
        let reason = format!("Cluster API lacks a single counterpart of the node group {name}");
        return report.refuse(Code::Mismatch, reason);
    };
    let size = objects.machines_of(set).count();
    if group.node_count != Some(size) {
        let recorded = shown(group.node_count);
        report.notes.push(format!("the size of {name} is {size}, although Magnum shows {recorded}"));
    }
    if set.is_control_plane() && size.is_multiple_of(2) {
        report.refuse(Code::Machine, format!("the cluster has {size} masters, and needs an odd number"));
    }
    report.groups.push(Group { name, size });
}

fn check_set(objects: &Objects, set: &MachineGroup, report: &mut Report) {
    let title = set.title();
    let size = objects.machines_of(set).count();
    let updated = set.updated_replicas;
    if set.replicas != Some(size) || set.replicas != Some(updated) {
        let wanted = shown(set.replicas);
        let reason =
            format!("the {title} wants {wanted} Machines, and has {size}, of which {updated} are up to date");
        report.refuse(Code::Busy, reason);
    }
    let has_kubeadm = match &set.role {
        Role::Masters { .. } => true,
        Role::Workers { kubeadm_template, .. } => {
            kubeadm_template.as_ref().is_some_and(|template| objects.has(template))
        }
    };
    if !has_kubeadm || !objects.has(&set.server_template) {
        report.refuse(Code::Mismatch, format!("a template of the {title} is missing, or of an unknown kind"));
    }
}
