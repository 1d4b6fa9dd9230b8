//! Fault injection for every driver with a mock in `tests/kit/src/backend`; Kubernetes has its own in
//! `tests/it/kubernetes`. Each test waits for one driver timeout, and they run concurrently.

use std::time::Duration;

use drivers::Settings;
use drivers_contract as contract;
use drivers_contract::{Fixture, InjectedFault};
use drivers_core::{DesiredCluster, Phase, Provisioned, Registry};
use drivers_heat as heat;
use model::template::TemplateSpec;
use openstack_client::{Credentials, Secret};
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script, cloud::SECRET},
};
use uuid::Uuid;

struct Harness {
    backend: Backend,
    registry: Registry,
}

impl Harness {
    async fn new() -> Self {
        let backend =
            Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default())
                .await
                .unwrap();
        let cloud = heat::Settings {
            auth_url: backend.identity(),
            region: Some("RegionOne".to_owned()),
            credentials: Credentials::Application {
                id: "conductor-credential".to_owned(),
                secret: Secret::new(SECRET),
            },
            authorities: None,
            poll: Duration::from_millis(10),
            tenant_projects: false,
            trust_nodes: drivers_core::trust::Recipients::All,
            api_cidr: "127.0.0.0/8".to_owned(),
            interface: openstack_client::Interface::Public,
            node_authorities: None,
            addons: heat::addons::Catalog::default(),
        };
        let server = drivers_marathon::Server {
            address: backend.marathon(),
            masters: vec![backend.marathon()],
            ..drivers_marathon::Server::default()
        };
        let settings = Settings {
            local: Some(backend.endpoint()),
            heat: Some(cloud),
            marathon: Some(drivers_marathon::Settings { servers: [("lab".to_owned(), server)].into() }),
            ..Settings::default()
        };
        Self { registry: drivers::registry(&settings).unwrap(), backend }
    }

    fn play(&self, trouble: InjectedFault) {
        let well = Script::default();
        self.backend.play(match trouble {
            InjectedFault::None => well,
            InjectedFault::Slow => Script { look: Duration::from_secs(60), ..well },
            InjectedFault::Broken => Script { failed: 100, ..well },
            InjectedFault::Lost => Script { lost: 100, ..well },
        });
    }

    /// An engine for an existing cluster at this address.
    fn place(&self, coe: &str, address: String) -> Fixture {
        let desired = desired("", coe);
        let provisioned = Provisioned {
            backend_id: "given".to_owned(),
            group_backend_ids: std::collections::BTreeMap::new(),
            phase: Phase::Ready,
            api_address: Some(address),
            network: None,
            master_addresses: vec![self.backend.marathon()],
            node_addresses: Vec::new(),
            epoch: None,
        };
        let engine = self.registry.connect(&desired, &provisioned).unwrap();
        Fixture { engine, image: "busybox".to_owned(), cluster: desired.id, seed: 1 << 40 }
    }
}

fn desired(driver: &str, coe: &str) -> DesiredCluster {
    let template =
        TemplateSpec { image_id: "first".to_owned(), tls_disabled: true, ..TemplateSpec::default() };
    DesiredCluster {
        id: Uuid::from_u128(7).into(),
        coe: coe.to_owned(),
        driver: driver.to_owned(),
        template,
        ..DesiredCluster::default()
    }
}

#[tokio::test]
async fn docker_engine_faults() {
    let rig = Harness::new().await;
    contract::engine_faults(&rig.place("swarm", rig.backend.endpoint()), |trouble| rig.play(trouble))
        .await
        .unwrap();
}

#[tokio::test]
async fn swarm_manager_faults() {
    let rig = Harness::new().await;
    contract::engine_faults(&rig.place("swarm-mode", rig.backend.endpoint()), |trouble| rig.play(trouble))
        .await
        .unwrap();
}

#[tokio::test]
async fn marathon_faults() {
    let rig = Harness::new().await;
    contract::engine_faults(&rig.place("mesos", rig.backend.marathon()), |trouble| rig.play(trouble))
        .await
        .unwrap();
}

#[tokio::test]
async fn docker_provisioner_faults() {
    let rig = Harness::new().await;
    contract::provisioner_faults(&rig.registry, &desired("local", "swarm"), 1, |trouble| rig.play(trouble))
        .await
        .unwrap();
}

#[tokio::test]
async fn heat_provisioner_faults() {
    let rig = Harness::new().await;
    contract::provisioner_faults(&rig.registry, &desired("heat", "swarm"), 1, |trouble| rig.play(trouble))
        .await
        .unwrap();
}

#[tokio::test]
async fn marathon_provisioner_faults() {
    let rig = Harness::new().await;
    contract::provisioner_faults(&rig.registry, &desired("marathon", "mesos"), 1, |trouble| {
        rig.play(trouble)
    })
    .await
    .unwrap();
}
