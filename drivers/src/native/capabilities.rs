//! The requests that the driver `openstack` supports.

use model::{
    cluster::{
        upgrade::relabel,
        window::{self, Window},
    },
    driver::{Capabilities, Setting, Subject},
    ledger::{Inventory, LedgerRow},
    network::{Cidr, ClusterRanges},
    nodegroup::NodeGroup,
    operation::{Machine, Operation},
    plan::{Records, ServerChange},
    snapshot::{self, Snapshot},
    template::TemplateSpec,
};

use super::{
    MAX_NODES, NAME,
    api_server::{self, ApiServer},
    definition, describe, forecast, resolve,
    state::State,
};
use crate::{
    cloud::{
        capabilities::{self, KUBERNETES, desired},
        kubeadm::Options,
        labels::{self, BARE_METAL, Labels, LoadBalancer, Placement},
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
    check_schedules(labels)?;
    ApiServer::of(labels, &Options::of(desired)?.api_server).map(drop)
}

fn check_schedules(labels: &Labels) -> Result<(), Error> {
    if labels::get(labels, window::LABEL).is_some_and(|text| Window::parse(text).is_none()) {
        return Err(labels::invalid(window::LABEL, "an hour or more in UTC, such as 02:00-05:00 or Sat-Sun 22:00-04:00"));
    }
    for (name, min, max) in [(snapshot::INTERVAL, snapshot::MIN_INTERVAL_S, u32::MAX), (snapshot::RETENTION, 1, snapshot::MAX_RETENTION)] {
        if labels::get(labels, name).is_some_and(|text| !text.parse().is_ok_and(|number: u32| (min..=max).contains(&number))) {
            return Err(labels::invalid(name, format_args!("an integer from {min} to {max}")));
        }
    }
    Ok(())
}

fn decode(rows: &[LedgerRow]) -> Result<State, String> {
    let mut state = State::decode(rows).map_err(|error| error.to_string())?;
    state.synchronize();
    Ok(state)
}

fn of_records(Records { cluster, template, groups }: Records<'_>) -> DesiredCluster {
    DesiredCluster::new(cluster, template.clone(), groups.to_vec())
}

impl Capabilities for NativeCapabilities {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coes(&self) -> &'static [&'static str] {
        &[KUBERNETES]
    }

    /// A ledger needs only 13, but no member of that version can open a tunnel.
    fn cluster_version(&self) -> u32 {
        14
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
            Setting::Label(window::LABEL | snapshot::INTERVAL | snapshot::RETENTION) => true,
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

    fn check_template(&self, subject: Subject<'_>, to: &TemplateSpec) -> Result<(), String> {
        let mut after = desired(Subject { template: to, ..subject });
        relabel(&mut after.spec.labels, subject.template, to, true);
        definition::check_settings(&desired(subject), &after).map_err(|error| format!("cannot upgrade: {error}"))
    }

    fn maintains_clusters(&self) -> bool {
        true
    }

    fn outdated(&self, before: Records<'_>, after: Records<'_>, rows: &[LedgerRow]) -> Result<Vec<Machine>, String> {
        definition::outdated(&of_records(before), &of_records(after), &decode(rows)?.serving()).map_err(|error| error.to_string())
    }

    fn plan(
        &self,
        after: Records<'_>,
        operation: &Operation,
        snapshot: Option<&Snapshot>,
        rows: &[LedgerRow],
    ) -> Result<Option<Vec<ServerChange>>, String> {
        let image = operation.resolved_image.as_ref().unwrap_or(&after.template.image_id);
        forecast::servers((&of_records(after), image), operation, snapshot, &decode(rows)?.serving())
            .map(Some)
            .map_err(|error| error.to_string())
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
        Ok(describe::inventory(&decode(rows)?))
    }
}
