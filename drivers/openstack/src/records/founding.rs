//! Lets the masters of a wake-up start etcd together, each from its own copy of the snapshot.
//!
//! Otherwise the first master starts alone, and the others join one by one, which takes longer than in a
//! creation: etcd sends each of them the restored data, and each then waits for a timeout.
//!
//! Such masters are *founders*. Their list is committed before any gets its script, and never changes. A
//! founder is one server, because another with an empty log must not vote in its name. The restore is pending
//! until a majority of them has booted, so a founder that fails later is like a master that has failed to join.

use infrastructure::spec::NodeId;
use serde::{Deserialize, Serialize};

use super::{slot::Slot, state::State};

/// The time for which the first master waits for the others, before it starts alone.
const PATIENCE_MS: u64 = 60_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Founding {
    /// No master gets its script yet.
    Awaited {
        /// The time at which a master was first seen to ask for it.
        since_ms: Option<u64>,
    },
    Begun(Founders),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Founders {
    pub members: Vec<Founder>,
    /// The time of the decision. All founders raise etcd's revision by it, and make their IDs from it.
    pub wall_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Founder {
    pub node: NodeId,
    pub name: String,
    pub server: String,
    pub address: String,
}

impl Founder {
    fn of(slot: &Slot) -> Option<Self> {
        Some(Self {
            node: slot.id.clone(),
            name: slot.name(),
            server: slot.server.clone()?,
            address: slot.addresses.fixed.clone()?,
        })
    }
}

impl Founders {
    pub(crate) fn include(&self, slot: &Slot) -> bool {
        Founder::of(slot).is_some_and(|founder| self.members.contains(&founder))
    }

    /// Whether the founders that `counts` selects are a quorum of etcd.
    pub(crate) fn have_majority(&self, state: &State, counts: impl Fn(&Slot) -> bool) -> bool {
        let selected = state.masters().filter(|slot| self.include(slot) && counts(slot));
        2 * selected.count() > self.members.len()
    }

    /// Returns the value of etcd's flag `--initial-cluster`.
    pub(crate) fn initial_cluster(&self) -> String {
        let peer = |founder: &Founder| format!("{}=https://{}:2380", founder.name, founder.address);
        Vec::from_iter(self.members.iter().map(peer)).join(",")
    }
}

impl State {
    fn founding(&self) -> Option<&Founding> {
        self.head.restore.as_ref()?.founding.as_ref()
    }

    /// Returns the founders of the last restore, also after its end.
    pub(crate) fn founders(&self) -> Option<&Founders> {
        match self.founding()? {
            Founding::Begun(founders) => Some(founders),
            Founding::Awaited { .. } => None,
        }
    }

    /// Returns the founders, if this node is one of them.
    pub(crate) fn founders_with(&self, slot: &Slot) -> Option<&Founders> {
        self.founders().filter(|founders| founders.include(slot))
    }

    /// Returns the founders until a majority of them has booted.
    pub(crate) fn pending_founders(&self) -> Option<&Founders> {
        self.restoring().and(self.founders())
    }

    /// Whether workers may join data that the next restore would discard.
    pub(crate) fn admits_workers_early(&self) -> bool {
        self.pending_founders().is_some() && self.restoring().is_some_and(|restore| restore.admits_workers)
    }

    pub(crate) fn awaits_founders(&self) -> bool {
        self.restoring().is_some() && matches!(self.founding(), Some(Founding::Awaited { .. }))
    }

    /// Names the founders once all masters have asked for their scripts. If one has failed or is late, the
    /// first master starts alone instead.
    pub(crate) fn choose_founders(&mut self, now_ms: u64, wall_ms: u64) {
        let Some(&Founding::Awaited { since_ms }) = self.founding() else { return };
        let has_asked =
            |slot: &&Slot| self.tokens.values().any(|token| token.node == slot.id && token.claim.is_some());
        let members = Vec::from_iter(self.masters().filter(has_asked).filter_map(Founder::of));
        let is_late = since_ms.is_some_and(|since_ms| now_ms.saturating_sub(since_ms) >= PATIENCE_MS);
        let founding = if self.masters().any(Slot::has_failed) {
            None
        } else if members.len() == self.masters().count() {
            Some(Founding::Begun(Founders { members, wall_ms }))
        } else if is_late {
            None
        } else {
            let has_any_asked = !members.is_empty();
            Some(Founding::Awaited { since_ms: since_ms.or(has_any_asked.then_some(now_ms)) })
        };
        if let Some(restore) = &mut self.head.restore {
            restore.founding = founding;
        }
    }
}
