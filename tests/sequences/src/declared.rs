//! Invariant 9: every object reads as its user wrote it. Terraform destroys one that does not.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::site::{items, text};

/// The arguments of Terraform's resource that no request of the tester changes.
const FIXED: [&str; 9] = [
    "name",
    "keypair",
    "create_timeout",
    "discovery_url",
    "docker_volume_size",
    "fixed_network",
    "fixed_subnet",
    "floating_ip_enabled",
    "master_lb_enabled",
];

/// What a user has written. A change may fail or be lost in a restore, so each label keeps all its values.
#[derive(Default)]
pub(crate) struct Declared {
    created: Value,
    labels: BTreeMap<String, BTreeSet<String>>,
    /// The last value of `deletion_protection`, which no other request may change.
    pub protection: Option<Value>,
}

impl Declared {
    pub(crate) fn new(created: &Value) -> Self {
        let labels = created["labels"].as_object().into_iter().flatten();
        let labels = labels.map(|(name, value)| (name.clone(), BTreeSet::from([text(value).to_owned()])));
        Self { created: created.clone(), labels: labels.collect(), protection: None }
    }

    pub(crate) fn note_request(&mut self, body: &Value) {
        for edit in items(body) {
            if let Some(name) = text(&edit["path"]).strip_prefix("/labels/") {
                self.labels.entry(name.to_owned()).or_default().insert(text(&edit["value"]).to_owned());
            }
        }
    }

    pub(crate) fn check(&self, cluster: &Value) -> Result<()> {
        let Some(shown) = cluster["labels"].as_object().filter(|_| !self.created.is_null()) else {
            return Ok(());
        };
        for field in FIXED {
            let [before, now] = [&self.created[field], &cluster[field]];
            ensure!(
                before == now,
                "invariant 9, a field has changed unasked: {field} is {now}, not {before}"
            );
        }
        ensure!(
            self.protection.as_ref().is_none_or(|value| shown.get("deletion_protection") == Some(value)),
            "invariant 9, the protection has changed unasked"
        );
        for (name, value) in shown {
            let is_written = self.labels.get(name).is_some_and(|values| values.contains(text(value)));
            ensure!(is_written, "invariant 9, a label was not written by its user: {name}={value}");
        }
        for name in self.created["labels"].as_object().into_iter().flat_map(|labels| labels.keys()) {
            ensure!(shown.contains_key(name), "invariant 9, a label has disappeared: {name}");
        }
        Ok(())
    }
}
