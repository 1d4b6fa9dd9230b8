//! The requests that the driver `openstack` supports.

use model::{
    driver::{Capabilities, Setting, Subject},
    ledger::{Inventory, LedgerRow},
    network::{Cidr, ClusterRanges},
    nodegroup::NodeGroup,
};

use super::{
    MAX_NODES, NAME,
    api_server::{self, ApiServer},
    describe, resolve,
    state::State,
};
use crate::{
    cloud::{
        capabilities::{self, KUBERNETES, desired},
        kubeadm::Options,
        labels::{self, BARE_METAL, LoadBalancer, Placement},
    },
    desired::DesiredCluster,
    error::Error,
};

/// The declaration of the driver `openstack`.
#[derive(Debug)]
pub struct NativeCapabilities;

/// Runs the checks of a new cluster that need no cloud.
pub(super) fn check(desired: &DesiredCluster, masters: u32) -> Result<(), Error> {
    let (labels, refused) = (&desired.spec.labels, |message: &str| Err(Error::Refused(message.to_owned())));
    if desired.template.tls_disabled {
        return refused("the COE kubernetes requires TLS; use a template without tls_disabled");
    }
    if masters > 1 && !desired.spec.master_lb_enabled {
        return refused("several masters need a load balancer; set master_lb_enabled");
    }
    resolve::api_port(desired)?;
    labels::docker_volume(desired, None)?;
    labels::cidr(labels, "fixed_subnet_cidr", 8..=29)?;
    labels::allowed_cidrs(labels)?;
    labels::etcd_volume(labels, desired.template.server_type == BARE_METAL)?;
    Placement::of(labels, false)?;
    LoadBalancer::of(labels)?;
    ApiServer::of(labels, &Options::of(desired)?.api_server).map(drop)
}

impl Capabilities for NativeCapabilities {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coes(&self) -> &'static [&'static str] {
        &[KUBERNETES]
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

    fn max_group_size(&self, _coe: &str) -> Option<u32> {
        Some(MAX_NODES)
    }

    fn honours(&self, subject: Subject<'_>, setting: Setting<'_>) -> bool {
        match setting {
            Setting::Field("discovery_url") => false,
            Setting::Label(label) if api_server::honours(&subject.cluster.labels, label) => true,
            _ => capabilities::honours(subject, setting),
        }
    }

    fn own_subnet(&self, subject: Subject<'_>) -> Option<Cidr> {
        capabilities::own_subnet(subject)
    }

    fn ranges(&self, subject: Subject<'_>) -> Option<ClusterRanges> {
        capabilities::ranges(subject)
    }

    fn check_create(&self, subject: Subject<'_>, master_count: u32) -> Result<(), String> {
        check(&desired(subject), master_count).map_err(|error| error.to_string())?;
        capabilities::check_script_settings(subject)
    }

    fn check_new_group(&self, subject: Subject<'_>, group: &NodeGroup) -> Result<(), String> {
        let volume = labels::docker_volume(&desired(subject), group.docker_volume_size);
        volume.and_then(|_| Placement::of(&group.labels, false)).map(drop).map_err(|error| error.to_string())
    }

    fn check_node_labels(&self, _subject: Subject<'_>, group: &NodeGroup) -> Result<(), String> {
        capabilities::check_node_labels(group)
    }

    fn check_upgrade(&self, subject: Subject<'_>, masters: u32) -> Result<(), String> {
        capabilities::check_state_survives(subject, masters)
    }

    fn check_master_replacement(&self, _subject: Subject<'_>) -> Result<(), String> {
        Ok(())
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

    fn inventory(&self, rows: &[LedgerRow]) -> Result<Inventory, String> {
        let mut state = State::decode(rows).map_err(|error| error.to_string())?;
        state.synchronize();
        Ok(describe::inventory(&state))
    }
}
