use std::sync::atomic::{AtomicU64, Ordering};

use http::HeaderMap;
use opentelemetry_proto::tonic::{collector::trace::v1::ExportTraceServiceRequest, trace::v1 as otlp};
use prost::Message as _;
use uuid::Uuid;

use super::*;

const RANDOM: Uuid = Uuid::from_u128(0x0f1d_2c3b_4a59_4687_9695_a4b3_c2d1_e0f8);
const OPERATION: Uuid = Uuid::from_u128(0x0190_2c3b_4a59_7687_9695_a4b3_c2d1_0001);
const CALLER: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

#[derive(Debug, Default)]
struct Counting(AtomicU64);

impl Environment for Counting {
    fn now_ms(&self) -> u64 {
        1_700_000_000_000
    }
    fn random(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }
}

fn tracer(percent: u8) -> (Tracer, Queue) {
    Tracer::new(Counting::default(), percent, 1_000)
}

fn request(tracer: &Tracer, random: Uuid, traceparents: &[&str]) -> (Uuid, Span) {
    let headers: HeaderMap =
        traceparents.iter().map(|value| (context::TRACEPARENT, value.parse().unwrap())).collect();
    tracer.request(random, &headers, || "POST /v1/clusters".to_owned())
}

fn finished(queue: &mut Queue) -> Vec<otlp::Span> {
    let Some(batch) = queue.take(&[]) else { return Vec::new() };
    ExportTraceServiceRequest::decode(&*batch.body)
        .unwrap()
        .resource_spans
        .remove(0)
        .scope_spans
        .remove(0)
        .spans
}

#[tokio::test]
async fn another_member_continues_the_trace_from_the_request_id_alone() {
    // The owner follows the receiver's decision, whatever its own percentage.
    let (receiver, mut received) = tracer(100);
    let (owner, mut owned) = tracer(0);
    let (id, span) = request(&receiver, RANDOM, &[]);
    span.end_with_operation(id, OPERATION);
    let step = owner.step(&format!("req-{id}"), OPERATION, "provision.create");
    let mut headers = HeaderMap::new();
    step.scope(async {
        let call = Span::child(Kind::Client, || "POST Heat".to_owned());
        call.scope(async { inject(&mut headers) }).await;
        call.end_with(&Err::<(), _>("x".repeat(10_000)));
    })
    .await;
    step.end();

    let ([root], [call, step]) = (&finished(&mut received)[..], &finished(&mut owned)[..]) else {
        panic!("other spans")
    };
    assert!([root, step, call].iter().all(|span| span.trace_id == id.as_bytes()));
    assert!(root.parent_span_id.is_empty() && root.links.is_empty());
    assert_eq!((&step.parent_span_id, &call.parent_span_id), (&root.span_id, &step.span_id));
    assert!(
        step.start_time_unix_nano <= call.start_time_unix_nano
            && call.end_time_unix_nano <= step.end_time_unix_nano
    );
    assert_eq!(headers["traceparent"], format!("00-{}-0000000000000002-01", id.simple()));
    assert_eq!((step.status.as_ref(), call.status.as_ref().unwrap().message.len()), (None, span::TEXT_CHARS));
}

#[test]
fn a_callers_trace_and_the_operations_trace_link_to_each_other() {
    let (tracer, mut queue) = tracer(0);
    let (id, span) = request(&tracer, RANDOM, &[CALLER]);
    span.end_with_operation(id, OPERATION);
    tracer.step(&format!("req-{id}"), OPERATION, "provision.create").end();

    let [root, server, step] = &finished(&mut queue)[..] else { panic!("other spans") };
    assert_eq!(server.trace_id, 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736_u128.to_be_bytes());
    assert_eq!(server.parent_span_id, 0x00f0_67aa_0ba9_02b7_u64.to_be_bytes());
    assert_eq!((&step.trace_id, &step.parent_span_id), (&root.trace_id, &root.span_id));
    for (from, to) in [(root, server), (server, root)] {
        assert_eq!((&from.links[0].trace_id, &from.links[0].span_id), (&to.trace_id, &to.span_id));
    }
}

#[test]
fn an_unsampled_request_has_no_spans_on_any_member() {
    let (tracer, mut queue) = tracer(100);
    let (id, span) =
        request(&tracer, Uuid::from_u128(RANDOM.as_u128() | 1), &[&CALLER.replace("-01", "-00")]);
    span.end_with_operation(id, OPERATION);
    tracer.step(&format!("req-{id}"), OPERATION, "provision.create").end();
    assert_eq!(finished(&mut queue), []);
}

#[test]
fn an_invalid_traceparent_starts_a_new_trace() {
    let (tracer, mut queue) = tracer(100);
    let zero_trace = format!("00-{}-00f067aa0ba902b7-01", "0".repeat(32));
    let upper = CALLER.to_uppercase();
    let longer = format!("{CALLER}-more");
    let reserved = CALLER.replacen("00", "ff", 1);
    for values in
        [&[""][..], &["00-1-1-01"], &[&zero_trace], &[&upper], &[&longer], &[&reserved], &[CALLER, CALLER]]
    {
        let (id, span) = request(&tracer, RANDOM, values);
        span.end();
        let span = finished(&mut queue).remove(0);
        assert!(span.trace_id == id.as_bytes() && span.parent_span_id.is_empty(), "{values:?}");
    }
}

#[test]
fn the_percentage_applies_to_requests_and_to_operations_without_one() {
    for percent in [0, 25, 100] {
        let (tracer, mut queue) = tracer(percent);
        for id in (0..200).map(|number| Uuid::from_u128(RANDOM.as_u128() + number)) {
            request(&tracer, id, &[]).1.end();
            tracer.step("", id, "nodes.heal").end();
        }
        assert_eq!(finished(&mut queue).len(), 4 * usize::from(percent));
    }
}

#[test]
fn a_full_queue_drops_and_counts() {
    let (tracer, mut queue) = tracer(100);
    (0..1_003).for_each(|_| request(&tracer, RANDOM, &[]).1.end());
    let batches: Vec<_> =
        std::iter::from_fn(|| queue.take(&[])).map(|batch| (batch.spans, batch.full)).collect();
    assert_eq!((batches, tracer.dropped()), (vec![(512, true), (488, false)], 3));
}

#[test]
fn a_dropped_span_ends_as_cancelled() {
    let (tracer, mut queue) = tracer(100);
    drop(request(&tracer, RANDOM, &[]));
    assert_eq!(finished(&mut queue)[0].status.as_ref().unwrap().message, "cancelled");
}

#[tokio::test]
async fn a_tracer_that_is_off_changes_nothing() {
    let (id, span) = request(&Tracer::default(), RANDOM, &[CALLER]);
    let mut headers = HeaderMap::new();
    span.scope(async { inject(&mut headers) }).await;
    assert_eq!((id, headers.len()), (RANDOM, 0));
}
