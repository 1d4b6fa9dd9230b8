//! The origin window: the last [`ORIGIN_WINDOW`] proposals of each member, with their outcomes.
//!
//! A proposal's slot is its sequence modulo the window. If the slot holds the same proposal, its outcome is returned. If it holds a *later*
//! one, it is unknown whether this one was applied, so it is refused. A member must therefore never have more than a window of proposals in
//! flight.
//!
//! Nearly all proposals arrive in order. One that is newer than its member's latest was never applied, so its slot, which is unlikely to be
//! cached, is not read.

use std::collections::BTreeMap;

use prost::Message as _;

use crate::{
    command::Origin,
    member::Member,
    message::Message,
    meta::Meta,
    outcome::{Class, Outcome, Refusal},
    record::{self, Record, full_key},
    tables::{Fault, KeyRange, Tables, View, Visit, table},
};

/// The number of proposals stored per member.
pub const ORIGIN_WINDOW: u64 = 8192;

/// A stored proposal and its outcome, keyed by member and slot.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ProposalRecord {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// The member's incarnation.
    #[prost(uint64, tag = "2")]
    pub incarnation: u64,
    /// The proposal's number within the incarnation.
    #[prost(uint64, tag = "3")]
    pub sequence: u64,
    /// The proposal's outcome.
    #[prost(message, optional, tag = "4")]
    pub outcome: Option<Outcome>,
}

impl Record for ProposalRecord {
    const TABLE: u8 = table::ORIGIN;
    fn key(&self) -> Vec<u8> {
        slot_key(self.member, self.sequence).to_vec()
    }
}

fn slot_key(member: u64, sequence: u64) -> [u8; 16] {
    let slot = sequence % ORIGIN_WINDOW;
    let mut key = [0; 16];
    let (first, second) = key.split_at_mut(8);
    first.copy_from_slice(&member.to_be_bytes());
    second.copy_from_slice(&slot.to_be_bytes());
    key
}

/// Returns the order of a proposal among those of its member.
fn position(origin: &Origin) -> (u64, u64) {
    (origin.incarnation, origin.sequence)
}

/// The result of looking up a proposal.
pub(crate) enum Lookup {
    /// Not applied yet.
    Fresh,
    /// Already applied, with this outcome.
    Applied(Outcome),
    /// Must not be applied.
    Refused(Refusal),
}

pub(crate) fn look_up(view: &(impl View + ?Sized), meta: &Meta, origin: &Origin) -> Result<Lookup, Fault> {
    if meta.latest.iter().any(|latest| latest.member == origin.member && position(latest) < position(origin)) {
        return Ok(Lookup::Fresh);
    }
    let Some(stored) = record::get::<ProposalRecord>(view, &slot_key(origin.member, origin.sequence))? else {
        return first_of_slot(view, meta, origin);
    };
    let asked = position(origin);
    let present = (stored.incarnation, stored.sequence);
    Ok(match stored.outcome {
        Some(outcome) if asked == present => Lookup::Applied(outcome),
        _ if asked > present => Lookup::Fresh,
        _ => Lookup::Refused(Refusal::new(Class::Broken, "outcome-forgotten", Message::OutcomeEvicted.render(meta))),
    })
}

/// An empty slot means a new proposal, unless the member was removed: that clears its slots, so a late retry could be applied twice.
fn first_of_slot(view: &(impl View + ?Sized), meta: &Meta, origin: &Origin) -> Result<Lookup, Fault> {
    let given = origin.member != 0 && origin.member <= meta.members;
    if given && !record::exists::<Member>(view, &origin.member.to_be_bytes())? {
        let message = Message::ProposerRemoved { member: origin.member }.render(meta);
        return Ok(Lookup::Refused(Refusal::new(Class::Missing, "member-missing", message)));
    }
    Ok(Lookup::Fresh)
}

/// Stores an outcome and returns it.
pub(crate) fn store(tables: &mut (impl Tables + ?Sized), meta: &mut Meta, origin: &Origin, outcome: Outcome) -> Result<Outcome, Fault> {
    if meta.latest.is_empty() {
        // No current member has proposed anything, or the state predates this field.
        meta.latest = latest(tables)?;
    }
    let known = meta.latest.binary_search_by_key(&origin.member, |latest| latest.member);
    let at = known.unwrap_or_else(|between| {
        meta.latest.insert(between, origin.clone());
        between
    });
    if let Some(latest) = meta.latest.get_mut(at).filter(|latest| position(latest) < position(origin)) {
        latest.clone_from(origin);
    }
    let stored =
        ProposalRecord { member: origin.member, incarnation: origin.incarnation, sequence: origin.sequence, outcome: Some(outcome) };
    tables.put(full_key(table::ORIGIN, &slot_key(origin.member, origin.sequence)), stored.encode_to_vec());
    Ok(stored.outcome.unwrap_or_default())
}

/// Computes the latest proposal of each member from the window, ordered by member.
pub(crate) fn latest(view: &(impl View + ?Sized)) -> Result<Vec<Origin>, Fault> {
    let mut all: BTreeMap<u64, Origin> = BTreeMap::new();
    record::each(view, &mut |stored: ProposalRecord| {
        let origin = Origin { member: stored.member, incarnation: stored.incarnation, sequence: stored.sequence };
        let latest = all.entry(stored.member).or_insert_with(|| origin.clone());
        if position(latest) < position(&origin) {
            *latest = origin;
        }
        Visit::Continue
    })?;
    Ok(all.into_values().collect())
}

/// Deletes all stored proposals of a member.
pub(crate) fn forget(tables: &mut (impl Tables + ?Sized), meta: &mut Meta, member: u64) -> Result<(), Fault> {
    meta.latest.retain(|latest| latest.member != member);
    let mut keys = Vec::new();
    tables.scan(KeyRange::prefix(&full_key(table::ORIGIN, &member.to_be_bytes())), &mut |key, _| {
        keys.push(key.to_vec());
        Visit::Continue
    })?;
    for key in keys {
        tables.delete(key);
    }
    Ok(())
}
