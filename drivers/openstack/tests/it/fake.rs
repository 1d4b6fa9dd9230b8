//! The driver's settings for the fake cloud, and the requests of its servers. The tests of `conductor`
//! include this file by path.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_cloud as cloud;
use model::{ledger::digest, peer::join::JoinRequest};
use openstack_client::{Credentials, Scope, User};
use serde_json::Value;
use testkit::backend::{Backend, cloud::PASSWORD};
use uuid::Uuid;

pub(crate) fn settings(backend: &Backend) -> drivers_openstack::Settings {
    let user = User::Id("demo".to_owned());
    let scope = Scope::Project("demo".to_owned());
    let cloud = cloud::settings::Settings {
        auth_url: backend.identity(),
        region: None,
        interface: openstack_client::Interface::Public,
        credentials: Credentials::Password { user, password: openstack_client::Secret::new(PASSWORD), scope },
        tenant_projects: true,
        trust_nodes: drivers_core::trust::Recipients::AsNeeded,
        authorities: None,
        node_authorities: None,
        poll: Duration::from_secs(1),
        api_cidr: "127.0.0.0/8".to_owned(),
        addons: cloud::addons::Catalog::default(),
    };
    let many = 10_000.try_into().unwrap();
    let boot_timeout = Duration::from_secs(60);
    drivers_openstack::Settings {
        snapshots: None,
        tunnels: false,
        exempts_new_nodes: true,
        registry_mirrors: std::collections::BTreeMap::new(),
        cloud,
        join_url: "https://api.test/v1/join".to_owned(),
        autoscaler_address: Some("api.test:9515".to_owned()),
        boot_timeout,
        requests_per_second: many,
        concurrent_requests: many,
    }
}

pub(crate) fn user_data(server: &Value) -> String {
    String::from_utf8(STANDARD.decode(server["user_data"].as_str().unwrap()).unwrap()).unwrap()
}

/// The request for its script that a server's node makes.
pub(crate) fn request(server: &Value) -> JoinRequest {
    let document: Value =
        serde_json::from_str(user_data(server).strip_prefix("#cloud-config\n").unwrap()).unwrap();
    let file = document["write_files"]
        .as_array()
        .unwrap()
        .iter()
        .find(|file| file["path"] == "/etc/jeroboam/join.token")
        .unwrap();
    let (cluster, token) = file["content"].as_str().unwrap().split_once('.').unwrap();
    let cluster = Uuid::try_parse(cluster).unwrap().into();
    let claim = server["id"].to_string();
    JoinRequest {
        cluster,
        token: digest(token),
        claim,
        kubeadm_version: "v1.34.3".to_owned(),
        ..JoinRequest::default()
    }
}

/// Keeps the driver from connecting to the fake cloud's addresses, which may exist on this host's network.
pub(crate) struct NoRoute;

#[async_trait::async_trait]
impl drivers_core::tunnel::Dialer for NoRoute {
    async fn dial(&self, _: model::id::ClusterId) -> std::io::Result<Box<dyn drivers_core::tunnel::Stream>> {
        Err(std::io::ErrorKind::ConnectionRefused.into())
    }
}
