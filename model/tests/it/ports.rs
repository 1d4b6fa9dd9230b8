//! Host ports are assigned and reserved in apply.

use model::{
    Command,
    command::ContainerCreate,
    container::{Port, port::ASSIGNED, query},
    operation::{Kind, State},
};

use crate::world::{World, id};

/// Container `number` in `cluster`, with one TCP port for each of `host_ports`.
fn create(
    cluster: u128,
    number: u128,
    host_ports: &[u32],
    change: impl FnOnce(&mut ContainerCreate),
) -> Command {
    let cluster = id(cluster);
    let operation = id(1_000_000 + number);
    let id = id(number);
    let mut create =
        ContainerCreate { id, cluster, operation, timeout_ms: 60_000, ..ContainerCreate::default() };
    create.spec.ports = host_ports
        .iter()
        .map(|&host_port| Port { container_port: 80, host_port, ..Port::default() })
        .collect();
    change(&mut create);
    Command::ContainerCreate(create)
}

fn host_ports(world: &World, number: u128) -> Vec<u32> {
    query::by_id(&world.tables, id(number))
        .unwrap()
        .unwrap()
        .spec
        .ports
        .iter()
        .flat_map(Port::host_ports)
        .collect()
}

#[test]
fn a_port_is_taken_until_its_container_is_deleted() {
    let mut world = World::new();
    let (_, epoch) = world.ready();
    world.done(create(10, 20, &[8080], |create| create.spec.replicas = Some(3)));
    assert_eq!(host_ports(&world, 20), [8080, 8081, 8082]);
    assert_eq!(world.refused(create(10, 21, &[8082], |_| ())).code, "port-taken");
    assert_eq!(
        world.refused(create(10, 21, &[8079], |create| create.spec.replicas = Some(2))).code,
        "port-taken"
    );
    assert_eq!(world.refused(create(10, 21, &[9000, 9000], |_| ())).code, "port-taken");
    assert_eq!(
        world.refused(create(10, 21, &[65_535], |create| create.spec.replicas = Some(2))).code,
        "port-invalid"
    );
    world.done(create(10, 21, &[8080], |create| create.spec.ports[0].udp = true));
    world.act(id(20), Kind::ContainerDelete, 30).unwrap();
    assert_eq!(world.refused(create(10, 22, &[8080], |_| ())).code, "port-taken");
    world.end(id(30), epoch, State::Succeeded).unwrap();
    world.done(create(10, 22, &[8080], |_| ()));
}

#[test]
fn clusters_on_the_hosts_of_members_share_their_ports() {
    let mut world = World::new();
    world.ready();
    world.cluster(11, id(1));
    world.done(create(10, 20, &[8080], |_| ()));
    world.done(create(11, 21, &[8080], |_| ()));
    world.done(create(10, 22, &[9000], |create| create.shares_host = true));
    assert_eq!(world.refused(create(11, 23, &[9000], |create| create.shares_host = true)).code, "port-taken");
}

#[test]
fn an_assigned_port_is_neither_named_nor_reserved() {
    let mut world = World::new();
    world.ready();
    let all_but_two = |create: &mut ContainerCreate| create.reserved_ports = ASSIGNED.skip(2).collect();
    world.done(create(10, 20, &[0, 30_001], all_but_two));
    assert_eq!(host_ports(&world, 20), [30_000, 30_001]);
    assert_eq!(world.refused(create(10, 21, &[0], all_but_two)).code, "ports-exhausted");
}

#[test]
fn on_mesos_ports_come_from_the_agents_range_once_the_gate_is_open() {
    let on_mesos = |mut world: World| {
        let template = world.template(2, "mesos");
        world.cluster(10, template);
        world
    };
    assert_eq!(on_mesos(World::at_version(22)).refused(create(10, 20, &[0], |_| ())).code, "coe-unfit");
    let mut world = on_mesos(World::new());
    for number in 20..40 {
        world.done(create(10, number * 997, &[0], |_| ()));
        assert!((31_000..=32_000).contains(&host_ports(&world, number * 997)[0]));
    }
    assert_eq!(
        world.refused(create(10, 40, &[0], |create| create.spec.replicas = Some(2))).code,
        "coe-unfit"
    );
}
