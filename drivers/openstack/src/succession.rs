//! The records of a master between two servers. Pure.
//!
//! ```text
//! Up ──hold──► held ──release──► released ──boot──► Up
//!  ▲             │                 ▲   │
//!  └──reinstate──┘                 └───┘ go back
//! ```
//!
//! A held server keeps serving, and its successor gets no script. Without room for both, a master starts at
//! *released*.

use drivers_core::Error;
use infrastructure::{Change, Role, Stage, gate::Overlap, spec::NodeId};
use model::cluster::master::MIN_MASTERS;
use serde::{Deserialize, Serialize};

use super::state::{Boot, Machine, Slot, State};

/// The most servers that a master gets without a request, and the least time between two.
const MAX_FALLBACKS: u32 = 10;
const FALLBACK_MS: u64 = 300_000;

/// A master as it was before its replacement began.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Former {
    pub slot: Slot,
    /// Set while its server is held.
    pub hold: Option<Overlap>,
    /// The attempts to go back, and the earliest time of the next.
    pub fallbacks: u32,
    pub fallback_ms: u64,
}

impl Slot {
    pub(super) fn hold(&self) -> Option<Overlap> {
        self.former.as_ref()?.hold
    }

    /// The node as Kubernetes knows it: its held server, if it has one.
    pub(super) fn serving(&self) -> &Self {
        self.former.as_ref().filter(|former| former.hold.is_some()).map_or(self, |former| &former.slot)
    }

    /// The node with the last server that has booted.
    pub(super) fn last_booted(&self) -> Option<&Self> {
        if self.boot == Boot::Up { Some(self) } else { self.former.as_ref()?.slot.last_booted() }
    }

    /// Keeps the node's last working state, or with `hold` its present one.
    fn remember(&mut self, hold: Option<Overlap>) {
        let slot = if hold.is_some() {
            self.clone()
        } else {
            Self { former: None, ..self.last_booted().unwrap_or(self).clone() }
        };
        self.former = Some(Box::new(Former { slot, hold, fallbacks: 0, fallback_ms: 0 }));
    }
}

impl Machine {
    /// Takes the version of Kubernetes from `other`.
    pub(super) fn with_release_of(mut self, other: &Self) -> Self {
        self.image = other.image.clone();
        self.node.image = other.node.image.clone();
        self.kube_tag = other.kube_tag.clone();
        self
    }
}

impl State {
    /// Returns the records with the held servers in place of their successors.
    pub(super) fn serving(mut self) -> Self {
        self.slots
            .values_mut()
            .filter(|slot| slot.hold().is_some())
            .for_each(|slot| *slot = slot.serving().clone());
        self
    }

    /// Returns the master that has booted last. After an unfinished upgrade, its image is newer than its
    /// group's.
    pub(super) fn newest_master(&self) -> Option<&Machine> {
        let booted = self.masters().filter_map(Slot::last_booted).max_by_key(|slot| slot.running_ms);
        // After a resync, none may be known to have booted.
        let adopted = || self.masters().find(|slot| self.head.initialized && slot.former.is_none());
        booted.or_else(adopted).map(|slot| &slot.machine)
    }

    /// Returns the masters that have booted, except `leaving`.
    pub(super) fn staying<'a>(&'a self, leaving: &'a [NodeId]) -> impl Iterator<Item = &'a Slot> {
        self.masters().filter(|slot| slot.boot == Boot::Up && !leaving.contains(&slot.id))
    }

    /// Fails if a new server for this master could not get the cluster's state.
    pub(super) fn check_restart(&self, slot: &Slot) -> Result<(), Error> {
        let peers = self.staying(std::slice::from_ref(&slot.id)).count();
        let is_up = slot.boot == Boot::Up;
        let has_peers = peers >= if is_up { MIN_MASTERS as usize - 1 } else { 1 };
        if self.lacks_etcd() || has_peers || (self.is_permanent(slot) && (slot.volume.is_some() || !is_up)) {
            return Ok(());
        }
        let remedy =
            format!("that needs {MIN_MASTERS} masters that have booted, or one with a volume for etcd");
        Err(Error::Refused(format!(
            "cannot replace the server of {} without losing the cluster's state: {remedy}",
            slot.name()
        )))
    }

    /// Whether a successor has come as far as it can while its predecessor is held.
    pub(super) fn is_prepared(&self, slot: &Slot) -> bool {
        let has_called = || self.tokens.values().any(|token| token.node == slot.id && token.claim.is_some());
        match (slot.hold(), &slot.boot) {
            (None, _) | (_, Boot::Failed(_)) => false,
            (_, Boot::Up) => true,
            (Some(Overlap::Port), _) => slot.addresses.fixed.is_some(),
            (Some(Overlap::Server), _) => slot.stage == Stage::Running && has_called(),
        }
    }

    /// Gives a master a new server of this definition. Its present one is deleted, unless there is a `hold`.
    pub(super) fn restart(
        &mut self,
        id: &NodeId,
        machine: Machine,
        hold: Option<Overlap>,
        now_ms: u64,
    ) -> Result<(), Error> {
        let is_permanent = self.slots.get(id).is_some_and(|slot| self.is_permanent(slot));
        self.change(
            now_ms,
            &if hold.is_some() { self.ledger.hold(id) } else { self.ledger.retire(id, is_permanent) },
        )?;
        self.change(now_ms, &Role::of_node(id).map(Change::Retry))?;
        if let Some(slot) = self.slots.get_mut(id) {
            if self.head.initialized {
                slot.remember(hold);
            }
            slot.machine = machine;
            slot.operation = self.head.operation.clone();
            slot.boot = Boot::Waiting;
        }
        self.head.settled_ms = None;
        Ok(())
    }

    /// Lets a held server be deleted, and its successor boot.
    pub(super) fn release(&mut self, id: &NodeId, now_ms: u64) -> Result<(), Error> {
        self.change(
            now_ms,
            &Vec::from_iter(self.ledger.held(id).map(|entry| Change::Release(entry.serial))),
        )?;
        self.slots.entry(id.clone()).and_modify(|slot| slot.remember(None));
        self.head.settled_ms = None;
        Ok(())
    }

    /// Deletes the successor of a held server.
    pub(super) fn reinstate(&mut self, id: &NodeId, now_ms: u64) -> Result<(), Error> {
        let held = self.ledger.held(id).map(|entry| Change::Reinstate(entry.serial));
        self.change(now_ms, &Vec::from_iter(self.ledger.retire(id, false).into_iter().chain(held)))?;
        self.slots.entry(id.clone()).and_modify(|slot| *slot = slot.serving().clone());
        self.head.settled_ms = None;
        Ok(())
    }

    /// Returns the time from which a master whose new server has failed can go back. One of several that has
    /// started its script may be a member of etcd, and is left to the user.
    pub(super) fn fallback_ms(&self, slot: &Slot) -> Option<u64> {
        let former = slot
            .former
            .as_ref()
            .filter(|former| former.hold.is_none() && former.fallbacks < MAX_FALLBACKS)?;
        let is_safe = slot.server.is_none() || (self.is_permanent(slot) && self.restoring().is_none());
        (slot.has_failed() && is_safe).then_some(former.fallback_ms)
    }

    /// Gives a master a server of the definition with which it has last booted, in a version that the other
    /// masters accept.
    pub(super) fn go_back(&mut self, slot: &Slot, now_ms: u64) -> Result<(), Error> {
        let Some(former) = slot.former.as_deref().cloned() else { return Ok(()) };
        let release = self.newest_master().filter(|_| self.restoring().is_none()).unwrap_or(&slot.machine);
        self.restart(&slot.id, former.slot.machine.clone().with_release_of(release), None, now_ms)?;
        // The new options may be the cause. The next operation derives them from its labels again.
        if let Some((proven, config)) =
            self.config.as_mut().and_then(|config| Some((config.proven.take()?, config)))
        {
            (config.options, config.api_server) = *proven;
            config.source = None;
        }
        let former = Former {
            fallbacks: former.fallbacks + 1,
            fallback_ms: now_ms.saturating_add(FALLBACK_MS),
            ..former
        };
        self.slots.entry(slot.id.clone()).and_modify(|slot| slot.former = Some(Box::new(former)));
        Ok(())
    }
}
