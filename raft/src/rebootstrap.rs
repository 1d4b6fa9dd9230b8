//! Detects a member 1 that has lost its disk and was bootstrapped again.
//!
//! It would lead an empty cluster and acknowledge writes that the real cluster never sees, under the same log ids as the real first entries. Its
//! disk cannot tell, but the other members keep calling its address. So a bootstrap first listens for them, and a call that comes later stops it.

use model::{MemberId, meta::Meta};
use storage::Repair;

use crate::inner::Inner;

/// Stops this member if a Raft request from `from` proves that another member 1 has existed at its address. Returns whether it does.
pub(crate) fn detect(inner: &Inner, from: MemberId) -> bool {
    let shared = &inner.shared;
    if shared.identity.member != MemberId(1) || inner.is_member(from) {
        return false;
    }
    // Only a cluster that has never given out a second member number can have no former member that still calls.
    if !shared.state.view().is_ok_and(|view| Meta::read(&*view).is_ok_and(|meta| meta.members <= 1)) {
        return false;
    }
    let reason = format!(
        "member {from} of an existing cluster calls member 1 at this address, but this data directory belongs to a new cluster. If member 1 has \
         lost its disk, run `jeroboam member remove 1` on another member, empty this directory, and join with a token from `jeroboam member \
         add` instead of bootstrapping. For a new cluster, stop the old members first and empty this directory"
    );
    if let Err(error) = shared.folder().mark_for_repair(&Repair { reason: reason.clone(), certain: true }) {
        tracing::error!(%error, "failed to mark the data directory");
    }
    shared.end(&reason);
    true
}
