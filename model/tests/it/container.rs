//! Containers: queued actions and their results.

use model::{
    Class, Command,
    command::*,
    container::{Container, ContainerSpec, ContainerStatus, Volume, Wanted, query},
    operation::{self, Kind, State},
    template::TemplateSpec,
    weight::MAX_CLUSTER_WEIGHT,
};

use crate::world::{World, act, actor, container_create, id};

fn stored(world: &World) -> Container {
    query::by_id(&world.tables, id(20)).unwrap().unwrap()
}

fn open(world: &World) -> Vec<Kind> {
    operation::query::open(&world.tables, id(10)).unwrap().iter().map(|operation| operation.kind()).collect()
}

#[test]
fn actions_queue_in_acceptance_order() {
    let mut world = World::new();
    let (cluster, epoch) = world.ready();
    let container = world.container(cluster, 20);
    assert_eq!(
        (stored(&world).wanted(), stored(&world).status()),
        (Wanted::Created, ContainerStatus::Unknown)
    );
    world.act(container, Kind::ContainerStart, 30).unwrap();
    world.act(container, Kind::ContainerExecute, 31).unwrap();
    world.act(container, Kind::ContainerPause, 32).unwrap();
    assert_eq!(
        open(&world),
        [Kind::ContainerCreate, Kind::ContainerStart, Kind::ContainerExecute, Kind::ContainerPause]
    );
    assert_eq!(stored(&world).wanted(), Wanted::Paused);
    world.end(id(1_000_020), epoch, State::Succeeded).unwrap();
    assert_eq!(stored(&world).status(), ContainerStatus::Stopped);
    world.end(id(30), epoch, State::Succeeded).unwrap();
    assert_eq!(stored(&world).status(), ContainerStatus::Running);
    world.end(id(31), epoch, State::Unknown).unwrap();
    world.end(id(32), epoch, State::Succeeded).unwrap();
    assert_eq!((stored(&world).status(), open(&world)), (ContainerStatus::Paused, vec![]));
    assert_eq!(
        operation::query::by_id(&world.tables, id(31)).unwrap().unwrap().command.as_deref(),
        Some("ls")
    );
}

#[test]
fn invalid_creates_are_refused() {
    let mut world = World::new();
    let (cluster, _) = world.ready();
    assert_eq!(world.refused(container_create(id(99), 20)).code, "cluster-missing");
    assert_eq!(world.refused_as(actor("p2"), container_create(cluster, 20)).0, Class::Missing);
    let kubernetes = world.template(2, "kubernetes");
    world.cluster(11, kubernetes);
    assert_eq!(world.refused(container_create(id(11), 20)).class(), Class::Invalid);
    world.container(cluster, 20);
    assert_eq!(world.refused(container_create(cluster, 20)).code, "container-exists");
}

#[test]
fn deletion_supersedes_the_queue_and_is_deduplicated() {
    let mut world = World::new();
    let (cluster, epoch) = world.ready();
    let container = world.container(cluster, 20);
    world.act(container, Kind::ContainerStart, 30).unwrap();
    let done = world.act(container, Kind::ContainerDelete, 31).unwrap();
    assert_eq!(open(&world), [Kind::ContainerDelete]);
    let again = world.act(container, Kind::ContainerDelete, 32).unwrap();
    assert_eq!(again, done);
    let refusal = world.act(container, Kind::ContainerStart, 33).unwrap_err();
    assert_eq!(refusal.class(), Class::Conflict);
    let update = ContainerUpdate {
        id: container,
        expected_revision: stored(&world).revision,
        spec: stored(&world).spec,
        ..Default::default()
    };
    assert_eq!(world.refused(Command::ContainerUpdate(update)).class(), Class::Conflict);
    world.end(id(31), epoch, State::Succeeded).unwrap();
    assert_eq!(query::by_id(&world.tables, container).unwrap(), None);
    assert_eq!(world.act(container, Kind::ContainerDelete, 34).unwrap_err().class(), Class::Missing);
}

#[test]
fn failed_deletion_stays_desired_and_can_be_retried() {
    let mut world = World::new();
    let (cluster, epoch) = world.ready();
    let container = world.container(cluster, 20);
    world.act(container, Kind::ContainerDelete, 31).unwrap();
    world.end(id(31), epoch, State::Failed).unwrap();
    assert_eq!((stored(&world).status(), stored(&world).wanted()), (ContainerStatus::Error, Wanted::Deleted));
    assert_eq!(world.act(container, Kind::ContainerStart, 32).unwrap_err().class(), Class::Conflict);
    world.act(container, Kind::ContainerDelete, 33).unwrap();
    assert_eq!(open(&world), [Kind::ContainerDelete]);
}

#[test]
fn a_failed_create_leaves_the_record_in_error() {
    let mut world = World::new();
    let (cluster, epoch) = world.ready();
    world.container(cluster, 20);
    world.end(id(1_000_020), epoch, State::Failed).unwrap();
    let container = stored(&world);
    assert_eq!(
        (container.status(), container.status_reason.as_deref()),
        (ContainerStatus::Error, Some("because"))
    );
    world.act(id(20), Kind::ContainerDelete, 31).unwrap();
}

#[test]
fn failed_action_resets_the_desired_state() {
    let mut world = World::new();
    let (cluster, epoch) = world.ready();
    let container = world.container(cluster, 20);
    world.end(id(1_000_020), epoch, State::Succeeded).unwrap();
    world.act(container, Kind::ContainerStart, 30).unwrap();
    world.act(container, Kind::ContainerPause, 31).unwrap();
    world.end(id(30), epoch, State::Failed).unwrap();
    assert_eq!(stored(&world).wanted(), Wanted::Paused, "another act waits");
    world.end(id(31), epoch, State::Failed).unwrap();
    assert_eq!(
        (stored(&world).wanted(), stored(&world).status()),
        (Wanted::Stopped, ContainerStatus::Stopped)
    );
}

#[test]
fn unknown_action_is_refused() {
    let mut world = World::new();
    let (cluster, _) = world.ready();
    let container = world.container(cluster, 20);
    for kind in [Kind::ContainerCreate, Kind::ClusterDelete] {
        assert_eq!(world.act(container, kind, 30).unwrap_err().class(), Class::Invalid);
    }
    let unknown = ContainerAct { id: container, kind: 99, operation: id(30), ..ContainerAct::default() };
    assert_eq!(world.refused(Command::ContainerAct(unknown)).class(), Class::Invalid);
    let silent = ContainerAct {
        id: container,
        kind: Kind::ContainerExecute.into(),
        operation: id(30),
        ..ContainerAct::default()
    };
    assert_eq!(world.refused(Command::ContainerAct(silent)).code, "command-missing");
    assert_eq!(world.refused_as(actor("p2"), act(container, Kind::ContainerStart, 30)).0, Class::Missing);
    assert_eq!(world.act(container, Kind::ContainerStart, 1_000_020).unwrap_err().code, "operation-exists");
}

#[test]
fn cluster_deletion_deletes_its_containers() {
    let mut world = World::new();
    let (cluster, _) = world.ready();
    let container = world.container(cluster, 20);
    world.done(Command::ClusterDelete(ClusterDelete {
        id: cluster,
        expected_revision: 0,
        operation: id(60),
        force: false,
        deletes_volumes: false,
    }));
    let done = world.act(container, Kind::ContainerDelete, 31).unwrap();
    assert_eq!(done.operation, id::<model::id::kind::Operation>(60).bytes());
    assert_eq!(world.act(container, Kind::ContainerStop, 32).unwrap_err().class(), Class::Conflict);
}

#[test]
fn an_update_changes_the_record_only() {
    let mut world = World::new();
    let (cluster, _) = world.ready();
    let container = world.container(cluster, 20);
    let present = stored(&world);
    let spec = ContainerSpec { name: "other".to_owned(), ..present.spec.clone() };
    let update =
        ContainerUpdate { id: container, expected_revision: present.revision, spec, ..Default::default() };
    world.done(Command::ContainerUpdate(update.clone()));
    assert_eq!(stored(&world).spec.name, "other");
    assert_eq!(world.refused(Command::ContainerUpdate(update)).class(), Class::Precondition);
    assert_eq!(open(&world), [Kind::ContainerCreate]);
}

/// A container with these volumes.
fn having(number: u128, cluster: u128, volumes: Vec<Volume>) -> Command {
    let spec =
        ContainerSpec { name: "k".to_owned(), image: "i".to_owned(), volumes, ..ContainerSpec::default() };
    let create = ContainerCreate {
        id: id(number),
        cluster: id(cluster),
        spec,
        operation: id(1_000_000 + number),
        timeout_ms: 60_000,
        ..Default::default()
    };
    Command::ContainerCreate(create)
}

/// A container with a volume.
fn keeping(number: u128, cluster: u128, mount_path: &str) -> Command {
    having(number, cluster, vec![Volume { mount_path: mount_path.to_owned(), ..Volume::default() }])
}

#[test]
fn volumes_on_mesos_are_refused_at_the_request() {
    let mut world = World::new();
    let mesos = world.template(2, "mesos");
    world.cluster(11, mesos);
    assert_eq!(world.refused(keeping(20, 11, "/data")).code, "coe-unfit");
}

#[test]
fn volumes_are_validated_and_resolved_at_create() {
    let mut world = World::new();
    world.ready();
    assert_eq!(world.refused(keeping(20, 10, "data")).code, "volumes-unfit");
    world.done(keeping(20, 10, "/data"));
    let present = stored(&world);
    assert_eq!(present.spec.volumes.len(), 1);
    let update = |spec| {
        Command::ContainerUpdate(ContainerUpdate {
            id: id(20),
            expected_revision: present.revision,
            spec,
            ..Default::default()
        })
    };
    assert_eq!(
        world.refused(update(ContainerSpec { volumes: Vec::new(), ..present.spec.clone() })).code,
        "volumes-fixed"
    );
    world.done(update(ContainerSpec { name: "other".to_owned(), ..present.spec.clone() }));
    assert_eq!(stored(&world).spec.volumes, present.spec.volumes);
}

#[test]
fn a_cluster_has_no_more_containers_than_one_entry_can_delete() {
    let mut world = World::new();
    let (cluster, _) = world.ready();
    let nearly_half = usize::try_from(MAX_CLUSTER_WEIGHT).unwrap() / 2 - 8192;
    let spec = |name: &str, length: usize| ContainerSpec {
        name: name.to_owned(),
        image: "i".to_owned(),
        command: Some("x".repeat(length)),
        ..ContainerSpec::default()
    };
    let create = |number: u128| {
        let operation = id(1_000_000 + number);
        let id = id(number);
        Command::ContainerCreate(ContainerCreate {
            id,
            cluster,
            spec: spec("k", nearly_half),
            operation,
            timeout_ms: 60_000,
            ..Default::default()
        })
    };
    world.done(create(20));
    world.done(create(21));
    assert_eq!(world.refused(create(22)).code, "cluster-full");
    let expected_revision = stored(&world).revision;
    let update = |spec| {
        Command::ContainerUpdate(ContainerUpdate {
            id: id(20),
            expected_revision,
            spec,
            ..Default::default()
        })
    };
    assert_eq!(world.refused(update(spec("k", 2 * nearly_half))).code, "cluster-full");
    world.done(update(spec("other", nearly_half)));
}

#[test]
fn template_selects_the_volume_driver_and_a_volume_serves_one_container() {
    let mut world = World::new();
    for (number, driver) in [(1, "cinder"), (2, "rexray")] {
        let volume_driver = Some(driver.to_owned());
        let name = driver.to_owned();
        let image_id = "i".to_owned();
        let spec = TemplateSpec {
            name,
            coe: "swarm".to_owned(),
            image_id,
            volume_driver,
            ..TemplateSpec::default()
        };
        world.done(Command::TemplateCreate(TemplateCreate { id: id(number), spec }));
        world.cluster(9 + number, id(number));
    }
    let sized = Volume { mount_path: "/data".to_owned(), size: Some(1), ..Volume::default() };
    let given =
        Volume { size: None, id: Some("0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10".to_owned()), ..sized.clone() };
    assert_eq!(world.refused(keeping(20, 10, "/data")).code, "volumes-unfit", "Cinder has to be told a size");
    assert_eq!(
        world.refused(having(20, 11, vec![given.clone()])).code,
        "volumes-unfit",
        "a plugin knows volumes by their names"
    );
    world.done(having(
        20,
        10,
        vec![sized.clone(), Volume { mount_path: "/lent".to_owned(), ..given.clone() }],
    ));
    assert!(stored(&world).spec.attaches());
    let refusal = world.refused(having(21, 10, vec![given]));
    assert_eq!((refusal.class(), refusal.code.as_str()), (Class::Conflict, "volume-lent"));
    world.done(having(22, 11, vec![sized]));
    let plugins = query::by_id(&world.tables, id(22)).unwrap().unwrap().spec;
    assert_eq!((plugins.attaches(), plugins.volumes[0].driver.as_deref()), (false, Some("rexray")));
}

#[test]
fn cluster_queue_is_bounded() {
    let mut world = World::new();
    let (cluster, _) = world.ready();
    let container = world.container(cluster, 20);
    // Proposed without the checks of `ask`: a thousand whole-state checks would take long.
    for number in 1..u128::try_from(operation::OPEN_LIMIT).unwrap() {
        let applied = world.propose(&crate::world::proposal(
            actor("p1"),
            act(container, Kind::ContainerStart, 100 + number),
        ));
        applied.outcome.into_result().unwrap();
    }
    assert_eq!(world.act(container, Kind::ContainerStart, 31).unwrap_err().class(), Class::Busy);
    world.act(container, Kind::ContainerDelete, 32).unwrap();
    assert_eq!(open(&world), [Kind::ContainerDelete]);
}
