//! Requests of real clients: Horizon's forms, requests that cannot succeed, and settings without effect.

use model::{Command, command::MemberStarted, member};
use raft::Write;
use serde_json::{Value, json};

use crate::{
    clusters::settled,
    owner,
    server::{Answer, Server, soon},
};

async fn server() -> Server {
    with_heat(Server::start().await).await
}

/// Lets the member also announce `heat`, and starts an owner that completes every operation.
pub(crate) async fn with_heat(server: Server) -> Server {
    with_driver(server, "heat").await
}

pub(crate) async fn with_driver(server: Server, driver: &str) -> Server {
    let reading = server.handle.read(raft::Consistency::Linearizable, soon()).await.unwrap();
    let mut member = member::query::all(&*reading.view).unwrap().remove(0);
    member.drivers.push(driver.to_owned());
    server
        .handle
        .write(Write::system(Command::MemberStarted(MemberStarted { member })), soon())
        .await
        .unwrap();
    owner::start(&server);
    server
}

fn merged(mut base: Value, more: &Value) -> String {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base.to_string()
}

async fn post(server: &Server, path: &str, body: &str) -> Answer {
    server.post(path, body).at("1.10").send().await
}

/// Creates a Kubernetes template with these fields and returns its id.
async fn template(server: &Server, fields: &Value) -> Value {
    let body = merged(json!({"coe": "kubernetes", "image_id": "i"}), fields);
    post(server, "/v1/clustertemplates", &body).await.is(201).json()["uuid"].clone()
}

async fn create(server: &Server, template_fields: &Value, fields: &Value) -> Answer {
    let body = merged(json!({"cluster_template_id": template(server, template_fields).await}), fields);
    post(server, "/v1/clusters", &body).await
}

/// Creates a cluster, waits for it, and returns its path.
async fn complete(server: &Server, template_fields: &Value, fields: &Value) -> String {
    let path = format!(
        "/v1/clusters/{}",
        create(server, template_fields, fields).await.is(202).json()["uuid"].as_str().unwrap()
    );
    settled(server, &path, "CREATE_COMPLETE").await;
    path
}

async fn warnings(server: &Server, cluster: &str) -> Vec<String> {
    let events = server.get(&format!("{cluster}/events")).send().await.is(200).json();
    let warnings =
        events["events"].as_array().unwrap().iter().filter(|event| event["type"] == "cluster.warning");
    warnings.map(|event| event["reason"].as_str().unwrap().to_owned()).collect()
}

#[track_caller]
fn refused(answer: Answer, cause: &str) {
    let text = answer.is(400).text;
    assert!(text.contains(cause), "expected {cause:?} in {text}");
}

#[tokio::test]
async fn horizons_form_creates_a_cluster_and_ignored_settings_are_reported() {
    let server = server().await;
    let form = json!({
        "name": "web", "keypair": "", "discovery_url": "", "create_timeout": "60", "master_lb_enabled": "False", "node_count": "2",
        "labels": {
            "availability_zone": "",
            "auto_scaling_enabled": false,
            "auto_healing_enabled": true,
            "master_lb_floating_ip_enabled": false,
            "kube_tag": "v1.30.1",
            "etcd_tag": "v3.5.1",
            "oidc_issuer_url": "https://id.example",
            "team": "blue",
        },
    });
    let cluster = complete(
        &server,
        &json!({"network_driver": "cilium", "docker_storage_driver": "devicemapper"}),
        &form,
    )
    .await;
    let shown = server.get(&cluster).send().await.json();
    assert_eq!(
        (&shown["discovery_url"], &shown["keypair"], &shown["labels"]["team"]),
        (&Value::Null, &Value::Null, &json!("blue"))
    );
    let expected = "no effect with driver heat: label etcd_tag, label oidc_issuer_url, \
                    label master_lb_floating_ip_enabled (it applies only with master_lb_enabled; floating_ip_enabled \
                    decides whether the API is public), field docker_storage_driver; \
                    Kubernetes v1.30.1 reached its end of life, and gets no security fixes; use a later minor version";
    assert_eq!(warnings(&server, &cluster).await, [expected]);
    let client_defaults = json!({"docker_storage_driver": "overlay2"});
    let plain = complete(
        &server,
        &client_defaults,
        &json!({"flavor_id": "big", "labels": {"fixed_subnet_cidr": "10.9.0.0/24"}}),
    )
    .await;
    assert_eq!(warnings(&server, &plain).await, Vec::<String>::new());
}

#[tokio::test]
async fn a_cluster_that_cannot_be_created_is_refused_at_once() {
    let server = server().await;
    let label = |name: &str, value: &str| json!({"labels": {name: value}});
    for (template, cluster, cause) in [
        (json!({"tls_disabled": true}), json!({}), "tls_disabled"),
        (json!({"tls_disabled": true, "driver": "local"}), json!({}), "tls_disabled"),
        (
            json!({"driver": "local"}),
            json!({"master_count": 3, "master_lb_enabled": true}),
            "one Kubernetes master",
        ),
        (json!({"driver": "local"}), json!({"node_count": 65}), "at most 64"),
        (json!({"coe": "swarm", "driver": "heat"}), json!({"master_lb_enabled": true}), "master_lb_enabled"),
        (json!({}), json!({"master_lb_enabled": true, "fixed_network": "net"}), "fixed_subnet"),
        (json!({"server_type": "bm"}), json!({"docker_volume_size": 5}), "docker_volume_size"),
        (json!({"http_proxy": "http://proxy\nEND"}), json!({}), "http_proxy"),
        (json!({"coe": "swarm", "driver": "heat"}), label("container_network", "maybe"), "container_network"),
        (
            json!({"coe": "swarm", "driver": "heat"}),
            label("fixed_subnet_cidr", "198.18.7.0/24"),
            "outside 198.18.7.0/24",
        ),
        (
            json!({"coe": "swarm", "driver": "heat", "dns_nameserver": "198.18.0.53"}),
            json!({}),
            "outside 198.18.0.53/32",
        ),
        (
            json!({"coe": "swarm-mode", "driver": "heat"}),
            label("container_network_cidr", "172.17.4.0/24"),
            "outside 172.17.0.0/16",
        ),
        (json!({}), label("boot_volume_size", "big"), "boot_volume_size"),
        (json!({}), label("auto_healing_enabled", "maybe"), "auto_healing_enabled"),
        (json!({}), label("auto_healing_max_unhealthy", "0"), "auto_healing_max_unhealthy"),
        (json!({}), label("min_node_count", "2"), "at least 2"),
        (json!({}), label("flannel_network_cidr", "10.100.0.0/28"), "flannel_network_cidr"),
        (json!({}), label("flannel_network_cidr", "10.0.0.0/8"), "overlaps"),
        (json!({}), label("flannel_network_cidr", "10.100.0.0/24"), "a /24 for 1 of the 2 nodes"),
        (json!({}), label("fixed_subnet_cidr", "10.100.7.0/24"), "set the label flannel_network_cidr"),
        (json!({}), label("fixed_subnet_cidr", "10.254.0.0/15"), "set the label service_cluster_ip_range"),
        (json!({}), label("service_cluster_ip_range", "10.0.0.0/16"), "subnet 10.0.0.0/24 overlaps"),
        (json!({}), label("master_lb_allowed_cidrs", "192.0.2.0"), "IPv4 CIDRs"),
        (json!({}), label("kubelet_options", "max-pods=50"), "kubelet_options"),
        (json!({}), label("selinux_mode", "enforcing"), "security label"),
        (json!({"driver": "attach"}), label("master_lb_allowed_cidrs", "192.0.2.0/24"), "security label"),
        (
            json!({
                "coe": "mesos",
                "driver": "heat",
                "labels": {"api_master_lb_allowed_cidrs": "192.0.2.0/24"},
            }),
            json!({}),
            "security label",
        ),
        (json!({"driver": "racks"}), label("admission_control_list", "NodeRestriction"), "security label"),
    ] {
        refused(create(&server, &template, &cluster).await, cause);
    }
    assert_eq!(server.get("/v1/clusters").send().await.json()["clusters"], json!([]));
}

#[tokio::test]
async fn an_upgrade_or_rotation_that_cannot_work_is_refused_at_once() {
    let server = server().await;
    let upgrade = async |cluster: &str, fields: Value| {
        let body = json!({"cluster_template": template(&server, &fields).await}).to_string();
        post(&server, &format!("{cluster}/actions/upgrade"), &body).await
    };
    refused(upgrade(&complete(&server, &json!({}), &json!({})).await, json!({})).await, "docker_volume_size");
    let attached = complete(&server, &json!({"driver": "attach"}), &json!({})).await;
    refused(upgrade(&attached, json!({})).await, "driver attach cannot upgrade");
    refused(
        server.ask("PATCH", &attached.replace("clusters", "certificates")).at("1.10").send().await,
        "driver attach cannot rotate",
    );

    let cluster = complete(&server, &json!({}), &json!({"docker_volume_size": 5})).await;
    refused(upgrade(&cluster, json!({"tls_disabled": true})).await, "different tls_disabled");
    refused(upgrade(&cluster, json!({"driver": "attach"})).await, "different driver");
    refused(
        upgrade(&cluster, json!({"labels": {"master_lb_allowed_cidrs": "192.0.2.0/24"}})).await,
        "security label",
    );
    upgrade(
        &cluster,
        json!({"image_id": "next", "flavor_id": "big", "labels": {"kube_tag": "v1.34.3", "etcd_tag": "v2"}}),
    )
    .await
    .is(202);
    assert_eq!(
        warnings(&server, &cluster).await,
        [
            "no effect in an upgrade: label etcd_tag, field flavor_id; Kubernetes v1.34.3 reached its end of life on \
          2026-10-27, and gets no security fixes; use a later minor version"
        ]
    );
}

#[tokio::test]
async fn node_groups_are_checked_like_clusters() {
    let server = server().await;
    let cluster = complete(&server, &json!({}), &json!({})).await;
    let groups = format!("{cluster}/nodegroups");
    let taint = json!({"key": "a", "effect": "NoSchedule"});
    for (fields, cause) in [
        (json!({"node_labels": {"tier": "front end"}}), "tier"),
        (json!({"node_taints": [taint, taint]}), "twice"),
        (json!({"labels": {"boot_volume_size": "-1"}}), "boot_volume_size"),
    ] {
        refused(post(&server, &groups, &merged(json!({"name": "g"}), &fields)).await, cause);
    }
    let patch = async |value: &str| {
        let body = json!([{"op": "add", "path": "/node_labels/tier", "value": value}]).to_string();
        server.patch(&format!("{groups}/default-worker"), &body).at("1.10").send().await
    };
    refused(patch("front end").await, "tier");
    patch("front").await.is(202);
    post(&server, &groups, r#"{"name": "g", "labels": {"availability_zone": "b", "kube_tag": "v1.34.3"}}"#)
        .await
        .is(202);
    let warnings = warnings(&server, &cluster).await;
    assert!(
        warnings[0].ends_with("apply to new nodes only")
            && warnings[1].ends_with("g: no effect with driver heat: label kube_tag")
    );
}

#[tokio::test]
async fn no_route_grows_a_cluster_beyond_its_pod_range() {
    let server = server().await;
    let fields = json!({"labels": {"flannel_network_cidr": "10.100.0.0/22"}});
    let cluster = complete(&server, &json!({}), &fields).await;
    let resize = format!("{cluster}/actions/resize");
    let groups = format!("{cluster}/nodegroups");
    refused(post(&server, &resize, r#"{"node_count": 4}"#).await, "4 of the 5 nodes");
    refused(
        server.patch(&cluster, r#"[{"op": "replace", "path": "/node_count", "value": 4}]"#).send().await,
        "4 of the 5 nodes",
    );
    refused(post(&server, &groups, r#"{"name": "g", "node_count": 3}"#).await, "4 of the 5 nodes");
    post(&server, &groups, r#"{"name": "g", "node_count": 2}"#).await.is(202);
    refused(post(&server, &resize, r#"{"node_count": 3, "nodegroup": "g"}"#).await, "4 of the 5 nodes");
    let calico = complete(&server, &json!({"network_driver": "calico"}), &fields).await;
    post(&server, &format!("{calico}/actions/resize"), r#"{"node_count": 4}"#).await.is(202);
}

#[tokio::test]
async fn labels_alone_keep_an_upgrade_within_the_skew_policy() {
    let server = server().await;
    let tagged = |image: &str, tag: &str| json!({"image_id": image, "labels": {"kube_tag": tag}});
    let cluster = complete(&server, &tagged("i", "v1.31.2"), &json!({"docker_volume_size": 5})).await;
    let upgrade = async |fields: Value| {
        let body = json!({"cluster_template": template(&server, &fields).await}).to_string();
        post(&server, &format!("{cluster}/actions/upgrade"), &body).await
    };
    refused(upgrade(tagged("next", "v1.34.3")).await, "upgrade to v1.32 first");
    refused(upgrade(tagged("next", "v1.30.9")).await, "earlier minor version");
    refused(upgrade(tagged("i", "v1.31.5")).await, "only together with another image");
    upgrade(json!({"image_id": "next"})).await.is(202);
    assert!(
        warnings(&server, &cluster).await.iter().any(|text| text.starts_with("version skew was not checked"))
    );
}

#[tokio::test]
async fn an_option_that_the_version_has_dropped_is_refused() {
    let server = server().await;
    let fields = |image: &str, tag: &str| json!({"image_id": image, "labels": {"kube_tag": tag, "kubelet_options": "--pod-infra-container-image=p"}});
    let cause = "--pod-infra-container-image, which the kubelet lacks from Kubernetes v1.35 on";
    refused(create(&server, &fields("next", "v1.35.6"), &json!({})).await, cause);
    let cluster = complete(&server, &fields("i", "v1.34.9"), &json!({"docker_volume_size": 5})).await;
    let body = json!({"cluster_template": template(&server, &fields("next", "v1.35.6")).await}).to_string();
    refused(post(&server, &format!("{cluster}/actions/upgrade"), &body).await, cause);
}

#[tokio::test]
async fn a_resize_names_the_cause_of_its_refusal() {
    let server = server().await;
    let resize =
        format!("{}/actions/resize", complete(&server, &json!({"driver": "local"}), &json!({})).await);
    refused(server.post(&resize, r#"{"node_count": 0}"#).at("1.9").send().await, "version 1.10");
    refused(post(&server, &resize, r#"{"node_count": 65}"#).await, "at most 64");
    refused(post(&server, &resize, r#"{"node_count": 0, "nodes_to_remove": ["7"]}"#).await, "is not a node");
}

#[tokio::test]
async fn a_malformed_patch_is_400_even_if_its_object_is_missing() {
    let server = server().await;
    let missing = uuid::Uuid::from_u128(7);
    for collection in
        ["clustertemplates", "baymodels", "clusters", "bays", "clusters/c/nodegroups", "nodes", "containers"]
    {
        let patch = async |body: &str| {
            server.patch(&format!("/v1/{collection}/{missing}"), body).at("1.9").send().await.status
        };
        for body in [
            r#"{"name": "n"}"#,
            r#"[{"op": "replace", "path": "/name"}]"#,
            r#"[{"op": "remove", "path": "/uuid"}]"#,
        ] {
            assert_eq!(patch(body).await, 400, "{collection} {body}");
        }
        assert_eq!(patch(r#"[{"op": "replace", "path": "/name", "value": "n"}]"#).await, 404, "{collection}");
    }
}

#[tokio::test]
async fn one_master_behind_a_load_balancer_is_told_at_creation_that_it_cannot_be_upgraded() {
    let server = with_heat(Server::start().await).await;
    for (master_count, upgradable) in [(1, false), (3, true)] {
        let fields = json!({"master_lb_enabled": true, "labels": {"boot_volume_size": "20"}});
        let cluster = complete(&server, &fields, &json!({"master_count": master_count})).await;
        assert_eq!(
            warnings(&server, &cluster).await.iter().any(|text| text.contains("cannot be upgraded")),
            !upgradable
        );
        let body = json!({"cluster_template": template(&server, &fields).await}).to_string();
        post(&server, &format!("{cluster}/actions/upgrade"), &body).await.is(if upgradable {
            202
        } else {
            400
        });
    }
}
