//! Requests to Marathon's deployments API.
//!
//! Marathon runs 100 deployments at a time by default, for all its users. At that limit it refuses every
//! change of an app, even a deletion. Only cancelling a deployment still works.

use std::time::Duration;

use drivers_core::Error;
use http::Method;
use serde::Deserialize;

use super::{
    app::Identified,
    client::{Client, refused},
};

/// Backoff for a deployment that outlasts a call.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Deployment {
    id: String,
    affected_apps: Vec<String>,
}

/// Lists the deployments that affect a matching app. A removal's deployment outlives the app.
pub(super) async fn of(client: &Client, matches: impl Fn(&str) -> bool) -> Result<Vec<Identified>, Error> {
    let all: Vec<Deployment> = client.show("/v2/deployments").await?.unwrap_or_default();
    let affects = |deployment: &Deployment| deployment.affected_apps.iter().any(|app| matches(app));
    Ok(all.into_iter().filter(affects).map(|deployment| Identified { id: deployment.id }).collect())
}

/// Ends deployments without a rollback. Marathon goes on starting the tasks that they have requested.
pub(super) async fn cancel(client: &Client, deployments: &[Identified]) -> Result<(), Error> {
    for Identified { id } in deployments {
        let response =
            client.request(Method::DELETE, &format!("/v2/deployments/{id}?force=true"), None).await?;
        if !matches!(response.status.as_u16(), 200..=299 | 404) {
            return Err(refused(&response));
        }
    }
    Ok(())
}

/// Returns the error for deployments that outlast a call.
pub(super) fn still_running(deployments: &[Identified]) -> Error {
    let ids: Vec<&str> = deployments.iter().map(|one| one.id.as_str()).collect();
    Error::Busy {
        reason: format!("Marathon deployment {} is still in progress", ids.join(", ")),
        retry_after: RETRY_AFTER,
    }
}
