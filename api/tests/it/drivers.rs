//! Driver selection: Magnum's names and triplets, our names, and the configuration.

use api::Drivers;

use crate::server::Server;

async fn made(server: &Server, name: &str, rest: &str) -> u16 {
    let body = format!(r#"{{"name":"{name}","coe":"swarm","image_id":"i"{rest}}}"#);
    server.post("/v1/clustertemplates", &body).send().await.is(201);
    server
        .post("/v1/clusters", &format!(r#"{{"cluster_template_id":"{name}"}}"#))
        .send()
        .await
        .status
        .as_u16()
}

#[tokio::test]
async fn template_must_name_a_known_driver() {
    let server = Server::start().await;
    let named = |driver: &str| format!(r#"{{"name":"n","coe":"swarm","image_id":"i","driver":"{driver}"}}"#);
    server.post("/v1/clustertemplates", &named("nonsense")).send().await.is(400);
    server.post("/v1/clustertemplates", &named("local@engine")).send().await.is(400);
    for driver in
        ["local", "heat", "attach", "marathon", "racks", "swarm_fedora_atomic_v1", "mesos_ubuntu_v1"]
    {
        server.post("/v1/clustertemplates", &named(driver)).send().await.is(201);
    }
    server.post("/v1/clustertemplates", r#"{"name":"t","coe":"swarm","image_id":"i"}"#).send().await.is(201);
    server
        .patch("/v1/clustertemplates/t", r#"[{"op":"add","path":"/driver","value":"nonsense"}]"#)
        .send()
        .await
        .is(400);
    server
        .patch("/v1/clustertemplates/t", r#"[{"op":"add","path":"/driver","value":"racks"}]"#)
        .send()
        .await
        .is(200);
}

#[tokio::test]
async fn triplets_and_names_resolve_to_a_driver() {
    let server = Server::start().await;
    assert_eq!(made(&server, "a", "").await, 202);
    assert_eq!(made(&server, "b", r#","cluster_distro":"fedora-atomic""#).await, 202);
    assert_eq!(made(&server, "c", r#","cluster_distro":"ubuntu""#).await, 400);
    assert_eq!(made(&server, "d", r#","server_type":"bm""#).await, 400);
    assert_eq!(made(&server, "e", r#","driver":"swarm_fedora_atomic_v1""#).await, 202);
    assert_eq!(made(&server, "f", r#","driver":"k8s_fedora_coreos_v1""#).await, 400);
}

#[tokio::test]
async fn config_restricts_the_network_drivers_of_a_coe() {
    let server = Server::start_with(|settings| {
        settings.network_drivers = [("kubernetes".into(), vec!["calico".into()])].into()
    })
    .await;
    let template = |rest: &str| format!(r#"{{"name":"t","image_id":"i",{rest}}}"#);
    for refused in [r#""coe":"kubernetes""#, r#""coe":"kubernetes","network_driver":"cilium""#] {
        let response = server.post("/v1/clustertemplates", &template(refused)).send().await.is(400).json();
        assert!(response.to_string().contains("use one of calico"), "{response}");
    }
    server
        .post("/v1/clustertemplates", &template(r#""coe":"kubernetes","network_driver":"calico""#))
        .send()
        .await
        .is(201);
    server
        .patch("/v1/clustertemplates/t", r#"[{"op":"replace","path":"/network_driver","value":"flannel"}]"#)
        .send()
        .await
        .is(400);
    server
        .post("/v1/clustertemplates", &template(r#""coe":"swarm","network_driver":"flannel""#))
        .send()
        .await
        .is(201);
}

#[tokio::test]
async fn config_disables_drivers_and_sets_the_default() {
    let disabled = Drivers { disabled: vec!["local".to_owned()], default: Some("racks".to_owned()) };
    let server = Server::start_with(|settings| settings.drivers = disabled).await;
    assert_eq!(made(&server, "a", "").await, 202);
    assert_eq!(made(&server, "b", r#","driver":"local""#).await, 400);
    assert_eq!(made(&server, "c", r#","driver":"swarm_fedora_atomic_v1""#).await, 400);
}
