//! Clusters whose nodes are privileged containers on a member's host: who may create them, by every route.

use api::KeystoneSettings;
use model::{id::ClusterId, operation};
use raft::Consistency;
use serde_json::json;

use crate::{
    cloud,
    clusters::complete,
    server::{Answer, Server, soon},
};

const COES: [&str; 2] = ["swarm-mode", "kubernetes"];

/// A server behind a mock Keystone, with the tokens `member` and `admin` of one project.
async fn behind_keystone(tenant_machines: bool) -> (Server, testkit::backend::Backend) {
    let backend =
        cloud::start(&[("member", "alice", "a", cloud::MEMBER), ("admin", "root", "a", cloud::ADMIN)]).await;
    let server = Server::start_as(cloud::identity(&backend, KeystoneSettings::default()), |settings| {
        settings.tenant_machines = tenant_machines;
        settings.default_quota = 1000;
    });
    (server.await, backend)
}

/// Creates a template of the driver `local` and returns its id.
async fn template(server: &Server, name: &str, coe: &str) -> String {
    let body = json!({"name": name, "coe": coe, "image_id": "i", "driver": "local"});
    server.post("/v1/clustertemplates", &body.to_string()).send().await.is(201).json()["uuid"]
        .as_str()
        .unwrap()
        .to_owned()
}

async fn create(server: &Server, token: &str, template: &str) -> Answer {
    server
        .post("/v1/clusters", &json!({"name": "r", "cluster_template_id": template}).to_string())
        .as_(token)
        .send()
        .await
}

#[track_caller]
fn assert_names_the_key(answer: Answer) {
    let text = answer.is(403).text;
    assert!(text.contains("drivers.docker.tenant_machines"), "{text}");
}

#[tokio::test]
async fn a_tenant_cannot_create_privileged_nodes() {
    let (server, _keystone) = behind_keystone(false).await;
    for coe in COES {
        let id = template(&server, coe, coe).await;
        assert_names_the_key(create(&server, "member", coe).await);
        assert_names_the_key(create(&server, "member", &id).await);
        assert_names_the_key(
            server.post("/v1/bays", &json!({"name": "b", "baymodel_id": id}).to_string()).send().await,
        );
    }
    for driver in [None, Some("swarm_fedora_atomic_v2")] {
        let body = json!({"coe": "swarm-mode", "image_id": "i", "driver": driver});
        let implied = server.post("/v1/clustertemplates", &body.to_string()).send().await.is(201).json();
        assert_names_the_key(create(&server, "member", implied["uuid"].as_str().unwrap()).await);
    }
    assert_eq!(server.get("/v1/clusters").send().await.is(200).json()["clusters"], json!([]));
    create(&server, "member", &template(&server, "plain", "swarm").await).await.is(202);
}

#[tokio::test]
async fn administrators_static_tokens_and_permitted_tenants_can() {
    let (closed, _first) = behind_keystone(false).await;
    let (open, _second) = behind_keystone(true).await;
    for (server, token) in [(closed, "admin"), (open, "member"), (Server::start().await, "member")] {
        for coe in COES {
            create(&server, token, &template(&server, coe, coe).await).await.is(202);
        }
    }
}

#[tokio::test]
async fn a_tenant_cannot_retry_such_a_create() {
    let (server, _keystone) = behind_keystone(false).await;
    let created = create(&server, "admin", &template(&server, "t", "swarm-mode").await).await.is(202).json();
    let id: ClusterId = created["uuid"].as_str().unwrap().parse().unwrap();
    let reading = server.handle.read(Consistency::Linearizable, soon()).await.unwrap();
    let path = format!("/v1/operations/{}", operation::query::open(&*reading.view, id).unwrap()[0].id);
    drop(reading);
    server.ask("POST", &format!("{path}/cancel")).send().await.is(200);
    assert_names_the_key(server.ask("POST", &format!("{path}/retry")).send().await);
    server.ask("POST", &format!("{path}/retry")).as_("admin").send().await.is(202);
}

#[tokio::test]
async fn an_existing_cluster_keeps_working_but_takes_no_other_image() {
    let (server, _keystone) = behind_keystone(false).await;
    template(&server, "other", "swarm-mode").await;
    create(&server, "admin", &template(&server, "t", "swarm-mode").await).await.is(202);
    complete(&server).await;
    let post = async |path: &str, body: &str| {
        server.post(&format!("/v1/clusters/r/{path}"), body).at("latest").send().await
    };
    post("actions/upgrade", r#"{"cluster_template":"other"}"#).await.is(400);
    post("nodegroups", r#"{"name":"more","image_id":"other"}"#).await.is(400);
    server
        .patch("/v1/clustertemplates/t", r#"[{"op":"replace","path":"/image_id","value":"other"}]"#)
        .send()
        .await
        .is(400);
    post("actions/resize", r#"{"node_count":2}"#).await.is(202);
    server.ask("DELETE", "/v1/clusters/r").send().await.is(204);
}

#[tokio::test]
async fn changing_the_template_during_a_create_does_not_bypass_the_check() {
    let (server, _keystone) = behind_keystone(false).await;
    for round in 0..10 {
        let name = format!("t{round}");
        template(&server, &name, "swarm").await;
        let change = server.patch(
            &format!("/v1/clustertemplates/{name}"),
            r#"[{"op":"replace","path":"/coe","value":"swarm-mode"}]"#,
        );
        let (changed, created) = tokio::join!(change.send(), create(&server, "member", &name));
        let outcome = (changed.status.as_u16(), created.status.as_u16());
        assert!(matches!(outcome, (200, 403) | (400, 202)), "exactly one of them must succeed: {outcome:?}");
    }
}

#[tokio::test]
async fn a_tenant_cannot_take_the_ports_of_a_members_host() {
    let backend =
        cloud::start(&[("member", "alice", "a", cloud::MEMBER), ("admin", "root", "a", cloud::ADMIN)]).await;
    let server = Server::start_as(cloud::identity(&backend, KeystoneSettings::default()), |settings| {
        settings.own_ports = vec![30_001]
    })
    .await;
    crate::owner::start(&server);
    create(&server, "member", &template(&server, "t", "swarm").await).await.is(202);
    crate::clusters::settled(&server, "/v1/clusters/r", "CREATE_COMPLETE").await;
    for (token, host_port, replicas, status) in [
        ("member", 22, 1, 403),
        ("member", 30_001, 1, 403),
        ("member", 30_000, 2, 403),
        ("member", 32_767, 2, 403),
    ]
    .into_iter()
    .chain([
        ("admin", 30_001, 1, 403),
        ("admin", 443, 1, 201),
        ("member", 30_000, 1, 201),
        ("member", 30_000, 1, 409),
    ]) {
        let body = json!({
            "image": "i",
            "bay_uuid": "r",
            "replicas": replicas,
            "ports": [{"container_port": 80, "host_port": host_port}],
        });
        server.post("/v1/containers", &body.to_string()).as_(token).send().await.is(status);
    }
}
