//! Heat's representation of a stack, and the meaning of its status.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::{Mark, Phase, TaggedResource, mark};
use serde::Deserialize;
use serde_json::Value;

/// The parameter that says where a stack's workers are.
pub(super) const LAYOUT: &str = "layout";
/// The layout in which each group of workers is a nested stack.
pub(super) const NESTED: &str = "nested";

/// The tag of an update that leaves the masters' metadata, and so the join token, as they are.
pub(super) const REUSED_JOIN_TOKEN: &str = "jeroboam.join_token=reused";

/// A stack. Lists leave out parameters and outputs.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Stack {
    pub(super) id: String,
    #[serde(rename = "stack_name")]
    pub(super) name: String,
    #[serde(rename = "stack_status")]
    pub(super) status: String,
    #[serde(rename = "stack_status_reason", default)]
    reason: Option<String>,
    #[serde(default)]
    tags: Option<Vec<String>>,
    #[serde(default)]
    parameters: BTreeMap<String, Value>,
    #[serde(default)]
    outputs: Vec<Output>,
}

#[derive(Clone, Debug, Deserialize)]
struct Output {
    #[serde(rename = "output_key")]
    key: String,
    #[serde(rename = "output_value", default)]
    value: Value,
}

/// Formats a mark as stack tags.
pub(super) fn tags(mark: &Mark) -> String {
    mark.labels().map(|(key, value)| format!("{key}={value}")).join(",")
}

/// Returns the tag that identifies a cluster's stack.
pub(super) fn tag(cluster: model::id::ClusterId) -> String {
    format!("{}={cluster}", mark::CLUSTER)
}

impl Stack {
    /// Maps the status to a phase. Returns `None` for a deleted stack, which Heat still shows.
    pub(super) fn phase(&self) -> Option<Phase> {
        let reason = || Phase::Failed(self.reason());
        Some(match self.status.as_str() {
            "DELETE_COMPLETE" => return None,
            "DELETE_IN_PROGRESS" => Phase::Deleting,
            // Even a successful rollback means that the request failed.
            status if status.starts_with("ROLLBACK") && !status.ends_with("IN_PROGRESS") => reason(),
            // The stack is usable; its resources tell which node is broken.
            "CHECK_FAILED" => Phase::Ready,
            status if status.ends_with("_IN_PROGRESS") => Phase::Working,
            status if status.ends_with("_COMPLETE") => Phase::Ready,
            _ => reason(),
        })
    }

    /// Returns whether an action is in progress.
    pub(super) fn is_busy(&self) -> bool {
        matches!(self.phase(), Some(Phase::Working | Phase::Deleting))
    }

    /// Returns its path, relative to the project.
    pub(super) fn path(&self) -> String {
        format!("/stacks/{}/{}", self.name, self.id)
    }

    /// Returns Heat's status reason.
    pub(super) fn reason(&self) -> String {
        let reason = self.reason.as_deref().unwrap_or_default();
        match reason {
            "" => format!("the stack is {}", self.status),
            // A node that has booted and failed says why. Silence has other causes.
            _ if reason.contains("WaitConditionTimeout") => format!(
                "{reason}; a node sent no signal: read its console log, and check that it can resolve, \
                 reach and trust the Heat endpoint that heat.conf selects"
            ),
            _ => reason.to_owned(),
        }
    }

    /// Returns whether the mark's operation started the last action.
    pub(super) fn is_of(&self, mark: &Mark) -> bool {
        self.tagged(mark::OPERATION) == Some(mark.operation.to_string().as_str())
    }

    pub(super) fn reuses_join_token(&self) -> bool {
        self.tags.iter().flatten().any(|tag| tag == REUSED_JOIN_TOKEN)
    }

    /// Returns the epoch of the last change.
    pub(super) fn epoch(&self) -> Option<u64> {
        self.tagged(mark::EPOCH)?.parse().ok()
    }

    fn tagged(&self, key: &str) -> Option<&str> {
        self.tags.iter().flatten().find_map(|tag| tag.strip_prefix(key)?.strip_prefix('='))
    }

    /// Converts the stack to a tagged resource, if it has a cluster tag.
    pub(super) fn owned(self) -> Option<TaggedResource> {
        let cluster = self.tagged(mark::CLUSTER)?.parse().ok()?;
        Some(TaggedResource { cluster, what: "stack", name: self.name, id: self.id })
    }

    /// Returns the names of all template parameters; Heat includes those left at their defaults.
    pub(super) fn parameter_names(&self) -> impl Iterator<Item = &str> {
        self.parameters.keys().map(String::as_str)
    }

    /// Returns a parameter as a string, which is how Heat reports all of them.
    pub(super) fn parameter(&self, name: &str) -> Option<String> {
        match self.parameters.get(name)? {
            Value::String(text) => Some(text.clone()),
            value => Some(value.to_string()),
        }
    }

    /// Returns the entries of a list parameter.
    pub(super) fn list(&self, name: &str) -> BTreeSet<String> {
        self.parameter(name)
            .unwrap_or_default()
            .split(',')
            .filter(|entry| !entry.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Returns a numeric parameter, or 0.
    pub(super) fn number(&self, name: &str) -> u64 {
        self.parameter(name).and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// Returns whether each group of workers is a nested stack. That is so for Kubernetes stacks that are
    /// newer than release 0.1.0.
    pub(super) fn is_nested(&self) -> bool {
        self.parameter(LAYOUT).as_deref() == Some(NESTED)
    }

    /// Returns whether a master without its data can rejoin the others: they have booted with kubeadm, and
    /// keep a quorum without it.
    pub(super) fn masters_can_rejoin(&self) -> bool {
        self.number("number_of_masters") >= 3
            && self.output("master_signal_data").is_some_and(|data| data.to_string().contains("kubeadm"))
    }

    /// Returns a map parameter, such as the per-node images.
    pub(super) fn map(&self, name: &str) -> BTreeMap<String, String> {
        match self.parameters.get(name) {
            Some(Value::String(text)) => serde_json::from_str(text).unwrap_or_default(),
            Some(value) => serde_json::from_value(value.clone()).unwrap_or_default(),
            None => BTreeMap::new(),
        }
    }

    /// Returns an output, unless it is null.
    pub(super) fn output(&self, key: &str) -> Option<&Value> {
        self.outputs
            .iter()
            .find(|output| output.key == key)
            .map(|output| &output.value)
            .filter(|value| !value.is_null())
    }

    /// Returns an output that maps node indexes to strings.
    pub(super) fn by_number(&self, key: &str) -> BTreeMap<u64, String> {
        let rows = self.output(key).and_then(Value::as_object);
        let row =
            |(number, value): (&String, &Value)| Some((number.parse().ok()?, value.as_str()?.to_owned()));
        rows.map(|rows| rows.iter().filter_map(row).collect()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn stack(status: &str) -> Stack {
        let reported = json!({
            "id": "1",
            "stack_name": "n",
            "stack_status": status,
            "stack_status_reason": "No valid host",
            "tags": null,
        });
        serde_json::from_value(reported).unwrap()
    }

    #[test]
    fn stack_status_is_parsed() {
        let failed = Some(Phase::Failed("No valid host".to_owned()));
        for (status, phase) in [
            ("CREATE_IN_PROGRESS", Some(Phase::Working)),
            ("ROLLBACK_IN_PROGRESS", Some(Phase::Working)),
            ("CREATE_COMPLETE", Some(Phase::Ready)),
            ("UPDATE_COMPLETE", Some(Phase::Ready)),
            ("CHECK_FAILED", Some(Phase::Ready)),
            ("DELETE_IN_PROGRESS", Some(Phase::Deleting)),
            ("DELETE_COMPLETE", None),
            ("CREATE_FAILED", failed.clone()),
            ("DELETE_FAILED", failed.clone()),
            ("ROLLBACK_COMPLETE", failed.clone()),
            ("ROLLBACK_FAILED", failed),
        ] {
            assert_eq!(stack(status).phase(), phase, "{status}");
        }
    }
}
