//! `GET /v1/clusters/{cluster}/resources`: a cluster's cloud resources, and the progress of each node. Not
//! part of Magnum's API.

use model::ledger;
use schemars::JsonSchema;
use serde::Serialize;

use super::{driver, operations::readable};
use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

/// The ledger of a cluster, as its owner has last written it.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ClusterResources {
    resources: Vec<CloudResource>,
    nodes: Vec<NodeProgress>,
    /// The failures that the last change has met in the cloud.
    problems: Vec<String>,
    /// The first boot that has failed since the last operation began; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_boot: Option<FailedBoot>,
}

#[derive(Serialize, JsonSchema)]
struct FailedBoot {
    node: String,
    reason: String,
    /// The ends of the boot script's log, the kubelet's journal, and the log of a static pod that has exited.
    log: String,
}

#[derive(Serialize, JsonSchema)]
struct CloudResource {
    /// Such as `server`, `port` or `loadbalancer`.
    #[serde(rename = "type")]
    kind: &'static str,
    role: String,
    /// The cloud's ID; null until it is known.
    id: Option<String>,
    /// `requested`, `building`, `ready`, `deleting`, or `abandoned` for a request with an unknown outcome.
    state: &'static str,
    /// Whether the resource is the user's, and outlives the cluster.
    borrowed: bool,
}

#[derive(Serialize, JsonSchema)]
struct NodeProgress {
    name: String,
    nodegroup: String,
    /// `preparing`, `building`, `booting`, `joined` or `failed`.
    stage: &'static str,
    reason: Option<String>,
}

/// Shows the ledger to those who may see the cluster. It makes no call to the cloud.
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<ClusterResources>, Error> {
    let (cluster, view) = readable(call, call.param(0)).await?;
    let driver = driver::capabilities(call, &cluster.driver)
        .ok_or_else(|| Error::invalid("this member does not know the cluster's driver"))?;
    let inventory = driver.inventory(&ledger::rows(&*view, cluster.id, "")?).map_err(Error::invalid)?;
    let resource = |ledger::Resource { kind, role, id, state, is_borrowed }| CloudResource {
        kind,
        role,
        id,
        state,
        borrowed: is_borrowed,
    };
    let node = |ledger::NodeProgress { name, group, stage, reason }| NodeProgress {
        name,
        nodegroup: group,
        stage,
        reason,
    };
    let failed_boot = |ledger::FailedBoot { node, reason, log }| FailedBoot { node, reason, log };
    Reply::json(&ClusterResources {
        resources: inventory.resources.into_iter().map(resource).collect(),
        nodes: inventory.nodes.into_iter().map(node).collect(),
        problems: inventory.problems,
        failed_boot: inventory.failed_boot.map(failed_boot),
    })
}
