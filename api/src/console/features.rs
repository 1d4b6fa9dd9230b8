//! The actions that can succeed on a cluster, so that the console offers no others. The API still checks
//! every request.

use model::{
    cluster::{Status, adoption::Need, protection},
    driver::{Capabilities, Subject},
    nodegroup, template,
    version::{DELETION_OPTIONS, HIBERNATION, INSPECTIONS, KEY_ROTATION, ROLL_OPTIONS},
};
use schemars::JsonSchema;
use serde::Serialize;

use super::{outlines::NamedTemplate, require_enabled};
use crate::{
    error::Error,
    resource::cluster::{deletion, driver, hibernation, operations::readable, successors::Successors},
    rest::{call::Call, reply::Reply},
};

/// Each flag considers the driver, the cluster's status and the stage of its adoption, but not the policy.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Features {
    driver: String,
    coe: String,
    /// Whether it follows the requested number of nodes. Other clusters have the nodes that their endpoint
    /// has.
    has_own_nodes: bool,
    /// Whether its nodes are a cloud's servers, which have the size of their flavor.
    has_servers: bool,
    has_kubeconfig: bool,
    /// Whether it has a Kubernetes API of its own that should respond.
    has_inspection: bool,
    has_short_lived_credentials: bool,
    has_snapshots: bool,
    can_take_snapshot: bool,
    can_resize: bool,
    can_upgrade: bool,
    /// The template that the catalog recommends.
    upgrade: Option<NamedTemplate>,
    /// Whether it has additional node groups that an upgrade can include.
    can_upgrade_all_groups: bool,
    /// Whether flavors, labels and the number of masters can be changed.
    can_change: bool,
    can_run_containers: bool,
    can_hibernate: bool,
    can_wake: bool,
    can_rotate_keys: bool,
    can_rotate_ca: bool,
    /// Whether its API's address can be renewed, and its records resynced.
    can_repair_records: bool,
    /// Whether a deletion would be refused because of the label `deletion_protection`.
    is_protected: bool,
    can_protect: bool,
    /// Whether a deletion can include the persistent volumes, and whether it does by default.
    can_delete_volumes: bool,
    deletes_volumes: bool,
}

/// `GET /console/clusters/{cluster}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Features>, Error> {
    require_enabled(call)?;
    let (cluster, view) = readable(call, call.param(0)).await?;
    let template = template::query::by_id(&*view, cluster.template_id)?.unwrap_or_default().spec;
    let driver = driver::capabilities(call, &cluster.driver);
    let subject = Subject { cluster: &cluster.wanted, template: &template };
    let is_changeable = cluster.status().changeable();
    let is_kubernetes = cluster.coe == "kubernetes";
    // Changes of size are queued behind a running update.
    let is_awake = cluster.hibernation.is_none();
    let is_running = is_awake && (is_changeable || cluster.status() == Status::UpdateInProgress);
    let is_whole = is_changeable && cluster.permits(Need::Whole);
    let takes_changes = is_whole && (is_awake || cluster.is_asleep());
    let has_own_nodes =
        driver.is_some_and(|driver| driver.creates_servers() || driver.has_privileged_nodes(&cluster.coe));
    let has_endpoint = cluster.observed.as_ref().is_some_and(|observed| observed.api_address.is_some());
    let groups = nodegroup::query::of_cluster(&*view, cluster.id)?;
    let masters = nodegroup::query::counts(&groups).masters;
    let is_maintained = driver::maintains_clusters(call, &cluster.driver);
    let has_snapshots = is_maintained && call.app.settings.snapshots;
    let cluster_version = model::meta::cluster_version(&*view)?;
    let has_deletion_options = cluster_version >= DELETION_OPTIONS;
    Reply::json(&Features {
        is_protected: protection::refusal(&cluster, cluster_version).is_some(),
        can_protect: has_deletion_options && !protection::is_being_deleted(&cluster),
        can_delete_volumes: has_deletion_options && is_maintained,
        deletes_volumes: deletion::deletes_volumes_by_label(call, &cluster),
        has_own_nodes,
        has_servers: driver.is_some_and(Capabilities::creates_servers),
        has_kubeconfig: is_kubernetes && driver.is_some_and(|driver| driver.check_kubeconfig().is_ok()),
        has_inspection: is_kubernetes
            && has_own_nodes
            && is_awake
            && has_endpoint
            && cluster_version >= INSPECTIONS,
        has_short_lived_credentials: is_maintained,
        upgrade: Successors::read(&*view)?.of(&cluster).map(NamedTemplate::from),
        can_rotate_ca: is_whole
            && is_awake
            && driver.is_some_and(|driver| driver.check_ca_rotation().is_ok()),
        can_repair_records: is_maintained && cluster.operation.is_none(),
        has_snapshots,
        can_take_snapshot: has_snapshots && is_running,
        can_resize: has_own_nodes && is_running && cluster.permits(Need::Workers),
        can_upgrade: has_own_nodes
            && takes_changes
            && driver.is_some_and(|driver| driver.check_upgrade(subject, masters).is_ok()),
        can_upgrade_all_groups: is_maintained
            && cluster_version >= ROLL_OPTIONS
            && groups.iter().any(|group| !group.is_default),
        can_change: is_maintained && takes_changes,
        can_hibernate: is_maintained
            && is_whole
            && !cluster.is_asleep()
            && cluster_version >= HIBERNATION
            && hibernation::has_storage(call, &cluster.driver, subject, masters),
        can_wake: is_whole && !is_awake,
        can_rotate_keys: is_maintained && is_whole && is_awake && cluster_version >= KEY_ROTATION,
        can_run_containers: !is_kubernetes && is_running,
        driver: cluster.driver,
        coe: cluster.coe,
    })
}
