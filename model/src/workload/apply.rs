//! Workload commands. Each but a session is an operation in the cluster's queue.
//!
//! A name stays reserved while its record exists, so two workloads with the same name never both reach the
//! engine.

use crate::{
    Change,
    cluster::{self, Cluster, Status},
    cluster_secrets::envelope,
    command::{WorkloadCreate, WorkloadDelete, WorkloadExecute, WorkloadSession, WorkloadUpdate},
    context::{Abort, CommandResult, Context, check_revision, done_to, refuse, require_revision},
    event::{EventDraft, Verdict},
    id::{OperationId, WorkloadId},
    message::Message,
    operation::{self, Kind, Operation, Request, end::supersede},
    outcome::{Class, Done},
    quota::counter,
    record,
    tables::Fault,
    weight,
    workload::{MANIFEST_MAX, Workload, WorkloadKind, WorkloadSpec, WorkloadStatus, query},
};

/// Creates a workload's record and queues the operation that creates it in the engine.
pub(crate) fn create(context: &mut Context<'_>, command: &WorkloadCreate) -> CommandResult {
    let cluster = validate_create(context, command)?;
    counter::charge_actor(context, command.spec.kind().into())?;
    envelope::keep_key(context, cluster.id, command.data_key.as_ref())?;
    let workload = Workload {
        id: command.id,
        serial: context.serial(|meta| &mut meta.workloads),
        revision: context.index,
        cluster: cluster.id,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        spec: command.spec.clone(),
        status: WorkloadStatus::Unknown.into(),
        created_ms: context.wall_ms,
        ..Workload::default()
    };
    record::replace(context.tables, None, &workload);
    context.changes.push(Change::Workload(workload.id, cluster.id));
    context.event(EventDraft::workload(&workload, "created").verdict(Verdict::Pending));
    let request = Request::new(command.operation, &cluster, Kind::WorkloadCreate, command.timeout_ms);
    accept(context, &workload, request)
}

/// Validates the request and returns its cluster.
fn validate_create(context: &Context<'_>, command: &WorkloadCreate) -> Result<Cluster, Abort> {
    if record::exists::<Workload>(context.tables, command.id.bytes())? {
        return refuse(
            Class::Conflict,
            "workload-exists",
            Message::Exists { noun: "workload", id: command.id.uuid() },
        );
    }
    let cluster = cluster::query::by_id(context.tables, command.cluster)?;
    let Some(cluster) = cluster.filter(|cluster| context.scope().sees(&cluster.project_id)) else {
        return refuse(
            Class::Missing,
            "cluster-missing",
            format!("cluster {} could not be found", command.cluster),
        );
    };
    if !matches!(cluster.coe.as_str(), "kubernetes" | "mesos") {
        let message = Message::WorkloadCoeUnsupported { coe: cluster.coe.clone() };
        return refuse(Class::Invalid, "coe-unfit", message);
    }
    if matches!(cluster.status(), Status::DeleteInProgress | Status::DeleteFailed | Status::DeleteComplete) {
        return refuse(
            Class::Invalid,
            "cluster-deleting",
            format!("cluster {} is being deleted", cluster.id),
        );
    }
    validate_spec(&command.spec)?;
    if let Some(other) = query::placed(context.tables, cluster.id, &command.spec)? {
        let WorkloadSpec { namespace, name, .. } = &command.spec;
        let message = Message::WorkloadNameTaken {
            noun: other.spec.kind().noun(),
            name: name.clone(),
            namespace: namespace.clone(),
            workload: other.id,
        };
        return refuse(Class::Conflict, "name-taken", message);
    }
    weight::ensure_fits(context, cluster.id, command.spec.weight(), 0)?;
    operation::ensure_unused_id(context, command.operation)?;
    operation::ensure_capacity(context, &cluster)?;
    envelope::validate_key(context, cluster.id, command.data_key.as_ref())?;
    Ok(cluster)
}

/// Refuses a spec that the manifest parser would not produce.
fn validate_spec(spec: &WorkloadSpec) -> Result<(), Abort> {
    if spec.name.is_empty() || spec.namespace.is_empty() {
        return refuse(Class::Invalid, "name-invalid", "a workload needs a name and a namespace");
    }
    if spec.manifest.len() > MANIFEST_MAX {
        return refuse(Class::Invalid, "manifest-large", Message::ManifestTooLarge { max: MANIFEST_MAX });
    }
    Ok(())
}

fn visible(context: &Context<'_>, id: WorkloadId) -> Result<Workload, Abort> {
    match query::by_id(context.tables, id)?.filter(|workload| context.scope().sees(&workload.project_id)) {
        Some(workload) => Ok(workload),
        None => refuse(Class::Missing, "workload-missing", format!("workload {id} could not be found")),
    }
}

fn cluster_of(context: &Context<'_>, workload: &Workload) -> Result<Cluster, Abort> {
    match cluster::query::by_id(context.tables, workload.cluster)? {
        Some(cluster) => Ok(cluster),
        None => refuse(
            Class::Missing,
            "cluster-missing",
            format!("the cluster of workload {} could not be found", workload.id),
        ),
    }
}

fn ensure_not_deleting(workload: &Workload) -> Result<(), Abort> {
    if workload.leaving {
        return refuse(
            Class::Conflict,
            "workload-deleting",
            format!("workload {} is being deleted", workload.id),
        );
    }
    Ok(())
}

fn accept(context: &mut Context<'_>, workload: &Workload, request: Request<'_>) -> CommandResult {
    let id = request.id;
    operation::accept(context, Request { workload: Some(workload.id), ..request })?;
    Ok(done(workload, id))
}

fn done(workload: &Workload, operation: OperationId) -> Done {
    Done {
        object: workload.id.bytes().to_vec(),
        revision: workload.revision,
        operation: operation.bytes().to_vec(),
        ..Done::default()
    }
}

/// Replaces a workload's manifest.
pub(crate) fn update(context: &mut Context<'_>, command: &WorkloadUpdate) -> CommandResult {
    let previous = visible(context, command.id)?;
    ensure_not_deleting(&previous)?;
    require_revision(command.expected_revision, previous.revision)?;
    validate_spec(&command.spec)?;
    let is_renamed = command.spec.kind != previous.spec.kind
        || command.spec.namespace != previous.spec.namespace
        || command.spec.name != previous.spec.name;
    if is_renamed {
        let message = Message::WorkloadRenamed { workload: previous.id };
        return refuse(Class::Invalid, "workload-renamed", message);
    }
    let cluster = cluster_of(context, &previous)?;
    weight::ensure_fits(context, cluster.id, command.spec.weight(), previous.spec.weight())?;
    operation::ensure_unused_id(context, command.operation)?;
    operation::ensure_capacity(context, &cluster)?;
    envelope::validate_key(context, cluster.id, command.data_key.as_ref())?;
    envelope::keep_key(context, cluster.id, command.data_key.as_ref())?;
    let workload = Workload {
        revision: context.index,
        spec: command.spec.clone(),
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    record::replace(context.tables, Some(&previous), &workload);
    context.changes.push(Change::Workload(workload.id, workload.cluster));
    context.event(EventDraft::workload(&workload, "updated").verdict(Verdict::Pending));
    let request = Request::new(command.operation, &cluster, Kind::WorkloadUpdate, command.timeout_ms);
    accept(context, &workload, request)
}

/// Returns the pod in which a command is to run.
fn pod(context: &Context<'_>, id: WorkloadId) -> Result<Workload, Abort> {
    let workload = visible(context, id)?;
    ensure_not_deleting(&workload)?;
    if workload.spec.kind() != WorkloadKind::Pod {
        return refuse(Class::Invalid, "kind-unfit", Message::NotAPod { noun: workload.spec.kind().noun() });
    }
    Ok(workload)
}

/// Writes the event of an interactive command, as for a container.
pub(crate) fn session(context: &mut Context<'_>, command: &WorkloadSession) -> CommandResult {
    let workload = pod(context, command.id)?;
    context.event(EventDraft::workload(&workload, "session").verdict(Verdict::Success));
    done_to(workload.id.bytes(), workload.revision)
}

/// Accepts a command to run in a pod. The caller then fetches the output from the owner.
pub(crate) fn execute(context: &mut Context<'_>, command: &WorkloadExecute) -> CommandResult {
    let workload = pod(context, command.id)?;
    if command.command.is_empty() {
        return refuse(Class::Invalid, "command-missing", Message::CommandMissing);
    }
    let cluster = cluster_of(context, &workload)?;
    operation::ensure_unused_id(context, command.operation)?;
    operation::ensure_capacity(context, &cluster)?;
    let request = Request {
        workload: Some(workload.id),
        pod_container: command.container.clone(),
        command: Some(command.command.clone()),
        ..Request::new(command.operation, &cluster, Kind::WorkloadExecute, command.timeout_ms)
    };
    operation::accept(context, request)?;
    Ok(done(&workload, command.operation))
}

/// Deletes a workload. If a deletion is already open, returns that operation.
pub(crate) fn delete(context: &mut Context<'_>, command: &WorkloadDelete) -> CommandResult {
    delete_as(context, command, None)
}

fn delete_as(
    context: &mut Context<'_>,
    command: &WorkloadDelete,
    retry_of: Option<OperationId>,
) -> CommandResult {
    let previous = visible(context, command.id)?;
    if let Some(running) = deletion(context, &previous)? {
        return Ok(done(&previous, running));
    }
    check_revision(command.expected_revision, previous.revision)?;
    let cluster = cluster_of(context, &previous)?;
    operation::ensure_unused_id(context, command.operation)?;
    supersede(context, &cluster, "the workload is being deleted", |operation| {
        operation.workload == Some(previous.id)
    })?;
    let workload = mark_deleting(context, &previous);
    let request = Request::new(command.operation, &cluster, Kind::WorkloadDelete, command.timeout_ms);
    accept(context, &workload, Request { retry_of, ..request })
}

/// Returns the open deletion of the workload or of its cluster.
fn deletion(context: &Context<'_>, workload: &Workload) -> Result<Option<OperationId>, Fault> {
    let open = operation::query::open(context.tables, workload.cluster)?;
    let deletes = |operation: &&Operation| match operation.kind() {
        Kind::WorkloadDelete => operation.workload == Some(workload.id),
        kind => kind == Kind::ClusterDelete,
    };
    Ok(open.iter().find(deletes).map(|operation| operation.id))
}

/// Marks the workload for deletion and returns it.
pub(crate) fn mark_deleting(context: &mut Context<'_>, previous: &Workload) -> Workload {
    if previous.leaving {
        return previous.clone();
    }
    let workload = Workload {
        revision: context.index,
        leaving: true,
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    record::replace(context.tables, Some(previous), &workload);
    context.changes.push(Change::Workload(workload.id, workload.cluster));
    workload
}

/// Retries a failed operation with the workload's current manifest.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let Some(workload) = old.workload else {
        return refuse(
            Class::Invalid,
            "operation-unrepeatable",
            format!("operation {} names no workload", old.id),
        );
    };
    let timeout_ms = old.deadline_ms.saturating_sub(old.accepted_ms);
    if old.kind() == Kind::WorkloadDelete {
        let delete = WorkloadDelete { id: workload, expected_revision: 0, operation: id, timeout_ms };
        return delete_as(context, &delete, Some(old.id));
    }
    let workload = visible(context, workload)?;
    ensure_not_deleting(&workload)?;
    let cluster = cluster_of(context, &workload)?;
    operation::ensure_capacity(context, &cluster)?;
    let request = Request::new(id, &cluster, old.kind(), timeout_ms);
    accept(context, &workload, Request { retry_of: Some(old.id), ..request })
}
