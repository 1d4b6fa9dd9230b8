//! A consistent snapshot of one cluster's records.

use std::{collections::BTreeMap, time::Duration};

use drivers_core::{DesiredCluster, Phase, Provisioned};
use model::{
    View,
    cluster::{self, Cluster, Status},
    container::{self, Container},
    id::{ClusterId, ContainerId, WorkloadId},
    node::{self, Node},
    nodegroup,
    operation::{self, Kind, Operation, Subject},
    tables::Fault,
    template,
    workload::{self, Workload},
};

use crate::{cluster::job::changes_labels, reconcile::in_doubt};

/// Selects the optional records of a [`ClusterView`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scope {
    /// The node groups, and no history.
    Spec,
    /// The node groups only if the iteration may pass them to the provisioner. The history if a caller awaits
    /// an operation (`waited`), or if calls of earlier owners may be in doubt (`young`) and an operation
    /// other than a create is open.
    Iteration { young: bool, waited: bool },
}

/// The records that a worker needs for one iteration.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterView {
    pub(crate) cluster: Cluster,
    pub(crate) desired: DesiredCluster,
    /// Open operations in the order in which they run.
    pub(crate) open: Vec<Operation>,
    /// All retained operations, if needed; see [`Scope`].
    pub(crate) history: Vec<Operation>,
    /// The cluster's nodes, if a rollout is open or auto-healing is on.
    pub(crate) nodes: Vec<Node>,
    /// Containers with open operations.
    pub(crate) containers: BTreeMap<ContainerId, Container>,
    /// Workloads with open operations.
    pub(crate) workloads: BTreeMap<WorkloadId, Workload>,
    /// Whether the cluster's trust is deferred, if an upgrade or a change is open.
    pub(crate) has_deferred_trust: bool,
    /// The log index of these records, if the reader has noted it.
    pub(crate) index: Option<u64>,
}

impl ClusterView {
    /// Reads the view; `None` if the cluster is gone.
    pub(crate) fn read(view: &dyn View, id: ClusterId, scope: Scope) -> Result<Option<Self>, Fault> {
        let Some(mut cluster_view) = Self::read_endpoint(view, id)? else { return Ok(None) };
        cluster_view.open = operation::query::open(view, id)?;
        if matches!(scope, Scope::Iteration { waited: false, .. }) && cluster_view.needs_only_engine() {
            return Ok(Some(cluster_view));
        }
        let Self { cluster, mut desired, open, .. } = cluster_view;
        let mut groups = nodegroup::queue::groups_in_effect(view, &cluster)?;
        if let Some(target) = open.iter().find_map(|operation| operation.target.as_ref()) {
            let mut changed = cluster.clone();
            target.apply(&mut changed, &mut groups);
            desired = DesiredCluster::new(&changed, desired.template, Vec::new());
        }
        desired.set_groups(groups);
        let mut containers = BTreeMap::new();
        for container in open.iter().filter_map(|operation| operation.container) {
            if let Some(record) = container::query::by_id(view, container)? {
                containers.insert(container, record);
            }
        }
        let mut workloads = BTreeMap::new();
        for workload in open.iter().filter_map(|operation| operation.workload) {
            if let Some(record) = workload::query::by_id(view, workload)? {
                workloads.insert(workload, record);
            }
        }
        let minded = cluster::heal::policy(&cluster).is_some()
            || open.iter().any(|operation| operation.roll.is_some());
        let nodes = if minded { node::query::of_cluster(view, id)? } else { Vec::new() };
        let waits = open.iter().any(|operation| operation.kind() != Kind::ClusterCreate);
        let needs_history = matches!(scope, Scope::Iteration { young, waited } if waited || (young && waits));
        let history =
            if needs_history { operation::query::of_cluster(view, id, usize::MAX)? } else { Vec::new() };
        let has_deferred_trust = open.iter().any(|operation| changes_labels(operation.kind()))
            && model::cluster_secrets::query::of(view, id)?
                .is_some_and(|secrets| secrets.deferred_trust.is_some());
        Ok(Some(Self {
            cluster,
            desired,
            open,
            history,
            nodes,
            containers,
            workloads,
            has_deferred_trust,
            index: None,
        }))
    }

    fn needs_only_engine(&self) -> bool {
        self.open.is_empty() && !self.needs_node_status() && self.provisioned().is_some()
    }

    /// Whether the recorded nodes do not suffice: a rollout or auto-healing needs to know which nodes are
    /// ready, or a failed change may have added or removed some.
    pub(crate) fn needs_node_status(&self) -> bool {
        let failed = matches!(self.cluster.status(), Status::UpdateFailed | Status::RollbackFailed);
        failed
            || cluster::heal::policy(&self.cluster).is_some()
            || self.open.iter().any(|operation| operation.roll.is_some())
    }

    /// Reads only the records that lead to the cluster's engine, without a scan. Node groups, nodes and
    /// operations stay empty.
    pub(crate) fn read_endpoint(view: &dyn View, id: ClusterId) -> Result<Option<Self>, Fault> {
        let Some(cluster) = cluster::query::by_id(view, id)? else { return Ok(None) };
        let template = template::query::by_id(view, cluster.template_id)?
            .map(|template| template.spec)
            .unwrap_or_default();
        let desired = DesiredCluster::new(&cluster, template, Vec::new());
        Ok(Some(Self { cluster, desired, ..Self::default() }))
    }

    /// Returns how long earlier owners' calls on the subject of `operation` stay in doubt. `age` is the
    /// worker's age, `now_ms` log time.
    pub(crate) fn in_doubt(
        &self,
        operation: &Operation,
        epoch: u64,
        tail: Duration,
        age: Duration,
        now_ms: u64,
    ) -> Duration {
        // A retry has the same effect as the earlier call, whichever lands last, so it need not wait. Later
        // operations do.
        let whole = operation.subject() == Subject::Cluster;
        let repeated =
            |other: &Operation| other.id == operation.id && !whole && !operation.kind().at_most_once();
        // Deleting a cluster deletes everything in it, so every call is relevant.
        let same = self.history.iter().filter(|other| whole || other.subject() == operation.subject());
        // The log does not tell a running command from an unanswered call, but the worker that has made the
        // call knows.
        let is_own_command =
            |other: &Operation| other.kind().executes() && other.steps.iter().all(|step| step.epoch == epoch);
        in_doubt::of_steps(same.filter(|other| !repeated(other) && !is_own_command(other)), tail, age, now_ms)
    }

    /// Returns the recorded provisioning result; `None` until the endpoint has been observed.
    pub(crate) fn provisioned(&self) -> Option<Provisioned> {
        provisioned(&self.cluster)
    }
}

/// Returns a cluster's recorded provisioning result; `None` until the endpoint has been observed.
pub(crate) fn provisioned(cluster: &Cluster) -> Option<Provisioned> {
    let observed = cluster.observed.as_ref()?;
    observed.api_address.as_ref()?;
    Some(Provisioned {
        backend_id: observed.backend_id.clone().unwrap_or_default(),
        group_backend_ids: BTreeMap::new(),
        phase: Phase::Ready,
        api_address: observed.api_address.clone(),
        network: observed.network.clone(),
        master_addresses: observed.master_addresses.clone(),
        node_addresses: observed.node_addresses.clone(),
        epoch: None,
    })
}
