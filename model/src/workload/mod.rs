//! Workloads: the pods, services and replication controllers of a cluster with a declarative engine.
//!
//! Kind, namespace and name identify a workload in its cluster. The manifest is stored whole, with the fields
//! that lists show, so that they need not parse it. The desired state is the manifest or deletion; the rest
//! is the owner's last observation. The record is deleted only after the workload is observed to be gone from
//! the engine.

use std::collections::BTreeMap;

use prost::Message;

pub(crate) mod apply;
pub(crate) mod completion;
pub(crate) mod observation;
pub mod query;

use crate::{
    cluster_secrets::envelope::Envelope,
    id::{ClusterId, WorkloadId},
    record::{Index, Record, text_key, text_serial_key},
    tables::table,
    weight,
};

/// The maximum length of a manifest, in bytes.
pub const MANIFEST_MAX: usize = 512 * 1024;

/// A workload as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Workload {
    /// The workload's ID, which is also a label on the engine's object.
    #[prost(message, required, tag = "1")]
    pub id: WorkloadId,
    /// Order of creation among all workloads.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// Log index of the last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// The cluster.
    #[prost(message, required, tag = "4")]
    pub cluster: ClusterId,
    /// Keystone project that owns the workload.
    #[prost(string, tag = "5")]
    pub project_id: String,
    /// Keystone user that created the workload.
    #[prost(string, tag = "6")]
    pub user_id: String,
    /// The requested spec.
    #[prost(message, required, tag = "7")]
    pub spec: WorkloadSpec,
    /// Whether the workload is marked for deletion.
    #[prost(bool, tag = "8")]
    pub leaving: bool,
    /// The last observed status.
    #[prost(enumeration = "WorkloadStatus", tag = "9")]
    pub status: i32,
    /// A human-readable reason.
    #[prost(string, optional, tag = "10")]
    pub status_reason: Option<String>,
    /// The engine's ID.
    #[prost(string, optional, tag = "11")]
    pub engine_id: Option<String>,
    /// The node it runs on.
    #[prost(string, optional, tag = "12")]
    pub host: Option<String>,
    /// The workload's address.
    #[prost(string, optional, tag = "13")]
    pub address: Option<String>,
    /// The current number of pods.
    #[prost(uint32, optional, tag = "14")]
    pub replicas: Option<u32>,
    /// The number of ready pods.
    #[prost(uint32, optional, tag = "15")]
    pub ready: Option<u32>,
    /// Creation time, in Unix milliseconds.
    #[prost(uint64, tag = "16")]
    pub created_ms: u64,
    /// Time of the last update, if any, in Unix milliseconds.
    #[prost(uint64, optional, tag = "17")]
    pub updated_ms: Option<u64>,
}

/// A workload's manifest, and the fields extracted from it.
#[derive(Clone, PartialEq, Message)]
pub struct WorkloadSpec {
    /// The workload's kind.
    #[prost(enumeration = "WorkloadKind", tag = "1")]
    pub kind: i32,
    /// The workload's namespace.
    #[prost(string, tag = "2")]
    pub namespace: String,
    /// The name within the namespace.
    #[prost(string, tag = "3")]
    pub name: String,
    /// The manifest as it was given, JSON or YAML; empty while it is in the envelope.
    #[prost(string, tag = "4")]
    pub manifest: String,
    /// The URL that the manifest was fetched from, if any.
    #[prost(string, optional, tag = "5")]
    pub manifest_url: Option<String>,
    /// The labels of the workload or of its pods.
    #[prost(btree_map = "string, string", tag = "6")]
    pub labels: BTreeMap<String, String>,
    /// Images of its containers.
    #[prost(string, repeated, tag = "7")]
    pub images: Vec<String>,
    /// The pod selector.
    #[prost(btree_map = "string, string", tag = "8")]
    pub selector: BTreeMap<String, String>,
    /// Ports of a service, each as a JSON object.
    #[prost(string, repeated, tag = "9")]
    pub ports: Vec<String>,
    /// The desired number of pods.
    #[prost(uint32, optional, tag = "10")]
    pub replicas: Option<u32>,
    /// The manifest, encrypted.
    #[prost(message, optional, tag = "240")]
    pub envelope: Option<Envelope>,
}

impl WorkloadSpec {
    /// Returns the workload's weight, in bytes.
    pub(crate) fn weight(&self) -> u64 {
        let encrypted = self.envelope.as_ref().map_or(0, |envelope| envelope.contents.bytes.len());
        weight::of(self.manifest.len() + encrypted)
    }
}

/// The kind of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum WorkloadKind {
    /// Containers that run together on one node.
    Pod = 0,
    /// An address under which pods are reached.
    Service = 1,
    /// Keeps a number of identical pods running.
    ReplicationController = 2,
}

impl WorkloadKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Pod, Self::Service, Self::ReplicationController];

    /// Returns the encoding in sort keys.
    fn byte(self) -> u8 {
        match self {
            Self::Pod => 0,
            Self::Service => 1,
            Self::ReplicationController => 2,
        }
    }

    /// Returns the `kind` as a manifest spells it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Pod => "Pod",
            Self::Service => "Service",
            Self::ReplicationController => "ReplicationController",
        }
    }

    /// Returns the display name.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Pod => "pod",
            Self::Service => "service",
            Self::ReplicationController => "replication controller",
        }
    }
}

/// The status of a workload: a pod's phase, or the closest equivalent for other kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum WorkloadStatus {
    /// The status is not known.
    Unknown = 0,
    /// Accepted by the engine, but not running yet.
    Pending = 1,
    /// All pods run, or the service has its address.
    Running = 2,
    /// Terminated successfully.
    Succeeded = 3,
    /// Failed, could not be created, or vanished from the engine.
    Failed = 4,
}

impl WorkloadStatus {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Pending => "Pending",
            Self::Running => "Running",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
        }
    }
}

impl Record for Workload {
    const TABLE: u8 = table::WORKLOAD;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        let kind = self.spec.kind();
        let listed = |prefix: Vec<u8>| [prefix, self.serial.to_be_bytes().to_vec()].concat();
        let named = |prefix: Vec<u8>| [prefix, text_serial_key(&self.spec.name, self.serial)].concat();
        vec![
            (Index::WorkloadByProject, listed(of_project(kind, &self.project_id))),
            (Index::WorkloadByCluster, listed(of_cluster(kind, self.cluster))),
            (Index::WorkloadBySerial, listed(vec![kind.byte()])),
            (Index::WorkloadByProjectName, named(by_name_of_project(kind, &self.project_id))),
            (Index::WorkloadByName, named(vec![kind.byte()])),
            (Index::WorkloadByPlace, place(self.cluster, &self.spec)),
        ]
    }
    /// Returns the weight, so that a cluster's total needs no record reads.
    fn covered(&self) -> Vec<u8> {
        self.spec.weight().to_be_bytes().to_vec()
    }
}

/// Returns the index prefix for a project's workloads of a kind.
fn of_project(kind: WorkloadKind, project: &str) -> Vec<u8> {
    let mut key = text_key(project);
    key.push(kind.byte());
    key
}

/// Returns the name index prefix for a project's workloads of a kind.
fn by_name_of_project(kind: WorkloadKind, project: &str) -> Vec<u8> {
    [vec![kind.byte()], text_key(project)].concat()
}

/// Returns the index prefix for a cluster's workloads of a kind.
fn of_cluster(kind: WorkloadKind, cluster: ClusterId) -> Vec<u8> {
    let mut key = cluster.bytes().to_vec();
    key.push(kind.byte());
    key
}

/// Returns the unique key of a workload: cluster, kind, namespace and name.
fn place(cluster: ClusterId, spec: &WorkloadSpec) -> Vec<u8> {
    [of_cluster(spec.kind(), cluster), text_key(&spec.namespace), text_key(&spec.name)].concat()
}
