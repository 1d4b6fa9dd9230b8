//! Federations, which are only records.

use serde_json::json;

use crate::{clusters::with_template, server::Server};

async fn with_clusters() -> Server {
    let server = with_template().await;
    for name in ["host", "one", "two"] {
        server
            .post("/v1/clusters", &format!(r#"{{"name":"{name}","cluster_template_id":"t"}}"#))
            .send()
            .await
            .is(202);
    }
    server
}

const BODY: &str = r#"{"name":"f","hostcluster_id":"host","properties":{"dns-zone":"example.org"}}"#;

#[tokio::test]
async fn federation_is_stored_without_side_effects() {
    let server = with_clusters().await;
    let made = server.post("/v1/federations", BODY).send().await.is(202).json();
    assert_eq!(made.as_object().unwrap().len(), 1);
    let shown = server.get("/v1/federations/f").send().await.is(200).json();
    let host = server.get("/v1/clusters/host").send().await.json()["uuid"].clone();
    assert_eq!(
        (&shown["uuid"], &shown["hostcluster_id"], &shown["member_ids"]),
        (&made["uuid"], &host, &json!([]))
    );
    assert_eq!(
        (&shown["status"], &shown["properties"]),
        (&json!("CREATE_FAILED"), &json!({"dns-zone": "example.org"}))
    );
    assert!(shown["status_reason"].as_str().unwrap().contains("no driver federates clusters"));
    let trimmed = &server.get("/v1/federations").send().await.json()["federations"][0];
    assert!(trimmed.get("status_reason").is_none() && trimmed.get("created_at").is_none());
    assert!(
        server.get("/v1/federations/detail").send().await.json()["federations"][0]
            .get("created_at")
            .is_some()
    );
    server.ask("DELETE", "/v1/federations/f").send().await.is(204);
    server.get("/v1/federations/f").send().await.is(404);
}

#[tokio::test]
async fn clusters_join_once_and_leave() {
    let server = with_clusters().await;
    server.post("/v1/federations", BODY).send().await.is(202);
    let patch = async |op: &str, value: &str| {
        let body = format!(r#"[{{"op":"{op}","path":"/member_ids","value":"{value}"}}]"#);
        server.patch("/v1/federations/f?rollback=False", &body).send().await
    };
    let members =
        async || server.get("/v1/federations/f").send().await.json()["member_ids"].as_array().unwrap().len();
    patch("add", "one").await.is(202);
    patch("add", "two").await.is(202);
    patch("add", "one").await.is(409);
    assert_eq!(members().await, 2);
    patch("remove", "one").await.is(202);
    patch("remove", "one").await.is(404);
    assert_eq!(members().await, 1);
    let zone = r#"[{"op":"replace","path":"/properties/dns-zone","value":"example.net"}]"#;
    server.patch("/v1/federations/f", zone).send().await.is(202);
    let shown = server.get("/v1/federations/f").send().await.json();
    assert_eq!(
        (&shown["properties"]["dns-zone"], &shown["status"]),
        (&json!("example.net"), &json!("UPDATE_FAILED"))
    );
    server
        .patch("/v1/federations/f", r#"[{"op":"remove","path":"/properties/dns-zone"}]"#)
        .send()
        .await
        .is(400);
}
