//! Operations that bring a container's replicas in line with its spec: an update, and the healing of lost
//! replicas.

use super::{
    Container, ContainerSpec, RestartPolicy, Wanted,
    apply::{done, ensure_stop_timeout_fits, extend_volumes, refuse_deleting, visible},
    port, query,
};
use crate::{
    Change,
    cluster::{self, Cluster},
    cluster_secrets::envelope,
    command::{ContainerHeal, ContainerRollout},
    context::{Abort, CommandResult, Context, refuse, require_revision},
    event::EventDraft,
    id::{ContainerId, OperationId},
    operation::{self, Kind, Request, end::supersede},
    outcome::Class,
    ownership, record,
    version::Gate,
    weight,
};

/// The pause after the first healing, which doubles up to 640 s. A program that keeps removing a replica must
/// not flood the log.
const FIRST_BACKOFF_MS: u64 = 5000;
const MAX_DOUBLINGS: u32 = 7;
/// The time without a healing after which the backoff starts again.
const BACKOFF_RESET_MS: u64 = 60 * 60 * 1000;

impl Container {
    /// Returns whether all replicas have once reached the spec's version.
    pub fn is_settled(&self) -> bool {
        self.settled_version == self.spec.version
    }

    /// Returns whether a lost replica may be created again now, without a request. A finished job must not
    /// run twice.
    pub fn may_heal(&self, at_ms: u64) -> bool {
        let restarts = match self.spec.restart_policy() {
            RestartPolicy::No => false,
            // A job can end and be removed between two polls, so its exit code may never be seen.
            RestartPolicy::OnFailure => {
                self.exit_code != Some(0) && (!self.spec.ports.is_empty() || self.spec.health_check.is_some())
            }
            RestartPolicy::Always => true,
        };
        let backoff_ms = match self.heals {
            0 => 0,
            heals => FIRST_BACKOFF_MS << (heals - 1).min(MAX_DOUBLINGS),
        };
        restarts
            && self.wanted() == Wanted::Running
            && self.engine_id.is_some()
            && at_ms >= self.healed_ms.saturating_add(backoff_ms)
    }
}

/// Returns the container's cluster, if it can take this new operation.
fn admit(context: &Context<'_>, container: &Container, operation: OperationId) -> Result<Cluster, Abort> {
    let Some(cluster) = cluster::query::by_id(context.tables, container.cluster)? else {
        return refuse_deleting(container);
    };
    if container.wanted() == Wanted::Deleted {
        return refuse_deleting(container);
    }
    if cluster.coe == "mesos" {
        return refuse(
            Class::Invalid,
            "coe-unfit",
            "on Mesos, only a container's name can be changed; create another container",
        );
    }
    if container.wanted() == Wanted::Paused && !context.is_open(Gate::PausedUpdates) {
        return refuse(
            Class::Conflict,
            "container-paused",
            "the container is paused; unpause or stop it first",
        );
    }
    operation::ensure_unused_id(context, operation)?;
    operation::ensure_capacity(context, &cluster)?;
    Ok(cluster)
}

fn accept(
    context: &mut Context<'_>,
    previous: &Container,
    container: Container,
    request: Request<'_>,
) -> CommandResult {
    let container = Container { revision: context.index, updated_ms: Some(context.wall_ms), ..container };
    let id = request.id;
    record::replace(context.tables, Some(previous), &container);
    context.changes.push(Change::Container(container.id, container.cluster));
    let action = if request.kind == Kind::ContainerHeal { "healing" } else { "updating" };
    context.event(EventDraft::container(&container, action));
    operation::accept(context, Request { container: Some(container.id), ..request })?;
    Ok(done(&container, Some(id)))
}

/// Stores a new spec, and queues the operation that replaces the replicas. It supersedes an earlier update.
pub(crate) fn update(context: &mut Context<'_>, command: &ContainerRollout) -> CommandResult {
    let ContainerRollout { expected_revision, target } = command;
    let previous = visible(context, target.id)?;
    let cluster = admit(context, &previous, target.operation)?;
    require_revision(*expected_revision, previous.revision)?;
    let volumes = extend_volumes(context, &cluster, &previous.spec.volumes, &target.spec.volumes)?;
    ensure_stop_timeout_fits(&cluster, &target.spec)?;
    let own = [&previous.spec.ports[..], &previous.reserved_ports].concat();
    let ports = port::assign(context, &cluster, target, &own)?;
    let spec = ContainerSpec { volumes, ports, ..target.spec.clone() };
    weight::ensure_fits(context, cluster.id, spec.weight(), previous.spec.weight())?;
    envelope::validate_key(context, cluster.id, target.data_key.as_ref())?;
    envelope::keep_key(context, cluster.id, target.data_key.as_ref())?;
    supersede(context, &cluster, "the container has a newer update", |operation| {
        operation.container == Some(previous.id)
            && matches!(operation.kind(), Kind::ContainerUpdate | Kind::ContainerHeal)
    })?;
    let is_first = previous.rollout.is_none() && context.is_open(Gate::ReservedPorts);
    let reserved_ports = if is_first { previous.spec.ports.clone() } else { previous.reserved_ports.clone() };
    let shares_host = target.shares_host || (previous.shares_host && !reserved_ports.is_empty());
    let container = Container {
        spec,
        shares_host,
        reserved_ports,
        rollout: Some(target.operation),
        rollout_failure: None,
        ..previous.clone()
    };
    let request = Request::new(target.operation, &cluster, Kind::ContainerUpdate, target.timeout_ms);
    accept(context, &previous, container, request)
}

/// Repeats the failed update `old`.
pub(super) fn retry(
    context: &mut Context<'_>,
    old: OperationId,
    container: ContainerId,
    id: OperationId,
    timeout_ms: u64,
) -> CommandResult {
    let previous = visible(context, container)?;
    let cluster = admit(context, &previous, id)?;
    let request =
        Request { retry_of: Some(old), ..Request::new(id, &cluster, Kind::ContainerUpdate, timeout_ms) };
    let container = Container { rollout: Some(id), rollout_failure: None, ..previous.clone() };
    accept(context, &previous, container, request)
}

/// Queues the creation of the replicas that the owner has found missing.
pub(crate) fn heal(context: &mut Context<'_>, command: &ContainerHeal) -> CommandResult {
    let Some(previous) = query::by_id(context.tables, command.id)? else {
        return refuse(
            Class::Missing,
            "container-missing",
            format!("container {} could not be found", command.id),
        );
    };
    ownership::apply::ensure_current(context.tables, previous.cluster, command.epoch)?;
    let cluster = admit(context, &previous, command.operation)?;
    let is_idle = cluster.operation.is_none() && !operation::query::is_changing(context, &previous)?;
    if !is_idle || !previous.may_heal(context.at_ms) {
        return refuse(
            Class::Conflict,
            "heal-not-due",
            format!("container {} cannot be healed now", previous.id),
        );
    }
    let recent =
        if context.at_ms.saturating_sub(previous.healed_ms) < BACKOFF_RESET_MS { previous.heals } else { 0 };
    let container =
        Container { heals: recent.saturating_add(1), healed_ms: context.at_ms, ..previous.clone() };
    let request = Request::new(command.operation, &cluster, Kind::ContainerHeal, command.timeout_ms);
    accept(context, &previous, container, request)
}
