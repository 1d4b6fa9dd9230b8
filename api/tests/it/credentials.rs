//! Credential rotation.

use serde_json::json;

use crate::{
    clusters::{racks, settled, with_template},
    owner,
};

#[tokio::test]
async fn project_member_rotates_credentials_but_admin_role_alone_cannot() {
    let server = with_template().await;
    owner::start(&server);
    racks(&server).await;
    server.post("/v1/clusters", r#"{"name":"r","cluster_template_id":"racks"}"#).send().await.is(202);
    settled(&server, "/v1/clusters/r", "CREATE_COMPLETE").await;
    let path = "/v1/credentials/r";
    server.ask("PATCH", path).at("1.11").send().await.is(406);
    let id = server.get("/v1/clusters/r").send().await.json()["uuid"].as_str().unwrap().to_owned();
    server.ask("PATCH", &format!("/v1/credentials/{id}")).as_("chief").at("1.12").send().await.is(404);
    // Clients send an empty body with no content type, JSON, or octet-stream.
    for kind in [None, Some("application/json"), Some("application/octet-stream")] {
        let ask = server.ask("PATCH", path).at("1.12");
        let accepted = match kind {
            None => ask.send().await,
            Some(kind) => ask.typed(kind, "").send().await,
        };
        let shown = settled(&server, "/v1/clusters/r", "UPDATE_COMPLETE").await;
        assert_eq!(accepted.is(202).json(), json!({"uuid": shown["uuid"]}));
    }
    let kinds = server.get("/v1/clusters/r/operations").send().await.json();
    assert_eq!(kinds["operations"][0]["kind"], "cluster.credentials");
    assert_eq!(kinds["operations"][0]["nodegroup"], json!(null));
    server.get(path).at("1.12").send().await.is(405);
}
