//! Idempotency keys: a client that repeats a request with the same key gets the first response, from any
//! member.
//!
//! A key is scoped to a project and user, and is refused with a different request digest. It expires after
//! [`TTL_MS`] of log time. Beyond [`CAP`] keys per project the oldest are evicted. Transient refusals are not
//! stored, so that a retry can succeed.

use prost::Message;

use crate::{
    command::IdempotencyKey,
    context::Context,
    idempotency::queue,
    legacy,
    outcome::{Answer, Class, Outcome, Refusal},
    record::{self, Index, Record, joined, text_serial_key},
    tables::{Fault, View, table},
    version::Gate,
};

/// The lifetime of a key: one day of log time, in milliseconds.
pub const TTL_MS: u64 = 24 * 60 * 60 * 1000;

/// The maximum number of keys per project. It may be exceeded by one page of its queue.
pub const CAP: u64 = 10_000;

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
    /// The page of its project's queue that lists the key; 0 for a key from before cluster version 17.
    #[prost(uint64, tag = "7")]
    pub page: u64,
}

impl Record for IdempotencyRecord {
    const TABLE: u8 = table::IDEMPOTENCY;
    fn key(&self) -> Vec<u8> {
        scoped(&self.project_id, &self.user_id, &self.key)
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        if self.page != 0 {
            return Vec::new();
        }
        vec![
            (Index::IdempotencyByExpiry, self.expires_ms.to_be_bytes().to_vec()),
            (Index::IdempotencyByProject, text_serial_key(&self.project_id, self.expires_ms)),
        ]
    }
}

fn scoped(project: &str, user: &str, key: &str) -> Vec<u8> {
    joined([project.as_bytes(), &[0], user.as_bytes(), &[0], key.as_bytes()])
}

/// Returns the record of the actor's key, even if it has expired.
pub(crate) fn read(context: &Context<'_>, key: &IdempotencyKey) -> Result<Option<IdempotencyRecord>, Fault> {
    record::get(context.tables, &scoped(&context.actor.project_id, &context.actor.user_id, &key.key))
}

impl IdempotencyRecord {
    /// Returns the stored outcome, or a refusal if the key was used with another request; `None` if it has
    /// expired.
    pub(crate) fn replay(&self, context: &Context<'_>, key: &IdempotencyKey) -> Option<Outcome> {
        if self.expires_ms <= context.at_ms {
            return None;
        }
        if self.digest == key.digest {
            return self.outcome.clone();
        }
        let message = "this idempotency key was used with another request; use a new key for a new request";
        Some(Outcome::refused(context.index, Refusal::new(Class::KeyReused, "key-reused", message)))
    }
}

/// Returns whether an outcome is stored. Refusals that invite a retry are not.
fn is_cacheable(outcome: &Outcome) -> bool {
    match &outcome.answer {
        Some(Answer::Done(_)) => true,
        Some(Answer::Refused(refusal)) => !matches!(
            refusal.class(),
            Class::Busy | Class::Stale | Class::Precondition | Class::KeyReused | Class::Broken
        ),
        None => false,
    }
}

/// Stores an outcome under a key, unless it is transient. `expired` is the record that the key had before.
pub(crate) fn store(
    context: &mut Context<'_>,
    key: IdempotencyKey,
    expired: Option<&IdempotencyRecord>,
    outcome: &Outcome,
) -> Result<(), Fault> {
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
        page: 0,
    };
    if !context.is_open(Gate::KeyQueues) {
        return legacy::key::store(context, expired, &stored);
    }
    match expired {
        Some(expired) if expired.page == 0 => legacy::key::delete(context, expired)?,
        Some(expired) => queue::remove(context.tables, expired)?,
        None => {}
    }
    queue::push(context.tables, stored)
}

/// Deletes about `limit` expired keys of each format, and returns their number.
pub(crate) fn expire(context: &mut Context<'_>, limit: usize) -> Result<usize, Fault> {
    Ok(legacy::key::expire(context, limit)? + queue::expire(context.tables, context.at_ms, limit)?)
}

/// Returns whether [`expire`] has work.
pub(crate) fn due(view: &(impl View + ?Sized), at_ms: u64, floor_ms: u64) -> Result<bool, Fault> {
    Ok(legacy::key::due(view, at_ms, floor_ms)? || !queue::due(view, at_ms, 1)?.is_empty())
}
