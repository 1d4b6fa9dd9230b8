//! The requests that the driver `openstack` supports.

use drivers_cloud::{
    capabilities::{self, KUBERNETES, desired},
    kubeadm::Options,
    resources::{self, BARE_METAL, LoadBalancer, Placement},
};
use drivers_core::{DesiredCluster, Error};
use labels::Labels;
use model::{
    cluster::upgrade::relabel,
    driver::{Adopted, Capabilities, Setting, Subject},
    ledger::{Inventory, LedgerRow},
    network::{Cidr, ClusterRanges},
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_WORKER},
    operation::{Machine, Operation},
    plan::{Records, ServerChange},
    snapshot::Snapshot,
    template::TemplateSpec,
};

use super::{
    MAX_NODES, NAME, adopted::import, api_server::ApiServer, change, control_plane, describe, dual_stack,
    forecast, kubelet_tls, networks, resolve, state::State,
};

/// The declaration of the driver `openstack`.
#[derive(Debug)]
pub struct OpenStackCapabilities;

/// Runs the checks of a new cluster that need no cloud.
pub(super) fn check(desired: &DesiredCluster, masters: u32) -> Result<(), Error> {
    let labels = &desired.spec.labels;
    let refused = |message: &str| Err(Error::Refused(message.to_owned()));
    if desired.template.tls_disabled {
        return refused("the COE kubernetes requires TLS; use a template without tls_disabled");
    }
    if masters > 1 && !desired.spec.master_lb_enabled {
        return refused("several masters need a load balancer; set master_lb_enabled");
    }
    resolve::api_port(desired)?;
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
        resolve::draft(&[], desired, &group, "")?;
    }
    let options = Options::of(desired)?;
    dual_stack::check(desired, &options)?;
    ApiServer::of(labels, &options.api_server).map(drop)
}

/// Runs the checks of a node group that need no cloud.
pub(super) fn check_group(desired: &DesiredCluster, group: &NodeGroup) -> Result<(), Error> {
    resolve::draft(&[], desired, group, "")?;
    check_labels(desired.subject(), &group.labels, Setting::Group)
}

/// Validates the labels that have an effect. The API checks the others only in requests, since old clusters
/// may have invalid values.
fn check_labels(
    subject: Subject<'_>,
    labels: &Labels,
    setting: fn(&'static str) -> Setting<'static>,
) -> Result<(), Error> {
    let mut own = labels::ALL
        .iter()
        .filter(|label| !label.is_always_checked && labels::honours(NAME, subject, setting(label.name)));
    Ok(own.try_for_each(|label| label.text(labels).map(drop))?)
}

fn decode(rows: &[LedgerRow]) -> Result<State, String> {
    let mut state = State::decode(rows).map_err(|error| error.to_string())?;
    state.synchronize();
    Ok(state)
}

fn of_records(Records { cluster, template, groups }: Records<'_>) -> DesiredCluster {
    DesiredCluster::new(cluster, template.clone(), groups.to_vec())
}

impl Capabilities for OpenStackCapabilities {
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
        setting != Setting::Field("discovery_url") && capabilities::honours(NAME, subject, setting)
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
        check_group(&desired(subject), group).map_err(|error| error.to_string())
    }

    fn check_node_labels(&self, _subject: Subject<'_>, group: &NodeGroup) -> Result<(), String> {
        capabilities::check_node_labels(group)
    }

    fn check_upgrade(&self, subject: Subject<'_>, masters: u32) -> Result<(), String> {
        capabilities::check_state_survives(
            subject,
            masters,
            "go to three masters first, which needs master_lb_enabled",
        )
    }

    fn check_template(&self, subject: Subject<'_>, to: &TemplateSpec) -> Result<(), String> {
        let mut after = desired(Subject { template: to, ..subject });
        relabel(&mut after.spec.labels, subject.template, to, true);
        // A template without a label must not leave the cluster less protected.
        for label in [labels::SSH_ALLOWED_CIDRS, labels::SECRETS_ENCRYPTION, labels::KUBELET_CERTIFICATES] {
            if label.applies(subject)
                && label.given(&subject.cluster.labels).is_some()
                && label.given(&after.spec.labels).is_none()
            {
                return Err(format!(
                    "cannot upgrade: the template would remove the label {}; update the cluster first",
                    label.name
                ));
            }
        }
        change::keep_api_ranges(&desired(subject), &after, "by a template; update the cluster first")
            .and_then(|()| change::check_settings(&desired(subject), &after))
            .and_then(|()| control_plane::check_provider(&desired(subject), &after, false))
            .and_then(|()| kubelet_tls::check_options(&desired(subject), &after, false))
            .map_err(|error| format!("cannot upgrade: {error}"))
    }

    fn maintains_clusters(&self) -> bool {
        true
    }

    fn outdated(
        &self,
        before: Records<'_>,
        after: Records<'_>,
        rows: &[LedgerRow],
    ) -> Result<Vec<Machine>, String> {
        change::outdated(&of_records(before), &of_records(after), &decode(rows)?.serving())
            .map_err(|error| error.to_string())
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

    fn adopt(&self, records: Records<'_>, description: &str) -> Result<Adopted, String> {
        import::records(&of_records(records), description).map_err(|error| error.to_string())
    }

    fn inventory(&self, rows: &[LedgerRow]) -> Result<Inventory, String> {
        Ok(describe::inventory(&decode(rows)?))
    }
}
