//! Single faults, each with the result that a user should see.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use infrastructure::{Report, Role, Spec, Stage, State, spec::Tier};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::{
    link::{BUILD, Fate},
    sample::{CLUSTER, add_node, id, spec, volume},
    world::{PER_SECOND, World},
};

async fn created(spec: &Spec) -> World {
    let world = World::new();
    world.converge(Some(spec)).await;
    world.link.shared().changes.clear();
    world
}

fn problems(report: &Report) -> Vec<String> {
    report.problems.iter().map(ToString::to_string).collect()
}

fn stages(report: &Report) -> Vec<Stage> {
    report.nodes.values().map(|node| node.stage).collect()
}

fn worker(index: u64) -> Role {
    Role::Server(id("worker", index))
}

#[tokio::test(start_paused = true)]
async fn a_cluster_with_volumes_is_built_at_once_left_alone_and_deleted() {
    let world = World::new();
    let mut spec = spec(2);
    let began = Instant::now();
    add_node(&mut spec, "master", 0).data_volume = volume();
    add_node(&mut spec, "worker", 1).boot_volume = volume();
    assert_eq!(
        stages(&world.run_for(Some(&spec), 10).await),
        [Stage::Preparing, Stage::Building, Stage::Preparing]
    );
    assert_eq!(stages(&world.converge(Some(&spec)).await), [Stage::Running; 3]);
    assert!(began.elapsed() < 3 * BUILD, "the volumes, then the servers: {:?}", began.elapsed());
    let calls = world.link.shared().changes.len();
    world.run_for(Some(&spec), 30).await;
    assert_eq!(world.link.shared().changes.len(), calls);
    assert_eq!(stages(&world.pass(None).await.unwrap()), [Stage::Deleting; 3]);
    world.converge(None).await;
    assert!(world.owner.ledger().is_empty());
}

#[tokio::test(start_paused = true)]
async fn workers_and_rules_are_requested_one_pass_after_the_master_even_if_that_fails() {
    for fate in [Fate::Normal, Fate::Rejected(400), Fate::Unreachable, Fate::ResponseLost] {
        let world = World::new();
        let mut spec = spec(2);
        let requests = Arc::new(Mutex::new(BTreeSet::new()));
        spec.balancer = None;
        // This group's name sorts before the masters'.
        add_node(&mut spec, "gpu", 0);
        let seen = Arc::clone(&requests);
        world.script(move |request, body| {
            let name = body["server"]["name"]
                .as_str()
                .or(request.line.contains("/security-group-rules").then_some("rules"));
            seen.lock().unwrap().extend(name.filter(|_| request.changes()).map(str::to_owned));
            if name == Some("master-0") { fate } else { Fate::Normal }
        });
        let mut passes = Vec::new();
        for _ in 0..10 {
            world.pass(Some(&spec)).await.unwrap();
            passes.push(Vec::from_iter(std::mem::take(&mut *requests.lock().unwrap())).join(" "));
        }
        let first = passes.iter().position(|names| !names.is_empty()).unwrap();
        assert_eq!(passes[first], "master-0", "{fate:?}");
        // The next pass may also retry the master.
        assert_eq!(passes[first + 1].replace("master-0 ", ""), "gpu-0 rules worker-0 worker-1", "{fate:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_nova_is_read_while_only_servers_build_and_the_quota_is_read_once() {
    let world = World::new();
    let mut spec = spec(2);
    spec.balancer = None;
    let lines = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&lines);
    world.script(move |request, _| {
        seen.lock().unwrap().push(request.line.clone());
        Fate::Normal
    });
    world.run_for(Some(&spec), 6).await;
    let first = std::mem::take(&mut *lines.lock().unwrap());
    assert_eq!(first.iter().filter(|line| line.contains("/quotas/")).count(), 1, "{first:#?}");
    assert_eq!(stages(&world.run_for(Some(&spec), 10).await), [Stage::Building; 3]);
    let later = lines.lock().unwrap().clone();
    assert!(!later.is_empty() && later.iter().all(|line| line.contains("/servers/detail")), "{later:#?}");
}

#[tokio::test(start_paused = true)]
async fn drift_during_a_build_is_repaired_before_the_cluster_is_settled_or_within_half_a_minute() {
    let has_rule = |world: &World| {
        world.resource("security_groups", &Role::SecurityGroup(Tier::Masters)).to_string().contains(":2379")
    };
    for is_stuck in [false, true] {
        let world = World::new();
        let spec = spec(1);
        world.run_for(Some(&spec), 6).await;
        world.cloud(|cloud| cloud.retain_rules(|rule| rule["port_range_min"] != 2379));
        assert!(!has_rule(&world));
        if is_stuck {
            world.inject("GET /compute", u32::MAX, Fate::Unreachable);
            assert!(!world.run_for(Some(&spec), 30).await.is_settled());
        } else {
            world.converge(Some(&spec)).await;
        }
        assert!(has_rule(&world), "{is_stuck}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_prerequisite_that_is_deleted_while_it_is_cached_is_created_again() {
    let world = World::new();
    let mut spec = spec(0);
    world.run_for(Some(&spec), 6).await;
    world.remove("security_groups", &world.id(&Role::SecurityGroup(Tier::Workers)));
    add_node(&mut spec, "worker", 0);
    world.converge(Some(&spec)).await;
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_resource_is_adopted_after_a_lost_response() {
    let world = World::new();
    let mut spec = spec(1);
    add_node(&mut spec, "worker", 0).boot_volume = volume();
    world.script(|request, _| if request.changes() { Fate::ResponseLost } else { Fate::Normal });
    world.converge(Some(&spec)).await;
    let ledger = world.owner.ledger();
    assert_eq!(ledger.entries().count() as u64, ledger.next_serial(), "no attempt was wasted");
    world.converge(None).await;
}

#[tokio::test(start_paused = true)]
async fn a_late_resource_is_deleted_and_its_successor_stays() {
    for request in [
        "POST /compute/v2.1/servers ",
        "POST /network/v2.0/ports",
        "POST /load-balancer",
        "POST /network/v2.0/routers",
    ] {
        let world = World::new();
        let spec = spec(1);
        world.inject(request, 1, Fate::Late(Duration::from_secs(300)));
        let report = world.converge(Some(&spec)).await;
        sleep(Duration::from_secs(300)).await;
        assert_eq!(world.converge(Some(&spec)).await, report, "{request}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_waits_for_a_late_call_and_a_tombstone_catches_a_later_one() {
    for (delay, is_awaited) in [(60, true), (1800, false)] {
        let world = World::new();
        world.inject("POST /network/v2.0/networks", 1, Fate::Late(Duration::from_secs(delay)));
        world.pass(Some(&spec(0))).await.unwrap();
        world.converge(None).await;
        assert_eq!(world.owner.ledger().is_empty(), is_awaited);
        sleep(Duration::from_secs(delay)).await;
        world.converge(None).await;
        assert!(world.owner.ledger().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_failing_server_is_retried_alone_three_times_and_leaves_nothing() {
    let world = World::new();
    let spec = spec(2);
    world.inject(r#""name":"worker-1""#, u32::MAX, Fate::BuildFails);
    let report = world.settle(Some(&spec)).await;
    assert_eq!(
        problems(&report),
        ["server of worker-1: No valid host was found. There are not enough hosts available. (3 attempts)"]
    );
    assert_eq!(stages(&report), [Stage::Running, Stage::Running, Stage::Failed]);
    assert_eq!(
        world.cloud(|cloud| ["servers", "floatingips"].map(|kind| cloud.resources.list(kind).len())),
        [2, 3]
    );
    world.script(|_, _| Fate::Normal);
    world.retry().await;
    assert_eq!(world.converge(Some(&spec)).await.nodes[&id("worker", 0)], report.nodes[&id("worker", 0)]);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_stays_in_its_build_is_named_after_five_minutes_and_replaced_after_sixty() {
    let world = World::new();
    let spec = spec(0);
    world.run_for(Some(&spec), 6).await;
    let role = Role::Server(id("master", 0));
    let first = world.id(&role);
    sleep(BUILD).await;
    world.cloud(|cloud| {
        let server = cloud.resources.find_mut("servers", &first).unwrap();
        server["status"] = json!("BUILD");
        server["OS-EXT-STS:task_state"] = json!("networking");
    });
    assert_eq!(problems(&world.run_for(Some(&spec), 240).await), [""; 0]);
    let named = ["server of master-0: its status is still BUILD (networking) after more than 5 minutes"];
    assert_eq!(problems(&world.run_for(Some(&spec), 60).await), named);
    // The fake would take any task for a deletion that is under way.
    world.cloud(|cloud| cloud.resources.find_mut("servers", &first).unwrap()["OS-EXT-STS:task_state"].take());
    sleep(Duration::from_secs(3300)).await;
    world.converge(Some(&spec)).await;
    assert_ne!(world.id(&role), first);
}

#[tokio::test(start_paused = true)]
async fn a_load_balancer_that_fails_to_build_is_replaced_before_its_address_is_shown() {
    let world = World::new();
    let spec = spec(0);
    world.inject("POST /load-balancer", 1, Fate::BuildFails);
    assert_eq!(world.run_for(Some(&spec), 30).await.balancer.fixed, None);
    world.converge(Some(&spec)).await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_one_service_stops_no_other_and_uses_up_no_attempts() {
    let world = World::new();
    let spec = spec(1);
    world.inject("/load-balancer", u32::MAX, Fate::Unreachable);
    let report = world.run_for(Some(&spec), 300).await;
    assert_eq!((stages(&report), report.is_settled()), (vec![Stage::Running; 2], false));
    assert!(problems(&report)[0].starts_with("load balancer: Octavia cannot be reached"), "{report:?}");
    world.script(|_, _| Fate::Normal);
    world.converge(Some(&spec)).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_request_never_means_absence() {
    let spec = spec(1);
    for fate in [Fate::Rejected(404), Fate::Rejected(500), Fate::Rejected(200), Fate::Unreachable] {
        let world = created(&spec).await;
        let ledger = world.owner.ledger();
        world.inject("GET ", u32::MAX, fate);
        let report = world.run_for(Some(&spec), 30).await;
        assert_eq!(
            (stages(&report), report.is_settled(), world.owner.ledger()),
            (vec![Stage::Unknown; 2], false, ledger.clone()),
            "{fate:?}"
        );
        assert!(!world.run_for(None, 30).await.is_settled());
        assert_eq!(
            (world.owner.ledger().entries().count(), world.link.shared().changes.len()),
            (ledger.entries().count(), 0)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_in_a_cell_that_is_down_is_unknown_and_affects_only_its_group() {
    let mut spec = spec(1);
    let world = created(&spec).await;
    let server = world.id(&worker(0));
    world.remove("servers", &server);
    world.script(
        move |request, _| if request.line.ends_with(&server) { Fate::Rejected(500) } else { Fate::Normal },
    );
    add_node(&mut spec, "gpu", 0);
    let report = world.run_for(Some(&spec), 40).await;
    assert_eq!(
        (stages(&report), &report.pending),
        (vec![Stage::Running, Stage::Running, Stage::Unknown], &[worker(0)].into())
    );
    assert_eq!(
        report.problems.iter().map(|problem| problem.group.as_deref()).collect::<Vec<_>>(),
        [Some("worker")]
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_that_exceeds_the_quota_creates_nothing() {
    let world = World::new();
    world.cloud(|cloud| cloud.quotas.extend([("servers", 2), ("ports", 4)]));
    let report = world.settle(Some(&spec(2))).await;
    assert_eq!(
        problems(&report),
        ["the project's quota is too small: the cluster needs 5 ports (4 available), 3 instances (2 \
          available)"]
    );
    assert_eq!(world.link.shared().changes, [""; 0]);
    world.converge(Some(&spec(1))).await;
}

#[tokio::test(start_paused = true)]
async fn a_group_that_exceeds_the_quota_holds_up_no_other() {
    let mut spec = spec(0);
    let world = created(&spec).await;
    world.cloud(|cloud| cloud.quotas.insert("servers", 3));
    for (group, index) in [("large", 0), ("large", 1), ("master", 1), ("small", 0)] {
        add_node(&mut spec, group, index);
    }
    let report = world.settle(Some(&spec)).await;
    assert_eq!(
        problems(&report),
        ["the project's quota is too small: the node group large needs 2 instances (0 available)"]
    );
    assert_eq!(
        stages(&report),
        [Stage::Preparing, Stage::Preparing, Stage::Running, Stage::Running, Stage::Running]
    );
}

#[tokio::test(start_paused = true)]
async fn the_successor_of_a_failed_server_waits_for_its_quota() {
    let world = World::new();
    let mut spec = spec(0);
    spec.balancer = None;
    world.cloud(|cloud| cloud.quotas.insert("servers", 1));
    world.inject("POST /compute/v2.1/servers ", 1, Fate::BuildFails);
    world.converge(Some(&spec)).await;
    assert_eq!(
        world
            .link
            .shared()
            .changes
            .iter()
            .filter(|line| line.starts_with("POST") && line.ends_with("/servers"))
            .count(),
        2
    );
}

#[tokio::test(start_paused = true)]
async fn drift_is_repaired_and_the_users_rules_stay() {
    let mut spec = spec(1);
    let world = created(&spec).await;
    let group = Role::SecurityGroup(Tier::Masters);
    let address = world.id(&Role::Address(id("master", 0)));
    let group_id = world.id(&group);
    let own_rule = json!({"id": "mine", "direction": "ingress", "protocol": "tcp", "port_range_min": 80});
    world.remove("floatingips", &world.id(&Role::Address(id("worker", 0))));
    world.remove("server_groups", &world.id(&Role::ServerGroup("master".to_owned())));
    // A member in the cluster's subnet whose address no port has is a former master's.
    let stale = json!({"address": "10.0.0.99", "protocol_port": 6443, "subnet_id": world.id(&Role::Subnet)});
    world.cloud(|cloud| {
        cloud.retain_rules(|rule| rule["port_range_min"] != 2379);
        cloud.resources.find_mut("security_groups", &group_id).unwrap()["security_group_rules"]
            .as_array_mut()
            .unwrap()
            .push(own_rule.clone());
        cloud.resources.find_mut("floatingips", &address).unwrap()["port_id"] = json!(null);
        cloud.resources.all("loadbalancers")[0]["members"] = json!([stale]);
        cloud.resources.all("ports").retain(|port| port["device_owner"] != "network:router_interface");
    });
    spec.rules[0].ports = Some((8443, 8443));
    world.converge(Some(&spec)).await;
    assert!(
        world.resource("security_groups", &group)["security_group_rules"]
            .as_array()
            .unwrap()
            .contains(&own_rule)
    );
}

#[tokio::test(start_paused = true)]
async fn servers_and_addresses_that_have_served_are_reported_and_not_replaced() {
    let spec = spec(3);
    let world = created(&spec).await;
    let ids = [0, 1, 2].map(|index| world.id(&worker(index)));
    let address = world.id(&Role::BalancerAddress);
    world.remove("servers", &ids[0]);
    world.remove("floatingips", &address);
    world.cloud(|cloud| cloud.resources.find_mut("servers", &ids[1]).unwrap()["status"] = json!("ERROR"));
    world.cloud(|cloud| cloud.resources.find_mut("servers", &ids[2]).unwrap()["status"] = json!("SHUTOFF"));
    let report = world.run_for(Some(&spec), 60).await;
    let mut found = problems(&report);
    found.sort();
    let expected = [
        format!("floating IP of the load balancer: {address} does not exist"),
        format!("server of worker-0: {} does not exist", ids[0]),
        "server of worker-1: Nova reports the status ERROR".to_owned(),
        "server of worker-2: its status is SHUTOFF".to_owned(),
    ];
    assert_eq!(
        (found, stages(&report)),
        (expected.to_vec(), vec![Stage::Running, Stage::Down, Stage::Down, Stage::Down])
    );
    assert_eq!(world.link.shared().changes, [""; 0]);
    world.converge(None).await;
}

#[tokio::test(start_paused = true)]
async fn recorded_ids_count_and_names_tags_and_marks_do_not() {
    let mut spec = spec(1);
    add_node(&mut spec, "worker", 0).data_volume = volume();
    let mut world = created(&spec).await;
    let ids: Vec<_> = world.owner.ledger().entries().filter_map(|entry| entry.id.clone()).collect();
    world.plant_copies();
    for kind in ["networks", "ports", "servers", "volumes", "loadbalancers"] {
        world.cloud(|cloud| {
            for resource in cloud
                .resources
                .all(kind)
                .iter_mut()
                .filter(|resource| ids.iter().any(|id| resource["id"] == *id))
            {
                resource["tags"] = json!([]);
                resource["metadata"] = json!({});
                resource["description"] = json!("edited");
            }
        });
    }
    world.converge(Some(&spec)).await;
    assert_eq!(world.link.shared().changes, [""; 0]);
    world.converge(None).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_given_the_mark_of_an_abandoned_attempt_stays() {
    let world = World::new();
    let spec = spec(0);
    world.inject("POST /compute/v2.1/servers ", 1, Fate::Rejected(500));
    let report = world.converge(Some(&spec)).await;
    let mark =
        world.owner.ledger().entries().find(|entry| entry.state == State::Abandoned).unwrap().mark(CLUSTER);
    world.cloud(|cloud| cloud.resources.all("servers")[0]["metadata"]["jeroboam.mark"] = mark.into());
    assert_eq!(world.converge(Some(&spec)).await, report);
}

#[tokio::test(start_paused = true)]
async fn a_foreign_port_that_blocks_the_deletion_is_named_and_kept() {
    let mut world = created(&spec(0)).await;
    let port = world
        .plant("ports", json!({"name": "database", "fixed_ips": [{"subnet_id": world.id(&Role::Subnet)}]}));
    let report = world.run_for(None, 120).await;
    assert!(
        !report.is_settled()
            && problems(&report)[0].ends_with(&format!("Ports in the way: {port} (database).")),
        "{report:?}"
    );
    world.unplant("ports", &port);
    world.converge(None).await;
}

/// The least time is Neutron's: a port and a floating IP for each node at the permitted rate. The servers can
/// be built meanwhile.
#[tokio::test(start_paused = true)]
async fn five_hundred_nodes_take_little_more_than_the_rate_limit_allows() {
    let world = World::new();
    let spec = spec(499);
    let began = Instant::now();
    world.cloud(|cloud| cloud.resources.page_size = Some(1000));
    world.converge(Some(&spec)).await;
    let ratio = began.elapsed().as_secs_f64() / (1000.0 / f64::from(PER_SECOND));
    println!(
        "500 nodes: {ratio:.2} times the least time, in virtual time; requests: {:?}",
        world.link.shared().counts
    );
    assert!(ratio <= 1.2, "{ratio}");
}

#[tokio::test(start_paused = true)]
async fn new_groups_get_the_egress_that_the_cloud_does_not_give_them_but_only_once() {
    let world = World::new();
    world.cloud(|cloud| cloud.quirks.insert(testkit::backend::cloud::Quirk::NoDefaultEgress));
    let spec = spec(1);
    world.settle(Some(&spec)).await;
    let egress = |tier| {
        let group = world.resource("security_groups", &Role::SecurityGroup(tier));
        let rules = group["security_group_rules"].as_array().unwrap();
        rules.iter().filter(|rule| rule["direction"] == "egress" && rule["protocol"].is_null()).count()
    };
    assert_eq!([Tier::Masters, Tier::Workers].map(egress), [1, 1]);
    world.cloud(|cloud| {
        cloud.retain_rules(|rule| rule["direction"] != "egress" && rule["protocol"] != "icmp")
    });
    world.run_for(Some(&spec), 60).await;
    assert_eq!([Tier::Masters, Tier::Workers].map(egress), [0, 0], "its user has closed it");
}
