//! Federation commands. A new member cluster must be visible to the actor, and cannot join twice.

use crate::{
    Change,
    cluster::{Status, update::visible},
    command::{FederationChange, FederationSet},
    context::{Abort, CommandResult, Context, check_revision, done_to, refuse, require_revision},
    event::EventDraft,
    federation::{Federation, MEMBERS, query},
    id::FederationId,
    message::Message,
    outcome::Class,
    quota::{Resource, counter},
    record,
};

/// Creates, updates or deletes a federation.
pub(crate) fn set(context: &mut Context<'_>, command: &FederationSet) -> CommandResult {
    match command.change() {
        FederationChange::Create => create(context, &command.federation),
        FederationChange::Update => update(context, &command.federation, command.expected_revision),
        FederationChange::Delete => delete(context, command.federation.id, command.expected_revision),
    }
}

fn find(context: &Context<'_>, id: FederationId) -> Result<Federation, Abort> {
    match query::by_id(context.tables, id)?.filter(|federation| context.scope().sees(&federation.project_id))
    {
        Some(federation) => Ok(federation),
        None => refuse(Class::Missing, "federation-missing", format!("federation {id} could not be found")),
    }
}

/// Refuses too many, duplicate or invisible members. Those already in `before` need not be visible.
fn validate_members(context: &Context<'_>, spec: &Federation, before: &Federation) -> Result<(), Abort> {
    if spec.members.len() > MEMBERS {
        return refuse(
            Class::Conflict,
            "too-many-members",
            Message::TooManyFederationMembers { max: MEMBERS },
        );
    }
    for (place, member) in spec.members.iter().enumerate() {
        if spec.members.iter().take(place).any(|other| other == member) {
            return refuse(
                Class::Conflict,
                "member-exists",
                format!("cluster {member} belongs to the federation already"),
            );
        }
        if !before.members.contains(member) {
            visible(context, *member)?;
        }
    }
    Ok(())
}

fn create(context: &mut Context<'_>, spec: &Federation) -> CommandResult {
    if record::exists::<Federation>(context.tables, spec.id.bytes())? {
        return refuse(
            Class::Conflict,
            "federation-exists",
            Message::Exists { noun: "federation", id: spec.id.uuid() },
        );
    }
    visible(context, spec.host)?;
    validate_members(context, spec, &Federation::default())?;
    counter::charge_actor(context, Resource::Federation)?;
    let federation = Federation {
        serial: context.serial(|meta| &mut meta.federations),
        revision: context.index,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        status: Status::CreateFailed.into(),
        created_ms: context.wall_ms,
        updated_ms: None,
        ..spec.clone()
    };
    record::replace(context.tables, None, &federation);
    finish(context, &federation, "created")
}

fn update(context: &mut Context<'_>, spec: &Federation, expected: u64) -> CommandResult {
    let previous = find(context, spec.id)?;
    require_revision(expected, previous.revision)?;
    validate_members(context, spec, &previous)?;
    let mut federation =
        Federation { members: spec.members.clone(), properties: spec.properties.clone(), ..previous.clone() };
    if federation == previous {
        return done_to(previous.id.bytes(), previous.revision);
    }
    federation.revision = context.index;
    federation.updated_ms = Some(context.wall_ms);
    federation.set_status(Status::UpdateFailed);
    record::replace(context.tables, Some(&previous), &federation);
    finish(context, &federation, "updated")
}

fn delete(context: &mut Context<'_>, id: FederationId, expected: u64) -> CommandResult {
    let federation = find(context, id)?;
    check_revision(expected, federation.revision)?;
    record::delete(context.tables, &federation);
    counter::release(context.tables, Resource::Federation, &federation.project_id)?;
    finish(context, &federation, "deleted")
}

fn finish(context: &mut Context<'_>, federation: &Federation, action: &'static str) -> CommandResult {
    context.changes.push(Change::Federation(federation.id));
    context.event(EventDraft::federation(federation, action));
    done_to(federation.id.bytes(), context.index)
}
