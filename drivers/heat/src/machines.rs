//! Pure functions that read a stack's nodes, and compute the parameters that remove or replace them.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use drivers_cloud::kubeadm;
use drivers_core::{DesiredCluster, Error, ObservedNode};
use model::{nodegroup::NodeGroup, operation::Machine};
use serde_json::{Map, Value, json};

use super::{
    kubeadm::KUBE_TAG, protection::GENERATIONS, resource::Resource, server_group::ServerGroup, stack::Stack,
};

/// The parameter with the IDs of the servers to remove.
pub(super) const REMOVED: &str = "minions_to_remove";

/// Returns the IDs of failed resources and of their siblings: a server whose boot or volume failed is
/// unusable.
pub(super) fn broken(resources: &[Resource]) -> BTreeSet<String> {
    let failed_stacks: BTreeSet<&str> = resources
        .iter()
        .filter(|resource| resource.has_failed())
        .filter_map(Resource::nested_stack)
        .collect();
    let is_broken = |resource: &&Resource| {
        resource.has_failed() || resource.nested_stack().is_some_and(|stack| failed_stacks.contains(stack))
    };
    resources.iter().filter(is_broken).filter_map(|resource| resource.id.clone()).collect()
}

/// Returns a group's nodes. A group that the cluster no longer has yields none, because the next update
/// removes it.
pub(super) fn nodes(
    desired: &DesiredCluster,
    stack: &Stack,
    server_group: ServerGroup,
    broken: &BTreeSet<String>,
) -> Vec<ObservedNode> {
    let Some(group) = server_group.group(desired) else { return Vec::new() };
    let addresses = stack.by_number(&server_group.key("addresses"));
    let own = stack.map(&server_group.key("images"));
    let common = stack.parameter(&server_group.key("image"));
    let node = |(number, id): (u64, String)| ObservedNode {
        name: server_group.machine(number),
        address: addresses.get(&number).filter(|address| address.parse::<IpAddr>().is_ok()).cloned(),
        image: own.get(&number.to_string()).cloned().or_else(|| common.clone()),
        group: Some(group.to_owned()),
        master: server_group == ServerGroup::Masters,
        ready: !broken.contains(&id),
        external_id: id,
        ..ObservedNode::default()
    };
    server_group.ids(stack).into_iter().map(node).collect()
}

/// Returns the image of the node with this index.
pub(super) fn image(stack: &Stack, server_group: ServerGroup, index: u64) -> Option<String> {
    stack
        .map(&server_group.key("images"))
        .remove(&index.to_string())
        .or_else(|| stack.parameter(&server_group.key("image")))
}

/// Returns the parameters that give a group's new nodes the image `new`, while its existing nodes keep
/// theirs.
pub(super) fn default_image(stack: &Stack, server_group: ServerGroup, new: &str) -> Map<String, Value> {
    let existing = server_group.ids(stack);
    // If a failed stack does not list its nodes, a new default would rebuild them.
    if existing.is_empty() && stack.number(&server_group.count()) > 0 {
        return Map::new();
    }
    let own = existing
        .into_keys()
        .filter_map(|index| Some((index.to_string(), image(stack, server_group, index)?)));
    let own: BTreeMap<String, String> = own.filter(|(_, image)| image != new).collect();
    Map::from_iter([(server_group.key("image"), json!(new)), (server_group.key("images"), json!(own))])
}

/// Returns the parameters that undo the default image of a failed upgrade, for an update that may add nodes
/// to a group.
pub(super) fn restore_default_image(
    desired: &DesiredCluster,
    stack: &Stack,
    server_group: ServerGroup,
) -> Map<String, Value> {
    if server_group.is_replaced(stack) {
        default_image(stack, server_group, server_group.image(desired))
    } else {
        Map::new()
    }
}

/// The parameters that remove `nodes`. A group shrinks no further than to its requested size; Heat replaces
/// the rest in the same update.
pub(super) fn removal(desired: &DesiredCluster, stack: &Stack, nodes: &[String]) -> Map<String, Value> {
    let mut changes = Map::new();
    let mut removed = Vec::new();
    for server_group in ServerGroup::all(stack) {
        if server_group == ServerGroup::Masters {
            continue;
        }
        let existing = server_group.ids(stack);
        // The autoscaler names a node that has no server by its index.
        let mut indexes = BTreeSet::new();
        if server_group.is_replaced(stack) {
            for (group, index) in nodes.iter().filter_map(|node| Machine::unobserved_index(node)) {
                if server_group.group(desired) == Some(group) && existing.contains_key(&index) {
                    indexes.insert(index);
                }
            }
        }
        let left =
            existing.iter().filter(|(index, id)| !nodes.contains(id) && !indexes.contains(index)).count();
        if left < existing.len() {
            let count = server_group.size(desired).clamp(left, existing.len());
            changes.insert(server_group.count(), json!(count));
            changes.extend(restore_default_image(desired, stack, server_group));
            if left == 0 && server_group.record(desired).is_some_and(NodeGroup::leaves) {
                changes.extend(neutral_references(stack, server_group));
            }
            removed.extend(existing.into_values().filter(|id| nodes.contains(id)));
        }
        if !indexes.is_empty() {
            changes
                .insert(server_group.key("indexes_to_remove"), indexes.iter().map(u64::to_string).collect());
        }
    }
    if !removed.is_empty() {
        changes.insert(REMOVED.to_owned(), json!(removed));
    }
    changes
}

/// Returns the parameters that give an emptied group the masters' flavor and image. Heat validates those of
/// an empty group too, and the group may be deleted because its own are gone.
fn neutral_references(stack: &Stack, server_group: ServerGroup) -> Map<String, Value> {
    let mut parameters = Map::new();
    for name in ["flavor", "image"] {
        if let Some(of_masters) = stack.parameter(&ServerGroup::Masters.key(name)) {
            parameters.insert(server_group.key(name), json!(of_masters));
        }
    }
    parameters.insert(server_group.key("images"), json!({}));
    parameters
}

/// Returns the parameters that replace a node. A worker is removed while its group keeps its size; a master
/// gets a new server at its port.
pub(super) fn replacement(
    desired: &DesiredCluster,
    stack: &Stack,
    node: &str,
) -> Result<Map<String, Value>, Error> {
    let find = |server_group: ServerGroup| {
        server_group
            .ids(stack)
            .into_iter()
            .find(|(_, id)| id == node)
            .map(|(index, _)| (server_group, index.to_string()))
    };
    match ServerGroup::all(stack).into_iter().find_map(find) {
        Some((ServerGroup::Masters, _)) if !stack.masters_can_rejoin() => Err(Error::Refused(
            "cannot replace a master: that needs at least three masters that have booted with kubeadm"
                .to_owned(),
        )),
        Some((masters @ ServerGroup::Masters, index)) => {
            let mut generations = stack.map(GENERATIONS);
            let mut images = stack.map(&masters.key("images"));
            let generation = generations.get(&index).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
            generations.insert(index.clone(), generation.saturating_add(1).to_string());
            // The master may have failed because of an upgrade's image.
            images.insert(index, masters.image(desired).to_owned());
            Ok(Map::from_iter([
                (GENERATIONS.to_owned(), json!(generations)),
                (masters.key("images"), json!(images)),
                (KUBE_TAG.to_owned(), kubeadm::version(&desired.spec.labels)?.into()),
            ]))
        }
        // A surplus node of a failed upgrade gets no successor.
        Some((server_group, _)) if server_group.is_replaced(stack) => {
            Ok(removal(desired, stack, &[node.to_owned()]))
        }
        Some(_) => Ok(Map::from_iter([(REMOVED.to_owned(), json!([node]))])),
        None => Ok(Map::new()),
    }
}

/// Returns the IDs of a group's workers that `has_failed` selects, the newest first, as far as the group is
/// complete without them.
pub(super) fn failed_surplus(
    desired: &DesiredCluster,
    stack: &Stack,
    server_group: ServerGroup,
    has_failed: impl Fn(&str) -> bool,
) -> Vec<String> {
    let existing = server_group.ids(stack);
    let surplus = existing.len().saturating_sub(server_group.size(desired));
    existing.into_values().rev().filter(|id| has_failed(id)).take(surplus).collect()
}

/// Adds to an update's `parameters` the removal of workers that a failed change added and that did not boot.
/// They would fail every update.
pub(super) fn remove_failed_surplus(
    desired: &DesiredCluster,
    stack: &Stack,
    broken: &BTreeSet<String>,
    parameters: &mut Map<String, Value>,
) {
    let mut removed: BTreeSet<String> =
        parameters.get(REMOVED).and_then(|ids| serde_json::from_value(ids.clone()).ok()).unwrap_or_default();
    let kept = ServerGroup::all(stack)
        .into_iter()
        .filter(|group| *group != ServerGroup::Masters && group.record(desired).is_some());
    for server_group in kept {
        let existing = server_group.ids(stack);
        let failed = failed_surplus(desired, stack, server_group, |id| broken.contains(id));
        // A node that has failed before it had a server is only counted.
        let count = existing.len().saturating_sub(failed.len()).max(server_group.size(desired));
        if u64::try_from(count).is_ok_and(|count| count < stack.number(&server_group.count())) {
            parameters.entry(server_group.count()).or_insert_with(|| json!(count));
        }
        if !failed.is_empty() {
            removed.extend(failed);
            parameters.insert(REMOVED.to_owned(), json!(removed));
        }
    }
}

#[cfg(test)]
mod tests {
    use model::nodegroup::DEFAULT_WORKER;

    use super::*;

    #[test]
    fn the_next_update_drops_the_failed_nodes_of_a_resize_and_keeps_those_that_booted() {
        let ids = json!([
            {
                "output_key": "minion_ids",
                "output_value": {"0": "old", "1": "failed", "2": null, "3": "booted"},
            },
        ]);
        let stack = json!({
            "id": "1",
            "stack_name": "n",
            "stack_status": "UPDATE_FAILED",
            "parameters": {"number_of_minions": "4"},
            "outputs": ids,
        });
        let stack: Stack = serde_json::from_value(stack).unwrap();
        for (node_count, expected) in
            [(2, json!({"number_of_minions": 2, REMOVED: ["failed"]})), (4, json!({}))]
        {
            let groups =
                vec![NodeGroup { name: DEFAULT_WORKER.to_owned(), node_count, ..NodeGroup::default() }];
            let mut parameters = Map::new();
            remove_failed_surplus(
                &DesiredCluster { groups, ..DesiredCluster::default() },
                &stack,
                &["failed".to_owned()].into(),
                &mut parameters,
            );
            assert_eq!(Value::Object(parameters), expected);
        }
    }
}
