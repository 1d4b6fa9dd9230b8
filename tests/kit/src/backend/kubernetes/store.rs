//! The objects, their resource versions, and watches of their changes.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use futures::{
    StreamExt, future,
    stream::{self, BoxStream},
};
use hyper::body::Bytes;
use serde_json::{Value, json};
use tokio::{sync::broadcast, time::sleep};

use super::{
    KubernetesRequest, Node,
    patch::merge,
    request::{Resource, Target},
    verbs::failure,
};

/// The number of changes that a watch can start or fall behind by.
const HISTORY: usize = 1024;
/// The duration of a watch that has no timeout, in seconds.
const WATCH_TIMEOUT_S: u64 = 1800;

/// One write. A created object has no `before`, and a deleted one no `after`.
#[derive(Debug)]
struct Change {
    version: u64,
    key: String,
    before: Option<Value>,
    after: Option<Value>,
}

impl Change {
    /// Returns the event for a watch. An object that enters or leaves the selection is added or deleted.
    fn event(&self, request: &KubernetesRequest) -> Option<Value> {
        let [before, after] = [&self.before, &self.after]
            .map(|object| object.as_ref().filter(|object| request.selects(object)));
        let (kind, mut object) = match (before, after) {
            (None, None) => return None,
            (None, Some(object)) => ("ADDED", object.clone()),
            (Some(_), Some(object)) => ("MODIFIED", object.clone()),
            (Some(object), None) => ("DELETED", object.clone()),
        };
        merge(&mut object, &json!({"metadata": {"resourceVersion": self.version.to_string()}}));
        Some(json!({"type": kind, "object": object}))
    }
}

/// The state of a Kubernetes API. It starts with the namespaces `default` and `kube-system`, and the nodes
/// `machine-1` and `machine-2`.
///
/// The methods that take a URL path act as another client or a controller would, without any check.
#[derive(Clone, Debug)]
pub struct Kubernetes {
    /// The version that `/version` reports.
    pub release: String,
    /// Whether `/readyz` reports that etcd has failed.
    pub etcd_failed: bool,
    /// The most items of a page, if the request has a limit. A server may return fewer than that limit, and
    /// the default of two makes small tests need several pages.
    pub page_size: usize,
    /// The groups of Cluster API that are served as `v1beta2` instead of `v1beta1`. Nothing is converted.
    pub later_groups: BTreeSet<String>,
    objects: BTreeMap<String, Value>,
    version: u64,
    history: VecDeque<Arc<Change>>,
    /// The oldest version from which a watch can start.
    oldest: u64,
    watches: broadcast::Sender<Arc<Change>>,
}

impl Default for Kubernetes {
    fn default() -> Self {
        let objects = BTreeMap::new();
        let history = VecDeque::new();
        let watches = broadcast::Sender::new(HISTORY);
        let mut new = Self {
            release: "v1.20.2".to_owned(),
            etcd_failed: false,
            page_size: 2,
            later_groups: BTreeSet::new(),
            objects,
            version: 0,
            history,
            oldest: 0,
            watches,
        };
        for name in ["default", "kube-system"] {
            new.set(&format!("/api/v1/namespaces/{name}"), json!({}));
        }
        new.set_nodes(&["machine-1", "machine-2"].map(Node::new));
        let dns = json!({
            "metadata": {"labels": {"kubernetes.io/service-name": "kube-dns"}},
            "endpoints": [{"conditions": {"ready": true}}],
        });
        new.set("/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices/kube-dns", dns);
        new.compact();
        new
    }
}

impl Kubernetes {
    /// Returns the resource version of the last change.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the object at a path, or null.
    pub fn get(&self, path: &str) -> Value {
        Target::parse(path).and_then(|target| self.find(&target)).cloned().unwrap_or_default()
    }

    /// Returns the objects of the collection at a path.
    pub fn list(&self, path: &str) -> Vec<Value> {
        Target::parse(path)
            .iter()
            .flat_map(|target| self.collection(target))
            .map(|(_, object)| object.clone())
            .collect()
    }

    /// Stores an object under a new version. Panics if the path names no known type.
    pub fn set(&mut self, path: &str, object: Value) {
        let Some(target) = Target::parse(path) else { panic!("the fake Kubernetes API has no path {path}") };
        self.store(&target, object);
    }

    /// Applies a JSON merge patch to the object at a path.
    pub fn patch(&mut self, path: &str, patch: &Value) {
        let mut object = self.get(path);
        merge(&mut object, patch);
        self.set(path, object);
    }

    /// Removes the object at a path and, if it is a namespace, its contents.
    pub fn remove(&mut self, path: &str) {
        let Some(target) = Target::parse(path) else { return };
        if target.resource.kind == "Namespace" {
            let contents: Vec<String> = self
                .objects
                .keys()
                .filter(|key| key.split('/').nth(1) == Some(&target.name))
                .cloned()
                .collect();
            contents.into_iter().for_each(|key| self.write(key, None));
        }
        self.write(target.key(), None);
    }

    /// Discards the history, and ends all watches with 410 Gone.
    pub fn compact(&mut self) {
        self.history.clear();
        self.oldest = self.version;
        self.watches = broadcast::Sender::new(HISTORY);
    }

    /// Returns the API version in which a type is served.
    pub(super) fn served(&self, resource: &Resource) -> String {
        match resource.api_version.strip_suffix("/v1beta1") {
            Some(group) if self.later_groups.contains(group) => format!("{group}/v1beta2"),
            _ => resource.api_version.to_owned(),
        }
    }

    pub(super) fn find(&self, target: &Target) -> Option<&Value> {
        self.objects.get(&target.key())
    }

    /// Returns the objects of a collection with their keys, in the order of the keys.
    pub(super) fn collection(&self, target: &Target) -> impl Iterator<Item = (&String, &Value)> + use<'_> {
        let prefix = target.key();
        self.objects.range(prefix.clone()..).take_while(move |(key, _)| key.starts_with(&prefix))
    }

    /// Stores an object with the fields that the server sets, and returns it.
    pub(super) fn store(&mut self, target: &Target, mut object: Value) -> Value {
        let Target { resource, namespace, name, .. } = target;
        let version = (self.version + 1).to_string();
        let uid = object["metadata"]["uid"].as_str().map_or_else(|| format!("uid-{version}"), str::to_owned);
        let namespace = (!namespace.is_empty()).then_some(namespace);
        let metadata = json!({"name": name, "namespace": namespace, "uid": uid, "resourceVersion": version});
        merge(
            &mut object,
            &json!({"apiVersion": self.served(resource), "kind": resource.kind, "metadata": metadata}),
        );
        self.write(target.key(), Some(object.clone()));
        object
    }

    fn write(&mut self, key: String, after: Option<Value>) {
        let before = match after.clone() {
            Some(object) => self.objects.insert(key.clone(), object),
            None => self.objects.remove(&key),
        };
        self.version += 1;
        let change = Arc::new(Change { version: self.version, key, before, after });
        self.history.push_back(Arc::clone(&change));
        if self.history.len() > HISTORY {
            self.oldest = self.history.pop_front().map_or(0, |change| change.version);
        }
        // There may be no watch.
        self.watches.send(change).ok();
    }

    /// Returns the lines of a watch, or `None` for any other request.
    pub fn watch(&self, request: &KubernetesRequest) -> Option<BoxStream<'static, Bytes>> {
        let target = Target::parse(&request.path).filter(|_| request.verb() == "api.watch")?;
        let number = |name: &str| {
            request.parameter(name).and_then(|text| text.parse::<u64>().ok()).filter(|number| *number > 0)
        };
        let from = number("resourceVersion").unwrap_or(self.version);
        let timeout = number("timeoutSeconds").unwrap_or(WATCH_TIMEOUT_S);
        let missed: Vec<_> = self.history.iter().filter(|change| change.version > from).cloned().collect();
        let live = stream::unfold(self.watches.subscribe(), |mut changes| async {
            Some((changes.recv().await.ok()?, changes))
        });
        let changes = stream::iter(missed).chain(live).take(if from < self.oldest { 0 } else { usize::MAX });
        let request = request.clone();
        let prefix = target.key();
        let events = changes.filter_map(move |change| {
            future::ready(change.key.starts_with(&prefix).then(|| change.event(&request)).flatten())
        });
        // The changes end only if the watch has missed some.
        let expired = json!({
            "type": "ERROR",
            "object": failure(410, "Expired", &format!("too old resource version: {from}")).body,
        });
        let lines = events.chain(stream::iter([expired])).map(|event| Bytes::from(format!("{event}\n")));
        Some(lines.take_until(sleep(Duration::from_secs(timeout))).boxed())
    }
}
