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
                observation.containers.extend(match &seen.containers {
                    Some(containers) => container_diff(&record, containers, has_details),
                    None => failure.and_then(|error| container_unknown(&record, error)),
                });
                if version >= version::ROLLOUTS
                    && seen.containers.as_ref().is_some_and(|found| lost_replicas::is_lost(&record, found))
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
        reports && before.health.is_some() && (seen.engine.is_err() || before.health() != Health::Healthy)
    });
    if cluster.operation.is_none() {
        cluster_diff(view, cluster, seen, &mut observation)?;
    } else if rolls || outage.is_some() {
        cluster_diff(view, cluster, seen, &mut observation)?;
        observation.observed = observation.observed.zip(outage).and_then(|(now, before)| {
            Some(cluster::Observed {
                health: Some(now.health?),
                health_reason: now.health_reason,
                ..before.clone()
            })
            .filter(|new| new != before)
        });
        if !rolls {
            observation.nodes = Vec::new();
            observation.nodes_seen = false;
        }
    }
    let still = observation.containers.is_empty() && observation.workloads.is_empty();
    let nothing = observation.observed.is_none() && still && !observation.nodes_seen;
    Ok(((!nothing).then_some(observation), lost))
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
    let same = record.status == observation.status
        && record.engine_id == observation.engine_id
        && record.status_reason == observation.reason;
    // Keep a failed operation's reason until the status changes.
    let keeps_reason = record.status == observation.status
        && record.engine_id == observation.engine_id
        && observation.reason.is_none();
    (!same && !keeps_reason).then_some(observation)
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
        reason: record.status_reason.clone().filter(|_| !keeps_reason),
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
    let before = cluster.observed.clone().unwrap_or_default();
    let mut observed =
        match (&seen.engine, seen.provisioned.clone().or_else(|| cluster_view::provisioned(cluster))) {
            (Ok(engine), Some(provisioned)) => {
                let nodes = node::query::of_cluster(&**view, cluster.id)?;
                let mut records = observe::to_records(
                    cluster.id,
                    &provisioned,
                    (engine.clone(), seen.lists_all),
                    machines(&nodes, seen),
                );
                if let Some(brake) = brake::plan(&**view, cluster, &nodes)?.brake {
                    records.observed.health_reason.insert(brake::HEALTH_KEY.to_owned(), brake.to_string());
                    records.observed.set_health(Health::Unhealthy);
                }
                node_diff(&nodes, records.nodes, observation);
                Some(records.observed)
            }
            (Err(error), _) => {
                // The request that brings the API back must name the master's present server. Nodes keep their
                // last readiness.
                if let Some(kept) = &seen.kept {
                    let nodes = node::query::of_cluster(&**view, cluster.id)?;
                    let was_down = |node: &Node| nodes.iter().any(|old| old.id == node.id && old.not_ready);
                    let records = kept.iter().map(|node| observe::record(cluster.id, node));
                    node_diff(
                        &nodes,
                        records
                            .map(|node| Node { not_ready: node.not_ready || was_down(&node), ..node })
                            .collect(),
                        observation,
                    );
                }
                observe::after_error(cluster, error, seen.connection.is_some() && !seen.timed_out())
            }
            (Ok(_), None) => None,
        };
    observed.iter_mut().for_each(|observed| observe::add_condition(observed, seen.condition.as_ref()));
    observation.observed = observed.filter(|observed| {
        let health = if observed.health.is_none() { before.health } else { observed.health };
        let reason = if observed.health.is_none() { &before.health_reason } else { &observed.health_reason };
        cluster::Observed { at_ms: before.at_ms, health, health_reason: reason.clone(), ..observed.clone() }
            != before
    });
    Ok(())
}

fn node_diff(recorded: &[Node], seen: Vec<Node>, observation: &mut Observation) {
    if recorded.len() != seen.len() || !seen.iter().all(|node| recorded.iter().any(|old| alike(old, node))) {
        observation.nodes = seen;
        observation.nodes_seen = true;
    }
}

/// Returns the nodes in groups, from the provisioner if it was queried and otherwise from the records.
fn machines(nodes: &[Node], seen: &PollResult) -> Option<Vec<ObservedNode>> {
    let recorded =
        || nodes.iter().map(observe::from_record).collect::<Option<Vec<_>>>().filter(|kept| !kept.is_empty());
    seen.kept.clone().or_else(recorded)
}

fn alike(old: &Node, new: &Node) -> bool {
    let shown = |node: &Node| (node.id, node.name.clone(), node.address.clone(), node.image_id.clone());
    let kept = |node: &Node| {
        (node.external_id.clone(), node.group.clone(), node.zone.clone(), node.master, node.not_ready)
    };
    shown(old) == shown(new) && kept(old) == kept(new)
}
