//! Nova (compute) calls: flavors, key pairs and volume attachments.

use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::json;

use crate::{
    error::Error,
    ident::{encoded, segment},
    page,
    removal::Removal,
    session::{Session, Target, ensure_success},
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
    Ok(session.find::<Pair>(Target::NOVA, &format!("/os-keypairs/{name}"), "keypair").await?.map(|pair| pair.public_key))
}

/// Returns the flavor with this ID, or else this name. Nova cannot look up by name, so this searches `GET /flavors/detail`.
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn flavor(session: &Session, ident: &str) -> Result<Option<Flavor>, Error> {
    let mut flavors: Vec<Flavor> = page::all(session, Target::NOVA, "/flavors/detail?", "flavors").await?;
    let by_id = flavors.iter().position(|flavor| flavor.id == ident);
    let index = by_id.or_else(|| flavors.iter().position(|flavor| flavor.name == ident));
    Ok(index.map(|index| flavors.swap_remove(index)))
}

/// Starts attaching a volume to a server: `POST /servers/{id}/os-volume_attachments`. The volume's status shows the progress.
///
/// # Errors
/// Fails if the request fails or Nova rejects it (404: unknown server; 409: server busy; 400: volume not available).
pub async fn attach(session: &Session, server: &str, volume: &str) -> Result<(), Error> {
    let body = json!({ "volumeAttachment": { "volumeId": volume } });
    session.call(Target::NOVA, Method::POST, &attachments(server), Some(&body)).await.map(|_| ())
}

/// Starts detaching a volume. Returns [`Removal::Gone`] if it is not attached or the server does not exist, and [`Removal::Held`] while
/// either is busy (409, 400).
///
/// # Errors
/// Fails if the request to Nova fails.
pub async fn detach(session: &Session, server: &str, volume: &str) -> Result<Removal, Error> {
    let Some(volume) = segment(volume) else { return Ok(Removal::Gone) };
    let response = session.ask(Target::NOVA, Method::DELETE, &format!("{}/{volume}", attachments(server)), None, &[]).await?;
    Removal::of(Target::NOVA, &response, Removal::Going, &[StatusCode::CONFLICT, StatusCode::BAD_REQUEST])
}

fn attachments(server: &str) -> String {
    format!("/servers/{}/os-volume_attachments", encoded(server))
}
