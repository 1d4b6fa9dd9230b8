//! Pure: the machines of a stack, and the parameters that remove, replace or upgrade some of them.

use std::{collections::BTreeSet, net::IpAddr};

use model::{cluster::Status, template::TemplateWish};
use serde_json::{Map, Value, json};

use super::{
    coe::Coe,
    parameters::{self, REMOVED, VOLUME},
    part::Part,
    stack::Stack,
};
use crate::{
    error::Error,
    seen::{NodeSeen, Phase},
    spec::ClusterSpec,
};

/// Ids of what is broken, or shares its stack with what is: a server whose boot or whose volume failed is of no use.
pub(super) fn broken(resources: &[Value]) -> BTreeSet<String> {
    let failed = |row: &Value| text(row, "resource_status").is_some_and(|status| status.ends_with("_FAILED"));
    let ill: BTreeSet<&str> = resources.iter().filter(|row| failed(row)).filter_map(home).collect();
    let broken = resources.iter().filter(|row| failed(row) || home(row).is_some_and(|home| ill.contains(home)));
    broken.filter_map(|row| text(row, "physical_resource_id")).map(str::to_owned).collect()
}

/// The stack that a resource is in; there is one for each machine.
fn home(row: &Value) -> Option<&str> {
    let links = row.get("links")?.as_array()?;
    links.iter().find(|link| text(link, "rel") == Some("stack")).and_then(|link| text(link, "href"))
}

fn text<'r>(row: &'r Value, key: &str) -> Option<&'r str> {
    row.get(key).and_then(Value::as_str)
}

/// The machines of one group; of one that the cluster does not know any more none, for the next change takes it away.
pub(super) fn nodes(spec: &ClusterSpec, stack: &Stack, part: Part, broken: &BTreeSet<String>) -> Vec<NodeSeen> {
    let Some(group) = part.group(spec) else { return Vec::new() };
    let (addresses, own, common) =
        (stack.by_number(&part.its("addresses")), stack.map(&part.its("images")), stack.parameter(&part.its("image")));
    let node = |(number, id): (u64, String)| NodeSeen {
        name: part.machine(number),
        address: addresses.get(&number).filter(|address| address.parse::<IpAddr>().is_ok()).cloned(),
        image: own.get(&number.to_string()).cloned().or_else(|| common.clone()),
        group: Some(group.to_owned()),
        master: part == Part::Masters,
        ready: !broken.contains(&id),
        external_id: id,
        ..NodeSeen::default()
    };
    stack.by_number(&part.its("ids")).into_iter().map(node).collect()
}

/// The parameters that remove `nodes`. A group shrinks no further than to its requested size; Heat replaces the rest in the same update.
pub(super) fn removal(spec: &ClusterSpec, stack: &Stack, nodes: &[String]) -> Result<Map<String, Value>, Error> {
    let (mut told, mut removed) = (Map::new(), Vec::new());
    for part in Part::all(stack).into_iter().filter(|part| *part != Part::Masters) {
        let there = stack.by_number(&part.its("ids"));
        let left = there.values().filter(|id| !nodes.contains(id)).count();
        if left < there.len() {
            let requested = spec.groups.iter().find(|group| Part::of(group) == part).map_or(0, |group| group.node_count);
            told.insert(part.count(), json!(usize::try_from(requested).unwrap_or(usize::MAX).clamp(left, there.len())));
            removed.extend(there.into_values().filter(|id| nodes.contains(id)));
        }
    }
    if !removed.is_empty() {
        told.insert(REMOVED.to_owned(), json!(removed));
    }
    Ok(told)
}

/// This minion goes, and another one comes because the size of its group stays.
pub(super) fn replacement(stack: &Stack, node: &str) -> Result<Map<String, Value>, Error> {
    let holds = |part: &Part| stack.by_number(&part.its("ids")).values().any(|id| id == node);
    match Part::all(stack).into_iter().find(holds) {
        Some(Part::Masters) => Err(Error::Refused("a master is not replaced: the others would have to take in another one".to_owned())),
        Some(_) => Ok(Map::from_iter([(REMOVED.to_owned(), json!([node]))])),
        None => Ok(Map::new()),
    }
}

/// Refuses to give a master another image if the cluster would be forgotten with the one it has.
pub(super) fn lasting(spec: &ClusterSpec, stack: &Stack, nodes: &[String]) -> Result<(), Error> {
    let named = stack.by_number(&Part::Masters.its("ids")).values().any(|id| nodes.contains(id));
    if named && Coe::of(&spec.coe)?.remembers && stack.parameter(VOLUME).is_none_or(|size| size == "0") {
        let words = "the masters of this cluster have no volumes (docker_volume_size) and would forget it with the image they have: make another one";
        return Err(Error::Refused(words.to_owned()));
    }
    Ok(())
}

/// Images of single machines, or of machines to come of the groups that are being updated. The latter is also of every machine without an image of its
/// own: one that came after the batches were counted is rebuilt with them.
pub(super) fn images(spec: &ClusterSpec, stack: &Stack, to: &TemplateWish, nodes: &[String]) -> Map<String, Value> {
    if nodes.is_empty() {
        let due = spec.groups.iter().filter(|group| group.status() == Status::UpdateInProgress);
        let images = due.map(|group| (Part::of(group).its("image"), json!(to.image_id)));
        return parameters::missing(stack, images.collect());
    }
    let mut wanted = Map::new();
    for part in Part::all(stack) {
        let (before, there) = (stack.map(&part.its("images")), stack.by_number(&part.its("ids")));
        let mut own = before.clone();
        let named = there.iter().filter(|(_, id)| nodes.contains(id));
        own.extend(named.map(|(number, _)| (number.to_string(), to.image_id.clone())));
        // Numbers never come again, so those of machines that are gone would be kept for ever. Of what failed not every machine may be shown.
        if own != before {
            own.retain(|number, _| {
                stack.phase() != Some(Phase::Ready) || number.parse::<u64>().is_ok_and(|number| there.contains_key(&number))
            });
            wanted.insert(part.its("images"), json!(own));
        }
    }
    wanted
}
