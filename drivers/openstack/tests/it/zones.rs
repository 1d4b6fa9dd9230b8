//! Groups that are spread over zones.

use testkit::RandomSource;

use super::{changes::label, next, replace, upgrade, world::World};

const ZONES: &str = "availability_zones";

/// Returns the zones of the servers with `part` in their names, sorted.
fn zones(world: &World, part: &str) -> String {
    let servers =
        world.list("servers").into_iter().filter(|server| server["name"].as_str().unwrap().contains(part));
    let mut zones =
        Vec::from_iter(servers.map(|server| server["availability_zone"].as_str().unwrap_or("-").to_owned()));
    zones.sort();
    zones.concat()
}

#[tokio::test]
async fn nodes_have_their_volumes_in_their_zones_and_successors_stay_there() {
    let labels = "control_plane_availability_zones=a,b,c;availability_zones=b c \
                  d;boot_volume_size=2;etcd_volume_size=1";
    let mut world = World::labelled(3, 2, labels).await;
    world.create().await.unwrap();
    world.desired.spec.labels.insert(ZONES.to_owned(), "d c b".to_owned());
    replace(&mut world, "master-000001").await.unwrap();
    replace(&mut world, "minion-000000").await.unwrap();
    upgrade(&mut world, &next(), "minion-000001").await.unwrap();
    assert_eq!([zones(&world, "master"), zones(&world, "minion")], ["abc", "bc"]);
    assert!(world.scripts.last().unwrap().contains("topology.kubernetes.io/zone=c,"));
    assert_eq!(world.list("volumes").len(), 8);
    for volume in world.list("volumes") {
        let server = world
            .list("servers")
            .into_iter()
            .find(|server| server["id"] == volume["attachments"][0]["server_id"])
            .unwrap();
        assert_eq!(volume["availability_zone"], server["availability_zone"]);
    }
    world.delete().await;
}

#[tokio::test]
async fn any_resize_replacement_or_new_list_leaves_an_even_spread_with_the_fewest_moves() {
    let mut world = World::labelled(1, 4, "availability_zones=a;control_plane_availability_zones=a").await;
    let mut random = RandomSource::seeded(72);
    let mut below = |end: usize| usize::try_from(random.between(0, 1 << 30)).unwrap() % end;
    world.desired.spec.floating_ip_enabled = false;
    world.create().await.unwrap();
    for step in 0..30 {
        let before = zones(&world, "minion");
        let names = Vec::from_iter(world.nodes().await.into_keys().skip(1));
        match below(3) {
            0 => {
                world.desired.groups[1].node_count = 1 + u32::try_from(below(7)).unwrap();
                world.update().await.unwrap();
            }
            1 => {
                replace(&mut world, &names[below(names.len())]).await.unwrap();
                assert_eq!(zones(&world, "minion"), before, "step {step}");
            }
            _ => {
                let list = ["a b", "c b a", "d", "b d", "a b c d", "d c a"][below(6)];
                world.change(|after| label(after, ZONES, list)).await.unwrap();
                let kept = world.nodes().await.keys().filter(|name| names.contains(name)).count();
                let could_stay =
                    |zone| before.matches(zone).count().min(zones(&world, "minion").matches(zone).count());
                assert_eq!(
                    kept,
                    list.split(' ').map(could_stay).sum::<usize>(),
                    "step {step}: {before} to {list}"
                );
            }
        }
        let after = zones(&world, "minion");
        let counts = || world.desired.spec.labels[ZONES].split(' ').map(|zone| after.matches(zone).count());
        assert!(
            counts().sum::<usize>() == after.len() && counts().max() <= counts().min().map(|min| min + 1),
            "step {step}: {after}"
        );
    }
}

#[tokio::test]
async fn new_workers_avoid_a_zone_for_an_hour_after_it_has_failed() {
    let mut world = World::labelled(1, 1, "availability_zones=a b").await;
    world.create().await.unwrap();
    world.backend.cloud(|cloud| cloud.zones.insert("b", false));
    world.desired.groups[1].node_count = 2;
    assert!(world.update().await.unwrap_err().contains("No valid host"));
    world.update().await.unwrap();
    assert_eq!((zones(&world, "minion"), world.affected(|_| {})), ("aa".to_owned(), String::new()));
    world.backend.cloud(|cloud| cloud.zones.insert("b", true));
    world.store.log().now_ms += 3_600_000;
    world.desired.groups[1].node_count = 4;
    world.update().await.unwrap();
    assert_eq!(zones(&world, "minion"), "aabb");
}

#[tokio::test]
async fn an_only_master_stays_with_its_volume() {
    let mut world = World::labelled(1, 0, "availability_zone=b;etcd_volume_size=1").await;
    world.create().await.unwrap();
    world
        .change(|after| {
            [("availability_zone", ""), (ZONES, "a b")]
                .into_iter()
                .for_each(|(name, value)| label(after, name, value))
        })
        .await
        .unwrap();
    assert!(
        world.affected(|after| label(after, ZONES, "a c")).contains("must stay in the zone of its volume")
    );
    world.change(|after| label(after, ZONES, "")).await.unwrap();
    replace(&mut world, "master-000000").await.unwrap();
    assert_eq!(zones(&world, "master"), "b");
}

#[tokio::test]
async fn labels_that_an_older_cluster_has_had_without_effect_change_nothing() {
    let mut world = World::new(3, 1).await;
    world.create().await.unwrap();
    for newer in labels::ALL.iter().filter(|label| label.since > 0) {
        label(&mut world.desired, newer.name, "Left, Over");
    }
    assert_eq!(
        (world.affected(|_| {}), world.keep_up().await.remove("warning.nodes")),
        (String::new(), None)
    );
    replace(&mut world, "master-000001").await.unwrap();
    replace(&mut world, "minion-000000").await.unwrap();
    assert_eq!(zones(&world, ""), "----");
}
