//! Drains nodes like `kubectl drain --ignore-daemonsets --force --delete-emptydir-data`.
//!
//! Pods go through the Eviction API, so PodDisruptionBudgets hold. One call is one round; the caller repeats
//! it and bounds the wait.
//!
//! A pod that tolerates the cordon may get its successor on the same node, so only the pods of the first
//! round count. They are recorded in the Node object before any is evicted, where the next owner finds them.
//!
//! An empty node still forwards the traffic of load balancers, so it must leave those before its server goes.
//! It does not leave them earlier, because they may be the only way to a pod that a budget holds.

use std::time::Duration;

use drivers_core::{
    Mark,
    engine::{Drain, NodeDrain},
    untrusted::select::Fields,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::Method;
use input::percent::encoded;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::kubernetes::{
    client::{Client, Payload},
    cordon,
    error::CallError,
    list::list_all,
    object::{Metadata, list, text},
    observe::{readiness_of, shortened},
};

/// Nodes that are worked on concurrently.
const CONCURRENCY: usize = 8;
/// The annotation of the API's copy of a static pod.
const MIRROR: &str = "kubernetes.io/config.mirror";
const POD: Fields =
    Fields::new(&[Metadata::FIELDS, &[MIRROR, "ownerReferences", "kind", "controller", "status", "phase"]]);
const SERVICE: Fields = Fields::new(&[&["status", "loadBalancer", "ingress", "ip", "hostname"]]);
/// A cloud controller updates one load balancer after the other. These seconds are for its start, for each of
/// them, and for all.
const UPDATE_S: (u64, u64, u64) = (20, 10, 120);

/// Something to wait for. The better explanation sorts first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remaining {
    Refused(String),
    Terminating(String),
    Volume(String),
    /// The node with this name is empty, and may be in load balancers.
    Balanced(String),
}

/// A pod to evict.
struct Pod {
    namespace: String,
    name: String,
    uid: String,
    /// A short digest of the UID. With a collision, one more pod is evicted.
    digest: String,
    is_terminating: bool,
}

impl Pod {
    fn read(pod: &Value) -> Self {
        let [namespace, name] =
            ["/metadata/namespace", "/metadata/name"].map(|at| text(pod, at).unwrap_or_default().to_owned());
        let Metadata { uid, deleting, .. } = Metadata::read(pod);
        let digest = Sha256::digest(&uid).iter().take(4).map(|byte| format!("{byte:02x}")).collect();
        Self { namespace, name, uid, digest, is_terminating: deleting }
    }
}

/// Cordons the nodes and evicts their pods.
pub async fn drain(client: &Client, mark: &Mark, requests: &[NodeDrain]) -> Result<Drain, CallError> {
    // All are cordoned first, so that no pod moves to another node of the batch.
    let cordons: Vec<_> = requests.iter().map(|request| cordon::cordon(client, mark, request)).collect();
    stream::iter(cordons).buffered(CONCURRENCY).try_collect::<()>().await?;
    let evictions: Vec<_> = requests.iter().map(|request| evict_all(client, mark, request)).collect();
    let mut remaining: Vec<_> = stream::iter(evictions).buffered(CONCURRENCY).try_concat().await?;
    remaining.sort();
    let mut volume = None;
    let mut balanced = Vec::new();
    for item in remaining {
        match item {
            Remaining::Refused(reason) | Remaining::Terminating(reason) => return Ok(Drain::Waiting(reason)),
            Remaining::Volume(reason) => volume = volume.or(Some(reason)),
            Remaining::Balanced(name) => balanced.push(name),
        }
    }
    let delay = leave_balancers(client, mark, &balanced).await?;
    Ok(volume.map(Drain::Detaching).or(delay.map(Drain::LeavingBalancers)).unwrap_or(Drain::Done))
}

/// Returns the time that the load balancers need; `None` if there are none.
async fn leave_balancers(
    client: &Client,
    mark: &Mark,
    nodes: &[String],
) -> Result<Option<Duration>, CallError> {
    if nodes.is_empty() {
        return Ok(None);
    }
    let is_balanced =
        |service: &Value| (!list(service, "/status/loadBalancer/ingress").is_empty()).then_some(());
    // A list that is too long must not block the drain, and does not show that there is no load balancer.
    let count = list_all(client, "/api/v1/services?", SERVICE, is_balanced)
        .await
        .map_or(u64::MAX, |all| all.len() as u64);
    if count == 0 {
        return Ok(None);
    }
    for name in nodes {
        cordon::exclude(client, mark, name).await?;
    }
    let (start, each, most) = UPDATE_S;
    Ok(Some(Duration::from_secs(count.saturating_mul(each).saturating_add(start).min(most))))
}

/// Evicts a node's pods, and returns what to wait for.
///
/// A node that is not ready is not waited for. Its kubelet confirms no termination, and its pods already
/// count as unhealthy in their budgets, which would otherwise block the node's replacement forever.
async fn evict_all(client: &Client, mark: &Mark, request: &NodeDrain) -> Result<Vec<Remaining>, CallError> {
    let name = request.name.as_str();
    let Some(node) = cordon::get(client, name).await? else { return Ok(Vec::new()) };
    let path = format!("/api/v1/pods?fieldSelector={}&", encoded(&format!("spec.nodeName={name}")));
    let mut pods = list_all(client, &path, POD, |pod| must_go(pod).then(|| Pod::read(pod))).await?;
    if let Some(recorded) = cordon::recorded_pods(&node, mark) {
        pods.retain(|pod| recorded.contains(pod.digest.as_str()));
    } else if !pods.is_empty() {
        let digests = Vec::from_iter(pods.iter().map(|pod| pod.digest.as_str()));
        cordon::record_pods(client, mark, name, &digests).await?;
    }
    let mut remaining = volume(&node).map(|volume| {
        Remaining::Volume(format!("volume {} is still attached to node {name}", shortened(volume)))
    });
    for pod in &pods {
        remaining = evict(client, name, pod).await?.into_iter().chain(remaining).min();
    }
    let balanced = (request.leaves_balancers && cordon::was_balanced(&node))
        .then(|| Remaining::Balanced(name.to_owned()));
    Ok(remaining.into_iter().chain(balanced).filter(|_| readiness_of(&node) == "True").collect())
}

/// Returns a volume that the kubelet has not unmounted, or the controller manager has not detached.
fn volume(node: &Value) -> Option<&str> {
    text(node, "/status/volumesInUse/0").or_else(|| text(node, "/status/volumesAttached/0/name"))
}

/// Whether a drain evicts this pod. Those of DaemonSets and static pods would come back at once, and finished
/// ones run nothing.
fn must_go(pod: &Value) -> bool {
    let daemon_set = |owner: &Value| {
        text(owner, "/kind") == Some("DaemonSet") && owner.get("controller") == Some(&Value::Bool(true))
    };
    let mirror =
        pod.pointer("/metadata/annotations").is_some_and(|annotations| annotations.get(MIRROR).is_some());
    let finished = matches!(text(pod, "/status/phase"), Some("Succeeded" | "Failed"));
    !(mirror || finished || list(pod, "/metadata/ownerReferences").iter().any(daemon_set))
}

async fn evict(client: &Client, node: &str, pod: &Pod) -> Result<Option<Remaining>, CallError> {
    let Pod { namespace, name, uid, .. } = pod;
    let described = format!("pod {namespace}/{name} on node {node}");
    let terminating = Remaining::Terminating(format!("{described} is still terminating"));
    if pod.is_terminating {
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
        // 429 for a budget, 500 for a pod with several budgets, 409 for a race, or an admission webhook's
        // status. All may pass.
        Err(CallError::Response(response)) => Ok(Some(Remaining::Refused(format!(
            "{described} cannot be evicted: {}",
            shortened(&response.message)
        )))),
        Err(failure) => Err(failure),
    }
}
