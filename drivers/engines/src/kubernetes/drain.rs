//! Drains nodes like `kubectl drain --ignore-daemonsets --force --delete-emptydir-data`.
//!
//! Pods go through the Eviction API, so PodDisruptionBudgets apply, unless the request says otherwise. One call
//! is one round; the caller repeats it and bounds the wait.
//!
//! A pod that tolerates the cordon may get its successor on the same node, so only the pods of the first
//! round count. They are recorded in the Node object before any is evicted, where the next owner finds them.
//!
//! An empty node still forwards the traffic of load balancers, so it must leave those before its server goes.
//! It does not leave them earlier, because they may be the only way to a pod that a budget protects.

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
    lenient,
    list::list_all,
    object::Metadata,
    observe::shortened,
    schema::{ListedPod, Node, ObjectMeta, Owner, Service},
};

/// Nodes that are worked on concurrently.
const CONCURRENCY: usize = 8;
/// The annotation of the API's copy of a static pod.
const MIRROR: &str = "kubernetes.io/config.mirror";
const POD: Fields =
    Fields::new(&[Metadata::FIELDS, &[MIRROR, "ownerReferences", "kind", "controller", "status", "phase"]]);
const SERVICE: Fields = Fields::new(&[&["status", "loadBalancer", "ingress", "ip", "hostname"]]);
/// The seconds that a cloud controller gets to start updating load balancers.
const UPDATE_START_S: u64 = 20;
/// Those for each load balancer, because it updates one after the other.
const UPDATE_EACH_S: u64 = 10;
/// The most seconds for all.
const UPDATE_MAX_S: u64 = 120;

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
    /// Returns `None` for a pod that stays.
    fn read(object: &Value) -> Option<Self> {
        let pod: ListedPod = lenient::read(object);
        if !must_go(&pod) {
            return None;
        }
        let ObjectMeta { namespace, name, uid, deletion_timestamp, .. } = pod.metadata;
        let digest = Sha256::digest(&uid).iter().take(4).map(|byte| format!("{byte:02x}")).collect();
        Some(Self { namespace, name, uid, digest, is_terminating: deletion_timestamp.is_some() })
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
    Ok(match (volume, delay) {
        (Some(reason), _) => Drain::Detaching(reason),
        (None, Some(delay)) => Drain::LeavingBalancers(delay),
        (None, None) => Drain::Done,
    })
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
    let is_balanced = |service: &Value| lenient::read::<Service>(service).has_load_balancer().then_some(());
    // A list that is too long must not block the drain, and does not show that there is no load balancer.
    let count = match list_all(client, "/api/v1/services?", SERVICE, is_balanced).await {
        Ok(balanced) => balanced.len() as u64,
        Err(_) => u64::MAX,
    };
    if count == 0 {
        return Ok(None);
    }
    for name in nodes {
        cordon::exclude(client, mark, name).await?;
    }
    let seconds = count.saturating_mul(UPDATE_EACH_S).saturating_add(UPDATE_START_S);
    Ok(Some(Duration::from_secs(seconds.min(UPDATE_MAX_S))))
}

/// Evicts a node's pods, and returns what to wait for.
///
/// A node that is not ready is not waited for. Its kubelet confirms no termination, and its pods already
/// count as unhealthy in their budgets, which would otherwise block the node's replacement forever.
async fn evict_all(client: &Client, mark: &Mark, request: &NodeDrain) -> Result<Vec<Remaining>, CallError> {
    let name = request.name.as_str();
    let Some(node) = cordon::get(client, name).await? else { return Ok(Vec::new()) };
    let path = format!("/api/v1/pods?fieldSelector={}&", encoded(&format!("spec.nodeName={name}")));
    let mut pods = list_all(client, &path, POD, Pod::read).await?;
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
        let evicted = evict(client, request, pod).await?;
        // Only the best explanation is kept.
        remaining = evicted.into_iter().chain(remaining).min();
    }
    if node.readiness() != "True" {
        return Ok(Vec::new());
    }
    let mut remaining = Vec::from_iter(remaining);
    if request.leaves_balancers && cordon::was_balanced(&node) {
        remaining.push(Remaining::Balanced(name.to_owned()));
    }
    Ok(remaining)
}

/// Returns a volume that the kubelet has not unmounted, or the controller manager has not detached.
fn volume(node: &Node) -> Option<&str> {
    let mounted = node.status.volumes_in_use.first().map(String::as_str);
    let attached = node.status.volumes_attached.first().map(|volume| volume.name.as_str());
    mounted.into_iter().chain(attached).find(|name| !name.is_empty())
}

/// Whether a drain evicts this pod. Those of DaemonSets and static pods would come back at once, and finished
/// ones run nothing.
fn must_go(pod: &ListedPod) -> bool {
    let is_daemon_set = |owner: &Owner| owner.kind == "DaemonSet" && owner.controller;
    let is_daemon = pod.metadata.owner_references.iter().any(is_daemon_set);
    let is_mirror = pod.metadata.annotations.contains_key(MIRROR);
    let is_finished = matches!(pod.status.phase.as_str(), "Succeeded" | "Failed");
    !(is_daemon || is_mirror || is_finished)
}

async fn evict(client: &Client, request: &NodeDrain, pod: &Pod) -> Result<Option<Remaining>, CallError> {
    let node = &request.name;
    let Pod { namespace, name, uid, .. } = pod;
    let described = format!("pod {namespace}/{name} on node {node}");
    let terminating = Remaining::Terminating(format!("{described} is still terminating"));
    if pod.is_terminating {
        return Ok(Some(terminating));
    }
    // A StatefulSet's pod comes back under its name on another node; the UID protects that one.
    let options = json!({"preconditions": {"uid": uid}});
    let path = format!("/api/v1/namespaces/{}/pods/{}", encoded(namespace), encoded(name));
    let response = if request.ignores_budgets {
        client.bytes(Method::DELETE, &path, &Payload::Object(options)).await
    } else {
        let eviction = json!({
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": namespace},
            "deleteOptions": options,
        });
        client.bytes(Method::POST, &format!("{path}/eviction"), &Payload::Object(eviction)).await
    };
    match response {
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
