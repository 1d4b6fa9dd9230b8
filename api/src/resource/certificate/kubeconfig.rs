//! `GET /v1/clusters/{cluster}/kubeconfig`: a ready-to-use kubeconfig. Not part of Magnum's API.
//!
//! The file is JSON, which kubectl accepts. Each request gets a new key and certificate, which are not
//! stored. Only a CA rotation revokes them before they expire. With `?role=`, the file has no secret, and
//! kubectl runs `jeroboam credential` instead.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::header;
use schemars::JsonSchema;
use secrets::Secret;
use serde::Serialize;

use super::{
    login::{API_VERSION, Role},
    operations::{self, Access},
};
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
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "serde_json::Value")]
    exec: Option<serde_json::Value>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Context<'a> {
    cluster: &'a str,
    user: &'static str,
}

/// `GET /v1/clusters/{cluster}/kubeconfig`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Config<'static>>, Error> {
    let role = match call.query.get("role") {
        Some(name) => Some(Role::named(name).ok_or_else(|| Error::invalid("role must be viewer or admin"))?),
        None => None,
    };
    let access = operations::access(call, role).await?;
    let key = access.issued.as_ref().map(|issued| Secret::from(STANDARD.encode(issued.key.pem())));
    Ok(Reply::json(&config(&access, key.as_ref(), role))?.with(header::CACHE_CONTROL, "no-store"))
}

/// `key` is the client's key in base64.
fn config<'a>(access: &'a Access, key: Option<&'a Secret>, role: Option<Role>) -> Config<'a> {
    let name = access.cluster.wanted.name.as_str();
    let user = role.map_or(USER, |role| role.name);
    let authority = access.authority.as_ref().map(|authority| STANDARD.encode(authority));
    let certificate = access.issued.as_ref().map(|issued| STANDARD.encode(&issued.certificate_pem));
    let arguments = ["credential", &access.cluster.id.to_string(), "--role", user].map(str::to_owned);
    let exec = role.map(|_| {
        serde_json::json!({
            "apiVersion": API_VERSION,
            "command": "jeroboam",
            "args": arguments,
            "interactiveMode": "Never",
        })
    });
    Config {
        api_version: "v1",
        kind: "Config",
        clusters: [NamedCluster { name, cluster: Cluster { server: &access.api_address, authority } }],
        users: [NamedUser { name: user, user: User { certificate, key: key.and_then(Secret::text), exec } }],
        contexts: [NamedContext { name, context: Context { cluster: name, user } }],
        current_context: name,
        preferences: Nothing {},
    }
}
