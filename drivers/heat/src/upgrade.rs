//! Pure functions that compute the parameters of a rolling upgrade.
//!
//! A group has a default image, and a map of the nodes that have another. Changing a node's image rebuilds
//! it. Workers of a nested stack are replaced instead, because their join token has expired: [`surge`] adds
//! their successors, and [`images`] removes them.

use std::collections::BTreeMap;

use drivers_cloud::kubeadm;
use drivers_core::{DesiredCluster, Error, Phase};
use model::{cluster::Status, template::TemplateSpec};
use serde_json::{Map, Value, json};

use super::{
    coe::Coe,
    kubeadm::KUBE_TAG,
    machines::{self, default_image},
    parameters::{self, VOLUME},
    server_group::ServerGroup,
    stack::Stack,
};

/// Fails if rebuilding one of `nodes` would erase the cluster's state: it is a master that has neither a
/// volume nor peers to rejoin.
fn check_masters(desired: &DesiredCluster, stack: &Stack, nodes: &[String]) -> Result<(), Error> {
    let named = ServerGroup::Masters.ids(stack).values().any(|id| nodes.contains(id));
    let has_volume = stack.number(VOLUME) > 0 || stack.number("etcd_volume_size") > 0;
    if named && Coe::of(&desired.coe)?.stateful && !has_volume && !stack.masters_can_rejoin() {
        let message = "cannot upgrade: without docker_volume_size, rebuilding the masters would erase the \
                       cluster's state; create a new cluster";
        return Err(Error::Refused(message.to_owned()));
    }
    Ok(())
}

/// Returns the IDs of a group's nodes, by index, that are among `nodes` and lack the image `to`.
fn outdated(
    stack: &Stack,
    server_group: ServerGroup,
    to: &TemplateSpec,
    nodes: &[String],
) -> BTreeMap<u64, String> {
    let mut ids = server_group.ids(stack);
    ids.retain(|index, id| {
        nodes.contains(id) && machines::image(stack, server_group, *index).as_ref() != Some(&to.image_id)
    });
    ids
}

/// Returns the parameters that add a successor for each worker of `nodes` that will be replaced.
pub(super) fn surge(
    desired: &DesiredCluster,
    stack: &Stack,
    to: &TemplateSpec,
    nodes: &[String],
) -> Result<Map<String, Value>, Error> {
    // The refusals of `images` come here too, before any node is drained.
    check_masters(desired, stack, nodes)?;
    if stack.is_nested() {
        kubeadm::version(&to.labels)?;
    }
    let mut wanted = Map::new();
    for server_group in ServerGroup::all(stack) {
        if !server_group.is_replaced(stack) {
            continue;
        }
        let size = server_group.size(desired);
        // Nodes beyond the group's size were added by an earlier upgrade, and need no successors.
        let surplus: Vec<String> = server_group.ids(stack).into_values().skip(size).collect();
        let leaving =
            outdated(stack, server_group, to, nodes).into_values().filter(|id| !surplus.contains(id)).count();
        if leaving == 0 {
            continue;
        }
        let count = Map::from_iter([(server_group.count(), json!(size.saturating_add(leaving)))]);
        // A failed stack is updated in any case, and loses the surplus nodes that failed.
        if stack.phase() != Some(Phase::Ready) || !parameters::missing(stack, count.clone()).is_empty() {
            wanted.extend(count);
            wanted.extend(default_image(stack, server_group, &to.image_id));
        }
    }
    Ok(wanted)
}

/// Returns the parameters that upgrade `nodes` or, if that is empty, set the default image of the groups
/// being updated.
pub(super) fn images(
    desired: &DesiredCluster,
    stack: &Stack,
    to: &TemplateSpec,
    nodes: &[String],
) -> Result<Map<String, Value>, Error> {
    if nodes.is_empty() {
        return Ok(default_images(desired, stack, to));
    }
    check_masters(desired, stack, nodes)?;
    let mut wanted = Map::new();
    for server_group in ServerGroup::all(stack) {
        let outdated = outdated(stack, server_group, to, nodes);
        if outdated.is_empty() {
            continue;
        }
        if server_group.is_replaced(stack) {
            wanted.extend(machines::removal(desired, stack, &outdated.into_values().collect::<Vec<_>>()));
            wanted.extend(default_image(stack, server_group, &to.image_id));
            continue;
        }
        let mut own = stack.map(&server_group.key("images"));
        let existing = server_group.ids(stack);
        own.extend(outdated.keys().map(|index| (index.to_string(), to.image_id.clone())));
        // Entries of removed nodes would accumulate. A failed stack may not list all nodes.
        own.retain(|index, _| {
            stack.phase() != Some(Phase::Ready)
                || index.parse::<u64>().is_ok_and(|index| existing.contains_key(&index))
        });
        wanted.insert(server_group.key("images"), json!(own));
        if stack.is_nested() {
            wanted.insert(KUBE_TAG.to_owned(), kubeadm::version(&to.labels)?.into());
        }
    }
    Ok(wanted)
}

/// In a flat stack, the new default also rebuilds nodes that were added after the batches were planned.
fn default_images(desired: &DesiredCluster, stack: &Stack, to: &TemplateSpec) -> Map<String, Value> {
    let mut wanted = Map::new();
    for group in &desired.groups {
        if group.status() != Status::UpdateInProgress {
            continue;
        }
        let server_group = ServerGroup::of(group);
        let image = Map::from_iter([(server_group.key("image"), json!(to.image_id))]);
        let changed = parameters::missing(stack, image);
        if stack.is_nested() && !changed.is_empty() {
            wanted.extend(default_image(stack, server_group, &to.image_id));
        } else {
            wanted.extend(changed);
        }
    }
    wanted
}
