//! Drains nodes like `kubectl drain --ignore-daemonsets --force --delete-emptydir-data`.
//!
//! Pods go through the Eviction API, so PodDisruptionBudgets hold. One call is one round; the caller repeats it and bounds the wait.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::Method;
use input::percent::encoded;
use serde_json::{Value, json};

use crate::{
    engine::{Drain, NodeDrain},
    kubernetes::{
        client::{Client, Payload},
        cordon,
        error::CallError,
        list::list_all,
        object::{Metadata, list, text},
        observe::{readiness_of, shortened},
    },
    mark::Mark,
    untrusted::select::Fields,
};

/// Nodes that are worked on concurrently.
const CONCURRENCY: usize = 8;
/// The annotation of the API's copy of a static pod.
const MIRROR: &str = "kubernetes.io/config.mirror";
const POD: Fields = Fields::new(&[Metadata::FIELDS, &[MIRROR, "ownerReferences", "kind", "controller", "status", "phase"]]);

/// A pod that is still on its node. Refusals sort first, because they are the better explanation.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remaining {
    Refused(String),
    Terminating(String),
}

/// Cordons the nodes and evicts their pods.
pub(super) async fn drain(client: &Client, mark: &Mark, requests: &[NodeDrain]) -> Result<Drain, CallError> {
    // All are cordoned first, so that no pod moves to another node of the batch.
    let cordons: Vec<_> = requests.iter().map(|request| cordon::cordon(client, mark, request)).collect();
    let nodes: Vec<Option<Value>> = stream::iter(cordons).buffered(CONCURRENCY).try_collect().await?;
    let mut evictions = Vec::new();
    for (request, node) in requests.iter().zip(&nodes) {
        if let Some(node) = node {
            evictions.push(evict_all(client, &request.name, readiness_of(node) == "True"));
        }
    }
    let remaining: Vec<Remaining> = stream::iter(evictions).buffered(CONCURRENCY).try_concat().await?;
    Ok(match remaining.into_iter().min() {
        None => Drain::Done,
        Some(Remaining::Refused(reason) | Remaining::Terminating(reason)) => Drain::Waiting(reason),
    })
}

/// Evicts a node's pods, and returns those to wait for.
///
/// Those of a node that is not ready are not waited for. Its kubelet confirms no termination, and its pods already count as unhealthy in
/// their budgets, which would otherwise block the node's replacement forever.
async fn evict_all(client: &Client, node: &str, ready: bool) -> Result<Vec<Remaining>, CallError> {
    let pods = list_all(client, &format!("/api/v1/pods?fieldSelector={}&", encoded(&format!("spec.nodeName={node}"))), POD, |pod| {
        Some(pod.clone())
    })
    .await?;
    let mut remaining = Vec::new();
    for pod in pods.iter().filter(|pod| must_go(pod)) {
        remaining.extend(evict(client, node, pod).await?);
    }
    Ok(if ready { remaining } else { Vec::new() })
}

/// Whether a drain evicts this pod. Those of DaemonSets and static pods would come back at once, and finished ones run nothing.
fn must_go(pod: &Value) -> bool {
    let daemon_set = |owner: &Value| text(owner, "/kind") == Some("DaemonSet") && owner.get("controller") == Some(&Value::Bool(true));
    let mirror = pod.pointer("/metadata/annotations").is_some_and(|annotations| annotations.get(MIRROR).is_some());
    let finished = matches!(text(pod, "/status/phase"), Some("Succeeded" | "Failed"));
    !(mirror || finished || list(pod, "/metadata/ownerReferences").iter().any(daemon_set))
}

async fn evict(client: &Client, node: &str, pod: &Value) -> Result<Option<Remaining>, CallError> {
    let [namespace, name, uid] = ["/metadata/namespace", "/metadata/name", "/metadata/uid"].map(|at| text(pod, at).unwrap_or_default());
    let described = format!("pod {namespace}/{name} on node {node}");
    let terminating = Remaining::Terminating(format!("{described} is still terminating"));
    if text(pod, "/metadata/deletionTimestamp").is_some() {
        return Ok(Some(terminating));
    }
    // A StatefulSet's pod comes back under its name on another node; the UID protects that one.
    let eviction = json!({
        "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": namespace},
        "deleteOptions": {"preconditions": {"uid": uid}},
    });
    let path = format!("/api/v1/namespaces/{}/pods/{}/eviction", encoded(namespace), encoded(name));
    match client.bytes(Method::POST, &path, &Payload::Object(eviction)).await {
        Ok(_) => Ok(Some(terminating)),
        Err(failure) if failure.is(404) => Ok(None),
        // 429 for a budget, 500 for a pod with several budgets, 409 for a race, or an admission webhook's status. All may pass.
        Err(CallError::Response(response)) => {
            Ok(Some(Remaining::Refused(format!("{described} cannot be evicted: {}", shortened(&response.message)))))
        }
        Err(failure) => Err(failure),
    }
}
