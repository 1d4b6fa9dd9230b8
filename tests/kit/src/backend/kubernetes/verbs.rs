//! Executes requests, with the status codes and messages of a real API server.

use serde_json::{Value, json};

use super::{
    Kubernetes, KubernetesRequest,
    patch::{apply, merge, merge_by_name, update},
    request::Target,
};
use crate::backend::{
    Outcome,
    world::{Answer, Effect, done, looked},
};

const ETCD_FAILED: &str = "[-]etcd failed: reason withheld\nreadyz check failed\n";
const DELETED_AT: &str = "2026-01-01T00:00:00Z";
const MODIFIED: &str =
    "the object has been modified; please apply your changes to the latest version and try again";

/// A response and its effect, or an error response.
type Executed = Result<(Answer, Effect), Answer>;

impl Kubernetes {
    /// Executes any request but a watch.
    pub fn execute(&mut self, request: &KubernetesRequest) -> (Answer, Effect) {
        self.route(request)
            .unwrap_or_else(|response| (response, Effect { outcome: Outcome::Nothing, name: None }))
    }

    fn route(&mut self, request: &KubernetesRequest) -> Executed {
        match request.path.as_str() {
            "/version" => return Ok(looked(json!({"gitVersion": self.release}))),
            "/readyz" if self.etcd_failed => {
                return Err(Answer::plain(
                    500,
                    json!("[+]poststarthook/passed ok\n".repeat(30) + ETCD_FAILED),
                ));
            }
            "/readyz" => return Ok(looked(json!("ok"))),
            _ => {}
        }
        let target = Target::parse(&request.path)
            .filter(|target| target.api_version == self.served(target.resource))
            .ok_or_else(|| failure(404, "NotFound", "the server could not find the requested resource"))?;
        match (request.method.as_str(), target.name.as_str(), target.subresource.as_str()) {
            ("GET", "", "") => Ok(looked(self.page(&target, request))),
            ("POST", "", "") => self.create(target, request),
            ("GET", _, "") => self.existing(&target).map(looked),
            ("PATCH", name, "") if !name.is_empty() => self.modify(&target, request),
            ("DELETE", name, "") if !name.is_empty() => self.delete(&target, request),
            ("POST", _, "eviction") => self.evict(&target, request),
            _ => Err(failure(
                405,
                "MethodNotAllowed",
                "the fake Kubernetes API does not implement this request",
            )),
        }
    }

    fn existing(&self, target: &Target) -> Result<Value, Answer> {
        self.find(target).cloned().ok_or_else(|| not_found(target.resource.plural, &target.name))
    }

    fn page(&self, target: &Target, request: &KubernetesRequest) -> Value {
        let limit = request
            .parameter("limit")
            .and_then(|limit| limit.parse().ok())
            .map_or(usize::MAX, |limit: usize| limit.clamp(1, self.page_size));
        let start = request.parameter("continue").unwrap_or_default();
        let mut selected =
            self.collection(target).filter(|(key, object)| **key >= start && request.selects(object));
        let mut items: Vec<Value> = selected.by_ref().take(limit).map(|(_, object)| object.clone()).collect();
        items
            .iter_mut()
            .filter(|_| !target.resource.is_custom())
            .for_each(|item| merge(item, &json!({"apiVersion": null, "kind": null})));
        let mut metadata = json!({"resourceVersion": self.version().to_string()});
        merge(&mut metadata, &json!({"continue": selected.next().map(|(key, _)| key)}));
        json!({
            "apiVersion": target.api_version,
            "kind": format!("{}List", target.resource.kind),
            "metadata": metadata,
            "items": items,
        })
    }

    fn create(&mut self, collection: Target, request: &KubernetesRequest) -> Executed {
        let target = Target {
            name: request.body["metadata"]["name"].as_str().unwrap_or_default().to_owned(),
            ..collection
        };
        if self.find(&target).is_some() {
            return Err(failure(
                409,
                "AlreadyExists",
                &format!("{} {:?} already exists", target.resource.plural, target.name),
            ));
        }
        let mut object = json!({});
        update(&mut object, &request.body, &request.parameter("fieldManager").unwrap_or_default());
        self.save(&target, object)
    }

    fn modify(&mut self, target: &Target, request: &KubernetesRequest) -> Executed {
        let manager = request.parameter("fieldManager").unwrap_or_default();
        let metadata = &request.body["metadata"];
        let is_apply = match request.content_type.as_str() {
            "application/apply-patch+yaml" => true,
            "application/merge-patch+json" => false,
            "application/strategic-merge-patch+json" => {
                let mut object = self.existing(target)?;
                merge_by_name(&mut object, &request.body);
                return self.save(target, object);
            }
            _ => {
                return Err(failure(
                    415,
                    "UnsupportedMediaType",
                    "the body of the request was in an unknown format",
                ));
            }
        };
        let mut object = match self.existing(target) {
            Ok(object) if differs(metadata, &object, "resourceVersion") => {
                return Err(conflict(target, MODIFIED));
            }
            Err(_) if is_apply && metadata["uid"].is_string() => {
                return Err(conflict(target, "uid mismatch: no existing object was found"));
            }
            Err(_) if is_apply => json!({}),
            found => found?,
        };
        let is_finalizing = has_finalizers(&object) && object["metadata"]["deletionTimestamp"].is_string();
        (if is_apply { apply } else { update })(&mut object, &request.body, &manager);
        if is_finalizing && !has_finalizers(&object) {
            self.remove(&request.path);
            return Ok(done(200, object, Outcome::Removed, target.key()));
        }
        self.save(target, object)
    }

    /// Validates and stores a new or changed object. One that is unchanged keeps its version.
    fn save(&mut self, target: &Target, mut object: Value) -> Executed {
        if !target.namespace.is_empty()
            && self.get(&format!("/api/v1/namespaces/{}", target.namespace)).is_null()
        {
            return Err(not_found("namespaces", &target.namespace));
        }
        validate(target, &object)?;
        self.run_controllers(target, &mut object);
        Ok(match self.find(target) {
            Some(present) if *present == object => looked(object),
            Some(_) => done(200, self.store(target, object), Outcome::Changed, target.key()),
            None => done(201, self.store(target, object), Outcome::Made, target.key()),
        })
    }

    /// Sets the fields that the scheduler, the kubelet and the controllers would.
    fn run_controllers(&self, target: &Target, object: &mut Value) {
        let spec = &object["spec"];
        let fields = match target.resource.kind {
            "Pod" if object["status"].is_null() => {
                let first_node =
                    self.list("/api/v1/nodes").first().map(|node| node["metadata"]["name"].clone());
                let running =
                    |container: &Value| json!({"name": container["name"], "state": {"running": {}}});
                let containers: Vec<Value> =
                    spec["containers"].as_array().into_iter().flatten().map(running).collect();
                let conditions = json!([{"type": "Ready", "status": "True"}]);
                let status = json!({
                    "phase": "Running",
                    "podIP": "10.1.0.9",
                    "conditions": conditions,
                    "containerStatuses": containers,
                });
                json!({"spec": {"nodeName": spec.get("nodeName").cloned().or(first_node)}, "status": status})
            }
            "Service" => json!({"spec": {"clusterIP": "10.254.0.7"}}),
            "ReplicationController" => {
                json!({"status": {"replicas": spec["replicas"], "readyReplicas": spec["replicas"]}})
            }
            _ => return,
        };
        merge(object, &fields);
    }

    fn delete(&mut self, target: &Target, request: &KubernetesRequest) -> Executed {
        let mut object = self.existing(target)?;
        check_preconditions(target, &request.body, &object)?;
        if has_finalizers(&object) {
            merge(&mut object, &json!({"metadata": {"deletionTimestamp": DELETED_AT}}));
            return Ok(done(200, self.store(target, object), Outcome::Changed, target.key()));
        }
        self.remove(&request.path);
        Ok(done(200, success(200), Outcome::Removed, target.key()))
    }

    /// Marks a pod as terminating, unless a budget forbids that.
    fn evict(&mut self, target: &Target, request: &KubernetesRequest) -> Executed {
        if request.body["apiVersion"] != "policy/v1" || request.body["metadata"]["name"] != target.name {
            return Err(failure(400, "BadRequest", "the body is not an Eviction of the pod in the URL"));
        }
        let mut pod = self.existing(target)?;
        if let Some(message) = self.exhausted_budget(&target.namespace, &pod) {
            let mut response = failure(
                429,
                "TooManyRequests",
                "Cannot evict pod as it would violate the pod's disruption budget.",
            );
            merge(
                &mut response.body,
                &json!({"details": {"causes": [{"reason": "DisruptionBudget", "message": message}]}}),
            );
            return Err(response);
        }
        check_preconditions(target, &request.body["deleteOptions"], &pod)?;
        merge(&mut pod, &json!({"metadata": {"deletionTimestamp": DELETED_AT}}));
        self.store(target, pod);
        Ok(done(201, success(201), Outcome::Changed, target.key()))
    }

    /// Describes the budget that needs this pod. Only `matchLabels` and a number in `minAvailable` are
    /// implemented.
    fn exhausted_budget(&self, namespace: &str, pod: &Value) -> Option<String> {
        let pods = self.list(&format!("/api/v1/namespaces/{namespace}/pods"));
        self.list(&format!("/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets")).iter().find_map(
            |budget| {
                let labels = budget["spec"]["selector"]["matchLabels"].as_object()?;
                let needed = budget["spec"]["minAvailable"].as_u64()?;
                let counts = |pod: &&Value| {
                    pod["metadata"]["deletionTimestamp"].is_null()
                        && labels.iter().all(|(name, value)| pod["metadata"]["labels"][name] == *value)
                };
                let name = budget["metadata"]["name"].as_str()?;
                let healthy = pods.iter().filter(counts).count() as u64;
                (counts(&pod) && healthy <= needed).then(|| {
                    format!(
                        "The disruption budget {name} needs {needed} healthy pods and has {healthy} currently"
                    )
                })
            },
        )
    }
}

fn has_finalizers(object: &Value) -> bool {
    object["metadata"]["finalizers"][0].is_string()
}

fn validate(target: &Target, object: &Value) -> Result<(), Answer> {
    let ports =
        object["spec"]["ports"].as_array().into_iter().flatten().filter_map(|port| port["port"].as_i64());
    let problem = match ports.enumerate().find(|(_, port)| !(1..=65535).contains(port)) {
        _ if target.name.is_empty() => {
            "metadata.name: Required value: name or generateName is required".to_owned()
        }
        Some((index, port)) => {
            format!("spec.ports[{index}].port: Invalid value: {port}: must be between 1 and 65535, inclusive")
        }
        None => return Ok(()),
    };
    Err(failure(422, "Invalid", &format!("{} {:?} is invalid: {problem}", target.resource.kind, target.name)))
}

/// Returns whether `expected` has this field of the object's metadata with another value.
fn differs(expected: &Value, object: &Value, field: &str) -> bool {
    expected[field].is_string() && expected[field] != object["metadata"][field]
}

fn check_preconditions(target: &Target, delete_options: &Value, object: &Value) -> Result<(), Answer> {
    match ["uid", "resourceVersion"]
        .into_iter()
        .find(|field| differs(&delete_options["preconditions"], object, field))
    {
        Some(field) => Err(conflict(target, &format!("Precondition failed: the {field} does not match"))),
        None => Ok(()),
    }
}

fn success(code: u16) -> Value {
    json!({"apiVersion": "v1", "kind": "Status", "status": "Success", "code": code})
}

/// Returns an error response with a `Status` body.
pub(super) fn failure(code: u16, reason: &str, message: &str) -> Answer {
    Answer::plain(
        code,
        json!({
            "apiVersion": "v1",
            "kind": "Status",
            "status": "Failure",
            "message": message,
            "reason": reason,
            "code": code,
        }),
    )
}

fn not_found(plural: &str, name: &str) -> Answer {
    failure(404, "NotFound", &format!("{plural} {name:?} not found"))
}

fn conflict(target: &Target, cause: &str) -> Answer {
    failure(
        409,
        "Conflict",
        &format!("Operation cannot be fulfilled on {} {:?}: {cause}", target.resource.plural, target.name),
    )
}
