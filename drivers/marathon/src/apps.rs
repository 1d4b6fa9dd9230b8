//! Requests to Marathon's apps API, and the handling of deployment locks.
//!
//! A change starts a deployment that locks the app. Other changes get 409 until it ends, unless they use
//! `force`. We force only a deployment that was read together with the app's labels, and only if those show
//! that it belongs to a former owner or a finished operation. We wait for our own, and never touch a newer
//! owner's.
//!
//! Marathon has no compare-and-swap, so another change can slip in between the label check and the request.
//! Leases keep two owners from acting at once, and the next poll detects a late change.

use std::time::Duration;

use drivers_core::{Error, Mark, mark};
use http::Method;
use model::id::ClusterId;
use serde_json::Value;

use super::{
    app::{App, Many, One},
    client::{Client, is_deployment_limit, locks, refused},
    deployments, queue,
};

/// The resources to embed in app responses.
const EMBED: [&str; 4] = ["tasks", "counts", "deployments", "lastTaskFailure"];
/// Poll interval for a deployment.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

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

/// What a request does with a deployment of its own operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OwnDeployment {
    Await,
    /// For a request that ends the app's tasks: a deployment whose task cannot start would never end.
    Cancel,
}

/// Returns the app with this ID, if it exists.
pub(super) async fn find(client: &Client, id: &str) -> Result<Option<App>, Error> {
    let one: Option<One> = client.show(&format!("/v2/apps{id}?{}", embed("app"))).await?;
    let mut app = one.map(|one| one.app);
    queue::explain(client, app.as_mut_slice()).await?;
    Ok(app)
}

/// Lists the apps that match a label selector.
pub(super) async fn labelled(client: &Client, selector: &str) -> Result<Vec<App>, Error> {
    let many: Option<Many> = client.show(&format!("/v2/apps?label={selector}&{}", embed("apps"))).await?;
    Ok(many.map(|many| many.apps).unwrap_or_default())
}

/// Lists a cluster's apps.
pub(super) async fn of_cluster(client: &Client, cluster: ClusterId) -> Result<Vec<App>, Error> {
    let mut apps = labelled(client, &format!("{}%3D%3D{cluster}", mark::CLUSTER)).await?;
    queue::explain(client, &mut apps).await?;
    Ok(apps)
}

fn embed(noun: &str) -> String {
    EMBED.map(|part| format!("embed={noun}.{part}")).join("&")
}

/// Updates a freshly read app; omitted fields stay. It uses `PATCH`, because a late `PUT` would create a
/// deleted app again.
pub(super) async fn change(
    client: &Client,
    app: &App,
    mark: &Mark,
    own: OwnDeployment,
    body: &Value,
) -> Result<Outcome, Error> {
    request(client, app, mark, own, Method::PATCH, Some(body)).await
}

/// Deletes a freshly read app.
pub(super) async fn remove(client: &Client, app: &App, mark: &Mark) -> Result<Outcome, Error> {
    request(client, app, mark, OwnDeployment::Cancel, Method::DELETE, None).await
}

async fn request(
    client: &Client,
    app: &App,
    mark: &Mark,
    own: OwnDeployment,
    method: Method,
    body: Option<&Value>,
) -> Result<Outcome, Error> {
    app.check_epoch(mark)?;
    let may_cancel = app.is_locked() && (own == OwnDeployment::Cancel || app.yields_to(mark));
    // `force` is always given, because its default for a deletion is true.
    let path = |force: bool| format!("/v2/apps{}?force={force}", app.id);
    let mut response = client.request(method.clone(), &path(false), body).await?;
    if may_cancel {
        let are_known =
            locks(&response).is_some_and(|locks| locks.iter().all(|id| app.deployments.contains(id)));
        if are_known {
            response = client.request(method, &path(true), body).await?;
        } else if is_deployment_limit(&response) {
            deployments::cancel(client, &app.deployments).await?;
            response = client.request(method, &path(false), body).await?;
        }
    }
    match response.status.as_u16() {
        200..=299 => Ok(Outcome::Begun),
        404 => Ok(Outcome::Gone),
        _ if locks(&response).is_some() => Ok(Outcome::Locked),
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
