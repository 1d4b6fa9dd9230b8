//! Runs the contract suite against a mock swarm manager, and tests fencing by service version.

use std::sync::Arc;

use drivers::Settings;
use drivers_contract as contract;
use drivers_contract::{CheckResult, Fixture};
use drivers_core::{Class, DesiredCluster, DesiredContainer, Engine, Mark, Phase, Provisioned};
use model::{
    container::{ContainerSpec, ContainerStatus, Volume},
    id::{ContainerId, OperationId},
};
use serde_json::json;
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Outcome, Script},
};
use uuid::Uuid;

struct Harness {
    backend: Backend,
    desired: DesiredCluster,
}

impl Harness {
    async fn new() -> Self {
        let backend =
            Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default())
                .await
                .unwrap();
        let coe = "swarm-mode".to_owned();
        Self {
            backend,
            desired: DesiredCluster { id: Uuid::from_u128(7).into(), coe, ..DesiredCluster::default() },
        }
    }

    fn engine(&self) -> Arc<dyn Engine> {
        let provisioned = Provisioned {
            backend_id: "given".to_owned(),
            group_backend_ids: std::collections::BTreeMap::new(),
            phase: Phase::Ready,
            api_address: Some(self.backend.endpoint()),
            network: None,
            master_addresses: Vec::new(),
            node_addresses: Vec::new(),
            epoch: None,
        };
        drivers::registry(&Settings::default()).unwrap().connect(&self.desired, &provisioned).unwrap()
    }

    fn mark(&self, epoch: u64, operation: u128) -> Mark {
        Mark { cluster: self.desired.id, epoch, operation: OperationId::new(Uuid::from_u128(operation)) }
    }

    fn updates(&self) -> usize {
        self.backend
            .look(|_, journal| journal.calls().iter().filter(|call| call.verb == "service.update").count())
    }
}

async fn holds<F: Future<Output = CheckResult>>(part: impl FnOnce(Fixture) -> F) {
    let rig = Harness::new().await;
    part(Fixture {
        engine: rig.engine(),
        image: "busybox".to_owned(),
        cluster: rig.desired.id,
        seed: 1 << 40,
    })
    .await
    .unwrap();
    rig.backend.look(|world, _| assert_eq!(world.swarm.services(), [""; 0], "something is left"));
}

#[tokio::test]
async fn a_swarm_describes_itself() {
    holds(|place| async move { contract::machines(&place).await.map(drop) }).await;
}

containers!(holds);

pub(crate) fn container() -> DesiredContainer {
    let spec =
        ContainerSpec { name: "c".to_owned(), image: "busybox".to_owned(), ..ContainerSpec::default() };
    DesiredContainer { id: ContainerId::new(Uuid::from_u128(8)), spec, ..DesiredContainer::default() }
}

#[tokio::test]
async fn change_with_a_lost_response_is_not_repeated() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let desired = container();
    engine.create(&rig.mark(3, 1), &desired).await.unwrap();
    rig.backend.play(Script { lost: 100, ..Script::default() });
    assert_eq!(engine.start(&rig.mark(3, 2), desired.id).await.unwrap_err().class(), Class::Timeout);
    rig.backend.play(Script::default());
    assert_eq!(engine.start(&rig.mark(3, 2), desired.id).await.unwrap().status, ContainerStatus::Running);
    assert_eq!(rig.updates(), 1);
}

#[tokio::test]
async fn newer_owners_changes_are_kept() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let desired = container();
    engine.create(&rig.mark(3, 1), &desired).await.unwrap();
    engine.start(&rig.mark(5, 2), desired.id).await.unwrap();
    let late = [
        engine.stop(&rig.mark(4, 3), desired.id).await.map(drop),
        engine.reboot(&rig.mark(4, 3), desired.id).await.map(drop),
        engine.remove(&rig.mark(4, 3), desired.id).await,
        engine.pause(&rig.mark(5, 4), desired.id).await.map(drop),
    ];
    assert!(late.into_iter().all(|answer| answer.unwrap_err().class() == Class::Refused));
    assert_eq!(engine.container(desired.id).await.unwrap().unwrap().status, ContainerStatus::Running);
}

#[tokio::test]
async fn version_conflict_is_retried() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let desired = container();
    engine.create(&rig.mark(3, 1), &desired).await.unwrap();
    let mark = rig.mark(3, 2);
    let starts = futures::future::join_all((0..4).map(|_| engine.start(&mark, desired.id))).await;
    assert!(starts.into_iter().all(|seen| seen.is_ok_and(|seen| seen.status == ContainerStatus::Running)));
    let made = rig.backend.look(|_, journal| {
        journal
            .calls()
            .iter()
            .filter(|call| call.verb == "service.update" && call.outcome == Outcome::Changed)
            .count()
    });
    assert_eq!(made, 1, "of several that have read the same version one changes it");
}

#[tokio::test]
async fn volumes_are_removed_from_nodes_and_named_ones_refused() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let mut desired = container();
    desired.spec.volumes = vec![Volume { mount_path: "/data".to_owned(), ..Volume::default() }];
    engine.create(&rig.mark(3, 1), &desired).await.unwrap();
    // What the engine of a machine does with a task that comes there, and goes.
    let labels =
        json!({"jeroboam.cluster": rig.desired.id.to_string(), "jeroboam.container": desired.id.to_string()});
    let mount = json!({"Type": "volume", "Source": "v", "VolumeOptions": {"Labels": labels}});
    assert_eq!(
        rig.backend.happen("POST /containers/create?name=task", &json!({"HostConfig": {"Mounts": [mount]}})),
        201
    );
    assert_eq!(rig.backend.happen("DELETE /containers/task", &json!(null)), 204);
    engine.remove(&rig.mark(3, 2), desired.id).await.unwrap();
    assert_eq!(rig.backend.happen("GET /volumes/v", &json!(null)), 404);
    for volume in &mut desired.spec.volumes {
        volume.name = Some("conf".to_owned());
    }
    assert_eq!(engine.create(&rig.mark(3, 3), &desired).await.unwrap_err().class(), Class::Refused);
}
