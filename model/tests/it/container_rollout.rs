//! Updates and the healing of containers.

use model::{
    Command,
    command::*,
    container::{Container, ContainerSpec, ContainerStatus, Port, RestartPolicy, Wanted, query},
    operation::{self, Kind, State},
};

use crate::world::{World, id};

fn stored(world: &World) -> Container {
    query::by_id(&world.tables, id(20)).unwrap().unwrap()
}

/// Returns the owner's epoch too.
fn running() -> (World, u64) {
    let mut world = World::new();
    let (cluster, epoch) = world.ready();
    let container = world.container(cluster, 20);
    world.act(container, Kind::ContainerStart, 30).unwrap();
    world.end(id(1_000_020), epoch, State::Succeeded).unwrap();
    world.end(id(30), epoch, State::Succeeded).unwrap();
    let status = ContainerStatus::Running.into();
    let engine_id = Some("e".to_owned());
    let containers = vec![ContainerObservation { id: container, status, engine_id, ..Default::default() }];
    world.done(Command::Observe(Observe {
        observations: vec![Observation { cluster, epoch, containers, ..Default::default() }],
    }));
    (world, epoch)
}

/// `number` is the spec's version and the operation's ID.
fn update(world: &World, number: u8, replicas: u32) -> Command {
    let Container { id: container, cluster, revision, spec, .. } = stored(world);
    let ports = vec![Port { container_port: 80, host_port: 30_000, ..Port::default() }];
    let restart_policy = RestartPolicy::Always.into();
    let spec =
        ContainerSpec { version: number.into(), replicas: Some(replicas), ports, restart_policy, ..spec };
    let target =
        ContainerCreate { id: container, cluster, spec, operation: id(number.into()), ..Default::default() };
    Command::ContainerRollout(ContainerRollout { expected_revision: revision, target })
}

#[test]
fn only_a_finished_update_settles_and_a_failed_one_keeps_the_container_wanted() {
    let (mut world, epoch) = running();
    world.done(update(&world, 40, 2));
    world.done(update(&world, 41, 3));
    assert_eq!(operation::query::by_id(&world.tables, id(40)).unwrap().unwrap().state(), State::Superseded);
    world.end(id(41), epoch, State::Failed).unwrap();
    let failed = stored(&world);
    assert!(!failed.is_settled() && failed.rollout_failure.is_some() && failed.wanted() == Wanted::Running);
    assert_eq!(failed.spec.ports[0].host_ports(), 30_000..30_003);
    world.done(Command::OperationRetry(OperationRetry { operation: id(41), retry: id(42), secrets: None }));
    world.end(id(42), epoch, State::Succeeded).unwrap();
    assert_eq!(
        (stored(&world).settled_version, stored(&world).rollout, stored(&world).rollout_failure),
        (41, None, None)
    );
    world.act(id(20), Kind::ContainerPause, 50).unwrap();
    world.done(update(&world, 43, 2));
    world.act(id(20), Kind::ContainerDelete, 51).unwrap();
    assert_eq!(world.refused(update(&world, 44, 2)).code, "container-deleting");
}

#[test]
fn former_host_ports_are_free_only_after_a_successful_update() {
    let (mut world, epoch) = running();
    let ports = vec![Port { container_port: 80, host_port: 30_002, ..Port::default() }];
    let cluster = stored(&world).cluster;
    let spec = ContainerSpec { ports, ..ContainerSpec::default() };
    let rival = Command::ContainerCreate(ContainerCreate {
        id: id(21),
        cluster,
        spec,
        operation: id(70),
        ..Default::default()
    });
    for (number, replicas, end) in
        [(40, 3, State::Succeeded), (41, 1, State::Failed), (42, 3, State::Failed), (43, 2, State::Succeeded)]
    {
        world.done(update(&world, number, replicas));
        assert_eq!(world.refused(rival.clone()).code, "port-taken");
        world.end(id(number.into()), epoch, end).unwrap();
    }
    world.done(rival);
}

#[test]
fn healing_needs_a_restart_policy_the_current_epoch_and_a_pause() {
    let (mut world, epoch) = running();
    let heal = |epoch, number| {
        Command::ContainerHeal(ContainerHeal { id: id(20), epoch, operation: id(number), timeout_ms: 0 })
    };
    assert_eq!(world.refused(heal(epoch, 60)).code, "heal-not-due");
    world.done(update(&world, 40, 2));
    assert_eq!(world.refused(heal(epoch, 60)).code, "heal-not-due");
    world.end(id(40), epoch, State::Succeeded).unwrap();
    assert_ne!(world.refused(heal(epoch - 1, 60)).code, "heal-not-due");
    let kind = Kind::ContainerExecute.into();
    let command = Some("sleep 600".to_owned());
    world.done(Command::ContainerAct(ContainerAct {
        id: id(20),
        kind,
        operation: id(59),
        timeout_ms: 0,
        command,
    }));
    world.done(heal(epoch, 60));
    world.end(id(60), epoch, State::Failed).unwrap();
    let mut container = stored(&world);
    assert_eq!([4999, 5000].map(|later| container.may_heal(container.healed_ms + later)), [false, true]);
    container.exit_code = Some(0);
    container.spec.restart_policy = RestartPolicy::OnFailure.into();
    assert!(!container.may_heal(u64::MAX));
}
