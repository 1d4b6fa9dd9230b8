//! Magnum's labels: their valid values, and which of them must never be ignored. All other labels are the user's own and stay free.

use std::collections::BTreeMap;

use model::{
    cluster::{
        brake::{MAX_UNHEALTHY, MaxUnhealthy},
        window,
    },
    defaults::boolean,
    snapshot,
};

use crate::{
    error::Error,
    rest::decode::{ValidationErrors, fields::shortened},
};

/// The labels of Magnum's user guide and Heat drivers from Victoria to 2025.1, of Horizon's forms, and of the drivers
/// magnum-cluster-api and magnum-capi-helm, one per line. `min_node_count` is left out, because it has an effect with every driver.
const MAGNUM: &str = include_str!("magnum_labels.txt");

/// Our labels that only some drivers honour. Those drivers validate them: to others they may be labels of the user.
const OWN: [&str; 3] = [window::LABEL, snapshot::INTERVAL, snapshot::RETENTION];
const BOOLEANS: [&str; 2] = ["auto_healing_enabled", "master_lb_floating_ip_enabled"];
const INTEGERS: [&str; 6] =
    ["auto_healing_after", "boot_volume_size", "max_node_count", "min_node_count", "node_drain_timeout", "node_ready_timeout"];

/// Checks the values of the labels that Jeroboam reads. An empty value counts as not set, because forms send those.
///
/// # Errors
/// 400 with every invalid label.
pub(crate) fn validate(labels: &BTreeMap<String, String>) -> Result<(), Error> {
    let mut errors = ValidationErrors::default();
    let set = |name: &'static str| Some((name, labels.get(name)?.trim())).filter(|(_, value)| !value.is_empty());
    for (name, value) in BOOLEANS.into_iter().filter_map(set).filter(|(_, value)| boolean(value).is_none()) {
        errors.add(format!("label {name} must be true or false, not {:?}", shortened(value)));
    }
    for (name, _) in INTEGERS.into_iter().filter_map(set) {
        // Untrimmed, as apply reads it.
        if let Some(value) = labels.get(name).filter(|value| value.parse::<u32>().is_err()) {
            errors.add(format!("label {name} must be a non-negative integer, not {:?}", shortened(value)));
        }
    }
    if let Some((name, value)) = set(MAX_UNHEALTHY).filter(|(_, value)| MaxUnhealthy::parse(value).is_none()) {
        errors.add(format!("label {name} must be a positive integer or a share from 1% to 100%, not {:?}", shortened(value)));
    }
    errors.finish()
}

/// The labels of Magnum among `labels` that ask for something. An empty value and a feature that is switched off do not.
pub(super) fn requested(labels: &BTreeMap<String, String>) -> impl Iterator<Item = (&str, &str)> {
    let set = labels.iter().map(|(name, value)| (name.as_str(), value.trim())).filter(|(_, value)| !value.is_empty());
    let off = |name: &str, value: &str| name.ends_with("_enabled") && boolean(value) == Some(false);
    set.filter(move |(name, value)| MAGNUM.lines().chain(OWN).any(|known| known == *name) && !off(name, value))
}

/// Whether ignoring this label would leave a cluster less protected than its user believes.
pub(super) fn restricts_access(name: &str, value: &str) -> bool {
    match name {
        "master_lb_allowed_cidrs" | "api_master_lb_allowed_cidrs" | "admission_control_list" => true,
        "selinux_mode" => value.eq_ignore_ascii_case("enforcing"),
        _ => false,
    }
}
