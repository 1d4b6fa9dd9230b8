//! Distributed tracing: spans from a REST request to the backend calls of its operation, in OTLP's format.
//!
//! An operation runs on its cluster's owner, which may be any member at any later time, and the only context
//! that it stores is the request ID. So the request ID *is* the trace context: its UUID is the trace ID, its
//! second half is the ID of the root span, and its last bit tells whether the trace is sampled. Every owner
//! derives the same parent from it. The OpenTelemetry SDK's tracer cannot be given these IDs, so spans are
//! built as OTLP messages directly.
//!
//! A request with a `traceparent` header belongs to its caller's trace, whose ID does not fit into a request
//! ID. Its operation then has a trace of its own, and the two are joined by span links.
//!
//! [`Tracer`] starts root spans, [`Span::child`] continues the current task's span, and [`Queue`] hands
//! finished spans to an exporter. A default `Tracer` is off: it reads no clock and no random number.

mod context;
mod queue;
mod span;
mod tracer;

pub use opentelemetry_proto::tonic::trace::v1::span::SpanKind as Kind;
pub use queue::{Batch, Queue};
pub use span::{Span, inject};
pub use tracer::{Environment, Tracer};

#[cfg(test)]
mod tests;
