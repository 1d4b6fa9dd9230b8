//! The edits of the records that take a master from one [phase](super::phase) to the next. Pure.

use drivers_core::Error;
use infrastructure::{Change, Role, gate::Overlap, spec::NodeId};

use super::membership;
use crate::records::{
    slot::{Boot, Former, Machine, Slot},
    state::State,
};
/// The least time between two rollbacks of a master.
const FALLBACK_MS: u64 = 300_000;

/// Keeps the master's last working state, or with an `overlap` its present one.
fn remember(state: &mut State, id: &NodeId, overlap: Option<Overlap>) {
    let awaits_expulsions = overlap.is_none() && membership::may_have_several_dead(state);
    let Some(slot) = state.slots.get_mut(id) else { return };
    let before = match overlap {
        Some(_) => slot.clone(),
        None => Slot { former: None, ..slot.last_booted().unwrap_or(slot).clone() },
    };
    slot.former =
        Some(Box::new(Former { slot: before, overlap, fallbacks: 0, fallback_ms: 0, awaits_expulsions }));
}

/// Gives a master a new server of this definition. With an `overlap` its present one becomes outgoing, and
/// otherwise it is deleted.
pub(super) fn restart(
    state: &mut State,
    id: &NodeId,
    machine: Machine,
    overlap: Option<Overlap>,
    now_ms: u64,
) -> Result<(), Error> {
    let is_permanent = state.slots.get(id).is_some_and(|slot| state.is_permanent(slot));
    let changes = match overlap {
        Some(_) => state.ledger.mark_outgoing(id),
        None => state.ledger.retire(id, is_permanent),
    };
    state.change(now_ms, &changes)?;
    state.change(now_ms, &Role::of_node(id).map(Change::Retry))?;
    // Before the first boot there is nothing to roll back to.
    if state.head.initialized {
        remember(state, id, overlap);
    }
    if let Some(slot) = state.slots.get_mut(id) {
        slot.machine = machine;
        slot.operation = state.head.operation.clone();
        slot.boot = Boot::Waiting;
        slot.is_expelled = false;
    }
    state.head.settled_ms = None;
    Ok(())
}

/// Lets an outgoing server be deleted, and its successor boot.
pub(super) fn release(state: &mut State, id: &NodeId, now_ms: u64) -> Result<(), Error> {
    let changes = Vec::from_iter(state.ledger.outgoing(id).map(|entry| Change::Release(entry.serial)));
    state.change(now_ms, &changes)?;
    remember(state, id, None);
    state.head.settled_ms = None;
    Ok(())
}

/// Deletes the successor of an outgoing server, which stays.
pub(super) fn reinstate(state: &mut State, id: &NodeId, now_ms: u64) -> Result<(), Error> {
    let mut changes = state.ledger.retire(id, false);
    changes.extend(state.ledger.outgoing(id).map(|entry| Change::Reinstate(entry.serial)));
    state.change(now_ms, &changes)?;
    if let Some(slot) = state.slots.get_mut(id) {
        *slot = slot.serving().clone();
    }
    state.head.settled_ms = None;
    Ok(())
}

/// Records that a dead master leaves etcd and the pool. Its server stays until the master is replaced.
pub(super) fn expel(state: &mut State, id: &NodeId) {
    let Some(slot) = state.slots.get_mut(id) else { return };
    slot.is_expelled = true;
    if !slot.has_failed() {
        slot.boot = Boot::Failed("it was down while another master joined, and has left etcd".to_owned());
    }
    state.head.settled_ms = None;
}

/// Gives a master a server of the definition with which it has last booted, in a version that the other
/// masters accept.
pub(super) fn roll_back(state: &mut State, slot: &Slot, now_ms: u64) -> Result<(), Error> {
    let Some(former) = slot.former.as_deref() else { return Ok(()) };
    let release = match state.newest_master() {
        Some(newest) if state.restoring().is_none() => newest,
        // In a restore, the successor's version is the one that was checked against the snapshot.
        _ => &slot.machine,
    };
    let machine = former.slot.machine.clone().with_release_of(release);
    if machine.zone() != slot.machine.zone() {
        drop_empty_volume(state, &former.slot, now_ms)?;
    }
    restart(state, &slot.id, machine, None, now_ms)?;
    // The new options may be the cause. The next operation derives them from its labels again.
    if let Some(config) = &mut state.config
        && let Some(proven) = config.proven.take()
    {
        config.options = proven.options;
        config.api_server = proven.api_server;
        if let Some(proxies) = config.proven_proxies.take() {
            config.proxies = proxies;
        }
        config.source = None;
    }
    if let Some(next) = state.slots.get_mut(&slot.id).and_then(|slot| slot.former.as_mut()) {
        next.slot = former.slot.clone();
        next.fallbacks = former.fallbacks + 1;
        next.fallback_ms = now_ms.saturating_add(FALLBACK_MS);
    }
    Ok(())
}

/// Gives up the volume that a restore has created for the successor of `former`. It would not attach in
/// another zone.
fn drop_empty_volume(state: &mut State, former: &Slot, now_ms: u64) -> Result<(), Error> {
    let Some(volume) = state.ledger.live(&Role::DataVolume(former.id.clone())) else { return Ok(()) };
    let is_empty = state.restoring().is_some() && volume.id != former.volume;
    if is_empty {
        let change = Change::Condemn(volume.serial);
        state.change(now_ms, &[change])?;
    }
    Ok(())
}
