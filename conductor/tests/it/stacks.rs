//! Clusters of a provisioner like Heat: replacing masters, the IDs of node groups, and what a failed change
//! leaves behind.

use std::{collections::BTreeMap, time::Duration};

use drivers_core::Error;
use model::{
    Command,
    cluster::{Health, Status, obstacle::Obstacle},
    command::{ClusterResize, ClusterUpdate, HealthReport, MemberStarted, NodeGroupCreate},
    id::{ClusterId, NodeGroupId, OperationId},
    member,
    node::{self, Node},
    nodegroup::{self, NodeGroup},
    operation::{self, Failure, Kind, State},
    template::TemplateSpec,
};
use tokio::time::sleep;

use crate::{
    fixture::{Fixture, swarm},
    fleet::INSTANT,
    scripted::ScriptedFault,
};

const HEALING: [(&str, &str); 2] = [("auto_healing_enabled", "true"), ("auto_healing_after", "60")];

/// Starts creating a cluster with three masters (`server-1` to `server-3`) and one worker.
async fn begin(rig: &Fixture, labels: &[(&str, &str)]) -> (ClusterId, OperationId) {
    let mut member = rig.read(|view| member::query::by_number(view, rig.member()).unwrap().unwrap()).await;
    member.drivers.push(INSTANT.driver.to_owned());
    rig.done(Command::MemberStarted(MemberStarted { member })).await;
    let mut create = rig.rng.creation(
        INSTANT.driver,
        rig.template(TemplateSpec { coe: "kubernetes".to_owned(), ..swarm() }).await,
    );
    create.master_count = 3;
    create.spec.master_lb_enabled = true;
    create.spec.labels =
        labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    rig.begin_with(create).await
}

async fn cluster(labels: &[(&str, &str)]) -> (Fixture, ClusterId) {
    let rig = Fixture::new().await;
    let (id, operation) = begin(&rig, labels).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    (rig, id)
}

async fn nodes(rig: &Fixture, id: ClusterId) -> Vec<Node> {
    rig.read(|view| node::query::of_cluster(view, id).unwrap()).await
}

/// Returns the recorded server IDs in the order of the nodes' names.
async fn servers(rig: &Fixture, id: ClusterId) -> Vec<String> {
    let mut nodes = nodes(rig, id).await;
    nodes.sort_by(|one, other| one.name.cmp(&other.name));
    nodes.into_iter().map(|node| node.external_id.unwrap()).collect()
}

async fn groups(rig: &Fixture, id: ClusterId) -> Vec<NodeGroup> {
    rig.read(|view| nodegroup::query::of_cluster(view, id).unwrap()).await
}

async fn replace_master(rig: &Fixture, id: ClusterId, name: &str) -> OperationId {
    let group = Some(groups(rig, id).await[0].id);
    let operation = OperationId::new(rig.uuid());
    let resize = ClusterResize {
        id,
        group,
        node_count: 3,
        remove: vec![name.to_owned()],
        operation,
        ..ClusterResize::default()
    };
    rig.done(Command::ClusterResize(resize)).await;
    operation
}

async fn healings(rig: &Fixture, id: ClusterId) -> usize {
    let operations = rig.read(|view| operation::query::of_cluster(view, id, 100).unwrap()).await;
    operations.iter().filter(|operation| operation.kind() == Kind::ClusterHeal).count()
}

#[tokio::test(start_paused = true)]
async fn a_failed_master_is_healed_only_while_the_others_are_ready() {
    let (rig, id) = cluster(&HEALING).await;
    rig.outside.set_ready(id, "master-0", false);
    rig.outside.set_ready(id, "master-1", false);
    sleep(Duration::from_secs(600)).await;
    assert_eq!(healings(&rig, id).await, 0);
    rig.outside.set_ready(id, "master-0", true);
    sleep(Duration::from_secs(600)).await;
    assert_eq!(servers(&rig, id).await, ["server-1", "server-5", "server-3", "server-4"]);
    assert_eq!(
        (healings(&rig, id).await, rig.cluster(id).await.unwrap().status()),
        (1, Status::UpdateComplete)
    );
}

#[tokio::test(start_paused = true)]
async fn masters_that_the_provisioner_cannot_replace_are_left_alone_and_block_no_worker() {
    let (rig, id) = cluster(&HEALING).await;
    rig.outside.fleet(id, |fleet| fleet.profile.fixed_masters = true);
    let refused = rig.ended(replace_master(&rig, id, "master-1").await).await;
    assert_eq!(
        (refused.state(), refused.failure(), refused.steps.len()),
        (State::Failed, Failure::Refused, 0)
    );
    assert!(refused.reason.unwrap().contains("cannot admit a new one"));
    rig.outside.set_ready(id, "master-0", false);
    sleep(Duration::from_secs(300)).await;
    rig.outside.set_ready(id, "worker-0", false);
    sleep(Duration::from_secs(300)).await;
    assert_eq!(servers(&rig, id).await, ["server-1", "server-2", "server-3", "server-5"]);
    assert_eq!(healings(&rig, id).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_named_master_is_replaced_although_it_is_ready() {
    let (rig, id) = cluster(&[]).await;
    assert_eq!(rig.ended(replace_master(&rig, id, "server-2").await).await.state(), State::Succeeded);
    assert_eq!(servers(&rig, id).await, ["server-1", "server-5", "server-3", "server-4"]);
    assert_eq!(groups(&rig, id).await[0].status(), Status::UpdateComplete);
}

#[tokio::test(start_paused = true)]
async fn a_replacement_waits_for_a_master_whose_failure_was_not_recorded_yet() {
    let (rig, id) = cluster(&[]).await;
    rig.outside.set_ready(id, "master-2", false);
    let operation = replace_master(&rig, id, "master-0").await;
    sleep(Duration::from_secs(300)).await;
    assert_eq!(rig.outside.count("nodes.replace"), 0);
    rig.outside.set_ready(id, "master-2", true);
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!(servers(&rig, id).await, ["server-5", "server-2", "server-3", "server-4"]);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_names_magnums_auto_healer_is_polled_and_healed() {
    let (rig, id) =
        cluster(&[HEALING[0], HEALING[1], ("auto_healing_controller", "magnum-auto-healer")]).await;
    let health = async || rig.cluster(id).await.unwrap().observed.unwrap().health();
    let report = HealthReport { health: Some(Health::Unhealthy.into()), ..HealthReport::default() };
    let update = ClusterUpdate {
        id,
        health: Some(report),
        operation: OperationId::new(rig.uuid()),
        ..ClusterUpdate::default()
    };
    rig.done(Command::ClusterUpdate(update)).await;
    assert_eq!(health().await, Health::Unhealthy, "an agent's report is accepted");
    sleep(Duration::from_secs(100)).await;
    assert_eq!(health().await, Health::Healthy, "the next poll replaces it");
    rig.outside.set_ready(id, "worker-0", false);
    rig.until("the failure", |view| {
        let observed = model::cluster::query::by_id(view, id).unwrap().unwrap().observed.unwrap();
        (observed.health() == Health::Unhealthy).then_some(())
    })
    .await;
    sleep(Duration::from_secs(300)).await;
    assert_eq!((servers(&rig, id).await[3].as_str(), health().await), ("server-5", Health::Healthy));
}

#[tokio::test(start_paused = true)]
async fn a_node_group_has_its_stack_id_when_its_creation_completes() {
    let (rig, id) = cluster(&[]).await;
    let ids = async || {
        groups(&rig, id)
            .await
            .into_iter()
            .filter_map(|group| Some((group.name, group.backend_id?)))
            .collect::<BTreeMap<_, _>>()
    };
    let expected = |names: &[&str]| {
        names.iter().map(|name| ((*name).to_owned(), format!("stack-{name}"))).collect::<BTreeMap<_, _>>()
    };
    assert_eq!(ids().await, expected(&["default-worker"]));
    let group = NodeGroupId::new(rig.uuid());
    let operation = OperationId::new(rig.uuid());
    let group = NodeGroup {
        id: group,
        cluster: id,
        name: "gpu".to_owned(),
        role: "gpu".to_owned(),
        ..NodeGroup::default()
    };
    rig.done(Command::NodeGroupCreate(NodeGroupCreate { group, operation, warning: None })).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!(ids().await, expected(&["default-worker", "gpu"]));
    rig.outside.set_ready(id, "worker-0", false);
    sleep(Duration::from_secs(300)).await;
    assert_eq!(ids().await, expected(&["default-worker", "gpu"]), "polls keep them");
}

#[tokio::test(start_paused = true)]
async fn the_nodes_that_a_failed_resize_leaves_are_recorded() {
    let (rig, id) = cluster(&[]).await;
    rig.outside.script("provision.update", ScriptedFault::Fails(Error::Refused("quota exceeded".to_owned())));
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterResize(ClusterResize {
        id,
        node_count: 2,
        operation,
        ..ClusterResize::default()
    }))
    .await;
    assert_eq!(rig.ended(operation).await.state(), State::Failed);
    rig.outside.set_ready(id, "worker-1", false);
    sleep(Duration::from_secs(300)).await;
    let extra = nodes(&rig, id).await.into_iter().find(|node| node.name.as_deref() == Some("worker-1"));
    assert_eq!(extra.map(|node| node.not_ready), Some(true));
}

#[tokio::test(start_paused = true)]
async fn a_create_whose_api_is_unreachable_names_the_remedy() {
    let rig = Fixture::with(conductor::Settings { attempts: 2, ..conductor::Settings::default() }).await;
    (0..10).for_each(|_| {
        rig.outside.script("look", ScriptedFault::Fails(Error::Broken("no route to host".to_owned())))
    });
    let (id, operation) = begin(&rig, &[]).await;
    assert_eq!(rig.ended(operation).await.state(), State::Failed);
    let cluster = rig.cluster(id).await.unwrap();
    assert_eq!(cluster.status(), Status::CreateFailed);
    let reason = cluster.status_reason.unwrap();
    assert!(
        ["no route to host", "memory://", "master_lb_floating_ip_enabled=true"]
            .iter()
            .all(|part| reason.contains(part)),
        "{reason}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_obstacle_fails_a_change_before_any_node_is_touched() {
    let (rig, id) = cluster(&[]).await;
    let obstacle = Obstacle {
        reason: "server-1 is in ERROR".to_owned(),
        node: Some("server-1".to_owned()),
        ..Obstacle::default()
    };
    rig.outside.fleet(id, |fleet| fleet.obstacles.push(obstacle));
    let stopped = rig.ended(replace_master(&rig, id, "server-2").await).await;
    assert_eq!(
        (stopped.state(), stopped.reason.as_deref(), rig.outside.count("nodes.replace")),
        (State::Failed, Some("server-1 is in ERROR"), 0)
    );
    assert_eq!(rig.ended(replace_master(&rig, id, "server-1").await).await.state(), State::Succeeded);
}

#[tokio::test(start_paused = true)]
async fn a_step_records_why_it_is_waiting_once_per_reason() {
    let (rig, id) = cluster(&[]).await;
    let operation = OperationId::new(rig.uuid());
    let step = async || {
        rig.read(|view| operation::query::by_id(view, operation).unwrap().unwrap()).await.steps.pop().unwrap()
    };
    rig.outside.fleet(id, |fleet| fleet.stalled = Some(String::new()));
    rig.done(Command::ClusterResize(ClusterResize {
        id,
        node_count: 2,
        operation,
        ..ClusterResize::default()
    }))
    .await;
    for reason in ["waiting for a port", "waiting for a server"] {
        rig.outside.fleet(id, |fleet| fleet.stalled = Some(reason.to_owned()));
        sleep(Duration::from_secs(15)).await;
        let first = step().await;
        sleep(Duration::from_secs(60)).await;
        assert_eq!((first.progress.as_deref(), &step().await), (Some(reason), &first));
    }
    rig.outside.fleet(id, |fleet| fleet.stalled = None);
    assert_eq!((rig.ended(operation).await.state(), step().await.progress), (State::Succeeded, None));
}
