//! Liveness, readiness and metrics endpoints.
//!
//! Liveness succeeds whenever the process responds: a member must not be restarted for lacking a leader. Readiness requires that the
//! member is not stopping and that Raft can serve it (`raft::Unready`).

use axum::body::Body;
use http::StatusCode;
use serde::Serialize;

use crate::{
    error::Error,
    metrics::format,
    rest::{call::Call, reply::Reply},
};

#[derive(Serialize)]
struct Health {
    name: &'static str,
    healthy: bool,
    reason: &'static str,
}

/// `GET /livez`
pub(crate) async fn live(_: &Call<'_>) -> Result<Reply, Error> {
    Reply::ok(&Health { name: "jeroboam", healthy: true, reason: "alive" })
}

/// `GET /readyz` and `GET /healthcheck`
pub(crate) async fn ready(call: &Call<'_>) -> Result<Reply, Error> {
    let (healthy, reason) = match call.app.handle.unready() {
        _ if call.app.stopping.is_cancelled() => (false, "stopping"),
        Some(reason) => (false, reason.as_str()),
        None => (true, "ready"),
    };
    let status = if healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let reply = Reply::json(status, &Health { name: "jeroboam", healthy, reason })?;
    Ok(if healthy { reply } else { reply.with(http::header::RETRY_AFTER, "1") })
}

/// `GET /metrics`
pub(crate) async fn metrics(call: &Call<'_>) -> Result<Reply, Error> {
    let (content_type, text) = format::negotiate(call.headers, call.app.metrics.render(&call.app.handle));
    let text = match call.memory.grow_to(text.capacity()) {
        Ok(()) => call.memory.attach(text.into()),
        Err(_) => call.app.metrics.scrapes.share(content_type, text.into()),
    };
    Ok(Reply::of(StatusCode::OK, content_type, Body::from(text)))
}
