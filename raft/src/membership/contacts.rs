//! The members that a joining member may ask.
//!
//! A token names the members at the time of its creation. They may be down or replaced when it is used, so
//! the list also takes the members that a contact names and those that call this member.

use model::MemberId;
use tokio::sync::watch;

/// More contacts are ignored.
const MAX_CONTACTS: usize = 256;

/// A member and its peer address.
#[derive(Clone, Debug)]
pub(crate) struct Contact {
    pub(crate) member: MemberId,
    pub(crate) address: String,
}

/// A list that only grows. It is `None` unless a join is in progress.
#[derive(Debug, Default)]
pub(crate) struct Contacts(watch::Sender<Option<Vec<Contact>>>);

impl Contacts {
    /// Begins to collect contacts.
    pub(crate) fn open(&self) -> watch::Receiver<Option<Vec<Contact>>> {
        self.0.send_replace(Some(Vec::new()));
        self.0.subscribe()
    }

    pub(crate) fn close(&self) {
        self.0.send_replace(None);
    }

    pub(crate) fn add(&self, member: MemberId, address: &str) {
        self.0.send_if_modified(|contacts| {
            let Some(contacts) = contacts else { return false };
            let is_known = contacts.iter().any(|known| known.member == member && known.address == address);
            if is_known || contacts.len() >= MAX_CONTACTS {
                return false;
            }
            contacts.push(Contact { member, address: address.to_owned() });
            true
        });
    }
}
