//! The requests that the Heat driver supports, and the labels and fields that reach its stacks.

use drivers_cloud::{
    capabilities::{self, KUBERNETES, desired},
    resources,
};
use model::{
    driver::{Capabilities, Setting, Subject},
    network::{Cidr, ClusterRanges},
    nodegroup::NodeGroup,
};

use super::{
    NAME,
    coe::{self, Coe},
    labels::placement,
    parameters,
    server_group::ServerGroup,
};

/// The declaration of the driver `heat`.
#[derive(Debug)]
pub struct HeatCapabilities;

impl Capabilities for HeatCapabilities {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coes(&self) -> &'static [&'static str] {
        &coe::NAMES
    }

    fn is_default_for(&self, _coe: &str) -> bool {
        true
    }

    fn accepts_any_image(&self) -> bool {
        true
    }

    fn uses_trust(&self) -> bool {
        true
    }

    fn creates_servers(&self) -> bool {
        true
    }

    fn honours(&self, subject: Subject<'_>, setting: Setting<'_>) -> bool {
        match setting {
            Setting::Label(name)
                if [labels::MASTER_LB_ALLOWED_CIDRS.name, labels::API_MASTER_LB_ALLOWED_CIDRS.name]
                    .contains(&name) =>
            {
                Coe::of(&subject.template.coe)
                    .and_then(|coe| coe.api(subject.template))
                    .is_ok_and(|api| api.secured)
            }
            _ => capabilities::honours(NAME, subject, setting),
        }
    }

    fn own_subnet(&self, subject: Subject<'_>) -> Option<Cidr> {
        capabilities::own_subnet(subject)
    }

    fn ranges(&self, subject: Subject<'_>) -> Option<ClusterRanges> {
        capabilities::ranges(subject)
    }

    fn check_create(&self, subject: Subject<'_>, _master_count: u32) -> Result<(), String> {
        parameters::check(&desired(subject)).map_err(|error| error.to_string())?;
        capabilities::check_script_settings(subject)
    }

    fn check_new_group(&self, subject: Subject<'_>, group: &NodeGroup) -> Result<(), String> {
        let volume = resources::docker_volume(&desired(subject), group.docker_volume_size);
        volume
            .and_then(|_| placement(&group.labels, ServerGroup::of(group), group.node_count))
            .map(drop)
            .map_err(|error| error.to_string())
    }

    fn check_node_labels(&self, subject: Subject<'_>, group: &NodeGroup) -> Result<(), String> {
        if subject.template.coe != KUBERNETES {
            return Ok(());
        }
        capabilities::check_node_labels(group)
    }

    fn check_upgrade(&self, subject: Subject<'_>, masters: u32) -> Result<(), String> {
        let is_stateful = Coe::of(&subject.template.coe).is_ok_and(|coe| coe.stateful);
        if is_stateful {
            capabilities::check_state_survives(subject, masters, "create a new cluster instead")
        } else {
            Ok(())
        }
    }

    fn check_master_replacement(&self, subject: Subject<'_>) -> Result<(), String> {
        if subject.template.coe == KUBERNETES {
            return Ok(());
        }
        Err(format!("cannot replace a master: driver heat does that only for the COE {KUBERNETES}"))
    }

    fn check_ca_rotation(&self) -> Result<(), String> {
        Ok(())
    }

    fn check_credential_rotation(&self, has_trust: bool) -> Result<(), String> {
        capabilities::check_credential_rotation(NAME, has_trust)
    }

    fn check_kubeconfig(&self) -> Result<(), String> {
        Ok(())
    }
}
