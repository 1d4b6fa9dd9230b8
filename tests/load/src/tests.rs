//! Runs short loads on a server that records its requests.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt as _, Full, combinators::BoxBody};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use prost::Message as _;
use tokio::{net::TcpListener, runtime::Runtime};

use super::*;
use crate::call::{Found, KeyValue, frame, scattered};

type Reply = Response<BoxBody<Bytes, !>>;

/// Runs six clients. Returns the report, and each request with the port that it came from.
fn run(call: Call, reply: fn() -> Reply) -> (Report, Vec<(u16, Request<Bytes>)>) {
    let runtime = Runtime::new().unwrap();
    let seen = Arc::new(Mutex::new(Vec::new()));
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let endpoints = vec![listener.local_addr().unwrap().to_string()];
    let record = Arc::clone(&seen);
    runtime.spawn(async move {
        while let Ok((stream, from)) = listener.accept().await {
            let record = Arc::clone(&record);
            let service = service_fn(move |request: Request<Incoming>| {
                let record = Arc::clone(&record);
                let (head, body) = request.into_parts();
                async move {
                    let body = body.collect().await?.to_bytes();
                    record.lock().unwrap().push((from.port(), Request::from_parts(head, body)));
                    Ok::<_, hyper::Error>(reply())
                }
            });
            tokio::spawn(async move {
                auto::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await
            });
        }
    });
    let report =
        Load { endpoints, call, prefix: "run-".to_owned(), clients: 6, duration: Duration::from_millis(300) }
            .run()
            .unwrap();
    let seen = std::mem::take(&mut *seen.lock().unwrap());
    assert!(!seen.is_empty());
    (report, seen)
}

fn connections(seen: &[(u16, Request<Bytes>)]) -> usize {
    seen.iter().map(|(port, _)| port).collect::<BTreeSet<_>>().len()
}

fn rest(status: u16, connection: &str) -> Reply {
    Response::builder()
        .status(status)
        .header("connection", connection)
        .body(Full::from("text").boxed())
        .unwrap()
}

fn grpc(status: u16, count: i64) -> Reply {
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), status.into())]);
    Response::new(
        Full::from(frame(&Found { count }).unwrap()).with_trailers(async { Some(Ok(trailers)) }).boxed(),
    )
}

fn get() -> Call {
    Call::Rest(Rest { paths: vec!["/".to_owned()], ..Rest::default() })
}

#[test]
fn each_create_has_its_own_name_and_is_counted_once() {
    let create =
        Rest { paths: vec!["/a".to_owned()], body: Some(NAME.to_owned()), keyed: true, ..Rest::default() };
    let (report, seen) = run(Call::Rest(create), || rest(201, "keep-alive"));
    assert_eq!(
        (report.successes(), report.errors, connections(&seen)),
        (seen.len() as u64, 0, seen.len().min(6))
    );
    assert!(seen.iter().all(|(_, request)| request.method() == "POST"
        && request.headers()["idempotency-key"] == scattered(str::from_utf8(request.body()).unwrap())));
    assert_eq!(seen.iter().map(|(_, request)| request.body()).collect::<BTreeSet<_>>().len(), seen.len());
}

#[test]
fn puts_share_one_connection() {
    let (report, seen) = run(Call::EtcdPut(NAME.to_owned()), || grpc(0, 0));
    assert_eq!((report.successes(), report.errors, connections(&seen)), (seen.len() as u64, 0, 1));
    let put = KeyValue::decode(&seen[0].1.body()[5..]).unwrap();
    assert!(
        put.key.starts_with(b"run-")
            && put.key == put.value
            && seen[0].1.uri().path() == "/etcdserverpb.KV/Put"
    );
}

#[test]
fn a_closed_connection_is_no_failure() {
    let (report, seen) = run(get(), || rest(200, "close"));
    assert_eq!((report.successes(), report.first_error), (seen.len() as u64, None));
}

#[test]
fn failures_are_not_counted_as_work() {
    let range = || Call::EtcdRange(vec![b"key".to_vec()]);
    let cases: [(_, fn() -> Reply, _); 4] = [
        (get(), || rest(503, "keep-alive"), "503 Service Unavailable: text"),
        (Call::EtcdPut(String::new()), || grpc(8, 0), "gRPC status 8: none"),
        (range(), || Response::new(Full::default().boxed()), "gRPC status none: none"),
        (range(), || grpc(0, 0), "the key was not found"),
    ];
    for (call, reply, cause) in cases {
        let (report, seen) = run(call, reply);
        assert_eq!(
            (report.percentile(50), report.errors, report.first_error.as_deref()),
            (None, seen.len() as u64, Some(cause))
        );
    }
    assert_eq!(run(range(), || grpc(0, 1)).0.errors, 0);
}

#[test]
fn percentiles_are_by_nearest_rank() {
    let report = Report { latencies: (1..=200).map(Duration::from_millis).collect(), ..Report::default() };
    assert_eq!([50, 99, 100].map(|percent| report.percentile(percent).unwrap().as_millis()), [100, 198, 200]);
}
