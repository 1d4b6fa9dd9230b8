//! Detects a member 1 that has lost its disk and was bootstrapped again.
//!
//! Such a member would lead an empty Raft group and acknowledge writes that the real group never sees, under
//! the same log ids as the real first entries. Its disk holds no evidence, but the other members keep calling
//! its address. So a bootstrap first listens for them, and a later call stops the member. The node keeps a
//! record outside the data directory, so this matters only if the whole host was lost.
//!
//! Certificates give both groups the same id. A random founding id, in join tokens and in every request,
//! keeps them from merging. A member that joined through an older release has none, and is accepted by all.

use model::{MemberId, meta::Meta};
use storage::Repair;
use tonic::Status;

use crate::{Error, member_core::MemberCore};

/// Puts the stored founding id to use. The only member of a Raft group draws one if there is none.
pub(crate) fn establish_founding(core: &MemberCore, alone: bool) -> Result<(), Error> {
    let mut directory = core.shared.store.directory();
    if alone && directory.identity().founding.is_none() {
        directory.set_founding(core.shared.platform.rng.uuid()).map_err(Error::storage)?;
    }
    if let Some(founding) = directory.identity().founding {
        core.peers.founding().get_or_init(|| founding);
    }
    Ok(())
}

/// Returns the error for a request with another founding id.
pub(crate) fn refuse_other_group(core: &MemberCore, from: MemberId, is_raft: bool) -> Status {
    if is_raft {
        detect(core, from);
    }
    Status::permission_denied(
        "this member belongs to another Raft group, which was bootstrapped with the same certificates",
    )
}

/// Stops this member if a Raft request from `from` proves that another member 1 has existed at its address.
/// Returns whether it does.
pub(crate) fn detect(core: &MemberCore, from: MemberId) -> bool {
    let shared = &core.shared;
    if shared.identity.member != MemberId(1) || core.is_member(from) {
        return false;
    }
    // Only a group that has never assigned a second member id can have no former member that still calls.
    let Ok(view) = shared.store.state.view() else { return false };
    if !Meta::read(&*view).is_ok_and(|meta| meta.members <= 1) {
        return false;
    }
    let reason = format!(
        "member {from} of an existing Raft group calls member 1 at this address, but this data directory \
         belongs to a new one. If member 1 has lost its disk, run `jeroboam member remove 1` on another \
         member, empty this directory, and join with a token from `jeroboam member add` instead of \
         bootstrapping. For a new Raft group, stop the old members first and empty this directory"
    );
    let repair = Repair { reason: reason.clone(), certain: true };
    if let Err(error) = shared.store.directory().mark_for_repair(&repair) {
        tracing::error!(%error, "failed to mark the data directory");
    }
    shared.fail(&reason);
    true
}
