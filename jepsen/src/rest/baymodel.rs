//! Baymodels: the smallest durable object, used as set elements and as registers.
//!
//! One patch writes a register's value twice, as the name (`r-<value>`) and as the label `v`. A read with two
//! different values has seen a partial patch.

use reqwest::Method;
use serde_json::json;

use super::{Endpoint, Reply, Request};
use crate::{Error, check::sets::Listed};

/// Builds `POST /v1/baymodels`.
pub fn create(name: &str, value: u64, key: String) -> Request {
    let body = json!({
        "name": name,
        "image_id": "busybox",
        "keypair_id": "chaos",
        "coe": "swarm",
        "labels": {"v": value.to_string()},
    });
    Request::change(Method::POST, "/v1/baymodels", Some(body), key)
}

/// Builds `GET /v1/baymodels/{uuid}`.
pub fn read(uuid: &str) -> Request {
    Request::get(format!("/v1/baymodels/{uuid}"))
}

/// Builds a patch that sets both fields of the register, conditional on `expect` if given.
pub fn write(uuid: &str, value: u64, expect: Option<u64>, key: String) -> Request {
    let body = json!([
        {"op": "replace", "path": "/name", "value": register_name(value)},
        {"op": "replace", "path": "/labels/v", "value": value.to_string()},
    ]);
    Request {
        if_match: expect,
        ..Request::change(Method::PATCH, format!("/v1/baymodels/{uuid}"), Some(body), key)
    }
}

/// Returns the name of a register with this value.
pub fn register_name(value: u64) -> String {
    format!("r-{value}")
}

/// Returns the uuid in a response.
pub fn uuid(reply: &Reply) -> Option<&str> {
    reply.body.get("uuid")?.as_str()
}

/// Returns the register's value from the name and from the label.
pub fn values(reply: &Reply) -> Option<(u64, u64)> {
    let name = reply.body.get("name")?.as_str()?.strip_prefix("r-")?.parse().ok()?;
    let label = reply.body.get("labels")?.get("v")?.as_str()?.parse().ok()?;
    Some((name, label))
}

/// Fetches all pages of one member's baymodel list.
pub async fn list(member: &Endpoint) -> Result<Vec<Listed>, Error> {
    Ok(member.list("baymodels").await?.0)
}
