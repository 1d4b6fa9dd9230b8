//! `[autoscaler]`

use super::Reader;
use crate::base::config::{Autoscaler, Error, is_dialable};

impl Reader<'_> {
    pub(super) fn autoscaler(&self, key: &str) -> Result<Autoscaler, Error> {
        let missing = || {
            self.invalid(key, "needs autoscaler.tls_certificate and autoscaler.tls_key, or those of [api]")
        };
        self.autoscaler_address("autoscaler.advertise")?;
        Ok(Autoscaler {
            listen: self.address(key)?,
            tls: self.tls("autoscaler")?.or(self.tls("api")?).ok_or_else(missing)?,
            connections: self.number("autoscaler.connections", 1, 1_000_000)?,
        })
    }

    pub(super) fn autoscaler_address(&self, key: &str) -> Result<String, Error> {
        match self.text(key)?.trim() {
            address if is_dialable(address) => Ok(address.to_owned()),
            _ => Err(self.invalid(
                key,
                "must be the host:port at which clusters reach autoscaler.listen, such as cloud.example:9514",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::base::config::{Config, Sources};

    fn load(own: &[(&str, &str)]) -> Result<Config, String> {
        let driver =
            [("auth_url", "http://k/v3"), ("user", "u"), ("password_file", "Cargo.toml"), ("project", "p")];
        let driver =
            driver.into_iter().chain([("api_cidr", "10.1.0.0/24"), ("api_url", "https://api.example")]);
        let own = [("peer.insecure", "true"), ("autoscaler.listen", "127.0.0.1:9514")].iter().chain(own);
        let flags = driver
            .map(|(key, value)| (format!("drivers.openstack.{key}"), value))
            .chain(own.map(|(key, value)| ((*key).into(), *value)));
        let flags = flags.map(|(key, value)| (key, value.into(), "--set".into())).collect();
        Config::load(&Sources { flags, ..Sources::default() }).map_err(|error| error.0)
    }

    #[test]
    fn the_listener_needs_an_address_for_clusters_and_a_certificate() {
        for address in
            ["", "api.example", "https://api.example:9514", "a\"b:9514", "a b:9514", "api.example:0"]
        {
            assert!(
                load(&[("autoscaler.advertise", address)])
                    .unwrap_err()
                    .contains("autoscaler.advertise must be"),
                "{address}"
            );
        }
        let given = [
            ("autoscaler.advertise", "api.example:9514"),
            ("api.tls_certificate", "api.pem"),
            ("api.tls_key", "api.key"),
        ];
        assert!(load(&given[..1]).unwrap_err().contains("needs autoscaler.tls_certificate"));
        assert!(load(&given).unwrap().autoscaler.unwrap().tls.key.ends_with("api.key"));
        let own =
            [&given[..], &[("autoscaler.tls_certificate", "own.pem"), ("autoscaler.tls_key", "own.key")]]
                .concat();
        assert!(load(&own[..4]).unwrap_err().contains("autoscaler.tls_key must name the key"));
        let config = load(&own).unwrap();
        assert!(config.autoscaler.unwrap().tls.key.ends_with("own.key"));
        assert_eq!(config.drivers.openstack.unwrap().autoscaler_address.as_deref(), Some("api.example:9514"));
    }
}
