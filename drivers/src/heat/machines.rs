//! Pure functions that read a stack's nodes, and compute the parameters that remove, replace or upgrade them.

use std::{collections::BTreeSet, net::IpAddr};

use model::{cluster::Status, template::TemplateSpec};
use serde_json::{Map, Value, json};

use super::{
    coe::Coe,
    parameters::{self, REMOVED, VOLUME},
    server_group::ServerGroup,
    stack::Stack,
};
use crate::{
    desired::DesiredCluster,
    error::Error,
    observed::{ObservedNode, Phase},
};

/// Returns the IDs of failed resources and of their siblings: a server whose boot or volume failed is unusable.
pub(super) fn broken(resources: &[Value]) -> BTreeSet<String> {
    let failed = |row: &Value| text(row, "resource_status").is_some_and(|status| status.ends_with("_FAILED"));
    let failed_stacks: BTreeSet<&str> = resources.iter().filter(|row| failed(row)).filter_map(nested_stack).collect();
    let broken =
        resources.iter().filter(|row| failed(row) || nested_stack(row).is_some_and(|nested_stack| failed_stacks.contains(nested_stack)));
    broken.filter_map(|row| text(row, "physical_resource_id")).map(str::to_owned).collect()
}

/// Returns the nested stack that contains a resource; each node has one.
fn nested_stack(row: &Value) -> Option<&str> {
    let links = row.get("links")?.as_array()?;
    links.iter().find(|link| text(link, "rel") == Some("stack")).and_then(|link| text(link, "href"))
}

fn text<'r>(row: &'r Value, key: &str) -> Option<&'r str> {
    row.get(key).and_then(Value::as_str)
}

/// Returns a group's nodes. A group that the cluster no longer has yields none, because the next update removes it.
pub(super) fn nodes(desired: &DesiredCluster, stack: &Stack, server_group: ServerGroup, broken: &BTreeSet<String>) -> Vec<ObservedNode> {
    let Some(group) = server_group.group(desired) else { return Vec::new() };
    let (addresses, own, common) = (
        stack.by_number(&server_group.key("addresses")),
        stack.map(&server_group.key("images")),
        stack.parameter(&server_group.key("image")),
    );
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
    stack.by_number(&server_group.key("ids")).into_iter().map(node).collect()
}

/// The parameters that remove `nodes`. A group shrinks no further than to its requested size; Heat replaces the rest in the same update.
pub(super) fn removal(desired: &DesiredCluster, stack: &Stack, nodes: &[String]) -> Result<Map<String, Value>, Error> {
    let (mut changes, mut removed) = (Map::new(), Vec::new());
    for server_group in ServerGroup::all(stack).into_iter().filter(|server_group| *server_group != ServerGroup::Masters) {
        let existing = stack.by_number(&server_group.key("ids"));
        let left = existing.values().filter(|id| !nodes.contains(id)).count();
        if left < existing.len() {
            let requested = desired.groups.iter().find(|group| ServerGroup::of(group) == server_group).map_or(0, |group| group.node_count);
            changes.insert(server_group.count(), json!(usize::try_from(requested).unwrap_or(usize::MAX).clamp(left, existing.len())));
            removed.extend(existing.into_values().filter(|id| nodes.contains(id)));
        }
    }
    if !removed.is_empty() {
        changes.insert(REMOVED.to_owned(), json!(removed));
    }
    Ok(changes)
}

/// Returns the parameters that replace a worker: it is removed while the group keeps its size.
pub(super) fn replacement(stack: &Stack, node: &str) -> Result<Map<String, Value>, Error> {
    let holds = |server_group: &ServerGroup| stack.by_number(&server_group.key("ids")).values().any(|id| id == node);
    match ServerGroup::all(stack).into_iter().find(holds) {
        Some(ServerGroup::Masters) => Err(Error::Refused("cannot replace a master: existing masters cannot admit a new one".to_owned())),
        Some(_) => Ok(Map::from_iter([(REMOVED.to_owned(), json!([node]))])),
        None => Ok(Map::new()),
    }
}

/// Fails if rebuilding one of `nodes` would erase the cluster's state, because it is a master without a volume.
pub(super) fn check_master_volumes(desired: &DesiredCluster, stack: &Stack, nodes: &[String]) -> Result<(), Error> {
    let named = stack.by_number(&ServerGroup::Masters.key("ids")).values().any(|id| nodes.contains(id));
    if named && Coe::of(&desired.coe)?.stateful && stack.parameter(VOLUME).is_none_or(|size| size == "0") {
        let message =
            "cannot upgrade: without docker_volume_size, rebuilding the masters would erase the cluster's state; create a new cluster";
        return Err(Error::Refused(message.to_owned()));
    }
    Ok(())
}

/// Returns the parameters that set the image of `nodes` or, if that is empty, the default image of the groups being updated. The default
/// also rebuilds nodes that were added after the batches were planned.
pub(super) fn images(desired: &DesiredCluster, stack: &Stack, to: &TemplateSpec, nodes: &[String]) -> Map<String, Value> {
    if nodes.is_empty() {
        let due = desired.groups.iter().filter(|group| group.status() == Status::UpdateInProgress);
        let images = due.map(|group| (ServerGroup::of(group).key("image"), json!(to.image_id)));
        return parameters::missing(stack, images.collect());
    }
    let mut wanted = Map::new();
    for server_group in ServerGroup::all(stack) {
        let (before, existing) = (stack.map(&server_group.key("images")), stack.by_number(&server_group.key("ids")));
        let mut own = before.clone();
        let named = existing.iter().filter(|(_, id)| nodes.contains(id));
        own.extend(named.map(|(number, _)| (number.to_string(), to.image_id.clone())));
        // Indexes are never reused, so entries of removed nodes would accumulate. A failed stack may not list all nodes.
        if own != before {
            own.retain(|number, _| {
                stack.phase() != Some(Phase::Ready) || number.parse::<u64>().is_ok_and(|number| existing.contains_key(&number))
            });
            wanted.insert(server_group.key("images"), json!(own));
        }
    }
    wanted
}
