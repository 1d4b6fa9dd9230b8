//! The checks of clusters and node groups that need no cloud.

use drivers_cloud::{
    kubeadm::Options,
    resources::{self, BARE_METAL, LoadBalancer, Placement},
};
use drivers_core::{DesiredCluster, Error};
use labels::Labels;
use model::{
    driver::{Setting, Subject},
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_WORKER, pace::Amount},
};

use super::{api_server, dual_stack, machines, networks};
use crate::base::NAME;

/// Runs the checks of a new cluster that need no cloud.
pub(crate) fn check(desired: &DesiredCluster, masters: u32) -> Result<(), Error> {
    let labels = &desired.spec.labels;
    let refused = |message: &str| Err(Error::Refused(message.to_owned()));
    if desired.template.tls_disabled {
        return refused("the COE kubernetes requires TLS; use a template without tls_disabled");
    }
    if masters > 1 && !desired.spec.master_lb_enabled {
        return refused("several masters need a load balancer; set master_lb_enabled");
    }
    networks::api_port(desired)?;
    resources::docker_volume(desired, None)?;
    labels::FIXED_SUBNET_CIDR.cidr(labels)?;
    resources::etcd_volume(labels, desired.template.server_type == BARE_METAL)?;
    Placement::of(labels, false)?;
    LoadBalancer::of(labels)?;
    check_labels(desired.subject(), labels, Setting::Label)?;
    networks::check(desired)?;
    for name in [DEFAULT_MASTER, DEFAULT_WORKER] {
        let group = NodeGroup {
            name: name.to_owned(),
            role: ROLE_WORKER.to_owned(),
            is_default: true,
            ..NodeGroup::default()
        };
        machines::draft(None, desired, &group, "")?;
    }
    let options = Options::of(desired)?;
    dual_stack::check(desired, &options)?;
    api_server::of(labels, &options.api_server)?;
    Ok(())
}

/// Runs the checks of a node group that need no cloud.
pub(crate) fn check_group(desired: &DesiredCluster, group: &NodeGroup) -> Result<(), Error> {
    machines::draft(None, desired, group, "")?;
    check_labels(desired.subject(), &group.labels, Setting::Group)
}

/// Validates the labels that have an effect. The API checks the others only in requests, since old clusters
/// may have invalid values.
fn check_labels(
    subject: Subject<'_>,
    labels: &Labels,
    setting: fn(&'static str) -> Setting<'static>,
) -> Result<(), Error> {
    for label in labels::ALL.iter() {
        if !label.is_always_checked && labels::honours(NAME, subject, setting(label.name)) {
            label.text(labels)?;
        }
    }
    let is_zero = |label: labels::Label| {
        label.applies(subject) && label.given(labels).and_then(Amount::parse).is_some_and(Amount::is_zero)
    };
    if is_zero(labels::MAX_SURGE) && is_zero(labels::MAX_UNAVAILABLE) {
        let reason =
            "the labels max_surge and max_unavailable must not both be 0, or no node could be replaced";
        return Err(Error::Refused(reason.to_owned()));
    }
    Ok(())
}
