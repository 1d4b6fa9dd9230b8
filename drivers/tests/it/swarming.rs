//! The contract of swarm mode against a scripted manager over real HTTP, and what only a swarm has: a version that is compared.

use std::sync::Arc;

use drivers::{
    Class, ClusterSpec, ContainerSpec, Engine, Mark, Phase, Provisioned, Registry,
    contract::{self, Place, Verdict},
    registry::Settings,
};
use jepsen::{
    Chance, Clock,
    backend::{Ask, Backend, Journal, Outcome, Script},
};
use model::{
    container::{ContainerStatus, ContainerWish, Volume},
    id::{ContainerId, OperationId},
};
use serde_json::json;
use uuid::Uuid;

struct Rig {
    backend: Backend,
    spec: ClusterSpec,
}

impl Rig {
    async fn new() -> Self {
        let backend = Backend::start(Clock::start(), Chance::seeded(1), Script::default(), Journal::default()).await.unwrap();
        let coe = "swarm-mode".to_owned();
        Self { backend, spec: ClusterSpec { id: Uuid::from_u128(7).into(), coe, ..ClusterSpec::default() } }
    }

    fn engine(&self) -> Arc<dyn Engine> {
        let provisioned = Provisioned {
            backend_id: "given".to_owned(),
            phase: Phase::Ready,
            api_address: Some(self.backend.endpoint()),
            network: None,
            master_addresses: Vec::new(),
            node_addresses: Vec::new(),
            epoch: None,
        };
        Registry::standard(&Settings::default()).unwrap().connect(&self.spec, &provisioned).unwrap()
    }

    fn mark(&self, epoch: u64, operation: u128) -> Mark {
        Mark { cluster: self.spec.id, epoch, operation: OperationId::new(Uuid::from_u128(operation)) }
    }

    fn updates(&self) -> usize {
        self.backend.look(|_, journal| journal.calls().iter().filter(|call| call.verb == "service.update").count())
    }
}

async fn holds<F: Future<Output = Verdict>>(part: impl FnOnce(Place) -> F) {
    let rig = Rig::new().await;
    part(Place { engine: rig.engine(), image: "busybox".to_owned(), cluster: rig.spec.id, seed: 1 << 40 }).await.unwrap();
    rig.backend.look(|world, _| assert_eq!(world.swarm.services(), [""; 0], "something is left"));
}

#[tokio::test]
async fn a_swarm_describes_itself() {
    holds(|place| async move { contract::machines(&place).await.map(drop) }).await;
}

containers!(holds);

fn container() -> ContainerSpec {
    let wish = ContainerWish { name: "c".to_owned(), image: "busybox".to_owned(), ..ContainerWish::default() };
    ContainerSpec { id: ContainerId::new(Uuid::from_u128(8)), wish, ..ContainerSpec::default() }
}

#[tokio::test]
async fn a_change_whose_answer_was_lost_is_not_asked_for_again() {
    let rig = Rig::new().await;
    let (engine, spec) = (rig.engine(), container());
    engine.create(&rig.mark(3, 1), &spec).await.unwrap();
    rig.backend.play(Script { lost: 100, ..Script::default() });
    assert_eq!(engine.start(&rig.mark(3, 2), spec.id).await.unwrap_err().class(), Class::Timeout);
    rig.backend.play(Script::default());
    assert_eq!(engine.start(&rig.mark(3, 2), spec.id).await.unwrap().status, ContainerStatus::Running);
    assert_eq!(rig.updates(), 1);
}

#[tokio::test]
async fn what_a_newer_owner_changed_is_not_touched() {
    let rig = Rig::new().await;
    let (engine, spec) = (rig.engine(), container());
    engine.create(&rig.mark(3, 1), &spec).await.unwrap();
    engine.start(&rig.mark(5, 2), spec.id).await.unwrap();
    let late = [
        engine.stop(&rig.mark(4, 3), spec.id).await.map(drop),
        engine.reboot(&rig.mark(4, 3), spec.id).await.map(drop),
        engine.remove(&rig.mark(4, 3), spec.id).await,
        engine.pause(&rig.mark(5, 4), spec.id).await.map(drop),
    ];
    assert!(late.into_iter().all(|answer| answer.unwrap_err().class() == Class::Refused));
    assert_eq!(engine.container(spec.id).await.unwrap().unwrap().status, ContainerStatus::Running);
}

#[tokio::test]
async fn who_comes_second_with_an_old_version_looks_again() {
    let rig = Rig::new().await;
    let (engine, spec) = (rig.engine(), container());
    engine.create(&rig.mark(3, 1), &spec).await.unwrap();
    let mark = rig.mark(3, 2);
    let starts = futures::future::join_all((0..4).map(|_| engine.start(&mark, spec.id))).await;
    assert!(starts.into_iter().all(|seen| seen.is_ok_and(|seen| seen.status == ContainerStatus::Running)));
    let made = rig
        .backend
        .look(|_, journal| journal.calls().iter().filter(|call| call.verb == "service.update" && call.outcome == Outcome::Changed).count());
    assert_eq!(made, 1, "of several that have read the same version one changes it");
}

#[tokio::test]
async fn volumes_are_removed_from_the_machines_and_those_with_names_are_refused() {
    let rig = Rig::new().await;
    let (engine, mut spec) = (rig.engine(), container());
    spec.wish.volumes = vec![Volume { mount_path: "/data".to_owned(), ..Volume::default() }];
    engine.create(&rig.mark(3, 1), &spec).await.unwrap();
    // What the engine of a machine does with a task that comes there, and goes.
    let labels = json!({"jeroboam.cluster": rig.spec.id.to_string(), "jeroboam.container": spec.id.to_string()});
    let mount = json!({"Type": "volume", "Source": "v", "VolumeOptions": {"Labels": labels}});
    assert_eq!(rig.backend.happen(&Ask::MakeContainer("task".to_owned(), json!({"HostConfig": {"Mounts": [mount]}}))), 201);
    assert_eq!(rig.backend.happen(&Ask::RemoveContainer("task".to_owned())), 204);
    engine.remove(&rig.mark(3, 2), spec.id).await.unwrap();
    assert_eq!(rig.backend.happen(&Ask::Volume("v".to_owned())), 404);
    for volume in &mut spec.wish.volumes {
        volume.name = Some("conf".to_owned());
    }
    assert_eq!(engine.create(&rig.mark(3, 3), &spec).await.unwrap_err().class(), Class::Refused);
}
