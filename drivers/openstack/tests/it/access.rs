//! The networks that reach SSH and the API, and network policies.

use std::collections::BTreeSet;

use drivers_openstack::OpenStackCapabilities;
use model::driver::Capabilities as _;
use serde_json::json;

use super::{changes::label, lived_in, world::World};

fn sources(world: &World, port: u16) -> String {
    let rules = world
        .list("security_groups")
        .into_iter()
        .flat_map(|group| group["security_group_rules"].as_array().unwrap().clone());
    let ranges = rules
        .filter(|rule| rule["port_range_min"] == port)
        .map(|rule| rule["remote_ip_prefix"].as_str().unwrap().to_owned());
    Vec::from_iter(BTreeSet::from_iter(ranges)).join(" ")
}

#[tokio::test]
async fn ssh_is_closed_without_a_key_pair_except_in_older_clusters() {
    for (mut world, at_first) in
        [(World::labelled(1, 1, "").await, ""), (World::new(1, 1).await, "0.0.0.0/0")]
    {
        world.create().await.unwrap();
        let servers = world.ids("servers");
        world.desired.spec.label_version = model::VERSION;
        world.keep_up().await;
        assert_eq!(sources(&world, 22), at_first);
        world.desired.spec.keypair = Some("testkey".to_owned());
        for (value, open) in [("192.0.2.7/24", "192.0.2.0/24"), ("none", ""), ("", "0.0.0.0/0")] {
            world.change(|after| label(after, "ssh_allowed_cidrs", value)).await.unwrap();
            assert_eq!((sources(&world, 22).as_str(), &world.ids("servers")), (open, &servers));
        }
    }
}

#[tokio::test]
async fn the_apis_ranges_change_without_cutting_off_the_nodes_the_members_or_a_users_addition() {
    let mut world = World::labelled(3, 0, "").await;
    let name = "master_lb_allowed_cidrs";
    let listener = |world: &World| world.list("loadbalancers")[0]["listeners"][0]["allowed_cidrs"].clone();
    world.create().await.unwrap();
    world.change(|after| label(after, name, "192.0.2.0/24")).await.unwrap();
    assert_eq!(listener(&world), json!(["10.0.0.0/24", "127.0.0.0/8", "192.0.2.0/24"]));
    world.change(|after| label(after, name, "")).await.unwrap();
    assert_eq!((listener(&world), sources(&world, 6443).as_str()), (json!([]), "0.0.0.0/0"));
    world.backend.cloud(|cloud| {
        cloud.resources.all("loadbalancers")[0]["listeners"][0]["allowed_cidrs"]
            .as_array_mut()
            .unwrap()
            .push("203.0.113.0/24".into());
    });
    world.change(|after| label(after, name, "198.51.100.0/24")).await.unwrap();
    assert_eq!(listener(&world), json!(["10.0.0.0/24", "127.0.0.0/8", "198.51.100.0/24", "203.0.113.0/24"]));
    assert_eq!(sources(&world, 6443), "10.0.0.0/24 127.0.0.0/8 198.51.100.0/24");
    world.change(|after| label(after, name, "")).await.unwrap();
    assert_eq!(listener(&world), json!(["10.0.0.0/24", "127.0.0.0/8", "203.0.113.0/24"]));
    world.desired.spec.label_version = 0;
    assert!(world.affected(|after| label(after, name, "192.0.2.0/24")).contains("upgrade finalize"));
}

#[tokio::test]
async fn an_upgrade_drops_no_protection_and_an_older_cluster_accepts_the_labels_that_its_release_did() {
    for (name, value) in [
        ("ssh_allowed_cidrs", "none"),
        ("secrets_encryption", "true"),
        ("master_lb_allowed_cidrs", "192.0.2.0/24"),
    ] {
        let mut protected = World::labelled(1, 0, &format!("{name}={value}")).await.desired;
        let older = World::new(1, 0).await.desired;
        protected.template.labels.clone_from(&protected.spec.labels);
        assert!(
            OpenStackCapabilities
                .check_template(protected.subject(), older.subject())
                .unwrap_err()
                .contains(name)
        );
        assert_eq!(
            OpenStackCapabilities.check_template(older.subject(), protected.subject()).is_err(),
            name == "master_lb_allowed_cidrs"
        );
    }
}

#[tokio::test]
async fn a_network_policy_that_nothing_enforces_is_a_warning() {
    let mut world = World::new(1, 0).await;
    let key = "warning.network_policies";
    let api = lived_in::create(&mut world).await;
    let calico = world.desired.template.network_driver.take();
    assert_eq!(world.keep_up().await.get(key), None);
    api.with(|kubernetes| {
        kubernetes.set("/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies/deny", json!({}))
    });
    world.desired.template.network_driver = calico;
    assert_eq!(world.keep_up().await.get(key), None);
    world.desired.template.network_driver = Some("flannel".to_owned());
    assert!(world.keep_up().await[key].contains("shop/deny"));
}
