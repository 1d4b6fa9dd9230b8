//! Trusts at Keystone: what a cluster may do in its user's name.
//!
//! A user without rights of its own (the trustee) is made in a domain kept for such users; the cluster's user (the trustor) then lends it roles in
//! one project. Both can be taken back at any time, and neither is the user's password.

use std::time::Duration;

use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::json;

use crate::{
    credentials::Secret,
    error::Error,
    ident::{encoded, segment},
    page,
    removal::Removal,
    session::{Session, Target, accepted, garbage, read_at},
    token::Named,
};

const TARGET: Target = Target::KEYSTONE;

/// What is lent, to whom, in which project.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wish<'a> {
    /// The user who gets it.
    pub trustee: &'a str,
    /// Names of the roles that are lent, as few as will do.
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

/// Makes a trustee in a domain, or adopts the one of this name (409), whose password is then this one. The session is that of the domain's
/// administrator. Gives its id.
///
/// # Errors
/// Keystone refuses, or does not say.
pub async fn trustee(session: &Session, domain: &str, name: &str, password: &Secret) -> Result<String, Error> {
    let body = json!({ "user": { "name": name, "domain_id": domain, "password": password.expose() } });
    let answer = session.ask(TARGET, Method::POST, "/users", Some(&body), &[]).await?;
    if answer.status != StatusCode::CONFLICT {
        return read_at::<Named>(TARGET.name, &accepted(TARGET.name, answer)?, "user").map(|user| user.id);
    }
    let user = named(session, domain, name).await?;
    let user = user.ok_or_else(|| garbage(TARGET.name, "the name of a trustee is taken by nobody"))?;
    let body = json!({ "user": { "password": password.expose() } });
    session.call(TARGET, Method::PATCH, &user_path(&user)?, Some(&body)).await?;
    // A new password revokes the tokens of the whole second in which it was set, those that are issued after it included.
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(user)
}

/// The id of the trustee of this name, if there is one; the session is that of the domain's administrator.
///
/// # Errors
/// Keystone refuses, or does not say.
pub async fn named(session: &Session, domain: &str, name: &str) -> Result<Option<String>, Error> {
    let path = format!("/users?name={}&domain_id={}", encoded(name), encoded(domain));
    let found: Vec<Named> = page::all(session, TARGET, &path, "users").await?;
    Ok(found.into_iter().find(|user| user.name == name).map(|user| user.id))
}

/// Lends what the wish says, from the session's own user in the session's own project, or finds that it is lent. Gives the trust's id.
///
/// # Errors
/// Keystone refuses (a role that the user does not have: 404; a token that may lend nothing, such as one of an application credential: 403), or
/// does not say.
pub async fn lend(session: &Session, wish: Wish<'_>) -> Result<String, Error> {
    let granted = session.granted().await?;
    let trustor = granted.token.user.id.as_str();
    let project = granted.token.project.as_ref().map(|project| project.id.as_str());
    let project = project.ok_or_else(|| Error::Settings("a trust is for a project, and this token is for none".to_owned()))?;
    // Not by the trustee as well: Keystone then gives what is of either.
    let path = format!("/OS-TRUST/trusts?trustor_user_id={}", encoded(trustor));
    let found: Vec<Trust> = page::all(session, TARGET, &path, "trusts").await?;
    let fits = |trust: &Trust| trust.trustee_user_id == wish.trustee && trust.project_id.as_deref() == Some(project) && trust.impersonation;
    for trust in found.iter().filter(|trust| fits(trust)) {
        if lends(session, trust, wish.roles).await? {
            return Ok(trust.id.clone());
        }
    }
    let roles: Vec<_> = wish.roles.iter().map(|role| json!({ "name": role })).collect();
    let body = json!({ "trust": {
        "trustor_user_id": trustor, "trustee_user_id": wish.trustee, "project_id": project,
        "impersonation": true, "allow_redelegation": false, "roles": roles,
    } });
    session.make::<Trust>(TARGET, "/OS-TRUST/trusts", &body, "trust").await.map(|trust| trust.id)
}

/// Takes back what was lent.
///
/// # Errors
/// Keystone refuses, or does not say.
pub async fn take_back(session: &Session, trust: &str) -> Result<Removal, Error> {
    let Some(trust) = segment(trust) else { return Ok(Removal::Gone) };
    remove(session, &format!("/OS-TRUST/trusts/{trust}")).await
}

/// Removes a trustee, and with it what was lent to it: Keystone keeps no trust whose trustee is gone. The session is that of the domain's
/// administrator.
///
/// # Errors
/// Keystone refuses, or does not say.
pub async fn dismiss(session: &Session, trustee: &str) -> Result<Removal, Error> {
    let Some(trustee) = segment(trustee) else { return Ok(Removal::Gone) };
    remove(session, &format!("/users/{trustee}")).await
}

/// Whether a trust lends exactly these roles. Lists leave roles out, so it is asked for by itself; one that ended meanwhile lends nothing.
async fn lends(session: &Session, trust: &Trust, roles: &[&str]) -> Result<bool, Error> {
    let Some(id) = segment(&trust.id) else { return Ok(false) };
    let whole: Option<Trust> = session.find(TARGET, &format!("/OS-TRUST/trusts/{id}"), "trust").await?;
    let Some(whole) = whole else { return Ok(false) };
    Ok(whole.roles.len() == roles.len() && whole.roles.iter().all(|lent| roles.contains(&lent.name.as_str())))
}

async fn remove(session: &Session, path: &str) -> Result<Removal, Error> {
    let answer = session.ask(TARGET, Method::DELETE, path, None, &[]).await?;
    Removal::of(TARGET, &answer, Removal::Gone, &[])
}

fn user_path(id: &str) -> Result<String, Error> {
    let id = segment(id).ok_or_else(|| garbage(TARGET.name, "a user without an id"))?;
    Ok(format!("/users/{id}"))
}
