//! Tells a removed member about its removal.
//!
//! The member cannot find out by itself, because its log may end before the removal. A peer that has
//! *applied* the removal ([`was_removed`]) rejects its requests with a header that older versions ignore. The
//! member's record is deleted only once it has stopped voting, and ids are never reused, so the verdict is
//! final. A lagging peer just does not send it.
//!
//! A notified member has no leader from then on: it forwards nothing, requests no leases and starts no
//! elections. Its process keeps running, because a supervisor would only restart it, and `/readyz` reports
//! the reason.
//!
//! Deliberately absent: a marker on disk (the member is notified again after a restart), and any conclusion
//! from its own log, whose last entries may be uncommitted. A member whose known peers are all gone is never
//! notified.

use std::sync::Arc;

use model::{MemberId, member::Member, meta::Meta, record};

use crate::{Error, member_core::MemberCore};

/// Returns whether `member` is in the membership, and its removal has not begun.
pub(crate) fn is_staying(core: &MemberCore, member: MemberId) -> bool {
    core.membership().get_node(&member.0).is_some_and(|node| !node.leaving)
}

/// Returns whether the local state shows `member` as removed: its id was assigned and its record is gone.
pub(crate) fn was_removed(core: &MemberCore, member: MemberId) -> bool {
    if is_staying(core, member) {
        return false;
    }
    let gone = || -> Result<bool, Error> {
        let view = core.shared.store.state.view().map_err(Error::storage)?;
        let given = member.0 <= Meta::read(&*view).map_err(Error::storage)?.members;
        Ok(given && record::get::<Member>(&*view, &member.0.to_be_bytes()).map_err(Error::storage)?.is_none())
    };
    gone().unwrap_or(false)
}

/// Logs the removal once this member has learned of it.
pub(crate) async fn log_removal(core: Arc<MemberCore>) {
    let mut removed = core.peers.removal().removed();
    if removed.wait_for(|removed| *removed).await.is_ok() {
        tracing::error!(
            member = %core.shared.identity.member,
            "this member was removed from the Raft group and serves no requests; stop it, and rejoin with a \
             new token and an empty data directory"
        );
    }
}
