//! The alarms of this member that Raft does not know. `jeroboam status` and the metrics both show them.

use std::sync::Weak;

use model::MemberId;
use raft::Handle;
use secrets::Keyring;

use crate::server::{discovery::LocalPeer, encryption};

/// The sources of those alarms.
#[derive(Clone)]
pub(crate) struct Alarms {
    pub(crate) keyring: Option<Keyring>,
    pub(crate) discovery: Weak<LocalPeer>,
}

impl Alarms {
    /// Returns each kind of alarm that can be checked now, with its message while it is raised.
    pub(crate) fn check(&self, handle: &Handle) -> Vec<(&'static str, Option<String>)> {
        let key = encryption::current_key(handle)
            .map(|key| ("master_key", self.missing_key(&key, handle.member())));
        let group = self.discovery.upgrade().map(|local| ("other_group", local.alarm()));
        key.into_iter().chain(group).collect()
    }

    fn missing_key(&self, key: &String, member: MemberId) -> Option<String> {
        let is_missing =
            !key.is_empty() && self.keyring.as_ref().is_none_or(|keyring| !keyring.names().contains(key));
        // A member without any key watches no file.
        let restart = if self.keyring.is_none() { ", and restart it" } else { "" };
        is_missing.then(|| {
            format!(
                "member {member} lacks the master key {key}, and cannot decrypt; give it another member's \
                 key{restart}"
            )
        })
    }
}
