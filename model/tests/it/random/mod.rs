//! Property tests on random histories: replicas stay identical, invariants hold, and neither a refusal nor a
//! retry changes anything.

use model::{
    Actor, Command, Entry, IdempotencyKey, MemberId, MemoryTables, Origin, Proposal, apply,
    cluster::{Health, Observed},
    cluster_secrets::{Encrypted, Purpose, Secrets},
    command::*,
    container::ContainerSpec,
    federation::Federation,
    id::{Id, NodeGroupId, NodeId, OperationId, TemplateId},
    keypair::KeyPairSpec,
    member::Member,
    node::Node,
    nodegroup::NodeGroup,
    operation::{Leftover, Operation, State},
    template::TemplateSpec,
    workload::WorkloadSpec,
};
use proptest::prelude::*;
use prost::Message;

use crate::world::{cluster_spec, id, objects, only_key, secrets, trustor};

mod maintenance;

/// Few IDs, so that commands hit the same objects.
fn some<K: 'static>() -> impl Strategy<Value = Id<K>> {
    (1_u128..5).prop_map(id)
}

/// Usually an existing operation, sometimes a new one.
fn operation() -> impl Strategy<Value = u128> {
    prop_oneof![(1_u128..40), (1_000_001_u128..1_000_005)]
}

fn expected() -> impl Strategy<Value = u64> {
    prop_oneof![3 => Just(0), 1 => 1_u64..40]
}

/// An epoch or a revision; [`late_bind`] puts the present one in place of 0.
fn present() -> impl Strategy<Value = u64> {
    prop_oneof![6 => Just(0), 1 => 1_u64..40]
}

fn template_spec() -> impl Strategy<Value = TemplateSpec> {
    (
        "[ab]",
        prop_oneof![4 => Just("swarm"), 1 => Just("mesos"), 2 => Just("kubernetes")],
        any::<bool>(),
        any::<bool>(),
    )
        .prop_map(|(name, coe, public, hidden)| TemplateSpec {
            name,
            coe: coe.to_owned(),
            image_id: "i".to_owned(),
            public,
            hidden: hidden && public,
            ..TemplateSpec::default()
        })
}

fn member() -> impl Strategy<Value = Member> {
    (1_u64..4, 1_u64..4, prop_oneof![9 => Just(model::VERSION), 1 => 0..model::VERSION]).prop_map(
        |(number, incarnation, version_max)| Member { number, incarnation, version_max, ..Member::default() },
    )
}

/// A node of a default group or of none, possibly unready.
fn machine() -> impl Strategy<Value = Node> {
    let group = prop_oneof![4 => Just(Some("default-worker")), 1 => Just(Some("default-master")), 2 => Just(Some("a")), 1 => Just(None)];
    (some(), group, prop_oneof![2 => Just(false), 1 => Just(true)]).prop_map(|(id, group, not_ready)| Node {
        id,
        name: Some(format!("m{id}")),
        external_id: Some(format!("e{id}")),
        group: group.map(str::to_owned),
        master: group == Some("default-master"),
        not_ready,
        ..Node::default()
    })
}

fn observation() -> impl Strategy<Value = Observation> {
    let observed =
        proptest::option::of(("[xy]", proptest::option::of(0_i32..3)).prop_map(|(address, health)| {
            Observed {
                api_address: Some(address.clone()),
                node_addresses: vec![address],
                health,
                ..Observed::default()
            }
        }));
    let containers = proptest::collection::vec(
        (some(), 0_i32..6, proptest::option::of("[xy]")).prop_map(|(id, status, engine_id)| {
            ContainerObservation { id, status, reason: None, engine_id, ..Default::default() }
        }),
        0..3,
    );
    let nodes = proptest::collection::vec(machine(), 0..4);
    (some(), present(), observed, containers, nodes, any::<bool>()).prop_map(
        |(cluster, epoch, observed, containers, nodes, nodes_seen)| {
            let workloads = containers.iter().map(|seen| {
                let engine_id = seen.engine_id.clone();
                WorkloadObservation {
                    id: id(seen.id.uuid().as_u128()),
                    status: seen.status,
                    engine_id,
                    ..WorkloadObservation::default()
                }
            });
            let workloads = workloads.collect();
            let group_backend_ids =
                nodes.iter().filter_map(|node| Some((node.group.clone()?, "stack".to_owned()))).collect();
            Observation {
                cluster,
                epoch,
                observed,
                containers,
                nodes,
                nodes_seen,
                workloads,
                group_backend_ids,
            }
        },
    )
}

fn members() -> impl Strategy<Value = Command> {
    prop_oneof![
        4 => member().prop_map(|member| Command::MemberJoin(MemberJoin { member })),
        3 => member().prop_map(|member| Command::MemberStarted(MemberStarted { member })),
        1 => (1_u64..4, any::<bool>()).prop_map(|(member, draining)| Command::MemberDrain(MemberDrain { member, draining })),
        1 => (1_u64..4).prop_map(|member| Command::MemberRemove(MemberRemove { member })),
        1 => (1_u32..3).prop_map(|version| Command::RaiseVersion(RaiseVersion { version })),
        1 => prop_oneof![Just(0), 1_u64..40].prop_map(|fulfilled| Command::Balance(Balance { fulfilled })),
        8 => proptest::collection::vec((some(), 1_u64..4, 1_u64..4, present()), 1..4).prop_map(|list| {
            let assignments = list.into_iter().map(|(cluster, member, incarnation, expected_epoch)| Assignment {
                cluster, member, incarnation, expected_epoch, reason: 0,
            });
            Command::Assign(Assign { assignments: assignments.collect(), term: 0 })
        }),
        1 => (some(), present(), 0..8).prop_map(|(cluster, epoch, reason)| Command::Release(Release { cluster, epoch, reason })),
        1 => (some(), 0_u64..4).prop_map(|(cluster, member)| Command::Pin(Pin { cluster, member })),
    ]
}

fn templates() -> impl Strategy<Value = Command> {
    prop_oneof![
        4 => (some(), template_spec()).prop_map(|(id, spec)| Command::TemplateCreate(TemplateCreate { id, spec })),
        2 => (some(), present(), template_spec()).prop_map(|(id, expected_revision, spec)| {
            Command::TemplateUpdate(TemplateUpdate { id, expected_revision, spec })
        }),
        1 => (some(), expected()).prop_map(|(id, expected_revision)| Command::TemplateDelete(TemplateDelete { id, expected_revision })),
        1 => (some(), "[vb]").prop_map(|(id, kind)| Command::NodeCreate(NodeCreate { node: Node { id, kind: Some(kind), ..Node::default() } })),
        1 => (some(), present(), "[vb]").prop_map(|(id, expected_revision, kind)| {
            Command::NodeUpdate(NodeUpdate { node: Node { id, kind: Some(kind), ..Node::default() }, expected_revision })
        }),
        1 => some().prop_map(|id| Command::NodeDelete(NodeDelete { id, expected_revision: 0 })),
        1 => (0_u32..3, proptest::option::of(any::<bool>())).prop_map(|(hard_limit, create)| {
            Command::QuotaSet(QuotaSet { project_id: "p1".to_owned(), resource: "Cluster".to_owned(), hard_limit, create })
        }),
        1 => Just(Command::QuotaDelete(QuotaDelete { project_id: "p1".to_owned(), resource: "Cluster".to_owned() })),
    ]
}

/// A cluster that heals failed nodes without delay.
fn healing(number: u128, template: TemplateId, secrets: Option<Secrets>) -> Command {
    let mut create = cluster_spec(number, template);
    create.secrets = secrets;
    create.spec.labels = [("auto_healing_enabled", "true"), ("auto_healing_after", "0")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    Command::ClusterCreate(create)
}

/// One of the default groups of the first clusters, or none.
fn group() -> impl Strategy<Value = Option<NodeGroupId>> {
    proptest::option::weighted(0.3, (2_000_002_u128..2_000_008).prop_map(id))
}

/// Rolling operations.
fn rolling() -> impl Strategy<Value = Command> {
    prop_oneof![
        3 => (some(), group(), 0_u32..4, 0_u32..3, proptest::option::of(some()), operation()).prop_map(|(cluster, group, node_count, max_batch_size, named, operation)| {
            let named: Option<NodeId> = named;
            // A batch size of 2 also names a node by an index that was never observed.
            let remove = named.map(|named| named.to_string()).into_iter().chain((max_batch_size == 2 && node_count < 2).then(|| "7".to_owned())).collect();
            Command::ClusterResize(ClusterResize { id: cluster, expected_revision: 0, group, node_count, remove, max_batch_size, operation: id(operation) })
        }),
        3 => (some(), some(), group(), 0_u32..3, operation()).prop_map(|(cluster, template, group, max_batch_size, operation)| {
            Command::ClusterUpgrade(ClusterUpgrade { id: cluster, expected_revision: 0, template, group, max_batch_size, operation: id(operation), ..ClusterUpgrade::default() })
        }),
        1 => (some(), expected(), operation()).prop_map(|(cluster, expected_revision, operation)| {
            Command::ClusterRotate(ClusterRotate { id: cluster, expected_revision, operation: id(operation), ..ClusterRotate::default() })
        }),
        2 => (some(), encrypted(), operation()).prop_map(|(cluster, secrets, operation)| {
            Command::ClusterRotate(ClusterRotate { id: cluster, operation: id(operation), secrets: Some(secrets), ..ClusterRotate::default() })
        }),
        3 => (some(), present(), some(), operation()).prop_map(|(cluster, epoch, node, operation)| {
            Command::ClusterHeal(ClusterHeal { id: cluster, epoch, node, operation: id(operation) })
        }),
        1 => (operation(), any::<bool>()).prop_map(|(operation, paused)| Command::OperationPause(OperationPause { operation: id(operation), paused })),
    ]
}

/// Usually complete and under the common data key; half have a trustor.
fn encrypted() -> impl Strategy<Value = Secrets> {
    let by = prop_oneof![8 => Just("k"), 1 => Just("l")];
    let authorities = prop_oneof![5 => Just(3_usize), 4 => Just(1), 1 => 0_usize..3];
    (by, prop_oneof![5 => Just(1_u8), 1 => Just(2)], 0_u8..9, authorities, any::<bool>()).prop_map(
        |(by, data_key, mark, authorities, delegates)| {
            let mut secrets = secrets(by, data_key, mark);
            secrets.authorities.truncate(authorities);
            secrets.trustor = delegates.then(|| trustor(mark));
            secrets
        },
    )
}

/// Secrets without CAs.
fn bare() -> impl Strategy<Value = Option<Secrets>> {
    proptest::option::of(encrypted().prop_map(|secrets| Secrets { authorities: Vec::new(), ..secrets }))
}

fn key_pairs() -> impl Strategy<Value = Command> {
    prop_oneof![
        3 => (some(), some(), bare(), any::<bool>()).prop_map(|(id, cluster, secrets, private)| {
            let private_key = private.then(|| Encrypted { bytes: vec![1] });
            let spec = KeyPairSpec { name: Some("n".to_owned()), private_key, ..KeyPairSpec::default() };
            Command::KeyPairCreate(KeyPairCreate { id, cluster, spec, secrets })
        }),
        1 => (some(), expected()).prop_map(|(id, expected_revision)| Command::KeyPairDelete(KeyPairDelete { id, expected_revision })),
        1 => ("[kl]", some(), 0_u64..40, 1_u8..3, 0_usize..4).prop_map(|(by, cluster, expected_revision, data_key, count)| {
            let anew = |purpose: Purpose| Reencrypted { field: purpose.field(), encrypted: Encrypted { bytes: vec![2] } };
            let secrets = Purpose::ALL.into_iter().take(count).map(anew).collect();
            Command::SecretsReseal(SecretsReseal { cluster, expected_revision, data_key: only_key(&by, data_key).data_key, secrets })
        }),
        1 => (some(), 0_u64..40, 0_u32..3)
            .prop_map(|(cluster, expected_revision, days)| Command::CaExpiryWarning(CaExpiryWarning { cluster, expected_revision, days })),
        1 => ("[kl]", "[kl]", some(), 1_u8..3).prop_map(|(from, to, cluster, data_key)| {
            let data_keys = vec![Rewrapped { generation: 0, cluster, data_key: only_key(&to, data_key).data_key }];
            Command::SecretsRotate(SecretsRotate { from, to, data_keys })
        }),
    ]
}

/// Additional node groups, with few IDs and names so that they collide.
fn groups() -> impl Strategy<Value = Command> {
    let spec =
        |(id, cluster, name, min_node_count, max_node_count): (_, _, String, u32, Option<u32>)| NodeGroup {
            id,
            cluster,
            name,
            role: "worker".to_owned(),
            node_count: 1,
            min_node_count,
            max_node_count,
            ..NodeGroup::default()
        };
    let wished = move || (some(), some(), "[ab]", 0_u32..3, proptest::option::of(0_u32..3)).prop_map(spec);
    prop_oneof![
        4 => (wished(), operation()).prop_map(|(group, operation)| {
            Command::NodeGroupCreate(NodeGroupCreate { group, operation: id(operation), warning: None })
        }),
        2 => (wished(), present(), operation()).prop_map(|(group, expected_revision, operation)| {
            Command::NodeGroupUpdate(NodeGroupUpdate { group, expected_revision, operation: id(operation), warning: None })
        }),
        2 => (some(), expected(), operation()).prop_map(|(group, expected_revision, operation)| {
            Command::NodeGroupDelete(NodeGroupDelete { id: group, expected_revision, operation: id(operation) })
        }),
        2 => (some(), expected(), operation(), bare()).prop_map(|(cluster, expected_revision, operation, secrets)| {
            Command::ClusterCredentials(ClusterCredentials { id: cluster, expected_revision, operation: id(operation), secrets })
        }),
        1 => (some(), some(), proptest::collection::vec(some(), 0..3), present(), 0_i32..3).prop_map(|(number, host, members, expected_revision, change)| {
            let federation = Federation { id: number, name: "f".to_owned(), host, members, ..Federation::default() };
            Command::FederationSet(FederationSet { federation, expected_revision, change })
        }),
    ]
}

fn workload_spec() -> impl Strategy<Value = WorkloadSpec> {
    (0_i32..3, "[ab]", "[mn]").prop_map(|(kind, name, manifest)| WorkloadSpec {
        kind,
        namespace: "default".to_owned(),
        name,
        manifest,
        ..WorkloadSpec::default()
    })
}

fn workloads() -> impl Strategy<Value = Command> {
    prop_oneof![
        4 => (some(), some(), workload_spec(), operation()).prop_map(|(workload, cluster, spec, operation)| {
            Command::WorkloadCreate(WorkloadCreate { id: workload, cluster, spec, operation: id(operation), timeout_ms: 50, ..Default::default() })
        }),
        2 => (some(), present(), workload_spec(), operation()).prop_map(|(workload, expected_revision, spec, operation)| {
            Command::WorkloadUpdate(WorkloadUpdate { id: workload, expected_revision, spec, operation: id(operation), timeout_ms: 50, ..Default::default() })
        }),
        2 => (some(), operation()).prop_map(|(workload, operation)| {
            Command::WorkloadDelete(WorkloadDelete { id: workload, expected_revision: 0, operation: id(operation), timeout_ms: 50 })
        }),
        1 => (some(), operation()).prop_map(|(workload, operation)| {
            let command = "ls".to_owned();
            Command::WorkloadExecute(WorkloadExecute { id: workload, container: None, command, operation: id(operation), timeout_ms: 50 })
        }),
    ]
}

fn clusters() -> impl Strategy<Value = Command> {
    prop_oneof![
        4 => (1_u128..5, some(), proptest::option::of(encrypted())).prop_map(|(number, template, secrets)| healing(number, template, secrets)),
        2 => (some(), expected(), proptest::option::of(0_u32..4), any::<bool>(), operation()).prop_map(|(cluster, expected_revision, node_count, well, operation)| {
            let health = well.then(|| HealthReport { health: Some(Health::Healthy.into()), ..HealthReport::default() });
            let rollback = (operation % 2 == 0).then(|| id(operation + 1));
            Command::ClusterUpdate(ClusterUpdate { id: cluster, expected_revision, node_count, health, operation: id(operation), rollback })
        }),
        1 => (some(), expected(), operation(), any::<bool>()).prop_map(|(cluster, expected_revision, operation, force)| {
            Command::ClusterDelete(ClusterDelete { id: cluster, expected_revision, operation: id(operation), force, deletes_volumes: false })
        }),
        1 => (some(), some(), expected(), operation()).prop_map(|(one, other, expected_revision, operation)| {
            let delete = |cluster, expected_revision, operation| ClusterDelete { id: cluster, expected_revision, operation: id(operation), force: false, deletes_volumes: false };
            let deletes = vec![delete(one, expected_revision, operation), delete(other, 0, operation + 10)];
            Command::ClustersDelete(ClustersDelete { deletes })
        }),
        1 => operation().prop_map(|operation| Command::OperationCancel(OperationCancel { operation: id(operation) })),
        3 => (operation(), 40_u128..50, bare()).prop_map(|(operation, retry, secrets)| {
            Command::OperationRetry(OperationRetry { operation: id(operation), retry: id(retry), secrets })
        }),
        1 => (some(), 0_i32..9).prop_map(|(cluster, status)| {
            Command::ClusterReset(ClusterReset { id: cluster, status, reason: "by hand".to_owned() })
        }),
        4 => (some(), some(), operation(), proptest::option::of(0_u32..2)).prop_map(|(container, cluster, operation, host_port)| {
            let ports = Vec::from_iter(host_port.map(|host_port| model::container::Port { host_port, ..Default::default() }));
            let spec = ContainerSpec { name: "k".to_owned(), image: "i".to_owned(), ports, ..ContainerSpec::default() };
            Command::ContainerCreate(ContainerCreate { id: container, cluster, spec, operation: id(operation), timeout_ms: 50, ..Default::default() })
        }),
        1 => (some(), present(), "[ab]").prop_map(|(container, expected_revision, name)| {
            Command::ContainerUpdate(ContainerUpdate { id: container, expected_revision, spec: ContainerSpec { name, ..ContainerSpec::default() }, ..Default::default() })
        }),
        2 => rollouts(),
        4 => (some(), 3_i32..12, operation()).prop_map(|(container, kind, operation)| {
            Command::ContainerAct(ContainerAct { id: container, kind, operation: id(operation), timeout_ms: 50, command: Some("ls".to_owned()) })
        }),
    ]
}

fn rollouts() -> impl Strategy<Value = Command> {
    prop_oneof![
        2 => (some(), present(), operation(), 0_u32..4, 1_u32..3).prop_map(|(container, expected_revision, operation, host_port, replicas)| {
            let ports = vec![model::container::Port { host_port, ..Default::default() }];
            let restart_policy = model::container::RestartPolicy::Always.into();
            let spec = ContainerSpec { version: host_port.into(), replicas: Some(replicas), ports, restart_policy, ..ContainerSpec::default() };
            let target = ContainerCreate { id: container, spec, operation: id(operation), timeout_ms: 50, ..Default::default() };
            Command::ContainerRollout(ContainerRollout { expected_revision, target })
        }),
        1 => (some(), present(), operation()).prop_map(|(container, epoch, operation)| {
            Command::ContainerHeal(ContainerHeal { id: container, epoch, operation: id(operation), timeout_ms: 50 })
        }),
    ]
}

/// Usually no leftovers.
fn left() -> impl Strategy<Value = (Vec<Leftover>, bool)> {
    let thing = Leftover { what: "network".to_owned(), name: "n".to_owned(), id: "1".to_owned() };
    (
        prop_oneof![4 => Just(Vec::new()), 1 => Just(vec![thing])],
        prop_oneof![6 => Just(false), 1 => Just(true)],
    )
}

fn reports() -> impl Strategy<Value = Command> {
    let seen = || proptest::option::weighted(0.3, observation());
    prop_oneof![
        4 => (operation(), present(), "[st]", prop_oneof![3 => Just(false), 1 => Just(true)], any::<bool>()).prop_map(|(operation, epoch, name, goes_on, batch)| {
            Command::StepBegin(StepBegin { operation: id(operation), epoch, name, target: "t".to_owned(), effect_ms: 9, goes_on, batch, progress: batch.then(|| "waiting".to_owned()) })
        }),
        4 => (operation(), present(), "[st]", 0_i32..5, seen(), proptest::option::of(0_i32..7), left()).prop_map(|(operation, epoch, name, outcome, seen, ends, (left, leftovers_unknown))| {
            let delegated = (name == "t").then(DelegatedTrust::default);
            Command::StepEnd(StepEnd { operation: id(operation), epoch, name, outcome, seen, ends, left, leftovers_unknown, failure: outcome, pause_ms: 7, delegated, ..StepEnd::default() })
        }),
        4 => (operation(), present(), prop_oneof![4 => Just(1), 1 => 0_i32..6], seen()).prop_map(|(operation, epoch, state, seen)| {
            Command::OperationEnd(OperationEnd { operation: id(operation), epoch, state, seen, ..OperationEnd::default() })
        }),
        2 => proptest::collection::vec(observation(), 1..3).prop_map(|observations| Command::Observe(Observe { observations })),
        1 => (0_u32..4).prop_map(|limit| Command::Expire(Expire { limit })),
        1 => (some(), present()).prop_map(|(cluster, epoch)| {
            Command::HealthLapse(HealthLapse { clusters: vec![Lapsed { cluster, epoch, reason: "r".to_owned() }] })
        }),
    ]
}

fn sinks() -> impl Strategy<Value = Command> {
    let name =
        || prop_oneof![4 => Just("file"), 2 => Just("web"), 1 => Just("no name")].prop_map(str::to_owned);
    prop_oneof![
        3 => name().prop_map(|name| Command::SinkOpen(SinkOpen { name })),
        5 => (name(), present(), 0_u64..60, 0_u64..2).prop_map(|(name, from, to, term)| {
            Command::SinkAdvance(SinkAdvance { name, term, from, to, records: 1 })
        }),
        1 => name().prop_map(|name| Command::SinkClose(SinkClose { name })),
        1 => (999_u64..1_002, 999_u64..1_002).prop_map(|(keep, backlog)| Command::EventsKeep(EventsKeep { keep, backlog })),
    ]
}

#[derive(Clone, Debug)]
struct Submitted {
    command: Command,
    actor: Actor,
    origin: Option<Origin>,
    key: Option<IdempotencyKey>,
    pause_ms: u64,
}

fn asked() -> impl Strategy<Value = Submitted> {
    // Without boxes, the tree of values nearly fills the stack.
    let command = prop_oneof![
        2 => members().boxed(),
        2 => templates().boxed(),
        3 => clusters().boxed(),
        3 => rolling().boxed(),
        2 => groups().boxed(),
        5 => reports().boxed(),
        1 => sinks().boxed(),
        1 => key_pairs().boxed(),
        2 => workloads().boxed(),
        4 => maintenance::commands().boxed(),
    ];
    let limit = proptest::option::weighted(0.2, 0_u32..3);
    let actor = (prop_oneof![8 => Just("p1"), 1 => Just("p2")], any::<bool>(), limit).prop_map(
        |(project, all_projects, default_quota)| Actor {
            default_quota,
            project_id: project.to_owned(),
            user_id: "u".to_owned(),
            request_id: "r".to_owned(),
            all_projects,
            ..Actor::default()
        },
    );
    let origin = proptest::option::weighted(
        0.5,
        (1_u64..4, 1_u64..3, 1_u64..9).prop_map(|(member, incarnation, sequence)| Origin {
            member,
            incarnation,
            sequence,
        }),
    );
    let key = proptest::option::weighted(
        0.2,
        ("[ab]", 0_u8..2).prop_map(|(key, digest)| IdempotencyKey { key, digest: vec![digest] }),
    );
    let pause = prop_oneof![8 => 0_u64..5, 1 => 40_u64..80, 1 => Just(24 * 60 * 60 * 1000)];
    (command, actor, origin, key, pause).prop_map(|(command, actor, origin, key, pause_ms)| Submitted {
        command,
        actor,
        origin,
        key,
        pause_ms,
    })
}

/// Small numbers select an open operation, so most reports target one.
fn aim(tables: &MemoryTables, operation: &mut OperationId) {
    let open: Vec<Operation> =
        model::record::all(tables).unwrap().into_iter().filter(Operation::open).collect();
    let number = usize::try_from(operation.uuid().as_u128()).unwrap();
    if number < 30
        && let Some(one) = open.get(number % open.len().max(1))
    {
        *operation = one.id;
    }
}

/// Small numbers select a failed operation, so most retries target one.
fn aim_failed(tables: &MemoryTables, operation: &mut OperationId) {
    let again = |operation: &Operation| {
        matches!(operation.state(), State::Failed | State::Cancelled | State::Unknown)
    };
    let mut failed: Vec<Operation> = model::record::all(tables).unwrap().into_iter().filter(again).collect();
    failed.sort_by_key(|operation| std::cmp::Reverse(operation.accepted));
    let number = usize::try_from(operation.uuid().as_u128()).unwrap();
    if number < 30
        && let Some(one) = failed.get(number % failed.len().max(1))
    {
        *operation = one.id;
    }
}

/// Usually selects an unready node for healing.
fn aim_failing(tables: &MemoryTables, heal: &mut ClusterHeal) {
    let failing =
        model::node::query::of_cluster(tables, heal.id).unwrap().into_iter().find(|node| node.not_ready);
    if let Some(node) = failing {
        heal.node = node.id;
    }
}

/// Replaces small numbers with current values, as an owner or client would after reading the state.
fn late_bind(tables: &MemoryTables, command: &mut Command) {
    match command {
        Command::StepBegin(step) => aim(tables, &mut step.operation),
        Command::StepEnd(step) => aim(tables, &mut step.operation),
        Command::OperationEnd(end) => aim(tables, &mut end.operation),
        Command::OperationCancel(cancel) => aim(tables, &mut cancel.operation),
        Command::OperationPause(pause) => aim(tables, &mut pause.operation),
        Command::OperationRetry(retry) => aim_failed(tables, &mut retry.operation),
        _ => maintenance::late_bind(tables, command),
    }
    let incarnation = |number| {
        model::member::query::by_number(tables, MemberId(number))
            .unwrap()
            .map_or(1, |member| member.incarnation)
    };
    let epoch = |cluster| {
        model::ownership::query::of(tables, cluster).unwrap().map_or(0, |ownership| ownership.epoch)
    };
    let of_operation = |operation| {
        model::operation::query::by_id(tables, operation).unwrap().map(|operation| operation.cluster)
    };
    let bind = |place: &mut u64, cluster: Option<_>| {
        if *place == 0 {
            *place = cluster.map_or(0, epoch);
        }
    };
    let bind_seen = |seen: &mut Option<Observation>, cluster: Option<_>| {
        if let (Some(seen), Some(cluster)) = (seen, cluster) {
            seen.cluster = cluster;
            bind(&mut seen.epoch, Some(cluster));
        }
    };
    match command {
        Command::Assign(assign) => assign.assignments.iter_mut().for_each(|one| {
            bind(&mut one.expected_epoch, Some(one.cluster));
            if one.incarnation < 3 {
                one.incarnation = incarnation(one.member);
            }
        }),
        Command::ClusterHeal(heal) => {
            bind(&mut heal.epoch, Some(heal.id));
            aim_failing(tables, heal);
        }
        Command::Release(release) => bind(&mut release.epoch, Some(release.cluster)),
        Command::StepBegin(step) => bind(&mut step.epoch, of_operation(step.operation)),
        Command::StepEnd(step) => {
            bind(&mut step.epoch, of_operation(step.operation));
            bind_seen(&mut step.seen, of_operation(step.operation));
        }
        Command::OperationEnd(end) => {
            bind(&mut end.epoch, of_operation(end.operation));
            bind_seen(&mut end.seen, of_operation(end.operation));
        }
        Command::Observe(observe) => {
            observe.observations.iter_mut().for_each(|seen| bind(&mut seen.epoch, Some(seen.cluster)))
        }
        Command::HealthLapse(lapse) => {
            lapse.clusters.iter_mut().for_each(|lapsed| bind(&mut lapsed.epoch, Some(lapsed.cluster)))
        }
        Command::SinkAdvance(advance) if advance.from == 0 => {
            let present = model::sink::query::by_name(tables, &advance.name).unwrap();
            advance.from = present.map_or(0, |sink| sink.cursor);
            advance.to += advance.from;
        }
        Command::TemplateUpdate(update) if update.expected_revision == 0 => {
            let present = model::template::query::by_id(tables, update.id).unwrap();
            update.expected_revision = present.map_or(0, |template| template.revision);
        }
        Command::NodeGroupUpdate(update) if update.expected_revision == 0 => {
            let present = model::nodegroup::query::by_id(tables, update.group.id).unwrap();
            update.expected_revision = present.map_or(0, |group| group.revision);
        }
        Command::FederationSet(set) if set.expected_revision == 0 => {
            let present = model::federation::query::by_id(tables, set.federation.id).unwrap();
            set.expected_revision = present.map_or(0, |federation| federation.revision);
        }
        Command::NodeUpdate(update) if update.expected_revision == 0 => {
            let present = model::node::query::by_id(tables, update.node.id).unwrap();
            update.expected_revision = present.map_or(0, |node| node.revision);
        }
        _ => late_bind_workloads(tables, command),
    }
}

fn late_bind_workloads(tables: &MemoryTables, command: &mut Command) {
    match command {
        Command::ContainerUpdate(update) if update.expected_revision == 0 => {
            let present = model::container::query::by_id(tables, update.id).unwrap();
            update.expected_revision = present.map_or(0, |container| container.revision);
        }
        Command::ContainerRollout(ContainerRollout { expected_revision, target }) => {
            let present = model::container::query::by_id(tables, target.id).unwrap().unwrap_or_default();
            target.cluster = present.cluster;
            *expected_revision += present.revision;
        }
        Command::ContainerHeal(heal) if heal.epoch == 0 => {
            let cluster =
                model::container::query::by_id(tables, heal.id).unwrap().unwrap_or_default().cluster;
            heal.epoch =
                model::ownership::query::of(tables, cluster).unwrap().map_or(0, |ownership| ownership.epoch);
        }
        Command::WorkloadUpdate(update) if update.expected_revision == 0 => {
            let present = model::workload::query::by_id(tables, update.id).unwrap();
            update.expected_revision = present.map_or(0, |workload| workload.revision);
        }
        _ => {}
    }
}

fn start() -> Vec<Command> {
    let member = |incarnation| {
        Command::MemberJoin(MemberJoin {
            member: Member { incarnation, version_max: model::VERSION, ..Member::default() },
        })
    };
    let template = |number: u128, coe: &str| {
        let spec = TemplateSpec {
            name: "a".to_owned(),
            coe: coe.to_owned(),
            public: true,
            ..TemplateSpec::default()
        };
        Command::TemplateCreate(TemplateCreate { id: id(number), spec })
    };
    let assignment =
        |number| Assignment { cluster: id(number), member: 1, incarnation: 1, expected_epoch: 0, reason: 0 };
    let assign = Command::Assign(Assign { assignments: vec![assignment(1), assignment(2)], term: 0 });
    vec![
        member(1),
        member(2),
        Command::RaiseVersion(RaiseVersion { version: model::VERSION }),
        template(1, "swarm"),
        template(2, "kubernetes"),
        healing(1, id(1), None),
        healing(2, id(2), None),
        assign,
    ]
}

#[derive(Default)]
struct Pair {
    left: MemoryTables,
    right: MemoryTables,
    index: u64,
    at_ms: u64,
    done: usize,
    refused: usize,
}

impl Pair {
    fn apply(&mut self, proposal: &Proposal) -> Result<model::Applied, TestCaseError> {
        self.index += 1;
        self.at_ms += 1;
        let payload = proposal.encode_to_vec();
        let entry = Entry { index: self.index, term: 1, at_ms: self.at_ms, payload: &payload };
        crate::golden::record(&entry);
        let applied =
            apply(&mut self.left, &entry).map_err(|fault| TestCaseError::fail(fault.to_string()))?;
        let other = apply(&mut self.right, &entry).map_err(|fault| TestCaseError::fail(fault.to_string()))?;
        prop_assert_eq!(&applied, &other);
        prop_assert!(self.left == self.right, "the rows differ");
        let wrong = model::check::check(&self.left).unwrap();
        prop_assert!(wrong.is_empty(), "after {proposal:?}: {wrong:?}");
        Ok(applied)
    }

    fn step(&mut self, asked: Submitted) -> Result<(), TestCaseError> {
        let Submitted { mut command, actor, origin, key, pause_ms } = asked;
        self.at_ms += pause_ms;
        late_bind(&self.left, &mut command);
        let proposal = Proposal {
            origin,
            actor: Some(actor),
            key,
            wall_ms: 5,
            min_version: model::version::needed(&command),
            command: Some(command),
        };
        let before = objects(&self.left);
        let applied = self.apply(&proposal)?;
        let refused = applied.outcome.clone().into_result().is_err();
        if refused {
            prop_assert!(applied.changes.is_empty());
            prop_assert!(objects(&self.left) == before, "a refusal changed something: {proposal:?}");
            self.refused += 1;
        } else {
            self.done += 1;
        }
        self.retry(&proposal, &applied)
    }

    /// Applies the commands that may share an entry as one. Their results must be those of separate entries,
    /// apart from the indexes.
    fn bundle(&mut self, asked: Vec<Submitted>) -> Result<(), TestCaseError> {
        let mut subjects = std::collections::BTreeSet::new();
        let mut encoded = Vec::new();
        for Submitted { mut command, actor, origin, key, .. } in asked {
            late_bind(&self.left, &mut command);
            if model::bundle::subject(&command).is_some_and(|subject| subjects.insert(*subject)) {
                encoded
                    .push(Proposal { origin, key, ..crate::world::proposal(actor, command) }.encode_to_vec());
            }
        }
        if encoded.is_empty() {
            return Ok(());
        }
        // No command was drawn with a revision that high.
        self.index += 1000;
        let payload = model::bundle::pack(encoded.iter().map(Vec::as_slice));
        let entry = Entry { index: self.index, term: 1, at_ms: self.at_ms, payload: &payload };
        crate::golden::record(&entry);
        let result = |applied: model::Applied| {
            (
                applied
                    .outcome
                    .into_result()
                    .map(|done| (done.object, done.operation))
                    .map_err(|refusal| refusal.code),
                applied.changes,
            )
        };
        let mut together = Vec::new();
        let mut apart = Vec::new();
        let mut report = |payload: &[u8], applied| {
            apart.push(result(
                apply(&mut self.right, &Entry { index: entry.index + apart.len() as u64, payload, ..entry })
                    .unwrap(),
            ));
            together.push(result(applied));
        };
        model::apply_all(&mut self.left, &entry, &mut report).unwrap();
        prop_assert_eq!(together, apart);
        prop_assert_eq!(objects(&self.left).len(), objects(&self.right).len());
        prop_assert_eq!(model::check::check(&self.left).unwrap(), Vec::<String>::new());
        self.right.clone_from(&self.left);
        Ok(())
    }

    /// Repeat the proposal, if it can be deduplicated.
    fn retry(&mut self, proposal: &Proposal, applied: &model::Applied) -> Result<(), TestCaseError> {
        let forgets = matches!(proposal.command, Some(Command::MemberRemove(_)));
        if forgets
            || (proposal.origin.is_none()
                && (proposal.key.is_none() || applied.outcome.clone().into_result().is_err()))
        {
            return Ok(());
        }
        let before = objects(&self.left);
        let again = self.apply(proposal)?;
        if again.indeterminate {
            prop_assert!(again.outcome.into_result().is_err() && again.changes.is_empty());
            return Ok(());
        }
        prop_assert_eq!(&again.outcome, &applied.outcome);
        prop_assert!(again.changes.is_empty());
        prop_assert!(objects(&self.left) == before, "a retry changed something: {proposal:?}");
        Ok(())
    }
}

/// The number of cases: `PROPTEST_CASES`, or a default for routine runs.
fn config() -> ProptestConfig {
    let cases = std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok());
    ProptestConfig { cases: cases.unwrap_or(192), ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn replicas_stay_equal_and_invariants_hold(script in proptest::collection::vec(asked(), 1..80)) {
        #[cfg(feature = "faults")]
        model::planted::arm().unwrap();
        let mut pair = Pair::default();
        for command in start() {
            let actor = Actor { project_id: "p1".to_owned(), ..Actor::default() };
            pair.step(Submitted { command, actor, origin: None, key: None, pause_ms: 0 })?;
        }
        for asked in script.clone() {
            pair.step(asked)?;
        }
        for asked in script.chunks(20) {
            pair.bundle(asked.to_vec())?;
        }
        prop_assert!(pair.done + pair.refused > 6);
    }
}
