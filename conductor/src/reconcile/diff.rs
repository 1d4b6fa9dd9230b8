//! Compares a poll with the cluster's records.

use drivers_core::{Error, ObservedContainer, ObservedNode, ObservedWorkload};
use model::{
    Page,
    cluster::{self, Cluster, Health, brake},
    command::{ContainerObservation, Observation, WorkloadObservation},
    container::{self, Container, ContainerStatus, Wanted},
    node::{self, Node},
    operation::{self, Subject},
    version::{self, Gate},
    workload::{Workload, WorkloadKind, WorkloadStatus},
};
use raft::handle::SharedView;

use crate::{
    cluster::observe,
    error::TaskError,
    reconcile::{cluster_view, lost_replicas, poll::PollResult},
    workload,
};

/// Returns the differences between a poll and the current records, and the containers that have lost
/// replicas. `busy` subjects are skipped, because their steps report them.
pub(crate) fn between(
    view: &SharedView,
    cluster: &Cluster,
    epoch: u64,
    seen: &PollResult,
    busy: &dyn Fn(Subject) -> bool,
) -> Result<(Option<Observation>, Vec<Container>), TaskError> {
    let mut observation = Observation { cluster: cluster.id, epoch, ..Observation::default() };
    let open = operation::query::open(&**view, cluster.id)?;
    let acted: Vec<_> = open
        .iter()
        .filter(|operation| !operation.kind().executes())
        .map(operation::Operation::subject)
        .collect();
    let idle = |subject| !busy(subject) && !acted.contains(&subject);
    let failure = seen.engine.as_ref().err();
    let mut lost = Vec::new();
    if seen.containers.is_some() || failure.is_some() {
        let version = model::meta::cluster_version(&**view)?;
        let has_details = Gate::ContainerDetails.is_open(version);
        for record in container::query::of_cluster(&**view, cluster.id, &Page::ALL)? {
            if record.revision <= seen.before.index && idle(Subject::Container(record.id)) {
                let change = match &seen.containers {
                    Some(containers) => container_diff(&record, containers, has_details),
                    None => failure.and_then(|error| container_unknown(&record, error)),
                };
                observation.containers.extend(change);
                if version >= version::ROLLOUTS
                    && let Some(found) = &seen.containers
                    && lost_replicas::is_lost(&record, found)
                {
                    lost.push(record);
                }
            }
        }
    }
    if let Some(workloads) = &seen.workloads {
        for record in model::workload::query::all_of(&**view, cluster.id)? {
            if record.revision <= seen.before.index && idle(Subject::Workload(record.id)) {
                observation.workloads.extend(workload_diff(&record, workloads));
            }
        }
    }
    // An open operation reports the cluster's status when it ends, but a rollout needs node readiness
    // meanwhile.
    let rolls = open.iter().any(|operation| operation.roll.is_some());
    // It must not hide an outage of the API, nor its end. Nodes that come and go are no reason to report.
    // During a CA rotation, a working API may refuse the owner's certificate.
    let reports = seen.condition.is_some()
        && open.iter().all(|operation| operation.kind() != operation::Kind::ClusterRotate);
    let outage = cluster.observed.as_ref().filter(|before| {
        let is_down = seen.engine.is_err() || seen.has_full_etcd();
        reports && before.health.is_some() && (is_down || before.health() != Health::Healthy)
    });
    if cluster.operation.is_none() {
        cluster_diff(view, cluster, seen, &mut observation)?;
    } else if rolls || outage.is_some() {
        cluster_diff(view, cluster, seen, &mut observation)?;
        observation.observed = match (observation.observed, outage) {
            (Some(now), Some(before)) => health_diff(before, now),
            _ => None,
        };
        if !rolls {
            observation.nodes = Vec::new();
            observation.nodes_seen = false;
        }
    }
    let has_changes = observation.observed.is_some()
        || observation.nodes_seen
        || !observation.containers.is_empty()
        || !observation.workloads.is_empty();
    Ok((has_changes.then_some(observation), lost))
}

/// Returns the recorded status with the health of `now`, if that differs.
fn health_diff(before: &cluster::Observed, now: cluster::Observed) -> Option<cluster::Observed> {
    let health = Some(now.health?);
    let changed = cluster::Observed { health, health_reason: now.health_reason, ..before.clone() };
    (changed != *before).then_some(changed)
}

/// A container is not known to run while its engine does not respond.
fn container_unknown(record: &Container, error: &Error) -> Option<ContainerObservation> {
    (record.status() == ContainerStatus::Running).then(|| ContainerObservation {
        id: record.id,
        status: ContainerStatus::Unknown.into(),
        reason: Some(error.to_string()),
        ..ContainerObservation::default()
    })
}

/// `has_details` tells whether apply stores exit codes and the state of serving. If not, they would differ at
/// every poll.
fn container_diff(
    record: &Container,
    seen: &[ObservedContainer],
    has_details: bool,
) -> Option<ContainerObservation> {
    let Some(seen) = seen.iter().find(|seen| seen.id == record.id) else {
        let gone = record.engine_id.is_some()
            && record.status() != ContainerStatus::Error
            && record.wanted() != Wanted::Deleted;
        return gone.then(|| ContainerObservation {
            id: record.id,
            status: ContainerStatus::Error.into(),
            reason: Some("the container no longer exists on the engine".to_owned()),
            // Tells healing that a job has finished.
            exit_code: record.exit_code,
            ..ContainerObservation::default()
        });
    };
    let observation = workload::act::container_observation(record, seen);
    if has_details && (record.exit_code, &record.serving) != (observation.exit_code, &observation.serving) {
        return Some(observation);
    }
    let is_same_status = record.status == observation.status && record.engine_id == observation.engine_id;
    // Keep a failed operation's reason until the status changes.
    let has_new_reason = observation.reason.is_some() && observation.reason != record.status_reason;
    (!is_same_status || has_new_reason).then_some(observation)
}

fn workload_diff(record: &Workload, seen: &[ObservedWorkload]) -> Option<WorkloadObservation> {
    let Some(seen) = seen.iter().find(|seen| seen.id == record.id) else {
        let gone = record.engine_id.is_some() && record.status() != WorkloadStatus::Failed && !record.leaving;
        return gone.then(|| WorkloadObservation {
            id: record.id,
            status: WorkloadStatus::Failed.into(),
            reason: Some(format!("the {} no longer exists on the engine", record.spec.kind().noun())),
            ..WorkloadObservation::default()
        });
    };
    let now = workload::act::workload_observation(seen);
    // A failed operation's reason stays until there is a new one or the status changes. But a pod leaves a
    // crash loop with the same status.
    let keeps_reason =
        now.reason.is_none() && record.status == now.status && record.spec.kind() != WorkloadKind::Pod;
    let before = WorkloadObservation {
        id: record.id,
        status: record.status,
        reason: if keeps_reason { None } else { record.status_reason.clone() },
        engine_id: record.engine_id.clone(),
        host: record.host.clone(),
        address: record.address.clone(),
        replicas: record.replicas,
        ready: record.ready,
    };
    (now != before).then_some(now)
}

fn cluster_diff(
    view: &SharedView,
    cluster: &Cluster,
    seen: &PollResult,
    observation: &mut Observation,
) -> Result<(), TaskError> {
    let provisioned = seen.provisioned.clone().or_else(|| cluster_view::provisioned(cluster));
    let observed = match (&seen.engine, provisioned) {
        (Ok(engine), Some(provisioned)) => {
            let nodes = node::query::of_cluster(&**view, cluster.id)?;
            let kept = machines(&nodes, seen);
            let mut records = observe::to_records(cluster.id, &provisioned, engine.clone(), kept);
            if let Some(brake) = brake::plan(&**view, cluster, &nodes)?.brake {
                records.observed.health_reason.insert(brake::HEALTH_KEY.to_owned(), brake.to_string());
                records.observed.set_health(Health::Unhealthy);
            }
            node_diff(&nodes, records.nodes, observation);
            Some(records.observed)
        }
        (Err(error), _) => {
            // The request that brings the API back must name the master's present server. Nodes keep
            // their last readiness.
            if let Some(kept) = &seen.kept {
                let nodes = node::query::of_cluster(&**view, cluster.id)?;
                let mut records: Vec<Node> =
                    kept.iter().map(|node| observe::record(cluster.id, node)).collect();
                for record in &mut records {
                    record.not_ready |= nodes.iter().any(|old| old.id == record.id && old.not_ready);
                }
                node_diff(&nodes, records, observation);
            }
            let responded = seen.connection.is_some() && !seen.timed_out();
            let mut observed = observe::after_error(cluster, error, responded);
            // Otherwise the polls would never try the API's new address.
            if let Some(observed) = &mut observed
                && let Some(provisioned) = &seen.provisioned
            {
                observed.api_address.clone_from(&provisioned.api_address);
            }
            observed
        }
        (Ok(_), None) => None,
    };
    let Some(mut observed) = observed else { return Ok(()) };
    observe::add_condition(&mut observed, seen.condition.as_ref());
    let before = cluster.observed.clone().unwrap_or_default();
    if differs(&before, &observed) {
        observation.observed = Some(observed);
    }
    Ok(())
}

/// Whether a report of `now` would change more than the time of the recorded status.
fn differs(before: &cluster::Observed, now: &cluster::Observed) -> bool {
    let mut after = cluster::Observed { at_ms: before.at_ms, ..now.clone() };
    // Without a health, apply keeps the stored one.
    if now.health.is_none() {
        after.health = before.health;
        after.health_reason.clone_from(&before.health_reason);
    }
    after != *before
}

fn node_diff(recorded: &[Node], seen: Vec<Node>, observation: &mut Observation) {
    if recorded.len() != seen.len() || !seen.iter().all(|node| recorded.iter().any(|old| alike(old, node))) {
        observation.nodes = seen;
        observation.nodes_seen = true;
    }
}

/// Returns the nodes in groups, from the provisioner if it was queried and otherwise from the records.
fn machines(nodes: &[Node], seen: &PollResult) -> Option<Vec<ObservedNode>> {
    if seen.kept.is_some() {
        return seen.kept.clone();
    }
    if nodes.is_empty() {
        return None;
    }
    nodes.iter().map(observe::from_record).collect()
}

fn alike(old: &Node, new: &Node) -> bool {
    old.id == new.id
        && old.name == new.name
        && old.address == new.address
        && old.image_id == new.image_id
        && old.external_id == new.external_id
        && old.group == new.group
        && old.zone == new.zone
        && old.master == new.master
        && old.not_ready == new.not_ready
}
