//! Exercises every default rule with every kind of caller, and compares the statuses with
//! `tests/policy/defaults.txt`.
//!
//! Tokens come over HTTP from a mock Keystone, and from a real one if available. A cell is `yes` (authorized,
//! whatever the outcome), 403 (denied by policy), 404 (not visible) or 401 (unauthenticated). The table
//! states each rule's intent and is not generated. A default rule without a row and a request fails the test,
//! unless it is listed as having no route yet.

mod callers;
mod props;
mod request;

use std::{collections::BTreeMap, fmt::Write, time::Duration};

use api::{App, Policy, Settings, policy::DEFAULTS};
use axum::{Router, body::Body};
use http_body_util::BodyExt;
use tower::ServiceExt;

use self::{
    callers::{CALLERS, Callers},
    props::Fixture,
    request::{REQUESTS, Request},
};
use crate::keystone::Cloud;

/// Rules that no request checks yet.
const UNASKED: &[&str] = &[];

/// The resources whose rules inspect the object in the path.
const THINGS: [&str; 16] = [
    "bay:",
    "baymodel:",
    "certificate:",
    "cluster:",
    "clustertemplate:",
    "container:",
    "credential:",
    "federation:",
    "node:",
    "nodegroup:",
    "operation:",
    "pod:",
    "rc:",
    "service:",
    "snapshot:",
    "x509keypair:",
];

/// Returns the expected statuses by rule.
fn table() -> BTreeMap<&'static str, Vec<&'static str>> {
    let mut lines = include_str!("../../policy/defaults.txt").lines();
    assert!(lines.next().unwrap().split_whitespace().skip(1).eq(CALLERS), "the columns are {CALLERS:?}");
    let row = |line: &'static str| {
        let mut words = line.split_whitespace();
        (words.next().unwrap(), words.collect::<Vec<_>>())
    };
    lines.map(row).collect()
}

/// Sends a rule's request as a caller. Returns the status and any error message.
async fn send(stage: &Fixture, router: &Router, request: &Request, caller: &str) -> (u16, String) {
    let path = stage.fill(request.path).await;
    let body = stage.fill(request.body).await;
    let mut asked = http::Request::builder().method(request.verb).uri(path).header("host", "test:9511");
    asked = asked.header("openstack-api-version", "container-infra latest");
    if let Some(token) = stage.cast.token(caller) {
        asked = asked.header("x-auth-token", token);
    }
    if !body.is_empty() {
        asked = asked.header("content-type", "application/json");
    }
    let answer = router.clone().oneshot(asked.body(Body::from(body)).unwrap()).await.unwrap();
    let status = answer.status().as_u16();
    if status < 400 {
        return (status, String::new()); // some of them have no end
    }
    let text = answer.into_body().collect().await.unwrap().to_bytes();
    (status, String::from_utf8(text.to_vec()).unwrap())
}

fn verdict(status: u16) -> &'static str {
    match status {
        401 => "401",
        403 => "403",
        404 => "404",
        200..=499 => "yes",
        _ => "broken",
    }
}

/// Sends every request as every caller.
async fn play(cast: Callers) {
    let stage = Fixture::set(cast).await;
    let router = api::router(stage.server.app.clone());
    let table = table();
    let mut wrong = String::new();
    let mut cells = 0;
    for request in REQUESTS {
        for (caller, expected) in CALLERS.into_iter().zip(&table[request.rule]) {
            let (status, text) = send(&stage, &router, request, caller).await;
            cells += 1;
            if verdict(status) != *expected {
                writeln!(wrong, "{}: {caller} gets {status} and not {expected}: {text}", request.rule)
                    .unwrap();
            }
        }
    }
    assert!(wrong.is_empty(), "\n{wrong}");
    println!("{cells} cells");
}

#[test]
fn every_checked_rule_has_a_table_row_and_a_request() {
    assert!(REQUESTS.iter().all(Request::is_served));
    let asked: Vec<&str> =
        DEFAULTS.iter().filter(|rule| !rule.asked.is_empty()).map(|rule| rule.name).collect();
    let table = table();
    assert_eq!(
        table.keys().copied().collect::<Vec<_>>(),
        asked,
        "tests/policy/defaults.txt has a line for each rule"
    );
    assert_eq!(
        REQUESTS.iter().map(|request| request.rule).collect::<Vec<_>>(),
        asked,
        "tests/it/policy/request.rs has a request for each"
    );
    for (rule, cells) in table {
        assert_eq!(cells.len(), CALLERS.len(), "{rule}");
    }
}

#[tokio::test]
async fn every_rule_decides_for_every_caller_as_the_table_says() {
    play(callers::doubled().await).await;
}

#[tokio::test]
async fn every_rule_decides_for_every_caller_of_a_real_keystone_as_the_table_says() {
    let Some(cloud) = Cloud::find() else {
        println!("SKIPPED: no Keystone (JEROBOAM_TEST_KEYSTONE); `cargo xtask keystone up` starts one");
        return;
    };
    play(callers::real(&cloud).await).await;
}

/// Returns the same member with one rule overridden.
fn under(stage: &Fixture, rule: &str, check: &str) -> Router {
    let policy = Policy::with_file(&format!("\"{rule}\": \"{check}\"")).unwrap();
    let settings = Settings {
        default_quota: 100_000,
        request_timeout: Duration::from_secs(60),
        keyring: Some(crate::server::keyring()),
        ..Settings::default()
    };
    api::router(App::new(stage.server.handle.clone(), stage.cast.identity.clone(), policy, settings))
}

/// A rule that no request checks would only appear to be enforced.
#[tokio::test]
async fn deny_rule_blocks_its_request() {
    let stage = Fixture::set(callers::doubled().await).await;
    for request in REQUESTS {
        let router = under(&stage, request.rule, "!");
        let (status, text) = send(&stage, &router, request, "project-admin").await;
        let felt = status == 403 && text.contains(&format!("does not allow {} ", request.rule));
        assert_eq!(
            felt,
            !UNASKED.contains(&request.rule),
            "{request:?}: {status} {text}; is UNASKED still true?"
        );
    }
}

/// Whether a rule is evaluated on the request's target, not just on the caller.
fn targets_an_object(request: &Request) -> bool {
    let other = ["_all_projects", "_health_status"].iter().any(|end| request.rule.ends_with(end));
    THINGS.iter().any(|kind| request.rule.starts_with(kind)) && request.path.contains('<') && !other
}

/// Operators can restrict changes to an object's creator.
#[tokio::test]
async fn object_rules_use_the_objects_attributes() {
    let stage = Fixture::set(callers::doubled().await).await;
    for request in REQUESTS.iter().filter(|request| targets_an_object(request)) {
        let by_maker = under(&stage, request.rule, "user_id:%(user_id)s");
        for (caller, expected) in [("member", "yes"), ("colleague", "403"), ("project-admin", "403")] {
            let (status, text) = send(&stage, &by_maker, request, caller).await;
            assert_eq!(verdict(status), expected, "{request:?} by {caller}: {text}");
        }
    }
}

/// Bulk deletion neither deletes nor reveals clusters that the caller may not delete individually.
#[tokio::test]
async fn bulk_delete_applies_the_rule_to_each_cluster() {
    let stage = Fixture::set(callers::doubled().await).await;
    let by_maker = under(&stage, "cluster:delete", "user_id:%(user_id)s");
    for (caller, dry, fit) in
        [("colleague", "true", 0), ("colleague", "false", 0), ("member", "true", 1), ("member", "false", 1)]
    {
        let ask =
            stage.server.ask("DELETE", "/v1/clusters?name=x*&limit=1").as_(stage.cast.token(caller).unwrap());
        let answer = ask.header("jeroboam-dry-run", dry).send_to(&by_maker).await;
        assert_eq!(
            answer.json()["clusters"].as_array().map(Vec::len),
            Some(fit),
            "{caller}, dry run {dry}: {}",
            answer.text
        );
    }
}

#[tokio::test]
async fn publish_rule_controls_template_publishing() {
    let stage = Fixture::set(callers::doubled().await).await;
    let by_maker = under(&stage, "clustertemplate:publish", "user_id:%(user_id)s");
    let path = stage.fill("/v1/clustertemplates/<template>").await;
    for (caller, status) in [("colleague", 403), ("member", 200)] {
        let ask = stage.server.patch(&path, r#"[{"op":"replace","path":"/public","value":"yes"}]"#);
        ask.as_(stage.cast.token(caller).unwrap()).send_to(&by_maker).await.is(status);
    }
}

/// Otherwise retrying a failed operation would bypass the rule for its action.
#[tokio::test]
async fn retry_needs_the_original_permission() {
    let stage = Fixture::set(callers::doubled().await).await;
    let alice = stage.cast.token("member").unwrap();
    let body = stage.fill(r#"{"image":"missing","bay_uuid":"<home>"}"#).await;
    stage.server.post("/v1/containers", &body).as_(alice).send().await.is(400);
    let path = stage.fill("/v1/operations/<operation>/retry").await;
    let refused = stage
        .server
        .ask("POST", &path)
        .as_(alice)
        .send_to(&under(&stage, "container:create", "!"))
        .await
        .is(403);
    assert!(refused.text.contains("does not allow container:create"), "{}", refused.text);
    stage.server.ask("POST", &path).as_(alice).send().await.is(202);
}
