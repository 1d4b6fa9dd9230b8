//! The effect of one project's failures and delays on a fleet upgrade.

use model::{
    Command,
    catalog::{
        self,
        fleet::{Fleet, Limits, State},
    },
    cluster::{Health, Observed, window},
    command::*,
    operation::State::{Failed, Succeeded},
    ownership,
};

use crate::world::{World, actor, admin, cluster_spec, id};

/// The tens are the project.
const CLUSTERS: [u128; 6] = [10, 11, 12, 20, 21, 30];

fn started(version: u32, max_failures: u32) -> World {
    let mut world = World::at_version(version);
    let member = world.join(1);
    for (number, image) in [(1, "old"), (2, "new")] {
        let spec = model::template::TemplateSpec {
            coe: "kubernetes".into(),
            image_id: image.into(),
            public: true,
            ..Default::default()
        };
        world.try_as(admin(), Command::TemplateCreate(TemplateCreate { id: id(number), spec })).unwrap();
    }
    for number in CLUSTERS {
        let mut create = cluster_spec(number, id(1));
        create.spec.labels.insert(window::LABEL.to_owned(), "00:00-24:00".to_owned());
        create.spec.create_timeout = Some(600);
        world.try_as(actor(&(number / 10).to_string()), Command::ClusterCreate(create)).unwrap();
        let epoch = world.assign(id(number), member, 1, 0);
        world.end(id(1_000_000 + number), epoch, Succeeded).unwrap();
        let observed = Some(Observed {
            health: Some(Health::Healthy.into()),
            coe_version: Some("v1.34.0".into()),
            ..Observed::default()
        });
        world.done(Command::Observe(Observe {
            observations: vec![Observation { cluster: id(number), epoch, observed, ..Default::default() }],
        }));
    }
    let limits = Some(Limits { first_wave: 1, max_wave: 1, max_failures });
    world
        .try_as(
            admin(),
            Command::CatalogSet(CatalogSet { template: id(1), support: 1, successor: Some(id(2)) }),
        )
        .unwrap();
    let start = FleetSet { template: id(1), limits, kube_version: "v1.35.0".into(), ..FleetSet::default() };
    world.try_as(admin(), Command::FleetSet(start)).unwrap();
    world
}

fn fleet(world: &World) -> Fleet {
    catalog::entry(&world.tables, id(1)).unwrap().unwrap().fleet.unwrap()
}

/// Proposes all clusters, and returns that of the current wave. Its upgrade has the same number.
fn advance(world: &mut World) -> Option<u128> {
    let candidates = CLUSTERS.map(|number| WaveMember { cluster: id(number), operation: id(number) }).into();
    world
        .try_as(
            admin(),
            Command::FleetAdvance(FleetAdvance { template: id(1), expected_revision: 0, candidates }),
        )
        .unwrap();
    fleet(world).wave.first().map(|member| member.cluster.uuid().as_u128())
}

fn end(world: &mut World, number: u128, works: bool) {
    let epoch = ownership::query::of(&world.tables, id(number)).unwrap().unwrap().epoch;
    world.end(id(number), epoch, if works { Succeeded } else { Failed }).unwrap();
}

/// Returns the clusters that get an upgrade, and the final state.
fn run(mut world: World, works: fn(u128) -> bool) -> (Vec<u128>, State) {
    let tried =
        std::iter::from_fn(|| advance(&mut world).inspect(|number| end(&mut world, *number, works(*number))))
            .collect();
    (tried, fleet(&world).state())
}

#[test]
fn the_failures_of_one_project_stop_only_that_project() {
    assert_eq!(run(started(16, 0), |number| number >= 20), (vec![10, 20, 21, 30], State::Halted));
    assert_eq!(run(started(16, 1), |number| number >= 21), (vec![10, 11, 20, 21, 30], State::Running));
    assert_eq!(run(started(15, 0), |number| number >= 20), (vec![10], State::Halted));
}

#[test]
fn a_broken_image_halts_at_the_second_project() {
    assert_eq!(run(started(16, 0), |_| false), (vec![10, 20], State::Halted));
}

#[test]
fn a_paused_upgrade_delays_only_its_project_and_is_still_counted() {
    let mut world = started(16, 0);
    assert_eq!([advance(&mut world), advance(&mut world)], [Some(10); 2]);
    world
        .try_as(actor("1"), Command::OperationPause(OperationPause { operation: id(10), paused: true }))
        .unwrap();
    assert!(fleet(&world).has_results(&world.tables, world.at_ms).unwrap());
    assert_eq!(advance(&mut world), Some(20));
    [10, 20].into_iter().for_each(|number| end(&mut world, number, true));
    assert_eq!((advance(&mut world), fleet(&world).succeeded), (Some(11), 2));
}

#[test]
fn one_slow_project_is_passed_but_an_image_that_hangs_does_not_spread() {
    let mut world = started(16, 0);
    for expected in [10, 20, 20] {
        assert_eq!(advance(&mut world), Some(expected));
        world.wait(3_600_000);
    }
    [10, 20].into_iter().for_each(|number| end(&mut world, number, false));
    assert_eq!((advance(&mut world), fleet(&world).state()), (None, State::Halted));
}
