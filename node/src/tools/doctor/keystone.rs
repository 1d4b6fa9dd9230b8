//! Checks that Keystone accepts the service credentials and lets them validate tokens. Without Keystone,
//! checks the token file.

use std::{path::Path, sync::Arc};

use api::Tokens;
use openstack_client::{Credentials, Error, Granted, Session, Token, User, users};

use super::Finding;
use crate::{base::config, server::identity, tools::import::printable};

const CHECK: &str = "keystone";

/// Either of these roles lets a service validate tokens.
const VALIDATING: [&str; 2] = ["admin", "service"];

/// Gets the token that all further checks need. `section` is the configuration section of the credentials.
pub(super) async fn authenticate(session: &Session, section: &str) -> Result<Arc<Granted>, Finding> {
    session.granted().await.map_err(|error| {
        let cure = match error {
            Error::Credentials(_) => {
                format!(
                    "correct the user, its password and its project (or the application credential) in \
                     [{section}]"
                )
            }
            _ => format!(
                "check that {} ({section}.auth_url) is Keystone's URL and is reachable from this host",
                session.auth_url()
            ),
        };
        refused(CHECK, &error, &cure)
    })
}

/// Reports a failed call. `cure` applies unless Keystone's refusal has a remedy of its own.
pub(super) fn refused(about: &'static str, error: &Error, cure: &str) -> Finding {
    match error {
        Error::Rejected(rejection) => Finding::fail(about, rejection.reason(), rejection.remedy()),
        _ => Finding::fail(about, printable(&error.to_string()), cure),
    }
}

/// Whether the credentials name the token's user.
pub(super) fn is_user(credentials: &Credentials, token: &Token) -> bool {
    let Credentials::Account(account) = credentials else { return false };
    matches!(account.user(), User::Name { name, .. } if *name == token.user.name)
}

/// Returns the time at which the password of the session's user expires, unless it is known to be exempt.
pub(super) async fn password_expiry<'a>(session: &Session, token: &'a Token) -> Option<&'a str> {
    let date = token.user.password_expires_at.as_deref()?;
    let record = users::show(session, &token.user.id).await.ok().flatten();
    record.is_none_or(|record| record.can_expire()).then_some(date)
}

/// Checks that Keystone's rules for passwords will not stop the session's user one day.
pub(super) async fn password_rules(about: &'static str, session: &Session, token: &Token) -> Option<Finding> {
    if token.application_credential.is_some() {
        return None;
    }
    let user = &token.user.name;
    let cure = format!(
        "run `jeroboam setup`, or: openstack user set --ignore-password-expiry --ignore-lockout-failure-attempts \
         --ignore-change-password-upon-first-use {}",
        token.user.id
    );
    if let Some(date) = password_expiry(session, token).await {
        return Some(Finding::note(about, format!("the password of {user} expires at {date}"), cure));
    }
    let record = users::show(session, &token.user.id).await.ok()??;
    let found =
        format!("anyone can lock {user} with wrong passwords, if Keystone has lockout_failure_attempts");
    record.can_be_locked().then(|| Finding::note(about, found, cure))
}

/// Checks for a role that may validate tokens. Keystone itself would report its absence only during a user's
/// request.
pub(super) fn roles(token: &Token) -> Finding {
    let user = &token.user.name;
    let roles = token.roles.iter().map(|role| role.name.as_str()).collect::<Vec<_>>();
    if VALIDATING.iter().any(|role| token.role(role).is_some()) {
        return Finding::good(CHECK, format!("{user} may validate tokens"));
    }
    let project = token.project.as_ref().map_or("service", |project| project.name.as_str());
    let found =
        format!("{user} has only the roles {}, and may not validate other users' tokens", roles.join(", "));
    Finding::fail(CHECK, found, format!("openstack role add --user {user} --project {project} service"))
}

/// Checks the file of static tokens.
pub(super) fn tokens(config: &config::Api) -> Finding {
    match (&config.tokens, identity::tokens(config)) {
        (None, _) => Finding::fail(
            CHECK,
            "no authentication is configured, so every request is rejected",
            "set keystone.auth_url or api.tokens",
        ),
        (Some(file), Ok(tokens)) if tokens.is_empty() => {
            let found = format!("{} contains no token, so every request is rejected", file.display());
            Finding::note(CHECK, found, "add a token; `jeroboam config defaults` shows the format")
        }
        (Some(file), Ok(tokens)) => token_roles(file, &tokens, config.policy.as_deref()),
        (Some(_), Err(error)) => {
            Finding::fail(CHECK, error, "correct the file; `jeroboam config defaults` shows its format")
        }
    }
}

/// The user of a misspelt role sees only a 403. An invalid policy is another check's finding.
fn token_roles(file: &Path, tokens: &Tokens, policy: Option<&Path>) -> Finding {
    let unknown = Vec::from_iter(
        identity::rules(policy).map(|policy| tokens.unknown_roles(&policy)).unwrap_or_default(),
    );
    if unknown.is_empty() {
        return Finding::good(CHECK, format!("static tokens are read from {}", file.display()));
    }
    let found = format!("{} has roles that no policy rule names: {}", file.display(), unknown.join(", "));
    Finding::note(CHECK, found, "use admin, manager, member, reader, or a role that api.policy names")
}
