//! The leader's state between read-index rounds.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

use crate::transport::RpcStream;

/// Maximum outstanding requests per voter. A healthy voter has one for each member with a round in progress.
pub(super) const MAX_IN_FLIGHT: usize = 16;

/// State kept between the rounds that this member leads.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    /// The start of the last confirmed round.
    confirmed: Mutex<Option<Instant>>,
    /// Limits the outstanding requests, by voter.
    permits: Mutex<BTreeMap<u64, Arc<Semaphore>>>,
    /// Idle streams, by voter. There are never more than it has permits.
    idle_streams: Mutex<BTreeMap<u64, Vec<RpcStream>>>,
    /// The quorum of the last round that asked all voters.
    last_quorum: Mutex<BTreeSet<u64>>,
}

impl Rounds {
    /// Returns the time since this member's leadership was last confirmed.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.confirmed.lock().unwrap_or_else(PoisonError::into_inner).map(|began| began.elapsed())
    }

    pub(super) fn confirm(&self, began: Instant) {
        let mut confirmed = self.confirmed.lock().unwrap_or_else(PoisonError::into_inner);
        *confirmed = (*confirmed).max(Some(began));
    }

    pub(super) fn idle_streams(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<RpcStream>>> {
        self.idle_streams.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn last_quorum(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.last_quorum.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a permit for one request, unless the voter has too many outstanding.
    pub(super) fn permit(&self, voter: u64) -> Option<OwnedSemaphorePermit> {
        let mut permits = self.permits.lock().unwrap_or_else(PoisonError::into_inner);
        permits
            .entry(voter)
            .or_insert_with(|| Arc::new(Semaphore::new(MAX_IN_FLIGHT)))
            .clone()
            .try_acquire_owned()
            .ok()
    }
}
