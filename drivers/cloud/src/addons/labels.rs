//! Reads the cluster labels that select and configure add-ons.

use drivers_core::{DesiredCluster, Error};
use model::defaults;

use super::{
    catalog::Addon,
    values::{MAX_VALUE, is_inert, is_word},
};

pub(super) const AUTO_SCALING: &str = labels::AUTO_SCALING_ENABLED.name;
pub(super) const CINDER_CSI: &str = labels::CINDER_CSI_ENABLED.name;
pub(super) const CLOUD_PROVIDER: &str = labels::CLOUD_PROVIDER_ENABLED.name;
pub(super) const KEYSTONE_AUTH: &str = labels::KEYSTONE_AUTH_ENABLED.name;
const REGISTRIES: [&str; 2] = [labels::CONTAINER_INFRA_PREFIX.name, labels::MAGNUM_CLUSTER_API_PREFIX.name];

/// Returns the value of a boolean label, if it is set.
pub(super) fn flag(desired: &DesiredCluster, name: &str) -> Result<Option<bool>, Error> {
    let Some(value) = labels::get(&desired.spec.labels, name) else { return Ok(None) };
    match defaults::boolean(value) {
        Some(is_on) => Ok(Some(is_on)),
        None => Err(Error::Refused(format!("label {name} must be true or false"))),
    }
}

/// Returns the value of a label that is a version, an image tag or a name.
pub(super) fn word<'a>(desired: &'a DesiredCluster, name: &str) -> Result<Option<&'a str>, Error> {
    checked(name, labels::get(&desired.spec.labels, name), is_word, ". _ + -")
}

/// Returns the value of a label that goes into a chart's values. A registry prefix loses its final slash.
pub(super) fn value<'a>(desired: &'a DesiredCluster, name: &str) -> Result<Option<&'a str>, Error> {
    if name.ends_with("_tag") {
        return word(desired, name);
    }
    let is_registry = REGISTRIES.contains(&name);
    let value = labels::get(&desired.spec.labels, name)
        .map(|value| if is_registry { value.trim_end_matches('/') } else { value });
    if is_registry && value.is_some_and(|value| value.contains("//")) {
        return Err(Error::Refused(format!(
            "label {name} must be a registry and path without a scheme, such as registry.example/k8s/"
        )));
    }
    checked(name, value, is_inert, ". _ + - : / @")
}

fn checked<'a>(
    name: &str,
    value: Option<&'a str>,
    valid: fn(&str) -> bool,
    symbols: &str,
) -> Result<Option<&'a str>, Error> {
    if value.is_none_or(valid) {
        return Ok(value);
    }
    Err(Error::Refused(format!(
        "label {name} must start with a letter or digit, contain only those and {symbols} and have at most \
         {MAX_VALUE} characters"
    )))
}

/// Returns the cluster's network driver.
fn network_driver(desired: &DesiredCluster) -> &str {
    desired.template.network_driver.as_deref().unwrap_or_else(|| defaults::network_driver(&desired.coe))
}

/// Returns whether the cluster asks for an add-on.
pub(super) fn selects(desired: &DesiredCluster, addon: &Addon) -> Result<bool, Error> {
    let driver = network_driver(desired);
    let other_driver = addon.network_driver.as_deref().filter(|own| *own != driver);
    let Some(label) = &addon.label else { return Ok(other_driver.is_none()) };
    match (flag(desired, label)?.unwrap_or_else(|| desired.spec.is_enabled_by_default(label)), other_driver) {
        (true, Some(own)) => {
            Err(Error::Refused(format!("label {label} needs network_driver {own}, not {driver}")))
        }
        (on, _) => Ok(on),
    }
}

/// Returns the lines that follow `[Global]` in `cloud.conf`. The autoscaler rejects keys that it does not
/// know, so there are few.
pub(super) fn load_balancer_section(desired: &DesiredCluster) -> Result<Vec<String>, Error> {
    let provider = word(desired, labels::OCTAVIA_PROVIDER.name)?;
    // The controller's default, ROUND_ROBIN, is one that OVN rejects.
    let method = word(desired, labels::OCTAVIA_LB_ALGORITHM.name)?
        .or_else(|| (provider == Some("ovn")).then_some("SOURCE_IP_PORT"));
    let monitor =
        labels::OCTAVIA_LB_HEALTHCHECK.boolean(&desired.spec.labels)?.unwrap_or_default().to_string();
    // Given a name instead, the controller looks for an external network itself.
    let network =
        desired.template.external_network_id.as_deref().filter(|id| uuid::Uuid::try_parse(id).is_ok());
    let keys = [
        ("lb-provider", provider),
        ("lb-method", method),
        ("create-monitor", Some(&monitor)),
        ("floating-network-id", network),
    ];
    let lines = keys.into_iter().filter_map(|(key, value)| Some(format!("{key}={}", value?)));
    Ok(std::iter::once("[LoadBalancer]".to_owned()).chain(lines).collect())
}
