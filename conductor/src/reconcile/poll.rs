//! Polls one cluster: periodically, to cover lost events, and as a new owner's first action.
//!
//! A poll observes the endpoint and lists everything with the cluster's tag. `diff` and `sweep` evaluate the
//! result.
//!
//! A cluster without an endpoint, or being deleted, is not polled. Its new owner only queries the provisioner
//! ([`announce_epoch`]). That shows the new epoch to a fencing backend or proxy before any change, so that
//! late calls of former owners are rejected.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use drivers_core::{
    DesiredCluster, Engine, Error, ObservedContainer, ObservedEngine, ObservedNode, ObservedWorkload,
    Provisioned, provision::Condition,
};
use model::{
    cluster::{
        Health,
        finding::{Code, is_well},
    },
    id::ClusterId,
};
use raft::Reading;
use tokio::time::timeout;

use crate::{
    cluster::observe,
    error::TaskError,
    placement::{self, Intent},
    reconcile::cluster_view::ClusterView,
    shared::Shared,
};

/// The result of one poll.
pub(crate) struct PollResult {
    pub(super) engine: Result<ObservedEngine, Error>,
    /// `None` if connecting failed, so that the engine was not queried.
    pub(super) connection: Option<Arc<dyn Engine>>,
    pub(super) containers: Option<Vec<ObservedContainer>>,
    pub(super) workloads: Option<Vec<ObservedWorkload>>,
    /// The provisioner's nodes, if [`ClusterView::needs_node_status`].
    pub(super) kept: Option<Vec<ObservedNode>>,
    /// The provisioner's part of the health.
    pub(super) condition: Option<Condition>,
    /// The provisioner's addresses, if its records have changed. `kept` is then set too, even if the engine
    /// is down.
    pub(super) provisioned: Option<Provisioned>,
    /// The state before the poll. Records changed later are newer than the poll.
    pub(super) before: Reading,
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
        ready
            && self.condition.as_ref().is_none_or(Condition::is_healthy)
            && self.engine.as_ref().is_ok_and(|engine| matches!(engine.health, None | Some(Health::Healthy)))
    }

    pub(crate) fn has_full_etcd(&self) -> bool {
        self.condition
            .as_ref()
            .is_some_and(|condition| condition.findings.contains_key(Code::EtcdFull.part()))
    }

    /// Returns the parts that the engine shows as failing. The provisioner may know why.
    pub(crate) fn symptoms(&self) -> BTreeSet<String> {
        let Ok(engine) = &self.engine else {
            return BTreeSet::from([Code::ApiUnavailable.part().to_owned()]);
        };
        let is_symptom = |part: &str| !part.starts_with("warning.") || part == Code::WritesStalled.part();
        let failing = engine.health_reason.iter().filter(|(part, state)| is_symptom(part) && !is_well(state));
        failing.map(|(part, _)| part.clone()).chain(unready_nodes(self).into_iter().flatten()).collect()
    }

    /// Returns a hash of the engine's responses; `None` if it did not respond.
    pub(crate) fn digest(&self) -> Option<u64> {
        let mut hasher = DefaultHasher::new();
        (self.engine.as_ref().ok()?, &self.containers, &self.workloads, &self.condition).hash(&mut hasher);
        Some(hasher.finish())
    }
}

/// Polls the cluster; `None` if it has no endpoint yet.
pub(crate) async fn run(
    shared: &Shared,
    cluster_view: &ClusterView,
    epoch: u64,
) -> Result<Option<PollResult>, TaskError> {
    let Some(provisioned) = cluster_view.provisioned() else { return Ok(None) };
    let before = shared.reading().await?;
    let condition = match shared.registry.provisioner(&cluster_view.desired) {
        Ok(provisioner) => provisioner.condition(Some(epoch), &cluster_view.desired).await,
        Err(_) => Ok(None),
    };
    let condition = condition.unwrap_or_else(|error| {
        Some(Condition {
            findings: [("records".to_owned(), error.to_string())].into(),
            is_frozen: true,
            ..Condition::default()
        })
    });
    let engine = match Box::pin(connect(shared, cluster_view, epoch, &provisioned)).await {
        Ok(engine) => engine,
        Err(error) => {
            return Ok(Some(PollResult {
                engine: Err(error),
                connection: None,
                containers: None,
                workloads: None,
                kept: None,
                condition,
                provisioned: None,
                before,
            }));
        }
    };
    // An engine that lacks containers or workloads refuses that listing without a network call.
    let (seen, containers) = status_and_containers(&*engine, cluster_view.cluster.id).await;
    let workloads =
        if seen.is_ok() { bounded(engine.workloads(cluster_view.cluster.id)).await.ok() } else { None };
    shared.metrics.polled(seen.is_ok());
    let kept = if seen.is_ok() && cluster_view.needs_node_status() {
        provisioner_nodes(shared, cluster_view).await
    } else {
        None
    };
    Ok(Some(PollResult {
        engine: seen,
        connection: Some(engine),
        containers,
        workloads,
        kept,
        condition,
        provisioned: None,
        before,
    }))
}

/// Adds the nodes and addresses from the provisioner's own records.
pub(crate) async fn refresh(shared: &Shared, cluster_view: &ClusterView, seen: &mut PollResult) {
    let look =
        async { shared.registry.provisioner(&cluster_view.desired)?.look(&cluster_view.desired).await };
    seen.provisioned = bounded(look).await.ok().flatten().filter(|found| found.api_address.is_some());
    if seen.kept.is_none() {
        seen.kept = provisioner_nodes(shared, cluster_view).await;
    }
}

/// Limits a read, in case its driver misses its own timeout.
async fn bounded<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let bound = drivers_core::limit::LOOK + Duration::from_secs(1);
    timeout(bound, call).await.map_err(|_| observe::timed_out(bound))?
}

/// A recent status saves a call, but only if the engine responds for this cluster too. The containers are
/// `None` if they could not be listed.
async fn status_and_containers(
    engine: &dyn Engine,
    cluster: ClusterId,
) -> (Result<ObservedEngine, Error>, Option<Vec<ObservedContainer>>) {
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
async fn connect(
    shared: &Shared,
    cluster_view: &ClusterView,
    epoch: u64,
    provisioned: &Provisioned,
) -> Result<Arc<dyn Engine>, Error> {
    let desired = &cluster_view.desired;
    // An open operation records the engine itself, and a second write could overwrite its result.
    if cluster_view.cluster.operation.is_some()
        || shared.registry.engine_id(&desired.driver).await? == desired.engine_id
    {
        return shared.connect(desired, provisioned).await;
    }
    let engine_id = placement::verify(shared, cluster_view.cluster.id, epoch, Intent::Use).await?;
    shared.connect(&DesiredCluster { engine_id, ..desired.clone() }, provisioned).await
}

/// Lists the provisioner's nodes. On failure it returns `None`, and the recorded nodes are used.
async fn provisioner_nodes(shared: &Shared, cluster_view: &ClusterView) -> Option<Vec<ObservedNode>> {
    let provisioner = shared.registry.provisioner(&cluster_view.desired).ok()?;
    match bounded(provisioner.list_nodes(&cluster_view.desired)).await {
        Ok(nodes) => nodes,
        Err(error) => {
            tracing::debug!(cluster = %cluster_view.cluster.id, %error, "failed to list the nodes");
            None
        }
    }
}

/// Asks the provisioner whether it can replace a master of this cluster.
pub(crate) async fn replaces_masters(shared: &Shared, cluster_view: &ClusterView) -> Result<bool, Error> {
    let desired = &cluster_view.desired;
    let asked = async {
        if let Some(nodes) = shared.registry.provisioner(desired)?.nodes() {
            nodes.replaces_masters(desired).await
        } else {
            Ok(false)
        }
    };
    bounded(asked).await
}

/// Queries the provisioner before the first change under an epoch, and returns whether it responded. The next
/// step adopts or removes any existing resources.
pub(crate) async fn announce_epoch(shared: &Shared, cluster_view: &ClusterView) -> bool {
    let asked =
        async { shared.registry.provisioner(&cluster_view.desired)?.look(&cluster_view.desired).await };
    let listed = bounded(asked).await;
    match &listed {
        Ok(Some(found)) => {
            tracing::info!(
                cluster = %cluster_view.cluster.id,
                id = found.backend_id,
                made_under = found.epoch,
                "found resources created by a former owner"
            )
        }
        Ok(None) => {}
        Err(error) => {
            tracing::debug!(
                cluster = %cluster_view.cluster.id,
                %error,
                "failed to list the cluster's resources"
            )
        }
    }
    listed.is_ok()
}

/// Returns the backend IDs of the nodes that are not ready; `None` if the poll has no node data.
pub(crate) fn unready_nodes(seen: &PollResult) -> Option<BTreeSet<String>> {
    let engine = seen.engine.as_ref().ok()?;
    let kept = observe::merge_readiness(seen.kept.clone()?, engine);
    Some(kept.into_iter().filter(|node| !node.ready).map(|node| node.external_id).collect())
}

/// Connects to the engine of a cluster with a recorded endpoint.
pub(crate) async fn engine(shared: &Shared, cluster_view: &ClusterView) -> Result<Arc<dyn Engine>, Error> {
    let provisioned =
        cluster_view.provisioned().ok_or_else(|| Error::Refused("the cluster has no endpoint".to_owned()))?;
    shared.connect(&cluster_view.desired, &provisioned).await
}
