//! What runs in a cluster may ask its cloud in its user's name: by a trust at Keystone, lent to a user that was made for this cluster alone.
//!
//! The trustee is made, and removed, by the administrator of a domain that is kept for such users; the trust is made with the token of who asked.
//! Both may be repeated: a trustee is looked for by its name, a trust by who has lent what to whom; and what is gone was taken back.

use std::{fmt, future::Future, sync::Arc, time::Duration};

use async_trait::async_trait;
use model::command::Lent;
use openstack::{Credentials, Error as Cause, Limits, Scope, Secret, Session, Transport, User, Wire, trust};

use crate::{error::Error, heat::Named, limit};

/// Bounds of one request.
const LIMITS: Limits = Limits { whole: Duration::from_secs(10), connect: Duration::from_secs(5), bytes: 4 << 20 };

/// What the machines of a cluster are told of its trust.
#[derive(Clone, PartialEq, Eq)]
pub struct Trust {
    /// Where they reach Keystone.
    pub auth_url: String,
    /// Who they are there.
    pub trustee_user_id: String,
    /// By which password.
    pub trustee_password: String,
    /// For what they ask for tokens.
    pub trust_id: String,
}

impl Trust {
    /// With which the cloud is asked in its lender's name.
    pub(crate) fn credentials(&self) -> Credentials {
        let (user, scope) = (User::Id(self.trustee_user_id.clone()), Scope::Trust(self.trust_id.clone()));
        Credentials::Password { user, password: Secret::new(&self.trustee_password), scope }
    }
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trust").field("trustee_user_id", &self.trustee_user_id).field("trust_id", &self.trust_id).finish_non_exhaustive()
    }
}

/// Lends clusters what they may do, and takes it back. Bound of each call: [`limit::PROVISION`].
#[async_trait]
pub trait Trusts: Send + Sync {
    /// Where the machines of clusters reach Keystone.
    fn public_url(&self) -> &str;

    /// Makes the trustee of this name, or adopts it with this password, and lends it roles of whoever holds this token.
    async fn lend(&self, trustee: &str, password: &str, token: &str) -> Result<Lent, Error>;

    /// Removes the trustee of this name with all that was lent to it; gone is success.
    async fn take_back(&self, trustee: &str) -> Result<(), Error>;
}

/// At which Keystone trusts are lent, by whom, and which roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Keystone's address.
    pub auth_url: String,
    /// The same as the machines of clusters reach it.
    pub public_url: String,
    /// The administrator of the domain of trustees, for that domain.
    pub administrator: Credentials,
    /// Names of the roles that are lent: as few as will do.
    pub roles: Vec<String>,
    /// Authorities that are trusted besides the system's, PEM.
    pub authorities: Option<Vec<u8>>,
}

/// The real ones.
#[derive(Debug)]
pub struct Keystone {
    settings: Settings,
    transport: Arc<dyn Transport>,
    administrator: Session,
}

impl Keystone {
    /// Opens nothing; errors are about the settings.
    pub fn new(mut settings: Settings) -> Result<Self, Error> {
        // Programs in machines take it as it is.
        let root = settings.public_url.trim_end_matches('/').trim_end_matches("/v3");
        settings.public_url = format!("{root}/v3");
        let wire = Wire::new(LIMITS, settings.authorities.as_deref()).map_err(|error| Error::Refused(error.to_string()))?;
        let transport: Arc<dyn Transport> = Arc::new(Named(wire));
        let administrator = Session::new(&settings.auth_url, settings.administrator.clone(), Arc::clone(&transport));
        Ok(Self { settings, transport, administrator })
    }

    /// The domain of trustees: the one that the administrator's token is for.
    async fn domain(&self) -> Result<String, Cause> {
        let granted = self.administrator.granted().await?;
        let domain = granted.token.domain.as_ref().map(|domain| domain.id.clone());
        domain.ok_or_else(|| Cause::Settings("the token of the trustees' administrator is for no domain".to_owned()))
    }

    async fn trustee(&self, name: &str, password: &str) -> Result<String, Cause> {
        trust::trustee(&self.administrator, &self.domain().await?, name, &Secret::new(password)).await
    }

    async fn remove(&self, name: &str) -> Result<(), Cause> {
        if let Some(trustee) = trust::named(&self.administrator, &self.domain().await?, name).await? {
            trust::dismiss(&self.administrator, &trustee).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Trusts for Keystone {
    fn public_url(&self) -> &str {
        &self.settings.public_url
    }

    async fn lend(&self, trustee: &str, password: &str, token: &str) -> Result<Lent, Error> {
        within(async {
            let made = self.trustee(trustee, password).await;
            let trustee_user_id = made.map_err(|error| Error::of_cloud("the trustee of the cluster could not be made", &error))?;
            let trustor = Session::guest(&self.settings.auth_url, Secret::new(token), None, Arc::clone(&self.transport));
            let roles: Vec<&str> = self.settings.roles.iter().map(String::as_str).collect();
            let lent = trust::lend(&trustor, trust::Wish { trustee: &trustee_user_id, roles: &roles }).await;
            let trust_id = lent.map_err(|error| Error::of_cloud("no trust could be lent with the token of who asked", &error))?;
            Ok(Lent { trustee_user_id, trust_id })
        })
        .await
    }

    async fn take_back(&self, trustee: &str) -> Result<(), Error> {
        within(async {
            self.remove(trustee).await.map_err(|error| Error::of_cloud("the trustee of the cluster could not be removed", &error))
        })
        .await
    }
}

/// Ends a call after its limit.
async fn within<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let silent = || Error::Timeout(format!("Keystone did not lend or take back a trust within {} s", limit::PROVISION.as_secs()));
    tokio::time::timeout(limit::PROVISION, call).await.unwrap_or_else(|_| Err(silent()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Class;

    #[test]
    fn what_may_work_later_is_told_from_what_will_not() {
        let refused = |status| Cause::Refused { service: "Keystone".to_owned(), status, message: "no".to_owned() };
        let lost = Cause::Lost { service: "Keystone".to_owned(), reason: "reset".to_owned() };
        let classes = [refused(403), refused(404), refused(503), Cause::Credentials("it has ended".to_owned()), lost];
        let classes = classes.map(|error| Error::of_cloud("it did not work", &error).class());
        assert_eq!(classes, [Class::Refused, Class::Refused, Class::Broken, Class::Refused, Class::Timeout]);
    }

    #[test]
    fn passwords_are_not_shown() {
        let trust = Trust {
            auth_url: "http://k".to_owned(),
            trustee_user_id: "u".to_owned(),
            trustee_password: "planted".to_owned(),
            trust_id: "t".to_owned(),
        };
        assert!(!format!("{trust:?}").contains("planted"));
    }
}
