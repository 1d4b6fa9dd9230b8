//! Accepts an operation into its cluster's queue.

use crate::{
    Change,
    cluster::{Cluster, change::Target},
    cluster_secrets::Trustor,
    context::{Abort, Context, refuse},
    event::EventDraft,
    id::{ContainerId, NodeGroupId, OperationId, SnapshotId, TemplateId, WorkloadId},
    message::Message,
    nodegroup::change::GroupChange,
    operation::{Failure, Kind, Operation, Rollout, State, history, query},
    outcome::Class,
    record,
    tables::Fault,
};

/// The maximum number of open operations per cluster.
pub const OPEN_LIMIT: usize = 1024;

/// The maximum timeout of any operation: one day of log time, in milliseconds.
pub const LONGEST_MS: u64 = 24 * 60 * 60 * 1000;

/// Returns the deadline, in log time, for a timeout. A timeout of 0 means the maximum.
pub(crate) fn deadline_ms(context: &Context<'_>, timeout_ms: u64) -> u64 {
    let timeout_ms = if timeout_ms == 0 { LONGEST_MS } else { timeout_ms.min(LONGEST_MS) };
    context.at_ms.saturating_add(timeout_ms)
}

/// The parameters of a new operation. See [`Operation`] for the fields.
#[derive(Debug)]
pub(crate) struct Request<'a> {
    pub(crate) id: OperationId,
    pub(crate) cluster: &'a Cluster,
    pub(crate) container: Option<ContainerId>,
    pub(crate) workload: Option<WorkloadId>,
    pub(crate) pod_container: Option<String>,
    pub(crate) kind: Kind,
    /// In milliseconds of log time; 0 means the maximum.
    pub(crate) timeout_ms: u64,
    pub(crate) command: Option<String>,
    pub(crate) previous_node_count: Option<u32>,
    pub(crate) node_count: Option<u32>,
    pub(crate) retry_of: Option<OperationId>,
    pub(crate) rollback: Option<OperationId>,
    pub(crate) rollback_of: Option<OperationId>,
    pub(crate) force: bool,
    pub(crate) deletes_volumes: bool,
    pub(crate) further_groups: Vec<NodeGroupId>,
    pub(crate) all_keys: Option<crate::cluster::rotate::AllKeys>,
    pub(crate) roll: Option<Rollout>,
    pub(crate) template: Option<TemplateId>,
    pub(crate) resolved_image: Option<String>,
    pub(crate) group: Option<NodeGroupId>,
    pub(crate) credentials: u64,
    pub(crate) trustor: Option<Trustor>,
    pub(crate) returns: bool,
    pub(crate) group_changes: Vec<GroupChange>,
    pub(crate) queued: bool,
    pub(crate) earlier_failure: Option<String>,
    pub(crate) target: Option<Box<Target>>,
    pub(crate) snapshot: Option<SnapshotId>,
    pub(crate) restore_zone: Option<String>,
}

impl<'a> Request<'a> {
    /// Creates a request for an operation on the cluster itself, without options.
    pub(crate) fn new(id: OperationId, cluster: &'a Cluster, kind: Kind, timeout_ms: u64) -> Self {
        Self {
            id,
            cluster,
            container: None,
            workload: None,
            pod_container: None,
            kind,
            timeout_ms,
            command: None,
            previous_node_count: None,
            node_count: None,
            retry_of: None,
            rollback: None,
            rollback_of: None,
            force: false,
            deletes_volumes: false,
            further_groups: Vec::new(),
            all_keys: None,
            roll: None,
            template: None,
            resolved_image: None,
            group: None,
            credentials: 0,
            trustor: None,
            returns: false,
            group_changes: Vec::new(),
            queued: false,
            earlier_failure: None,
            target: None,
            snapshot: None,
            restore_zone: None,
        }
    }
}

/// Refuses an ID that is taken.
pub(crate) fn ensure_unused_id(context: &Context<'_>, id: OperationId) -> Result<(), Abort> {
    if record::exists::<Operation>(context.tables, id.bytes())? {
        return refuse(Class::Conflict, "operation-exists", Message::OperationExists { operation: id });
    }
    Ok(())
}

/// Refuses if the cluster has too many open operations.
pub(crate) fn ensure_capacity(context: &Context<'_>, cluster: &Cluster) -> Result<(), Abort> {
    if query::open_count(context.tables, cluster.id, OPEN_LIMIT)? >= OPEN_LIMIT {
        return refuse(
            Class::Busy,
            "too-many-operations",
            Message::TooManyOperations { max: OPEN_LIMIT, cluster: cluster.id },
        );
    }
    Ok(())
}

/// Stores the operation. The caller has validated it.
pub(crate) fn accept(context: &mut Context<'_>, request: Request<'_>) -> Result<(), Fault> {
    // A queued operation must outlast the running one. It gets its real deadline when it starts.
    let wait_ms = if request.queued { LONGEST_MS } else { 0 };
    let operation = Operation {
        id: request.id,
        cluster: request.cluster.id,
        container: request.container,
        kind: request.kind.into(),
        state: State::Open.into(),
        steps: Vec::new(),
        deadline_ms: deadline_ms(context, request.timeout_ms).saturating_add(wait_ms),
        reason: None,
        accepted: context.index,
        accepted_ms: context.at_ms,
        ended_ms: None,
        request_id: context.actor.request_id.clone(),
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        command: request.command,
        part: context.next_operation_part(),
        previous_node_count: request.previous_node_count,
        forget_ms: 0,
        retry_of: request.retry_of,
        rollback: request.rollback,
        rollback_of: request.rollback_of,
        node_count: request.node_count,
        force: request.force,
        deletes_volumes: request.deletes_volumes,
        further_groups: request.further_groups,
        all_keys: request.all_keys,
        left: Vec::new(),
        owner_id: request.cluster.project_id.clone(),
        failure: Failure::None.into(),
        roll: request.roll,
        template: request.template,
        resolved_image: request.resolved_image,
        group: request.group,
        credentials: request.credentials,
        workload: request.workload,
        pod_container: request.pod_container,
        trustor: request.trustor,
        returns: request.returns,
        group_changes: request.group_changes,
        queued: request.queued,
        earlier_failure: request.earlier_failure,
        target: request.target,
        snapshot: request.snapshot,
        restore_zone: request.restore_zone,
        accepted_wall_ms: context.shown_ms(),
        ended_wall_ms: None,
    };
    let first = operation.kind() == Kind::ClusterCreate && operation.retry_of.is_none();
    if !first {
        history::prune(context, operation.cluster)?;
    }
    record::replace(context.tables, None, &operation);
    context.changes.push(Change::Operation(operation.id, operation.cluster));
    context.event(EventDraft::operation(&operation, "accepted").end(State::Open));
    Ok(())
}
