//! Compares a cluster's nodes with the settings that its users see.

use drivers_core::{DesiredCluster, Error};
use model::nodegroup::NodeGroup;

use crate::{
    definitions::{control_plane, definition, kubelet_tls, kubelet_tls::Level, zones},
    records::{groups, slot::Slot, state::State},
};
/// Whether a node of `group` has the image of an unfinished upgrade.
pub(super) fn has_other_image(desired: &DesiredCluster, group: &NodeGroup, slot: &Slot) -> bool {
    slot.machine.group == group.name && slot.machine.image != groups::image_of(desired, group)
}

/// Names the first group whose nodes do not match.
pub(crate) fn first(desired: &DesiredCluster, state: &State) -> Option<String> {
    desired
        .groups
        .iter()
        .find_map(|group| Some(format!("{} has {}", group.name, of_group(desired, group, state)?)))
}

fn of_group(desired: &DesiredCluster, group: &NodeGroup, state: &State) -> Option<String> {
    let serving = state.slots.values().map(Slot::serving);
    let nodes = Vec::from_iter(serving.filter(|slot| slot.machine.group == group.name));
    let kept = Vec::from_iter(nodes.iter().copied().filter(|slot| slot.is_kept()));
    let wanted = definition::of(desired, group);
    let list = zones::of(desired, group).unwrap_or_default();
    let encrypts = control_plane::should_encrypt(desired);
    let kubelets = kubelet_tls::level(desired).unwrap_or(Level::Any);
    let size = groups::size(group);

    let difference = if nodes.iter().any(|slot| has_other_image(desired, group, slot)) {
        "nodes with the image of an unfinished upgrade; finish or undo it"
    } else if nodes.iter().any(|slot| has_other_definition(slot, &wanted)) {
        "nodes with the settings of an unfinished change; repeat or undo it"
    } else if !zones::misplaced(state, &list, &kept, false).is_empty() {
        "nodes that are not spread over its zones; set the list of zones again"
    } else if encrypts && nodes.iter().any(|slot| slot.is_master() && !slot.machine.encrypts()) {
        "nodes that do not encrypt Secrets yet; set the label secrets_encryption again"
    } else if nodes.iter().any(|slot| !slot.has_failed() && kubelet_tls::is_below(state, kubelets, slot)) {
        "nodes that do not follow the label kubelet_certificates yet; set it again"
    } else if kept.len() != size {
        return Some(format!("{} nodes instead of {size}; resize it", kept.len()));
    } else {
        return None;
    };
    Some(difference.to_owned())
}

/// A node from before definitions were recorded has none, and so no other.
fn has_other_definition(slot: &Slot, wanted: &str) -> bool {
    slot.machine.definition.as_ref().is_some_and(|own| own != wanted)
}

/// Fails at the end of a change if a master lacks the settings of `desired`.
pub(crate) fn check_masters(desired: &DesiredCluster, state: &State) -> Result<(), Error> {
    let group = groups::of_masters(desired)?;
    let wanted = definition::of(desired, group);
    for slot in state.masters().map(Slot::serving) {
        // A change that an unfinished upgrade permits leaves that upgrade's masters as they are.
        if has_other_definition(slot, &wanted) && !has_other_image(desired, group, slot) {
            return Err(Error::Refused(format!(
                "{} has got another server since the request; send the change again",
                slot.name()
            )));
        }
    }
    Ok(())
}
