//! `[keystone]`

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

    fn credentials(&self) -> Result<openstack_client::Credentials, Error> {
        let text = |key: &str| self.optional_text(key);
        if let Some(id) = text("keystone.application_credential_id")? {
            let secret = self.secret(
                "keystone.application_credential_secret",
                "keystone.application_credential_secret_file",
            )?;
            return Ok(openstack_client::Credentials::Application { id, secret });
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
        Ok(openstack_client::Credentials::Password {
            user: openstack_client::User::Name {
                name,
                domain: realm("keystone.user_domain_id", "keystone.user_domain_name")?,
            },
            password: self.secret("keystone.password", "keystone.password_file")?,
            scope: openstack_client::Scope::ProjectNamed {
                name: project,
                domain: realm("keystone.project_domain_id", "keystone.project_domain_name")?,
            },
        })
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
