//! The checks of requests that do not depend on how the servers are created.

use drivers_core::DesiredCluster;
use model::{
    cluster::master::MIN_MASTERS,
    driver::{Setting, Subject},
    network::{Cidr, ClusterRanges},
    nodegroup::NodeGroup,
};

use super::{kubeadm, node_labels};

/// The name of the COE.
pub const KUBERNETES: &str = "kubernetes";

/// Whether a label or field has an effect on a cluster whose API uses TLS.
pub fn honours(driver: &str, subject: Subject<'_>, setting: Setting<'_>) -> bool {
    let kubernetes = subject.template.coe == KUBERNETES;
    let own_network = subject.cluster.fixed_network.is_none();
    match setting {
        Setting::Group("flavor_id" | "image_id" | "docker_volume_size")
        | Setting::Field(
            "keypair" | "flavor_id" | "master_flavor_id" | "docker_volume_size" | "server_type",
        )
        | Setting::Field("fixed_network" | "master_lb_enabled" | "external_network_id" | "apiserver_port")
        | Setting::Field("http_proxy" | "https_proxy" | "no_proxy") => true,
        Setting::Field("discovery_url" | "network_driver" | "insecure_registry")
        | Setting::Group("node_labels" | "node_taints") => kubernetes,
        Setting::Field("dns_nameserver") => own_network,
        Setting::Field("fixed_subnet") => !own_network,
        Setting::Field("volume_driver") => {
            !kubernetes || labels::CINDER_CSI_ENABLED.is_on_in(subject.cluster)
        }
        _ => labels::honours(driver, subject, setting),
    }
}

/// Returns the nodes' subnet, unless the user provides it.
pub fn own_subnet(Subject { cluster, .. }: Subject<'_>) -> Option<Cidr> {
    labels::FIXED_SUBNET_CIDR.cidr(&cluster.labels).ok().filter(|_| cluster.fixed_network.is_none())
}

/// Returns the ranges of a Kubernetes cluster whose labels are valid.
pub fn ranges(Subject { cluster, template }: Subject<'_>) -> Option<ClusterRanges> {
    kubeadm::ranges(&cluster.labels, template.network_driver.as_deref())
        .ok()
        .filter(|_| template.coe == KUBERNETES)
}

/// Checks the fields that each become one line of the boot script's settings.
pub fn check_script_settings(Subject { cluster, template }: Subject<'_>) -> Result<(), String> {
    let lines = [
        ("discovery_url", &cluster.discovery_url),
        ("http_proxy", &template.http_proxy),
        ("https_proxy", &template.https_proxy),
        ("no_proxy", &template.no_proxy),
    ];
    if let Some((field, _)) =
        lines.iter().find(|(_, value)| value.as_ref().is_some_and(|value| value.contains(char::is_control)))
    {
        return Err(format!("{field} must not contain line breaks or other control characters"));
    }
    Ok(())
}

/// Fails if a kubelet would reject the group's node labels or taints.
pub fn check_node_labels(group: &NodeGroup) -> Result<(), String> {
    node_labels::labels(group).and_then(|_| node_labels::taints(group)).map_err(|error| error.to_string())?;
    let mut observed = std::collections::BTreeSet::new();
    match group.node_taints.iter().find(|taint| !observed.insert((&taint.key, &taint.effect))) {
        Some(taint) => {
            Err(format!("node_taints has the key {:?} twice with the effect {}", taint.key, taint.effect))
        }
        None => Ok(()),
    }
}

/// Fails if new servers for this many masters would lack the cluster's state.
pub fn check_state_survives(
    Subject { cluster, template }: Subject<'_>,
    masters: u32,
    remedy: &str,
) -> Result<(), String> {
    // Three Kubernetes masters may be able to rejoin each other; the driver tells, before any node is
    // touched.
    let etcd_survives = template.coe == KUBERNETES
        && (masters >= MIN_MASTERS
            || labels::ETCD_VOLUME_SIZE.given(&cluster.labels).is_some_and(|size| size != "0"));
    if masters > 0 && cluster.docker_volume_size.is_none() && !etcd_survives {
        let volumes = if template.coe == KUBERNETES {
            "docker_volume_size or etcd_volume_size"
        } else {
            "docker_volume_size"
        };
        return Err(format!(
            "cannot upgrade: without {volumes}, new masters would lack the cluster's state; {remedy}"
        ));
    }
    Ok(())
}

/// Fails unless the request delegates a new trust.
pub fn check_credential_rotation(driver: &str, has_trust: bool) -> Result<(), String> {
    if has_trust {
        return Ok(());
    }
    Err(format!(
        "cannot rotate credentials: a cluster of driver {driver} needs a new Keystone trust, which requires \
         a caller from the cluster's project and the setting keystone.trustee_domain_name"
    ))
}

/// Returns the cluster of a request, without an ID or node groups.
pub fn desired(Subject { cluster, template }: Subject<'_>) -> DesiredCluster {
    DesiredCluster {
        coe: template.coe.clone(),
        spec: cluster.clone(),
        template: template.clone(),
        ..DesiredCluster::default()
    }
}
