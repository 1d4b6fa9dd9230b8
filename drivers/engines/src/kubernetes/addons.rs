//! Adds the state of a cluster's add-ons to its health.
//!
//! The masters keep a ConfigMap that maps each add-on's name to `ok` or to a reason. Tenants can edit it, and
//! the result goes into the Raft log, so the number and length of the entries are limited.

use drivers_core::ObservedEngine;
use model::cluster::Health;
use serde_json::Value;

use crate::kubernetes::observe::shortened;

/// The ConfigMap's path.
pub(super) const PATH: &str = "/api/v1/namespaces/kube-system/configmaps/jeroboam-addons";
/// A list that holds only this ConfigMap, for watches.
pub(super) const LIST_PATH: &str =
    "/api/v1/namespaces/kube-system/configmaps?fieldSelector=metadata.name%3Djeroboam-addons&";
/// The most add-ons in the health reason.
const MAX_ADDONS: usize = 32;
/// The most characters of an add-on's name.
const MAX_NAME: usize = 63;
/// The state of a working add-on.
const OK: &str = "ok";

/// Adds an entry `addon.<name>` for each add-on. Those that do not work come first, so the limit never hides
/// the cause of bad health.
pub(super) fn add_health(observed: &mut ObservedEngine, config_map: &Value) {
    let data = config_map.get("data").and_then(Value::as_object).into_iter().flatten();
    let mut addons: Vec<(&String, &str)> =
        data.map(|(name, state)| (name, state.as_str().unwrap_or_default().trim())).collect();
    addons.sort_by_key(|(name, state)| (*state == OK, *name));
    for (name, state) in addons.into_iter().take(MAX_ADDONS) {
        if state != OK {
            observed.health = Some(Health::Unhealthy);
        }
        let name: String = name.chars().take(MAX_NAME).collect();
        let state = if state.is_empty() { "no state is reported".to_owned() } else { shortened(state) };
        observed.health_reason.entry(format!("addon.{name}")).or_insert(state);
    }
}
