//! Updates, scaling, rollbacks and lost replicas, on the real Docker Engine and on a real swarm.

use std::time::Duration;

use proptest::{prelude::*, strategy::ValueTree as _, test_runner::TestRunner};
use serde_json::{Value, json};

use super::{
    DOCKER, Tenant,
    habits::{SERVER, with_cluster},
    registry::{BUSYBOX, docker, has_docker},
    serving::{Cluster, addresses, answers},
};
use crate::group::wait_until;

/// Each test names host ports of its own, because the members of another test may assign the same on this
/// engine.
const SERVICE: &str =
    "--restart always --health-cmd 'wget -q -O /dev/null http://127.0.0.1/passwd' --health-interval 1s";

/// A variant of the tests' image, which is removed at the end.
struct Image(String);

impl Image {
    fn with(change: &str) -> Self {
        let name = format!("jeroboam/variant:{}", crate::member::free_port());
        let source = docker(&["create", BUSYBOX]);
        docker(&["commit", "--change", change, source.trim(), &name]);
        docker(&["rm", source.trim()]);
        Self(name)
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        let _removed = std::process::Command::new("docker").args(["rmi", "--force", &self.0]).output();
    }
}

/// Returns `docker inspect` of each replica, in order.
fn inspect(shown: &Value) -> Vec<Value> {
    let ids = docker(&[
        "ps",
        "-aq",
        "--filter",
        &format!("label=jeroboam.container={}", shown["uuid"].as_str().unwrap()),
    ]);
    let mut replicas: Vec<Value> =
        serde_json::from_str(&docker(&Vec::from_iter(["inspect"].into_iter().chain(ids.lines())))).unwrap();
    replicas.sort_by_key(|replica| replica["Name"].to_string());
    replicas
}

/// Runs `change`, and fails if two of these addresses are down at once.
fn with_one_down_at_most(all: &[String], change: impl FnOnce() + Send) {
    std::thread::scope(|scope| {
        let change = scope.spawn(change);
        while !change.is_finished() {
            let down = Vec::from_iter(all.iter().filter(|address| !answers(address)));
            // The probes are not simultaneous, so the first must still be down after the second.
            assert!(down.len() < 2 || answers(down[0]), "{down:?}");
            std::thread::park_timeout(Duration::from_millis(100));
        }
    });
}

#[test]
fn a_rollout_outlasts_its_owner_and_a_broken_image_stops_at_the_first_replica() {
    if !has_docker(&[]) {
        return;
    }
    let next = Image::with("ENV RELEASE=2");
    let broken = Image::with(r#"ENTRYPOINT ["false"]"#);
    let mut tenant = Tenant::with_docker(3);
    let _cluster = Cluster::create(&tenant, DOCKER, "");
    tenant.text(&format!(
        "container run --cluster web --name site --replicas 3 -e KEY=old -p 19610:80 {SERVICE} {BUSYBOX} \
         {SERVER}"
    ));
    let shown = tenant.until("site", |shown| shown["health"] == "healthy");
    let second_port = shown["ports"][0]["host_port"].as_u64().unwrap() + 1;
    tenant.fails(
        &format!("container update site -p {second_port}:80"),
        1,
        "another replica has the host port",
    );
    let images = || Vec::from_iter(inspect(&shown).iter().map(|replica| replica["Config"]["Image"].clone()));
    with_one_down_at_most(&addresses(&shown), || {
        let owner = tenant.owner();
        tenant.text(&format!("container update site --no-wait --image {}", next.0));
        wait_until("a successor exists", || {
            !docker(&["ps", "-aq", "--filter", &format!("ancestor={}", next.0)]).is_empty()
        });
        tenant.members[owner].kill();
        tenant.until("site", |shown| shown["rollout"].is_null());
        assert_eq!(images(), [next.0.as_str(); 3]);

        let spared = inspect(&shown)[2]["Id"].clone();
        tenant.fails(
            &format!("container update site -e KEY=new --image {}", broken.0),
            1,
            "replica 1 of 3 has failed",
        );
        assert_eq!(images(), [&broken, &next, &next].map(|image| image.0.as_str()));
        assert!(tenant.text("container list").contains("update failed"));
        tenant.text("container rollback site");
        assert!(images() == [next.0.as_str(); 3] && inspect(&shown)[2]["Id"] == spared);
    });
    assert_eq!(tenant.text("container exec site sh -c 'echo $KEY'"), "old\n");
}

#[test]
fn an_update_keeps_all_volumes_and_a_refused_one_stops_nothing() {
    with_cluster(|tenant| {
        let image = Image::with("VOLUME /declared");
        tenant.text(&format!(
            "container run --cluster web --name db -v /own -v shared:/named -p 19620:80 {SERVICE} {} \
             {SERVER}",
            image.0
        ));
        tenant.text("container exec db touch /declared/a /own/a /named/a");
        let shown = tenant.json("container show db");
        let before = inspect(&shown).remove(0);
        tenant.fails("container update db --cpus 1024", 1, "CPUs");
        assert_eq!(inspect(&shown)[0]["State"]["StartedAt"], before["State"]["StartedAt"]);
        tenant.text("container pause db");
        tenant.fails("container update db --remove cpus --entrypoint no-such-program", 1, "no-such-program");
        tenant.text("container update db -u 0:7 --entrypoint env");
        assert_eq!(inspect(&shown)[0]["State"]["Paused"], true);
        tenant.fails("container exec db true", 1, "replica 1 is paused");
        tenant.text("container unpause db");
        assert_eq!(tenant.text("container exec db sh -c 'cat /declared/a /own/a /named/a && id -g'"), "7\n");
        assert_eq!(inspect(&shown)[0]["Path"], "env");
        tenant.text("container update db --no-wait --health-cmd false --health-start-period 1h");
        tenant.until("db", |shown| shown["health"] == "starting");
        tenant.text("container stop db");
        assert!(
            tenant.json("container show db")["rollout"]["failure"].is_string(),
            "an unchecked update must not count as good"
        );
        tenant.text("container delete db");
        let left = docker(&["volume", "ls", "-q"]);
        for mount in before["Mounts"].as_array().unwrap() {
            assert_eq!(
                left.contains(mount["Name"].as_str().unwrap()),
                mount["Destination"] == "/named",
                "{mount}"
            );
        }
    });
}

#[test]
fn a_removed_replica_returns_with_the_volume_that_its_image_declares() {
    with_cluster(|tenant| {
        let image = Image::with("VOLUME /declared/");
        tenant.text(&format!(
            "container run --cluster web --name db --replicas 2 {SERVICE} {} {SERVER}",
            image.0
        ));
        let in_replica = |replica: u8, script: &str| {
            tenant.text(&format!("container exec --replica {replica} db sh -c '{script}'"))
        };
        [1, 2]
            .into_iter()
            .for_each(|replica| drop(in_replica(replica, &format!("echo {replica} >/declared/own"))));
        tenant.text("container update db --health-retries 9");
        let shown = tenant.json("container show db");
        assert!(
            shown["health_check"]["retries"] == 9 && shown["health_check"]["command"].is_string(),
            "{shown}"
        );
        let replicas = inspect(&shown);
        replicas.iter().for_each(|replica| drop(docker(&["rm", "-fv", replica["Id"].as_str().unwrap()])));
        tenant.text("container start db");
        assert_eq!([1, 2].map(|replica| in_replica(replica, "cat /declared/own")), ["1\n", "2\n"]);
        tenant.text("container delete db");
        assert!(!docker(&["volume", "ls", "-q"]).contains(shown["uuid"].as_str().unwrap()));
    });
}

#[test]
fn a_failed_update_is_recorded_with_the_replicas_as_they_are() {
    with_cluster(|tenant| {
        tenant.text(&format!(
            "container run --cluster web --name c --replicas 2 -p 19640:80 {SERVICE} {BUSYBOX} {SERVER}"
        ));
        tenant.until("c", |shown| shown["health"] == "healthy");
        tenant.fails("container update c -p 19650:80 --entrypoint false", 1, "has failed");
        // Even if the engine is too slow for a fresh look.
        let shown = tenant.json("container show c");
        let addresses = addresses(&shown);
        assert!(shown["running_replicas"] == 1 && addresses.len() == 1 && answers(&addresses[0]), "{shown}");
    });
}

/// `JEROBOAM_TEST_ROUNDS` draws further orders.
#[test]
fn after_any_sequence_of_commands_the_engine_runs_the_container_as_shown() {
    let steps = vec![
        "scale c 3",
        "scale c 1",
        "update c -e A=#",
        "update c -m 1#m --cpus 0.5",
        "rollback c",
        "stop c",
        "restart c",
        "lose",
    ];
    let orders = Just(steps).prop_shuffle();
    let mut runner = TestRunner::deterministic();
    let rounds = std::env::var("JEROBOAM_TEST_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    // Each round has a new container, because the pause before a lost replica returns keeps growing.
    (0..rounds).for_each(|_| check_sequence(orders.new_tree(&mut runner).unwrap().current()));
}

fn check_sequence(drawn: Vec<&str>) {
    with_cluster(|tenant| {
        tenant.text(&format!(
            "container run --cluster web --name c -e A=0 -p 19630:80 {SERVICE} {BUSYBOX} {SERVER}"
        ));
        let mut replicas = Vec::<Value>::new();
        for (number, step) in ["update c --force", "lose"].into_iter().chain(drawn).enumerate() {
            println!("{step}");
            if step == "lose" {
                docker(&["rm", "-f", replicas[number % replicas.len()]["Id"].as_str().unwrap()]);
            }
            if step != "lose" || replicas[0]["State"]["Running"] == false {
                tenant.text(&format!(
                    "container {}",
                    step.replace("lose", "start c").replace('#', &format!("{number:02}"))
                ));
            }
            if step == "lose" {
                // If the engine is slow, `show` returns the last poll, which may be from before the loss.
                let label = format!(
                    "label=jeroboam.container={}",
                    replicas[0]["Config"]["Hostname"].as_str().unwrap()
                );
                let healthy = || {
                    docker(&["ps", "-q", "--filter", &label, "--filter", "health=healthy"]).lines().count()
                };
                tenant.until("c", |_| healthy() == replicas.len());
            }
            let shown = tenant.until("c", |shown| {
                shown["state"] == "running" || (step != "lose" && shown["state"] == "stopped")
            });
            replicas = inspect(&shown);
            assert_eq!(replicas.len() as u64, shown["replicas"].as_u64().unwrap_or(1));
            let memory = shown["memory"]
                .as_str()
                .map_or(0, |size| size.trim_end_matches('m').parse::<u64>().unwrap() << 20);
            let variable = format!("A={}", shown["environment"]["A"].as_str().unwrap());
            let cpus = u64::from(shown["cpus"] == "0.5");
            for replica in &replicas {
                let limits = &replica["HostConfig"];
                let actual = json!([
                    replica["State"]["Running"],
                    replica["Config"]["Env"][0],
                    limits["Memory"],
                    limits["NanoCpus"]
                ]);
                assert_eq!(
                    actual,
                    json!([shown["state"] == "running", variable, memory, cpus * 500_000_000])
                );
            }
            assert!(addresses(&shown).iter().all(|address| answers(address)), "{shown}");
        }
    });
}

#[test]
fn rollouts_on_real_nodes_of_a_swarm() {
    if !super::has_nodes("jeroboam/swarm-node:1") || !has_docker(&[]) {
        return;
    }
    let tenant = Tenant::with_docker(1);
    let cluster = Cluster::swarm(&tenant);
    tenant.text(&format!(
        "container run --cluster web --name site -e KEY=1 -p 80 {SERVICE} {BUSYBOX} {SERVER}"
    ));
    tenant.text("container exec site touch /tmp/first");
    tenant.text("container scale site 2");
    tenant.text("container exec site test -e /tmp/first");
    let shown = tenant.json("container show site");
    let in_both = |script: &str| {
        [1, 2]
            .map(|replica| tenant.text(&format!("container exec --replica {replica} site sh -c '{script}'")))
    };
    with_one_down_at_most(&addresses(&shown), || {
        tenant.text("container update site -e KEY=2 -u 0:7");
        assert_eq!(in_both("touch /tmp/second; echo $KEY $(id -g)"), ["2 7\n"; 2]);
        tenant.fails("container update site --entrypoint true", 1, " of 2 has failed: ");
        tenant.fails("container restart site", 1, "roll back first");
        tenant.text("container rollback site");
    });
    assert_eq!(in_both("ls /tmp").concat(), "second\n");
    tenant.text("container scale site 1");
    assert_eq!(addresses(&tenant.json("container show site")).len(), 1);
    tenant.text("container exec site touch /tmp/removed");
    let removal = format!("docker service rm jeroboam-{} 2>&1 || true", shown["uuid"].as_str().unwrap());
    assert!(
        cluster
            .containers()
            .iter()
            .any(|node| docker(&["exec", node, "sh", "-c", &removal]).starts_with("jeroboam-"))
    );
    wait_until("a new replica runs", || {
        tenant.piped("container exec site test ! -e /tmp/removed", Vec::new()).0 == Some(0)
    });
}
