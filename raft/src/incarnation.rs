//! Keeps a member from using an incarnation twice.
//!
//! A proposal is identified by its member, incarnation and sequence number. A member that starts from an older copy of its directory counts up to
//! an incarnation that it has used before, and apply would respond to its proposals with the outcomes of earlier ones.
//!
//! The probe at start ([`crate::repair`]) usually finds this, and the member skips ahead. If the peers were unreachable then, the member finds the
//! earlier proposals in the log or in a snapshot. It then stops, because the rest of the process already uses the number, and skips at its restart.

use std::sync::{
    Mutex, PoisonError,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use model::{MemberId, View, meta::Meta};
use storage::Repair;
use tokio::time::Instant;

use crate::{
    Consistency, Error,
    inner::{Inner, Shared},
};

/// This start's number.
#[derive(Debug)]
pub(crate) struct Incarnation {
    /// Changes only before the member's handle exists.
    number: AtomicU64,
    /// Whether an up-to-date state showed no proposal under the number.
    verified: AtomicBool,
    verifying: Mutex<()>,
}

impl Incarnation {
    pub(crate) const fn new(number: u64) -> Self {
        Self { number: AtomicU64::new(number), verified: AtomicBool::new(false), verifying: Mutex::new(()) }
    }

    pub(crate) fn get(&self) -> u64 {
        self.number.load(Ordering::Relaxed)
    }
}

/// The incarnation of the latest proposal of `member` that was applied; 0 if there is none.
pub(crate) fn latest(view: &(impl View + ?Sized), member: MemberId) -> Result<u64, Error> {
    let meta = Meta::read(view).map_err(Error::storage)?;
    Ok(meta.latest.iter().find(|origin| origin.member == member.0).map_or(0, |origin| origin.incarnation))
}

/// Moves this start to an incarnation above `used`.
pub(crate) fn skip(shared: &Shared, used: u64) -> Result<(), Error> {
    let mut folder = shared.folder();
    folder.skip_incarnations(used).map_err(Error::storage)?;
    shared.incarnation.number.store(folder.identity().incarnation, Ordering::Relaxed);
    Ok(())
}

/// Stops the member, which has met a proposal of its own number that it did not make.
pub(crate) fn reused(shared: &Shared, used: u64) -> Error {
    let reason = format!("the data directory has gone back to an older state: the cluster has seen incarnation {used} of this member");
    let recorded = {
        let mut folder = shared.folder();
        folder.mark_for_repair(&Repair { reason: reason.clone(), certain: true }).and_then(|()| folder.skip_incarnations(used))
    };
    let reason = match recorded {
        Ok(()) => format!("{reason}; start it again, and its peers repair it"),
        Err(error) => format!("{reason}; {error}"),
    };
    shared.end(&reason);
    Error::Fatal(reason)
}

/// Must succeed before a proposal is made. Only the first call of a start costs anything: one linearizable read.
pub(crate) async fn verify(inner: &Inner, deadline: Instant) -> Result<(), Error> {
    let shared = &inner.shared;
    let Incarnation { verified, verifying, .. } = &shared.incarnation;
    if verified.load(Ordering::Acquire) {
        return Ok(());
    }
    let reading = Box::pin(inner.read(Consistency::Linearizable, deadline)).await?;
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
