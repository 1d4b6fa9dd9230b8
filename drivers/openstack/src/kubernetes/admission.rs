//! Lets new nodes register although the tenant's admission webhooks fail closed.
//!
//! A new master reaches a webhook only through the pod network, which it gets only after its Node exists.
//! After a restore, the webhook's pods may have no node at all. So the owner adds a match condition to the
//! webhooks that cover those requests, and upkeep removes it. The condition's name is the only record, which
//! is therefore right after any kind of restore.

use std::{borrow::Cow, time::Duration};

use drivers_core::{Error, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{client::Payload, list::list_all, object::list};
use http::Method;
use input::percent::encoded;
use serde_json::{Value, json};

use super::api::Api;
use crate::{
    base::settings::Settings,
    records::{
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

/// The requests that bypass the webhooks.
pub(crate) struct Exemption {
    /// Selects the webhooks, by API group and resource.
    resources: &'static [(&'static str, &'static str)],
    /// In CEL; false for those requests.
    expression: Cow<'static, str>,
}

const NONE: Exemption = Exemption { resources: &[], expression: Cow::Borrowed("") };
const OF_MASTERS: Exemption = Exemption {
    resources: &[("", "nodes")],
    expression: Cow::Borrowed(
        "!(request.resource.group == '' && request.resource.resource == 'nodes' && has(request.name) && \
         request.name.startsWith('master-'))",
    ),
};
const RESTORE: Exemption = Exemption {
    resources: &[
        ("", "nodes"),
        ("", "pods"),
        ("coordination.k8s.io", "leases"),
        ("certificates.k8s.io", "certificatesigningrequests"),
    ],
    expression: Cow::Borrowed(
        "!(has(request.namespace) && request.namespace != '' ? request.namespace in ['kube-system', \
         'kube-node-lease'] : request.resource.resource in ['nodes', 'csinodes', \
         'certificatesigningrequests'])",
    ),
};

impl Exemption {
    fn concerns(&self, webhook: &Value) -> bool {
        let has = |rule: &Value, field: &str, wanted: &str| {
            list(rule, field)
                .iter()
                .filter_map(|name| name.as_str()?.split('/').next())
                .any(|name| name == wanted || name == "*")
        };
        let covers = |rule| {
            self.resources
                .iter()
                .any(|(group, resource)| has(rule, "/apiGroups", group) && has(rule, "/resources", resource))
        };
        webhook["failurePolicy"] != "Ignore"
            && webhook["clientConfig"]["service"].is_object()
            && list(webhook, "/rules").iter().any(covers)
    }

    /// Returns a strategic merge patch for a webhook, unless it needs none.
    fn patch(&self, webhook: &Value) -> Option<Value> {
        let present =
            list(webhook, "/matchConditions").iter().find(|condition| condition["name"] == CONDITION);
        let condition = match (self.concerns(webhook), present) {
            (true, Some(present)) if present["expression"] == *self.expression => return None,
            (true, _) => json!({"name": CONDITION, "expression": self.expression}),
            (false, Some(_)) => json!({"name": CONDITION, "$patch": "delete"}),
            (false, None) => return None,
        };
        Some(json!({"name": webhook["name"].as_str()?, "matchConditions": [condition]}))
    }

    /// Makes this the only exemption. No webhook is asked about changes to webhooks.
    pub(crate) async fn apply(&self, api: &Api<'_>, time: Duration) -> Result<(), Error> {
        let both = async { self.apply_to(api, "mutating").await.and(self.apply_to(api, "validating").await) };
        limit::with_timeout(time, "update its admission webhooks", Box::pin(both)).await
    }

    async fn apply_to(&self, api: &Api<'_>, kind: &str) -> Result<(), Error> {
        let path = format!("/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations");
        let mut room = MAX_CHANGES;
        let change = |configuration: &Value| {
            let needed = list(configuration, "/webhooks").iter().filter_map(|webhook| self.patch(webhook));
            let patches = Vec::from_iter(needed.take(room));
            room -= patches.len();
            let name = configuration["metadata"]["name"].as_str().filter(|_| !patches.is_empty())?;
            Some((
                format!("{path}/{}?fieldManager=jeroboam", encoded(name)),
                Payload::Strategic(json!({"webhooks": patches})),
            ))
        };
        let mut result = Ok(());
        for (path, patch) in list_all(&api.client, &format!("{path}?"), FIELDS, change).await? {
            result = result.and(api.send(Method::PATCH, &path, &patch).await);
        }
        if room == 0 {
            Err(Error::State(format!("{MAX_CHANGES} or more {kind} webhooks needed a change")))
        } else {
            result
        }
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
    let is_booting =
        |slot: &Slot| slot.boot == Boot::Waiting && slot.running_ms.is_some() && slot.overlap().is_none();
    let restore = state.head.restore.as_ref();
    if restore.is_some_and(|restore| restore.is_pending || restore.operation == state.head.operation) {
        return state.slots.values().any(is_booting).then_some(RESTORE);
    }
    (state.head.initialized && state.masters().any(is_booting)).then(|| of_masters(state))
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
                [OF_MASTERS, RESTORE].map(|exemption| exemption.patch(&webhook).is_some()),
                expected,
                "{webhook}"
            );
            assert_eq!(NONE.patch(&webhook), None);
            if let Some(mut patch) = RESTORE.patch(&webhook) {
                webhook["matchConditions"] = patch["matchConditions"].take();
                assert_eq!(RESTORE.patch(&webhook), None);
                assert_eq!(
                    NONE.patch(&webhook).unwrap()["matchConditions"],
                    json!([{"name": CONDITION, "$patch": "delete"}])
                );
            }
        }
    }
}
