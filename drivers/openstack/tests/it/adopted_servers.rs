//! The allowed ranges and the new servers of a cluster that Cluster API has built.

use std::time::Duration;

use drivers_core::Mark;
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
    adopt(World::new(3, 1).await, |servers| servers["balancer"]["provider"] = provider.into())
}

/// Makes `world` a committed cluster. `edit` gets its description.
fn adopt(mut world: World, edit: impl FnOnce(&mut Value)) -> World {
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
    edit(&mut description["servers"]);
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

/// Adds a worker, and describes its zone, its hint and its volumes.
async fn next_worker(world: &mut World) -> String {
    let earlier = world.list("volumes").len();
    world.desired.groups[1].node_count += 1;
    let operation = uuid::Uuid::from_u128(world.desired.groups[1].node_count.into()).into();
    let mark = Mark { cluster: world.desired.id, epoch: 1, operation };
    // The worker never boots, so the operation does not end.
    for _ in 0..6 {
        world.store.log().now_ms += 3000;
        world.driver.update(&mark, &world.desired).await.unwrap();
    }
    let server = world.list("servers").pop().unwrap();
    let mut parts = vec![format!("{} {}", server["availability_zone"], server["scheduler_hints"]["apart"])];
    for volume in &world.list("volumes")[earlier..] {
        parts.push(format!("{} {} {}", volume["size"], volume["volume_type"], volume["availability_zone"]));
    }
    parts.join(", ").replace('"', "")
}

#[tokio::test]
async fn each_setting_of_a_group_stays_as_it_was_until_its_own_label_changes() {
    let labels = "availability_zone=c;boot_volume_size=5;docker_volume_type=slow";
    let mut world = adopt(World::labelled(3, 1, labels).await, |servers| {
        servers["volume_zones"] = json!(["a", "b", "storage"]);
        servers["groups"]["default-worker"]["hardware"] = json!({
            "zone": "a",
            "boot_volume": {"size_gb": 20, "volume_type": "fast", "zone": "of_server"},
            "data_volume": {"size_gb": 30, "volume_type": "fast", "zone": {"named": "storage"}},
            "config_drive": false,
            "hints": {"apart": true},
        });
    });
    world.backend.cloud(|cloud| cloud.resources.add("volume_types", json!({"name": "fast"})));
    assert_eq!(next_worker(&mut world).await, "a true, 20 fast a, 30 fast storage");
    for (name, value, next) in [
        ("boot_volume_size", "25", "a true, 25 fast a, 30 fast storage"),
        ("availability_zone", "b", "b true, 25 fast b, 30 fast storage"),
        ("boot_volume_size", "0", "b true, 30 fast storage"),
    ] {
        label(&mut world.desired, name, value);
        assert_eq!(next_worker(&mut world).await, next, "{name}={value}");
    }
}
