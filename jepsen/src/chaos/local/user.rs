//! A client of a bay's API server that uses an issued kubeconfig and none of the product's code.

use std::{collections::BTreeSet, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use reqwest::{Certificate, Client, Identity};
use serde_json::Value;

use crate::Error;

/// Time limit for one request to the API server.
const ASKED: Duration = Duration::from_secs(20);

/// An API server client.
#[derive(Clone, Debug)]
pub(in crate::chaos) struct User {
    pub(in crate::chaos) client: Client,
    pub(in crate::chaos) server: String,
}

impl User {
    /// Takes the client certificate from one kubeconfig and the server from another. Each request opens a new
    /// connection, so that the certificate is verified again.
    pub(super) fn new(who: &Value, server: &Value) -> Result<Self, Error> {
        let text = |config: &Value, pointer: &str| {
            config.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned()
        };
        let data = |config, pointer| BASE64_STANDARD.decode(text(config, pointer)).map_err(failed);
        let own = [
            data(who, "/users/0/user/client-certificate-data")?,
            data(who, "/users/0/user/client-key-data")?,
        ]
        .concat();
        let authority =
            Certificate::from_pem(&data(server, "/clusters/0/cluster/certificate-authority-data")?)
                .map_err(failed)?;
        let client = Client::builder()
            .no_proxy()
            .timeout(ASKED)
            .http1_only()
            .pool_max_idle_per_host(0)
            .tls_certs_only([authority]);
        let client = client.identity(Identity::from_pem(&own).map_err(failed)?).build().map_err(failed)?;
        Ok(Self { client, server: text(server, "/clusters/0/cluster/server") })
    }

    /// Sends a GET below `/api/v1/` and returns status and body.
    pub(in crate::chaos) async fn get(&self, path: &str) -> Result<(u16, String), Error> {
        let answer =
            self.client.get(format!("{}/api/v1/{path}", self.server)).send().await.map_err(failed)?;
        Ok((answer.status().as_u16(), answer.text().await.map_err(failed)?))
    }

    /// Like [`Self::get`], but returns the body as JSON.
    pub(in crate::chaos) async fn json(&self, path: &str) -> Result<Value, Error> {
        serde_json::from_str(&self.get(path).await?.1).map_err(failed)
    }

    /// Returns whether the server is trusted and serves this user.
    pub(super) async fn is_served(&self) -> bool {
        matches!(self.get("namespaces/default").await, Ok((200, _)))
    }

    /// Returns one field of each item in a list.
    pub(super) async fn column(&self, path: &str, pointer: &str) -> Result<BTreeSet<String>, Error> {
        let listed = self.json(path).await?;
        let items = listed.get("items").and_then(Value::as_array).ok_or_else(|| failed(&listed))?;
        Ok(items.iter().filter_map(|item| item.pointer(pointer)?.as_str()).map(str::to_owned).collect())
    }
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Setup(format!("request to the bay's API server failed: {error}"))
}
