//! Sends every variant of a row's request, and records the statuses and mismatches.

use std::collections::BTreeSet;

use super::{
    fixture::{Fixture, Placeholders},
    row::{Call, InvalidRequest},
};
use crate::server::Answer;

/// The newest minor version.
const NEWEST: u8 = 14;

/// The id of a missing object.
const NOTHING: [&str; 2] = ["nothing", "00000000-0000-4000-8000-000000000000"];

/// Resources whose create response has no `Location`.
const NOWHERE: [&str; 2] = ["/v1/certificates", "/v1/quotas"];

/// The results of a row.
#[derive(Debug, Default)]
pub(super) struct Observations {
    /// Statuses by minor version, at and beside every change.
    pub(super) versions: Vec<(u8, u16)>,
    /// Statuses of requests that were refused.
    pub(super) refused: BTreeSet<u16>,
    pub(super) foreign: Option<u16>,
    pub(super) chief: Option<u16>,
    pub(super) small: Option<u16>,
    pub(super) wrong: Vec<String>,
}

/// A request being built.
struct Sent<'a> {
    verb: &'a str,
    path: String,
    body: String,
    token: Option<&'a str>,
    version: u8,
}

impl Observations {
    fn expect(&mut self, what: &str, answer: &Answer, status: u16) {
        if answer.status != status {
            self.wrong.push(format!(
                "{what}: {} instead of {status}: {}",
                answer.status.as_u16(),
                answer.text
            ));
        }
    }

    fn refuse(&mut self, what: &str, answer: &Answer, status: u16) {
        self.expect(what, answer, status);
        self.refused.insert(answer.status.as_u16());
    }
}

async fn send(stage: &Fixture, sent: &Sent<'_>, headers: impl IntoIterator<Item = (&str, &str)>) -> Answer {
    let mut ask = stage.server.ask(sent.verb, &sent.path);
    if sent.version != 1 {
        ask = ask.at(&format!("1.{}", sent.version));
    }
    if !sent.body.is_empty() {
        ask = ask.body(sent.body.clone());
    }
    ask = match sent.token {
        Some(token) => ask.as_(token),
        None => ask.anonymous(),
    };
    for (name, value) in headers {
        ask = ask.header(name, value);
    }
    ask.send().await
}

/// Builds the row's request for an authorized caller, on fresh objects.
async fn fresh<'a>(stage: &Fixture, call: &Call, token: &'a str, version: u8) -> (Sent<'a>, Placeholders) {
    let mut cast = Placeholders::new();
    let path = stage.fill(&format!("{}{}", call.path, call.query), call.on, &mut cast).await;
    let body = stage.fill(call.body, call.on, &mut cast).await;
    (Sent { verb: call.verb, path, body, token: Some(token), version }, cast)
}

pub(super) async fn play(stage: &Fixture, call: &Call) -> Observations {
    let mut played = Observations::default();
    versions(stage, call, &mut played).await;
    spellings(stage, call, &mut played).await;
    others(stage, call, &mut played).await;
    refusals(stage, call, &mut played).await;
    if call.lists.is_some() {
        pages(stage, call, &mut played).await;
    }
    played
}

/// Tries the versions below, at and above each change of status.
async fn versions(stage: &Fixture, call: &Call, played: &mut Observations) {
    let mut minors: BTreeSet<u8> =
        call.versions.iter().flat_map(|(from, _)| [from.saturating_sub(1), *from]).collect();
    minors.insert(NEWEST);
    minors.retain(|minor| *minor > 0);
    for minor in minors {
        let (sent, _) = fresh(stage, call, call.token, minor).await;
        let answer = send(stage, &sent, None).await;
        played.expect(&format!("version 1.{minor}"), &answer, call.status(minor));
        played.versions.push((minor, answer.status.as_u16()));
        let said = answer.header("openstack-api-version").map(str::to_owned);
        if said != Some(format!("container-infrastructure-management 1.{minor}")) {
            played.wrong.push(format!("version 1.{minor} is answered as {said:?}"));
        }
        let located = answer.header("location").is_some_and(|href| href.starts_with("http://test:9511/v1/"));
        if located != (answer.status == 201 && !NOWHERE.contains(&call.path)) {
            played.wrong.push(format!("version 1.{minor}: Location is {:?}", answer.header("location")));
        }
    }
}

/// Tries a trailing slash, no `/v1` prefix, and the headers that `deploy/haproxy.cfg` adds.
async fn spellings(stage: &Fixture, call: &Call, played: &mut Observations) {
    let (slashed, _) = fresh(stage, call, call.token, NEWEST).await;
    let (path, query) = slashed.path.split_once('?').unwrap_or((&slashed.path, ""));
    let path = if query.is_empty() { format!("{path}/") } else { format!("{path}/?{query}") };
    let answer = send(stage, &Sent { path, ..slashed }, None).await;
    played.expect("with a slash at its end", &answer, call.status(NEWEST));
    let (plain, _) = fresh(stage, call, call.token, NEWEST).await;
    let path = plain.path.trim_start_matches("/v1").to_owned();
    let answer = send(stage, &Sent { path, ..plain }, None).await;
    played.expect("without /v1", &answer, call.status(NEWEST));
    let (proxied, _) = fresh(stage, call, call.token, NEWEST).await;
    let key = stage.server.handle.platform().id().to_string();
    let headers =
        [("idempotency-key", key.as_str()), ("x-forwarded-for", "192.0.2.1"), ("x-forwarded-proto", "https")];
    played.expect("behind a load balancer", &send(stage, &proxied, headers).await, call.status(NEWEST));
}

/// Tries other callers.
async fn others(stage: &Fixture, call: &Call, played: &mut Observations) {
    let (sent, _) = fresh(stage, call, call.token, NEWEST).await;
    let answer = send(stage, &Sent { token: None, ..sent }, None).await;
    played.refuse("without a token", &answer, 401);
    let as_ = async |token: &str| {
        let (sent, _) = fresh(stage, call, token, NEWEST).await;
        send(stage, &sent, None).await
    };
    if let Some(token) = call.small {
        let answer = as_(token).await;
        played.refuse("with too small a role", &answer, 403);
        played.small = Some(answer.status.as_u16());
    }
    if let Some(status) = call.foreign {
        let answer = as_("other").await;
        played.expect("as another project", &answer, status);
        played.foreign = Some(answer.status.as_u16());
    }
    if let Some(status) = call.chief {
        let answer = as_("chief").await;
        played.expect("as an administrator of another project", &answer, status);
        played.chief = Some(answer.status.as_u16());
    }
}

/// Tries the invalid requests common to all routes, and the row's own.
async fn refusals(stage: &Fixture, call: &Call, played: &mut Observations) {
    let (own, cast) = fresh(stage, call, call.token, NEWEST).await;
    let ask = |verb: &'static str, path: String, body: &str| Sent {
        verb,
        path,
        body: body.to_owned(),
        token: own.token,
        version: NEWEST,
    };
    let bare = own.path.split('?').next().unwrap_or_default().to_owned();

    let odd = send(stage, &ask(call.verb, format!("{bare}?nonsense=1"), &own.body), None).await;
    played.refuse("with an unknown parameter", &odd, 400);
    let html = send(stage, &ask(call.verb, own.path.clone(), &own.body), Some(("accept", "text/html"))).await;
    played.refuse("where only HTML is accepted", &html, 406);
    let far = send(
        stage,
        &ask(call.verb, own.path.clone(), &own.body),
        Some(("openstack-api-version", "container-infra 1.99")),
    )
    .await;
    played.refuse("at version 1.99", &far, 406);
    match call.verb {
        "GET" => {
            let answer = send(stage, &ask("GET", own.path.clone(), "{}"), None).await;
            played.refuse("with a body", &answer, 400);
        }
        "DELETE" => {}
        verb => {
            let answer =
                send(stage, &ask(verb, own.path.clone(), "[]"), Some(("content-type", "text/plain"))).await;
            played.refuse("with a body of another type", &answer, 415);
        }
    }
    let verbs: Vec<_> =
        api::routes().into_iter().filter(|(_, path)| *path == call.path).map(|(verb, _)| verb).collect();
    if let Some(verb) =
        ["PUT", "POST", "PATCH", "DELETE", "GET"].into_iter().find(|verb| !verbs.contains(verb))
    {
        let answer = send(stage, &ask(verb, bare.clone(), ""), None).await;
        played.refuse(&format!("as {verb}"), &answer, 405);
        if answer.header("allow").is_none_or(|allow| !allow.contains(call.verb)) {
            played.wrong.push(format!("as {verb} it allows {:?}", answer.header("allow")));
        }
    }
    absent(stage, call, &own, &cast, played).await;
    for wrong in call.wrong {
        one(stage, call, wrong, &own, &cast, played).await;
    }
}

/// Tries a missing object for each path parameter.
async fn absent(
    stage: &Fixture,
    call: &Call,
    own: &Sent<'_>,
    cast: &Placeholders,
    played: &mut Observations,
) {
    let words = call.path.split('{').skip(1).filter_map(|rest| rest.split('}').next());
    for word in words.filter(|word| *word != "resource") {
        for nothing in NOTHING {
            let mut cast = cast.clone();
            cast.insert(word.to_owned(), nothing.to_owned());
            let path = stage.fill(&format!("{}{}", call.path, call.query), call.on, &mut cast).await;
            let sent =
                Sent { verb: call.verb, path, body: own.body.clone(), token: own.token, version: NEWEST };
            let what = format!("for a {word} {nothing}");
            let answer = send(stage, &sent, None).await;
            if call.unknown < 300 {
                played.expect(&what, &answer, call.unknown);
            } else {
                played.refuse(&what, &answer, call.unknown);
            }
        }
    }
}

async fn one(
    stage: &Fixture,
    call: &Call,
    wrong: &InvalidRequest,
    own: &Sent<'_>,
    cast: &Placeholders,
    played: &mut Observations,
) {
    let mut cast = cast.clone();
    let path = if wrong.path.is_empty() {
        own.path.clone()
    } else {
        stage.fill(wrong.path, call.on, &mut cast).await
    };
    let body = stage.fill(wrong.body, call.on, &mut cast).await;
    let token = if wrong.token.is_empty() { own.token } else { Some(wrong.token) };
    let version = if wrong.version == 0 { NEWEST } else { wrong.version };
    let what = format!("{} {path} with {body:?} as {} at 1.{version}", call.verb, token.unwrap_or_default());
    let answer = send(stage, &Sent { verb: call.verb, path, body, token, version }, None).await;
    played.refuse(&what, &answer, wrong.status);
}

/// Tries invalid pagination, and checks which callers see the listed objects.
async fn pages(stage: &Fixture, call: &Call, played: &mut Observations) {
    let Some((word, wide)) = call.lists else { return };
    let mut cast = Placeholders::new();
    let path = stage.fill(call.path, call.on, &mut cast).await;
    let marked = stage.fill(&format!("{{{word}}}"), call.on, &mut cast).await;
    let ask = |token, query: &str| Sent {
        verb: "GET",
        path: format!("{path}{query}"),
        body: String::new(),
        token: Some(token),
        version: NEWEST,
    };
    for (status, query) in [
        (400, "?limit=0"),
        (400, "?limit=-1"),
        (400, "?limit=x"),
        (400, "?limit="),
        (400, "?sort_key=nonsense"),
        (400, "?sort_dir=up"),
        (400, "?marker=a+b"),
        (404, "?marker=NOTHING"),
    ] {
        let nothing = if word == "project" { "99999" } else { NOTHING[1] };
        let answer = send(stage, &ask(call.token, &query.replace("NOTHING", nothing)), None).await;
        played.refuse(query, &answer, status);
    }
    let all = if word == "project" { "&all_tenants=True" } else { "" };
    let page = send(stage, &ask(call.token, &format!("?limit=1&sort_dir=desc{all}")), None).await;
    if page
        .json()
        .get("next")
        .and_then(|next| next.as_str())
        .is_none_or(|next| !next.contains("sort_dir=desc&limit=1&marker="))
    {
        played.wrong.push(format!("a full page has no link to the next: {}", page.text));
    }
    let hidden = if call.token == "admin" { vec![] } else { vec![("other", false), ("chief", wide)] };
    for (token, sees) in [(call.token, true)].into_iter().chain(hidden) {
        let answer = send(stage, &ask(token, &all.replace('&', "?")), None).await;
        let seen = answer.text.contains(&marked);
        if call.path.contains('{') && !sees {
            played.expect(&format!("as {token}"), &answer, 404);
        } else if answer.status != 200 || seen != sees {
            played.wrong.push(format!("{token} sees it: {seen}, {}: {}", answer.status, answer.text));
        }
        match token {
            "other" => played.foreign = Some(answer.status.as_u16()),
            "chief" => played.chief = Some(answer.status.as_u16()),
            _ => {}
        }
    }
}
