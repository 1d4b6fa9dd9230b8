//! A span in progress, and the current span of a task.

use std::{fmt::Display, future::Future, sync::Arc};

use http::HeaderMap;
use opentelemetry_proto::tonic::{
    common::v1::{AnyValue, KeyValue, any_value::Value},
    trace::v1::{self as otlp, status::StatusCode},
};
use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    Kind,
    context::{SpanContext, TRACEPARENT},
    tracer::Recorder,
};

/// Longer texts are cut, so that the queue's memory has a bound.
pub(crate) const TEXT_CHARS: usize = 512;

tokio::task_local! {
    static CURRENT: Option<Parent>;
}

/// What a child inherits.
#[derive(Clone, Debug)]
struct Parent {
    recorder: Arc<Recorder>,
    context: SpanContext,
    origin: Origin,
}

/// One moment on both clocks. Later times are measured from it, so a child lies within its parent even if
/// the wall clock is set.
#[derive(Clone, Copy, Debug)]
struct Origin {
    unix_ns: u64,
    instant: Instant,
}

impl Parent {
    fn now_ns(&self) -> u64 {
        let Origin { unix_ns, instant } = self.origin;
        unix_ns.saturating_add(u64::try_from(instant.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }
}

/// A span in progress. It does nothing unless its trace is sampled. If it is dropped without [`Span::end`],
/// it ends as cancelled.
#[derive(Debug, Default)]
#[must_use]
pub struct Span(Option<Box<Recording>>);

#[derive(Debug)]
struct Recording {
    own: Parent,
    span: otlp::Span,
}

impl Span {
    /// Starts the first span of a trace on this member.
    pub(crate) fn root(
        recorder: &Arc<Recorder>,
        context: SpanContext,
        parent: Option<u64>,
        kind: Kind,
        name: String,
    ) -> Self {
        let unix_ns = recorder.environment.now_ms().saturating_mul(1_000_000);
        let origin = Origin { unix_ns, instant: Instant::now() };
        Self::start(Parent { recorder: Arc::clone(recorder), context, origin }, parent, kind, name)
    }

    /// Starts a child of the current task's span, if there is one. The name must not contain IDs or users'
    /// text.
    pub fn child(kind: Kind, name: impl FnOnce() -> String) -> Self {
        let Some(parent) = CURRENT.try_with(Clone::clone).ok().flatten() else { return Self::default() };
        let parent_id = parent.context.span;
        let context = SpanContext { span: parent.recorder.span_id(), ..parent.context };
        Self::start(Parent { context, ..parent }, Some(parent_id), kind, name())
    }

    fn start(own: Parent, parent: Option<u64>, kind: Kind, name: String) -> Self {
        let span = otlp::Span {
            trace_id: own.context.trace.to_be_bytes().into(),
            span_id: own.context.span.to_be_bytes().into(),
            parent_span_id: parent.map(|id| id.to_be_bytes().into()).unwrap_or_default(),
            name,
            kind: kind.into(),
            start_time_unix_nano: own.now_ns(),
            ..otlp::Span::default()
        };
        Self(Some(Box::new(Recording { own, span })))
    }

    /// Runs `work` with this span as the current one.
    pub fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.0.as_ref().map(|recording| recording.own.clone()), work)
    }

    /// Adds a text attribute.
    pub fn text(&mut self, key: &str, value: impl Display) {
        if let Some(Recording { span, .. }) = self.0.as_deref_mut() {
            span.attributes.push(attribute(key, Value::StringValue(shortened(&value))));
        }
    }

    /// Adds a numeric attribute.
    pub fn number(&mut self, key: &str, value: impl Into<u64>) {
        if let Some(Recording { span, .. }) = self.0.as_deref_mut() {
            span.attributes
                .push(attribute(key, Value::IntValue(i64::try_from(value.into()).unwrap_or(i64::MAX))));
        }
    }

    /// Marks the span as failed.
    pub fn fail(&mut self, reason: impl Display) {
        if let Some(Recording { span, .. }) = self.0.as_deref_mut() {
            span.status = Some(otlp::Status { code: StatusCode::Error.into(), message: shortened(&reason) });
        }
    }

    /// Ends the span.
    pub fn end(mut self) {
        self.finish();
    }

    /// Ends the span, as failed if `result` is an error.
    pub fn end_with<T, E: Display>(mut self, result: &Result<T, E>) {
        if let Err(error) = result {
            self.fail(error);
        }
        self.finish();
    }

    /// Ends the span of a request that started an operation. If the span is in its caller's trace, this also
    /// records the root of the operation's trace, and links the two.
    pub fn end_with_operation(mut self, request: Uuid, operation: Uuid) {
        self.text("jeroboam.operation.id", operation);
        let root = SpanContext::of_request(request);
        if let Some(Recording { own, span }) = self.0.as_deref_mut()
            && own.context != root
        {
            let link = root.link();
            own.recorder.finish(otlp::Span {
                trace_id: link.trace_id.clone(),
                span_id: link.span_id.clone(),
                parent_span_id: Vec::new(),
                kind: Kind::Producer.into(),
                links: vec![own.context.link()],
                end_time_unix_nano: own.now_ns(),
                ..span.clone()
            });
            span.links.push(link);
        }
        self.finish();
    }

    fn finish(&mut self) {
        if let Some(Recording { own, span }) = self.0.take().map(|recording| *recording) {
            own.recorder.finish(otlp::Span { end_time_unix_nano: own.now_ns(), ..span });
        }
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        self.fail("cancelled");
        self.finish();
    }
}

/// Adds the current task's span, if there is one, to an outgoing request as `traceparent`.
pub fn inject(headers: &mut HeaderMap) {
    if let Ok(Some(value)) = CURRENT.try_with(|current| current.as_ref()?.context.traceparent()) {
        headers.insert(TRACEPARENT, value);
    }
}

pub(crate) fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }), ..KeyValue::default() }
}

fn shortened(text: &dyn Display) -> String {
    text.to_string().chars().take(TEXT_CHARS).collect()
}
