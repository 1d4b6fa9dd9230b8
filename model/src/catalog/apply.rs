//! Edits of the catalog, and its effects on templates and new clusters.

use super::{CatalogEntry, Support, entries, entry};
use crate::{
    cluster::Cluster,
    command::CatalogSet,
    context::{Abort, CommandResult, Context, done_to, refuse},
    event::EventDraft,
    id::TemplateId,
    outcome::Class,
    record,
    tables::Fault,
    template::{self, Template},
};

const MAX_ENTRIES: usize = 1000;

fn find(context: &Context<'_>, id: TemplateId) -> Result<Template, Abort> {
    match template::query::by_id(context.tables, id)? {
        Some(template) if template::query::visible(&template, context.scope()) => Ok(template),
        _ => refuse(Class::Missing, "template-missing", format!("template {id} could not be found")),
    }
}

pub(crate) fn set(context: &mut Context<'_>, command: &CatalogSet) -> CommandResult {
    let template = find(context, command.template)?;
    let all = entries(context.tables)?;
    let previous = all.iter().find(|entry| entry.template == template.id);
    if previous.is_none() && all.len() >= MAX_ENTRIES {
        return refuse(
            Class::Conflict,
            "catalog-full",
            format!("the catalog has {MAX_ENTRIES} entries; delete unused templates"),
        );
    }
    if let Some(id) = command.successor {
        let successor = find(context, id)?;
        let next = |id: &TemplateId| all.iter().find(|entry| entry.template == *id)?.successor;
        let mut successors = std::iter::successors(Some(id), next).take(MAX_ENTRIES + 1);
        if successors.any(|id| id == template.id) {
            return refuse(
                Class::Invalid,
                "successor-circular",
                "a template cannot be its own successor, directly or through others",
            );
        }
        let is_visible =
            successor.spec.public || (!template.spec.public && successor.project_id == template.project_id);
        if !is_visible || successor.spec.coe != template.spec.coe {
            return refuse(
                Class::Invalid,
                "successor-invalid",
                "the successor must have the same COE, and be visible to the same projects",
            );
        }
    }
    // A fleet upgrade belongs to one successor.
    let fleet = match previous {
        Some(previous) if previous.successor == command.successor => previous.fleet.clone(),
        _ => None,
    };
    let entry = CatalogEntry {
        template: template.id,
        revision: context.index,
        support: command.support,
        successor: command.successor,
        fleet,
    };
    record::replace(context.tables, previous, &entry);
    context.event(EventDraft::template(&template, "updated").detail(command.support().word()));
    done_to(template.id.bytes(), context.index)
}

/// Deletes the entry of a template that is being deleted, unless it is a successor.
pub(crate) fn remove(context: &mut Context<'_>, template: TemplateId) -> Result<(), Abort> {
    let all = entries(context.tables)?;
    if let Some(predecessor) = all.iter().find(|entry| entry.successor == Some(template)) {
        let message = format!(
            "the version catalog names template {template} as the successor of {}",
            predecessor.template
        );
        return refuse(Class::Invalid, "template-referenced", message);
    }
    if let Some(entry) = all.iter().find(|entry| entry.template == template) {
        record::delete(context.tables, entry);
    }
    Ok(())
}

/// Describes a template that has this state.
fn describe(context: &Context<'_>, template: TemplateId, support: Support) -> Result<Option<String>, Fault> {
    let Some(entry) = entry(context.tables, template)? else { return Ok(None) };
    if entry.support() != support {
        return Ok(None);
    }
    let advice = match entry.successor {
        Some(successor) => format!("; its successor is {successor}"),
        None => String::new(),
    };
    Ok(Some(format!("template {template} is {}{advice}", support.word())))
}

pub(crate) fn ensure_not_expired(context: &Context<'_>, template: TemplateId) -> Result<(), Abort> {
    match describe(context, template, Support::Expired)? {
        Some(message) => refuse(Class::Invalid, "template-expired", message),
        None => Ok(()),
    }
}

pub(crate) fn warn_if_deprecated(
    context: &mut Context<'_>,
    cluster: &Cluster,
    template: TemplateId,
) -> Result<(), Fault> {
    let warning = describe(context, template, Support::Deprecated)?;
    context.warn(cluster, warning.as_deref());
    Ok(())
}
