//! Who may do what: each default rule is asked for through the router by every kind of caller, beside the table `tests/policy/defaults.txt`.
//!
//! Tokens come from a Keystone over real HTTP: from its double, and from the real one where there is one. A cell says `yes` (allowed, whatever
//! becomes of it), 403 (the policy says no), 404 (there is no such thing for this caller) or 401 (nobody). The table is written by hand, from
//! what each rule is meant to do; a default rule without a line and a request fails. Rules whose routes do not exist yet are passed over by
//! name, and played on the day their route comes.

mod cast;
mod props;
mod request;

use std::{collections::BTreeMap, fmt::Write, time::Duration};

use api::{App, Policy, Settings, policy::DEFAULTS};
use axum::{Router, body::Body};
use http_body_util::BodyExt;
use tower::ServiceExt;

use self::{
    cast::{CALLERS, Cast},
    props::Stage,
    request::{REQUESTS, Request},
};
use crate::keystone::Cloud;

/// Rules that no request asks for though it should.
const UNASKED: &[&str] = &[];

/// What the rules are about that look at the thing in the path.
const THINGS: [&str; 15] = [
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
    "x509keypair:",
];

/// What each caller gets, by rule.
fn table() -> BTreeMap<&'static str, Vec<&'static str>> {
    let mut lines = include_str!("../../policy/defaults.txt").lines();
    assert!(lines.next().unwrap().split_whitespace().skip(1).eq(CALLERS), "the columns are {CALLERS:?}");
    let row = |line: &'static str| {
        let mut words = line.split_whitespace();
        (words.next().unwrap(), words.collect::<Vec<_>>())
    };
    lines.map(row).collect()
}

/// Sends a rule's request as a caller, to whatever it needs; the status and, if it is refused, why.
async fn send(stage: &Stage, router: &Router, request: &Request, caller: &str) -> (u16, String) {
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

/// Everybody asks for everything.
async fn play(cast: Cast) {
    let stage = Stage::set(cast).await;
    let router = api::router(stage.server.app.clone());
    let table = table();
    let (mut wrong, mut cells) = (String::new(), 0);
    for request in REQUESTS {
        for (caller, expected) in CALLERS.into_iter().zip(&table[request.rule]) {
            let (status, text) = send(&stage, &router, request, caller).await;
            cells += 1;
            if verdict(status) != *expected {
                writeln!(wrong, "{}: {caller} gets {status} and not {expected}: {text}", request.rule).unwrap();
            }
        }
    }
    assert!(wrong.is_empty(), "\n{wrong}");
    println!("{cells} cells");
}

#[test]
fn every_rule_that_requests_ask_for_has_a_line_and_a_request() {
    assert!(REQUESTS.iter().all(Request::is_served));
    let asked: Vec<&str> = DEFAULTS.iter().filter(|rule| !rule.asked.is_empty()).map(|rule| rule.name).collect();
    let table = table();
    assert_eq!(table.keys().copied().collect::<Vec<_>>(), asked, "tests/policy/defaults.txt has a line for each rule");
    assert_eq!(REQUESTS.iter().map(|request| request.rule).collect::<Vec<_>>(), asked, "tests/it/policy/request.rs has a request for each");
    for (rule, cells) in table {
        assert_eq!(cells.len(), CALLERS.len(), "{rule}");
    }
}

#[tokio::test]
async fn every_rule_decides_for_every_caller_as_the_table_says() {
    play(cast::doubled().await).await;
}

#[tokio::test]
async fn every_rule_decides_for_every_caller_of_a_real_keystone_as_the_table_says() {
    let Some(cloud) = Cloud::find() else {
        println!("SKIPPED: no Keystone (JEROBOAM_TEST_KEYSTONE); `scripts/keystone.sh up` starts one");
        return;
    };
    play(cast::real(&cloud).await).await;
}

/// The same member under another rule.
fn under(stage: &Stage, rule: &str, check: &str) -> Router {
    let policy = Policy::with_file(&format!("\"{rule}\": \"{check}\"")).unwrap();
    let settings = Settings {
        default_quota: 100_000,
        request_timeout: Duration::from_secs(60),
        keeper: Some(crate::server::keeper()),
        ..Settings::default()
    };
    api::router(App::new(stage.server.handle.clone(), stage.cast.identity.clone(), policy, settings))
}

/// A rule that is in the table and that nobody asks for would look as if it held.
#[tokio::test]
async fn a_rule_that_is_closed_is_closed_for_its_request() {
    let stage = Stage::set(cast::doubled().await).await;
    for request in REQUESTS {
        let router = under(&stage, request.rule, "!");
        let (status, text) = send(&stage, &router, request, "project-admin").await;
        let felt = status == 403 && text.contains(&format!("does not allow {} ", request.rule));
        assert_eq!(felt, !UNASKED.contains(&request.rule), "{request:?}: {status} {text}; is UNASKED still true?");
    }
}

/// Whether a rule is decided by what its request names. Others say what the caller is allowed whatever that is.
fn is_about_a_thing(request: &Request) -> bool {
    let other = ["_all_projects", "_health_status"].iter().any(|end| request.rule.ends_with(end));
    THINGS.iter().any(|kind| request.rule.starts_with(kind)) && request.path.contains('<') && !other
}

/// Operators bind changes to who made a thing.
#[tokio::test]
async fn a_rule_about_a_thing_is_decided_by_the_thing_and_not_by_who_asks() {
    let stage = Stage::set(cast::doubled().await).await;
    for request in REQUESTS.iter().filter(|request| is_about_a_thing(request)) {
        let by_maker = under(&stage, request.rule, "user_id:%(user_id)s");
        for (caller, expected) in [("member", "yes"), ("colleague", "403"), ("project-admin", "403")] {
            let (status, text) = send(&stage, &by_maker, request, caller).await;
            assert_eq!(verdict(status), expected, "{request:?} by {caller}: {text}");
        }
    }
}

/// What somebody may not delete one by one he does not delete together with others, nor learn of.
#[tokio::test]
async fn a_deletion_of_several_reaches_as_far_as_the_rule_about_each() {
    let stage = Stage::set(cast::doubled().await).await;
    let by_maker = under(&stage, "cluster:delete", "user_id:%(user_id)s");
    for (caller, dry, fit) in [("colleague", "true", 0), ("colleague", "false", 0), ("member", "true", 1), ("member", "false", 1)] {
        let ask = stage.server.ask("DELETE", "/v1/clusters?name=x*&limit=1").as_(stage.cast.token(caller).unwrap());
        let answer = ask.header("jeroboam-dry-run", dry).send_to(&by_maker).await;
        assert_eq!(answer.json()["clusters"].as_array().map(Vec::len), Some(fit), "{caller}, dry run {dry}: {}", answer.text);
    }
}

#[tokio::test]
async fn a_template_is_published_by_whom_the_rule_names() {
    let stage = Stage::set(cast::doubled().await).await;
    let by_maker = under(&stage, "clustertemplate:publish", "user_id:%(user_id)s");
    let path = stage.fill("/v1/clustertemplates/<template>").await;
    for (caller, status) in [("colleague", 403), ("member", 200)] {
        let ask = stage.server.patch(&path, r#"[{"op":"replace","path":"/public","value":"yes"}]"#);
        ask.as_(stage.cast.token(caller).unwrap()).send_to(&by_maker).await.is(status);
    }
}

/// Otherwise an operation that failed would be a way around the rule for what it does.
#[tokio::test]
async fn whoever_may_not_do_a_thing_may_not_ask_for_it_again() {
    let stage = Stage::set(cast::doubled().await).await;
    let alice = stage.cast.token("member").unwrap();
    let body = stage.fill(r#"{"image":"missing","bay_uuid":"<home>"}"#).await;
    stage.server.post("/v1/containers", &body).as_(alice).send().await.is(400);
    let path = stage.fill("/v1/operations/<operation>/retry").await;
    let refused = stage.server.ask("POST", &path).as_(alice).send_to(&under(&stage, "container:create", "!")).await.is(403);
    assert!(refused.text.contains("does not allow container:create"), "{}", refused.text);
    stage.server.ask("POST", &path).as_(alice).send().await.is(202);
}
