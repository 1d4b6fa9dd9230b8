//! Declares the file's fields. The reader, the comparison, the export and the JSON Schema all follow this
//! declaration.

use self::{
    Change::{Bounds, Fixed, Ignored, Patch, Resize, Upgrade},
    Type::{Choice, Dictionary, Flag, Integer, List, Object, Text, TextOrEmpty},
};

pub(super) const DEFAULT_MASTER: &str = "default-master";
pub(super) const DEFAULT_WORKER: &str = "default-worker";
pub(super) const DEFAULT_GROUPS: [&str; 2] = [DEFAULT_MASTER, DEFAULT_WORKER];
/// A default group's other fields are its cluster's.
pub(super) const DEFAULT_GROUP_FIELDS: [&str; 5] =
    ["name", "min_node_count", "max_node_count", "node_labels", "node_taints"];
pub(super) const TEMPLATE_ID: &str = "cluster_template_id";

#[derive(Clone, Copy, Debug)]
pub(super) enum Type {
    Text,
    TextOrEmpty,
    Choice(&'static [&'static str]),
    Integer(u32, u32),
    Flag,
    Dictionary,
    Object(&'static [Field]),
    List(&'static [Field]),
}

/// The request that changes a field of an existing object. The API does not take two of these in one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Fixed,
    /// Not compared with this object: it matters only at creation, or belongs to another object.
    Ignored,
    Patch,
    Bounds,
    Resize,
    Upgrade,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: &'static str,
    pub(super) kind: Type,
    pub(super) change: Change,
    pub(super) is_required: bool,
}

const fn field(name: &'static str, kind: Type, change: Change) -> Field {
    Field { name, kind, change, is_required: false }
}

const fn required(name: &'static str, kind: Type) -> Field {
    Field { name, kind, change: Fixed, is_required: true }
}

const NODES: Type = Integer(0, 100_000);
const POSITIVE: Type = Integer(1, i32::MAX.unsigned_abs());
const PORT_NUMBER: Type = Integer(1, 65_535);

pub(super) const FILE: &[Field] = &[
    field("$schema", Text, Ignored),
    field("templates", List(TEMPLATE), Ignored),
    field("clusters", List(CLUSTER), Ignored),
];

pub(super) const TEMPLATE: &[Field] = &[
    required("name", Text),
    field("coe", Choice(&["kubernetes", "swarm", "swarm-mode", "mesos"]), Patch),
    field("driver", Text, Patch),
    field("image_id", Text, Patch),
    field("flavor_id", Text, Patch),
    field("master_flavor_id", Text, Patch),
    field("keypair_id", Text, Patch),
    field("external_network_id", Text, Patch),
    field("fixed_network", Text, Patch),
    field("fixed_subnet", Text, Patch),
    field("dns_nameserver", Text, Patch),
    field("network_driver", Text, Patch),
    field("volume_driver", Text, Patch),
    field("docker_storage_driver", Text, Patch),
    field("http_proxy", Text, Patch),
    field("https_proxy", Text, Patch),
    field("no_proxy", Text, Patch),
    field("insecure_registry", Text, Patch),
    // The server replaces it with the image's.
    field("cluster_distro", Text, Ignored),
    field("server_type", Choice(&["vm", "bm"]), Patch),
    field("apiserver_port", Integer(1024, 65_535), Patch),
    field("docker_volume_size", POSITIVE, Patch),
    field("registry_enabled", Flag, Patch),
    field("tls_disabled", Flag, Patch),
    field("master_lb_enabled", Flag, Patch),
    field("floating_ip_enabled", Flag, Patch),
    field("public", Flag, Patch),
    field("hidden", Flag, Patch),
    field("tags", TextOrEmpty, Patch),
    field("labels", Dictionary, Patch),
];

pub(super) const CLUSTER: &[Field] = &[
    required("name", Text),
    field(TEMPLATE_ID, Text, Upgrade),
    field("node_count", NODES, Ignored),
    field("master_count", POSITIVE, Patch),
    field("flavor_id", Text, Patch),
    field("master_flavor_id", Text, Patch),
    field("keypair", Text, Fixed),
    field("discovery_url", Text, Fixed),
    field("fixed_network", Text, Fixed),
    field("fixed_subnet", Text, Fixed),
    field("docker_volume_size", POSITIVE, Fixed),
    field("floating_ip_enabled", Flag, Fixed),
    field("master_lb_enabled", Flag, Fixed),
    field("create_timeout", Integer(0, 1_000_000), Ignored),
    field("merge_labels", Flag, Ignored),
    field("labels", Dictionary, Patch),
    field("nodegroups", List(GROUP), Ignored),
    field("containers", List(CONTAINER), Ignored),
];

pub(super) const GROUP: &[Field] = &[
    required("name", Text),
    field("role", Text, Fixed),
    field("node_count", NODES, Resize),
    field("min_node_count", NODES, Bounds),
    field("max_node_count", NODES, Bounds),
    field("flavor_id", Text, Patch),
    field("image_id", Text, Patch),
    field("docker_volume_size", POSITIVE, Fixed),
    field("merge_labels", Flag, Ignored),
    field("labels", Dictionary, Patch),
    field("node_labels", Dictionary, Patch),
    field("node_taints", List(TAINT), Patch),
];

const TAINT: &[Field] = &[
    required("key", Text),
    field("value", TextOrEmpty, Fixed),
    required("effect", Choice(&["NoSchedule", "PreferNoSchedule", "NoExecute"])),
];

pub(super) const CONTAINER: &[Field] = &[
    required("name", Text),
    field("image", Text, Patch),
    field("command", Text, Patch),
    field("entrypoint", Text, Patch),
    field("user", Text, Patch),
    field("cpus", Text, Patch),
    field("memory", Text, Patch),
    field("replicas", Integer(1, 32), Patch),
    field("restart_policy", Choice(&["no", "on-failure", "always", "unless-stopped"]), Patch),
    field("environment", Dictionary, Patch),
    field("ports", List(PORT), Patch),
    field("volumes", List(VOLUME), Fixed),
    field("health_check", Object(HEALTH_CHECK), Patch),
    field("registry", Object(&[required("username", Text), field("password", Text, Ignored)]), Patch),
];

const PORT: &[Field] = &[
    required("container_port", PORT_NUMBER),
    field("host_port", PORT_NUMBER, Fixed),
    field("protocol", Choice(&["tcp", "udp"]), Fixed),
];

const VOLUME: &[Field] = &[
    required("mount_path", Text),
    field("name", Text, Fixed),
    field("id", Text, Fixed),
    field("type", Text, Fixed),
    field("size", POSITIVE, Fixed),
    field("read_only", Flag, Fixed),
];

const HEALTH_CHECK: &[Field] = &[
    required("command", Text),
    field("interval", Integer(1, 86_400), Fixed),
    field("timeout", Integer(1, 86_400), Fixed),
    field("retries", Integer(1, 100), Fixed),
    field("start_period", Integer(0, 86_400), Fixed),
];
