//! Requests that create, list and delete bays.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::{Endpoint, Request};
use crate::Error;

/// Time limit for a read.
const LIMIT: Duration = Duration::from_secs(15);

/// A bay in a list.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize)]
pub struct Bay {
    /// The bay's uuid.
    pub uuid: String,
    /// The bay's name.
    pub name: String,
    /// The status: `CREATE_COMPLETE`, …
    pub status: String,
}

/// A list and the log index it was served at.
#[derive(Clone, Debug, Default)]
pub struct Bays {
    /// The least index of the pages.
    pub served: u64,
    /// All bays.
    pub all: Vec<Bay>,
}

/// Builds `POST /v1/bays`.
pub fn create(name: &str, baymodel: &str, key: String) -> Request {
    let body = json!({"name": name, "baymodel_id": baymodel, "node_count": 1});
    Request::change(Method::POST, "/v1/bays", Some(body), key)
}

/// Builds `POST /v1/bays` with a creation timeout in minutes.
pub fn create_within(name: &str, baymodel: &str, minutes: u64, key: String) -> Request {
    let body = json!({"name": name, "baymodel_id": baymodel, "node_count": 1, "bay_create_timeout": minutes});
    Request::change(Method::POST, "/v1/bays", Some(body), key)
}

/// Builds `DELETE /v1/bays/{uuid}`.
pub fn delete(uuid: &str, key: String) -> Request {
    Request::change(Method::DELETE, format!("/v1/bays/{uuid}"), None, key)
}

/// Fetches the status of a bay.
pub async fn status(member: &Endpoint, bay: &str) -> Result<String, Error> {
    let reply = member.ask(&Request::get(format!("/v1/bays/{bay}")), LIMIT).await?;
    Ok(reply.body.get("status").and_then(Value::as_str).unwrap_or_default().to_owned())
}

/// Fetches all pages of one member's bay list.
pub async fn list(member: &Endpoint) -> Result<Bays, Error> {
    member.list("bays").await.map(|(all, served)| Bays { served, all })
}
