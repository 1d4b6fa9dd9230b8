//! The fields of Kubernetes' objects that the owner reads.
//!
//! The tenant controls these objects, so they are read [leniently](drivers_engines::kubernetes::lenient): a
//! field that is absent or has another type is empty. A list has only the fields that its caller selects.

use std::collections::BTreeMap;

use drivers_engines::kubernetes::lenient::or_absent;
use serde::{Deserialize, de::IgnoredAny};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub name: String,
    pub namespace: String,
    pub resource_version: String,
    labels: BTreeMap<String, Option<String>>,
    annotations: BTreeMap<String, Option<String>>,
}

impl Metadata {
    pub(crate) fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key)?.as_deref()
    }

    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key)?.as_deref()
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ConfigMap {
    pub metadata: Metadata,
    pub data: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Secret {
    /// The values are in Base64.
    pub data: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Node {
    pub metadata: Metadata,
    pub spec: NodeSpec,
    pub status: NodeStatus,
}

impl Node {
    pub(crate) fn is_ready(&self) -> bool {
        self.status.conditions.iter().any(|condition| condition.kind == "Ready" && condition.status == "True")
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct NodeSpec {
    #[serde(rename = "providerID")]
    pub provider_id: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NodeStatus {
    conditions: Vec<Condition>,
    pub node_info: NodeInfo,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NodeInfo {
    pub kubelet_version: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Pod {
    pub status: PodStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodStatus {
    pub container_statuses: Vec<ContainerStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ContainerStatus {
    pub state: ContainerState,
}

/// At most one field is set.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ContainerState {
    pub waiting: Option<StateDetails>,
    pub running: Option<IgnoredAny>,
    pub terminated: Option<StateDetails>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StateDetails {
    pub reason: Option<String>,
    pub message: Option<String>,
    #[serde(deserialize_with = "or_absent")]
    pub exit_code: Option<i64>,
}

/// A configuration of mutating or of validating webhooks.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct WebhookConfiguration {
    pub metadata: Metadata,
    pub webhooks: Vec<Webhook>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Webhook {
    pub name: Option<String>,
    pub failure_policy: String,
    pub client_config: ClientConfig,
    pub rules: Vec<WebhookRule>,
    pub match_conditions: Vec<MatchCondition>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ClientConfig {
    /// Set if the webhook runs in the cluster, and is not reached by a URL.
    pub service: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct WebhookRule {
    pub api_groups: Vec<String>,
    pub resources: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct MatchCondition {
    pub name: String,
    pub expression: String,
}

/// The response of `/version`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Version {
    pub git_version: String,
}
