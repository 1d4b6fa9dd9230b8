//! `[tracing]`

use http::Uri;
use openstack_client::Secret;

use super::{Error, Reader};
use crate::base::config::Tracing;

impl Reader<'_> {
    /// Returns `None` if no collector is named.
    pub(super) fn tracing(&self) -> Result<Option<Tracing>, Error> {
        let percent = self.number("tracing.sample_percent", 0, 100)?;
        let queue = self.number("tracing.queue", 1, 1_000_000)?;
        let token = self.optional("tracing.token_file", Self::token_file)?.map(Secret::new);
        let authorities = self.optional("tracing.ca_file", Self::ca_file)?;
        Ok(self.optional("tracing.otlp_endpoint", Self::collector)?.map(|url| Tracing {
            url,
            token,
            authorities,
            percent,
            queue,
        }))
    }

    /// Appends OTLP's standard path to a URL that has none.
    fn collector(&self, key: &str) -> Result<Uri, Error> {
        let invalid = || {
            self.invalid(key, "must be a URL without credentials or a query, such as http://collector:4318")
        };
        let url: Uri = self.url(key)?.parse().map_err(|_| invalid())?;
        if url.query().is_some()
            || url.authority().is_none_or(|host| host.as_str().contains('@') || host.host().is_empty())
        {
            return Err(invalid());
        }
        if url.path() == "/" { format!("{url}v1/traces").parse().map_err(|_| invalid()) } else { Ok(url) }
    }
}

#[cfg(test)]
mod tests {
    use crate::base::config::{Config, Sources};

    #[test]
    fn the_endpoint_gets_the_standard_path_unless_it_has_one() {
        let url = |endpoint: &str| {
            let flags = [("peer.insecure", "true"), ("tracing.otlp_endpoint", endpoint)];
            let flags = flags.map(|(key, value)| (key.into(), value.into(), "--set".into())).into();
            Config::load(&Sources { flags, ..Sources::default() })
                .map(|config| config.tracing.map(|tracing| tracing.url.to_string()))
        };
        assert_eq!(url(""), Ok(None));
        for endpoint in ["http://collector:4318", "http://collector:4318/", "http://collector:4318/v1/traces"]
        {
            assert_eq!(url(endpoint), Ok(Some("http://collector:4318/v1/traces".to_owned())));
        }
        assert_eq!(url("https://collector/otlp"), Ok(Some("https://collector/otlp".to_owned())));
        for bad in [
            "collector:4318",
            "grpc://collector:4317",
            "http://a b",
            "http://:4318",
            "http://me:secret@host",
            "http://host?key=secret",
        ] {
            let error = url(bad).unwrap_err().0;
            assert!(error.contains("tracing.otlp_endpoint must") && !error.contains("secret"), "{error}");
        }
    }
}
