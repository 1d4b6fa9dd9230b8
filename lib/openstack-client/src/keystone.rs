//! Keystone (identity) calls: token validation and project lookup.

use http::{HeaderName, HeaderValue, Method, StatusCode};
use serde::Deserialize;

use crate::{
    error::Error,
    session::{KNOWS_ACCESS_RULES, Session, Target, read},
    token::{Envelope, Named, Token},
};

const SUBJECT: HeaderName = HeaderName::from_static("x-subject-token");

/// Validates a user's token; `None` if it is unknown, expired or revoked, or its project is disabled.
///
/// Sends `GET /v3/auth/tokens?nocatalog` with the session's own token. The caller must enforce the
/// token's [access rules](Token::access_rules).
///
/// # Errors
/// Fails if the request fails or Keystone rejects the session's own credentials.
pub async fn validate(session: &Session, subject: &str) -> Result<Option<Token>, Error> {
    examine(session, subject, "/auth/tokens?nocatalog").await
}

/// As [`validate`], but includes the token's catalog. The holder cannot always fetch that itself: by
/// Keystone's policy, a trustee that impersonates a user is not the token's subject.
///
/// # Errors
/// Fails if the request fails or Keystone rejects the session's own credentials.
pub async fn describe(session: &Session, subject: &str) -> Result<Option<Token>, Error> {
    examine(session, subject, "/auth/tokens").await
}

async fn examine(session: &Session, subject: &str, path: &str) -> Result<Option<Token>, Error> {
    let Ok(mut value) = HeaderValue::try_from(subject) else { return Ok(None) };
    value.set_sensitive(true);
    let headers = [(SUBJECT, value), KNOWS_ACCESS_RULES];
    let response = session.ask(Target::KEYSTONE, Method::GET, path, None, &headers).await?;
    let name = Target::KEYSTONE.name;
    match response.status {
        StatusCode::OK => read::<Envelope>(name, &response).map(|envelope| Some(envelope.token)),
        StatusCode::NOT_FOUND => Ok(None),
        // The service user lacks a role. That is a configuration error, not the caller's.
        StatusCode::FORBIDDEN => Err(Error::Credentials(
            "the service user may not validate tokens (give it the role admin or service)".to_owned(),
        )),
        status => Err(Error::Refused {
            service: name.to_owned(),
            status: status.as_u16(),
            message: status.to_string(),
        }),
    }
}

/// Returns the enabled projects in which the session's user has a role: `GET /v3/auth/projects`.
///
/// # Errors
/// Fails if the request fails or Keystone rejects the session's own credentials.
pub async fn own_projects(session: &Session) -> Result<Vec<Named>, Error> {
    #[derive(Deserialize)]
    struct Project {
        #[serde(flatten)]
        named: Named,
        enabled: bool,
    }
    let projects: Option<Vec<Project>> = session.find(Target::KEYSTONE, "/auth/projects", "projects").await?;
    Ok(projects
        .into_iter()
        .flatten()
        .filter(|project| project.enabled)
        .map(|project| project.named)
        .collect())
}

/// Whether a project exists: `GET /v3/projects/{id}`. On 403 it is assumed to exist.
///
/// # Errors
/// Fails if the request fails or Keystone rejects the session's own credentials.
pub async fn has_project(session: &Session, id: &str) -> Result<bool, Error> {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.');
    if id.is_empty() || !id.chars().all(plain) {
        return Ok(false); // not a valid project ID, and it could alter the request path
    }
    let response = session.ask(Target::KEYSTONE, Method::GET, &format!("/projects/{id}"), None, &[]).await?;
    match response.status {
        StatusCode::OK | StatusCode::FORBIDDEN => Ok(true),
        StatusCode::NOT_FOUND => Ok(false),
        status => Err(Error::Refused {
            service: Target::KEYSTONE.name.to_owned(),
            status: status.as_u16(),
            message: status.to_string(),
        }),
    }
}

/// Deletes an application credential, unless it is gone.
///
/// # Errors
/// Fails unless the session's user is `user` or an administrator.
pub async fn delete_application_credential(session: &Session, user: &str, id: &str) -> Result<(), Error> {
    let path = format!(
        "/users/{}/application_credentials/{}",
        input::percent::encoded(user),
        input::percent::encoded(id)
    );
    match session.call(Target::KEYSTONE, Method::DELETE, &path, None).await {
        Err(error) if error.status() != Some(404) => Err(error),
        _ => Ok(()),
    }
}
