//! Clusters in the current API: `/v1/clusters`.

use std::{borrow::Cow, collections::BTreeMap};

use model::{Class, defaults};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::{
    actions::{AcceptedOrPlanned, answer},
    common::{self, LabelDifferences},
    details::ClusterDetails,
    driver,
    operations::{self, CreateRequest},
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Given, Object, Value},
        link::{self, Links},
        listing::{Listed, Listing},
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

#[derive(Serialize, JsonSchema)]
pub(crate) struct ClusterRow<'a> {
    uuid: Uuid,
    name: &'a str,
    cluster_template_id: Uuid,
    keypair: Option<&'a str>,
    node_count: u32,
    master_count: u32,
    docker_volume_size: Option<u32>,
    labels: Cow<'a, BTreeMap<String, String>>,
    master_flavor_id: Option<&'a str>,
    flavor_id: Option<&'a str>,
    create_timeout: Option<u32>,
    links: Links<'a>,
    /// The id in the backend, before version 1.13.
    #[serde(skip_serializing_if = "Option::is_none")]
    stack_id: Option<Option<&'a str>>,
    /// The id in the backend, from version 1.13 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_id: Option<Option<&'a str>>,
    status: &'static str,
    health_status: Option<&'static str>,
    /// Always false, as in Magnum, whatever was requested.
    merge_labels: bool,
    /// `hibernating`, `hibernated` or `waking`. Absent while the cluster is awake.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    hibernation: Option<&'static str>,
    /// `hibernate` or `wake`, in the seconds before the label `awake_hours` starts that operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    hibernation_due: Option<&'static str>,
}

impl<'a> ClusterRow<'a> {
    fn new(call: &'a Call<'_>, details: &'a ClusterDetails) -> Self {
        let cluster = &details.cluster;
        let wanted = &cluster.wanted;
        let observed = common::observed(cluster);
        let backend_id = driver::backend_id(observed);
        let renamed = call.version >= version::BACKEND_AS_CLUSTER_ID;
        Self {
            uuid: cluster.id.uuid(),
            name: &wanted.name,
            cluster_template_id: cluster.template_id.uuid(),
            keypair: wanted.keypair.as_deref(),
            node_count: details.counts.nodes,
            master_count: details.counts.masters,
            docker_volume_size: wanted.docker_volume_size,
            labels: wanted.shown_labels(),
            master_flavor_id: wanted.master_flavor_id.as_deref(),
            flavor_id: wanted.flavor_id.as_deref(),
            create_timeout: wanted.create_timeout,
            links: link::links(&call.base, COLLECTION, cluster.id.uuid()),
            stack_id: (!renamed).then_some(backend_id),
            cluster_id: renamed.then_some(backend_id),
            status: cluster.status().word(),
            health_status: observed.health.map(common::health_word),
            merge_labels: false,
            hibernation: cluster.hibernation_stage().map(model::cluster::hibernation::Stage::word),
            hibernation_due: super::hibernation::due(call, cluster).map(labels::awake_hours::Action::word),
        }
    }
}

impl Listed for ClusterRow<'_> {
    const KEY: &'static str = COLLECTION;
    const TYPICAL_BYTES: usize = 704;
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Cluster")]
pub(crate) struct ClusterResponse<'a> {
    #[serde(flatten)]
    row: ClusterRow<'a>,
    status_reason: Option<&'a str>,
    health_status_reason: &'a BTreeMap<String, String>,
    /// The entries of `health_status_reason` that are not well, causes first. Only if there are any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    findings: Vec<super::findings::FindingResponse>,
    discovery_url: Option<&'a str>,
    api_address: Option<&'a str>,
    coe_version: Option<&'a str>,
    container_version: Option<&'a str>,
    project_id: &'a str,
    user_id: &'a str,
    node_addresses: &'a [String],
    master_addresses: &'a [String],
    fixed_network: Option<&'a str>,
    fixed_subnet: Option<&'a str>,
    floating_ip_enabled: bool,
    master_lb_enabled: bool,
    #[serde(flatten)]
    label_differences: LabelDifferences,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
    /// Only for a cluster that Magnum has created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "super::adoption::Origin")]
    adoption: Option<super::adoption::Origin>,
    /// The reason of each failed node group. Only in the response to a `GET` of one failed cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "BTreeMap<String, String>")]
    faults: Option<BTreeMap<&'a str, &'a str>>,
}

impl<'a> ClusterResponse<'a> {
    pub(super) fn new(call: &'a Call<'_>, details: &'a ClusterDetails) -> Self {
        let cluster = &details.cluster;
        let wanted = &cluster.wanted;
        let observed = common::observed(cluster);
        Self {
            row: ClusterRow::new(call, details),
            status_reason: cluster.status_reason.as_deref(),
            health_status_reason: &observed.health_reason,
            findings: super::findings::of(observed),
            discovery_url: wanted.discovery_url.as_deref(),
            api_address: observed.api_address.as_deref(),
            coe_version: observed.coe_version.as_deref(),
            container_version: observed.container_version.as_deref(),
            project_id: &cluster.project_id,
            user_id: &cluster.user_id,
            node_addresses: &observed.node_addresses,
            master_addresses: &observed.master_addresses,
            fixed_network: wanted.fixed_network.as_deref(),
            fixed_subnet: wanted.fixed_subnet.as_deref(),
            floating_ip_enabled: wanted.floating_ip_enabled,
            master_lb_enabled: wanted.master_lb_enabled,
            label_differences: LabelDifferences::new(&details.inherited, &wanted.shown_labels()),
            created_at: Timestamp(cluster.created_ms),
            updated_at: cluster.updated_ms.map(Timestamp),
            adoption: super::adoption::Origin::of(cluster),
            faults: None,
        }
    }
}

impl Listed for ClusterResponse<'_> {
    const KEY: &'static str = COLLECTION;
    const TYPICAL_BYTES: usize = 1408;
}

/// Returns the failure reason of each failed node group, if the cluster has failed.
pub(super) fn faults(details: &ClusterDetails) -> Option<BTreeMap<&str, &str>> {
    let failed = details.groups.iter().filter(|group| group.status().failed());
    let reasons =
        failed.map(|group| (group.name.as_str(), group.status_reason.as_deref().unwrap_or_default()));
    details.cluster.status().failed().then(|| reasons.collect())
}

/// `GET /v1/clusters`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<ClusterRow<'static>>>, Error> {
    let (page, pager) = operations::list(call, "cluster:get_all", false).await?;
    pager.reply(call, &page, |details| ClusterRow::new(call, details)).await
}

/// `GET /v1/clusters/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply<Listing<ClusterResponse<'static>>>, Error> {
    let (page, pager) = operations::list(call, "cluster:detail", true).await?;
    pager.reply(call, &page, |details| ClusterResponse::new(call, details)).await
}

/// `GET /v1/clusters/{cluster}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<ClusterResponse<'static>>, Error> {
    let details = operations::show(call, call.param(0)).await?;
    let cluster = ClusterResponse { faults: faults(&details), ..ClusterResponse::new(call, &details) };
    Ok(Reply::json(&cluster)?.revision(details.cluster.revision))
}

fn read(fields: &mut Fields, version: Version) -> CreateRequest {
    fields.read_only(&READ_ONLY);
    common::health(fields);
    fields.dictionary("health_status_reason");
    fields.ignore(&[
        "uuid",
        "status",
        "status_reason",
        "faults",
        "labels_overridden",
        "labels_added",
        "labels_skipped",
    ]);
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
pub(crate) async fn create(call: &Call<'_>) -> Result<AcceptedOrPlanned, Error> {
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
    let shown = wanted.shown_labels();
    let labels = shown.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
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
pub(crate) async fn update(call: &Call<'_>) -> Result<AcceptedOrPlanned, Error> {
    let read = |details: &ClusterDetails| {
        common::read_patch(call, details, fixed(details), &PATCH, |fields| {
            common::node_count(fields, call.version)
        })
    };
    let changed = operations::update(call, call.param(0), read)
        .await
        .map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    answer(call, &changed).await
}
