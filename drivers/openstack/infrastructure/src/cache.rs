//! Carries observations from one pass to the next. Reading everything in each pass would take half of a small
//! Neutron's time.
//!
//! Only a listing whose resources are all ready is used again, so the cache never gives a reason to delete or
//! to replace anything.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    ledger::{Entry, Ledger, State},
    observation::{Health, Listing, Observation},
    role::{Kind, Role},
};

/// Drift stays unnoticed for at most this time while other resources are awaited.
const MAX_AGE_MS: u64 = 30_000;

/// The observations that one cluster's next pass need not repeat. It may be dropped at any time.
#[derive(Clone, Debug, Default)]
pub struct Cache {
    /// The time of its oldest part.
    since_ms: u64,
    listings: BTreeMap<Kind, Listing>,
    /// The vacant roles that have passed the check of the quota.
    admitted: BTreeSet<Role>,
}

impl Cache {
    /// Whether it can still save a request.
    pub fn is_useful(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.since_ms) < MAX_AGE_MS
            && !(self.listings.is_empty() && self.admitted.is_empty())
    }

    /// Takes the parts that are valid for this ledger, and leaves an empty cache for the case that the pass
    /// does not finish.
    pub(crate) fn take(&mut self, ledger: &Ledger, now_ms: u64) -> Self {
        let mut cache = std::mem::take(self);
        for entry in ledger.entries() {
            if !cache.shows_ready(entry) {
                cache.listings.remove(&entry.role.kind());
            }
        }
        cache.admitted.retain(|role| ledger.live(role).is_none());
        if cache.is_useful(now_ms) { cache } else { Self { since_ms: now_ms, ..Self::default() } }
    }

    fn shows_ready(&self, entry: &Entry) -> bool {
        let Some(listing) = self.listings.get(&entry.role.kind()) else { return false };
        let Some(resource) = entry.id.as_ref().and_then(|id| listing.present.get(id)) else { return false };
        matches!(entry.state, State::Ready | State::Borrowed) && resource.health == Health::Ready
    }

    pub(crate) fn listings(&self) -> &BTreeMap<Kind, Listing> {
        &self.listings
    }

    pub(crate) fn has_admitted(&self, role: &Role) -> bool {
        self.admitted.contains(role)
    }

    /// Returns the cache after a pass that has made calls for the kinds `changed`.
    pub(crate) fn after(
        self,
        observation: Observation,
        changed: &BTreeSet<Kind>,
        admitted: BTreeSet<Role>,
    ) -> Self {
        let listings = observation.listings.into_iter().filter(|(kind, _)| !changed.contains(kind)).collect();
        Self { since_ms: self.since_ms, listings, admitted }
    }
}
