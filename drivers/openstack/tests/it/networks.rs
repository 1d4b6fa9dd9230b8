//! Provider networks, extra ports, and the API's chosen addresses.

use drivers_openstack::OpenStackCapabilities;
use model::driver::Capabilities as _;
use serde_json::{Value, json};

use super::{
    changes::label,
    replace,
    world::{World, group},
};

fn add(world: &World, kind: &'static str, resource: Value) -> Value {
    world.backend.cloud(|cloud| cloud.resources.add(kind, resource))["id"].take()
}

async fn delete(world: &mut World) {
    world.run(async |driver, mark, desired| driver.delete(mark, desired).await).await.unwrap();
    assert_eq!([world.list("ports").len(), world.list("servers").len(), world.list("loadbalancers").len()], [0; 3]);
}

/// The cloud's only network has no router, port security or DHCP.
async fn on_provider_network(labels: &str) -> World {
    let mut world = World::labelled(3, 1, labels).await;
    world.backend.cloud(|cloud| cloud.resources.all("networks").clear());
    let network = add(&world, "networks", json!({"name": "campus", "shared": true, "port_security_enabled": false}));
    add(&world, "subnets", json!({"name": "lab", "network_id": network, "cidr": "10.0.0.0/16", "enable_dhcp": false}));
    let spec = &mut world.desired.spec;
    (spec.fixed_network, spec.fixed_subnet, spec.floating_ip_enabled) = (Some("campus".to_owned()), Some("lab".to_owned()), false);
    world
}

#[tokio::test]
async fn a_cluster_needs_no_router_external_network_port_security_or_dhcp() {
    assert!(on_provider_network("").await.create().await.unwrap_err().contains("set the label port_security"));
    let mut world = on_provider_network("port_security=false;api_server_fixed_ip=10.0.9.9").await;
    assert_eq!(world.create().await.unwrap().api_address.unwrap(), "https://10.0.9.9:6443");
    assert_eq!(world.list("ports")[0]["device_owner"], "Octavia", "no port may come first and take that address");
    replace(&mut world, "master-000001").await.unwrap();
    assert!(world.list("servers").iter().all(|server| server["config_drive"] == true) && world.list("security_groups").is_empty());
    delete(&mut world).await;
}

#[tokio::test]
async fn a_groups_workers_get_its_networks_security_groups_and_type_of_server() {
    let mut world =
        World::labelled(1, 1, "extra_network_names=storage fast;extra_security_groups=web;extra_network_port_type=direct").await;
    let storage = add(&world, "networks", json!({"name": "storage"}));
    let fast = add(&world, "networks", json!({"name": "fast", "shared": true, "port_security_enabled": false}));
    let (web, mut metal) = (add(&world, "security_groups", json!({"name": "web"})), group(3, "metal", 1));
    metal.labels.insert("worker_server_type".to_owned(), "bm".to_owned());
    world.desired.groups.push(metal);
    world.desired.spec.docker_volume_size = Some(1);
    world.create().await.unwrap();
    let (nodes, own) = (world.nodes().await, world.ids("networks").pop().unwrap());
    let ports = |name: &str| {
        let server = world.list("servers").into_iter().find(|server| server["id"] == nodes[name]).unwrap();
        let port = |network: &Value| world.list("ports").into_iter().find(|port| port["id"] == network["port"]).unwrap();
        let all = server["networks"].as_array().unwrap().iter().map(port);
        Value::from_iter(all.map(|port| json!([port["network_id"], port["binding:vnic_type"], port["security_groups"][1]])))
    };
    assert_eq!(ports("minion-000000"), json!([[own, null, web], [storage, "direct", web], [fast, "direct", null]]));
    assert_eq!([ports("master-000000"), ports("minion-3-000000")], [json!([[own, null, null]]), json!([[own, "baremetal", null]])]);
    assert_eq!(world.list("volumes").len(), 2);
    assert_eq!(world.affected(|after| label(after, "extra_network_names", "fast")), "minion-000000");
    world.change(|after| label(after, "extra_network_names", "fast")).await.unwrap();
    assert!(world.list("ports").iter().all(|port| port["network_id"] != storage));
    delete(&mut world).await;
    assert_eq!(world.ids("security_groups"), [web]);
}

#[tokio::test]
async fn the_users_floating_ip_is_borrowed_and_never_taken_from_another_port() {
    let mut world = World::labelled(3, 0, "api_server_floating_ip=172.24.9.9;master_lb_flavor=pair").await;
    let flavor = add(&world, "balancer_flavors", json!({"name": "pair"}));
    let address = add(&world, "floatingips", json!({"floating_ip_address": "172.24.9.9", "project_id": "demo", "port_id": "other"}));
    assert!(world.create().await.unwrap_err().contains("free floating IP") && world.list("routers").is_empty());
    world.backend.cloud(|cloud| cloud.resources.all("floatingips")[0]["port_id"].take());
    assert_eq!(world.create().await.unwrap().api_address.unwrap(), "https://172.24.9.9:6443");
    assert_eq!(world.list("loadbalancers")[0]["flavor_id"], flavor);
    delete(&mut world).await;
    assert_eq!(world.ids("floatingips"), [address]);
}

#[tokio::test]
async fn the_port_that_ovns_health_checks_leave_blocks_no_deletion() {
    let mut world = World::new(3, 0).await;
    world.create().await.unwrap();
    let port = json!({"device_owner": "ovn-lb-hm:distributed", "fixed_ips": [{"subnet_id": world.ids("subnets")[0]}]});
    world.backend.cloud(|cloud| cloud.add_port(port));
    world.delete().await;
}

#[tokio::test]
async fn labels_that_contradict_the_cluster_are_refused_in_the_request() {
    for (masters, labels, cause) in [
        (1, "api_server_floating_ip=192.0.2.1", "needs master_lb_enabled"),
        (3, "api_server_floating_ip=192.0.2.1;master_lb_floating_ip_enabled=false", "needs master_lb_floating_ip_enabled"),
        (3, "api_server_fixed_ip=10.0.0.9", "needs fixed_network"),
        (3, "master_lb_flavor=pair;octavia_provider=ovn", "than ovn"),
        (1, "port_security=false", "needs a fixed_network"),
        (1, "extra_network_port_type=direct", "needs extra_network_names"),
        (1, "extra_network_names=a b c d e", "1 to 4"),
        (1, "availability_zones=a b;availability_zone=a", "must be empty"),
        (1, "availability_zones=a:host", "without colons"),
        (1, "availability_zones=a b;server_group_policies=affinity", "one zone"),
        (1, "ssh_allowed_cidrs=all", "must be none, or"),
    ] {
        let refusal = OpenStackCapabilities.check_create(World::labelled(masters, 0, labels).await.desired.subject(), masters).unwrap_err();
        assert!(refusal.contains(cause), "{labels}: {refusal}");
    }
    let open = on_provider_network("port_security=false;ssh_allowed_cidrs=none").await;
    assert!(OpenStackCapabilities.check_create(open.desired.subject(), 3).unwrap_err().contains("needs port_security"));
}
