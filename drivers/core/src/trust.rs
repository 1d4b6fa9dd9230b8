//! Keystone trusts, with which a cluster's nodes call OpenStack on behalf of its user.
//!
//! Each cluster has its own trustee user, which the administrator of a dedicated domain creates and deletes.
//! The trust is created with the requesting user's token, or with that of a driver's user. Both steps can be
//! repeated: a trustee is looked up by name, and takes all its trusts with it when it is deleted.

use std::{future::Future, sync::Arc, time::Duration};

use async_trait::async_trait;
use model::{cluster_secrets::trust::is_trustee, command::DelegatedTrust};
use openstack_client::{
    Credentials, Error as Cause, HttpTransport, Limits, Scope, Secret, Session, Transport, User, trust, users,
};

use crate::{caller::CallerTransport, error::Error, limit};

/// A Keystone token.
pub type Token = Secret;

const FROM_DRIVER: &str = "failed to create a trust from the driver's user";

/// Limits of one request.
const LIMITS: Limits =
    Limits { whole: Duration::from_secs(10), connect: Duration::from_secs(5), bytes: 4 << 20 };

/// The credentials with which a cluster's nodes use its trust.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("Trust({trustee_user_id:?}, {trust_id:?}, ..)")]
pub struct Trust {
    /// Keystone's URL as the nodes reach it.
    pub auth_url: String,
    /// The trustee's user ID.
    pub trustee_user_id: String,
    /// The trustee's password.
    pub trustee_password: String,
    /// The trust to which tokens are scoped.
    pub trust_id: String,
}

impl Trust {
    /// Returns credentials that act on behalf of the trustor.
    pub fn credentials(&self) -> Credentials {
        let user = User::Id(self.trustee_user_id.clone());
        let scope = Scope::Trust(self.trust_id.clone());
        Credentials::Password { user, password: Secret::new(&self.trustee_password), scope }
    }
}

/// The nodes of a new cluster that get its trust. Root on such a node can act as the cluster's user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Recipients {
    /// The masters if an add-on calls the cloud, and otherwise none.
    #[default]
    AsNeeded,
    /// The masters.
    Masters,
    /// All nodes.
    All,
}

impl std::str::FromStr for Recipients {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "needed" => Ok(Self::AsNeeded),
            "masters" => Ok(Self::Masters),
            "all" => Ok(Self::All),
            _ => Err("must be needed, masters or all".to_owned()),
        }
    }
}

/// Creates and revokes trusts. Timeout of each call: [`limit::PROVISION`].
#[async_trait]
pub trait Trusts: Send + Sync {
    /// Returns Keystone's URL as nodes reach it.
    async fn public_url(&self) -> Result<String, Error>;

    /// Creates the trustee, or adopts it and sets its password, and delegates to it roles of the user who
    /// holds `token`. With `trustor`, the token of a driver's user, that user delegates them instead,
    /// provided that the first one could.
    async fn delegate(
        &self,
        trustee: &str,
        password: &str,
        token: &str,
        trustor: Option<&Token>,
    ) -> Result<DelegatedTrust, Error>;

    /// Returns the optional roles that the user who holds `token` has.
    async fn optional_roles(&self, _token: &str) -> Result<Vec<String>, Error> {
        Ok(Vec::new())
    }

    /// As [`delegate`](Self::delegate) with a `trustor`, for a trust that was deferred.
    async fn delegate_deferred(
        &self,
        _trustee: &str,
        _password: &str,
        _optional_roles: &[String],
        _trustor: &Token,
    ) -> Result<DelegatedTrust, Error> {
        Err(Error::Refused("only Keystone creates deferred trusts".to_owned()))
    }

    /// Exempts the trustees of earlier releases from the cloud's rules for passwords, and returns their
    /// number. It has no timeout, because there may be thousands.
    async fn exempt_trustees(&self) -> Result<usize, Error> {
        Ok(0)
    }

    /// Deletes the trustee, and with it its trusts. A missing trustee is not an error.
    async fn revoke(&self, trustee: &str) -> Result<(), Error>;
}

/// The configuration of Keystone trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Keystone's address.
    pub auth_url: String,
    /// Keystone's address as nodes reach it; `None` for the catalog's public endpoint.
    pub public_url: Option<String>,
    /// Domain-scoped credentials of the trustee domain's administrator.
    pub administrator: Credentials,
    /// The names of the delegated roles; keep them minimal.
    pub roles: Vec<String>,
    /// Further roles, each of which is delegated if the cluster's user and the trustor have it.
    pub optional_roles: Vec<String>,
    /// CA certificates to trust besides the system's, as PEM.
    pub authorities: Option<Vec<u8>>,
}

/// Implements [`Trusts`] with Keystone.
#[derive(Debug)]
pub struct Keystone {
    settings: Settings,
    transport: Arc<dyn Transport>,
    administrator: Session,
}

impl Keystone {
    /// Creates the client without connecting. Fails if the settings are invalid.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        let wire = HttpTransport::new(LIMITS, settings.authorities.as_deref())
            .map_err(|error| Error::Refused(error.to_string()))?;
        Ok(Self::with_transport(settings, wire))
    }

    /// Creates the client on another transport, for simulations.
    pub fn with_transport(mut settings: Settings, wire: impl Transport) -> Self {
        // Programs on the nodes use this URL verbatim.
        settings.public_url = settings
            .public_url
            .map(|url| format!("{}/v3", url.trim_end_matches('/').trim_end_matches("/v3")));
        let transport: Arc<dyn Transport> = Arc::new(CallerTransport(wire));
        let administrator =
            Session::new(&settings.auth_url, settings.administrator.clone(), Arc::clone(&transport));
        Self { settings, transport, administrator }
    }

    /// Returns the trustee domain, which is the scope of the administrator's token.
    async fn domain(&self) -> Result<String, Cause> {
        let granted = self.administrator.granted().await?;
        let domain = granted.token.domain.as_ref().map(|domain| domain.id.clone());
        domain.ok_or_else(|| {
            Cause::Settings("the token of the trustee domain's administrator is not domain-scoped".to_owned())
        })
    }

    async fn trustee(&self, name: &str, password: &str) -> Result<String, Error> {
        let create = async {
            trust::trustee(&self.administrator, &self.domain().await?, name, &Secret::new(password)).await
        };
        create
            .await
            .map_err(|error| Error::from_openstack("failed to create the cluster's trustee user", &error))
    }

    fn guest(&self, token: Secret) -> Session {
        Session::guest(&self.settings.auth_url, token, None, Arc::clone(&self.transport))
    }

    async fn optional_roles_of(&self, user: &Session) -> Result<Vec<String>, Cause> {
        let token = &user.granted().await?.token;
        Ok(self.settings.optional_roles.iter().filter(|role| token.role(role).is_some()).cloned().collect())
    }

    /// Returns the optional roles that the driver's user may delegate for a requester.
    async fn authorize(&self, trustor: &Session, requester: &Session) -> Result<Vec<String>, Cause> {
        let own = trustor.granted().await?;
        trust::check_requester(&own.token, &requester.granted().await?.token, &names(&self.settings.roles))?;
        self.optional_roles_of(requester).await
    }

    async fn exempt(&self) -> Result<usize, Cause> {
        let mut trustees = users::of_domain(&self.administrator, &self.domain().await?).await?;
        trustees.retain(|user| is_trustee(&user.name) && !user.open_exemptions().is_empty());
        for trustee in &trustees {
            match users::exempt(&self.administrator, trustee).await {
                // Its cluster has been deleted meanwhile.
                Err(error) if error.status() == Some(404) => {}
                result => result?,
            }
        }
        Ok(trustees.len())
    }

    async fn remove(&self, name: &str) -> Result<(), Cause> {
        if let Some(trustee) = trust::named(&self.administrator, &self.domain().await?, name).await? {
            trust::delete_trustee(&self.administrator, &trustee).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Trusts for Keystone {
    async fn public_url(&self) -> Result<String, Error> {
        if let Some(url) = &self.settings.public_url {
            return Ok(url.clone());
        }
        let listed = self.administrator.public_auth_url().await;
        let listed = listed
            .map_err(|error| Error::from_openstack("failed to find Keystone's public endpoint", &error))?;
        Ok(listed.unwrap_or_else(|| self.administrator.auth_url().to_owned()))
    }

    async fn delegate(
        &self,
        trustee: &str,
        password: &str,
        token: &str,
        trustor: Option<&Token>,
    ) -> Result<DelegatedTrust, Error> {
        with_timeout(async {
            let requester = self.guest(Secret::new(token));
            if let Some(trustor) = trustor {
                let authorized = self.authorize(&self.guest(trustor.clone()), &requester).await;
                let roles = authorized.map_err(|error| Error::from_openstack(FROM_DRIVER, &error))?;
                return self.delegate_deferred(trustee, password, &roles, trustor).await;
            }
            let trustee_user_id = self.trustee(trustee, password).await?;
            let roles = &names(&self.settings.roles);
            let optional_roles = &names(&self.settings.optional_roles);
            let spec = trust::Spec { trustee: &trustee_user_id, roles, optional_roles };
            let trust_id = trust::delegate(&requester, spec).await.map_err(|error| {
                Error::from_openstack("failed to create a trust with the requesting user's token", &error)
            })?;
            Ok(DelegatedTrust { trustee_user_id, trust_id, ..DelegatedTrust::default() })
        })
        .await
    }

    async fn optional_roles(&self, token: &str) -> Result<Vec<String>, Error> {
        let roles = self.optional_roles_of(&self.guest(Secret::new(token))).await;
        roles.map_err(|error| Error::from_openstack("failed to read the requester's roles", &error))
    }

    async fn delegate_deferred(
        &self,
        trustee: &str,
        password: &str,
        optional_roles: &[String],
        trustor: &Token,
    ) -> Result<DelegatedTrust, Error> {
        with_timeout(async {
            let trustee_user_id = self.trustee(trustee, password).await?;
            let roles = &names(&self.settings.roles);
            let spec =
                trust::Spec { trustee: &trustee_user_id, roles, optional_roles: &names(optional_roles) };
            let delegated = trust::delegate_as_service(&self.guest(trustor.clone()), spec).await;
            let trust_id = delegated.map_err(|error| Error::from_openstack(FROM_DRIVER, &error))?;
            Ok(DelegatedTrust { trustee_user_id, trust_id, ..DelegatedTrust::default() })
        })
        .await
    }

    async fn exempt_trustees(&self) -> Result<usize, Error> {
        self.exempt().await.map_err(|error| Error::from_openstack("failed to update the trustees", &error))
    }

    async fn revoke(&self, trustee: &str) -> Result<(), Error> {
        with_timeout(async {
            self.remove(trustee)
                .await
                .map_err(|error| Error::from_openstack("failed to delete the cluster's trustee user", &error))
        })
        .await
    }
}

fn names(roles: &[String]) -> Vec<&str> {
    roles.iter().map(String::as_str).collect()
}

/// Runs `call` with a timeout.
async fn with_timeout<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let silent = || {
        Error::Timeout(format!(
            "Keystone did not create or revoke the trust within {} s",
            limit::PROVISION.as_secs()
        ))
    };
    tokio::time::timeout(limit::PROVISION, call).await.unwrap_or_else(|_| Err(silent()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Class;

    #[test]
    fn transient_errors_are_distinguished_from_permanent_ones() {
        let refused =
            |status| Cause::Refused { service: "Keystone".to_owned(), status, message: "no".to_owned() };
        let lost = Cause::Lost { service: "Keystone".to_owned(), reason: "reset".to_owned() };
        let classes =
            [refused(403), refused(404), refused(503), Cause::Credentials("it has ended".to_owned()), lost];
        let classes = classes.map(|error| Error::from_openstack("it did not work", &error).class());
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
