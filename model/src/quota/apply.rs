//! Quota commands. Lowering a limit deletes nothing; it only blocks further creation.

use crate::{
    Change,
    command::{QuotaDelete, QuotaImport, QuotaSet},
    context::{Abort, CommandResult, Context, done, refuse},
    event::EventDraft,
    outcome::{Class, Done},
    quota::{CLUSTER, Quota, Resource, query},
    record,
    version::Gate,
};

fn validate_resource(context: &Context<'_>, resource: &str) -> Result<(), Abort> {
    let resource = Resource::named(resource);
    if resource == Some(Resource::Cluster) {
        return Ok(());
    }
    if !context.is_open(Gate::QuotasForAllResources) {
        return refuse(Class::Invalid, "resource-unknown", format!("there are quotas for {CLUSTER} only"));
    }
    if resource.is_none() {
        let names = Resource::ALL.map(Resource::name).join(", ");
        return refuse(Class::Invalid, "resource-unknown", format!("the resource must be one of {names}"));
    }
    Ok(())
}

fn draft(quota: &Quota, action: &'static str) -> EventDraft {
    let draft = EventDraft::operators("quota", format!("{} {}", quota.project_id, quota.resource), action);
    EventDraft { project_id: quota.project_id.clone(), ..draft }.detail(quota.hard_limit.to_string())
}

/// Sets a quota.
pub(crate) fn set(context: &mut Context<'_>, command: &QuotaSet) -> CommandResult {
    validate_resource(context, &command.resource)?;
    let previous = query::of(context.tables, &command.project_id, &command.resource)?;
    let quota = match (&previous, command.create) {
        (Some(_), Some(true)) => return refuse_duplicate(),
        (None, Some(false)) => {
            return refuse(Class::Missing, "quota-missing", "the project has no quota for this resource");
        }
        (Some(previous), _) => Quota {
            revision: context.index,
            hard_limit: command.hard_limit,
            updated_ms: Some(context.wall_ms),
            ..previous.clone()
        },
        (None, _) => Quota {
            serial: context.serial(|meta| &mut meta.quotas),
            revision: context.index,
            project_id: command.project_id.clone(),
            resource: command.resource.clone(),
            hard_limit: command.hard_limit,
            created_ms: context.wall_ms,
            updated_ms: None,
        },
    };
    let action = if previous.is_some() { "updated" } else { "created" };
    Ok(store(context, previous.as_ref(), &quota, action))
}

/// Creates a quota with its original timestamps.
pub(crate) fn import(context: &mut Context<'_>, command: QuotaImport) -> CommandResult {
    let QuotaImport { project_id, resource, hard_limit, created_ms, updated_ms } = command;
    validate_resource(context, &resource)?;
    if query::of(context.tables, &project_id, &resource)?.is_some() {
        return refuse_duplicate();
    }
    let serial = context.serial(|meta| &mut meta.quotas);
    let quota =
        Quota { serial, revision: context.index, project_id, resource, hard_limit, created_ms, updated_ms };
    Ok(store(context, None, &quota, "imported"))
}

fn refuse_duplicate() -> CommandResult {
    refuse(Class::Conflict, "quota-exists", "the project has a quota for this resource already")
}

fn store(context: &mut Context<'_>, previous: Option<&Quota>, quota: &Quota, action: &'static str) -> Done {
    record::replace(context.tables, previous, quota);
    context.changes.push(Change::Quota);
    context.event(draft(quota, action));
    Done { number: quota.serial, revision: context.index, ..Done::default() }
}

/// Removes a quota.
pub(crate) fn delete(context: &mut Context<'_>, command: &QuotaDelete) -> CommandResult {
    validate_resource(context, &command.resource)?;
    let Some(quota) = query::of(context.tables, &command.project_id, &command.resource)? else {
        return refuse(Class::Missing, "quota-missing", "the project has no quota for this resource");
    };
    record::delete(context.tables, &quota);
    context.changes.push(Change::Quota);
    context.event(draft(&quota, "deleted"));
    done(context.index)
}
