//! A master that may still refuse Keystone's tokens gets no requests.

use super::{changes::label, world::World};

fn pool_size(world: &World) -> usize {
    world.list("loadbalancers")[0]["members"].as_array().unwrap().len()
}

#[tokio::test]
async fn a_further_master_with_a_token_webhook_joins_the_pool_only_after_its_boot() {
    const WEBHOOK: &str = "kubeapi_options=--authentication-token-webhook-config-file=/webhook.yaml";
    for (labels, while_booting) in [("", 3), (WEBHOOK, 1)] {
        let mut world = World::labelled(1, 1, labels).await;
        world.desired.spec.master_lb_enabled = true;
        world.create().await.unwrap();
        world.desired.groups[0].node_count = 3;

        world.nodes_join = false;
        let mark =
            drivers_core::Mark { cluster: world.desired.id, epoch: 1, operation: uuid::Uuid::max().into() };
        for _ in 0..10 {
            world.store.log().now_ms += 3000;
            world.driver.update(&mark, &world.desired).await.unwrap();
        }
        assert_eq!((world.list("servers").len(), pool_size(&world)), (4, while_booting), "{labels}");

        world.nodes_join = true;
        world.update().await.unwrap();
        assert_eq!(pool_size(&world), 3, "{labels}");
        world.change(|after| label(after, "audit_log_enabled", "true")).await.unwrap();
        assert_eq!(pool_size(&world), 3, "{labels}: after all masters were replaced");
    }
}
