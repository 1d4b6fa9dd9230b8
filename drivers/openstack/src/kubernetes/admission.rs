//! Lets new nodes register although the tenant's admission webhooks fail closed.
//!
//! A new master reaches a webhook only through the pod network, which it gets only after its Node exists.
//! After a restore, the webhook's pods may have no node at all. So the owner adds a match condition to the
//! webhooks that cover those requests, and upkeep removes it. The condition's name is the only record, which
//! is therefore right after any kind of restore.

use std::{borrow::Cow, time::Duration};

use drivers_core::{Error, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{client::Payload, lenient, list::list_all};
use http::Method;
use input::percent::encoded;
use serde_json::{Value, json};

use super::{
    api::Api,
    objects::{Webhook, WebhookConfiguration, WebhookRule},
};
use crate::{
    base::settings::Settings,
    records::{
        head::Restore,
        slot::{Boot, Slot},
        state::State,
    },
};

const CONDITION: &str = "jeroboam-new-nodes";
const FIELDS: Fields = Fields::new(&[
    &["metadata", "name", "webhooks", "failurePolicy", "clientConfig", "service"],
    &["rules", "apiGroups", "resources", "matchConditions", "expression"],
]);
/// The most webhooks of one kind that a call changes.
const MAX_CHANGES: usize = 100;

/// A kind of object.
#[derive(Clone, Copy)]
struct Resource {
    /// The API group; empty for the core group.
    group: &'static str,
    name: &'static str,
}

impl Resource {
    fn is_covered_by(&self, rule: &WebhookRule) -> bool {
        includes(&rule.api_groups, self.group) && includes(&rule.resources, self.name)
    }
}

/// A pattern for a subresource, such as `nodes/status`, counts for its resource.
fn includes(patterns: &[String], wanted: &str) -> bool {
    patterns.iter().any(|pattern| {
        let name = pattern.split('/').next().unwrap_or_default();
        name == wanted || name == "*"
    })
}

/// The requests that bypass the webhooks.
pub(crate) struct Exemption {
    /// Selects the webhooks.
    resources: Cow<'static, [Resource]>,
    /// In CEL; false for those requests.
    expression: Cow<'static, str>,
}

const NONE: Exemption = Exemption { resources: Cow::Borrowed(&[]), expression: Cow::Borrowed("") };
const OF_MASTERS: Exemption = Exemption {
    resources: Cow::Borrowed(&[Resource { group: "", name: "nodes" }]),
    expression: Cow::Borrowed(
        "!(request.resource.group == '' && request.resource.resource == 'nodes' && has(request.name) && \
         request.name.startsWith('master-'))",
    ),
};
const RESTORE: Exemption = Exemption {
    resources: Cow::Borrowed(&[
        Resource { group: "", name: "nodes" },
        Resource { group: "", name: "pods" },
        Resource { group: "coordination.k8s.io", name: "leases" },
        Resource { group: "certificates.k8s.io", name: "certificatesigningrequests" },
    ]),
    expression: Cow::Borrowed(
        "!(has(request.namespace) && request.namespace != '' ? request.namespace in ['kube-system', \
         'kube-node-lease'] : request.resource.resource in ['nodes', 'csinodes', \
         'certificatesigningrequests'])",
    ),
};

/// A hibernation stops the webhook's own pods together with all others.
pub(crate) const HIBERNATION: Exemption = Exemption {
    resources: Cow::Borrowed(&[Resource { group: "", name: "nodes" }, Resource { group: "", name: "pods" }]),
    expression: Cow::Borrowed(
        "!(request.resource.group == '' && (request.resource.resource == 'nodes' || \
         (request.resource.resource == 'pods' && request.operation == 'DELETE')))",
    ),
};

/// A pod network from a chart reaches a new master only once its pod runs there, and has written its objects.
const POD_NETWORK: Exemption = Exemption {
    resources: Cow::Borrowed(&[
        Resource { group: "", name: "pods" },
        Resource { group: "crd.projectcalico.org", name: "ipamblocks" },
        Resource { group: "cilium.io", name: "ciliumnodes" },
    ]),
    expression: Cow::Borrowed(
        "!(has(request.namespace) && request.namespace in ['kube-system', 'kube-flannel', 'calico-system', \
         'tigera-operator']) && !request.userInfo.username.matches('^system:serviceaccount:(kube-flannel:|\
         calico-system:|tigera-operator:|kube-system:cilium)')",
    ),
};

impl Exemption {
    /// Returns the exemption for the requests of both.
    fn and(self, other: &Self) -> Self {
        Self {
            resources: [&*self.resources, &*other.resources].concat().into(),
            expression: format!("{} && {}", self.expression, other.expression).into(),
        }
    }

    /// Whether the webhook can stop these requests: it fails closed, and runs in the cluster.
    fn concerns(&self, webhook: &Webhook) -> bool {
        if webhook.failure_policy == "Ignore" || webhook.client_config.service.is_none() {
            return false;
        }
        webhook.rules.iter().any(|rule| self.resources.iter().any(|resource| resource.is_covered_by(rule)))
    }

    /// Returns a strategic merge patch for a webhook, unless it needs none.
    fn patch(&self, webhook: &Webhook) -> Option<Value> {
        let name = webhook.name.as_ref()?;
        let present = webhook.match_conditions.iter().find(|condition| condition.name == CONDITION);
        let condition = if self.concerns(webhook) {
            if present.is_some_and(|present| present.expression == self.expression) {
                return None;
            }
            json!({"name": CONDITION, "expression": self.expression})
        } else if present.is_some() {
            json!({"name": CONDITION, "$patch": "delete"})
        } else {
            return None;
        };
        Some(json!({"name": name, "matchConditions": [condition]}))
    }

    /// Makes this the only exemption. No webhook is asked about changes to webhooks.
    pub(crate) async fn apply(&self, api: &Api<'_>, time: Duration) -> Result<(), Error> {
        let both = async {
            // A failure with one kind does not keep the other from being changed.
            let mutating = self.apply_to(api, "mutating").await;
            let validating = self.apply_to(api, "validating").await;
            mutating.and(validating)
        };
        limit::with_timeout(time, "update its admission webhooks", Box::pin(both)).await
    }

    async fn apply_to(&self, api: &Api<'_>, kind: &str) -> Result<(), Error> {
        let collection = format!("/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations");
        let mut room = MAX_CHANGES;
        let change_of = |object: &Value| {
            let WebhookConfiguration { metadata, webhooks } = lenient::read(object);
            let needed = webhooks.iter().filter_map(|webhook| self.patch(webhook));
            let patches = Vec::from_iter(needed.take(room));
            room -= patches.len();
            if patches.is_empty() || metadata.name.is_empty() {
                return None;
            }
            Some((metadata.name, patches))
        };
        let changes = list_all(&api.client, &format!("{collection}?"), FIELDS, change_of).await?;
        // Every change is tried, and the first error is returned.
        let mut result = Ok(());
        for (name, patches) in changes {
            let path = format!("{collection}/{}?fieldManager=jeroboam", encoded(&name));
            let patch = Payload::Strategic(json!({"webhooks": patches}));
            let sent = api.send(Method::PATCH, &path, &patch).await;
            result = result.and(sent);
        }
        if room == 0 {
            return Err(Error::State(format!("{MAX_CHANGES} or more {kind} webhooks needed a change")));
        }
        result
    }
}

/// The successors of adopted masters keep their names, which are valid in a string of CEL.
fn of_masters(state: &State) -> Exemption {
    let inherited = state.masters().filter_map(|slot| slot.inherited_name.as_ref());
    let names = Vec::from_iter(inherited.map(|name| format!("'{name}'"))).join(", ");
    if names.is_empty() {
        return OF_MASTERS;
    }
    let named =
        format!("request.resource.resource == 'nodes' && has(request.name) && request.name in [{names}]");
    Exemption { expression: format!("{} && !({named})", OF_MASTERS.expression).into(), ..OF_MASTERS }
}

/// Returns the exemption that the booting nodes need.
pub(crate) fn needed(settings: &Settings, state: &State) -> Option<Exemption> {
    if !settings.exempts_new_nodes {
        return None;
    }
    let exemption = of_booting_nodes(state)?;
    // One of several masters gets its pods through the others, which reach the webhooks.
    let is_alone = state.masters().count() == 1 || is_restoring(state);
    let has_chart = state.config.as_ref().is_some_and(|config| config.addons.own_network);
    Some(if is_alone && has_chart { exemption.and(&POD_NETWORK) } else { exemption })
}

/// Whether the cluster starts from stored data, so that no webhook's pod need have a node.
fn is_restoring(state: &State) -> bool {
    let head = &state.head;
    let is_current = |restore: &Restore| restore.is_pending || restore.operation == head.operation;
    head.is_wake_up() || head.restore.as_ref().is_some_and(is_current)
}

fn of_booting_nodes(state: &State) -> Option<Exemption> {
    let is_booting =
        |slot: &Slot| slot.boot == Boot::Waiting && slot.running_ms.is_some() && slot.overlap().is_none();
    if is_restoring(state) {
        return state.slots.values().any(is_booting).then_some(RESTORE);
    }
    // Before the first master has booted, there are no webhooks.
    if state.head.initialized && state.masters().any(is_booting) {
        return Some(of_masters(state));
    }
    None
}

/// Between operations: ends the exemption, unless a node is still booting.
pub(crate) async fn reconcile(settings: &Settings, api: &Api<'_>, state: &State) -> Result<(), Error> {
    needed(settings, state).unwrap_or(NONE).apply(api, limit::LOOK).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_webhooks_that_can_stop_a_new_node_are_changed() {
        let cases = [
            ("", "nodes", "Fail", "service", [true, true]),
            ("", "nodes/status", "Fail", "service", [true, true]),
            ("*", "*/*", "Fail", "service", [true, true]),
            ("", "pods", "Fail", "service", [false, true]),
            ("longhorn.io", "nodes", "Fail", "service", [false, false]),
            ("cert-manager.io", "*", "Fail", "service", [false, false]),
            ("*", "*", "Ignore", "service", [false, false]),
            ("*", "*", "Fail", "url", [false, false]),
        ];
        for (group, resource, policy, target, expected) in cases {
            let rules = json!([{"apiGroups": [group], "resources": [resource]}]);
            let mut webhook =
                json!({"name": "w", "failurePolicy": policy, "clientConfig": {target: {}}, "rules": rules});
            assert_eq!(
                [OF_MASTERS, RESTORE].map(|exemption| exemption.patch(&lenient::read(&webhook)).is_some()),
                expected,
                "{webhook}"
            );
            assert_eq!(NONE.patch(&lenient::read(&webhook)), None);
            if let Some(mut patch) = RESTORE.patch(&lenient::read(&webhook)) {
                webhook["matchConditions"] = patch["matchConditions"].take();
                assert_eq!(RESTORE.patch(&lenient::read(&webhook)), None);
                assert_eq!(
                    NONE.patch(&lenient::read(&webhook)).unwrap()["matchConditions"],
                    json!([{"name": CONDITION, "$patch": "delete"}])
                );
            }
        }
    }
}
