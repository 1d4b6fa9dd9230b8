//! The engine ID that the driver `local` announces.

use drivers::Settings;
use drivers_core::{DesiredCluster, Phase, Provisioned, Registry};
use testkit::backend::Backend;

/// A member whose engine reports these IDs in turn, and then the last one.
async fn member(ids: &[&str]) -> (Registry, Backend) {
    let backend = Backend::start_cloud().await.unwrap();
    backend.meddle(|world| world.engine_ids = ids.iter().map(|id| (*id).to_owned()).collect());
    (
        drivers::registry(&Settings { local: Some(backend.endpoint()), ..Settings::default() }).unwrap(),
        backend,
    )
}

#[tokio::test]
async fn the_announced_id_follows_the_engine() {
    let (registry, _engine) = member(&["first", "first", "second"]).await;
    assert_eq!(registry.names(), ["local"]);
    for expected in ["local@first", "local@second"] {
        registry.refresh_engine_ids().await;
        assert_eq!(registry.names(), ["local", expected]);
    }
}

#[tokio::test]
async fn an_id_that_changes_with_each_request_is_not_announced() {
    let (registry, _engine) = member(&["1", "2", "3", "4", "5"]).await;
    assert_eq!(registry.query_engine_id("local").await.unwrap(), None);
    assert_eq!(registry.names(), ["local"]);
}

#[tokio::test]
async fn a_member_reaches_a_bay_through_its_own_endpoint() {
    let (registry, _engine) = member(&["shared"]).await;
    let desired =
        DesiredCluster { driver: "local".to_owned(), coe: "swarm".to_owned(), ..DesiredCluster::default() };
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
