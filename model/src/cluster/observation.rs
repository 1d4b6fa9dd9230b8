//! Applies an owner's observation of its cluster. It changes only observed values, and writes only those that
//! differ.
//!
//! The caller has checked the epoch.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use crate::{
    Change,
    cluster::{Cluster, Health, Observed, finding::is_well, heal, query},
    command::{ContainerObservation, HealthLapse, Observation},
    container::{self, Container, ContainerStatus},
    context::{CommandResult, Context},
    event::EventDraft,
    node::{self, Node},
    nodegroup::{self, NodeGroup, ROLE_MASTER},
    outcome::Done,
    ownership, record,
    tables::Fault,
    version::{self, Gate},
    workload,
};

/// Applies an observation and returns whether it changed anything.
pub(crate) fn apply(context: &mut Context<'_>, seen: &Observation) -> Result<bool, Fault> {
    let Some(cluster) = query::by_id(context.tables, seen.cluster)? else {
        return Ok(false);
    };
    // It may have been made before the servers were given up.
    if cluster.is_stopped() {
        return Ok(false);
    }
    let mut changed = false;
    for container in &seen.containers {
        changed |= observe_container(context, &cluster, container, seen.epoch)?;
    }
    for workload in &seen.workloads {
        changed |= workload::observation::apply(context, &cluster, workload, seen.epoch)?;
    }
    changed |= observe_nodes(context, &cluster, seen)?;
    changed |= observe_groups(context, &cluster, seen)?;
    if let Some(observed) = &seen.observed {
        changed |= observe_cluster(context, &cluster, observed, seen)?;
    }
    Ok(changed)
}

/// Sets the health of clusters that are no longer polled to unknown. The outcome's `number` counts them.
pub(crate) fn lapse(context: &mut Context<'_>, command: &HealthLapse) -> CommandResult {
    let mut number = 0;
    for lapsed in &command.clusters {
        let owner = ownership::query::of(context.tables, lapsed.cluster)?;
        let Some(previous) = query::by_id(context.tables, lapsed.cluster)? else { continue };
        if owner.is_none_or(|row| row.epoch != lapsed.epoch) {
            continue;
        }
        let Some(before) = &previous.observed else { continue };
        if before.health.is_none() || before.health() == Health::Unknown {
            continue;
        }
        let mut observed = Observed { at_ms: context.at_ms, ..before.clone() };
        observed.set_health(Health::Unknown);
        observed.health_reason = BTreeMap::from([("api".to_owned(), lapsed.reason.clone())]);
        store_cluster(context, &previous, observed, 0, true);
        number += 1;
    }
    Ok(Done { number, revision: context.index, ..Done::default() })
}

/// Returns whether only the health reason differs. That emits no event, because a flood of them would evict
/// all others.
fn only_reason_changed(before: &Observed, after: &Observed) -> bool {
    Observed { health_reason: before.health_reason.clone(), at_ms: before.at_ms, ..after.clone() } == *before
}

fn store_cluster(
    context: &mut Context<'_>,
    previous: &Cluster,
    observed: Observed,
    epoch: u64,
    emit_event: bool,
) {
    let health = observed.health.is_some().then(|| observed.health().word());
    let reason = first_problem(context, &observed);
    let cluster = Cluster {
        revision: context.index,
        observed: Some(observed),
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    record::replace(context.tables, Some(previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    if emit_event {
        let draft = EventDraft::cluster(&cluster, "observed").because(reason.as_deref()).epoch(epoch);
        context.event(draft.outlook(health));
    }
}

/// Describes the first component that is not well.
fn first_problem(context: &Context<'_>, observed: &Observed) -> Option<String> {
    let (part, state) = observed.health_reason.iter().find(|(_, state)| !is_well(state))?;
    if part.ends_with(".Ready") && context.is_open(Gate::ObservedReasons) {
        Some(format!("{part}: {state}"))
    } else {
        Some(state.clone())
    }
}

fn observe_cluster(
    context: &mut Context<'_>,
    previous: &Cluster,
    now: &Observed,
    seen: &Observation,
) -> Result<bool, Fault> {
    let before = previous.observed.clone().unwrap_or_default();
    let mut observed = Observed { at_ms: before.at_ms, ..now.clone() };
    if now.health.is_none() {
        // If the owner did not poll the health, keep the value that an agent pushed.
        observed.health = before.health;
        observed.health_reason.clone_from(&before.health_reason);
    }
    if previous.observed.is_some() && observed == before {
        return Ok(false);
    }
    observed.at_ms = context.at_ms;
    set_group_addresses(context, previous, &observed, seen)?;
    let emit_event = previous.observed.is_none() || !only_reason_changed(&before, &observed);
    store_cluster(context, previous, observed, seen.epoch, emit_event);
    Ok(true)
}

/// Stores the backend IDs of node groups.
fn observe_groups(context: &mut Context<'_>, cluster: &Cluster, seen: &Observation) -> Result<bool, Fault> {
    if seen.group_backend_ids.is_empty() || !context.is_open(Gate::Autoscaling) {
        return Ok(false);
    }
    let mut changed = false;
    for previous in nodegroup::query::of_cluster(context.tables, cluster.id)? {
        if let Some(id) = seen.group_backend_ids.get(&previous.name)
            && previous.backend_id.as_ref() != Some(id)
        {
            let group =
                NodeGroup { revision: context.index, backend_id: Some(id.clone()), ..previous.clone() };
            record::replace(context.tables, Some(&previous), &group);
            context.changes.push(Change::Cluster(cluster.id));
            changed = true;
        }
    }
    Ok(changed)
}

/// Assigns addresses to the default groups by role, except those of nodes that belong to another group.
fn set_group_addresses(
    context: &mut Context<'_>,
    cluster: &Cluster,
    observed: &Observed,
    seen: &Observation,
) -> Result<(), Fault> {
    // The groups have no addresses before the first observation, so there is nothing to remove.
    if cluster.observed.is_none()
        && observed.master_addresses.is_empty()
        && observed.node_addresses.is_empty()
    {
        return Ok(());
    }
    let nodes = if seen.nodes_seen {
        Cow::from(&seen.nodes)
    } else {
        node::query::of_cluster(context.tables, cluster.id)?.into()
    };
    for previous in nodegroup::query::of_cluster(context.tables, cluster.id)? {
        if !previous.is_default {
            continue;
        }
        let addresses =
            if previous.role == ROLE_MASTER { &observed.master_addresses } else { &observed.node_addresses };
        let elsewhere =
            nodes.iter().filter(|node| node.group.as_ref().is_some_and(|group| *group != previous.name));
        let elsewhere: BTreeSet<&str> = elsewhere.filter_map(|node| node.address.as_deref()).collect();
        let addresses: Vec<String> =
            addresses.iter().filter(|address| !elsewhere.contains(address.as_str())).cloned().collect();
        if previous.node_addresses != addresses {
            let group = NodeGroup { revision: context.index, node_addresses: addresses, ..previous.clone() };
            record::replace(context.tables, Some(&previous), &group);
        }
    }
    Ok(())
}

fn observe_container(
    context: &mut Context<'_>,
    cluster: &Cluster,
    seen: &ContainerObservation,
    epoch: u64,
) -> Result<bool, Fault> {
    let previous =
        container::query::by_id(context.tables, seen.id)?.filter(|container| container.cluster == cluster.id);
    let Some(previous) = previous else {
        return Ok(false);
    };
    let mut container = previous.clone();
    container.set_status(ContainerStatus::try_from(seen.status).unwrap_or(ContainerStatus::Unknown));
    container.status_reason.clone_from(&seen.reason);
    if seen.engine_id.is_some() {
        container.engine_id.clone_from(&seen.engine_id);
    }
    if context.is_open(Gate::ContainerDetails) {
        container.exit_code = seen.exit_code;
        container.serving = seen.serving.clone();
    }
    if container == previous {
        return Ok(false);
    }
    container.revision = context.index;
    container.updated_ms = Some(context.wall_ms);
    store(context, &previous, &container, epoch);
    Ok(true)
}

fn store(context: &mut Context<'_>, previous: &Container, container: &Container, epoch: u64) {
    record::replace(context.tables, Some(previous), container);
    context.changes.push(Change::Container(container.id, container.cluster));
    let reason =
        if context.is_open(Gate::ObservedReasons) { container.status_reason.as_deref() } else { None };
    context.event(EventDraft::container(container, "observed").because(reason).epoch(epoch));
}

fn observe_nodes(context: &mut Context<'_>, cluster: &Cluster, seen: &Observation) -> Result<bool, Fault> {
    let mut changed = false;
    if seen.nodes_seen {
        let present: BTreeSet<_> = seen.nodes.iter().map(|node| node.id).collect();
        let mut missing = node::query::of_cluster(context.tables, cluster.id)?;
        missing.retain(|node| !present.contains(&node.id));
        changed = !missing.is_empty();
        node::removed::delete(context, cluster.id, &missing, seen.epoch, false)?;
    }
    let removed = if seen.nodes.is_empty() {
        BTreeSet::new()
    } else {
        node::removed::just_removed(context, cluster.id)?
    };
    for node in seen.nodes.iter().filter(|node| !removed.contains(&node.id)) {
        changed |= observe_node(context, cluster, node, seen.epoch)?;
    }
    Ok(changed)
}

fn observe_node(
    context: &mut Context<'_>,
    cluster: &Cluster,
    seen: &Node,
    epoch: u64,
) -> Result<bool, Fault> {
    let previous = node::query::by_id(context.tables, seen.id)?;
    if previous.as_ref().is_some_and(|previous| previous.cluster != Some(cluster.id)) {
        // The ID belongs to another cluster. Node IDs are derived, so this is the owner's mistake; ignore it.
        return Ok(false);
    }
    // A failure keeps its start and its healing for as long as the node stays unready.
    let failing = previous.as_ref().filter(|previous| previous.not_ready && seen.not_ready);
    let not_ready_ms = match failing {
        Some(previous) => previous.not_ready_ms,
        // 0 means ready.
        None if seen.not_ready => context.at_ms.max(1),
        None => 0,
    };
    let mut node = Node {
        not_ready_ms,
        healed_by: failing.and_then(|previous| previous.healed_by),
        serial: previous.as_ref().map_or(0, |previous| previous.serial),
        revision: previous.as_ref().map_or(0, |previous| previous.revision),
        project_id: cluster.project_id.clone(),
        user_id: cluster.user_id.clone(),
        cluster: Some(cluster.id),
        created_ms: previous.as_ref().map_or(context.wall_ms, |previous| previous.created_ms),
        updated_ms: previous.as_ref().and_then(|previous| previous.updated_ms),
        ..seen.clone()
    };
    if previous.as_ref() == Some(&node) {
        return Ok(false);
    }
    match &previous {
        None => node.serial = context.serial(|meta| &mut meta.nodes),
        Some(_) => node.updated_ms = Some(context.wall_ms),
    }
    node.revision = context.index;
    record::replace(context.tables, previous.as_ref(), &node);
    context.changes.push(Change::Node(node.id));
    // A change of readiness alone emits an event only if auto-healing acts on it.
    let emit_event = previous.is_none_or(|previous| node != with_readiness_of(&previous, &node));
    if emit_event || heal::policy_at(cluster, version::of(&context.meta)).is_some() {
        let word = if node.not_ready { "not ready" } else { "ready" };
        context.event(EventDraft::node(&node, "observed").detail(word).epoch(epoch));
    }
    Ok(true)
}

/// Returns `previous` with the readiness of `node`.
fn with_readiness_of(previous: &Node, node: &Node) -> Node {
    let Node { not_ready, not_ready_ms, healed_by, revision, updated_ms, .. } = *node;
    Node { not_ready, not_ready_ms, healed_by, revision, updated_ms, ..previous.clone() }
}
