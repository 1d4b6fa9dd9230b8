//! Cluster creation. One entry writes the cluster, its two default node groups, its ownership row and its
//! create operation.

use crate::{
    Change,
    cluster::{Cluster, ClusterSpec, Status, query, update::visible},
    cluster_secrets::{
        Purpose, Secrets,
        apply::{self as cluster_secrets, ExpectedCas},
    },
    command::ClusterCreate,
    context::{Abort, CommandResult, Context, check_revision, refuse},
    event::EventDraft,
    id::{NodeGroupId, OperationId},
    message::Message,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_MASTER, ROLE_WORKER},
    operation::{self, Kind, Operation, Request},
    outcome::{Class, Done},
    ownership::Ownership,
    quota::{self, CLUSTER},
    record,
    tables::Fault,
    template::{self, Template},
    version::Gate,
};

/// The default timeout of a cluster's operations, in minutes.
pub const DEFAULT_TIMEOUT_MIN: u32 = 60;

/// Returns the timeout of the cluster's operations in milliseconds; 0 means the maximum.
pub(crate) fn timeout_ms(spec: &ClusterSpec) -> u64 {
    u64::from(spec.create_timeout.unwrap_or(DEFAULT_TIMEOUT_MIN)).saturating_mul(60_000)
}

/// Retries a failed creation. The new operation adopts the resources of the first attempt.
pub(crate) fn retry(
    context: &mut Context<'_>,
    old: &Operation,
    id: OperationId,
    secrets: Option<&Secrets>,
) -> CommandResult {
    let previous = visible(context, old.cluster)?;
    if previous.status() != Status::CreateFailed {
        let message =
            Message::ClusterAlreadyCreated { cluster: previous.id, status: previous.status().word() };
        return refuse(Class::Conflict, "cluster-made", message);
    }
    let cluster = begin(context, &previous, Status::CreateInProgress, id);
    set_group_status(context, &cluster, Status::CreateInProgress, None, |_| true)?;
    let trustor = cluster_secrets::delegate(context, cluster.id, secrets)?;
    let request = Request::new(id, &cluster, Kind::ClusterCreate, timeout_ms(&cluster.wanted));
    operation::accept(context, Request { retry_of: Some(old.id), trustor, ..request })?;
    Ok(accepted(&cluster, id))
}

/// Sets an in-progress status for an operation that the caller accepts in the same entry.
pub(crate) fn begin(
    context: &mut Context<'_>,
    previous: &Cluster,
    status: Status,
    operation: OperationId,
) -> Cluster {
    let cluster = Cluster {
        revision: context.index,
        status: status.into(),
        status_reason: None,
        operation: Some(operation),
        queued_operation: None,
        next_template_id: None,
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    record::replace(context.tables, Some(previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    let action = if status == Status::DeleteInProgress { "deleting" } else { "updated" };
    context.event(EventDraft::cluster(&cluster, action));
    cluster
}

/// Returns the outcome for an accepted cluster operation.
pub(crate) fn accepted(cluster: &Cluster, operation: OperationId) -> Done {
    Done {
        object: cluster.id.bytes().to_vec(),
        revision: cluster.revision,
        operation: operation.bytes().to_vec(),
        number: 0,
    }
}

/// Creates a cluster.
pub(crate) fn create(context: &mut Context<'_>, command: &ClusterCreate) -> CommandResult {
    let template = validate(context, command)?;
    let resolved = if context.is_open(Gate::ResolvedIds) { command.resolved.clone() } else { None };
    let cluster = Cluster {
        id: command.id,
        serial: context.serial(|meta| &mut meta.clusters),
        revision: context.index,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        template_id: template.id,
        coe: template.spec.coe.clone(),
        driver: command.driver.clone(),
        wanted: command.spec.clone(),
        observed: None,
        status: Status::CreateInProgress.into(),
        status_reason: None,
        operation: Some(command.operation),
        created_ms: context.wall_ms,
        resolved,
        ..Cluster::default()
    };
    record::replace(context.tables, None, &cluster);
    quota::Usage::increment(context.tables, &cluster.project_id)?;
    context.changes.push(Change::Cluster(cluster.id));
    context.event(EventDraft::cluster(&cluster, "created"));
    let masters = master(context, command, &cluster, &template);
    let workers = worker(context, command, &cluster, &template);
    record::replace(context.tables, None, &masters);
    record::replace(context.tables, None, &workers);
    if let Some(secrets) = &command.secrets {
        cluster_secrets::begin(context, cluster.id, secrets)?;
    }
    let ownership = Ownership {
        cluster: cluster.id,
        since_ms: context.at_ms,
        since_wall_ms: context.shown_ms(),
        ..Ownership::default()
    };
    record::replace(context.tables, None, &ownership);
    let trustor = cluster_secrets::delegate(context, cluster.id, command.secrets.as_ref())?;
    let request = Request::new(command.operation, &cluster, Kind::ClusterCreate, timeout_ms(&cluster.wanted));
    operation::accept(context, Request { trustor, ..request })?;
    context.warn(&cluster, command.warning.as_deref());
    crate::catalog::apply::warn_if_deprecated(context, &cluster, template.id)?;
    Ok(Done { number: cluster.serial, ..accepted(&cluster, command.operation) })
}

/// Validates the request and returns its template.
fn validate(context: &Context<'_>, command: &ClusterCreate) -> Result<Template, Abort> {
    // The ID of a deleted cluster stays taken while its operations are retained.
    let known = !operation::query::of_cluster(context.tables, command.id, 1)?.is_empty();
    if known || record::exists::<Cluster>(context.tables, command.id.bytes())? {
        return refuse(
            Class::Conflict,
            "cluster-exists",
            Message::Exists { noun: "cluster", id: command.id.uuid() },
        );
    }
    for group in [command.master_group, command.worker_group] {
        if command.master_group == command.worker_group
            || record::exists::<NodeGroup>(context.tables, group.bytes())?
        {
            return refuse(
                Class::Conflict,
                "nodegroup-exists",
                Message::Exists { noun: "node group", id: group.uuid() },
            );
        }
    }
    operation::ensure_unused_id(context, command.operation)?;
    let template = template::query::by_id(context.tables, command.template_id)?;
    // Check the revision first: any other refusal would be cached under the idempotency key for a day.
    check_revision(command.template_revision, template.as_ref().map_or(0, |template| template.revision))?;
    let Some(template) = template.filter(|template| template::query::visible(template, context.scope()))
    else {
        return refuse(
            Class::Missing,
            "template-missing",
            format!("template {} could not be found", command.template_id),
        );
    };
    if let Some(secrets) = &command.secrets {
        let expected = ExpectedCas::Purposes(Purpose::of(&template.spec.coe));
        cluster_secrets::validate_secrets(context, command.id, secrets, expected)?;
    }
    ensure_within_quota(context, command)?;
    if template.spec.hidden && !context.actor.all_projects {
        return refuse(
            Class::Forbidden,
            "template-hidden",
            Message::TemplateHidden { template: template.id },
        );
    }
    crate::catalog::apply::ensure_not_expired(context, template.id)?;
    Ok(template)
}

fn ensure_within_quota(context: &Context<'_>, command: &ClusterCreate) -> Result<(), Abort> {
    let project = &context.actor.project_id;
    let limit = quota::query::limit(context.tables, project, CLUSTER)?.unwrap_or(command.default_quota);
    if query::count_of_project(context.tables, project)? >= u64::from(limit) {
        return refuse(Class::OverQuota, "quota-exceeded", Message::ClusterQuotaExceeded { limit });
    }
    Ok(())
}

fn group(context: &mut Context<'_>, id: NodeGroupId, cluster: &Cluster, template: &Template) -> NodeGroup {
    NodeGroup {
        id,
        serial: context.serial(|meta| &mut meta.node_groups),
        revision: context.index,
        cluster: cluster.id,
        is_default: true,
        image_id: Some(template.spec.image_id.clone()),
        resolved_image: cluster.resolved.as_ref().and_then(|ids| ids.image.clone()),
        docker_volume_size: cluster.wanted.docker_volume_size,
        labels: cluster.wanted.labels.clone(),
        status: Status::CreateInProgress.into(),
        created_ms: context.wall_ms,
        ..NodeGroup::default()
    }
}

fn master(
    context: &mut Context<'_>,
    command: &ClusterCreate,
    cluster: &Cluster,
    template: &Template,
) -> NodeGroup {
    NodeGroup {
        name: DEFAULT_MASTER.to_owned(),
        role: ROLE_MASTER.to_owned(),
        node_count: command.master_count,
        min_node_count: 1,
        flavor_id: cluster.wanted.master_flavor_id.clone(),
        resolved_flavor: cluster.resolved.as_ref().and_then(|ids| ids.master_flavor.clone()),
        ..group(context, command.master_group, cluster, template)
    }
}

fn worker(
    context: &mut Context<'_>,
    command: &ClusterCreate,
    cluster: &Cluster,
    template: &Template,
) -> NodeGroup {
    let least = cluster.wanted.labels.get("min_node_count").and_then(|text| text.parse().ok()).unwrap_or(0);
    NodeGroup {
        name: DEFAULT_WORKER.to_owned(),
        role: ROLE_WORKER.to_owned(),
        node_count: command.node_count,
        min_node_count: least,
        max_node_count: if context.is_open(Gate::Autoscaling) { command.max_node_count } else { None },
        flavor_id: cluster.wanted.flavor_id.clone(),
        resolved_flavor: cluster.resolved.as_ref().and_then(|ids| ids.flavor.clone()),
        ..group(context, command.worker_group, cluster, template)
    }
}

/// Sets the status of the node groups that match `which`.
pub(crate) fn set_group_status(
    context: &mut Context<'_>,
    cluster: &Cluster,
    status: Status,
    reason: Option<&str>,
    which: impl Fn(&NodeGroup) -> bool,
) -> Result<(), Fault> {
    let groups = crate::nodegroup::query::of_cluster(context.tables, cluster.id)?;
    set_status(context, groups.iter().filter(|group| which(group)), status, reason);
    Ok(())
}

/// Sets the status of these node groups.
pub(crate) fn set_status<'g>(
    context: &mut Context<'_>,
    groups: impl Iterator<Item = &'g NodeGroup>,
    status: Status,
    reason: Option<&str>,
) {
    for previous in groups {
        let group = NodeGroup {
            revision: context.index,
            status: status.into(),
            status_reason: reason.map(str::to_owned),
            updated_ms: Some(context.wall_ms),
            ..previous.clone()
        };
        record::replace(context.tables, Some(previous), &group);
    }
}
