//! `[drivers.heat]`

use drivers::heat;
use openstack::{Credentials, DomainRef, Scope, Secret, User};

use super::{Error, Reader};

impl Reader<'_> {
    pub(super) fn heat(&self, key: &str) -> Result<heat::Settings, Error> {
        let auth_url = self.text(key)?.trim();
        if !["http://", "https://"].iter().any(|scheme| auth_url.starts_with(scheme)) || !auth_url.trim_end_matches('/').ends_with("/v3") {
            return Err(self.invalid(key, "must be a Keystone URL including the version, such as https://cloud.example:5000/v3"));
        }
        let api_cidr = self.optional("drivers.heat.api_cidr", |read, key| Ok(read.text(key)?.trim().to_owned()))?;
        let missing = "must name the members' network, such as 10.1.0.0/24; cluster engines without TLS are reachable only from there";
        let certificates = |key| self.optional(key, |read, key| Ok(read.ca_file(key)?.into_bytes()));
        let authorities = certificates("drivers.heat.ca_file")?;
        let interface = self.text("drivers.heat.interface")?.parse();
        let trust_nodes = self.text("drivers.heat.trust_nodes")?.parse();
        Ok(heat::Settings {
            auth_url: auth_url.to_owned(),
            region: self.optional("drivers.heat.region", |read, key| Ok(read.text(key)?.to_owned()))?,
            interface: interface.map_err(|error: String| self.invalid("drivers.heat.interface", &error))?,
            credentials: self.cloud_credentials()?,
            tenant_projects: self.flag("drivers.heat.tenant_projects")?,
            trust_nodes: trust_nodes.map_err(|error: String| self.invalid("drivers.heat.trust_nodes", &error))?,
            node_authorities: certificates("drivers.heat.node_ca_file")?.or_else(|| authorities.clone()),
            authorities,
            poll: self.duration("drivers.heat.poll")?,
            api_cidr: api_cidr.ok_or_else(|| self.invalid("drivers.heat.api_cidr", missing))?,
            addons: self.optional("drivers.heat.addon_catalog", Self::addon_catalog)?.unwrap_or_default(),
        })
    }

    fn addon_catalog(&self, key: &str) -> Result<heat::addons::Catalog, Error> {
        let (path, text) = (self.text(key)?, self.file(key, input::read)?);
        heat::addons::Catalog::with_overrides(&text).map_err(|reason| self.invalid(key, &format!("{path}: {reason}")))
    }

    /// Reads an application credential, or else a user with a project.
    fn cloud_credentials(&self) -> Result<Credentials, Error> {
        let text = |key: &str| {
            let given = self.optional(key, |read, key| Ok(read.text(key)?.to_owned()))?;
            given.ok_or_else(|| self.invalid(key, "must be set when drivers.heat.auth_url is, unless an application credential is used"))
        };
        let secret = |key: &str| -> Result<Secret, Error> { Ok(Secret::new(self.optional(key, Self::password_file)?.unwrap_or_default())) };
        if let Some(id) = self.optional("drivers.heat.application_credential", |read, key| Ok(read.text(key)?.to_owned()))? {
            text("drivers.heat.application_credential_secret_file")?;
            return Ok(Credentials::Application { id, secret: secret("drivers.heat.application_credential_secret_file")? });
        }
        text("drivers.heat.password_file")?;
        Ok(Credentials::Password {
            user: User::Name { name: text("drivers.heat.user")?, domain: DomainRef::Name(text("drivers.heat.user_domain")?) },
            password: secret("drivers.heat.password_file")?,
            scope: Scope::ProjectNamed {
                name: text("drivers.heat.project")?,
                domain: DomainRef::Name(text("drivers.heat.project_domain")?),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Sources};

    fn load(flags: &[(&str, &str)]) -> Result<heat::Settings, String> {
        let common = [
            ("peer.insecure", "true"),
            ("drivers.heat.auth_url", "http://k:5000/v3"),
            ("drivers.heat.user", "jeroboam"),
            ("drivers.heat.password_file", "Cargo.toml"),
            ("drivers.heat.project", "service"),
            ("drivers.heat.api_cidr", "10.1.0.0/24"),
        ];
        let flags = common.iter().chain(flags).map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()));
        let config = Config::load(&Sources { flags: flags.collect(), ..Sources::default() });
        config.map(|config| config.drivers.heat.unwrap()).map_err(|error| error.0)
    }

    #[test]
    fn the_interface_is_public_unless_another_is_named() {
        assert_eq!(load(&[]).unwrap().interface, openstack::Interface::Public);
        assert_eq!(load(&[("drivers.heat.interface", "internal")]).unwrap().interface, openstack::Interface::Internal);
        assert!(load(&[("drivers.heat.interface", "private")]).unwrap_err().contains("drivers.heat.interface private is not a valid"));
    }

    #[test]
    fn the_add_on_catalog_is_validated_at_start() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let flags = [("drivers.heat.addon_catalog", file.path().to_str().unwrap())];
        std::fs::write(&file, "\u{feff}mirror: http://mirror.example\r\n").unwrap();
        assert_eq!(Ok(load(&flags).unwrap().addons), heat::addons::Catalog::with_overrides("mirror: http://mirror.example"));
        assert_ne!(load(&flags).unwrap().addons, load(&[]).unwrap().addons);
        std::fs::write(&file, "mirrors: []").unwrap();
        let error = load(&flags).unwrap_err();
        assert!(error.contains(&format!("drivers.heat.addon_catalog {}: unknown field `mirrors`", flags[0].1)), "{error}");
    }
}
