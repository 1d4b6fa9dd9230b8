//! Nova (compute) calls: servers, flavors, key pairs and volume attachments.

use std::collections::BTreeMap;

use http::{Method, StatusCode};
use input::percent::encoded;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    error::Error,
    ident::segment,
    page,
    removal::Removal,
    session::{Session, Target, ensure_success, read_at},
};

/// A server flavor.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Flavor {
    /// Its id.
    pub id: String,
    /// Its unique name.
    pub name: String,
    /// Root disk size in gigabytes; 0 means the image's size, or no disk.
    #[serde(default)]
    pub disk: u64,
    /// Its virtual CPUs.
    #[serde(default)]
    pub vcpus: u64,
    /// Its memory in MiB.
    #[serde(default)]
    pub ram: u64,
    /// Whether Nova refuses it for new servers.
    #[serde(rename = "OS-FLV-DISABLED:disabled", default)]
    pub is_disabled: bool,
    /// False if only some projects may use it.
    #[serde(rename = "os-flavor-access:is_public", default)]
    pub is_public: Option<bool>,
}

/// Returns a flavor's extra specs.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn extra_specs(session: &Session, flavor: &str) -> Result<BTreeMap<String, String>, Error> {
    let path = format!("/flavors/{}/os-extra_specs", encoded(flavor));
    Ok(session.find(Target::NOVA, &path, "extra_specs").await?.unwrap_or_default())
}

/// A server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Server {
    /// Its id.
    pub id: String,
    /// Its status, such as `ACTIVE` or `ERROR`.
    pub status: String,
    /// The running task, such as `deleting`.
    #[serde(rename = "OS-EXT-STS:task_state", default)]
    pub task: Option<String>,
    /// Its metadata.
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    /// An object with the image's `id`, or an empty string if the server boots from a volume.
    #[serde(default)]
    pub image: Value,
}

impl Server {
    /// Whether Nova would accept a change of its metadata.
    pub fn accepts_metadata(&self) -> bool {
        self.task.is_none() && ["ACTIVE", "PAUSED", "SUSPENDED", "SHUTOFF"].contains(&self.status.as_str())
    }
}

/// Lists the servers whose name starts with `prefix`, which is part of a regular expression. Nova leaves out
/// those of a cell that is down.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn servers(session: &Session, prefix: &str) -> Result<Vec<Server>, Error> {
    page::all(
        session,
        Target::NOVA,
        &format!("/servers/detail?name={}", encoded(&format!("^{prefix}"))),
        "servers",
    )
    .await
}

/// Returns a server by ID; `None` if it does not exist.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn server(session: &Session, id: &str) -> Result<Option<Server>, Error> {
    let Some(id) = segment(id) else { return Ok(None) };
    session.find(Target::NOVA, &format!("/servers/{id}"), "server").await
}

/// Starts deleting a server, which also frees its ports and volumes. A locked one is [`Removal::InUse`].
///
/// A request for a host that has just died stays in the host's queue. It takes effect when it is repeated
/// after Nova has marked the host as down; see also [`would_queue_deletion`].
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn delete_server(session: &Session, id: &str) -> Result<Removal, Error> {
    let Some(id) = segment(id) else { return Ok(Removal::Gone) };
    // On a cloud that defers deletions, a plain one would keep the ports and volumes attached.
    let forced = json!({"forceDelete": null});
    let mut response =
        session.ask(Target::NOVA, Method::POST, &format!("/servers/{id}/action"), Some(&forced), &[]).await?;
    if response.status == StatusCode::FORBIDDEN {
        response = session.ask(Target::NOVA, Method::DELETE, &format!("/servers/{id}"), None, &[]).await?;
    }
    Removal::of(Target::NOVA, &response, Removal::Going, &[StatusCode::CONFLICT, StatusCode::FORBIDDEN])
}

/// Starts shutting a server down.
///
/// # Errors
/// Fails if the request to Nova fails; with 409 if the server is locked, or is stopping already.
pub async fn stop_server(session: &Session, id: &str) -> Result<(), Error> {
    session
        .call(
            Target::NOVA,
            Method::POST,
            &format!("/servers/{}/action", encoded(id)),
            Some(&json!({"os-stop": null})),
        )
        .await
        .map(drop)
}

/// Whether the `nova-compute` of a server fails to answer a request for its console log. The guest may still
/// run.
///
/// # Errors
/// Fails if the request to Nova fails in another way.
pub async fn host_is_silent(session: &Session, id: &str) -> Result<bool, Error> {
    let Some(id) = segment(id) else { return Ok(false) };
    let body = json!({"os-getConsoleOutput": {"length": 1}});
    match session.ask(Target::NOVA, Method::POST, &format!("/servers/{id}/action"), Some(&body), &[]).await {
        Err(Error::TimedOut { .. }) => Ok(true),
        response => response.map(|response| {
            response.status.is_server_error() && response.status != StatusCode::NOT_IMPLEMENTED
        }),
    }
}

/// Whether the host of a server is silent, but not marked as down yet.
///
/// A deletion would then wait in the host's queue. When the host returns, it unbinds the ports that the
/// server had, even if they belong to another server by then. Tenants may not see a host's state, so two
/// requests without an effect reveal it: reading the console needs the host, and Nova checks that the host is
/// up before it rejects a resize to an unknown flavor with 400.
///
/// # Errors
/// Fails if a request to Nova fails, other than by the host's silence.
pub async fn would_queue_deletion(session: &Session, id: &str) -> Result<bool, Error> {
    if !host_is_silent(session, id).await? {
        return Ok(false);
    }
    let Some(id) = segment(id) else { return Ok(false) };
    let resize = json!({"resize": {"flavorRef": format!("no-such-flavor-{id}")}});
    let status = session
        .ask(Target::NOVA, Method::POST, &format!("/servers/{id}/action"), Some(&resize), &[])
        .await?
        .status;
    Ok(status == StatusCode::BAD_REQUEST || status.is_server_error())
}

/// Returns the last lines of a server's console log.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn console_log(session: &Session, id: &str, lines: u32) -> Result<String, Error> {
    let path = format!("/servers/{}/action", encoded(id));
    let body = json!({"os-getConsoleOutput": {"length": lines}});
    read_at(Target::NOVA.name, &session.call(Target::NOVA, Method::POST, &path, Some(&body)).await?, "output")
}

/// Returns the flavor with this ID or name. One that is disabled is not listed, but is still found by its ID.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn any_flavor(session: &Session, ident: &str) -> Result<Option<Flavor>, Error> {
    let Some(id) = segment(ident) else { return Ok(None) };
    match session.find(Target::NOVA, &format!("/flavors/{id}"), "flavor").await? {
        None => flavor(session, ident).await,
        found => Ok(found),
    }
}

#[derive(Deserialize)]
struct Zone {
    #[serde(rename = "zoneName")]
    name: Option<String>,
    #[serde(rename = "zoneState")]
    state: ZoneState,
}

#[derive(Deserialize)]
struct ZoneState {
    available: bool,
}

/// Returns the zones that have an enabled host. Nova lists one even if all its hosts are down.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn zones(session: &Session) -> Result<Vec<String>, Error> {
    let zones: Vec<Zone> =
        page::all(session, Target::NOVA, "/os-availability-zone?", "availabilityZoneInfo").await?;
    Ok(zones.into_iter().filter(|zone| zone.state.available).filter_map(|zone| zone.name).collect())
}

/// Whether [`any_flavor`] finds one.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn has_flavor(session: &Session, ident: &str) -> Result<bool, Error> {
    Ok(any_flavor(session, ident).await?.is_some())
}

/// Whether the session's user has a key pair of this name: `GET /os-keypairs/{name}`, 200 or 404.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn has_keypair(session: &Session, name: &str) -> Result<bool, Error> {
    let Some(name) = segment(name) else { return Ok(false) };
    let response = session.ask(Target::NOVA, Method::GET, &format!("/os-keypairs/{name}"), None, &[]).await?;
    if response.status == StatusCode::NOT_FOUND {
        return Ok(false);
    }
    ensure_success(Target::NOVA.name, response).map(|_| true)
}

/// Returns the public key of the session user's key pair with this name, if it exists.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn public_key(session: &Session, name: &str) -> Result<Option<String>, Error> {
    #[derive(Deserialize)]
    struct Pair {
        public_key: String,
    }
    let Some(name) = segment(name) else { return Ok(None) };
    Ok(session
        .find::<Pair>(Target::NOVA, &format!("/os-keypairs/{name}"), "keypair")
        .await?
        .map(|pair| pair.public_key))
}

/// Lists the flavors that the session's project may use; for an administrator, the public ones.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn flavors(session: &Session) -> Result<Vec<Flavor>, Error> {
    page::all(session, Target::NOVA, "/flavors/detail?", "flavors").await
}

/// Returns the flavor with this ID, or else this name. Nova cannot look up by name, so this searches
/// `GET /flavors/detail`.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn flavor(session: &Session, ident: &str) -> Result<Option<Flavor>, Error> {
    let mut flavors = flavors(session).await?;
    let by_id = flavors.iter().position(|flavor| flavor.id == ident);
    let index = by_id.or_else(|| flavors.iter().position(|flavor| flavor.name == ident));
    Ok(index.map(|index| flavors.swap_remove(index)))
}

/// Starts attaching a volume to a server: `POST /servers/{id}/os-volume_attachments`. The volume's status
/// shows the progress.
///
/// # Errors
/// Fails if the request fails or Nova rejects it (404: unknown server; 409: server busy; 400: volume not
/// available).
pub async fn attach(session: &Session, server: &str, volume: &str) -> Result<(), Error> {
    let body = json!({ "volumeAttachment": { "volumeId": volume } });
    session.call(Target::NOVA, Method::POST, &attachments(server), Some(&body)).await.map(|_| ())
}

/// Starts detaching a volume. Returns [`Removal::Gone`] if it is not attached or the server does not exist,
/// and [`Removal::InUse`] while either is busy (409, 400).
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn detach(session: &Session, server: &str, volume: &str) -> Result<Removal, Error> {
    let Some(volume) = segment(volume) else { return Ok(Removal::Gone) };
    let response = session
        .ask(Target::NOVA, Method::DELETE, &format!("{}/{volume}", attachments(server)), None, &[])
        .await?;
    Removal::of(Target::NOVA, &response, Removal::Going, &[StatusCode::CONFLICT, StatusCode::BAD_REQUEST])
}

fn attachments(server: &str) -> String {
    format!("/servers/{}/os-volume_attachments", encoded(server))
}
