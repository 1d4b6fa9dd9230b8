//! The settings that masters and workers both have: those of their servers, their kubelets and their files.

use std::{collections::BTreeMap, ops::RangeInclusive};

use data_encoding::HEXLOWER;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{NextNode, NextVolume, OldNode, Profile, set};
use crate::{
    Error, Facts, Originals,
    description::File,
    flags,
    foreign::{
        cluster_api::{BlockDevice, Machine, Role, ServerSpec, Volume},
        only,
    },
    hardware::{CONTAINERS_DEVICE, ETCD_DEVICE},
    inheritance::{self, NODE_LABELS},
    observed,
};

pub(super) const BOOT_VOLUME: &str = "boot_volume";
pub(super) const ETCD_VOLUME: &str = "etcd_volume";
pub(super) const CONTAINERS_VOLUME: &str = "containers_volume";
/// The end of the value of a block device that is no volume.
pub(super) const LOCAL: &str = "of the flavor's ephemeral disk";
const FLAVOR: &str = "flavor";
const ZONE: &str = "zone";
const SECURITY_GROUPS: &str = "security_groups";
const PROXY_FILE: &str = "/etc/systemd/system/containerd.service.d/proxy.conf";

impl<'a> OldNode<'a> {
    /// The zone that Cluster API asks Nova for.
    pub(super) fn zone(self) -> Option<&'a str> {
        match (self.machine, &self.group.role) {
            (Some(machine), _) => machine.spec.failure_domain.get(),
            (None, Role::Workers { failure_domain, .. }) => failure_domain.get(),
            (None, Role::Masters { .. }) => None,
        }
    }

    fn labels(self) -> &'a BTreeMap<String, String> {
        self.machine.map_or(&self.group.machine_labels, |machine| &machine.metadata.labels)
    }
}

/// Describes a node as Cluster API has asked for it.
pub(super) fn created(facts: &Facts, originals: &Originals, old: OldNode<'_>) -> Result<Profile, Error> {
    let objects = &facts.objects;
    let server = match old.machine {
        Some(machine) => objects.server_of_machine(machine),
        None => objects.server_of(old.group),
    };
    let mut profile = Profile::new();
    add_server(&mut profile, server.ok_or(Error::Lacks("/flavor"))?, old.zone());
    if let Some(cluster) = only(&objects.openstack_clusters) {
        let status = &cluster.status;
        let is_master = old.group.is_control_plane();
        let group =
            if is_master { &status.control_plane_security_group } else { &status.worker_security_group };
        set(&mut profile, SECURITY_GROUPS, group.id.as_str());
    }
    switch(&mut profile, "healing", objects.health_checks.iter().any(|check| check.covers(old.labels())));
    add_bounds(&mut profile, observed::bounds(old.group));

    // Only the originals have the files' contents.
    let group = originals.objects.groups().find(|group| group.title() == old.group.title());
    let kubeadm = group.and_then(|group| originals.objects.kubeadm_of(group));
    let kubeadm = kubeadm.ok_or(Error::Lacks("/joinConfiguration"))?;
    let kubelet = kubeadm.kubelet_flags().iter().map(|(name, value)| (name.as_str(), value.as_str()));
    add_kubelet(&mut profile, kubelet);
    add_labels(&mut profile, &inheritance::node_labels(old.labels(), Some(kubeadm)));
    for file in &kubeadm.files {
        match file.path.as_str() {
            // Earlier releases of magnum-cluster-api write an empty one if there is no proxy.
            PROXY_FILE => {
                switch(&mut profile, "proxy", !file.content.is_empty() || file.content_from.is_some())
            }
            // They only create a directory or a list.
            path if path.ends_with("/.keepdir") || path.ends_with("/.placeholder") => {}
            path => set(&mut profile, &format!("file:{path}"), "the file"),
        }
    }
    add_files(&mut profile, &inheritance::files(&originals.objects, Some(kubeadm))?);
    Ok(profile)
}

/// Adds what users or other controllers have done to a server and its Node since their creation.
pub(super) fn with_later_changes(facts: &Facts, old: OldNode<'_>, mut profile: Profile) -> Profile {
    let name = old.machine.and_then(Machine::node);
    if let Some(node) = facts.nodes.iter().find(|node| Some(node.name.as_str()) == name) {
        for key in &node.taints {
            set(&mut profile, &format!("taint:{key}"), "the taint");
        }
    }
    let Some(server) = old.machine.and_then(|machine| facts.server(machine.server()?)) else {
        return profile;
    };
    set(&mut profile, FLAVOR, server.flavor.original_name.as_str());
    // Every server is in some zone.
    if profile.contains_key(ZONE) {
        set(&mut profile, ZONE, server.zone.as_str());
    }
    let Some(port) = facts.ports_of(&server.id).first().copied() else { return profile };
    if let Some(groups) = &port.security_groups {
        profile.remove(SECURITY_GROUPS);
        add_security_groups(&mut profile, groups);
    }
    let pairs = Vec::from_iter(port.allowed_address_pairs.iter().map(|pair| pair.ip_address.as_str()));
    set(&mut profile, "address_pairs", &pairs.join(", "));
    profile
}

pub(super) fn next(node: &NextNode, is_master: bool) -> Profile {
    let mut profile = Profile::new();
    set(&mut profile, FLAVOR, &node.flavor);
    set(&mut profile, "image", &node.image);
    set(&mut profile, ZONE, node.zone.as_deref().unwrap_or_default());
    add_volume(&mut profile, BOOT_VOLUME, node.boot_volume.as_ref());
    let data_volume = if is_master { ETCD_VOLUME } else { CONTAINERS_VOLUME };
    add_volume(&mut profile, data_volume, node.data_volume.as_ref());
    add_hints(&mut profile, &node.hints);
    set(&mut profile, "server_group", node.server_group.as_deref().unwrap_or_default());
    add_security_groups(&mut profile, &node.security_groups);
    switch(&mut profile, "config_drive", node.config_drive);
    switch(&mut profile, "floating_ip", node.has_floating_ip);
    switch(&mut profile, "ssh_key", node.has_ssh_key);
    switch(&mut profile, "proxy", node.has_proxy);
    switch(&mut profile, "healing", node.is_healed);
    add_bounds(&mut profile, node.bounds.clone());

    add_kubelet(&mut profile, node.kubelet.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let mut labels = BTreeMap::new();
    for (_, list) in node.kubelet.iter().filter(|(name, _)| name == NODE_LABELS) {
        let pairs = list.split(',').filter_map(|label| label.split_once('='));
        labels.extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    labels.extend(node.node_labels.clone());
    add_labels(&mut profile, &labels);
    add_files(&mut profile, &node.files);
    profile
}

fn add_server(profile: &mut Profile, server: &ServerSpec, zone: Option<&str>) {
    set(profile, FLAVOR, server.flavor.as_str());
    set(profile, "image", server.image.id.as_str());
    set(profile, ZONE, zone.unwrap_or_default());
    set(profile, "server_group", server.server_group.id.as_str());
    switch(profile, "config_drive", server.config_drive);
    switch(profile, "ssh_key", server.ssh_key_name.get().is_some());
    add_hints(profile, &server.hints());
    let boot_volume = volume(server.root_volume.size_gib, &server.root_volume, zone);
    add_volume(profile, BOOT_VOLUME, boot_volume.as_ref());
    for device in &server.additional_block_devices {
        add_device(profile, device, zone);
    }
}

fn add_device(profile: &mut Profile, device: &BlockDevice, zone: Option<&str>) {
    let setting = match device.name.as_str() {
        ETCD_DEVICE => ETCD_VOLUME.to_owned(),
        CONTAINERS_DEVICE => CONTAINERS_VOLUME.to_owned(),
        other => format!("volume:{other}"),
    };
    if device.is_local() {
        set(profile, &setting, &format!("{} GiB {LOCAL}", device.size_gib.unwrap_or_default()));
    } else {
        add_volume(profile, &setting, volume(device.size_gib, &device.storage.volume, zone).as_ref());
    }
}

fn volume(size_gb: Option<u64>, old: &Volume, servers_zone: Option<&str>) -> Option<NextVolume> {
    let wish = &old.availability_zone;
    let zone = if wish.from.is("Machine") { servers_zone } else { wish.name.get() };
    let size_gb = size_gb.filter(|size| *size > 0)?;
    Some(NextVolume { size_gb, volume_type: old.kind.owned(), zone: zone.map(str::to_owned) })
}

fn add_volume(profile: &mut Profile, setting: &str, volume: Option<&NextVolume>) {
    let Some(NextVolume { size_gb, volume_type, zone }) = volume else { return };
    let of_type = volume_type.as_ref().map(|name| format!(" of the type {name}")).unwrap_or_default();
    let in_zone = zone.as_ref().map(|name| format!(" in the zone {name}")).unwrap_or_default();
    set(profile, setting, &format!("{size_gb} GiB{of_type}{in_zone}"));
}

fn add_hints(profile: &mut Profile, hints: &BTreeMap<String, Value>) {
    for (name, value) in hints {
        set(profile, &format!("hint:{name}"), &value.to_string());
    }
}

fn add_security_groups(profile: &mut Profile, groups: &[String]) {
    let mut groups = groups.to_vec();
    groups.sort();
    set(profile, SECURITY_GROUPS, &groups.join(","));
}

/// An autoscaler has nothing to do for a group with one permitted size.
fn add_bounds(profile: &mut Profile, bounds: Option<RangeInclusive<u32>>) {
    if let Some(bounds) = bounds.filter(|bounds| bounds.start() < bounds.end()) {
        set(profile, "autoscaling", &format!("{} to {} nodes", bounds.start(), bounds.end()));
    }
}

fn add_kubelet<'a>(profile: &mut Profile, given: impl Iterator<Item = (&'a str, &'a str)>) {
    for (name, value) in flags::effective(given.filter(|(name, _)| *name != NODE_LABELS)) {
        set(profile, &format!("kubelet.{name}"), &value);
    }
}

/// A label may be empty, so its value is quoted.
fn add_labels(profile: &mut Profile, labels: &BTreeMap<String, String>) {
    for (name, value) in labels {
        set(profile, &format!("label:{name}"), &format!("{value:?}"));
    }
}

/// A file may hold a secret, so only a digest is shown.
fn add_files(profile: &mut Profile, files: &[File]) {
    for File { path, base64, .. } in files.iter().filter(|file| !file.path.ends_with("/.keepdir")) {
        let digest = HEXLOWER.encode(&Sha256::digest(base64));
        set(profile, &format!("file:{path}"), &format!("the content {digest:.8}"));
    }
}

fn switch(profile: &mut Profile, setting: &str, is_on: bool) {
    if is_on {
        set(profile, setting, "on");
    }
}
