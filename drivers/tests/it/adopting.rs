//! Repeated steps adopt existing resources, against a mock Docker endpoint.

use std::{sync::Arc, time::Duration};

use drivers_core::{DesiredCluster, DesiredContainer, Engine, Error, Mark, Progress, Registry};
use drivers_engines::docker::{Client, DockerConnector};
use drivers_local::Local;
use model::{
    container::{ContainerSpec, Volume},
    id::{ContainerId, OperationId},
};
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script},
};
use uuid::Uuid;

/// Every response is lost after the request has taken effect.
fn silent() -> Script {
    Script { lost: 100, ..Script::default() }
}

struct Harness {
    backend: Backend,
    registry: Registry,
    desired: DesiredCluster,
}

impl Harness {
    async fn new() -> Self {
        #[cfg(feature = "faults")]
        model::planted::arm().unwrap();
        let backend =
            Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default())
                .await
                .unwrap();
        let client = Arc::new(Client::new(&backend.endpoint()).unwrap());
        let connector = DockerConnector::new(Some(Arc::clone(&client)));
        let registry = Registry::new(drivers::CATALOG)
            .with_provisioner("local", Arc::new(Local::new(client)))
            .with_connector("swarm", Arc::new(connector));
        let coe = "swarm".to_owned();
        let driver = "local".to_owned();
        Self {
            backend,
            registry,
            desired: DesiredCluster {
                id: Uuid::from_u128(7).into(),
                coe,
                driver,
                ..DesiredCluster::default()
            },
        }
    }

    fn mark(&self, epoch: u64) -> Mark {
        Mark { cluster: self.desired.id, epoch, operation: OperationId::new(Uuid::from_u128(9)) }
    }

    async fn engine(&self, epoch: u64) -> Arc<dyn Engine> {
        let provisioner = self.registry.provisioner(&self.desired).unwrap();
        let Progress::Done(made) = provisioner.create(&self.mark(epoch), &self.desired).await.unwrap() else {
            panic!("made at once")
        };
        self.registry.connect(&self.desired, &made).unwrap()
    }

    /// Containers, and networks, that the backend has of the cluster.
    fn there(&self) -> (usize, usize) {
        let cluster = self.desired.id.to_string();
        self.backend.look(|world, _| {
            (world.inventory(&cluster).len(), world.networks().get(&cluster).copied().unwrap_or(0))
        })
    }
}

fn container() -> DesiredContainer {
    let spec =
        ContainerSpec { name: "c".to_owned(), image: "busybox".to_owned(), ..ContainerSpec::default() };
    DesiredContainer { id: ContainerId::new(Uuid::from_u128(8)), spec, ..DesiredContainer::default() }
}

#[tokio::test]
async fn lost_create_is_adopted_by_the_next_owner() {
    let rig = Harness::new().await;
    let engine = rig.engine(3).await;
    rig.backend.play(silent());
    let lost = tokio::time::timeout(Duration::from_secs(20), engine.create(&rig.mark(3), &container()))
        .await
        .unwrap();
    assert!(matches!(lost, Err(Error::Timeout(_))), "{lost:?}");
    assert_eq!(rig.there(), (1, 1));
    rig.backend.play(Script::default());
    let first = engine.create(&rig.mark(3), &container()).await.unwrap();
    let next = rig.engine(4).await.create(&rig.mark(4), &container()).await.unwrap();
    assert_eq!(
        (next.external_id, next.epoch),
        (first.external_id, 3),
        "what was found is what was made before"
    );
    assert_eq!(rig.there(), (1, 1), "a second one was made beside it");
}

#[tokio::test]
async fn a_removal_that_was_cut_short_is_completed_with_the_volumes() {
    let rig = Harness::new().await;
    let engine = rig.engine(3).await;
    let mut desired = container();
    desired.spec.volumes = vec![Volume { mount_path: "/data".to_owned(), ..Volume::default() }];
    engine.create(&rig.mark(3), &desired).await.unwrap();
    rig.backend.play(silent());
    assert!(matches!(engine.remove(&rig.mark(3), desired.id).await, Err(Error::Timeout(_))));
    let volume = format!("GET /volumes/jeroboam-{}-0", desired.id);
    assert_eq!(
        (rig.there(), rig.backend.happen(&volume, &serde_json::Value::Null)),
        ((0, 1), 200),
        "the owner died in between"
    );
    rig.backend.play(Script::default());
    rig.engine(4).await.remove(&rig.mark(4), desired.id).await.unwrap();
    assert_eq!(rig.backend.happen(&volume, &serde_json::Value::Null), 404);
}
