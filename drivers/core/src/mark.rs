//! The labels that identify our resources in a backend.
//!
//! With them a new owner finds its predecessor's resources, the orphan sweep tells ours from foreign ones,
//! and an operator traces a resource to its cluster and operation. Backends with compare-and-swap
//! (Kubernetes, swarm mode) also use the epoch as a fencing token.

use model::id::{ClusterId, OperationId};

/// Label with the cluster ID.
pub const CLUSTER: &str = "jeroboam.cluster";
/// Label with the container ID.
pub const CONTAINER: &str = "jeroboam.container";
/// Label with the epoch under which the resource was written.
pub const EPOCH: &str = "jeroboam.epoch";
/// Label with the user-given name.
pub const NAME: &str = "jeroboam.name";
/// Label with the operation that wrote the resource.
pub const OPERATION: &str = "jeroboam.operation";

/// Label with the number of replicas, on a container that [serves](model::container::ContainerSpec::serves).
pub const REPLICAS: &str = "jeroboam.replicas";
/// Label with the index of a replica on a single engine, except for the first.
pub const REPLICA: &str = "jeroboam.replica";
/// Label with the [version](model::container::ContainerSpec::version) of a replica's spec, unless that is 0.
pub const VERSION: &str = "jeroboam.version";

/// Label with the workload ID.
pub const WORKLOAD: &str = "jeroboam.workload";

/// The cluster, epoch and operation with which a change labels its resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mark {
    /// The cluster that owns the resources.
    pub cluster: ClusterId,
    /// The ownership epoch under which the intent was recorded.
    pub epoch: u64,
    /// The operation that the step belongs to.
    pub operation: OperationId,
}

impl Mark {
    /// Returns the mark as labels.
    pub fn labels(&self) -> [(&'static str, String); 3] {
        [
            (CLUSTER, self.cluster.to_string()),
            (EPOCH, self.epoch.to_string()),
            (OPERATION, self.operation.to_string()),
        ]
    }
}
