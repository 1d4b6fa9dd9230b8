use openstack_client::{Removal, octavia};
use serde_json::json;

use crate::cloud::Cloud;

#[tokio::test]
async fn balancers_are_found_by_kubernetes_description() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    cloud.with(|world| {
        let balancer = |id: &str, description: &str| {
            json!({
                "id": id,
                "name": id,
                "provisioning_status": "ACTIVE",
                "vip_port_id": "p",
                "description": description,
            })
        };
        world.all("loadbalancers").extend([
            balancer("api", ""),
            balancer("web", "Kubernetes external service web from cluster c1"),
            balancer("else", "Kubernetes external service web from cluster c10"),
            balancer("ingress", "Kubernetes Ingress shop in namespace default from cluster c1, version: 7"),
            balancer("other", "Kubernetes Ingress shop in namespace default from cluster c10, version: 7"),
        ]);
        world.page_size = Some(1);
    });
    let ids =
        |found: Vec<octavia::Balancer>| found.into_iter().map(|balancer| balancer.id).collect::<Vec<_>>();
    assert_eq!(ids(octavia::of_cluster(&session, "c1").await.unwrap()), ["web", "ingress"]);
}

#[tokio::test]
async fn busy_balancer_is_deleted_later() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    cloud.with(|world| {
        world.all("loadbalancers").push(json!({ "id": "api", "provisioning_status": "PENDING_UPDATE" }))
    });
    assert_eq!(
        octavia::remove(&session, "api").await.unwrap(),
        Removal::InUse("Load Balancer api is immutable and cannot be updated.".to_owned())
    );
    cloud.with(|world| world.all("loadbalancers")[0]["provisioning_status"] = json!("ACTIVE"));
    cloud.asked();
    assert_eq!(octavia::remove(&session, "api").await.unwrap(), Removal::Going);
    assert_eq!(cloud.asked(), ["DELETE /load-balancer/v2/lbaas/loadbalancers/api?cascade=true"]);
    assert_eq!(octavia::show(&session, "api").await.unwrap(), None);
    assert_eq!(octavia::remove(&session, "api").await.unwrap(), Removal::Gone);
}

#[tokio::test]
async fn balancer_deletion_removes_its_kubernetes_floating_ips() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    cloud.with(|world| {
        let service = "external service web from cluster c1";
        let balancer = json!({
            "id": "web",
            "provisioning_status": "ACTIVE",
            "vip_port_id": "p",
            "description": format!("Kubernetes {service}"),
        });
        world.all("loadbalancers").push(balancer);
        let address = |id: &str, port: &str, description: &str| {
            json!({
                "id": id,
                "port_id": port,
                "description": description,
            })
        };
        let made = format!("Floating IP for Kubernetes {service}");
        world.all("floatingips").extend([
            address("made", "p", &made),
            address("brought", "p", ""),
            address("else", "q", &made),
        ]);
    });
    let found = octavia::of_cluster(&session, "c1").await.unwrap();
    assert_eq!(octavia::remove_of_cluster(&session, "c1", &found[0]).await.unwrap(), Removal::Going);
    let left = cloud.with(|world| {
        world.all("floatingips").iter().map(|address| address["id"].clone()).collect::<Vec<_>>()
    });
    assert_eq!(left, ["brought", "else"]);
    assert_eq!(octavia::show(&session, "web").await.unwrap(), None);
}
