//! Barbican (key manager) calls.
//!
//! Barbican identifies a secret by a URL. Only the ID in it is kept, so that our token is sent only to the
//! catalog's endpoint.

use http::{HeaderValue, Method, StatusCode, header};
use input::percent::encoded;
use serde::Deserialize;
use serde_json::json;

use crate::{
    credentials::Secret,
    error::Error,
    ident::segment,
    page,
    removal::Removal,
    session::{Session, Target, ensure_success, invalid_response, read_at},
};

const TARGET: Target = Target::BARBICAN;

/// The type of a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A certificate.
    Certificate,
    /// A private key.
    PrivateKey,
    /// Arbitrary text.
    Opaque,
}

impl Kind {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Certificate => "certificate",
            Self::PrivateKey => "private",
            Self::Opaque => "opaque",
        }
    }
}

#[derive(Deserialize)]
struct Row {
    #[serde(default)]
    name: Option<String>,
    #[serde(default)]
    created: String,
    #[serde(default)]
    secret_ref: String,
}

/// Returns the IDs of the project's secrets with this name, newest first. Barbican does not enforce unique
/// names.
///
/// # Errors
/// Fails if the request to Barbican fails.
pub async fn named(session: &Session, name: &str) -> Result<Vec<String>, Error> {
    // The default page size is 10, and the maximum 100.
    let path = format!("/secrets?name={}&limit=100", encoded(name));
    let found: Vec<Row> = page::all(session, TARGET, &path, "secrets").await?;
    // Barbican treats the name as a pattern.
    let mut ours = Vec::new();
    for row in found {
        if row.name.as_deref() == Some(name) {
            ours.push((row.created, id(&row.secret_ref)?));
        }
    }
    // Ties are broken by ID, so that all members see the same order.
    ours.sort_unstable();
    Ok(ours.into_iter().rev().map(|(_, id)| id).collect())
}

/// Stores a secret and returns its ID. Secrets are immutable, so use a name for one payload only and look it
/// up first.
///
/// # Errors
/// Fails if the request to Barbican fails.
pub async fn store(session: &Session, name: &str, kind: Kind, payload: &Secret) -> Result<String, Error> {
    let body = json!({
        "name": name,
        "secret_type": kind.as_str(),
        "payload": payload.expose(),
        "payload_content_type": "text/plain",
    });
    let response = session.call(TARGET, Method::POST, "/secrets", Some(&body)).await?;
    id(&read_at::<String>(TARGET.name, &response, "secret_ref")?)
}

/// Returns a secret's payload; `None` if the secret does not exist.
///
/// # Errors
/// Fails if the request to Barbican fails.
pub async fn payload(session: &Session, id: &str) -> Result<Option<Secret>, Error> {
    let Some(id) = segment(id) else { return Ok(None) };
    let text = [(header::ACCEPT, HeaderValue::from_static("text/plain"))];
    let response = session.ask(TARGET, Method::GET, &format!("/secrets/{id}/payload"), None, &text).await?;
    if response.status == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    let response = ensure_success(TARGET.name, response)?;
    let text = std::str::from_utf8(&response.body)
        .map_err(|_| invalid_response(TARGET.name, "the secret is not UTF-8 text"))?;
    Ok(Some(Secret::new(text)))
}

/// Deletes a secret.
///
/// # Errors
/// Fails if the request to Barbican fails.
pub async fn remove(session: &Session, id: &str) -> Result<Removal, Error> {
    let Some(id) = segment(id) else { return Ok(Removal::Gone) };
    let response = session.ask(TARGET, Method::DELETE, &format!("/secrets/{id}"), None, &[]).await?;
    Removal::of(TARGET, &response, Removal::Gone, &[])
}

/// Extracts the ID from a secret's URL.
fn id(address: &str) -> Result<String, Error> {
    let id = address.trim_end_matches('/').rsplit('/').next().and_then(segment);
    id.ok_or_else(|| invalid_response(TARGET.name, "a secret has no valid secret_ref"))
}
