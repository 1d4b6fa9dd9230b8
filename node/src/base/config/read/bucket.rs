//! The keys of an S3 bucket, which `[backup]` and `[drivers.openstack]` both have.

use openstack_client::Secret;

use super::{Error, Reader};
use crate::base::config::Bucket;

impl Reader<'_> {
    /// Reads the URL in `key`, and the keys `s3_*` beside it. `expected` describes that key's values.
    pub(super) fn bucket(&self, key: &str, expected: &str) -> Result<Bucket, Error> {
        let (section, own_name) = key.rsplit_once('.').unwrap_or_default();
        let text = self.text(key)?.trim();
        let is_url = |uri: http::Uri| {
            matches!(uri.scheme_str(), Some("http" | "https"))
                && uri.host().is_some_and(|host| !host.is_empty())
        };
        let url = text
            .trim_end_matches('/')
            .rsplit_once('/')
            .filter(|(endpoint, _)| endpoint.parse().is_ok_and(is_url) && !text.contains(['?', '#', '@']));
        let (endpoint, name) = url.ok_or_else(|| self.invalid(key, &format!("must be {expected}")))?;
        let access = format!("{section}.s3_access_key");
        let secret = format!("{section}.s3_secret_key_file");
        let missing = |key| self.invalid(key, &format!("must be set if {own_name} is a bucket"));
        Ok(Bucket {
            endpoint: format!("{endpoint}/"),
            name: name.to_owned(),
            region: self.text(&format!("{section}.s3_region"))?.trim().to_owned(),
            access_key: self.optional_text(&access)?.ok_or_else(|| missing(&access))?.trim().to_owned(),
            secret_key: Secret::new(
                self.optional(&secret, Self::password_file)?.ok_or_else(|| missing(&secret))?,
            ),
        })
    }
}
