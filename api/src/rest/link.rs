//! Links in responses. They use the request's host, so that clients behind a load balancer can follow them.

use std::fmt;

use http::{HeaderMap, Uri, header};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use uuid::Uuid;

use crate::settings::Settings;

/// The path prefix and relation of each link of an object.
const RELATIONS: [(&str, &str); 2] = [("/v1/", "self"), ("/", "bookmark")];

#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
pub(crate) struct Link<'a> {
    #[schemars(with = "String")]
    href: Href<'a>,
    rel: &'static str,
}

/// The `self` and `bookmark` links of an object or a collection.
pub(crate) type Links<'a> = [Link<'a>; 2];

/// A URL whose parts are joined as it is serialized, so that the links of a page allocate nothing.
#[derive(Clone, Copy, Debug)]
struct Href<'a> {
    base: &'a str,
    prefix: &'static str,
    path: &'a str,
    id: Option<Uuid>,
}

impl fmt::Display for Href<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.base)?;
        f.write_str(self.prefix)?;
        f.write_str(self.path)?;
        let Some(id) = self.id else { return Ok(()) };
        f.write_str("/")?;
        id.fmt(f)
    }
}

impl Serialize for Href<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Returns the scheme, host and prefix that the request was sent to, without a trailing slash.
pub(crate) fn base(headers: &HeaderMap, uri: &Uri, settings: &Settings) -> String {
    let forwarded = |name: &str| {
        if !settings.trust_forwarded {
            return None;
        }
        headers.get(name)?.to_str().ok()
    };
    let scheme = match forwarded("x-forwarded-proto") {
        Some("https") => "https",
        Some("http") => "http",
        _ => settings.scheme.as_str(),
    };
    let host = forwarded("x-forwarded-host")
        .or_else(|| headers.get(header::HOST).and_then(|host| host.to_str().ok()))
        .or_else(|| uri.authority().map(http::uri::Authority::as_str))
        .filter(|host| plain(host))
        .unwrap_or(&settings.advertised);
    let prefix = forwarded("x-forwarded-prefix").filter(|prefix| plain_prefix(prefix)).unwrap_or_default();
    [scheme, "://", host, prefix.trim_end_matches('/')].concat()
}

/// Whether `host` is safe in a link: only a name or address and a port, without URL delimiters.
fn plain(host: &str) -> bool {
    !host.is_empty()
        && host.len() <= 255
        && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte))
}

fn plain_prefix(prefix: &str) -> bool {
    prefix.starts_with('/')
        && prefix.len() <= 255
        && prefix.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._/".contains(&byte))
}

/// Returns the URL of an object.
pub(crate) fn href(base: &str, collection: &str, id: impl fmt::Display) -> String {
    [base, "/v1/", collection, "/", &id.to_string()].concat()
}

/// Returns the links of an object.
pub(crate) fn links<'a>(base: &'a str, collection: &'a str, id: Uuid) -> Links<'a> {
    RELATIONS.map(|(prefix, rel)| Link { href: Href { base, prefix, path: collection, id: Some(id) }, rel })
}

/// Returns the links of a path below the API's root.
pub(crate) fn of_path<'a>(base: &'a str, path: &'a str) -> Links<'a> {
    RELATIONS.map(|(prefix, rel)| Link { href: Href { base, prefix, path, id: None }, rel })
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn with(pairs: &[(&'static str, &'static str)], trust_forwarded: bool) -> String {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.insert(*name, HeaderValue::from_static(value));
        }
        let settings = Settings { trust_forwarded, advertised: "me:9511".to_owned(), ..Settings::default() };
        base(&headers, &Uri::from_static("/v1"), &settings)
    }

    #[test]
    fn valid_host_header_is_used() {
        assert_eq!(with(&[("host", "lb.example:9511")], false), "http://lb.example:9511");
        assert_eq!(with(&[("host", "[::1]:9511")], false), "http://[::1]:9511");
        assert_eq!(with(&[("host", "evil\"><script>")], false), "http://me:9511");
        assert_eq!(with(&[], false), "http://me:9511");
    }

    #[test]
    fn forwarded_headers_count_only_when_trusted() {
        let headers = [
            ("host", "inner:1"),
            ("x-forwarded-host", "outer"),
            ("x-forwarded-proto", "https"),
            ("x-forwarded-prefix", "/magnum/"),
        ];
        assert_eq!(with(&headers, false), "http://inner:1");
        assert_eq!(with(&headers, true), "https://outer/magnum");
    }
}
