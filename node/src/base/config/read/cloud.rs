//! `[drivers.openstack]` and `[drivers.heat]`

use std::{collections::BTreeMap, num::NonZeroU32};

use drivers_cloud::{addons::Catalog, settings::Settings};
use drivers_core::trust::Recipients;
use labels::Mirror;
use openstack_client::{Credentials, DomainRef, Password, Scope, Secret, User};

use super::{Error, Reader};
use crate::base::config::Bucket;

impl Reader<'_> {
    pub(super) fn openstack(&self, _auth_url: &str) -> Result<drivers_openstack::Settings, Error> {
        let section = "drivers.openstack";
        let key = "drivers.openstack.api_url";
        let cloud = self.cloud(section, self.cloud_user(section, "")?)?;
        let url = self.text(key)?.trim().trim_end_matches('/').trim_end_matches("/v1");
        let is_valid = |uri: http::Uri| {
            uri.scheme_str() == Some("https")
                && uri.query().is_none()
                && uri.host().is_some_and(|host| !host.is_empty())
        };
        if !url.parse().is_ok_and(is_valid) || url.contains(['#', '@']) {
            return Err(self.invalid(
                key,
                "must be the https URL at which nodes reach this API, such as https://cloud.example:9511/v1",
            ));
        }
        let limit = |key| {
            self.number::<u32>(key, 1, 10_000).map(|limit| NonZeroU32::new(limit).unwrap_or(NonZeroU32::MIN))
        };
        Ok(drivers_openstack::Settings {
            cloud,
            join_url: format!("{url}/v1/join"),
            autoscaler_address: self.optional("autoscaler.advertise", Self::autoscaler_address)?,
            snapshots: self.optional("drivers.openstack.snapshot_store", Self::snapshot_store)?,
            tunnels: self.flag("drivers.openstack.tunnels")?,
            exempts_new_nodes: self.flag("drivers.openstack.exempt_new_nodes")?,
            registry_mirrors: self.registry_mirrors("drivers.openstack.registry_mirrors")?,
            boot_timeout: self.duration("drivers.openstack.boot_timeout")?,
            requests_per_second: limit("drivers.openstack.requests_per_second")?,
            concurrent_requests: limit("drivers.openstack.concurrent_requests")?,
        })
    }

    fn registry_mirrors(&self, key: &str) -> Result<BTreeMap<String, String>, Error> {
        let mut mirrors = BTreeMap::new();
        for (position, entry) in (1..).zip(self.list(key)?) {
            // The message does not repeat the entry, which may hold a password.
            let Some(Mirror { registry, url }) = Mirror::parse(entry.trim()) else {
                let expected = format!(
                    "must hold registries with their mirrors' URLs, without credentials, such as \
                     docker.io=https://mirror.example.org; entry {position} is not one"
                );
                return Err(self.invalid(key, &expected));
            };
            if mirrors.insert(registry.to_owned(), url.to_owned()).is_some() {
                return Err(self.invalid(key, &format!("names the registry {registry} twice")));
            }
        }
        Ok(mirrors)
    }

    fn snapshot_store(&self, key: &str) -> Result<drivers_openstack::Store, Error> {
        let text = self.text(key)?.trim();
        let access = "drivers.openstack.s3_access_key";
        if text.starts_with('/') {
            if self.is_set(access)? {
                return Err(self.invalid(access, "must be empty if snapshot_store is a directory"));
            }
            return Ok(drivers_openstack::Store::Directory(text.into()));
        }
        let Bucket { endpoint, name, region, access_key, secret_key } =
            self.bucket(key, "an absolute path, or a URL that ends with a bucket's name")?;
        Ok(drivers_openstack::Store::S3 { endpoint, bucket: name, region, access_key, secret_key })
    }

    pub(super) fn heat(&self, _auth_url: &str) -> Result<Settings, Error> {
        let trust_nodes = self.text("drivers.heat.trust_nodes")?.parse();
        Ok(Settings {
            tenant_projects: self.flag("drivers.heat.tenant_projects")?,
            trust_nodes: trust_nodes
                .map_err(|error: String| self.invalid("drivers.heat.trust_nodes", &error))?,
            ..self.cloud("drivers.heat", self.heat_credentials()?)?
        })
    }

    /// Reads the keys that both sections have.
    fn cloud(&self, section: &str, credentials: Credentials) -> Result<Settings, Error> {
        let key = |name: &str| format!("{section}.{name}");
        let auth_url = self.text(&key("auth_url"))?.trim();
        if !["http://", "https://"].iter().any(|scheme| auth_url.starts_with(scheme))
            || !auth_url.trim_end_matches('/').ends_with("/v3")
        {
            return Err(self.invalid(
                &key("auth_url"),
                "must be a Keystone URL including the version, such as https://cloud.example:5000/v3",
            ));
        }
        let api_cidr = self.optional(&key("api_cidr"), |read, key| Ok(read.text(key)?.trim().to_owned()))?;
        let missing = "must name the members' network, such as 10.1.0.0/24; a restricted API of a cluster \
                       stays reachable from there";
        let certificates = |name| self.optional(&key(name), |read, key| Ok(read.ca_file(key)?.into_bytes()));
        let authorities = certificates("ca_file")?;
        let interface = self.text(&key("interface"))?.parse();
        Ok(Settings {
            auth_url: auth_url.to_owned(),
            region: self.optional_text(&key("region"))?,
            interface: interface.map_err(|error: String| self.invalid(&key("interface"), &error))?,
            credentials,
            tenant_projects: true,
            trust_nodes: Recipients::AsNeeded,
            node_authorities: certificates("node_ca_file")?.or_else(|| authorities.clone()),
            authorities,
            poll: self.duration(&key("poll"))?,
            api_cidr: api_cidr.ok_or_else(|| self.invalid(&key("api_cidr"), missing))?,
            addons: self.optional(&key("addon_catalog"), Self::addon_catalog)?.unwrap_or_default(),
        })
    }

    fn addon_catalog(&self, key: &str) -> Result<Catalog, Error> {
        let path = self.text(key)?;
        let text = self.file(key, input::read)?;
        // Not an error, because released versions start with such a file.
        if let Ok(Some(document)) = input::yaml::document(&text)
            && let Some(overridden) = document.overridden_key()
        {
            jeroboam_client::note!(
                "jeroboam: warning: {key} {path}: line {} has no effect, because its key is given again",
                overridden.line
            );
        }
        Catalog::with_overrides(&text).map_err(|reason| self.invalid(key, &format!("{path}: {reason}")))
    }

    /// Reads an application credential, or else a user with a project.
    fn heat_credentials(&self) -> Result<Credentials, Error> {
        let Some(id) = self.optional_text("drivers.heat.application_credential")? else {
            return self.cloud_user("drivers.heat", ", unless an application credential is used");
        };
        let key = "drivers.heat.application_credential_secret_file";
        let secret = self
            .optional(key, Self::password_file)?
            .ok_or_else(|| self.invalid(key, "must be set when drivers.heat.application_credential is"))?;
        Ok(Credentials::Application { id, secret: Secret::new(secret) })
    }

    /// `exception` ends the message for a missing key.
    fn cloud_user(&self, section: &str, exception: &str) -> Result<Credentials, Error> {
        let text = |name: &str| {
            let key = format!("{section}.{name}");
            let given = self.optional_text(&key)?;
            given.ok_or_else(|| {
                self.invalid(&key, &format!("must be set when {section}.auth_url is{exception}"))
            })
        };
        text("password_file")?;
        let user = User::Name { name: text("user")?, domain: DomainRef::Name(text("user_domain")?) };
        let file = format!("{section}.password_file");
        let password = Password::new(Secret::new(self.password_file(&file)?), self.path(&file)?);
        let scope =
            Scope::ProjectNamed { name: text("project")?, domain: DomainRef::Name(text("project_domain")?) };
        Ok(self.account(user, password, scope))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::config::{Config, Sources};

    fn load(flags: &[(&str, &str)]) -> Result<Settings, String> {
        let common = [
            ("peer.insecure", "true"),
            ("drivers.heat.auth_url", "http://k:5000/v3"),
            ("drivers.heat.user", "jeroboam"),
            ("drivers.heat.password_file", "Cargo.toml"),
            ("drivers.heat.project", "service"),
            ("drivers.heat.api_cidr", "10.1.0.0/24"),
        ];
        let flags =
            common.iter().chain(flags).map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()));
        let config = Config::load(&Sources { flags: flags.collect(), ..Sources::default() });
        config.map(|config| config.drivers.heat.unwrap()).map_err(|error| error.0)
    }

    fn load_openstack(url: &str, mirrors: &str) -> Result<drivers_openstack::Settings, String> {
        let own = [
            ("auth_url", "http://k:5000/v3"),
            ("user", "u"),
            ("password_file", "Cargo.toml"),
            ("project", "p"),
            ("api_cidr", "10.1.0.0/24"),
            ("api_url", url),
            ("registry_mirrors", mirrors),
        ];
        let flags = own
            .map(|(key, value)| (format!("drivers.openstack.{key}"), value))
            .into_iter()
            .chain([("peer.insecure".to_owned(), "true")]);
        let config = Config::load(&Sources {
            flags: flags.map(|(key, value)| (key, value.into(), "--set".into())).collect(),
            ..Sources::default()
        });
        config.map(|config| config.drivers.openstack.unwrap()).map_err(|error| error.0)
    }

    #[tokio::test]
    async fn a_configured_user_can_serve_the_tenants_projects() {
        let heat = load(&[("drivers.heat.tenant_projects", "true")]).unwrap();
        drivers::registry(&drivers::Settings { heat: Some(heat), ..Default::default() }).unwrap();
    }

    #[test]
    fn each_registry_has_one_mirror_without_credentials() {
        let mirrors = |list| load_openstack("https://a", list).map(|settings| settings.registry_mirrors);
        let read = mirrors("docker.io=https://m.example/v2/hub/,quay.io:443=http://192.0.2.1:5000").unwrap();
        assert_eq!(read["docker.io"], "https://m.example/v2/hub");
        assert_eq!(read["quay.io:443"], "http://192.0.2.1:5000");
        for list in [
            "https://m.example",
            "docker.io=m.example",
            "docker.io=https://u:secret@m.example",
            "..=https://m.example",
            "docker.io/library=https://m.example",
            "docker.io=https://m.example/\"",
            "docker.io=https://a,docker.io=https://b",
        ] {
            let error = mirrors(list).unwrap_err();
            assert!(error.contains("drivers.openstack.registry_mirrors"), "{list}: {error}");
        }
    }

    #[test]
    fn nodes_get_their_keys_only_over_tls() {
        let join_url = |url: &str| load_openstack(url, "").map(|settings| settings.join_url);
        for url in
            ["https://api.example/magnum", "https://api.example/magnum/v1", " https://api.example/magnum/v1/"]
        {
            assert_eq!(join_url(url).unwrap(), "https://api.example/magnum/v1/join");
        }
        for url in [
            "",
            "http://api.example/v1",
            "api.example",
            "https://",
            "https://api.example/?a",
            "https://u:p@api.example",
            "https://a b",
        ] {
            assert!(join_url(url).unwrap_err().contains("drivers.openstack.api_url"), "{url}");
        }
    }

    #[test]
    fn the_interface_is_public_unless_another_is_named() {
        assert_eq!(load(&[]).unwrap().interface, openstack_client::Interface::Public);
        assert_eq!(
            load(&[("drivers.heat.interface", "internal")]).unwrap().interface,
            openstack_client::Interface::Internal
        );
        assert!(
            load(&[("drivers.heat.interface", "private")])
                .unwrap_err()
                .contains("drivers.heat.interface private is not a valid")
        );
    }

    #[test]
    fn the_add_on_catalog_is_validated_at_start() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let flags = [("drivers.heat.addon_catalog", file.path().to_str().unwrap())];
        std::fs::write(&file, "\u{feff}mirror: http://mirror.example\r\n").unwrap();
        assert_eq!(
            Ok(load(&flags).unwrap().addons),
            Catalog::with_overrides("mirror: http://mirror.example")
        );
        assert_ne!(load(&flags).unwrap().addons, load(&[]).unwrap().addons);
        std::fs::write(&file, "mirrors: []").unwrap();
        let error = load(&flags).unwrap_err();
        assert!(
            error.contains(&format!("drivers.heat.addon_catalog {}: unknown field `mirrors`", flags[0].1)),
            "{error}"
        );
    }
}
