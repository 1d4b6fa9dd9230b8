//! Lost responses, deployment locks, lost agents, credentials and TLS, against the mock Marathon.

use std::{sync::Arc, time::Duration};

use certificates::{CertificateAuthority, Request};
use drivers::Settings;
use drivers_core::{
    Access, Class, DesiredCluster, DesiredContainer, DesiredWorkload, Engine, Identity, Mark, NodeCoverage,
    ObservedWorkload, Phase, Provisioned, Registry, WorkloadName,
};
use model::{
    cluster::Health,
    container::ContainerStatus,
    id::OperationId,
    workload::{WorkloadKind, WorkloadStatus},
};
use serde_json::{Value, json};
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script, Tls, marathon::AgentState},
};
use uuid::Uuid;

use super::server::{applied, done, withdrawn};
use crate::swarm_mock::container;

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
            node_addresses: vec!["192.0.2.1".to_owned(), "192.0.2.2".to_owned()],
            epoch: None,
        };
        self.registry.connect(&self.desired, &provisioned).unwrap()
    }

    fn engine(&self) -> Arc<dyn Engine> {
        let address = self.backend.marathon();
        self.at(&address, &address)
    }

    /// Configures the mock as the server of the driver `marathon`, and returns the engine of a cluster on it.
    async fn attach(&mut self, server: drivers_marathon::Server) -> Arc<dyn Engine> {
        let address = self.backend.marathon();
        let server = drivers_marathon::Server { masters: vec![address.clone()], address, ..server };
        let marathon = Some(drivers_marathon::Settings { servers: [("lab".to_owned(), server)].into() });
        self.registry = drivers::registry(&Settings { marathon, ..Settings::default() }).unwrap();
        self.desired.driver = drivers_marathon::NAME.to_owned();
        let provisioner = self.registry.provisioner(&self.desired).unwrap();
        let provisioned = done(async || provisioner.create(&self.mark(1, 1), &self.desired).await).await;
        self.registry.connect(&self.desired, &provisioned.unwrap()).unwrap()
    }

    fn set_agent(&self, name: &str, state: AgentState) {
        self.backend.meddle(|world| world.marathon.master.agents.insert(name.to_owned(), state));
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
    ["agent-1", "agent-2"].iter().for_each(|name| rig.set_agent(name, AgentState::Disconnected));
    let stuck = engine.start(&rig.mark(3, 2), desired.id).await.unwrap_err();
    assert!(stuck.class() == Class::Busy && stuck.to_string().contains("not scheduled"), "{stuck}");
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
    rig.set_agent("agent-2", AgentState::Disconnected);
    let seen = rig.engine().look().await.unwrap();
    let nodes: Vec<_> = seen.nodes.iter().map(|node| (node.name.as_str(), node.ready)).collect();
    assert_eq!((nodes, seen.health), (vec![("agent-1", true), ("agent-2", false)], Some(Health::Unhealthy)));
    let error = rig.at(&rig.backend.marathon(), "127.0.0.1:1").look().await.unwrap_err();
    assert_eq!(error.class(), Class::Broken);
}

#[tokio::test]
async fn an_agent_that_mesos_no_longer_lists_makes_the_cluster_unhealthy() {
    let mut rig = Harness::new().await;
    assert_eq!(
        rig.engine().look().await.unwrap().coverage,
        NodeCoverage::Unknown,
        "the agents of earlier releases have no name"
    );
    rig.backend
        .meddle(|world| world.marathon.master.node_names.insert("agent-1".to_owned(), "minion-0".to_owned()));
    rig.set_agent("agent-2", AgentState::Unreachable);
    let seen = rig.engine().look().await.unwrap();
    assert_eq!(
        (seen.health, seen.coverage, &*seen.nodes[0].name),
        (Some(Health::Unhealthy), NodeCoverage::Workers, "minion-0")
    );
    assert!(seen.health_reason["agents"].starts_with("only 1 of 2"), "{seen:?}");

    // The agent of a deleted server stays unreachable, which matters only on the operator's Marathon.
    rig.set_agent("agent-3", AgentState::Active);
    assert_eq!(rig.engine().look().await.unwrap().health, Some(Health::Healthy));
    let seen = rig.attach(Default::default()).await.look().await.unwrap();
    assert_eq!((seen.health, seen.coverage), (Some(Health::Unhealthy), NodeCoverage::Unknown));
    assert!(seen.health_reason["agents"].starts_with("1 unreachable"), "{seen:?}");
}

#[tokio::test]
async fn a_container_on_an_unreachable_agent_runs_elsewhere_only_on_request() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let id = engine.create(&rig.mark(1, 1), &container()).await.unwrap().id;
    engine.start(&rig.mark(1, 2), id).await.unwrap();
    rig.set_agent("agent-1", AgentState::Unreachable);
    engine.keep_stopped(&rig.mark(1, 2), id).await.unwrap();
    assert_eq!(engine.container(id).await.unwrap().unwrap().status, ContainerStatus::Unknown);
    assert_eq!(engine.start(&rig.mark(1, 3), id).await.unwrap_err().class(), Class::State);
    let restarted = engine.reboot(&rig.mark(1, 4), id).await.unwrap();
    assert_eq!((restarted.status, restarted.address.as_deref()), (ContainerStatus::Running, Some("agent-2")));
}

#[tokio::test]
async fn only_a_start_that_chooses_an_agent_needs_the_master() {
    let rig = Harness::new().await;
    let id = rig.engine().create(&rig.mark(1, 1), &container()).await.unwrap().id;
    let without_master = rig.at(&rig.backend.marathon(), "127.0.0.1:1");
    assert_eq!(without_master.start(&rig.mark(1, 2), id).await.unwrap_err().class(), Class::Broken);
    let engine = rig.engine();
    engine.start(&rig.mark(1, 2), id).await.unwrap();
    assert_eq!(without_master.start(&rig.mark(1, 3), id).await.unwrap().status, ContainerStatus::Running);
    assert_eq!(without_master.stop(&rig.mark(1, 4), id).await.unwrap().status, ContainerStatus::Stopped);
}

#[tokio::test]
async fn a_start_corrects_the_backoff_of_an_earlier_release() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let created = engine.create(&rig.mark(1, 1), &container()).await.unwrap();
    put(&rig, &created.external_id, &json!({"backoffSeconds": 365 * 24 * 3600})).await;
    engine.start(&rig.mark(1, 2), created.id).await.unwrap();
    let app = rig.backend.look(|world, _| world.marathon.apps()[&created.external_id].clone());
    assert!(app.definition["backoffSeconds"].as_u64() < Some(248 * 24 * 3600));
}

#[tokio::test]
async fn at_the_limit_of_deployments_a_creation_waits_and_a_stuck_container_is_removed() {
    let rig = Harness::new().await;
    let engine = rig.engine();
    let id = engine.create(&rig.mark(1, 1), &container()).await.unwrap().id;
    let app = format!("/jeroboam/{}/container/{id}", rig.desired.id);
    put(&rig, &app, &json!({"instances": 1, "cpus": 1000})).await;
    rig.backend.meddle(|world| world.marathon.max_deployments = 1);
    let other = DesiredContainer { id: Uuid::from_u128(9).into(), ..container() };
    let error = engine.create(&rig.mark(1, 2), &other).await.unwrap_err();
    assert!(error.class() == Class::Busy && error.to_string().contains("deployments"), "{error}");
    engine.remove(&rig.mark(1, 3), id).await.unwrap();
    engine.create(&rig.mark(1, 2), &other).await.unwrap();
}

#[tokio::test]
async fn a_clusters_deletion_keeps_its_group_for_a_foreign_app() {
    let mut rig = Harness::new().await;
    rig.attach(Default::default()).await;
    let foreign =
        json!({"id": format!("/jeroboam/{}/other/app", rig.desired.id), "cmd": "true", "instances": 0});
    assert_eq!(rig.backend.happen("POST /v2/apps", &foreign), 201);
    let provisioner = rig.registry.provisioner(&rig.desired).unwrap();
    done(async || provisioner.delete(&rig.mark(2, 2), &rig.desired).await).await.unwrap();
    assert_eq!(rig.there().0, 1);
}

#[tokio::test]
async fn only_the_operators_master_may_redirect_to_its_leader() {
    let mut rig = Harness::new().await;
    let leader = Harness::new().await;
    let address = leader.backend.marathon().replace("http://", "");
    rig.backend.meddle(|world| world.marathon.master.leader = Some(address));
    assert_eq!(rig.engine().look().await.unwrap_err().class(), Class::Broken);
    assert!(leader.backend.look(|_, journal| journal.calls().is_empty()));
    assert_eq!(rig.attach(Default::default()).await.look().await.unwrap().nodes.len(), 2);
}

#[tokio::test]
async fn marathon_and_the_masters_each_get_only_their_own_password() {
    let mut rig = Harness::new().await;
    rig.backend.meddle(|world| {
        world.marathon.authorization = Some("Basic YTph".to_owned());
        world.marathon.master.authorization = Some("Basic Yjpi".to_owned());
    });
    let login = |word: &str| Identity::Password { user: word.to_owned(), password: word.to_owned() };
    let access = Access { authority: None, identity: login("a") };
    let server = drivers_marathon::Server { access, ..Default::default() };
    let error = rig.attach(server.clone()).await.look().await.unwrap_err();
    assert!(error.to_string().contains("master_user"), "{error}");
    assert_eq!(rig.backend.look(|world, _| world.marathon.master.last_authorization.clone()), "");
    let server = drivers_marathon::Server { master_identity: login("b"), ..server };
    rig.attach(server).await.look().await.unwrap();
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
