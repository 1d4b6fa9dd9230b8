//! What goes wrong on the way to a backend, for every driver whose backend is scripted in `jepsen/src/backend`; Kubernetes has a server of its own in
//! `tests/it/kubernetes`. Each waits once for as long as a driver bears silence, all at the same time.

use std::time::Duration;

use drivers::{
    ClusterSpec, Phase, Provisioned, Registry,
    contract::{self, Place, Trouble},
    heat, mesos,
    registry::Settings,
};
use jepsen::{
    Chance, Clock,
    backend::{Backend, Journal, Script, heat::SECRET},
};
use model::template::TemplateWish;
use openstack::{Credentials, Secret};
use uuid::Uuid;

struct Rig {
    backend: Backend,
    registry: Registry,
}

impl Rig {
    async fn new() -> Self {
        let backend = Backend::start(Clock::start(), Chance::seeded(1), Script::default(), Journal::default()).await.unwrap();
        let cloud = heat::Settings {
            auth_url: backend.identity(),
            region: Some("RegionOne".to_owned()),
            credentials: Credentials::Application { id: "conductor-credential".to_owned(), secret: Secret::new(SECRET) },
            authorities: None,
            poll: Duration::from_millis(10),
            tenant_projects: false,
            api_cidr: "127.0.0.0/8".to_owned(),
        };
        let server = mesos::Server { address: backend.marathon(), masters: vec![backend.marathon()], ..mesos::Server::default() };
        let settings = Settings {
            local: Some(backend.endpoint()),
            heat: Some(cloud),
            marathon: Some(mesos::Settings { servers: [("lab".to_owned(), server)].into() }),
            ..Settings::default()
        };
        Self { registry: Registry::standard(&settings).unwrap(), backend }
    }

    fn play(&self, trouble: Trouble) {
        let well = Script::default();
        self.backend.play(match trouble {
            Trouble::None => well,
            Trouble::Slow => Script { look: Duration::from_secs(60), ..well },
            Trouble::Broken => Script { failed: 100, ..well },
            Trouble::Lost => Script { lost: 100, ..well },
        });
    }

    /// The engine of a cluster that somebody has made there.
    fn place(&self, coe: &str, address: String) -> Place {
        let spec = spec("", coe);
        let provisioned = Provisioned {
            backend_id: "given".to_owned(),
            phase: Phase::Ready,
            api_address: Some(address),
            network: None,
            master_addresses: vec![self.backend.marathon()],
            node_addresses: Vec::new(),
            epoch: None,
        };
        let engine = self.registry.connect(&spec, &provisioned).unwrap();
        Place { engine, image: "busybox".to_owned(), cluster: spec.id, seed: 1 << 40 }
    }
}

fn spec(driver: &str, coe: &str) -> ClusterSpec {
    let template = TemplateWish { image_id: "first".to_owned(), tls_disabled: true, ..TemplateWish::default() };
    ClusterSpec { id: Uuid::from_u128(7).into(), coe: coe.to_owned(), driver: driver.to_owned(), template, ..ClusterSpec::default() }
}

#[tokio::test]
async fn a_docker_engine() {
    let rig = Rig::new().await;
    contract::troubled_engine(&rig.place("swarm", rig.backend.endpoint()), |trouble| rig.play(trouble)).await.unwrap();
}

#[tokio::test]
async fn a_manager_of_a_swarm() {
    let rig = Rig::new().await;
    contract::troubled_engine(&rig.place("swarm-mode", rig.backend.endpoint()), |trouble| rig.play(trouble)).await.unwrap();
}

#[tokio::test]
async fn a_marathon() {
    let rig = Rig::new().await;
    contract::troubled_engine(&rig.place("mesos", rig.backend.marathon()), |trouble| rig.play(trouble)).await.unwrap();
}

#[tokio::test]
async fn clusters_on_a_docker_engine() {
    let rig = Rig::new().await;
    contract::troubled_provisioner(&rig.registry, &spec("local", "swarm"), 1, |trouble| rig.play(trouble)).await.unwrap();
}

#[tokio::test]
async fn clusters_as_stacks() {
    let rig = Rig::new().await;
    contract::troubled_provisioner(&rig.registry, &spec("heat", "swarm"), 1, |trouble| rig.play(trouble)).await.unwrap();
}

#[tokio::test]
async fn clusters_on_a_marathon() {
    let rig = Rig::new().await;
    contract::troubled_provisioner(&rig.registry, &spec("marathon", "mesos"), 1, |trouble| rig.play(trouble)).await.unwrap();
}
