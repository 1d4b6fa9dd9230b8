//! API paths of objects, and the metadata that we write to and read from them.

use drivers_core::{DesiredWorkload, Mark, WorkloadName, mark};
use input::percent::encoded;
use model::{
    id::{ClusterId, OperationId, WorkloadId},
    workload::WorkloadKind,
};
use serde_json::{Map, Value, json};

/// Our field manager name.
pub const MANAGER: &str = "jeroboam";
/// The default namespace.
pub(crate) const DEFAULT: &str = "default";

/// Metadata fields that only the server sets.
const SERVER_FIELDS: [&str; 7] = [
    "creationTimestamp",
    "deletionTimestamp",
    "generation",
    "managedFields",
    "resourceVersion",
    "selfLink",
    "uid",
];

/// Returns a kind's resource name in API paths.
fn plural(kind: WorkloadKind) -> &'static str {
    match kind {
        WorkloadKind::Pod => "pods",
        WorkloadKind::Service => "services",
        WorkloadKind::ReplicationController => "replicationcontrollers",
    }
}

/// Returns the path of a kind's collection in a namespace.
pub(crate) fn collection(kind: WorkloadKind, namespace: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/{}", plural(kind))
}

/// Returns the path of an object.
pub(crate) fn path(name: &WorkloadName) -> String {
    format!("{}/{}", collection(name.kind, &name.namespace), name.name)
}

/// Returns the path that lists a cluster's objects of one kind in all namespaces.
pub(crate) fn list_path(kind: WorkloadKind, cluster: ClusterId) -> String {
    let selector = encoded(&format!("{}={cluster},{}", mark::CLUSTER, mark::WORKLOAD));
    format!("/api/v1/{}?labelSelector={selector}", plural(kind))
}

/// Returns the labels that identify a workload.
pub(crate) fn labels(mark: &Mark, id: WorkloadId) -> Value {
    json!({mark::CLUSTER: mark.cluster.to_string(), mark::WORKLOAD: id.to_string()})
}

/// Returns the annotations with the epoch and the operation.
pub(crate) fn annotations(mark: &Mark) -> Value {
    json!({mark::EPOCH: mark.epoch.to_string(), mark::OPERATION: mark.operation.to_string()})
}

/// Returns the manifest with our labels and annotations, and with the defaults that old servers lack.
pub(crate) fn with_mark(mark: &Mark, workload: &DesiredWorkload) -> Value {
    let mut object = workload.manifest.clone();
    // The server gives a controller without labels those of its template, but not once it has ours.
    let unlabelled = object.pointer("/metadata/labels").and_then(Value::as_object).is_none_or(Map::is_empty);
    let inherited = if unlabelled { object.pointer("/spec/template/metadata/labels").cloned() } else { None };
    let Some(top) = object.as_object_mut() else { return object };
    top.insert("apiVersion".to_owned(), json!("v1"));
    top.insert("kind".to_owned(), json!(workload.name.kind.word()));
    top.remove("status");
    extend(top, "metadata", json!({"name": workload.name.name, "namespace": workload.name.namespace}));
    if let Some(metadata) = top.get_mut("metadata").and_then(Value::as_object_mut) {
        for field in SERVER_FIELDS {
            metadata.remove(field);
        }
        extend(metadata, "labels", inherited.unwrap_or_default());
        extend(metadata, "labels", labels(mark, workload.id));
        extend(metadata, "annotations", annotations(mark));
    }
    protocols(&mut object);
    object
}

/// Merges `more` into the object at `key`, which is created if necessary.
fn extend(map: &mut Map<String, Value>, key: &str, more: Value) {
    let mut entries = match map.remove(key) {
        Some(Value::Object(entries)) => entries,
        _ => Map::new(),
    };
    if let Value::Object(more) = more {
        entries.extend(more);
    }
    map.insert(key.to_owned(), Value::Object(entries));
}

/// Sets the default protocol of every port. It is part of the port's merge key, which servers before 1.21 do
/// not default.
fn protocols(object: &mut Value) {
    for spec in ["/spec", "/spec/template/spec"] {
        for list in ["containers", "initContainers"] {
            let containers = object.pointer_mut(&format!("{spec}/{list}")).and_then(Value::as_array_mut);
            for container in containers.into_iter().flatten() {
                with_protocol(container.get_mut("ports"));
            }
        }
    }
    with_protocol(object.pointer_mut("/spec/ports"));
}

fn with_protocol(ports: Option<&mut Value>) {
    for port in ports.and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(port) = port.as_object_mut() {
            port.entry("protocol").or_insert_with(|| json!("TCP"));
        }
    }
}

/// The metadata of an object that the driver uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the mark and the standard metadata")]
pub struct Metadata {
    pub cluster: Option<ClusterId>,
    pub(crate) workload: Option<WorkloadId>,
    pub epoch: u64,
    pub operation: Option<OperationId>,
    pub uid: String,
    pub version: String,
    /// Whether it has a `deletionTimestamp`.
    pub deleting: bool,
}

impl Metadata {
    /// The fields that [`Self::read`] needs, and the object's name.
    #[rustfmt::skip]
    pub(crate) const FIELDS: &[&str] = &[
        "metadata", "name", "namespace", "uid", "resourceVersion", "deletionTimestamp",
        "labels", mark::CLUSTER, mark::WORKLOAD, "annotations", mark::EPOCH, mark::OPERATION,
    ];

    /// Missing fields get their defaults.
    pub fn read(object: &Value) -> Self {
        let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
        let under =
            |map: &str, key: &str| object.pointer(map).and_then(|map| map.get(key)).and_then(Value::as_str);
        let label = |key| under("/metadata/labels", key);
        let annotation = |key| under("/metadata/annotations", key);
        Self {
            cluster: label(mark::CLUSTER).and_then(|id| id.parse().ok()),
            workload: label(mark::WORKLOAD).and_then(|id| id.parse().ok()),
            epoch: annotation(mark::EPOCH).and_then(|epoch| epoch.parse().ok()).unwrap_or_default(),
            operation: annotation(mark::OPERATION).and_then(|id| id.parse().ok()),
            uid: text("/metadata/uid").unwrap_or_default().to_owned(),
            version: text("/metadata/resourceVersion").unwrap_or_default().to_owned(),
            deleting: object.pointer("/metadata/deletionTimestamp").is_some_and(|at| !at.is_null()),
        }
    }

    /// Returns whether the object is this workload of this cluster.
    pub(crate) fn belongs_to(&self, cluster: ClusterId, workload: WorkloadId) -> bool {
        self.cluster == Some(cluster) && self.workload == Some(workload)
    }
}

/// Returns the non-empty string at a JSON pointer.
pub fn text<'a>(object: &'a Value, pointer: &str) -> Option<&'a str> {
    object.pointer(pointer).and_then(Value::as_str).filter(|text| !text.is_empty())
}

/// Returns the array at a JSON pointer, or an empty slice.
pub fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object.pointer(pointer).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn mark() -> Mark {
        Mark { cluster: Uuid::from_u128(1).into(), epoch: 812, operation: Uuid::from_u128(3).into() }
    }

    fn desired(kind: WorkloadKind, manifest: Value) -> DesiredWorkload {
        let name = WorkloadName { kind, namespace: "bay".to_owned(), name: "web".to_owned() };
        DesiredWorkload { id: Uuid::from_u128(2).into(), name, manifest }
    }

    #[test]
    fn manifest_gains_owner_marks_and_loses_server_fields() {
        let manifest = json!({
            "metadata": {
                "name": "web",
                "namespace": "default",
                "uid": "x",
                "resourceVersion": "9",
                "labels": {"a": "b"},
                "annotations": null,
            },
            "spec": {
                "containers": [
                    {
                        "image": "i",
                        "ports": [{"containerPort": 80}, {"containerPort": 53, "protocol": "UDP"}],
                    },
                ],
            },
            "status": {"phase": "Running"},
        });
        let object = with_mark(&mark(), &desired(WorkloadKind::Pod, manifest));
        let meta = Metadata::read(&object);
        assert!(meta.belongs_to(Uuid::from_u128(1).into(), Uuid::from_u128(2).into()));
        assert_eq!(
            (meta.epoch, meta.operation, meta.uid.as_str(), meta.version.as_str()),
            (812, Some(Uuid::from_u128(3).into()), "", "")
        );
        assert_eq!((text(&object, "/kind"), text(&object, "/apiVersion")), (Some("Pod"), Some("v1")));
        assert_eq!(
            (text(&object, "/metadata/namespace"), text(&object, "/metadata/labels/a")),
            (Some("bay"), Some("b"))
        );
        let protocols: Vec<_> =
            list(&object, "/spec/containers/0/ports").iter().map(|port| text(port, "/protocol")).collect();
        assert_eq!(protocols, [Some("TCP"), Some("UDP")]);
        assert_eq!(object.get("status"), None);
    }

    #[test]
    fn ports_of_services_and_of_a_controllers_pods_have_protocols() {
        let service =
            with_mark(&mark(), &desired(WorkloadKind::Service, json!({"spec": {"ports": [{"port": 80}]}})));
        assert_eq!(text(&service, "/spec/ports/0/protocol"), Some("TCP"));
        let template =
            json!({"spec": {"initContainers": [{"ports": [{"containerPort": 1}]}], "containers": [{}]}});
        let controller = with_mark(
            &mark(),
            &desired(WorkloadKind::ReplicationController, json!({"spec": {"template": template}})),
        );
        assert_eq!(text(&controller, "/spec/template/spec/initContainers/0/ports/0/protocol"), Some("TCP"));
    }

    #[test]
    fn a_controller_without_labels_gets_those_of_its_template() {
        for (own, expected) in [(json!(null), Some("web")), (json!({"a": "b"}), None)] {
            let manifest = json!({
                "metadata": {"labels": own},
                "spec": {"template": {"metadata": {"labels": {"app": "web"}}}},
            });
            assert_eq!(
                text(
                    &with_mark(&mark(), &desired(WorkloadKind::ReplicationController, manifest)),
                    "/metadata/labels/app"
                ),
                expected
            );
        }
    }

    #[test]
    fn unmarked_objects_have_no_owner() {
        let meta =
            Metadata::read(&json!({"metadata": {"uid": "u", "deletionTimestamp": "2026-01-01T00:00:00Z"}}));
        assert_eq!(meta, Metadata { uid: "u".to_owned(), deleting: true, ..Metadata::default() });
        assert!(!meta.belongs_to(ClusterId::default(), WorkloadId::default()));
    }
}
