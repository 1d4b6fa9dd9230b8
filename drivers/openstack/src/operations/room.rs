//! Checks before a rolling replacement that the quota suffices for all of it.

use std::collections::{BTreeMap, btree_map::Entry};

use drivers_core::{Error, Mark, provision::Roll};
use infrastructure::Batch;

use crate::{
    definitions::machines,
    owner::OwnedCluster,
    records::{groups, slot::Slot},
};

/// Fails if a later batch would not fit.
pub(crate) async fn check(owned: &OwnedCluster<'_>, mark: &Mark, roll: Roll<'_>) -> Result<(), Error> {
    let OwnedCluster { state, desired, session, .. } = owned;
    // The cloud's figures then include resources that are about to go.
    let is_in_flux = state.head.operation == mark.operation.to_string()
        || !state.slots.values().all(Slot::has_booted)
        || state.ledger.entries().any(|entry| entry.is_leaving());
    if is_in_flux {
        return Ok(());
    }
    let mut batches: Vec<Batch> = Vec::new();
    let mut successors = BTreeMap::new();
    for node in roll.nodes {
        let ids = std::slice::from_ref(&node.external_id);
        let Some(slot) = state.slots.values().find(|slot| slot.is_among(ids)) else { continue };
        let Some(group) = desired.groups.iter().find(|group| group.name == node.group) else { continue };
        let is_upgraded = roll.to.is_some_and(|to| to.image_id == slot.machine.image);
        let has_surplus = state.of_group(&slot.id.group).count() > groups::size(group);
        if is_upgraded || has_surplus {
            continue;
        }
        let size = if slot.is_master() { 1 } else { roll.rollout.batch_size(&node.group) };
        if let Some(last) =
            batches.last_mut().filter(|last| last.group == node.group && last.old.len() < size)
        {
            last.old.push(slot.machine.node.clone());
            continue;
        }
        let new = match successors.entry(&node.group) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => {
                let image = roll.to.map_or(groups::image_of(desired, group), |to| &to.image_id);
                vacant.insert(
                    machines::machine(
                        session,
                        state.require_config()?,
                        &state.node_specs(),
                        desired,
                        group,
                        image,
                    )
                    .await?,
                )
            }
        };
        batches.push(Batch {
            group: node.group.clone(),
            old: vec![slot.machine.node.clone()],
            new: new.node.clone(),
            surge: roll.rollout.surge_size(&node.group),
        });
    }
    match owned.reconciler().shortage(&batches).await {
        Some(shortage) => Err(Error::Refused(format!(
            "the project's quota is too small, so no node was changed: {shortage}; raise the quota, shrink a \
             group first, or set the label max_surge to 0"
        ))),
        None => Ok(()),
    }
}
