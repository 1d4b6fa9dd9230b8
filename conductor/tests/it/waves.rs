//! A fleet upgrade on the fake cloud, by three members whose leaders die. `JEROBOAM_FLEET` sets the number of
//! clusters.

use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};

use model::{
    Command, Page, Scope,
    catalog::{
        self,
        fleet::{Fleet, Limits, State},
    },
    cluster::{self, Cluster, Health, window::LABEL},
    command::{CatalogSet, FleetSet, RaiseVersion, TemplateCreate},
    id::TemplateId,
    operation::{self, Kind, Operation},
    template::TemplateSpec,
};
use uuid::Uuid;

use crate::{
    fleet::{BROKEN, cloud::Region},
    group::Group,
};

/// The clock starts on a Tuesday at 22:13, inside the first window. Four hours later the second is open, and
/// the third never is.
const WINDOWS: [&str; 10] =
    [FIRST, FIRST, FIRST, FIRST, FIRST, SECOND, SECOND, SECOND, "Sat 00:00-24:00", ""];
const FIRST: &str = "Tue 22:00-23:00";
const SECOND: &str = "02:00-04:00";
const FOUR_HOURS_MS: u64 = 4 * 3_600_000;
const OLD: TemplateId = TemplateId::new(Uuid::from_u128(101));
const BAD: TemplateId = TemplateId::new(Uuid::from_u128(102));
const NEW: TemplateId = TemplateId::new(Uuid::from_u128(103));

async fn clusters(group: &Group) -> Vec<Cluster> {
    group.view(|view| cluster::query::list(view, Scope::All, &Page::ALL).unwrap()).await
}

async fn upgrades(group: &Group, cluster: &Cluster) -> Vec<Operation> {
    let all = group.view(|view| operation::query::of_cluster(view, cluster.id, usize::MAX).unwrap()).await;
    all.into_iter().filter(|operation| operation.kind() == Kind::ClusterUpgrade).collect()
}

async fn start(group: &Group, successor: TemplateId, limits: Limits) {
    group
        .write(Command::CatalogSet(CatalogSet { template: OLD, support: 1, successor: Some(successor) }))
        .await;
    let kube_version = "v1.35.0".to_owned();
    group
        .write(Command::FleetSet(FleetSet {
            template: OLD,
            limits: Some(limits),
            kube_version,
            ..FleetSet::default()
        }))
        .await;
}

/// Kills the leader during every third wave, until `is_done` has held for a minute.
async fn run_until(region: &mut Region, is_done: impl Fn(&Fleet) -> bool) -> Fleet {
    let mut waves = 0;
    let mut quiet = 0;
    for _ in 0..1000 {
        region.run(Duration::from_secs(10)).await;
        let fleet =
            region.group.view(|view| catalog::entry(view, OLD).unwrap().unwrap().fleet.unwrap()).await;
        quiet = if is_done(&fleet) && fleet.wave.is_empty() { quiet + 1 } else { 0 };
        if quiet == 6 {
            return fleet;
        }
        if std::mem::replace(&mut waves, fleet.waves) != fleet.waves {
            println!("wave {waves}: {} clusters, after {} that succeeded", fleet.wave.len(), fleet.succeeded);
            if waves % 3 != 1 {
                continue;
            }
            let leader = region.group.leader().unwrap().0;
            let disk = region.group.kill(leader).await;
            region.run(Duration::from_secs(10)).await;
            region.group.start(leader, disk).await;
        }
    }
    panic!("the fleet upgrade does not end");
}

#[tokio::test(start_paused = true)]
async fn a_fleet_is_upgraded_in_waves_inside_its_windows_and_a_broken_image_stops_the_first() {
    let size = std::env::var("JEROBOAM_FLEET").map_or(20, |size| size.parse::<u32>().unwrap());
    let mut region = Region::new(&["old", BROKEN, "new"]).await;
    region.group.write(Command::RaiseVersion(RaiseVersion { version: model::VERSION })).await;
    for (id, image) in [(OLD, "old"), (BAD, BROKEN), (NEW, "new")] {
        let spec = TemplateSpec {
            coe: "kubernetes".to_owned(),
            image_id: image.to_owned(),
            ..TemplateSpec::default()
        };
        region.group.write(Command::TemplateCreate(TemplateCreate { id, spec })).await;
    }
    for window in WINDOWS.iter().cycle().take(size as usize) {
        let mut create = region.creation(OLD);
        create.spec.labels.insert(LABEL.to_owned(), (*window).to_owned());
        region.group.write(Command::ClusterCreate(create)).await;
    }
    let is_healthy =
        |cluster: &Cluster| cluster.observed.as_ref().is_some_and(|seen| seen.health() == Health::Healthy);
    for attempt in 0.. {
        let mut late = clusters(&region.group).await;
        late.retain(|cluster| !is_healthy(cluster) || cluster.status().in_progress());
        println!("{} clusters are being created", late.len());
        let Some(late) = late.first() else { break };
        assert!(attempt < 60, "{late:?}");
        region.run(Duration::from_secs(10)).await;
    }

    let limits = Limits { first_wave: 2, max_wave: size / 5, max_failures: 0 };
    start(&region.group, BAD, limits).await;
    let halted = run_until(&mut region, |fleet| fleet.state() == State::Halted).await;
    assert_eq!((halted.waves, halted.succeeded, halted.failed.len()), (1, 0, 2));

    // The two that have failed are their tenants' to repair.
    start(&region.group, NEW, limits).await;
    run_until(&mut region, |fleet| fleet.succeeded == size / 2 - 2).await;
    region.group.clock.0.store(FOUR_HOURS_MS, Ordering::Relaxed);
    let fleet = run_until(&mut region, |fleet| fleet.succeeded == size * 8 / 10 - 2).await;
    assert_eq!((fleet.state(), fleet.failed.len()), (State::Running, 0));
    // Each cluster has one master and one worker, and the two masters that got the broken image have gone
    // back.
    assert_eq!(
        ["old", BROKEN, "new"].map(|image| region.servers(image)),
        [2 * (size - fleet.succeeded), 0, 2 * fleet.succeeded]
    );

    // The upgrades of a wave are accepted by one entry.
    let mut waves = BTreeMap::<u64, Vec<Operation>>::new();
    for cluster in clusters(&region.group).await {
        let upgrades = upgrades(&region.group, &cluster).await;
        let offset_ms = [(FIRST, 0), (SECOND, FOUR_HOURS_MS)];
        let due = offset_ms
            .iter()
            .filter(|(window, _)| cluster.wanted.labels[LABEL] == *window)
            .map(|(_, ms)| Some(1_700_000_000_000 + ms));
        assert_eq!(
            Vec::from_iter(upgrades.iter().map(|upgrade| upgrade.accepted_wall_ms)),
            Vec::from_iter(due),
            "{:?}",
            cluster.wanted
        );
        for upgrade in upgrades.into_iter().filter(|upgrade| upgrade.template == Some(NEW)) {
            assert_eq!(
                (cluster.template_id, region.outside.fleet(cluster.id, |servers| servers.harm.clone())),
                (NEW, Vec::new())
            );
            waves.entry(upgrade.accepted).or_default().push(upgrade);
        }
    }
    let mut succeeded = 0;
    let mut ended_ms = 0;
    for wave in waves.values() {
        assert!(
            wave.len() <= succeeded.clamp(2, limits.max_wave as usize) && wave[0].accepted_ms >= ended_ms
        );
        succeeded += wave.len();
        ended_ms = wave.iter().filter_map(|upgrade| upgrade.ended_ms).max().unwrap();
    }
    println!("{size} clusters, waves of {:?}", Vec::from_iter(waves.values().map(Vec::len)));
}
