"""How often users set each label. The figures are estimates that were fixed before any verdict was known; do not fit them to results.

Each entry is a probability and its alternatives. An alternative has the labels that are set together. `ZONE` stands for one of Nova's
zones, and `ZONES` for all of them.
"""

from catalog import API_HOST

type Entry = tuple[float, list[dict[str, str]]]


def one(probability: float, name: str, *values: str) -> Entry:
    return probability, [{name: value} for value in values]


CIPHERS = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
OIDC = {"oidc_issuer_url": "https://sso.example/realms/staff", "oidc_client_id": "kubernetes"}
AUTOSCALING = {"auto_scaling_enabled": "true"}

# Both drivers read these.
COMMON: list[Entry] = [
    one(0.30, "boot_volume_size", "20", "50", "100", "0"),
    one(0.15, "boot_volume_type", "ssd", "standard"),
    one(0.30, "auto_healing_enabled", "false", "False", "true", "True"),
    (
        0.35,
        [
            {**AUTOSCALING, "min_node_count": "1", "max_node_count": "5"},
            {**AUTOSCALING, "min_node_count": "2", "max_node_count": "4"},
            {"auto_scaling_enabled": "True", "min_node_count": "1", "max_node_count": "10"},
            AUTOSCALING,
            {"auto_scaling_enabled": "false"},
        ],
    ),
    one(0.15, "fixed_subnet_cidr", "10.6.0.0/24", "192.168.40.0/22"),
    (
        0.20,
        [
            {"octavia_provider": "ovn"},
            {"octavia_provider": "amphora"},
            {"octavia_provider": "ovn", "octavia_lb_algorithm": "SOURCE_IP_PORT"},
        ],
    ),
    one(0.05, "octavia_lb_healthcheck", "false", "true"),
    one(0.08, "master_lb_floating_ip_enabled", "false"),
    one(0.10, "master_lb_floating_ip_enabled", "true"),
]

OF_HELM: list[Entry] = [
    one(0.30, "keystone_auth_enabled", "true", "true", "false"),
    (
        0.20,
        [
            {"etcd_blockdevice_size": "10"},
            {"etcd_blockdevice_size": "20", "etcd_blockdevice_volume_type": "ssd"},
            {"etcd_blockdevice_size": "10", "etcd_blockdevice_type": "volume", "etcd_blockdevice_volume_az": "ZONE"},
            {"etcd_blockdevice_size": "10", "etcd_blockdevice_type": "local"},
            {"etcd_volume_size": "10", "etcd_volume_type": "ssd"},
        ],
    ),
    one(0.25, "monitoring_enabled", "true", "false"),
    one(0.30, "kube_dashboard_enabled", "true", "false"),
    one(0.15, "api_master_lb_allowed_cidrs", "198.51.100.0/24", "198.51.100.0/24,203.0.113.7/32"),
    one(0.10, "csi_cinder_availability_zone", "ZONE"),
    one(0.10, "csi_cinder_reclaim_policy", "Delete"),
    one(0.03, "csi_cinder_fstype", "xfs"),
    (0.04, [{"extra_network_name": "storage"}, {"extra_network_names": "storage"}]),
    # It ignores these, which the other driver reads.
    one(0.20, "availability_zone", "ZONE"),
    one(0.08, "container_infra_prefix", "registry.example/magnum/"),
    one(0.25, "kube_tag", "v1.28.9", "v1.27.8-rancher2"),
]

OF_CLUSTER_API: list[Entry] = [
    one(0.20, "keystone_auth_enabled", "false", "false", "true"),
    (0.20, [{"etcd_volume_size": "10"}, {"etcd_volume_size": "20", "etcd_volume_type": "ssd"}]),
    one(0.08, "docker_volume_type", "ssd"),
    one(0.35, "availability_zone", "ZONE"),
    one(0.20, "control_plane_availability_zones", "ZONES", "ZONES", "ZONE"),
    one(0.05, "boot_volume_availability_zone", "ZONE", "nova"),
    one(0.15, "container_infra_prefix", "registry.example/magnum/", "registry.example/magnum"),
    (0.15, [{"audit_log_enabled": "true"}, {"audit_log_enabled": "true", "audit_log_maxage": "7", "audit_log_max_size": "50"}]),
    (0.12, [OIDC, {**OIDC, "oidc_username_claim": "email", "oidc_groups_claim": "groups", "oidc_groups_prefix": "oidc:"}]),
    one(0.08, "api_server_cert_sans", "api.example", "api.example,198.51.100.9"),
    one(0.03, "api_server_tls_cipher_suites", CIPHERS),
    one(0.03, "kubelet_tls_cipher_suites", CIPHERS),
    one(0.03, "api_server_floating_ip", API_HOST),
    one(0.03, "api_server_lb_availability_zone", "ZONE"),
    one(0.05, "admission_control_list", "AlwaysPullImages", "PodNodeSelector,PodTolerationRestriction"),
    (0.12, [{"calico_ipv4pool": "172.20.0.0/16"}, {"cilium_ipv4pool": "172.20.0.0/16"}]),
    one(0.08, "service_cluster_ip_range", "172.30.0.0/16"),
    one(0.04, "dns_cluster_domain", "shop.internal"),
    one(0.08, "calico_tag", "v3.27.4"),
    one(0.04, "cilium_hubble_ui_enabled", "true"),
    one(0.10, "cloud_provider_tag", "v1.31.1"),
    one(0.08, "cinder_csi_plugin_tag", "v1.31.1"),
    one(0.08, "cinder_csi_enabled", "true", "false"),
    one(0.05, "manila_csi_enabled", "false"),
    one(0.12, "server_group_policies", "anti-affinity", "soft-affinity", "soft-anti-affinity"),
    one(0.03, "different_failure_domain", "true"),
    # It ignores these, which the other driver reads. Horizon's form sets the first.
    one(0.10, "api_master_lb_allowed_cidrs", "198.51.100.0/24"),
    one(0.10, "monitoring_enabled", "true", "false"),
    one(0.10, "kube_dashboard_enabled", "true", "false"),
]

# Neither driver reads these. A template from Heat's times has each with this probability.
OF_HEAT: list[Entry] = [
    one(0.35, "kubelet_options", "--max-pods=200", "--network-plugin=cni", "--feature-gates=CSIMigration=true --v=4", "max-pods 200"),
    one(0.25, "kubeapi_options", "--feature-gates=TTLAfterFinished=true", "--insecure-port=0"),
    one(0.10, "kubecontroller_options", "--node-monitor-grace-period=20s"),
    one(0.05, "kubescheduler_options", "--v=4"),
    one(0.05, "kubeproxy_options", "--proxy-mode=ipvs"),
    one(0.25, "master_lb_allowed_cidrs", "198.51.100.0/24", "office"),
    one(0.40, "container_runtime", "containerd", "host-docker"),
    one(0.20, "containerd_version", "1.6.20"),
    one(0.30, "cloud_provider_enabled", "true", "false"),
    one(0.20, "ingress_controller", "nginx", "octavia", "traefik"),
    one(0.15, "cgroup_driver", "cgroupfs", "systemd"),
    one(0.15, "use_podman", "true"),
    one(0.15, "etcd_tag", "3.4.6"),
    one(0.15, "coredns_tag", "1.6.6"),
    one(0.15, "flannel_backend", "vxlan", "host-gw"),
    one(0.10, "flannel_network_cidr", "10.200.0.0/16"),
    one(0.10, "auto_healing_controller", "magnum-auto-healer", "draino"),
    one(0.10, "metrics_server_enabled", "true", "false"),
    one(0.10, "npd_enabled", "false"),
    one(0.10, "selinux_mode", "permissive"),
    one(0.10, "heat_container_agent_tag", "wallaby-stable-1"),
    one(0.10, "cert_manager_api", "true"),
    one(0.05, "calico_ipv4pool_ipip", "Always"),
    one(0.05, "min_node_count", "1"),
]

# The labels that a further node group may have of its own.
OF_GROUP: list[Entry] = [
    one(0.45, "availability_zone", "ZONE"),
    one(0.25, "boot_volume_size", "80"),
    one(0.10, "boot_volume_type", "ssd"),
    one(0.10, "server_group_policies", "affinity", "anti-affinity"),
    one(0.15, "team", "data"),
]
