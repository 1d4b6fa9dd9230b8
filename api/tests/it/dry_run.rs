//! Dry runs report the result and change nothing.

use serde_json::{Value, json};

use crate::{
    clusters::{settled, with_template},
    owner,
    server::{Answer, RequestBuilder, Server},
};

const DRY: &str = "jeroboam-dry-run";
const LATEST: &str = "container-infra latest";

fn dry(ask: RequestBuilder<'_>) -> RequestBuilder<'_> {
    ask.header(DRY, "true").header("openstack-api-version", LATEST)
}

/// Reads all of the caller's state that a dry run could have changed.
async fn everything(server: &Server) -> Vec<Value> {
    let mut all = Vec::new();
    for path in ["/v1/clusters/detail", "/v1/stats", "/v1/jeroboam/operations", "/v1/jeroboam/events"] {
        all.push(server.get(path).as_("admin").send().await.is(200).json());
    }
    all
}

fn planned(answer: Answer) -> Value {
    let answer = answer.is(200);
    assert_eq!(answer.header(DRY), Some("true"));
    assert_eq!(answer.json()["dry_run"], true);
    answer.json()
}

#[tokio::test]
async fn dry_run_shows_the_create_without_applying_it() {
    let server = with_template().await;
    let before = everything(&server).await;
    let body =
        r#"{"name":"c","cluster_template_id":"t","node_count":2,"labels":{"y":"3"},"merge_labels":true}"#;
    let shown = planned(dry(server.post("/v1/clusters", body)).send().await);
    assert_eq!(shown["cluster"]["name"], "c");
    assert_eq!(shown["cluster"]["status"], "CREATE_IN_PROGRESS");
    assert_eq!(shown["cluster"]["labels"], json!({"x": "1", "y": "3"}), "what the template gives is seen");
    assert_eq!(
        (&shown["cluster"]["node_count"], &shown["cluster"]["flavor_id"]),
        (&json!(2), &json!("small"))
    );
    assert_eq!(
        (&shown["operation"]["kind"], &shown["operation"]["state"]),
        (&json!("cluster.create"), &json!("OPEN"))
    );
    // Also in the classic API. The idempotency key stays usable for the real request.
    let bay = r#"{"name":"b","baymodel_id":"t"}"#;
    let keyed = || server.post("/v1/bays", bay).header("idempotency-key", "k");
    let shown = keyed().header(DRY, "true").send().await.is(200);
    assert_eq!((shown.json()["cluster"]["name"].clone(), shown.header("location")), (json!("b"), None));
    assert_eq!(everything(&server).await, before);
    let made = keyed().send().await.is(201);
    assert_eq!(made.header("jeroboam-replayed"), None);
}

#[tokio::test]
async fn dry_run_gives_the_same_errors_as_the_request() {
    let server = Server::start_with(|settings| settings.default_quota = 1).await;
    server.post("/v1/clustertemplates", r#"{"name":"t","coe":"swarm","image_id":"i"}"#).send().await.is(201);
    owner::start(&server);
    let body = r#"{"name":"c","cluster_template_id":"t"}"#;
    dry(server.post("/v1/clusters", body)).send().await.is(200);
    dry(server.post("/v1/clusters", body).as_("reader")).send().await.is(403);
    dry(server.post("/v1/clusters", r#"{"cluster_template_id":"nothing"}"#)).send().await.is(404);
    server.post("/v1/clusters", body).send().await.is(202);
    let refused = dry(server.post("/v1/clusters", body)).send().await.is(403);
    assert!(refused.text.contains("quota exceeded for Cluster: the limit is 1;"), "{}", refused.text);
    settled(&server, "/v1/clusters/c", "CREATE_COMPLETE").await;
    dry(server.post("/v1/clusters/c/actions/resize", r#"{"node_count":3,"nodegroup":"gpu"}"#))
        .send()
        .await
        .is(404);
    dry(server.post("/v1/clusters/c/actions/resize", r#"{"node_count":3}"#).header("if-match", "\"1\""))
        .send()
        .await
        .is(412);
    dry(server.post("/v1/clusters/c/actions/resize", r#"{"node_count":3}"#).as_("other"))
        .send()
        .await
        .is(404);
}

#[tokio::test]
async fn resize_patch_and_upgrade_support_dry_run() {
    let server = with_template().await;
    let racks = r#"{"name":"racks","coe":"swarm","image_id":"i","driver":"racks"}"#;
    server.post("/v1/clustertemplates", racks).send().await.is(201);
    server
        .post("/v1/clustertemplates", &racks.replace("\"racks\",\"coe", "\"next\",\"coe"))
        .send()
        .await
        .is(201);
    owner::start(&server);
    server
        .post("/v1/clusters", r#"{"name":"r","cluster_template_id":"racks","node_count":2}"#)
        .send()
        .await
        .is(202);
    settled(&server, "/v1/clusters/r", "CREATE_COMPLETE").await;
    let before = everything(&server).await;
    let shown =
        planned(dry(server.post("/v1/clusters/r/actions/resize", r#"{"node_count":5}"#)).send().await);
    assert_eq!(shown["cluster"]["status"], "UPDATE_IN_PROGRESS");
    assert_eq!(shown["operation"]["node_count"], 5, "{shown}");
    let shown = planned(
        dry(server.post("/v1/clusters/r/actions/upgrade", r#"{"cluster_template":"next"}"#)).send().await,
    );
    assert_eq!(shown["operation"]["kind"], "cluster.upgrade", "{shown}");
    let patch = r#"[{"op":"replace","path":"/node_count","value":3}]"#;
    let shown = planned(dry(server.patch("/v1/clusters/r", patch)).send().await);
    assert_eq!(shown["operation"]["node_count"], 3, "{shown}");
    let noted = r#"[{"op":"replace","path":"/health_status","value":"UNHEALTHY"}]"#;
    assert_eq!(planned(dry(server.patch("/v1/clusters/r", noted)).send().await)["operation"], json!(null));
    assert_eq!(everything(&server).await, before);
}

#[tokio::test]
async fn templates_and_containers_support_dry_run() {
    let server = with_template().await;
    owner::start(&server);
    server.post("/v1/clusters", r#"{"name":"c","cluster_template_id":"t"}"#).send().await.is(202);
    settled(&server, "/v1/clusters/c", "CREATE_COMPLETE").await;
    server.post("/v1/containers", r#"{"name":"old","image":"i","cluster_uuid":"c"}"#).send().await.is(201);
    let rename = r#"[{"op":"replace","path":"/name","value":"new"}]"#;
    for request in [
        server.post("/v1/clustertemplates", r#"{"name":"new","coe":"swarm","image_id":"i"}"#),
        server.patch("/v1/clustertemplates/t", rename),
        server.post("/v1/containers", r#"{"name":"new","image":"i","cluster_uuid":"c"}"#),
        server.patch("/v1/containers/old", rename),
    ] {
        let answer = dry(request).send().await.is(200);
        assert_eq!((answer.header(DRY), &answer.json()["name"]), (Some("true"), &json!("new")));
    }
    dry(server.patch("/v1/clustertemplates/t", &rename.replace("name", "image_id"))).send().await.is(400);
    assert_eq!(
        dry(server.ask("DELETE", "/v1/containers/old")).send().await.is(204).header(DRY),
        Some("true")
    );
    for (path, status) in
        [("/v1/clustertemplates/new", 404), ("/v1/containers/new", 404), ("/v1/containers/old", 200)]
    {
        server.get(path).send().await.is(status);
    }
    let caller = server.get("/v1/caller").send().await.is(200);
    let template = server.get("/v1/clustertemplates/t").send().await.json();
    assert_eq!(caller.json(), json!({"user_id": template["user_id"], "project_id": template["project_id"]}));
}

#[tokio::test]
async fn a_sequence_builds_on_its_accepted_requests() {
    let server = with_template().await;
    let before = everything(&server).await;
    let container = json!({
        "name": "a",
        "image": "i",
        "cluster_uuid": "c",
        "ports": [{"container_port": 80, "host_port": 30080}],
    });
    let steps = [
        ("POST", "containers", container.clone(), "could not be found"),
        (
            "POST",
            "clustertemplates",
            json!({"name": "new", "coe": "swarm", "image_id": "i", "driver": "racks"}),
            "",
        ),
        ("POST", "clusters", json!({"name": "c", "cluster_template_id": "new"}), ""),
        ("POST", "clusters/c/nodegroups", json!({"name": "g", "max_node_count": 2}), ""),
        ("POST", "clusters/c/actions/resize", json!({"nodegroup": "g", "node_count": 3}), "3"),
        ("POST", "containers", container.clone(), ""),
        ("POST", "containers", container.clone(), "30080/tcp is in use"),
        ("DELETE", "containers/a", Value::Null, ""),
        ("POST", "containers", container, ""),
        ("DELETE", "clustertemplates/t", Value::Null, "cannot be part"),
        ("POST", "dry-runs", json!({"requests": []}), "cannot be part"),
    ];
    let requests = steps.each_ref().map(
        |(method, path, body, _)| json!({"method": method, "path": format!("/v1/{path}"), "body": body}),
    );
    let ask = || server.post("/v1/dry-runs", &json!({"requests": requests}).to_string()).at("latest");
    let allowed = ask().send().await.is(200).json();
    let denied = ask().as_("reader").send().await.is(200).json();
    for (index, (.., expected)) in steps.iter().enumerate() {
        let error = allowed["results"][index]["error"].as_str().unwrap_or_default();
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{index}: {allowed}");
        assert!(
            !expected.is_empty() || denied["results"][index]["error"].as_str().unwrap().contains("policy"),
            "{index}: {denied}"
        );
    }
    assert_eq!(everything(&server).await, before);
}

#[tokio::test]
async fn unsupported_dry_run_is_refused_without_effect() {
    let server = with_template().await;
    server.post("/v1/clusters", r#"{"name":"c","cluster_template_id":"t"}"#).send().await.is(202);
    let before = everything(&server).await;
    for (method, path, body) in [
        ("DELETE", "/v1/clustertemplates/t", ""),
        ("POST", "/v1/nodes", r#"{"type":"virt"}"#),
        ("PATCH", "/v1/certificates/c", ""),
        ("GET", "/v1/clusters", ""),
    ] {
        let refused = dry(server.ask(method, path).body(body)).send().await.is(400);
        assert!(refused.text.contains("does not support a dry run"), "{method} {path}: {}", refused.text);
    }
    server
        .post("/v1/clusters", r#"{"name":"d","cluster_template_id":"t"}"#)
        .header(DRY, "maybe")
        .send()
        .await
        .is(400);
    server
        .post("/v1/clusters", r#"{"name":"d","cluster_template_id":"t"}"#)
        .header(DRY, "false")
        .send()
        .await
        .is(202);
    server.ask("DELETE", "/v1/clusters/d").header(DRY, "false").send().await.is(204);
    assert_eq!(before[0]["clusters"].as_array().map(Vec::len), Some(1));
}
