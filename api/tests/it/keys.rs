//! The requests that start a rotation of all keys. The sequence tester runs it.

use model::operation::State;
use serde_json::{Value, json};

use crate::{
    maintenance::{native, set},
    observed::OwnedCluster,
};

const ACTION: &str = "/actions/rotate-keys";
const LABEL: &str = "/labels/key_rotation";

#[tokio::test]
async fn an_action_or_a_new_value_of_the_label_rotates_all_keys() {
    let cluster = native().await;
    let path = format!("{}{ACTION}", cluster.path);
    cluster.server.post(&path, "{}").as_("other").send().await.is(404);
    cluster.server.post(&path, "{}").as_("reader").send().await.is(403);
    cluster.server.post(&path, r#"{"keys": "etcd"}"#).send().await.is(400);
    let plan = cluster.send("POST", ACTION, &Value::Null, true).await.is(200).json()["plan"].take();
    assert_eq!((&plan["servers"], &plan["api_pause"]), (&json!([]), &json!(true)));
    cluster.send("POST", ACTION, &Value::Null, false).await.is(202);
    assert!(cluster.end(State::Succeeded).await.all_keys.is_some());

    // The label tells of the last rotation that has succeeded, so a repeated request tries again.
    for (state, stored) in [(State::Failed, Value::Null), (State::Succeeded, json!("January"))] {
        cluster.send("PATCH", "", &set(LABEL, "January"), false).await.is(202);
        assert!(cluster.end(state).await.all_keys.is_some());
        assert_eq!(cluster.get("").await["labels"]["key_rotation"], stored);
    }
    cluster.send("PATCH", "", &set("/labels/max_surge", "0"), false).await.is(202);
    assert!(cluster.end(State::Succeeded).await.all_keys.is_none());

    let both = json!([set(LABEL, "February")[0], set("/flavor_id", "large")[0]]);
    let answer = cluster.send("PATCH", "", &both, false).await.is(400);
    assert!(answer.text.contains("changes nothing else"), "{}", answer.text);
}

#[tokio::test]
async fn a_ca_rotation_stays_as_it_is_and_other_drivers_refuse() {
    let cluster = native().await;
    let path = cluster.path.replace("clusters", "certificates");
    cluster.server.patch(&path, "").at("latest").send().await.is(202);
    assert!(cluster.end(State::Succeeded).await.all_keys.is_none());
    let of_heat = OwnedCluster::create("heat", "kubernetes", json!({})).await;
    of_heat.send("POST", ACTION, &Value::Null, false).await.is(400);
}
