//! Changes, snapshots, restores and the version catalog. The conductor's tests cover the waves of fleet
//! upgrades.

use model::{
    Class, Command,
    catalog::Support,
    cluster::{self, Cluster, Status, change::Target},
    command::*,
    nodegroup,
    operation::State,
    snapshot::{self, Contents, Trigger},
};

use crate::world::{World, cluster_create, id};

fn cluster(world: &World) -> Cluster {
    cluster::query::by_id(&world.tables, id(10)).unwrap().unwrap()
}

fn change(world: &World, operation: u128, edit: impl FnOnce(&mut Target)) -> Command {
    let mut target =
        Box::new(Target::of(&cluster(world), &nodegroup::query::of_cluster(&world.tables, id(10)).unwrap()));
    edit(&mut target);
    let expected_revision = cluster(world).revision;
    let operation = id(operation);
    Command::ClusterChange(ClusterChange {
        id: id(10),
        expected_revision,
        operation,
        target,
        max_batch_size: 1,
        ..ClusterChange::default()
    })
}

fn report(world: &World, number: u128, epoch: u64, progress: SnapshotProgress) -> SnapshotReport {
    let attempts = snapshot::by_id(&world.tables, id(10), id(number)).unwrap().unwrap().attempts;
    let contents = Some(Contents::default());
    let error = Some("no space".to_owned());
    SnapshotReport {
        cluster: id(10),
        snapshot: id(number),
        epoch,
        attempts,
        progress: progress.into(),
        contents,
        error,
    }
}

fn take(world: &mut World, number: u128, (trigger, epoch): (Trigger, u64), end: SnapshotProgress) {
    world.done(Command::SnapshotCreate(SnapshotCreate {
        cluster: id(10),
        snapshot: id(number),
        trigger: trigger.into(),
    }));
    for progress in [SnapshotProgress::Beginning, end] {
        world.done(Command::SnapshotReport(report(world, number, epoch, progress)));
    }
}

fn in_state(world: &World, state: snapshot::State) -> Vec<u128> {
    let all = snapshot::of_cluster(&world.tables, id(10)).unwrap().into_iter();
    all.filter(|snapshot| snapshot.state() == state).map(|snapshot| snapshot.id.uuid().as_u128()).collect()
}

#[test]
fn a_change_is_stored_only_when_it_succeeds_and_keeps_a_queued_resize() {
    let mut world = World::new();
    let (_, epoch) = world.ready();
    let edit = |target: &mut Target| {
        (target.spec.flavor_id, target.master_count, target.spec.name) = (Some("large".into()), 3, "x".into())
    };
    let before = cluster(&world).wanted;
    let stale = change(&world, 3, edit);
    assert_eq!(world.refused(change(&world, 1, |target| target.master_count = 2)).class(), Class::Invalid);
    world.done(change(&world, 1, edit));
    world.end(id(1), epoch, State::Failed).unwrap();
    assert_eq!((cluster(&world).status(), cluster(&world).wanted), (Status::UpdateFailed, before.clone()));
    assert_eq!(world.refused(stale).class(), Class::Precondition);

    world.done(Command::OperationRetry(OperationRetry {
        operation: id(1),
        retry: id(2),
        ..OperationRetry::default()
    }));
    world.done(Command::ClusterResize(ClusterResize {
        id: id(10),
        node_count: 7,
        operation: id(4),
        ..ClusterResize::default()
    }));
    [2, 4].into_iter().for_each(|operation| drop(world.end(id(operation), epoch, State::Succeeded).unwrap()));
    let groups = nodegroup::query::of_cluster(&world.tables, id(10)).unwrap();
    assert_eq!(
        (groups[0].node_count, groups[1].node_count, groups[1].flavor_id.as_deref()),
        (3, 7, Some("large"))
    );
    assert_eq!(
        (cluster(&world).status(), cluster(&world).wanted.name),
        (Status::UpdateComplete, before.name)
    );
}

#[test]
fn failures_displace_no_good_snapshot_and_neither_does_retention_during_its_restore() {
    let mut world = World::new();
    let (_, epoch) = world.ready();
    take(&mut world, 1, (Trigger::Manual, epoch), SnapshotProgress::Stored);
    (2..=8).for_each(|number| take(&mut world, number, (Trigger::Schedule, epoch), SnapshotProgress::Stored));
    (20..30)
        .for_each(|number| take(&mut world, number, (Trigger::Schedule, epoch), SnapshotProgress::Failed));
    assert_eq!(
        (in_state(&world, snapshot::State::Ready).len(), in_state(&world, snapshot::State::Failed)),
        (8, vec![29, 28, 27])
    );

    let restore = |number| {
        Command::ClusterRestore(ClusterRestore {
            zone: None,
            id: id(10),
            expected_revision: 0,
            operation: id(1),
            snapshot: id(number),
        })
    };
    assert_eq!(
        [29, 99].map(|number| world.refused(restore(number)).class()),
        [Class::Conflict, Class::Missing]
    );
    world.done(restore(2));
    assert_eq!(
        world.refused(Command::SnapshotDelete(SnapshotDelete { cluster: id(10), snapshot: id(2) })).class(),
        Class::Conflict
    );
    (9..=10)
        .for_each(|number| take(&mut world, number, (Trigger::Schedule, epoch), SnapshotProgress::Stored));
    assert_eq!(in_state(&world, snapshot::State::Ready), [10, 9, 8, 7, 6, 5, 4, 2, 1]);
}

#[test]
fn a_report_needs_the_current_epoch_and_attempt_and_a_deleted_cluster_leaves_no_record() {
    let mut world = World::new();
    let (_, former) = world.ready();
    take(&mut world, 1, (Trigger::Manual, former), SnapshotProgress::Beginning);
    let late = report(&world, 1, former, SnapshotProgress::Stored);
    let member = world.join(1);
    let epoch = world.assign(id(10), member, 1, former);
    assert_eq!(world.refused(Command::SnapshotReport(late.clone())).class(), Class::Stale);
    assert_eq!(
        world.refused(Command::SnapshotReport(SnapshotReport { epoch, attempts: 1, ..late.clone() })).class(),
        Class::Conflict
    );

    world.done(Command::ClusterDelete(ClusterDelete {
        id: id(10),
        operation: id(1),
        force: true,
        expected_revision: 0,
        deletes_volumes: false,
    }));
    assert_eq!(
        world.refused(Command::SnapshotReport(SnapshotReport { epoch, ..late })).class(),
        Class::Conflict
    );
    assert_eq!(snapshot::unfinished(&world.tables, 9).unwrap().len(), 1);
    world.end(id(1), epoch, State::Succeeded).unwrap();
    assert_eq!(snapshot::of_cluster(&world.tables, id(10)).unwrap(), []);
}

#[test]
fn a_schedule_waits_for_its_interval_and_repeats_a_failure_sooner() {
    let mut world = World::new();
    let (_, epoch) = world.ready();
    let mut scheduled = cluster(&world);
    assert!(!snapshot::is_due(&world.tables, &scheduled, u64::MAX).unwrap());
    scheduled.wanted.labels.insert(snapshot::INTERVAL.to_owned(), "3600".to_owned());
    let due = |world: &World| {
        [0, 600, 3600]
            .map(|seconds| snapshot::is_due(&world.tables, &scheduled, world.at_ms + seconds * 1000).unwrap())
    };
    assert_eq!(due(&world), [true; 3]);
    take(&mut world, 1, (Trigger::Schedule, epoch), SnapshotProgress::Failed);
    assert_eq!(due(&world), [false, true, true]);
    take(&mut world, 2, (Trigger::Schedule, epoch), SnapshotProgress::Stored);
    assert_eq!(due(&world), [false, false, true]);
}

#[test]
fn an_expired_template_gets_no_new_cluster_and_a_successor_stays() {
    let mut world = World::new();
    world.ready();
    let next = world.template(2, "swarm");
    let other = world.template(3, "kubernetes");
    let set = |template, support: Support, successor| {
        Command::CatalogSet(CatalogSet { template, support: support.into(), successor })
    };
    world.done(set(next, Support::Expired, Some(id(1))));
    for successor in [next, other, id(1)] {
        assert_eq!(world.refused(set(id(1), Support::Deprecated, Some(successor))).class(), Class::Invalid);
    }
    let upgrade = ClusterUpgrade {
        id: id(10),
        template: next,
        max_batch_size: 1,
        operation: id(1),
        ..ClusterUpgrade::default()
    };
    for command in [cluster_create(11, next), Command::ClusterUpgrade(upgrade)] {
        assert_eq!(
            world.refused(command).message,
            format!("template {next} is expired; its successor is {}", cluster(&world).template_id)
        );
    }
    world.done(set(next, Support::Current, None));
    world.done(set(id(1), Support::Expired, Some(next)));
    let delete = Command::TemplateDelete(TemplateDelete { id: next, expected_revision: 0 });
    assert!(world.refused(delete.clone()).message.contains("successor"));
    world.done(set(id(1), Support::Expired, None));
    world.done(delete);
}
