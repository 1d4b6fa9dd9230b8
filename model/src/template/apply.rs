//! Template commands. A template that clusters use allows only changes that do not affect them.

use crate::{
    Change,
    command::{TemplateCreate, TemplateDelete, TemplateImport, TemplateUpdate},
    context::{Abort, CommandResult, Context, Rejection, check_revision, done_to, refuse, require_revision},
    event::EventDraft,
    id::TemplateId,
    message::Message,
    outcome::Class,
    quota::{Resource, counter},
    record,
    template::{Template, TemplateSpec, query},
};

/// Creates a template for the actor's project.
pub(crate) fn create(context: &mut Context<'_>, command: TemplateCreate) -> CommandResult {
    let TemplateCreate { id, spec } = command;
    let project_id = context.actor.project_id.clone();
    let user_id = context.actor.user_id.clone();
    let new = TemplateImport { id, spec, project_id, user_id, created_ms: context.wall_ms, updated_ms: None };
    insert(context, new, "created")
}

/// Creates a template with its original owner and timestamps.
pub(crate) fn import(context: &mut Context<'_>, command: TemplateImport) -> CommandResult {
    if !context.scope().sees(&command.project_id) {
        return refuse(
            Class::Forbidden,
            "template-foreign",
            format!("template {} belongs to another project", command.id),
        );
    }
    insert(context, command, "imported")
}

/// Stores a new template. The client may choose the ID, so it may be taken.
fn insert(context: &mut Context<'_>, new: TemplateImport, action: &'static str) -> CommandResult {
    let TemplateImport { id, spec, project_id, user_id, created_ms, updated_ms } = new;
    if record::exists::<Template>(context.tables, id.bytes())? {
        return refuse(
            Class::Conflict,
            "template-exists",
            Message::Exists { noun: "template", id: id.uuid() },
        );
    }
    counter::charge(context, Resource::ClusterTemplate, &project_id)?;
    let serial = context.serial(|meta| &mut meta.templates);
    let template =
        Template { id, serial, revision: context.index, project_id, user_id, spec, created_ms, updated_ms };
    record::replace(context.tables, None, &template);
    context.changes.push(Change::Template(template.id));
    context.event(EventDraft::template(&template, action));
    done_to(template.id.bytes(), template.revision)
}

/// Returns the template if the actor may change it. Public templates of other projects are read-only.
fn find_mutable(context: &Context<'_>, id: TemplateId) -> Result<Template, Abort> {
    let template =
        query::by_id(context.tables, id)?.filter(|template| query::visible(template, context.scope()));
    let Some(template) = template else {
        return refuse(Class::Missing, "template-missing", format!("template {id} could not be found"));
    };
    if !context.scope().sees(&template.project_id) {
        return refuse(
            Class::Forbidden,
            "template-foreign",
            format!("template {id} belongs to another project"),
        );
    }
    Ok(template)
}

/// Updates a template.
pub(crate) fn update(context: &mut Context<'_>, command: &TemplateUpdate) -> CommandResult {
    let previous = find_mutable(context, command.id)?;
    require_revision(command.expected_revision, previous.revision)?;
    if previous.spec == command.spec {
        return done_to(previous.id.bytes(), previous.revision);
    }
    if query::referenced(context.tables, command.id)? {
        validate_update_in_use(&previous.spec, &command.spec)?;
    }
    let template = Template {
        revision: context.index,
        spec: command.spec.clone(),
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    record::replace(context.tables, Some(&previous), &template);
    context.changes.push(Change::Template(template.id));
    context.event(EventDraft::template(&template, "updated"));
    done_to(template.id.bytes(), template.revision)
}

/// Allows one change per request to a template in use: its name, its tags (not their removal), `hidden`, or
/// `public` from false to true.
fn validate_update_in_use(previous: &TemplateSpec, spec: &TemplateSpec) -> Result<(), Rejection> {
    let allowed = [
        TemplateSpec { name: spec.name.clone(), ..previous.clone() },
        TemplateSpec { tags: spec.tags.clone().or_else(|| previous.tags.clone()), ..previous.clone() },
        TemplateSpec { hidden: spec.hidden, ..previous.clone() },
        TemplateSpec { public: spec.public || previous.public, ..previous.clone() },
    ];
    if allowed.contains(spec) {
        return Ok(());
    }
    Err(Rejection::new(Class::Invalid, "template-referenced", Message::TemplateInUse))
}

/// Removes a template that no cluster uses.
pub(crate) fn delete(context: &mut Context<'_>, command: &TemplateDelete) -> CommandResult {
    let template = find_mutable(context, command.id)?;
    check_revision(command.expected_revision, template.revision)?;
    if query::referenced(context.tables, command.id)? {
        return refuse(
            Class::Invalid,
            "template-referenced",
            format!("clusters use template {}; delete them first", command.id),
        );
    }
    crate::catalog::apply::remove(context, template.id)?;
    record::delete(context.tables, &template);
    counter::release(context.tables, Resource::ClusterTemplate, &template.project_id)?;
    context.changes.push(Change::Template(template.id));
    context.event(EventDraft::template(&template, "deleted"));
    done_to(template.id.bytes(), context.index)
}
