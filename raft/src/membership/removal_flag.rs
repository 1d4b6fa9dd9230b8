//! The error by which peers report a member's removal, and the flag that records it.

use http::HeaderName;
use model::MemberId;
use tokio::sync::watch;
use tonic::{
    Code, Status,
    metadata::{Ascii, MetadataKey, MetadataMap, MetadataValue},
};

/// The response header that holds the id of the removed member.
const REMOVED: HeaderName = HeaderName::from_static("jeroboam-removed");

/// Records whether this member has learned of its removal.
#[derive(Debug)]
pub(crate) struct Removal {
    member: MemberId,
    removed: watch::Sender<bool>,
}

impl Removal {
    pub(crate) fn new(member: MemberId) -> Self {
        Self { member, removed: watch::Sender::new(false) }
    }

    /// Sets the flag if `status` says that this member was removed.
    pub(crate) fn observe(&self, status: &Status) {
        let named =
            status.metadata().get(REMOVED.as_str()).and_then(|value| value.to_str().ok()?.parse().ok());
        if named == Some(self.member.0) {
            self.removed.send_if_modified(|removed| !std::mem::replace(removed, true));
        }
    }

    /// Subscribes to the flag.
    pub(crate) fn removed(&self) -> watch::Receiver<bool> {
        self.removed.subscribe()
    }
}

/// Returns the error for a request from a removed member.
pub(crate) fn refusal(member: MemberId) -> Status {
    let mut headers = MetadataMap::new();
    if let Ok(name) = MetadataKey::<Ascii>::from_bytes(REMOVED.as_str().as_bytes())
        && let Ok(value) = MetadataValue::try_from(member.to_string())
    {
        headers.insert(name, value);
    }
    Status::with_metadata(
        Code::PermissionDenied,
        format!("member {member} was removed from the Raft group"),
        headers,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_members_removal_counts_and_only_once() {
        let removal = Removal::new(MemberId(3));
        let mut removed = removal.removed();
        removal.observe(&Status::permission_denied("member 3 was removed from the Raft group"));
        removal.observe(&refusal(MemberId(2)));
        assert!(!removed.has_changed().unwrap() && !*removed.borrow());
        removal.observe(&refusal(MemberId(3)));
        assert!(removed.has_changed().unwrap() && *removed.borrow_and_update());
        removal.observe(&refusal(MemberId(3)));
        assert!(!removed.has_changed().unwrap());
    }
}
