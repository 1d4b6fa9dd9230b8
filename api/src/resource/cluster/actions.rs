//! Resize and upgrade: `POST /v1/clusters/{cluster}/actions/…`.
//!
//! In addition to Magnum's fields, a resize accepts `max_batch_size`: the most departing nodes that may be
//! out of service at once. A resize of the masters to their current number replaces the one master that it
//! names, and one to another number is a change.

use std::collections::BTreeSet;

use model::{
    Class, Command, Found, Ident, Scope, View,
    cluster::{
        self, Cluster,
        change::{Target, is_unfinished},
        finding::Code,
        resolved,
    },
    command::{ClusterResize, ClusterRestore, ClusterUpgrade},
    driver::{Setting, Subject},
    id::OperationId,
    nodegroup::{self, NodeGroup, ROLE_MASTER},
    operation::Machine,
    plan::Records,
    template::{self, TemplateSpec},
};

use super::{
    admission, change, common,
    current::ClusterResponse,
    details::ClusterDetails,
    driver,
    operations::{self, Request},
    planned,
    rolls::{self, AdditionalGroups},
    versions::{self, ImageVersions},
};
use crate::{
    error::Error,
    lookup,
    resource::{
        accepted::{Accepted, AcceptedResponse},
        cluster::planned::Planned,
        snapshot,
    },
    rest::{
        call::{Call, ident, require_one},
        decode::{
            Fields, Given, Value,
            fields::{Kind, shortened},
        },
        reply::{Either, Reply},
        version::{self, Version},
    },
};

/// The most nodes that one request may name.
const NAMED_MAX: usize = 1000;

/// The longest name of a node.
const NAME_MAX: usize = 255;

/// The response to an asynchronous request that supports dry runs.
pub(super) type AcceptedOrPlanned = Either<Accepted, Reply<Planned<'static>>>;

/// Builds the 202 response of an asynchronous request, which has only the cluster's id.
pub(crate) fn accepted(changed: &operations::WriteResult) -> Result<Accepted, Error> {
    let cluster: &Cluster = &changed.details.cluster;
    let reply = Reply::json(&AcceptedResponse { uuid: cluster.id.uuid() })?;
    Ok(reply.revision(cluster.revision).replayed(changed.replayed))
}

/// Like [`accepted`], but returns the preview for a dry run.
pub(super) async fn answer(
    call: &Call<'_>,
    changed: &operations::WriteResult,
) -> Result<AcceptedOrPlanned, Error> {
    if changed.previewed.is_some() {
        planned(call, changed).await.map(Either::Right)
    } else {
        accepted(changed).map(Either::Left)
    }
}

/// Builds the response to a dry run.
pub(crate) async fn planned(
    call: &Call<'_>,
    changed: &operations::WriteResult,
) -> Result<Reply<Planned<'static>>, Error> {
    let preview =
        changed.previewed.as_ref().ok_or_else(|| Error::internal("a write was taken for a dry run"))?;
    planned::answer(call, ClusterResponse::new(call, &changed.details), preview).await
}

/// Reads a list of node names.
fn names(fields: &mut Fields, key: &str) -> Vec<String> {
    let given = fields.take(key);
    fields.note(key, || Kind::Names { max: NAMED_MAX });
    let list = match given {
        Given::Absent | Given::Null => return Vec::new(),
        Given::Set(Value::List(list)) if list.len() <= NAMED_MAX => list,
        Given::Set(_) => {
            fields.add_error(format!("{key} must be a list of at most {NAMED_MAX} strings"));
            return Vec::new();
        }
    };
    let mut names = Vec::new();
    for value in list {
        match value {
            Value::Text(name) if !name.is_empty() && name.chars().count() <= NAME_MAX => names.push(name),
            // A node without a server is named by its index.
            Value::Integer(index) => names.push(index.to_string()),
            _ => fields.add_error(format!("{key} must contain strings of 1 to {NAME_MAX} characters")),
        }
    }
    names
}

/// Resolves a node group by id or name.
fn group<'a>(details: &'a ClusterDetails, name: Option<&str>) -> Result<Option<&'a NodeGroup>, Error> {
    let Some(name) = name else { return Ok(None) };
    let is_named = |group: &&NodeGroup| match ident(name) {
        Ident::Id(uuid) => group.id.uuid() == uuid,
        Ident::Name(name) => group.name == name,
    };
    match details.groups.iter().find(is_named) {
        Some(group) => Ok(Some(group)),
        None => {
            Err(Error::class(Class::Missing, format!("nodegroup {} could not be found", shortened(name))))
        }
    }
}

/// The body of a resize.
struct Resize {
    node_count: u32,
    remove: Vec<String>,
    named: Option<String>,
    max_batch_size: u32,
}

fn read_resize(fields: &mut Fields, version: Version) -> Resize {
    let present = fields.has("node_count");
    let given = common::node_count(fields, version);
    Resize {
        node_count: fields.mandatory("node_count", given, present),
        remove: names(fields, "nodes_to_remove"),
        named: fields.text("nodegroup").some(),
        max_batch_size: fields.integer("max_batch_size", 1, common::NODES_MAX).or(0),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_resize(fields: &mut Fields) {
    read_resize(fields, version::MAX);
}

/// `POST /v1/clusters/{cluster}/actions/resize`
pub(crate) async fn resize(call: &Call<'_>) -> Result<AcceptedOrPlanned, Error> {
    call.allow_any("cluster:resize")?;
    call.require_version(version::RESIZE)?;
    let mut fields = call.fields()?;
    let body = read_resize(&mut fields, call.version);
    fields.finish()?;
    let changed = operations::act(call, call.own_scope(), |view, details, expected_revision| {
        let cluster = &details.cluster;
        call.allow_cluster("cluster:resize", cluster)?;
        admission::group_size(call, &cluster.driver, &cluster.coe, body.node_count)?;
        let group = group(details, body.named.as_deref())?;
        let size = group.map_or_else(|| details.workers(), |group| group.node_count);
        admission::growth(call, view, cluster, size, body.node_count)?;
        super::nominal::warn(call, cluster);
        if let Some(group) = group
            && group.role == ROLE_MASTER
            && let Some(change) = change_of_masters(call, view, details, group, &body)?
        {
            return Ok(change);
        }
        let command = Command::ClusterResize(ClusterResize {
            id: cluster.id,
            expected_revision,
            group: group.map(|group| group.id),
            node_count: body.node_count,
            remove: body.remove.clone(),
            max_batch_size: body.max_batch_size,
            operation: OperationId::new(call.uuid()),
        });
        Ok(Request::from(command))
    });
    answer(call, &changed.await?).await
}

/// Checks a resize of the group `masters`. Returns the change that it stands for, or `None` if it is
/// proposed as a resize.
fn change_of_masters(
    call: &Call<'_>,
    view: &dyn View,
    details: &ClusterDetails,
    masters: &NodeGroup,
    body: &Resize,
) -> Result<Option<Request>, Error> {
    let cluster = &details.cluster;
    let is_maintained = driver::maintains_clusters(call, &cluster.driver);
    let keeps_count = masters.node_count == body.node_count;
    let names_nodes = !body.remove.is_empty();
    let undoes = !names_nodes && is_unfinished(cluster);
    if is_maintained && (!keeps_count || undoes) {
        if names_nodes || body.max_batch_size > 1 {
            return Err(Error::invalid(
                "masters are added and removed one at a time, dead ones and then the newest first; omit \
                 nodes_to_remove and max_batch_size",
            ));
        }
        let target = Target { master_count: body.node_count, ..Target::of(cluster, &details.groups) };
        return Ok(Some(Request::Change(Box::new(target))));
    }
    if is_maintained && !names_nodes {
        return Err(Error::invalid(format!(
            "{} has the size {} already; to replace a master, name it in nodes_to_remove",
            masters.name, masters.node_count
        )));
    }
    if !keeps_count || !names_nodes {
        return Ok(None);
    }
    let template = template::query::by_id(view, cluster.template_id)?.unwrap_or_default().spec;
    let cluster_version = model::meta::cluster_version(view)?;
    admission::replace_master(call, cluster, &template, cluster_version)?;
    if is_maintained && let Some(only) = cluster::master::only(view, masters, &body.remove) {
        refuse_further_masters(view, cluster, &only)?;
        let command = change::of_only_master(call, details, &template, only)?;
        return Ok(Some(Request::from(command)));
    }
    Ok(None)
}

/// Fails if a master that should be the only one has others beside it, which a resize must remove first.
fn refuse_further_masters(view: &dyn View, cluster: &Cluster, only: &Machine) -> Result<(), Error> {
    let nodes = model::node::query::of_cluster(view, cluster.id)?;
    let name = Some(&only.name);
    let is_named_in = |code: Code| {
        let entry = cluster.observed.as_ref().and_then(|observed| observed.health_reason.get(code.part()));
        entry.is_some_and(|text| text.contains(&only.name))
    };
    let is_down = nodes.iter().any(|node| node.name.as_ref() == name && node.not_ready)
        || [Code::EtcdMemberDown, Code::ControlPlaneDown].into_iter().any(is_named_in);
    let has_others =
        nodes.iter().any(|node| node.group.as_ref() == Some(&only.group) && node.name.as_ref() != name);
    // That resize needs the masters that stay to be ready, so one that is down may go by itself.
    if has_others && !is_down {
        let message = "an unfinished change has left further masters; first resize default-master without \
                       nodes_to_remove";
        return Err(Error::class(Class::Conflict, message).coded("further-masters"));
    }
    Ok(())
}

struct RestoreRequest {
    snapshot: String,
    zone: Option<String>,
}

fn read_restore(fields: &mut Fields) -> RestoreRequest {
    RestoreRequest {
        snapshot: fields.required("snapshot"),
        zone: fields.text_within("availability_zone", 1, 255).some(),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_restore(fields: &mut Fields) {
    read_restore(fields);
}

/// `POST /v1/clusters/{cluster}/actions/restore`
pub(crate) async fn restore(call: &Call<'_>) -> Result<AcceptedOrPlanned, Error> {
    call.allow_any("cluster:restore")?;
    let mut fields = call.fields()?;
    let RestoreRequest { snapshot: name, zone } = read_restore(&mut fields);
    fields.finish()?;
    if let Some(zone) = &zone {
        lookup::zone(call, zone).await?;
    }
    let changed = operations::act(call, call.own_scope(), |view, details, expected_revision| {
        let ClusterDetails { cluster, groups, .. } = details;
        call.allow_cluster("cluster:restore", cluster)?;
        driver::require_maintenance(call, &cluster.driver, "restore a snapshot")?;
        let snapshot = snapshot::find(view, cluster, &name)?;
        admission::require_snapshot_store(call)?;
        versions::restore(cluster, &snapshot)?;
        if let Some(zone) = &zone {
            let template = template::query::by_id(view, cluster.template_id)?.unwrap_or_default().spec;
            let records = Records { cluster, template: &template, groups };
            driver::check(call, &cluster.driver, |driver| driver.check_restore_zone(records, zone))?;
        }
        let operation = OperationId::new(call.uuid());
        Ok(Command::ClusterRestore(ClusterRestore {
            id: cluster.id,
            expected_revision,
            operation,
            snapshot: snapshot.id,
            zone,
        }))
    });
    answer(call, &changed.await?).await
}

/// The body of an upgrade.
struct Upgrade {
    wanted: String,
    max_batch_size: u32,
    named: Option<String>,
    asks_for_all: Option<bool>,
}

fn read_upgrade(fields: &mut Fields) -> Upgrade {
    Upgrade {
        wanted: fields.required("cluster_template"),
        max_batch_size: fields.integer("max_batch_size", 1, common::NODES_MAX).or(1),
        named: fields.text("nodegroup").some(),
        asks_for_all: fields.boolean("all_nodegroups").some(),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_upgrade(fields: &mut Fields) {
    read_upgrade(fields);
}

/// `POST /v1/clusters/{cluster}/actions/upgrade`
pub(crate) async fn upgrade(call: &Call<'_>) -> Result<AcceptedOrPlanned, Error> {
    call.allow_any("cluster:upgrade")?;
    let scope = call.admin_scope("cluster:upgrade_all_projects")?;
    call.require_version(version::RESIZE)?;
    if call.version < version::UPGRADE {
        return Err(Error::invalid(format!("upgrades need version {} of the API", version::UPGRADE)));
    }
    let mut fields = call.fields()?;
    let Upgrade { wanted, max_batch_size, named, asks_for_all } = read_upgrade(&mut fields);
    fields.finish()?;
    if asks_for_all == Some(true) && named.is_some() {
        return Err(Error::invalid("an upgrade can have nodegroup or all_nodegroups, but not both"));
    }
    let images = images(call, scope, &wanted, named.as_deref()).await?;
    let changed = operations::act(call, scope, |view, details, expected_revision| {
        let cluster = &details.cluster;
        call.allow_cluster("cluster:upgrade", cluster)?;
        let found = template::query::find(view, ident(&wanted), call.visible_scope())?;
        let template = require_one(found, "template", &wanted)?;
        let current = template::query::by_id(view, cluster.template_id)?.unwrap_or_default();
        let group = group(details, named.as_deref())?;
        let only = group.filter(|group| !group.is_default);
        let from = &current.spec;
        let to = &template.spec;
        let masters = if only.is_none() { details.counts.masters } else { 0 };
        let mut warnings = Vec::new();
        warnings.extend(admission::upgrade(call, cluster, from, to, masters)?);
        let subject = Subject { cluster: &cluster.wanted, template: from };
        if from.coe == to.coe && versions::apply_to(call, &cluster.driver, subject) {
            warnings.extend(check_versions(call, details, only, from, to, &images)?);
        }
        if driver::maintains_clusters(call, &cluster.driver) {
            change::require_api(cluster, masters)?;
        }
        if cluster.adoption.is_some() && only.is_none() {
            warnings.push(
                "the add-ons that Magnum has installed, such as the pod network and the cloud controller, \
                 are not upgraded"
                    .to_owned(),
            );
        }
        if asks_for_all == Some(true) {
            driver::require_maintenance(call, &cluster.driver, "upgrade all node groups in one operation")?;
        }
        let spec = rolls::upgraded(cluster, from, to);
        if spec.labels.get(cluster::rotate::LABEL) != cluster.wanted.labels.get(cluster::rotate::LABEL) {
            warnings
                .push("an upgrade rotates no keys, although it changes the label key_rotation".to_owned());
        }
        let mut further = Vec::new();
        if only.is_none() {
            let additional = AdditionalGroups::select(&spec, &details.groups, asks_for_all);
            warnings
                .extend(additional.warnings(&details.groups, images.target.as_ref().unwrap_or(&to.image_id)));
            further = additional.following;
        }
        let is_named = |group: &&NodeGroup| only.map_or(group.is_default, |only| only.id == group.id);
        let included = details.groups.iter().filter(is_named).chain(further.iter().copied());
        warnings.extend(rolls::overridden_batch_size(&spec, included, max_batch_size));
        Ok(Command::ClusterUpgrade(ClusterUpgrade {
            further_groups: further.iter().map(|group| group.id).collect(),
            id: cluster.id,
            expected_revision,
            template: template.id,
            group: group.map(|group| group.id),
            max_batch_size,
            warning: admission::joined(warnings),
            resolved_image: images.target,
            operation: OperationId::new(call.uuid()),
        }))
    });
    answer(call, &changed.await?).await
}

/// Checks the version skew of an upgrade. `only` is the additional node group that it is limited to.
fn check_versions(
    call: &Call<'_>,
    details: &ClusterDetails,
    only: Option<&NodeGroup>,
    from: &TemplateSpec,
    to: &TemplateSpec,
    images: &Images,
) -> Result<admission::Warning, Error> {
    let cluster = &details.cluster;
    let mut from = from.clone();
    let mut to = to.clone();
    // Under one name there may be another image by now.
    if let Some(running) = cluster.resolved.as_ref().and_then(|ids| ids.image.as_ref())
        && let Some(target) = &images.target
    {
        from.image_id.clone_from(running);
        to.image_id.clone_from(target);
    }
    let groups: Vec<NodeGroup> = details.groups.iter().cloned().map(resolved::group).collect();
    versions::Upgrade { cluster, groups: &groups, only, from: &from, to: &to, images: &images.versions }
        .check(call)
}

/// The results of an upgrade's lookups.
#[derive(Default)]
struct Images {
    /// The versions of the target and of the cluster's images.
    versions: ImageVersions,
    /// The ID of the target.
    target: Option<String>,
}

/// Checks the image and the labels of an upgrade's template. A missing template, cluster or node group is
/// reported later.
async fn images(
    call: &Call<'_>,
    scope: Scope<'_>,
    template: &str,
    group: Option<&str>,
) -> Result<Images, Error> {
    if call.app.settings.lookups.is_none() {
        return Ok(Images::default());
    }
    let reading = call.read_newest().await?;
    let found = template::query::find(&*reading.view, ident(template), call.visible_scope())?;
    let is_replay = call.prior_outcome(&reading)?.is_some();
    if is_replay {
        return Ok(Images::default());
    }
    let Found::One(template) = found else { return Ok(Images::default()) };
    let Found::One(cluster) = cluster::query::find(&*reading.view, ident(call.param(0)), scope)? else {
        return Ok(Images::default());
    };
    let groups = nodegroup::query::of_cluster(&*reading.view, cluster.id)?;
    let group = match group {
        Some(name) => nodegroup::query::find(&*reading.view, cluster.id, ident(name))?,
        None => None,
    };
    let from = template::query::by_id(&*reading.view, cluster.template_id)?.unwrap_or_default().spec;
    drop(reading);
    let upgraded = rolls::upgraded(&cluster, &from, &template.spec);
    let subject = Subject { cluster: &cluster.wanted, template: &from };
    let candidate = admission::candidate(call, &cluster, subject);
    lookup::in_labels(call, candidate, Setting::Label, &cluster.wanted.labels, &upgraded.labels).await?;
    // An additional group follows the masters to the very image that they run.
    let is_additional = group.is_some_and(|group| !group.is_default);
    let of_masters =
        if is_additional { cluster.resolved.as_ref().and_then(|ids| ids.image.clone()) } else { None };
    let name = template.spec.image_id;
    let image = of_masters.as_ref().unwrap_or(&name);
    let facts = lookup::machines(call, None, Some(image), &template.spec.labels).await?;
    facts.check_master_image(&cluster.wanted)?;
    lookup::cloud_init::check_further(call, &cluster, &from, &name, &facts).await?;
    let target = facts.ids.image;
    let mut versions = ImageVersions::new();
    if let Some(version) = facts.kube_version {
        versions.insert(name, version);
        if let Some(id) = &target {
            versions.insert(id.clone(), version);
        }
    }
    let in_use: BTreeSet<_> =
        groups.into_iter().filter_map(|group| resolved::group(group).image_id).collect();
    for image in in_use {
        if let Some(version) = lookup::image_in_use(call, &image).await?.kube_version {
            versions.insert(image, version);
        }
    }
    Ok(Images { versions, target })
}
