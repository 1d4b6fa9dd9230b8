//! Clusters in the current API: `/v1/clusters`.

use std::collections::BTreeMap;

use model::{Class, defaults};
use serde::{Serialize, Serializer, ser::SerializeMap};

use super::{
    actions::answer,
    common,
    operations::{self, ClusterDetails, CreateRequest},
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Given, Object, Value},
        link,
        patch::Rules,
        reply::Reply,
        time::Timestamp,
        version::{self, Version},
    },
};

const COLLECTION: &str = "clusters";

/// Fields only the server sets.
const READ_ONLY: [&str; 12] = [
    "stack_id",
    "cluster_id",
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
    internal: &["api_address", "node_addresses", "master_addresses", "stack_id", "cluster_id"],
    fixed: &["cluster_template_id"],
    dictionaries: &["health_status_reason", "labels"],
};

#[derive(Clone, Copy)]
pub(super) struct ClusterResponse<'a> {
    details: &'a ClusterDetails,
    base: &'a str,
    version: Version,
    faults: bool,
}

impl ClusterResponse<'_> {
    /// Writes the fields shown in lists.
    fn write_summary<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        let cluster = &self.details.cluster;
        let (wanted, counts) = (&cluster.wanted, self.details.counts);
        let observed = cluster.observed.as_ref();
        map.serialize_entry("uuid", &cluster.id.uuid())?;
        map.serialize_entry("name", &wanted.name)?;
        map.serialize_entry("cluster_template_id", &cluster.template_id.uuid())?;
        map.serialize_entry("keypair", &wanted.keypair)?;
        map.serialize_entry("node_count", &counts.nodes)?;
        map.serialize_entry("master_count", &counts.masters)?;
        map.serialize_entry("docker_volume_size", &wanted.docker_volume_size)?;
        map.serialize_entry("labels", &wanted.labels)?;
        map.serialize_entry("master_flavor_id", &wanted.master_flavor_id)?;
        map.serialize_entry("flavor_id", &wanted.flavor_id)?;
        map.serialize_entry("create_timeout", &wanted.create_timeout)?;
        map.serialize_entry("links", &link::links(self.base, COLLECTION, cluster.id))?;
        let backend = if self.version >= version::BACKEND_AS_CLUSTER_ID { "cluster_id" } else { "stack_id" };
        map.serialize_entry(backend, &observed.and_then(super::driver::backend_id))?;
        map.serialize_entry("status", cluster.status().word())?;
        map.serialize_entry("health_status", &observed.and_then(|observed| observed.health).map(common::health_word))?;
        // Magnum always returns false, whatever was requested.
        map.serialize_entry("merge_labels", &false)
    }

    /// Writes the remaining fields.
    fn write_rest<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        let cluster = &self.details.cluster;
        let wanted = &cluster.wanted;
        let observed = cluster.observed.clone().unwrap_or_default();
        map.serialize_entry("status_reason", &cluster.status_reason)?;
        map.serialize_entry("health_status_reason", &observed.health_reason)?;
        map.serialize_entry("discovery_url", &wanted.discovery_url)?;
        map.serialize_entry("api_address", &observed.api_address)?;
        map.serialize_entry("coe_version", &observed.coe_version)?;
        map.serialize_entry("container_version", &observed.container_version)?;
        map.serialize_entry("project_id", &cluster.project_id)?;
        map.serialize_entry("user_id", &cluster.user_id)?;
        map.serialize_entry("node_addresses", &observed.node_addresses)?;
        map.serialize_entry("master_addresses", &observed.master_addresses)?;
        map.serialize_entry("fixed_network", &wanted.fixed_network)?;
        map.serialize_entry("fixed_subnet", &wanted.fixed_subnet)?;
        map.serialize_entry("floating_ip_enabled", &wanted.floating_ip_enabled)?;
        map.serialize_entry("master_lb_enabled", &wanted.master_lb_enabled)?;
        common::write_differences(map, &self.details.inherited, &wanted.labels)?;
        map.serialize_entry("created_at", &Timestamp(cluster.created_ms))?;
        map.serialize_entry("updated_at", &cluster.updated_ms.map(Timestamp))?;
        if self.faults && cluster.status().failed() {
            map.serialize_entry("faults", &faults(self.details))?;
        }
        Ok(())
    }
}

/// Returns the failure reason of each failed node group.
pub(super) fn faults(details: &ClusterDetails) -> BTreeMap<&str, &str> {
    let failed = details.groups.iter().filter(|group| group.status().failed());
    failed.map(|group| (group.name.as_str(), group.status_reason.as_deref().unwrap_or_default())).collect()
}

impl Serialize for ClusterResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.write_summary(&mut map)?;
        self.write_rest(&mut map)?;
        map.end()
    }
}

struct Summary<'a>(ClusterResponse<'a>);

impl Serialize for Summary<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.0.write_summary(&mut map)?;
        map.end()
    }
}

/// Renders a cluster for the request's microversion.
pub(super) fn to_response<'a>(call: &'a Call<'_>, details: &'a ClusterDetails, faults: bool) -> ClusterResponse<'a> {
    ClusterResponse { details, base: &call.base, version: call.version, faults }
}

/// `GET /v1/clusters`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    let (page, pager) = operations::list(call, "cluster:get_all", false).await?;
    pager.reply(call, COLLECTION, &page, |details| Summary(to_response(call, details, false)))
}

/// `GET /v1/clusters/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    let (page, pager) = operations::list(call, "cluster:detail", true).await?;
    pager.reply(call, COLLECTION, &page, |details| to_response(call, details, false))
}

/// `GET /v1/clusters/{cluster}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let details = operations::show(call, call.param(0)).await?;
    Ok(Reply::ok(&to_response(call, &details, true))?.revision(details.cluster.revision))
}

fn read(fields: &mut Fields, version: Version) -> CreateRequest {
    fields.read_only(&READ_ONLY);
    common::health(fields);
    fields.dictionary("health_status_reason");
    fields.ignore(&["uuid", "status", "status_reason", "faults", "labels_overridden", "labels_added", "labels_skipped"]);
    CreateRequest {
        name: common::name(fields),
        template: fields.required("cluster_template_id"),
        keypair: fields.optional_text("keypair"),
        node_count: common::node_count(fields, version).or(defaults::NODE_COUNT),
        master_count: common::master_count(fields),
        docker_volume_size: fields.integer("docker_volume_size", 1, i32::MAX.unsigned_abs()).some(),
        labels: fields.dictionary("labels").or(BTreeMap::new()),
        merge_labels: fields.boolean("merge_labels").or(false),
        flavor_id: fields.optional_text("flavor_id"),
        master_flavor_id: fields.optional_text("master_flavor_id"),
        create_timeout: match fields.integer("create_timeout", 0, common::MINUTES_MAX) {
            Given::Absent => Some(defaults::CREATE_TIMEOUT_MIN),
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
    read(fields, version::MAX);
}

/// `POST /v1/clusters`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    let mut fields = call.fields()?;
    let request = read(&mut fields, call.version);
    fields.finish()?;
    // Before 1.10, a missing template is a 400.
    let missing = if call.version < version::ZERO_NODES { Class::Invalid } else { Class::Missing };
    let created = operations::create(call, request, missing).await?;
    answer(call, &created).await
}

/// Returns the immutable fields, which a patch may only set to their current value.
fn fixed(details: &ClusterDetails) -> Object {
    let wanted = &details.cluster.wanted;
    let text = |text: &Option<String>| Value::text(text.as_deref());
    let labels = wanted.labels.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
    let fields = [
        ("name", Value::Text(wanted.name.clone())),
        ("cluster_template_id", Value::Text(details.cluster.template_id.to_string())),
        ("keypair", text(&wanted.keypair)),
        ("master_count", Value::Integer(details.counts.masters.into())),
        ("docker_volume_size", Value::number(wanted.docker_volume_size)),
        ("labels", Value::Map(labels)),
        ("master_flavor_id", text(&wanted.master_flavor_id)),
        ("flavor_id", text(&wanted.flavor_id)),
        ("create_timeout", Value::number(wanted.create_timeout)),
        ("discovery_url", text(&wanted.discovery_url)),
        ("fixed_network", text(&wanted.fixed_network)),
        ("fixed_subnet", text(&wanted.fixed_subnet)),
        ("floating_ip_enabled", Value::Bool(wanted.floating_ip_enabled)),
        ("master_lb_enabled", Value::Bool(wanted.master_lb_enabled)),
        ("merge_labels", Value::Bool(false)),
        ("status", Value::Text(details.cluster.status().word().to_owned())),
        ("status_reason", text(&details.cluster.status_reason)),
        ("coe_version", Value::Null),
        ("container_version", Value::Null),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// `PATCH /v1/clusters/{cluster}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    let read = |details: &ClusterDetails| {
        common::read_patch(call, details, fixed(details), &PATCH, |fields| common::node_count(fields, call.version))
    };
    let changed = operations::update(call, call.param(0), read).await.map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    answer(call, &changed).await
}

/// `DELETE /v1/clusters/{cluster}`. The response is empty, so the classic API shares this handler.
pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply, Error> {
    let replayed = operations::delete(call, call.param(0)).await?;
    Ok(Reply::nothing().replayed(replayed))
}
