//! Clusters in the classic API: `/v1/bays`.
//!
//! At version 1.1, the default, create and update return 201 and 200 with the whole bay. From 1.2 on they
//! return 202 with its id, as for clusters.

use std::{borrow::Cow, collections::BTreeMap};

use model::{Class, defaults};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::{
    actions::{AcceptedOrPlanned, accepted},
    common, current, deletion,
    details::ClusterDetails,
    driver,
    operations::{self, CreateRequest, WriteResult},
    planned,
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Given, Object, Value},
        link::{self, Links},
        listing::{Listed, Listing},
        patch::Rules,
        reply::{Either, NoContent, Reply},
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

#[derive(Serialize, JsonSchema)]
pub(crate) struct BayRow<'a> {
    uuid: Uuid,
    name: &'a str,
    baymodel_id: Uuid,
    node_count: u32,
    master_count: u32,
    bay_create_timeout: Option<u32>,
    links: Links<'a>,
    stack_id: Option<&'a str>,
    status: &'static str,
}

impl<'a> BayRow<'a> {
    fn new(call: &'a Call<'_>, details: &'a ClusterDetails) -> Self {
        let cluster = &details.cluster;
        let wanted = &cluster.wanted;
        let observed = common::observed(cluster);
        Self {
            uuid: cluster.id.uuid(),
            name: &wanted.name,
            baymodel_id: cluster.template_id.uuid(),
            node_count: details.counts.nodes,
            master_count: details.counts.masters,
            bay_create_timeout: wanted.create_timeout,
            links: link::links(&call.base, COLLECTION, cluster.id.uuid()),
            stack_id: driver::backend_id(observed),
            status: cluster.status().word(),
        }
    }
}

impl Listed for BayRow<'_> {
    const KEY: &'static str = COLLECTION;
    const TYPICAL_BYTES: usize = 512;
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Bay")]
pub(crate) struct BayResponse<'a> {
    #[serde(flatten)]
    row: BayRow<'a>,
    status_reason: Option<&'a str>,
    discovery_url: Option<&'a str>,
    api_address: Option<&'a str>,
    node_addresses: &'a [String],
    master_addresses: &'a [String],
    coe_version: Option<&'a str>,
    container_version: Option<&'a str>,
    labels: Cow<'a, BTreeMap<String, String>>,
    docker_volume_size: Option<u32>,
    flavor_id: Option<&'a str>,
    master_flavor_id: Option<&'a str>,
    fixed_network: Option<&'a str>,
    fixed_subnet: Option<&'a str>,
    floating_ip_enabled: bool,
    master_lb_enabled: bool,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
    /// The reason of each failed node group. Only in the response to a `GET` of one failed bay.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "BTreeMap<String, String>")]
    bay_faults: Option<BTreeMap<&'a str, &'a str>>,
}

impl<'a> BayResponse<'a> {
    fn new(call: &'a Call<'_>, details: &'a ClusterDetails) -> Self {
        let cluster = &details.cluster;
        let wanted = &cluster.wanted;
        let observed = common::observed(cluster);
        Self {
            row: BayRow::new(call, details),
            status_reason: cluster.status_reason.as_deref(),
            discovery_url: wanted.discovery_url.as_deref(),
            api_address: observed.api_address.as_deref(),
            node_addresses: &observed.node_addresses,
            master_addresses: &observed.master_addresses,
            coe_version: observed.coe_version.as_deref(),
            container_version: observed.container_version.as_deref(),
            labels: wanted.shown_labels(),
            docker_volume_size: wanted.docker_volume_size,
            flavor_id: wanted.flavor_id.as_deref(),
            master_flavor_id: wanted.master_flavor_id.as_deref(),
            fixed_network: wanted.fixed_network.as_deref(),
            fixed_subnet: wanted.fixed_subnet.as_deref(),
            floating_ip_enabled: wanted.floating_ip_enabled,
            master_lb_enabled: wanted.master_lb_enabled,
            created_at: Timestamp(cluster.created_ms),
            updated_at: cluster.updated_ms.map(Timestamp),
            bay_faults: None,
        }
    }
}

impl Listed for BayResponse<'_> {
    const KEY: &'static str = COLLECTION;
    const TYPICAL_BYTES: usize = 1024;
}

/// The whole bay, or the response that a cluster would get.
type Written<const STATUS: u16> = Either<Reply<BayResponse<'static>, STATUS>, AcceptedOrPlanned>;

/// Responds with the whole bay, or from version 1.2 on with its id.
async fn respond<const STATUS: u16>(
    call: &Call<'_>,
    changed: &WriteResult,
) -> Result<Written<STATUS>, Error> {
    if let Some(planned) = &changed.previewed {
        let preview = planned::answer(call, BayResponse::new(call, &changed.details), planned).await?;
        return Ok(Either::Right(Either::Right(preview)));
    }
    if call.version >= version::ASYNCHRONOUS_BAYS {
        return Ok(Either::Right(Either::Left(accepted(changed)?)));
    }
    let reply = Reply::json(&BayResponse::new(call, &changed.details))?;
    Ok(Either::Left(reply.revision(changed.details.cluster.revision).replayed(changed.replayed)))
}

/// `GET /v1/bays`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<BayRow<'static>>>, Error> {
    let (page, pager) = operations::list(call, "cluster:get_all", false).await?;
    pager.reply(call, &page, |details| BayRow::new(call, details)).await
}

/// `GET /v1/bays/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply<Listing<BayResponse<'static>>>, Error> {
    let (page, pager) = operations::list(call, "cluster:detail", true).await?;
    pager.reply(call, &page, |details| BayResponse::new(call, details)).await
}

/// `GET /v1/bays/{bay}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<BayResponse<'static>>, Error> {
    let details = operations::show(call, call.param(0)).await?;
    let bay = BayResponse { bay_faults: current::faults(&details), ..BayResponse::new(call, &details) };
    Ok(Reply::json(&bay)?.revision(details.cluster.revision))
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
pub(crate) async fn create(call: &Call<'_>) -> Result<Written<201>, Error> {
    let mut fields = call.fields()?;
    let request = read(&mut fields);
    fields.finish()?;
    let created = operations::create(call, request, Class::Invalid).await?;
    Ok(match respond(call, &created).await? {
        Either::Left(bay) => {
            Either::Left(bay.location(&link::href(&call.base, COLLECTION, created.details.cluster.id)))
        }
        other @ Either::Right(_) => other,
    })
}

/// Returns the immutable fields, which a patch may only set to their current value.
fn fixed(details: &ClusterDetails) -> Object {
    let wanted = &details.cluster.wanted;
    let shown = wanted.shown_labels();
    let labels = shown.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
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
pub(crate) async fn update(call: &Call<'_>) -> Result<Written<200>, Error> {
    let read = |details: &ClusterDetails| {
        common::read_patch(call, details, fixed(details), &PATCH, |fields| {
            fields.integer("node_count", 1, common::NODES_MAX)
        })
    };
    let changed = operations::update(call, call.param(0), read)
        .await
        .map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    respond(call, &changed).await
}

/// `DELETE /v1/bays/{bay}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<NoContent, Error> {
    deletion::carry_out(call).await
}
