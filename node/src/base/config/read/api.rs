//! `[api]`

use std::{collections::BTreeMap, time::Duration};

use model::defaults::COES;

use super::Reader;
use crate::base::config::{Api, ApiTls, Error};

/// The range of both memory limits.
const MEMORY_MIN: i64 = 16 << 20;
const MEMORY_MAX: i64 = 1 << 40;

impl Reader<'_> {
    pub(super) fn enabled_by_default(&self) -> Result<Vec<String>, Error> {
        let key = "api.enabled_by_default";
        let known = labels::DEFAULTABLE.map(|label| label.name);
        let names = self.list(key)?;
        match names.iter().find(|name| !known.contains(&name.as_str())) {
            Some(name) => {
                Err(self.invalid(key, &format!("may name only {}, not {name:?}", known.join(", "))))
            }
            None => Ok(names),
        }
    }

    pub(super) fn api(&self) -> Result<Api, Error> {
        let listen = self.address("api.listen")?;
        let body_bytes = self.number("api.body_bytes", 1024, 64 << 20)?;
        Ok(Api {
            advertise: self.optional("api.advertise", Self::address)?.unwrap_or_else(|| listen.clone()),
            listen,
            tokens: self.path("api.tokens")?,
            policy: self.path("api.policy")?,
            tls: self.tls("api")?,
            connections: self.number("api.connections", 1, 1_000_000)?,
            connections_per_source: self.number("api.connections_per_source", 1, 1_000_000)?,
            connection_memory_bytes: self.number("api.connection_memory_bytes", MEMORY_MIN, MEMORY_MAX)?,
            request_memory_bytes: self.request_memory(body_bytes)?,
            header_timeout: self.duration("api.header_timeout")?,
            header_bytes: self.number("api.header_bytes", 8192, 1 << 20)?,
            body_timeout: self.duration("api.body_timeout")?,
            body_bytes,
            write_timeout: self.duration("api.write_timeout")?,
            page: self.number("api.max_page_size", 1, 10_000)?,
            source_rate: self.rate("api.source_rate", "api.source_burst")?,
            project_rate: self.rate("api.project_rate", "api.project_burst")?,
            cors_origins: self.origins("api.cors_origins")?,
            request_timeout: self.duration("api.request_timeout")?,
            container_timeout: self.duration("api.container_timeout")?,
            default_quota: self.number("api.default_quota", 0, 1_000_000)?,
            watches: self.number("api.watches", 1, 100_000)?,
            trust_forwarded: self.flag("api.trust_forwarded")?,
            drivers: api::Drivers {
                disabled: self.list("api.disabled_drivers")?,
                default: Some(self.text("api.default_driver")?.to_owned()).filter(|name| !name.is_empty()),
            },
            certificate_lifetime: Duration::from_secs(86_400)
                * self.number::<u32>("api.certificate_days", 1, 1825)?,
            credential_lifetime: Duration::from_secs(60)
                * self.number::<u32>("api.credential_minutes", 1, 1440)?,
            network_drivers: self.network_drivers("api.network_drivers")?,
            one_service: self.flag("api.one_service")?,
            console: self.flag("api.console")?,
            reach: self.reach("api.manifest_allow")?,
        })
    }

    /// A project's share is under half of the budget, and must hold the largest body.
    fn request_memory(&self, body_bytes: usize) -> Result<usize, Error> {
        let key = "api.request_memory_bytes";
        let least = 4 * body_bytes;
        let bytes = self.number(key, MEMORY_MIN, MEMORY_MAX)?;
        if bytes < least {
            return Err(self.invalid(
                key,
                &format!("must be at least four times api.body_bytes ({least}), not {bytes}"),
            ));
        }
        Ok(bytes)
    }

    pub(super) fn tls(&self, section: &str) -> Result<Option<ApiTls>, Error> {
        let reload = self.duration("api.tls_reload")?;
        let certificate = format!("{section}.tls_certificate");
        let key = format!("{section}.tls_key");
        match (self.path(&certificate)?, self.path(&key)?) {
            (Some(certificate), Some(key)) => Ok(Some(ApiTls { certificate, key, reload })),
            (None, None) => Ok(None),
            (Some(_), None) => Err(self.invalid(&key, &format!("must name the key of {certificate}"))),
            (None, Some(_)) => {
                Err(self.invalid(&certificate, &format!("must name the certificate of {key}")))
            }
        }
    }

    fn rate(&self, rate: &str, burst: &str) -> Result<Option<api::Rate>, Error> {
        let per_second = self.number(rate, 0, 1_000_000)?;
        let burst = self.number(burst, 1, 1_000_000)?;
        Ok((per_second != 0).then_some(api::Rate { per_second, burst }))
    }

    fn network_drivers(&self, key: &str) -> Result<BTreeMap<String, Vec<String>>, Error> {
        let mut allowed: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for entry in self.list(key)? {
            let Some((coe, driver)) =
                entry.split_once(':').filter(|(coe, driver)| COES.contains(coe) && !driver.is_empty())
            else {
                return Err(self.invalid(
                    key,
                    &format!("must hold a COE and a driver, such as kubernetes:calico, not {entry:?}"),
                ));
            };
            allowed.entry(coe.to_owned()).or_default().push(driver.to_owned());
        }
        Ok(allowed)
    }

    fn origins(&self, key: &str) -> Result<Vec<String>, Error> {
        let origins = self.list(key)?;
        match origins.iter().find(|origin| !api::is_origin(origin)) {
            Some(bad) => Err(self
                .invalid(key, &format!("must hold origins such as https://dashboard.example, not {bad:?}"))),
            None => Ok(origins),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::base::config::{Config, Sources};

    fn load(flags: &[(&str, &str)]) -> Result<crate::base::config::Api, String> {
        let flags = [("peer.insecure", "true")]
            .iter()
            .chain(flags)
            .map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()));
        Config::load(&Sources { flags: flags.collect(), ..Sources::default() })
            .map(|config| config.api)
            .map_err(|error| error.0)
    }

    #[test]
    fn rates_are_off_unless_they_are_given() {
        assert_eq!(load(&[]).unwrap().source_rate, None);
        let api = load(&[("api.project_rate", "10"), ("api.project_burst", "20")]).unwrap();
        assert_eq!(
            (api.source_rate, api.project_rate),
            (None, Some(api::Rate { per_second: 10, burst: 20 }))
        );
        assert!(
            load(&[("api.source_burst", "0")])
                .unwrap_err()
                .starts_with("--set: api.source_burst must be from 1")
        );
    }

    #[test]
    fn the_memory_budget_holds_the_largest_body() {
        let largest = ("api.body_bytes", "67108864");
        assert_eq!(
            load(&[largest]).unwrap().request_memory_bytes,
            api::Settings::default().request_memory_bytes
        );
        assert!(
            load(&[largest, ("api.request_memory_bytes", "100000000")])
                .unwrap_err()
                .contains("four times api.body_bytes")
        );
        assert!(load(&[("api.request_memory_bytes", "256")]).unwrap_err().contains("must be from 16777216"));
    }

    #[test]
    fn network_drivers_name_their_coe_and_certificates_last_as_long_as_a_ca() {
        assert_eq!(load(&[]).unwrap().certificate_lifetime, api::Settings::default().certificate_lifetime);
        for wrong in ["calico", "k8s:calico", "kubernetes:"] {
            assert!(
                load(&[("api.network_drivers", wrong)]).unwrap_err().contains("such as kubernetes:calico"),
                "{wrong}"
            );
        }
    }

    #[test]
    fn tls_needs_two_files_and_origins_are_validated() {
        assert!(load(&[]).unwrap().tls.is_none());
        assert!(
            load(&[("api.tls_certificate", "a.pem")]).unwrap_err().contains("api.tls_key must name the key")
        );
        assert!(
            load(&[("api.tls_key", "a.key")])
                .unwrap_err()
                .contains("api.tls_certificate must name the certificate")
        );
        assert!(load(&[("api.tls_certificate", "a.pem"), ("api.tls_key", "a.key")]).unwrap().tls.is_some());
        assert_eq!(
            load(&[("api.cors_origins", "https://a,http://b:1")]).unwrap().cors_origins,
            ["https://a", "http://b:1"]
        );
        assert!(load(&[("api.cors_origins", "a/b")]).unwrap_err().contains("not \"a/b\""));
    }
}
