//! Cinder (block storage) calls.
//!
//! Volume names are not unique, so a volume is found again by its metadata.

use std::collections::BTreeMap;

use http::{HeaderName, HeaderValue, Method, StatusCode};
use input::percent::encoded;
use serde::Deserialize;
use serde_json::json;

use crate::{
    error::Error,
    ident::segment,
    page,
    removal::Removal,
    session::{Session, Target, ensure_success, read},
};

const TARGET: Target = Target::CINDER;

/// A volume.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Volume {
    /// Its id.
    pub id: String,
    /// Its name.
    #[serde(default)]
    pub name: Option<String>,
    /// `creating`, `available`, `in-use`, `deleting`, `error`, and others.
    pub status: String,
    /// Size in gigabytes.
    pub size: u64,
    /// Its metadata.
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    /// The owning project, if Cinder reports it.
    #[serde(rename = "os-vol-tenant-attr:tenant_id", default)]
    pub project_id: Option<String>,
    /// The creation time, in a format that sorts chronologically.
    #[serde(default)]
    pub created_at: Option<String>,
    /// Its attachments to servers.
    #[serde(default)]
    pub attachments: Vec<Attachment>,
}

/// An attachment of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Attachment {
    /// The Nova server, if it is attached to one.
    #[serde(default)]
    pub server_id: Option<String>,
}

/// Parameters of a new volume.
#[derive(Clone, Copy, Debug)]
pub struct Spec<'a> {
    /// Its name.
    pub name: &'a str,
    /// Size in gigabytes.
    pub size: u64,
    /// Its type, by name or id; `None` for Cinder's default.
    pub volume_type: Option<&'a str>,
    /// Its availability zone; `None` lets Cinder choose.
    pub zone: Option<&'a str>,
    /// Metadata that identifies the volume.
    pub marks: &'a BTreeMap<String, String>,
}

/// Lists the project's volumes with this metadata entry.
///
/// # Errors
/// Fails if the request to Cinder fails.
pub async fn marked(session: &Session, key: &str, value: &str) -> Result<Vec<Volume>, Error> {
    let mut volumes =
        list(session, &format!("metadata={}", encoded(&json!({ key: value }).to_string()))).await?;
    // The results get deleted, so filter again in case the server ignores the query.
    volumes.retain(|volume| volume.metadata.get(key).is_some_and(|existing| existing == value));
    Ok(volumes)
}

/// Creates a volume. It starts as `creating`.
///
/// # Errors
/// Fails if the request fails or Cinder rejects it (413: over quota; 404: unknown type; 400: invalid size).
pub async fn create(session: &Session, spec: Spec<'_>) -> Result<Volume, Error> {
    let mut volume = json!({ "name": spec.name, "size": spec.size, "metadata": spec.marks });
    let optional = [("volume_type", spec.volume_type), ("availability_zone", spec.zone)];
    if let Some(volume) = volume.as_object_mut() {
        volume.extend(optional.into_iter().filter_map(|(key, value)| Some((key.to_owned(), json!(value?)))));
    }
    session.make(TARGET, "/volumes", &json!({ "volume": volume }), "volume").await
}

/// Lists all volumes of the project.
///
/// # Errors
/// Fails if the request to Cinder fails.
pub async fn all(session: &Session) -> Result<Vec<Volume>, Error> {
    list(session, "").await
}

/// Returns a volume by ID; `None` if it does not exist.
///
/// # Errors
/// Fails if the request to Cinder fails.
pub async fn show(session: &Session, id: &str) -> Result<Option<Volume>, Error> {
    let Some(id) = segment(id) else { return Ok(None) };
    session.find(TARGET, &format!("/volumes/{id}"), "volume").await
}

/// Returns Cinder's user message about a volume in error, if there is one.
///
/// # Errors
/// Fails if the request fails or Cinder predates the messages API.
pub async fn error_message(session: &Session, id: &str) -> Result<Option<String>, Error> {
    #[derive(Deserialize)]
    struct Answer {
        messages: Vec<Message>,
    }
    #[derive(Deserialize)]
    struct Message {
        resource_uuid: Option<String>,
        user_message: String,
    }
    let version =
        [(HeaderName::from_static("openstack-api-version"), HeaderValue::from_static("volume 3.5"))];
    let response = session
        .ask(TARGET, Method::GET, &format!("/messages?resource_uuid={}", encoded(id)), None, &version)
        .await?;
    let response: Answer = read(TARGET.name, &ensure_success(TARGET.name, response)?)?;
    let own = response.messages.into_iter().find(|message| message.resource_uuid.as_deref() == Some(id));
    Ok(own.map(|message| message.user_message))
}

/// Starts deleting a volume. One that is still attached (400) is [`Removal::InUse`].
///
/// # Errors
/// Fails if the request to Cinder fails.
pub async fn remove(session: &Session, id: &str) -> Result<Removal, Error> {
    let Some(encoded_id) = segment(id) else { return Ok(Removal::Gone) };
    let response = session.ask(TARGET, Method::DELETE, &format!("/volumes/{encoded_id}"), None, &[]).await?;
    // Cinder also returns 400 for a volume that is already being deleted.
    if response.status == StatusCode::BAD_REQUEST
        && show(session, id).await?.is_none_or(|volume| volume.status == "deleting")
    {
        return Ok(Removal::Going);
    }
    Removal::of(TARGET, &response, Removal::Going, &[StatusCode::BAD_REQUEST])
}

/// Whether the session may use a volume type with this ID or name.
///
/// # Errors
/// Fails if the request to Cinder fails.
pub async fn has_volume_type(session: &Session, ident: &str) -> Result<bool, Error> {
    #[derive(Deserialize)]
    struct VolumeType {
        id: String,
        name: Option<String>,
    }
    // An administrator then also gets the private types.
    let all: Vec<VolumeType> = page::all(session, TARGET, "/types?is_public=None", "volume_types").await?;
    Ok(all.iter().any(|found| found.id == ident || found.name.as_deref() == Some(ident)))
}

/// Lists the names of Cinder's availability zones, which need not be Nova's.
///
/// # Errors
/// Fails if the request to Cinder fails.
pub async fn zones(session: &Session) -> Result<Vec<String>, Error> {
    #[derive(Deserialize)]
    struct Zone {
        #[serde(rename = "zoneName")]
        name: String,
    }
    let zones: Vec<Zone> =
        page::all(session, TARGET, "/os-availability-zone?", "availabilityZoneInfo").await?;
    Ok(zones.into_iter().map(|zone| zone.name).collect())
}

async fn list(session: &Session, query: &str) -> Result<Vec<Volume>, Error> {
    page::all(session, TARGET, &format!("/volumes/detail?{query}"), "volumes").await
}
