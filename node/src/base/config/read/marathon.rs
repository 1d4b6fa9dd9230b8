//! `[drivers.marathon]`

use drivers_core::{Access, Identity};

use super::{Error, Reader};

impl Reader<'_> {
    /// Each entry is `name=address` or `name=address,master,…`; an empty list disables the driver.
    pub(super) fn marathon(&self, key: &str) -> Result<Option<drivers_marathon::Settings>, Error> {
        let mut settings = drivers_marathon::Settings::default();
        let access = Access {
            authority: self.optional("drivers.marathon.ca_file", Self::ca_file)?,
            identity: self.login("drivers.marathon.user", "drivers.marathon.password_file")?,
        };
        let master_identity =
            self.login("drivers.marathon.master_user", "drivers.marathon.master_password_file")?;
        for entry in self.list(key)? {
            let Some((name, addresses)) =
                entry.split_once('=').filter(|(name, addresses)| !name.is_empty() && !addresses.is_empty())
            else {
                let example = "lab=http://marathon:8080,master-1:5050,master-2:5050";
                return Err(self.invalid(key, &format!("must be a list of strings such as \"{example}\"")));
            };
            let mut addresses = addresses.split(',').map(|address| address.trim().to_owned());
            let address = addresses.next().unwrap_or_default();
            settings.servers.insert(
                name.to_owned(),
                drivers_marathon::Server {
                    address,
                    masters: addresses.collect(),
                    access: access.clone(),
                    master_identity: master_identity.clone(),
                },
            );
        }
        Ok((!settings.servers.is_empty()).then_some(settings))
    }

    fn login(&self, user_key: &str, password_key: &str) -> Result<Identity, Error> {
        let Some(user) = self.optional_text(user_key)? else { return Ok(Identity::Anonymous) };
        let password = self.optional(password_key, Self::password_file)?;
        let missing = || self.invalid(password_key, &format!("must be set when {user_key} is"));
        Ok(Identity::Password { user, password: password.ok_or_else(missing)? })
    }
}
