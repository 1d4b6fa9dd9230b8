//! Commands that open, advance and close sinks.

use crate::{
    command::{SinkAdvance, SinkClose, SinkOpen},
    context::{Abort, CommandResult, Context, Rejection, done, refuse},
    event::{self, Event, EventDraft},
    message::Message,
    outcome::Class,
    record,
    sink::{NAME_MAX, SINKS, Sink, query},
    tables::Fault,
};

fn find(context: &Context<'_>, name: &str) -> Result<Sink, Abort> {
    let sink = query::by_name(context.tables, name)?;
    sink.ok_or_else(|| {
        Abort::Refused(Rejection::new(Class::Missing, "sink-missing", format!("there is no sink {name}")))
    })
}

/// Caches the lowest cursor, which retention reads in every entry.
fn update_lowest_cursor(context: &mut Context<'_>) -> Result<(), Fault> {
    context.meta.sinks_low = query::all(context.tables)?.iter().map(|sink| sink.cursor).min();
    Ok(())
}

/// Registers a sink. A new one receives all retained events.
pub(crate) fn open(context: &mut Context<'_>, command: &SinkOpen) -> CommandResult {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if command.name.is_empty() || command.name.len() > NAME_MAX || !command.name.bytes().all(is_allowed) {
        return refuse(Class::Invalid, "sink-name", Message::SinkNameInvalid { max: NAME_MAX });
    }
    if query::by_name(context.tables, &command.name)?.is_some() {
        return done(context.index);
    }
    if query::all(context.tables)?.len() >= SINKS {
        return refuse(
            Class::OverQuota,
            "too-many-sinks",
            format!("there are {SINKS} sinks already; remove one that is not used any more"),
        );
    }
    let kept = event::query::next(context.tables, context.meta.event_floor)?;
    let before = kept.map_or(context.meta.event_serial, |event| event.serial.saturating_sub(1));
    let sink = Sink {
        name: command.name.clone(),
        cursor: context.meta.event_floor,
        serial: before,
        opened_ms: context.wall_ms,
        ..Sink::default()
    };
    record::replace(context.tables, None, &sink);
    update_lowest_cursor(context)?;
    context.event(EventDraft::operators("sink", sink.name, "opened"));
    done(context.index)
}

/// Advances a sink's cursor after a delivery.
pub(crate) fn advance(context: &mut Context<'_>, command: &SinkAdvance) -> CommandResult {
    let previous = find(context, &command.name)?;
    if command.term != 0 && command.term != context.term {
        return refuse(Class::Conflict, "sink-overtaken", Message::SinkLeaderChanged);
    }
    if command.from != previous.cursor {
        return refuse(
            Class::Conflict,
            "sink-moved",
            Message::SinkCursorMoved { sink: previous.name.clone(), cursor: previous.cursor },
        );
    }
    if command.to <= command.from || command.to >= context.index {
        return refuse(Class::Invalid, "sink-cursor", Message::SinkCursorInvalid);
    }
    let last: Option<Event> = event::query::last(context.tables, command.to)?;
    let sink = Sink {
        cursor: command.to,
        serial: last.map_or(0, |event| event.serial).max(previous.serial),
        records: previous.records.saturating_add(command.records),
        ..previous.clone()
    };
    record::replace(context.tables, Some(&previous), &sink);
    update_lowest_cursor(context)?;
    done(context.index)
}

/// Removes a sink. Later entries may drop the events retained only for it.
pub(crate) fn close(context: &mut Context<'_>, command: &SinkClose) -> CommandResult {
    let sink = find(context, &command.name)?;
    record::delete(context.tables, &sink);
    update_lowest_cursor(context)?;
    let undelivered = query::lag(&context.meta, &sink);
    let detail = context.render(&Message::SinkClosed { undelivered });
    context.event(EventDraft::operators("sink", sink.name, "closed").detail(detail));
    done(context.index)
}

/// Moves sinks past the events that were dropped up to `floor`, and counts the undelivered ones as lost.
pub(crate) fn lost(context: &mut Context<'_>, floor: u64) -> Result<(), Fault> {
    let kept = event::query::next(context.tables, floor)?;
    let before = kept.map_or(context.meta.event_serial, |event| event.serial.saturating_sub(1));
    for previous in query::all(context.tables)? {
        if previous.cursor < floor {
            let lost = previous.lost.saturating_add(before.saturating_sub(previous.serial));
            let sink = Sink { cursor: floor, serial: before.max(previous.serial), lost, ..previous.clone() };
            record::replace(context.tables, Some(&previous), &sink);
        }
    }
    update_lowest_cursor(context)
}
