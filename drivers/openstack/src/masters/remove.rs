//! Removes masters from a cluster that has too many.

use drivers_core::Error;

use super::{membership, replace::Half, retirement, retirement::Successors};
use crate::{
    owner::OwnedCluster,
    records::{groups, slot::Slot, slots},
};
/// Returns the number of masters beyond the group's size.
pub(crate) fn surplus(owned: &OwnedCluster<'_>) -> usize {
    owned.state.masters().count().saturating_sub(groups::master_count(owned.desired) as usize)
}

/// Takes the masters that `nodes` names through one half of their removal, as far as they are surplus.
pub(crate) async fn named(owned: &mut OwnedCluster<'_>, nodes: &[String], half: Half) -> Result<(), Error> {
    let named = owned.state.masters().filter(|slot| slot.is_among(nodes));
    let leaving = Vec::from_iter(named.take(surplus(owned)).cloned());
    if leaving.is_empty() {
        return Ok(());
    }
    let down = membership::find_down(owned).await?;
    if half == Half::Prepare && surplus(owned) > 1 {
        review_whole_surplus(owned, nodes, &down).await?;
    }
    for slot in leaving {
        let members = membership::of(&owned.state, &down);
        let successors = Successors::from([(slot.id.clone(), None)]);
        let clearance = retirement::review(owned, &successors, &members).await?;
        if half == Half::Finish {
            // While its server still runs, because the last two members have a quorum only together.
            membership::leave_etcd(owned, &slot, &members).await?;
            retirement::give_up(owned, successors, clearance)?;
        }
    }
    Ok(())
}

/// Fails if a later batch would, because stopping halfway would leave an even number of masters.
async fn review_whole_surplus(
    owned: &OwnedCluster<'_>,
    nodes: &[String],
    down: &[String],
) -> Result<(), Error> {
    let mut masters = Vec::from_iter(owned.state.masters());
    slots::sort_for_removal(&mut masters, down);
    masters.sort_by_key(|slot| slot.is_among(nodes));
    let leaving = masters.iter().rev().take(surplus(owned));
    let successors = Successors::from_iter(leaving.map(|slot| (slot.id.clone(), None)));
    retirement::review(owned, &successors, &membership::of(&owned.state, down)).await?;
    Ok(())
}

/// Forgets the further masters that a failed change could not build, and returns whether there were any.
pub(crate) async fn unbuilt(owned: &mut OwnedCluster<'_>) -> bool {
    let is_unbuilt = |slot: &&Slot| slot.has_failed() && slot.server.is_none() && slot.former.is_none();
    let unbuilt = owned.state.masters().filter(is_unbuilt).take(surplus(owned));
    let unbuilt = Vec::from_iter(unbuilt.map(|slot| slot.id.clone()));
    // A working API shows that etcd does not need them.
    if unbuilt.is_empty() || !owned.api_is_ready().await {
        return false;
    }
    for id in &unbuilt {
        owned.state.remove_master(id);
    }
    true
}
