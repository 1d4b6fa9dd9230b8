//! Clusters of a provisioner like Heat: replacing masters, the IDs of node groups, and what a failed change leaves behind.

use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use drivers::{DesiredCluster, Error, Mark, ObservedNode, Pending, Progress, Provisioned, Provisioner, TaggedResource};
use model::{
    Command,
    cluster::{Health, Status, obstacle::Obstacle},
    command::{ClusterResize, ClusterUpdate, HealthReport, MemberStarted, NodeGroupCreate},
    id::{ClusterId, NodeGroupId, OperationId},
    member,
    node::{self, Node},
    nodegroup::{self, NodeGroup, ROLE_MASTER},
    operation::{self, Failure, Kind, State},
    template::TemplateSpec,
};
use tokio::time::sleep;

use crate::{
    fixture::{Fixture, swarm},
    scripted::{ScriptedBackend, ScriptedFault},
};

const HEALING: [(&str, &str); 2] = [("auto_healing_enabled", "true"), ("auto_healing_after", "60")];

/// The servers of the one cluster of a test.
#[derive(Debug, Default)]
pub(crate) struct Stack {
    servers: Vec<ObservedNode>,
    created: u32,
    /// Whether the masters cannot admit a new one.
    fixed_masters: bool,
    obstacles: Vec<Obstacle>,
    /// Says why updates do not finish, while they do not.
    stalled: Option<String>,
}

impl Stack {
    fn next_id(&mut self) -> String {
        self.created += 1;
        format!("server-{}", self.created)
    }

    fn grow(&mut self, group: &NodeGroup) {
        let present = self.servers.iter().filter(|server| server.group.as_ref() == Some(&group.name)).count();
        for index in present..usize::try_from(group.node_count).unwrap() {
            let (external_id, name, master) = (self.next_id(), format!("{}-{index}", group.role), group.role == ROLE_MASTER);
            self.servers.push(ObservedNode {
                external_id,
                name,
                group: Some(group.name.clone()),
                master,
                ready: true,
                ..Default::default()
            });
        }
    }
}

/// The provisioner of [`Stack`]. A replaced server keeps its name.
pub(crate) struct Stacks(pub(crate) ScriptedBackend);

impl Stacks {
    fn reconcile(&self, cluster: &DesiredCluster) {
        self.0.world(|world| cluster.groups.iter().for_each(|group| world.stack.grow(group)));
    }
}

fn with_group_ids(cluster: &DesiredCluster, provisioned: Provisioned) -> Provisioned {
    let workers = cluster.groups.iter().filter(|group| group.role != ROLE_MASTER);
    Provisioned { group_backend_ids: workers.map(|group| (group.name.clone(), format!("stack-{}", group.name))).collect(), ..provisioned }
}

#[async_trait]
impl Provisioner for Stacks {
    fn coes(&self) -> &[&'static str] {
        &["kubernetes"]
    }
    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        Ok(Provisioner::look(&self.0, cluster).await?.map(|provisioned| with_group_ids(cluster, provisioned)))
    }
    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.update(mark, cluster).await
    }
    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        if self.0.world(|world| world.stack.stalled.is_some()) {
            return Ok(Progress::Working { poll_after: Duration::from_secs(2) });
        }
        self.reconcile(cluster);
        Ok(match Provisioner::update(&self.0, mark, cluster).await? {
            Progress::Done(provisioned) => Progress::Done(with_group_ids(cluster, provisioned)),
            working => working,
        })
    }
    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Provisioner::delete(&self.0, mark, cluster).await
    }
    async fn obstacles(&self, _cluster: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
        Ok(self.0.world(|world| world.stack.obstacles.clone()))
    }
    async fn pending(&self, _cluster: &DesiredCluster, _kind: Kind) -> Result<Pending, Error> {
        Ok(Pending { description: self.0.world(|world| world.stack.stalled.clone()), join_token: None })
    }
    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        Ok(Vec::new())
    }
    async fn nodes(&self, _cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        Ok(Some(self.0.world(|world| world.stack.servers.clone())))
    }
    async fn replaces_masters(&self, _cluster: &DesiredCluster) -> Result<bool, Error> {
        Ok(!self.0.world(|world| world.stack.fixed_masters))
    }
    async fn replace_node(&self, mark: &Mark, _cluster: &DesiredCluster, node: &str) -> Result<Progress<()>, Error> {
        let node = node.to_owned();
        self.0
            .call("nodes.replace", mark.epoch, move |world| {
                if let Some(index) = world.stack.servers.iter().position(|server| server.external_id == node) {
                    let external_id = world.stack.next_id();
                    world.stack.servers[index] = ObservedNode { external_id, ready: true, ..world.stack.servers[index].clone() };
                }
                Ok(Progress::Done(()))
            })
            .await
    }
}

/// Starts creating a cluster with three masters (`server-1` to `server-3`) and one worker.
async fn begin(rig: &Fixture, labels: &[(&str, &str)]) -> (ClusterId, OperationId) {
    let mut member = rig.read(|view| member::query::by_number(view, rig.member()).unwrap().unwrap()).await;
    member.drivers.push("heat".to_owned());
    rig.done(Command::MemberStarted(MemberStarted { member })).await;
    let mut create = rig.rng.creation("heat", rig.template(TemplateSpec { coe: "kubernetes".to_owned(), ..swarm() }).await);
    (create.master_count, create.spec.master_lb_enabled) = (3, true);
    create.spec.labels = labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    rig.begin_with(create).await
}

async fn cluster(labels: &[(&str, &str)]) -> (Fixture, ClusterId) {
    let rig = Fixture::new().await;
    let (id, operation) = begin(&rig, labels).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    (rig, id)
}

fn set_ready(rig: &Fixture, name: &str, ready: bool) {
    rig.outside.world(|world| world.stack.servers.iter_mut().find(|server| server.name == name).unwrap().ready = ready);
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
    let (group, operation) = (Some(groups(rig, id).await[0].id), OperationId::new(rig.uuid()));
    let resize = ClusterResize { id, group, node_count: 3, remove: vec![name.to_owned()], operation, ..ClusterResize::default() };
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
    set_ready(&rig, "master-0", false);
    set_ready(&rig, "master-1", false);
    sleep(Duration::from_secs(600)).await;
    assert_eq!(healings(&rig, id).await, 0);
    set_ready(&rig, "master-0", true);
    sleep(Duration::from_secs(600)).await;
    assert_eq!(servers(&rig, id).await, ["server-1", "server-5", "server-3", "server-4"]);
    assert_eq!((healings(&rig, id).await, rig.cluster(id).await.unwrap().status()), (1, Status::UpdateComplete));
}

#[tokio::test(start_paused = true)]
async fn masters_that_the_provisioner_cannot_replace_are_left_alone_and_block_no_worker() {
    let (rig, id) = cluster(&HEALING).await;
    rig.outside.world(|world| world.stack.fixed_masters = true);
    let refused = rig.ended(replace_master(&rig, id, "master-1").await).await;
    assert_eq!((refused.state(), refused.failure(), refused.steps.len()), (State::Failed, Failure::Refused, 0));
    assert!(refused.reason.unwrap().contains("cannot admit a new one"));
    set_ready(&rig, "master-0", false);
    sleep(Duration::from_secs(300)).await;
    set_ready(&rig, "worker-0", false);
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
    set_ready(&rig, "master-2", false);
    let operation = replace_master(&rig, id, "master-0").await;
    sleep(Duration::from_secs(300)).await;
    assert_eq!(rig.outside.count("nodes.replace"), 0);
    set_ready(&rig, "master-2", true);
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!(servers(&rig, id).await, ["server-5", "server-2", "server-3", "server-4"]);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_names_magnums_auto_healer_is_polled_and_healed() {
    let (rig, id) = cluster(&[HEALING[0], HEALING[1], ("auto_healing_controller", "magnum-auto-healer")]).await;
    let health = async || rig.cluster(id).await.unwrap().observed.unwrap().health();
    let report = HealthReport { health: Some(Health::Unhealthy.into()), ..HealthReport::default() };
    let update = ClusterUpdate { id, health: Some(report), operation: OperationId::new(rig.uuid()), ..ClusterUpdate::default() };
    rig.done(Command::ClusterUpdate(update)).await;
    assert_eq!(health().await, Health::Unhealthy, "an agent's report is accepted");
    sleep(Duration::from_secs(100)).await;
    assert_eq!(health().await, Health::Healthy, "the next poll replaces it");
    set_ready(&rig, "worker-0", false);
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
    let ids =
        async || groups(&rig, id).await.into_iter().filter_map(|group| Some((group.name, group.backend_id?))).collect::<BTreeMap<_, _>>();
    let expected = |names: &[&str]| names.iter().map(|name| ((*name).to_owned(), format!("stack-{name}"))).collect::<BTreeMap<_, _>>();
    assert_eq!(ids().await, expected(&["default-worker"]));
    let (group, operation) = (NodeGroupId::new(rig.uuid()), OperationId::new(rig.uuid()));
    let group = NodeGroup { id: group, cluster: id, name: "gpu".to_owned(), role: "gpu".to_owned(), ..NodeGroup::default() };
    rig.done(Command::NodeGroupCreate(NodeGroupCreate { group, operation, warning: None })).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!(ids().await, expected(&["default-worker", "gpu"]));
    set_ready(&rig, "worker-0", false);
    sleep(Duration::from_secs(300)).await;
    assert_eq!(ids().await, expected(&["default-worker", "gpu"]), "polls keep them");
}

#[tokio::test(start_paused = true)]
async fn the_nodes_that_a_failed_resize_leaves_are_recorded() {
    let (rig, id) = cluster(&[]).await;
    rig.outside.script("provision.update", ScriptedFault::Fails(Error::Refused("quota exceeded".to_owned())));
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterResize(ClusterResize { id, node_count: 2, operation, ..ClusterResize::default() })).await;
    assert_eq!(rig.ended(operation).await.state(), State::Failed);
    set_ready(&rig, "worker-1", false);
    sleep(Duration::from_secs(300)).await;
    let extra = nodes(&rig, id).await.into_iter().find(|node| node.name.as_deref() == Some("worker-1"));
    assert_eq!(extra.map(|node| node.not_ready), Some(true));
}

#[tokio::test(start_paused = true)]
async fn a_create_whose_api_is_unreachable_names_the_remedy() {
    let rig = Fixture::with(conductor::Settings { attempts: 2, ..conductor::Settings::default() }).await;
    (0..10).for_each(|_| rig.outside.script("look", ScriptedFault::Fails(Error::Broken("no route to host".to_owned()))));
    let (id, operation) = begin(&rig, &[]).await;
    assert_eq!(rig.ended(operation).await.state(), State::Failed);
    let cluster = rig.cluster(id).await.unwrap();
    assert_eq!(cluster.status(), Status::CreateFailed);
    let reason = cluster.status_reason.unwrap();
    assert!(["no route to host", "memory://", "master_lb_floating_ip_enabled=true"].iter().all(|part| reason.contains(part)), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn an_obstacle_fails_a_change_before_any_node_is_touched() {
    let (rig, id) = cluster(&[]).await;
    let obstacle = Obstacle { reason: "server-1 is in ERROR".to_owned(), node: Some("server-1".to_owned()), ..Obstacle::default() };
    rig.outside.world(|world| world.stack.obstacles.push(obstacle));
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
    let step = async || rig.read(|view| operation::query::by_id(view, operation).unwrap().unwrap()).await.steps.pop().unwrap();
    rig.outside.world(|world| world.stack.stalled = Some(String::new()));
    rig.done(Command::ClusterResize(ClusterResize { id, node_count: 2, operation, ..ClusterResize::default() })).await;
    for reason in ["waiting for a port", "waiting for a server"] {
        rig.outside.world(|world| world.stack.stalled = Some(reason.to_owned()));
        sleep(Duration::from_secs(15)).await;
        let first = step().await;
        sleep(Duration::from_secs(60)).await;
        assert_eq!((first.progress.as_deref(), &step().await), (Some(reason), &first));
    }
    rig.outside.world(|world| world.stack.stalled = None);
    assert_eq!((rig.ended(operation).await.state(), step().await.progress), (State::Succeeded, None));
}
