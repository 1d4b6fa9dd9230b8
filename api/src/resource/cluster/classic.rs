//! Clusters in the classic API: `/v1/bays`.
//!
//! At version 1.1, the default, create and update return 201 and 200 with the whole bay. From 1.2 on they return 202 with its id, as for
//! clusters.

use std::collections::BTreeMap;

use http::StatusCode;
use model::{Class, defaults};
use serde::{Serialize, Serializer, ser::SerializeMap};

/// `DELETE /v1/bays/{bay}`
pub(crate) use super::current::delete;
use super::{
    actions::accepted,
    common, current,
    operations::{self, ClusterDetails, CreateRequest, WriteResult},
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Given, Object, Value},
        dry_run, link,
        patch::Rules,
        reply::Reply,
        time::Timestamp,
        version,
    },
};

const COLLECTION: &str = "bays";

/// Fields only the server sets.
const READ_ONLY: [&str; 11] = [
    "stack_id",
    "api_address",
    "coe_version",
    "container_version",
    "project_id",
    "user_id",
    "node_addresses",
    "master_addresses",
    "links",
    "created_at",
    "updated_at",
];

const PATCH: Rules = Rules {
    internal: &[
        "api_address",
        "node_addresses",
        "master_addresses",
        "stack_id",
        "trust_id",
        "trustee_user_name",
        "trustee_password",
        "trustee_user_id",
        // Bays have no health fields.
        "health_status",
        "health_status_reason",
    ],
    fixed: &["baymodel_id"],
    dictionaries: &["labels"],
};

#[derive(Clone, Copy)]
struct BayResponse<'a> {
    details: &'a ClusterDetails,
    base: &'a str,
    faults: bool,
}

impl BayResponse<'_> {
    /// Writes the fields shown in lists.
    fn write_summary<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        let cluster = &self.details.cluster;
        let counts = self.details.counts;
        map.serialize_entry("uuid", &cluster.id.uuid())?;
        map.serialize_entry("name", &cluster.wanted.name)?;
        map.serialize_entry("baymodel_id", &cluster.template_id.uuid())?;
        map.serialize_entry("node_count", &counts.nodes)?;
        map.serialize_entry("master_count", &counts.masters)?;
        map.serialize_entry("bay_create_timeout", &cluster.wanted.create_timeout)?;
        map.serialize_entry("links", &link::links(self.base, COLLECTION, cluster.id))?;
        map.serialize_entry("stack_id", &cluster.observed.as_ref().and_then(super::driver::backend_id))?;
        map.serialize_entry("status", cluster.status().word())
    }

    /// Writes the remaining fields.
    fn write_rest<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        let cluster = &self.details.cluster;
        let wanted = &cluster.wanted;
        let observed = cluster.observed.clone().unwrap_or_default();
        map.serialize_entry("status_reason", &cluster.status_reason)?;
        map.serialize_entry("discovery_url", &wanted.discovery_url)?;
        map.serialize_entry("api_address", &observed.api_address)?;
        map.serialize_entry("node_addresses", &observed.node_addresses)?;
        map.serialize_entry("master_addresses", &observed.master_addresses)?;
        map.serialize_entry("coe_version", &observed.coe_version)?;
        map.serialize_entry("container_version", &observed.container_version)?;
        map.serialize_entry("labels", &wanted.labels)?;
        map.serialize_entry("docker_volume_size", &wanted.docker_volume_size)?;
        map.serialize_entry("flavor_id", &wanted.flavor_id)?;
        map.serialize_entry("master_flavor_id", &wanted.master_flavor_id)?;
        map.serialize_entry("fixed_network", &wanted.fixed_network)?;
        map.serialize_entry("fixed_subnet", &wanted.fixed_subnet)?;
        map.serialize_entry("floating_ip_enabled", &wanted.floating_ip_enabled)?;
        map.serialize_entry("master_lb_enabled", &wanted.master_lb_enabled)?;
        map.serialize_entry("created_at", &Timestamp(cluster.created_ms))?;
        map.serialize_entry("updated_at", &cluster.updated_ms.map(Timestamp))?;
        if self.faults && cluster.status().failed() {
            map.serialize_entry("bay_faults", &current::faults(self.details))?;
        }
        Ok(())
    }
}

impl Serialize for BayResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.write_summary(&mut map)?;
        self.write_rest(&mut map)?;
        map.end()
    }
}

struct Summary<'a>(BayResponse<'a>);

impl Serialize for Summary<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.0.write_summary(&mut map)?;
        map.end()
    }
}

fn to_response<'a>(call: &'a Call<'_>, details: &'a ClusterDetails, faults: bool) -> BayResponse<'a> {
    BayResponse { details, base: &call.base, faults }
}

/// Responds with the whole bay, or from version 1.2 on with its id.
async fn respond(call: &Call<'_>, status: StatusCode, changed: &WriteResult) -> Result<Reply, Error> {
    if let Some(planned) = &changed.previewed {
        return dry_run::answer(call, to_response(call, &changed.details, false), planned.as_ref()).await;
    }
    if call.version >= version::ASYNCHRONOUS_BAYS {
        return accepted(changed);
    }
    let reply = Reply::json(status, &to_response(call, &changed.details, false))?;
    Ok(reply.revision(changed.details.cluster.revision).replayed(changed.replayed))
}

/// `GET /v1/bays`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    let (page, pager) = operations::list(call, "cluster:get_all", false).await?;
    pager.reply(call, COLLECTION, &page, |details| Summary(to_response(call, details, false)))
}

/// `GET /v1/bays/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    let (page, pager) = operations::list(call, "cluster:detail", true).await?;
    pager.reply(call, COLLECTION, &page, |details| to_response(call, details, false))
}

/// `GET /v1/bays/{bay}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let details = operations::show(call, call.param(0)).await?;
    Ok(Reply::ok(&to_response(call, &details, true))?.revision(details.cluster.revision))
}

fn read(fields: &mut Fields) -> CreateRequest {
    fields.read_only(&READ_ONLY);
    fields.ignore(&["uuid", "status", "status_reason", "bay_faults"]);
    CreateRequest {
        name: common::name(fields),
        template: fields.required("baymodel_id"),
        keypair: None,
        node_count: fields.integer("node_count", 1, common::NODES_MAX).or(defaults::NODE_COUNT),
        master_count: common::master_count(fields),
        docker_volume_size: fields.integer("docker_volume_size", 1, i32::MAX.unsigned_abs()).some(),
        labels: fields.dictionary("labels").or(BTreeMap::new()),
        merge_labels: false,
        flavor_id: fields.optional_text("flavor_id"),
        master_flavor_id: fields.optional_text("master_flavor_id"),
        create_timeout: match fields.integer("bay_create_timeout", 0, common::MINUTES_MAX) {
            Given::Absent => Some(defaults::CLASSIC_CREATE_TIMEOUT_MIN),
            Given::Null => None,
            Given::Set(minutes) => Some(minutes),
        },
        discovery_url: fields.optional_text("discovery_url"),
        fixed_network: fields.optional_text("fixed_network"),
        fixed_subnet: fields.optional_text("fixed_subnet"),
        floating_ip_enabled: fields.boolean("floating_ip_enabled"),
        master_lb_enabled: fields.boolean("master_lb_enabled"),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// `POST /v1/bays`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    let mut fields = call.fields()?;
    let request = read(&mut fields);
    fields.finish()?;
    let created = operations::create(call, request, Class::Invalid).await?;
    let reply = respond(call, StatusCode::CREATED, &created).await?;
    if call.version < version::ASYNCHRONOUS_BAYS && created.previewed.is_none() {
        return Ok(reply.location(&link::href(&call.base, COLLECTION, created.details.cluster.id)));
    }
    Ok(reply)
}

/// Returns the immutable fields, which a patch may only set to their current value.
fn fixed(details: &ClusterDetails) -> Object {
    let wanted = &details.cluster.wanted;
    let labels = wanted.labels.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
    let fields = [
        ("name", Value::Text(wanted.name.clone())),
        ("baymodel_id", Value::Text(details.cluster.template_id.to_string())),
        ("master_count", Value::Integer(details.counts.masters.into())),
        ("bay_create_timeout", Value::number(wanted.create_timeout)),
        ("discovery_url", Value::text(wanted.discovery_url.as_deref())),
        ("labels", Value::Map(labels)),
        ("status", Value::Text(details.cluster.status().word().to_owned())),
        ("status_reason", Value::text(details.cluster.status_reason.as_deref())),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// `PATCH /v1/bays/{bay}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    let read = |details: &ClusterDetails| {
        common::read_patch(call, details, fixed(details), &PATCH, |fields| fields.integer("node_count", 1, common::NODES_MAX))
    };
    let changed = operations::update(call, call.param(0), read).await.map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    respond(call, StatusCode::OK, &changed).await
}
