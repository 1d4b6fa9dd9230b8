//! What can be done with node groups.

use std::collections::BTreeMap;

use model::{
    Class, Command, Fault, Page, Scope, View,
    cluster::{self, Cluster},
    command::{NodeGroupCreate, NodeGroupDelete, NodeGroupUpdate},
    id::{NodeGroupId, OperationId},
    node,
    nodegroup::{NodeGroup, Taint, query},
    template,
};
use uuid::Uuid;

use super::marks;
use crate::{
    call::{Applied, Call, ident, one},
    cluster::{admission, driver, operations},
    decode::fields::shortened,
    error::Error,
    lookup,
    page::{self, Key, Row, Wanted},
};

/// What people call it in messages.
const NOUN: &str = "nodegroup";

/// A node group with what stands in other rows.
#[derive(Clone, Debug, Default)]
pub(super) struct Whole {
    pub(super) group: NodeGroup,
    /// Labels of its cluster.
    pub(super) inherited: BTreeMap<String, String>,
    pub(super) project_id: String,
    /// The backend's own id of its cluster, of groups that came with it.
    pub(super) backend_id: Option<String>,
    pub(super) addresses: Vec<String>,
}

impl Whole {
    fn of(view: &(impl View + ?Sized), cluster: &Cluster, group: NodeGroup) -> Result<Self, Fault> {
        let addresses = if group.is_default {
            group.node_addresses.clone()
        } else {
            let nodes = node::query::of_cluster(view, cluster.id)?.into_iter();
            nodes.filter(|node| node.group.as_ref() == Some(&group.name)).filter_map(|node| node.address).collect()
        };
        Ok(Self {
            inherited: cluster.wanted.labels.clone(),
            project_id: cluster.project_id.clone(),
            backend_id: cluster.observed.as_ref().and_then(driver::backend_id).filter(|_| group.is_default).map(str::to_owned),
            group,
            addresses,
        })
    }
}

/// What a client asks for when it makes a group.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    pub(super) name: String,
    pub(super) role: String,
    pub(super) node_count: u32,
    pub(super) bounds: (u32, Option<u32>),
    pub(super) docker_volume_size: Option<u32>,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) merge_labels: bool,
    pub(super) flavor_id: Option<String>,
    pub(super) image_id: Option<String>,
    pub(super) marks: Marks,
}

/// What a client may change: bounds, and the marks of its machines.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Change {
    pub(super) bounds: (u32, Option<u32>),
    pub(super) marks: Marks,
}

/// Labels and taints of machines.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Marks {
    pub(super) labels: BTreeMap<String, String>,
    pub(super) taints: Vec<Taint>,
}

impl Marks {
    /// # Errors
    /// 409 for marks that cannot be.
    fn sound(&self, master: bool) -> Result<(), Error> {
        if master && *self != Self::default() {
            return Err(Error::class(Class::Conflict, "masters have no node labels and no taints of their own"));
        }
        marks::labels(&self.labels)
    }
}

/// A node group as this request left it.
#[derive(Debug)]
pub(super) struct Changed {
    pub(super) whole: Whole,
    pub(super) replayed: bool,
}

fn cluster_of(call: &Call<'_>, view: &(impl View + ?Sized), scope: Scope<'_>) -> Result<Cluster, Error> {
    one(cluster::query::find(view, ident(call.param(0)), scope)?, "cluster", call.param(0))
}

fn find(view: &(impl View + ?Sized), cluster: &Cluster, name: &str) -> Result<NodeGroup, Error> {
    query::find(view, cluster.id, ident(name))?.ok_or_else(|| missing(name))
}

/// The group that the path names, if the caller may do this to it. It is whose its cluster is.
fn named(call: &Call<'_>, view: &(impl View + ?Sized), cluster: &Cluster, rule: &str) -> Result<NodeGroup, Error> {
    let group = find(view, cluster, call.param(1))?;
    call.allow_to(rule, (&cluster.project_id, &cluster.user_id), group.id.uuid(), &group.name)?;
    Ok(group)
}

fn missing(name: &str) -> Error {
    Error::missing(format!("{NOUN} {} could not be found", shortened(name)))
}

/// One page of the groups of a cluster.
pub(super) async fn list(call: &Call<'_>) -> Result<(Vec<Whole>, Wanted), Error> {
    call.allow_some("nodegroup:get_all")?;
    let scope = call.widely("nodegroup:get_all_all_projects")?;
    call.since(crate::version::NODE_GROUPS)?;
    let mut wanted = Wanted::of::<NodeGroup>(call)?;
    let reading = call.read().await?;
    let view = &*reading.view;
    let cluster = cluster_of(call, view, scope)?;
    operations::allow(call, "nodegroup:get_all", &cluster)?;
    let mut groups = query::of_cluster(view, cluster.id)?;
    let marker = match wanted.marker {
        Some(uuid) => Some(find(view, &cluster, &uuid.to_string())?),
        None => None,
    };
    if let Some(role) = call.query.get("role") {
        groups.retain(|group| group.role == role);
    }
    let rows = wanted.select(marker.as_ref(), |page: &Page| Ok(page::portion(&groups, page)))?;
    let wholes = rows.into_iter().map(|group| Whole::of(view, &cluster, group)).collect::<Result<_, _>>()?;
    Ok((wholes, wanted))
}

/// One group of a cluster.
pub(super) async fn show(call: &Call<'_>) -> Result<Whole, Error> {
    call.allow_some("nodegroup:get")?;
    let scope = call.widely("nodegroup:get_one_all_projects")?;
    call.since(crate::version::NODE_GROUPS)?;
    let reading = call.read().await?;
    let cluster = cluster_of(call, &*reading.view, scope)?;
    let group = named(call, &*reading.view, &cluster, "nodegroup:get")?;
    Ok(Whole::of(&*reading.view, &cluster, group)?)
}

/// Makes a group, if the caller may do so in its cluster.
pub(super) async fn create(call: &Call<'_>, asked: Asked) -> Result<Changed, Error> {
    let reading = call.read_newest().await?;
    if let Some(applied) = call.remembered(&reading)? {
        return settled(call, &applied, Whole::default()).await;
    }
    let cluster = cluster_of(call, &*reading.view, call.own())?;
    operations::allow(call, "nodegroup:create", &cluster)?;
    asked.marks.sound(false)?;
    let template = template::query::by_id(&*reading.view, cluster.template_id)?.unwrap_or_default();
    drop(reading);
    let labels = overlaid(&cluster.wanted.labels, asked.labels, asked.merge_labels);
    let group = NodeGroup {
        id: NodeGroupId::new(call.uuid()),
        cluster: cluster.id,
        name: asked.name,
        role: asked.role,
        node_count: asked.node_count,
        min_node_count: asked.bounds.0,
        max_node_count: asked.bounds.1,
        flavor_id: asked.flavor_id.clone().or_else(|| cluster.wanted.flavor_id.clone()),
        image_id: asked.image_id.clone().or_else(|| Some(template.wish.image_id.clone())),
        docker_volume_size: asked.docker_volume_size,
        labels,
        node_labels: asked.marks.labels,
        node_taints: asked.marks.taints,
        ..NodeGroup::default()
    };
    let warning = admission::create_group(call, &cluster, &template.wish, &group)?;
    let addressed = cluster.observed.as_ref().is_some_and(|seen| seen.api_address.as_deref().is_some_and(|address| !address.is_empty()));
    if !addressed {
        return Err(Error::class(Class::Conflict, "the cluster has no address yet; make node groups when it is complete"));
    }
    lookup::machines(call, asked.flavor_id.as_deref(), asked.image_id.as_deref(), &group.labels).await?;
    let whole = Whole { group: group.clone(), inherited: cluster.wanted.labels, project_id: cluster.project_id, ..Whole::default() };
    let command = NodeGroupCreate { group, operation: OperationId::new(call.uuid()), warning };
    let applied = call.write(Command::NodeGroupCreate(command)).await?;
    settled(call, &applied, whole).await
}

/// The labels of a group: its cluster's where it has none of its own, or those with its own laid over them.
fn overlaid(parent: &BTreeMap<String, String>, own: BTreeMap<String, String>, merge: bool) -> BTreeMap<String, String> {
    if own.is_empty() || merge {
        let mut labels = parent.clone();
        labels.extend(own);
        return labels;
    }
    own
}

/// Changes a group: `change` reads the patch against the present one, again when somebody else was faster.
pub(super) async fn update(call: &Call<'_>, change: impl Fn(&NodeGroup) -> Result<Change, Error>) -> Result<Changed, Error> {
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.remembered(&reading)? {
            return settled(call, &applied, Whole::default()).await;
        }
        let cluster = cluster_of(call, &*reading.view, call.own())?;
        let previous = named(call, &*reading.view, &cluster, "nodegroup:update")?;
        let whole = Whole::of(&*reading.view, &cluster, previous.clone())?;
        let template = template::query::by_id(&*reading.view, cluster.template_id)?.unwrap_or_default();
        drop(reading);
        call.check_revision(previous.revision)?;
        let Change { bounds, marks } = change(&previous)?;
        marks.sound(previous.role == model::nodegroup::ROLE_MASTER)?;
        let expected_revision = previous.revision;
        let relabels = (&marks.labels, &marks.taints) != (&previous.node_labels, &previous.node_taints);
        let group = NodeGroup {
            min_node_count: bounds.0,
            max_node_count: bounds.1,
            node_labels: marks.labels,
            node_taints: marks.taints,
            ..previous
        };
        let warning = if relabels { admission::relabel_group(call, &cluster, &template.wish, &group)? } else { None };
        let command = NodeGroupUpdate { group, expected_revision, operation: OperationId::new(call.uuid()), warning };
        match call.write(Command::NodeGroupUpdate(command)).await {
            Ok(applied) => return settled(call, &applied, whole).await,
            Err(error) if call.again(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Removes a group. Whether it was asked for before, by the same request.
pub(super) async fn delete(call: &Call<'_>) -> Result<bool, Error> {
    call.allow_some("nodegroup:delete")?;
    call.since(crate::version::NODE_GROUPS)?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.remembered(&reading)? {
        return Ok(applied.replayed);
    }
    let cluster = cluster_of(call, &*reading.view, call.own())?;
    let group = named(call, &*reading.view, &cluster, "nodegroup:delete")?;
    drop(reading);
    let expected_revision = call.bound_revision(group.revision)?;
    let command = NodeGroupDelete { id: group.id, expected_revision, operation: OperationId::new(call.uuid()) };
    Ok(call.write(Command::NodeGroupDelete(command)).await?.replayed)
}

/// The group as the state has it after this request; `before` stands in where it is gone already.
async fn settled(call: &Call<'_>, applied: &Applied, before: Whole) -> Result<Changed, Error> {
    let reading = call.read_after(applied.index).await?;
    let view = &*reading.view;
    let present = query::by_id(view, NodeGroupId::new(applied.object()))?;
    let cluster = present.as_ref().map(|group| cluster::query::by_id(view, group.cluster)).transpose()?.flatten();
    let whole = match (present, cluster) {
        (Some(group), Some(cluster)) => Whole::of(view, &cluster, group)?,
        _ if applied.replayed => {
            return Err(Error::missing("the first attempt succeeded, and the node group is gone since").replayed(true));
        }
        _ => before,
    };
    Ok(Changed { whole, replayed: applied.replayed })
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

impl Row for Whole {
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
