//! Queries for events. A watch cursor is a log index: the watcher has seen all events up to and including
//! that entry.

use crate::{
    event::Event,
    id::ClusterId,
    meta::Meta,
    record::{self, Index, full_key, index_prefix},
    scope::Scope,
    tables::{Fault, KeyRange, View, Visit, table},
};

/// Returns the highest log index with dropped events. A watcher whose cursor is below it has missed events
/// and must relist.
pub fn floor(view: &(impl View + ?Sized)) -> Result<u64, Fault> {
    Ok(Meta::read(view)?.event_floor)
}

/// The maximum number of events scanned per requested event. It bounds the cost of other projects' events.
const SCAN_LIMIT: usize = 8;

/// Returns about `limit` visible events after `cursor`, in order, and the next cursor.
///
/// The events of one entry are never split. Fewer are returned if most are invisible; the cursor also
/// advances over those.
pub fn after(
    view: &(impl View + ?Sized),
    cursor: u64,
    limit: usize,
    scope: Scope<'_>,
) -> Result<(Vec<Event>, u64), Fault> {
    let mut range = KeyRange::prefix(&[table::EVENT]);
    range.start = full_key(table::EVENT, &cursor.saturating_add(1).to_be_bytes());
    let mut events: Vec<Event> = Vec::new();
    let mut reached = cursor;
    let mut looked_at = 0usize;
    let enough = limit.saturating_mul(SCAN_LIMIT);
    record::each_in(view, range, &mut |event: Event| {
        looked_at += 1;
        if event.index != reached && (events.len() >= limit || looked_at > enough) {
            return Visit::Stop;
        }
        reached = event.index;
        if scope.sees(&event.project_id) {
            events.push(event);
        }
        Visit::Continue
    })?;
    Ok((events, reached))
}

/// Returns the first event after the entry `index`.
pub fn next(view: &(impl View + ?Sized), index: u64) -> Result<Option<Event>, Fault> {
    let mut range = KeyRange::prefix(&[table::EVENT]);
    range.start = full_key(table::EVENT, &index.saturating_add(1).to_be_bytes());
    first(view, range)
}

/// Returns the last event of the entry `index` or before it.
pub fn last(view: &(impl View + ?Sized), index: u64) -> Result<Option<Event>, Fault> {
    let mut range = KeyRange::prefix(&[table::EVENT]).backwards();
    range.end = full_key(table::EVENT, &index.saturating_add(1).to_be_bytes());
    first(view, range)
}

fn first(view: &(impl View + ?Sized), range: KeyRange) -> Result<Option<Event>, Fault> {
    let mut found = None;
    view.scan(range, &mut |key, value| {
        found = Some(record::decode(key, value));
        Visit::Stop
    })?;
    found.transpose()
}

/// A filter for a cluster's events.
#[derive(Clone, Copy, Debug)]
pub struct EventFilter<'a> {
    /// Start after this log index and part. A part of `u32::MAX` skips the whole entry.
    pub after: (u64, u32),
    /// The earliest wall-clock time, inclusive, in Unix milliseconds.
    pub since_ms: u64,
    /// The latest wall-clock time, exclusive.
    pub until_ms: u64,
    /// An object type (`operation`), or a type and an action (`operation.ended`); empty for all.
    pub kind: &'a str,
    /// The maximum number of events.
    pub limit: usize,
    /// The caller's scope.
    pub scope: Scope<'a>,
}

impl EventFilter<'_> {
    fn fits(&self, event: &Event) -> bool {
        let (object, action) = self.kind.split_once('.').unwrap_or((self.kind, ""));
        self.scope.sees(&event.project_id)
            && (self.since_ms..self.until_ms).contains(&event.at_ms)
            && (object.is_empty() || event.object == object)
            && (action.is_empty() || event.action == action)
    }
}

/// The maximum number of events scanned for one page.
const PAGE_SCAN_LIMIT: usize = 10_000;

/// One page of a cluster's events.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EventPage {
    /// The events, in order.
    pub events: Vec<Event>,
    /// The position to continue after; `None` on the last page.
    pub more: Option<(u64, u32)>,
}

/// Returns one page of a cluster's matching events. Also works for a deleted cluster while its events are
/// retained.
pub fn story(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    wanted: &EventFilter<'_>,
) -> Result<EventPage, Fault> {
    let prefix = index_prefix(Index::EventByCluster, cluster.bytes());
    let mut range = KeyRange::prefix(&prefix);
    let (index, part) = wanted.after;
    let start = (u128::from(index) << 32 | u128::from(part)).saturating_add(1);
    range.start = [prefix.as_slice(), start.to_be_bytes().get(4..).unwrap_or_default()].concat();
    let mut keys: Vec<Vec<u8>> = Vec::new();
    view.scan(range, &mut |row, _| {
        keys.push(row.get(prefix.len()..).unwrap_or_default().to_vec());
        if keys.len() < PAGE_SCAN_LIMIT { Visit::Continue } else { Visit::Stop }
    })?;
    let mut story = EventPage::default();
    let mut reached = None;
    for key in &keys {
        if story.events.len() >= wanted.limit {
            story.more = reached;
            return Ok(story);
        }
        if let Some(event) = record::get::<Event>(view, key)? {
            reached = Some((event.index, event.part));
            if wanted.fits(&event) {
                story.events.push(event);
            }
        }
    }
    if keys.len() >= PAGE_SCAN_LIMIT {
        story.more = reached;
    }
    Ok(story)
}

/// Returns the cluster's last matching event among its last [`PAGE_SCAN_LIMIT`].
pub(crate) fn latest(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    fits: impl Fn(&Event) -> bool,
) -> Result<Option<Event>, Fault> {
    let prefix = index_prefix(Index::EventByCluster, cluster.bytes());
    let mut keys: Vec<Vec<u8>> = Vec::new();
    view.scan(KeyRange::prefix(&prefix).backwards(), &mut |row, _| {
        keys.push(row.get(prefix.len()..).unwrap_or_default().to_vec());
        if keys.len() < PAGE_SCAN_LIMIT { Visit::Continue } else { Visit::Stop }
    })?;
    for key in &keys {
        if let Some(event) = record::get::<Event>(view, key)?
            && fits(&event)
        {
            return Ok(Some(event));
        }
    }
    Ok(None)
}

/// Returns about `limit` events of a cluster after the entry `cursor`, in order. The events of one entry are
/// never split.
pub fn of_cluster(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    cursor: u64,
    limit: usize,
) -> Result<Vec<Event>, Fault> {
    let prefix = index_prefix(Index::EventByCluster, cluster.bytes());
    let mut range = KeyRange::prefix(&prefix);
    range.start = [prefix.as_slice(), &cursor.saturating_add(1).to_be_bytes()].concat();
    let mut keys: Vec<Vec<u8>> = Vec::new();
    view.scan(range, &mut |row, _| {
        let key = row.get(prefix.len()..).unwrap_or_default();
        // A key starts with its entry's index.
        let starts_entry = keys.last().is_none_or(|last| last.first_chunk::<8>() != key.first_chunk());
        if keys.len() >= limit && starts_entry {
            return Visit::Stop;
        }
        keys.push(key.to_vec());
        Visit::Continue
    })?;
    record::collect(view, keys.iter().map(Vec::as_slice))
}
