//! Assigns clusters to members, and fences old owners.
//!
//! Every report of an owner passes [`ensure_current`] in the entry that records it, so a former owner cannot
//! change the state, however late its report arrives.

use std::collections::BTreeSet;

use crate::{
    Change,
    cluster::Cluster,
    command::{Assign, Assignment, Balance, Pin, Release},
    context::{Abort, CommandResult, Context, Rejection, refuse},
    event::EventDraft,
    id::{ClusterId, MemberId},
    member::{self, Member},
    message::Message,
    outcome::{Class, Done},
    ownership::{Ownership, Reason, query},
    record,
    tables::{Fault, View},
};

/// Refuses an epoch that is not the cluster's current one.
pub(crate) fn ensure_current(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    epoch: u64,
) -> Result<(), Abort> {
    if query::is_current(view, cluster, epoch)? {
        return Ok(());
    }
    refuse(Class::Stale, "epoch-stale", Message::StaleEpoch { epoch, cluster })
}

/// Assigns clusters to members, skipping assignments whose preconditions have changed. The outcome's `number`
/// counts the rest.
pub(crate) fn assign(context: &mut Context<'_>, command: &Assign) -> CommandResult {
    let mut number = 0;
    let overtaken = command.term != 0 && command.term != context.term;
    let running: BTreeSet<(u64, u64)> = member::query::all(context.tables)?
        .iter()
        .map(|member| (member.number, member.incarnation))
        .collect();
    if !overtaken {
        for assignment in &command.assignments {
            let is_running = running.contains(&(assignment.member, assignment.incarnation));
            if is_running && assign_one(context, assignment)? {
                number += 1;
            }
        }
    }
    Ok(Done { number, revision: context.index, ..Done::default() })
}

fn assign_one(context: &mut Context<'_>, assignment: &Assignment) -> Result<bool, Fault> {
    let previous = query::of(context.tables, assignment.cluster)?;
    let epoch = previous.as_ref().map_or(0, |previous| previous.epoch);
    // A second assignment of one cluster in one entry would share its epoch with the first.
    let overtaken = epoch != assignment.expected_epoch || epoch == context.index;
    // An ownership row is deleted with its cluster, whose record is much larger and rarely cached during a
    // failover.
    let exists = previous.is_some() || record::exists::<Cluster>(context.tables, assignment.cluster.bytes())?;
    if overtaken || !exists {
        return Ok(false);
    }
    let ownership = Ownership {
        cluster: assignment.cluster,
        member: assignment.member,
        incarnation: assignment.incarnation,
        epoch: context.index,
        reason: assignment.reason,
        since_ms: context.at_ms,
        since_wall_ms: context.shown_ms(),
        pin: previous.as_ref().map_or(0, |previous| previous.pin),
    };
    record::replace(context.tables, previous.as_ref(), &ownership);
    let before =
        previous.and_then(|previous| previous.owner()).map(|member| format!(", before: member {member}"));
    let detail =
        format!("member {} ({}{})", ownership.member, ownership.reason().word(), before.unwrap_or_default());
    changed(context, &ownership, "assigned", detail);
    Ok(true)
}

fn changed(context: &mut Context<'_>, ownership: &Ownership, action: &'static str, detail: String) {
    context.changes.push(Change::Ownership(ownership.cluster));
    let draft = EventDraft {
        cluster: Some(ownership.cluster),
        ..EventDraft::operators("ownership", ownership.cluster.to_string(), action)
    };
    context.event(draft.detail(detail).epoch(ownership.epoch));
}

/// Releases a cluster. The row keeps its epoch, for comparison with the next assignment.
pub(crate) fn release(context: &mut Context<'_>, command: &Release) -> CommandResult {
    ensure_current(context.tables, command.cluster, command.epoch)?;
    let reason = if command.reason().planned() { command.reason() } else { Reason::Released };
    vacate(context, command.cluster, reason)?;
    Ok(Done { object: command.cluster.bytes().to_vec(), revision: context.index, ..Done::default() })
}

fn vacate(context: &mut Context<'_>, cluster: ClusterId, reason: Reason) -> Result<(), Fault> {
    let Some(previous) = query::of(context.tables, cluster)? else {
        return Ok(());
    };
    let detail = format!("member {} ({})", previous.member, reason.word());
    let ownership = Ownership {
        member: 0,
        incarnation: 0,
        reason: reason.into(),
        since_ms: context.at_ms,
        since_wall_ms: context.shown_ms(),
        ..previous.clone()
    };
    record::replace(context.tables, Some(&previous), &ownership);
    changed(context, &ownership, "released", detail);
    Ok(())
}

/// Pins or unpins a cluster. The planner decides whether the member can serve it, because drains and drivers
/// change over time.
pub(crate) fn pin(context: &mut Context<'_>, command: &Pin) -> CommandResult {
    let missing = |code: &'static str, what: String| {
        Abort::Refused(Rejection::new(Class::Missing, code, format!("there is no {what}")))
    };
    let Some(previous) = query::of(context.tables, command.cluster)? else {
        return Err(missing("cluster-missing", format!("cluster {}", command.cluster)));
    };
    if command.member != 0 && !record::exists::<Member>(context.tables, &command.member.to_be_bytes())? {
        return Err(missing("member-missing", format!("member {}", command.member)));
    }
    set_pin(context, &previous, command.member);
    Ok(Done { object: command.cluster.bytes().to_vec(), revision: context.index, ..Done::default() })
}

fn set_pin(context: &mut Context<'_>, previous: &Ownership, member: u64) {
    if previous.pin == member {
        return;
    }
    let ownership = Ownership { pin: member, ..previous.clone() };
    record::replace(context.tables, Some(previous), &ownership);
    let (action, named) = if member == 0 { ("unpinned", previous.pin) } else { ("pinned", member) };
    changed(context, &ownership, action, format!("member {named}"));
}

/// Stores a rebalance request, or clears it once a leader finds nothing left to move.
pub(crate) fn balance(context: &mut Context<'_>, command: &Balance) -> CommandResult {
    let present = context.meta.balance_spec;
    let (next, action) = if command.fulfilled == 0 { (context.index, "wished") } else { (0, "fulfilled") };
    if next != 0 || (present != 0 && present == command.fulfilled) {
        context.meta.balance_spec = next;
        context.changes.push(Change::Balance);
        context.event(EventDraft::operators("balance", present.max(next).to_string(), action));
    }
    Ok(Done { number: next, revision: context.index, ..Done::default() })
}

/// Releases and unpins all clusters of a removed member.
pub(crate) fn orphan(context: &mut Context<'_>, member: u64) -> Result<(), Fault> {
    for ownership in query::by_member(context.tables, MemberId(member), usize::MAX)? {
        vacate(context, ownership.cluster, Reason::Removed)?;
    }
    for ownership in query::all(context.tables)? {
        if ownership.pin == member {
            set_pin(context, &ownership, 0);
        }
    }
    Ok(())
}
