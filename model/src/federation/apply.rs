//! Federations are made, changed and removed. Whoever joins must be a cluster that the asking one sees; nobody joins twice.

use crate::{
    Change,
    cluster::{Status, update::visible},
    command::{FederationChange, FederationSet},
    context::{Answer, Context, Stop, done_to, made_from, refuse, still_at},
    event::Note,
    federation::{Federation, MEMBERS, query},
    id::FederationId,
    outcome::Class,
    quota::{Resource, counter},
    record,
};

/// Does to a federation what is asked for.
pub(crate) fn set(context: &mut Context<'_>, command: &FederationSet) -> Answer {
    match command.change() {
        FederationChange::Create => create(context, &command.federation),
        FederationChange::Update => update(context, &command.federation, command.expected_revision),
        FederationChange::Delete => delete(context, command.federation.id, command.expected_revision),
    }
}

fn find(context: &Context<'_>, id: FederationId) -> Result<Federation, Stop> {
    match query::by_id(context.tables, id)?.filter(|federation| context.scope().sees(&federation.project_id)) {
        Some(federation) => Ok(federation),
        None => refuse(Class::Missing, "federation-missing", format!("federation {id} could not be found")),
    }
}

/// Refuses members that cannot be; `before` were there already.
fn joined(context: &Context<'_>, wish: &Federation, before: &Federation) -> Result<(), Stop> {
    if wish.members.len() > MEMBERS {
        return refuse(Class::Conflict, "too-many-members", format!("a federation has {MEMBERS} members at most"));
    }
    for (place, member) in wish.members.iter().enumerate() {
        if wish.members.iter().take(place).any(|other| other == member) {
            return refuse(Class::Conflict, "member-exists", format!("cluster {member} belongs to the federation already"));
        }
        if !before.members.contains(member) {
            visible(context, *member)?;
        }
    }
    Ok(())
}

fn create(context: &mut Context<'_>, wish: &Federation) -> Answer {
    if record::exists::<Federation>(context.tables, wish.id.bytes())? {
        return refuse(Class::Conflict, "federation-exists", format!("there is a federation {} already", wish.id));
    }
    visible(context, wish.host)?;
    joined(context, wish, &Federation::default())?;
    counter::charge_actor(context, Resource::Federation)?;
    let federation = Federation {
        serial: context.serial(|meta| &mut meta.federations),
        revision: context.index,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        status: Status::CreateFailed.into(),
        created_ms: context.wall_ms,
        updated_ms: None,
        ..wish.clone()
    };
    record::replace(context.tables, None, &federation);
    told(context, &federation, "created")
}

fn update(context: &mut Context<'_>, wish: &Federation, expected: u64) -> Answer {
    let previous = find(context, wish.id)?;
    made_from(expected, previous.revision)?;
    joined(context, wish, &previous)?;
    let mut federation = Federation { members: wish.members.clone(), properties: wish.properties.clone(), ..previous.clone() };
    if federation == previous {
        return done_to(previous.id.bytes(), previous.revision);
    }
    federation.revision = context.index;
    federation.updated_ms = Some(context.wall_ms);
    federation.set_status(Status::UpdateFailed);
    record::replace(context.tables, Some(&previous), &federation);
    told(context, &federation, "updated")
}

fn delete(context: &mut Context<'_>, id: FederationId, expected: u64) -> Answer {
    let federation = find(context, id)?;
    still_at(expected, federation.revision)?;
    record::delete(context.tables, &federation);
    counter::release(context.tables, Resource::Federation, &federation.project_id)?;
    told(context, &federation, "deleted")
}

fn told(context: &mut Context<'_>, federation: &Federation, action: &'static str) -> Answer {
    context.changes.push(Change::Federation(federation.id));
    context.event(Note::federation(federation, action));
    done_to(federation.id.bytes(), context.index)
}
