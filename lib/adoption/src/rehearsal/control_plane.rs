//! The settings of a master's static pods and of kubeadm.
//!
//! The old side is what the pods run with. The new side is what kubeadm makes of our configuration: its own
//! flags, which `kubeadm-flags.txt` lists, and ours in place of those with the same name.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::{NextNode, Profile, set};
use crate::{
    Error, Facts, flags,
    foreign::{
        self,
        kubernetes::{COMPONENTS, StaticPod},
    },
    settings,
};

const KUBEADM_FLAGS: &str = include_str!("kubeadm-flags.txt");
/// The volumes that kubeadm gives the components by itself. Those with CAs depend on the image.
const KUBEADM_VOLUMES: &str = "k8s-certs kubeconfig flexvolume-dir etcd-certs etcd-data ca-certs etc-pki \
                               etc-ca-certificates etc-pki-ca-trust etc-pki-tls-certs usr-share-ca-certificates \
                               usr-local-share-ca-certificates";
/// kubeadm stores these, whether or not they were given.
const DEFAULTS: [(&str, &str); 6] = [
    ("caCertificateValidityPeriod", "87600h0m0s"),
    ("certificateValidityPeriod", "8760h0m0s"),
    ("certificatesDir", "/etc/kubernetes/pki"),
    ("encryptionAlgorithm", "RSA-2048"),
    ("etcd.local.dataDir", "/var/lib/etcd"),
    ("networking.dnsDomain", "cluster.local"),
];

/// A component's section of a `ClusterConfiguration`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Section {
    extra_args: Vec<Argument>,
    extra_volumes: Vec<Volume>,
}

#[derive(Deserialize)]
struct Argument {
    name: String,
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Volume {
    host_path: String,
    mount_path: String,
}

/// Adds the settings of the master with this Node to `old`, and those of its successor to `new`.
pub(super) fn add(
    facts: &Facts,
    node: &str,
    next: &NextNode,
    old: &mut Profile,
    new: &mut Profile,
) -> Result<(), Error> {
    add_configuration(old, &facts.configuration);
    add_configuration(new, &next.configuration);
    for component in COMPONENTS {
        let pod = facts.static_pods.iter().find(|pod| pod.node == node && pod.component == component);
        let pod =
            pod.ok_or_else(|| Error::Refused(format!("the master {node} has no pod of {component}")))?;
        let running = flags::effective(flags::parse(&pod.command));
        let section = section(&next.configuration, component)?;

        let mut coming = of_kubeadm(component, &running, new);
        let own = section.extra_args.iter().map(|flag| (flag.name.as_str(), flag.value.as_str()));
        coming.extend(flags::effective(own));
        if component == "kube-apiserver" {
            coming.extend(next.patched_flags.iter().map(|(name, value)| (name.as_str(), value.clone())));
        }
        for (profile, flags) in [(&mut *old, &running), (&mut *new, &coming)] {
            for (name, value) in flags {
                set(profile, &format!("{component}.{name}"), value);
            }
        }
        add_mounts(pod, &section, old, new);
    }
    Ok(())
}

fn section(configuration: &Value, component: &str) -> Result<Section, Error> {
    let section = match component {
        "kube-apiserver" => &configuration["apiServer"],
        "kube-controller-manager" => &configuration["controllerManager"],
        "kube-scheduler" => &configuration["scheduler"],
        _ => &configuration["etcd"]["local"],
    };
    if section.is_null() {
        return Ok(Section::default());
    }
    Ok(foreign::parse("the next master's ClusterConfiguration", section)?)
}

/// Returns the flags that kubeadm would give the successor of a component that runs with `running`. `next` has
/// the successor's `ClusterConfiguration`.
fn of_kubeadm(
    component: &str,
    running: &BTreeMap<&str, String>,
    next: &Profile,
) -> BTreeMap<&'static str, String> {
    let mut flags = BTreeMap::new();
    for word in settings::words(KUBEADM_FLAGS, component) {
        let (name, default) = word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
        // The list covers several versions of kubeadm, and the next master begins with the same one.
        let Some(present) = running.get(name) else { continue };
        let value = match default {
            None => present.clone(),
            Some(value) => match value.split_once('$') {
                Some((start, field)) => {
                    let end = next.get(&format!("kubeadm.{field}")).map_or("", String::as_str);
                    format!("{start}{end}")
                }
                None => value.to_owned(),
            },
        };
        flags.insert(name, value);
    }
    flags
}

fn add_mounts(pod: &StaticPod, next: &Section, old: &mut Profile, new: &mut Profile) {
    let setting = |path: &str| format!("{}.mount:{path}", pod.component);
    for mount in &pod.mounts {
        if KUBEADM_VOLUMES.split_whitespace().all(|name| name != mount.name) {
            old.insert(setting(&mount.path), mount.host_path.clone());
        }
    }
    for volume in &next.extra_volumes {
        new.insert(setting(&volume.mount_path), volume.host_path.clone());
    }
}

/// Adds the fields of a `ClusterConfiguration` that no pod shows.
fn add_configuration(profile: &mut Profile, configuration: &Value) {
    for (path, value) in DEFAULTS {
        set(profile, &format!("kubeadm.{path}"), value);
    }
    settings::visit(configuration, "", &mut |path, value| {
        let is_in_pods = path.contains(".extraArgs[]") || path.contains(".extraVolumes[]");
        // The image decides the version.
        if is_in_pods || path == "kubernetesVersion" {
            return;
        }
        match path.split_once("[]") {
            Some((list, _)) => set(profile, &format!("kubeadm.{list}:{value}"), "the item"),
            None => set(profile, &format!("kubeadm.{path}"), value.trim_end_matches('/')),
        }
    });
}
