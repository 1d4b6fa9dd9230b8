//! Workloads: unique names, queued operations and their results.

use model::{
    Class, Command, Ident, MemoryTables, Page, Scope,
    cluster_secrets::envelope::Envelope,
    command::*,
    id::{ClusterId, OperationId},
    operation::{self, Kind, State},
    record,
    weight::MAX_CLUSTER_WEIGHT,
    workload::{MANIFEST_MAX, Workload, WorkloadKind, WorkloadSpec, WorkloadStatus, query},
};

use crate::world::{PROJECT, World, actor, id, only_key, proposal};

/// A world with a complete cluster of kubernetes, and its owner's epoch.
fn begun() -> (World, ClusterId, u64) {
    let mut world = World::new();
    let member = world.join(1);
    let template = world.template(1, "kubernetes");
    let cluster = world.cluster(10, template);
    let epoch = world.assign(cluster, member, 1, 0);
    world.end(id(1_000_010), epoch, State::Succeeded).unwrap();
    (world, cluster, epoch)
}

fn spec(kind: WorkloadKind, name: &str) -> WorkloadSpec {
    let namespace = "default".to_owned();
    let manifest = format!("name: {name}");
    WorkloadSpec { kind: kind.into(), namespace, name: name.to_owned(), manifest, ..WorkloadSpec::default() }
}

/// A workload with the operation 1,000,000 + its number.
fn create(cluster: ClusterId, number: u128, spec: WorkloadSpec) -> Command {
    Command::WorkloadCreate(WorkloadCreate {
        id: id(number),
        cluster,
        spec,
        operation: id(1_000_000 + number),
        timeout_ms: 60_000,
        ..Default::default()
    })
}

fn delete(number: u128, operation: u128) -> Command {
    Command::WorkloadDelete(WorkloadDelete {
        id: id(number),
        expected_revision: 0,
        operation: id(operation),
        timeout_ms: 60_000,
    })
}

fn update(world: &World, number: u128, spec: WorkloadSpec, operation: u128) -> Command {
    let expected_revision = stored(world, number).unwrap().revision;
    Command::WorkloadUpdate(WorkloadUpdate {
        id: id(number),
        expected_revision,
        spec,
        operation: id(operation),
        timeout_ms: 60_000,
        ..Default::default()
    })
}

fn stored(world: &World, number: u128) -> Option<Workload> {
    query::by_id(&world.tables, id(number)).unwrap()
}

fn state(world: &World, operation: OperationId) -> State {
    operation::query::by_id(&world.tables, operation).unwrap().unwrap().state()
}

#[test]
fn a_name_is_taken_as_long_as_there_is_a_record() {
    let (mut world, cluster, epoch) = begun();
    world.done(create(cluster, 20, spec(WorkloadKind::Pod, "web")));
    assert_eq!(world.refused(create(cluster, 21, spec(WorkloadKind::Pod, "web"))).code, "name-taken");
    world.done(create(cluster, 22, spec(WorkloadKind::Service, "web")));
    let elsewhere = WorkloadSpec { namespace: "other".to_owned(), ..spec(WorkloadKind::Pod, "web") };
    world.done(create(cluster, 23, elsewhere));
    world.done(delete(20, 30));
    assert_eq!(world.refused(create(cluster, 21, spec(WorkloadKind::Pod, "web"))).code, "name-taken");
    world.end(id(30), epoch, State::Succeeded).unwrap();
    assert_eq!(stored(&world, 20), None);
    world.done(create(cluster, 21, spec(WorkloadKind::Pod, "web")));
}

#[test]
fn invalid_creates_are_refused() {
    let (mut world, cluster, _) = begun();
    let pod = || spec(WorkloadKind::Pod, "web");
    assert_eq!(world.refused(create(id(99), 20, pod())).code, "cluster-missing");
    assert_eq!(world.refused_as(actor("p2"), create(cluster, 20, pod())).0, Class::Missing);
    let swarm = world.template(2, "swarm");
    world.cluster(11, swarm);
    assert_eq!(world.refused(create(id(11), 20, pod())).code, "coe-unfit");
    assert_eq!(world.refused(create(cluster, 20, spec(WorkloadKind::Pod, ""))).code, "name-invalid");
    let large = WorkloadSpec { manifest: "x".repeat(MANIFEST_MAX + 1), ..pod() };
    assert_eq!(world.refused(create(cluster, 20, large)).code, "manifest-large");
    world.done(create(cluster, 20, pod()));
    assert_eq!(world.refused(create(cluster, 20, spec(WorkloadKind::Pod, "other"))).code, "workload-exists");
    let renamed = update(&world, 20, spec(WorkloadKind::Pod, "other"), 31);
    assert_eq!(world.refused(renamed).code, "workload-renamed");
}

#[test]
fn a_cluster_has_no_more_workloads_than_one_entry_can_delete() {
    let (mut world, cluster, _) = begun();
    let long = |name: &str, length: usize| WorkloadSpec {
        manifest: "x".repeat(length),
        ..spec(WorkloadKind::Pod, name)
    };
    let most = u128::from(MAX_CLUSTER_WEIGHT) / (MANIFEST_MAX as u128 + 4096);
    for number in 0..most {
        let create = create(cluster, 100 + number, long(&format!("w{number}"), MANIFEST_MAX));
        assert!(world.propose(&proposal(actor(PROJECT), create)).outcome.into_result().is_ok());
    }
    assert_eq!(world.refused(create(cluster, 20, long("more", MANIFEST_MAX))).code, "cluster-full");
    let same = update(&world, 100, long("w0", MANIFEST_MAX), 30);
    world.done(same);
    world.done(delete(101, 31));
    assert_eq!(
        world.refused(create(cluster, 20, long("more", MANIFEST_MAX))).code,
        "cluster-full",
        "it is still there"
    );
}

#[test]
fn failed_create_is_marked_and_failed_update_is_reverted() {
    let (mut world, cluster, epoch) = begun();
    world.done(create(cluster, 20, spec(WorkloadKind::Pod, "web")));
    world.end(id(1_000_020), epoch, State::Failed).unwrap();
    let failed = stored(&world, 20).unwrap();
    assert_eq!((failed.status(), failed.status_reason.as_deref()), (WorkloadStatus::Failed, Some("because")));
    let again = world.done(Command::OperationRetry(OperationRetry {
        operation: id(1_000_020),
        retry: id(31),
        secrets: None,
    }));
    assert_eq!(again.object, failed.id.bytes());
    let running = WorkloadObservation {
        id: id(20),
        status: WorkloadStatus::Running.into(),
        engine_id: Some("e".to_owned()),
        ..Default::default()
    };
    let seen = Some(Observation { cluster, epoch, workloads: vec![running], ..Observation::default() });
    let end = OperationEnd {
        operation: id(31),
        epoch,
        state: State::Succeeded.into(),
        seen,
        ..OperationEnd::default()
    };
    world.done(Command::OperationEnd(end));
    assert_eq!(stored(&world, 20).unwrap().status(), WorkloadStatus::Running);
    let changed = WorkloadSpec { manifest: "another".to_owned(), ..spec(WorkloadKind::Pod, "web") };
    let update = update(&world, 20, changed, 32);
    world.done(update);
    world.end(id(32), epoch, State::Failed).unwrap();
    let kept = stored(&world, 20).unwrap();
    assert_eq!((kept.status(), kept.status_reason.as_deref()), (WorkloadStatus::Running, Some("because")));
    assert_eq!((kept.spec.manifest.as_str(), kept.engine_id.as_deref()), ("another", Some("e")));
}

#[test]
fn a_refused_create_frees_the_name_unless_an_update_waits() {
    let (mut world, cluster, epoch) = begun();
    let refuse = |world: &mut World| {
        let state = State::Failed.into();
        let failure = operation::Failure::Refused.into();
        world.done(Command::OperationEnd(OperationEnd {
            operation: id(1_000_020),
            epoch,
            state,
            failure,
            ..OperationEnd::default()
        }));
    };
    world.done(create(cluster, 20, spec(WorkloadKind::Pod, "web")));
    refuse(&mut world);
    assert_eq!(stored(&world, 20), None);
    world.done(create(cluster, 21, spec(WorkloadKind::Pod, "web")));

    let (mut world, ..) = begun();
    world.done(create(cluster, 20, spec(WorkloadKind::Pod, "web")));
    world.done(update(&world, 20, spec(WorkloadKind::Pod, "web"), 30));
    refuse(&mut world);
    assert_eq!(stored(&world, 20).unwrap().status(), WorkloadStatus::Failed);
}

#[test]
fn a_stored_manifest_is_encrypted_only_as_it_was_read() {
    let (mut world, cluster, _) = begun();
    world.done(create(cluster, 20, spec(WorkloadKind::Pod, "web")));
    let envelope = Envelope { field: "f".to_owned(), ..Envelope::default() };
    let encrypt = |world: &World, data_key| {
        let Workload { id, revision: expected_revision, .. } = stored(world, 20).unwrap();
        let data_key = only_key("k", data_key).data_key;
        Command::SpecEncrypt(SpecEncrypt {
            object: id.bytes().to_vec(),
            expected_revision,
            data_key,
            envelope: envelope.clone(),
        })
    };
    let late = encrypt(&world, 1);
    world.done(update(&world, 20, spec(WorkloadKind::Pod, "web"), 30));
    assert_eq!(world.refused(late).class(), Class::Precondition);
    let before = stored(&world, 20).unwrap();
    world.done(encrypt(&world, 1));
    let spec =
        WorkloadSpec { manifest: String::new(), envelope: Some(envelope.clone()), ..before.spec.clone() };
    assert_eq!(stored(&world, 20).unwrap(), Workload { spec, ..before });
    assert_eq!(world.refused(encrypt(&world, 2)).code, "data-key-different");
}

#[test]
fn deletion_supersedes_the_queue_and_is_deduplicated() {
    let (mut world, cluster, epoch) = begun();
    world.done(create(cluster, 20, spec(WorkloadKind::Pod, "web")));
    let done = world.done(delete(20, 30));
    assert_eq!(world.done(delete(20, 31)).operation, done.operation);
    assert_eq!(state(&world, id(1_000_020)), State::Superseded);
    let update = update(&world, 20, spec(WorkloadKind::Pod, "web"), 32);
    assert_eq!(world.refused(update).code, "workload-deleting");
    world.end(id(30), epoch, State::Failed).unwrap();
    assert!(stored(&world, 20).unwrap().leaving, "it is still wanted gone");
    world.done(Command::OperationRetry(OperationRetry { operation: id(30), retry: id(33), secrets: None }));
    world.end(id(33), epoch, State::Succeeded).unwrap();
    assert_eq!(stored(&world, 20), None);
}

#[test]
fn workloads_are_deleted_with_their_cluster_or_listed_as_leftovers() {
    let (mut world, cluster, epoch) = begun();
    world.done(create(cluster, 20, spec(WorkloadKind::ReplicationController, "many")));
    let seen = WorkloadObservation {
        id: id(20),
        engine_id: Some("uid-1".to_owned()),
        replicas: Some(20),
        ..WorkloadObservation::default()
    };
    let observation = Observation { cluster, epoch, workloads: vec![seen], ..Observation::default() };
    assert_eq!(world.done(Command::Observe(Observe { observations: vec![observation] })).number, 1);
    let forced = ClusterDelete {
        id: cluster,
        expected_revision: 0,
        operation: id(40),
        force: true,
        deletes_volumes: false,
    };
    world.done(Command::ClusterDelete(forced));
    assert!(stored(&world, 20).unwrap().leaving);
    world.wait(operation::FORCE_TIMEOUT_MS + 1);
    world.done(Command::Expire(Expire { limit: 10 }));
    assert_eq!(stored(&world, 20), None);
    let left = operation::query::by_id(&world.tables, id(40)).unwrap().unwrap().left;
    assert!(left.iter().any(|left| left.what == "replication controller" && left.id == "uid-1"), "{left:?}");
}

#[test]
fn lists_are_of_one_kind() {
    let (mut world, cluster, _) = begun();
    for (number, kind, name) in
        [(20, WorkloadKind::Pod, "a"), (21, WorkloadKind::Service, "a"), (22, WorkloadKind::Pod, "b")]
    {
        world.done(create(cluster, number, spec(kind, name)));
    }
    let scope = Scope::Project(PROJECT);
    let names =
        |found: Vec<Workload>| found.into_iter().map(|workload| workload.spec.name).collect::<Vec<_>>();
    assert_eq!(names(query::list(&world.tables, WorkloadKind::Pod, scope, &Page::ALL).unwrap()), ["a", "b"]);
    assert_eq!(
        names(query::list(&world.tables, WorkloadKind::Pod, Scope::All, &Page::ALL).unwrap()),
        ["a", "b"]
    );
    assert_eq!(
        names(query::of_kind(&world.tables, cluster, WorkloadKind::Service, &Page::ALL).unwrap()),
        ["a"]
    );
    let stranger = Scope::Project("p2");
    assert!(query::list(&world.tables, WorkloadKind::Pod, stranger, &Page::ALL).unwrap().is_empty());
    let found =
        query::find(&world.tables, WorkloadKind::Pod, Some(cluster), Ident::Name("a"), scope).unwrap().one();
    assert_eq!(found.map(|workload| workload.id), Some(id(20)));
    assert!(
        query::find(&world.tables, WorkloadKind::Service, None, Ident::Name("b"), scope)
            .unwrap()
            .one()
            .is_none()
    );
    let kinds: Vec<Kind> = operation::query::open(&world.tables, cluster)
        .unwrap()
        .iter()
        .map(|operation| operation.kind())
        .collect();
    assert_eq!(kinds, [Kind::WorkloadCreate; 3]);
}

#[test]
fn corrupt_workloads_are_reported() {
    let (mut world, cluster, _) = begun();
    world.done(create(cluster, 20, spec(WorkloadKind::Pod, "a")));
    world.done(create(cluster, 21, spec(WorkloadKind::Pod, "b")));
    let damaged = |damage: &dyn Fn(&mut MemoryTables, Workload)| {
        let mut tables = world.tables.clone();
        let workload = query::by_id(&tables, id(20)).unwrap().unwrap();
        damage(&mut tables, workload);
        model::check::check(&tables).unwrap().join("; ")
    };
    let twice = damaged(&|tables, workload| {
        record::replace(
            tables,
            Some(&workload),
            &Workload { spec: spec(WorkloadKind::Pod, "b"), ..workload.clone() },
        );
    });
    assert!(twice.contains("has the name of another one"), "{twice}");
    let homeless = damaged(&|tables, workload| {
        record::replace(tables, Some(&workload), &Workload { cluster: id(99), ..workload.clone() });
    });
    assert!(homeless.contains("which is gone") && homeless.contains("of another cluster"), "{homeless}");
    let leaving = damaged(&|tables, workload| {
        record::replace(tables, Some(&workload), &Workload { leaving: true, ..workload.clone() });
    });
    assert!(leaving.contains("which is marked for deletion"), "{leaving}");
    let lost = damaged(&|tables, workload| record::delete(tables, &workload));
    assert!(lost.contains("waits for workload"), "{lost}");
}

#[test]
fn a_command_runs_in_a_pod_and_changes_no_record() {
    let (mut world, cluster, epoch) = begun();
    world.done(create(cluster, 20, spec(WorkloadKind::Pod, "a")));
    world.done(create(cluster, 21, spec(WorkloadKind::Service, "a")));
    world.end(id(1_000_020), epoch, State::Succeeded).unwrap();
    let before = stored(&world, 20);
    let execute = |number: u128, command: &str| WorkloadExecute {
        id: id(number),
        container: Some("c".to_owned()),
        command: command.to_owned(),
        operation: id(50),
        timeout_ms: 60_000,
    };
    assert_eq!(world.refused(Command::WorkloadExecute(execute(21, "ls"))).code, "kind-unfit");
    assert_eq!(world.refused(Command::WorkloadExecute(execute(20, ""))).code, "command-missing");
    let session = |number| Command::WorkloadSession(WorkloadSession { id: id(number) });
    assert_eq!(world.refused(session(21)).code, "kind-unfit");
    world.done(session(20));
    world.done(Command::WorkloadExecute(execute(20, "ls")));
    let operation = operation::query::by_id(&world.tables, id(50)).unwrap().unwrap();
    assert_eq!((operation.command.as_deref(), operation.pod_container.as_deref()), (Some("ls"), Some("c")));
    world.end(id(50), epoch, State::Unknown).unwrap();
    assert_eq!(stored(&world, 20), before);
    let again = Command::OperationRetry(OperationRetry { operation: id(50), retry: id(51), secrets: None });
    assert_eq!(world.refused(again).code, "execute-not-repeated");
}
