//! Commands that add, restart, drain and remove members.

use crate::{
    Change,
    command::{MemberDrain, MemberJoin, MemberRemove, MemberStarted},
    context::{Abort, CommandResult, Context, Rejection, done, refuse},
    event::EventDraft,
    idempotency::origin,
    member::Member,
    message::Message,
    outcome::{Class, Done},
    ownership, record, version,
};

fn find(context: &Context<'_>, number: u64) -> Result<Member, Abort> {
    match record::get(context.tables, &number.to_be_bytes())? {
        Some(member) => Ok(member),
        None => refuse(Class::Missing, "member-missing", format!("there is no member {number}")),
    }
}

/// Refuses a member that does not support the cluster version, because it would stop at the next entry.
fn ensure_version_supported(context: &Context<'_>, member: &Member) -> Result<(), Rejection> {
    let present = version::of(&context.meta);
    if member.version_max.max(version::FIRST) >= present {
        return Ok(());
    }
    let message = format!(
        "the cluster version is {present}, this member's program supports {} only; upgrade it",
        member.version_max
    );
    Err(Rejection::new(Class::Conflict, "member-too-old", message))
}

fn draft(member: &Member, action: &'static str) -> EventDraft {
    EventDraft::operators("member", member.number.to_string(), action)
}

/// Adds a member with the next number.
pub(crate) fn join(context: &mut Context<'_>, command: &MemberJoin) -> CommandResult {
    ensure_version_supported(context, &command.member)?;
    let number = context.serial(|meta| &mut meta.members);
    let member = Member { number, joined_ms: context.wall_ms, draining: false, ..command.member.clone() };
    record::replace(context.tables, None, &member);
    context.changes.push(Change::Member(number));
    context.event(draft(&member, "joined").detail(member.name.clone()));
    Ok(Done { number, revision: context.index, ..Done::default() })
}

/// Records a member's start. Its clusters keep the old incarnation until the leader reassigns them.
pub(crate) fn started(context: &mut Context<'_>, command: &MemberStarted) -> CommandResult {
    let previous = find(context, command.member.number)?;
    if command.member.incarnation < previous.incarnation {
        let message =
            Message::StaleIncarnation { member: previous.number, incarnation: previous.incarnation };
        return refuse(Class::Conflict, "older-incarnation", message);
    }
    ensure_version_supported(context, &command.member)?;
    let member =
        Member { joined_ms: previous.joined_ms, draining: previous.draining, ..command.member.clone() };
    if member != previous {
        record::replace(context.tables, Some(&previous), &member);
        context.changes.push(Change::Member(member.number));
        context.event(draft(&member, "started").detail(format!("incarnation {}", member.incarnation)));
    }
    Ok(Done { number: member.number, revision: context.index, ..Done::default() })
}

/// Starts or stops draining. The planner moves the clusters.
pub(crate) fn drain(context: &mut Context<'_>, command: &MemberDrain) -> CommandResult {
    let previous = find(context, command.member)?;
    if previous.draining != command.draining {
        let member = Member { draining: command.draining, ..previous.clone() };
        record::replace(context.tables, Some(&previous), &member);
        context.changes.push(Change::Member(member.number));
        context.event(draft(&member, if member.draining { "draining" } else { "draining.ended" }));
    }
    done(context.index)
}

/// Removes a member: its clusters lose their owner, and its stored proposals are deleted. Its number is never
/// reused.
pub(crate) fn remove(context: &mut Context<'_>, command: &MemberRemove) -> CommandResult {
    let member = find(context, command.member)?;
    ownership::apply::orphan(context, member.number)?;
    origin::forget(context.tables, &mut context.meta, member.number)?;
    record::delete(context.tables, &member);
    context.changes.push(Change::Member(member.number));
    context.event(draft(&member, "removed").detail(member.name.clone()));
    done(context.index)
}
