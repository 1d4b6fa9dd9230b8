//! The origin window: the last [`ORIGIN_WINDOW`] proposals of each member, with their outcomes.
//!
//! A proposal's slot is its sequence modulo the window. If the slot holds the same proposal, its outcome is
//! returned. If it holds a *later* one, it is unknown whether this one was applied, so it is refused. A
//! member must therefore keep its proposals in flight within [`ORIGIN_SPAN`].
//!
//! Consecutive proposals of one bundle share the slot of the first. So a lookup reads all slots in which such
//! a run may have begun, and a later proposal in any of them makes the outcome unknown.
//!
//! Nearly all proposals arrive in order. One that is newer than its member's latest was never applied, so its
//! slot, which is unlikely to be cached, is not read.

use std::collections::BTreeMap;

use crate::{
    bundle,
    command::Origin,
    context::Context,
    member::Member,
    message::Message,
    meta::Meta,
    outcome::{Class, Outcome, Refusal},
    record::{self, Record, full_key},
    tables::{Fault, KeyRange, Tables, View, Visit, table},
    version::Gate,
};

/// The number of proposals stored per member.
pub const ORIGIN_WINDOW: u64 = 8192;

/// The number of consecutive proposals of which none can overwrite the outcome of another.
pub const ORIGIN_SPAN: u64 = ORIGIN_WINDOW - RUN_MAX;

const RUN_MAX: u64 = bundle::PROPOSALS_MAX as u64;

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
    /// The outcomes of the member's next proposals, which were in the same bundle.
    #[prost(message, repeated, tag = "5")]
    pub following: Vec<Outcome>,
}

impl ProposalRecord {
    fn last(&self) -> Origin {
        Origin {
            member: self.member,
            incarnation: self.incarnation,
            sequence: self.sequence.saturating_add(self.following.len() as u64),
        }
    }

    fn is_followed_by(&self, origin: &Origin) -> bool {
        origin.sequence.checked_sub(1).is_some_and(|sequence| self.last() == Origin { sequence, ..*origin })
    }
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

/// The window during one entry.
#[derive(Default)]
pub(crate) struct Window {
    /// The latest run of proposals, which is not written yet.
    run: Option<ProposalRecord>,
}

impl Window {
    pub(crate) fn look_up(&mut self, context: &mut Context<'_>, origin: &Origin) -> Result<Lookup, Fault> {
        if context
            .meta
            .latest
            .iter()
            .any(|latest| latest.member == origin.member && position(latest) < position(origin))
        {
            return Ok(Lookup::Fresh);
        }
        self.flush(context.tables);
        let slots = if context.is_open(Gate::Bundles) { bundle::PROPOSALS_MAX } else { 1 };
        let mut newest = None;
        for (offset, first) in (0..=origin.sequence).rev().take(slots).enumerate() {
            let Some(stored) =
                record::get::<ProposalRecord>(context.tables, &slot_key(origin.member, first))?
            else {
                continue;
            };
            let present = (stored.incarnation, stored.sequence);
            if present == (origin.incarnation, first)
                && let Some(outcome) = stored.outcome.into_iter().chain(stored.following).nth(offset)
            {
                return Ok(Lookup::Applied(outcome));
            }
            newest = newest.max(Some(present));
        }
        match newest {
            None => first_of_slot(context.tables, &context.meta, origin),
            Some(newest) if newest < position(origin) => Ok(Lookup::Fresh),
            Some(_) => {
                let message = context.render(&Message::OutcomeEvicted);
                Ok(Lookup::Refused(Refusal::new(Class::Broken, "outcome-forgotten", message)))
            }
        }
    }

    pub(crate) fn store(
        &mut self,
        context: &mut Context<'_>,
        origin: &Origin,
        outcome: Outcome,
    ) -> Result<(), Fault> {
        let Context { tables, meta, .. } = context;
        if meta.latest.is_empty() {
            // No current member has proposed anything, or the state predates this field.
            meta.latest = latest(*tables)?;
        }
        match meta.latest.binary_search_by_key(&origin.member, |latest| latest.member) {
            Ok(at) => {
                if let Some(latest) = meta.latest.get_mut(at)
                    && position(latest) < position(origin)
                {
                    latest.clone_from(origin);
                }
            }
            Err(at) => meta.latest.insert(at, origin.clone()),
        }
        if let Some(run) = &mut self.run
            && run.is_followed_by(origin)
        {
            run.following.push(outcome);
            return Ok(());
        }
        self.flush(*tables);
        let Origin { member, incarnation, sequence } = *origin;
        self.run = Some(ProposalRecord {
            member,
            incarnation,
            sequence,
            outcome: Some(outcome),
            following: Vec::new(),
        });
        Ok(())
    }

    pub(crate) fn flush(&mut self, tables: &mut dyn Tables) {
        if let Some(run) = self.run.take() {
            record::overwrite(tables, &run);
        }
    }
}

/// An empty slot means a new proposal, unless the member was removed: that clears its slots, so a late retry
/// could be applied twice.
fn first_of_slot(view: &(impl View + ?Sized), meta: &Meta, origin: &Origin) -> Result<Lookup, Fault> {
    let given = origin.member != 0 && origin.member <= meta.members;
    if given && !record::exists::<Member>(view, &origin.member.to_be_bytes())? {
        let message = Message::ProposerRemoved { member: origin.member }.render(meta);
        return Ok(Lookup::Refused(Refusal::new(Class::Missing, "member-missing", message)));
    }
    Ok(Lookup::Fresh)
}

/// Computes the latest proposal of each member from the window, ordered by member.
pub(crate) fn latest(view: &(impl View + ?Sized)) -> Result<Vec<Origin>, Fault> {
    let mut all: BTreeMap<u64, Origin> = BTreeMap::new();
    record::each(view, &mut |stored: ProposalRecord| {
        let origin = stored.last();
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
