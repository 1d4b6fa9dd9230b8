//! Node group operations.

use std::collections::BTreeMap;

use model::{
    Class, Command, Fault, Page, Scope, View,
    cluster::own_labels::{self, OwnLabels},
    cluster::{self, Cluster, Status, adoption::Need, change::Target},
    command::{NodeGroupCreate, NodeGroupDelete, NodeGroupUpdate},
    driver::{Setting, Subject},
    id::{NodeGroupId, OperationId},
    node,
    nodegroup::{NodeGroup, Taint, query},
    template,
    version::OWN_LABELS,
};
use uuid::Uuid;

use super::node_metadata;
use crate::{
    error::Error,
    lookup,
    resource::cluster::{admission, change, driver, nominal, obstacles, operations, versions},
    rest::{
        call::{Applied, Call, PolicyObject, ident, require_one},
        decode::fields::shortened,
        page::{self, Key, Pager, Row},
    },
};

/// The name of the resource in messages.
const NOUN: &str = "nodegroup";

/// A node group joined with data from its cluster and nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeGroupDetails {
    pub(super) group: NodeGroup,
    /// Labels of its cluster.
    pub(super) inherited: BTreeMap<String, String>,
    pub(super) project_id: String,
    /// The group's own backend id. A default group without one shows the cluster's.
    pub(super) backend_id: Option<String>,
    pub(super) addresses: Vec<String>,
}

impl NodeGroupDetails {
    fn of(view: &(impl View + ?Sized), cluster: &Cluster, group: NodeGroup) -> Result<Self, Fault> {
        let addresses = if group.is_default {
            group.node_addresses.clone()
        } else {
            let nodes = node::query::of_cluster(view, cluster.id)?.into_iter();
            nodes
                .filter(|node| node.group.as_ref() == Some(&group.name))
                .filter_map(|node| node.address)
                .collect()
        };
        let of_cluster =
            if group.is_default { cluster.observed.as_ref().and_then(driver::backend_id) } else { None };
        Ok(Self {
            inherited: cluster.wanted.labels.clone(),
            project_id: cluster.project_id.clone(),
            backend_id: group.backend_id.as_deref().or(of_cluster).map(str::to_owned),
            group,
            addresses,
        })
    }
}

/// The limits of a group's node count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bounds {
    pub(super) min: u32,
    pub(super) max: Option<u32>,
}

/// The fields of a create request.
#[derive(Clone, Debug)]
pub(super) struct CreateRequest {
    pub(super) name: String,
    pub(super) role: String,
    pub(super) node_count: u32,
    pub(super) bounds: Bounds,
    pub(super) docker_volume_size: Option<u32>,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) merge_labels: bool,
    pub(super) flavor_id: Option<String>,
    pub(super) image_id: Option<String>,
    pub(super) node_metadata: NodeMetadata,
}

/// The fields of a group after a patch.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Change {
    pub(super) bounds: Bounds,
    pub(super) node_metadata: NodeMetadata,
    pub(super) flavor_id: Option<String>,
    pub(super) image_id: Option<String>,
    pub(super) labels: BTreeMap<String, String>,
    /// Whether the patch names a field other than the bounds.
    pub(super) names_settings: bool,
}

/// Kubernetes node labels and taints.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct NodeMetadata {
    pub(super) labels: BTreeMap<String, String>,
    pub(super) taints: Vec<Taint>,
}

impl NodeMetadata {
    /// Fails with 409 for a reserved label, or for any label or taint on masters.
    fn validate(&self, master: bool) -> Result<(), Error> {
        if master && *self != Self::default() {
            return Err(Error::class(
                Class::Conflict,
                "node_labels and node_taints cannot be set on masters",
            ));
        }
        node_metadata::labels(&self.labels)
    }
}

/// The result of a request that changes a group.
#[derive(Debug)]
pub(super) enum WriteResult {
    /// The group afterwards, and whether the request was a replay.
    Written {
        details: Box<NodeGroupDetails>,
        replayed: bool,
    },
    Previewed(Box<operations::WriteResult>),
}

fn previewed(
    call: &Call<'_>,
    reading: &raft::Reading,
    cluster: &Cluster,
    command: Command,
) -> Result<WriteResult, Error> {
    operations::previewed(call, reading, cluster.id, command)
        .map(|previewed| WriteResult::Previewed(Box::new(previewed)))
}

fn cluster_of(call: &Call<'_>, view: &(impl View + ?Sized), scope: Scope<'_>) -> Result<Cluster, Error> {
    require_one(cluster::query::find(view, ident(call.param(0)), scope)?, "cluster", call.param(0))
}

fn find(view: &(impl View + ?Sized), cluster: &Cluster, name: &str) -> Result<NodeGroup, Error> {
    query::find(view, cluster.id, ident(name))?.ok_or_else(|| missing(name))
}

/// Finds the group in the path and checks `rule` on it, with the project and creator of its cluster.
fn named(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: &Cluster,
    rule: &str,
) -> Result<NodeGroup, Error> {
    let group = find(view, cluster, call.param(1))?;
    let object = PolicyObject {
        project_id: &cluster.project_id,
        user_id: &cluster.user_id,
        id: group.id.uuid(),
        name: &group.name,
    };
    call.allow_to(rule, object)?;
    Ok(group)
}

fn missing(name: &str) -> Error {
    Error::missing(format!("{NOUN} {} could not be found", shortened(name)))
}

fn warn_of_counts(call: &Call<'_>, cluster: &Cluster, shown: &[NodeGroup]) {
    if shown.iter().any(|group| group.node_count > u32::from(group.is_default)) {
        nominal::warn(call, cluster);
    }
}

/// Returns one page of a cluster's groups.
pub(super) async fn list(call: &Call<'_>) -> Result<(Vec<NodeGroupDetails>, Pager), Error> {
    call.allow_any("nodegroup:get_all")?;
    let scope = call.admin_scope("nodegroup:get_all_all_projects")?;
    call.require_version(crate::rest::version::NODE_GROUPS)?;
    let mut pager = Pager::of::<NodeGroup>(call)?;
    let reading = call.read().await?;
    let view = &*reading.view;
    let cluster = cluster_of(call, view, scope)?;
    call.allow_cluster("nodegroup:get_all", &cluster)?;
    let mut groups = query::of_cluster(view, cluster.id)?;
    let marker = match pager.marker {
        Some(uuid) => Some(find(view, &cluster, &uuid.to_string())?),
        None => None,
    };
    if let Some(role) = call.query.get("role") {
        groups.retain(|group| group.role == role);
    }
    let rows = pager.select(marker.as_ref(), |page: &Page| Ok(page::portion(&groups, page))).await?;
    warn_of_counts(call, &cluster, &rows);
    let page = rows
        .into_iter()
        .map(|group| NodeGroupDetails::of(view, &cluster, group))
        .collect::<Result<_, _>>()?;
    Ok((page, pager))
}

/// Returns a group by id or name.
pub(super) async fn show(call: &Call<'_>) -> Result<NodeGroupDetails, Error> {
    call.allow_any("nodegroup:get")?;
    let scope = call.admin_scope("nodegroup:get_one_all_projects")?;
    call.require_version(crate::rest::version::NODE_GROUPS)?;
    let reading = call.read().await?;
    let cluster = cluster_of(call, &*reading.view, scope)?;
    let mut group = named(call, &*reading.view, &cluster, "nodegroup:get")?;
    warn_of_counts(call, &cluster, std::slice::from_ref(&group));
    // The cluster autoscaler finds a flavor only by its ID, and otherwise invents its size. Other
    // clients compare the field with the name that they sent.
    let agent = call.headers.get(http::header::USER_AGENT).and_then(|agent| agent.to_str().ok());
    if agent.is_some_and(|agent| agent.contains("cluster-autoscaler/")) {
        group.flavor_id = group.resolved_flavor.clone().or(group.flavor_id);
    }
    Ok(NodeGroupDetails::of(&*reading.view, &cluster, group)?)
}

/// Creates a group, after checking the policy on its cluster.
pub(super) async fn create(call: &Call<'_>, request: CreateRequest) -> Result<WriteResult, Error> {
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return read_back(call, &applied, NodeGroupDetails::default()).await;
    }
    let cluster = cluster_of(call, &*reading.view, call.own_scope())?;
    call.allow_cluster("nodegroup:create", &cluster)?;
    request.node_metadata.validate(false)?;
    let template = template::query::by_id(&*reading.view, cluster.template_id)?.unwrap_or_default();
    admission::growth(call, &*reading.view, &cluster, 0, request.node_count)?;
    let records_origin = model::meta::cluster_version(&*reading.view)? >= OWN_LABELS;
    drop(reading);
    let own_labels = OwnLabels::new(request.labels, request.merge_labels);
    let mut group = NodeGroup {
        id: NodeGroupId::new(call.uuid()),
        cluster: cluster.id,
        name: request.name,
        role: request.role,
        node_count: request.node_count,
        min_node_count: request.bounds.min,
        max_node_count: request.bounds.max,
        flavor_id: request.flavor_id.clone().or_else(|| cluster.wanted.flavor_id.clone()),
        image_id: request.image_id.clone().or_else(|| Some(template.spec.image_id.clone())),
        docker_volume_size: request.docker_volume_size,
        labels: own_labels.over(&cluster.wanted.labels),
        own_labels: records_origin.then(|| Box::new(own_labels)),
        node_labels: request.node_metadata.labels,
        node_taints: request.node_metadata.taints,
        ..NodeGroup::default()
    };
    let of_settings = admission::create_group(call, &cluster, &template.spec, &group)?;
    let api_address = cluster.observed.as_ref().and_then(|observed| observed.api_address.as_deref());
    if api_address.is_none_or(str::is_empty) {
        return Err(Error::class(
            Class::Conflict,
            "the cluster has no API address yet; create node groups when it is complete",
        ));
    }
    // Labels that replace the cluster's can take away the boot volume that its flavor needs.
    let labels = cluster.labels_in_effect(&group.labels);
    let loses_volume = lookup::root_volume(&cluster.wanted.labels) > 0 && lookup::root_volume(&labels) == 0;
    let mut flavor = request.flavor_id.as_deref();
    if flavor.is_none() && loses_volume && driver::creates_servers(call, &cluster.driver) {
        let resolved = cluster.resolved.as_ref().and_then(|ids| ids.flavor.as_deref());
        flavor = resolved.or(cluster.wanted.flavor_id.as_deref());
    }
    let facts = lookup::machines(call, flavor, request.image_id.as_deref(), &labels).await?;
    let subject = Subject { cluster: &cluster.wanted, template: &template.spec };
    let candidate = admission::candidate(call, &cluster, subject);
    lookup::in_labels(call, candidate, Setting::Group, &labels::Labels::new(), &labels).await?;
    if let Some(image) = &request.image_id {
        lookup::cloud_init::check_further(call, &cluster, &template.spec, image, &facts).await?;
    }
    let of_version = versions::create_group(call, &cluster, &template.spec, &group, facts.kube_version)?;
    let warning = admission::joined(of_settings.into_iter().chain(of_version));
    if driver::creates_servers(call, &cluster.driver) {
        let inherited = cluster.resolved.as_deref().cloned().unwrap_or_default();
        group.resolved_image = if request.image_id.is_some() { facts.ids.image } else { inherited.image };
        group.resolved_flavor = if request.flavor_id.is_some() { facts.ids.flavor } else { inherited.flavor };
    }
    let details = NodeGroupDetails {
        group: group.clone(),
        inherited: cluster.wanted.labels.clone(),
        project_id: cluster.project_id.clone(),
        ..NodeGroupDetails::default()
    };
    let command = Command::NodeGroupCreate(NodeGroupCreate {
        group,
        operation: OperationId::new(call.uuid()),
        warning,
    });
    obstacles::check(call, &call.read_local().await?, &cluster, &command).await?;
    if call.options.dry_run {
        return previewed(call, &call.read_newest().await?, &cluster, command);
    }
    let applied = call.write(command).await?;
    read_back(call, &applied, details).await
}

/// Updates a group. `change` applies the patch to the current record, and runs again after a concurrent
/// write.
pub(super) async fn update(
    call: &Call<'_>,
    change: impl Fn(&NodeGroup) -> Result<Change, Error>,
) -> Result<WriteResult, Error> {
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            return read_back(call, &applied, NodeGroupDetails::default()).await;
        }
        let cluster = cluster_of(call, &*reading.view, call.own_scope())?;
        let previous = named(call, &*reading.view, &cluster, "nodegroup:update")?;
        let details = NodeGroupDetails::of(&*reading.view, &cluster, previous.clone())?;
        call.check_revision(previous.revision)?;
        let command = update_command(call, &*reading.view, &cluster, &previous, change(&previous)?).await?;
        if call.options.dry_run {
            return previewed(call, &reading, &cluster, command);
        }
        drop(reading);
        match call.write(command).await {
            Ok(applied) => return read_back(call, &applied, details).await,
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

async fn update_command(
    call: &Call<'_>,
    view: &(dyn View + Sync),
    cluster: &Cluster,
    previous: &NodeGroup,
    patch: Change,
) -> Result<Command, Error> {
    let Change { bounds, node_metadata, flavor_id, image_id, labels, names_settings } = patch;
    node_metadata.validate(previous.role == model::nodegroup::ROLE_MASTER)?;
    let relabeled = NodeGroup {
        node_labels: node_metadata.labels,
        node_taints: node_metadata.taints,
        ..previous.clone()
    };
    let mut group = NodeGroup { flavor_id, image_id, ..relabeled.clone() };
    own_labels::edit(&mut group.labels, &mut group.own_labels, &labels);
    // After a failure, naming a field with its stored value undoes the failed change.
    let is_unfinished = previous.status() == Status::UpdateFailed || cluster::change::has_diverged(cluster);
    let replaces_nodes = group != *previous || (names_settings && is_unfinished);
    if group != relabeled || (replaces_nodes && driver::maintains_clusters(call, &cluster.driver)) {
        if bounds.min != previous.min_node_count || bounds.max != previous.max_node_count {
            return Err(Error::invalid(
                "a change of the nodes' settings needs a request without min_node_count and max_node_count",
            ));
        }
        let target = target(view, cluster, previous, group)?;
        return change::command(call, view, cluster, target, change::max_batch_size(call)?).await;
    }
    change::refuse_batch_size(call)?;
    // Magnum would not get the new bounds, labels or taints with a cluster that is handed back.
    if let Some(refusal) = cluster.refusal(Need::Whole) {
        return Err(Error::class(Class::Conflict, refusal));
    }
    let template = template::query::by_id(view, cluster.template_id)?.unwrap_or_default();
    let warning = if group == *previous {
        None
    } else {
        admission::relabel_group(call, cluster, &template.spec, &group)?
    };
    let group = NodeGroup { min_node_count: bounds.min, max_node_count: bounds.max, ..group };
    let operation = OperationId::new(call.uuid());
    Ok(Command::NodeGroupUpdate(NodeGroupUpdate {
        group,
        expected_revision: previous.revision,
        operation,
        warning,
    }))
}

/// The flavor of a default group is a field of its cluster.
fn target(
    view: &dyn View,
    cluster: &Cluster,
    previous: &NodeGroup,
    group: NodeGroup,
) -> Result<Target, Error> {
    let mut target = Target::of(cluster, &query::of_cluster(view, cluster.id)?);
    if group.is_default {
        if group.image_id != previous.image_id || group.labels != previous.labels {
            return Err(Error::invalid(
                "a default node group has the image and the labels of its cluster; upgrade or update that \
                 instead",
            ));
        }
        let is_master = group.role == model::nodegroup::ROLE_MASTER;
        let flavor = if is_master { &mut target.spec.master_flavor_id } else { &mut target.spec.flavor_id };
        flavor.clone_from(&group.flavor_id);
    } else if (previous.flavor_id.is_some() && group.flavor_id.is_none()) || group.image_id.is_none() {
        return Err(Error::invalid("flavor_id and image_id cannot be removed"));
    }
    Ok(Target { group: Some(group), ..target })
}

/// Deletes a group.
pub(super) async fn delete(call: &Call<'_>) -> Result<WriteResult, Error> {
    call.allow_any("nodegroup:delete")?;
    call.require_version(crate::rest::version::NODE_GROUPS)?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(WriteResult::Written { details: Box::default(), replayed: applied.replayed });
    }
    let cluster = cluster_of(call, &*reading.view, call.own_scope())?;
    let group = named(call, &*reading.view, &cluster, "nodegroup:delete")?;
    let expected_revision = call.bound_revision(group.revision)?;
    let command = Command::NodeGroupDelete(NodeGroupDelete {
        id: group.id,
        expected_revision,
        operation: OperationId::new(call.uuid()),
    });
    obstacles::check(call, &reading, &cluster, &command).await?;
    if call.options.dry_run {
        return previewed(call, &reading, &cluster, command);
    }
    drop(reading);
    let applied = call.write(command).await?;
    Ok(WriteResult::Written { details: Box::default(), replayed: applied.replayed })
}

/// Reads the group after a write. Falls back to `before` if it has already been deleted.
async fn read_back(
    call: &Call<'_>,
    applied: &Applied,
    before: NodeGroupDetails,
) -> Result<WriteResult, Error> {
    let reading = call.read_after(applied.index).await?;
    let view = &*reading.view;
    // The object of a change is the cluster.
    let present = match query::by_id(view, NodeGroupId::new(applied.object()))? {
        None => query::find(view, applied.object().into(), ident(call.param(1)))?,
        found => found,
    };
    let cluster = match &present {
        Some(group) => cluster::query::by_id(view, group.cluster)?,
        None => None,
    };
    let details = match (present, cluster) {
        (Some(group), Some(cluster)) => NodeGroupDetails::of(view, &cluster, group)?,
        _ if applied.replayed => {
            return Err(Error::missing(
                "the first attempt succeeded, and the node group has since been deleted",
            )
            .replayed(true));
        }
        _ => before,
    };
    Ok(WriteResult::Written { details: Box::new(details), replayed: applied.replayed })
}

impl Row for NodeGroup {
    fn serial(&self) -> u64 {
        self.serial
    }
    fn uuid(&self) -> Uuid {
        self.id.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        let text = |text: &Option<String>| Key::from(text.as_deref());
        Some(match name {
            "uuid" => Key::Text(self.id.to_string()),
            "name" => Key::from(self.name.as_str()),
            "role" => Key::from(self.role.as_str()),
            "node_count" => Key::Number(self.node_count.into()),
            "min_node_count" => Key::Number(self.min_node_count.into()),
            "max_node_count" => Key::from(self.max_node_count.map(u64::from)),
            "docker_volume_size" => Key::from(self.docker_volume_size.map(u64::from)),
            "flavor_id" => text(&self.flavor_id),
            "image_id" => text(&self.image_id),
            "is_default" => Key::from(self.is_default),
            "status" => Key::from(self.status().word()),
            "status_reason" => text(&self.status_reason),
            "created_at" => Key::Number(self.created_ms),
            "updated_at" => Key::from(self.updated_ms),
            _ => return None,
        })
    }
}

impl Row for NodeGroupDetails {
    fn serial(&self) -> u64 {
        self.group.serial()
    }
    fn uuid(&self) -> Uuid {
        self.group.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        self.group.column(name)
    }
}
