//! Request and response formats of node groups.

use std::collections::BTreeMap;

use http::StatusCode;
use model::nodegroup::{NodeGroup, ROLE_MASTER, ROLE_WORKER, Taint};
use serde::{Serialize, Serializer, ser::SerializeMap};

use super::{
    node_metadata,
    operations::{self, Change, CreateRequest, NodeGroupDetails, NodeMetadata, WriteResult},
};
use crate::{
    error::Error,
    resource::cluster::{NODES_MAX, write_differences},
    rest::{
        call::Call,
        decode::{Fields, Object, Value},
        link,
        patch::{self, Rules},
        reply::Reply,
        time::Timestamp,
        version,
    },
};

/// Fields only the server sets.
const READ_ONLY: [&str; 6] = ["stack_id", "project_id", "node_addresses", "links", "created_at", "updated_at"];

/// Fields that are accepted and ignored.
const IGNORED: [&str; 10] =
    ["id", "uuid", "cluster_id", "is_default", "status", "status_reason", "version", "labels_overridden", "labels_added", "labels_skipped"];

const PATCH: Rules = Rules { internal: &[], fixed: &[], dictionaries: &["node_labels", "node_taints"] };

#[derive(Clone, Copy)]
struct NodeGroupResponse<'a> {
    details: &'a NodeGroupDetails,
    base: &'a str,
}

/// A taint. A missing value is omitted, not null.
#[derive(Serialize)]
struct TaintResponse<'a> {
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    effect: &'a str,
}

impl<'a> From<&'a Taint> for TaintResponse<'a> {
    fn from(taint: &'a Taint) -> Self {
        Self { key: &taint.key, value: taint.value.as_deref(), effect: &taint.effect }
    }
}

impl Serialize for NodeGroupResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let NodeGroupDetails { group, inherited, project_id, backend_id, addresses } = self.details;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("id", &group.serial)?;
        map.serialize_entry("uuid", &group.id.uuid())?;
        map.serialize_entry("name", &group.name)?;
        map.serialize_entry("cluster_id", &group.cluster.uuid())?;
        map.serialize_entry("project_id", project_id)?;
        map.serialize_entry("docker_volume_size", &group.docker_volume_size)?;
        map.serialize_entry("labels", &group.labels)?;
        map.serialize_entry("links", &link::links(self.base, &format!("clusters/{}/nodegroups", group.cluster), group.id))?;
        map.serialize_entry("flavor_id", &group.flavor_id)?;
        map.serialize_entry("image_id", &group.image_id)?;
        map.serialize_entry("node_addresses", addresses)?;
        map.serialize_entry("node_count", &group.node_count)?;
        map.serialize_entry("role", &group.role)?;
        map.serialize_entry("min_node_count", &group.min_node_count)?;
        map.serialize_entry("max_node_count", &group.max_node_count)?;
        map.serialize_entry("is_default", &group.is_default)?;
        map.serialize_entry("stack_id", backend_id)?;
        map.serialize_entry("status", group.status().word())?;
        map.serialize_entry("status_reason", &group.status_reason)?;
        map.serialize_entry("version", &None::<&str>)?;
        map.serialize_entry("merge_labels", &false)?;
        write_differences(&mut map, inherited, &group.labels)?;
        map.serialize_entry("node_labels", &group.node_labels)?;
        map.serialize_entry("node_taints", &group.node_taints.iter().map(TaintResponse::from).collect::<Vec<_>>())?;
        map.serialize_entry("created_at", &Timestamp(group.created_ms))?;
        map.serialize_entry("updated_at", &group.updated_ms.map(Timestamp))?;
        map.end()
    }
}

/// A node group in a list: without links and labels.
struct Summary<'a>(&'a NodeGroupDetails);

impl Serialize for Summary<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let NodeGroupDetails { group, backend_id, .. } = self.0;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("uuid", &group.id.uuid())?;
        map.serialize_entry("name", &group.name)?;
        map.serialize_entry("flavor_id", &group.flavor_id)?;
        map.serialize_entry("image_id", &group.image_id)?;
        map.serialize_entry("node_count", &group.node_count)?;
        map.serialize_entry("role", &group.role)?;
        map.serialize_entry("min_node_count", &group.min_node_count)?;
        map.serialize_entry("max_node_count", &group.max_node_count)?;
        map.serialize_entry("is_default", &group.is_default)?;
        map.serialize_entry("stack_id", backend_id)?;
        map.serialize_entry("status", group.status().word())?;
        map.serialize_entry("merge_labels", &false)?;
        map.end()
    }
}

fn reply(call: &Call<'_>, status: StatusCode, details: &NodeGroupDetails) -> Result<Reply, Error> {
    Ok(Reply::json(status, &NodeGroupResponse { details, base: &call.base })?.revision(details.group.revision))
}

fn accepted(call: &Call<'_>, changed: &WriteResult) -> Result<Reply, Error> {
    Ok(reply(call, StatusCode::ACCEPTED, &changed.details)?.replayed(changed.replayed))
}

/// `GET /v1/clusters/{cluster}/nodegroups`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    let (page, pager) = operations::list(call).await?;
    pager.reply(call, "nodegroups", &page, Summary)
}

/// `GET /v1/clusters/{cluster}/nodegroups/{nodegroup}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    reply(call, StatusCode::OK, &operations::show(call).await?)
}

fn bounds(fields: &mut Fields) -> (u32, Option<u32>) {
    (fields.integer("min_node_count", 0, NODES_MAX).or(0), fields.integer("max_node_count", 0, NODES_MAX).some())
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
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow_any("nodegroup:create")?;
    call.require_version(version::NODE_GROUPS)?;
    let mut fields = call.fields()?;
    let (request, node_metadata) = read(&mut fields);
    fields.finish()?;
    accepted(call, &operations::create(call, CreateRequest { node_metadata: node_metadata?, ..request }).await?)
}

/// Returns the mutable fields as a patch document.
fn document(group: &NodeGroup) -> Object {
    let labels = group.node_labels.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
    let fields = [
        ("min_node_count", Value::Integer(group.min_node_count.into())),
        ("max_node_count", Value::number(group.max_node_count)),
        ("node_labels", Value::Map(labels)),
        ("node_taints", node_metadata::document(&group.node_taints)),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// `PATCH /v1/clusters/{cluster}/nodegroups/{nodegroup}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow_any("nodegroup:update")?;
    call.require_version(version::NODE_GROUPS)?;
    let changed = operations::update(call, |group| {
        let mut fields = patch::apply(document(group), &call.body, &PATCH)?;
        let node_metadata = read_node_metadata(&mut fields);
        let bounds = bounds(&mut fields);
        fields.finish()?;
        Ok(Change { bounds, node_metadata: node_metadata? })
    });
    accepted(call, &changed.await.map_err(|error| PATCH.prefer_malformed(&call.body, error))?)
}

/// `DELETE /v1/clusters/{cluster}/nodegroups/{nodegroup}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply, Error> {
    Ok(Reply::nothing().replayed(operations::delete(call).await?))
}
