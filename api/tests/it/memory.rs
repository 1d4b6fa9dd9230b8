//! The memory budget of the requests in flight.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use http::{Request, Response};
use serde_json::json;

use crate::server::Server;

const MIB: usize = 1 << 20;

/// A member on which one project's share is 7 MiB.
async fn server() -> Server {
    Server::start_with(|settings| {
        (settings.request_memory_bytes, settings.body_timeout) = (16 * MIB, Duration::from_secs(600))
    })
    .await
}

fn request(method: &str, path: &str, token: &str, body: Body) -> Request<Body> {
    Request::builder()
        .method(method)
        .uri(path)
        .header("host", "test:9511")
        .header("x-auth-token", token)
        .body(body)
        .unwrap()
}

/// A request whose body never ends. It either announces `length` bytes and sends none, or sends them
/// unannounced.
fn unfinished(path: &str, token: &str, length: usize, announced: bool) -> Request<Body> {
    let sent = stream::iter((!announced).then(|| Ok::<_, !>(Bytes::from(vec![b' '; length]))));
    let mut request = request("POST", path, token, Body::from_stream(sent.chain(stream::pending())));
    if announced {
        request.headers_mut().insert("content-length", length.into());
    }
    request
}

/// Starts requests until one is answered at once. Returns those that wait, and that response.
fn flood(
    server: &Server,
    next: impl Fn() -> Request<Body>,
) -> (Vec<BoxFuture<'_, Response<Body>>>, Response<Body>) {
    let mut waiting = Vec::new();
    loop {
        let mut response = tokio::task::unconstrained(server.raw(next())).boxed();
        match (&mut response).now_or_never() {
            Some(refused) => return (waiting, refused),
            None => waiting.push(response),
        }
        assert!(waiting.len() < 1000, "nothing is refused");
    }
}

fn metric(server: &Server, series: &str) -> usize {
    let text = server.app.metrics();
    text.lines()
        .find_map(|line| {
            line.strip_prefix("jeroboam_http_request_memory_")?.strip_prefix(series)?.trim().parse().ok()
        })
        .unwrap()
}

async fn create_large_templates(server: &Server, count: usize) {
    for number in 0..count {
        let template = json!({
            "name": format!("m{number}"),
            "coe": "swarm",
            "image_id": "i",
            "labels": { "long": "x".repeat(60_000) },
        });
        server.post("/v1/baymodels", &template.to_string()).send().await.is(201);
    }
}

#[tokio::test]
async fn unfinished_bodies_use_only_their_projects_share() {
    let server = server().await;
    for (path, announced) in [("/v1/nodes", true), ("/v1/nodes", false), ("/v1/jeroboam/control", true)] {
        let (waiting, refused) = flood(&server, || unfinished(path, "member", MIB / 4, announced));
        assert_eq!((waiting.len(), refused.status().as_u16()), (7, 429));
        assert_eq!([&refused.headers()["retry-after"], &refused.headers()["connection"]], ["1", "close"]);
        let (small, _) = flood(&server, || unfinished(path, "colleague", 1, announced));
        server.get("/v1/nodes").send().await.is(429);
        server.post("/v1/nodes", &format!("{{}}{}", " ".repeat(MIB - 2))).as_("other").send().await.is(201);
        server.get("/v1/jeroboam/status").as_("admin").send().await.is(200);
        drop((waiting, small));
        assert_eq!(metric(&server, "bytes"), 0);
    }
    assert_eq!(metric(&server, "refusals_total{by=\"project\"}"), 9);
}

#[tokio::test]
async fn a_full_member_refuses_with_503_and_answers_probes() {
    let server = server().await;
    let floods = ["member", "other", "chief"]
        .map(|token| flood(&server, || unfinished("/v1/nodes", token, MIB / 4, true)));
    let refused = server.post("/v1/nodes", &" ".repeat(MIB)).as_("admin").send().await.is(503);
    assert_eq!(refused.header("retry-after"), Some("1"));
    server.post("/v1/nodes", "{}").as_("admin").send().await.is(201);
    let mut unread = Vec::new();
    for path in ["/livez", "/readyz"].into_iter().chain(["/metrics"; 100]) {
        unread.push(server.raw(request("GET", path, "", Body::empty())).await);
    }
    assert!(unread.iter().all(|response| response.status() == 200));
    assert!(
        metric(&server, "bytes") <= metric(&server, "limit_bytes")
            && metric(&server, "refusals_total{by=\"member\"}") > 1
    );
    drop(floods);
}

#[tokio::test]
async fn clients_without_a_token_cannot_use_up_the_budget() {
    let server = server().await;
    let (waiting, refused) = flood(&server, || unfinished("/v1/nodes", "unknown", MIB, true));
    assert_eq!((waiting.len(), refused.status().as_u16()), (0, 401));
    let (logins, refused) = flood(&server, || unfinished("/console/login", "", MIB / 4, true));
    assert_eq!((logins.len(), refused.status().as_u16()), (1, 503));
    let mut probe = unfinished("/livez", "", MIB, false);
    *probe.method_mut() = http::Method::GET;
    assert_eq!(server.raw(probe).await.status(), 400);
}

#[tokio::test]
async fn a_body_is_charged_for_its_tree() {
    let server = server().await;
    let plain = format!("\"{}\"", "x".repeat(200_000));
    let dense = format!("[{}0]", "[0],".repeat(50_000));
    server.post("/v1/nodes", &dense).send().await.is(400);
    let mut held = server.raw(unfinished("/v1/nodes", "member", MIB, true)).boxed();
    assert!((&mut held).now_or_never().is_none());
    server.post("/v1/nodes", &plain).send().await.is(400);
    server.post("/v1/nodes", &dense).send().await.is(429);
}

#[tokio::test]
async fn unread_pages_are_charged_until_they_are_dropped() {
    let server = server().await;
    create_large_templates(&server, 4).await;
    let list = || server.raw(request("GET", "/v1/baymodels/detail", "member", Body::empty()));
    let mut unread = Vec::new();
    while unread.last().is_none_or(|response: &Response<Body>| response.status() == 200) {
        assert!(unread.len() < 7 * MIB / 240_000, "nothing is refused");
        unread.push(list().await);
    }
    assert_eq!(unread.last().unwrap().status(), 429);
    server.get("/v1/baymodels/m0").send().await.is(200);
    server.get("/v1/baymodels/detail").as_("other").send().await.is(200);
    drop(unread);
    assert_eq!((metric(&server, "bytes"), list().await.status().as_u16()), (0, 200));
}

/// Each patch is smaller than its response, and the room shrinks until one is refused.
#[tokio::test]
async fn a_write_is_refused_only_before_it_is_applied() {
    let server = server().await;
    // Control characters take six bytes each in the response, more than the write is charged for.
    let template =
        json!({ "name": "t", "coe": "swarm", "image_id": "i", "labels": { "long": "\u{1}".repeat(60_000) } });
    server.post("/v1/baymodels", &template.to_string()).send().await.is(201);
    let (mut waiting, _) = flood(&server, || unfinished("/v1/nodes", "member", 1, true));
    let mut statuses = Vec::new();
    for number in 0..8 {
        let patch = json!([{ "op": "replace", "path": "/image_id", "value": format!("i{number}") }]);
        let status = server.patch("/v1/baymodels/t", &patch.to_string()).send().await.status.as_u16();
        let stored = server.get("/v1/baymodels/t").as_("admin").send().await.is(200).json();
        assert_eq!(stored["image_id"] == format!("i{number}"), status == 200, "{status}");
        statuses.push(status);
        waiting.pop();
    }
    statuses.dedup();
    assert_eq!(statuses, [429, 200]);
}

#[tokio::test]
async fn a_watch_is_charged_for_itself_and_its_unsent_events() {
    let server = server().await;
    create_large_templates(&server, 1).await;
    let mut pieces = server
        .raw(request("GET", "/v1/jeroboam/watch?after=1", "member", Body::empty()))
        .await
        .into_body()
        .into_data_stream();
    pieces.next().await.unwrap().unwrap();
    let open = metric(&server, "bytes");
    let events = pieces.next().await.unwrap().unwrap();
    assert!(open > 0 && metric(&server, "bytes") >= open + events.len());
    drop((pieces, events));
    assert_eq!(metric(&server, "bytes"), 0);
}
