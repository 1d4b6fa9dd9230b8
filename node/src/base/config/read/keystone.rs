//! `[keystone]`

use std::sync::Arc;

use openstack_client::{Account, Credentials, Password, Scope, User};

use super::{Error, Reader};
use crate::base::config::Keystone;

impl Reader<'_> {
    /// Returns `None` unless `keystone.auth_url` is set.
    pub(super) fn keystone(&self) -> Result<Option<Keystone>, Error> {
        let named = self.optional("keystone.auth_url", Self::url)?;
        let Some(auth_url) = named else { return Ok(None) };
        if self.is_set("api.tokens")? {
            return Err(
                self.invalid("api.tokens", "and keystone.auth_url exclude each other; remove one of them")
            );
        }
        let settings = api::KeystoneSettings {
            cache_ttl: self.duration("keystone.token_cache_ttl")?,
            grace: self.duration("keystone.grace")?,
            wait: self.duration("keystone.timeout")?,
        };
        Ok(Some(Keystone {
            advertised: self
                .optional("keystone.www_authenticate_uri", Self::url)?
                .unwrap_or_else(|| auth_url.clone()),
            auth_url,
            credentials: self.credentials()?,
            region: self.optional_text("keystone.region_name")?,
            interface: self
                .text("keystone.interface")?
                .parse()
                .map_err(|error: String| self.invalid("keystone.interface", &error))?,
            authorities: self
                .optional("keystone.cafile", |read, key| read.ca_file(key).map(String::into_bytes))?,
            settings,
        }))
    }

    fn credentials(&self) -> Result<Credentials, Error> {
        let text = |key: &str| self.optional_text(key);
        if let Some(id) = text("keystone.application_credential_id")? {
            let secret = self.secret(
                "keystone.application_credential_secret",
                "keystone.application_credential_secret_file",
            )?;
            return Ok(Credentials::Application { id, secret });
        }
        let hint = "must be given (or keystone.application_credential_id), so that tokens can be validated";
        let name = text("keystone.username")?.ok_or_else(|| self.invalid("keystone.username", hint))?;
        let project = text("keystone.project_name")?
            .ok_or_else(|| self.invalid("keystone.project_name", "must be given"))?;
        let realm = |id: &str, name: &str| {
            let named = self.text(name)?.to_owned();
            Ok::<_, Error>(
                text(id)?.map_or(openstack_client::DomainRef::Name(named), openstack_client::DomainRef::Id),
            )
        };
        let user =
            User::Name { name, domain: realm("keystone.user_domain_id", "keystone.user_domain_name")? };
        let domain = realm("keystone.project_domain_id", "keystone.project_domain_name")?;
        let password = self.password("keystone.password", "keystone.password_file")?;
        Ok(self.account(user, password, Scope::ProjectNamed { name: project, domain }))
    }

    /// As [`secret`](Self::secret), but its file is read again for each login.
    pub(super) fn password(&self, key: &str, file: &str) -> Result<Password, Error> {
        let secret = self.secret(key, file)?;
        let file = if self.is_set(key)? { None } else { self.path(file)? };
        Ok(Password::new(secret, file))
    }

    /// Sections with the same user and password share it, so that they back off together after a refusal.
    pub(super) fn account(&self, user: User, password: Password, scope: Scope) -> Credentials {
        let (User::Id(name) | User::Name { name, .. }) = &user;
        let mut known = self.passwords.borrow_mut();
        let same = known.iter().find(|(owner, known)| owner == name && **known == password);
        let shared = same.map_or_else(|| Arc::new(password), |(_, known)| Arc::clone(known));
        known.push((name.clone(), Arc::clone(&shared)));
        Credentials::Account(Account::new(user, shared, scope))
    }

    /// Reads a secret from `key`, or else from the file named by the key `file`.
    pub(super) fn secret(&self, key: &str, file: &str) -> Result<openstack_client::Secret, Error> {
        let from_file = self.optional(file, Self::password_file)?;
        let secret = self.optional_text(key)?.or(from_file);
        secret
            .map(openstack_client::Secret::new)
            .ok_or_else(|| self.invalid(file, &format!("must name a file with the secret (or set {key})")))
    }
}
