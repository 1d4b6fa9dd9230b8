//! Gives Nodes the labels and taints that their group has got since they booted.
//!
//! An annotation says which ones a Node has been given. So the same call repairs a Node that its kubelet has
//! registered again, or that a snapshot has brought back. The user's own labels and taints stay.

use std::collections::BTreeMap;

use drivers_core::{Error, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{
    client::{Payload, with_timeout},
    lenient,
    list::list_all,
};
use futures::future::try_join_all;
use http::Method;
use serde_json::{Map, Value, json};

use super::{api::Api, objects::Node};
use crate::records::{
    slot::{Registration, Slot},
    state::State,
};

const ANNOTATION: &str = "jeroboam.registration";
/// The most Nodes that one call changes, all at once.
const MAX_PATCHES: usize = 20;

/// Whether any worker has been relabelled.
pub(crate) fn has_work(state: &State) -> bool {
    state.slots.values().any(|slot| slot.machine.relabelled.is_some())
}

/// Updates some of the Nodes that differ from the records. Returns whether there were none.
pub(crate) async fn reconcile(api: &Api<'_>, state: &State) -> Result<bool, Error> {
    const FIELDS: Fields =
        Fields { names: &[&["metadata", "name", "annotations", ANNOTATION]], max_text: 64 << 10 };
    if !has_work(state) {
        return Ok(true);
    }
    let entry = |object: &Value| {
        let node: Node = lenient::read(object);
        Some((node.metadata.name.clone(), given(&node)))
    };
    let list = list_all(&api.client, "/api/v1/nodes?", FIELDS, entry);
    let nodes = BTreeMap::from_iter(with_timeout(limit::LOOK, "list the nodes", list).await?);
    let differs = |slot: &&Slot| {
        let wanted = &slot.machine.relabelled;
        wanted.is_some() && nodes.get(&slot.name()).is_some_and(|given| given != wanted)
    };
    let outdated = state.slots.values().filter(differs).take(MAX_PATCHES);
    Ok(try_join_all(outdated.map(|slot| update(api, slot))).await?.is_empty())
}

fn given(node: &Node) -> Option<Registration> {
    serde_json::from_str(node.metadata.annotation(ANNOTATION)?).ok()
}

async fn update(api: &Api<'_>, slot: &Slot) -> Result<(), Error> {
    let Some(wanted) = &slot.machine.relabelled else { return Ok(()) };
    let path = format!("/api/v1/nodes/{}", slot.name());
    let Some(object) = api.get(&path).await? else { return Ok(()) };
    let at_boot = slot.machine.registration.clone().unwrap_or_default();
    let patch = Payload::Merge(patch(&object, at_boot, wanted));
    let patched = async {
        match api.client.bytes(Method::PATCH, &path, &patch).await {
            // The Node has changed or gone meanwhile, which the next call sees.
            Err(error) if !error.is(409) && !error.is(404) => Err(error),
            _ => Ok(()),
        }
    };
    with_timeout(limit::CHANGE, "label a Node", patched).await
}

/// Returns the merge patch for a Node. It replaces the whole list of taints, so it names the Node's version.
fn patch(object: &Value, at_boot: Registration, wanted: &Registration) -> Value {
    let node: Node = lenient::read(object);
    let former = given(&node).unwrap_or(at_boot);
    let mut labels = Map::new();
    labels.extend(former.label_pairs().map(|(key, _)| (key.to_owned(), Value::Null)));
    labels.extend(wanted.label_pairs().map(|(key, value)| (key.to_owned(), value.into())));

    let new = wanted.parsed_taints();
    let ours = [former.parsed_taints(), new.clone()].concat();
    // Kubernetes identifies a taint by its key and effect.
    let is_ours =
        |taint: &Value| ours.iter().any(|own| taint["key"] == own.key && taint["effect"] == own.effect);
    let mut taints = object["spec"]["taints"].as_array().cloned().unwrap_or_default();
    taints.retain(|taint| !is_ours(taint));
    for taint in new {
        taints.push(
            json!({"key": taint.key, "value": taint.value.unwrap_or_default(), "effect": taint.effect}),
        );
    }
    json!({
        "metadata": {
            "resourceVersion": node.metadata.resource_version,
            "labels": labels,
            "annotations": {ANNOTATION: json!(wanted).to_string()},
        },
        "spec": {"taints": taints},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn registration(labels: &str, taints: &str) -> Registration {
        Registration { labels: labels.to_owned(), taints: taints.to_owned() }
    }

    #[test]
    fn only_the_labels_and_taints_of_the_group_change() {
        let taint = |key: &str, value: &str| json!({"key": key, "value": value, "effect": "NoSchedule"});
        let mut node = json!({
            "metadata": {"resourceVersion": "7", "labels": {"old": "1", "kept": "1", "users": "1"}},
            "spec": {"taints": [taint("old", ""), taint("users", "x"), taint("changed", "1")]},
        });
        let at_boot = registration("old=1,kept=1", "old=:NoSchedule,changed=1:NoSchedule");
        let wanted = registration("kept=1,new=", "changed=2:NoSchedule");
        let first = patch(&node, at_boot.clone(), &wanted);
        assert_eq!(first["metadata"]["labels"], json!({"old": null, "kept": "1", "new": ""}));
        assert_eq!(first["spec"]["taints"], json!([taint("users", "x"), taint("changed", "2")]));
        assert_eq!(first["metadata"]["resourceVersion"], "7");

        // The user may take a key that the group has dropped.
        node["metadata"]["annotations"] = first["metadata"]["annotations"].clone();
        let second = patch(&node, at_boot, &registration("kept=1", ""));
        assert_eq!(second["metadata"]["labels"], json!({"kept": "1", "new": null}));
        assert_eq!(second["spec"]["taints"], json!([taint("old", ""), taint("users", "x")]));
    }
}
