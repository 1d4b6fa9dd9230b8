//! `[keystone] trustee_domain_…`: the trustee domain, its administrator, and the delegated roles.

use drivers_core::trust;
use openstack_client::{DomainRef, Scope, User};

use super::{Error, Reader};
use crate::base::config::Keystone;

impl Reader<'_> {
    /// Returns `None` unless a trustee domain is set.
    pub(super) fn trusts(&self, keystone: Option<&Keystone>) -> Result<Option<trust::Settings>, Error> {
        let Some(domain) = self.realm("keystone.trustee_domain")? else { return Ok(None) };
        let missing =
            || self.invalid("keystone.auth_url", "must be set when keystone.trustee_domain_name is");
        let keystone = keystone.ok_or_else(missing)?;
        let roles = self.list("keystone.trust_roles")?;
        if roles.is_empty() {
            return Err(self.invalid(
                "keystone.trust_roles",
                "must name a role: Keystone cannot create a trust without one",
            ));
        }
        let password = self.password(
            "keystone.trustee_domain_admin_password",
            "keystone.trustee_domain_admin_password_file",
        )?;
        Ok(Some(trust::Settings {
            auth_url: keystone.auth_url.clone(),
            public_url: self.optional("keystone.www_authenticate_uri", Self::url)?,
            administrator: self.account(self.administrator(&domain)?, password, Scope::Domain(domain)),
            roles,
            optional_roles: self.list("keystone.optional_trust_roles")?,
            authorities: keystone.authorities.clone(),
        }))
    }

    /// Reads the trustee domain's administrator, who belongs to that domain unless another is set.
    fn administrator(&self, trustees: &DomainRef) -> Result<User, Error> {
        if let Some(id) = self.optional_text("keystone.trustee_domain_admin_id")? {
            return Ok(User::Id(id));
        }
        let key = "keystone.trustee_domain_admin_name";
        let name = self
            .optional_text(key)?
            .ok_or_else(|| self.invalid(key, "must be given together with keystone.trustee_domain_name"))?;
        let domain = self.realm("keystone.trustee_domain_admin_domain")?.unwrap_or_else(|| trustees.clone());
        Ok(User::Name { name, domain })
    }

    /// Reads a domain; its ID takes precedence over its name.
    fn realm(&self, key: &str) -> Result<Option<DomainRef>, Error> {
        let id = self.optional_text(&format!("{key}_id"))?.map(DomainRef::Id);
        let name = self.optional_text(&format!("{key}_name"))?.map(DomainRef::Name);
        Ok(id.or(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::config::{Config, Sources};

    fn load(flags: &[(&str, &str)]) -> Result<Option<trust::Settings>, String> {
        let common = [
            ("peer.insecure", "true"),
            ("keystone.auth_url", "http://k:5000"),
            ("keystone.username", "jeroboam"),
            ("keystone.password", "pw"),
        ];
        let flags =
            common.iter().chain(flags).map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()));
        Config::load(&Sources { flags: flags.collect(), ..Sources::default() })
            .map(|config| config.drivers.trusts)
            .map_err(|error| error.0)
    }

    #[test]
    fn trusts_need_a_domain_and_its_admin() {
        assert_eq!(load(&[]).unwrap(), None);
        let mut flags = vec![("keystone.trustee_domain_name", "trustees")];
        assert!(
            load(&flags)
                .unwrap_err()
                .contains("keystone.trustee_domain_admin_password_file must name a file")
        );
        flags.push(("keystone.trustee_domain_admin_password", "geheim"));
        assert!(load(&flags).unwrap_err().contains("keystone.trustee_domain_admin_name must be given"));
        flags.push(("keystone.trustee_domain_admin_name", "keeper"));
        let settings = load(&flags).unwrap().unwrap();
        assert_eq!(
            (settings.roles.as_slice(), settings.auth_url.as_str()),
            (["member".to_owned()].as_slice(), "http://k:5000")
        );
        assert!(!format!("{settings:?}").contains("geheim"));
        let trustees = DomainRef::Name("trustees".to_owned());
        let user = User::Name { name: "keeper".to_owned(), domain: trustees.clone() };
        let openstack_client::Credentials::Account(account) = settings.administrator else {
            panic!("no password")
        };
        assert_eq!((account.user(), account.scope()), (&user, &Scope::Domain(trustees)));
        flags.push(("keystone.trust_roles", ""));
        assert!(load(&flags).unwrap_err().contains("keystone.trust_roles must name a role"));
    }
}
