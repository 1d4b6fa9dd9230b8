//! Containers, in clusters whose engine runs single ones: the Docker API, swarm mode and Marathon.
//!
//! `wanted` is the state after all accepted operations; `status` is the owner's last observation. The record
//! is deleted only after the container is observed to be gone from the engine.

use std::collections::BTreeMap;

use prost::Message;

pub(crate) mod apply;
pub(crate) mod completion;
pub mod port;
pub mod query;
pub mod rollout;
pub mod serving;
pub mod volume;

pub use port::Port;
pub use serving::{HealthCheck, RegistryLogin, RestartPolicy, Serving};
pub use volume::Volume;

use crate::{
    cluster_secrets::envelope::Envelope,
    id::{ClusterId, ContainerId, OperationId},
    record::{Index, Record, id_serial_key, text_serial_key, texts_serial_key},
    tables::table,
    weight,
};

/// A container as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Container {
    /// The container's ID, from which its name in the engine is derived.
    #[prost(message, required, tag = "1")]
    pub id: ContainerId,
    /// Order of creation among all containers.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// Log index of the last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// The cluster.
    #[prost(message, required, tag = "4")]
    pub cluster: ClusterId,
    /// Keystone project that owns the container.
    #[prost(string, tag = "5")]
    pub project_id: String,
    /// Keystone user that created the container.
    #[prost(string, tag = "6")]
    pub user_id: String,
    /// The requested spec.
    #[prost(message, required, tag = "7")]
    pub spec: ContainerSpec,
    /// The desired state after all accepted operations.
    #[prost(enumeration = "Wanted", tag = "8")]
    pub wanted: i32,
    /// The last observed status.
    #[prost(enumeration = "ContainerStatus", tag = "9")]
    pub status: i32,
    /// A human-readable reason.
    #[prost(string, optional, tag = "10")]
    pub status_reason: Option<String>,
    /// The engine's ID.
    #[prost(string, optional, tag = "11")]
    pub engine_id: Option<String>,
    /// Creation time, in Unix milliseconds.
    #[prost(uint64, tag = "12")]
    pub created_ms: u64,
    /// Time of the last update, if any, in Unix milliseconds.
    #[prost(uint64, optional, tag = "13")]
    pub updated_ms: Option<u64>,
    /// Whether it runs on a member's host, beside the containers of other clusters. Set only if it publishes
    /// ports.
    #[prost(bool, tag = "240")]
    pub shares_host: bool,
    /// The exit code, if the process was observed to have exited.
    #[prost(int64, optional, tag = "241")]
    pub exit_code: Option<i64>,
    /// The last observed state, if it [serves](ContainerSpec::serves).
    #[prost(message, optional, tag = "242")]
    pub serving: Option<Serving>,
    /// The last [version](ContainerSpec::version) that all replicas have reached.
    #[prost(uint64, tag = "250")]
    pub settled_version: u64,
    /// The last update, unless it has succeeded.
    #[prost(message, optional, tag = "251")]
    pub rollout: Option<OperationId>,
    /// The reason why that update has failed.
    #[prost(string, optional, tag = "252")]
    pub rollout_failure: Option<String>,
    /// The number of recent attempts to create lost replicas again.
    #[prost(uint32, tag = "253")]
    pub heals: u32,
    /// The log time of the last one, in milliseconds.
    #[prost(uint64, tag = "254")]
    pub healed_ms: u64,
    /// The ports from before an unfinished update, which its old replicas and a rollback need.
    #[prost(message, repeated, tag = "255")]
    pub reserved_ports: Vec<Port>,
}

/// The fields of a container that the user sets.
#[derive(Clone, PartialEq, Message)]
pub struct ContainerSpec {
    /// The container's name; not unique.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Image reference.
    #[prost(string, tag = "2")]
    pub image: String,
    /// Command line; the image's own when absent.
    #[prost(string, optional, tag = "3")]
    pub command: Option<String>,
    /// Memory limit, `<number>[b|k|m|g]`.
    #[prost(string, optional, tag = "4")]
    pub memory: Option<String>,
    /// The environment; empty while it is in the envelope.
    #[prost(btree_map = "string, string", tag = "5")]
    pub environment: BTreeMap<String, String>,
    /// The volumes. An update can only add further ones.
    #[prost(message, repeated, tag = "130")]
    pub volumes: Vec<Volume>,
    /// The published ports.
    #[prost(message, repeated, tag = "240")]
    pub ports: Vec<Port>,
    /// The restart policy.
    #[prost(enumeration = "RestartPolicy", tag = "241")]
    pub restart_policy: i32,
    /// The health check, if any.
    #[prost(message, optional, tag = "242")]
    pub health_check: Option<HealthCheck>,
    /// The number of replicas, if it is not 1.
    #[prost(uint32, optional, tag = "243")]
    pub replicas: Option<u32>,
    /// The login for pulling the image.
    #[prost(message, optional, tag = "244")]
    pub registry: Option<RegistryLogin>,
    /// The environment and the registry's password, encrypted.
    #[prost(message, optional, tag = "245")]
    pub envelope: Option<Envelope>,
    /// The command line that replaces the image's entrypoint.
    #[prost(string, optional, tag = "250")]
    pub entrypoint: Option<String>,
    /// `user` or `user:group`, by name or number.
    #[prost(string, optional, tag = "251")]
    pub user: Option<String>,
    /// The CPU limit, in thousandths of a CPU.
    #[prost(uint32, optional, tag = "252")]
    pub millicpus: Option<u32>,
    /// Labels the replicas that have these settings; 0 at the creation. It is random, because a counter would
    /// repeat after a restore.
    #[prost(uint64, tag = "253")]
    pub version: u64,
    /// The spec that a rollback restores. Its confidential parts are in this spec's envelope.
    #[prost(message, optional, boxed, tag = "254")]
    pub previous: Option<Box<ContainerSpec>>,
    /// The seconds between SIGTERM and SIGKILL, if its user has chosen them.
    #[prost(uint32, optional, tag = "280")]
    pub stop_timeout_s: Option<u32>,
}

impl ContainerSpec {
    /// Returns the container's weight, in bytes.
    pub(crate) fn weight(&self) -> u64 {
        weight::of(self.encoded_len())
    }

    /// Returns the number of replicas.
    pub fn replica_count(&self) -> u32 {
        self.replicas.unwrap_or(1)
    }

    /// Returns whether it has ports, a restart policy, a health check or several replicas.
    pub fn serves(&self) -> bool {
        !self.ports.is_empty() || self.is_supervised()
    }

    /// Returns whether it has a restart policy, a health check or several replicas.
    fn is_supervised(&self) -> bool {
        self.restart_policy() != RestartPolicy::No || self.health_check.is_some() || self.replicas.is_some()
    }

    /// Returns whether its process is meant to run until it is stopped, unlike that of a job.
    pub fn is_service(&self) -> bool {
        let has_users = !self.ports.is_empty() || self.health_check.is_some() || self.replicas.is_some();
        has_users || self.restart_policy() == RestartPolicy::Always
    }

    /// Returns whether it has a field of cluster version 15.
    pub(crate) fn is_extended(&self) -> bool {
        self.serves() || self.registry.is_some() || self.envelope.is_some()
    }

    /// Returns whether it has an entrypoint, a user or a CPU limit.
    pub(crate) fn has_process_settings(&self) -> bool {
        self.entrypoint.is_some() || self.user.is_some() || self.millicpus.is_some()
    }

    /// Returns whether any volume must be attached to the container's node.
    pub fn attaches(&self) -> bool {
        self.volumes.iter().any(Volume::is_attached)
    }
}

/// The desired state of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Wanted {
    /// Created but not started.
    Created = 0,
    /// Running.
    Running = 1,
    /// Stopped.
    Stopped = 2,
    /// Paused.
    Paused = 3,
    /// Deleted.
    Deleted = 4,
}

/// Magnum's container statuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ContainerStatus {
    /// The status is not known.
    Unknown = 0,
    /// The container failed, or vanished from the engine.
    Error = 1,
    /// Running.
    Running = 2,
    /// Created or stopped.
    Stopped = 3,
    /// Paused.
    Paused = 4,
}

impl ContainerStatus {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Error => "Error",
            Self::Running => "Running",
            Self::Stopped => "Stopped",
            Self::Paused => "Paused",
        }
    }
}

impl Record for Container {
    const TABLE: u8 = table::CONTAINER;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        let mut rows = vec![
            (Index::ContainerByProject, text_serial_key(&self.project_id, self.serial)),
            (Index::ContainerByCluster, id_serial_key(self.cluster.bytes(), self.serial)),
            (Index::ContainerBySerial, self.serial.to_be_bytes().to_vec()),
            (Index::ContainerByProjectName, texts_serial_key(&self.project_id, &self.spec.name, self.serial)),
            (Index::ContainerByName, text_serial_key(&self.spec.name, self.serial)),
        ];
        rows.extend(port::index_keys(self).map(|key| (Index::ContainerByPort, key)));
        rows
    }
    /// Returns the weight, so that a cluster's total needs no record reads.
    fn covered(&self) -> Vec<u8> {
        self.spec.weight().to_be_bytes().to_vec()
    }
}
