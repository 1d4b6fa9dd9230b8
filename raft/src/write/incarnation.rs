//! Keeps a member from using an incarnation twice.
//!
//! A proposal is identified by its member, incarnation and sequence number. A member that starts from an
//! older copy of its directory counts up to an incarnation that it has used before, and apply would respond
//! to its proposals with the outcomes of earlier ones.
//!
//! The probe at start ([`crate::store::repair`]) usually finds this, and the member skips ahead. If the peers
//! were unreachable then, the member finds the earlier proposals in the log or in a snapshot. It then stops,
//! because the rest of the process already uses the number, and skips at its restart.

use std::sync::{PoisonError, atomic::Ordering};

use model::{MemberId, View, meta::Meta};
use storage::Repair;
use tokio::time::Instant;

use crate::{Consistency, Error, member_core::MemberCore, shared::Shared, write::state::Incarnation};

/// Returns the incarnation of the latest applied proposal of `member`, or 0 if there is none.
pub(crate) fn latest(view: &(impl View + ?Sized), member: MemberId) -> Result<u64, Error> {
    let meta = Meta::read(view).map_err(Error::storage)?;
    Ok(meta.latest.iter().find(|origin| origin.member == member.0).map_or(0, |origin| origin.incarnation))
}

/// Moves this start to an incarnation above `used`.
pub(crate) fn skip(shared: &Shared, used: u64) -> Result<(), Error> {
    let mut directory = shared.store.directory();
    directory.skip_incarnations(used).map_err(Error::storage)?;
    shared.write.incarnation.number.store(directory.identity().incarnation, Ordering::Relaxed);
    Ok(())
}

/// Stops the member after it has found a proposal with its incarnation that this process did not make.
pub(crate) fn reused(shared: &Shared, used: u64) -> Error {
    let reason = format!(
        "the data directory has gone back to an older state: the Raft group has seen incarnation {used} of \
         this member"
    );
    let recorded = {
        let mut directory = shared.store.directory();
        directory
            .mark_for_repair(&Repair { reason: reason.clone(), certain: true })
            .and_then(|()| directory.skip_incarnations(used))
    };
    let reason = match recorded {
        Ok(()) => format!("{reason}; start it again, and its peers repair it"),
        Err(error) => format!("{reason}; {error}"),
    };
    shared.fail(&reason);
    Error::Fatal(reason)
}

/// Must succeed before a proposal is made. The first call after a start costs one linearizable read; later
/// calls are free.
pub(crate) async fn verify(core: &MemberCore, deadline: Instant) -> Result<(), Error> {
    let shared = &core.shared;
    let Incarnation { verified, verifying, .. } = &shared.write.incarnation;
    if verified.load(Ordering::Acquire) {
        return Ok(());
    }
    let reading = Box::pin(core.read(Consistency::Linearizable, deadline)).await?;
    // Another write may have passed meanwhile, and be in this view.
    let _one_at_a_time = verifying.lock().unwrap_or_else(PoisonError::into_inner);
    if !verified.load(Ordering::Acquire) {
        let used = latest(&*reading.view, shared.identity.member)?;
        if used >= shared.incarnation() {
            return Err(reused(shared, used));
        }
        verified.store(true, Ordering::Release);
    }
    Ok(())
}
