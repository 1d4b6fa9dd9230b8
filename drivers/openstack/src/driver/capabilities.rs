//! The requests that the driver `openstack` supports.

use drivers_cloud::capabilities::{self, KUBERNETES, desired};
use drivers_core::{DesiredCluster, Error};
use model::{
    driver::{Adopted, Capabilities, Setting, Subject},
    ledger::{Inventory, LedgerRow},
    network::{Cidr, ClusterRanges},
    nodegroup::NodeGroup,
    operation::{Machine, Operation},
    plan::{Records, ServerChange},
    snapshot::Snapshot,
};

use crate::{
    adopted::import,
    base::{MAX_NODES, NAME},
    definitions::{checks, control_plane, kubelet_tls},
    masters::restore,
    plans::{change, forecast, permitted},
    records::{describe, state::State},
};

/// The declaration of the driver `openstack`.
#[derive(Debug)]
pub struct OpenStackCapabilities;

fn decode(rows: &[LedgerRow]) -> Result<State, String> {
    let mut state = State::decode(rows).map_err(|error| error.to_string())?;
    state.synchronize();
    Ok(state)
}

fn of_records(records: Records<'_>) -> DesiredCluster {
    DesiredCluster::new(records.cluster, records.template.clone(), records.groups.to_vec())
}

/// Fails unless the labels that a new template brings may be changed in this way.
fn check_relabelling(before: &DesiredCluster, after: &DesiredCluster) -> Result<(), Error> {
    permitted::keep_api_ranges(before, after, "by a template; update the cluster first")?;
    permitted::check_settings(before, after)?;
    control_plane::check_provider(before, after, false)?;
    kubelet_tls::check_options(before, after, false)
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

    fn has_own_trustor(&self) -> bool {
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
        checks::check(&desired(subject), master_count).map_err(|error| error.to_string())?;
        capabilities::check_script_settings(subject)
    }

    fn check_new_group(&self, subject: Subject<'_>, group: &NodeGroup) -> Result<(), String> {
        checks::check_group(&desired(subject), group).map_err(|error| error.to_string())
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

    fn check_template(&self, before: Subject<'_>, after: Subject<'_>) -> Result<(), String> {
        capabilities::check_script_settings(Subject { template: after.template, ..before })?;
        // A template without a label must not leave the cluster less protected.
        for label in [labels::SSH_ALLOWED_CIDRS, labels::SECRETS_ENCRYPTION, labels::KUBELET_CERTIFICATES] {
            let is_removed =
                label.given(&before.cluster.labels).is_some() && label.given(&after.cluster.labels).is_none();
            if is_removed && label.applies(before) {
                return Err(format!(
                    "cannot upgrade: the template would remove the label {}; update the cluster first",
                    label.name
                ));
            }
        }
        check_relabelling(&desired(before), &desired(after))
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
        down: &[String],
        cluster_version: u32,
    ) -> Result<Vec<Machine>, String> {
        let state = decode(rows)?.serving();
        change::outdated(&of_records(before), &of_records(after), &state, down, cluster_version)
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
        let state = decode(rows)?.serving();
        let changes = forecast::servers(&of_records(after), image, operation, snapshot, &state);
        changes.map(Some).map_err(|error| error.to_string())
    }

    fn check_master_replacement(&self, _subject: Subject<'_>) -> Result<(), String> {
        Ok(())
    }

    fn check_restore_zone(&self, records: Records<'_>, zone: &str) -> Result<(), String> {
        restore::check_zone(&of_records(records), zone).map_err(|error| error.to_string())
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
