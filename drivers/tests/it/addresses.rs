//! Addresses that a tenant can put into a stack's outputs. Connecting opens no socket, so only the mocks of
//! this file are ever contacted.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Router,
    http::{HeaderMap, StatusCode, header::AUTHORIZATION},
};
use drivers::Settings;
use drivers_attach as attach;
use drivers_core::{Access, DesiredCluster, Error, Identity, Phase, Provisioned, Registry};
use drivers_engines::kubernetes::kubeconfig;
use drivers_heat as heat;
use openstack_client::{Credentials, Secret};

const COES: [&str; 4] = ["kubernetes", "mesos", "swarm", "swarm-mode"];

fn settings(api_cidr: &str) -> Settings {
    let heat = heat::Settings {
        auth_url: "http://127.0.0.1:1/v3".to_owned(),
        region: None,
        credentials: Credentials::Application { id: "a".to_owned(), secret: Secret::new("b") },
        tenant_projects: false,
        trust_nodes: drivers_core::trust::Recipients::All,
        authorities: None,
        poll: Duration::from_secs(1),
        api_cidr: api_cidr.to_owned(),
        interface: openstack_client::Interface::Public,
        node_authorities: None,
        addons: heat::addons::Catalog::default(),
    };
    Settings { heat: Some(heat), ..Settings::default() }
}

fn desired(driver: &str, coe: &str) -> DesiredCluster {
    DesiredCluster { driver: driver.to_owned(), coe: coe.to_owned(), ..DesiredCluster::default() }
}

pub(crate) fn at(address: &str) -> Provisioned {
    Provisioned {
        backend_id: "stack".to_owned(),
        group_backend_ids: std::collections::BTreeMap::new(),
        phase: Phase::Ready,
        api_address: Some(address.to_owned()),
        network: None,
        master_addresses: Vec::new(),
        node_addresses: Vec::new(),
        epoch: None,
    }
}

/// The message with which the connection to a stack is refused.
#[track_caller]
fn refusal(registry: &Registry, coe: &str, provisioned: &Provisioned) -> String {
    match registry.connect(&desired("heat", coe), provisioned).map(drop) {
        Err(Error::Refused(message)) => message,
        other => panic!("{coe} at {provisioned:?}: {other:?}"),
    }
}

#[test]
fn an_api_address_must_be_a_remote_ip_address_with_a_port() {
    let long = format!("http://{}:80", "a".repeat(10_000));
    let invalid = [
        "unix:///nonexistent/docker.sock",
        "tcp://127.0.0.1:2375",
        "http://[::1]:8080",
        "http://[::ffff:127.0.0.1]:8080",
        "http://0.0.0.0:8080",
        "http://169.254.169.254:80",
        "http://localhost:8080",
        "http://2130706433:8080",
        "http://0177.0.0.1:8080",
        "http://192.0.2.1:80@127.0.0.1:8080",
        "http://192.0.2.1:8080/other/service?",
        "https://192.0.2.1",
        "https://192.0.2.1:0",
        "https://:6443",
        "ssh://192.0.2.1:22",
        long.as_str(),
    ];
    for api_cidr in ["10.9.0.0/24", "0.0.0.0/0"] {
        let registry = drivers::registry(&settings(api_cidr)).unwrap();
        for (coe, address) in COES.into_iter().flat_map(|coe| invalid.map(|address| (coe, address))) {
            let message = refusal(&registry, coe, &at(address));
            assert!(message.contains("the stack's api_address") && message.len() < 300, "{message}");
        }
        let valid = [
            "https://192.0.2.1:6443",
            "http://10.0.0.5:8080",
            "tcp://10.9.0.7:2375",
            "tcp://[2001:db8::1]:2375",
        ];
        for (coe, address) in COES.into_iter().zip(valid) {
            registry.connect(&desired("heat", coe), &at(address)).unwrap();
        }
    }
}

#[test]
fn node_addresses_are_checked_too() {
    let registry = drivers::registry(&settings("10.9.0.0/24")).unwrap();
    let valid = Provisioned {
        master_addresses: vec!["192.0.2.1".to_owned()],
        node_addresses: vec![String::new()],
        ..at("http://192.0.2.1:8080")
    };
    registry.connect(&desired("heat", "mesos"), &valid).unwrap();
    for address in ["127.0.0.1", "localhost", "http://192.0.2.1:22", "169.254.169.254"] {
        let addresses = vec!["192.0.2.1".to_owned(), address.to_owned()];
        let master = Provisioned { master_addresses: addresses.clone(), ..valid.clone() };
        for provisioned in [master, Provisioned { node_addresses: addresses, ..valid.clone() }] {
            assert!(refusal(&registry, "mesos", &provisioned).contains("the stack's node address"));
        }
    }
}

#[test]
fn a_stack_cannot_name_the_members_own_docker_engine() {
    let registry = drivers::registry(&Settings {
        local: Some("tcp://192.0.2.9:2375".to_owned()),
        ..settings("10.9.0.0/24")
    })
    .unwrap();
    for coe in ["swarm", "swarm-mode"] {
        for address in ["tcp://192.0.2.9:2375", "http://192.0.2.9:2375", "tcp://[::ffff:192.0.2.9]:2375"] {
            assert!(
                refusal(&registry, coe, &at(address)).contains("reserved for the driver local"),
                "{address}"
            );
        }
    }
    // Also on a member that does not have the cluster's driver, whose check is then missing.
    let socket = "unix:///nonexistent/docker.sock";
    let without_heat =
        drivers::registry(&Settings { local: Some(socket.to_owned()), ..Settings::default() }).unwrap();
    assert!(refusal(&without_heat, "swarm", &at(socket)).contains("reserved for the driver local"));
}

#[tokio::test]
async fn the_operators_credentials_are_sent_only_for_their_own_driver() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let authorized = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&authorized);
    let record = move |headers: HeaderMap| {
        log.lock().unwrap().push(headers.contains_key(AUTHORIZATION));
        std::future::ready(StatusCode::FORBIDDEN)
    };
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(record)).await });

    let access = Access { authority: None, identity: Identity::Token("operator".to_owned()) };
    let kubernetes = kubeconfig::Server { address: address.clone(), access: access.clone() };
    let marathon = drivers_marathon::Server { address: address.clone(), access, ..Default::default() };
    let settings = Settings {
        attach: Some(attach::Settings {
            servers: [("lab".to_owned(), kubernetes)].into(),
            ..attach::Settings::default()
        }),
        marathon: Some(drivers_marathon::Settings { servers: [("lab".to_owned(), marathon)].into() }),
        ..settings("127.0.0.0/8")
    };
    let registry = drivers::registry(&settings).unwrap();
    for (driver, coe) in
        [("attach", "kubernetes"), ("heat", "kubernetes"), ("marathon", "mesos"), ("heat", "mesos")]
    {
        let desired = desired(driver, coe);
        registry.connect(&desired, &at(&address)).unwrap().workloads(desired.id).await.unwrap_err();
        // Kubernetes is asked for its three kinds at the same time.
        let requests = if coe == "kubernetes" { 3 } else { 1 };
        assert_eq!(
            std::mem::take(&mut *authorized.lock().unwrap()),
            vec![driver != "heat"; requests],
            "{driver} {coe}"
        );
    }
}
