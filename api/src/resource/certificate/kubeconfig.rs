//! `GET /v1/clusters/{cluster}/kubeconfig`: a ready-to-use kubeconfig. Not part of Magnum's API.
//!
//! The file is JSON, which kubectl accepts. Each request gets a new key and certificate, which are not stored. Only a CA rotation revokes
//! them before they expire.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::header;
use schemars::JsonSchema;
use secrets::Secret;
use serde::Serialize;

use super::operations::{self, Access};
use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

/// The name of the kubeconfig's only user.
const USER: &str = "admin";

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Kubeconfig")]
pub(crate) struct Config<'a> {
    #[serde(rename = "apiVersion")]
    api_version: &'static str,
    kind: &'static str,
    clusters: [NamedCluster<'a>; 1],
    users: [NamedUser<'a>; 1],
    contexts: [NamedContext<'a>; 1],
    #[serde(rename = "current-context")]
    current_context: &'a str,
    #[schemars(with = "serde_json::Value")]
    preferences: Nothing,
}

#[derive(Serialize)]
struct Nothing {}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct NamedCluster<'a> {
    name: &'a str,
    cluster: Cluster<'a>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct NamedUser<'a> {
    name: &'a str,
    user: User<'a>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct NamedContext<'a> {
    name: &'a str,
    context: Context<'a>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Cluster<'a> {
    server: &'a str,
    #[serde(rename = "certificate-authority-data", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    authority: Option<String>,
}

/// Empty for a cluster without TLS.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct User<'a> {
    #[serde(rename = "client-certificate-data", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    certificate: Option<String>,
    #[serde(rename = "client-key-data", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    key: Option<&'a str>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Context<'a> {
    cluster: &'a str,
    user: &'static str,
}

/// `GET /v1/clusters/{cluster}/kubeconfig`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Config<'static>>, Error> {
    let access = operations::access(call).await?;
    let key = access.certified.as_ref().map(|(_, issued)| Secret::from(STANDARD.encode(issued.key.pem())));
    Ok(Reply::json(&config(&access, key.as_ref()))?.with(header::CACHE_CONTROL, "no-store"))
}

/// `key` is the client's key in base64.
fn config<'a>(access: &'a Access, key: Option<&'a Secret>) -> Config<'a> {
    let name = access.cluster.wanted.name.as_str();
    let certified = access.certified.as_ref();
    let authority = certified.map(|(authority, _)| STANDARD.encode(authority));
    let certificate = certified.map(|(_, issued)| STANDARD.encode(&issued.certificate_pem));
    Config {
        api_version: "v1",
        kind: "Config",
        clusters: [NamedCluster { name, cluster: Cluster { server: &access.api_address, authority } }],
        users: [NamedUser { name: USER, user: User { certificate, key: key.and_then(Secret::text) } }],
        contexts: [NamedContext { name, context: Context { cluster: name, user: USER } }],
        current_context: name,
        preferences: Nothing {},
    }
}
