//! Request and response formats of node groups.

use std::{borrow::Cow, collections::BTreeMap};

use model::nodegroup::{NodeGroup, ROLE_MASTER, ROLE_WORKER, Taint};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::{
    node_metadata,
    operations::{self, Bounds, Change, CreateRequest, NodeGroupDetails, NodeMetadata, WriteResult},
};
use crate::{
    error::Error,
    resource::cluster::{LabelDifferences, NODES_MAX, actions, planned::Planned},
    rest::{
        call::Call,
        decode::{Fields, Object, Value},
        link::{self, Links},
        listing::{Listed, Listing},
        patch::{self, Rules},
        reply::{Either, NoContent, Reply},
        time::Timestamp,
        version,
    },
};

/// Fields only the server sets.
const READ_ONLY: [&str; 6] =
    ["stack_id", "project_id", "node_addresses", "links", "created_at", "updated_at"];

/// Fields that are accepted and ignored.
const IGNORED: [&str; 10] = [
    "id",
    "uuid",
    "cluster_id",
    "is_default",
    "status",
    "status_reason",
    "version",
    "labels_overridden",
    "labels_added",
    "labels_skipped",
];

const PATCH: Rules =
    Rules { internal: &[], fixed: &[], dictionaries: &["labels", "node_labels", "node_taints"] };

/// A taint. A missing value is omitted, not null.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Taint")]
struct TaintResponse<'a> {
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    value: Option<&'a str>,
    effect: &'a str,
}

impl<'a> From<&'a Taint> for TaintResponse<'a> {
    fn from(taint: &'a Taint) -> Self {
        Self { key: &taint.key, value: taint.value.as_deref(), effect: &taint.effect }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "NodeGroup")]
pub(crate) struct NodeGroupResponse<'a> {
    id: u64,
    uuid: Uuid,
    name: &'a str,
    cluster_id: Uuid,
    project_id: &'a str,
    docker_volume_size: Option<u32>,
    labels: Cow<'a, BTreeMap<String, String>>,
    links: Links<'a>,
    flavor_id: Option<&'a str>,
    image_id: Option<&'a str>,
    node_addresses: &'a [String],
    node_count: u32,
    role: &'a str,
    min_node_count: u32,
    max_node_count: Option<u32>,
    is_default: bool,
    stack_id: Option<&'a str>,
    status: &'static str,
    status_reason: Option<&'a str>,
    version: Option<&'a str>,
    merge_labels: bool,
    #[serde(flatten)]
    label_differences: LabelDifferences,
    node_labels: &'a BTreeMap<String, String>,
    node_taints: Vec<TaintResponse<'a>>,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
}

impl<'a> NodeGroupResponse<'a> {
    fn new(details: &'a NodeGroupDetails, links: Links<'a>) -> Self {
        let NodeGroupDetails { group, inherited, project_id, backend_id, addresses } = details;
        Self {
            id: group.serial,
            uuid: group.id.uuid(),
            name: &group.name,
            cluster_id: group.cluster.uuid(),
            project_id,
            docker_volume_size: group.docker_volume_size,
            labels: group.shown_labels(),
            links,
            flavor_id: group.flavor_id.as_deref(),
            image_id: group.image_id.as_deref(),
            node_addresses: addresses,
            node_count: group.node_count,
            role: &group.role,
            min_node_count: group.min_node_count,
            max_node_count: group.max_node_count,
            is_default: group.is_default,
            stack_id: backend_id.as_deref(),
            status: group.status().word(),
            status_reason: group.status_reason.as_deref(),
            version: None,
            merge_labels: false,
            label_differences: LabelDifferences::of_group(inherited, group),
            node_labels: &group.node_labels,
            node_taints: group.node_taints.iter().map(TaintResponse::from).collect(),
            created_at: Timestamp(group.created_ms),
            updated_at: group.updated_ms.map(Timestamp),
        }
    }
}

/// A node group in a list: without links and labels.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodeGroupRow<'a> {
    uuid: Uuid,
    name: &'a str,
    flavor_id: Option<&'a str>,
    image_id: Option<&'a str>,
    node_count: u32,
    role: &'a str,
    min_node_count: u32,
    max_node_count: Option<u32>,
    is_default: bool,
    stack_id: Option<&'a str>,
    status: &'static str,
    merge_labels: bool,
}

impl<'a> NodeGroupRow<'a> {
    fn new(details: &'a NodeGroupDetails) -> Self {
        let NodeGroupDetails { group, backend_id, .. } = details;
        Self {
            uuid: group.id.uuid(),
            name: &group.name,
            flavor_id: group.flavor_id.as_deref(),
            image_id: group.image_id.as_deref(),
            node_count: group.node_count,
            role: &group.role,
            min_node_count: group.min_node_count,
            max_node_count: group.max_node_count,
            is_default: group.is_default,
            stack_id: backend_id.as_deref(),
            status: group.status().word(),
            merge_labels: false,
        }
    }
}

impl Listed for NodeGroupRow<'_> {
    const KEY: &'static str = "nodegroups";
}

fn reply<const STATUS: u16>(
    call: &Call<'_>,
    details: &NodeGroupDetails,
) -> Result<Reply<NodeGroupResponse<'static>, STATUS>, Error> {
    let collection = format!("clusters/{}/nodegroups", details.group.cluster);
    let links = link::links(&call.base, &collection, details.group.id.uuid());
    Ok(Reply::json(&NodeGroupResponse::new(details, links))?.revision(details.group.revision))
}

type OrPlanned<T> = Either<T, Reply<Planned<'static>>>;

async fn respond<T>(
    call: &Call<'_>,
    result: WriteResult,
    written: impl FnOnce(&NodeGroupDetails, bool) -> Result<T, Error>,
) -> Result<OrPlanned<T>, Error> {
    match result {
        WriteResult::Written { details, replayed } => written(&details, replayed).map(Either::Left),
        WriteResult::Previewed(previewed) => actions::planned(call, &previewed).await.map(Either::Right),
    }
}

async fn accepted(
    call: &Call<'_>,
    result: WriteResult,
) -> Result<OrPlanned<Reply<NodeGroupResponse<'static>, 202>>, Error> {
    respond(call, result, |details, replayed| Ok(reply(call, details)?.replayed(replayed))).await
}

/// `GET /v1/clusters/{cluster}/nodegroups`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<NodeGroupRow<'static>>>, Error> {
    let (page, pager) = operations::list(call).await?;
    pager.reply(call, &page, NodeGroupRow::new).await
}

/// `GET /v1/clusters/{cluster}/nodegroups/{nodegroup}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<NodeGroupResponse<'static>>, Error> {
    reply(call, &operations::show(call).await?)
}

fn bounds(fields: &mut Fields) -> Bounds {
    Bounds {
        min: fields.integer("min_node_count", 0, NODES_MAX).or(0),
        max: fields.integer("max_node_count", 0, NODES_MAX).some(),
    }
}

/// Reads the node labels and taints.
fn read_node_metadata(fields: &mut Fields) -> Result<NodeMetadata, Error> {
    let labels = fields.dictionary("node_labels").or(BTreeMap::new());
    Ok(NodeMetadata { labels, taints: node_metadata::taints(fields.take("node_taints"))? })
}

/// Reads a new group. Errors in its taints are returned separately, to be reported after all others.
fn read(fields: &mut Fields) -> (CreateRequest, Result<NodeMetadata, Error>) {
    fields.read_only(&READ_ONLY);
    fields.ignore(&IGNORED);
    let role = fields.text("role").or(ROLE_WORKER.to_owned());
    if role == ROLE_MASTER {
        fields.add_error("role cannot be master: masters come with the cluster");
    }
    let node_metadata = read_node_metadata(fields);
    let request = CreateRequest {
        name: fields.required("name"),
        role,
        node_count: fields.integer("node_count", 0, NODES_MAX).or(model::defaults::NODE_COUNT),
        bounds: bounds(fields),
        docker_volume_size: fields.integer("docker_volume_size", 1, i32::MAX.unsigned_abs()).some(),
        labels: fields.dictionary("labels").or(BTreeMap::new()),
        merge_labels: fields.boolean("merge_labels").or(false),
        flavor_id: fields.optional_text("flavor_id"),
        image_id: fields.optional_text("image_id"),
        node_metadata: NodeMetadata::default(),
    };
    (request, node_metadata)
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    drop(read(fields));
}

/// `POST /v1/clusters/{cluster}/nodegroups`
pub(crate) async fn create(
    call: &Call<'_>,
) -> Result<OrPlanned<Reply<NodeGroupResponse<'static>, 202>>, Error> {
    call.allow_any("nodegroup:create")?;
    call.require_version(version::NODE_GROUPS)?;
    let mut fields = call.fields()?;
    let (request, node_metadata) = read(&mut fields);
    fields.finish()?;
    let request = CreateRequest { node_metadata: node_metadata?, ..request };
    let created = operations::create(call, request).await?;
    accepted(call, created).await
}

/// Returns the mutable fields as a patch document.
fn document(group: &NodeGroup) -> Object {
    let map = |labels: &BTreeMap<String, String>| {
        Value::Map(labels.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect())
    };
    let fields = [
        ("min_node_count", Value::Integer(group.min_node_count.into())),
        ("max_node_count", Value::number(group.max_node_count)),
        ("flavor_id", Value::text(group.flavor_id.as_deref())),
        ("image_id", Value::text(group.image_id.as_deref())),
        ("labels", map(&group.shown_labels())),
        ("node_labels", map(&group.node_labels)),
        ("node_taints", node_metadata::document(&group.node_taints)),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// `PATCH /v1/clusters/{cluster}/nodegroups/{nodegroup}`
pub(crate) async fn update(
    call: &Call<'_>,
) -> Result<OrPlanned<Reply<NodeGroupResponse<'static>, 202>>, Error> {
    call.allow_any("nodegroup:update")?;
    call.require_version(version::NODE_GROUPS)?;
    let changed = operations::update(call, |group| {
        let mut named = Vec::new();
        let mut fields = patch::apply_noting(document(group), &call.body, &PATCH, &mut named)?;
        let flavor_id = fields.optional_text("flavor_id");
        let image_id = fields.optional_text("image_id");
        let labels = fields.dictionary("labels").or(BTreeMap::new());
        let names_settings = named.iter().any(|name| !name.ends_with("_node_count"));
        let node_metadata = read_node_metadata(&mut fields);
        let bounds = bounds(&mut fields);
        fields.finish()?;
        Ok(Change { bounds, node_metadata: node_metadata?, flavor_id, image_id, labels, names_settings })
    });
    let changed = changed.await.map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    accepted(call, changed).await
}

/// `DELETE /v1/clusters/{cluster}/nodegroups/{nodegroup}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<OrPlanned<NoContent>, Error> {
    let deleted = operations::delete(call).await?;
    respond(call, deleted, |_, replayed| Ok(Reply::nothing().replayed(replayed))).await
}
