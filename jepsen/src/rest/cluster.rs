//! Requests of the cluster API, for features that the bay API lacks: drivers, resizing, named nodes and
//! health.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::{Attempt, Request, Roster};
use crate::{Error, Wait};

/// Time limit for one member to return a cluster.
const LIMIT: Duration = Duration::from_secs(5);

/// Builds `POST /v1/clustertemplates`.
pub fn template(fields: Value, key: String) -> Request {
    Request::change(Method::POST, "/v1/clustertemplates", Some(fields), key)
}

/// Builds `POST /v1/clusters`.
pub fn create(fields: Value, key: String) -> Request {
    Request::change(Method::POST, "/v1/clusters", Some(fields), key)
}

/// Builds a resize to `nodes` that removes the nodes in `gone`.
pub fn resize(uuid: &str, nodes: usize, gone: &[String], key: String) -> Request {
    let body = if gone.is_empty() {
        json!({"node_count": nodes})
    } else {
        json!({"node_count": nodes, "nodes_to_remove": gone})
    };
    Request::change(Method::POST, format!("/v1/clusters/{uuid}/actions/resize"), Some(body), key).newest()
}

/// Builds `DELETE /v1/clusters/{uuid}`.
pub fn delete(uuid: &str, key: String) -> Request {
    Request::change(Method::DELETE, format!("/v1/clusters/{uuid}"), None, key)
}

/// Fetches a cluster from the first member that responds. Returns `None` if it does not exist.
pub async fn show(roster: &Roster, uuid: &str) -> Result<Option<Value>, Error> {
    let request = Request::get(format!("/v1/clusters/{uuid}")).newest();
    let mut last = "no member address is known".to_owned();
    for member in roster.all() {
        last = match member.send(&request, LIMIT).await {
            Attempt::Answered(reply) if reply.status == 200 => return Ok(Some(reply.body)),
            Attempt::Answered(reply) if reply.status == 404 => return Ok(None),
            other => other.to_string(),
        };
    }
    Err(Error::Setup(format!("failed to get cluster {uuid} from any member: {last}")))
}

/// Waits until a cluster has no operation in progress. Returns `None` if it is deleted.
pub async fn wait_until_idle(roster: &Roster, uuid: &str, limit: Duration) -> Result<Option<Value>, Error> {
    let is_idle = |shown: &Option<Value>| {
        shown.as_ref().is_none_or(|shown| !text(shown, "status").ends_with("_IN_PROGRESS"))
    };
    // All members may be away for a moment.
    let idle = async || Ok(show(roster, uuid).await.ok().filter(is_idle));
    Wait::every_ms(200, limit).find(&format!("cluster {uuid} to reach a final status"), idle).await
}

/// Returns a string field, or an empty string if it is missing.
pub fn text<'c>(shown: &'c Value, field: &str) -> &'c str {
    shown.get(field).and_then(Value::as_str).unwrap_or_default()
}
