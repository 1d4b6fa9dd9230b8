//! Describes a cluster's records to the conductor and to users. None of it needs the cloud.

use adoption::description::Stack;
use drivers_core::{DesiredCluster, ObservedNode, Phase, Provisioned};
use infrastructure::{Entry, Role, Stage, State as EntryState};
use model::ledger::{Inventory, NodeProgress, Resource};

use super::{
    slot::{Boot, Slot},
    state::State,
};
/// Returns `None` while the cluster has nothing in the cloud.
pub(crate) fn provisioned(desired: &DesiredCluster, state: &State) -> Option<Provisioned> {
    let backend_id = desired
        .adoption
        .as_ref()
        .map_or_else(|| desired.id.to_string(), |adoption| adoption.backend_name.clone());
    if let Some(Stack { api_address, master_addresses, node_addresses, .. }) =
        state.head.origin.as_ref().and_then(|origin| origin.stack.clone())
    {
        let api_address = Some(api_address);
        let group_backend_ids = Default::default();
        let phase = Phase::Ready;
        let network = None;
        let epoch = None;
        return Some(Provisioned {
            backend_id,
            group_backend_ids,
            phase,
            api_address,
            network,
            master_addresses,
            node_addresses,
            epoch,
        });
    }
    state.ledger.entries().find(|entry| entry.state != EntryState::Abandoned)?;
    let addresses = |of_masters| {
        state
            .slots
            .values()
            .map(Slot::serving)
            .filter(|slot| slot.is_master() == of_masters)
            .filter_map(Slot::address)
            .collect()
    };
    let host = state.endpoint().and_then(|endpoint| endpoint.floating.as_ref().or(endpoint.fixed.as_ref()));
    Some(Provisioned {
        backend_id,
        // With an ID, a group is known to be able to hold more nodes than its size.
        group_backend_ids: desired
            .groups
            .iter()
            .map(|group| (group.name.clone(), group.id.to_string()))
            .collect(),
        phase: match (&state.config, state.head.initialized) {
            (None, _) => Phase::Deleting,
            (Some(_), false) => Phase::Working,
            (Some(_), true) => Phase::Ready,
        },
        api_address: host
            .zip(state.config.as_ref())
            .map(|(host, config)| format!("https://{host}:{}", config.api_port)),
        network: state.ledger.live(&Role::Network).and_then(|entry| entry.id.clone()),
        master_addresses: addresses(true),
        node_addresses: addresses(false),
        epoch: None,
    })
}

/// A node counts as ready here once it has booted. Kubernetes tells whether it still is.
pub(crate) fn nodes(state: &State) -> Vec<ObservedNode> {
    let node = |slot: &Slot| ObservedNode {
        external_id: slot.external_id(),
        name: slot.name(),
        address: slot.address(),
        image: Some(slot.machine.image.clone()),
        group: Some(slot.machine.group.clone()),
        zone: slot.machine.listed_zone().map(str::to_owned),
        master: slot.is_master(),
        ready: slot.boot == Boot::Up,
        ..ObservedNode::default()
    };
    let mut nodes: Vec<_> = state.slots.values().map(Slot::serving).map(node).collect();
    nodes.sort_by(|left, right| left.name.cmp(&right.name));
    nodes
}

pub(crate) fn inventory(state: &State) -> Inventory {
    let resource = |entry: &Entry| Resource {
        kind: entry.role.kind().word(),
        role: entry.role.to_string(),
        id: entry.id.clone(),
        state: match entry.state {
            EntryState::Intended => "requested",
            EntryState::Created => "building",
            EntryState::Ready | EntryState::Borrowed => "ready",
            EntryState::Abandoned => "abandoned",
            EntryState::Condemned if entry.is_outgoing => "ready",
            EntryState::Condemned => "deleting",
        },
        is_borrowed: entry.state == EntryState::Borrowed,
    };
    let steps = state.boot_steps();
    let node = |slot: &Slot| {
        let (stage, reason) = match (&slot.boot, slot.stage) {
            (Boot::Up, _) => ("joined", None),
            (Boot::Failed(reason), _) => ("failed", Some(reason.clone())),
            (Boot::Waiting, Stage::Running) => ("booting", steps.get(&slot.id).cloned()),
            (Boot::Waiting, _) if slot.server.is_some() => ("building", None),
            (Boot::Waiting, _) => ("preparing", None),
        };
        NodeProgress { name: slot.name(), group: slot.machine.group.clone(), stage, reason }
    };
    Inventory {
        resources: state.ledger.entries().map(resource).collect(),
        nodes: state.slots.values().map(node).collect(),
        problems: state
            .head
            .problems
            .iter()
            .chain(state.head.kept.iter().map(|(_, sentence)| sentence))
            .cloned()
            .collect(),
    }
}
