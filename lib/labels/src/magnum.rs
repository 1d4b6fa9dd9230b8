//! Which of our labels and fields Magnum's two Cluster API drivers read. The lists are from the source of
//! magnum-cluster-api 0.41 and magnum-capi-helm 1.4.

/// The name of magnum-capi-helm as the source of an adopted cluster.
pub const CAPI_HELM: &str = "magnum-capi-helm";
/// That of magnum-cluster-api.
pub const CLUSTER_API: &str = "magnum-cluster-api";

const OF_BOTH: &str = "auto_healing_enabled auto_scaling_enabled boot_volume_size boot_volume_type \
                       etcd_volume_size etcd_volume_type fixed_subnet_cidr keystone_auth_enabled \
                       master_lb_floating_ip_enabled max_node_count min_node_count octavia_lb_algorithm \
                       octavia_lb_healthcheck octavia_provider";
const OF_CAPI_HELM: &str = "api_master_lb_allowed_cidrs extra_network_name extra_network_names";
const OF_CLUSTER_API: &str = "admission_control_list api_server_cert_sans api_server_floating_ip \
                              audit_log_enabled audit_log_max_age audit_log_max_backup audit_log_max_size \
                              availability_zone calico_ipv4pool calico_tag cilium_ipv4pool cilium_tag \
                              cinder_csi_enabled cinder_csi_plugin_tag cloud_provider_tag \
                              container_infra_prefix control_plane_availability_zones csi_attacher_tag \
                              csi_liveness_probe_tag csi_node_driver_registrar_tag csi_provisioner_tag \
                              csi_resizer_tag csi_snapshotter_tag docker_volume_type kube_tag oidc_client_id \
                              oidc_groups_claim oidc_groups_prefix oidc_issuer_url oidc_username_claim \
                              oidc_username_prefix server_group_policies service_cluster_ip_range";
/// Magnum has no such labels, so they were set for Jeroboam. None changes a node or the cloud.
const OF_THE_MEMBERS: &str = "etcd_snapshot_interval etcd_snapshot_retention maintenance_window";

/// Whether a label that has an effect here had none with this driver.
pub fn has_ignored_label(driver: &str, name: &str) -> bool {
    let own = match driver {
        CAPI_HELM => OF_CAPI_HELM,
        CLUSTER_API => OF_CLUSTER_API,
        _ => return false,
    };
    let mut read = [OF_BOTH, own, OF_THE_MEMBERS].into_iter().flat_map(str::split_whitespace);
    crate::find(name).is_some() && read.all(|known| known != name)
}

/// Whether one of the two drivers reads this label of ours.
pub fn is_read_by_any(name: &str) -> bool {
    let mut read = [OF_BOTH, OF_CAPI_HELM, OF_CLUSTER_API].into_iter().flat_map(str::split_whitespace);
    read.any(|known| known == name)
}

/// Returns the fields of clusters and templates that have an effect here, and had none with this driver.
pub fn ignored_fields(driver: &str) -> &'static [&'static str] {
    match driver {
        CAPI_HELM => &["docker_volume_size", "http_proxy", "https_proxy", "insecure_registry", "no_proxy"],
        CLUSTER_API => &["insecure_registry"],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_label_is_declared() {
        let lists = [OF_BOTH, OF_CAPI_HELM, OF_CLUSTER_API, OF_THE_MEMBERS];
        for name in lists.into_iter().flat_map(str::split_whitespace) {
            assert!(crate::find(name).is_some(), "{name}");
        }
    }
}
