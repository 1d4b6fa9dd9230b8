//! Lost and late responses, concurrent changes, expired versions and overload.

use std::time::Duration;

use drivers_contract as contract;
use drivers_core::{Class, Error, Progress};
use serde_json::json;
use testkit::backend::kubernetes::{FakeKubernetes, Fault};

use super::{
    cluster, engine, exists, mark,
    mock_contract::{attached, bay},
    place, pod, start,
};

const WEB: &str = "/api/v1/namespaces/default/pods/web";

fn pods(fake: &FakeKubernetes) -> usize {
    fake.with(|api| api.list("/api/v1/pods").len())
}

/// Injects a fault into the next call that it applies to.
fn play(fake: &FakeKubernetes, trouble: contract::InjectedFault) {
    match trouble {
        contract::InjectedFault::None => {}
        contract::InjectedFault::Slow => fake.inject("GET", Fault::Slow(60)),
        contract::InjectedFault::Broken => fake.inject("POST", Fault::Status(500)),
        contract::InjectedFault::Lost => fake.inject("POST", Fault::Lost),
    }
}

#[tokio::test]
async fn kubernetes_server_faults() {
    let fake = start();
    let place = place(engine(&fake.listener.url()), "i", cluster(7), 1_000);
    contract::engine_faults(&place, |trouble| play(&fake, trouble)).await.unwrap();
}

#[tokio::test]
async fn attach_provisioner_faults() {
    let fake = start();
    contract::provisioner_faults(&attached(&fake), &bay(1), 1, |trouble| play(&fake, trouble)).await.unwrap();
}

#[tokio::test]
async fn lost_create_is_adopted_by_the_next_owner() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    fake.inject("POST", Fault::Lost);
    let lost = engine.apply(&mark(3), &pod("web")).await.unwrap_err();
    assert_eq!(lost.class(), Class::Timeout, "{lost}");
    let uid = fake.with(|api| api.get(WEB)["metadata"]["uid"].clone());
    let Progress::Done(next) = engine.apply(&mark(4), &pod("web")).await.unwrap() else {
        panic!("it is applied at once")
    };
    assert_eq!((json!(next.external_id), next.epoch, pods(&fake)), (uid, 4, 1));
}

#[tokio::test]
async fn conflict_is_retried_a_bounded_number_of_times() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    engine.apply(&mark(1), &pod("web")).await.unwrap();
    fake.inject("PATCH", Fault::ConcurrentWrite);
    engine.apply(&mark(2), &pod("web")).await.unwrap();
    for _ in 0..5 {
        fake.inject("PATCH", Fault::ConcurrentWrite);
    }
    assert_eq!(engine.apply(&mark(3), &pod("web")).await.unwrap_err().class(), Class::Busy);
    let epoch = fake.with(|api| api.get(WEB)["metadata"]["annotations"]["jeroboam.epoch"].clone());
    assert_eq!(epoch, json!("2"), "nothing was changed");
}

#[tokio::test]
async fn delayed_change_has_no_effect_after_a_newer_owner() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    engine.apply(&mark(1), &pod("web")).await.unwrap();
    // The former owner's call arrives after the version that it read has changed.
    let version = fake.with(|api| api.get(WEB)["metadata"]["resourceVersion"].clone());
    engine.apply(&mark(5), &pod("web")).await.unwrap();
    assert_ne!(fake.with(|api| api.get(WEB)["metadata"]["resourceVersion"].clone()), version);
    for late in [
        engine.apply(&mark(4), &pod("web")).await.map(|_| ()),
        engine.withdraw(&mark(4), pod("web").id, &pod("web").name).await.map(|_| ()),
    ] {
        let error = late.unwrap_err();
        assert!(error.class() == Class::Refused && error.to_string().contains("epoch 5"), "{error}");
    }
    assert!(exists(&fake, WEB));
}

#[tokio::test]
async fn object_recreated_between_read_and_delete_is_kept() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    engine.apply(&mark(1), &pod("web")).await.unwrap();
    fake.inject("DELETE", Fault::ConcurrentWrite);
    let withdrawn = engine.withdraw(&mark(1), pod("web").id, &pod("web").name).await.unwrap();
    assert_eq!((withdrawn, exists(&fake, WEB)), (Progress::Done(()), false), "409 was another look");
}

#[tokio::test]
async fn foreign_object_with_the_same_name_is_left_alone() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    fake.with(|api| api.set(WEB, json!({"kind": "Pod", "metadata": {"name": "web"}})));
    assert_eq!(engine.apply(&mark(1), &pod("web")).await.unwrap_err().class(), Class::Refused);
    assert_eq!(engine.withdraw(&mark(1), pod("web").id, &pod("web").name).await.unwrap(), Progress::Done(()));
    assert_eq!(engine.workload(pod("web").id, &pod("web").name).await.unwrap(), None);
    assert!(exists(&fake, WEB));
}

#[tokio::test]
async fn refused_busy_broken_and_gone_are_distinguished() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    for (code, class) in [
        (403, Class::Refused),
        (422, Class::Refused),
        (429, Class::Busy),
        (500, Class::Broken),
        (503, Class::Busy),
        (504, Class::Timeout),
    ] {
        fake.inject("POST", Fault::Status(code));
        assert_eq!(engine.apply(&mark(1), &pod("web")).await.unwrap_err().class(), class, "{code}");
    }
    let mut elsewhere = pod("web");
    elsewhere.name.namespace = "nowhere".to_owned();
    assert_eq!(
        engine.apply(&mark(1), &elsewhere).await.unwrap_err().class(),
        Class::Refused,
        "there is no such namespace"
    );
    assert_eq!(
        engine
            .pod_logs(&pod("web").name, None, &drivers_core::LogOptions::default())
            .await
            .map(|_| ())
            .unwrap_err()
            .class(),
        Class::Gone
    );
    assert!(!exists(&fake, WEB));
}

#[tokio::test]
async fn expired_list_is_restarted() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    for name in ["a", "b", "c"] {
        let mut one = pod(name);
        one.id = uuid::Uuid::from_u128(u128::from(name.as_bytes()[0])).into();
        engine.apply(&mark(1), &one).await.unwrap();
    }
    fake.inject("GET", Fault::Status(410));
    assert_eq!(engine.workloads(mark(1).cluster).await.unwrap().len(), 3, "the server gives two at a time");
    // Three attempts for each of the three kinds, which are listed at the same time.
    for _ in 0..3 * 3 {
        fake.inject("GET", Fault::Status(410));
    }
    assert_eq!(engine.workloads(mark(1).cluster).await.unwrap_err().class(), Class::Broken);
}

#[tokio::test]
async fn slow_response_times_out_as_unknown() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    fake.inject("GET", Fault::Slow(60));
    let began = std::time::Instant::now();
    let error = engine.look().await.unwrap_err();
    assert!(matches!(error, Error::Timeout(_)), "{error}");
    assert!(began.elapsed() < Duration::from_secs(12));
}

#[tokio::test]
async fn dropped_call_can_be_repeated() {
    let fake = start();
    let engine = engine(&fake.listener.url());
    fake.inject("POST", Fault::Slow(60));
    drop(tokio::time::timeout(Duration::from_millis(300), engine.apply(&mark(1), &pod("web"))).await);
    let Progress::Done(seen) = engine.apply(&mark(2), &pod("web")).await.unwrap() else {
        panic!("it is applied at once")
    };
    assert_eq!((seen.epoch, pods(&fake)), (2, 1));
}
