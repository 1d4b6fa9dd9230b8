//! The API's objects, with the fields that the commands act on. Fields that are only shown as columns or
//! compared with a file stay in the [`Document`].
//!
//! A member may be older or newer than the client. So unknown fields are ignored, a field that some release
//! omits has a default, and states are text, not enums.

use std::ops::Deref;

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error as _},
};
use serde_json::Value;

/// An object with the JSON that it was parsed from. It serializes as that JSON, so `--json` loses nothing.
#[derive(Clone, Debug)]
pub(crate) struct Document<T> {
    pub(crate) json: Value,
    fields: T,
}

impl<T> Deref for Document<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.fields
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Document<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        let fields = T::deserialize(&json).map_err(D::Error::custom)?;
        Ok(Self { json, fields })
    }
}

impl<T> Serialize for Document<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

/// Any object that has a UUID.
#[derive(Debug, Deserialize)]
pub(crate) struct Identity {
    pub(crate) uuid: String,
    /// Empty for a snapshot, and in the response to a cluster's creation.
    #[serde(default)]
    pub(crate) name: String,
}

/// A cluster template.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Template {
    pub(crate) uuid: String,
    pub(crate) name: String,
    pub(crate) project_id: Option<String>,
    pub(crate) image_id: Option<String>,
    #[serde(default)]
    pub(crate) public: bool,
}

/// A cluster, or its row in a list.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Cluster {
    pub(crate) uuid: String,
    pub(crate) name: String,
    pub(crate) cluster_template_id: String,
    pub(crate) status: String,
    pub(crate) status_reason: Option<String>,
    pub(crate) health_status: Option<String>,
    /// Not in the plain list.
    pub(crate) project_id: Option<String>,
    pub(crate) adoption: Option<Adoption>,
    /// `hibernating`, `hibernated` or `waking`
    pub(crate) hibernation: Option<String>,
    /// The request that its schedule is about to make.
    pub(crate) hibernation_due: Option<String>,
    #[serde(default)]
    pub(crate) findings: Vec<Finding>,
}

/// Something that is wrong with a cluster.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Finding {
    pub(crate) code: String,
    pub(crate) warning: bool,
    pub(crate) cause: String,
    pub(crate) remedy: String,
}

impl Cluster {
    pub(crate) fn is_busy(&self) -> bool {
        self.status.ends_with("_IN_PROGRESS")
    }
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Adoption {
    pub(crate) deletion_refusal: Option<String>,
}

/// A node group. One that `apply` has only planned has no status, role or bounds.
#[derive(Debug, Deserialize)]
pub(crate) struct NodeGroup {
    pub(crate) uuid: String,
    pub(crate) name: String,
    pub(crate) is_default: bool,
    #[serde(default)]
    pub(crate) role: String,
    #[serde(default)]
    pub(crate) status: String,
    pub(crate) status_reason: Option<String>,
    pub(crate) node_count: Option<u64>,
    pub(crate) min_node_count: Option<u64>,
    pub(crate) max_node_count: Option<u64>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Container {
    pub(crate) uuid: String,
    pub(crate) name: String,
    #[serde(rename = "bay_uuid")]
    pub(crate) cluster: String,
    pub(crate) image: String,
    pub(crate) command: Option<String>,
    /// Magnum's word, such as `Running`.
    pub(crate) status: String,
    pub(crate) status_reason: Option<String>,
    /// The finer word, such as `restarting`.
    #[serde(default)]
    pub(crate) state: String,
    /// The state that its user has asked for, such as `running`.
    pub(crate) wanted: Option<String>,
    pub(crate) problem: Option<Problem>,
    pub(crate) rollout: Option<Rollout>,
    /// Set while a container with a health check runs.
    pub(crate) health: Option<String>,
    health_check: Option<Value>,
    pub(crate) replicas: Option<u64>,
    pub(crate) running_replicas: Option<u64>,
    pub(crate) exit_code: Option<i64>,
    pub(crate) registry_username: Option<String>,
    #[serde(default)]
    pub(crate) ports: Vec<Port>,
    #[serde(default)]
    pub(crate) volumes: Vec<Volume>,
}

impl Container {
    /// Whether it should be running, and has ended by itself or with its engine. A job has no such problem.
    pub(crate) fn is_ended_service(&self) -> bool {
        let serves = !self.ports.is_empty() || self.health_check.is_some() || self.replicas.is_some();
        let has_settled = self.rollout.is_none() && self.problem.is_some();
        has_settled && (self.state == "stopped" || (self.state == "failed" && serves))
    }

    /// Names the data that is deleted with it.
    pub(crate) fn own_data(&self) -> Vec<String> {
        let own = self.volumes.iter().filter(|volume| volume.name.is_none() && volume.id.is_none());
        let mut data =
            Vec::from_iter(own.map(|volume| format!("the data in its volume {:?}", volume.mount_path)));
        data.push("the data in its file system and in any volume that its image declares".to_owned());
        data
    }

    /// Returns the cause of its problem, if it has one.
    pub(crate) fn cause(&self) -> Option<&str> {
        self.problem.as_ref().map(|problem| problem.cause.as_str())
    }
}

#[derive(Debug, Deserialize)]
pub(crate) struct Problem {
    cause: String,
}

/// A container's update that is running or has failed.
#[derive(Debug, Deserialize)]
pub(crate) struct Rollout {
    pub(crate) operation: String,
    pub(crate) failure: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Port {
    pub(crate) container_port: u32,
    #[serde(default)]
    pub(crate) host_port: u32,
    pub(crate) protocol: String,
    /// `host:port` of each replica that runs.
    #[serde(default)]
    pub(crate) addresses: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Volume {
    pub(crate) mount_path: String,
    pub(crate) name: Option<String>,
    pub(crate) id: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Operation {
    #[serde(rename = "operation")]
    pub(crate) uuid: String,
    pub(crate) cluster: String,
    pub(crate) kind: String,
    pub(crate) state: String,
    pub(crate) reason: Option<String>,
    #[serde(default)]
    pub(crate) steps: Vec<Value>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ClusterEvent {
    pub(crate) id: String,
    pub(crate) time: String,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) object: String,
    pub(crate) object_id: String,
    pub(crate) name: String,
    pub(crate) detail: String,
    pub(crate) reason: Option<String>,
    pub(crate) operation: Option<String>,
    global_request_id: Option<String>,
}

impl ClusterEvent {
    pub(crate) fn is_caused_by(&self, request: &super::Request) -> bool {
        self.global_request_id == Some(request.global_id())
    }
}

/// A cluster's cloud resources, and the stages of its nodes.
#[derive(Debug, Deserialize)]
pub(crate) struct Ledger {
    pub(crate) resources: Vec<Value>,
    pub(crate) nodes: Vec<Document<NodeProgress>>,
    #[serde(default)]
    pub(crate) problems: Vec<String>,
    #[serde(default)]
    pub(crate) failed_boot: Option<FailedBoot>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct FailedBoot {
    pub(crate) node: String,
    pub(crate) reason: String,
    pub(crate) log: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct NodeProgress {
    pub(crate) name: String,
    pub(crate) stage: String,
    pub(crate) reason: Option<String>,
}

/// The response to the dry run of a cluster's change.
#[derive(Debug, Deserialize)]
pub(crate) struct DryRun {
    pub(crate) operation: Option<PlannedOperation>,
    /// `None` if the effect on servers is not known.
    pub(crate) plan: Option<Plan>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct DeletionPlan {
    pub(crate) deletes: Vec<Value>,
    pub(crate) keeps: Vec<Value>,
    /// Sentences about the parts that the lists may lack.
    pub(crate) unlisted: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct PlannedOperation {
    pub(crate) kind: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Plan {
    pub(crate) servers: Vec<Value>,
    /// The amount of each resource, or null, in the order in which they are shown.
    pub(crate) quota: serde_json::Map<String, Value>,
    #[serde(default)]
    pub(crate) api_pause: bool,
}

/// The response to a resync.
#[derive(Debug, Deserialize)]
pub(crate) struct Resync {
    pub(crate) dry_run: bool,
    pub(crate) differences: Option<Vec<String>>,
}

/// The user who is logged in.
#[derive(Deserialize)]
pub(crate) struct Caller {
    pub(crate) project_id: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_needs_no_newer_field_and_keeps_unknown_ones_in_order() {
        let text =
            r#"{"z":[1.5],"uuid":"1","name":"a","bay_uuid":"2","image":"i","status":"Novel","a":null}"#;
        let container: Document<Container> = serde_json::from_str(text).unwrap();
        assert_eq!(container.status, "Novel");
        assert_eq!(serde_json::to_string(&container).unwrap(), text);
    }

    #[test]
    fn a_missing_field_is_named() {
        let error = crate::api::decode::<Document<Identity>>(serde_json::json!({"name": "a"})).unwrap_err();
        assert_eq!(error.to_string(), "the API sent an invalid response: missing field `uuid`");
    }
}
