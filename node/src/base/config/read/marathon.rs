//! `[drivers.marathon]`

use drivers_core::{Access, Identity};

use super::{Error, Reader};

impl Reader<'_> {
    /// Each entry is `name=address` or `name=address,master,…`; an empty list disables the driver.
    pub(super) fn marathon(&self, key: &str) -> Result<Option<drivers_marathon::Settings>, Error> {
        let mut settings = drivers_marathon::Settings::default();
        let access = self.marathon_access()?;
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
                drivers_marathon::Server { address, masters: addresses.collect(), access: access.clone() },
            );
        }
        Ok((!settings.servers.is_empty()).then_some(settings))
    }

    fn marathon_access(&self) -> Result<Access, Error> {
        let authority = self.optional("drivers.marathon.ca_file", Self::ca_file)?;
        let Some(user) = self.optional_text("drivers.marathon.user")? else {
            return Ok(Access { authority, identity: Identity::Anonymous });
        };
        let password = self.optional("drivers.marathon.password_file", Self::password_file)?;
        let missing =
            || self.invalid("drivers.marathon.password_file", "must be set when drivers.marathon.user is");
        let password = password.ok_or_else(missing)?;
        Ok(Access { authority, identity: Identity::Password { user, password } })
    }
}
