//! The desired and observed state of pods, services and replication controllers.
//!
//! Manifests are Kubernetes objects for every engine, and were validated when they were accepted. An engine
//! must reject a field that it does not support if the field affects what runs; it never drops one silently.

use model::{
    id::{ClusterId, OperationId, WorkloadId},
    workload::{Workload, WorkloadKind, WorkloadSpec, WorkloadStatus},
};
use serde_json::Value;

use crate::error::Error;

/// A workload's external name, unique within a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, derive_more::Display)]
#[display("{} {}/{}", self.kind.noun(), self.namespace, self.name)]
pub struct WorkloadName {
    /// The kind of object.
    pub kind: WorkloadKind,
    /// The namespace; `default` unless the manifest says otherwise.
    pub namespace: String,
    /// `metadata.name`.
    pub name: String,
}

impl From<&WorkloadSpec> for WorkloadName {
    fn from(spec: &WorkloadSpec) -> Self {
        Self { kind: spec.kind(), namespace: spec.namespace.clone(), name: spec.name.clone() }
    }
}

/// The desired state of a workload.
#[derive(Clone, Debug, PartialEq)]
pub struct DesiredWorkload {
    /// The workload ID, which becomes a label.
    pub id: WorkloadId,
    /// The external name.
    pub name: WorkloadName,
    /// The whole manifest, as a JSON object.
    pub manifest: Value,
}

impl DesiredWorkload {
    /// Parses the manifest of a stored workload.
    pub fn read(workload: &Workload) -> Result<Self, Error> {
        let manifest =
            manifest::object(&workload.spec.manifest).map_err(|error| Error::Refused(error.to_string()))?;
        Ok(Self {
            id: workload.id,
            name: WorkloadName::from(&workload.spec),
            manifest: Value::Object(manifest),
        })
    }
}

/// One of our workloads, as the engine reports it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ObservedWorkload {
    /// The workload ID, from its labels.
    pub id: WorkloadId,
    /// The cluster ID, from its labels.
    pub cluster: ClusterId,
    /// The external name.
    pub name: WorkloadName,
    /// The engine's ID, which changes if the object is recreated.
    pub external_id: String,
    /// The epoch of the last apply.
    pub epoch: u64,
    /// The operation of the last apply, if labelled.
    pub operation: Option<OperationId>,
    /// The status.
    pub status: WorkloadStatus,
    /// The engine's reason for the status.
    pub reason: Option<String>,
    /// The node of a pod.
    pub host: Option<String>,
    /// The IP address of a pod, or the address at which clients reach a service.
    pub address: Option<String>,
    /// The current number of pods of a replication controller.
    pub replicas: Option<u32>,
    /// The number of those that are ready.
    pub ready: Option<u32>,
}
