//! Keystone trusts, which let a cluster act on its user's behalf.
//!
//! A trustee user without roles is created in a dedicated domain, and the cluster's user (the trustor)
//! delegates roles in one project to it. Both can be revoked at any time, and the trustor's password is never
//! involved.

use std::time::Duration;

use http::{Method, StatusCode};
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
    token::{Named, Token},
};

const TARGET: Target = Target::KEYSTONE;

/// Parameters of a new trust.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spec<'a> {
    /// The trustee's user ID.
    pub trustee: &'a str,
    /// Names of the delegated roles; keep them minimal.
    pub roles: &'a [&'a str],
}

#[derive(Debug, Deserialize)]
struct Trust {
    id: String,
    #[serde(default)]
    trustee_user_id: String,
    #[serde(default)]
    project_id: Option<String>,
    #[serde(default)]
    impersonation: bool,
    #[serde(default)]
    roles: Vec<Named>,
}

/// Creates a trustee and returns its ID. An existing user of this name (409) is adopted and gets this
/// password. Requires a session of the domain's administrator.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn trustee(
    session: &Session,
    domain: &str,
    name: &str,
    password: &Secret,
) -> Result<String, Error> {
    let body = json!({ "user": { "name": name, "domain_id": domain, "password": password.expose() } });
    let response = session.ask(TARGET, Method::POST, "/users", Some(&body), &[]).await?;
    if response.status != StatusCode::CONFLICT {
        return read_at::<Named>(TARGET.name, &ensure_success(TARGET.name, response)?, "user")
            .map(|user| user.id);
    }
    let user = named(session, domain, name).await?;
    let user = user.ok_or_else(|| {
        invalid_response(TARGET.name, "the trustee's name is taken, but no such user is listed")
    })?;
    let body = json!({ "user": { "password": password.expose() } });
    session.call(TARGET, Method::PATCH, &user_path(&user)?, Some(&body)).await?;
    // A new password revokes the tokens of the whole second in which it was set, those that are issued after
    // it included.
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(user)
}

/// Returns the ID of the trustee with this name, if it exists. Requires a session of the domain's
/// administrator.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn named(session: &Session, domain: &str, name: &str) -> Result<Option<String>, Error> {
    let path = format!("/users?name={}&domain_id={}", encoded(name), encoded(domain));
    let found: Vec<Named> = page::all(session, TARGET, &path, "users").await?;
    Ok(found.into_iter().find(|user| user.name == name).map(|user| user.id))
}

/// Finds or creates a trust from the session's user in the session's project, and returns its ID.
///
/// # Errors
/// Fails if the request fails or Keystone rejects it (404: the user lacks a role; 403: the token may not
/// create trusts, as with an application credential).
pub async fn delegate(session: &Session, spec: Spec<'_>) -> Result<String, Error> {
    let token = &session.granted().await?.token;
    // Older releases of Keystone accept an unrestricted application credential, so it is tried.
    match find_or_create(session, token, spec).await {
        Err(Error::Refused { service, status: 403, .. }) if token.application_credential.is_some() => {
            let message = "an application credential may not create trusts; authenticate with a password or \
                           single sign-on instead";
            Err(Error::Refused { service, status: 403, message: message.to_owned() })
        }
        result => result,
    }
}

/// Whether Keystone lets the session's token list its user's trusts. Since the fix for CVE-2026-43000, it
/// forbids every trust operation to application credentials, even to unrestricted ones.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn may_list(session: &Session) -> Result<bool, Error> {
    let path = trusts_path(&session.granted().await?.token.user.id);
    let response = session.ask(TARGET, Method::GET, &path, None, &[]).await?;
    if response.status == StatusCode::FORBIDDEN {
        Ok(false)
    } else {
        ensure_success(TARGET.name, response).map(|_| true)
    }
}

fn trusts_path(trustor: &str) -> String {
    format!("/OS-TRUST/trusts?trustor_user_id={}", encoded(trustor))
}

async fn find_or_create(session: &Session, token: &Token, spec: Spec<'_>) -> Result<String, Error> {
    let trustor = token.user.id.as_str();
    let project = token.project.as_ref().map(|project| project.id.as_str());
    let project = project
        .ok_or_else(|| Error::Settings("creating a trust requires a project-scoped token".to_owned()))?;
    // Do not also filter by trustee: Keystone would return the union.
    let found: Vec<Trust> = page::all(session, TARGET, &trusts_path(trustor), "trusts").await?;
    let fits = |trust: &Trust| {
        trust.trustee_user_id == spec.trustee
            && trust.project_id.as_deref() == Some(project)
            && trust.impersonation
    };
    for trust in found.iter().filter(|trust| fits(trust)) {
        if delegates(session, trust, spec.roles).await? {
            return Ok(trust.id.clone());
        }
    }
    create(session, trustor, project, spec, true).await
}

/// Creates a trust from the session's user, a service account, on behalf of `requester`, and returns its ID.
/// The trust does not end with the requester's account, and its tokens are the trustee's, so they cannot act
/// as the service account.
///
/// A repetition creates another trust, which is deleted with the trustee; a search would list the trusts of
/// all clusters.
///
/// # Errors
/// 403 unless the requester could have delegated the same roles in the same project. Also fails if a request
/// to Keystone does.
pub async fn delegate_for(session: &Session, requester: &Session, spec: Spec<'_>) -> Result<String, Error> {
    let own = &session.granted().await?.token;
    let theirs = &requester.granted().await?.token;
    let forbidden =
        |message: String| Err(Error::Refused { service: TARGET.name.to_owned(), status: 403, message });
    let Some(project) =
        own.project.as_ref().filter(|own| theirs.project.as_ref().is_some_and(|theirs| theirs.id == own.id))
    else {
        return forbidden("the requester's token is not scoped to the cluster's project".to_owned());
    };
    if let Some(role) =
        spec.roles.iter().find(|role| theirs.roles.iter().all(|granted| granted.name != **role))
    {
        return forbidden(format!(
            "the requester lacks the role {role}, which the cluster's trust delegates"
        ));
    }
    let is_limited = match &theirs.application_credential {
        Some(credential) => credential.restricted || !may_list(requester).await?,
        None => theirs.trust.is_some(),
    };
    if is_limited {
        return forbidden(
            "this token may not create trusts; authenticate with a password or single sign-on instead"
                .to_owned(),
        );
    }
    create(session, &own.user.id, &project.id, spec, false).await
}

async fn create(
    session: &Session,
    trustor: &str,
    project: &str,
    spec: Spec<'_>,
    impersonation: bool,
) -> Result<String, Error> {
    let roles: Vec<_> = spec.roles.iter().map(|role| json!({ "name": role })).collect();
    let body = json!({ "trust": {
        "trustor_user_id": trustor, "trustee_user_id": spec.trustee, "project_id": project,
        "impersonation": impersonation, "allow_redelegation": false, "roles": roles,
    } });
    session.make::<Trust>(TARGET, "/OS-TRUST/trusts", &body, "trust").await.map(|trust| trust.id)
}

/// Deletes a trust.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn revoke(session: &Session, trust: &str) -> Result<Removal, Error> {
    let Some(trust) = segment(trust) else { return Ok(Removal::Gone) };
    remove(session, &format!("/OS-TRUST/trusts/{trust}")).await
}

/// Deletes a trustee, which also deletes its trusts. Requires a session of the domain's administrator.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn delete_trustee(session: &Session, trustee: &str) -> Result<Removal, Error> {
    let Some(trustee) = segment(trustee) else { return Ok(Removal::Gone) };
    remove(session, &format!("/users/{trustee}")).await
}

/// Whether a trust still exists and delegates exactly these roles. Lists omit roles, so this fetches the
/// trust.
async fn delegates(session: &Session, trust: &Trust, roles: &[&str]) -> Result<bool, Error> {
    let Some(id) = segment(&trust.id) else { return Ok(false) };
    let full: Option<Trust> = session.find(TARGET, &format!("/OS-TRUST/trusts/{id}"), "trust").await?;
    let Some(full) = full else { return Ok(false) };
    Ok(full.roles.len() == roles.len()
        && full.roles.iter().all(|delegated| roles.contains(&delegated.name.as_str())))
}

async fn remove(session: &Session, path: &str) -> Result<Removal, Error> {
    let response = session.ask(TARGET, Method::DELETE, path, None, &[]).await?;
    Removal::of(TARGET, &response, Removal::Gone, &[])
}

fn user_path(id: &str) -> Result<String, Error> {
    let id = segment(id).ok_or_else(|| invalid_response(TARGET.name, "a user has no id"))?;
    Ok(format!("/users/{id}"))
}
