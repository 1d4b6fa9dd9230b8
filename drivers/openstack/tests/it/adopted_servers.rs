//! The allowed ranges of a cluster that Cluster API has built.

use std::time::Duration;

use drivers_openstack::OpenStackCapabilities;
use model::{
    cluster::{
        Cluster,
        adoption::{Adoption, Stage},
    },
    driver::Capabilities as _,
    plan::Records,
};
use serde_json::{Value, json};
use testkit::backend::magnum::MagnumCluster;

use super::{changes::label, world::World};

const RANGES: &str = "master_lb_allowed_cidrs";
/// The owner calls the API, so that is a port of this host.
const CLOSED_PORT: u16 = 1;

async fn committed(provider: &str) -> World {
    let mut world = World::new(3, 1).await;
    let magnum = world.backend.cloud(|cloud| {
        cloud.next_floating_ip = std::net::Ipv4Addr::LOCALHOST;
        let now = Duration::from_secs(1_800_000_000);
        let mut magnum = MagnumCluster::create(cloud, ["atomic", "m1.small"], now).unwrap();
        for is_master in [true, true, true, false] {
            magnum.add_machine(cloud, is_master);
        }
        let balancer = &mut cloud.resources.all("loadbalancers")[0];
        balancer["listeners"][0]["protocol_port"] = CLOSED_PORT.into();
        for member in balancer["members"].as_array_mut().unwrap() {
            member["protocol_port"] = CLOSED_PORT.into();
        }
        magnum
    });
    let mut description = magnum.description();
    description["servers"]["port"] = CLOSED_PORT.into();
    description["servers"]["balancer"]["provider"] = provider.into();
    let adoption = Some(Box::new(Adoption {
        source: "magnum-capi-helm".to_owned(),
        stage: Stage::Committed.into(),
        has_balancer: true,
        ..Adoption::default()
    }));
    world.desired.spec.label_version = model::VERSION;
    let wanted = world.desired.spec.clone();
    let cluster = Cluster { id: world.desired.id, adoption, wanted, ..Cluster::default() };
    let records =
        Records { cluster: &cluster, template: &world.desired.template, groups: &world.desired.groups };
    let adopted = OpenStackCapabilities.adopt(records, &description.to_string()).unwrap();
    world.store.log().rows.extend(adopted.rows.into_iter().map(|row| (row.name.clone(), row)));
    world.store.log().secret = Some(secrets::Secret::new(adopted.secret));
    world.desired.adoption = cluster.adoption;
    world
}

/// Lets the owner bring the listener in line with the label, and returns its ranges.
async fn ranges_after(world: &mut World, value: &str) -> Value {
    label(&mut world.desired, RANGES, value);
    for _ in 0..3 {
        world.store.log().now_ms += 3_600_000;
        world.driver.upkeep().unwrap().repair(1, &world.desired).await.unwrap();
    }
    world.list("loadbalancers")[0]["listeners"][0]["allowed_cidrs"].clone()
}

#[tokio::test]
async fn allowed_ranges_admit_the_router_through_which_the_nodes_call() {
    let mut world = committed("amphora").await;
    let ranges = ranges_after(&mut world, "198.51.100.0/24").await;
    for range in [format!("{}/32", MagnumCluster::ROUTER_ADDRESS), "198.51.100.0/24".to_owned()] {
        assert!(ranges.as_array().unwrap().contains(&json!(range)), "{ranges}");
    }
    assert_eq!(ranges_after(&mut world, "").await, json!([]), "the router's address is no range of the user");
}

#[tokio::test]
async fn the_api_stays_open_while_the_routers_address_is_unknown() {
    let mut world = committed("amphora").await;
    world.backend.cloud(|cloud| {
        cloud.resources.all("routers")[0]["external_gateway_info"]["external_fixed_ips"] = json!([]);
    });
    assert_eq!(ranges_after(&mut world, "198.51.100.0/24").await, Value::Null);
}

#[tokio::test]
async fn ranges_are_refused_where_no_listener_would_enforce_them() {
    let world = committed("ovn").await;
    let refusal = world.affected(|after| label(after, RANGES, "198.51.100.0/24"));
    assert!(refusal.contains("without an amphora"), "{refusal}");
}
