//! Container commands. Each action is an operation in the cluster's queue, and `wanted` is the state after
//! all queued actions.

use crate::{
    Change,
    cluster::{self, Cluster, Status},
    cluster_secrets::envelope,
    command::{ContainerAct, ContainerCreate, ContainerSession, ContainerUpdate},
    container::{Container, ContainerSpec, ContainerStatus, Volume, Wanted, port, query, rollout, volume},
    context::{Abort, CommandResult, Context, done_to, refuse, require_revision},
    event::{EventDraft, Verdict},
    id::{ClusterId, ContainerId, OperationId},
    lookup::Page,
    message::Message,
    operation::{self, Kind, Operation, Request, end::supersede},
    outcome::{Class, Done},
    quota::{Resource, counter},
    record,
    tables::Fault,
    template,
    version::Gate,
    weight,
};

/// Creates a container's record and queues the operation that creates it in the engine.
pub(crate) fn create(context: &mut Context<'_>, command: &ContainerCreate) -> CommandResult {
    let (cluster, spec) = validate_create(context, command)?;
    counter::charge_actor(context, Resource::Container)?;
    envelope::keep_key(context, cluster.id, command.data_key.as_ref())?;
    let container = Container {
        id: command.id,
        serial: context.serial(|meta| &mut meta.containers),
        revision: context.index,
        cluster: cluster.id,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        spec,
        wanted: Wanted::Created.into(),
        status: ContainerStatus::Unknown.into(),
        status_reason: None,
        engine_id: None,
        created_ms: context.wall_ms,
        shares_host: command.shares_host,
        ..Container::default()
    };
    record::replace(context.tables, None, &container);
    context.changes.push(Change::Container(container.id, cluster.id));
    context.event(EventDraft::container(&container, "created"));
    let request = Request::new(command.operation, &cluster, Kind::ContainerCreate, command.timeout_ms);
    operation::accept(context, Request { container: Some(container.id), ..request })?;
    Ok(done(&container, Some(command.operation)))
}

/// Validates the request, and returns the cluster and the spec with its volume drivers and host ports set.
fn validate_create(
    context: &Context<'_>,
    command: &ContainerCreate,
) -> Result<(Cluster, ContainerSpec), Abort> {
    if record::exists::<Container>(context.tables, command.id.bytes())? {
        return refuse(
            Class::Conflict,
            "container-exists",
            Message::Exists { noun: "container", id: command.id.uuid() },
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
    if !matches!(cluster.coe.as_str(), "swarm" | "swarm-mode" | "mesos") {
        return refuse(
            Class::Invalid,
            "coe-unfit",
            Message::ContainerCoeUnsupported { coe: cluster.coe.clone() },
        );
    }
    if is_deleting(&cluster) {
        return refuse(
            Class::Invalid,
            "cluster-deleting",
            format!("cluster {} is being deleted", cluster.id),
        );
    }
    if cluster.coe == "mesos"
        && let Some(message) = unfit_for_mesos(&command.spec, context.is_open(Gate::PortsOnMesos))
    {
        return refuse(Class::Invalid, "coe-unfit", message);
    }
    ensure_stop_timeout_fits(&cluster, &command.spec)?;
    let volumes = resolve_volumes(context, &cluster, &command.spec.volumes)?;
    let ports = port::assign(context, &cluster, command, &[])?;
    let spec = ContainerSpec { volumes, ports, ..command.spec.clone() };
    envelope::validate_key(context, cluster.id, command.data_key.as_ref())?;
    weight::ensure_fits(context, cluster.id, spec.weight(), 0)?;
    operation::ensure_unused_id(context, command.operation)?;
    operation::ensure_capacity(context, &cluster)?;
    Ok((cluster, spec))
}

pub(super) fn ensure_stop_timeout_fits(cluster: &Cluster, spec: &ContainerSpec) -> Result<(), Abort> {
    if spec.stop_timeout_s.is_some() && cluster.coe != "swarm" {
        return refuse(
            Class::Invalid,
            "coe-unfit",
            "stop_timeout needs the COE swarm; elsewhere a process has 10 s",
        );
    }
    Ok(())
}

/// Returns the volumes after an update, which may have added some behind the `old` ones.
pub(super) fn extend_volumes(
    context: &Context<'_>,
    cluster: &Cluster,
    old: &[Volume],
    new: &[Volume],
) -> Result<Vec<Volume>, Abort> {
    if old == new {
        return Ok(new.to_vec());
    }
    if !new.starts_with(old) || crate::version::of(&context.meta) < crate::version::CONTAINER_OPTIONS {
        return refuse(Class::Invalid, "volumes-fixed", Message::VolumesImmutable);
    }
    let unfit = "a volume can be added only with the COE swarm, and not with Cinder; create another container, and \
                 copy the data to it before you delete this one";
    if cluster.coe != "swarm" || old.iter().any(Volume::is_attached) {
        return refuse(Class::Invalid, "coe-unfit", unfit);
    }
    let added = resolve_volumes(context, cluster, new)?.split_off(old.len());
    if added.iter().any(Volume::is_attached) {
        return refuse(Class::Invalid, "coe-unfit", unfit);
    }
    Ok([old, &added].concat())
}

/// Returns why Marathon cannot run a container.
fn unfit_for_mesos(spec: &ContainerSpec, has_ports: bool) -> Option<&'static str> {
    let has_registry = spec.registry.is_some();
    Some(match has_ports {
        false if spec.serves() || has_registry => {
            "ports, restart_policy, health_check, replicas and registry need the COE swarm or swarm-mode; on \
             Mesos, create an rc"
        }
        false if spec.has_process_settings() => {
            "entrypoint, user and cpus need the COE swarm or swarm-mode; on Mesos, create an rc"
        }
        true if spec.is_supervised() => {
            "restart_policy, health_check and replicas need the COE swarm or swarm-mode; on Mesos, create an rc"
        }
        true if has_registry || !spec.volumes.is_empty() => {
            "registry and volumes need the COE swarm or swarm-mode"
        }
        true if spec.has_process_settings() => {
            "entrypoint, user and cpus need the COE swarm or swarm-mode; on Mesos, a pod can have a command \
             and CPUs, and the image sets the user"
        }
        _ => return None,
    })
}

/// Validates the volumes and fixes their driver to the template's current one, so that an upgrade does not
/// change it.
fn resolve_volumes(
    context: &Context<'_>,
    cluster: &Cluster,
    volumes: &[Volume],
) -> Result<Vec<Volume>, Abort> {
    if volumes.is_empty() {
        return Ok(Vec::new());
    }
    let driver = template::query::by_id(context.tables, cluster.template_id)?
        .and_then(|template| template.spec.volume_driver);
    if let Some(message) = volume::first_error(volumes, driver.as_deref()) {
        return refuse(Class::Invalid, "volumes-unfit", message);
    }
    ensure_volumes_unused(context, cluster.id, volumes)?;
    Ok(volumes.iter().map(|volume| Volume { driver: driver.clone(), ..volume.clone() }).collect())
}

/// Refuses a volume that another container of the cluster uses, because deleting either would detach it from
/// the other. Across clusters, Cinder itself refuses to attach it to a second node.
fn ensure_volumes_unused(context: &Context<'_>, cluster: ClusterId, volumes: &[Volume]) -> Result<(), Abort> {
    let asked: Vec<&String> = volumes.iter().filter_map(|volume| volume.id.as_ref()).collect();
    if asked.is_empty() {
        return Ok(());
    }
    for container in query::of_cluster(context.tables, cluster, &Page::ALL)? {
        let mut used = container.spec.volumes.iter().filter_map(|volume| volume.id.as_ref());
        if let Some(id) = used.find(|id| asked.contains(id)) {
            return refuse(
                Class::Conflict,
                "volume-lent",
                Message::VolumeInUse { volume: id.clone(), container: container.id },
            );
        }
    }
    Ok(())
}

fn is_deleting(cluster: &Cluster) -> bool {
    matches!(cluster.status(), Status::DeleteInProgress | Status::DeleteFailed | Status::DeleteComplete)
}

pub(super) fn done(container: &Container, operation: Option<OperationId>) -> Done {
    Done {
        object: container.id.bytes().to_vec(),
        revision: container.revision,
        operation: operation.map(|operation| operation.bytes().to_vec()).unwrap_or_default(),
        number: 0,
    }
}

pub(super) fn visible(context: &Context<'_>, id: ContainerId) -> Result<Container, Abort> {
    match query::by_id(context.tables, id)?.filter(|container| context.scope().sees(&container.project_id)) {
        Some(container) => Ok(container),
        None => refuse(Class::Missing, "container-missing", format!("container {id} could not be found")),
    }
}

pub(super) fn refuse_deleting<T>(container: &Container) -> Result<T, Abort> {
    refuse(Class::Conflict, "container-deleting", format!("container {} is being deleted", container.id))
}

/// Updates a container's record only; the engine is not called.
pub(crate) fn update(context: &mut Context<'_>, command: &ContainerUpdate) -> CommandResult {
    let previous = visible(context, command.id)?;
    if previous.wanted() == Wanted::Deleted {
        return refuse_deleting(&previous);
    }
    require_revision(command.expected_revision, previous.revision)?;
    if previous.spec == command.spec {
        return done_to(previous.id.bytes(), previous.revision);
    }
    if previous.spec.volumes != command.spec.volumes {
        return refuse(Class::Invalid, "volumes-fixed", Message::VolumesImmutable);
    }
    if previous.spec.ports != command.spec.ports {
        return refuse(Class::Invalid, "ports-fixed", "a container's ports cannot be changed");
    }
    weight::ensure_fits(context, previous.cluster, command.spec.weight(), previous.spec.weight())?;
    envelope::validate_key(context, previous.cluster, command.data_key.as_ref())?;
    envelope::keep_key(context, previous.cluster, command.data_key.as_ref())?;
    let container = Container {
        revision: context.index,
        spec: command.spec.clone(),
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    record::replace(context.tables, Some(&previous), &container);
    context.changes.push(Change::Container(container.id, container.cluster));
    context.event(EventDraft::container(&container, "updated"));
    done_to(container.id.bytes(), container.revision)
}

/// Writes the event of an interactive command. The command line is left out, because events are kept in plain
/// text.
pub(crate) fn session(context: &mut Context<'_>, command: &ContainerSession) -> CommandResult {
    let container = visible(context, command.id)?;
    if container.wanted() == Wanted::Deleted {
        return refuse_deleting(&container);
    }
    context.event(EventDraft::container(&container, "session").verdict(Verdict::Success));
    done_to(container.id.bytes(), container.revision)
}

/// Returns the desired state after an action, or `None` if `kind` is not a container action.
fn target_state(kind: Kind, present: Wanted) -> Option<Wanted> {
    match kind {
        Kind::ContainerStart | Kind::ContainerUnpause | Kind::ContainerReboot => Some(Wanted::Running),
        Kind::ContainerStop => Some(Wanted::Stopped),
        Kind::ContainerPause => Some(Wanted::Paused),
        Kind::ContainerDelete => Some(Wanted::Deleted),
        Kind::ContainerExecute => Some(present),
        _ => None,
    }
}

/// Retries a failed container operation.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let Some(container) = old.container else {
        return refuse(
            Class::Invalid,
            "operation-unrepeatable",
            format!("operation {} names no container", old.id),
        );
    };
    let timeout_ms = old.deadline_ms.saturating_sub(old.accepted_ms);
    if old.kind() == Kind::ContainerCreate {
        return retry_create(context, old, container, id, timeout_ms);
    }
    if old.kind() == Kind::ContainerUpdate {
        return rollout::retry(context, old.id, container, id, timeout_ms);
    }
    let act = ContainerAct {
        id: container,
        kind: old.kind,
        operation: id,
        timeout_ms,
        command: old.command.clone(),
    };
    act_as(context, &act, Some(old.id))
}

fn retry_create(
    context: &mut Context<'_>,
    old: &Operation,
    container: ContainerId,
    id: OperationId,
    timeout_ms: u64,
) -> CommandResult {
    let container = visible(context, container)?;
    if container.wanted() == Wanted::Deleted {
        return refuse_deleting(&container);
    }
    if container.engine_id.is_some() {
        return refuse(
            Class::Conflict,
            "container-made",
            Message::ContainerAlreadyCreated { container: container.id },
        );
    }
    let Some(cluster) = cluster::query::by_id(context.tables, container.cluster)? else {
        return refuse(
            Class::Missing,
            "cluster-missing",
            format!("the cluster of container {} could not be found", container.id),
        );
    };
    operation::ensure_capacity(context, &cluster)?;
    let request = Request::new(id, &cluster, Kind::ContainerCreate, timeout_ms);
    operation::accept(context, Request { container: Some(container.id), retry_of: Some(old.id), ..request })?;
    Ok(done(&container, Some(id)))
}

/// Accepts an action on a container.
pub(crate) fn act(context: &mut Context<'_>, command: &ContainerAct) -> CommandResult {
    act_as(context, command, None)
}

fn act_as(context: &mut Context<'_>, command: &ContainerAct, retry_of: Option<OperationId>) -> CommandResult {
    let previous = visible(context, command.id)?;
    let unknown = || refuse(Class::Invalid, "act-unknown", Message::ContainerActionUnknown);
    let Ok(kind) = Kind::try_from(command.kind) else { return unknown() };
    let Some(wanted) = target_state(kind, previous.wanted()) else { return unknown() };
    if kind == Kind::ContainerExecute && command.command.as_deref().unwrap_or_default().is_empty() {
        return refuse(Class::Invalid, "command-missing", Message::CommandMissing);
    }
    let Some(cluster) = cluster::query::by_id(context.tables, previous.cluster)? else {
        return refuse(
            Class::Missing,
            "cluster-missing",
            format!("the cluster of container {} could not be found", previous.id),
        );
    };
    if previous.wanted() == Wanted::Deleted {
        let running = deletion(context, &previous)?;
        if kind != Kind::ContainerDelete {
            return refuse_deleting(&previous);
        }
        if running.is_some() {
            return Ok(done(&previous, running));
        }
    }
    operation::ensure_unused_id(context, command.operation)?;
    if kind != Kind::ContainerDelete {
        operation::ensure_capacity(context, &cluster)?;
    }
    let request = Request {
        container: Some(previous.id),
        command: command.command.clone(),
        retry_of,
        ..Request::new(command.operation, &cluster, kind, command.timeout_ms)
    };
    accept(context, &previous, wanted, request)
}

/// Returns the open deletion of the container or of its cluster.
fn deletion(context: &Context<'_>, container: &Container) -> Result<Option<OperationId>, Fault> {
    let open = operation::query::open(context.tables, container.cluster)?;
    let deletes = |operation: &&Operation| match operation.kind() {
        Kind::ContainerDelete => operation.container == Some(container.id),
        kind => kind == Kind::ClusterDelete,
    };
    Ok(open.iter().find(deletes).map(|operation| operation.id))
}

fn accept(
    context: &mut Context<'_>,
    previous: &Container,
    wanted: Wanted,
    request: Request<'_>,
) -> CommandResult {
    if request.kind == Kind::ContainerDelete {
        supersede(context, request.cluster, "the container is being deleted", |operation| {
            operation.container == Some(previous.id)
        })?;
    }
    let mut container = Container { wanted: wanted.into(), ..previous.clone() };
    if container != *previous {
        container.revision = context.index;
        container.updated_ms = Some(context.wall_ms);
        record::replace(context.tables, Some(previous), &container);
        context.changes.push(Change::Container(container.id, request.cluster.id));
    }
    let id = request.id;
    operation::accept(context, request)?;
    Ok(done(&container, Some(id)))
}
