//! The checks of requests that do not depend on how the servers are created.

use std::net::Ipv4Addr;

use model::{
    cluster::master::MIN_MASTERS,
    defaults,
    driver::{Setting, Subject},
    network::{Cidr, ClusterRanges},
    nodegroup::NodeGroup,
};

use super::{addons, kubeadm, labels, node_labels};
use crate::desired::DesiredCluster;

pub(crate) const KUBERNETES: &str = "kubernetes";

/// The nodes' subnet, unless a label sets another. Heat's `template/cluster.yaml` has the same default.
const DEFAULT_SUBNET: Cidr = Cidr(Ipv4Addr::new(10, 0, 0, 0), 24);

/// Whether a label or field has an effect on a cluster whose API uses TLS.
pub(crate) fn honours(Subject { cluster, template }: Subject<'_>, setting: Setting<'_>) -> bool {
    let (kubernetes, own_network) = (template.coe == KUBERNETES, cluster.fixed_network.is_none());
    let enabled = |label| labels::get(&cluster.labels, label).and_then(defaults::boolean) == Some(true);
    match setting {
        Setting::Label("auto_healing_enabled" | "auto_healing_controller" | "master_lb_floating_ip_enabled")
        | Setting::Group("flavor_id" | "image_id" | "docker_volume_size")
        | Setting::Label("docker_volume_type" | "availability_zone" | "boot_volume_size" | "boot_volume_type")
        | Setting::Group("docker_volume_type" | "availability_zone" | "boot_volume_size" | "boot_volume_type")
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
        Setting::Label(
            "service_cluster_ip_range"
            | "kube_tag"
            | "container_infra_prefix"
            | "admission_control_list"
            | "kubelet_options"
            | "kubeapi_options"
            | "kubecontroller_options"
            | "kubescheduler_options"
            | "etcd_volume_size"
            | "etcd_volume_type"
            | "server_group_policies",
        )
        | Setting::Field("discovery_url" | "network_driver" | "insecure_registry")
        | Setting::Group("node_labels" | "node_taints" | "server_group_policies") => kubernetes,
        Setting::Label("octavia_provider" | "octavia_lb_algorithm" | "octavia_lb_healthcheck") => {
            cluster.master_lb_enabled || (kubernetes && enabled("cloud_provider_enabled"))
        }
        Setting::Label(name) if labels::ALLOWED_CIDRS.contains(&name) => true,
        Setting::Label("fixed_subnet_cidr") | Setting::Field("dns_nameserver") => own_network,
        Setting::Field("fixed_subnet") => !own_network,
        // In Kubernetes, the label cinder_csi_enabled installs the volume driver.
        Setting::Field("volume_driver") => !kubernetes || enabled("cinder_csi_enabled"),
        Setting::Label(name) => {
            kubernetes && (addons::honours(name) || name == kubeadm::pod_range_label(&cluster.labels, template.network_driver.as_deref()))
        }
        _ => false,
    }
}

pub(crate) fn own_subnet(Subject { cluster, .. }: Subject<'_>) -> Option<Cidr> {
    let subnet = labels::get(&cluster.labels, "fixed_subnet_cidr").map_or(Some(DEFAULT_SUBNET), Cidr::parse);
    subnet.filter(|_| cluster.fixed_network.is_none())
}

pub(crate) fn ranges(Subject { cluster, template }: Subject<'_>) -> Option<ClusterRanges> {
    kubeadm::ranges(&cluster.labels, template.network_driver.as_deref()).ok().filter(|_| template.coe == KUBERNETES)
}

pub(crate) fn check_script_settings(Subject { cluster, template }: Subject<'_>) -> Result<(), String> {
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
    Ok(())
}

pub(crate) fn check_node_labels(group: &NodeGroup) -> Result<(), String> {
    node_labels::labels(group).and_then(|_| node_labels::taints(group)).map_err(|error| error.to_string())?;
    let mut observed = std::collections::BTreeSet::new();
    match group.node_taints.iter().find(|taint| !observed.insert((&taint.key, &taint.effect))) {
        Some(taint) => Err(format!("node_taints has the key {:?} twice with the effect {}", taint.key, taint.effect)),
        None => Ok(()),
    }
}

/// Fails if new servers for this many masters would lack the cluster's state.
pub(crate) fn check_state_survives(Subject { cluster, template }: Subject<'_>, masters: u32) -> Result<(), String> {
    // Three Kubernetes masters may be able to rejoin each other; the driver tells, before any node is touched.
    let etcd_survives = template.coe == KUBERNETES
        && (masters >= MIN_MASTERS || labels::get(&cluster.labels, "etcd_volume_size").is_some_and(|size| size != "0"));
    if masters > 0 && cluster.docker_volume_size.is_none() && !etcd_survives {
        return Err(
            "cannot upgrade: the cluster was created without docker_volume_size, so rebuilding its masters would erase its state; \
                    create a new cluster instead"
                .to_owned(),
        );
    }
    Ok(())
}

pub(crate) fn check_credential_rotation(driver: &str, has_trust: bool) -> Result<(), String> {
    if has_trust {
        return Ok(());
    }
    Err(format!(
        "cannot rotate credentials: a cluster of driver {driver} needs a new Keystone trust, which requires a caller from the cluster's \
         project and the setting keystone.trustee_domain_name"
    ))
}

pub(crate) fn desired(Subject { cluster, template }: Subject<'_>) -> DesiredCluster {
    DesiredCluster { coe: template.coe.clone(), spec: cluster.clone(), template: template.clone(), ..DesiredCluster::default() }
}
