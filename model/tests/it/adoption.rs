//! Adopted clusters. After each command, `World` also checks that no cluster has an operation that its stage
//! forbids.

use model::{
    Class, Command,
    cluster::{
        Cluster, Status,
        adoption::{Adoption, HEAT, Need, Stage},
        change::Target,
        heal, query,
    },
    cluster_secrets::Encrypted,
    command::*,
    id::ClusterId,
    ledger::{self, LedgerRow},
    nodegroup::{self, DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup},
    operation::{self, State},
};
use proptest::prelude::*;

use crate::world::{World, actor, admin, cluster_spec, id, objects, secrets};

const CLUSTER: u128 = 7;
const MASTERS: u128 = 70;
const POOL: u128 = 72;

fn adopt(source: &str, workers: u32) -> ClusterAdopt {
    let group = |number, name: &str, role: &str, node_count| {
        let is_default = name != "pool";
        let name = name.to_owned();
        let role = role.to_owned();
        NodeGroup { id: id(number), name, role, node_count, is_default, ..NodeGroup::default() }
    };
    let implied_labels = [("auto_healing_enabled".to_owned(), "true".to_owned())].into();
    let cluster = Cluster {
        id: id(CLUSTER),
        project_id: "p1".to_owned(),
        template_id: id(1),
        coe: "kubernetes".to_owned(),
        driver: "openstack".to_owned(),
        status: Status::CreateComplete.into(),
        created_ms: 5,
        adoption: Some(Box::new(Adoption {
            source: source.to_owned(),
            implied_labels,
            ..Adoption::default()
        })),
        ..Cluster::default()
    };
    ClusterAdopt {
        cluster,
        groups: vec![
            group(MASTERS, DEFAULT_MASTER, "master", 3),
            group(71, DEFAULT_WORKER, "worker", workers),
            group(POOL, "pool", "worker", 1),
        ],
        secrets: secrets("k", 1, 1),
        provisioner: Encrypted { bytes: vec![1] },
        rows: vec![LedgerRow { name: format!("row-{workers}"), ..LedgerRow::default() }],
    }
}

fn hold(command: ClusterAdopt) -> Command {
    Command::ClusterAdopt(Box::new(command))
}

fn advance(stage: Stage, operation: u128) -> Command {
    Command::AdoptionMove(AdoptionMove { id: id(CLUSTER), stage: stage.into(), operation: id(operation) })
}

fn world() -> World {
    let mut world = World::new();
    world.template(1, "kubernetes");
    world.join(1);
    world
}

fn stored(world: &World) -> Option<Cluster> {
    query::by_id(&world.tables, id(CLUSTER)).unwrap()
}

fn stage(world: &World) -> Option<Stage> {
    stored(world).map(|cluster| cluster.adoption.unwrap().stage())
}

/// Every request of a tenant that starts an operation on the cluster.
fn requests(operation: u128, revision: u64) -> Vec<(Need, Command)> {
    let cluster: ClusterId = id(CLUSTER);
    let operation = id(operation);
    let resize = |group, node_count| {
        Command::ClusterResize(ClusterResize {
            id: cluster,
            group,
            node_count,
            operation,
            ..Default::default()
        })
    };
    let group = NodeGroup {
        id: id(73),
        cluster,
        name: "new".to_owned(),
        role: "worker".to_owned(),
        ..NodeGroup::default()
    };
    let target = Box::new(Target { master_count: 3, ..Target::default() });
    let change = ClusterChange {
        id: cluster,
        expected_revision: revision,
        operation,
        target,
        max_batch_size: 1,
        ..Default::default()
    };
    let upgrade =
        ClusterUpgrade { id: cluster, template: id(1), max_batch_size: 1, operation, ..Default::default() };
    vec![
        (Need::Workers, resize(None, 4)),
        (Need::Workers, resize(Some(id(POOL)), 2)),
        (
            Need::Workers,
            Command::ClusterUpdate(ClusterUpdate {
                id: cluster,
                node_count: Some(5),
                operation,
                ..Default::default()
            }),
        ),
        (Need::Whole, Command::NodeGroupCreate(NodeGroupCreate { group, operation, warning: None })),
        (
            Need::Whole,
            Command::NodeGroupDelete(NodeGroupDelete { id: id(POOL), operation, ..Default::default() }),
        ),
        (Need::Whole, Command::ClusterChange(change)),
        (Need::Whole, Command::ClusterUpgrade(upgrade)),
        (
            Need::Whole,
            Command::ClusterRotate(ClusterRotate {
                id: cluster,
                operation,
                secrets: Some(secrets("k", 1, 2)),
                ..Default::default()
            }),
        ),
        (
            Need::Deletion,
            Command::ClusterDelete(ClusterDelete { id: cluster, operation, ..Default::default() }),
        ),
        (
            Need::Deletion,
            Command::ClusterDelete(ClusterDelete {
                id: cluster,
                operation,
                force: true,
                ..Default::default()
            }),
        ),
    ]
}

#[test]
fn each_stage_accepts_exactly_its_requests() {
    use Stage::{Committed, Committing, Deletable, Managed, Returned, Returning};
    let paths: [(&str, &[Stage], &[Need]); 7] = [
        ("helm", &[], &[]),
        ("helm", &[Managed], &[Need::Workers]),
        ("helm", &[Managed, Committing], &[Need::Workers]),
        ("helm", &[Managed, Committing, Committed], &[Need::Workers, Need::Whole, Need::Deletion]),
        ("helm", &[Managed, Returning], &[]),
        ("helm", &[Returning, Returned], &[]),
        (HEAT, &[Deletable], &[Need::Deletion]),
    ];
    for (source, path, permitted) in paths {
        for number in 0..requests(1, 0).len() {
            let mut world = world();
            world.try_as(admin(), hold(adopt(source, 2))).unwrap();
            path.iter().for_each(|stage| drop(world.try_as(admin(), advance(*stage, 90)).unwrap()));
            let cluster = stored(&world).unwrap();
            assert_eq!(heal::policy(&cluster).is_some(), permitted.contains(&Need::Workers), "{path:?}");
            let (need, command) = requests(91, cluster.revision).swap_remove(number);
            assert_eq!(
                world.refused_as(actor("p2"), command.clone()).0,
                Class::Missing,
                "another project learns nothing"
            );
            let code = world.ask(command.clone()).err().map(|refusal| refusal.code);
            assert_eq!(
                code.as_deref(),
                (!permitted.contains(&need)).then_some("cluster-held"),
                "{path:?}: {command:?}"
            );
        }
    }
}

#[test]
fn only_a_held_cluster_gets_newer_records_and_no_other_is_overwritten() {
    let mut world = world();
    for workers in [2, 3] {
        world.try_as(admin(), hold(adopt("helm", workers))).unwrap();
    }
    assert_eq!(
        nodegroup::query::counts(&nodegroup::query::of_cluster(&world.tables, id(CLUSTER)).unwrap()).nodes,
        4
    );
    assert_eq!(
        Vec::from_iter(ledger::rows(&world.tables, id(CLUSTER), "").unwrap().into_iter().map(|row| row.name)),
        ["row-3"]
    );
    assert_eq!((stored(&world).unwrap().project_id.as_str(), stored(&world).unwrap().created_ms), ("p1", 5));

    let edits: [fn(&mut ClusterAdopt); 6] = [
        |command| command.cluster.project_id = "p2".to_owned(),
        |command| command.cluster.template_id = id(2),
        |command| command.groups.truncate(1),
        |command| command.groups[2].role = "master".to_owned(),
        |command| command.secrets = secrets("k", 2, 1),
        |command| command.cluster.id = id(8),
    ];
    for edit in edits {
        let mut command = adopt("helm", 4);
        let before = objects(&world.tables);
        edit(&mut command);
        assert!(world.try_as(admin(), hold(command)).is_err() && objects(&world.tables) == before);
    }
    world.try_as(admin(), advance(Stage::Managed, 90)).unwrap();
    assert_eq!(world.refused_as(admin(), hold(adopt("helm", 4))).1, "cluster-exists");

    let mut world = self::world();
    world.done(Command::ClusterCreate(cluster_spec(CLUSTER, id(1))));
    assert_eq!(world.refused_as(admin(), hold(adopt("helm", 4))).1, "cluster-exists");
    assert_eq!(world.refused_as(admin(), advance(Stage::Returning, 90)).1, "cluster-not-adopted");
}

fn end_operation(world: &mut World, state: State) {
    let Some(open) = stored(world).and_then(|cluster| cluster.operation) else { return };
    let owned = model::ownership::query::of(&world.tables, id(CLUSTER)).unwrap().unwrap().epoch;
    let epoch = if owned == 0 { world.assign(id(CLUSTER), 1, 1, 0) } else { owned };
    // Some operations cannot end in every state.
    drop(world.end(open, epoch, state));
}

#[test]
fn a_returned_cluster_can_be_adopted_again() {
    let mut world = world();
    for operation in [90, 91] {
        world.try_as(admin(), hold(adopt("helm", 2))).unwrap();
        for stage in [Stage::Managed, Stage::Returning, Stage::Returned, Stage::Returned] {
            world.try_as(admin(), advance(stage, operation)).unwrap();
        }
        end_operation(&mut world, State::Succeeded);
        assert_eq!(stored(&world), None);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, rng_seed: proptest::test_runner::RngSeed::Fixed(22), ..ProptestConfig::default() })]

    #[test]
    fn no_order_of_commands_undoes_a_commit_or_deletes_a_cluster_before_it(
        is_stack: bool,
        steps in proptest::collection::vec((0_usize..8, 0_usize..70), 1..40),
    ) {
        let (mut world, source) = (world(), if is_stack { HEAT } else { "helm" });
        for ((kind, choice), number) in steps.into_iter().zip(100..) {
            let (before, revision) = (stage(&world), stored(&world).map_or(0, |cluster| cluster.revision));
            let last = operation::query::of_cluster(&world.tables, id(CLUSTER), 1).unwrap().pop().map_or(id(1), |last| last.id);
            let deletes = vec![ClusterDelete { id: id(CLUSTER), operation: id(number), ..Default::default() }];
            match kind {
                _ if before.is_none() => drop(world.try_as(admin(), hold(adopt(source, 2))).unwrap()),
                0..=2 => drop(world.try_as(admin(), advance(Stage::ALL[choice % 7], number))),
                3 | 4 => drop(world.ask(requests(number, revision).swap_remove(choice % 10).1)),
                5 => end_operation(&mut world, if choice % 2 == 0 { State::Succeeded } else { State::Failed }),
                6 => drop(world.ask(Command::OperationRetry(OperationRetry { operation: last, retry: id(number), secrets: None }))),
                _ if choice % 2 == 0 => drop(world.ask(Command::ClustersDelete(ClustersDelete { deletes }))),
                _ => drop(world.try_as(admin(), hold(adopt(source, 3)))),
            }
            match (before, stage(&world)) {
                (Some(before), None) => prop_assert!(matches!(before, Stage::Committed | Stage::Deletable | Stage::Returned)),
                (Some(Stage::Committing | Stage::Committed), Some(after)) => prop_assert!(matches!(after, Stage::Committing | Stage::Committed)),
                (Some(Stage::Returning | Stage::Returned), Some(after)) => prop_assert!(!after.permits(Need::Workers)),
                (_, after) => prop_assert!(!is_stack || after.is_none_or(|after| !after.permits(Need::Workers))),
            }
        }
    }
}
