//! The alarms of this member that Raft does not know. `jeroboam status` and the metrics both show them.

use std::sync::Weak;

use raft::Handle;
use secrets::Keyring;

use crate::{discovery::LocalPeer, encryption};

/// The sources of those alarms.
#[derive(Clone)]
pub(crate) struct Alarms {
    pub(crate) keyring: Option<Keyring>,
    pub(crate) discovery: Weak<LocalPeer>,
}

impl Alarms {
    /// Returns each kind of alarm, with its message while it is raised.
    pub(crate) fn check(&self, handle: &Handle) -> [(&'static str, Option<String>); 2] {
        [
            ("master_key", encryption::alarm(self.keyring.as_ref(), handle)),
            ("other_group", self.discovery.upgrade().and_then(|local| local.alarm())),
        ]
    }
}
