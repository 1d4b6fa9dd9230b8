//! The requests that the Heat driver supports, and the labels and fields that reach its stacks.

use std::net::Ipv4Addr;

use model::{
    driver::{Capabilities, Setting, Subject},
    nodegroup::NodeGroup,
};

use super::{
    NAME,
    coe::{self, Coe},
    node_labels, parameters,
};
use crate::desired::DesiredCluster;

const KUBERNETES: &str = "kubernetes";

/// The service range of the boot scripts.
const SERVICE_RANGE: (Ipv4Addr, u32) = (Ipv4Addr::new(10, 254, 0, 0), 16);

/// The declaration of the driver `heat`.
#[derive(Debug)]
pub struct HeatCapabilities;

impl Capabilities for HeatCapabilities {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coes(&self) -> &'static [&'static str] {
        &coe::NAMES
    }

    fn is_default_for(&self, _coe: &str) -> bool {
        true
    }

    fn accepts_any_image(&self) -> bool {
        true
    }

    fn uses_trust(&self) -> bool {
        true
    }

    fn honours(&self, Subject { cluster, template }: Subject<'_>, setting: Setting<'_>) -> bool {
        let (kubernetes, own_network) = (template.coe == KUBERNETES, cluster.fixed_network.is_none());
        match setting {
            Setting::Label("auto_healing_enabled" | "master_lb_floating_ip_enabled" | "docker_volume_type")
            | Setting::Group("flavor_id" | "image_id" | "docker_volume_size" | "docker_volume_type")
            | Setting::Field(
                "keypair"
                | "flavor_id"
                | "master_flavor_id"
                | "docker_volume_size"
                | "fixed_network"
                | "master_lb_enabled"
                | "server_type"
                | "external_network_id"
                | "apiserver_port"
                | "http_proxy"
                | "https_proxy"
                | "no_proxy",
            ) => true,
            Setting::Label("flannel_network_cidr") | Setting::Field("discovery_url") | Setting::Group("node_labels" | "node_taints") => {
                kubernetes
            }
            Setting::Label("fixed_subnet_cidr") | Setting::Field("dns_nameserver") => own_network,
            Setting::Field("fixed_subnet") => !own_network,
            // Kubernetes needs the Cinder CSI plugin, which is not installed.
            Setting::Field("volume_driver") => !kubernetes,
            _ => false,
        }
    }

    fn check_create(&self, subject: Subject<'_>, _master_count: u32) -> Result<(), String> {
        let Subject { cluster, template } = subject;
        parameters::check(&desired(subject)).map_err(|error| error.to_string())?;
        // Each of these becomes one line of the boot script's settings.
        let lines = [
            ("discovery_url", &cluster.discovery_url),
            ("http_proxy", &template.http_proxy),
            ("https_proxy", &template.https_proxy),
            ("no_proxy", &template.no_proxy),
        ];
        if let Some((field, _)) = lines.iter().find(|(_, value)| value.as_ref().is_some_and(|value| value.contains(char::is_control))) {
            return Err(format!("{field} must not contain line breaks or other control characters"));
        }
        // The controller manager gives each node a /24 of the pod range, and at most 2^16 of them.
        if let Some(pods) = range(subject, "flannel_network_cidr", 24)?.filter(|_| template.coe == KUBERNETES)
            && overlap(pods, SERVICE_RANGE)
        {
            return Err(format!("label flannel_network_cidr overlaps the service range {}/{}", SERVICE_RANGE.0, SERVICE_RANGE.1));
        }
        range(subject, "fixed_subnet_cidr", 29).map(drop)
    }

    fn check_new_group(&self, subject: Subject<'_>, group: &NodeGroup) -> Result<(), String> {
        parameters::volume(&desired(subject), group.docker_volume_size).map(drop).map_err(|error| error.to_string())
    }

    fn check_node_labels(&self, subject: Subject<'_>, group: &NodeGroup) -> Result<(), String> {
        if subject.template.coe != KUBERNETES {
            return Ok(());
        }
        node_labels::labels(group).and_then(|_| node_labels::taints(group)).map_err(|error| error.to_string())?;
        let mut observed = std::collections::BTreeSet::new();
        match group.node_taints.iter().find(|taint| !observed.insert((&taint.key, &taint.effect))) {
            Some(taint) => Err(format!("node_taints has the key {:?} twice with the effect {}", taint.key, taint.effect)),
            None => Ok(()),
        }
    }

    fn check_upgrade(&self, Subject { cluster, template }: Subject<'_>, masters: bool) -> Result<(), String> {
        if masters && cluster.docker_volume_size.is_none() && Coe::of(&template.coe).is_ok_and(|coe| coe.stateful) {
            return Err(
                "cannot upgrade: the cluster was created without docker_volume_size, so rebuilding its masters would erase its state; \
                        create a new cluster instead"
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn check_ca_rotation(&self) -> Result<(), String> {
        Ok(())
    }

    fn check_credential_rotation(&self, has_trust: bool) -> Result<(), String> {
        if has_trust {
            return Ok(());
        }
        Err("cannot rotate credentials: a cluster of driver heat needs a new Keystone trust, which requires a caller from the cluster's \
             project and the setting keystone.trustee_domain_name"
            .to_owned())
    }

    fn check_kubeconfig(&self) -> Result<(), String> {
        Ok(())
    }
}

fn desired(Subject { cluster, template }: Subject<'_>) -> DesiredCluster {
    DesiredCluster { coe: template.coe.clone(), spec: cluster.clone(), template: template.clone(), ..DesiredCluster::default() }
}

/// The IPv4 range of a label, if it is set.
fn range(subject: Subject<'_>, label: &str, longest_prefix: u32) -> Result<Option<(Ipv4Addr, u32)>, String> {
    let Some(text) = parameters::label(subject.cluster, label) else { return Ok(None) };
    let parsed = text.split_once('/').and_then(|(address, prefix)| Some((address.parse().ok()?, prefix.parse().ok()?)));
    match parsed.filter(|(_, prefix)| (8..=longest_prefix).contains(prefix)) {
        Some(range) => Ok(Some(range)),
        None => Err(format!("label {label} must be an IPv4 CIDR with a prefix length from 8 to {longest_prefix}, such as 10.100.0.0/16")),
    }
}

fn overlap(one: (Ipv4Addr, u32), other: (Ipv4Addr, u32)) -> bool {
    (one.0.to_bits() ^ other.0.to_bits()).leading_zeros() >= one.1.min(other.1)
}
