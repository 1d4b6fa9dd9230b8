//! The labels that have an effect with some driver, and the rest of Magnum's.

use model::{
    driver::Subject,
    snapshot::{MAX_RETENTION, MIN_INTERVAL_S},
};

use crate::{
    kind::Kind::*,
    label::{Change::*, Condition, Drivers::*, IfIgnored::*, Label, Labels},
};

/// The length of the longest list of zones.
pub const MAX_ZONES: usize = 16;

/// Each entry has the summary for users, on one line; the name, kind, drivers and result of a change; and any other fields of [`Label`].
macro_rules! declare {
    ($(#[doc = $summary:literal] $constant:ident = $name:literal, $kind:expr, $drivers:expr, $change:expr $(, $field:ident: $value:expr)*;)*) => {
        $(#[doc = $summary]
        pub const $constant: Label = Label { $($field: $value,)* ..Label {
            name: $name, summary: $summary.trim_ascii(), kind: $kind, drivers: $drivers, change: $change,
            default: None, condition: None, is_per_group: false, is_always_checked: false, if_ignored: Warn, since: 0, reserved: 0,
        }};)*
        /// All declared labels.
        pub static ALL: &[Label] = &[$($constant),*];
    };
}

declare! {
    /// Nova's zone for the servers. With every driver, a member with that `member.zone` is preferred as the owner.
    AVAILABILITY_ZONE = "availability_zone", Name, Cloud, Group, is_per_group: true;
    /// Spreads each group's nodes evenly over these zones of Nova, in place of `availability_zone`.
    AVAILABILITY_ZONES = "availability_zones", Names(MAX_ZONES), OpenStack, Zones, is_per_group: true, since: 18;
    /// Spreads the masters over these zones, whatever the other two labels say.
    CONTROL_PLANE_AVAILABILITY_ZONES = "control_plane_availability_zones", Names(MAX_ZONES), OpenStack, Zones, since: 18;
    /// Whether the workers are virtual machines or bare metal; by default as the template's `server_type` says.
    WORKER_SERVER_TYPE = "worker_server_type", Choice(&["vm", "bm"]), OpenStack, Workers, is_per_group: true, since: 18;
    /// The extended resources of each worker, such as GPUs, so that the autoscaler can grow an empty group for pods that need them.
    NODE_RESOURCES = "node_resources", Resources, OpenStack, Live, is_per_group: true, since: 18;
    /// Gives each server a config drive, for networks without a metadata service. Bare metal and subnets without DHCP always get one.
    CONFIG_DRIVE = "config_drive", Boolean, OpenStack, Group, is_per_group: true, since: 18;
    /// Boots each server from a Cinder volume of this size in GB, which is deleted with it. Flavors without a disk need it.
    BOOT_VOLUME_SIZE = "boot_volume_size", Count, Cloud, Group, default: Some("0"), is_per_group: true, is_always_checked: true;
    /// The Cinder volume type of the boot volumes.
    BOOT_VOLUME_TYPE = "boot_volume_type", Name, Cloud, Group, is_per_group: true;
    /// The Cinder volume type of the volumes of `docker_volume_size`.
    DOCKER_VOLUME_TYPE = "docker_volume_type", Name, Cloud, Group, is_per_group: true;
    /// The size in GB of a volume for each master's etcd data, in place of `docker_volume_size`.
    ETCD_VOLUME_SIZE = "etcd_volume_size", Count, CloudKubernetes, Fixed, default: Some("0");
    /// The Cinder volume type of the volumes for etcd.
    ETCD_VOLUME_TYPE = "etcd_volume_type", Name, CloudKubernetes, Fixed;
    /// Gives each node group a Nova server group. By default only several masters get one, with `soft-anti-affinity`.
    SERVER_GROUP_POLICIES = "server_group_policies", Choice(AFFINITIES), CloudKubernetes, Fixed, is_per_group: true;

    /// The range of the cluster's own subnet.
    FIXED_SUBNET_CIDR = "fixed_subnet_cidr", Network(8, 29), Cloud, Fixed, default: Some("10.0.0.0/24"), condition: Some(OWN_NETWORK);
    /// Gives nodes and pods an IPv6 address beside their IPv4 address, and lets Services have both.
    DUAL_STACK = "dual_stack", Boolean, OpenStack, Fixed, default: Some("false"), since: 19;
    /// The range of the cluster's own IPv6 subnet.
    FIXED_SUBNET_IPV6_CIDR = "fixed_subnet_ipv6_cidr", Ipv6Network(64, 64), OpenStack, Fixed, default: Some("fd00:10::/64"), since: 19;
    /// Neutron's subnet pool for that range, by name or ID, in place of `fixed_subnet_ipv6_cidr`.
    FIXED_SUBNET_IPV6_POOL = "fixed_subnet_ipv6_pool", Name, OpenStack, Fixed, since: 19;
    /// The IPv6 pod range. Each node takes a /64.
    POD_IPV6_CIDR = "pod_ipv6_cidr", Ipv6Network(48, 52), OpenStack, Fixed, default: Some("fd00:10:100::/48"), since: 19;
    /// The IPv6 range of Services.
    SERVICE_IPV6_CIDR = "service_ipv6_cidr", Ipv6Network(108, 120), OpenStack, Fixed, default: Some("fd00:10:254::/112"), since: 19;
    /// If false, the nodes get no security groups, for a `fixed_network` without port security. Nothing then filters their traffic.
    PORT_SECURITY = "port_security", Boolean, OpenStack, Fixed, default: Some("true"), since: 18;
    /// Gives each worker a further port on each of these networks, by name or ID.
    EXTRA_NETWORK_NAMES = "extra_network_names", Names(4), OpenStack, Workers, is_per_group: true, since: 18;
    /// An older name for `extra_network_names`, which takes precedence.
    EXTRA_NETWORK_NAME = "extra_network_name", Names(4), OpenStack, Workers, is_per_group: true, since: 18;
    /// Neutron's `vnic_type` for those ports, such as `direct` for SR-IOV.
    EXTRA_NETWORK_PORT_TYPE = "extra_network_port_type", Choice(PORT_TYPES), OpenStack, Workers, is_per_group: true, since: 18;
    /// Further security groups for the workers' ports, by name or ID.
    EXTRA_SECURITY_GROUPS = "extra_security_groups", Names(8), OpenStack, Workers, is_per_group: true, since: 18;
    /// The networks that may reach the nodes' SSH port. By default all may if the cluster has a key pair, and otherwise none.
    SSH_ALLOWED_CIDRS = "ssh_allowed_cidrs", NetworksOrNone, OpenStack, Live, since: 18;
    /// Lets workers reach all TCP and UDP ports of the masters but those of etcd and SSH. New clusters do so by default.
    OPEN_MASTER_PORTS = "open_master_ports", Boolean, OpenStack, Live, since: 23;
    /// Gives the containers a Docker network on which they reach each other by name. `local` always does so for `swarm`.
    CONTAINER_NETWORK = "container_network", Boolean, DockerNodes, Fixed, default: Some("true"), since: 21;
    /// The range of that network. Containers cannot reach other hosts in it, so the default is outside the private ranges.
    CONTAINER_NETWORK_CIDR = "container_network_cidr", Network(16, 26), DockerNodes, Fixed, default: Some("198.18.0.0/16"), since: 21;
    /// The pod range, with any network driver.
    FLANNEL_NETWORK_CIDR = "flannel_network_cidr", Network(8, 24), CloudKubernetes, FixedRange,
        default: Some("10.100.0.0/16"), condition: Some(NO_POOL);
    /// The pod range.
    CALICO_IPV4POOL = "calico_ipv4pool", Network(8, 24), CloudKubernetes, FixedRange, condition: Some(CALICO);
    /// The pod range.
    CILIUM_IPV4POOL = "cilium_ipv4pool", Network(8, 24), CloudKubernetes, FixedRange, condition: Some(CILIUM);
    /// The service range, which must lie outside the pod range.
    SERVICE_CLUSTER_IP_RANGE = "service_cluster_ip_range", Network(12, 24), CloudKubernetes, FixedRange, default: Some("10.254.0.0/16");
    /// The networks that may reach the API, which must use TLS.
    MASTER_LB_ALLOWED_CIDRS = "master_lb_allowed_cidrs", Networks, Cloud, Live, if_ignored: Refuse;
    /// Horizon's name for `master_lb_allowed_cidrs`. The networks of both apply.
    API_MASTER_LB_ALLOWED_CIDRS = "api_master_lb_allowed_cidrs", Networks, Cloud, Live, if_ignored: Refuse;
    /// Gives the API's load balancer a floating IP. If unset, it follows `floating_ip_enabled`. Horizon sets it to false.
    MASTER_LB_FLOATING_IP_ENABLED = "master_lb_floating_ip_enabled", Boolean, Cloud, Fixed, is_always_checked: true;
    /// A free floating IP of the project for the API's load balancer. It is kept when the cluster is deleted.
    API_SERVER_FLOATING_IP = "api_server_floating_ip", Address, OpenStack, Fixed, since: 18;
    /// The address of the API's load balancer in `fixed_subnet`.
    API_SERVER_FIXED_IP = "api_server_fixed_ip", Address, OpenStack, Fixed, since: 18;
    /// Further names in the API's certificate.
    API_SERVER_CERT_SANS = "api_server_cert_sans", Hosts, OpenStack, Masters, since: 18;
    /// Serves the API's address by a load balancer of Octavia, or by keepalived on the masters.
    MASTER_LB_TYPE = "master_lb_type", Choice(&["octavia", "keepalived"]), OpenStack, Fixed, default: Some("octavia"), since: 19;
    /// Octavia's flavor for the API's load balancer, by name or ID.
    MASTER_LB_FLAVOR = "master_lb_flavor", Name, OpenStack, Fixed, since: 18;
    /// Octavia's provider; by default the cloud's.
    OCTAVIA_PROVIDER = "octavia_provider", Name, Cloud, Fixed, condition: Some(BALANCERS);
    /// The load balancers' algorithm; by default `ROUND_ROBIN`. The provider `ovn` has only `SOURCE_IP_PORT`.
    OCTAVIA_LB_ALGORITHM = "octavia_lb_algorithm", Choice(ALGORITHMS), Cloud, Fixed, condition: Some(BALANCERS);
    /// Gives load balancers a health monitor.
    OCTAVIA_LB_HEALTHCHECK = "octavia_lb_healthcheck", Boolean, Cloud, Fixed, default: Some("true"), condition: Some(BALANCERS);

    /// The control plane's version, within the image's minor version; by default the image's. A suffix such as `-rancher1` is dropped.
    KUBE_TAG = "kube_tag", Version, CloudKubernetes, Elsewhere("upgrade the cluster");
    /// The source of all images.
    CONTAINER_INFRA_PREFIX = "container_infra_prefix", Registry, CloudKubernetes, AllNodes;
    /// The mirrors from which nodes pull images, such as `docker.io=https://mirror.example.org`. Each replaces the operator's for that registry.
    REGISTRY_MIRRORS = "registry_mirrors", Mirrors, OpenStack, AllNodes, since: 23;
    /// Reserves memory and CPU for the kubelet and the system, by the flavor's size. New clusters do so by default.
    RESERVE_SYSTEM_RESOURCES = "reserve_system_resources", Boolean, OpenStack, AllNodes, since: 23;
    /// If false, a new node need not run a pod before it counts as booted, and a creation does not wait for DNS.
    NODE_CHECKS = "node_checks", Boolean, CloudKubernetes, Live, default: Some("true"), reserved: 23;
    /// Further options of the kubelets, such as `--max-pods=50`.
    KUBELET_OPTIONS = "kubelet_options", Options, CloudKubernetes, AllNodes;
    /// Further options of the API server.
    KUBEAPI_OPTIONS = "kubeapi_options", Options, CloudKubernetes, Masters;
    /// Further options of the controller manager.
    KUBECONTROLLER_OPTIONS = "kubecontroller_options", Options, CloudKubernetes, Masters;
    /// Further options of the scheduler.
    KUBESCHEDULER_OPTIONS = "kubescheduler_options", Options, CloudKubernetes, Masters;
    /// Admission plugins to enable besides the defaults and `NodeRestriction`.
    ADMISSION_CONTROL_LIST = "admission_control_list", Plugins, CloudKubernetes, Masters, if_ignored: Refuse;
    /// Encrypts Secrets before they are written to etcd. New clusters do so by default.
    SECRETS_ENCRYPTION = "secrets_encryption", Boolean, OpenStack, Masters, since: 18;
    /// With `signed`, the cluster's CA signs the kubelets' serving certificates. With `verified`, the default of new clusters, the API server requires that.
    KUBELET_CERTIFICATES = "kubelet_certificates", Choice(&["signed", "verified"]), OpenStack, Masters, since: 19;
    /// Lets the controller manager and the scheduler serve profiles. In new clusters they do not by default.
    CONTROL_PLANE_PROFILING = "control_plane_profiling", Boolean, OpenStack, Masters, since: 18;

    /// The `https` URL of an OIDC provider whose ID tokens the API accepts.
    OIDC_ISSUER_URL = "oidc_issuer_url", Line, OpenStack, Masters;
    /// The client for which the ID tokens are issued. `oidc_issuer_url` requires it.
    OIDC_CLIENT_ID = "oidc_client_id", Line, OpenStack, Masters, condition: Some(OIDC);
    /// The claim with the user's name.
    OIDC_USERNAME_CLAIM = "oidc_username_claim", Line, OpenStack, Masters, default: Some("sub"), condition: Some(OIDC);
    /// The prefix of users' names; `-` means none.
    OIDC_USERNAME_PREFIX = "oidc_username_prefix", Line, OpenStack, Masters, default: Some("-"), condition: Some(OIDC);
    /// The claim with the user's groups.
    OIDC_GROUPS_CLAIM = "oidc_groups_claim", Line, OpenStack, Masters, condition: Some(OIDC);
    /// The prefix of groups' names. Without one, the provider can name the group `system:masters`.
    OIDC_GROUPS_PREFIX = "oidc_groups_prefix", Line, OpenStack, Masters, condition: Some(OIDC);
    /// Makes each master log the requests to its API.
    AUDIT_LOG_ENABLED = "audit_log_enabled", Boolean, OpenStack, Masters;
    /// The days for which old audit logs are kept.
    AUDIT_LOG_MAXAGE = "audit_log_maxage", Integer(0, 65535), OpenStack, Masters, default: Some("30"), condition: Some(AUDIT);
    /// Another name for `audit_log_maxage`.
    AUDIT_LOG_MAX_AGE = "audit_log_max_age", Integer(0, 65535), OpenStack, Masters, condition: Some(AUDIT);
    /// The number of old audit logs to keep.
    AUDIT_LOG_MAXBACKUP = "audit_log_maxbackup", Integer(0, 65535), OpenStack, Masters, default: Some("10"), condition: Some(AUDIT);
    /// Another name for `audit_log_maxbackup`.
    AUDIT_LOG_MAX_BACKUP = "audit_log_max_backup", Integer(0, 65535), OpenStack, Masters, condition: Some(AUDIT);
    /// The size of one audit log in MB.
    AUDIT_LOG_MAXSIZE = "audit_log_maxsize", Integer(0, 65535), OpenStack, Masters, default: Some("100"), condition: Some(AUDIT);
    /// Another name for `audit_log_maxsize`.
    AUDIT_LOG_MAX_SIZE = "audit_log_max_size", Integer(0, 65535), OpenStack, Masters, condition: Some(AUDIT);

    /// Replaces failed nodes.
    AUTO_HEALING_ENABLED = "auto_healing_enabled", Boolean, WithNodes, Live, is_always_checked: true;
    /// The seconds until a failed node is replaced.
    AUTO_HEALING_AFTER = "auto_healing_after", Count, WithNodes, Live, default: Some("300"), is_always_checked: true, if_ignored: Accept;
    /// The workers that may be down before healing pauses.
    AUTO_HEALING_MAX_UNHEALTHY = "auto_healing_max_unhealthy", Share, WithNodes, Live,
        default: Some("40%"), is_always_checked: true, if_ignored: Accept;
    /// Accepted with any value: Jeroboam does the healing, and installs no agent.
    AUTO_HEALING_CONTROLLER = "auto_healing_controller", Name, Cloud, Live;
    /// The workers that an upgrade or a change may add to a group before it removes their predecessors. With 0, it needs no spare quota.
    MAX_SURGE = "max_surge", Amount, OpenStack, Live, is_per_group: true, since: 23;
    /// The workers that an upgrade or a change may remove from a group before it adds their successors.
    MAX_UNAVAILABLE = "max_unavailable", Amount, OpenStack, Live, is_per_group: true, since: 23;
    /// Whether an additional node group follows each upgrade of its cluster, in the same operation. If false, not even a request for all groups includes it.
    UPGRADE_WITH_CLUSTER = "upgrade_with_cluster", Boolean, OpenStack, Live, is_per_group: true, since: 23;
    /// The seconds for draining a batch of nodes; 0 leaves only the operation's deadline.
    NODE_DRAIN_TIMEOUT = "node_drain_timeout", Count, WithNodes, Live, default: Some("600"), is_always_checked: true, if_ignored: Accept;
    /// The seconds for nodes or the API to become ready; 0 leaves only the operation's deadline.
    NODE_READY_TIMEOUT = "node_ready_timeout", Count, WithNodes, Live, default: Some("900"), is_always_checked: true, if_ignored: Accept;
    /// The lower bound of `default-worker`. A smaller `node_count` is refused.
    MIN_NODE_COUNT = "min_node_count", Count, All, Elsewhere("update the node group"), is_always_checked: true, if_ignored: Accept;
    /// The upper bound of `default-worker` for the autoscaler.
    MAX_NODE_COUNT = "max_node_count", Count, CloudKubernetes, Elsewhere("update the node group"), is_always_checked: true;
    /// The seconds between scheduled snapshots.
    ETCD_SNAPSHOT_INTERVAL = "etcd_snapshot_interval", Integer(MIN_INTERVAL_S, u32::MAX), OpenStack, Live;
    /// The number of scheduled snapshots to keep.
    ETCD_SNAPSHOT_RETENTION = "etcd_snapshot_retention", Integer(1, MAX_RETENTION), OpenStack, Live, default: Some("7");
    /// Opts into the operator's fleet upgrades, at these times.
    MAINTENANCE_WINDOW = "maintenance_window", Hours, OpenStack, Live;
    /// The cluster hibernates outside these hours, and wakes for them.
    AWAKE_HOURS = "awake_hours", Schedule, OpenStack, Live, since: 23;
    /// Any text, such as a date. A request that gives it another value rotates all keys, and stores the value when that has succeeded.
    KEY_ROTATION = "key_rotation", Line, OpenStack, Live, reserved: 23;
    /// Refuses the cluster's deletion. It can be changed with every driver and in every status, and takes effect at once.
    DELETION_PROTECTION = "deletion_protection", Boolean, All, Live, is_always_checked: true, if_ignored: Accept, reserved: 23;
    /// Deletes the volumes of Cinder CSI with the cluster, whatever their reclaim policy is.
    DELETE_PERSISTENT_VOLUMES = "delete_persistent_volumes", Boolean, OpenStack, Live, default: Some("false"), since: 23;
    /// Selects the server, if several are configured.
    ATTACH_TO = "attach_to", Name, External, Live, if_ignored: Accept;

    /// Installs the add-on `flannel`.
    FLANNEL_CHART_ENABLED = "flannel_chart_enabled", Boolean, CloudKubernetes, Fixed, if_ignored: Accept;
    /// Installs the add-on `cloud-controller`.
    CLOUD_PROVIDER_ENABLED = "cloud_provider_enabled", Boolean, CloudKubernetes, Fixed;
    /// Installs the add-on `cinder-csi`.
    CINDER_CSI_ENABLED = "cinder_csi_enabled", Boolean, CloudKubernetes, Live;
    /// Installs the add-on `metrics-server`.
    METRICS_SERVER_ENABLED = "metrics_server_enabled", Boolean, CloudKubernetes, Live;
    /// Installs the add-on `keystone-auth`.
    KEYSTONE_AUTH_ENABLED = "keystone_auth_enabled", Boolean, CloudKubernetes, Masters;
    /// Installs the add-on `autoscaler`.
    AUTO_SCALING_ENABLED = "auto_scaling_enabled", Boolean, CloudKubernetes, Live;
    /// A mirror that has the add-ons' images under the names of magnum-cluster-api, usually the same as `container_infra_prefix`.
    MAGNUM_CLUSTER_API_PREFIX = "magnum_cluster_api_prefix", Registry, CloudKubernetes, Live, reserved: 23;
    /// The chart of the add-on `flannel`.
    FLANNEL_TAG = "flannel_tag", Tag, CloudKubernetes, Live, condition: Some(FLANNEL_CHART);
    /// The chart of the add-on `calico`.
    CALICO_TAG = "calico_tag", Tag, CloudKubernetes, Live, condition: Some(CALICO_CHART);
    /// The chart of the add-on `cilium`.
    CILIUM_TAG = "cilium_tag", Tag, CloudKubernetes, Live, condition: Some(CILIUM_CHART);
    /// The chart of the add-on `metrics-server`.
    METRICS_SERVER_CHART_TAG = "metrics_server_chart_tag", Tag, CloudKubernetes, Live, condition: Some(METRICS_SERVER);
    /// The image of the add-on `cloud-controller`.
    CLOUD_PROVIDER_TAG = "cloud_provider_tag", Tag, CloudKubernetes, Live, condition: Some(CLOUD_PROVIDER);
    /// The image of the add-on `keystone-auth`.
    K8S_KEYSTONE_AUTH_TAG = "k8s_keystone_auth_tag", Tag, CloudKubernetes, Live, condition: Some(KEYSTONE_AUTH);
    /// The image of the add-on `autoscaler`.
    AUTOSCALER_TAG = "autoscaler_tag", Tag, CloudKubernetes, Live, condition: Some(AUTOSCALER);
    /// The image of the add-on `cinder-csi`.
    CINDER_CSI_PLUGIN_TAG = "cinder_csi_plugin_tag", Tag, CloudKubernetes, Live, condition: Some(CINDER_CSI);
    /// The image of the attacher of `cinder-csi`.
    CSI_ATTACHER_TAG = "csi_attacher_tag", Tag, CloudKubernetes, Live, condition: Some(CINDER_CSI);
    /// The image of the liveness probe of `cinder-csi`.
    CSI_LIVENESS_PROBE_TAG = "csi_liveness_probe_tag", Tag, CloudKubernetes, Live, condition: Some(CINDER_CSI);
    /// The image of the node driver registrar of `cinder-csi`.
    CSI_NODE_DRIVER_REGISTRAR_TAG = "csi_node_driver_registrar_tag", Tag, CloudKubernetes, Live, condition: Some(CINDER_CSI);
    /// The image of the provisioner of `cinder-csi`.
    CSI_PROVISIONER_TAG = "csi_provisioner_tag", Tag, CloudKubernetes, Live, condition: Some(CINDER_CSI);
    /// The image of the resizer of `cinder-csi`.
    CSI_RESIZER_TAG = "csi_resizer_tag", Tag, CloudKubernetes, Live, condition: Some(CINDER_CSI);
    /// The image of the snapshotter of `cinder-csi`.
    CSI_SNAPSHOTTER_TAG = "csi_snapshotter_tag", Tag, CloudKubernetes, Live, condition: Some(CINDER_CSI);
}

/// The labels that restrict access to the API.
pub const API_RANGES: [Label; 2] = [MASTER_LB_ALLOWED_CIDRS, API_MASTER_LB_ALLOWED_CIDRS];

/// The switches that an operator can turn on for all new clusters. Magnum's Cluster API drivers have them on.
pub const DEFAULTABLE: [Label; 5] = [
    AUTO_HEALING_ENABLED,
    CINDER_CSI_ENABLED,
    CLOUD_PROVIDER_ENABLED,
    KEYSTONE_AUTH_ENABLED,
    METRICS_SERVER_ENABLED,
];

const PORT_TYPES: &[&str] = &["normal", "direct", "direct-physical", "macvtap", "virtio-forwarder", "vdpa"];
const AFFINITIES: &[&str] = &["soft-anti-affinity", "anti-affinity", "soft-affinity", "affinity", "none"];
const ALGORITHMS: &[&str] = &["ROUND_ROBIN", "LEAST_CONNECTIONS", "SOURCE_IP", "SOURCE_IP_PORT"];

const OWN_NETWORK: Condition = ("without `fixed_network`", |subject| subject.cluster.fixed_network.is_none());
const BALANCERS: Condition =
    ("with `master_lb_enabled` on Octavia, or `cloud_provider_enabled`", |Subject { cluster, template }| {
        (cluster.master_lb_enabled && !crate::uses_keepalived(cluster))
            || (template.coe == "kubernetes" && CLOUD_PROVIDER_ENABLED.is_on_in(cluster))
    });
const OIDC: Condition =
    ("with `oidc_issuer_url`", |subject| OIDC_ISSUER_URL.given(&subject.cluster.labels).is_some());
const AUDIT: Condition =
    ("with `audit_log_enabled`", |subject| AUDIT_LOG_ENABLED.is_on(&subject.cluster.labels));
const NO_POOL: Condition = ("unless `calico_ipv4pool` or `cilium_ipv4pool` applies", |subject| {
    sets_pods(subject, FLANNEL_NETWORK_CIDR)
});
const CALICO: Condition = ("with `network_driver=calico`", |subject| sets_pods(subject, CALICO_IPV4POOL));
const CILIUM: Condition = ("with `network_driver=cilium`", |subject| sets_pods(subject, CILIUM_IPV4POOL));
const FLANNEL_CHART: Condition =
    ("with `flannel_chart_enabled`", |subject| FLANNEL_CHART_ENABLED.is_on_in(subject.cluster));
const CALICO_CHART: Condition =
    ("with `network_driver=calico`", |subject| subject.template.network_driver.as_deref() == Some("calico"));
const CILIUM_CHART: Condition =
    ("with `network_driver=cilium`", |subject| subject.template.network_driver.as_deref() == Some("cilium"));
const METRICS_SERVER: Condition =
    ("with `metrics_server_enabled`", |subject| METRICS_SERVER_ENABLED.is_on_in(subject.cluster));
const CLOUD_PROVIDER: Condition =
    ("with `cloud_provider_enabled`", |subject| CLOUD_PROVIDER_ENABLED.is_on_in(subject.cluster));
const KEYSTONE_AUTH: Condition =
    ("with `keystone_auth_enabled`", |subject| KEYSTONE_AUTH_ENABLED.is_on_in(subject.cluster));
const AUTOSCALER: Condition =
    ("with `auto_scaling_enabled`", |subject| AUTO_SCALING_ENABLED.is_on_in(subject.cluster));
const CINDER_CSI: Condition =
    ("with `cinder_csi_enabled`", |subject| CINDER_CSI_ENABLED.is_on_in(subject.cluster));

fn sets_pods(Subject { cluster, template }: Subject<'_>, label: Label) -> bool {
    pod_range(&cluster.labels, template.network_driver.as_deref()).name == label.name
}

/// Returns the label that names a group's extra networks.
pub fn extra_networks(labels: &Labels) -> Label {
    if EXTRA_NETWORK_NAMES.given(labels).is_some() { EXTRA_NETWORK_NAMES } else { EXTRA_NETWORK_NAME }
}

/// Returns the label that sets the pod range.
pub fn pod_range(labels: &Labels, network_driver: Option<&str>) -> Label {
    match network_driver {
        Some("calico") if CALICO_IPV4POOL.given(labels).is_some() => CALICO_IPV4POOL,
        Some("cilium") if CILIUM_IPV4POOL.given(labels).is_some() => CILIUM_IPV4POOL,
        _ => FLANNEL_NETWORK_CIDR,
    }
}

/// The labels without an effect, by area: those of Magnum's user guide and Heat drivers from Victoria to 2025.1, of Horizon's forms,
/// and of the drivers magnum-cluster-api and magnum-capi-helm.
#[rustfmt::skip]
pub const IGNORED: &[(&str, &str)] = &[
    ("Versions and images, which the node image determines", "kube_image_digest etcd_tag hyperkube_prefix heat_container_agent_tag
        ostree_commit ostree_remote"),
    ("Container runtime", "container_runtime cgroup_driver containerd_version containerd_tarball_url containerd_tarball_sha256 use_podman
        selinux_mode"),
    ("Kubernetes options", "kubeproxy_options cert_manager_api system_pods_initial_delay system_pods_timeout"),
    ("Network and DNS", "coredns_tag flannel_backend flannel_network_subnetlen flannel_cni_tag calico_ipv4pool_ipip calico_cni_tag
        calico_kube_controllers_tag"),
    ("Ingress", "ingress_controller ingress_controller_role nginx_ingress_controller_tag nginx_ingress_controller_chart_tag
        octavia_ingress_controller_tag traefik_ingress_controller_tag"),
    ("Storage", "rexray_preempt"),
    ("Healing add-ons", "draino_tag magnum_auto_healer_tag npd_enabled node_problem_detector_tag"),
    ("Monitoring", "monitoring_enabled monitoring_ingress_enabled monitoring_interval_seconds monitoring_retention_days
        monitoring_retention_size monitoring_storage_class_name prometheus_monitoring prometheus_tag prometheus_operator_chart_tag
        prometheus_adapter_enabled prometheus_adapter_chart_tag prometheus_adapter_configmap grafana_tag grafana_admin_passwd
        heapster_enabled cluster_basic_auth_secret cluster_root_domain_name"),
    ("Dashboard", "kube_dashboard_enabled kube_dashboard_version metrics_scraper_tag influx_grafana_dashboard_enabled"),
    ("Helm", "helm_client_tag helm_client_url helm_client_sha256 tiller_enabled tiller_namespace tiller_tag"),
    ("Only in magnum-cluster-api", "api_server_tls_cipher_suites kubelet_tls_cipher_suites api_server_lb_flavor
        api_server_lb_availability_zone boot_volume_availability_zone different_failure_domain dns_cluster_domain
        cilium_hubble_ui_enabled manila_csi_enabled manila_csi_plugin_tag manila_csi_share_network_id"),
    ("Only in magnum-capi-helm", "capi_helm_chart_version csi_cinder_allow_volume_expansion csi_cinder_availability_zone csi_cinder_fstype
        csi_cinder_reclaim_policy csi_cinder_volume_binding_mode etcd_blockdevice_size etcd_blockdevice_type etcd_blockdevice_volume_az
        etcd_blockdevice_volume_type"),
    ("Swarm and Mesos", "swarm_strategy mesos_slave_executor_env_variables mesos_slave_image_providers mesos_slave_isolation
        mesos_slave_work_dir"),
];
