//! Cordons, uncordons and deletes Node objects.
//!
//! A cordon is `spec.unschedulable` plus an annotation. A rebuilt node keeps its Node object, which stays
//! `Ready` for the controller's grace period after the old kubelet has gone. So the annotation records the
//! boot, and only a status from another boot shows the new system. Every patch carries the `resourceVersion`
//! that was read, and a delete the `uid`, so a late call changes nothing.

use std::collections::BTreeSet;

use drivers_core::{
    Error, Mark,
    engine::{Cordon, EngineNode, NodeDrain},
    untrusted::select::Fields,
};
use http::Method;
use input::percent::encoded;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::kubernetes::{
    client::{Client, Payload},
    error::CallError,
    lenient,
    list::find,
    object::Metadata,
    observe,
    schema::Node,
};

/// The annotation of a node that we have cordoned.
const ANNOTATION: &str = "jeroboam.drain";
/// The annotation with the pods that a drain waits for.
const PODS: &str = "jeroboam.drain-pods";
/// The label with which a cloud controller drops a node from its load balancers. A cordon does not do that.
const EXCLUSION: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// The annotation of a node that has that label from us.
const EXCLUDED: &str = "jeroboam.drain-excluded";
/// Attempts after conflicts, which the kubelet's status updates cause.
const MAX_ATTEMPTS: u32 = 5;
const CORDON: &[&str] =
    &[ANNOTATION, EXCLUDED, "labels", EXCLUSION, "spec", "unschedulable", "nodeInfo", "bootID", "machineID"];
/// The fields that [`engine_node`] needs.
pub(super) const LISTED: Fields =
    Fields::new(&[Metadata::FIELDS, observe::CONDITIONS, observe::NODE_DETAILS, CORDON, &["taints", "key"]]);
/// The fields that a drain needs. [`PODS`] must not be cut.
const DRAINED: Fields = Fields {
    names: &[Metadata::FIELDS, observe::CONDITIONS, CORDON, &[PODS, "volumesAttached", "volumesInUse"]],
    max_text: 96 << 10,
};

/// The annotation's value, as JSON.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    server: String,
    boot: String,
    epoch: u64,
    /// Whether someone else had cordoned the node before; it then stays cordoned.
    was_unschedulable: bool,
}

impl Record {
    fn of(node: &Node) -> Option<Self> {
        serde_json::from_str(node.metadata.annotations.get(ANNOTATION)?).ok()
    }
}

/// A merge patch of a node.
struct Patch {
    metadata: Value,
    unschedulable: bool,
}

/// Identifies a node's boot. A node in a container has the boot ID of its host, so the machine ID counts too.
fn boot(node: &Node) -> String {
    let info = &node.status.node_info;
    format!("{}/{}", info.boot_id, info.machine_id)
}

fn path(name: &str) -> String {
    format!("/api/v1/nodes/{}", encoded(name))
}

/// Converts a Node object.
pub(super) fn engine_node(object: &Value) -> EngineNode {
    let node: &Node = &lenient::read(object);
    let observed = observe::observed_node(node);
    let cordon =
        Record::of(node).map(|record| Cordon { restarted: record.boot != boot(node), server: record.server });
    EngineNode {
        id: observed.external_id,
        name: observed.name,
        address: observed.address,
        ready: observed.ready,
        is_uninitialized: node.is_uninitialized(),
        cordon,
    }
}

/// Fetches a node for a drain.
pub(super) async fn get(client: &Client, name: &str) -> Result<Option<Node>, CallError> {
    let found = find(client, &path(name), DRAINED).await?;
    Ok(found.as_ref().map(lenient::read))
}

/// Cordons a node, if it exists. A repetition records the current boot, so an earlier reboot proves nothing.
pub(super) async fn cordon(client: &Client, mark: &Mark, request: &NodeDrain) -> Result<(), CallError> {
    let change = |node: &Node, before: Option<Record>| {
        let was_unschedulable = match &before {
            Some(before) => before.was_unschedulable,
            None => node.spec.unschedulable,
        };
        let record =
            Record { server: request.server.clone(), boot: boot(node), epoch: mark.epoch, was_unschedulable };
        if node.spec.unschedulable && before.as_ref() == Some(&record) {
            return None;
        }
        let mut annotations = json!({ANNOTATION: json!(record).to_string()});
        // Ordinary pods may have arrived while the node was not cordoned.
        if before.is_none() || !node.spec.unschedulable {
            annotations[PODS] = Value::Null;
        }
        Some(Patch { metadata: json!({"annotations": annotations}), unschedulable: true })
    };
    patch(client, mark, &request.name, change).await
}

/// Returns the pods that this operation has recorded.
pub(super) fn recorded_pods<'a>(node: &'a Node, mark: &Mark) -> Option<BTreeSet<&'a str>> {
    let mut words = node.metadata.annotations.get(PODS)?.split_whitespace();
    (words.next()? == mark.operation.to_string()).then(|| words.collect())
}

/// Records the pods to wait for, unless the node has been uncordoned meanwhile.
pub(super) async fn record_pods(
    client: &Client,
    mark: &Mark,
    name: &str,
    pods: &[&str],
) -> Result<(), CallError> {
    let metadata = json!({"annotations": {PODS: format!("{} {}", mark.operation, pods.join(" "))}});
    patch(client, mark, name, |node, before| {
        let is_cordoned = before.is_some() && node.spec.unschedulable;
        is_cordoned.then(|| Patch { metadata: metadata.clone(), unschedulable: true })
    })
    .await
}

fn is_excluded_by_us(node: &Node) -> bool {
    node.metadata.annotations.contains_key(EXCLUDED)
}

/// Whether the node was in load balancers before its drain. kubeadm keeps masters out of them.
pub(super) fn was_balanced(node: &Node) -> bool {
    is_excluded_by_us(node) || !node.metadata.labels.contains_key(EXCLUSION)
}

/// Takes a cordoned node out of the load balancers.
pub(super) async fn exclude(client: &Client, mark: &Mark, name: &str) -> Result<(), CallError> {
    let metadata = json!({"annotations": {EXCLUDED: "true"}, "labels": {EXCLUSION: "true"}});
    patch(client, mark, name, |node, before| {
        let is_cordoned = before.is_some() && node.spec.unschedulable;
        if !is_cordoned || node.metadata.labels.contains_key(EXCLUSION) {
            return None;
        }
        Some(Patch { metadata: metadata.clone(), unschedulable: true })
    })
    .await
}

/// Undoes [`cordon`] and [`exclude`].
pub(super) async fn uncordon(client: &Client, mark: &Mark, name: &str) -> Result<(), CallError> {
    patch(client, mark, name, |node, before| {
        let before = before?;
        let mut metadata = json!({"annotations": {ANNOTATION: null, PODS: null, EXCLUDED: null}});
        if is_excluded_by_us(node) {
            metadata["labels"] = json!({EXCLUSION: null});
        }
        Some(Patch { metadata, unschedulable: before.was_unschedulable && node.spec.unschedulable })
    })
    .await
}

/// Patches a node's metadata and `spec.unschedulable` with the result of `change`, if it has one.
async fn patch(
    client: &Client,
    mark: &Mark,
    name: &str,
    change: impl Fn(&Node, Option<Record>) -> Option<Patch>,
) -> Result<(), CallError> {
    let path = path(name);
    for _ in 0..MAX_ATTEMPTS {
        let Some(object) = find(client, &path, LISTED).await? else { return Ok(()) };
        let node: Node = lenient::read(&object);
        let before = Record::of(&node);
        if let Some(Record { epoch, .. }) = before
            && epoch > mark.epoch
        {
            let message = format!("node {name} was cordoned under the newer epoch {epoch}");
            return Err(Error::Refused(message).into());
        }
        let Some(Patch { mut metadata, unschedulable }) = change(&node, before) else { return Ok(()) };
        metadata["resourceVersion"] = json!(lenient::non_empty(&node.metadata.resource_version));
        let body = Payload::Merge(json!({"metadata": metadata, "spec": {"unschedulable": unschedulable}}));
        match client.bytes(Method::PATCH, &path, &body).await {
            Err(failure) if failure.is(404) || failure.is(409) => {}
            patched => return patched.map(drop),
        }
    }
    Err(Error::Broken(format!("node {name} was modified during each of {MAX_ATTEMPTS} attempts to patch it"))
        .into())
}

/// Deletes a Node object, unless another one has taken its name.
pub(super) async fn delete(client: &Client, node: &EngineNode) -> Result<(), CallError> {
    let options = Payload::Object(
        json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": node.id}}),
    );
    match client.bytes(Method::DELETE, &path(&node.name), &options).await {
        // It is gone, or the name belongs to an object with another UID.
        Err(failure) if failure.is(404) || failure.is(409) => Ok(()),
        deleted => deleted.map(drop),
    }
}
