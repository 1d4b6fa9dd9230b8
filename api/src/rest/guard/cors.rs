//! CORS, disabled unless origins are configured.
//!
//! Without an origin, no preflight is answered and no CORS header is sent, so browsers block cross-origin
//! reads. Cookies are not used, so credentials are never allowed: a page must send a token.

use std::time::Duration;

use http::{HeaderName, HeaderValue, Method, header};
use tower_http::cors::{AllowOrigin, Any, CorsLayer, preflight_request_headers};

/// The time for which a browser may cache a preflight response.
const PREFLIGHT_MAX_AGE: Duration = Duration::from_secs(600);

const ALLOWED_HEADERS: [HeaderName; 11] = [
    header::ACCEPT,
    header::CONTENT_TYPE,
    header::IF_MATCH,
    HeaderName::from_static("x-auth-token"),
    HeaderName::from_static("x-openstack-request-id"),
    HeaderName::from_static("openstack-api-version"),
    HeaderName::from_static("idempotency-key"),
    HeaderName::from_static("jeroboam-consistency"),
    HeaderName::from_static("jeroboam-min-index"),
    HeaderName::from_static("jeroboam-dry-run"),
    HeaderName::from_static("traceparent"),
];

const EXPOSED_HEADERS: [HeaderName; 13] = [
    header::ETAG,
    header::LOCATION,
    header::RETRY_AFTER,
    HeaderName::from_static("x-openstack-request-id"),
    HeaderName::from_static("openstack-api-version"),
    HeaderName::from_static("openstack-api-minimum-version"),
    HeaderName::from_static("openstack-api-maximum-version"),
    HeaderName::from_static("jeroboam-index"),
    HeaderName::from_static("jeroboam-age-ms"),
    HeaderName::from_static("jeroboam-replayed"),
    HeaderName::from_static("jeroboam-error"),
    HeaderName::from_static("jeroboam-code"),
    HeaderName::from_static("jeroboam-warning"),
];

/// Whether `text` is an origin as browsers send it, or `*`.
pub fn is_origin(text: &str) -> bool {
    let host = ["http://", "https://"].iter().find_map(|scheme| text.strip_prefix(scheme));
    let plain = |host: &str| {
        !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte))
    };
    text == "*" || host.is_some_and(plain)
}

/// Returns the CORS layer if any origin is allowed.
pub(crate) fn layer(origins: &[String]) -> Option<CorsLayer> {
    let known: Vec<HeaderValue> =
        origins.iter().filter(|origin| is_origin(origin)).filter_map(|origin| origin.parse().ok()).collect();
    if known.is_empty() {
        return None;
    }
    let methods = [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE];
    let layer = CorsLayer::new()
        .allow_methods(methods)
        .allow_headers(ALLOWED_HEADERS)
        .expose_headers(EXPOSED_HEADERS)
        .max_age(PREFLIGHT_MAX_AGE);
    let all = known.iter().any(|origin| origin == "*");
    let layer = if all { layer.allow_origin(Any) } else { layer.allow_origin(AllowOrigin::list(known)) };
    // Released responses name all three headers, even those on which they do not depend.
    Some(layer.vary(Vec::from_iter(preflight_request_headers())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_has_a_scheme_and_a_host_and_nothing_else() {
        for good in ["*", "https://horizon.example", "http://localhost:8080", "https://[::1]:9"] {
            assert!(is_origin(good), "{good}");
        }
        for bad in
            ["", "horizon.example", "https://", "https://a/", "https://a b", "null", "ftp://a", "https://*"]
        {
            assert!(!is_origin(bad), "{bad}");
        }
    }

    #[test]
    fn without_an_origin_there_is_no_layer() {
        assert!(layer(&[]).is_none());
        assert!(layer(&["nonsense".to_owned()]).is_none());
        assert!(layer(&["https://a".to_owned()]).is_some());
    }
}
