//! The route of booting nodes, and the list of a cluster's resources. The driver's tests cover the use of a
//! valid token.

use model::{
    Command,
    command::{LedgerWrite, RowChange},
    ledger,
};
use serde_json::json;

use crate::observed::{OwnedCluster, write};

#[tokio::test]
async fn an_invalid_token_writes_nothing_and_is_rate_limited() {
    let cluster = OwnedCluster::create("heat", "kubernetes", json!({})).await;
    let server = &cluster.server;
    let id = cluster.path.rsplit('/').next().unwrap();
    let join =
        async |body: serde_json::Value| server.post("/v1/join", &body.to_string()).anonymous().send().await;
    let index = server.get(&cluster.path).send().await.index();
    for token in [
        "x".to_owned(),
        ".".to_owned(),
        format!("{id}."),
        format!("{id}.guess"),
        format!("{}.guess", uuid::Uuid::nil()),
    ] {
        let answer = join(json!({"token": token, "claim": "c"})).await.is(401);
        assert!(answer.text.contains("join token"), "{}", answer.text);
    }
    for body in [
        json!([]),
        json!({"token": "t"}),
        json!({"token": "t", "claim": "c", "other": 1}),
        json!({"token": "t", "claim": "c", "succeeded": []}),
    ] {
        join(body).await.is(400);
    }
    assert_eq!(server.get(&cluster.path).send().await.index(), index);
    tokio::time::pause();
    let mut admitted = 0;
    while join(json!({"token": "x", "claim": "c"})).await.status == 401 {
        admitted += 1;
        assert!(admitted <= 200, "there is no limit");
    }
    join(json!({"token": "x", "claim": "c"})).await.is(429);
}

#[tokio::test]
async fn unread_parts_of_a_snapshot_use_up_only_their_projects_memory() {
    let OwnedCluster { server, id, epoch, .. } =
        OwnedCluster::create("openstack", "kubernetes", json!({})).await;
    let name = format!("{}{}", ledger::TOKEN_PREFIX, ledger::digest("secret"));
    let changes = vec![RowChange { name, expected_revision: None, value: Some(b"{}".to_vec()) }];
    write(&server, Command::LedgerWrite(LedgerWrite { cluster: id, epoch, changes, secret: None })).await;
    crate::owner::start(&server);
    let body = json!({"token": format!("{id}.secret"), "claim": "c", "part": 0}).to_string();
    let request =
        || http::Request::post("/v1/join").header("host", "test").header("content-type", "application/json");
    let fetch = async || server.raw(request().body(body.clone().into()).unwrap()).await;
    let mut unread = Vec::new();
    for _ in 0..60 {
        unread.push(fetch().await);
    }
    assert_eq!([unread[49].status(), unread[59].status()], [200, 429]);
    server.get("/v1/clusters").as_("other").send().await.is(200);
    drop(unread);
    assert_eq!(fetch().await.status(), 200);
}

#[tokio::test]
async fn only_a_driver_with_a_ledger_lists_resources() {
    let cluster = OwnedCluster::create("openstack", "kubernetes", json!({})).await;
    let path = format!("{}/resources", cluster.path);
    assert_eq!(
        cluster.server.get(&path).send().await.is(200).json(),
        json!({"resources": [], "nodes": [], "problems": []})
    );
    cluster.server.get(&path).anonymous().send().await.is(401);
    cluster.server.get(&path).as_("other").send().await.is(404);
    let cluster = OwnedCluster::create("heat", "kubernetes", json!({})).await;
    let answer = cluster.server.get(&format!("{}/resources", cluster.path)).send().await.is(400);
    assert!(answer.text.contains("driver heat does not record"), "{}", answer.text);
}
