//! Observes a cluster through its drivers and converts the result to records.

use std::{collections::BTreeMap, time::Duration};

use drivers_core::{
    DesiredCluster, Error, NodeCoverage, ObservedEngine, ObservedNode, Provisioned, engine_id, limit,
    provision::Condition,
};
use model::{
    cluster::{
        Cluster, Health, Observed,
        finding::{Code, is_well},
    },
    command::Observation,
    driver::Setting,
    id::{ClusterId, NodeId, OperationId},
    node::Node,
    operation::Leftover,
};
use tokio::time::timeout;
use uuid::Uuid;

use crate::shared::Shared;

/// Time limit for observing both provisioner and engine. Drivers have their own limits, but a worker does not
/// rely on them.
const TIME_LIMIT: Duration = limit::LOOK.saturating_mul(2).saturating_add(Duration::from_secs(1));

/// The observed status and nodes of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct ObservedCluster {
    pub(crate) observed: Observed,
    pub(crate) nodes: Vec<Node>,
    group_backend_ids: BTreeMap<String, String>,
}

impl ObservedCluster {
    /// Converts this to an owner's report under `epoch`.
    pub(crate) fn observation(self, cluster: ClusterId, epoch: u64) -> Observation {
        let Self { observed, nodes, group_backend_ids } = self;
        Observation {
            cluster,
            epoch,
            observed: Some(observed),
            nodes,
            nodes_seen: true,
            group_backend_ids,
            ..Observation::default()
        }
    }
}

/// Lists the backend resources that still carry the cluster's tag.
pub(crate) async fn leftovers(
    shared: &Shared,
    desired: &DesiredCluster,
    target: &str,
) -> Result<Vec<Leftover>, Error> {
    let call = async {
        let Some(provisioned) = shared.registry.provisioner(desired)?.look(desired).await? else {
            return Ok(Vec::new());
        };
        let mut left = vec![Leftover {
            what: desired.driver.clone(),
            name: target.to_owned(),
            id: provisioned.backend_id.clone(),
        }];
        let engine = shared.connect(desired, &provisioned).await?;
        for container in none_if_refused(engine.containers(desired.id).await)? {
            left.push(Leftover {
                what: "container".to_owned(),
                name: container.name,
                id: container.external_id,
            });
        }
        for workload in none_if_refused(engine.workloads(desired.id).await)? {
            left.push(Leftover {
                what: workload.name.kind.noun().to_owned(),
                name: workload.name.name,
                id: workload.external_id,
            });
        }
        Ok(left)
    };
    timeout(TIME_LIMIT, call).await.map_err(|_| timed_out(TIME_LIMIT))?
}

/// Returns the error for an observation that exceeded `limit`.
pub(crate) fn timed_out(limit: Duration) -> Error {
    Error::Timeout(format!("polling the cluster's status timed out after {} s", limit.as_secs()))
}

/// Treats an engine that does not support containers, or workloads, as having none.
fn none_if_refused<T>(listed: Result<Vec<T>, Error>) -> Result<Vec<T>, Error> {
    if let Err(Error::Refused(_)) = listed { Ok(Vec::new()) } else { listed }
}

/// Observes the cluster through its provisioner, then through its engine.
pub(crate) async fn cluster(shared: &Shared, desired: &DesiredCluster) -> Result<ObservedCluster, Error> {
    timeout(TIME_LIMIT, observe_cluster(shared, desired)).await.map_err(|_| timed_out(TIME_LIMIT))?
}

/// Observes a cluster's nodes, if its provisioner manages node groups. A node is ready if both provisioner
/// and engine say so.
pub(crate) async fn nodes(shared: &Shared, desired: &DesiredCluster) -> Result<Option<Vec<Node>>, Error> {
    let call = async {
        let provisioner = shared.registry.provisioner(desired)?;
        let Some(kept) = provisioner.list_nodes(desired).await? else { return Ok(None) };
        let Some(provisioned) = provisioner.look(desired).await? else { return Ok(None) };
        let engine = shared.connect(desired, &provisioned).await?;
        let nodes = merge_readiness(kept, &engine.look().await?);
        Ok(Some(nodes.iter().map(|node| record(desired.id, node)).collect()))
    };
    timeout(TIME_LIMIT, call).await.map_err(|_| timed_out(TIME_LIMIT))?
}

async fn observe_cluster(shared: &Shared, desired: &DesiredCluster) -> Result<ObservedCluster, Error> {
    let provisioned = shared.registry.provisioner(desired)?.look(desired).await?;
    let provisioned = provisioned
        .ok_or_else(|| Error::Gone("the cluster's resources were not found in its backend".to_owned()))?;
    if let drivers_core::Phase::Failed(reason) = &provisioned.phase {
        return Err(Error::Refused(reason.clone()));
    }
    observe_endpoint(shared, desired, &provisioned).await
}

/// Observes the endpoint that was just provisioned.
pub(crate) async fn endpoint(
    shared: &Shared,
    desired: &DesiredCluster,
    provisioned: &Provisioned,
) -> Result<ObservedCluster, Error> {
    timeout(TIME_LIMIT, observe_endpoint(shared, desired, provisioned))
        .await
        .map_err(|_| timed_out(TIME_LIMIT))?
}

async fn observe_endpoint(
    shared: &Shared,
    desired: &DesiredCluster,
    provisioned: &Provisioned,
) -> Result<ObservedCluster, Error> {
    let kept = shared.registry.provisioner(desired)?.list_nodes(desired).await?;
    let engine = shared.connect(desired, provisioned).await?;
    let seen = engine.look().await.map_err(|error| with_remedy(shared, desired, provisioned, error))?;
    // The provisioner has just found the cluster on this member's engine.
    let own_engine = shared.registry.engine_id(&desired.driver).await?;
    let backend_id = engine_id::join(&provisioned.backend_id, own_engine.as_deref());
    let mut records = to_records(desired.id, &Provisioned { backend_id, ..provisioned.clone() }, seen, kept);
    let condition = shared.registry.provisioner(desired)?.condition(None, desired).await?;
    add_condition(&mut records.observed, condition.as_ref());
    Ok(records)
}

/// Adds the provisioner's findings to the health.
pub(crate) fn add_condition(observed: &mut Observed, condition: Option<&Condition>) {
    let Some(condition) = condition else { return };
    let is_down =
        |(part, state): (&String, &String)| (part == "api" || part.ends_with(".Ready")) && !is_well(state);
    if observed.health_reason.iter().any(is_down) {
        observed.health_reason.extend(condition.causes.clone());
    }
    observed.health_reason.extend(condition.findings.clone());
    if !condition.is_healthy() {
        observed.set_health(Health::Unhealthy);
    }
}

/// Adds the usual cause to the error of an API that has never responded: the members have no route to its
/// address.
fn with_remedy(shared: &Shared, desired: &DesiredCluster, provisioned: &Provisioned, error: Error) -> Error {
    const LABEL: &str = labels::MASTER_LB_FLOATING_IP_ENABLED.name;
    let subject = desired.subject();
    let has_label = shared
        .registry
        .capabilities(&desired.driver)
        .is_some_and(|driver| driver.honours(subject, Setting::Label(LABEL)));
    let has_responded = desired.backend_id.is_some();
    if !has_label || has_responded {
        return error;
    }
    let Some(address) = &provisioned.api_address else { return error };
    let explain = |reason: String| {
        format!(
            "{reason}; the nodes are up, but Jeroboam cannot reach the API at {address}. Create the cluster \
             with master_lb_enabled and the label {LABEL}=true, or with floating_ip_enabled, and keep \
             Jeroboam's addresses in master_lb_allowed_cidrs; or have the operator route to that address, \
             and retry the operation"
        )
    };
    match error {
        Error::Broken(reason) => Error::Broken(explain(reason)),
        Error::Timeout(reason) => Error::Timeout(explain(reason)),
        error => error,
    }
}

/// Merges readiness: a provisioner's node that the engine also knows, by name or address, must be ready in
/// both.
///
/// A node that the engine lacks despite its [coverage](NodeCoverage) is not ready: it has not joined, or its
/// server is gone and the cloud controller has deleted its Node.
pub(crate) fn merge_readiness(kept: Vec<ObservedNode>, engine: &ObservedEngine) -> Vec<ObservedNode> {
    let find = |node: &ObservedNode| engine.nodes.iter().find(|other| same(other, node));
    let shares_names = kept.iter().any(|node| find(node).is_some());
    let must_know = |node: &ObservedNode| match engine.coverage {
        NodeCoverage::Unknown => false,
        NodeCoverage::Workers => !node.master,
        // Without a node in common, the two name them differently, and a missing name means nothing.
        NodeCoverage::All => shares_names,
    };
    let known = |node: &ObservedNode| find(node).map_or(!must_know(node), |other| other.ready);
    kept.into_iter().map(|node| ObservedNode { ready: node.ready && known(&node), ..node }).collect()
}

pub(super) fn same(one: &ObservedNode, other: &ObservedNode) -> bool {
    one.name == other.name || (one.address.is_some() && one.address == other.address)
}

/// Converts the record of a node in a group back to an observation.
pub(crate) fn from_record(node: &Node) -> Option<ObservedNode> {
    Some(ObservedNode {
        external_id: node.external_id.clone()?,
        name: node.name.clone().unwrap_or_default(),
        address: node.address.clone(),
        image: node.image_id.clone(),
        group: Some(node.group.clone()?),
        zone: node.zone.clone(),
        master: node.master,
        ready: true,
        ..ObservedNode::default()
    })
}

/// Builds the records from an observation. `kept` holds the provisioner's nodes, if it manages node groups.
pub(crate) fn to_records(
    cluster: ClusterId,
    provisioned: &Provisioned,
    mut seen: ObservedEngine,
    kept: Option<Vec<ObservedNode>>,
) -> ObservedCluster {
    let machines = match kept {
        Some(kept) => {
            let machines = merge_readiness(kept, &seen);
            drop_deleted_nodes(&mut seen, &machines);
            add_readiness(&mut seen, &machines);
            if let Some(text) = super::versions::finding(&seen, &machines) {
                seen.health_reason.insert(Code::GroupBehind.part().to_owned(), text);
            }
            machines
        }
        None => seen.nodes,
    };
    let nodes = machines.iter().map(|node| record(cluster, node)).collect();
    let observed = Observed {
        backend_id: Some(provisioned.backend_id.clone()),
        api_address: provisioned.api_address.clone(),
        coe_version: seen.coe_version,
        container_version: seen.container_version,
        node_addresses: provisioned.node_addresses.clone(),
        master_addresses: provisioned.master_addresses.clone(),
        health: seen.health.map(i32::from),
        health_reason: seen.health_reason,
        at_ms: 0, // apply sets it, and compares without it
        network: provisioned.network.clone(),
    };
    ObservedCluster { observed, nodes, group_backend_ids: provisioned.group_backend_ids.clone() }
}

/// Drops the engine's stale entries for deleted nodes. This is certain only if the engine knows all existing
/// nodes.
fn drop_deleted_nodes(seen: &mut ObservedEngine, machines: &[ObservedNode]) {
    let is_known = |machine: &ObservedNode| seen.nodes.iter().any(|node| same(machine, node));
    let knows_all = seen.coverage == NodeCoverage::Workers || machines.iter().all(is_known);
    let gone = |node: &&ObservedNode| !node.ready && !machines.iter().any(|machine| same(machine, node));
    let gone: Vec<String> =
        seen.nodes.iter().filter(gone).map(|node| format!("{}.Ready", node.name)).collect();
    if !knows_all || gone.is_empty() {
        return;
    }
    seen.health_reason.retain(|part, _| !gone.contains(part));
    let healthy = |(part, word): (&String, &String)| {
        let expected = if part == "api" || part.starts_with("addon.") { "ok" } else { "True" };
        word == expected || part.starts_with("warning.")
    };
    if seen.health.is_some() && seen.health_reason.iter().all(healthy) {
        seen.health = Some(Health::Healthy);
    }
}

/// Adds the readiness of every node to the health, including nodes that the engine does not know.
fn add_readiness(seen: &mut ObservedEngine, machines: &[ObservedNode]) {
    for node in machines {
        let word = if node.ready { "True" } else { "False" };
        seen.health_reason.insert(format!("{}.Ready", node.name), word.to_owned());
    }
    if seen.health.is_some() && machines.iter().any(|node| !node.ready) {
        seen.health = Some(Health::Unhealthy);
    }
}

/// Returns the last observed status with the health of a failed poll: unhealthy if the endpoint `responded`,
/// otherwise unknown.
pub(crate) fn after_error(cluster: &Cluster, error: &Error, responded: bool) -> Option<Observed> {
    let mut observed = cluster.observed.clone()?;
    let health = if responded { Health::Unhealthy } else { Health::Unknown };
    observed.health = Some(health.into());
    observed.health_reason = BTreeMap::from([("api".to_owned(), error.to_string())]);
    Some(observed)
}

/// Builds a node's record. Its ID is derived from the cluster and the backend's ID, so every owner computes
/// the same.
pub(crate) fn record(cluster: ClusterId, seen: &ObservedNode) -> Node {
    Node {
        id: NodeId::new(Uuid::new_v5(&cluster.uuid(), seen.external_id.as_bytes())),
        cluster: Some(cluster),
        name: Some(seen.name.clone()),
        address: seen.address.clone(),
        image_id: seen.image.clone(),
        external_id: Some(seen.external_id.clone()),
        group: seen.group.clone(),
        zone: seen.zone.clone(),
        master: seen.master,
        not_ready: !seen.ready,
        ..Node::default()
    }
}

/// Returns the reason of a successful operation, if its result differs from the request.
pub(crate) async fn note(
    shared: &Shared,
    operation: OperationId,
    desired: &DesiredCluster,
    records: &ObservedCluster,
) -> Option<String> {
    let kept = shared.registry.provisioner(desired).ok()?.kept(operation, desired).await;
    match (node_count_note(desired, records), kept) {
        (Some(count), Some(kept)) => Some(format!("{count}; {kept}")),
        (count, kept) => count.or(kept),
    }
}

fn node_count_note(desired: &DesiredCluster, records: &ObservedCluster) -> Option<String> {
    let asked = model::nodegroup::query::counts(&desired.groups).nodes;
    let grouped = records.nodes.iter().any(|node| node.group.is_some());
    let there = if grouped {
        records.nodes.iter().filter(|node| !node.master).count()
    } else {
        let Observed { node_addresses, master_addresses, .. } = &records.observed;
        let workers = records.nodes.len().saturating_sub(master_addresses.len());
        node_addresses.len().max(workers)
    };
    if grouped && usize::try_from(asked).is_ok_and(|asked| there > asked) {
        return Some(format!(
            "{asked} nodes were requested, but there are {there}; resize the node group to its size to \
             remove the rest"
        ));
    }
    if usize::try_from(asked) == Ok(there) {
        return None;
    }
    let driver = &desired.driver;
    Some(format!("{asked} nodes were requested, but driver {driver:?} has {there} and cannot change that"))
}

#[cfg(test)]
mod tests {
    use drivers_core::Phase;

    use super::*;

    #[test]
    fn a_worker_is_down_if_an_engine_that_lists_its_workers_lacks_it() {
        let node = |name: &str| ObservedNode {
            name: name.to_owned(),
            master: name == "master",
            ready: true,
            ..ObservedNode::default()
        };
        let readiness = |known: &[&str], coverage| {
            let nodes = known.iter().copied().map(node).collect();
            let engine = ObservedEngine { nodes, coverage, ..ObservedEngine::default() };
            let merged = merge_readiness(["master", "a", "b"].map(node).into(), &engine);
            Vec::from_iter(merged.iter().map(|node| node.ready))
        };
        assert_eq!(readiness(&["a"], NodeCoverage::Workers), [true, true, false]);
        assert_eq!(readiness(&[], NodeCoverage::Workers), [true, false, false]);
        assert_eq!(readiness(&["a"], NodeCoverage::Unknown), [true, true, true]);
    }

    #[test]
    fn removed_nodes_do_not_make_a_cluster_unhealthy() {
        let node = |name: &str, ready: bool| ObservedNode {
            name: name.to_owned(),
            ready,
            ..ObservedNode::default()
        };
        let health = |engine: &[(&str, bool)], kept: &[&str]| {
            let word = |ready: bool| if ready { "True" } else { "Unknown" }.to_owned();
            let reason = engine.iter().map(|(name, ready)| (format!("{name}.Ready"), word(*ready)));
            let seen = ObservedEngine {
                health: Some(if engine.iter().all(|(_, ready)| *ready) {
                    Health::Healthy
                } else {
                    Health::Unhealthy
                }),
                health_reason: reason
                    .chain(["api", "addon.flannel"].map(|part| (part.to_owned(), "ok".to_owned())))
                    .collect(),
                nodes: engine.iter().map(|(name, ready)| node(name, *ready)).collect(),
                coverage: NodeCoverage::All,
                ..ObservedEngine::default()
            };
            let provisioned = Provisioned {
                backend_id: String::new(),
                group_backend_ids: BTreeMap::new(),
                phase: Phase::Ready,
                api_address: None,
                network: None,
                master_addresses: Vec::new(),
                node_addresses: Vec::new(),
                epoch: None,
            };
            let kept = kept.iter().map(|name| node(name, true)).collect();
            let observed =
                to_records(ClusterId::new(Uuid::from_u128(1)), &provisioned, seen, Some(kept)).observed;
            (observed.health == Some(Health::Healthy.into()), observed.health_reason.len())
        };
        assert_eq!(health(&[("a", true), ("b", false)], &["a"]), (true, 3), "b was removed");
        assert_eq!(health(&[("a", true), ("b", false)], &["a", "b"]), (false, 4), "b is down");
        assert_eq!(
            health(&[("x", true), ("y", false)], &["a"]),
            (false, 5),
            "nobody can tell which of them a is"
        );
        assert_eq!(health(&[("a", true)], &["a", "b"]), (false, 4), "the Node of b is missing");
        assert_eq!(health(&[("x", true)], &["a"]), (true, 4), "x may be a");
    }
}
