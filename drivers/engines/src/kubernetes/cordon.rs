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
    list::find,
    object::{Metadata, text},
    observe,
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
    fn of(node: &Value) -> Option<Self> {
        serde_json::from_str(node.pointer("/metadata/annotations")?.get(ANNOTATION)?.as_str()?).ok()
    }
}

/// Identifies a node's boot. A node in a container has the boot ID of its host, so the machine ID counts too.
fn boot(node: &Value) -> String {
    ["/status/nodeInfo/bootID", "/status/nodeInfo/machineID"]
        .map(|pointer| text(node, pointer).unwrap_or_default())
        .join("/")
}

fn unschedulable(node: &Value) -> bool {
    node.pointer("/spec/unschedulable").and_then(Value::as_bool).unwrap_or(false)
}

fn path(name: &str) -> String {
    format!("/api/v1/nodes/{}", encoded(name))
}

/// Converts a Node object.
pub(super) fn engine_node(node: &Value) -> EngineNode {
    let observed = observe::node(node);
    let cordon =
        Record::of(node).map(|record| Cordon { restarted: record.boot != boot(node), server: record.server });
    EngineNode {
        id: observed.external_id,
        name: observed.name,
        address: observed.address,
        ready: observed.ready,
        is_uninitialized: observe::is_uninitialized(node),
        cordon,
    }
}

/// Fetches a node for a drain.
pub(super) async fn get(client: &Client, name: &str) -> Result<Option<Value>, CallError> {
    find(client, &path(name), DRAINED).await
}

/// Cordons a node, if it exists. A repetition records the current boot, so an earlier reboot proves nothing.
pub(super) async fn cordon(client: &Client, mark: &Mark, request: &NodeDrain) -> Result<(), CallError> {
    patch(client, mark, &request.name, |node, before| {
        let was_unschedulable =
            before.as_ref().map_or_else(|| unschedulable(node), |before| before.was_unschedulable);
        let record =
            Record { server: request.server.clone(), boot: boot(node), epoch: mark.epoch, was_unschedulable };
        let mut annotations = json!({ANNOTATION: json!(record).to_string()});
        // Ordinary pods may have arrived while the node was not cordoned.
        if before.is_none() || !unschedulable(node) {
            annotations[PODS] = Value::Null;
        }
        (before.as_ref() != Some(&record) || !unschedulable(node))
            .then(|| (json!({"annotations": annotations}), true))
    })
    .await
}

/// Returns the pods that this operation has recorded.
pub(super) fn recorded_pods<'a>(node: &'a Value, mark: &Mark) -> Option<BTreeSet<&'a str>> {
    let mut words = node.pointer("/metadata/annotations")?.get(PODS)?.as_str()?.split_whitespace();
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
        (before.is_some() && unschedulable(node)).then(|| (metadata.clone(), true))
    })
    .await
}

fn is_excluded_by_us(node: &Value) -> bool {
    node["metadata"]["annotations"].get(EXCLUDED).is_some()
}

/// Whether the node was in load balancers before its drain. kubeadm keeps masters out of them.
pub(super) fn was_balanced(node: &Value) -> bool {
    is_excluded_by_us(node) || node["metadata"]["labels"].get(EXCLUSION).is_none()
}

/// Takes a cordoned node out of the load balancers.
pub(super) async fn exclude(client: &Client, mark: &Mark, name: &str) -> Result<(), CallError> {
    let metadata = json!({"annotations": {EXCLUDED: "true"}, "labels": {EXCLUSION: "true"}});
    let is_due = |node: &Value| unschedulable(node) && node["metadata"]["labels"].get(EXCLUSION).is_none();
    patch(client, mark, name, |node, before| {
        (before.is_some() && is_due(node)).then(|| (metadata.clone(), true))
    })
    .await
}

/// Undoes [`cordon`] and [`exclude`].
pub(super) async fn uncordon(client: &Client, mark: &Mark, name: &str) -> Result<(), CallError> {
    patch(client, mark, name, |node, before| {
        let mut metadata = json!({"annotations": {ANNOTATION: null, PODS: null, EXCLUDED: null}});
        if is_excluded_by_us(node) {
            metadata["labels"] = json!({EXCLUSION: null});
        }
        Some((metadata, before?.was_unschedulable && unschedulable(node)))
    })
    .await
}

/// Patches a node's metadata and `spec.unschedulable` with the result of `change`, if it has one.
async fn patch(
    client: &Client,
    mark: &Mark,
    name: &str,
    change: impl Fn(&Value, Option<Record>) -> Option<(Value, bool)>,
) -> Result<(), CallError> {
    let path = path(name);
    for _ in 0..MAX_ATTEMPTS {
        let Some(node) = find(client, &path, LISTED).await? else { return Ok(()) };
        let before = Record::of(&node);
        if let Some(epoch) = before.as_ref().map(|before| before.epoch).filter(|epoch| *epoch > mark.epoch) {
            return Err(
                Error::Refused(format!("node {name} was cordoned under the newer epoch {epoch}")).into()
            );
        }
        let Some((mut metadata, unschedulable)) = change(&node, before) else { return Ok(()) };
        metadata["resourceVersion"] = json!(text(&node, "/metadata/resourceVersion"));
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
        Err(failure) if !(failure.is(404) || failure.is(409)) => Err(failure),
        _ => Ok(()),
    }
}
