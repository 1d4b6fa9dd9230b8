//! Nova's calls: what machines are made with, and which volumes they have.

use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::json;

use crate::{
    error::Error,
    ident::{encoded, segment},
    page,
    removal::Removal,
    session::{Session, Target, accepted},
};

/// What a machine is like.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Flavor {
    /// Its id.
    pub id: String,
    /// Its name; no two have the same.
    pub name: String,
    /// Its root disk in gigabytes; 0: as large as the image, or none.
    #[serde(default)]
    pub disk: u64,
}

/// Whether the session's user has a key pair of this name: `GET /os-keypairs/{name}`, 200 or 404.
///
/// # Errors
/// Nova does not say.
pub async fn has_keypair(session: &Session, name: &str) -> Result<bool, Error> {
    let Some(name) = segment(name) else { return Ok(false) };
    let answer = session.ask(Target::NOVA, Method::GET, &format!("/os-keypairs/{name}"), None, &[]).await?;
    if answer.status == StatusCode::NOT_FOUND {
        return Ok(false);
    }
    accepted(Target::NOVA.name, answer).map(|_| true)
}

/// The public half of the session's user's key pair of this name, if there is one.
///
/// # Errors
/// Nova does not say.
pub async fn public_key(session: &Session, name: &str) -> Result<Option<String>, Error> {
    #[derive(Deserialize)]
    struct Pair {
        public_key: String,
    }
    let Some(name) = segment(name) else { return Ok(None) };
    Ok(session.find::<Pair>(Target::NOVA, &format!("/os-keypairs/{name}"), "keypair").await?.map(|pair| pair.public_key))
}

/// The flavor of this id or, if there is none, of this name. Nova finds one by its id only, so the list is looked through:
/// `GET /flavors/detail`, of those that the session's project may use.
///
/// # Errors
/// Nova does not say.
pub async fn flavor(session: &Session, ident: &str) -> Result<Option<Flavor>, Error> {
    let mut flavors: Vec<Flavor> = page::all(session, Target::NOVA, "/flavors/detail?", "flavors").await?;
    let by_id = flavors.iter().position(|flavor| flavor.id == ident);
    let place = by_id.or_else(|| flavors.iter().position(|flavor| flavor.name == ident));
    Ok(place.map(|place| flavors.swap_remove(place)))
}

/// Begins to attach a volume to a machine: `POST /servers/{id}/os-volume_attachments`, 200. How far it is the volume's status says.
///
/// # Errors
/// Nova refuses (no such machine: 404; the machine is at something else: 409; the volume is not free: 400), or does not say.
pub async fn attach(session: &Session, server: &str, volume: &str) -> Result<(), Error> {
    let body = json!({ "volumeAttachment": { "volumeId": volume } });
    session.call(Target::NOVA, Method::POST, &attachments(server), Some(&body)).await.map(|_| ())
}

/// Begins to take a volume off a machine; one that the machine does not have, or that of a machine that is gone, is off. While either is at something
/// else (409, 400), the volume is held.
///
/// # Errors
/// Nova refuses, or does not say.
pub async fn detach(session: &Session, server: &str, volume: &str) -> Result<Removal, Error> {
    let Some(volume) = segment(volume) else { return Ok(Removal::Gone) };
    let answer = session.ask(Target::NOVA, Method::DELETE, &format!("{}/{volume}", attachments(server)), None, &[]).await?;
    Removal::of(Target::NOVA, &answer, Removal::Going, &[StatusCode::CONFLICT, StatusCode::BAD_REQUEST])
}

fn attachments(server: &str) -> String {
    format!("/servers/{}/os-volume_attachments", encoded(server))
}
