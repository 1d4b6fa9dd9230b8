//! Replacing a master with a resize that names it.

use model::{
    node::Node,
    operation::{Kind, State},
};
use serde_json::{Value, json};

use crate::observed::{OwnedCluster, node};

async fn cluster(coe: &str, count: u8) -> OwnedCluster {
    let cluster =
        OwnedCluster::create("heat", coe, json!({"master_count": count, "master_lb_enabled": true})).await;
    cluster.see((0..count).map(|index| node(true, index)).collect()).await;
    cluster
}

fn body(count: u32, indexes: &[u8]) -> Value {
    let servers: Vec<_> = indexes.iter().map(|index| node(true, *index).external_id).collect();
    json!({"node_count": count, "nodegroup": "default-master", "nodes_to_remove": servers})
}

#[tokio::test]
async fn one_of_three_masters_is_replaced() {
    let cluster = cluster("kubernetes", 3).await;
    cluster.resize(body(3, &[1])).await.is(202);
    let shown = cluster.get("").await;
    assert_eq!((&shown["status"], &shown["master_count"]), (&json!("UPDATE_IN_PROGRESS"), &json!(3)));
    let operation = cluster.end(State::Failed).await;
    assert_eq!(
        (operation.kind(), operation.roll.unwrap().waiting[0].name.as_str()),
        (Kind::ClusterHeal, "master-000001")
    );
    cluster.server.ask("POST", &format!("/v1/operations/{}/retry", operation.id)).send().await.is(202);
}

#[tokio::test]
async fn a_refused_replacement_says_why() {
    let refused = async |cluster: &OwnedCluster, body: Value, status: u16, reason: &str| {
        let text = cluster.resize(body).await.is(status).text;
        assert!(text.contains(reason), "{text}");
        assert_eq!(cluster.get("").await["status"], "CREATE_COMPLETE");
    };
    let three = cluster("kubernetes", 3).await;
    refused(&three, body(3, &[0, 1]), 400, "only one master").await;
    refused(&three, body(2, &[0]), 400, "number of masters cannot be changed").await;
    three.see(vec![node(true, 0), node(true, 1), Node { not_ready: true, ..node(true, 2) }]).await;
    refused(&three, body(3, &[0]), 409, "master-000002 is not ready").await;
    refused(&cluster("kubernetes", 1).await, body(1, &[0]), 400, "at least 3 masters").await;
    let local = OwnedCluster::create("local", "swarm", json!({})).await;
    refused(&local, body(1, &[0]), 400, "driver local cannot replace a master").await;
}
