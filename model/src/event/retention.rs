//! Event retention. Apply drops the oldest events, so every member drops the same ones.
//!
//! `keep` events are retained for readers, and up to `backlog` more while a [`crate::sink`] has not received
//! them. Beyond that they are dropped and counted as lost in the sink's row, so that a dead receiver cannot
//! fill the members' disks.
//!
//! Events are dropped in batches, because finding the oldest takes a scan. The scan starts at the floor to
//! skip old tombstones. One entry drops only a few batches, and the events of one entry are dropped together.

use crate::{
    command::EventsKeep,
    context::{CommandResult, Context, done, refuse},
    event::{Event, EventDraft},
    id::ClusterId,
    message::Message,
    meta::Meta,
    outcome::Class,
    record::{self, full_key},
    sink,
    tables::{Fault, KeyRange, Visit, table},
};

/// The default number of retained events. It may be exceeded by one batch.
pub const RETENTION: u64 = 200_000;

/// The default number of additional events retained for sinks.
pub const BACKLOG: u64 = 800_000;

/// The minimum and maximum of either setting.
pub const BOUNDS: (u64, u64) = (1_000, 50_000_000);

/// The number of events dropped at once.
pub(crate) const PORTION: u64 = 512;

/// The maximum number of batches that one entry drops, after a sink catches up or the retention is lowered.
const PORTIONS: u64 = 4;

/// Returns the effective retention and sink backlog.
pub fn bounds(meta: &Meta) -> (u64, u64) {
    let or = |number: u64, default| if number == 0 { default } else { number };
    (or(meta.event_keep, RETENTION), or(meta.event_backlog, BACKLOG))
}

/// Sets the retention and the sink backlog.
pub(crate) fn configure(context: &mut Context<'_>, command: &EventsKeep) -> CommandResult {
    let (least, most) = BOUNDS;
    if ![command.keep, command.backlog].iter().all(|number| (least..=most).contains(number)) {
        return refuse(Class::Invalid, "keep-invalid", Message::RetentionInvalid { min: least, max: most });
    }
    if bounds(&context.meta) != (command.keep, command.backlog) {
        context.meta.event_keep = command.keep;
        context.meta.event_backlog = command.backlog;
        let detail = format!("{} and {} for sinks", command.keep, command.backlog);
        context.event(EventDraft::operators("event", "all".to_owned(), "kept").detail(detail));
    }
    done(context.index)
}

/// Drops the oldest events if there are too many.
pub(crate) fn enforce(context: &mut Context<'_>) -> Result<(), Fault> {
    let events = context.meta.events;
    let (keep, backlog) = bounds(&context.meta);
    let most = keep.saturating_add(backlog);
    if events <= keep.saturating_add(PORTION) {
        return Ok(());
    }
    match context.meta.sinks_low {
        Some(_) if events > most.saturating_add(PORTION) => {
            let floor = remove(context, events.saturating_sub(most), u64::MAX)?;
            sink::apply::lost(context, floor)
        }
        Some(low) if low <= context.meta.event_floor => Ok(()),
        low => {
            remove(context, events.saturating_sub(keep), low.unwrap_or(u64::MAX))?;
            Ok(())
        }
    }
}

/// The fields of an [`Event`] from which the keys of its rows follow. Decoding its texts would cost more than
/// dropping it.
#[derive(prost::Message)]
struct EventKeys {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint32, tag = "2")]
    part: u32,
    #[prost(message, optional, tag = "6")]
    cluster: Option<ClusterId>,
}

/// Drops about `surplus` of the oldest events, up to log index `until`, and returns the new floor.
fn remove(context: &mut Context<'_>, surplus: u64, until: u64) -> Result<u64, Fault> {
    let surplus = surplus.min(PORTION * PORTIONS);
    let mut oldest: Vec<EventKeys> = Vec::new();
    let mut range = KeyRange::prefix(&[table::EVENT]);
    range.start = full_key(table::EVENT, &context.meta.event_floor.to_be_bytes());
    record::each_in(context.tables, range, &mut |event: EventKeys| {
        let enough = u64::try_from(oldest.len()).is_ok_and(|count| count >= surplus);
        let torn = oldest.last().is_some_and(|last| last.index == event.index);
        if event.index > until || (enough && !torn) {
            return Visit::Stop;
        }
        oldest.push(event);
        Visit::Continue
    })?;
    for event in &oldest {
        let keys = Event { index: event.index, part: event.part, cluster: event.cluster, ..Event::default() };
        record::delete(context.tables, &keys);
        context.meta.event_floor = context.meta.event_floor.max(event.index);
        context.meta.events = context.meta.events.saturating_sub(1);
    }
    Ok(context.meta.event_floor)
}
