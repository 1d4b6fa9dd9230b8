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
    users,
};

const TARGET: Target = Target::KEYSTONE;

/// Parameters of a new trust.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spec<'a> {
    /// The trustee's user ID.
    pub trustee: &'a str,
    /// Names of the delegated roles; keep them minimal.
    pub roles: &'a [&'a str],
    /// Further roles, each of which is delegated if the trustor has it.
    pub optional_roles: &'a [&'a str],
}

impl Spec<'_> {
    /// Returns the roles for this trustor, as the cloud spells them.
    fn roles_of<'a>(&'a self, trustor: &'a Token) -> Vec<&'a str> {
        let spelt = |name: &str| trustor.role(name).map(|role| role.name.as_str());
        // Keystone names a missing one.
        let required = self.roles.iter().map(|name| spelt(name).unwrap_or(name));
        let mut roles =
            Vec::from_iter(required.chain(self.optional_roles.iter().filter_map(|name| spelt(name))));
        roles.sort_unstable();
        roles.dedup();
        roles
    }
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
    let fields = json!({ "name": name, "domain_id": domain, "password": password.expose() });
    let response = users::write_exempt(session, Method::POST, "/users", fields).await?;
    if response.status != StatusCode::CONFLICT {
        return read_at::<Named>(TARGET.name, &ensure_success(TARGET.name, response)?, "user")
            .map(|user| user.id);
    }
    let user = named(session, domain, name).await?;
    let user = user.ok_or_else(|| {
        invalid_response(TARGET.name, "the trustee's name is taken, but no such user is listed")
    })?;
    let fields = json!({ "password": password.expose() });
    ensure_success(
        TARGET.name,
        users::write_exempt(session, Method::PATCH, &users::path(&user)?, fields).await?,
    )?;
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
    let project = project_of(token)?;
    // Do not also filter by trustee: Keystone would return the union.
    let found: Vec<Trust> = page::all(session, TARGET, &trusts_path(trustor), "trusts").await?;
    let fits = |trust: &Trust| {
        trust.trustee_user_id == spec.trustee
            && trust.project_id.as_deref() == Some(project)
            && trust.impersonation
    };
    let roles = spec.roles_of(token);
    for trust in found.iter().filter(|trust| fits(trust)) {
        if delegates(session, trust, &roles).await? {
            return Ok(trust.id.clone());
        }
    }
    create(session, token, spec, true).await
}

/// Creates a trust from the session's user, a service account, and returns its ID. The trust does not end
/// with a requester's account, and its tokens are the trustee's, so they cannot act as the service account.
///
/// A repetition creates another trust, which is deleted with the trustee; a search would list the trusts of
/// all clusters.
///
/// # Errors
/// Fails if a request to Keystone does.
pub async fn delegate_as_service(session: &Session, spec: Spec<'_>) -> Result<String, Error> {
    create(session, &session.granted().await?.token, spec, false).await
}

/// Checks that a service account may delegate these roles in its token's project on behalf of `requester`.
/// An unrestricted application credential is entitled, because it can create lasting credentials anyway.
///
/// # Errors
/// 403 with the reason.
pub fn check_requester(service: &Token, requester: &Token, roles: &[&str]) -> Result<(), Error> {
    let project = |token: &Token| token.project.as_ref().map(|project| project.id.clone());
    let message = if project(service).is_none() || project(service) != project(requester) {
        "the requester's token is not scoped to the cluster's project".to_owned()
    } else if let Some(role) = roles.iter().find(|role| requester.role(role).is_none()) {
        format!("the requester lacks the role {role}, which the cluster's trust delegates")
    } else if requester.is_limited() {
        "this token may not create trusts; authenticate with a password, single sign-on, or an unrestricted \
         application credential without access rules"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(Error::Refused { service: TARGET.name.to_owned(), status: 403, message })
}

fn project_of(trustor: &Token) -> Result<&str, Error> {
    let project = trustor.project.as_ref().map(|project| project.id.as_str());
    project.ok_or_else(|| Error::Settings("creating a trust requires a project-scoped token".to_owned()))
}

async fn create(
    session: &Session,
    token: &Token,
    spec: Spec<'_>,
    impersonation: bool,
) -> Result<String, Error> {
    let trustor = &token.user.id;
    let project = project_of(token)?;
    let roles = Vec::from_iter(spec.roles_of(token).into_iter().map(|role| json!({ "name": role })));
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
