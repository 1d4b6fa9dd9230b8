//! Parses requests: their verb, the objects that their path names, and their selectors.

use hyper::{Method, header::CONTENT_TYPE, http::request::Parts};
use serde_json::Value;

use crate::backend::request::{decoded, parameter};

/// A type of object.
#[derive(Debug)]
pub(super) struct Resource {
    pub(super) api_version: &'static str,
    pub(super) kind: &'static str,
    pub(super) plural: &'static str,
}

const ADDONS: &str = "addons.stackhpc.com/v1alpha1";
const BOOTSTRAP: &str = "bootstrap.cluster.x-k8s.io/v1beta1";
const CLUSTER_API: &str = "cluster.x-k8s.io/v1beta1";
const INFRASTRUCTURE: &str = "infrastructure.cluster.x-k8s.io/v1beta1";
const ADMISSION: &str = "admissionregistration.k8s.io/v1";

/// The types that the product uses.
const RESOURCES: &[Resource] = &[
    Resource { api_version: "v1", kind: "ConfigMap", plural: "configmaps" },
    Resource { api_version: "v1", kind: "Namespace", plural: "namespaces" },
    Resource { api_version: "v1", kind: "Node", plural: "nodes" },
    Resource { api_version: "v1", kind: "Pod", plural: "pods" },
    Resource { api_version: "v1", kind: "ReplicationController", plural: "replicationcontrollers" },
    Resource { api_version: "v1", kind: "Secret", plural: "secrets" },
    Resource { api_version: "v1", kind: "Service", plural: "services" },
    Resource { api_version: "v1", kind: "ServiceAccount", plural: "serviceaccounts" },
    Resource { api_version: "coordination.k8s.io/v1", kind: "Lease", plural: "leases" },
    Resource {
        api_version: ADMISSION,
        kind: "MutatingWebhookConfiguration",
        plural: "mutatingwebhookconfigurations",
    },
    Resource {
        api_version: ADMISSION,
        kind: "ValidatingWebhookConfiguration",
        plural: "validatingwebhookconfigurations",
    },
    Resource { api_version: "apps/v1", kind: "DaemonSet", plural: "daemonsets" },
    Resource { api_version: "discovery.k8s.io/v1", kind: "EndpointSlice", plural: "endpointslices" },
    Resource { api_version: "apps/v1", kind: "Deployment", plural: "deployments" },
    Resource { api_version: "apps/v1", kind: "StatefulSet", plural: "statefulsets" },
    Resource { api_version: "batch/v1", kind: "Job", plural: "jobs" },
    Resource { api_version: "networking.k8s.io/v1", kind: "NetworkPolicy", plural: "networkpolicies" },
    Resource { api_version: "policy/v1", kind: "PodDisruptionBudget", plural: "poddisruptionbudgets" },
    Resource {
        api_version: "rbac.authorization.k8s.io/v1",
        kind: "ClusterRoleBinding",
        plural: "clusterrolebindings",
    },
    Resource { api_version: "rbac.authorization.k8s.io/v1", kind: "ClusterRole", plural: "clusterroles" },
    Resource { api_version: "rbac.authorization.k8s.io/v1", kind: "RoleBinding", plural: "rolebindings" },
    Resource { api_version: "rbac.authorization.k8s.io/v1", kind: "Role", plural: "roles" },
    Resource {
        api_version: "addons.cluster.x-k8s.io/v1beta1",
        kind: "ClusterResourceSet",
        plural: "clusterresourcesets",
    },
    Resource {
        api_version: "apiextensions.k8s.io/v1",
        kind: "CustomResourceDefinition",
        plural: "customresourcedefinitions",
    },
    Resource { api_version: ADDONS, kind: "HelmRelease", plural: "helmreleases" },
    Resource { api_version: ADDONS, kind: "Manifests", plural: "manifests" },
    Resource { api_version: BOOTSTRAP, kind: "KubeadmConfig", plural: "kubeadmconfigs" },
    Resource { api_version: BOOTSTRAP, kind: "KubeadmConfigTemplate", plural: "kubeadmconfigtemplates" },
    Resource { api_version: CLUSTER_API, kind: "Cluster", plural: "clusters" },
    Resource { api_version: CLUSTER_API, kind: "Machine", plural: "machines" },
    Resource { api_version: CLUSTER_API, kind: "MachineDeployment", plural: "machinedeployments" },
    Resource { api_version: CLUSTER_API, kind: "MachineHealthCheck", plural: "machinehealthchecks" },
    Resource {
        api_version: "controlplane.cluster.x-k8s.io/v1beta1",
        kind: "KubeadmControlPlane",
        plural: "kubeadmcontrolplanes",
    },
    Resource { api_version: INFRASTRUCTURE, kind: "OpenStackCluster", plural: "openstackclusters" },
    Resource { api_version: INFRASTRUCTURE, kind: "OpenStackMachine", plural: "openstackmachines" },
    Resource {
        api_version: INFRASTRUCTURE,
        kind: "OpenStackMachineTemplate",
        plural: "openstackmachinetemplates",
    },
    Resource {
        api_version: "infrastructure.cluster.x-k8s.io/v1alpha1",
        kind: "OpenStackServer",
        plural: "openstackservers",
    },
];

impl Resource {
    /// Whether a definition adds it to a management cluster. The items of its lists keep their kind.
    pub(super) fn is_custom(&self) -> bool {
        self.api_version == ADDONS || self.api_version.contains("cluster.x-k8s.io")
    }
}

/// Returns the path of an object, from its kind, its namespace and its name.
pub fn path_of(object: &Value) -> Option<String> {
    let Resource { api_version, plural, .. } =
        RESOURCES.iter().find(|resource| object["kind"] == resource.kind)?;
    let root = if api_version.contains('/') { "apis" } else { "api" };
    let namespace = object["metadata"]["namespace"]
        .as_str()
        .map(|name| format!("namespaces/{name}/"))
        .unwrap_or_default();
    Some(format!("/{root}/{api_version}/{namespace}{plural}/{}", object["metadata"]["name"].as_str()?))
}

/// An object or, without a name, a collection. The parts that a path lacks are empty.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) resource: &'static Resource,
    /// That of the path. Both versions of Cluster API name the same objects.
    pub(super) api_version: String,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) subresource: String,
}

impl Target {
    pub(super) fn parse(path: &str) -> Option<Self> {
        let parts: Vec<&str> = path.split('/').collect();
        let (api_version, rest) = match parts.as_slice() {
            ["", "api", version, rest @ ..] => ((*version).to_owned(), rest),
            ["", "apis", group, version, rest @ ..] => (format!("{group}/{version}"), rest),
            _ => return None,
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (decoded(namespace), rest),
            _ => (String::new(), rest),
        };
        let part = |index: usize| rest.get(index).map(|part| decoded(part)).unwrap_or_default();
        let listed = api_version.replace("x-k8s.io/v1beta2", "x-k8s.io/v1beta1");
        let resource = RESOURCES
            .iter()
            .find(|resource| resource.api_version == listed && rest.first() == Some(&resource.plural))?;
        Some(Self { resource, api_version, namespace, name: part(1), subresource: part(2) })
    }

    /// Returns an object's key in the store, or the prefix of the keys of a collection.
    pub(super) fn key(&self) -> String {
        match (self.namespace.as_str(), self.name.as_str()) {
            ("", "") => format!("{}/", self.resource.plural),
            (namespace, name) => format!("{}/{namespace}/{name}", self.resource.plural),
        }
    }
}

/// A request to the Kubernetes API.
#[derive(Clone, Debug, PartialEq)]
pub struct KubernetesRequest {
    pub(super) method: Method,
    pub(super) path: String,
    query: String,
    pub(super) content_type: String,
    pub(super) body: Value,
}

impl KubernetesRequest {
    /// Parses a request to an API under this path prefix. Returns `None` if the path lacks the prefix.
    pub fn read(prefix: &str, head: &Parts, body: &[u8]) -> Option<Self> {
        Some(Self {
            method: head.method.clone(),
            path: head.uri.path().strip_prefix(prefix)?.to_owned(),
            query: head.uri.query().unwrap_or_default().to_owned(),
            content_type: head
                .headers
                .get(CONTENT_TYPE)
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
                .to_owned(),
            body: serde_json::from_slice(body).unwrap_or_default(),
        })
    }

    /// Returns the verb recorded in the journal.
    pub fn verb(&self) -> &'static str {
        match (self.method.as_str(), self.path.as_str()) {
            ("GET", "/version") => "api.version",
            ("GET", "/readyz") => "api.readyz",
            ("GET", path) if Target::parse(path).is_none_or(|target| !target.name.is_empty()) => "api.show",
            ("GET", _) if self.parameter("watch").is_some() => "api.watch",
            ("GET", _) => "api.list",
            ("POST", _) => "api.create",
            ("PATCH", _) => "api.apply",
            ("DELETE", _) => "api.delete",
            _ => "unknown",
        }
    }

    /// Returns whether the request is mutating.
    pub fn changes(&self) -> bool {
        [Method::POST, Method::PATCH, Method::DELETE].contains(&self.method)
    }

    /// Returns the request's path.
    pub fn key(&self) -> &str {
        &self.path
    }

    pub(super) fn parameter(&self, name: &str) -> Option<String> {
        parameter(&self.query, name).filter(|value| !value.is_empty())
    }

    /// Returns whether an object matches the label and field selectors.
    pub(super) fn selects(&self, object: &Value) -> bool {
        let label = |name: &str| object["metadata"]["labels"].get(name);
        let field = |name: &str| object.pointer(&format!("/{}", name.replace('.', "/")));
        matches(self.parameter("labelSelector"), label) && matches(self.parameter("fieldSelector"), field)
    }
}

/// Evaluates a list of the terms `name=value`, `name!=value` and `name`.
fn matches<'a>(selector: Option<String>, value_of: impl Fn(&str) -> Option<&'a Value>) -> bool {
    let equals = |name, wanted: &str| value_of(name).is_some_and(|value| value == wanted);
    selector.iter().flat_map(|selector| selector.split(',')).all(|term| {
        match (term.split_once("!="), term.split_once('=')) {
            (Some((name, unwanted)), _) => !equals(name, unwanted),
            (None, Some((name, wanted))) => equals(name, wanted),
            (None, None) => value_of(term).is_some(),
        }
    })
}
