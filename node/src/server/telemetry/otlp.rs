//! Exports spans to an OpenTelemetry collector with OTLP over HTTP, in protobuf.
//!
//! One request is in flight at a time. While the collector is slow or down, the bounded queue fills, and
//! further spans are dropped and counted. Nothing else in the member waits for it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use anyhow::anyhow;
use api::exposition::{self, Name::New};
use http::{HeaderValue, StatusCode, header};
use openstack_client::{HttpResponse, HttpTransport, Limits, Secret, Transport as _};
use raft::{Handle, platform::Platform};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use traces::{Batch, Environment, Queue, Tracer};

use crate::base::{
    config::{Error, Tracing},
    error::one_line,
    last_error::LastError,
};

/// The pause between exports while the queue is short.
const INTERVAL: Duration = Duration::from_millis(500);
/// The pauses before the retries of one batch, unless the collector asks for a longer one.
const BACKOFF: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);
const LIMITS: Limits =
    Limits { whole: Duration::from_secs(10), connect: Duration::from_secs(3), bytes: 64 << 10 };

#[derive(Debug)]
struct PlatformEnvironment(Platform);

impl Environment for PlatformEnvironment {
    fn now_ms(&self) -> u64 {
        self.0.wall.now_ms()
    }
    fn random(&self) -> u64 {
        self.0.rng.number()
    }
}

/// Spans by the outcome of their export.
#[derive(Debug, Default)]
struct Counts {
    exported: AtomicU64,
    failed: AtomicU64,
}

/// Sends the spans of a [`Tracer`] to the collector.
#[derive(Debug)]
pub(crate) struct Exporter {
    queue: Queue,
    url: http::Uri,
    authorization: Option<HeaderValue>,
    transport: HttpTransport,
    counts: Arc<Counts>,
    /// Whether the last export failed; an outage is logged once.
    failing: bool,
}

/// Returns the member's tracer and, unless tracing is off, its exporter.
///
/// # Errors
/// Fails if the token or the CA certificates cannot be used.
pub(crate) fn tracer(
    settings: Option<&Tracing>,
    platform: &Platform,
) -> Result<(Tracer, Option<Exporter>), Error> {
    let Some(settings) = settings else { return Ok((Tracer::default(), None)) };
    let transport = HttpTransport::new(LIMITS, settings.authorities.as_deref().map(str::as_bytes));
    let transport = transport.map_err(|error| Error(format!("tracing.ca_file: {error}")))?;
    let authorization = settings.token.as_ref().map(bearer).transpose()?;
    let (tracer, queue) =
        Tracer::new(PlatformEnvironment(platform.clone()), settings.percent, settings.queue);
    Ok((
        tracer,
        Some(Exporter {
            queue,
            url: settings.url.clone(),
            authorization,
            transport,
            counts: Arc::default(),
            failing: false,
        }),
    ))
}

fn bearer(token: &Secret) -> Result<HeaderValue, Error> {
    let value = HeaderValue::try_from(format!("Bearer {}", token.expose()));
    let mut value = value.map_err(|_| {
        Error("tracing.token_file contains characters that are invalid in an HTTP header".to_owned())
    })?;
    value.set_sensitive(true);
    Ok(value)
}

/// Returns the exporter's task. Once stopped, it sends the spans that are still queued.
pub(crate) fn task(
    exporter: Option<Exporter>,
    handle: &Handle,
    name: &str,
    last_error: LastError,
    stop: CancellationToken,
) -> impl Future<Output = ()> + use<> {
    let resource = [
        ("service.name", "jeroboam".to_owned()),
        ("service.version", env!("CARGO_PKG_VERSION").to_owned()),
        ("service.instance.id", format!("{}/{}", handle.cluster(), handle.member())),
        ("jeroboam.member.name", name.to_owned()),
    ];
    async move {
        let Some(mut exporter) = exporter else { return };
        loop {
            let stopped = stop.run_until_cancelled(sleep(INTERVAL)).await.is_none();
            exporter.drain(&resource, &last_error, &stop).await;
            if stopped {
                return;
            }
        }
    }
}

/// Adds the counts of exported and dropped spans to the metrics.
pub(crate) fn register_metrics(app: &api::App, tracer: Tracer, exporter: Option<&Exporter>) {
    let counts = exporter.map(|exporter| Arc::clone(&exporter.counts)).unwrap_or_default();
    app.add_metrics(move || {
        let exported = counts.exported.load(Ordering::Relaxed);
        let failed = counts.failed.load(Ordering::Relaxed);
        let spans = [("exported", exported), ("export_failed", failed), ("queue_full", tracer.dropped())];
        let spans = spans.map(|(outcome, value)| ([("outcome", outcome)], value));
        exposition::encode(move |out| {
            out.counters(New("trace_spans"), "Finished spans by the outcome of their export.", spans)
        })
    });
}

/// A failed request, with the least pause before a retry; `None` if a retry would fail too.
struct Failure {
    error: anyhow::Error,
    retry_after: Option<Duration>,
}

impl Exporter {
    async fn drain(&mut self, resource: &[(&str, String)], last_error: &LastError, stop: &CancellationToken) {
        while let Some(batch) = self.queue.take(resource) {
            let outcome = self.export(&batch, stop).await;
            let failed = outcome.as_ref().map_or(batch.spans, |rejected| *rejected);
            self.counts.exported.fetch_add(batch.spans - failed, Ordering::Relaxed);
            self.counts.failed.fetch_add(failed, Ordering::Relaxed);
            last_error.set(outcome.as_ref().err().map(one_line));
            let was_failing = std::mem::replace(&mut self.failing, failed > 0);
            match outcome {
                Ok(0) if was_failing => tracing::info!("the collector accepts spans again"),
                Ok(rejected @ 1..) if !was_failing => {
                    tracing::warn!(rejected, "the collector rejected some spans")
                }
                Err(error) if !was_failing => tracing::warn!(
                    error = one_line(&error),
                    "failed to export spans; they are dropped until the collector accepts them"
                ),
                _ => {}
            }
            if !batch.full {
                return;
            }
        }
    }

    /// Returns the number of spans that the collector rejected.
    async fn export(&self, batch: &Batch, stop: &CancellationToken) -> anyhow::Result<u64> {
        let mut backoff = BACKOFF.into_iter();
        loop {
            let failure = match self.post(batch).await {
                Ok(response) => return Ok(batch.rejected(&response.body)),
                Err(failure) => failure,
            };
            let Some((asked, pause)) = failure.retry_after.zip(backoff.next()) else {
                return Err(failure.error);
            };
            stop.run_until_cancelled(sleep(asked.clamp(pause, MAX_RETRY_AFTER)))
                .await
                .ok_or(failure.error)?;
        }
    }

    async fn post(&self, batch: &Batch) -> Result<HttpResponse, Failure> {
        let mut request =
            http::Request::post(&self.url).header(header::CONTENT_TYPE, "application/x-protobuf");
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let request = request
            .body(batch.body.clone().into())
            .map_err(|error| Failure { error: error.into(), retry_after: None })?;
        let response = self.transport.send("the collector", request).await;
        let response =
            response.map_err(|error| Failure { error: error.into(), retry_after: Some(Duration::ZERO) })?;
        if response.status.is_success() {
            return Ok(response);
        }
        // OTLP allows a retry after these statuses only.
        let transient = [
            StatusCode::TOO_MANY_REQUESTS,
            StatusCode::BAD_GATEWAY,
            StatusCode::SERVICE_UNAVAILABLE,
            StatusCode::GATEWAY_TIMEOUT,
        ];
        let asked =
            response.headers.get(header::RETRY_AFTER).and_then(|seconds| seconds.to_str().ok()?.parse().ok());
        let retry_after =
            transient.contains(&response.status).then(|| Duration::from_secs(asked.unwrap_or(0)));
        Err(Failure { error: anyhow!("the collector responded with {}", response.status), retry_after })
    }
}
