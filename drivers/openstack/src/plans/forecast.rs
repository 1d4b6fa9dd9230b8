//! Predicts the servers that an operation creates, replaces and deletes, for dry runs. Pure.

use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::Node;
use model::{
    nodegroup::NodeGroup,
    operation::{Kind, Operation},
    plan::{Server, ServerChange},
    snapshot::Snapshot,
};

use crate::{
    definitions::{machines, zones, zones::Spread},
    records::{
        groups,
        slot::{MASTERS, Slot},
        slots,
        state::State,
    },
    snapshots::snapshot::KnownNodes,
};
fn server(name: String, id: Option<String>, node: &Node) -> Server {
    let volumes =
        [&node.boot_volume, &node.data_volume].into_iter().flatten().map(|volume| volume.size_gb).collect();
    let size = Some((node.flavor.cores, node.flavor.ram_mb)).filter(|(cores, _)| *cores > 0);
    Server {
        name,
        id,
        flavor: node.flavor.id.clone(),
        size,
        zone: node.zone.clone(),
        volumes,
        has_floating_ip: node.floating_ip,
    }
}

/// `desired` is the state that the operation aims at, and `image` that of an upgrade.
pub(crate) fn servers(
    (desired, image): (&DesiredCluster, &str),
    operation: &Operation,
    snapshot: Option<&Snapshot>,
    state: &State,
) -> Result<Vec<ServerChange>, Error> {
    let kind = operation.kind();
    let known = snapshot.map(KnownNodes::in_snapshot).transpose()?;
    let named =
        Vec::from_iter(operation.roll.iter().flat_map(|roll| roll.resume()).map(|node| node.external_id));
    let leaves = |slot: &Slot| match &known {
        Some(known) => slot.is_master() || known.lacks(slot),
        None => slot.is_among(&named) && (kind != Kind::ClusterUpgrade || slot.machine.image != image),
    };
    let mut changes = Vec::new();
    for group in &desired.groups {
        let prefix = groups::prefix(group);
        let (failed, own): (Vec<_>, Vec<_>) =
            state.of_group(&prefix).partition(|slot| slot.has_failed() && !slot.is_master());
        let (mut leaving, mut staying): (Vec<_>, Vec<_>) = own.into_iter().partition(|slot| leaves(slot));
        leaving.sort_by_key(|slot| named.iter().position(|id| *id == slot.external_id()));
        if (kind.leads() || kind == Kind::ClusterChange) && prefix != MASTERS {
            slots::sort_for_removal(&mut staying, &[]);
            leaving.extend(staying.split_off(groups::size(group).min(staying.len())));
        }
        let grows = kind != Kind::ClusterUpgrade || !leaving.is_empty();
        let missing = if grows { groups::size(group).saturating_sub(staying.len()) } else { 0 };
        let batch = operation
            .roll
            .as_ref()
            .map(|roll| roll.batch_max as usize)
            .filter(|max| *max > 0 && known.is_none());
        let batch = if prefix == MASTERS { 1 } else { batch.unwrap_or(usize::MAX) };
        let avoids_zones = known.is_some()
            || (prefix != MASTERS && !matches!(kind, Kind::ClusterUpgrade | Kind::ClusterChange));
        let mut of_group =
            of_group(desired, group, state, &[leaving, failed].concat(), (missing, batch), avoids_zones)?;
        if prefix == MASTERS && operation.restore_zone.is_some() {
            for new in of_group.iter_mut().filter_map(|change| change.new.as_mut()) {
                new.zone.clone_from(&operation.restore_zone);
            }
        }
        changes.extend(of_group);
    }
    Ok(changes)
}

/// Pairs the nodes that leave a group with the `missing` ones. A master's successor has its name.
fn of_group(
    desired: &DesiredCluster,
    group: &NodeGroup,
    state: &State,
    leaving: &[&Slot],
    (missing, batch): (usize, usize),
    avoids_zones: bool,
) -> Result<Vec<ServerChange>, Error> {
    let prefix = groups::prefix(group);
    let mut machine = machines::draft(&[], desired, group, "")?;
    let counts = |slot: &&Slot| slot.is_master() || !slot.has_failed();
    let mut spread = Spread::new(
        &zones::of(desired, group)?,
        state.of_group(&prefix).filter(counts).map(|slot| &slot.machine),
    );
    let node = &mut machine.node;
    node.flavor = state
        .slots
        .values()
        .map(|slot| &slot.machine.node.flavor)
        .find(|known| known.id == node.flavor.id)
        .unwrap_or(&node.flavor)
        .clone();
    if avoids_zones {
        spread.avoid(state, &node.flavor.id);
    }
    let mut indexes = state.head.next_index.get(&prefix).copied().unwrap_or_default()..;
    let change = |old: Option<&Slot>, new: Option<Server>| ServerChange {
        group: group.name.clone(),
        old: old.map(|slot| server(slot.name(), slot.server.clone(), &slot.machine.node)),
        new,
    };
    let mut changes = Vec::new();
    for position in 0..missing {
        if position.is_multiple_of(batch) {
            leaving
                .iter()
                .copied()
                .skip(position)
                .take(batch)
                .filter(counts)
                .for_each(|slot| spread.vacate(&slot.machine));
        }
        let old = leaving.get(position).copied();
        let name = old
            .filter(|slot| slot.is_master())
            .map_or_else(|| groups::name(&prefix, indexes.next().unwrap_or_default()), Slot::name);
        changes.push(change(old, Some(server(name, None, &spread.place(machine.clone(), &[]).node))));
    }
    changes.extend(leaving.iter().skip(missing).map(|old| change(Some(old), None)));
    Ok(changes)
}
