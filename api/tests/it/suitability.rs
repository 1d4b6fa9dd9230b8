//! Settings of the driver `openstack` that the cloud cannot serve are refused.

use std::time::Duration;

use api::LookupSettings;
use serde_json::{Value, json};
use testkit::backend::cloud::{self as fake, Service};

use crate::{
    admission::with_driver,
    cloud,
    cloud_fixture::{bed, cluster, forgetful, place_subnet, refused, template},
    clusters::settled,
};

#[tokio::test]
async fn a_cluster_that_the_cloud_cannot_serve_is_refused_with_the_cause() {
    let mut bed = forgetful().await;
    bed.server = with_driver(bed.server, "openstack").await;
    let post = async |path: &str, body: &str| bed.server.post(path, body).at("1.14").send().await;
    let create = async |labels: Value| post("/v1/clusters", &cluster(json!({"labels": labels}))).await;
    let body = template(
        json!({"coe": "kubernetes", "driver": "openstack", "master_lb_enabled": true, "keypair_id": null}),
    );
    post("/v1/clustertemplates", &body).await.is(201);
    refused(create(json!({})).await, 400, "0 IPv4 subnets");
    place_subnet(&bed);
    bed.resources("subnetpools", |all| {
        all.push(json!({"name": "narrow", "ip_version": 6, "min_prefixlen": "80"}));
        all.push(json!({"name": "pods", "ip_version": 6, "prefixes": ["fd00:10:100::/56"]}));
    });
    let own = json!({
        "name": "own",
        "coe": "kubernetes",
        "driver": "openstack",
        "keypair_id": null,
        "fixed_network": null,
        "fixed_subnet": null,
    });
    post("/v1/clustertemplates", &template(own)).await.is(201);
    for (pool, cause) in [("narrow", "gives a /64"), ("pods", "outside the nodes' subnet")] {
        let body = cluster(json!({
            "cluster_template_id": "own",
            "labels": {"dual_stack": "true", "fixed_subnet_ipv6_pool": pool},
        }));
        refused(post("/v1/clusters", &body).await, 400, cause);
    }
    bed.resources("floatingips", |all| {
        all.push(json!({"id": "f", "floating_ip_address": "203.0.113.9", "floating_network_id": "far"}))
    });
    bed.resources("providers", |all| all.push(json!({"name": "amphora"})));
    bed.resources("networks", |all| {
        all.iter_mut().for_each(|network| network["project_id"] = "operator".into())
    });
    for (labels, cause) in [
        (json!({"octavia_provider": "ovn"}), "this cloud's: amphora"),
        (json!({"master_lb_type": "keepalived"}), "keepalived=true"),
        (json!({"api_server_fixed_ip": "192.0.2.1"}), "in use"),
        (json!({"api_server_floating_ip": "203.0.113.9"}), "template's external network"),
        (json!({"extra_network_names": "inner"}), "overlaps the cluster's range"),
        (json!({"dual_stack": "true"}), "one IPv6 subnet"),
        (json!({"port_security": "false"}), "turn port security off"),
    ] {
        refused(create(labels).await, 400, cause);
    }
    bed.cloud.cloud(|cloud| {
        cloud.catalog.retain(|endpoint| ![Service::Octavia, Service::Cinder].contains(&endpoint.service))
    });
    bed.resources("images", |all| all.iter_mut().for_each(|image| image["keepalived"] = "True".into()));
    refused(create(json!({})).await, 400, "master_lb_type=keepalived");
    refused(
        create(json!({"master_lb_type": "keepalived", "etcd_volume_size": "1"})).await,
        400,
        "needs Cinder",
    );
    refused(create(json!({"master_lb_type": "keepalived"})).await, 400, "allowed address pairs");
    bed.resources("networks", |all| {
        all.iter_mut().for_each(|network| network["port_security_enabled"] = false.into())
    });
    refused(create(json!({"master_lb_type": "keepalived"})).await, 400, "has no port security");
    create(json!({"master_lb_type": "keepalived", "port_security": "false"})).await.is(202);
}

#[tokio::test]
async fn each_check_of_the_cloud_follows_its_setting() {
    let pools = json!([{"start": "192.0.2.2", "end": "192.0.2.2"}]);
    let obstacles = [
        ("networks", json!({"project_id": "operator", "shared": false}), "is not shared", true),
        (
            "networks",
            json!({"project_id": "operator", "port_security_enabled": false}),
            "has no port security",
            true,
        ),
        ("subnets", json!({"allocation_pools": pools}), "1 of the 2 addresses", false),
        ("ports", json!({"device_owner": "compute:nova"}), "need a router", false),
    ];
    for (check_cloud, default_port_policy) in [(true, true), (true, false), (false, true)] {
        let mut bed = bed(
            LookupSettings { check_cloud, default_port_policy, ..LookupSettings::default() },
            Duration::ZERO,
        )
        .await;
        bed.server = with_driver(bed.server, "openstack").await;
        let post = async |path: &str, body: &str| bed.server.post(path, body).at("1.14").send().await;
        let body = template(json!({
            "coe": "kubernetes",
            "driver": "openstack",
            "floating_ip_enabled": true,
            "keypair_id": null,
        }));
        place_subnet(&bed);
        let project = post("/v1/clustertemplates", &body).await.is(201).json()["project_id"].clone();
        bed.resources("subnets", |all| all[0]["project_id"] = project);
        bed.resources("ports", |all| {
            all.push(json!({
                "id": "r",
                "network_id": "n2",
                "device_owner": "network:ha_router_replicated_interface",
            }))
        });
        post("/v1/clusters", &cluster(json!({}))).await.is(202);
        for (kind, fields, cause, is_of_policy) in &obstacles {
            let before = bed.resources(kind, |all| all.clone());
            bed.resources(kind, |all| {
                all.iter_mut()
                    .for_each(|one| one.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone()))
            });
            let response = post("/v1/clusters", &cluster(json!({}))).await;
            if check_cloud && (default_port_policy || !is_of_policy) {
                refused(response, 400, cause);
            } else {
                response.is(202);
            }
            bed.resources(kind, |all| *all = before);
        }
    }
}

#[tokio::test]
async fn an_extra_network_is_read_once_and_refused_while_it_is_unusable() {
    let mut bed = bed(LookupSettings::default(), Duration::ZERO).await;
    bed.server = with_driver(bed.server, "openstack").await;
    let post = async |path: &str, body: &str| bed.server.post(path, body).at("1.14").send().await;
    place_subnet(&bed);
    post(
        "/v1/clustertemplates",
        &template(json!({"coe": "kubernetes", "driver": "openstack", "keypair_id": null})),
    )
    .await
    .is(201);
    post("/v1/clusters", &cluster(json!({}))).await.is(202);
    settled(&bed.server, "/v1/clusters/c", "CREATE_COMPLETE").await;
    bed.resources("networks", |all| {
        all.push(json!({"id": "n5", "name": "foreign", "project_id": "operator", "shared": false}))
    });
    for (network, cause) in [("inner", "overlaps"), ("foreign", "not shared")] {
        let patch = json!([{"op": "add", "path": "/labels/extra_network_names", "value": network}]);
        refused(bed.server.patch("/v1/clusters/c", &patch.to_string()).send().await, 400, cause);
        let group = json!({"name": "g", "labels": {"extra_network_names": network}});
        refused(post("/v1/clusters/c/nodegroups", &group.to_string()).await, 400, cause);
    }
    // The cluster's project counts, not the administrator's.
    bed.cloud.cloud(|cloud| {
        cloud
            .identity
            .add_token("root", fake::describe_token("root", fake::Scope::Project("operator"), cloud::ADMIN))
    });
    let path = format!(
        "/v1/clusters/{}",
        bed.server.get("/v1/clusters/c").send().await.json()["uuid"].as_str().unwrap()
    );
    let patch = json!([{"op": "add", "path": "/labels/extra_network_names", "value": "foreign"}]);
    refused(bed.server.patch(&path, &patch.to_string()).as_("root").send().await, 400, "not shared");

    bed.resources("networks", |all| all.last_mut().unwrap()["shared"] = true.into());
    bed.asked();
    post("/v1/clusters", &cluster(json!({"name": "d", "labels": {"extra_network_names": "foreign"}})))
        .await
        .is(202);
    let asked = bed.asked();
    let count = |kind: &str, filter: &str| {
        asked.iter().filter(|line| line.contains(kind) && line.contains(filter)).count()
    };
    assert_eq!((count("/networks", "name=foreign"), count("/subnets", "network_id=n2")), (1, 1), "{asked:?}");
}
