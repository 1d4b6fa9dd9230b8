//! Starts the root spans of a member, and decides which traces are sampled.

use std::{
    fmt::Debug,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use http::HeaderMap;
use opentelemetry_proto::tonic::trace::v1 as otlp;
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::{
    Kind, Queue, Span,
    context::{self, SpanContext},
};

/// The wall clock and the random numbers, which a member injects.
pub trait Environment: Debug + Send + Sync + 'static {
    /// Milliseconds since the Unix epoch.
    fn now_ms(&self) -> u64;
    /// Returns a random number.
    fn random(&self) -> u64;
}

/// The part of a tracer that its spans share.
#[derive(Debug)]
pub(crate) struct Recorder {
    pub(crate) environment: Box<dyn Environment>,
    percent: u8,
    queue: mpsc::Sender<otlp::Span>,
    dropped: AtomicU64,
}

impl Recorder {
    /// Queues a finished span, or drops it if the queue is full: tracing never delays a request.
    pub(crate) fn finish(&self, span: otlp::Span) {
        if self.queue.try_send(span).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns a random span ID; zero is invalid.
    pub(crate) fn span_id(&self) -> u64 {
        self.environment.random().max(1)
    }

    fn samples(&self, id: Uuid) -> bool {
        (id.as_u64_pair().1 >> 1) % 100 < u64::from(self.percent)
    }
}

/// A cheap handle that starts traces. The default records nothing.
#[derive(Clone, Debug, Default)]
pub struct Tracer(Option<Arc<Recorder>>);

impl Tracer {
    /// Creates a tracer that samples `percent` of the traces, and the queue in which up to `capacity`
    /// finished spans wait.
    pub fn new(environment: impl Environment, percent: u8, capacity: usize) -> (Self, Queue) {
        let (queue, finished) = mpsc::channel(capacity.max(1));
        let recorder =
            Recorder { environment: Box::new(environment), percent, queue, dropped: AtomicU64::new(0) };
        (Self(Some(Arc::new(recorder))), Queue::new(finished))
    }

    /// Starts the span of a REST request. Takes a random UUID and returns the one to use as the request ID,
    /// which holds the sampling decision. A caller's `traceparent` overrides the percentage.
    pub fn request(&self, random: Uuid, headers: &HeaderMap, name: impl FnOnce() -> String) -> (Uuid, Span) {
        let Some(recorder) = &self.0 else { return (random, Span::default()) };
        let caller = SpanContext::of_caller(headers);
        let sampled = caller.map_or_else(|| recorder.samples(random), |(_, sampled)| sampled);
        let id = context::with_sampled(random, sampled);
        let span = match caller {
            _ if !sampled => Span::default(),
            Some((caller, _)) => {
                let own = SpanContext { trace: caller.trace, span: recorder.span_id() };
                Span::root(recorder, own, Some(caller.span), Kind::Server, name())
            }
            None => Span::root(recorder, SpanContext::of_request(id), None, Kind::Server, name()),
        };
        (id, span)
    }

    /// Starts the span of one attempt at a step, below the request that started the operation. An operation
    /// without a request, such as a healing, has a trace with its own ID.
    pub fn step(&self, request_id: &str, operation: Uuid, name: &str) -> Span {
        let Some(recorder) = &self.0 else { return Span::default() };
        let request = request_id.strip_prefix("req-").and_then(|id| Uuid::try_parse(id).ok());
        let is_sampled = match request {
            Some(id) => context::is_sampled(id),
            None => recorder.samples(operation),
        };
        if !is_sampled {
            return Span::default();
        }
        let own = SpanContext { trace: request.unwrap_or(operation).as_u128(), span: recorder.span_id() };
        let parent = request.map(|id| SpanContext::of_request(id).span);
        Span::root(recorder, own, parent, Kind::Consumer, name.to_owned())
    }

    /// The number of spans that were dropped because the queue was full.
    pub fn dropped(&self) -> u64 {
        self.0.as_ref().map_or(0, |recorder| recorder.dropped.load(Ordering::Relaxed))
    }
}
