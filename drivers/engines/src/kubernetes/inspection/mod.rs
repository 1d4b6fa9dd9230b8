//! Reads what runs in a cluster: the requests on each node (`requests`), and the workloads that fail
//! (`failures`).

mod failures;
mod requests;

use std::collections::BTreeMap;

use drivers_core::untrusted::select::Fields;
use jiff::Timestamp;
use model::{
    cluster::skew::KubeVersion,
    peer::inspection::{FailingWorkload, Inspection, MAX_FAILING, NodeUse, Resources},
};
use serde_json::Value;

use super::{
    Client,
    error::CallError,
    lenient,
    list::list_all,
    observe::{CONDITIONS, shortened},
    schema::{ListedController, ListedPod, Node},
};

const NODES: &str = "/api/v1/nodes?";
const PODS: &str = "/api/v1/pods?fieldSelector=status.phase%21%3DSucceeded&";
const DEPLOYMENTS: &str = "/apis/apps/v1/deployments?";
const JOBS: &str = "/apis/batch/v1/jobs?";

const NODE: Fields = Fields::new(&[
    &["metadata", "name", "status", "allocatable", "cpu", "memory"],
    &["nodeInfo", "kubeletVersion"],
]);
const POD: Fields = Fields::new(&[failures::OBJECT, CONDITIONS, failures::POD, requests::FIELDS]);
const CONTROLLER: Fields = Fields::new(&[failures::OBJECT, CONDITIONS]);

/// The part of a pod that is kept while the list arrives.
struct PodSummary {
    node: String,
    requested: Resources,
    failure: Option<FailingWorkload>,
}

/// Lists the nodes, pods, Deployments and Jobs of all namespaces.
pub(super) async fn read(client: &Client, now: Timestamp) -> Result<Inspection, CallError> {
    let summary = |object: &Value| {
        let pod: ListedPod = lenient::read(object);
        let requested = requests::of_pod(&pod);
        let failure = failures::of_pod(&pod, now);
        Some(PodSummary { node: pod.spec.node_name, requested, failure })
    };
    let controller = |object: &Value| Some(lenient::read::<ListedController>(object));
    // A request that is dropped would cost the connection, so a failure does not end the others.
    let (nodes, pods, deployments, jobs) = tokio::join!(
        list_all(client, NODES, NODE, |object| Some(unused_node(&lenient::read(object)))),
        list_all(client, PODS, POD, summary),
        list_all(client, DEPLOYMENTS, CONTROLLER, |object| failures::of_deployment(&lenient::read(object))),
        list_all(client, JOBS, CONTROLLER, controller),
    );
    let mut nodes = BTreeMap::from_iter(nodes?.into_iter().map(|node| (node.name.clone(), node)));
    let mut failing = Vec::new();
    for PodSummary { node, requested, failure } in pods? {
        if let Some(node) = nodes.get_mut(&node) {
            node.requested = node.requested.plus(requested);
        }
        failing.extend(failure);
    }
    failing.extend(deployments?);
    failing.extend(failures::of_jobs(&jobs?));
    let mut failing = one_per_workload(failing);
    let failing_count = failing.len() as u64;
    failing.truncate(MAX_FAILING);
    Ok(Inspection { nodes: nodes.into_values().collect(), failing, failing_count })
}

fn unused_node(Node { metadata, status, .. }: &Node) -> NodeUse {
    NodeUse {
        name: shortened(&metadata.name),
        version: KubeVersion::parse(&status.node_info.kubelet_version).map(|version| version.to_string()),
        allocatable: requests::amount(&status.allocatable),
        requested: Resources::default(),
    }
}

/// Sorts the failures, and keeps the first of each workload.
fn one_per_workload(mut failing: Vec<FailingWorkload>) -> Vec<FailingWorkload> {
    fn identity(workload: &FailingWorkload) -> [&str; 3] {
        [&workload.namespace, &workload.name, &workload.kind]
    }
    failing.sort_by(|one, other| identity(one).cmp(&identity(other)));
    failing.dedup_by(|later, first| identity(later) == identity(first));
    failing
}
