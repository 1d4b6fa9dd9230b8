//! The state digests that [`divergence`](super::divergence) compares.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use model::MemberId;
use storage::StateView;
use tokio::sync::Notify;

#[derive(Default)]
pub(super) struct State {
    /// The newest checkpoint that is not hashed yet.
    pub(super) due: Option<Arc<StateView>>,
    pub(super) digests: VecDeque<(u64, Bytes)>,
    /// The members whose digest differed when it was last compared.
    pub(super) mismatched: BTreeSet<MemberId>,
    /// The last checkpoint that was compared with another member.
    pub(super) compared: u64,
}

/// This member's checkpoints.
#[derive(Default)]
pub(crate) struct Checkpoints {
    state: Mutex<State>,
    pub(super) reached: Notify,
}

impl Checkpoints {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Schedules the state at a checkpoint for hashing.
    pub(crate) fn reach(&self, view: Arc<StateView>) {
        self.state().due = Some(view);
        self.reached.notify_one();
    }

    /// Returns the digest of the checkpoint at this log index, if it is still kept.
    pub(super) fn digest_at(&self, index: u64) -> Option<Bytes> {
        let state = self.state();
        let (_, digest) = state.digests.iter().find(|(at, _)| *at == index)?;
        Some(digest.clone())
    }

    pub(crate) fn mismatched(&self) -> BTreeSet<MemberId> {
        self.state().mismatched.clone()
    }

    pub(crate) fn compared(&self) -> u64 {
        self.state().compared
    }
}
