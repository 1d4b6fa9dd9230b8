//! The conditions that follow from a member's configuration alone.

use api::Condition;

use super::kind::{self, Refine as _};
use crate::base::config::Config;

/// Returns the names that have no effect, and what is missing for a recovery.
pub(crate) fn check(config: &Config) -> Vec<Condition> {
    let mut conditions = until_restart(config);
    conditions.extend(of_log_filter(&config.log.unknown_targets));
    conditions
}

/// A reload changes this one.
pub(super) fn of_log_filter(unknown_targets: &[String]) -> Option<Condition> {
    unknown("log.filter", unknown_targets, "correct or remove it, and run `jeroboam config reload`")
}

fn unknown(key: &str, names: &[String], remedy: &str) -> Option<Condition> {
    let problem = format!("{key} has no effect for the unknown name {}", names.join(", "));
    (!names.is_empty()).then(|| kind::UNKNOWN_NAME.warning(problem, remedy).about(key))
}

/// Returns those that only a restart changes.
pub(super) fn until_restart(config: &Config) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for (key, names) in unknown_names(config) {
        conditions.extend(unknown(key, &names, "correct or remove it, and restart the member"));
    }
    if config.drivers.openstack.as_ref().is_some_and(|settings| settings.snapshots.is_none()) {
        conditions.push(kind::NO_SNAPSHOTS.warning(
            "there is no store for etcd snapshots, so a cluster that loses most of its masters is lost",
            "set drivers.openstack.snapshot_store on all members, and restart them",
        ));
    }
    conditions
}

/// These do not stop a start, because released versions start with them, and because a name may be that of a
/// later release's driver.
fn unknown_names(config: &Config) -> [(&'static str, Vec<String>); 3] {
    let is_unknown = |name: &&String| {
        !api::is_magnum_driver(name) && drivers::CATALOG.iter().all(|driver| driver.name() != *name)
    };
    let mut networks = Vec::new();
    for (coe, names) in &config.api.network_drivers {
        let unknown = names.iter().filter(|name| !api::network_drivers(coe).contains(&name.as_str()));
        networks.extend(unknown.map(|name| format!("{coe}:{name}")));
    }
    let drivers = &config.api.drivers;
    [
        ("api.disabled_drivers", drivers.disabled.iter().filter(is_unknown).cloned().collect()),
        ("api.default_driver", drivers.default.iter().filter(is_unknown).cloned().collect()),
        ("api.network_drivers", networks),
    ]
}
