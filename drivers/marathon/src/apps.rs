//! Requests to Marathon's apps API, and the handling of deployment locks.
//!
//! A change starts a deployment that locks the app. Other changes get 409 until it ends, unless they use
//! `force`. We force only if the app's labels show that the deployment belongs to a former owner or a
//! finished operation. We wait for our own, and never touch a newer owner's.
//!
//! Marathon has no compare-and-swap, so another change can slip in between the label check and the request.
//! Leases keep two owners from acting at once, and the next poll detects a late change.

use std::time::Duration;

use drivers_core::{Error, Mark, mark};
use http::Method;
use serde::Deserialize;
use serde_json::Value;

use super::{
    app::{App, Identified, Many, One},
    client::{Client, locked, refused},
};

/// The resources to embed in app responses.
const EMBED: [&str; 4] = ["tasks", "counts", "deployments", "lastTaskFailure"];
/// Poll interval for a deployment.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Backoff for a deployment that outlasts a call.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The result of a change request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// A deployment has started.
    Begun,
    /// Another deployment must finish first.
    Locked,
    /// The app does not exist.
    Gone,
}

/// Returns the app with this ID, if it exists.
pub(super) async fn find(client: &Client, id: &str) -> Result<Option<App>, Error> {
    Ok(client.show::<One>(&format!("/v2/apps{id}?{}", embed("app"))).await?.map(|one| one.app))
}

/// Lists the apps that match a label selector.
pub(super) async fn labelled(client: &Client, selector: &str) -> Result<Vec<App>, Error> {
    let many: Option<Many> = client.show(&format!("/v2/apps?label={selector}&{}", embed("apps"))).await?;
    Ok(many.map(|many| many.apps).unwrap_or_default())
}

/// Lists a cluster's apps.
pub(super) async fn of_cluster(client: &Client, cluster: model::id::ClusterId) -> Result<Vec<App>, Error> {
    labelled(client, &format!("{}%3D%3D{cluster}", mark::CLUSTER)).await
}

fn embed(noun: &str) -> String {
    EMBED.map(|part| format!("embed={noun}.{part}")).join("&")
}

/// Partially updates a freshly read app; omitted fields stay.
pub(super) async fn change(client: &Client, app: &App, mark: &Mark, body: &Value) -> Result<Outcome, Error> {
    request(client, app, mark, Method::PUT, "partialUpdate=true", Some(body)).await
}

/// Replaces the definition of a freshly read app; omitted fields are reset.
pub(super) async fn redefine(
    client: &Client,
    app: &App,
    mark: &Mark,
    definition: &Value,
) -> Result<Outcome, Error> {
    request(client, app, mark, Method::PUT, "partialUpdate=false", Some(definition)).await
}

/// Deletes a freshly read app.
pub(super) async fn remove(client: &Client, app: &App, mark: &Mark) -> Result<Outcome, Error> {
    request(client, app, mark, Method::DELETE, "", None).await
}

async fn request(
    client: &Client,
    app: &App,
    mark: &Mark,
    method: Method,
    query: &str,
    body: Option<&Value>,
) -> Result<Outcome, Error> {
    app.check_epoch(mark)?;
    let path = format!("/v2/apps{}?{query}", app.id);
    let mut response = client.request(method.clone(), &path, body).await?;
    if locked(&response) && app.yields_to(mark) {
        response = client.request(method, &format!("{path}&force=true"), body).await?;
    }
    match response.status.as_u16() {
        200..=299 => Ok(Outcome::Begun),
        404 => Ok(Outcome::Gone),
        _ if locked(&response) => Ok(Outcome::Locked),
        _ => Err(refused(&response)),
    }
}

/// Creates an app.
pub(super) async fn create(client: &Client, definition: &Value) -> Result<Outcome, Error> {
    let response = client.request(Method::POST, "/v2/apps", Some(definition)).await?;
    match response.status.as_u16() {
        200..=299 => Ok(Outcome::Begun),
        // The ID is taken, possibly by an app that is still being deleted.
        409 => Ok(Outcome::Locked),
        _ => Err(refused(&response)),
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Deployment {
    id: String,
    affected_apps: Vec<String>,
}

/// Lists the deployments that affect a matching app. A removal's deployment outlives the app.
pub(super) async fn deployments(
    client: &Client,
    such: impl Fn(&str) -> bool,
) -> Result<Vec<Identified>, Error> {
    let all: Vec<Deployment> = client.show("/v2/deployments").await?.unwrap_or_default();
    let of = |one: &Deployment| one.affected_apps.iter().any(|app| such(app));
    Ok(all.into_iter().filter(of).map(|one| Identified { id: one.id }).collect())
}

/// Returns the error for deployments that outlast a call.
pub(super) fn still_deploying(deployments: &[Identified]) -> Error {
    let ids: Vec<&str> = deployments.iter().map(|one| one.id.as_str()).collect();
    Error::Busy {
        reason: format!("Marathon deployment {} is still in progress", ids.join(", ")),
        retry_after: RETRY_AFTER,
    }
}
