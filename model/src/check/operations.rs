//! Invariants of operations, and their agreement with the status of their objects.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    cluster::Cluster,
    container::{Container, Wanted},
    id::{ContainerId, WorkloadId},
    node::Node,
    nodegroup::NodeGroup,
    operation::{Failure, Kind, MAX_FAILED_ATTEMPTS, Operation, Rollout, State, StepOutcome, Subject},
    record,
    tables::{Fault, View},
    workload::Workload,
};

pub(super) fn check(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    let operations: Vec<Operation> = record::all(view)?;
    let clusters: Vec<Cluster> = record::all(view)?;
    let ids: BTreeSet<_> = clusters.iter().map(|cluster| cluster.id).collect();
    let containers: BTreeMap<ContainerId, Container> =
        record::all::<Container>(view)?.into_iter().map(|container| (container.id, container)).collect();
    let workloads: BTreeMap<WorkloadId, Workload> =
        record::all::<Workload>(view)?.into_iter().map(|workload| (workload.id, workload)).collect();
    let groups: Vec<NodeGroup> = record::all(view)?;
    let mut places = BTreeSet::new();
    for operation in &operations {
        check_operation(operation, violations);
        if !places.insert((operation.accepted, operation.part)) {
            violations.push(format!("operation {} has a duplicate queue position", operation.id));
        }
        if ids.contains(&operation.cluster) == (operation.forget_ms != 0) {
            violations.push(format!(
                "operation {} must have an expiry exactly when its cluster is deleted",
                operation.id
            ));
        }
        if operation.open() {
            of_container(operation, &containers, violations);
            of_workload(operation, &workloads, violations);
            of_group(operation, &groups, violations);
        }
    }
    for node in record::all::<Node>(view)? {
        check_healing(&node, &operations, violations);
    }
    for cluster in &clusters {
        in_progress(cluster, &operations, violations);
        check_credentials(cluster, &operations, violations);
        let group_in_progress =
            groups.iter().any(|group| group.cluster == cluster.id && group.status().in_progress());
        if group_in_progress != cluster.status().in_progress() {
            violations.push(format!(
                "cluster {} and its node groups disagree on whether something is in progress",
                cluster.id
            ));
        }
    }
    Ok(())
}

fn kind_matches_subject(operation: &Operation) -> bool {
    let noun = operation.kind().word().split('.').next().unwrap_or_default();
    match operation.subject() {
        Subject::Cluster => matches!(noun, "cluster" | "nodegroup"),
        Subject::Container(_) => noun == "container",
        Subject::Workload(_) => noun == "workload",
    }
}

/// Checks the invariants that involve no other record.
fn check_operation(operation: &Operation, violations: &mut Vec<String>) {
    if !kind_matches_subject(operation) {
        violations.push(format!(
            "operation {} has the wrong subject for {}",
            operation.id,
            operation.kind().word()
        ));
    }
    if operation.kind().renews() == (operation.credentials == 0) {
        violations.push(format!(
            "operation {} must have a credentials number exactly when it is a rotation",
            operation.id
        ));
    }
    if operation.open() == operation.ended_ms.is_some() || (operation.open() && operation.forget_ms != 0) {
        violations.push(format!("operation {} is both open and ended", operation.id));
    }
    let left = operation.steps.iter().any(|step| step.outcome() == StepOutcome::Begun);
    // An operation that timed out may keep an open step, because its owner never ended it.
    let overtaken = operation.deadline_ms <= operation.ended_ms.unwrap_or_default();
    let by_time = overtaken && (operation.force || operation.kind().at_most_once());
    if left && !by_time && matches!(operation.state(), State::Succeeded | State::Unknown) {
        violations.push(format!("operation {} was ended by its owner with an open step", operation.id));
    }
    if operation.deadline_ms == 0 {
        violations.push(format!("operation {} has no deadline", operation.id));
    }
    if operation.force && operation.kind() != Kind::ClusterDelete {
        violations.push(format!("operation {} is forced but is not a cluster deletion", operation.id));
    }
    if !operation.left.is_empty() && (!operation.force || operation.state() != State::Succeeded) {
        violations.push(format!(
            "operation {} has leftovers but is not a successful forced deletion",
            operation.id
        ));
    }
    if operation.state() == State::Succeeded && operation.failure() != Failure::None {
        violations.push(format!("operation {} has succeeded and failed", operation.id));
    }
    let has_invalid_step = operation.steps.iter().any(|step| {
        step.troubles.len() > MAX_FAILED_ATTEMPTS
            || (step.outcome() == StepOutcome::Begun && step.retry_ms != 0)
    });
    if has_invalid_step {
        violations.push(format!(
            "a step of operation {} has too many failed attempts, or a backoff while running",
            operation.id
        ));
    }
    if let Some(words) = operation.roll.as_ref().and_then(Rollout::violation) {
        violations.push(format!("operation {} {words}", operation.id));
    }
    if operation.roll.is_some() && !operation.kind().rolls() {
        violations.push(format!("operation {} has a rollout but its kind does not", operation.id));
    }
    if operation.trustor.as_ref().is_some_and(|trustor| operation.open() == trustor.wiped()) {
        violations.push(format!(
            "operation {} must hold its trustor's token exactly while it is open",
            operation.id
        ));
    }
    if operation.retry_of == Some(operation.id) {
        violations.push(format!("operation {} is its own retry", operation.id));
    }
    let names: BTreeSet<&str> = operation.steps.iter().map(|step| step.name.as_str()).collect();
    if names.len() != operation.steps.len() {
        violations.push(format!("operation {} has two steps of one name", operation.id));
    }
}

/// Checks that an open operation's container exists, and that a container marked for deletion has no other
/// open operation.
fn of_container(
    operation: &Operation,
    containers: &BTreeMap<ContainerId, Container>,
    violations: &mut Vec<String>,
) {
    let Some(id) = operation.container else {
        return;
    };
    match containers.get(&id) {
        None => {
            violations.push(format!("operation {} waits for container {id}, which is gone", operation.id))
        }
        Some(container) if container.cluster != operation.cluster => {
            violations.push(format!("operation {} targets a container of another cluster", operation.id));
        }
        Some(container)
            if container.wanted() == Wanted::Deleted && operation.kind() != Kind::ContainerDelete =>
        {
            violations.push(format!(
                "operation {} waits for container {id}, which is marked for deletion",
                operation.id
            ));
        }
        Some(_) => {}
    }
}

/// Checks that an open operation's workload exists, and that a workload marked for deletion has no other open
/// operation.
fn of_workload(
    operation: &Operation,
    workloads: &BTreeMap<WorkloadId, Workload>,
    violations: &mut Vec<String>,
) {
    let Some(id) = operation.workload else {
        return;
    };
    match workloads.get(&id) {
        None => violations.push(format!("operation {} waits for workload {id}, which is gone", operation.id)),
        Some(workload) if workload.cluster != operation.cluster || operation.container.is_some() => {
            violations.push(format!(
                "operation {} targets a workload of another cluster, or two objects",
                operation.id
            ));
        }
        Some(workload) if workload.leaving && operation.kind() != Kind::WorkloadDelete => {
            violations.push(format!(
                "operation {} waits for workload {id}, which is marked for deletion",
                operation.id
            ));
        }
        Some(_) => {}
    }
}

/// Checks that an open operation's node group exists.
fn of_group(operation: &Operation, groups: &[NodeGroup], violations: &mut Vec<String>) {
    if let Some(id) = operation.group
        && !groups.iter().any(|group| group.id == id && group.cluster == operation.cluster)
    {
        violations.push(format!("operation {} works on node group {id}, which is gone", operation.id));
    }
}

/// Checks that a cluster is in progress exactly while one operation on it runs, and that it refers to that
/// operation.
fn in_progress(cluster: &Cluster, operations: &[Operation], violations: &mut Vec<String>) {
    let mut open = Vec::new();
    let mut queued = Vec::new();
    for operation in operations {
        if operation.cluster != cluster.id || !operation.open() || operation.subject() != Subject::Cluster {
            continue;
        }
        if operation.queued {
            queued.push(operation.id);
        } else {
            open.push(operation.id);
        }
    }
    if queued != Vec::from_iter(cluster.queued_operation) || (open.is_empty() && !queued.is_empty()) {
        violations.push(format!(
            "cluster {} names {:?} as queued, but {queued:?} wait for {open:?}",
            cluster.id, cluster.queued_operation
        ));
    }
    let named: Vec<_> = cluster.operation.into_iter().collect();
    if open != named || cluster.status().in_progress() == open.is_empty() {
        violations.push(format!(
            "cluster {} is {}, names {named:?}, and these are open: {open:?}",
            cluster.id,
            cluster.status().word()
        ));
    }
}

/// Checks that pending credentials have an allocated number above the current one.
fn check_credentials(cluster: &Cluster, operations: &[Operation], violations: &mut Vec<String>) {
    let next = cluster.credentials.saturating_add(1);
    let numbers = next..=cluster.credentials_last.max(next);
    for operation in operations {
        let is_pending = operation.cluster == cluster.id && operation.open() && operation.kind().renews();
        if is_pending && !numbers.contains(&operation.credentials) {
            violations.push(format!(
                "operation {} has credentials number {} of cluster {}, not {numbers:?}",
                operation.id, operation.credentials, cluster.id
            ));
        }
    }
}

/// Checks that an unready node records since when, and that at most one open operation, the one it refers to,
/// replaces it.
fn check_healing(node: &Node, operations: &[Operation], violations: &mut Vec<String>) {
    if node.not_ready == (node.not_ready_ms == 0) || (node.healed_by.is_some() && !node.not_ready) {
        violations.push(format!("node {} has inconsistent readiness fields", node.id));
    }
    let replaces = |operation: &&Operation| {
        let Some(roll) = &operation.roll else { return false };
        operation.open()
            && operation.kind() == Kind::ClusterHeal
            && Some(operation.cluster) == node.cluster
            && roll.batch.iter().chain(&roll.waiting).any(|machine| machine.is(node))
    };
    let open: Vec<_> = operations.iter().filter(replaces).map(|operation| operation.id).collect();
    let names_another = match (open.first(), node.healed_by) {
        (Some(open), Some(named)) => named != *open,
        _ => false,
    };
    if open.len() > 1 || (node.not_ready && names_another) {
        violations.push(format!("node {} is replaced by {open:?}, and names {:?}", node.id, node.healed_by));
    }
}
