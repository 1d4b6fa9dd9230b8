//! Requests for the containers of a bay.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use super::{Endpoint, Request, cluster::text};
use crate::{Error, check::inventory::Wanted};

/// Runs until it is stopped, then exits at once. The trap is needed because PID 1 ignores a SIGTERM without a
/// handler.
const COMMAND: &str = "sh -c 'trap \"exit 0\" TERM; while :; do sleep 0.2; done'";

/// Builds `POST /v1/containers` for a container that runs until it is stopped.
pub fn create(name: &str, bay: &str, image: &str, key: String) -> Request {
    let body = json!({"name": name, "image": image, "bay_uuid": bay, "command": COMMAND});
    Request::change(Method::POST, "/v1/containers", Some(body), key)
}

/// Builds `PUT /v1/containers/{uuid}/{action}`.
pub fn act(uuid: &str, action: &str, key: String) -> Request {
    Request::change(Method::PUT, format!("/v1/containers/{uuid}/{action}"), None, key)
}

/// Builds `DELETE /v1/containers/{uuid}`.
pub fn delete(uuid: &str, key: String) -> Request {
    Request::change(Method::DELETE, format!("/v1/containers/{uuid}"), None, key)
}

/// Fetches one member's list of a bay's containers.
pub async fn list(member: &Endpoint, bay: &str) -> Result<Vec<Wanted>, Error> {
    let request = Request::get(format!("/v1/containers?bay_ident={bay}"));
    let reply = member.ask(&request, Duration::from_secs(15)).await?;
    let rows = reply.body["containers"]
        .as_array()
        .ok_or_else(|| member.unexpected(&request, reply.body.to_string()))?;
    Ok(rows
        .iter()
        .map(|row| Wanted { uuid: text(row, "uuid").to_owned(), status: text(row, "status").to_owned() })
        .collect())
}
