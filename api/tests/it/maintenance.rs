//! Changes with their plans, snapshots, short-lived credentials and the version catalog. No owner acts on
//! these clusters.

use model::{
    Command,
    cluster::{Observed, change::Target},
    command::{ClusterChange, Observation},
    node::Node,
    operation::{Kind, State},
};
use serde_json::{Value, json};

use crate::{
    observed::{OwnedCluster, node},
    server::Answer,
};

pub(crate) async fn native() -> OwnedCluster {
    OwnedCluster::create("openstack", "kubernetes", json!({"master_lb_enabled": true, "node_count": 2})).await
}

impl OwnedCluster {
    /// Gives the cluster an API address, without which it takes no node group.
    pub(crate) async fn report_address(&self) {
        let api_address = Some("https://192.0.2.1:6443".to_owned());
        let observed = Some(Observed { api_address, ..Observed::default() });
        self.observe(Observation { observed, ..Observation::default() }).await;
    }

    pub(crate) async fn send(&self, method: &str, rest: &str, body: &Value, is_dry: bool) -> Answer {
        let mut request = self.server.ask(method, &format!("{}{rest}", self.path)).at("latest");
        if is_dry {
            request = request.header("jeroboam-dry-run", "true");
        }
        if body.is_null() { request } else { request.typed("application/json", body.to_string()) }
            .send()
            .await
    }
}

pub(crate) fn set(path: &str, value: impl Into<Value>) -> Value {
    json!([
        {
            "op": if path.starts_with("/labels/") { "add" } else { "replace" },
            "path": path,
            "value": value.into(),
        },
    ])
}

#[tokio::test]
async fn a_patch_starts_a_change_that_shows_once_it_has_succeeded() {
    let cluster = native().await;
    for (rest, patch, field, value) in [
        ("?max_batch_size=2", set("/flavor_id", "large"), "flavor_id", json!("large")),
        ("", set("/labels/kubelet_options", "--v=2"), "labels", json!({"kubelet_options": "--v=2"})),
        ("", set("/master_count", 3), "master_count", json!(3)),
        ("/nodegroups/default-master", set("/flavor_id", "big"), "master_flavor_id", json!("big")),
    ] {
        assert_eq!(cluster.send("PATCH", rest, &patch, true).await.is(200).json()["cluster"][field], value);
        cluster.send("PATCH", rest, &patch, false).await.is(202);
        assert_ne!(cluster.get("").await[field], value);
        cluster.send("PATCH", "", &set("/flavor_id", "other"), false).await.is(400);
        assert_eq!(
            (cluster.end(State::Succeeded).await.kind(), &cluster.get("").await[field]),
            (Kind::ClusterChange, &value)
        );
    }
    cluster.resize(json!({"nodegroup": "default-master", "node_count": 5})).await.is(202);
    cluster.end(State::Failed).await;
    cluster.resize(json!({"nodegroup": "default-master", "node_count": 3})).await.is(202);
    assert_eq!(cluster.end(State::Succeeded).await.target.unwrap().master_count, 3);

    let with_count = json!([set("/flavor_id", "x")[0], set("/node_count", 9)[0]]);
    for (rest, patch, reason) in [
        ("", set("/master_count", 9), "at most 7"),
        ("", set("/labels/fixed_subnet_cidr", "10.1.0.0/24"), "cannot be changed"),
        ("", set("/keypair", "k"), "cannot be changed"),
        ("", with_count, "without node_count"),
        ("?max_batch_size=2", set("/node_count", 3), "applies only"),
        ("/nodegroups/default-worker", set("/image_id", "x"), "upgrade"),
    ] {
        let answer = cluster.send("PATCH", rest, &patch, false).await.is(400);
        assert!(answer.text.contains(reason), "{}", answer.text);
    }
}

#[tokio::test]
async fn an_older_cluster_adopts_the_newer_labels_only_by_a_change_of_one_that_succeeds() {
    let cluster = native().await;
    // This spec has no version of its labels.
    let target = Box::new(Target { master_count: 1, ..Target::default() });
    let operation = uuid::Uuid::from_u128(7).into();
    let reading =
        cluster.server.handle.read(raft::Consistency::Linearizable, crate::server::soon()).await.unwrap();
    let expected_revision =
        model::cluster::query::by_id(&*reading.view, cluster.id).unwrap().unwrap().revision;
    let change = ClusterChange {
        id: cluster.id,
        expected_revision,
        operation,
        target,
        max_batch_size: 1,
        ..ClusterChange::default()
    };
    let actor = Some(model::Actor { all_projects: true, ..model::Actor::default() });
    let write = raft::Write { actor, ..raft::Write::system(Command::ClusterChange(change)) };
    cluster.server.handle.write(write, crate::server::soon()).await.unwrap().outcome.into_result().unwrap();
    cluster.end(State::Succeeded).await;
    for (label, value, result, version) in [
        ("ssh_allowed_cidrs", "none", State::Failed, model::VERSION),
        ("kubelet_options", "--v=2", State::Succeeded, 0),
        ("master_lb_allowed_cidrs", "192.0.2.0/24", State::Succeeded, model::VERSION),
        ("kubelet_options", "--v=3", State::Succeeded, model::VERSION),
    ] {
        cluster.send("PATCH", "", &set(&format!("/labels/{label}"), value), false).await.is(202);
        assert_eq!(cluster.end(result).await.target.unwrap().spec.label_version, version, "{label}");
    }
}

#[tokio::test]
async fn a_shrinking_group_loses_its_broken_nodes_and_then_those_of_its_fullest_zones() {
    let cluster = OwnedCluster::create("openstack", "kubernetes", json!({"node_count": 6})).await;
    let worker = |(index, zone): (u8, char)| Node {
        zone: Some(zone.to_string()),
        not_ready: index == 0,
        ..node(false, index)
    };
    cluster.see((0..).zip("aabbcc".chars()).map(worker).collect()).await;
    cluster.resize(json!({"node_count": 3})).await.is(202);
    let leaving = cluster.end(State::Succeeded).await.roll.unwrap().resume();
    assert_eq!(
        Vec::from_iter(leaving.into_iter().map(|node| node.name)),
        ["minion-000000", "minion-000005", "minion-000003"]
    );
}

#[tokio::test]
async fn a_dry_run_lists_the_servers_and_the_quota() {
    let cluster = native().await;
    cluster.report_address().await;
    let group =
        json!({"name": "pool", "node_count": 2, "flavor_id": "gpu", "labels": {"boot_volume_size": "30"}});
    let plan = cluster.send("POST", "/nodegroups", &group, true).await.is(200).json()["plan"].take();
    let pool = Vec::from_iter(
        plan["servers"].as_array().unwrap().iter().filter(|server| server["nodegroup"] == "pool"),
    );
    assert_eq!((pool.len(), &pool[1]["action"], &pool[1]["flavor"]), (2, &json!("create"), &json!("gpu")));
    assert_eq!(
        [&plan["quota"]["volumes"], &plan["quota"]["gigabytes"], &plan["quota"]["cores"]],
        [&json!(2), &json!(60), &Value::Null]
    );
    assert_eq!(cluster.get("/nodegroups").await["nodegroups"].as_array().unwrap().len(), 2);
    cluster.send("DELETE", "/nodegroups/default-worker", &Value::Null, true).await.is(400);
}

#[tokio::test]
async fn other_drivers_refuse_and_name_themselves() {
    let cluster =
        OwnedCluster::create("heat", "kubernetes", json!({"labels": {"maintenance_window": "free text"}}))
            .await;
    for (method, rest, body) in [
        ("PATCH", "", set("/flavor_id", "large")),
        ("PATCH", "/nodegroups/default-worker", set("/flavor_id", "large")),
        ("POST", "/snapshots", Value::Null),
        ("POST", "/actions/restore", json!({"snapshot": "s"})),
        ("POST", "/credentials", json!({})),
    ] {
        let answer = cluster.send(method, rest, &body, false).await.is(400);
        assert!(answer.text.contains("driver heat"), "{}", answer.text);
    }
    assert!(
        cluster
            .get("/events")
            .await
            .to_string()
            .contains("no effect with driver heat: label maintenance_window")
    );
    assert_eq!(
        cluster.send("PATCH", "", &set("/node_count", 2), true).await.is(200).json()["plan"],
        Value::Null
    );
}

#[tokio::test]
async fn snapshots_are_requested_listed_and_deleted() {
    let cluster = native().await;
    let path = format!("{}/snapshots", cluster.path);
    let server = &cluster.server;
    let without_store = server.beside(|settings| settings.snapshots = false);
    server.ask("POST", &path).send_to(&without_store).await.is(409);
    server
        .patch(&cluster.path, &set("/labels/etcd_snapshot_interval", "60").to_string())
        .send_to(&without_store)
        .await
        .is(409);
    let uuid = server.ask("POST", &path).send().await.is(202).json()["uuid"].take();
    let own = format!("/snapshots/{}", uuid.as_str().unwrap());
    let listed = cluster.get("/snapshots").await;
    assert_eq!(
        (&listed["snapshots"][0], &listed["snapshots"][0]["status"]),
        (&cluster.get(&own).await, &json!("CREATING"))
    );
    server.get(&path).as_("other").send().await.is(404);
    for (snapshot, status) in [(uuid, 409), (json!("nonsense"), 404)] {
        cluster.send("POST", "/actions/restore", &json!({ "snapshot": snapshot }), false).await.is(status);
    }
    cluster.send("DELETE", &own, &Value::Null, false).await.is(204);
    assert_eq!(cluster.get(&own).await["status"], "DELETING");
}

#[tokio::test]
async fn a_credential_is_short_lived_and_audited() {
    let cluster = native().await;
    let path = format!("{}/credentials", cluster.path);
    let issue =
        async |token, body: Value| cluster.server.post(&path, &body.to_string()).as_(token).send().await;
    let expiry = |answer: Answer| {
        certificates::CertificateAuthority::not_after(
            answer.json()["status"]["clientCertificateData"].as_str().unwrap(),
        )
        .unwrap()
    };
    let hour = issue("reader", json!({})).await.is(200);
    let minute = issue("member", json!({"role": "admin", "lifetime": 60})).await.is(200);
    assert_eq!(hour.header("cache-control"), Some("no-store"));
    assert!((3530..=3540).contains(&(expiry(hour) - expiry(minute))));
    issue("reader", json!({"role": "admin"})).await.is(403);
    issue("other", json!({})).await.is(404);
    for body in [json!({"lifetime": 3601}), json!({"role": "root"})] {
        issue("member", body).await.is(400);
    }
    let events = cluster.get("/events").await.to_string();
    assert_eq!(["viewer for 3600 s", "admin for"].map(|detail| events.matches(detail).count()), [1, 1]);
}

#[tokio::test]
async fn a_repeated_idempotency_key_gets_another_audited_credential() {
    let cluster = native().await;
    let path = format!("{}/credentials", cluster.path);
    let issue =
        async || cluster.server.post(&path, "{}").header("idempotency-key", "k").send().await.is(200).json();
    assert_ne!(issue().await["status"]["clientKeyData"], issue().await["status"]["clientKeyData"]);
    assert_eq!(cluster.get("/events").await.to_string().matches("viewer for").count(), 2);
}

#[tokio::test]
async fn operators_edit_the_catalog_and_run_fleet_upgrades() {
    let cluster = native().await;
    let server = &cluster.server;
    let send = async |method, rest, body: &str| {
        let request = server.ask(method, &format!("/v1/jeroboam/catalog/t{rest}")).as_("admin");
        if body.is_empty() { request } else { request.typed("application/json", body.to_owned()) }
            .send()
            .await
    };
    for (name, labels) in [("next", json!({"kube_tag": "v1.35.1"})), ("vague", json!({}))] {
        let template = json!({"name": name, "coe": "kubernetes", "image_id": name, "labels": labels});
        server.post("/v1/clustertemplates", &template.to_string()).at("latest").send().await.is(201);
    }
    send("POST", "/upgrade", "{}").await.is(409);
    send("PUT", "", r#"{"state": "old"}"#).await.is(400);
    send("PUT", "", r#"{"state": "deprecated", "successor": "vague"}"#).await.is(200);
    assert!(send("POST", "/upgrade", "{}").await.is(400).text.contains("version is unknown"));
    let entry = send("PUT", "", r#"{"state": "expired", "successor": "next"}"#).await.is(200).json();
    assert_eq!(server.get("/v1/catalog").send().await.is(200).json(), json!({"catalog": [entry]}));
    assert_eq!(server.get("/v1/catalog").as_("other").send().await.is(200).json(), json!({"catalog": []}));
    server.post("/v1/clusters", r#"{"cluster_template_id": "t"}"#).at("latest").send().await.is(400);

    send("GET", "/upgrade", "").await.is(404);
    send("POST", "/upgrade", r#"{"first_wave": 3, "max_wave": 2}"#).await.is(400);
    let started = send("POST", "/upgrade", "{}").await.is(200).json();
    assert_eq!(
        (&started["status"], &started["waiting"]),
        (&json!("RUNNING"), &json!({"cannot be upgraded to the successor by its driver": 1}))
    );
    server.ask("DELETE", "/v1/jeroboam/catalog/t/upgrade").send().await.is(403);
    send("DELETE", "/upgrade", "").await.is(204);
    assert_eq!(send("GET", "/upgrade", "").await.is(200).json()["status"], "STOPPED");
}

/// The drawn sequences and the test cloud cover the renewal itself.
#[tokio::test]
async fn an_address_is_renewed_only_for_its_project_and_by_a_driver_that_can() {
    let cluster = OwnedCluster::create("heat", "kubernetes", json!({})).await;
    let path = format!("{}/actions/renew-address", cluster.path);
    cluster.server.post(&path, "{}").anonymous().send().await.is(401);
    let answer = cluster.server.post(&path, "{}").as_("other").send().await.is(404);
    assert_eq!(answer.header("jeroboam-code"), Some("cluster-missing"));
    cluster.server.post(&path, r#"{"address": "192.0.2.1"}"#).send().await.is(400);
    let answer = cluster.server.post(&path, "{}").send().await.is(400);
    assert!(answer.text.contains("renew a cluster's address"), "{}", answer.text);
}
