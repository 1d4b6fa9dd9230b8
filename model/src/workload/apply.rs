//! Workloads are accepted, changed, withdrawn. Each of these is an operation in its cluster's queue.
//!
//! A name is a workload's for as long as there is a record, so two that want the same never both reach the engine.

use crate::{
    Change,
    cluster::{self, Cluster, Status},
    command::{WorkloadCreate, WorkloadDelete, WorkloadExecute, WorkloadUpdate},
    context::{Answer, Context, Stop, made_from, refuse, still_at},
    event::{Note, Verdict},
    id::{OperationId, WorkloadId},
    operation::{self, Kind, Operation, Request, end::supersede},
    outcome::{Class, Done},
    quota::counter,
    record,
    tables::Fault,
    weight,
    workload::{MANIFEST_MAX, Workload, WorkloadKind, WorkloadStatus, WorkloadWish, query},
};

/// Makes a workload; its engine hears of it when the operation's turn comes.
pub(crate) fn create(context: &mut Context<'_>, command: &WorkloadCreate) -> Answer {
    let cluster = hosting(context, command)?;
    counter::charge_actor(context, command.wish.kind().into())?;
    let workload = Workload {
        id: command.id,
        serial: context.serial(|meta| &mut meta.workloads),
        revision: context.index,
        cluster: cluster.id,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        wish: command.wish.clone(),
        status: WorkloadStatus::Unknown.into(),
        created_ms: context.wall_ms,
        ..Workload::default()
    };
    record::replace(context.tables, None, &workload);
    context.changes.push(Change::Workload(workload.id, cluster.id));
    context.event(Note::workload(&workload, "created").verdict(Verdict::Pending));
    accept(context, &cluster, &workload, Kind::WorkloadCreate, (command.operation, command.timeout_ms, None))
}

/// The cluster, if it can take the workload.
fn hosting(context: &Context<'_>, command: &WorkloadCreate) -> Result<Cluster, Stop> {
    if record::exists::<Workload>(context.tables, command.id.bytes())? {
        return refuse(Class::Conflict, "workload-exists", format!("there is a workload {} already", command.id));
    }
    let cluster = cluster::query::by_id(context.tables, command.cluster)?;
    let Some(cluster) = cluster.filter(|cluster| context.scope().sees(&cluster.project_id)) else {
        return refuse(Class::Missing, "cluster-missing", format!("cluster {} could not be found", command.cluster));
    };
    if !matches!(cluster.coe.as_str(), "kubernetes" | "mesos") {
        let message =
            format!("pods, services and replication controllers need a cluster of kubernetes or mesos, this one is {}", cluster.coe);
        return refuse(Class::Invalid, "coe-unfit", message);
    }
    if matches!(cluster.status(), Status::DeleteInProgress | Status::DeleteFailed | Status::DeleteComplete) {
        return refuse(Class::Invalid, "cluster-deleting", format!("cluster {} is being deleted", cluster.id));
    }
    sound(&command.wish)?;
    if let Some(other) = query::placed(context.tables, cluster.id, &command.wish)? {
        let WorkloadWish { namespace, name, .. } = &command.wish;
        let message = format!("there is a {} {name} in the namespace {namespace} already: {}", other.wish.kind().noun(), other.id);
        return refuse(Class::Conflict, "name-taken", message);
    }
    weight::fits(context, cluster.id, command.wish.weight(), 0)?;
    operation::free(context, command.operation)?;
    operation::room(context, &cluster)?;
    Ok(cluster)
}

/// Refuses what no reader of manifests makes.
fn sound(wish: &WorkloadWish) -> Result<(), Stop> {
    if wish.name.is_empty() || wish.namespace.is_empty() {
        return refuse(Class::Invalid, "name-invalid", "a workload needs a name and a namespace");
    }
    if wish.manifest.len() > MANIFEST_MAX {
        return refuse(Class::Invalid, "manifest-large", format!("a manifest has {MANIFEST_MAX} bytes at most"));
    }
    Ok(())
}

fn visible(context: &Context<'_>, id: WorkloadId) -> Result<Workload, Stop> {
    match query::by_id(context.tables, id)?.filter(|workload| context.scope().sees(&workload.project_id)) {
        Some(workload) => Ok(workload),
        None => refuse(Class::Missing, "workload-missing", format!("workload {id} could not be found")),
    }
}

fn home(context: &Context<'_>, workload: &Workload) -> Result<Cluster, Stop> {
    match cluster::query::by_id(context.tables, workload.cluster)? {
        Some(cluster) => Ok(cluster),
        None => refuse(Class::Missing, "cluster-missing", format!("the cluster of workload {} could not be found", workload.id)),
    }
}

fn staying(workload: &Workload) -> Result<(), Stop> {
    if workload.leaving {
        return refuse(Class::Conflict, "workload-deleting", format!("workload {} is being deleted", workload.id));
    }
    Ok(())
}

fn accept(
    context: &mut Context<'_>,
    cluster: &Cluster,
    workload: &Workload,
    kind: Kind,
    (operation, timeout_ms, retry_of): (OperationId, u64, Option<OperationId>),
) -> Answer {
    let request = Request::new(operation, cluster, kind, timeout_ms);
    operation::accept(context, Request { workload: Some(workload.id), retry_of, ..request })?;
    Ok(done(workload, operation))
}

fn done(workload: &Workload, operation: OperationId) -> Done {
    Done { object: workload.id.bytes().to_vec(), revision: workload.revision, operation: operation.bytes().to_vec(), ..Done::default() }
}

/// Gives a workload another manifest.
pub(crate) fn update(context: &mut Context<'_>, command: &WorkloadUpdate) -> Answer {
    let previous = visible(context, command.id)?;
    staying(&previous)?;
    made_from(command.expected_revision, previous.revision)?;
    sound(&command.wish)?;
    let named = |wish: &WorkloadWish| (wish.kind, wish.namespace.clone(), wish.name.clone());
    if named(&command.wish) != named(&previous.wish) {
        let message = format!("workload {} keeps its kind, its namespace and its name", previous.id);
        return refuse(Class::Invalid, "workload-renamed", message);
    }
    let cluster = home(context, &previous)?;
    weight::fits(context, cluster.id, command.wish.weight(), previous.wish.weight())?;
    operation::free(context, command.operation)?;
    operation::room(context, &cluster)?;
    let workload = Workload { revision: context.index, wish: command.wish.clone(), updated_ms: Some(context.wall_ms), ..previous.clone() };
    record::replace(context.tables, Some(&previous), &workload);
    context.changes.push(Change::Workload(workload.id, workload.cluster));
    context.event(Note::workload(&workload, "updated").verdict(Verdict::Pending));
    accept(context, &cluster, &workload, Kind::WorkloadUpdate, (command.operation, command.timeout_ms, None))
}

/// Runs a command in a pod; whoever asked comes for the output.
pub(crate) fn execute(context: &mut Context<'_>, command: &WorkloadExecute) -> Answer {
    let workload = visible(context, command.id)?;
    staying(&workload)?;
    if workload.wish.kind() != WorkloadKind::Pod {
        return refuse(Class::Invalid, "kind-unfit", format!("a {} runs nothing by itself", workload.wish.kind().noun()));
    }
    if command.command.is_empty() {
        return refuse(Class::Invalid, "command-missing", "an execute needs a command");
    }
    let cluster = home(context, &workload)?;
    operation::free(context, command.operation)?;
    operation::room(context, &cluster)?;
    let request = Request {
        workload: Some(workload.id),
        pod_container: command.container.clone(),
        command: Some(command.command.clone()),
        ..Request::new(command.operation, &cluster, Kind::WorkloadExecute, command.timeout_ms)
    };
    operation::accept(context, request)?;
    Ok(done(&workload, command.operation))
}

/// Withdraws a workload. Asked again while that goes on, it answers with the same operation.
pub(crate) fn delete(context: &mut Context<'_>, command: &WorkloadDelete) -> Answer {
    delete_as(context, command, None)
}

fn delete_as(context: &mut Context<'_>, command: &WorkloadDelete, retry_of: Option<OperationId>) -> Answer {
    let previous = visible(context, command.id)?;
    if let Some(running) = deletion(context, &previous)? {
        return Ok(done(&previous, running));
    }
    still_at(command.expected_revision, previous.revision)?;
    let cluster = home(context, &previous)?;
    operation::free(context, command.operation)?;
    supersede(context, &cluster, "the workload is being deleted", |operation| operation.workload == Some(previous.id))?;
    let workload = condemn(context, &previous);
    accept(context, &cluster, &workload, Kind::WorkloadDelete, (command.operation, command.timeout_ms, retry_of))
}

/// The open operation that will make it go: its own deletion or its cluster's.
fn deletion(context: &Context<'_>, workload: &Workload) -> Result<Option<OperationId>, Fault> {
    let open = operation::query::open(context.tables, workload.cluster)?;
    let deletes = |operation: &&Operation| match operation.kind() {
        Kind::WorkloadDelete => operation.workload == Some(workload.id),
        kind => kind == Kind::ClusterDelete,
    };
    Ok(open.iter().find(deletes).map(|operation| operation.id))
}

/// From now on it is to go.
pub(crate) fn condemn(context: &mut Context<'_>, previous: &Workload) -> Workload {
    if previous.leaving {
        return previous.clone();
    }
    let workload = Workload { revision: context.index, leaving: true, updated_ms: Some(context.wall_ms), ..previous.clone() };
    record::replace(context.tables, Some(previous), &workload);
    context.changes.push(Change::Workload(workload.id, workload.cluster));
    workload
}

/// Does again what failed: a workload is led to the manifest that it has now.
pub(crate) fn again(context: &mut Context<'_>, old: &Operation, id: OperationId) -> Answer {
    let Some(workload) = old.workload else {
        return refuse(Class::Invalid, "operation-unrepeatable", format!("operation {} names no workload", old.id));
    };
    let timeout_ms = old.deadline_ms.saturating_sub(old.accepted_ms);
    if old.kind() == Kind::WorkloadDelete {
        let delete = WorkloadDelete { id: workload, expected_revision: 0, operation: id, timeout_ms };
        return delete_as(context, &delete, Some(old.id));
    }
    let workload = visible(context, workload)?;
    staying(&workload)?;
    let cluster = home(context, &workload)?;
    operation::room(context, &cluster)?;
    accept(context, &cluster, &workload, old.kind(), (id, timeout_ms, Some(old.id)))
}
