//! What runs inside a cluster, whoever has created it. The owner reads it on demand, and never stores it.

use prost::Message;

/// The most failing workloads that an [`Inspection`] describes.
pub const MAX_FAILING: usize = 50;

/// The use of a cluster's nodes, and its failing workloads.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Inspection {
    /// The nodes, ordered by name.
    #[prost(message, repeated, tag = "1")]
    pub nodes: Vec<NodeUse>,
    /// The first [`MAX_FAILING`] failing workloads, ordered by namespace and name.
    #[prost(message, repeated, tag = "2")]
    pub failing: Vec<FailingWorkload>,
    /// The number of all failing workloads.
    #[prost(uint64, tag = "3")]
    pub failing_count: u64,
}

/// A node, and what its pods have reserved of it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct NodeUse {
    /// Its name in the engine.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its kubelet's version.
    #[prost(string, optional, tag = "2")]
    pub version: Option<String>,
    /// What pods may request in total.
    #[prost(message, required, tag = "3")]
    pub allocatable: Resources,
    /// The requests of its pods that have not ended.
    #[prost(message, required, tag = "4")]
    pub requested: Resources,
}

/// An amount of CPU and memory.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Resources {
    /// Thousandths of a CPU.
    #[prost(uint64, tag = "1")]
    pub millicores: u64,
    /// Memory in bytes.
    #[prost(uint64, tag = "2")]
    pub memory_bytes: u64,
}

impl Resources {
    /// Adds both amounts.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            millicores: self.millicores.saturating_add(other.millicores),
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
        }
    }

    /// Takes the greater of each amount.
    #[must_use]
    pub fn at_least(self, other: Self) -> Self {
        Self {
            millicores: self.millicores.max(other.millicores),
            memory_bytes: self.memory_bytes.max(other.memory_bytes),
        }
    }
}

/// A controller whose pods fail, or a failing pod without one.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FailingWorkload {
    /// Its namespace.
    #[prost(string, tag = "1")]
    pub namespace: String,
    /// Such as `Deployment` or `Pod`.
    #[prost(string, tag = "2")]
    pub kind: String,
    /// Its name.
    #[prost(string, tag = "3")]
    pub name: String,
    /// Why it fails, or why the first of its failing pods does.
    #[prost(string, tag = "4")]
    pub cause: String,
    /// The name of that pod.
    #[prost(string, optional, tag = "5")]
    pub pod: Option<String>,
}
