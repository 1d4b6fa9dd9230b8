//! Version discovery documents, served without a token.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use crate::{
    error::Error,
    rest::{
        call::Call,
        link::{self, Link, Links},
        reply::Reply,
        route::COLLECTIONS,
        version::{MAX_TEXT, MIN_TEXT},
    },
};

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Root<'a> {
    name: &'static str,
    description: &'static str,
    versions: [Entry<'a>; 1],
    default_version: Entry<'a>,
}

#[derive(Clone, Serialize, JsonSchema)]
#[schemars(rename = "Version")]
struct Entry<'a> {
    id: &'static str,
    links: [Link<'a>; 1],
    status: &'static str,
    max_version: &'static str,
    min_version: &'static str,
}

/// `GET /`
pub(crate) async fn root(call: &Call<'_>) -> Result<Reply<Root<'static>>, Error> {
    let [home, _] = link::of_path(&call.base, "");
    let entry =
        Entry { id: "v1", links: [home], status: "CURRENT", max_version: MAX_TEXT, min_version: MIN_TEXT };
    Reply::json(&Root {
        name: "OpenStack Magnum API",
        description: "Container clusters for the projects of a cloud, served by Jeroboam.",
        versions: [entry.clone()],
        default_version: entry,
    })
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Resources<'a> {
    id: &'static str,
    media_types: [MediaType; 1],
    links: [TypedLink<'a>; 2],
    #[serde(flatten)]
    collections: BTreeMap<&'static str, Links<'a>>,
    /// The client substitutes a cluster's id for `{cluster_id}`.
    nodegroups: Links<'a>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct MediaType {
    base: &'static str,
    r#type: &'static str,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct TypedLink<'a> {
    href: &'a str,
    rel: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    r#type: Option<&'static str>,
}

/// `GET /v1`
pub(crate) async fn version(call: &Call<'_>) -> Result<Reply<Resources<'static>>, Error> {
    const REFERENCE: &str = "https://docs.openstack.org/api-ref/container-infrastructure-management/";
    let paths = COLLECTIONS.map(|collection| (collection, format!("{collection}/")));
    Reply::json(&Resources {
        id: "v1",
        media_types: [MediaType {
            base: "application/json",
            r#type: "application/vnd.openstack.magnum.v1+json",
        }],
        links: [
            TypedLink { href: &format!("{}/v1/", call.base), rel: "self", r#type: None },
            TypedLink { href: REFERENCE, rel: "describedby", r#type: Some("text/html") },
        ],
        collections: paths
            .iter()
            .map(|(collection, path)| (*collection, link::of_path(&call.base, path)))
            .collect(),
        nodegroups: link::of_path(&call.base, "clusters/{cluster_id}/nodegroups"),
    })
}
