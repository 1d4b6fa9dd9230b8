//! A fake server, correct or deliberately buggy, that tests the recorder, the clients and the checkers
//! together over real HTTP.
//!
//! It sometimes withholds a response until the client retries on the next address. All addresses share one
//! state, so this exercises retries with the same idempotency key.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Json, Router,
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use serde_json::{Value, json};
use tokio::{net::TcpListener, task::JoinSet, time::sleep};

use crate::{
    lock,
    rest::{Endpoint, Roster},
};

/// The bug, if any, that the fake has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Behavior {
    Honest,
    /// Ignores idempotency keys.
    ForgetsKeys,
    /// Some reads show the state before the last three.
    ReadsStale,
    /// Some writes are acknowledged and not kept.
    LosesWrites,
    /// Ignores `If-Match`.
    IgnoresIfMatch,
    /// Name and label of a patch become visible one after the other.
    TearsPatches,
}

/// Attempts are given up after this, and some creates after a quarter of it. A busy machine must still
/// respond in time.
const ATTEMPT: Duration = Duration::from_secs(2);

struct Object {
    uuid: String,
    name: String,
    label: String,
    revision: u64,
    past: Vec<(String, u64)>,
}

struct World {
    behavior: Behavior,
    objects: Vec<Object>,
    index: u64,
    requests: u64,
    answers: HashMap<String, (StatusCode, u64, u64, Value)>,
}

type Shared = Arc<Mutex<World>>;

/// The running fake; it ends when dropped.
pub(super) struct Fake {
    pub(super) roster: Roster,
    world: Shared,
    _servers: JoinSet<()>,
}

impl Fake {
    pub(super) async fn start(behavior: Behavior) -> Self {
        let world = World { behavior, objects: Vec::new(), index: 10, requests: 0, answers: HashMap::new() };
        let world = Arc::new(Mutex::new(world));
        let router = Router::new()
            .route("/v1/baymodels", post(create))
            .route("/v1/baymodels/{uuid}", get(read).patch(write))
            .with_state(Arc::clone(&world));
        let (roster, _servers) = serve([router.clone(), router.clone(), router]).await;
        Self { roster, world, _servers }
    }

    /// Returns the name and uuid of all objects.
    pub(super) fn list(&self) -> Vec<crate::check::sets::Listed> {
        let world = lock(&self.world);
        let listed =
            |one: &Object| crate::check::sets::Listed { name: one.name.clone(), uuid: one.uuid.clone() };
        world.objects.iter().map(listed).collect()
    }
}

/// Serves each router as a member, until the tasks are dropped.
pub(crate) async fn serve(routers: [Router; 3]) -> (Roster, JoinSet<()>) {
    let mut members = Vec::new();
    let mut servers = JoinSet::new();
    for (name, router) in ["n1", "n2", "n3"].into_iter().zip(routers) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        members.push(
            Endpoint::new(name, &format!("http://{}", listener.local_addr().unwrap()), "token").unwrap(),
        );
        servers.spawn(async move { axum::serve(listener, router).await.unwrap_or(()) });
    }
    (Roster::of(members), servers)
}

async fn create(State(world): State<Shared>, headers: HeaderMap, Json(body): Json<Value>) -> Response {
    change(&world, &headers, |world| world.create(&body)).await
}

async fn write(
    State(world): State<Shared>,
    Path(uuid): Path<String>,
    headers: HeaderMap,
    Json(body): Json<Value>,
) -> Response {
    let torn = lock(&world).behavior == Behavior::TearsPatches;
    if torn {
        lock(&world).tear(&uuid, &body);
        sleep(Duration::from_millis(3)).await;
    }
    let expect = header(&headers, "if-match").and_then(|text| text.trim_matches('"').parse().ok());
    change(&world, &headers, |world| world.write(&uuid, &body, expect)).await
}

async fn read(State(world): State<Shared>, Path(uuid): Path<String>) -> Response {
    let outcome = lock(&world).read(&uuid);
    // A moment in flight, so that operations overlap.
    sleep(Duration::from_millis(1)).await;
    answer(outcome)
}

/// Applies a change under its idempotency key, delaying every 40th response past the client's limit.
async fn change(
    world: &Shared,
    headers: &HeaderMap,
    act: impl FnOnce(&mut World) -> (StatusCode, u64, u64, Value),
) -> Response {
    let (outcome, late) = {
        let mut world = lock(world);
        world.requests += 1;
        let key = header(headers, "idempotency-key").unwrap_or_default().to_owned();
        let known = world.answers.get(&key).cloned().filter(|_| world.behavior != Behavior::ForgetsKeys);
        let outcome = known.unwrap_or_else(|| act(&mut world));
        world.answers.insert(key, outcome.clone());
        (outcome, world.requests.is_multiple_of(40))
    };
    sleep(if late { ATTEMPT * 2 } else { Duration::from_millis(1) }).await;
    answer(outcome)
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

fn answer((status, index, revision, body): (StatusCode, u64, u64, Value)) -> Response {
    let headers = [("jeroboam-index", index.to_string()), ("etag", format!("\"{revision}\""))];
    (status, headers, Json(body)).into_response()
}

impl World {
    fn create(&mut self, body: &Value) -> (StatusCode, u64, u64, Value) {
        self.index += 1;
        let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
        if self.behavior != Behavior::LosesWrites || !self.index.is_multiple_of(10) {
            self.objects.push(Object {
                uuid: format!("u{}", self.index),
                name: text(body.get("name")),
                label: text(body.get("labels").and_then(|labels| labels.get("v"))),
                revision: self.index,
                past: Vec::new(),
            });
        }
        (StatusCode::CREATED, self.index, self.index, json!({"uuid": format!("u{}", self.index)}))
    }

    fn write(&mut self, uuid: &str, body: &Value, expect: Option<u64>) -> (StatusCode, u64, u64, Value) {
        self.index += 1;
        let index = self.index;
        let behavior = self.behavior;
        let Some(object) = self.objects.iter_mut().find(|one| one.uuid == uuid) else {
            return (StatusCode::NOT_FOUND, index, 0, Value::Null);
        };
        if behavior != Behavior::IgnoresIfMatch && expect.is_some_and(|expect| expect != object.revision) {
            return (StatusCode::PRECONDITION_FAILED, index, object.revision, Value::Null);
        }
        if behavior == Behavior::LosesWrites && index.is_multiple_of(10) {
            return (StatusCode::OK, index, index, Value::Null);
        }
        let [name, label] = fields(body);
        object.past.push((object.label.clone(), object.revision));
        object.name = name;
        object.label = label;
        object.revision = index;
        (StatusCode::OK, index, index, Value::Null)
    }

    fn tear(&mut self, uuid: &str, body: &Value) {
        let [name, _] = fields(body);
        if let Some(object) = self.objects.iter_mut().find(|one| one.uuid == uuid) {
            object.name = name;
        }
    }

    fn read(&mut self, uuid: &str) -> (StatusCode, u64, u64, Value) {
        self.requests += 1;
        let stale = self.behavior == Behavior::ReadsStale && self.requests.is_multiple_of(50);
        let Some(object) = self.objects.iter().find(|one| one.uuid == uuid) else {
            return (StatusCode::NOT_FOUND, self.index, 0, Value::Null);
        };
        let old = object.past.iter().rev().nth(20).filter(|_| stale);
        let (name, label, revision) = match old {
            Some((label, revision)) => (format!("r-{label}"), label.clone(), *revision),
            None => (object.name.clone(), object.label.clone(), object.revision),
        };
        (StatusCode::OK, self.index, revision, json!({"uuid": uuid, "name": name, "labels": {"v": label}}))
    }
}

fn fields(patch: &Value) -> [String; 2] {
    let field = |place: usize| {
        let value = patch.get(place).and_then(|one| one.get("value")).and_then(Value::as_str);
        value.unwrap_or_default().to_owned()
    };
    [field(0), field(1)]
}

mod tests {
    use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed};

    use super::*;
    use crate::{
        Clock, RandomSource,
        check::{index, operation, search, sets},
        history::{self, Event, Recorder},
        rest::ApiClient,
        workload::{
            Load,
            creates::Creates,
            registers::{Registers, Shape},
        },
    };

    fn api_client(fake: &Fake) -> ApiClient {
        ApiClient::new(fake.roster.clone(), ATTEMPT, Duration::from_secs(60))
    }

    /// Runs 200 creates or more against a fake. Returns the report and the number of lost responses.
    async fn creates(behavior: Behavior) -> (sets::Report, u64) {
        let directory = tempfile::tempdir().unwrap();
        let fake = Fake::start(behavior).await;
        let recorder = Arc::new(Recorder::create(directory.path(), Clock::start()).unwrap());
        let client = api_client(&fake);
        let mut load = Load::default();
        Creates::new(client.clone(), recorder.clone()).run(&mut load, "x", 200, RandomSource::seeded(1));
        // A create has two events at most. Counting responses would keep up the load on a machine that is too
        // busy to give any in time.
        let sent = async {
            while recorder.len() < 400 {
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), sent).await.expect("200 creates were sent");
        assert!(load.stop().await);
        let lists = BTreeMap::from([("n1".to_owned(), fake.list())]);
        let report = sets::check(&operation::pair(&recorder.finish().unwrap()), &lists);
        (report, client.tally().lost.load(Relaxed))
    }

    /// Runs a few thousand register operations against a fake, and reads the history back from its file.
    async fn registers(behavior: Behavior) -> Vec<Event> {
        let directory = tempfile::tempdir().unwrap();
        let fake = Fake::start(behavior).await;
        let recorder = Arc::new(Recorder::create(directory.path(), Clock::start()).unwrap());
        let shape = Shape { clients: 16, operations: 3000, pause: Duration::ZERO };
        let registers = Registers::new(api_client(&fake), recorder.clone(), shape);
        let mut load = Load::default();
        registers.run(&mut load, &RandomSource::seeded(1));
        assert!(load.wait().await);
        recorder.finish().unwrap();
        history::load(&directory.path().join("history.jsonl")).unwrap()
    }

    #[tokio::test]
    async fn correct_creates_pass_despite_lost_responses() {
        let (report, lost) = creates(Behavior::Honest).await;
        assert_eq!(report.findings, []);
        assert!(lost > 1 && report.acknowledged > 100, "{lost} {report:?}");
        assert_eq!((report.unknown, report.refused), (0, 0));
    }

    #[tokio::test]
    async fn forgotten_keys_and_lost_writes_are_caught() {
        assert!(creates(Behavior::ForgetsKeys).await.0.twice > 0);
        assert!(creates(Behavior::LosesWrites).await.0.lost > 0);
    }

    #[tokio::test]
    async fn correct_registers_pass_both_checkers() {
        let events = registers(Behavior::Honest).await;
        let by_index = index::check(&events);
        let searched = search::check(&events);
        assert_eq!((by_index.findings, searched.findings), (vec![], vec![]));
        assert!(by_index.operations >= 3000 && searched.given_up == 0);
    }

    #[tokio::test]
    async fn broken_registers_fail_both_checkers() {
        for behavior in [Behavior::ReadsStale, Behavior::LosesWrites, Behavior::IgnoresIfMatch] {
            let events = registers(behavior).await;
            assert!(!index::check(&events).findings.is_empty(), "{behavior:?} by the index checker");
            assert!(!search::check(&events).findings.is_empty(), "{behavior:?} by the search");
        }
    }

    #[tokio::test]
    async fn half_a_patch_is_caught() {
        let events = registers(Behavior::TearsPatches).await;
        assert!(index::check(&events).findings.iter().any(|one| one.invariant == "a patch is atomic"));
    }
}
