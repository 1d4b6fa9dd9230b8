//! The identity of a span, and its two encodings: a request ID and a W3C `traceparent` header.

use std::collections::HashMap;

use http::{HeaderMap, HeaderName, HeaderValue};
use opentelemetry::{propagation::TextMapPropagator as _, trace::TraceContextExt as _};
use opentelemetry_proto::tonic::trace::v1::span::Link;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use uuid::Uuid;

pub(crate) const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// The length of a version 0 header. Later versions may append fields, which are ignored.
const TRACEPARENT_LENGTH: usize = 55;

/// A trace ID and a span ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpanContext {
    pub(crate) trace: u128,
    pub(crate) span: u64,
}

impl SpanContext {
    /// Returns the root span of a request's own trace. A UUID's variant bits keep both IDs from being zero,
    /// which would be invalid.
    pub(crate) const fn of_request(id: Uuid) -> Self {
        Self { trace: id.as_u128(), span: id.as_u64_pair().1 }
    }

    /// Returns the caller's span and whether it is sampled. As the standard requires, an invalid or repeated
    /// header starts a new trace.
    pub(crate) fn of_caller(headers: &HeaderMap) -> Option<(Self, bool)> {
        let mut values = headers.get_all(TRACEPARENT).iter();
        let (Some(value), None) = (values.next(), values.next()) else { return None };
        // The propagator would pad IDs that are too short.
        let value = value.to_str().ok().filter(|value| value.len() >= TRACEPARENT_LENGTH)?;
        let carrier = HashMap::from([(TRACEPARENT.to_string(), value.to_owned())]);
        let context =
            TraceContextPropagator::new().extract_with_context(&opentelemetry::Context::new(), &carrier);
        let caller = context.span().span_context().clone();
        let ids = Self {
            trace: u128::from_be_bytes(caller.trace_id().to_bytes()),
            span: u64::from_be_bytes(caller.span_id().to_bytes()),
        };
        caller.is_valid().then_some((ids, caller.is_sampled()))
    }

    /// Encodes a sampled span as a header.
    pub(crate) fn traceparent(self) -> Option<HeaderValue> {
        HeaderValue::try_from(format!("00-{:032x}-{:016x}-01", self.trace, self.span)).ok()
    }

    pub(crate) fn link(self) -> Link {
        Link {
            trace_id: self.trace.to_be_bytes().into(),
            span_id: self.span.to_be_bytes().into(),
            ..Link::default()
        }
    }
}

/// Stores the sampling decision in a new request ID.
pub(crate) fn with_sampled(id: Uuid, sampled: bool) -> Uuid {
    Uuid::from_u128((id.as_u128() & !1) | u128::from(sampled))
}

/// Reads the decision that [`with_sampled`] stored.
pub(crate) const fn is_sampled(id: Uuid) -> bool {
    id.as_u128() & 1 == 1
}
