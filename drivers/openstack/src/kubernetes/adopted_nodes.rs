//! The owner's writes to an adopted cluster, in place of Cluster API and of our masters' services.

use drivers_core::{Error, limit};
use drivers_engines::kubernetes::client::{Payload, with_timeout};
use http::Method;
use serde_json::{Value, json};

use super::api::Api;
use crate::records::{slot::Boot, state::State};

const ROLES: &str = "/apis/rbac.authorization.k8s.io/v1";

/// Gives the Nodes of the current operation the labels that the old driver gave their group, and by which
/// workloads may select them. A kubelet may not set the role labels itself.
pub(crate) async fn label_new_nodes(api: &Api<'_>, state: &State) -> Result<(), Error> {
    let Some(inherited) = state.config.as_ref().and_then(|config| config.inherited.as_ref()) else {
        return Ok(());
    };
    for slot in state.slots.values() {
        if slot.boot != Boot::Up || slot.machine.is_inherited || slot.operation != state.head.operation {
            continue;
        }
        let Some(labels) = inherited.node_labels.get(&slot.machine.group) else { continue };
        if labels.is_empty() {
            continue;
        }
        let path = format!("/api/v1/nodes/{}", slot.name());
        let patch = Payload::Merge(json!({"metadata": {"labels": labels}}));
        let patched = async {
            match api.client.bytes(Method::PATCH, &path, &patch).await {
                Err(error) if !error.is(404) => Err(error),
                _ => Ok(()),
            }
        };
        with_timeout(limit::CHANGE, "label a Node", patched).await?;
    }
    Ok(())
}

/// Labels the nodes that have booted since their operation has ended, and does the work of `bind_viewers` in
/// `drivers/boot/src/joined-master.sh`.
pub(crate) async fn update(api: &Api<'_>, state: &State) -> Result<(), Error> {
    if state.head.origin.is_none() {
        return Ok(());
    }
    label_new_nodes(api, state).await?;
    let binding = |role: &str| {
        let role = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role});
        json!({
            "kind": "ClusterRoleBinding",
            "subjects": [{"kind": "Group", "name": "jeroboam:viewers"}],
            "roleRef": role,
        })
    };
    let rule = json!({
        "apiGroups": [""],
        "resources": ["nodes", "persistentvolumes"],
        "verbs": ["get", "list", "watch"],
    });
    let role = json!({"kind": "ClusterRole", "rules": [rule]});
    create(api, "clusterroles", "jeroboam:view-nodes", role).await?;
    create(api, "clusterrolebindings", "jeroboam:view-nodes", binding("jeroboam:view-nodes")).await?;
    create(api, "clusterrolebindings", "jeroboam:view", binding("view")).await
}

/// Creates an object of RBAC, unless it exists.
async fn create(api: &Api<'_>, collection: &str, name: &str, mut object: Value) -> Result<(), Error> {
    let path = format!("{ROLES}/{collection}/{name}");
    if api.get(&path).await?.is_some() {
        return Ok(());
    }
    object["apiVersion"] = "rbac.authorization.k8s.io/v1".into();
    object["metadata"] = json!({"name": name});
    api.send(Method::PATCH, &format!("{path}?fieldManager=jeroboam"), &Payload::Apply(object)).await
}
