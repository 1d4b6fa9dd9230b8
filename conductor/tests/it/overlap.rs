//! Seeded histories of overlapping resizes, patches, group changes, upgrades, healing and owner changes.
//!
//! Every request that shrinks a group names a node, so any other node that disappears from a healthy group is
//! a wrong deletion.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use model::{
    Command,
    cluster::Status,
    command::{ClusterResize, ClusterUpgrade, NodeGroupCreate, NodeGroupDelete, NodeGroupUpdate},
    id::{ClusterId, NodeGroupId, OperationId, TemplateId},
    node,
    nodegroup::{self, DEFAULT_WORKER, NodeGroup},
    template::TemplateSpec,
};
use proptest::{
    prelude::Rng as _,
    test_runner::{RngAlgorithm, TestRng},
};
use tokio::time::sleep;

use crate::fixture::{Fixture, swarm};

const SEEDS: u8 = 24;
const REQUESTS: usize = 30;
const SAMPLE: Duration = Duration::from_millis(250);

/// The result that the accepted requests must have for one group.
#[derive(Debug, Default)]
struct Expected {
    size: u32,
    max: Option<u32>,
    /// The lowest size that was requested since the cluster was last idle, less the nodes that failed since.
    floor: u32,
}

struct History {
    rig: Fixture,
    rng: TestRng,
    cluster: ClusterId,
    groups: BTreeMap<String, Expected>,
    /// Every node that ever existed, with its group.
    existed: BTreeMap<String, String>,
    named: BTreeSet<String>,
    failed: BTreeSet<String>,
    upgraded: Option<(TemplateId, String)>,
    /// Requests that were merged with a running one, and requests that were queued.
    overlaps: (usize, usize),
    log: Vec<String>,
}

impl History {
    async fn start(seed: u8) -> Self {
        let rig = Fixture::new().await;
        // Failed nodes never come back here, and may be most of a cluster that has shrunk.
        let labels = [
            ("auto_healing_enabled", "true"),
            ("auto_healing_after", "0"),
            ("auto_healing_max_unhealthy", "3"),
        ];
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let (cluster, operation) = rig.begin_racks(6, labels.into()).await;
        rig.ended(operation).await;
        let mut history = Self {
            rig,
            rng: TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]),
            cluster,
            groups: [(DEFAULT_WORKER.to_owned(), Expected { size: 6, ..Expected::default() })].into(),
            existed: BTreeMap::new(),
            named: BTreeSet::new(),
            failed: BTreeSet::new(),
            upgraded: None,
            overlaps: (0, 0),
            log: vec![format!("seed {seed}")],
        };
        history.create_group().await;
        history.create_group().await;
        history.settle().await;
        history
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.rng.next_u32()).unwrap() % bound
    }

    fn operation(&self) -> OperationId {
        OperationId::new(self.rig.uuid())
    }

    async fn stored_groups(&self) -> Vec<NodeGroup> {
        self.rig.read(|view| nodegroup::query::of_cluster(view, self.cluster).unwrap()).await
    }

    async fn any_group(&mut self) -> NodeGroup {
        let mut groups = self.stored_groups().await;
        groups.retain(|group| self.groups.contains_key(&group.name));
        groups.swap_remove(self.below(groups.len()))
    }

    /// A recorded node of the group that exists, and has neither failed nor been named.
    async fn any_node(&mut self, group: &NodeGroup) -> Option<node::Node> {
        let mut nodes = self.rig.read(|view| node::query::of_cluster(view, self.cluster).unwrap()).await;
        let taken = |name: &String| self.named.contains(name) || self.failed.contains(name);
        nodes.retain(|node| {
            node.group.as_ref() == Some(&group.name) && !node.name.as_ref().is_some_and(taken)
        });
        (!nodes.is_empty()).then(|| nodes.swap_remove(self.below(nodes.len())))
    }

    /// Sends a request that must be accepted, whatever else is running.
    async fn accept(&mut self, command: Command) {
        let busy = self.rig.cluster(self.cluster).await.unwrap().operation.is_some();
        self.log.push(format!("{command:?}"));
        let outcome = self.rig.write(command).await.outcome.into_result();
        assert!(outcome.is_ok(), "{outcome:?} after {:#?}", self.log);
        match self.rig.cluster(self.cluster).await.unwrap().queued_operation {
            Some(_) => self.overlaps.1 += 1,
            None => self.overlaps.0 += usize::from(busy),
        }
    }

    async fn resize(&mut self, group: &NodeGroup, node_count: u32, remove: Vec<String>) {
        let expected = self.groups.get_mut(&group.name).unwrap();
        expected.size = node_count;
        expected.floor = expected.floor.min(node_count);
        let id = self.cluster;
        let group = Some(group.id);
        let operation = self.operation();
        self.accept(Command::ClusterResize(ClusterResize {
            id,
            group,
            node_count,
            remove,
            operation,
            ..ClusterResize::default()
        }))
        .await;
    }

    async fn remove_node(&mut self) {
        let group = self.any_group().await;
        let Some(node) = self.any_node(&group).await.filter(|_| group.node_count > 0) else { return };
        let name = node.name.unwrap();
        let index = name.rsplit('-').next().unwrap().trim_start_matches('0').to_owned();
        let entry =
            [node.external_id.unwrap(), name.clone(), index, node.id.to_string()][self.below(4)].clone();
        self.named.insert(name);
        for _ in 0..=self.below(2) {
            self.resize(&group, group.node_count - 1, vec![entry.clone()]).await;
        }
    }

    async fn grow(&mut self) {
        let group = self.any_group().await;
        let more = u32::try_from(self.below(2)).unwrap() + 1;
        self.resize(&group, group.node_count + more, Vec::new()).await;
    }

    async fn patch(&mut self) {
        let group = self.any_group().await;
        // Magnum refuses this, too.
        if group.status() == Status::CreateInProgress {
            return;
        }
        let max = Some(100 + self.rng.next_u32() % 100);
        self.groups.get_mut(&group.name).unwrap().max = max;
        let expected_revision = group.revision;
        let operation = self.operation();
        let group = NodeGroup { max_node_count: max, ..group };
        self.accept(Command::NodeGroupUpdate(NodeGroupUpdate {
            group,
            expected_revision,
            operation,
            warning: None,
        }))
        .await;
    }

    async fn create_group(&mut self) {
        let name = format!("group{}", self.log.len());
        self.groups.insert(name.clone(), Expected { size: 4, ..Expected::default() });
        let id = NodeGroupId::new(self.rig.uuid());
        let group = NodeGroup {
            id,
            cluster: self.cluster,
            name,
            role: "worker".to_owned(),
            node_count: 4,
            ..NodeGroup::default()
        };
        self.accept(Command::NodeGroupCreate(NodeGroupCreate {
            group,
            operation: self.operation(),
            warning: None,
        }))
        .await;
    }

    async fn delete_group(&mut self) {
        let group = self.any_group().await;
        if !group.is_default {
            self.groups.remove(&group.name);
            self.accept(Command::NodeGroupDelete(NodeGroupDelete {
                id: group.id,
                expected_revision: 0,
                operation: self.operation(),
            }))
            .await;
        }
    }

    /// As in Magnum, an upgrade is refused while the cluster is busy.
    async fn upgrade(&mut self) {
        let image = format!("image{}", self.log.len());
        let template = self.rig.template(TemplateSpec { image_id: image.clone(), ..swarm() }).await;
        let upgrade = ClusterUpgrade {
            id: self.cluster,
            template,
            max_batch_size: 4,
            operation: self.operation(),
            ..Default::default()
        };
        match self.rig.write(Command::ClusterUpgrade(upgrade)).await.outcome.into_result() {
            Ok(_) => {
                self.log.push(format!("upgrade to {image}"));
                self.upgraded = Some((template, image));
            }
            Err(refusal) => assert_eq!(refusal.code, "cluster-not-idle"),
        }
    }

    /// Fewer nodes fail than an upgrade's batch has, so an upgrade never has to wait for a healing.
    async fn fail_node(&mut self) {
        let group = self.any_group().await;
        let Some(name) =
            self.any_node(&group).await.and_then(|node| node.name).filter(|_| self.failed.len() < 3)
        else {
            return;
        };
        self.rig.outside.set_ready(self.cluster, &name, false);
        self.log.push(format!("{name} fails"));
        self.failed.insert(name);
    }

    /// Checks the nodes that exist now, and returns whether nothing is left to do.
    async fn sample(&mut self) -> bool {
        let idle = self.rig.cluster(self.cluster).await.unwrap().operation.is_none();
        let nodes = self.rig.outside.machines(self.cluster);
        self.existed.extend(nodes.iter().map(|node| (node.name.clone(), node.group.clone().unwrap())));
        let gone = || self.existed.iter().filter(|(name, _)| !nodes.iter().any(|node| node.name == **name));
        for (name, group) in gone() {
            let may_go = self.named.contains(name)
                || self.failed.contains(name)
                || !(self.groups.contains_key(group) || group == "default-master");
            assert!(may_go, "{name} was removed after {:#?}", self.log);
        }
        for (name, expected) in &mut self.groups {
            let size =
                u32::try_from(nodes.iter().filter(|node| node.group.as_ref() == Some(name)).count()).unwrap();
            // A failed node is removed before its replacement exists.
            let healing = self
                .failed
                .iter()
                .filter(|failed| failed.starts_with(&format!("{name}-")) && !idle)
                .count()
                .min(1);
            assert!(
                size + u32::try_from(healing).unwrap() >= expected.floor,
                "{name} has {size} nodes: {expected:?} after {:#?}",
                self.log
            );
            if idle {
                assert_eq!(size, expected.size, "{name} after {:#?}", self.log);
                expected.floor = size;
            }
        }
        idle && nodes.iter().all(|node| node.ready)
    }

    async fn settle(&mut self) {
        for _ in 0..4000 {
            if self.sample().await {
                return;
            }
            sleep(SAMPLE).await;
        }
        panic!("the cluster never settled after {:#?}", self.log);
    }

    async fn step(mut self) -> Self {
        match self.below(20) {
            0..=7 => self.remove_node().await,
            8..=10 => self.grow().await,
            11..=12 => self.patch().await,
            13 => self.create_group().await,
            14 => self.delete_group().await,
            15 => self.fail_node().await,
            16 => self.upgrade().await,
            17 => {
                self.settle().await;
                self.upgrade().await;
            }
            _ => {
                self.log.push("the owner dies".to_owned());
                self.rig = self.rig.crash().await;
            }
        }
        for _ in 0..[0, 1, 2, 8, 40][self.below(5)] {
            self.sample().await;
            sleep(SAMPLE).await;
        }
        self
    }

    async fn check_result(&mut self) {
        self.settle().await;
        let cluster = self.rig.cluster(self.cluster).await.unwrap();
        let nodes = self.rig.outside.machines(self.cluster);
        assert_eq!(
            cluster.status(),
            Status::UpdateComplete,
            "{:?} after {:#?}",
            cluster.status_reason,
            self.log
        );
        let wanted = |node: &drivers_core::ObservedNode| {
            node.master || self.groups.contains_key(node.group.as_ref().unwrap())
        };
        assert!(
            nodes.iter().all(|node| wanted(node) && !self.named.contains(&node.name)),
            "{nodes:?} after {:#?}",
            self.log
        );
        let stored = self.stored_groups().await.into_iter().filter(|group| group.role != "master");
        let stored: BTreeMap<_, _> = stored
            .map(|group| {
                (group.name.clone(), (group.node_count, group.max_node_count, group.status().idle()))
            })
            .collect();
        let expected =
            self.groups.iter().map(|(name, group)| (name.clone(), (group.size, group.max, true))).collect();
        assert_eq!(stored, expected, "{:#?}", self.log);
        if let Some((template, image)) = &self.upgraded {
            let mut default = nodes.iter().filter(|node| node.group.as_ref().unwrap().starts_with("default"));
            assert!(
                cluster.template_id == *template && default.all(|node| node.image.as_ref() == Some(image)),
                "{:#?}",
                self.log
            );
        }
    }
}

#[test]
fn overlapping_requests_remove_exactly_the_named_nodes_and_all_take_effect() {
    let mut merged = 0;
    let mut queued = 0;
    let mut named = 0;
    let mut healed = 0;
    for seed in 0..SEEDS {
        // A runtime of its own, or the members of earlier seeds would keep running.
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        let history = runtime.block_on(async {
            let mut history = History::start(seed).await;
            for _ in 0..REQUESTS {
                history = Box::pin(history.step()).await;
            }
            history.check_result().await;
            history
        });
        merged += history.overlaps.0;
        queued += history.overlaps.1;
        named += history.named.len();
        healed += history
            .rig
            .outside
            .gone(history.cluster)
            .iter()
            .filter(|name| history.failed.contains(*name))
            .count();
    }
    println!("{merged} requests merged, {queued} queued; {named} nodes named, {healed} failed nodes removed");
    assert!(
        merged > 100 && queued > 20 && named > 100 && healed > 5,
        "the histories are too tame: {merged} {queued} {named} {healed}"
    );
}
