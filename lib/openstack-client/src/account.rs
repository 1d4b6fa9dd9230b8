//! A service account, which needs tokens for many projects and for as long as the program runs.
//!
//! Its [`Password`] buys one unscoped token, and that token buys the scoped ones. A refused scope thus never
//! counts as a failed login, and is told apart from a wrong password.

use std::{sync::Arc, time::Duration};

use tokio::{sync::Mutex, time::Instant};

use crate::{
    credentials::{Credentials, DomainRef, Scope, Secret, User},
    error::Error,
    password::Password,
    rejection::{Cause, Place, Rejection},
    session::{Session, TokenCache},
    token::Token,
};

/// A user with a password, in one scope. The sessions of an account and of its clones share their token.
#[derive(Clone, Debug)]
pub struct Account {
    shared: Arc<Shared>,
    scope: Scope,
    pub(crate) token: TokenCache,
}

/// The part that all scopes share.
#[derive(Debug)]
struct Shared {
    user: User,
    password: Arc<Password>,
    unscoped: Mutex<Option<Arc<Unscoped>>>,
}

#[derive(Debug)]
struct Unscoped {
    token: Secret,
    /// The password that has bought it.
    password: Secret,
    asked: Instant,
    life: Duration,
}

impl Unscoped {
    /// A scoped token expires with the one that has bought it, so only a young one is used.
    fn is_young(&self) -> bool {
        self.asked.elapsed() < self.life / 4
    }

    fn is_usable(&self) -> bool {
        self.asked.elapsed() < self.life * 9 / 10
    }
}

impl PartialEq for Account {
    fn eq(&self, other: &Self) -> bool {
        self.user() == other.user() && self.password() == other.password() && self.scope == other.scope
    }
}

impl Eq for Account {}

impl Account {
    /// Creates an account without contacting Keystone.
    pub fn new(user: User, password: Arc<Password>, scope: Scope) -> Self {
        let shared = Arc::new(Shared { user, password, unscoped: Mutex::default() });
        Self { shared, scope, token: TokenCache::default() }
    }

    /// Returns its user.
    pub fn user(&self) -> &User {
        &self.shared.user
    }

    /// Returns its password.
    pub fn password(&self) -> &Password {
        &self.shared.password
    }

    /// Returns its scope.
    pub const fn scope(&self) -> &Scope {
        &self.scope
    }

    pub(crate) fn in_scope(&self, scope: Scope) -> Self {
        Self { shared: Arc::clone(&self.shared), scope, token: TokenCache::default() }
    }

    fn user_name(&self) -> &str {
        match self.user() {
            User::Id(name) | User::Name { name, .. } => name,
        }
    }

    fn with_password(&self, password: Secret, scope: Scope) -> Credentials {
        Credentials::Password { user: self.user().clone(), password, scope }
    }

    pub(crate) async fn log_in(&self, session: &Session) -> Result<(Secret, Token), Error> {
        let first = self.unscoped(session, None).await?;
        if let Some(scoped) = self.rescope(session, &first).await? {
            return Ok(scoped);
        }
        let second = self.unscoped(session, Some(&first)).await?;
        if let Some(scoped) = self.rescope(session, &second).await? {
            return Ok(scoped);
        }
        // A cloud may have turned off the login with a token. This password has just worked.
        match session.log_in(&self.with_password(second.password.clone(), self.scope.clone())).await {
            Err(Error::Credentials(message)) => Err(self.explain(session, &second, &message).await),
            result => result,
        }
    }

    /// Explains why a scope was refused to a password that has bought `unscoped`.
    async fn explain(&self, session: &Session, unscoped: &Unscoped, message: &str) -> Error {
        let place = match &self.scope {
            Scope::Project(id) => Place::Project(id.clone()),
            Scope::ProjectNamed { name, .. } => Place::OwnProject(name.clone()),
            Scope::Domain(DomainRef::Id(domain) | DomainRef::Name(domain)) => Place::Domain(domain.clone()),
            Scope::None | Scope::System | Scope::Trust(_) => return Error::Credentials(message.to_owned()),
        };
        match session.validate_own(&unscoped.token).await {
            Ok(_) => {
                Error::Rejected(Rejection { user: self.user_name().to_owned(), cause: Cause::NoRole(place) })
            }
            // The password has changed in the meantime.
            Err(Error::Credentials(_)) => Error::Rejected(self.password().refused(self.user_name(), message)),
            Err(error) => error,
        }
    }

    /// `None` if the token has been revoked, or the scope is refused.
    async fn rescope(
        &self,
        session: &Session,
        unscoped: &Unscoped,
    ) -> Result<Option<(Secret, Token)>, Error> {
        let credentials = Credentials::Token { token: unscoped.token.clone(), scope: self.scope.clone() };
        match session.log_in(&credentials).await {
            Err(Error::Credentials(_) | Error::Refused { status: 404, .. }) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Returns an unscoped token other than `refused`.
    async fn unscoped(
        &self,
        session: &Session,
        refused: Option<&Arc<Unscoped>>,
    ) -> Result<Arc<Unscoped>, Error> {
        let mut current = self.shared.unscoped.lock().await;
        current.take_if(|current| refused.is_some_and(|refused| Arc::ptr_eq(current, refused)));
        if let Some(young) = current.as_ref().filter(|current| current.is_young()) {
            return Ok(Arc::clone(young));
        }
        let log_in = |password: Secret| async move {
            let asked = Instant::now();
            let (token, description) =
                session.log_in(&self.with_password(password.clone(), Scope::None)).await?;
            Ok(Unscoped { token, password, asked, life: description.life() })
        };
        match self.shared.password.try_with(self.user_name(), log_in).await {
            Ok(new) => Ok(Arc::clone(current.insert(Arc::new(new)))),
            // The tokens of a locked user stay valid, and so leave an operator some time.
            Err(error @ Error::Rejected(_)) => current.clone().filter(|old| old.is_usable()).ok_or(error),
            Err(error) => Err(error),
        }
    }
}
