//! Finished spans, and their encoding as OTLP export requests.

use opentelemetry_proto::tonic::{
    collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse},
    common::v1::{InstrumentationScope, any_value::Value},
    resource::v1::Resource,
    trace::v1::{self as otlp, ResourceSpans, ScopeSpans},
};
use prost::Message as _;
use tokio::sync::mpsc;

use crate::span::attribute;

/// The most spans in one export request, as in the OpenTelemetry SDKs.
const BATCH_SPANS: usize = 512;

/// The receiving end of a [`Tracer`](crate::Tracer).
#[derive(Debug)]
pub struct Queue(mpsc::Receiver<otlp::Span>);

/// The body of one export request.
#[derive(Debug)]
pub struct Batch {
    /// The number of spans in it.
    pub spans: u64,
    /// Whether it has the maximum size, so that more spans may be waiting.
    pub full: bool,
    /// An `ExportTraceServiceRequest` in protobuf.
    pub body: Vec<u8>,
}

impl Queue {
    pub(crate) const fn new(finished: mpsc::Receiver<otlp::Span>) -> Self {
        Self(finished)
    }

    /// Takes the oldest spans, if any are waiting. `resource` has the attributes that describe the process.
    pub fn take(&mut self, resource: &[(&str, String)]) -> Option<Batch> {
        let spans: Vec<_> = std::iter::from_fn(|| self.0.try_recv().ok()).take(BATCH_SPANS).collect();
        if spans.is_empty() {
            return None;
        }
        let count = spans.len();
        let attributes =
            resource.iter().map(|(key, value)| attribute(key, Value::StringValue(value.clone()))).collect();
        let scope = InstrumentationScope { name: "jeroboam".to_owned(), ..InstrumentationScope::default() };
        let resource_spans = vec![ResourceSpans {
            resource: Some(Resource { attributes, ..Resource::default() }),
            scope_spans: vec![ScopeSpans { scope: Some(scope), spans, ..ScopeSpans::default() }],
            ..ResourceSpans::default()
        }];
        let body = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
        Some(Batch { spans: u64::try_from(count).unwrap_or(u64::MAX), full: count == BATCH_SPANS, body })
    }
}

impl Batch {
    /// Reads the body of a successful response, and returns how many of this batch's spans the collector
    /// rejected nevertheless.
    pub fn rejected(&self, response: &[u8]) -> u64 {
        let partial =
            ExportTraceServiceResponse::decode(response).ok().and_then(|response| response.partial_success);
        partial.and_then(|partial| u64::try_from(partial.rejected_spans).ok()).unwrap_or(0).min(self.spans)
    }
}
