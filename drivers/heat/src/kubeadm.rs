//! The stack parameters that hold the settings and files of the kubeadm boot scripts.

use certificates::PrivateKey;
use drivers_boot::write_file;
use drivers_cloud::{addons::Plan, kubeadm::Options};
use drivers_core::{DesiredCluster, Error};
use labels::Flag;
use serde_json::{Map, Value, json};

use super::Settings;

/// The stack parameter for the Kubernetes version of new masters; empty for the image's.
pub(super) const KUBE_TAG: &str = "kube_tag";

/// Returns the parameters of a new stack, with new keys.
pub(super) fn parameters(
    options: Options,
    desired: &DesiredCluster,
    settings: &Settings,
    volume_zones: &[String],
) -> Result<Map<String, Value>, Error> {
    let plan = settings.addons.plan(desired, settings, &options.pods, volume_zones)?;
    let options = options.with_addons(&plan);
    let key = || PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()));
    // These two CAs are private to the stack. A certificate of the front proxy's CA can impersonate every
    // user, and would outlast a rotation if tenants could request one.
    let files = [
        write_file("etcd.key", key()?.pem()),
        write_file("front-proxy.key", key()?.pem()),
        write_file("addons", &plan.manifest_for(&options.version)),
    ]
    .concat();
    Ok(Map::from_iter([
        ("accounts_key".to_owned(), json!(key()?.pem())),
        ("master_files".to_owned(), json!(files)),
        ("flannel_network_cidr".to_owned(), json!(options.pods)),
        (KUBE_TAG.to_owned(), json!(options.version)),
        (
            "node_settings".to_owned(),
            json!(node_settings(&options, &plan, settings.region.as_deref().unwrap_or_default())),
        ),
    ]))
}

fn node_settings(options: &Options, plan: &Plan, region: &str) -> String {
    // A node of a host-program image must not ignore a restriction.
    let needs_kubeadm =
        if options.admission_plugins.is_some() { "the label admission_control_list" } else { "" };
    let own = [
        ("NEEDS_KUBEADM", needs_kubeadm.to_owned()),
        ("KUBELET_ARGS", extra_args(&options.kubelet)),
        ("API_ARGS", extra_args(&options.api_server)),
        ("CONTROLLER_ARGS", extra_args(&options.controller_manager)),
        ("SCHEDULER_ARGS", extra_args(&options.scheduler)),
    ];
    let lines = options
        .script_settings(plan, region)
        .into_iter()
        .chain(own)
        .map(|(name, value)| format!("{name}={value}"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Formats items of kubeadm's `extraArgs`, each followed by a comma.
fn extra_args(flags: &[Flag]) -> String {
    flags.iter().map(|(name, value)| json!({"name": name, "value": value}).to_string() + ",").collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn options_become_items_of_a_list() {
        assert_eq!(
            super::extra_args(&[("max-pods".to_owned(), "50".to_owned())]),
            r#"{"name":"max-pods","value":"50"},"#
        );
    }
}
