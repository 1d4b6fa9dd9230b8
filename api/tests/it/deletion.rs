//! Deletion protection, the plan of a deletion, and the deletion of persistent volumes.

use model::operation::State;
use serde_json::{Value, json};

use crate::{
    maintenance::{native, set},
    observed::OwnedCluster,
};

const PROTECTION: &str = "/labels/deletion_protection";

impl OwnedCluster {
    async fn deletion_status(&self) -> u16 {
        self.send("DELETE", "", &Value::Null, true).await.status.as_u16()
    }
}

#[tokio::test]
async fn no_route_deletes_a_protected_cluster_whatever_its_driver() {
    for driver in ["openstack", "heat"] {
        let fields = json!({"name": "shop", "labels": {"deletion_protection": "True"}});
        let cluster = OwnedCluster::create(driver, "kubernetes", fields).await;
        let bay = cluster.path.replace("clusters", "bays");
        let forced = format!("{}?force=true", cluster.path);
        for (token, path) in [
            ("member", cluster.path.as_str()),
            ("member", &bay),
            ("member", "/v1/clusters?name=shop"),
            ("admin", &forced),
        ] {
            let answer = cluster.server.ask("DELETE", path).as_(token).send().await.is(409);
            assert_eq!(answer.header("jeroboam-code"), Some("cluster-protected"), "{path}: {}", answer.text);
        }
        assert_eq!(cluster.get("").await["status"], "CREATE_COMPLETE");

        cluster.send("PATCH", "", &set(PROTECTION, "maybe"), false).await.is(400);
        cluster.send("PATCH", "", &set(PROTECTION, "false"), false).await.is(202);
        assert_eq!(cluster.get("").await["status"], "CREATE_COMPLETE", "it starts no operation");
        cluster.send("DELETE", "", &Value::Null, false).await.is(204);
        cluster.send("PATCH", "", &set(PROTECTION, "true"), false).await.is(409);
    }
}

#[tokio::test]
async fn only_a_request_for_it_ends_the_protection() {
    let cluster = native().await;
    cluster.send("PATCH", "", &set("/flavor_id", "large"), false).await.is(202);
    cluster.send("PATCH", "", &set(PROTECTION, "true"), false).await.is(202);
    cluster.end(State::Succeeded).await;
    assert_eq!(cluster.deletion_status().await, 409, "an earlier change has ended");

    let with_flavor = json!([set(PROTECTION, "false")[0], set("/flavor_id", "small")[0]]);
    cluster.send("PATCH", "", &with_flavor, false).await.is(202);
    cluster.end(State::Failed).await;
    assert_eq!(cluster.deletion_status().await, 200, "it does not depend on the rest of its change");
}

#[tokio::test]
async fn a_plan_names_what_goes_and_what_it_cannot_list() {
    let cluster = native().await;
    let snapshot =
        cluster.send("POST", "/snapshots", &Value::Null, false).await.is(202).json()["uuid"].take();
    for (query, fate) in [("", "volumes kept"), ("?delete_volumes=true", "volumes too")] {
        let plan = cluster.send("DELETE", query, &Value::Null, true).await.is(200).json();
        assert_eq!(plan["deletes"][0]["type"], "cluster");
        assert_eq!(plan["deletes"][1], json!({"type": "snapshot", "name": "manual", "id": snapshot}));
        assert!(plan["unlisted"][0].as_str().unwrap().contains(fate), "no owner responds: {plan}");
    }
    assert_eq!(cluster.get("").await["status"], "CREATE_COMPLETE");
}

#[tokio::test]
async fn volumes_go_by_the_request_or_else_by_the_label() {
    for (label, query, expected) in [
        ("false", "", false),
        ("false", "?delete_volumes=true", true),
        ("true", "", true),
        ("true", "?delete_volumes=false", false),
    ] {
        let fields = json!({"labels": {"delete_persistent_volumes": label}});
        let cluster = OwnedCluster::create("openstack", "kubernetes", fields).await;
        cluster.send("DELETE", query, &Value::Null, false).await.is(204);
        let too_late = cluster.send("DELETE", "?delete_volumes=true", &Value::Null, false).await;
        too_late.is(if expected { 204 } else { 409 });
        assert_eq!(cluster.end(State::Failed).await.deletes_volumes, expected, "{label} {query}");
    }
    let other = OwnedCluster::create("heat", "kubernetes", json!({})).await;
    other.send("DELETE", "?delete_volumes=true", &Value::Null, false).await.is(400);
}
