//! `[lookups]`

use api::LookupSettings;

use super::{Error, Reader};

impl Reader<'_> {
    /// Returns `None` if no service is listed or Keystone is not configured.
    pub(super) fn lookups(&self) -> Result<Option<LookupSettings>, Error> {
        let key = "lookups.services";
        let services = self.list(key)?.into_iter().map(|name| name.parse::<api::LookupService>());
        let services =
            services.collect::<Result<Vec<_>, String>>().map_err(|error| self.invalid(key, &error))?;
        let cache_ttl = self.duration("lookups.cache_ttl")?;
        let wait = self.duration("lookups.timeout")?;
        let check_cloud = self.flag("lookups.check_cloud")?;
        let default_port_policy = self.flag("lookups.default_port_policy")?;
        let settings = LookupSettings {
            services,
            cache_ttl,
            wait,
            check_cloud,
            default_port_policy,
            ..LookupSettings::default()
        };
        if !self.is_set("keystone.auth_url")? || settings.services.is_empty() {
            return Ok(None);
        }
        Ok(Some(settings))
    }
}
