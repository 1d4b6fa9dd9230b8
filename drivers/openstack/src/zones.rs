//! Spreads a group's nodes over a list of zones. Pure.
//!
//! The list is no part of a node's definition, so a change replaces only the nodes that must move. That is
//! the way out of a dead zone.

use std::collections::BTreeSet;

use drivers_core::{DesiredCluster, Error};
use infrastructure::{Role, spec::NodeId};
use labels::{
    AVAILABILITY_ZONE, AVAILABILITY_ZONES, CONTROL_PLANE_AVAILABILITY_ZONES, SERVER_GROUP_POLICIES,
};
use model::nodegroup::{DEFAULT_MASTER, NodeGroup, spread};
use serde::{Deserialize, Serialize};

use super::{
    resolve,
    state::{Boot, Machine, Slot, State},
};

/// Resizes, healing and restores avoid a zone this long. Otherwise a dead zone, being the emptiest, would get
/// every new node.
const AVOID_MS: u64 = 3_600_000;
const MAX_AVOIDED: usize = 64;

/// A zone in which Nova has failed to build a server of this flavor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Avoided {
    zone: String,
    flavor: String,
    until_ms: u64,
}

/// Returns a group's zones; none if it is not spread.
pub(super) fn of(desired: &DesiredCluster, group: &NodeGroup) -> Result<Vec<String>, Error> {
    let labels = &resolve::active_labels(desired, group);
    if AVAILABILITY_ZONES.given(labels).and(AVAILABILITY_ZONE.given(labels)).is_some() {
        return Err(AVAILABILITY_ZONE
            .invalid("empty while availability_zones is set, or the other way round")
            .into());
    }
    let is_own = group.name == DEFAULT_MASTER && CONTROL_PLANE_AVAILABILITY_ZONES.given(labels).is_some();
    let label = if is_own { CONTROL_PLANE_AVAILABILITY_ZONES } else { AVAILABILITY_ZONES };
    let zones = label.list(labels)?;
    if zones.len() > 1 && SERVER_GROUP_POLICIES.given(labels) == Some("affinity") {
        return Err(label.invalid("one zone with server_group_policies=affinity").into());
    }
    // Nova reads the rest as a host, which only the driver's user might be allowed to choose.
    if zones.iter().any(|zone| zone.contains(':')) {
        return Err(label.invalid("names of zones, without colons").into());
    }
    Ok(zones.into_iter().map(str::to_owned).collect())
}

/// The zones of a group, each with the number of nodes that stay there and of those that leave.
pub(super) struct Spread(Vec<(String, usize, usize)>);

impl Spread {
    pub(super) fn new<'a>(zones: &[String], nodes: impl Iterator<Item = &'a Machine>) -> Self {
        let taken = Vec::from_iter(nodes.filter_map(Machine::zone));
        Self(
            zones
                .iter()
                .map(|zone| (zone.clone(), taken.iter().filter(|taken| *taken == zone).count(), 0))
                .collect(),
        )
    }

    pub(super) fn vacate(&mut self, node: &Machine) {
        if let Some((_, staying, leaving)) = self.0.iter_mut().find(|(zone, ..)| node.zone() == Some(zone)) {
            *staying = staying.saturating_sub(1);
            *leaving += 1;
        }
    }

    /// Drops the zones that have lately failed for this flavor, unless all have.
    pub(super) fn avoid(&mut self, state: &State, flavor: &str) {
        let works = |(zone, ..): &(String, usize, usize)| {
            state.head.avoided.iter().all(|other| other.zone != *zone || other.flavor != flavor)
        };
        if self.0.iter().any(works) {
            self.0.retain(works);
        }
    }

    /// Puts a new node into the emptiest zone. Among equals, that of a leaving node wins, because its pods'
    /// volumes are there.
    pub(super) fn place(&mut self, machine: Machine, volume_zones: &[String]) -> Machine {
        let Some((zone, staying, leaving)) =
            self.0.iter_mut().min_by_key(|(_, staying, leaving)| (*staying, *leaving == 0))
        else {
            return machine;
        };
        *staying += 1;
        *leaving = leaving.saturating_sub(1);
        machine.in_zone(zone, volume_zones)
    }
}

impl Machine {
    pub(super) fn zone(&self) -> Option<&str> {
        self.node.zone.as_deref()
    }

    /// Its zone, if that comes from a list.
    pub(super) fn listed_zone(&self) -> Option<&str> {
        self.zone().filter(|_| self.is_spread)
    }

    pub(super) fn is_outside(&self, zones: &[String]) -> bool {
        !zones.is_empty() && zones.iter().all(|zone| self.zone() != Some(zone))
    }

    pub(super) fn in_zone(mut self, zone: &String, volume_zones: &[String]) -> Self {
        for volume in [&mut self.node.boot_volume, &mut self.node.data_volume].into_iter().flatten() {
            volume.zone = volume_zones.contains(zone).then(|| zone.clone());
        }
        self.node.zone = Some(zone.clone());
        self.is_spread = true;
        self
    }
}

/// Sorts a group's nodes so that a shrinking group loses the last: those that have not booted, then the
/// newest of the fullest zones.
pub(super) fn sort_for_removal(slots: &mut Vec<&Slot>) {
    slots.sort_by_key(|slot| (slot.boot != Boot::Up, slot.id.index));
    spread::interleave(slots, |slot| (slot.boot != Boot::Up, slot.machine.listed_zone()));
}

/// Returns the nodes beyond their zone's share of the group.
fn crowding<'a>(zones: &[String], slots: &[&'a Slot]) -> Vec<&'a Slot> {
    let Some(share) = slots.len().checked_div(zones.len()) else { return Vec::new() };
    let mut spare = slots.len() % zones.len();
    let mut crowding = Vec::new();
    for zone in zones {
        let mut beyond = slots.iter().copied().filter(|slot| slot.machine.zone() == Some(zone)).skip(share);
        if spare > 0 && beyond.next().is_some() {
            spare -= 1;
        }
        crowding.extend(beyond);
    }
    crowding
}

impl State {
    /// Whether a node must stay in the zone of etcd's only volume.
    pub(super) fn is_pinned(&self, slot: &Slot) -> bool {
        self.is_permanent(slot) && slot.volume.is_some()
    }

    /// Returns the nodes of a group that must move. Users and the autoscaler remove workers by name, so only
    /// a new list evens those out.
    pub(super) fn misplaced(&self, zones: &[String], slots: &[&Slot], is_new_list: bool) -> BTreeSet<NodeId> {
        let outside =
            slots.iter().copied().filter(|slot| slot.machine.is_outside(zones) && !self.is_pinned(slot));
        let crowding = crowding(zones, slots).into_iter().filter(|slot| is_new_list || slot.is_master());
        outside.chain(crowding).map(|slot| slot.id.clone()).collect()
    }

    /// Notes the zones in which a server could not be built, and forgets those of long ago.
    pub(super) fn update_avoided_zones(&mut self, now_ms: u64) {
        let failed = self.slots.values().filter_map(|slot| {
            let role = Role::Server(slot.id.clone());
            let failure = self.ledger.failures().get(&role).filter(|_| self.ledger.has_given_up(&role))?;
            let zone = slot.machine.listed_zone()?.to_owned();
            let flavor = slot.machine.node.flavor.id.clone();
            Some(Avoided { zone, flavor, until_ms: failure.at_ms.saturating_add(AVOID_MS) })
        });
        let mut seen = BTreeSet::new();
        let all = failed.chain(std::mem::take(&mut self.head.avoided));
        let current = all.filter(|avoided| {
            avoided.until_ms > now_ms && seen.insert((avoided.zone.clone(), avoided.flavor.clone()))
        });
        self.head.avoided = current.take(MAX_AVOIDED).collect();
    }
}
