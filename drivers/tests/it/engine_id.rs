//! The engine ID that the driver `local` announces, against a mock of `GET /info`.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use axum::{Json, Router};
use drivers::{DesiredCluster, Phase, Provisioned, Registry, registry::Settings};
use serde_json::json;

/// A member whose engine reports the ID that `id` returns for the number of the request.
async fn member(id: fn(u32) -> String) -> Registry {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let local = Some(format!("tcp://{}", listener.local_addr().unwrap()));
    let requests = Arc::new(AtomicU32::new(0));
    let info = move || std::future::ready(Json(json!({"ID": id(requests.fetch_add(1, Ordering::Relaxed))})));
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(info)).await });
    Registry::standard(&Settings { local, ..Settings::default() }).unwrap()
}

#[tokio::test]
async fn the_announced_id_follows_the_engine() {
    let registry = member(|request| if request < 2 { "first" } else { "second" }.to_owned()).await;
    assert_eq!(registry.names(), ["local"]);
    for expected in ["local@first", "local@second"] {
        registry.refresh_engine_ids().await;
        assert_eq!(registry.names(), ["local", expected]);
    }
}

#[tokio::test]
async fn an_id_that_changes_with_each_request_is_not_announced() {
    let registry = member(|request| request.to_string()).await;
    assert_eq!(registry.query_engine_id("local").await.unwrap(), None);
    assert_eq!(registry.names(), ["local"]);
}

#[tokio::test]
async fn a_member_reaches_a_bay_through_its_own_endpoint() {
    let registry = member(|_| "shared".to_owned()).await;
    let desired = DesiredCluster { driver: "local".to_owned(), coe: "swarm".to_owned(), ..DesiredCluster::default() };
    let created_by_another_member = Provisioned {
        backend_id: "network".to_owned(),
        group_backend_ids: std::collections::BTreeMap::new(),
        phase: Phase::Ready,
        api_address: Some("unix:///nonexistent/docker.sock".to_owned()),
        network: None,
        master_addresses: Vec::new(),
        node_addresses: Vec::new(),
        epoch: None,
    };
    let seen = registry.connect(&desired, &created_by_another_member).unwrap().look().await.unwrap();
    assert_eq!(seen.nodes[0].external_id, "shared");
}
