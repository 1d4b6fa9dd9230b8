//! `GET /v1/clusters/{cluster}/kubeconfig`: a ready-to-use kubeconfig. Not part of Magnum's API.
//!
//! The file is JSON, which kubectl accepts. Each request gets a new key and certificate, which are not stored. Only a CA rotation revokes
//! them before they expire.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::header;
use secrets::Secret;
use serde::{Serialize, Serializer, ser::SerializeMap};

use super::operations::{self, Access};
use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

/// The name of the kubeconfig's only user.
const USER: &str = "admin";

#[derive(Serialize)]
struct Config<'a> {
    #[serde(rename = "apiVersion")]
    api_version: &'static str,
    kind: &'static str,
    clusters: [Named<'a, Cluster<'a>>; 1],
    users: [Named<'a, User>; 1],
    contexts: [Named<'a, Context<'a>>; 1],
    #[serde(rename = "current-context")]
    current_context: &'a str,
    preferences: Nothing,
}

#[derive(Serialize)]
struct Nothing {}

/// A kubeconfig list entry: `name`, and `value` under the key `word`.
struct Named<'a, T> {
    name: &'a str,
    word: &'static str,
    value: T,
}

impl<T: Serialize> Serialize for Named<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("name", self.name)?;
        map.serialize_entry(self.word, &self.value)?;
        map.end()
    }
}

#[derive(Serialize)]
struct Cluster<'a> {
    server: &'a str,
    #[serde(rename = "certificate-authority-data", skip_serializing_if = "Option::is_none")]
    authority: Option<String>,
}

/// Empty for a cluster without TLS.
struct User(Option<(String, Secret)>);

impl Serialize for User {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        if let Some((certificate, key)) = &self.0 {
            map.serialize_entry("client-certificate-data", certificate)?;
            map.serialize_entry("client-key-data", &key.text())?;
        }
        map.end()
    }
}

#[derive(Serialize)]
struct Context<'a> {
    cluster: &'a str,
    user: &'static str,
}

/// `GET /v1/clusters/{cluster}/kubeconfig`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let access = operations::access(call).await?;
    Ok(Reply::ok(&config(&access))?.with(header::CACHE_CONTROL, "no-store"))
}

fn config(access: &Access) -> Config<'_> {
    let name = access.cluster.wanted.name.as_str();
    let certified = access.certified.as_ref();
    let authority = certified.map(|(authority, _)| STANDARD.encode(authority));
    let user = certified.map(|(_, issued)| (STANDARD.encode(&issued.certificate_pem), Secret::from(STANDARD.encode(issued.key.pem()))));
    Config {
        api_version: "v1",
        kind: "Config",
        clusters: [Named { name, word: "cluster", value: Cluster { server: &access.api_address, authority } }],
        users: [Named { name: USER, word: "user", value: User(user) }],
        contexts: [Named { name, word: "context", value: Context { cluster: name, user: USER } }],
        current_context: name,
        preferences: Nothing {},
    }
}
