//! Provider networks, extra ports, and the API's chosen addresses.

use drivers_openstack::OpenStackCapabilities;
use model::driver::Capabilities as _;
use serde_json::{Value, json};

use super::{
    changes::label,
    replace,
    world::{World, group, setting},
};

fn add(world: &World, kind: &'static str, resource: Value) -> Value {
    world.backend.cloud(|cloud| cloud.resources.add(kind, resource))["id"].take()
}

async fn delete(world: &mut World) {
    world.run(async |driver, mark, desired| driver.delete(mark, desired).await).await.unwrap();
    assert_eq!(
        [world.list("ports").len(), world.list("servers").len(), world.list("loadbalancers").len()],
        [0; 3]
    );
}

/// The cloud's only network has no router, port security or DHCP.
async fn on_provider_network(labels: &str) -> World {
    let mut world = World::labelled(3, 1, labels).await;
    world.backend.cloud(|cloud| cloud.resources.all("networks").clear());
    let network =
        add(&world, "networks", json!({"name": "campus", "shared": true, "port_security_enabled": false}));
    add(
        &world,
        "subnets",
        json!({"name": "lab", "network_id": network, "cidr": "10.0.0.0/16", "enable_dhcp": false}),
    );
    let spec = &mut world.desired.spec;
    spec.fixed_network = Some("campus".to_owned());
    spec.fixed_subnet = Some("lab".to_owned());
    spec.floating_ip_enabled = false;
    world
}

#[tokio::test]
async fn a_cluster_needs_no_router_external_network_port_security_or_dhcp() {
    assert!(
        on_provider_network("").await.create().await.unwrap_err().contains("set the label port_security")
    );
    let mut world = on_provider_network("port_security=false;api_server_fixed_ip=10.0.9.9").await;
    assert_eq!(world.create().await.unwrap().api_address.unwrap(), "https://10.0.9.9:6443");
    assert_eq!(
        world.list("ports")[0]["device_owner"],
        "Octavia",
        "no port may come first and take that address"
    );
    replace(&mut world, "master-000001").await.unwrap();
    assert!(
        world.list("servers").iter().all(|server| server["config_drive"] == true)
            && world.list("security_groups").is_empty()
    );
    delete(&mut world).await;
}

#[tokio::test]
async fn a_groups_workers_get_its_networks_security_groups_and_type_of_server() {
    let mut world = World::labelled(
        1,
        1,
        "extra_network_names=storage fast;extra_security_groups=web;extra_network_port_type=direct",
    )
    .await;
    let storage = add(&world, "networks", json!({"name": "storage"}));
    let fast =
        add(&world, "networks", json!({"name": "fast", "shared": true, "port_security_enabled": false}));
    let web = add(&world, "security_groups", json!({"name": "web"}));
    let mut metal = group(3, "metal", 1);
    metal.labels.insert("worker_server_type".to_owned(), "bm".to_owned());
    world.desired.groups.push(metal);
    world.desired.spec.docker_volume_size = Some(1);
    world.create().await.unwrap();
    let nodes = world.nodes().await;
    let own = world.ids("networks").pop().unwrap();
    let ports = |name: &str| {
        let server = world.list("servers").into_iter().find(|server| server["id"] == nodes[name]).unwrap();
        let port = |network: &Value| {
            world.list("ports").into_iter().find(|port| port["id"] == network["port"]).unwrap()
        };
        let all = server["networks"].as_array().unwrap().iter().map(port);
        Value::from_iter(
            all.map(|port| {
                json!([port["network_id"], port["binding:vnic_type"], port["security_groups"][1]])
            }),
        )
    };
    assert_eq!(
        ports("minion-000000"),
        json!([[own, null, web], [storage, "direct", web], [fast, "direct", null]])
    );
    assert_eq!(
        [ports("master-000000"), ports("minion-3-000000")],
        [json!([[own, null, null]]), json!([[own, "baremetal", null]])]
    );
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
    let address = add(
        &world,
        "floatingips",
        json!({"floating_ip_address": "172.24.9.9", "project_id": "demo", "port_id": "other"}),
    );
    assert!(
        world.create().await.unwrap_err().contains("free floating IP") && world.list("routers").is_empty()
    );
    world.backend.cloud(|cloud| cloud.resources.all("floatingips")[0]["port_id"].take());
    assert_eq!(world.create().await.unwrap().api_address.unwrap(), "https://172.24.9.9:6443");
    assert_eq!(world.list("loadbalancers")[0]["flavor_id"], flavor);
    delete(&mut world).await;
    assert_eq!(world.ids("floatingips"), [address]);
}

#[tokio::test]
async fn masters_share_a_virtual_ip_if_their_image_has_keepalived() {
    let mut world =
        World::labelled(3, 1, "master_lb_type=keepalived;master_lb_allowed_cidrs=192.0.2.0/24").await;
    assert!(
        world.create().await.unwrap_err().contains("keepalived=true") && world.list("routers").is_empty()
    );
    world.desired.template.image_id = "with-keepalived".to_owned();
    world.create().await.unwrap();
    world.change(|after| label(after, "master_lb_allowed_cidrs", "198.51.100.0/24")).await.unwrap();
    replace(&mut world, "master-000000").await.unwrap();
    let address = setting(&world.scripts[0], "BALANCER");
    assert_eq!(
        world
            .list("ports")
            .iter()
            .filter(|port| port["allowed_address_pairs"][0]["ip_address"] == address)
            .count(),
        3
    );
    assert_eq!(world.scripts.iter().filter(|script| script.contains(&format!(" {address}/32"))).count(), 4);
    assert!(world.list("loadbalancers").is_empty());
    world.delete().await;
}

#[tokio::test]
async fn a_dual_stack_cluster_has_both_families_and_opens_neither_ssh_nor_its_api_over_ipv6() {
    let mut world =
        World::labelled(1, 1, "dual_stack=true;fixed_subnet_ipv6_pool=global;ssh_allowed_cidrs=0.0.0.0/0")
            .await;
    let pool = add(&world, "subnetpools", json!({"name": "global"}));
    world.create().await.unwrap();
    assert_eq!(world.list("subnets")[1]["subnetpool_id"], pool);
    for script in &world.scripts {
        assert!(script.contains(&format!(r#""node-ip","value":"{},fd00::"#, setting(script, "ADDRESS"))));
    }
    assert!(world.scripts.concat().contains(r#""podSubnet":"10.100.0.0/16,fd00:10:100::/48""#));
    let rules = world
        .list("security_groups")
        .into_iter()
        .flat_map(|group| group["security_group_rules"].as_array().unwrap().clone());
    let open =
        Vec::from_iter(rules.filter(|rule| rule["remote_ip_prefix"] == "::/0" && rule["protocol"] != "icmp"));
    assert!(open.len() == 4 && open.iter().all(|rule| rule["port_range_min"] == 30_000), "{open:?}");
    world.delete().await;
    assert!(
        on_provider_network("dual_stack=true").await.create().await.unwrap_err().contains("one IPv6 subnet")
    );
}

#[tokio::test]
async fn a_deleted_ipv6_subnet_costs_no_master_and_is_replaced() {
    for is_borrowed in [false, true] {
        let mut world = World::labelled(1, 0, "dual_stack=true;etcd_volume_size=1").await;
        let mut subnet = None;
        if is_borrowed {
            world = on_provider_network("dual_stack=true;port_security=false").await;
            subnet =
                Some(json!({"network_id": world.ids("networks")[0], "cidr": "fd00::/64", "ip_version": 6}));
        }
        let add_users = |world: &World| drop(subnet.clone().map(|subnet| add(world, "subnets", subnet)));
        add_users(&world);
        world.create().await.unwrap();
        world.backend.cloud(|cloud| cloud.resources.all("subnets").pop());
        assert!(
            replace(&mut world, "master-000000").await.unwrap_err().contains("IPv6 subnet does not exist")
        );
        add_users(&world);
        assert!(
            world.keep_up().await.contains_key("warning.ipv6")
                && !world.keep_up().await.contains_key("warning.ipv6")
        );
        replace(&mut world, "master-000000").await.unwrap();
    }
}

#[tokio::test]
async fn the_port_that_ovns_health_checks_leave_blocks_no_deletion() {
    let mut world = World::new(3, 0).await;
    world.create().await.unwrap();
    let port = json!({
        "device_owner": "ovn-lb-hm:distributed",
        "fixed_ips": [{"subnet_id": world.ids("subnets")[0]}],
    });
    world.backend.cloud(|cloud| cloud.add_port(port));
    world.delete().await;
}

#[tokio::test]
async fn labels_that_contradict_the_cluster_are_refused_in_the_request() {
    for (masters, labels, cause) in [
        (1, "api_server_floating_ip=192.0.2.1", "needs master_lb_enabled"),
        (
            3,
            "api_server_floating_ip=192.0.2.1;master_lb_floating_ip_enabled=false",
            "needs master_lb_floating_ip_enabled",
        ),
        (3, "api_server_fixed_ip=10.0.0.9", "needs fixed_network"),
        (3, "master_lb_flavor=pair;octavia_provider=ovn", "than ovn"),
        (1, "port_security=false", "needs a fixed_network"),
        (1, "extra_network_port_type=direct", "needs extra_network_names"),
        (1, "extra_network_names=a b c d e", "1 to 4"),
        (1, "availability_zones=a b;availability_zone=a", "must be empty"),
        (1, "availability_zones=a:host", "without colons"),
        (1, "availability_zones=a b;server_group_policies=affinity", "one zone"),
        (1, "master_lb_type=keepalived", "needs master_lb_enabled"),
        (3, "master_lb_type=keepalived;master_lb_flavor=pair", "needs master_lb_type=octavia"),
        (1, "pod_ipv6_cidr=fd01::/48", "needs dual_stack=true"),
        (1, "dual_stack=true;pod_ipv6_cidr=fd00:10::/48", "outside the nodes' subnet"),
        (1, "dual_stack=true;service_ipv6_cidr=fd00:10:100::/112", "outside pod_ipv6_cidr"),
        (
            1,
            "dual_stack=true;fixed_subnet_ipv6_cidr=fe80::/64",
            "unique local IPv6 CIDR with a prefix length of 64",
        ),
        (
            1,
            "dual_stack=true;kubecontroller_options=--node-cidr-mask-size=25",
            "use --node-cidr-mask-size-ipv4",
        ),
        (1, "ssh_allowed_cidrs=all", "must be none, or"),
    ] {
        let refusal = OpenStackCapabilities
            .check_create(World::labelled(masters, 0, labels).await.desired.subject(), masters)
            .unwrap_err();
        assert!(refusal.contains(cause), "{labels}: {refusal}");
    }
    let open = on_provider_network("port_security=false;ssh_allowed_cidrs=none").await;
    assert!(
        OpenStackCapabilities
            .check_create(open.desired.subject(), 3)
            .unwrap_err()
            .contains("needs port_security")
    );
}
