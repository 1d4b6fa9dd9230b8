//! Guards against request smuggling.
//!
//! If a proxy and this server disagree on where a request ends or which host it targets, one client's request
//! can be served as another's. So every construct on which HTTP/1 parsers are known to differ is rejected,
//! and the connection is closed after the response.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use http::{Version, header, request::Parts};

use super::Activity;
use crate::error::Error;

/// The remote end of a connection. The listener inserts it into each request's extensions.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    /// The remote address.
    pub address: Option<IpAddr>,
    /// The framing state of the connection.
    pub framing: Framing,
    /// What the connection is doing, and for whom.
    pub activity: Activity,
}

/// Records whether a connection has carried ambiguous framing. The HTTP library resolves some cases silently
/// (it drops `Content-Length` next to `Transfer-Encoding`), so the listener inspects the raw bytes.
#[derive(Clone, Debug, Default)]
pub struct Framing(Arc<AtomicBool>);

impl Framing {
    /// Marks the connection as ambiguous.
    pub fn set_ambiguous(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Whether the connection was marked as ambiguous.
    pub fn is_ambiguous(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Fails with 400 if the request's framing or host is ambiguous.
pub(crate) fn check_framing(parts: &Parts) -> Result<(), Error> {
    if parts.extensions.get::<Peer>().is_some_and(|peer| peer.framing.is_ambiguous()) {
        return Err(Error::malformed(
            "ambiguous HTTP framing in this or an earlier request on the connection",
        ));
    }
    let mut hosts = parts.headers.get_all(header::HOST).iter();
    let host = hosts.next();
    let another = hosts.next();
    let needed = parts.version == Version::HTTP_11 && parts.extensions.get::<Peer>().is_some();
    if another.is_some() || (needed && host.is_none()) {
        return Err(Error::malformed("a request must have exactly one Host header"));
    }
    if let (Some(host), Some(target)) = (host, parts.uri.authority())
        && !host.as_bytes().eq_ignore_ascii_case(target.as_str().as_bytes())
    {
        return Err(Error::malformed("the request target and the Host header must name the same host"));
    }
    if parts.headers.contains_key(header::TRANSFER_ENCODING) {
        let mut codings = parts.headers.get_all(header::TRANSFER_ENCODING).iter();
        let plain = codings.next().is_some_and(|coding| coding.as_bytes().eq_ignore_ascii_case(b"chunked"));
        if !plain || codings.next().is_some() || parts.headers.contains_key(header::CONTENT_LENGTH) {
            return Err(Error::malformed(
                "Transfer-Encoding must be chunked, once, and without Content-Length",
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn is_sound(headers: &[(&str, &str)]) -> bool {
        is_sound_to("/v1/nodes", headers)
    }

    fn is_sound_to(target: &str, headers: &[(&str, &str)]) -> bool {
        let mut request = Request::builder().uri(target);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut parts = request.body(()).unwrap().into_parts().0;
        parts.extensions.insert(Peer::default());
        check_framing(&parts).is_ok()
    }

    #[test]
    fn ambiguous_framing_headers_are_refused() {
        assert!(is_sound(&[("host", "h"), ("content-length", "3")]));
        assert!(is_sound(&[("host", "h"), ("transfer-encoding", "Chunked")]));
        for bad in [
            &[] as &[(&str, &str)],
            &[("host", "h"), ("host", "i")],
            &[("host", "h"), ("transfer-encoding", "chunked"), ("content-length", "3")],
            &[("host", "h"), ("transfer-encoding", "chunked"), ("transfer-encoding", "chunked")],
            &[("host", "h"), ("transfer-encoding", "gzip, chunked")],
            &[("host", "h"), ("transfer-encoding", "xchunked")],
            &[("host", "h"), ("transfer-encoding", "identity")],
        ] {
            assert!(!is_sound(bad), "{bad:?}");
        }
    }

    #[test]
    fn request_must_name_one_host() {
        assert!(is_sound_to("http://H:9511/v1/nodes", &[("host", "h:9511")]));
        for other in ["i", "h", "h:80", ""] {
            assert!(!is_sound_to("http://h:9511/v1/nodes", &[("host", other)]), "{other}");
        }
    }

    #[test]
    fn ambiguity_seen_by_the_listener_is_refused() {
        let peer = Peer::default();
        let mut parts = Request::builder().header("host", "h").body(()).unwrap().into_parts().0;
        parts.extensions.insert(peer.clone());
        assert!(check_framing(&parts).is_ok());
        peer.framing.set_ambiguous();
        assert_eq!(check_framing(&parts).unwrap_err().status(), 400);
    }
}
