//! Bad input on every route must get a 4xx with a reason: never a panic, a 500, or data of another project.
//! Routes come from the route table, so new ones are covered automatically.
//!
//! Bad bodies are sent to existing objects by an authorized caller, because a 403 or 404 would not test the
//! body.

use serde_json::Value;

use crate::{
    clusters::with_template,
    owner,
    rows::fixture::{Fixture, Placeholders},
    server::{Answer, RequestBuilder, Server},
    workloads,
};

/// A marker that appears in every object of the other project, and nowhere else.
const SECRET: &str = "zanzibar";

/// Bodies that no route may accept as they are.
fn bodies() -> Vec<Vec<u8>> {
    let mut bodies: Vec<Vec<u8>> = [
        "[",
        "{",
        "nul",
        "{\"a\":1} trailing",
        "{\"name\":\"a\",\"name\":\"b\"}",
        "\"text\"",
        "3",
        "true",
        "[[]]",
        "[null]",
        "[{}]",
        "NaN",
        "{\"name\":1e400}",
        "{\"name\":\"\\ud800\"}",
        "{\"name\":\"a\\u0000b\"}",
        "{\"name\":[]}",
        "{\"name\":{}}",
        "{\"nonsense\":1}",
        "{\"uuid\":7}",
        "{\"links\":[]}",
        "{\"project_id\":\"b\"}",
        "{\"node_count\":-0.0,\"master_count\":9223372036854775808}",
        "{\"node_count\":18446744073709551616}",
        "{\"labels\":{\"a\":[1]}}",
        "{\"labels\":[1]}",
        "{\"coe\":\"nonsense\",\"image_id\":\"\"}",
        "{\"docker_volume_size\":-1}",
        "{\"name\":\"\u{202e}\u{200b}\",\"x\":\"$(reboot) `id` {{7*7}}\\nruncmd:\"}",
        "[{\"op\":\"test\",\"path\":\"/name\",\"value\":\"x\"}]",
        "[{\"op\":\"move\",\"path\":\"/name\",\"from\":\"/a\"}]",
        "[{\"op\":\"replace\",\"path\":\"/\",\"value\":\"x\"}]",
        "[{\"op\":\"replace\",\"path\":\"/~1\",\"value\":\"x\"}]",
        "[{\"op\":\"add\",\"path\":\"/labels/-/x\",\"value\":\"x\"}]",
        "[{\"op\":\"replace\",\"path\":\"/uuid\",\"value\":\"x\"}]",
        "[{\"op\":\"replace\",\"path\":\"/project_id\",\"value\":\"b\"}]",
        "[{\"op\":\"replace\",\"path\":\"/nonsense\",\"value\":null}]",
        "[{\"op\":\"replace\",\"path\":\"/name\",\"value\":1.5}]",
        "[{\"op\":7,\"path\":8}]",
        "{\"to\":\"x\"}",
        "{\"to\":-1}",
        "{\"to\":1e99}",
    ]
    .iter()
    .map(|body| body.as_bytes().to_vec())
    .collect();
    bodies.push(b"{\"name\":\"\xff\xfe\"}".to_vec());
    bodies.push(vec![0; 64]);
    bodies.push("[".repeat(100_000).into_bytes());
    bodies.push("{\"a\":".repeat(100_000).into_bytes());
    bodies.push(
        format!("{{{}\"z\":1}}", (0..50_000).map(|n| format!("\"k{n}\":1,")).collect::<String>())
            .into_bytes(),
    );
    bodies.push(format!("{{\"name\":\"{}\"}}", "n".repeat(300)).into_bytes());
    bodies.push(format!("{{\"name\":\"{}\"}}", "n".repeat(2 << 20)).into_bytes());
    bodies
}

/// Names that match none of the caller's objects.
fn names(foreign: &[String]) -> Vec<String> {
    let long = "x".repeat(16 * 1024);
    let names = [
        "nothing",
        "0",
        "-1",
        "18446744073709551616",
        "..",
        "%2e%2e",
        "%2f",
        "%00",
        "%ff",
        "%",
        "a;b",
        "a%0ab",
        "*",
        "null",
        "DETAIL",
        "%7b%7d",
        "00000000-0000-0000-0000-000000000000",
        "ffffffff-ffff-ffff-ffff-ffffffffffff",
        "%27%20or%201%3d1",
        "%e2%80%ae",
        SECRET,
        &long,
    ];
    names.into_iter().map(str::to_owned).chain(foreign.iter().cloned()).collect()
}

const QUERIES: [&str; 9] = [
    "limit=-1",
    "limit=0x10",
    "marker=x",
    "sort_key=;",
    "sort_dir=up",
    "nonsense=1",
    "limit=1&limit=1",
    "%ff=1",
    "after=-1&cluster=%00&limit=x",
];

const HEADERS: [(&str, &str); 12] = [
    ("openstack-api-version", "container-infra 99.99"),
    ("openstack-api-version", "nonsense"),
    ("openstack-api-version", "container-infra 1.-1"),
    ("if-match", "garbage"),
    ("if-match", "\"1"),
    ("idempotency-key", ""),
    ("jeroboam-consistency", "sometimes"),
    ("jeroboam-min-index", "-1"),
    ("accept", "text/html"),
    ("content-type", "text/plain"),
    ("content-encoding", "gzip"),
    ("expect", "\u{fc}"),
];

/// Checks the invariants of every response to bad input.
fn harmless(what: &str, answer: &Answer) {
    let status = answer.status.as_u16();
    assert!(status < 500 || status == 503, "{what}: {status} {}", answer.text);
    // A response may echo the requested name, and administrators see all names.
    let told = what.contains(SECRET) || (what.contains("/v1/jeroboam/") && status < 400);
    assert!(told || !answer.text.contains(SECRET), "{what} tells of another project: {}", answer.text);
    assert!(answer.header("x-openstack-request-id").is_some(), "{what} has no request id");
    assert!(answer.header("jeroboam-index").is_some(), "{what} has no index");
    if status < 400 {
        return;
    }
    let body: Value =
        serde_json::from_str(&answer.text).unwrap_or_else(|error| panic!("{what}: {error}: {}", answer.text));
    if status == 401 {
        assert!(body["error"]["message"].as_str().is_some_and(|text| !text.is_empty()), "{what}: {body}");
    } else {
        let error = &body["errors"][0];
        let reason = error.get("detail").or_else(|| error.get("description"));
        assert!(reason.and_then(Value::as_str).is_some_and(|text| !text.is_empty()), "{what}: {body}");
    }
}

/// Starts a server whose objects in project `b` all contain the marker. Returns one uuid of each kind.
async fn with_foreign_objects() -> (Server, Vec<String>) {
    let server = with_template().await;
    owner::start(&server);
    let uuids = foreign_objects(&server).await;
    (server, uuids)
}

/// Creates those objects on a server that has an owner.
async fn foreign_objects(server: &Server) -> Vec<String> {
    let mut uuids = Vec::new();
    let template = format!(
        r#"{{"name":"{SECRET}","coe":"swarm","image_id":"{SECRET}","labels":{{"{SECRET}":"{SECRET}"}}}}"#
    );
    let cluster = format!(r#"{{"name":"{SECRET}","cluster_template_id":"{SECRET}"}}"#);
    let node = format!(r#"{{"type":"{SECRET}"}}"#);
    let container = format!(r#"{{"name":"{SECRET}","image":"{SECRET}","bay_uuid":"{SECRET}"}}"#);
    for (path, body) in [
        ("/v1/baymodels", template),
        ("/v1/clusters", cluster),
        ("/v1/nodes", node),
        ("/v1/containers", container),
    ] {
        let made = server.post(path, &body).as_("other").send().await;
        assert!(made.status.is_success(), "{}", made.text);
        uuids.push(made.json()["uuid"].as_str().unwrap().to_owned());
    }
    uuids.extend(workloads::plant(server, "other", SECRET).await.into_iter().map(|(_, uuid)| uuid));
    uuids
}

/// Substitutes `name` for every parameter of a path pattern.
fn filled(pattern: &str, name: &str) -> String {
    pattern
        .split('/')
        .map(|part| if part.starts_with('{') { name } else { part })
        .collect::<Vec<_>>()
        .join("/")
}

/// Returns the token of an authorized caller.
fn token(pattern: &str) -> &'static str {
    if pattern.starts_with("/v1/jeroboam") && !pattern.ends_with("watch") || pattern.ends_with("mservices") {
        "admin"
    } else {
        "member"
    }
}

/// Sends the request. Streams are not read, because they never end.
async fn send(what: &str, ask: RequestBuilder<'_>) -> Answer {
    let answer = tokio::time::timeout(std::time::Duration::from_secs(10), ask.send()).await;
    answer.unwrap_or_else(|_| panic!("{what} hangs"))
}

fn streams(path: &str) -> bool {
    path.ends_with("/watch") || path.ends_with("/audit")
}

/// A method, its pattern, and a path that fits it.
type Target = (&'static str, &'static str, String);

/// Returns every route with existing objects in its path, except deletions, which ignore the body and would
/// succeed.
async fn targets(stage: &Fixture) -> Vec<Target> {
    let mut cast = Placeholders::from([("member".to_owned(), "1".to_owned())]);
    let operations = stage.path("/v1/clusters/{cluster}/operations", &mut cast).await;
    let operations = stage.server.get(&operations).send().await.is(200).json();
    cast.insert(
        "operation".to_owned(),
        operations["operations"][0]["operation"].as_str().unwrap().to_owned(),
    );
    let mut targets = Vec::new();
    for (method, pattern) in api::routes() {
        if method != "DELETE" && !streams(pattern) {
            targets.push((method, pattern, stage.path(pattern, &mut cast).await));
        }
    }
    targets
}

/// Builds a request that is valid except for its body.
fn allowed<'s>(server: &'s Server, (method, pattern, path): &Target) -> RequestBuilder<'s> {
    let token = if pattern.starts_with("/v1/quotas") { "admin" } else { token(pattern) };
    server.ask(method, path).as_(token).at("latest")
}

/// Reads all of the caller's objects, which also proves that the paths are valid.
async fn belongings(server: &Server, targets: &[Target]) -> Vec<Value> {
    let mut shown = Vec::new();
    for target @ (method, pattern, _) in targets {
        let lists =
            ["/detail", "/nodegroups", "{cluster}/operations"].iter().any(|end| pattern.ends_with(end));
        let changes = targets.iter().any(|(method, other, _)| *method == "PATCH" && other == pattern);
        // A CA rotation would appear among the cluster's operations.
        if *method == "GET" && (lists || changes) && !pattern.starts_with("/v1/certificates") {
            shown.push(allowed(server, target).send().await.is(200).json());
        }
    }
    shown
}

fn described(method: &str, path: &str, body: &[u8]) -> String {
    format!("{method} {path} with {:?}", String::from_utf8_lossy(&body[..body.len().min(80)]))
}

#[tokio::test]
async fn bad_bodies_on_every_route() {
    let stage = Fixture::set().await;
    let server = &stage.server;
    foreign_objects(server).await;
    let targets = targets(&stage).await;
    let bodies = bodies();
    let before = belongings(server, &targets).await;
    for target @ (method, pattern, path) in &targets {
        // Naming a project is all that a quota needs.
        let is_sound = |body: &[u8]| pattern.starts_with("/v1/quotas") && body == br#"{"project_id":"b"}"#;
        for body in bodies.iter().filter(|body| !is_sound(body)) {
            let what = described(method, path, body);
            let answer = send(&what, allowed(server, target).body(body.clone())).await;
            harmless(&what, &answer);
            assert!(
                matches!(answer.status.as_u16(), 400 | 413),
                "{what} is not refused for its body: {} {}",
                answer.status,
                answer.text
            );
        }
    }
    assert_eq!(belongings(server, &targets).await, before, "what was refused has changed something");
}

/// Both requests are valid for an existing object, so use a missing one.
#[tokio::test]
async fn deletions_with_bad_bodies_and_changes_without_any() {
    let (server, _) = with_foreign_objects().await;
    let bodies = bodies();
    for (method, pattern) in api::routes() {
        let path = filled(pattern, "999");
        if method == "DELETE" {
            for body in &bodies {
                let what = described(method, &path, body);
                harmless(
                    &what,
                    &send(&what, server.ask(method, &path).as_(token(pattern)).body(body.clone())).await,
                );
            }
        } else if method != "GET" && !pattern.starts_with("/v1/jeroboam") {
            let answer = send(&path, server.ask(method, &path)).await;
            harmless(&path, &answer);
            assert!(answer.status.is_client_error(), "{method} {path} without a body: {}", answer.status);
        }
    }
}

#[tokio::test]
async fn bad_names_queries_and_headers_on_every_route() {
    let (server, foreign) = with_foreign_objects().await;
    let names = names(&foreign);
    for (method, pattern) in api::routes() {
        let token = token(pattern);
        if pattern.contains('{') {
            for name in &names {
                let path = filled(pattern, name);
                let what = format!("{method} {}", &path[..path.len().min(120)]);
                // An administrator may see foreign templates and clusters; members of ours have no owner.
                let answer = send(&what, server.ask(method, &path).as_(token)).await;
                harmless(&what, &answer);
                assert!(answer.status.is_client_error() || token == "admin", "{what}: {}", answer.status);
            }
        }
        for query in QUERIES {
            let path = format!("{}?{query}", filled(pattern, "999"));
            let what = format!("{method} {path}");
            let answer = send(&what, server.ask(method, &path).as_(token)).await;
            harmless(&what, &answer);
            let ignored = pattern.ends_with("mservices");
            assert!(answer.status.is_client_error() || ignored, "{what}: {}", answer.status);
        }
        for (name, value) in HEADERS {
            if streams(pattern)
                && (name == "accept"
                    || name == "expect"
                    || name.starts_with("content")
                    || name == "if-match"
                    || name == "idempotency-key")
            {
                continue;
            }
            let path = filled(pattern, "999");
            let what = format!("{method} {path} with {name}: {value}");
            let answer = send(&what, server.ask(method, &path).as_(token).header(name, value)).await;
            harmless(&what, &answer);
        }
    }
}

#[tokio::test]
async fn every_route_needs_a_token_and_a_sufficient_role() {
    let (server, _) = with_foreign_objects().await;
    const PUBLIC: [&str; 8] =
        ["/", "/v1", "/healthcheck", "/livez", "/readyz", "/metrics", "/openapi.json", "/docs"];
    for (method, pattern) in api::routes() {
        if PUBLIC.contains(&pattern) {
            continue;
        }
        let path = filled(pattern, "t");
        let what = format!("{method} {path}");
        let answer = send(&what, server.ask(method, &path).anonymous()).await;
        harmless(&what, &answer);
        assert_eq!(answer.status, 401, "{what}");
        // The first tells only about the token, and each request in the second is under its own rule.
        if ["/v1/caller", "/v1/dry-runs"].contains(&pattern) {
            continue;
        }
        let body = match method {
            "PATCH" => "[]",
            "POST" if pattern.ends_with("templates") || pattern.ends_with("baymodels") => {
                r#"{"coe":"swarm","image_id":"i"}"#
            }
            "POST" if pattern.ends_with("clusters") => r#"{"cluster_template_id":"t"}"#,
            "POST" if pattern.ends_with("bays") => r#"{"baymodel_id":"t"}"#,
            "POST" if pattern.ends_with("containers") => r#"{"image":"i","bay_uuid":"c"}"#,
            "POST" if ["pods", "services", "rcs"].iter().any(|name| pattern.ends_with(name)) => {
                r#"{"bay_uuid":"c","manifest":"m"}"#
            }
            "POST" => "{}",
            _ => "",
        };
        let path = if pattern.ends_with("execute") { format!("{path}?command=id") } else { path };
        let answer = send(&what, server.ask(method, &path).as_("nobody").body(body)).await;
        harmless(&what, &answer);
        assert_eq!(answer.status, 403, "{what}: {}", answer.text);
    }
}
