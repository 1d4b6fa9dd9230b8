//! The `token` object of Keystone's responses.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use serde::Deserialize;

use crate::{access_rule::AccessRule, catalog::Catalog, credentials::Secret};

/// A reference to a Keystone entity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Named {
    /// Its id.
    #[serde(default)]
    pub id: String,
    /// Its name.
    #[serde(default)]
    pub name: String,
}

/// A user or project, with its domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Owned {
    /// Its id.
    pub id: String,
    /// Its name.
    #[serde(default)]
    pub name: String,
    /// Its domain.
    #[serde(default)]
    pub domain: Named,
    /// When a user's password expires, in Keystone's notation.
    #[serde(default)]
    pub password_expires_at: Option<String>,
}

/// The identity and scope of a token.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Token {
    /// The token's user; the trustor for a trust with impersonation.
    pub user: Owned,
    /// The project, if it is project-scoped.
    pub project: Option<Owned>,
    /// The domain, if it is domain-scoped.
    pub domain: Option<Named>,
    /// Present if it is system-scoped.
    pub system: Option<System>,
    /// Roles in that scope, including implied ones.
    #[serde(default)]
    pub roles: Vec<Named>,
    /// The expiry time.
    pub expires_at: Timestamp,
    /// The issue time.
    pub issued_at: Timestamp,
    /// The trust it comes from.
    #[serde(rename = "OS-TRUST:trust")]
    pub trust: Option<Trust>,
    /// The application credential it comes from.
    pub application_credential: Option<Application>,
    /// Whether the project is Keystone's admin project.
    #[serde(default)]
    pub is_admin_project: Option<bool>,
    /// The service catalog; empty after a validation with `nocatalog`.
    #[serde(default)]
    pub catalog: Catalog,
}

/// The system scope of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct System {
    /// Whether it covers the whole deployment, the only system scope there is.
    #[serde(default)]
    pub all: bool,
}

/// The trust of a token (`OS-TRUST:trust`).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Trust {
    /// Its id.
    pub id: String,
}

/// The application credential of a token.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Application {
    /// Its id.
    pub id: String,
    /// Whether it is barred from creating credentials and trusts.
    #[serde(default)]
    pub restricted: bool,
    /// The only requests that it may send, if it has such rules.
    #[serde(default)]
    pub access_rules: Option<Vec<AccessRule>>,
}

impl Token {
    /// Returns one of its roles. Policies ignore the case of a role's name, and clouds differ in it.
    pub fn role(&self, name: &str) -> Option<&Named> {
        self.roles.iter().find(|role| role.name.eq_ignore_ascii_case(name))
    }

    /// Returns the access rules of its application credential.
    pub fn access_rules(&self) -> Option<&[AccessRule]> {
        self.application_credential.as_ref()?.access_rules.as_deref()
    }

    /// Whether its user has meant it to give no rights that outlast it or exceed its own.
    pub fn is_limited(&self) -> bool {
        let is_restricted =
            self.application_credential.as_ref().is_some_and(|credential| credential.restricted);
        is_restricted || self.access_rules().is_some() || self.trust.is_some()
    }

    /// Returns the token's total lifetime.
    pub fn life(&self) -> Duration {
        Duration::try_from(self.expires_at.duration_since(self.issued_at)).unwrap_or_default()
    }
}

/// A token with its secret.
#[derive(Clone, Debug)]
pub struct Granted {
    /// The value of `X-Auth-Token`.
    pub secret: Secret,
    /// Its identity and scope.
    pub token: Arc<Token>,
}

/// The body of Keystone's token responses.
#[derive(Deserialize)]
pub(crate) struct Envelope {
    pub(crate) token: Token,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keystone_token_response_is_parsed() {
        let text = r#"{"token": {"methods": ["password"],
            "user": {"domain": {"id": "default", "name": "Default"}, "id": "u1", "name": "alice",
                "password_expires_at": null},
            "audit_ids": ["x"], "expires_at": "2026-11-20T18:00:00.000000Z",
            "issued_at": "2026-11-20T17:00:00.000000Z",
            "project": {"domain": {"id": "default", "name": "Default"}, "id": "p1", "name": "alpha"},
            "is_domain": false, "roles": [{"id": "r1", "name": "member"}, {"id": "r2", "name": "reader"}]}}"#;
        let token = serde_json::from_str::<Envelope>(text).unwrap().token;
        assert_eq!(token.project.as_ref().unwrap().id, "p1");
        assert_eq!(token.roles.len(), 2);
        assert_eq!(token.life(), Duration::from_secs(3600));
        assert!(token.catalog.is_empty() && token.trust.is_none() && token.system.is_none());
    }
}
