//! Describes a cluster's records to the conductor and to users. None of it needs the cloud.

use std::collections::BTreeMap;

use adoption::description::Stack;
use drivers_core::{DesiredCluster, ObservedNode, Phase, Provisioned};
use infrastructure::{Entry, Role, Stage, State as EntryState};
use model::ledger::{FailedBoot, Inventory, NodeProgress, Resource};

use super::{
    slot::{Boot, Slot},
    state::State,
};

/// Returns `None` while the cluster has nothing in the cloud.
pub(crate) fn provisioned(desired: &DesiredCluster, state: &State) -> Option<Provisioned> {
    let backend_id = match &desired.adoption {
        Some(adoption) => adoption.backend_name.clone(),
        None => desired.id.to_string(),
    };
    if let Some(origin) = &state.head.origin
        && let Some(stack) = &origin.stack
    {
        return Some(of_stack(backend_id, stack));
    }
    if state.ledger.entries().all(|entry| entry.state == EntryState::Abandoned) {
        return None;
    }
    let phase = if state.config.is_none() {
        Phase::Deleting
    } else if state.head.initialized {
        Phase::Ready
    } else {
        Phase::Working
    };
    // With an ID, a group is known to be able to have more nodes than its size.
    let group_ids = desired.groups.iter().map(|group| (group.name.clone(), group.id.to_string()));
    let serving = state.slots.values().map(Slot::serving);
    let (masters, workers): (Vec<_>, Vec<_>) = serving.partition(|slot| slot.is_master());
    Some(Provisioned {
        backend_id,
        group_backend_ids: group_ids.collect(),
        phase,
        api_address: api_address(state),
        network: state.ledger.live(&Role::Network).and_then(|entry| entry.id.clone()),
        master_addresses: masters.into_iter().filter_map(Slot::address).collect(),
        node_addresses: workers.into_iter().filter_map(Slot::address).collect(),
        epoch: None,
    })
}

fn of_stack(backend_id: String, stack: &Stack) -> Provisioned {
    Provisioned {
        backend_id,
        group_backend_ids: BTreeMap::new(),
        phase: Phase::Ready,
        api_address: Some(stack.api_address.clone()),
        network: None,
        master_addresses: stack.master_addresses.clone(),
        node_addresses: stack.node_addresses.clone(),
        epoch: None,
    }
}

fn api_address(state: &State) -> Option<String> {
    let endpoint = state.endpoint()?;
    let host = endpoint.floating.as_ref().or(endpoint.fixed.as_ref())?;
    let port = state.config.as_ref()?.api_port;
    Some(format!("https://{host}:{port}"))
}

/// The masters of a hibernated cluster are no nodes.
fn shown(state: &State) -> impl Iterator<Item = &Slot> {
    state.slots.values().filter(|_| !state.head.is_asleep())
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
    let mut nodes: Vec<_> =
        shown(state).filter(|slot| !slot.is_hidden()).map(Slot::serving).map(node).collect();
    nodes.sort_by(|left, right| left.name.cmp(&right.name));
    nodes
}

pub(crate) fn inventory(state: &State) -> Inventory {
    let steps = state.boot_steps();
    let nodes = shown(state).map(|slot| progress(slot, steps.get(&slot.id)));
    let mut problems = state.head.problems.clone();
    problems.extend(state.head.kept.iter().map(|kept| kept.sentence.clone()));
    let failed_boot = state.head.failed_boot.clone().map(|failed| FailedBoot {
        node: failed.node,
        reason: failed.reason,
        log: failed.log,
    });
    let resources = state.ledger.entries().map(resource).collect();
    Inventory { resources, nodes: nodes.collect(), problems, failed_boot }
}

fn resource(entry: &Entry) -> Resource {
    let state = match entry.state {
        EntryState::Intended => "requested",
        EntryState::Created => "building",
        EntryState::Ready | EntryState::Borrowed => "ready",
        EntryState::Abandoned => "abandoned",
        // An outgoing server is still in service.
        EntryState::Condemned if entry.is_outgoing => "ready",
        EntryState::Condemned => "deleting",
    };
    Resource {
        kind: entry.role.kind().word(),
        role: entry.role.to_string(),
        id: entry.id.clone(),
        state,
        is_borrowed: entry.state == EntryState::Borrowed,
    }
}

/// `step` is the last one that the node has reported.
fn progress(slot: &Slot, step: Option<&String>) -> NodeProgress {
    let (stage, reason) = match &slot.boot {
        Boot::Up => ("joined", None),
        Boot::Failed(reason) => ("failed", Some(reason.clone())),
        Boot::Waiting if slot.stage == Stage::Running => ("booting", step.cloned()),
        Boot::Waiting if slot.server.is_some() => ("building", None),
        Boot::Waiting => ("preparing", None),
    };
    NodeProgress { name: slot.name(), group: slot.machine.group.clone(), stage, reason }
}
