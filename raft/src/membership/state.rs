//! The state of membership changes.

use crate::membership::contacts::Contacts;

/// The membership's part of the member's state. The membership itself is in openraft.
#[derive(Default)]
pub(crate) struct MembershipState {
    /// Locked by the leader during a change, so that changes run one at a time.
    pub(crate) changing: tokio::sync::Mutex<()>,
    pub(crate) contacts: Contacts,
}
