//! `[drivers.attach]`, and the address ranges of `api.manifest_allow`.

use std::path::Path;

use drivers_attach as attach;
use drivers_engines::kubernetes::kubeconfig;
use manifest::{AddressPolicy, parse_range};

use super::{Error, Reader};

impl Reader<'_> {
    /// Each entry is `name=file`; an empty list disables the driver.
    pub(super) fn attach(&self, key: &str) -> Result<Option<attach::Settings>, Error> {
        let allow_privileged = self.flag("drivers.attach.allow_privileged")?;
        let mut settings = attach::Settings { allow_privileged, ..attach::Settings::default() };
        for entry in self.list(key)? {
            let Some((name, path)) =
                entry.split_once('=').filter(|(name, path)| !name.is_empty() && !path.is_empty())
            else {
                return Err(self
                    .invalid(key, "must be a list of strings such as \"lab=/etc/jeroboam/lab.kubeconfig\""));
            };
            let server =
                kubeconfig::read(Path::new(path)).map_err(|error| self.invalid(key, &error.to_string()))?;
            settings.servers.insert(name.to_owned(), server);
        }
        Ok((!settings.servers.is_empty()).then_some(settings))
    }

    /// Reads a list of address ranges.
    pub(super) fn reach(&self, key: &str) -> Result<AddressPolicy, Error> {
        let ranges: Result<Vec<_>, _> = self.list(key)?.iter().map(|range| parse_range(range)).collect();
        ranges.map(|allowed| AddressPolicy { allowed }).map_err(|error| self.invalid(key, &error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use crate::base::config::{Config, Sources};

    #[test]
    fn pod_security_is_on_unless_it_is_turned_off() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let kubeconfig = "current-context: c\nclusters: [{name: k, cluster: {server: 'http://127.0.0.1:1'}}]\ncontexts: \
             [{name: c, context: {cluster: k}}]\n";
        std::fs::write(&file, kubeconfig).unwrap();
        let servers = format!("lab={}", file.path().display());
        let allowed = |more: &[(&str, &str)]| {
            let flags =
                [&[("peer.insecure", "true"), ("drivers.attach.kubeconfigs", servers.as_str())], more]
                    .concat();
            let flags =
                flags.into_iter().map(|(key, value)| (key.into(), value.into(), "--set".into())).collect();
            Config::load(&Sources { flags, ..Sources::default() })
                .unwrap()
                .drivers
                .attach
                .unwrap()
                .allow_privileged
        };
        assert!(!allowed(&[]));
        assert!(allowed(&[("drivers.attach.allow_privileged", "true")]));
    }
}
