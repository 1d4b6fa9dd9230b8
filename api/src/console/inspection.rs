//! What runs in a Kubernetes cluster, as its owner has just read it.

use model::peer::{
    ObserveClusterRequest,
    inspection::{self, FailingWorkload, NodeUse, Resources},
    method,
};
use prost::Message as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::require_enabled;
use crate::{
    error::Error,
    finalized,
    resource::cluster::{operations::readable, owner_request},
    rest::{call::Call, reply::Reply},
};

#[derive(Serialize, JsonSchema)]
pub(crate) struct Inspection {
    nodes: Vec<Node>,
    failing: Vec<Workload>,
    /// More than `failing` has, if that was cut.
    failing_count: u64,
}

#[derive(Serialize, JsonSchema)]
struct Node {
    name: String,
    version: Option<String>,
    allocatable: Amount,
    requested: Amount,
}

#[derive(Serialize, JsonSchema)]
struct Amount {
    millicores: u64,
    memory_bytes: u64,
}

#[derive(Serialize, JsonSchema)]
struct Workload {
    namespace: String,
    kind: String,
    name: String,
    cause: String,
    pod: Option<String>,
}

impl From<inspection::Inspection> for Inspection {
    fn from(inspection::Inspection { nodes, failing, failing_count }: inspection::Inspection) -> Self {
        let amount = |Resources { millicores, memory_bytes }| Amount { millicores, memory_bytes };
        let node = |NodeUse { name, version, allocatable, requested }| Node {
            name,
            version,
            allocatable: amount(allocatable),
            requested: amount(requested),
        };
        let workload = |FailingWorkload { namespace, kind, name, cause, pod }| Workload {
            namespace,
            kind,
            name,
            cause,
            pod,
        };
        Self {
            nodes: nodes.into_iter().map(node).collect(),
            failing: failing.into_iter().map(workload).collect(),
            failing_count,
        }
    }
}

/// `GET /console/clusters/{cluster}/inspection`, for those who could get a viewer's kubeconfig.
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Inspection>, Error> {
    require_enabled(call)?;
    let (cluster, view) = readable(call, call.param(0)).await?;
    call.allow_cluster("credential:viewer", &cluster)?;
    finalized::require(&*view, model::version::INSPECTIONS)?;
    let owner = owner_request::owner(&*view, &cluster)?;
    drop(view);
    let request = ObserveClusterRequest { cluster: cluster.id }.encode_to_vec();
    let response = call.app.handle.call(owner, method::INSPECT, request.into(), call.deadline).await?;
    let inspection = inspection::Inspection::decode(response).map_err(Error::internal)?;
    Reply::json(&inspection.into())
}
