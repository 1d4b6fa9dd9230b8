//! Keystone credentials and scopes: the body of `POST /v3/auth/tokens`.

use std::fmt;

use serde_json::{Value, json};
use zeroize::Zeroize as _;

use crate::account::Account;

/// A secret string, redacted in `Debug` and zeroized on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a string.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the plaintext.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl Drop for Secret {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

/// A domain, by id or by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DomainRef {
    /// By id.
    Id(String),
    /// By name.
    Name(String),
}

impl DomainRef {
    fn body(&self) -> Value {
        match self {
            Self::Id(id) => json!({ "id": id }),
            Self::Name(name) => json!({ "name": name }),
        }
    }
}

/// A user, by id or by name within a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum User {
    /// By id.
    Id(String),
    /// By name.
    Name {
        /// The name.
        name: String,
        /// Its domain.
        domain: DomainRef,
    },
}

impl User {
    fn body(&self) -> Value {
        match self {
            Self::Id(id) => json!({ "id": id }),
            Self::Name { name, domain } => json!({ "name": name, "domain": domain.body() }),
        }
    }
}

/// The scope of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Unscoped.
    None,
    /// A project by id.
    Project(String),
    /// A project by name within a domain.
    ProjectNamed {
        /// The name.
        name: String,
        /// Its domain.
        domain: DomainRef,
    },
    /// A whole domain.
    Domain(DomainRef),
    /// The whole deployment.
    System,
    /// A trust, by id.
    Trust(String),
}

impl Scope {
    fn body(&self) -> Option<Value> {
        Some(match self {
            Self::None => return None,
            Self::Project(id) => json!({ "project": { "id": id } }),
            Self::ProjectNamed { name, domain } => {
                json!({ "project": { "name": name, "domain": domain.body() } })
            }
            Self::Domain(domain) => json!({ "domain": domain.body() }),
            Self::System => json!({ "system": { "all": true } }),
            Self::Trust(id) => json!({ "OS-TRUST:trust": { "id": id } }),
        })
    }
}

/// An authentication method with its credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// By password.
    Password {
        /// The user.
        user: User,
        /// The password.
        password: Secret,
        /// The scope of the token.
        scope: Scope,
    },
    /// By the password of a service account.
    Account(Account),
    /// By an application credential, which implies its project.
    Application {
        /// Its id.
        id: String,
        /// Its secret.
        secret: Secret,
    },
    /// By an application credential that is given by name, which is unique only among those of its user.
    NamedApplication {
        /// Its name.
        name: String,
        /// Its owner.
        user: User,
        /// Its secret.
        secret: Secret,
    },
    /// By an existing token, such as that of a trustor or a CLI user.
    Token {
        /// The token.
        token: Secret,
        /// The scope of the new token.
        scope: Scope,
    },
}

impl Credentials {
    /// Returns the same login for the project with this ID; `None` if it is bound to its own.
    pub fn in_project(&self, project: &str) -> Option<Self> {
        let scope = Scope::Project(project.to_owned());
        match self {
            Self::Password { user, password, .. } => {
                Some(Self::Password { user: user.clone(), password: password.clone(), scope })
            }
            Self::Account(account) => Some(Self::Account(account.in_scope(scope))),
            _ => None,
        }
    }

    /// Returns the request body.
    pub(crate) fn body(&self) -> Value {
        let (identity, scope) = match self {
            Self::Password { user, password, scope } => {
                let mut user = user.body();
                if let Some(user) = user.as_object_mut() {
                    user.insert("password".to_owned(), json!(password.expose()));
                }
                (json!({ "methods": ["password"], "password": { "user": user } }), scope.body())
            }
            Self::Account(account) => {
                let user = account.user().clone();
                let password = account.password().first().clone();
                return Self::Password { user, password, scope: account.scope().clone() }.body();
            }
            Self::Application { id, secret } => {
                let body = json!({ "id": id, "secret": secret.expose() });
                (json!({ "methods": ["application_credential"], "application_credential": body }), None)
            }
            Self::NamedApplication { name, user, secret } => {
                let body = json!({ "name": name, "user": user.body(), "secret": secret.expose() });
                (json!({ "methods": ["application_credential"], "application_credential": body }), None)
            }
            Self::Token { token, scope } => {
                (json!({ "methods": ["token"], "token": { "id": token.expose() } }), scope.body())
            }
        };
        let mut auth = json!({ "identity": identity });
        if let (Some(scope), Some(auth)) = (scope, auth.as_object_mut()) {
            auth.insert("scope".to_owned(), scope);
        }
        json!({ "auth": auth })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_auth_method_has_its_request_body() {
        let user = User::Name { name: "jeroboam".to_owned(), domain: DomainRef::Id("default".to_owned()) };
        let scope =
            Scope::ProjectNamed { name: "service".to_owned(), domain: DomainRef::Name("Default".to_owned()) };
        let password = Credentials::Password { user, password: Secret::new("pw"), scope };
        assert_eq!(
            password.body(),
            json!({ "auth": {
                "identity": { "methods": ["password"], "password": {
                    "user": { "name": "jeroboam", "domain": { "id": "default" }, "password": "pw" },
                } },
                "scope": { "project": { "name": "service", "domain": { "name": "Default" } } },
            } })
        );
        let application = Credentials::Application { id: "i".to_owned(), secret: Secret::new("s") };
        assert_eq!(
            application.body(),
            json!({ "auth": { "identity": {
                "methods": ["application_credential"],
                "application_credential": { "id": "i", "secret": "s" },
            } } })
        );
        let token = Credentials::Token { token: Secret::new("t"), scope: Scope::Trust("x".to_owned()) };
        assert_eq!(token.body()["auth"]["scope"]["OS-TRUST:trust"]["id"], "x");
    }

    #[test]
    fn secrets_are_not_shown() {
        let application = Credentials::Application { id: "i".to_owned(), secret: Secret::new("hidden") };
        assert!(!format!("{application:?}").contains("hidden"));
    }
}
