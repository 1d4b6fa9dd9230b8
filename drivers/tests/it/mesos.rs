//! Runs the contract suite against a mock Marathon, and tests when deployment locks are overridden. No real
//! Mesos is used.

use std::{sync::Arc, time::Duration};

use certificates::{CertificateAuthority, Request};
use drivers::Settings;
use drivers_contract as contract;
use drivers_contract::{CheckResult, Fixture};
use drivers_core::{
    Access, Class, DesiredCluster, DesiredContainer, DesiredWorkload, Engine, Error, Identity, Mark,
    ObservedWorkload, Phase, Progress, Provisioned, Registry, WorkloadName,
};
use model::{
    container::{ContainerSpec, ContainerStatus},
    id::{ContainerId, OperationId},
    workload::{WorkloadKind, WorkloadStatus},
};
use serde_json::{Value, json};
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script, Tls},
};
use uuid::Uuid;

struct Harness {
    backend: Backend,
    registry: Registry,
    desired: DesiredCluster,
}

impl Harness {
    async fn with(script: Script) -> Self {
        let backend = Backend::start(Clock::start(), RandomSource::seeded(1), script, Journal::default())
            .await
            .unwrap();
        let registry = drivers::registry(&Settings::default()).unwrap();
        Self {
            backend,
            registry,
            desired: DesiredCluster {
                id: Uuid::from_u128(7).into(),
                coe: "mesos".to_owned(),
                ..DesiredCluster::default()
            },
        }
    }

    async fn new() -> Self {
        Self::with(Script::default()).await
    }

    /// The engine of a Marathon and a master at these addresses.
    fn at(&self, marathon: &str, master: &str) -> Arc<dyn Engine> {
        let provisioned = Provisioned {
            backend_id: "given".to_owned(),
            group_backend_ids: std::collections::BTreeMap::new(),
            phase: Phase::Ready,
            api_address: Some(marathon.to_owned()),
            network: None,
            master_addresses: vec![master.to_owned()],
            node_addresses: Vec::new(),
            epoch: None,
        };
        self.registry.connect(&self.desired, &provisioned).unwrap()
    }

    fn engine(&self) -> Arc<dyn Engine> {
        let address = self.backend.marathon();
        self.at(&address, &address)
    }

    fn place(&self) -> Fixture {
        Fixture {
            engine: self.engine(),
            image: "busybox".to_owned(),
            cluster: self.desired.id,
            seed: 1 << 40,
        }
    }

    fn mark(&self, epoch: u64, operation: u128) -> Mark {
        Mark { cluster: self.desired.id, epoch, operation: OperationId::new(Uuid::from_u128(operation)) }
    }

    /// Apps that are there, apps that were ever made, deployments that were broken off, deployments that go
    /// on.
    fn there(&self) -> (usize, usize, usize, usize) {
        self.backend.look(|world, _| {
            let marathon = &world.marathon;
            (marathon.apps().len(), marathon.ever().values().sum(), marathon.forced(), marathon.at_work())
        })
    }
}

/// One cluster is made once on a Marathon that is there already, and all of it goes.
#[tokio::test]
async fn cluster_is_created_once_on_an_external_marathon() {
    let backend =
        Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default())
            .await
            .unwrap();
    backend.meddle(|world| world.marathon.authorization = Some("Basic bWU6Z2VoZWlt".to_owned()));
    let identity = Identity::Password { user: "me".to_owned(), password: "geheim".to_owned() };
    let server = drivers_marathon::Server {
        address: backend.marathon(),
        masters: vec![backend.marathon()],
        access: Access { authority: None, identity },
    };
    let marathon = Some(drivers_marathon::Settings { servers: [("lab".to_owned(), server)].into() });
    let registry = drivers::registry(&Settings { marathon, ..Settings::default() }).unwrap();
    let desired = |number: u128| {
        let coe = "mesos".to_owned();
        let driver = drivers_marathon::NAME.to_owned();
        DesiredCluster { id: Uuid::from_u128(number).into(), coe, driver, ..DesiredCluster::default() }
    };
    contract::provisioner(&registry, [&desired(7), &desired(8)], "busybox", 1 << 40).await.unwrap();
    contract::without_nodes(&registry, &desired(9), 1 << 41).await.unwrap();
    backend.look(|world, _| assert_eq!((world.marathon.apps().len(), world.marathon.at_work()), (0, 0)));
}

async fn holds<F: Future<Output = CheckResult>>(part: impl FnOnce(Fixture) -> F) {
    let rig = Harness::new().await;
    part(rig.place()).await.unwrap();
    assert_eq!(rig.there().0, 0, "something is left");
}

#[tokio::test]
async fn an_engine_describes_itself() {
    holds(|place| async move { contract::observation(&place).await }).await;
}

containers!(holds);

#[tokio::test]
async fn workloads_are_applied_and_deleted() {
    holds(|place| async move { contract::workloads(&place).await }).await;
}

#[tokio::test]
async fn every_node_reports_health() {
    holds(|place| async move { contract::machines(&place).await.map(drop) }).await;
}

/// Pause, logs and exec are rejected with an explanation.
#[tokio::test]
async fn features_marathon_lacks_are_refused() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let mark = rig.mark(1, 1);
    let id = container().id;
    let answers = [
        engine.pause(&mark, id).await.map(drop),
        engine.unpause(&mark, id).await.map(drop),
        engine.logs(id, &drivers_core::LogOptions::default()).await.map(drop),
        engine.execute(&mark, id, "true").await.map(drop),
    ];
    assert!(answers.into_iter().all(|answer| answer.unwrap_err().class() == Class::Refused));
    assert!(engine.watch().is_none());
}

fn container() -> DesiredContainer {
    let spec =
        ContainerSpec { name: "c".to_owned(), image: "busybox".to_owned(), ..ContainerSpec::default() };
    DesiredContainer { id: ContainerId::new(Uuid::from_u128(8)), spec, ..DesiredContainer::default() }
}

#[tokio::test]
async fn change_with_a_lost_response_is_adopted_not_repeated() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let desired = container();
    rig.backend.play(Script { lost: 100, ..Script::default() });
    let lost = engine.create(&rig.mark(3, 1), &desired).await;
    assert_eq!(lost.unwrap_err().class(), Class::Timeout);
    assert_eq!(rig.there().1, 1);
    rig.backend.play(Script::default());
    let made = engine.create(&rig.mark(4, 1), &desired).await.unwrap();
    assert_eq!((made.epoch, rig.there().1), (3, 1));
    settle().await;
    rig.backend.play(Script { lost: 100, ..Script::default() });
    assert_eq!(engine.start(&rig.mark(4, 2), desired.id).await.unwrap_err().class(), Class::Timeout);
    rig.backend.play(Script::default());
    assert_eq!(engine.start(&rig.mark(4, 2), desired.id).await.unwrap().status, ContainerStatus::Running);
    let changes = rig
        .backend
        .look(|_, journal| journal.calls().iter().filter(|call| call.verb == "app.change").count());
    assert_eq!(changes, 1, "the same operation asks once");
    rig.backend.play(Script { lost: 100, ..Script::default() });
    assert_eq!(engine.remove(&rig.mark(4, 3), desired.id).await.unwrap_err().class(), Class::Timeout);
    rig.backend.play(Script::default());
    engine.remove(&rig.mark(4, 3), desired.id).await.unwrap();
    assert_eq!(rig.there(), (0, 1, 0, 0));
}

#[tokio::test]
async fn deployment_lock_is_awaited_by_its_operation_and_forced_by_the_next() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let desired = container();
    engine.create(&rig.mark(3, 1), &desired).await.unwrap();
    // No machine takes it.
    rig.backend.meddle(|world| world.marathon.agents.values_mut().for_each(|well| *well = false));
    let stuck = engine.start(&rig.mark(3, 2), desired.id).await.unwrap_err();
    assert!(stuck.class() == Class::Busy && stuck.to_string().contains("deployment-"), "{stuck}");
    let seen = engine.container(desired.id).await.unwrap().unwrap();
    assert!(seen.status == ContainerStatus::Stopped && seen.reason.is_some(), "{seen:?}");
    assert_eq!((rig.there().2, rig.there().3), (0, 1), "nobody breaks one's own off");
    let stopped = engine.stop(&rig.mark(3, 3), desired.id).await.unwrap();
    assert_eq!(
        (stopped.status, stopped.operation),
        (ContainerStatus::Stopped, Some(rig.mark(3, 3).operation))
    );
    assert_eq!((rig.there().2, rig.there().3), (1, 0));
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
        engine.start(&rig.mark(4, 3), desired.id).await.map(drop),
        engine.reboot(&rig.mark(4, 3), desired.id).await.map(drop),
        engine.remove(&rig.mark(4, 3), desired.id).await,
    ];
    for answer in late {
        assert_eq!(answer.unwrap_err().class(), Class::Refused);
    }
    assert_eq!(engine.container(desired.id).await.unwrap().unwrap().status, ContainerStatus::Running);
}

#[tokio::test]
async fn a_foreign_app_of_our_id_is_left_alone() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let desired = container();
    engine.create(&rig.mark(3, 1), &desired).await.unwrap();
    let id = format!("/jeroboam/{}/container/{}", rig.desired.id, desired.id);
    put(&rig, &id, &json!({"labels": {}})).await;
    let answers = [
        engine.create(&rig.mark(3, 1), &desired).await.map(drop),
        engine.start(&rig.mark(3, 1), desired.id).await.map(drop),
        engine.remove(&rig.mark(3, 1), desired.id).await,
    ];
    assert!(answers.into_iter().all(|answer| answer.unwrap_err().class() == Class::Refused));
    assert_eq!(rig.there().0, 1);
}

/// As long as the longest deployment takes, and some.
async fn settle() {
    tokio::time::sleep(Duration::from_millis(150)).await;
}

/// Changes an app as another client would.
async fn put(rig: &Harness, id: &str, body: &Value) {
    settle().await;
    assert_eq!(rig.backend.happen(&format!("PUT /v2/apps{id}?force=true"), body), 200);
}

#[tokio::test]
async fn lost_agent_and_unreachable_master_are_reported() {
    let rig = Harness::new().await;
    rig.backend.meddle(|world| world.marathon.agents.insert("agent-2".to_owned(), false));
    let seen = rig.engine().look().await.unwrap();
    let nodes: Vec<_> = seen.nodes.iter().map(|node| (node.name.as_str(), node.ready)).collect();
    assert_eq!(
        (nodes, seen.health),
        (vec![("agent-1", true), ("agent-2", false)], Some(model::cluster::Health::Unhealthy))
    );
    let error = rig.at(&rig.backend.marathon(), "127.0.0.1:1").look().await.unwrap_err();
    assert_eq!(error.class(), Class::Broken);
}

#[tokio::test]
async fn credentials_are_sent_and_wrong_ones_reported() {
    let mut rig = Harness::new().await;
    rig.backend.meddle(|world| world.marathon.authorization = Some("Basic bWU6Z2VoZWlt".to_owned()));
    let error = rig.engine().look().await.unwrap_err();
    assert!(error.class() == Class::Refused && error.to_string().contains("credentials"), "{error}");
    let identity = Identity::Password { user: "me".to_owned(), password: "geheim".to_owned() };
    rig.desired.access = Some(Access { authority: None, identity });
    rig.engine().look().await.unwrap();
}

#[expect(clippy::disallowed_methods, reason = "rustls compares with the machine's clock in a handshake")]
fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    u64::try_from(now.as_millis()).unwrap()
}

/// Turns on TLS with a certificate from this CA, and returns the backend's address.
fn with_tls(backend: &Backend, authority: &CertificateAuthority) -> String {
    let names = vec!["127.0.0.1".to_owned()];
    let valid = Duration::from_secs(3600);
    let issued =
        authority.issue(&Request { name: "marathon".to_owned(), names, now_ms: now_ms(), valid }).unwrap();
    let tls = Tls {
        certificate: issued.certificate_pem,
        key: issued.key.pem().to_owned(),
        client_cas: String::new(),
    };
    backend.listener().set_tls(&tls).unwrap();
    backend.listener().url()
}

#[tokio::test]
async fn marathon_over_tls_needs_a_trusted_ca() {
    let mut rig = Harness::new().await;
    let stranger = Harness::new().await;
    let [own, strange] = ["own", "strange"].map(|name| CertificateAuthority::new(name, now_ms()).unwrap());
    rig.desired.access =
        Some(Access { authority: Some(own.certificate_pem().to_owned()), identity: Identity::Anonymous });
    let ours = with_tls(&rig.backend, &own);
    let theirs = with_tls(&stranger.backend, &strange);

    let error = rig.at(&theirs, &theirs).create(&rig.mark(1, 1), &container()).await.unwrap_err();
    assert!(error.class() == Class::Broken && error.to_string().contains("certificate"), "{error}");
    assert_eq!(stranger.there().1, 0, "a stranger was told something");
    assert_eq!(
        rig.at(&ours, &theirs).look().await.unwrap_err().class(),
        Class::Broken,
        "nor is a strange master believed"
    );

    let engine = rig.at(&ours, &ours);
    assert!(!engine.look().await.unwrap().nodes.is_empty());
    engine.create(&rig.mark(1, 1), &container()).await.unwrap();
    assert_eq!(rig.there().1, 1);
}

#[tokio::test]
async fn failing_silent_and_unreachable_marathon_are_distinguished() {
    let rig = Harness::with(Script { failed: 100, ..Script::default() }).await;
    let engine = rig.engine();
    assert_eq!(engine.create(&rig.mark(1, 1), &container()).await.unwrap_err().class(), Class::Broken);
    rig.backend.play(Script { look: Duration::from_secs(60), ..Script::default() });
    assert_eq!(engine.look().await.unwrap_err().class(), Class::Timeout);
    assert_eq!(rig.at("http://127.0.0.1:1", "127.0.0.1:1").look().await.unwrap_err().class(), Class::Broken);
}

fn named(kind: WorkloadKind, name: &str) -> WorkloadName {
    WorkloadName { kind, namespace: "default".to_owned(), name: name.to_owned() }
}

fn workload(kind: WorkloadKind, number: u128, manifest: Value) -> DesiredWorkload {
    DesiredWorkload { id: Uuid::from_u128(number).into(), name: named(kind, "web"), manifest }
}

fn pods(image: &str, replicas: u32) -> DesiredWorkload {
    let probe = json!({"httpGet": {"path": "/", "port": 8080}});
    let container = json!({
        "name": "web",
        "image": image,
        "ports": [{"name": "http", "containerPort": 8080}],
        "livenessProbe": probe,
    });
    let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}});
    workload(
        WorkloadKind::ReplicationController,
        21,
        json!({"spec": {"replicas": replicas, "selector": {"app": "web"}, "template": template}}),
    )
}

fn service() -> DesiredWorkload {
    workload(
        WorkloadKind::Service,
        22,
        json!({"spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "http"}]}}),
    )
}

async fn applied(
    engine: &Arc<dyn Engine>,
    mark: &Mark,
    desired: &DesiredWorkload,
) -> Result<ObservedWorkload, Error> {
    for _ in 0..40 {
        match engine.apply(mark, desired).await {
            Ok(Progress::Done(seen)) => return Ok(seen),
            Ok(Progress::Working { poll_after: wait }) | Err(Error::Busy { retry_after: wait, .. }) => {
                tokio::time::sleep(wait).await
            }
            Err(error) => return Err(error),
        }
    }
    panic!("{} is never finished", desired.name)
}

async fn withdrawn(engine: &Arc<dyn Engine>, mark: &Mark, desired: &DesiredWorkload) -> Result<(), Error> {
    for _ in 0..40 {
        match engine.withdraw(mark, desired.id, &desired.name).await {
            Ok(Progress::Done(())) => return Ok(()),
            Ok(Progress::Working { poll_after: wait }) | Err(Error::Busy { retry_after: wait, .. }) => {
                tokio::time::sleep(wait).await
            }
            Err(error) => return Err(error),
        }
    }
    panic!("{} is never gone", desired.name)
}

/// The tasks of an app, by their ids.
fn tasks(rig: &Harness, seen: &ObservedWorkload) -> Vec<String> {
    // What runs lies beside the record.
    let work = seen.external_id.replacen("/rc/", "/run/rc/", 1);
    rig.backend.look(|world, _| world.marathon.tasks(&work))
}

#[tokio::test]
async fn pods_are_reconciled_and_scaled_without_replacement() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let seen = applied(&engine, &rig.mark(3, 1), &pods("nginx:1", 3)).await.unwrap();
    assert_eq!((seen.status, seen.replicas, seen.ready), (WorkloadStatus::Running, Some(3), Some(3)));
    let before = tasks(&rig, &seen);
    let again = applied(&engine, &rig.mark(4, 1), &pods("nginx:1", 3)).await.unwrap();
    assert_eq!(
        (again.epoch, tasks(&rig, &again)),
        (4, before.clone()),
        "the record has another owner, and what runs is left alone"
    );
    let more = applied(&engine, &rig.mark(4, 2), &pods("nginx:1", 5)).await.unwrap();
    assert_eq!(more.ready, Some(5));
    let after = tasks(&rig, &more);
    assert!(before.iter().all(|task| after.contains(task)), "{before:?} {after:?}");
    let next = applied(&engine, &rig.mark(4, 3), &pods("nginx:2", 5)).await.unwrap();
    assert!(
        (next.ready, next.epoch) == (Some(5), 4)
            && tasks(&rig, &next).iter().all(|task| !after.contains(task)),
        "{next:?}"
    );
    assert_eq!(
        applied(&engine, &rig.mark(3, 4), &pods("nginx:3", 5)).await.unwrap_err().class(),
        Class::Refused,
        "an older owner"
    );
    let listed = engine.workloads(rig.desired.id).await.unwrap();
    assert_eq!(listed, std::slice::from_ref(&next));
    assert_eq!(engine.workload(next.id, &next.name).await.unwrap(), Some(next.clone()));
    assert_eq!(engine.workload(Uuid::from_u128(99).into(), &next.name).await.unwrap(), None);
    let other = DesiredWorkload { id: Uuid::from_u128(99).into(), ..pods("nginx:1", 1) };
    assert_eq!(
        applied(&engine, &rig.mark(4, 5), &other).await.unwrap_err().class(),
        Class::Refused,
        "the name is another one's"
    );
    withdrawn(&engine, &rig.mark(4, 5), &other).await.unwrap();
    assert_eq!(rig.there().0, 2, "the record and what runs");
    withdrawn(&engine, &rig.mark(4, 6), &pods("nginx:2", 5)).await.unwrap();
    withdrawn(&engine, &rig.mark(4, 6), &pods("nginx:2", 5)).await.unwrap();
    assert_eq!((rig.there().0, rig.there().3), (0, 0));
}

#[tokio::test]
async fn service_ports_apply_in_either_creation_order() {
    for service_first in [true, false] {
        let rig = Harness::new().await;
        let engine = rig.engine();
        let order =
            if service_first { [service(), pods("nginx:1", 2)] } else { [pods("nginx:1", 2), service()] };
        for desired in &order {
            applied(&engine, &rig.mark(3, 1), desired).await.unwrap();
        }
        let seen = applied(&engine, &rig.mark(3, 1), &service()).await.unwrap();
        assert_eq!(seen.status, WorkloadStatus::Running);
        assert!(seen.address.as_ref().is_some_and(|address| address.starts_with("agent-1:31")), "{seen:?}");
        withdrawn(&engine, &rig.mark(3, 2), &service()).await.unwrap();
        let listed = engine.workloads(rig.desired.id).await.unwrap();
        assert_eq!(
            listed.iter().map(|seen| seen.name.kind).collect::<Vec<_>>(),
            [WorkloadKind::ReplicationController]
        );
        let text = rig.backend.look(|world, _| format!("{:?}", world.marathon.apps()));
        assert!(!text.contains("jeroboam.service"), "{text}");
    }
}

#[tokio::test]
async fn pod_that_never_starts_reports_why() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let pod = workload(
        WorkloadKind::Pod,
        23,
        json!({"spec": {"containers": [{"name": "web", "image": "registry.invalid/web"}]}}),
    );
    let seen = applied(&engine, &rig.mark(3, 1), &pod).await.unwrap();
    assert!(
        seen.status == WorkloadStatus::Failed
            && seen.reason.as_ref().is_some_and(|words| words.contains("registry.invalid")),
        "{seen:?}"
    );
    let mended = workload(
        WorkloadKind::Pod,
        23,
        json!({"spec": {"containers": [{"name": "web", "image": "registry/web"}]}}),
    );
    let seen = applied(&engine, &rig.mark(3, 2), &mended).await.unwrap();
    assert_eq!(
        (seen.status, seen.host.as_deref(), rig.there().2),
        (WorkloadStatus::Running, Some("agent-1"), 1)
    );
}
