//! Clears up after a replacement that has stopped or failed.

use drivers_core::Error;
use openstack_client::Collection;

use super::{phase::Phase, succession};
use crate::{
    base::errors::failed,
    owner::OwnedCluster,
    records::{slot::Slot, state::State},
};
/// The most servers that a master gets without a request.
const MAX_FALLBACKS: u32 = 10;

/// Ends the overlaps of an operation that has ended. The outgoing servers stay, unless all are gone: their
/// successors are then all that is left.
pub(crate) async fn end_overlaps(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    let masters = Vec::from_iter(owned.state.masters().filter(|slot| slot.overlap().is_some()).cloned());
    let mut any_exists = false;
    for slot in &masters {
        let Some(id) = &slot.serving().server else { continue };
        let server =
            Collection::SERVERS.show(&owned.session, id, "").await.map_err(failed("a master's server"))?;
        any_exists |= server.is_some_and(|server| server["OS-EXT-STS:task_state"] != "deleting");
    }
    for slot in &masters {
        if any_exists {
            succession::reinstate(&mut owned.state, &slot.id, owned.now_ms)?;
        } else {
            succession::release(&mut owned.state, &slot.id, owned.now_ms)?;
        }
    }
    Ok(())
}

/// Returns the time from which a master whose new server has failed can be rolled back.
pub(crate) fn rollback_ms(state: &State, slot: &Slot) -> Option<u64> {
    let former = slot.former.as_ref()?;
    if Phase::of(state, slot) != Phase::Failed || former.fallbacks >= MAX_FALLBACKS {
        return None;
    }
    // One of several that has started its script may be a member of etcd, and is left to the user.
    let is_safe = slot.server.is_none() || (state.is_permanent(slot) && state.restoring().is_none());
    is_safe.then_some(former.fallback_ms)
}

/// Rolls back the masters whose successors have failed, and returns whether there were any.
pub(crate) async fn roll_back(owned: &mut OwnedCluster<'_>) -> Result<bool, Error> {
    let is_due = |slot: &&Slot| rollback_ms(&owned.state, slot).is_some_and(|due_ms| due_ms <= owned.now_ms);
    let due = Vec::from_iter(owned.state.masters().filter(is_due).cloned());
    // A single master may serve although its script has failed. It is stopped again only to drop new
    // settings: a new version has written to etcd's data by then.
    let should_stay = |slot: &Slot| slot.server.is_some() && !differs_only_in_settings(slot);
    if due.iter().any(should_stay) && owned.api_is_ready().await {
        for slot in owned.state.slots.values_mut() {
            slot.former = None;
        }
        return Ok(false);
    }
    for slot in &due {
        succession::roll_back(&mut owned.state, slot, owned.now_ms)?;
    }
    Ok(!due.is_empty())
}

/// Whether a master has the image of its last server that has booted, and another definition.
fn differs_only_in_settings(slot: &Slot) -> bool {
    slot.last_booted_with_image().is_some_and(|last| last.definition != slot.machine.definition)
}
