//! Tests the check against a fake server with three addresses: a correct one passes, and one that serves
//! stale reads fails.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Json, Router,
    extract::{Path, State},
    http::StatusCode,
    routing::{get, post},
};
use serde_json::{Value, json};

use super::{
    Client, Plan, Shared,
    fixture::Fixture,
    kind::{Kind, Verb},
    seen::{Observations, Pair},
};
use crate::{Clock, RandomSource, Verdict, lock, workload::fake::serve};

/// Every form that each object had; null once it is removed.
type World = Arc<Mutex<BTreeMap<String, Vec<Value>>>>;

async fn make(State(world): State<World>, Json(mut body): Json<Value>) -> (StatusCode, Json<Value>) {
    let mut world = lock(&world);
    let uuid = format!("u{}", world.len());
    body["uuid"] = json!(uuid);
    world.insert(uuid, vec![body.clone()]);
    (StatusCode::CREATED, Json(body))
}

async fn change(
    State(world): State<World>,
    Path(uuid): Path<String>,
    Json(patch): Json<Value>,
) -> StatusCode {
    let mut world = lock(&world);
    let forms = world.get_mut(&uuid).unwrap();
    let mut form = forms.last().unwrap().clone();
    for one in patch.as_array().unwrap() {
        *form.pointer_mut(one["path"].as_str().unwrap()).unwrap() = one["value"].clone();
    }
    forms.push(form);
    StatusCode::OK
}

async fn remove(State(world): State<World>, Path(uuid): Path<String>) -> StatusCode {
    lock(&world).get_mut(&uuid).unwrap().push(Value::Null);
    StatusCode::NO_CONTENT
}

fn show(world: &World, uuid: &str, behind: usize) -> (StatusCode, Json<Value>) {
    let forms = lock(world).get(uuid).cloned().unwrap_or_default();
    match forms.iter().rev().nth(behind).filter(|form| !form.is_null()) {
        Some(form) => (StatusCode::OK, Json(form.clone())),
        None => (StatusCode::NOT_FOUND, Json(Value::Null)),
    }
}

/// One address, which lags behind by the given number of writes.
fn member(world: &World, behind: usize) -> Router {
    let read = move |State(world): State<World>, Path(uuid): Path<String>| async move {
        show(&world, &uuid, behind)
    };
    Router::new()
        .route("/v1/baymodels", post(make))
        .route("/v1/baymodels/{uuid}", get(read).patch(change).delete(remove))
        .with_state(world.clone())
}

/// Sixty pairs with a product whose third member is so many writes behind.
async fn play(behind: usize) -> Observations {
    let world = World::default();
    let (roster, _servers) = serve([0, 0, behind].map(|behind| member(&world, behind))).await;
    let seen = Shared::default();
    let addresses = (roster.first().unwrap(), roster);
    let rng = (Clock::start(), RandomSource::seeded(7));
    let mut client =
        Client::new("c".to_owned(), addresses, rng, Fixture::default(), (&[Kind::Baymodel], seen.clone()));
    for _ in 0..60 {
        client.step().await;
    }
    std::mem::take(&mut *lock(&seen))
}

#[tokio::test]
async fn correct_product_shows_every_write() {
    let seen = play(0).await;
    assert!(seen.stale.is_empty() && seen.failed.is_empty(), "{seen:?}");
    assert_eq!(seen.pairs.len(), 60);
    for verb in [Verb::Make, Verb::Change, Verb::Remove] {
        assert!(seen.pairs.iter().any(|pair| pair.verb == verb), "{verb:?}");
    }
}

#[tokio::test]
async fn a_member_that_is_a_write_behind_is_found() {
    let seen = play(1).await;
    assert!(
        seen.stale.len() > 2 && seen.stale.iter().all(|words| words.contains("n3 then returned")),
        "{:?}",
        seen.stale
    );
    assert!(seen.failed.is_empty());
}

#[test]
fn kills_count_where_they_fall() {
    let pair = Pair { kind: Kind::Node, verb: Verb::Make, began: 10, acknowledged: 20, read: 30 };
    let seen = Observations { pairs: vec![pair; 3], ..Observations::default() };
    let plan = Plan { pairs: 3, kills: 1, pause: Duration::ZERO, clients: 1 };
    let verdict = |kills: &[u64]| seen.coverage(plan, &[Kind::Node], kills).verdict();
    assert_eq!(verdict(&[25]), Verdict::True);
    assert_eq!(verdict(&[15, 25]), Verdict::True);
    assert_eq!(verdict(&[15]), Verdict::Unknown, "between the write and its answer");
    assert_eq!(verdict(&[25, 40]), Verdict::Unknown, "after the pairs");
    assert_eq!(verdict(&[]), Verdict::Unknown);
}
