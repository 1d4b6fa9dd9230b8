//! Seeded life cycles under all faults at once. `JEROBOAM_LIFE_CYCLES=0..1000` selects the seeds.

use std::time::Duration;

use infrastructure::{Role, Spec, State, spec::Tier};
use serde_json::json;
use testkit::RandomSource;
use tokio::time::{sleep, timeout};

use crate::{
    link::Fate,
    sample::{CommitError, add_node, spec, volume},
    world::World,
};

/// The latest effect of a call. It exceeds the time that a deletion waits, so some resources are found only
/// through their tombstones.
const LATEST: Duration = Duration::from_secs(400);

fn add_random_node(spec: &mut Spec, group: &str, index: u64, random: &mut RandomSource) {
    let node = add_node(spec, group, index);
    node.floating_ip = random.percent(60);
    node.boot_volume = volume().filter(|_| random.percent(25));
    node.data_volume = volume().filter(|_| random.percent(25));
}

fn disturb(world: &World, mut random: RandomSource) {
    let percent = random.between(5, 40);
    world.script(move |request, _| {
        if !random.percent(if request.changes() { percent } else { percent / 8 }) {
            return Fate::Normal;
        }
        let longest = if random.percent(80) { 40 } else { LATEST.as_secs() };
        let late = Fate::Late(Duration::from_secs(random.between(1, longest)));
        let fates = [
            late,
            late,
            Fate::ResponseLost,
            Fate::BuildFails,
            Fate::Unreachable,
            Fate::Rejected(429),
            Fate::Rejected(500),
        ];
        *random.pick(&fates).unwrap()
    });
}

/// Works towards a spec while owners crash, or are deposed and go on until they notice.
async fn struggle(world: &mut World, spec: Option<&Spec>, random: &mut RandomSource) {
    disturb(world, random.fork(&random.clone().key()));
    for _ in 0..random.between(1, 6) {
        if random.percent(25) {
            let kind = *random.pick(&["servers", "ports", "floatingips", "security_groups"]).unwrap();
            let limit = random.between(0, 6);
            world.cloud(|cloud| cloud.quotas = [(kind, limit)].into());
        }
        if random.percent(20) {
            world.plant_copies();
        }
        world.owner.log.lock().unwrap().loses_response = random.percent(30);
        let owner = world.clone();
        let spec = spec.cloned();
        let mut work = tokio::spawn(async move {
            loop {
                match owner.pass(spec.as_ref()).await {
                    Err(CommitError::Deposed) => return,
                    Ok(report) if report.is_settled() => return,
                    _ => {}
                }
            }
        });
        let longest_ms = if random.percent(50) { 4000 } else { 60_000 };
        let ended = timeout(Duration::from_millis(random.between(0, longest_ms)), &mut work).await;
        world.fail_over();
        if ended.is_err() {
            // The successor starts while a deposed owner still makes the calls of its last pass.
            let lingers = Duration::from_secs(if random.percent(50) { 0 } else { 45 });
            let abort = work.abort_handle();
            tokio::spawn(async move {
                sleep(lingers).await;
                abort.abort();
            });
        }
    }
}

/// Ends the faults, and checks the cloud once every late call has arrived.
async fn recover(world: &World, spec: Option<&Spec>) {
    world.script(|_, _| Fate::Normal);
    world.cloud(|cloud| cloud.quotas.clear());
    world.settle(spec).await;
    sleep(LATEST).await;
    world.retry().await;
    world.converge(spec).await;
}

async fn life_cycle(seed: u64) {
    let mut random = RandomSource::seeded(seed);
    let mut world = World::new();
    let mut spec = spec(0);
    if random.percent(30) {
        spec.network = world.existing_network();
    } else if seed.is_multiple_of(2) {
        spec.ipv6_subnet = Some(infrastructure::spec::Ipv6Subnet::Range("fd00::/64".to_owned()));
    }
    spec.balancer.as_mut().unwrap().is_virtual_ip = seed.is_multiple_of(3);
    spec.balancer.take_if(|_| random.percent(30));
    world.cloud(|cloud| cloud.resources.page_size = random.percent(30).then_some(2));
    world.plant(
        "servers",
        json!({"name": "worker-0", "status": "ERROR", "tags": ["jeroboam.cluster=another"]}),
    );
    (0..random.between(0, 3)).for_each(|index| add_random_node(&mut spec, "worker", index, &mut random));

    for index in 10..10 + random.between(1, 4) {
        let ready: Vec<_> =
            world.owner.ledger().entries().filter(|entry| entry.state == State::Ready).cloned().collect();
        struggle(&mut world, Some(&spec), &mut random).await;
        // Otherwise the next change, or the deletion, meets unfinished work.
        if random.percent(60) {
            recover(&world, Some(&spec)).await;
        }
        let servers = ready
            .iter()
            .filter(|entry| matches!(&entry.role, Role::Server(node) if spec.nodes.contains_key(node)));
        servers.for_each(|entry| {
            assert_eq!(world.owner.ledger().live(&entry.role), Some(entry), "a ready server was replaced")
        });

        let group = *random.pick(&["master", "worker", "gpu"]).unwrap();
        spec.nodes.retain(|id, node| (node.tier == Tier::Masters && id.index == 0) || random.percent(70));
        add_random_node(&mut spec, group, index, &mut random);
        spec.rules[0].ports = Some((6443, 6443 + u16::try_from(random.between(0, 2)).unwrap()));
    }
    struggle(&mut world, None, &mut random).await;
    recover(&world, None).await;
    sleep(Duration::from_secs(3600)).await;
    world.converge(None).await;
    assert!(world.owner.ledger().is_empty());
}

#[test]
fn nothing_is_duplicated_or_leaked_and_nothing_foreign_is_touched() {
    let seeds = std::env::var("JEROBOAM_LIFE_CYCLES").unwrap_or_else(|_| "0..30".to_owned());
    let (first, end) =
        seeds.split_once("..").map(|(first, end)| (first.parse().unwrap(), end.parse().unwrap())).unwrap();
    assert!(first < end, "{seeds} has no seed");
    for seed in first..end {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        // The checks of each request run in spawned tasks.
        runtime
            .enable_time()
            .start_paused(true)
            .unhandled_panic(tokio::runtime::UnhandledPanic::ShutdownRuntime);
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            runtime.build().unwrap().block_on(life_cycle(seed))
        }));
        assert!(result.is_ok(), "repeat with JEROBOAM_LIFE_CYCLES={seed}..{}", seed + 1);
    }
}
