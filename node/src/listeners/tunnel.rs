//! `GET /v1/tunnel`: a master of a private cluster turns its connection into a [tunnel](conductor::tunnels).
//!
//! The listener handles it, because the connection then leaves HTTP and the listener's limits. An invalid
//! secret costs one local read.

use axum::body::Body;
use conductor::tunnels::Tunnels;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use model::id::ClusterId;

const PROTOCOL: &str = "jeroboam-tunnel";

/// Whether a request asks for a tunnel. All others, also to this path, are the API's.
pub(crate) fn is_requested<B>(request: &Request<B>) -> bool {
    request.uri().path() == "/v1/tunnel"
        && request.headers().get(header::UPGRADE).is_some_and(|protocol| protocol == PROTOCOL)
}

/// Returns the response, and the cluster if its secret is valid.
pub(crate) async fn accept(tunnels: &Tunnels, headers: &HeaderMap) -> (Response<Body>, Option<ClusterId>) {
    let token =
        headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    let cluster = tunnels.authenticate(token.unwrap_or_default()).await;
    let mut response = Response::new(Body::empty());
    let (status, connection) = if cluster.is_some() {
        (StatusCode::SWITCHING_PROTOCOLS, "upgrade")
    } else {
        (StatusCode::UNAUTHORIZED, "close")
    };
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static(connection));
    response.headers_mut().insert(header::UPGRADE, HeaderValue::from_static(PROTOCOL));
    (response, cluster)
}
