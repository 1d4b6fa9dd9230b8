//! Idempotency keys before [`crate::version::Gate::KeyQueues`]: each has two index rows, and each project a
//! count.
//!
//! Keys that were stored this way stay as they are when the gate opens, and expire here within a day.

use prost::Message;

use crate::{
    context::Context,
    idempotency::key::{CAP, IdempotencyRecord},
    record::{self, Index, Record, index_prefix, text_key},
    tables::{Fault, KeyRange, View, Visit, table},
};

/// The number of keys evicted at once.
const PORTION: u64 = 256;

/// The number of stored keys of a project.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct KeyCount {
    #[prost(uint64, tag = "1")]
    pub(crate) count: u64,
    /// All keys that expire before this time are deleted. The scan for the oldest starts here.
    #[prost(uint64, tag = "2")]
    pub(crate) floor_ms: u64,
    /// The project.
    #[prost(string, tag = "3")]
    pub(crate) project_id: String,
}

/// The first key byte of the counts in the metadata table.
const COUNT: u8 = b'k';

fn count_key(project: &str) -> Vec<u8> {
    [&[COUNT], project.as_bytes()].concat()
}

impl Record for KeyCount {
    const TABLE: u8 = table::META;
    fn key(&self) -> Vec<u8> {
        count_key(&self.project_id)
    }
}

impl KeyCount {
    pub(crate) fn read(view: &(impl View + ?Sized), project: &str) -> Result<Self, Fault> {
        let count = record::get(view, &count_key(project))?;
        Ok(count.unwrap_or_else(|| Self { project_id: project.to_owned(), ..Self::default() }))
    }
}

pub(crate) fn store(
    context: &mut Context<'_>,
    previous: Option<&IdempotencyRecord>,
    stored: &IdempotencyRecord,
) -> Result<(), Fault> {
    record::replace(context.tables, previous, stored);
    let mut count = KeyCount::read(context.tables, &stored.project_id)?;
    if previous.is_none() {
        count.count = count.count.saturating_add(1);
    }
    evict_oldest(context, &mut count, CAP, PORTION)?;
    record::replace(context.tables, None, &count);
    Ok(())
}

/// Evicts a project's oldest keys once it exceeds `cap` by more than `portion`.
fn evict_oldest(
    context: &mut Context<'_>,
    count: &mut KeyCount,
    cap: u64,
    portion: u64,
) -> Result<(), Fault> {
    if count.count <= cap.saturating_add(portion) {
        return Ok(());
    }
    let surplus = usize::try_from(count.count.saturating_sub(cap)).unwrap_or(usize::MAX);
    let prefix = index_prefix(Index::IdempotencyByProject, &text_key(&count.project_id));
    let mut range = KeyRange::prefix(&prefix);
    range.start = [prefix.as_slice(), &count.floor_ms.to_be_bytes()].concat();
    for stored in scan_records(context, range, prefix.len(), u64::MAX, surplus)? {
        record::delete(context.tables, &stored);
        count.floor_ms = count.floor_ms.max(stored.expires_ms);
        count.count = count.count.saturating_sub(1);
    }
    Ok(())
}

/// Deletes up to `limit` expired keys.
pub(crate) fn expire(context: &mut Context<'_>, limit: usize) -> Result<usize, Fault> {
    let prefix = index_prefix(Index::IdempotencyByExpiry, &[]);
    let mut range = KeyRange::prefix(&prefix);
    range.start = [prefix.as_slice(), &context.meta.key_floor_ms.to_be_bytes()].concat();
    let due = scan_records(context, range, prefix.len(), context.at_ms, limit)?;
    for stored in &due {
        delete(context, stored)?;
        context.meta.key_floor_ms = context.meta.key_floor_ms.max(stored.expires_ms);
    }
    Ok(due.len())
}

pub(crate) fn delete(context: &mut Context<'_>, stored: &IdempotencyRecord) -> Result<(), Fault> {
    record::delete(context.tables, stored);
    let mut count = KeyCount::read(context.tables, &stored.project_id)?;
    count.count = count.count.saturating_sub(1);
    if count.count == 0 {
        record::delete(context.tables, &count);
    } else {
        record::replace(context.tables, None, &count);
    }
    Ok(())
}

/// Returns up to `limit` records of an index range whose expiry, which follows the prefix, is at most
/// `due_ms`.
fn scan_records(
    context: &Context<'_>,
    range: KeyRange,
    prefix: usize,
    due_ms: u64,
    limit: usize,
) -> Result<Vec<IdempotencyRecord>, Fault> {
    let mut keys: Vec<Vec<u8>> = Vec::new();
    if limit == 0 {
        return Ok(Vec::new());
    }
    context.tables.scan(range, &mut |row, _| {
        let Some((expiry, key)) = row.get(prefix..).and_then(|rest| rest.split_first_chunk::<8>()) else {
            return Visit::Continue;
        };
        if u64::from_be_bytes(*expiry) > due_ms {
            return Visit::Stop;
        }
        keys.push(key.to_vec());
        if keys.len() < limit { Visit::Continue } else { Visit::Stop }
    })?;
    record::collect(context.tables, keys.iter().map(Vec::as_slice))
}

/// Returns whether any key has expired.
pub(crate) fn due(view: &(impl View + ?Sized), at_ms: u64, floor_ms: u64) -> Result<bool, Fault> {
    let prefix = index_prefix(Index::IdempotencyByExpiry, &[]);
    let mut range = KeyRange::prefix(&prefix);
    range.start = [prefix.as_slice(), &floor_ms.to_be_bytes()].concat();
    let mut due = false;
    view.scan(range, &mut |row, _| {
        let expiry = row.get(prefix.len()..).and_then(|rest| rest.first_chunk::<8>());
        due = expiry.is_some_and(|expiry| u64::from_be_bytes(*expiry) <= at_ms);
        Visit::Stop
    })?;
    Ok(due)
}
