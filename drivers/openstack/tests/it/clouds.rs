//! Clouds that differ from DevStack's defaults.

use drivers_core::{Error, Mark};
use serde_json::json;
use testkit::backend::cloud::{Endpoint, Quirk, Service};
use uuid::Uuid;

use super::{
    replace,
    world::{World, setting},
};

async fn world_with(quirk: Quirk) -> World {
    let world = World::new(3, 1).await;
    world.backend.cloud(|cloud| cloud.quirks.insert(quirk));
    world
}

#[tokio::test]
async fn a_cluster_works_with_slaac_without_port_security_and_with_unified_limits() {
    for quirk in [Quirk::Slaac, Quirk::NoPortSecurity, Quirk::UnifiedLimits] {
        let mut world = world_with(quirk).await;
        world.create().await.unwrap();
        replace(&mut world, "master-000001").await.unwrap();
        assert!(
            world.scripts.iter().all(|script| setting(script, "ADDRESS").starts_with("10.")),
            "{quirk:?}"
        );
        world.delete().await;
    }
}

#[tokio::test]
async fn a_refusal_of_the_ovn_provider_names_the_label() {
    let reason = world_with(Quirk::OvnByDefault).await.create().await.unwrap_err();
    assert!(
        reason.contains("does not support a requested option") && reason.contains("octavia_provider"),
        "{reason}"
    );
}

#[tokio::test]
async fn masters_get_hosts_of_their_own_and_a_listener_that_keeps_quiet_connections() {
    let mut world = World::new(3, 0).await;
    world.create().await.unwrap();
    assert_eq!(
        std::collections::BTreeSet::from_iter(
            world.list("servers").iter().map(|server| server["hostId"].to_string())
        )
        .len(),
        3
    );
    let listener = &world.list("loadbalancers")[0]["listeners"][0];
    assert!(
        ["timeout_client_data", "timeout_member_data"]
            .iter()
            .all(|field| listener[field].as_u64() >= Some(300_000)),
        "{listener}"
    );
}

#[tokio::test]
async fn masters_on_one_host_are_a_warning() {
    let mut world = World::new(3, 0).await;
    world.backend.cloud(|cloud| cloud.hosts = 2);
    world.create().await.unwrap();
    world.driver.upkeep().unwrap().repair(1, &world.desired).await.unwrap();
    let condition = world.driver.condition(Some(1), &world.desired).await.unwrap().unwrap();
    assert!(
        condition.is_healthy() && condition.findings["warning.placement"].contains("run on one host"),
        "{condition:?}"
    );
}

#[tokio::test]
async fn a_cluster_stays_in_its_region_and_a_new_one_needs_a_choice() {
    let add_region = |world: &mut World| {
        let other = [Service::Nova, Service::Neutron].map(|service| Endpoint {
            region: "Another",
            reachable: false,
            ..Endpoint::public(service)
        });
        world.backend.cloud(|cloud| drop(cloud.catalog.splice(0..0, other)));
        world.restart();
    };
    for is_recorded in [true, false] {
        let mut world = World::new(1, 1).await;
        world.create().await.unwrap();
        if !is_recorded {
            let mut log = world.store.log();
            let row = log.rows.get_mut("head").unwrap();
            row.value =
                String::from_utf8_lossy(&row.value).replace(r#","region":"RegionOne""#, "").into_bytes();
        }
        add_region(&mut world);
        world.delete().await;
    }
    let mut world = World::new(1, 0).await;
    add_region(&mut world);
    assert_eq!(
        world.create().await.unwrap_err(),
        "the cloud has the regions Another, RegionOne; set drivers.openstack.region"
    );
}

#[tokio::test]
async fn an_only_master_stays_if_nova_would_refuse_its_image_or_flavor() {
    for (kind, field, value, cause) in [
        ("images", "status", json!("deactivated"), "is deactivated"),
        ("images", "min_ram", json!(1 << 20), "MiB of memory"),
        ("images", "min_disk", json!(1000), "a disk of 1000 GiB"),
        ("flavors", "OS-FLV-DISABLED:disabled", json!(true), "is disabled"),
    ] {
        let mut world = World::new(1, 0).await;
        world.desired.spec.docker_volume_size = Some(1);
        world.create().await.unwrap();
        let servers = world.list("servers");
        world.backend.cloud(|cloud| {
            cloud.resources.all(kind).iter_mut().for_each(|resource| resource[field] = value.clone())
        });
        let reason = replace(&mut world, "master-000000").await.unwrap_err();
        assert!(reason.contains(cause) && world.list("servers") == servers, "{reason}");
    }
}

#[tokio::test]
async fn the_health_follows_the_loss_and_the_return_of_the_apis_floating_ip() {
    for masters in [1, 3] {
        let mut world = World::new(masters, 0).await;
        let url = world.create().await.unwrap().api_address.unwrap();
        let is_of_api = |address: &serde_json::Value| {
            url.contains(&format!("/{}:", address["floating_ip_address"].as_str().unwrap()))
        };
        let original = world.list("floatingips").into_iter().find(is_of_api).unwrap();
        let finding_with = async |port: Option<&serde_json::Value>| {
            let again = port.map(|port| {
                json!({
                    "id": "new",
                    "floating_ip_address": original["floating_ip_address"],
                    "port_id": port,
                })
            });
            world.backend.cloud(|cloud| {
                cloud.resources.all("floatingips").retain(|address| !is_of_api(address));
                cloud.resources.all("floatingips").extend(again);
            });
            world.store.log().now_ms += 600_000;
            world.driver.upkeep().unwrap().repair(1, &world.desired).await.unwrap();
            world
                .driver
                .condition(Some(1), &world.desired)
                .await
                .unwrap()
                .unwrap()
                .findings
                .remove("api_address")
        };
        assert!(finding_with(None).await.unwrap().contains("was deleted"));
        assert!(finding_with(Some(&json!(null))).await.unwrap().contains("associate it"));
        assert_eq!(finding_with(Some(&original["port_id"])).await, None);
    }
}

#[tokio::test]
async fn a_router_without_a_gateway_keeps_a_master_unless_it_has_another_way_out() {
    let mut world = World::new(3, 0).await;
    world.create().await.unwrap();
    world.backend.cloud(|cloud| cloud.resources.all("routers")[0]["external_gateway_info"] = json!(null));
    assert!(replace(&mut world, "master-000001").await.unwrap_err().contains("has no gateway"));
    let router = world.list("routers")[0]["id"].clone();
    let mut interface = world.list("ports").into_iter().find(|port| port["device_id"] == router).unwrap();
    interface["id"] = json!("second");
    interface["fixed_ips"] = json!([{"subnet_id": "of the members", "ip_address": "192.0.2.1"}]);
    world.backend.cloud(|cloud| cloud.resources.all("ports").push(interface));
    replace(&mut world, "master-000001").await.unwrap();
}

#[tokio::test]
async fn a_creation_waits_for_a_server_that_reboots_or_migrates_but_not_for_ever() {
    let timeout = "within 60 s of its start";
    for (status, cause) in
        [("HARD_REBOOT", timeout), ("MIGRATING", timeout), ("SHUTOFF", "its status is SHUTOFF")]
    {
        let mut world = World::new(1, 0).await;
        world.nodes_join = false;
        let mark = Mark { cluster: world.desired.id, epoch: 1, operation: Uuid::from_u128(1).into() };
        let mut failure = None;
        for pass in 0..100 {
            world.store.log().now_ms += 2000;
            // The server has run by then.
            if pass == 10 {
                let id = world.ids("servers")[0].as_str().unwrap().to_owned();
                world.backend.cloud(|cloud| {
                    cloud.resources.find_mut("servers", &id).unwrap()["status"] = json!(status)
                });
            }
            failure = world.driver.create(&mark, &world.desired).await.err().filter(Error::is_final);
            if failure.is_some() {
                break;
            }
        }
        let reason = failure.unwrap().to_string();
        assert!(reason.contains(cause), "{status}: {reason}");
    }
}
