//! Liveness, readiness and metrics endpoints.
//!
//! Liveness succeeds whenever the process responds: a member must not be restarted for lacking a leader.
//! Readiness requires that the member is not stopping and that Raft can serve it (`raft::Unready`).

use axum::body::Body;
use http::header;
use schemars::JsonSchema;
use serde::Serialize;

use crate::{
    error::Error,
    metrics::format,
    rest::{
        call::Call,
        reply::{Either, MediaType, Raw, Reply},
    },
};

#[derive(Serialize, JsonSchema)]
pub(crate) struct Health {
    name: &'static str,
    healthy: bool,
    reason: &'static str,
}

/// `GET /livez`
pub(crate) async fn live(_: &Call<'_>) -> Result<Reply<Health>, Error> {
    Reply::json(&Health { name: "jeroboam", healthy: true, reason: "alive" })
}

/// `GET /readyz` and `GET /healthcheck`
pub(crate) async fn ready(call: &Call<'_>) -> Result<Either<Reply<Health>, Reply<Health, 503>>, Error> {
    let (healthy, reason) = match call.app.handle.unready() {
        _ if call.app.stopping.is_cancelled() => (false, "stopping"),
        Some(reason) => (false, reason.as_str()),
        None => (true, "ready"),
    };
    let health = Health { name: "jeroboam", healthy, reason };
    Ok(if healthy {
        Either::Left(Reply::json(&health)?)
    } else {
        Either::Right(Reply::json(&health)?.with(header::RETRY_AFTER, "1"))
    })
}

/// The default format of the metrics.
pub(crate) enum OpenMetrics {}

impl MediaType for OpenMetrics {
    const NAME: &'static str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
}

/// `GET /metrics`
pub(crate) async fn metrics(call: &Call<'_>) -> Result<Reply<Raw<OpenMetrics>>, Error> {
    let (content_type, text) = format::negotiate(call.headers, call.app.metrics.render(&call.app.handle));
    let text = match call.memory.grow_to(text.capacity()) {
        Ok(()) => call.memory.attach(text.into()),
        Err(_) => call.app.metrics.scrapes.share(content_type, text.into()),
    };
    Ok(Reply::raw(Body::from(text)).with(header::CONTENT_TYPE, content_type))
}
