//! Polls one cluster: periodically, to cover lost events, and as a new owner's first action.
//!
//! A poll observes the endpoint and lists everything with the cluster's tag. Differences from the records are reported, and resources
//! without a record (orphans) are removed. Only the owner removes orphans, under its lease and after a linearizable read: a deposed owner
//! with a stale view would mistake its successor's containers for orphans. An orphan created by a late call is found by the next poll.
//!
//! In a Raft group that was restored from a backup, a resource without a record may be a user's work from after the backup. There the owner
//! removes only what it can account for, and reports the rest.
//!
//! A cluster without an endpoint, or being deleted, is not polled. Its new owner only queries the provisioner ([`announce_epoch`]). That
//! shows the new epoch to a fencing backend or proxy before any change, so that late calls of former owners are rejected.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use drivers::{DesiredCluster, Engine, Error, Mark, ObservedContainer, ObservedEngine, ObservedNode, ObservedWorkload, Provisioned};
use model::{
    Page,
    cluster::{self, Cluster, Health, brake},
    command::{ContainerObservation, Observation, WorkloadObservation},
    container::{self, Container, ContainerStatus, Wanted},
    id::{ClusterId, OperationId},
    node::{self, Node},
    operation::{self, Subject},
    peer::Orphan,
    record::{self, Index},
    version::Gate,
    workload::{Workload, WorkloadStatus},
};
use raft::{Reading, handle::SharedView};
use tokio::time::timeout;

use crate::{
    cluster::observe,
    error::TaskError,
    placement::{self, Intent},
    reconcile::cluster_view::{self, ClusterView},
    shared::Shared,
    workload,
};

/// Most orphans removed per poll, so that accidentally lost records do not destroy all containers at once.
const MAX_REMOVALS: usize = 16;

/// The result of one poll.
pub(crate) struct PollResult {
    engine: Result<ObservedEngine, Error>,
    /// Whether the engine was queried; false if connecting failed.
    asked: bool,
    /// Whether the engine knows every node that is in service, as those that drain do.
    lists_all: bool,
    containers: Option<Vec<ObservedContainer>>,
    workloads: Option<Vec<ObservedWorkload>>,
    /// The provisioner's nodes, if [`ClusterView::needs_node_status`].
    kept: Option<Vec<ObservedNode>>,
    /// The state before the poll. Records changed later are newer than the poll.
    before: Reading,
}

impl PollResult {
    /// Whether the engine timed out, which may be transient or the network's fault.
    pub(crate) fn timed_out(&self) -> bool {
        matches!(self.engine, Err(Error::Timeout(_)))
    }

    /// Whether both the engine and the provisioner reported the nodes.
    pub(crate) fn has_nodes(&self) -> bool {
        self.engine.is_ok() && self.kept.is_some()
    }

    /// Whether the engine is healthy and all nodes are ready.
    pub(crate) fn healthy(&self) -> bool {
        let ready = unready_nodes(self).is_none_or(|down| down.is_empty());
        ready && self.engine.as_ref().is_ok_and(|engine| matches!(engine.health, None | Some(Health::Healthy)))
    }

    /// Returns a hash of the engine's responses; `None` if it did not respond.
    pub(crate) fn digest(&self) -> Option<u64> {
        let mut hasher = DefaultHasher::new();
        (self.engine.as_ref().ok()?, &self.containers, &self.workloads).hash(&mut hasher);
        Some(hasher.finish())
    }
}

/// Polls the cluster; `None` if it has no endpoint yet.
pub(crate) async fn run(shared: &Shared, cluster_view: &ClusterView, epoch: u64) -> Result<Option<PollResult>, TaskError> {
    let Some(provisioned) = cluster_view.provisioned() else { return Ok(None) };
    let before = shared.reading().await?;
    let engine = match Box::pin(connect(shared, cluster_view, epoch, &provisioned)).await {
        Ok(engine) => engine,
        Err(error) => {
            return Ok(Some(PollResult {
                engine: Err(error),
                asked: false,
                lists_all: false,
                containers: None,
                workloads: None,
                kept: None,
                before,
            }));
        }
    };
    // An engine supports containers or workloads, and refuses the other kind without a network call.
    let (seen, containers) = status_and_containers(&*engine, cluster_view.cluster.id).await;
    let workloads = if seen.is_ok() { bounded(engine.workloads(cluster_view.cluster.id)).await.ok() } else { None };
    shared.metrics.polled(seen.is_ok());
    let kept = if seen.is_ok() && cluster_view.needs_node_status() { provisioner_nodes(shared, cluster_view).await } else { None };
    Ok(Some(PollResult { engine: seen, asked: true, lists_all: engine.drains(), containers, workloads, kept, before }))
}

/// Limits a read, in case its driver misses its own timeout.
async fn bounded<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let bound = drivers::limit::LOOK + Duration::from_secs(1);
    timeout(bound, call).await.map_err(|_| observe::timed_out(bound))?
}

/// A recent status saves a call, but only if the engine responds for this cluster too.
async fn status_and_containers(engine: &dyn Engine, cluster: ClusterId) -> (Result<ObservedEngine, Error>, Option<Vec<ObservedContainer>>) {
    if let Some(recent) = engine.recent_look() {
        return match bounded(engine.containers(cluster)).await {
            Ok(containers) => (Ok(recent), Some(containers)),
            Err(_) => (bounded(engine.look()).await, None),
        };
    }
    match bounded(engine.look()).await {
        Ok(status) => (Ok(status), bounded(engine.containers(cluster)).await.ok()),
        Err(error) => (Err(error), None),
    }
}

/// Connects for a poll, after checking and if necessary recording the cluster's Docker Engine.
async fn connect(shared: &Shared, cluster_view: &ClusterView, epoch: u64, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
    let desired = &cluster_view.desired;
    // An open operation records the engine itself, and a second write could overwrite its result.
    if cluster_view.cluster.operation.is_some() || shared.registry.engine_id(&desired.driver).await? == desired.engine_id {
        return shared.connect(desired, provisioned).await;
    }
    let engine_id = placement::verify(shared, cluster_view.cluster.id, epoch, Intent::Use).await?;
    shared.connect(&DesiredCluster { engine_id, ..desired.clone() }, provisioned).await
}

/// Lists the provisioner's nodes. On failure it returns `None`, and the recorded nodes are used.
async fn provisioner_nodes(shared: &Shared, cluster_view: &ClusterView) -> Option<Vec<ObservedNode>> {
    let provisioner = shared.registry.provisioner(&cluster_view.desired).ok()?;
    let nodes = bounded(provisioner.nodes(&cluster_view.desired)).await;
    nodes.inspect_err(|error| tracing::debug!(cluster = %cluster_view.cluster.id, %error, "failed to list the nodes")).ok()?
}

/// Asks the provisioner whether it can replace a master of this cluster.
pub(crate) async fn replaces_masters(shared: &Shared, cluster_view: &ClusterView) -> Result<bool, Error> {
    let asked = async { shared.registry.provisioner(&cluster_view.desired)?.replaces_masters(&cluster_view.desired).await };
    bounded(asked).await
}

/// Queries the provisioner before the first change under an epoch, and returns whether it responded. The next step adopts or removes any
/// existing resources.
pub(crate) async fn announce_epoch(shared: &Shared, cluster_view: &ClusterView) -> bool {
    let asked = async { shared.registry.provisioner(&cluster_view.desired)?.look(&cluster_view.desired).await };
    let listed = bounded(asked).await;
    match &listed {
        Ok(Some(found)) => {
            tracing::info!(cluster = %cluster_view.cluster.id, id = found.backend_id, made_under = found.epoch, "found resources created by a former owner")
        }
        Ok(None) => {}
        Err(error) => tracing::debug!(cluster = %cluster_view.cluster.id, %error, "failed to list the cluster's resources"),
    }
    listed.is_ok()
}

/// Returns the keys of a cluster's containers and workloads without reading the records, since manifests are large.
fn keys(view: &SharedView, cluster: ClusterId) -> Result<BTreeSet<Vec<u8>>, TaskError> {
    let containers = record::keys_by::<Container>(&**view, Index::ContainerByCluster, cluster.bytes(), 16, usize::MAX)?;
    let workloads = record::keys_by::<Workload>(&**view, Index::WorkloadByCluster, cluster.bytes(), 16, usize::MAX)?;
    Ok(containers.into_iter().chain(workloads).collect())
}

/// Returns the differences between a poll and the current records. `busy` subjects are skipped, because their steps report them.
pub(crate) fn diff(
    view: &SharedView,
    cluster: &Cluster,
    epoch: u64,
    seen: &PollResult,
    busy: &dyn Fn(Subject) -> bool,
) -> Result<Option<Observation>, TaskError> {
    let mut observation = Observation { cluster: cluster.id, epoch, ..Observation::default() };
    let open = operation::query::open(&**view, cluster.id)?;
    let acted: Vec<_> = open.iter().map(operation::Operation::subject).collect();
    let idle = |subject| !busy(subject) && !acted.contains(&subject);
    if let Some(containers) = &seen.containers {
        let has_details = Gate::ContainerDetails.is_open(model::meta::cluster_version(&**view)?);
        for record in container::query::of_cluster(&**view, cluster.id, &Page::ALL)? {
            if record.revision <= seen.before.index && idle(Subject::Container(record.id)) {
                observation.containers.extend(container_diff(&record, containers, has_details));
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
    // An open operation reports the cluster's status when it ends, but a rollout needs node readiness meanwhile.
    let rolls = open.iter().any(|operation| operation.roll.is_some());
    if cluster.operation.is_none() || rolls {
        cluster_diff(view, cluster, seen, &mut observation)?;
        observation.observed = observation.observed.filter(|_| cluster.operation.is_none());
    }
    let still = observation.containers.is_empty() && observation.workloads.is_empty();
    let nothing = observation.observed.is_none() && still && !observation.nodes_seen;
    Ok((!nothing).then_some(observation))
}

/// `has_details` tells whether apply stores exit codes and the state of serving. If not, they would differ at every poll.
fn container_diff(record: &Container, seen: &[ObservedContainer], has_details: bool) -> Option<ContainerObservation> {
    let Some(seen) = seen.iter().find(|seen| seen.id == record.id) else {
        let gone = record.engine_id.is_some() && record.status() != ContainerStatus::Error && record.wanted() != Wanted::Deleted;
        return gone.then(|| ContainerObservation {
            id: record.id,
            status: ContainerStatus::Error.into(),
            reason: Some("the container no longer exists on the engine".to_owned()),
            ..ContainerObservation::default()
        });
    };
    let observation = workload::act::container_observation(seen);
    if has_details && (record.exit_code, &record.serving) != (observation.exit_code, &observation.serving) {
        return Some(observation);
    }
    let same =
        record.status == observation.status && record.engine_id == observation.engine_id && record.status_reason == observation.reason;
    // Keep a failed operation's reason until the status changes.
    let keeps_reason = record.status == observation.status && record.engine_id == observation.engine_id && observation.reason.is_none();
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
    let before = WorkloadObservation {
        id: record.id,
        status: record.status,
        // Keep a failed operation's reason until there is a new one or the status changes.
        reason: if now.reason.is_none() && record.status == now.status { None } else { record.status_reason.clone() },
        engine_id: record.engine_id.clone(),
        host: record.host.clone(),
        address: record.address.clone(),
        replicas: record.replicas,
        ready: record.ready,
    };
    (now != before).then_some(now)
}

fn cluster_diff(view: &SharedView, cluster: &Cluster, seen: &PollResult, observation: &mut Observation) -> Result<(), TaskError> {
    let before = cluster.observed.clone().unwrap_or_default();
    let observed = match (&seen.engine, cluster_view::provisioned(cluster)) {
        (Ok(engine), Some(provisioned)) => {
            let nodes = node::query::of_cluster(&**view, cluster.id)?;
            let mut records = observe::to_records(cluster.id, &provisioned, (engine.clone(), seen.lists_all), machines(&nodes, seen));
            if let Some(brake) = brake::plan(&**view, cluster, &nodes)?.brake {
                records.observed.health_reason.insert(brake::HEALTH_KEY.to_owned(), brake.to_string());
                records.observed.set_health(Health::Unhealthy);
            }
            let same = nodes.len() == records.nodes.len() && records.nodes.iter().all(|node| nodes.iter().any(|old| alike(old, node)));
            if !same {
                observation.nodes = records.nodes;
                observation.nodes_seen = true;
            }
            Some(records.observed)
        }
        (Err(error), _) => observe::after_error(cluster, error, seen.asked && !seen.timed_out()),
        (Ok(_), None) => None,
    };
    observation.observed = observed.filter(|observed| {
        let health = if observed.health.is_none() { before.health } else { observed.health };
        let reason = if observed.health.is_none() { &before.health_reason } else { &observed.health_reason };
        cluster::Observed { at_ms: before.at_ms, health, health_reason: reason.clone(), ..observed.clone() } != before
    });
    Ok(())
}

/// Returns the nodes in groups, from the provisioner if it was queried and otherwise from the records.
fn machines(nodes: &[Node], seen: &PollResult) -> Option<Vec<ObservedNode>> {
    let recorded = || nodes.iter().map(observe::from_record).collect::<Option<Vec<_>>>().filter(|kept| !kept.is_empty());
    seen.kept.clone().or_else(recorded)
}

/// Returns the backend IDs of the nodes that are not ready; `None` if the poll has no node data.
pub(crate) fn unready_nodes(seen: &PollResult) -> Option<BTreeSet<String>> {
    let engine = seen.engine.as_ref().ok()?;
    let kept = observe::merge_readiness(seen.kept.clone()?, &engine.nodes, seen.lists_all);
    Some(kept.into_iter().filter(|node| !node.ready).map(|node| node.external_id).collect())
}

fn alike(old: &Node, new: &Node) -> bool {
    let shown = |node: &Node| (node.id, node.name.clone(), node.address.clone(), node.image_id.clone());
    let kept = |node: &Node| (node.external_id.clone(), node.group.clone(), node.master, node.not_ready);
    shown(old) == shown(new) && kept(old) == kept(new)
}

/// A possible orphan: a tagged resource that had no record before the poll.
enum Suspect<'a> {
    Container(&'a ObservedContainer),
    Workload(&'a ObservedWorkload),
}

impl Suspect<'_> {
    /// Whether it has a record now.
    fn recorded(&self, view: &SharedView) -> Result<bool, TaskError> {
        Ok(match self {
            Self::Container(seen) => container::query::by_id(&**view, seen.id)?.is_some(),
            Self::Workload(seen) => model::workload::query::by_id(&**view, seen.id)?.is_some(),
        })
    }

    /// Returns its name, and the epoch and operation that created it.
    fn describe(&self) -> (String, u64, OperationId) {
        match self {
            Self::Container(seen) => (format!("container {}", seen.id), seen.epoch, seen.operation.unwrap_or_default()),
            Self::Workload(seen) => (seen.name.to_string(), seen.epoch, seen.operation.unwrap_or_default()),
        }
    }

    /// Whether it may stem from the writes that a restore has lost: an earlier owner created it, for an operation that the state lacks.
    fn may_be_newer_than_backup(&self, view: &SharedView, epoch: u64) -> Result<bool, TaskError> {
        let (_, made_under, operation) = self.describe();
        Ok(made_under != epoch && !self.recorded(view)? && operation::query::by_id(&**view, operation)?.is_none())
    }

    fn to_orphan(&self, cluster: &Cluster) -> Orphan {
        let (what, name, id) = match self {
            Self::Container(seen) => ("container", seen.name.clone(), seen.external_id.clone()),
            Self::Workload(seen) => ("workload", seen.name.to_string(), seen.external_id.clone()),
        };
        Orphan { cluster: cluster.id, driver: cluster.driver.clone(), what: what.to_owned(), name, id }
    }

    /// Starts removing it. If it still exists at the next poll, it is removed again.
    async fn remove(&self, engine: &dyn Engine, mark: &Mark) -> Result<(), Error> {
        match self {
            Self::Container(seen) => engine.remove(mark, seen.id).await,
            Self::Workload(seen) => engine.withdraw(mark, seen.id, &seen.name).await.map(|_| ()),
        }
    }
}

fn suspects<'a>(cluster_view: &ClusterView, seen: &'a PollResult) -> Result<Vec<Suspect<'a>>, TaskError> {
    let cluster = cluster_view.cluster.id;
    let known = keys(&seen.before.view, cluster)?;
    let unknown = |id: &[u8; 16]| !known.contains(id.as_slice());
    let containers = seen.containers.iter().flatten().filter(|found| found.cluster == cluster && unknown(found.id.bytes()));
    let workloads = seen.workloads.iter().flatten().filter(|found| found.cluster == cluster && unknown(found.id.bytes()));
    Ok(containers.map(Suspect::Container).chain(workloads.map(Suspect::Workload)).collect())
}

/// Notes the suspects that must stay for the orphan report, and returns the others.
async fn spare<'a>(
    shared: &Shared,
    cluster_view: &ClusterView,
    epoch: u64,
    seen: &PollResult,
    suspects: Vec<Suspect<'a>>,
) -> Result<Vec<Suspect<'a>>, TaskError> {
    if !raft::backup::is_after_restore(epoch) || (seen.containers.is_none() && seen.workloads.is_none()) {
        return Ok(suspects);
    }
    let view = shared.view().await?;
    let (mut spared, mut others) = (Vec::new(), Vec::new());
    for suspect in suspects {
        if suspect.may_be_newer_than_backup(&view, epoch)? {
            spared.push(suspect.to_orphan(&cluster_view.cluster));
        } else {
            others.push(suspect);
        }
    }
    shared.spared.set(cluster_view.cluster.id, epoch, spared);
    Ok(others)
}

/// Removes the cluster's orphans. Returns whether there was any suspect, which the next poll must then examine again.
pub(crate) async fn remove_orphans(
    shared: &Arc<Shared>,
    cluster_view: &ClusterView,
    epoch: u64,
    seen: &PollResult,
) -> Result<bool, TaskError> {
    let suspects = suspects(cluster_view, seen)?;
    let found = !suspects.is_empty();
    let suspects = spare(shared, cluster_view, epoch, seen, suspects).await?;
    let Some(provisioned) = cluster_view.provisioned().filter(|_| !suspects.is_empty()) else { return Ok(found) };
    let Some(hold) = shared.lease.hold(epoch) else { return Ok(found) };
    let view = shared.fresh_view().await?;
    if shared.epoch_in(&view, cluster_view.cluster.id)? != Some(epoch) {
        return Err(TaskError::Stale);
    }
    let Ok(engine) = shared.connect(&cluster_view.desired, &provisioned).await else { return Ok(found) };
    let mut removed = 0;
    for orphan in suspects {
        if removed >= MAX_REMOVALS || orphan.recorded(&view)? {
            continue;
        }
        let (what, made_under, operation) = orphan.describe();
        let mark = Mark { cluster: cluster_view.cluster.id, epoch, operation };
        model::fault_point!("sweep::orphan::before");
        let swept = shared.lease.guard(hold, orphan.remove(&*engine, &mark)).await;
        model::fault_point!("sweep::orphan::after", Ok(found));
        match swept {
            Ok(Ok(())) => {
                shared.metrics.orphan();
                removed += 1;
                tracing::warn!(cluster = %cluster_view.cluster.id, what, made_under, "removed an orphan");
            }
            Ok(Err(error)) => {
                tracing::warn!(cluster = %cluster_view.cluster.id, what, %error, "failed to remove an orphan")
            }
            Err(_) => return Ok(found),
        }
    }
    Ok(found)
}

/// Connects to the engine of a cluster with a recorded endpoint.
pub(crate) async fn engine(shared: &Shared, cluster_view: &ClusterView) -> Result<Arc<dyn Engine>, Error> {
    let provisioned = cluster_view.provisioned().ok_or_else(|| Error::Refused("the cluster has no endpoint".to_owned()))?;
    shared.connect(&cluster_view.desired, &provisioned).await
}
