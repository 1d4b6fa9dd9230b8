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
    definitions::{
        machines,
        zones::{self, Spread},
    },
    records::{
        groups,
        slot::{MASTERS, Machine, Slot},
        slots,
        state::State,
    },
    snapshots::snapshot::KnownNodes,
};

/// `desired` is the state that the operation aims at, and `image` that of an upgrade.
pub(crate) fn servers(
    desired: &DesiredCluster,
    image: &str,
    operation: &Operation,
    snapshot: Option<&Snapshot>,
    state: &State,
) -> Result<Vec<ServerChange>, Error> {
    if operation.kind() == Kind::ClusterRotate {
        return Ok(Vec::new());
    }
    if operation.kind() == Kind::ClusterHibernate {
        let deletion = |slot: &Slot| ServerChange {
            group: slot.machine.group.clone(),
            old: Some(server_of(slot)),
            new: None,
        };
        return Ok(state.slots.values().filter(|slot| slot.server.is_some()).map(deletion).collect());
    }
    let restored = match snapshot.filter(|_| operation.kind() == Kind::ClusterRestore) {
        Some(snapshot) => Some(KnownNodes::in_snapshot(snapshot)?),
        None => None,
    };
    let rolled = operation.roll.iter().flat_map(|roll| roll.resume());
    let named = Vec::from_iter(rolled.map(|node| node.external_id));
    let forecast = Forecast { desired, image, operation, state, restored, named };
    let mut changes = Vec::new();
    for group in &desired.groups {
        changes.extend(forecast.of_group(group)?);
    }
    Ok(changes)
}

struct Forecast<'a> {
    desired: &'a DesiredCluster,
    image: &'a str,
    operation: &'a Operation,
    state: &'a State,
    /// In a restore, the nodes that its snapshot has.
    restored: Option<KnownNodes>,
    /// The external IDs of the nodes that the operation names, in its order.
    named: Vec<String>,
}

/// The change of one group.
struct Turnover<'a> {
    /// The nodes that go, in that order.
    leaving: Vec<&'a Slot>,
    /// The number of new nodes.
    missing: usize,
}

impl<'a> Forecast<'a> {
    /// Whether the operation removes or replaces this node, whatever its group's size.
    fn leaves(&self, slot: &Slot) -> bool {
        if let Some(restored) = &self.restored {
            return slot.is_master() || restored.lacks(slot);
        }
        if self.operation.kind() == Kind::ClusterWake {
            return if slot.is_master() { !slot.has_booted() } else { self.state.admits_workers_early() };
        }
        let is_upgraded = self.operation.kind() == Kind::ClusterUpgrade && slot.machine.image == self.image;
        slot.is_among(&self.named) && !is_upgraded
    }

    fn turnover(&self, group: &NodeGroup, prefix: &'a str) -> Turnover<'a> {
        let kind = self.operation.kind();
        let size = groups::size(group);
        let mut failed = Vec::new();
        let mut leaving = Vec::new();
        let mut staying = Vec::new();
        for slot in self.state.of_group(prefix) {
            if !slot.is_kept() {
                failed.push(slot);
            } else if self.leaves(slot) {
                leaving.push(slot);
            } else {
                staying.push(slot);
            }
        }
        leaving.sort_by_key(|slot| self.named.iter().position(|id| *id == slot.external_id()));
        let drops_surplus = prefix != MASTERS && (kind.leads() || kind == Kind::ClusterChange);
        if drops_surplus && staying.len() > size {
            slots::sort_for_removal(&mut staying, &[]);
            leaving.extend(staying.split_off(size));
        }
        let is_untouched = kind == Kind::ClusterUpgrade && leaving.is_empty();
        let missing = if is_untouched { 0 } else { size.saturating_sub(staying.len()) };
        leaving.extend(failed);
        Turnover { leaving, missing }
    }

    /// Returns how many nodes make room for the new one at this position, and for those that are added with it.
    fn vacated_at(&self, group: &NodeGroup, position: usize) -> usize {
        let (size, surge) = match &self.operation.roll {
            _ if groups::prefix(group) == MASTERS => (1, 1),
            Some(roll) if self.restored.is_none() => {
                (roll.batch_size(&group.name), roll.surge_size(&group.name))
            }
            _ => (usize::MAX, usize::MAX),
        };
        match position % size {
            offset if offset == surge => size - surge,
            0 => surge,
            _ => 0,
        }
    }

    /// Whether new nodes stay out of the zones in which Nova has lately failed.
    fn avoids_zones(&self, is_masters: bool) -> bool {
        let is_roll = matches!(self.operation.kind(), Kind::ClusterUpgrade | Kind::ClusterChange);
        self.restored.is_some() || (!is_masters && !is_roll)
    }

    /// Defines a group's new nodes. Without the cloud, only another node can tell the size of their flavor.
    fn draft(&self, group: &NodeGroup) -> Result<Machine, Error> {
        let mut machine = machines::draft(self.state.config.as_ref(), self.desired, group, "")?;
        let mut flavors = self.state.slots.values().map(|slot| &slot.machine.node.flavor);
        if let Some(known) = flavors.find(|known| known.id == machine.node.flavor.id) {
            machine.node.flavor = known.clone();
        }
        Ok(machine)
    }

    /// Pairs the nodes that leave a group with the new ones.
    fn of_group(&self, group: &NodeGroup) -> Result<Vec<ServerChange>, Error> {
        let prefix = groups::prefix(group);
        let is_masters = prefix == MASTERS;
        let Turnover { leaving, missing } = self.turnover(group, &prefix);
        let machine = self.draft(group)?;
        let zones = zones::of(self.desired, group)?;
        let kept = self.state.of_group(&prefix).filter(|slot| slot.is_kept());
        let mut spread = Spread::new(&zones, kept.map(|slot| &slot.machine));
        if self.avoids_zones(is_masters) {
            spread.avoid(self.state, &machine.node.flavor.id);
        }
        let mut next_index = self.state.head.next_index.get(&prefix).copied().unwrap_or_default();
        let mut changes = Vec::new();
        for position in 0..missing {
            let vacated = leaving.iter().skip(position).take(self.vacated_at(group, position));
            for slot in vacated.filter(|slot| slot.is_kept()) {
                spread.vacate(&slot.machine);
            }
            let old = leaving.get(position).copied();
            let name = match old {
                // A master's successor has its name.
                Some(slot) if slot.is_master() => slot.name(),
                _ => {
                    let name = groups::name(&prefix, next_index);
                    next_index += 1;
                    name
                }
            };
            let placed = spread.place(machine.clone(), &[]);
            let mut new = server(name, None, &placed.node);
            if is_masters && let Some(zone) = &self.operation.restore_zone {
                new.zone = Some(zone.clone());
            } else if let Some(slot) = old
                && zones.is_empty()
                && self.state.is_pinned(slot)
                && let Some(zone) = slot.machine.listed_zone()
            {
                // It stays with its volume, which a restore has moved out of the label's zone.
                new.zone = Some(zone.to_owned());
            }
            if let Some(slot) =
                old.filter(|slot| self.state.head.is_asleep() && self.state.is_permanent(slot))
            {
                // It has kept its address and its volume for etcd.
                new.has_floating_ip = false;
                new.volumes = slot.machine.node.boot_volume.iter().map(|volume| volume.size_gb).collect();
            }
            let old = old.filter(|_| !self.state.head.is_asleep());
            changes.push(ServerChange { group: group.name.clone(), old: old.map(server_of), new: Some(new) });
        }
        for slot in leaving.into_iter().skip(missing) {
            changes.push(ServerChange { group: group.name.clone(), old: Some(server_of(slot)), new: None });
        }
        Ok(changes)
    }
}

fn server_of(slot: &Slot) -> Server {
    server(slot.name(), slot.server.clone(), &slot.machine.node)
}

fn server(name: String, id: Option<String>, node: &Node) -> Server {
    let flavor = &node.flavor;
    // A draft's flavor has no size.
    let size = if flavor.cores > 0 { Some((flavor.cores, flavor.ram_mb)) } else { None };
    let volumes = node.boot_volume.iter().chain(&node.data_volume);
    Server {
        name,
        id,
        flavor: flavor.id.clone(),
        size,
        zone: node.zone.clone(),
        volumes: volumes.map(|volume| volume.size_gb).collect(),
        has_floating_ip: node.floating_ip,
    }
}
