//! Idempotency keys: a client that repeats a request with the same key gets the first response, from any member.
//!
//! A key is scoped to a project and user, and is refused with a different request digest. It expires after [`TTL_MS`] of log time. Beyond
//! [`CAP`] keys per project the oldest are evicted, in batches because finding them takes a scan. Transient refusals are not stored, so
//! that a retry can succeed.

use prost::Message;

use crate::{
    command::IdempotencyKey,
    context::Context,
    outcome::{Answer, Class, Outcome, Refusal},
    record::{self, Index, Record, index_prefix, text_key, text_serial_key},
    tables::{Fault, KeyRange, View, Visit, table},
};

/// The lifetime of a key: one day of log time, in milliseconds.
pub const TTL_MS: u64 = 24 * 60 * 60 * 1000;

/// The maximum number of keys per project. It may be exceeded by one batch.
pub const CAP: u64 = 10_000;

/// The number of keys evicted at once.
pub const PORTION: u64 = 256;

/// A stored idempotency key and its outcome.
#[derive(Clone, PartialEq, Message)]
pub struct IdempotencyRecord {
    /// The sender's project.
    #[prost(string, tag = "1")]
    pub project_id: String,
    /// User who sent it.
    #[prost(string, tag = "2")]
    pub user_id: String,
    /// The key as sent.
    #[prost(string, tag = "3")]
    pub key: String,
    /// Digest of the request it came with.
    #[prost(bytes = "vec", tag = "4")]
    pub digest: Vec<u8>,
    /// The first request's outcome.
    #[prost(message, optional, tag = "5")]
    pub outcome: Option<Outcome>,
    /// The expiry, in milliseconds of log time.
    #[prost(uint64, tag = "6")]
    pub expires_ms: u64,
}

impl Record for IdempotencyRecord {
    const TABLE: u8 = table::IDEMPOTENCY;
    fn key(&self) -> Vec<u8> {
        scoped(&self.project_id, &self.user_id, &self.key)
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        vec![
            (Index::IdempotencyByExpiry, self.expires_ms.to_be_bytes().to_vec()),
            (Index::IdempotencyByProject, text_serial_key(&self.project_id, self.expires_ms)),
        ]
    }
}

fn scoped(project: &str, user: &str, key: &str) -> Vec<u8> {
    [project.as_bytes(), &[0], user.as_bytes(), &[0], key.as_bytes()].concat()
}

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

/// Returns the stored outcome for `key`, or a refusal if it was used with another request.
pub(crate) fn look_up(context: &Context<'_>, key: &IdempotencyKey) -> Result<Option<Outcome>, Fault> {
    let actor = &context.actor;
    let Some(stored) = record::get::<IdempotencyRecord>(context.tables, &scoped(&actor.project_id, &actor.user_id, &key.key))? else {
        return Ok(None);
    };
    if stored.expires_ms <= context.at_ms {
        return Ok(None);
    }
    if stored.digest == key.digest {
        return Ok(stored.outcome);
    }
    let refusal =
        Refusal::new(Class::KeyReused, "key-reused", "this idempotency key was used with another request; use a new key for a new request");
    Ok(Some(Outcome::refused(context.index, refusal)))
}

/// Returns whether an outcome is stored. Refusals that invite a retry are not.
fn is_cacheable(outcome: &Outcome) -> bool {
    match &outcome.answer {
        Some(Answer::Done(_)) => true,
        Some(Answer::Refused(refusal)) => {
            !matches!(refusal.class(), Class::Busy | Class::Stale | Class::Precondition | Class::KeyReused | Class::Broken)
        }
        None => false,
    }
}

/// Stores an outcome under a key, unless it is transient.
pub(crate) fn store(context: &mut Context<'_>, key: IdempotencyKey, outcome: &Outcome) -> Result<(), Fault> {
    if !is_cacheable(outcome) {
        return Ok(());
    }
    let stored = IdempotencyRecord {
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        key: key.key,
        digest: key.digest,
        outcome: Some(outcome.clone()),
        expires_ms: context.at_ms.saturating_add(TTL_MS),
    };
    let previous: Option<IdempotencyRecord> = record::get(context.tables, &stored.key())?;
    record::replace(context.tables, previous.as_ref(), &stored);
    let mut count = KeyCount::read(context.tables, &stored.project_id)?;
    if previous.is_none() {
        count.count = count.count.saturating_add(1);
    }
    evict_oldest(context, &mut count, CAP, PORTION)?;
    record::replace(context.tables, None, &count);
    Ok(())
}

/// Evicts a project's oldest keys once it exceeds `cap` by more than `portion`.
fn evict_oldest(context: &mut Context<'_>, count: &mut KeyCount, cap: u64, portion: u64) -> Result<(), Fault> {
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
        record::delete(context.tables, stored);
        context.meta.key_floor_ms = context.meta.key_floor_ms.max(stored.expires_ms);
        let mut count = KeyCount::read(context.tables, &stored.project_id)?;
        count.count = count.count.saturating_sub(1);
        if count.count == 0 {
            record::delete(context.tables, &count);
        } else {
            record::replace(context.tables, None, &count);
        }
    }
    Ok(due.len())
}

/// Returns up to `limit` records of an index range whose expiry, which follows the prefix, is at most `due_ms`.
fn scan_records(context: &Context<'_>, range: KeyRange, prefix: usize, due_ms: u64, limit: usize) -> Result<Vec<IdempotencyRecord>, Fault> {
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
