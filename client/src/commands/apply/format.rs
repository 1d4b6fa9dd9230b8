//! Declares the file's fields. The reader, the comparison, the export and the JSON Schema all follow this
//! declaration.

use serde_json::Value;

use self::{
    Change::{Bounds, Fixed, Ignored, Patch, Resize, Upgrade},
    Type::{
        Choice, Command, Dictionary, Flag, Integer, List, Memory, Numeral, Object, Seconds, Text, TextOrEmpty,
    },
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
    /// Text that may be written as a number.
    Numeral,
    /// A command line, or a list of its words.
    Command,
    /// A size with a unit.
    Memory,
    /// A number of seconds, or a duration with units.
    Seconds(u32, u32),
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

/// The value of a field that a new object's file omits, unless its parent or the server has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Omitted {
    Nothing,
    Number(u32),
    Word(&'static str),
    False,
    /// The server chooses it, so any value will do.
    Assigned,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: &'static str,
    pub(super) kind: Type,
    pub(super) change: Change,
    pub(super) is_required: bool,
    pub(super) omitted: Omitted,
    /// False if there is no value to go back to, or if going back would delete nodes.
    pub(super) can_unset: bool,
}

impl Field {
    const fn or(self, omitted: Omitted) -> Self {
        Self { omitted, ..self }
    }

    const fn lasting(self) -> Self {
        Self { can_unset: false, ..self }
    }

    pub(super) fn default(&self) -> Value {
        match self.omitted {
            Omitted::Nothing | Omitted::Assigned => Value::Null,
            Omitted::Number(number) => number.into(),
            Omitted::Word(word) => word.into(),
            Omitted::False => false.into(),
        }
    }
}

const fn field(name: &'static str, kind: Type, change: Change) -> Field {
    Field { name, kind, change, is_required: false, omitted: Omitted::Nothing, can_unset: true }
}

const fn required(name: &'static str, kind: Type) -> Field {
    Field { is_required: true, ..field(name, kind, Fixed).lasting() }
}

/// From this version of the file on, an omitted field is unset, and `${NAME}` is a variable.
pub(super) const WHOLE: u32 = 2;

const NODES: Type = Integer(0, 100_000);
const POSITIVE: Type = Integer(1, i32::MAX.unsigned_abs());
const PORT_NUMBER: Type = Integer(1, 65_535);

pub(super) const FILE: &[Field] = &[
    field("$schema", Text, Ignored),
    field("version", Integer(1, WHOLE), Ignored).lasting(),
    field("templates", List(TEMPLATE), Ignored),
    field("clusters", List(CLUSTER), Ignored),
];

pub(super) const TEMPLATE: &[Field] = &[
    required("name", Text),
    field("coe", Choice(&["kubernetes", "swarm", "swarm-mode", "mesos"]), Patch).lasting(),
    field("driver", Text, Patch),
    field("image_id", Text, Patch).lasting(),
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
    field(TEMPLATE_ID, Text, Upgrade).lasting(),
    field("node_count", NODES, Ignored).lasting(),
    field("master_count", POSITIVE, Patch).or(Omitted::Number(1)).lasting(),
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
    field("role", Text, Fixed).or(Omitted::Word("worker")),
    field("node_count", NODES, Resize).or(Omitted::Number(1)).lasting(),
    field("min_node_count", NODES, Bounds).or(Omitted::Number(0)),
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
    field("image", Text, Patch).lasting(),
    field("command", Command, Patch),
    field("entrypoint", Command, Patch),
    field("user", Numeral, Patch),
    field("cpus", Numeral, Patch),
    field("memory", Memory, Patch),
    field("replicas", Integer(1, 32), Patch).or(Omitted::Number(1)),
    field("restart_policy", Choice(&["no", "on-failure", "always", "unless-stopped"]), Patch)
        .or(Omitted::Word("no")),
    field("stop_timeout", Seconds(1, 300), Patch),
    field("environment", Dictionary, Patch),
    // Its variables become a part of `environment`.
    field("env_file", Text, Ignored),
    field("ports", List(PORT), Patch),
    // They have rules of their own, because they hold data.
    field("volumes", List(VOLUME), Ignored),
    field("health_check", Object(HEALTH_CHECK), Patch),
    field("registry", Object(&[required("username", Text), field("password", Text, Ignored)]), Patch),
];

const PORT: &[Field] = &[
    required("container_port", PORT_NUMBER),
    field("host_port", PORT_NUMBER, Fixed).or(Omitted::Assigned),
    field("protocol", Choice(&["tcp", "udp"]), Fixed).or(Omitted::Word("tcp")),
];

pub(super) const VOLUME: &[Field] = &[
    required("mount_path", Text),
    field("name", Text, Fixed),
    field("id", Text, Fixed),
    field("type", Text, Fixed),
    field("size", POSITIVE, Fixed),
    field("read_only", Flag, Fixed).or(Omitted::False),
];

const HEALTH_CHECK: &[Field] = &[
    required("command", Command),
    field("interval", Seconds(1, 86_400), Fixed).or(Omitted::Number(10)),
    field("timeout", Seconds(1, 86_400), Fixed).or(Omitted::Number(10)),
    field("retries", Integer(1, 100), Fixed).or(Omitted::Number(3)),
    field("start_period", Seconds(0, 86_400), Fixed).or(Omitted::Number(0)),
];
