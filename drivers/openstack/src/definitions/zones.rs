//! Spreads a group's nodes over a list of zones. Pure.
//!
//! The list is no part of a node's definition, so a change replaces only the nodes that must move. That is
//! the way out of a dead zone.

use std::collections::BTreeSet;

use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::NodeId;
use labels::{
    AVAILABILITY_ZONE, AVAILABILITY_ZONES, CONTROL_PLANE_AVAILABILITY_ZONES, SERVER_GROUP_POLICIES,
};
use model::nodegroup::{DEFAULT_MASTER, NodeGroup};

use crate::records::{
    groups,
    slot::{Machine, Slot},
    state::State,
};

/// Returns a group's zones; none if it is not spread.
pub(crate) fn of(desired: &DesiredCluster, group: &NodeGroup) -> Result<Vec<String>, Error> {
    let labels = &groups::active_labels(desired, group);
    if AVAILABILITY_ZONES.given(labels).is_some() && AVAILABILITY_ZONE.given(labels).is_some() {
        let expected = "empty while availability_zones is set, or the other way round";
        return Err(AVAILABILITY_ZONE.invalid(expected).into());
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

/// A group's nodes in one of its zones.
struct Share {
    zone: String,
    staying: usize,
    leaving: usize,
}

/// Chooses the zones of a group's new nodes.
pub(crate) struct Spread {
    shares: Vec<Share>,
}

impl Spread {
    pub(crate) fn new<'a>(zones: &[String], nodes: impl Iterator<Item = &'a Machine>) -> Self {
        let taken = Vec::from_iter(nodes.filter_map(Machine::zone));
        let share = |zone: &String| Share {
            zone: zone.clone(),
            staying: taken.iter().filter(|taken| *taken == zone).count(),
            leaving: 0,
        };
        Self { shares: zones.iter().map(share).collect() }
    }

    pub(crate) fn vacate(&mut self, node: &Machine) {
        if let Some(share) = self.shares.iter_mut().find(|share| node.zone() == Some(&share.zone)) {
            share.staying = share.staying.saturating_sub(1);
            share.leaving += 1;
        }
    }

    /// Drops the zones that have lately failed for this flavor, unless all have.
    pub(crate) fn avoid(&mut self, state: &State, flavor: &str) {
        self.prefer(|zone| !state.avoids(zone, flavor));
    }

    /// Keeps only the zones that are wanted, unless none is.
    pub(crate) fn prefer(&mut self, is_wanted: impl Fn(&str) -> bool) {
        if self.shares.iter().any(|share| is_wanted(&share.zone)) {
            self.shares.retain(|share| is_wanted(&share.zone));
        }
    }

    /// Puts a new node into the emptiest zone. Among equals, that of a leaving node wins, because its pods'
    /// volumes are there.
    pub(crate) fn place(&mut self, machine: Machine, volume_zones: &[String]) -> Machine {
        let emptiest = self.shares.iter_mut().min_by_key(|share| (share.staying, share.leaving == 0));
        let Some(share) = emptiest else { return machine };
        share.staying += 1;
        share.leaving = share.leaving.saturating_sub(1);
        machine.in_zone(&share.zone, volume_zones)
    }
}

/// Returns the nodes beyond their zone's share of the group.
fn crowding<'a>(zones: &[String], slots: &[&'a Slot]) -> Vec<&'a Slot> {
    if zones.is_empty() {
        return Vec::new();
    }
    let share = slots.len() / zones.len();
    // This many zones may keep one node more.
    let mut spare = slots.len() % zones.len();
    let mut crowding = Vec::new();
    for zone in zones {
        let in_zone = Vec::from_iter(slots.iter().copied().filter(|slot| slot.machine.zone() == Some(zone)));
        let mut allowed = share;
        if in_zone.len() > share && spare > 0 {
            allowed += 1;
            spare -= 1;
        }
        crowding.extend(in_zone.into_iter().skip(allowed));
    }
    crowding
}

/// Returns the nodes of a group that must move. Users and the autoscaler remove workers by name, so only a
/// new list evens those out.
pub(crate) fn misplaced(
    state: &State,
    zones: &[String],
    slots: &[&Slot],
    is_new_list: bool,
) -> BTreeSet<NodeId> {
    let mut misplaced = BTreeSet::new();
    for slot in slots {
        if slot.machine.is_outside(zones) && !state.is_pinned(slot) {
            misplaced.insert(slot.id.clone());
        }
    }
    for slot in crowding(zones, slots) {
        if is_new_list || slot.is_master() {
            misplaced.insert(slot.id.clone());
        }
    }
    misplaced
}
