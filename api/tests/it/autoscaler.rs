//! The calls of cluster-autoscaler's Magnum provider. It requests microversion 1.9 or, in later releases,
//! `latest`.

use model::{
    cluster::Observed,
    command::Observation,
    operation::{Machine, State},
};
use serde_json::{Value, json};

use crate::observed::{OwnedCluster, node, request};

fn labels(enabled: bool, max: u32) -> Value {
    json!({
        "node_count": 2,
        "labels": {"auto_scaling_enabled": enabled, "min_node_count": 1, "max_node_count": max},
    })
}

/// A cluster of two workers, and the UUID of their group.
async fn cluster() -> (OwnedCluster, String) {
    let cluster = OwnedCluster::create("heat", "kubernetes", labels(true, 4)).await;
    cluster.see(vec![node(true, 0), node(false, 0), node(false, 1)]).await;
    see_stack(&cluster, "default-worker", "workers").await;
    let group = cluster.get("/nodegroups/default-worker").await["uuid"].as_str().unwrap().to_owned();
    (cluster, group)
}

async fn see_stack(cluster: &OwnedCluster, group: &str, stack: &str) {
    let api_address = Some("https://192.0.2.1:6443".to_owned());
    let observed =
        Some(Observed { backend_id: Some("cluster".to_owned()), api_address, ..Observed::default() });
    let group_backend_ids = [(group.to_owned(), stack.to_owned())].into();
    cluster.observe(Observation { observed, group_backend_ids, ..Observation::default() }).await;
}

/// Checks what Go's JSON decoder requires of gophercloud's `Cluster` and `NodeGroup`: each field is absent,
/// null or of its type.
fn assert_decodes(object: &Value) {
    let all = |value: &Value, check: fn(&Value) -> bool| {
        value.as_array().is_some_and(|list| list.iter().all(check))
    };
    for (name, value) in object.as_object().unwrap().iter().filter(|(_, value)| !value.is_null()) {
        let decodes = match name.as_str() {
            "id" | "create_timeout" | "docker_volume_size" => value.is_u64(),
            name if name.ends_with("_count") => value.is_u64(),
            "is_default" | "floating_ip_enabled" => value.is_boolean(),
            "created_at" | "updated_at" => {
                value.as_str().is_some_and(|time| time.parse::<jiff::Timestamp>().is_ok())
            }
            "node_addresses" | "master_addresses" => all(value, Value::is_string),
            "links" => all(value, |link| link["href"].is_string() && link["rel"].is_string()),
            "health_status_reason" => value.is_object(),
            name if name.starts_with("labels") || name == "faults" => {
                value.as_object().is_some_and(|map| map.values().all(Value::is_string))
            }
            // The provider has no such fields.
            "merge_labels" | "master_lb_enabled" | "node_labels" | "node_taints" => true,
            _ => value.is_string(),
        };
        assert!(decodes, "{name}: {value}");
    }
}

#[tokio::test]
async fn groups_are_discovered_with_their_bounds_and_their_own_stacks() {
    let (cluster, group) = cluster().await;
    let gpu = r#"{"name":"gpu","node_count":1,"max_node_count":2}"#;
    cluster.server.post(&format!("{}/nodegroups", cluster.path), gpu).at("1.9").send().await.is(202);
    assert_eq!(cluster.get("/nodegroups/gpu").await["stack_id"], Value::Null);
    see_stack(&cluster, "gpu", "gpus").await;
    cluster.end(State::Failed).await;
    for version in ["1.9", "latest"] {
        let get = async |rest: &str| {
            cluster.server.get(&format!("{}{rest}", cluster.path)).at(version).send().await.is(200).json()
        };
        assert_decodes(&get("").await);
        let listed = get("/nodegroups").await["nodegroups"].as_array().unwrap().clone();
        listed.iter().for_each(assert_decodes);
        let stacks: Value =
            listed.iter().map(|group| (group["name"].as_str().unwrap(), group["stack_id"].clone())).collect();
        assert_eq!(stacks, json!({"default-master": "cluster", "default-worker": "workers", "gpu": "gpus"}));
        let shown = get(&format!("/nodegroups/{group}")).await;
        assert_decodes(&shown);
        let fields = ["role", "stack_id", "flavor_id", "min_node_count", "node_count", "max_node_count"]
            .map(|field| shown[field].clone());
        assert_eq!(json!(fields), json!(["worker", "workers", "small", 1, 2, 4]));
    }
}

#[tokio::test]
async fn the_label_max_node_count_bounds_the_workers_only_with_autoscaling() {
    for (driver, coe, enabled) in [("heat", "kubernetes", false), ("local", "swarm", true)] {
        let cluster = OwnedCluster::create(driver, coe, labels(enabled, 1)).await;
        assert_eq!(
            cluster.get("/nodegroups/default-worker").await["max_node_count"],
            Value::Null,
            "{driver}"
        );
    }
    let text = request("heat", "kubernetes", labels(true, 1)).await.1.is(400).text;
    assert!(text.contains("max_node_count allows at most 1"), "{text}");
}

#[tokio::test]
async fn autoscaling_without_an_upper_bound_gets_a_warning() {
    let warns =
        async |cluster: &OwnedCluster| cluster.get("/events").await.to_string().contains("scales nothing");
    for (fields, expected) in [
        (json!({"labels": {"auto_scaling_enabled": true}}), true),
        (labels(true, 4), false),
        (json!({}), false),
    ] {
        assert_eq!(warns(&OwnedCluster::create("heat", "kubernetes", fields).await).await, expected);
    }
    let cluster = OwnedCluster::create("openstack", "kubernetes", json!({"docker_volume_size": 5})).await;
    let patch = json!([{"op": "add", "path": "/labels/auto_scaling_enabled", "value": "true"}]);
    cluster.server.patch(&cluster.path, &patch.to_string()).at("latest").send().await.is(202);
    assert!(warns(&cluster).await);
}

#[tokio::test]
async fn a_registered_node_is_removed_by_its_system_uuid_in_either_case() {
    let server = node(false, 0).external_id.unwrap();
    for system_uuid in [server.clone(), server.to_uppercase()] {
        let (cluster, group) = cluster().await;
        let accepted = cluster
            .resize(json!({"node_count": 1, "nodes_to_remove": [system_uuid], "nodegroup": group}))
            .await
            .is(202)
            .json();
        assert_decodes(&accepted);
        let waiting = cluster.end(State::Succeeded).await.roll.unwrap().waiting;
        assert_eq!(waiting.iter().map(|machine| &machine.external_id).collect::<Vec<_>>(), [&server]);
    }
}

#[tokio::test]
async fn a_node_that_never_got_a_server_is_removed_by_its_index() {
    // The autoscaler gives up on a node when Heat reports its failure, or after a timeout while the resize is
    // still running.
    for failed in [true, false] {
        let (cluster, group) = cluster().await;
        cluster.resize(json!({"node_count": 3, "nodegroup": group})).await.is(202);
        if failed {
            cluster.end(State::Failed).await;
        }
        cluster.resize(json!({"node_count": 2, "nodes_to_remove": ["2"], "nodegroup": group})).await.is(202);
        let waiting = cluster.end(State::Succeeded).await.roll.unwrap().waiting;
        let indexes: Vec<_> =
            waiting.iter().map(|machine| Machine::unobserved_index(&machine.external_id)).collect();
        assert_eq!(indexes, [Some(("default-worker", 2))]);
    }
}

#[tokio::test]
async fn the_health_report_of_magnums_auto_healer_is_accepted() {
    let labels = json!({"auto_healing_enabled": true, "auto_healing_controller": "magnum-auto-healer"});
    let cluster = OwnedCluster::create("heat", "kubernetes", json!({"labels": labels})).await;
    let patch = json!([
        {"op": "replace", "path": "/health_status", "value": "UNHEALTHY"},
        {"op": "replace", "path": "/health_status_reason", "value": r#"{"minion-000000.Ready": "False"}"#},
    ]);
    cluster.server.patch(&cluster.path, &patch.to_string()).at("latest").send().await.is(202);
    let shown = cluster.get("").await;
    assert_eq!(
        (&shown["health_status"], &shown["health_status_reason"]),
        (&json!("UNHEALTHY"), &json!({"minion-000000.Ready": "False"}))
    );
}
