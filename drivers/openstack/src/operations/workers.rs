//! Adds nodes to groups, and replaces workers.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::Error;
use model::{id::OperationId, nodegroup::NodeGroup, template::TemplateSpec};

use crate::{
    base::MAX_NODES,
    definitions::{definition, machines, zones, zones::Spread},
    masters::successor,
    owner::OwnedCluster,
    plans::scaling,
    records::{
        groups,
        head::Shape,
        slot::{MASTERS, Machine, Slot},
    },
};
fn is_of_workers(group: &NodeGroup) -> bool {
    groups::prefix(group) != MASTERS
}

/// The new nodes of one group.
struct Addition<'a> {
    group: &'a NodeGroup,
    image: &'a str,
    /// Whether they keep out of zones that have lately failed.
    avoids_zones: bool,
    /// If they are added [early](super::early), the operation that asks for them, and their number.
    queued: Option<(OperationId, usize)>,
}

/// Adds the workers that keep each group at its size without those that leave, with the image of `to`, or
/// else of their group.
pub(super) async fn surge(
    owned: &mut OwnedCluster<'_>,
    leaves: impl Fn(&Slot) -> bool,
    to: Option<&TemplateSpec>,
) -> Result<(), Error> {
    let desired = owned.desired;
    for group in desired.groups.iter().filter(|group| is_of_workers(group)) {
        if owned.state.of_group(&groups::prefix(group)).any(&leaves) {
            let image = to.map_or(groups::image_of(desired, group), |to| &to.image_id);
            fill(owned, Addition { group, image, avoids_zones: false, queued: None }, &leaves).await?;
        }
    }
    Ok(())
}

/// Adds the workers that a group lacks, with the image of `to`, or else its own.
pub(super) async fn refill(
    owned: &mut OwnedCluster<'_>,
    name: &str,
    to: Option<&TemplateSpec>,
) -> Result<(), Error> {
    let desired = owned.desired;
    let Some(group) = desired.groups.iter().find(|group| group.name == name) else { return Ok(()) };
    let image = to.map_or(groups::image_of(desired, group), |to| &to.image_id);
    fill(owned, Addition { group, image, avoids_zones: false, queued: None }, |_| false).await
}

/// Gives a group the `count` further nodes that the operation `queued` asks for.
pub(super) async fn add_early(
    owned: &mut OwnedCluster<'_>,
    group: &NodeGroup,
    count: u32,
    queued: OperationId,
) -> Result<(), Error> {
    let image = groups::image_of(owned.desired, group);
    let queued = Some((queued, count as usize));
    fill(owned, Addition { group, image, avoids_zones: true, queued }, |_| false).await
}

/// Adds nodes to every group that is below its size.
pub(super) async fn grow(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    replace(owned, |_| false).await
}

/// Removes the selected workers, and brings every group to its size.
pub(crate) async fn replace(
    owned: &mut OwnedCluster<'_>,
    selects: impl Fn(&Slot) -> bool,
) -> Result<(), Error> {
    // They are fixed first, because `selects` may apply to their successors too.
    let selected = owned.state.slots.values().filter(|slot| !slot.is_master() && selects(slot));
    let leaving = BTreeSet::from_iter(selected.map(|slot| slot.id.clone()));
    let leaves = |slot: &Slot| leaving.contains(&slot.id);
    let desired = owned.desired;
    for group in &desired.groups {
        let image = groups::image_of(desired, group);
        // Masters keep their spread, or one zone could get a quorum of them.
        fill(owned, Addition { group, image, avoids_zones: is_of_workers(group), queued: None }, leaves)
            .await?;
    }
    owned.state.remove_workers(leaves);
    if scaling::is_enabled(&desired.spec) {
        record_shapes(owned).await?;
    }
    Ok(())
}

/// Adds the nodes that a group lacks without those that leave.
async fn fill(
    owned: &mut OwnedCluster<'_>,
    addition: Addition<'_>,
    leaves: impl Fn(&Slot) -> bool,
) -> Result<(), Error> {
    let Addition { group, image, avoids_zones, queued } = addition;
    let desired = owned.desired;
    let prefix = groups::prefix(group);
    let slots = owned.state.of_group(&prefix);
    let missing = match queued {
        // The group's other nodes include the running operation's successors.
        Some((_, count)) => count.saturating_sub(slots.filter(|slot| slot.is_early).count()),
        None => groups::size(group)
            .saturating_sub(slots.filter(|slot| !leaves(slot) && !slot.is_hidden()).count()),
    };
    if missing == 0 {
        return Ok(());
    }
    let total = groups::total_size(desired);
    if total.saturating_add(queued.map_or(0, |(_, count)| count)) > MAX_NODES as usize {
        return Err(Error::Refused(format!(
            "a cluster of the driver openstack can have at most {MAX_NODES} nodes"
        )));
    }
    let config = owned.state.require_config()?;
    let volume_zones = config.volume_zones.clone();
    let machine = if is_of_workers(group) {
        machines::machine(&owned.session, config, &owned.state.node_specs(), desired, group, image).await?
    } else {
        successor::define(owned, None, None).await?
    };
    let state = &mut owned.state;
    let mut spread =
        Spread::new(&zones::of(desired, group)?, state.of_group(&prefix).map(|slot| &slot.machine));
    for slot in state.of_group(&prefix).filter(|slot| leaves(slot)) {
        spread.vacate(&slot.machine);
    }
    if avoids_zones {
        spread.avoid(state, &machine.node.flavor.id);
    }
    let cluster = format!("jeroboam-{}", desired.id);
    for _ in 0..missing {
        let id = state.add(&cluster, &prefix, spread.place(machine.clone(), &volume_zones));
        if let Some((queued, _)) = queued
            && let Some(slot) = state.slots.get_mut(&id)
        {
            slot.operation = queued.to_string();
            slot.is_early = true;
        }
    }
    Ok(())
}

/// Stores for the autoscaler what a new node of each group would be.
pub(crate) async fn record_shapes(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    let desired = owned.desired;
    let mut shapes = BTreeMap::new();
    for group in desired.groups.iter().filter(|group| is_of_workers(group) && !group.leaves()) {
        let prefix = groups::prefix(group);
        let stored = owned.state.head.shapes.get(&prefix).cloned();
        let Some(mut shape) = find_shape(owned, group, stored).await? else { continue };
        let labels = groups::active_labels(desired, group);
        let resources = labels::NODE_RESOURCES.list(&labels)?.into_iter().filter_map(labels::resource);
        shape.resources = resources.map(|(name, amount)| (name.to_owned(), amount)).collect();
        shapes.insert(prefix, shape);
    }
    owned.state.head.shapes = shapes;
    Ok(())
}

/// Asks the cloud only if neither the stored shape nor the newest node has the group's definition.
async fn find_shape(
    owned: &OwnedCluster<'_>,
    group: &NodeGroup,
    stored: Option<Shape>,
) -> Result<Option<Shape>, Error> {
    let desired = owned.desired;
    let wanted = Some(definition::of(desired, group));
    let newest = owned.state.of_group(&groups::prefix(group)).last().map(|slot| shape_of(&slot.machine));
    // The flavor of a node of Cluster API was recorded without its size.
    let fits = |shape: &Shape| shape.definition == wanted && shape.flavor.cores > 0;
    if let Some(known) = stored.into_iter().chain(newest).find(fits) {
        return Ok(Some(known));
    }
    let image = groups::image_of(desired, group);
    let existing = owned.state.node_specs();
    match machines::machine(&owned.session, owned.state.require_config()?, &existing, desired, group, image)
        .await
    {
        Ok(machine) => Ok(Some(shape_of(&machine))),
        // An empty group whose flavor is gone stops no other.
        Err(Error::Refused(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

fn shape_of(machine: &Machine) -> Shape {
    Shape {
        flavor: machine.node.flavor.clone(),
        // The next node of a spread group may get any of its zones.
        zone: if machine.is_spread { None } else { machine.node.zone.clone() },
        resources: BTreeMap::new(),
        reserves_resources: machine.reserves_resources,
        definition: machine.definition.clone(),
    }
}
